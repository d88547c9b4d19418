//! Collection of the evidence for a signed document.
//!
//! Most records are in every log. For each one, the version that more than f nodes hold is preferred, so that one
//! Byzantine node cannot spoil the evidence with a record of its own.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use warifu_client::clock::now;
use warifu_client::error::ErrorKind;
use warifu_client::files::json_bytes;
use warifu_pages::text;
use warifu_protocol::audit_query::{Filter, Gap, KIND_SIGNATURE, Record, Records};
use warifu_protocol::generation::{OriginProof, PROOFS_ASKED_MAX};
use warifu_protocol::printable::error_chain;
use warifu_protocol::wire::{Read, View};
use warifu_protocol::{
    AuditEvent, Blob, CertificateHash, Command, CredentialChange, CredentialId, DocumentKind, LogId, Login,
    OrderCommand, SessionId, Sha256, TerminalId,
};

use super::absence::Absence;
use super::card::{BINDINGS, BindingOrder, Warrant, hash_of};
use super::checks::{INSTALLATIONS, installed_by};
use super::document::SignedDocument;
use super::file::{Evidence, FORMAT, LogExcerpt, ProvedEntry};
use super::flaw::Flaw;
use super::handover::HANDOVERS_MAX;
use super::logs::VerifiedLog;
use super::testimonies::Weighed;
use crate::Progress;
use crate::audit::auditor::OwnedKey;
use crate::audit::entries::{kept, kept_order, of_kinds};
use crate::audit::{AuditError, Auditor, FoundEntry};

/// The most entries of one log that a search returns. A document has one, and a credential a few orders of each kind.
const ENTRIES_MAX: usize = 1_000;
/// The largest distance between a signing time and a node's entry that is searched: far more than any clock skew.
const SIGNING_WINDOW_MILLIS: u64 = 60 * 60 * 1000;
/// The index follows the log in the background, so the search for a new signature is repeated this often.
const INDEX_POLLS: u32 = 20;
const INDEX_POLL_INTERVAL: Duration = Duration::from_millis(500);

/// The reason why there is no evidence for a document.
#[derive(Debug, thiserror::Error)]
pub enum ProveError {
    /// The document is unsigned, changed or unreadable.
    #[error("the document has no valid signature to prove: {reason}")]
    Document { reason: String },
    /// The signature is neither proved nor absent.
    #[error("it is UNKNOWN whether this cluster made the signature: {doubt}")]
    Undecided { doubt: String },
    /// The logs that were searched have no partial signature, but others may.
    #[error(
        "the audit logs that could be searched do not have this signature; search copies of other sites' archives, or ask \
         the running cluster, which alone can prove its absence"
    )]
    NotFound,
    /// The signature is logged, but not under a cosigned checkpoint.
    #[error(
        "the signature is logged, but no cosigned checkpoint covers it; try again when more nodes are running, or \
         use a newer copy of the archive"
    )]
    Unwitnessed,
    /// The logs cannot be searched.
    #[error(transparent)]
    Audit(#[from] AuditError),
}

impl warifu_pages::Explain for ProveError {
    fn japanese(&self) -> String {
        match self {
            Self::Document { .. } => {
                "この文書には有効な署名がありません。署名されたままの XML を選んでください。".to_owned()
            }
            Self::Undecided { .. } | Self::NotFound => {
                "このクラスターの署名かどうかは不明です。全拠点が稼働しているときに、やり直してください。".to_owned()
            }
            Self::Unwitnessed => {
                "署名の記録はありますが、ほかの拠点の連署がまだありません。後でやり直してください。".to_owned()
            }
            Self::Audit(error) => error.japanese(),
        }
    }
}

/// The same entry or record in several logs. The evidence needs one of them.
type Copies = Vec<FoundEntry>;

/// The part of a login that leads to other records.
struct Session {
    index: u64,
    card: CertificateHash,
    terminal: TerminalId,
}

struct Collector<'a> {
    auditor: &'a Auditor,
    progress: &'a dyn Progress,
}

impl ProveError {
    /// Classifies the error.
    #[must_use]
    pub const fn kind(&self) -> ErrorKind {
        match self {
            Self::Document { .. } => ErrorKind::Refused,
            Self::Undecided { .. } | Self::NotFound | Self::Unwitnessed => ErrorKind::Unknown,
            Self::Audit(error) => error.kind(),
        }
    }
}

/// Collects the evidence for a signed document. A live node that has no checkpoint of its entries yet obtains one.
///
/// Records that no log has are left out with a warning, and [`super::verify()`] then finds the evidence incomplete.
///
/// # Errors
/// When not even one partial signature of the document can be proved.
pub async fn prove(auditor: &Auditor, document: &[u8], progress: &dyn Progress) -> Result<Evidence, ProveError> {
    let document = SignedDocument::read(document, None).map_err(|reason| ProveError::Document { reason })?;
    let evidence = Collector { auditor, progress }.collect(&document).await;
    progress.activity(None);
    evidence
}

/// Returns the file of the evidence for one signature of a document, or else that of its absence. Without `kind`, it is
/// about the outer signature.
pub async fn prove_either(
    auditor: &Auditor,
    document: &[u8],
    kind: Option<DocumentKind>,
    progress: &dyn Progress,
) -> Result<Vec<u8>, ProveError> {
    let document = SignedDocument::read(document, kind).map_err(|reason| ProveError::Document { reason })?;
    let evidence = Collector { auditor, progress }.collect(&document).await;
    progress.activity(None);
    if !matches!(evidence, Err(ProveError::NotFound)) || !auditor.is_live() {
        return Ok(evidence?.to_bytes());
    }
    let margin = auditor.revisions.largest_skew_millis();
    if let Some(millis) =
        (document.signed_at.0 + margin + 1000).checked_sub(now().0).filter(|_| document.signed_at <= now())
    {
        progress.note(&text!(
            "文書の時刻での署名が締め切られるまで待っています",
            "waiting until the sites would no longer sign for the document's time"
        ));
        tokio::time::sleep(Duration::from_millis(millis)).await;
    }
    let testimonies = auditor.testimonies(&[document.sought()], progress).await?;
    let weighed = Weighed::of(&auditor.revisions, &testimonies, 0, document.signed_at);
    if !weighed.is_absent() {
        return Err(ProveError::Undecided { doubt: weighed.doubt() });
    }
    Ok(json_bytes(&Absence {
        format: Absence::format_for(auditor.cluster(), auditor.chain().orders()).to_owned(),
        cluster: auditor.cluster().cluster,
        cluster_orders: auditor.chain().orders().to_vec(),
        consents: auditor.chain().consents().to_vec(),
        testimonies,
    })
    .to_vec())
}

impl Collector<'_> {
    async fn collect(&self, document: &SignedDocument) -> Result<Evidence, ProveError> {
        let shares = self.shares(document).await?;
        let Some(AuditEvent::DocumentShare { request, credential, .. }) = shares.first().map(|it| &it.entry.event)
        else {
            return Err(ProveError::NotFound);
        };
        let (session, credential) = (request.request.session, *credential);
        let (opening, logged) = (self.opening(session).await?, self.login(session).await?);
        let login = logged.first().and_then(login_in);
        let session = opening.first().and_then(Session::of_opening).or_else(|| login.map(Session::of_login));
        let crls = match login.filter(|_| !opening.is_empty()) {
            Some(login) => self.crls(login).await?,
            None => Vec::new(),
        };
        let mut records = vec![opening, logged, self.installation(credential, document).await?];
        if let Some(session) = session {
            records.extend(self.bindings(credential, &session).await?);
            records.push(self.terminal(session.terminal).await?);
        }
        let origin = match document.rsa_key() {
            Some(key) => self.origin(credential, key).await?,
            None => None,
        };
        Ok(Evidence {
            format: FORMAT.to_owned(),
            cluster: self.auditor.cluster().cluster,
            cluster_orders: self.auditor.chain().orders().to_vec(),
            consents: Some(self.auditor.chain().consents().to_vec()),
            logs: self.excerpts(&shares, &records).await?,
            crls,
            origin,
        })
    }

    /// Returns each log's first partial signature of the document.
    async fn shares(&self, document: &SignedDocument) -> Result<Copies, ProveError> {
        let mut filter = Filter {
            from: Some(document.signed_at.minus(SIGNING_WINDOW_MILLIS)),
            to: Some(document.signed_at.plus(SIGNING_WINDOW_MILLIS)),
            digest: Some(document.digest),
            ..of_kinds(&[KIND_SIGNATURE])
        };
        let mut polls = 0;
        loop {
            let mut found = self.auditor.entries(&filter, Records::Omit, ENTRIES_MAX, self.progress).await?;
            found.entries.retain(|found| document.is_signed_by(&found.entry.event));
            let shares = self.most_attested(found.entries, |found| match &found.entry.event {
                AuditEvent::DocumentShare { request, credential, .. } => Some((request.signature.clone(), *credential)),
                _ => None,
            });
            let mut gaps = found.coverage.heard.iter().flat_map(|heard| &heard.gaps);
            let is_behind = gaps.any(|gap| matches!(gap, Gap::Behind { .. }));
            if is_behind && shares.len() < usize::from(self.auditor.cluster().threshold.0) && polls < INDEX_POLLS {
                polls += 1;
                tokio::time::sleep(INDEX_POLL_INTERVAL).await;
                continue;
            }
            if !shares.is_empty() {
                return Ok(shares);
            }
            if found.cut_at > filter.from {
                filter.from = found.cut_at;
                continue;
            }
            for warning in found.coverage.warnings() {
                self.progress.warn(&text!("検索できなかったログがあります。", "{warning}"));
            }
            return Err(ProveError::NotFound);
        }
    }

    async fn opening(&self, session: SessionId) -> Result<Copies, AuditError> {
        let filter = Filter { session: Some(session), ..of_kinds(&["session-opened"]) };
        self.record(
            "the opening of the session",
            filter,
            |_, command| matches!(command, Command::SessionOpened(opening) if opening.statement.session() == session),
        )
        .await
    }

    async fn login(&self, session: SessionId) -> Result<Copies, AuditError> {
        let filter = Filter { session: Some(session), ..of_kinds(&["login"]) };
        let found = self.auditor.entries(&filter, Records::Omit, ENTRIES_MAX, self.progress).await?;
        Ok(self.most_attested(found.entries, |found| {
            postcard::to_vec(login_in(found).filter(|login| login.session == session)?).ok()
        }))
    }

    async fn installation(&self, credential: CredentialId, document: &SignedDocument) -> Result<Copies, AuditError> {
        let filter = Filter { credential: Some(credential), ..of_kinds(&INSTALLATIONS) };
        self.record("the installation of the certificate", filter, |_, command| {
            order_in(command)
                .and_then(|order| installed_by(order, credential))
                .is_some_and(|(der, _)| der.as_slice() == document.certificate.der())
        })
        .await
    }

    /// Returns the binding of the session's card, and then each handover before it with the binding of its card.
    async fn bindings(&self, credential: CredentialId, session: &Session) -> Result<Vec<Copies>, AuditError> {
        let mut records = vec![self.binding(credential, session.card, session.index).await?];
        for _ in 0..HANDOVERS_MAX {
            let Some((bound_at, Command::Order(order))) = records.last().and_then(|copies| accepted(copies)) else {
                break;
            };
            let Some(bound) = BindingOrder::of(&order) else { break };
            let Warrant::Handover { old_card, .. } = bound.warrant else { break };
            let filter = Filter { credential: Some(credential), ..of_kinds(&["handover-made"]) };
            let is_named = |index, command: &Command| index < bound_at && bound.handover_in(command).is_some();
            // A holder can make any number of handovers, so a limit would let her hide the one that she used.
            let handover = self.record_among(usize::MAX, "the handover of the card", filter, is_named).await?;
            let Some((made_at, _)) = accepted(&handover) else { break };
            records.extend([handover, self.binding(credential, old_card, made_at).await?]);
        }
        Ok(records)
    }

    async fn binding(
        &self,
        credential: CredentialId,
        card: CertificateHash,
        before: u64,
    ) -> Result<Copies, AuditError> {
        let filter = Filter { credential: Some(credential), ..of_kinds(&BINDINGS) };
        self.record("the binding of the card", filter, |index, command| {
            let Command::Order(order) = command else { return false };
            index < before && BindingOrder::of(order).is_some_and(|bound| bound.binding.card == card)
        })
        .await
    }

    /// Returns a key's proof of origin. Proofs are kept by handle and verify themselves, so every handle that a log or
    /// the registry names for the credential is tried.
    async fn origin(&self, credential: CredentialId, key: Sha256) -> Result<Option<OriginProof>, AuditError> {
        let mut handles = BTreeSet::from([credential]);
        let filter = Filter { credential: Some(credential), ..of_kinds(&["key-switched"]) };
        for found in self.auditor.entries(&filter, Records::Include, ENTRIES_MAX, self.progress).await?.entries {
            if let Some(OrderCommand::SwitchKey { key, .. }) = kept_order(&found).map(|order| order.body.command) {
                handles.insert(key);
            }
        }
        // A key that was certified again can outlast the record of its switch.
        if let Ok(Some(View::History(events))) = self.auditor.agreed_view(Read::History(credential)).await {
            for event in events {
                if let CredentialChange::KeySwitched { to, .. } = event.change {
                    handles.insert(to);
                }
            }
        }
        let owned = OwnedKey { credential, holder: None, key };
        for part in Vec::from_iter(handles).chunks(PROOFS_ASKED_MAX) {
            let asked = BTreeMap::from_iter(part.iter().map(|handle| (*handle, owned)));
            if let Some(proof) = self.auditor.origin_proofs(asked).await.pop() {
                return Ok(Some(proof));
            }
        }
        self.progress.note(&text!(
            "生成証明を取得できないため、証拠では配布またはインポートされた鍵として扱います",
            "no site gave a proof of origin, so the evidence shows the key as dealt or imported"
        ));
        Ok(None)
    }

    async fn terminal(&self, wanted: TerminalId) -> Result<Copies, AuditError> {
        let filter = Filter { terminal: Some(wanted), ..of_kinds(&["terminal-enrolled"]) };
        self.record("the enrolment of the terminal", filter, |_, command| {
            matches!(order_in(command), Some(OrderCommand::EnrolTerminal { terminal, .. }) if *terminal == wanted)
        })
        .await
    }

    async fn crls(&self, login: &Login) -> Result<Vec<Blob>, AuditError> {
        let mut crls = Vec::new();
        for hash in BTreeSet::from_iter(&login.crls) {
            crls.extend(self.auditor.crl_or_answer(*hash).await?.map(Blob));
        }
        Ok(crls)
    }

    /// Returns the latest accepted command that `is_wanted`, which is given the command's Raft index.
    async fn record(
        &self,
        what: &str,
        filter: Filter,
        is_wanted: impl Fn(u64, &Command) -> bool,
    ) -> Result<Copies, AuditError> {
        self.record_among(ENTRIES_MAX, what, filter, is_wanted).await
    }

    /// As [`Self::record`], among the first `limit` entries of each log.
    async fn record_among(
        &self,
        limit: usize,
        what: &str,
        filter: Filter,
        is_wanted: impl Fn(u64, &Command) -> bool,
    ) -> Result<Copies, AuditError> {
        let found = self.auditor.entries(&filter, Records::Include, limit, self.progress).await?.entries;
        let reasons: BTreeSet<String> = found
            .iter()
            .filter_map(
                |found| if let Record::Missing { reason } = &found.record { Some(reason.clone()) } else { None },
            )
            .collect();
        let copies = self.most_attested(found, |found| {
            let (index, hash) = found.entry.event.record()?;
            is_wanted(index, &command_in(found)?).then_some((index, hash))
        });
        if copies.is_empty() {
            reasons.iter().for_each(|reason| {
                self.progress.warn(&text!("証拠に含められない記録があります。", "cannot include {what}: {reason}"))
            });
        }
        Ok(copies)
    }

    /// Groups entries by a key, one for each log. Returns the group with the greatest key among those that more than f
    /// logs have, or else the largest group.
    fn most_attested<K: Ord>(&self, found: Vec<FoundEntry>, key: impl Fn(&FoundEntry) -> Option<K>) -> Copies {
        let mut groups: BTreeMap<K, BTreeMap<LogId, FoundEntry>> = BTreeMap::new();
        for found in found {
            if let Some(key) = key(&found) {
                groups.entry(key).or_default().entry(found.log).or_insert(found);
            }
        }
        let enough = usize::from(self.auditor.cluster().liars) + 1;
        groups.into_values().max_by_key(|group| group.len().min(enough)).unwrap_or_default().into_values().collect()
    }

    /// Proves the partial signature of every log that can, and each record in the first log that can.
    async fn excerpts(&self, shares: &Copies, records: &[Copies]) -> Result<Vec<LogExcerpt>, ProveError> {
        let mut logs: Vec<LogId> = shares.iter().map(|share| share.log).collect();
        let signers = logs.len();
        logs.extend(
            &BTreeSet::from_iter(records.iter().flatten().map(|it| it.log)) - &BTreeSet::from_iter(logs.clone()),
        );
        let mut unproved: Vec<&Copies> = records.iter().collect();
        let mut excerpts = Vec::new();
        for (number, log) in logs.into_iter().enumerate() {
            if number == signers && excerpts.is_empty() {
                break;
            }
            let wanted = shares.iter().chain(unproved.iter().copied().flatten());
            let entries: Vec<&FoundEntry> = wanted.filter(|found| found.log == log).collect();
            if entries.is_empty() {
                continue;
            }
            self.progress.activity(Some(&text!("記録の証明を集めています", "proving entries of {log}")));
            match self.excerpt(log, &entries).await {
                Ok(excerpt) => {
                    excerpts.push(excerpt);
                    unproved.retain(|copies| copies.iter().all(|copy| copy.log != log));
                }
                Err(reason) => self
                    .progress
                    .warn(&text!("証拠に含められないログがあります。", "the log of {log} is left out: {reason}")),
            }
        }
        if excerpts.is_empty() { Err(ProveError::Unwitnessed) } else { Ok(excerpts) }
    }

    async fn excerpt(&self, log: LogId, entries: &[&FoundEntry]) -> Result<LogExcerpt, String> {
        let positions: Vec<u64> = entries.iter().map(|found| found.position).collect();
        let proofs = self.auditor.prove(log, &positions).await.map_err(|error| error_chain(&error))?;
        let proved = entries.iter().zip(proofs.proofs).map(|(found, proof)| ProvedEntry {
            position: found.position,
            entry: found.bytes.clone(),
            proof,
            record: if let Record::Kept(record) = &found.record { Some(record.clone()) } else { None },
        });
        let excerpt = LogExcerpt { checkpoint: proofs.note, entries: proved.collect() };
        match VerifiedLog::of(&excerpt, self.auditor.cluster()) {
            Ok(verified) if verified.checkpoint.log == log => Ok(excerpt),
            Ok(_) => Err("its node returned the checkpoint of another log".to_owned()),
            Err(Flaw::False(reason) | Flaw::Missing(reason)) => Err(reason),
        }
    }
}

impl Session {
    fn of_opening(found: &FoundEntry) -> Option<Self> {
        let Command::SessionOpened(opening) = command_in(found)? else { return None };
        Some(Self {
            index: found.entry.event.record()?.0,
            card: hash_of(&opening),
            terminal: opening.statement.terminal,
        })
    }

    const fn of_login(login: &Login) -> Self {
        Self { index: login.index, card: login.card, terminal: login.terminal }
    }
}

/// Returns the Raft index and the command of a record.
fn accepted(copies: &[FoundEntry]) -> Option<(u64, Command)> {
    let found = copies.first()?;
    Some((found.entry.event.record()?.0, command_in(found)?))
}

fn command_in(found: &FoundEntry) -> Option<Command> {
    kept(found).map(|record| record.command)
}

const fn order_in(command: &Command) -> Option<&OrderCommand> {
    if let Command::Order(order) = command { Some(&order.body.command) } else { None }
}

const fn login_in(found: &FoundEntry) -> Option<&Login> {
    if let AuditEvent::Login(login) = &found.entry.event { Some(login) } else { None }
}
