//! The fuzz targets. Each returns whether it accepted the input.

use std::fmt::Debug;

use serde::Serialize;
use serde::de::DeserializeOwned;
use warifu_api::{
    CeremonyAnswer, CredentialAnswer, CredentialsAnswer, CrlsAnswer, CsrAnswer, HistoryAnswer, OrderAnswer,
    PacketsAnswer, Problem, RosterAnswer, SessionAnswer, SessionOpened, SignAnswerBody, StatusAnswer, StopAnswerBody,
    VersionAnswer,
};
use warifu_client::card::CardPublicKey;
use warifu_client::verify::{VerifyOptions, Waiver, verify};
use warifu_coordinator_core::Commitments;
use warifu_core::audit::open_checkpoint;
use warifu_core::describe;
use warifu_core::import::{OpenPacket, open_packet};
use warifu_core::registry::{ApplyError, Overlay, apply, check_stop};
use warifu_core::signer::{CheckContext, ShareRecord, check};
use warifu_document::{Canonicalization, XmlDocument, canonical_digest, document_id, embed};
use warifu_node::disk::config::NodeConfig;
use warifu_node::replicated::raft::reread;
use warifu_pki::{Certificate, Crl, check_signing_certificate, verify_authority, verify_card_signature, verify_path};
use warifu_prescription::uri;
use warifu_protocol::canonical::sha256;
use warifu_protocol::genesis::{Genesis, GenesisDocument};
use warifu_protocol::transport::{RpcRefusal, STREAM_HEAD_MAX, missing_before_body, spki_hash};
use warifu_protocol::wire::{Applied, FreshCommitments, SignCall};
use warifu_protocol::{
    AnchorKind, Blob, Command, DocumentKind, LOG_ENTRY_VERSION_SERVED, LogEntry, NodeId, NonceId, Order, PacketError,
    Refusal, RosterFile, SessionClosing, SessionId, SessionOpening, SignedRequest, StopCommand, SubjectFields,
    UnixMillis, seal_packet,
};
use warifu_threshold::ed25519::repair::{commitments_fit, interpolate, scalar_fits};
use zeroize::Zeroizing;

use super::cluster::{Ground, NOW};
use super::trial::Trial;
use super::trial::kind_of;

/// What packets are sealed for.
pub(crate) const CONTEXT: &[u8] = b"an import";

/// Bytes of a message between nodes and coordinators: what is decoded means the same when it is sent on.
fn message<T: Serialize + DeserializeOwned + PartialEq + Debug>(bytes: &[u8]) -> Option<T> {
    let (value, rest) = postcard::take_from_bytes::<T>(bytes).ok()?;
    let again = postcard::to_vec(&value).expect("what was decoded can be encoded");
    assert!(again.len() <= bytes.len() - rest.len(), "the encoding is the shortest");
    assert_eq!(postcard::from_bytes::<T>(&again).as_ref(), Ok(&value));
    rest.is_empty().then_some(value)
}

/// JSON from a file or a client: what is signed is what it means, so that it must be written as it was read.
fn json<T: Serialize + DeserializeOwned + PartialEq + Debug>(bytes: &[u8]) -> Option<T> {
    let value = serde_json::from_slice::<T>(bytes).ok()?;
    let again = serde_json::to_vec(&value).expect("what was decoded can be encoded");
    assert_eq!(serde_json::from_slice::<T>(&again).as_ref().ok(), Some(&value));
    Some(value)
}

pub(crate) fn is_message<T: Serialize + DeserializeOwned + PartialEq + Debug>(bytes: &[u8]) -> bool {
    message::<T>(bytes).is_some()
}

pub(crate) fn is_json<T: Serialize + DeserializeOwned + PartialEq + Debug>(bytes: &[u8]) -> bool {
    json::<T>(bytes).is_some()
}

/// Whatever stands in the log is applied or refused; what is refused leaves nothing but its time, and what comes due by
/// that. It is tried where the log has something of its kind. Nothing is said of an entry that this program is too old
/// for.
fn judged(bytes: &[u8]) -> Option<Result<Applied, Refusal>> {
    let entry = LogEntry::decode(bytes).ok();
    let (index, state) = Ground::get().before(entry.as_ref().map_or("", |entry| kind_of(&entry.command)));
    let outcome = match apply(&mut Overlay::new(state), index, bytes) {
        Ok(outcome) => outcome,
        Err(ApplyError::Outdated(_)) => return None,
        Err(ApplyError::Store(error)) => panic!("the store does not fail: {error}"),
    };
    if outcome.verdict.outcome.is_err() {
        let of_nothing = SessionClosing { session: SessionId::new([0; SessionId::LEN]), signature: Blob::default() };
        let (at, version) = entry.map_or((UnixMillis(0), 1), |entry| (entry.at, entry.version));
        let refused =
            LogEntry::new(at, Command::SessionClosed(of_nothing)).in_version(version).encode().expect("a short entry");
        let left = apply(&mut Overlay::new(state), index, &refused).expect("the store does not fail").root;
        assert_eq!(outcome.root, left, "a refused entry changed something");
    }
    Some(outcome.verdict.outcome)
}

fn applied(bytes: &[u8]) -> bool {
    judged(bytes).is_some_and(|verdict| verdict.is_ok())
}

/// Returns an entry of the version that is in use where the command is tried.
fn as_leader_logs(command: Command) -> Option<Vec<u8>> {
    let (_, state) = Ground::get().before(kind_of(&command));
    let version = warifu_core::registry::log_version(state).expect("the store does not fail");
    LogEntry::new(NOW, command).in_version(version).encode().ok()
}

fn commanded(command: Command) -> bool {
    as_leader_logs(command).is_some_and(|bytes| applied(&bytes))
}

/// For targets whose inputs stand on cards, terminals, sessions and the like: whether one that another run made can be
/// read, is for this cluster, and is signed by its officers and sites; of a call for shares, whether it can be read.
/// Further it need not come, since this run has others.
pub(crate) fn is_of_this_cluster(target: &str, bytes: &[u8]) -> Option<bool> {
    let command = match target {
        "log_entry" => LogEntry::decode(bytes).ok().map(|entry| entry.command),
        "order" => json(bytes).map(Command::Order),
        "session_opening" => json(bytes).map(Command::SessionOpened),
        "session_closing" => json(bytes).map(Command::SessionClosed),
        "stop_command" => message(bytes).map(StopCommand::into_command),
        "sign_call" => return Some(message::<SignCall>(bytes).is_some()),
        _ => return None,
    };
    let entry = command.and_then(as_leader_logs);
    let is_foreign = |verdict: &Result<Applied, Refusal>| {
        matches!(
            verdict,
            Err(Refusal::WrongCluster { .. } | Refusal::SignatureInvalid { .. } | Refusal::Malformed { .. })
        )
    };
    Some(entry.and_then(|entry| judged(&entry)).is_some_and(|verdict| !is_foreign(&verdict)))
}

pub(crate) fn log_entry(bytes: &[u8]) -> bool {
    let is_applied = applied(bytes);
    let Ok(entry) = LogEntry::decode(bytes) else { return false };
    let again = entry.encode().expect("what was short enough to be read is short enough to be written");
    assert_eq!(LogEntry::decode(&again).as_ref(), Ok(&entry));
    // Such an entry is refused unread, and most kept ones are that old.
    if entry.version < LOG_ENTRY_VERSION_SERVED {
        commanded(entry.command);
    }
    is_applied
}

pub(crate) fn order(bytes: &[u8]) -> bool {
    let Some(order) = json::<Order>(bytes) else { return false };
    let _ = (order.body.message(), describe::order(&order.body));
    commanded(Command::Order(order))
}

pub(crate) fn session_opening(bytes: &[u8]) -> bool {
    let Some(opening) = json::<SessionOpening>(bytes) else { return false };
    let _ = opening.statement.session();
    commanded(Command::SessionOpened(opening))
}

pub(crate) fn session_closing(bytes: &[u8]) -> bool {
    json::<SessionClosing>(bytes).is_some_and(|closing| commanded(Command::SessionClosed(closing)))
}

pub(crate) fn request(bytes: &[u8]) -> bool {
    let Some(signed) = json::<SignedRequest>(bytes) else { return false };
    // A long signature is read as a tree's head and a proof.
    let stranger = warifu_testkit::TestSigner::ed25519(0xfe).public();
    for signature in [signed.signature.clone(), bytes.into()] {
        let signed = SignedRequest { signature, ..signed.clone() };
        assert!(signed.verify(&signed.request.message(), &stranger, &Default::default()).is_err());
    }
    true
}

/// A call of a coordinator for signature shares, through all that a node checks before it looks for a nonce.
pub(crate) fn sign_call(bytes: &[u8]) -> bool {
    let Some(call) = message::<SignCall>(bytes) else { return false };
    let SignCall::SignBatch { items, .. } = &call else { return true };
    let Trial { sites, world, .. } = &Ground::get().trial;
    let state = &world.store;
    let context = CheckContext::read(state, sites[0].node(), world.now).expect("the cluster is founded");
    // Only this state has a next key.
    let (_, renewing) = Ground::get().before("key-switched");
    items
        .iter()
        .filter(|item| check(state, &context, item).is_err() && check(renewing, &context, item).is_err())
        // Nodes refuse the placeholder by design.
        .filter(|item| !matches!(item.work, warifu_protocol::wire::SignWork::Csr { .. }))
        .count()
        == 0
}

pub(crate) fn stop_command(bytes: &[u8]) -> bool {
    let Some(stop) = message::<StopCommand>(bytes) else { return false };
    let _ = (stop.id(), stop.target());
    let (_, state) = Ground::get().before(kind_of(&stop.clone().into_command()));
    check_stop(state, NOW, &stop).expect("the store does not fail").is_ok()
}

pub(crate) fn rpc_refusal(bytes: &[u8]) -> bool {
    message::<RpcRefusal>(bytes).is_some_and(|refusal| !refusal.to_string().is_empty())
}

/// What stands before the body of a request, read piece by piece as a server reads it from a stream.
pub(crate) fn frame_head(bytes: &[u8]) -> bool {
    let (mut version, mut read) = (0, 0);
    while let Some(before) = bytes.get(..read) {
        match missing_before_body(before, &mut version) {
            Ok(0) => {
                assert_eq!(version, before[0], "the answer is of another version");
                let in_pieces = |cut: usize| {
                    let missing = missing_before_body(&before[..cut], &mut 0);
                    missing.is_ok_and(|missing| (1..=read - cut).contains(&missing))
                };
                assert!((0..read).all(in_pieces), "a server that has read less reads into the body");
                return true;
            }
            Ok(missing) => {
                assert!(missing <= STREAM_HEAD_MAX, "a caller has the server make room for {missing} bytes");
                read += missing;
            }
            Err(_) => return false,
        }
    }
    false
}

/// What nodes send each other for consensus.
pub(crate) fn raft_frame(bytes: &[u8]) -> bool {
    let read = reread(bytes);
    for (kind, again) in &read {
        assert!(reread(again).contains(&(kind, again.clone())), "a {kind} does not mean the same when it is sent on");
    }
    !read.is_empty()
}

pub(crate) fn genesis(bytes: &[u8]) -> bool {
    let Ok(text) = std::str::from_utf8(bytes) else { return false };
    GenesisDocument::from_toml(text).is_ok_and(|document| Genesis::new(document).is_ok())
}

/// What a peer shows before anything is known of it.
pub(crate) fn peer_certificate(bytes: &[u8]) -> bool {
    spki_hash(&bytes.into()).is_ok()
}

pub(crate) fn card_certificate(bytes: &[u8]) -> bool {
    CardPublicKey::from_certificate(bytes).is_ok_and(|key| {
        assert_eq!(CardPublicKey::from_spki(key.spki()).as_ref().ok(), Some(&key), "its key is another one");
        !key.verifies(b"statement", bytes)
    })
}

pub(crate) fn certificate(bytes: &[u8]) -> bool {
    let anchors = &Ground::get().anchors;
    let Ok(certificate) = Certificate::parse(bytes) else { return false };
    let _ = (
        certificate.hc_roles(),
        certificate.subject().to_subject_fields(),
        certificate.subject().common_name(),
        format!("{certificate:?}"),
    );
    let _ = (
        certificate.policies(),
        certificate.extended_key_usage(),
        certificate.subject_key_id(),
        certificate.authority_key_id(),
    );
    for kind in [AnchorKind::HpkiSigning, AnchorKind::HpkiAuthentication, AnchorKind::JpkiUserAuthentication] {
        let direct = verify_path(&certificate, &[], anchors, kind, NOW).is_ok();
        let own = [certificate.clone()];
        let _ = (direct, verify_path(&certificate, &own, anchors, kind, NOW));
    }
    let _ = verify_authority(&certificate, anchors, NOW);
    if let Ok(subject) = SubjectFields::new("JP", None, "TRIAL", "1".to_owned()) {
        let _ = check_signing_certificate(&certificate, certificate.key(), &subject, &[], anchors, NOW);
    }
    let _ = verify_card_signature(certificate.key(), b"statement", bytes);
    true
}

pub(crate) fn crl(bytes: &[u8]) -> bool {
    let Ok(crl) = Crl::parse(bytes) else { return false };
    for authority in &Ground::get().authorities {
        let verified = crl.verify(authority).is_ok();
        let _ = (verified, crl.covers(authority), crl.freshness(NOW, 1, 1));
    }
    assert!(crl.revoked().all(|entry| crl.is_revoked(&entry.serial).is_some()), "a listed serial is not found");
    true
}

/// A prescription or a dispensing as a client sends it: what is looked at, what is signed and what the signature is put
/// into are one document.
pub(crate) fn document(bytes: &[u8]) -> bool {
    let mut is_taken = false;
    for kind in [DocumentKind::Prescription, DocumentKind::Dispensing] {
        let digest = canonical_digest(bytes, kind);
        let id = document_id(bytes, kind);
        is_taken |= warifu_document::check_data(bytes, kind).is_ok();
        is_taken |= warifu_document::check_data_inside(&String::from_utf8_lossy(bytes), kind).is_ok();
        if let (Ok(digest), Ok(_)) = (digest, id) {
            let signature = format!("<Signature xmlns=\"{}\" Id=\"{}\"/>", uri::XMLDSIG, kind.signature_id());
            if let Ok(signed) = embed(bytes, kind, &signature) {
                let after = canonical_digest(signed.as_bytes(), kind).ok();
                assert_eq!(after, Some(digest), "the signature changed what it signs");
                is_taken = true;
            }
        }
    }
    let options = VerifyOptions {
        anchors: Ground::get().authorities.clone(),
        allow_test_policy: true,
        at: Some(NOW),
        ..VerifyOptions::default()
    };
    is_taken |= verify(bytes, &options).waiving([Waiver::Revocation].into_iter().collect()).valid;
    if let Ok(document) = XmlDocument::parse(bytes)
        && let Some(root) = document.nodes().nth(1)
    {
        let _ = [Canonicalization::Exclusive, Canonicalization::Inclusive].map(|way| document.canonicalize(root, way));
    }
    is_taken
}

/// What a client of the coordinator reads.
pub(crate) fn answers(bytes: &[u8]) -> bool {
    let readers: &[fn(&[u8]) -> bool] = &[
        is_json::<CeremonyAnswer>,
        is_json::<CredentialAnswer>,
        is_json::<CredentialsAnswer>,
        is_json::<CrlsAnswer>,
        is_json::<CsrAnswer>,
        is_json::<HistoryAnswer>,
        is_json::<OrderAnswer>,
        is_json::<PacketsAnswer>,
        is_json::<Problem>,
        is_json::<RosterAnswer>,
        is_json::<SessionAnswer>,
        is_json::<SessionOpened>,
        is_json::<SignAnswerBody>,
        is_json::<StatusAnswer>,
        is_json::<StopAnswerBody>,
        is_json::<VersionAnswer>,
    ];
    readers.iter().filter(|read| read(bytes)).count() > 0
}

/// A participant's round-1 package of a key generation, as it stands in the log, when another one says that it is
/// wrong.
pub(crate) fn round1_package(bytes: &[u8]) -> bool {
    Ground::get().ceremony.round1_stands(bytes)
}

/// A round-2 package, as its recipient shows it to all.
pub(crate) fn round2_package(bytes: &[u8]) -> bool {
    Ground::get().ceremony.round2_stands(bytes)
}

/// What nodes send each other in a repair and commit to in the log: a scalar, and points.
pub(crate) fn repair_parts(bytes: &[u8]) -> bool {
    let parts = bytes.as_chunks::<32>().0.to_vec();
    let Some((scalar, points)) = parts.split_first() else { return false };
    let helpers: Vec<u8> = (1..NodeId::MAX).take(points.len()).collect();
    let receiver = NodeId::MAX;
    let shares: Vec<(u8, [u8; 32])> = helpers.iter().copied().zip(points.iter().copied()).collect();
    let _ = interpolate(&shares, receiver);
    if let (Some(helper), Some(share)) = (helpers.first(), points.first()) {
        let _ = commitments_fit(&helpers, *helper, receiver, share, points);
    }
    scalar_fits(scalar, points)
}

/// A packet that opens to this.
struct Opened<'a>(&'a [u8]);

impl OpenPacket for Opened<'_> {
    fn open(&self, _: &[u8], _: &[u8]) -> Result<Zeroizing<Vec<u8>>, PacketError> {
        Ok(Zeroizing::new(self.0.to_vec()))
    }
}

/// What a sealed packet of an import holds.
pub(crate) fn import_plaintext(bytes: &[u8]) -> bool {
    let ground = Ground::get();
    let (import, packet, _) = &ground.life.import;
    open_packet(import, ground.trial.world.cluster(), packet, &Opened(bytes)).is_ok()
}

/// A packet as it comes to its site.
pub(crate) fn sealed_packet(bytes: &[u8]) -> bool {
    Ground::get().sealing.open(CONTEXT, bytes).is_ok()
}

/// What a roster says that a site's packets are sealed with.
pub(crate) fn sealing_key(bytes: &[u8]) -> bool {
    seal_packet(bytes, CONTEXT, b"a share").is_ok()
}

pub(crate) fn node_config(bytes: &[u8]) -> bool {
    std::str::from_utf8(bytes).is_ok_and(|text| NodeConfig::from_toml(text).is_ok())
}

pub(crate) fn coordinator_config(bytes: &[u8]) -> bool {
    std::str::from_utf8(bytes).is_ok_and(|text| warifu_coordinator::config::Config::from_toml(text).is_ok())
}

pub(crate) fn commitments(bytes: &[u8]) -> bool {
    warifu_threshold::ed25519::Commitments::decode(bytes).is_some()
        & Commitments::parse(FreshCommitments { nonce: NonceId::new([0; 16]), commitments: Blob(bytes.to_vec()) })
            .is_ok()
}

pub(crate) fn share_record(bytes: &[u8]) -> bool {
    ShareRecord::decode(bytes).is_ok_and(|record| {
        assert_eq!(record.encode().as_slice(), bytes);
        record.key_package().is_ok()
    })
}

/// What a site or coordinator is given that was away or is new.
pub(crate) fn roster_file(bytes: &[u8]) -> bool {
    std::str::from_utf8(bytes).is_ok_and(|text| RosterFile::follow(text, &Ground::get().trial.world.genesis).is_ok())
}

/// A checkpoint as another node signed it.
pub(crate) fn checkpoint_note(bytes: &[u8]) -> bool {
    let cluster = warifu_protocol::ClusterRecord::founded(&Ground::get().trial.world.genesis);
    std::str::from_utf8(bytes).is_ok_and(|text| open_checkpoint(text, &cluster).is_ok())
}

/// The records of a snapshot under their right hash, as a leader that lies would send them.
pub(crate) fn snapshot(bytes: &[u8]) -> bool {
    let (directory, state) = &Ground::get().store;
    let content = [bytes, &sha256(bytes)].concat();
    let scratch = directory.path().join(format!("scratch-{:?}", std::thread::current().id()));
    state.examine_snapshot(content.as_slice(), &scratch, 0).is_ok()
}

pub(crate) fn enrolment_rows(bytes: &[u8]) -> bool {
    warifu_sheet::read_holders(bytes, false).is_ok_and(|list| !list.holders.is_empty())
}
