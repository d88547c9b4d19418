//! The checks before an item is signed. Each node performs them independently, on its applied state.

use std::cmp::Ordering;
use warifu_prescription::{SignatureFields, render_hashed};
use warifu_protocol::canonical::sha256;
use warifu_protocol::limits::{
    LOG_AHEAD_MILLIS_MAX, RSA_REQUEST_AGE_MILLIS_MAX, RSA_REQUEST_AHEAD_MILLIS_MAX, SIGNATURE_BYTES_MAX,
};
use warifu_protocol::renewal::{CredentialKeys, KeyHandle};
use warifu_protocol::wire::{CredentialState, NotYet, SignAnswer, SignItem, SignWork};
use warifu_protocol::{
    AuditEvent, CertificateHash, ClusterRecord, CredentialChange, CredentialId, Epoch, Name, NodeId, NonceId,
    ObjectVersion, Refusal, RequestHash, SessionId, Sha256, SignedRequest, StopObject, Threshold, UnixMillis,
    VerifiedHeads,
};

use warifu_threshold::{Contribution, SignersError, Suite};

use super::authorities::check_authorities;
use super::session_cache::{CachedSession, SessionCache};
use crate::registry::{
    CertificateRecord, CredentialKey, CredentialRecord, Holding, KeyReads as _, Registry, RsaRefreshReads as _,
    SessionRecord, StateStore, StateStoreError, StoreNumbers, is_key_marked,
};
use warifu_pki::render_csr;

/// The retry delay when this node's state is behind. A log entry usually reaches a follower sooner.
pub const RETRY_BEHIND_MILLIS: u32 = 100;
/// The retry delay when the nonce is gone. The reply has new commitments, so the coordinator need not wait.
pub const RETRY_NONCE_MILLIS: u32 = 0;
/// The retry delay when this node's store fails. Such faults rarely end quickly.
pub(super) const RETRY_STORE_MILLIS: u32 = 1_000;

/// The context that all items of a batch share. It is read once, from the view of the state that the items are checked
/// against.
#[derive(Debug)]
pub struct CheckContext {
    node: NodeId,
    pub(super) now: UnixMillis,
    threshold: Threshold,
    pub(super) cluster: ClusterRecord,
    entry_time: UnixMillis,
    stores: StoreNumbers,
    heads: VerifiedHeads,
    sessions: SessionCache,
}

/// The request number that a share consumes: one number of one session, for one request only.
pub type SpendKey = (SessionId, u32, RequestHash);

/// Why an item gives no signature share.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum CheckError {
    /// The item may succeed later, and the coordinator should retry.
    #[error("not possible yet ({reason:?}); retry in {retry_after_millis} ms")]
    NotYet {
        reason: NotYet,
        /// When to ask again.
        retry_after_millis: u32,
    },
    /// Refused.
    #[error(transparent)]
    Refused(#[from] Refusal),
    /// This node's state store failed; nothing is wrong with the item.
    #[error(transparent)]
    Store(#[from] StateStoreError),
}

/// An item that this node will sign, with the message that it rendered itself. Only [`check`] makes one.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CheckedWork {
    pub(super) kind: CheckedKind,
    pub(super) credential: CredentialId,
    key: KeyHandle,
    pub(super) epoch: Epoch,
    pub(super) message: Vec<u8>,
    pub(super) rendered: Sha256,
    pub(super) contribution: Contribution,
    own_nonce: Option<NonceId>,
    /// The node's wall clock at the check.
    pub(super) checked_at: UnixMillis,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum CheckedKind {
    Document {
        request: SignedRequest,
        hash: RequestHash,
        certificate: CertificateHash,
        card: CertificateHash,
        old_card: Option<CertificateHash>,
    },
    Csr,
    KeyTest,
}

impl CheckContext {
    /// Reads the context from applied state. `now` is the node's own wall clock.
    ///
    /// # Errors
    /// When the store fails or has no genesis.
    pub fn read<S: StateStore>(state: &S, node: NodeId, now: UnixMillis) -> Result<Self, StateStoreError> {
        let cluster = state.cluster()?;
        Ok(Self {
            node,
            now,
            threshold: cluster.threshold,
            entry_time: state.time()?,
            stores: StoreNumbers::of(&cluster),
            cluster,
            heads: VerifiedHeads::default(),
            sessions: SessionCache::default(),
        })
    }
}

/// Checks one item and renders what it signs.
///
/// Nothing that the coordinator says is taken on trust: the request is verified under the session's key, everything
/// else is looked up in applied state and compared. What remains for the shell is the durable record of
/// [`CheckedWork::spend_key`].
///
/// # Errors
/// [`CheckError::NotYet`] where this node's state may be behind, otherwise the first reason to refuse.
pub fn check<S: StateStore>(state: &S, context: &CheckContext, item: &SignItem) -> Result<CheckedWork, CheckError> {
    let behind = context.entry_time.distance(context.now);
    if context.now < context.entry_time {
        // Even synchronized clocks differ slightly, so the leader's last entry can be just ahead of this node's time. A
        // small lead causes a retry, and a large one a refusal.
        let soon = u32::try_from(behind).ok().filter(|_| behind <= LOG_AHEAD_MILLIS_MAX);
        return Err(soon.map_or(CheckError::Refused(Refusal::ClockBehind), CheckError::clock_behind));
    }
    match &item.work {
        SignWork::Document { request, certificate } => check_document(state, context, item, request, *certificate),
        // Without the version, this node cannot tell whether the coordinator has rendered the holder's present name.
        SignWork::Csr { .. } => {
            let reason = "it does not name the version of the credential".to_owned();
            Err(Refusal::Malformed { what: "request for a CSR".to_owned(), reason }.into())
        }
        SignWork::CsrAt { credential, version } => check_csr(state, context, item, *credential, *version, None),
        SignWork::NextCsr { credential, key, version } => {
            check_csr(state, context, item, *credential, *version, Some(*key))
        }
        SignWork::KeyTest { credential } => check_key_test(state, context, item, *credential),
        SignWork::Proof(of) => check_proof(state, context, item, of),
    }
}

/// The audit event for an item that was refused.
///
/// Refusals are cheap to provoke; the shell bounds how many of them it records in a second.
#[must_use]
pub fn refused_event(item: &SignItem, refusal: Refusal, coordinator: &Name) -> AuditEvent {
    let (request, credential) = match &item.work {
        // An oversized signature would let a coordinator fill the audit log with bytes of its choice.
        SignWork::Document { request, .. } => {
            ((request.signature.len() <= SIGNATURE_BYTES_MAX).then(|| request.clone()), None)
        }
        other => (None, other.credential()),
    };
    AuditEvent::ShareRefused { request, credential, refusal, coordinator: coordinator.clone() }
}

impl CheckError {
    /// The nonce that the item names is not in the coordinator's pool.
    #[must_use]
    pub const fn nonce_unknown() -> Self {
        Self::NotYet { reason: NotYet::NonceUnknown, retry_after_millis: RETRY_NONCE_MILLIS }
    }

    const fn clock_behind(retry_after_millis: u32) -> Self {
        Self::NotYet { reason: NotYet::ClockBehind, retry_after_millis }
    }

    const fn behind() -> Self {
        Self::NotYet { reason: NotYet::StateBehind, retry_after_millis: RETRY_BEHIND_MILLIS }
    }
}

impl From<CheckError> for SignAnswer {
    /// The answer to the coordinator; a failed store shows as a busy node.
    fn from(error: CheckError) -> Self {
        match error {
            CheckError::NotYet { reason, retry_after_millis } => Self::NotYet { reason, retry_after_millis },
            CheckError::Refused(refusal) => Self::Refused(refusal),
            CheckError::Store(_) => Self::NotYet { reason: NotYet::Busy, retry_after_millis: RETRY_STORE_MILLIS },
        }
    }
}

impl CheckedWork {
    /// The nonce pair of this node that the item names, to be taken from the coordinator's pool; `None` for a suite
    /// without nonces.
    #[must_use]
    pub const fn own_nonce(&self) -> Option<NonceId> {
        self.own_nonce
    }

    /// Returns the request number that a share of this work consumes; a CSR consumes none. Another request under the
    /// same session and number must be refused ([`Refusal::SeqUsed`]), the same request again is allowed.
    #[must_use]
    pub const fn spend_key(&self) -> Option<SpendKey> {
        match &self.kind {
            CheckedKind::Document { request, hash, .. } => Some((request.request.session, request.request.seq, *hash)),
            CheckedKind::Csr | CheckedKind::KeyTest => None,
        }
    }

    /// Returns the objects whose stop forbids this share: the credential and, for a document, its session, the card
    /// that opened it, and any card whose handover bound that card.
    #[must_use]
    pub fn objects(&self) -> Vec<StopObject> {
        let credential = self.credential;
        let mut objects = vec![StopObject::Credential(credential)];
        if let CheckedKind::Document { request, card, old_card, .. } = &self.kind {
            objects
                .extend([StopObject::Session(request.request.session), StopObject::Card { credential, card: *card }]);
            objects.extend(old_card.map(|card| StopObject::Card { credential, card }));
        }
        objects
    }

    /// Returns the credential whose key signs.
    #[must_use]
    pub const fn credential(&self) -> CredentialId {
        self.credential
    }

    /// Returns the handle under which the shares are stored.
    #[must_use]
    pub const fn key(&self) -> KeyHandle {
        self.key
    }

    /// Returns the epoch of the shares that sign.
    #[must_use]
    pub const fn epoch(&self) -> Epoch {
        self.epoch
    }

    /// The message, rendered here.
    #[must_use]
    pub fn message(&self) -> &[u8] {
        &self.message
    }
}

fn check_document<S: StateStore>(
    state: &S,
    context: &CheckContext,
    item: &SignItem,
    signed: &SignedRequest,
    named: CertificateHash,
) -> Result<CheckedWork, CheckError> {
    let request = &signed.request;
    // The login may be in the log and not applied here yet, so an unknown session causes a retry and not a refusal.
    let cached = context.sessions.read(state, request.session)?.ok_or_else(CheckError::behind)?;
    let session = &cached.session;
    // The signature is verified first, so that later refusals in the audit log concern requests that the holder's
    // terminal really made.
    let (key, message) = (&session.statement.session_key, request.message());
    if signed.verify(&message, key, &context.heads).is_err() {
        return Err(Refusal::RequestSignatureInvalid.into());
    }
    check_session(context, &cached)?;
    check_request(context, session, signed)?;

    let credential = session.statement.credential;
    let record = cached.credential.as_ref().ok_or_else(CheckError::behind)?;
    if record.state != CredentialState::Active {
        return Err(wrong_state(record, "active"));
    }
    let certificate = record.certificate.as_ref().ok_or_else(|| wrong_state(record, "a certificate"))?;
    if named != certificate.hash && may_lack_switch(state, credential, &cached.keys, named)? {
        return Err(CheckError::behind());
    }
    check_certificate(context, certificate, named)?;
    if cached.is_vouched_for.get().is_none() {
        check_authorities(state, context, request.session, session, record, certificate)?;
        let _ = cached.is_vouched_for.set(());
    }
    let has_role = request.kind.roles().iter().any(|role| certificate.roles.iter().any(|has| has == role));
    if !has_role {
        return Err(Refusal::RoleMissing { kind: request.kind }.into());
    }

    let suite = record.key.as_ref().map_or(Suite::Ed25519, CredentialKey::suite);
    check_drain(context, suite, request.signing_time)?;
    // Only the signed request and applied state enter the message, so the coordinator chooses none of its bytes.
    let hash = RequestHash::new(sha256(&message));
    let fields = SignatureFields {
        kind: request.kind,
        request: hash,
        document: request.digest,
        signing_time: request.signing_time,
        certificate: certificate.der.as_slice(),
    };
    let rendered = render_hashed(&fields, suite, certificate.hash)
        .map_err(|error| Refusal::Malformed { what: "request".to_owned(), reason: error.to_string() })?;
    let kind = CheckedKind::Document {
        request: signed.clone(),
        hash,
        certificate: named,
        card: session.card,
        old_card: cached.old_card,
    };
    check_signers(state, context, item, kind, (credential, cached.keys.in_use), record, rendered.signed_info)
}

/// Returns true if `named` may be the next key's certificate, whose installation this node has yet to apply. A
/// certificate in the credential's history is outdated instead.
fn may_lack_switch<S: StateStore>(
    state: &S,
    credential: CredentialId,
    keys: &CredentialKeys,
    named: CertificateHash,
) -> Result<bool, StateStoreError> {
    let installation = CredentialChange::Certified { certificate: named };
    Ok(keys.next.is_some() && state.history(credential)?.iter().all(|event| event.change != installation))
}

/// Checks the CSR of the key in use, or of the next key if the work names one.
fn check_csr<S: StateStore>(
    state: &S,
    context: &CheckContext,
    item: &SignItem,
    credential: CredentialId,
    seen: ObjectVersion,
    next: Option<KeyHandle>,
) -> Result<CheckedWork, CheckError> {
    let record = state.credential(credential)?.ok_or_else(CheckError::behind)?;
    match record.state {
        // This node may not have applied the generation's last confirmation yet.
        CredentialState::Generating => return Err(CheckError::behind()),
        CredentialState::Revoked | CredentialState::Destroyed => {
            return Err(wrong_state(&record, "a key that is not revoked"));
        }
        CredentialState::Generated
        | CredentialState::Certified
        | CredentialState::Active
        | CredentialState::Suspended => {}
    }
    // The holder's name may have changed since the coordinator read it.
    match seen.cmp(&record.version) {
        Ordering::Greater => return Err(CheckError::behind()),
        Ordering::Less => return Err(Refusal::CertificateMoved.into()),
        Ordering::Equal => {}
    }
    let keys = state.credential_keys(credential)?;
    let handle = next.unwrap_or(keys.in_use);
    let signing = state.key_record(handle)?.ok_or_else(CheckError::behind)?;
    if next.is_some() && keys.next.is_none_or(|known| known.handle != handle) {
        return Err(Refusal::NextKeyUnknown { credential, key: handle }.into());
    }
    let key = signing.key.as_ref().ok_or_else(CheckError::behind)?;
    let public = Sha256::new(key.group_key);
    if is_key_marked(state, public)? {
        return Err(Refusal::KeyLeaked { key: public }.into());
    }
    // A CSR needs no session: its subject and key come from applied state, so a coordinator gets only this one signed.
    let message = render_csr(&record.subject, &key.public_key()).info;
    check_signers(state, context, item, CheckedKind::Csr, (credential, handle), &signing, message)
}

fn check_session(
    context: &CheckContext,
    CachedSession { session, terminal, .. }: &CachedSession,
) -> Result<(), Refusal> {
    // A terminal may have been retired because it was stolen, with a session's key on it.
    let retired = terminal.as_ref().is_none_or(|terminal| terminal.retired);
    if session.closed || retired {
        return Err(Refusal::SessionClosed);
    }
    // The terminal sets `not_before` by its own clock, which may be ahead by the allowed skew. `not_after` gets no such
    // tolerance.
    let statement = &session.statement;
    let is_its_time = context.now.plus(context.cluster.policy.clock_skew_millis_max) >= statement.not_before
        && context.now <= statement.not_after;
    if !is_its_time {
        return Err(Refusal::SessionNotValid);
    }
    Ok(())
}

fn check_request(context: &CheckContext, session: &SessionRecord, signed: &SignedRequest) -> Result<(), Refusal> {
    let request = &signed.request;
    let limit = session.statement.max_signatures;
    if request.seq == 0 || request.seq > limit {
        return Err(Refusal::SeqOutOfRange { limit });
    }
    // The XML has whole seconds, so a fraction would make the signed time differ from the requested one.
    if !request.signing_time.0.is_multiple_of(1000) {
        return Err(Refusal::SigningTimeFraction);
    }
    if request.signing_time.distance(context.now) > context.cluster.policy.clock_skew_millis_max {
        return Err(Refusal::SigningTimeSkew { limit_millis: context.cluster.policy.clock_skew_millis_max });
    }
    Ok(())
}

/// Checks that work begun before a stop is not finished long after it. The nonces' lifetime ensures that; for suites
/// without nonces, the document's date does.
fn check_drain(context: &CheckContext, suite: Suite, signing_time: UnixMillis) -> Result<(), Refusal> {
    if suite.has_nonces() {
        return Ok(());
    }
    let limit_millis =
        if signing_time > context.now { RSA_REQUEST_AHEAD_MILLIS_MAX } else { RSA_REQUEST_AGE_MILLIS_MAX };
    if signing_time.distance(context.now) > limit_millis {
        Err(Refusal::SigningTimeSkew { limit_millis })
    } else {
        Ok(())
    }
}

fn check_certificate(
    context: &CheckContext,
    certificate: &CertificateRecord,
    named: CertificateHash,
) -> Result<(), Refusal> {
    // The coordinator has rendered the message with the named certificate, so a share for another one would not
    // combine.
    if named != certificate.hash {
        return Err(Refusal::CertificateMoved);
    }
    if !certificate.is_valid_at(context.now) {
        return Err(Refusal::CertificateNotValid);
    }
    Ok(())
}

/// Checks a request for the test signature that a dealt key must make before it enters use.
fn check_key_test<S: StateStore>(
    state: &S,
    context: &CheckContext,
    item: &SignItem,
    credential: CredentialId,
) -> Result<CheckedWork, CheckError> {
    // This node may not have applied the key's public data, or the last member's report of readiness.
    let dealt = state.key_being_dealt(credential)?.ok_or_else(CheckError::behind)?;
    if item.epoch != dealt.epoch {
        return Err(Refusal::ShareMissing.into());
    }
    check_set(context, item, &dealt.share_nodes)?;
    let key = dealt.key();
    let test = key.rsa().ok_or_else(CheckError::behind)?.test_line().into_bytes();
    finish(context, item, CheckedKind::KeyTest, (credential, credential), &key, test)
}

/// Checks a request to prove this node's part for the work `of`. That work must pass all its checks again.
fn check_proof<S: StateStore>(
    state: &S,
    context: &CheckContext,
    item: &SignItem,
    of: &SignWork,
) -> Result<CheckedWork, CheckError> {
    let malformed = |reason: &str| Refusal::Malformed { what: "the item".to_owned(), reason: reason.to_owned() };
    if matches!(of, SignWork::Proof(_)) {
        return Err(malformed("a proof cannot be requested for another proof").into());
    }
    // A proof computes with the share on this message, as a part does, so it needs the same authorization.
    let mut work = check(state, context, &SignItem { work: of.clone(), ..item.clone() })?;
    if work.contribution.prove() {
        Ok(work)
    } else {
        Err(malformed("signature shares of this suite are checked without a proof").into())
    }
}

/// Checks epoch, signers and commitments, and puts the checked work together.
fn check_signers<S: StateStore>(
    state: &S,
    context: &CheckContext,
    item: &SignItem,
    kind: CheckedKind,
    (credential, handle): (CredentialId, KeyHandle),
    record: &CredentialRecord,
    message: Vec<u8>,
) -> Result<CheckedWork, CheckError> {
    if item.epoch > record.epoch {
        return Err(CheckError::behind());
    }
    // During a refresh either epoch can sign, but all signers of one signature must use the same epoch.
    let holdings = record.share_nodes_of(item.epoch).filter(|holdings| context.stores.holds(holdings, context.node));
    check_set(context, item, holdings.ok_or(Refusal::ShareMissing)?)?;
    let key = state.key_in_epoch(handle, record, item.epoch)?;
    finish(
        context,
        item,
        kind,
        (credential, handle),
        &key.ok_or_else(|| wrong_state(record, "a generated key"))?,
        message,
    )
}

/// The signers must be t nodes that hold shares, ascending, this one among them.
fn check_set(context: &CheckContext, item: &SignItem, holdings: &[Holding]) -> Result<(), CheckError> {
    // The order is strict, so that no node is listed twice.
    let ascending = item.signers.is_sorted_by(|left, right| left.node < right.node);
    let have_shares = item.signers.iter().all(|signer| context.stores.holds(holdings, signer.node));
    let is_asked = item.signers.iter().any(|signer| signer.node == context.node);
    if item.signers.len() == usize::from(context.threshold.0) && ascending && have_shares && is_asked {
        return Ok(());
    }
    Err(Refusal::SignerSet { threshold: context.threshold.0 }.into())
}

fn finish(
    context: &CheckContext,
    item: &SignItem,
    kind: CheckedKind,
    (credential, handle): (CredentialId, KeyHandle),
    key: &CredentialKey,
    message: Vec<u8>,
) -> Result<CheckedWork, CheckError> {
    let signers = item.signers.iter().map(|signer| (signer.node.get(), signer.commitments.as_slice()));
    let material = (key.public_key_package.as_slice(), key.group_key);
    let contribution =
        Contribution::new(material, context.threshold.0, context.node.get(), signers).map_err(|error| match error {
            SignersError::Set => Refusal::SignerSet { threshold: context.threshold.0 },
            SignersError::Commitments { .. } => Refusal::CommitmentsInvalid { reason: error.to_string() },
        })?;
    let own = item.signers.iter().find(|signer| signer.node == context.node);
    Ok(CheckedWork {
        kind,
        credential,
        key: handle,
        epoch: item.epoch,
        rendered: Sha256::new(sha256(&message)),
        message,
        own_nonce: own.filter(|_| contribution.has_nonces()).map(|own| own.nonce),
        contribution,
        checked_at: context.now,
    })
}

fn wrong_state(record: &CredentialRecord, needs: &str) -> CheckError {
    Refusal::CredentialState { state: record.state.to_string(), needs: needs.to_owned() }.into()
}
