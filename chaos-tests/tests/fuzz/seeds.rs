//! At least one valid input for each target.

use std::collections::{BTreeMap, BTreeSet};

use curve25519_dalek::{EdwardsPoint, Scalar};
use ed25519_dalek::pkcs8::EncodePrivateKey as _;
use serde::Serialize;
use serde::de::DeserializeOwned;
use warifu_api::{PacketsBody, SignBody, SignDocument};
use warifu_client::terminal::Prepared;
use warifu_core::audit::checkpoint_note;
use warifu_core::registry::{CredentialRecord, KeyReads as _, Registry as _};
use warifu_core::signer::ShareRecord;
use warifu_desk::receipts::ReceiptsFile;
use warifu_document::{canonical_digest, embed, sample};
use warifu_pki::{CertificateKey, assemble_csr, encode_hc_roles, render_csr};
use warifu_prescription::{SignatureFields, render};
use warifu_protocol::audit_query::CallBody;
use warifu_protocol::transport::TlsIdentity;
use warifu_protocol::wire::{
    CeremonyCall, CeremonyReply, OrderCall, OrderReply, SignCall, SignItem, SignReply, SignWork, SignerCommitments,
};
use warifu_protocol::{
    AuditEntry, Blob, Checkpoint, Command, CredentialId, DocumentKind, Epoch, LogEntry, NodeId, NonceId, RosterFile,
    SessionClosing, SessionOpening, Sha256, StopCommand, SubjectFields, seal_packet,
};
use warifu_testkit::HOUR;

use super::cluster::Ground;
use super::corpus::{kept, kept_seeds};
use super::files::{backups, key_files, roster_entries};
use super::life::sign;
use super::targets::CONTEXT;

/// Of messages that were released, every kind is kept: formats stay, so nothing makes these anew. See `kinds`.
pub(crate) const KEPT: [&str; 11] = [
    "sign_reply",
    "order_call",
    "order_reply",
    "ceremony_call",
    "ceremony_reply",
    "frame_head",
    "rpc_refusal",
    "audit_entry",
    "answers",
    "admin_request",
    "admin_reply",
];

pub(crate) const CREDENTIAL: CredentialId = CredentialId::new([0xcd; CredentialId::LEN]);

pub(crate) type Seeds = BTreeMap<&'static str, Vec<Vec<u8>>>;

pub(crate) fn postcard<T: Serialize>(value: &T) -> Vec<u8> {
    postcard::to_vec(value).expect("samples serialize")
}

pub(crate) fn json<T: Serialize>(value: &T) -> Vec<u8> {
    serde_json::to_vec(value).expect("samples serialize")
}

fn key() -> ed25519_dalek::SigningKey {
    ed25519_dalek::SigningKey::from_bytes(&warifu_protocol::canonical::sha256(b"a seed that is no pattern"))
}

const PRESCRIPTION: &str = "11111111-2222-4333-8444-555555555555";

/// A prescription that the doctor wants signed in the open session.
fn prepared(ground: &Ground) -> Prepared {
    let (session, key) = &ground.life.session;
    let xml = sample::prescription(PRESCRIPTION);
    Prepared::new(xml, DocumentKind::Prescription, *session, 1, key, ground.trial.world.now).expect("a prescription")
}

fn doctor(ground: &Ground) -> CredentialRecord {
    ground.trial.world.store.credential(ground.life.doctor).expect("a store in memory").expect("the doctor is enrolled")
}

/// The prescription as it was sent, with its signature, and in a dispensing.
fn documents(ground: &Ground, document: &Prepared) -> anyhow::Result<Vec<Vec<u8>>> {
    let certificate = doctor(ground).certificate.expect("the doctor is certified").der;
    let kind = DocumentKind::Prescription;
    let fields = SignatureFields {
        kind,
        request: document.request.request.hash(),
        document: canonical_digest(document.xml.as_bytes(), kind)?,
        signing_time: ground.trial.world.now,
        certificate: certificate.as_slice(),
    };
    let rendered = render(&fields)?;
    let signature = sign(&ground.life.key, &rendered.signed_info)?;
    let signed = embed(document.xml.as_bytes(), kind, &rendered.signature_element(&signature))?;
    let dispensing = sample::dispensing(&signed, "22222222-2222-4333-8444-555555555555")?;
    Ok([document.xml.clone(), signed, dispensing].map(String::into_bytes).to_vec())
}

/// The latest command of each kind in the log.
pub(crate) fn commands(ground: &Ground) -> Vec<Command> {
    let entries = ground.trial.latest.values().map(|moment| LogEntry::decode(&moment.entry));
    entries.map(|entry| entry.expect("an entry of the log").command).collect()
}

pub(crate) fn opening(ground: &Ground) -> SessionOpening {
    let found = commands(ground)
        .into_iter()
        .find_map(|command| if let Command::SessionOpened(opening) = command { Some(opening) } else { None });
    found.expect("a session was opened")
}

pub(crate) fn closing(ground: &Ground) -> SessionClosing {
    let found = commands(ground)
        .into_iter()
        .find_map(|command| if let Command::SessionClosed(closing) = command { Some(closing) } else { None });
    found.expect("a session was closed")
}

/// For shares of a document of the open session, and of the CSR of the imported key.
fn sign_calls(ground: &Ground, document: &Prepared) -> Vec<Vec<u8>> {
    let record = doctor(ground);
    let certificate = record.certificate.expect("the doctor is certified").hash;
    let imported = ground.life.import.0.enrolment.credential;
    let nodes = (1..=3).filter_map(NodeId::new);
    let commitments = Blob(ground.commitments.clone());
    let signers: Vec<_> = nodes
        .map(|node| SignerCommitments { node, nonce: NonceId::new([7; 16]), commitments: commitments.clone() })
        .collect();
    let (being_dealt, epoch) = ground.life.being_dealt;
    let work = [
        (SignWork::Document { request: document.request.clone(), certificate }, record.epoch),
        (SignWork::Csr { credential: imported }, Epoch(1)),
        (SignWork::CsrAt { credential: ground.life.doctor, version: record.version }, record.epoch),
        next_csr(ground),
        (SignWork::KeyTest { credential: being_dealt }, epoch),
        (SignWork::Proof(Box::new(SignWork::KeyTest { credential: being_dealt })), epoch),
    ];
    let items = work.map(|(work, epoch)| SignItem { work, epoch, signers: signers.clone() }).to_vec();
    let calls = [
        SignCall::Commitments { count: 4 },
        SignCall::SignBatch { items, refill: 2 },
        SignCall::Probe { is_serving: true },
    ];
    calls.iter().map(postcard).collect()
}

fn next_csr(ground: &Ground) -> (SignWork, Epoch) {
    let (_, state) = ground.before("key-switched");
    let credential = ground.life.doctor;
    let version = state.credential(credential).expect("a store").expect("the doctor").version;
    let key = state.credential_keys(credential).expect("a store").next.expect("a next key").handle;
    let epoch = state.key_record(key).expect("a store").expect("its record").epoch;
    (SignWork::NextCsr { credential, key, version }, epoch)
}

pub(crate) fn seeds() -> Seeds {
    let ground = Ground::get();
    let genesis = &ground.trial.world.genesis;
    let document = prepared(ground);
    let request = &document.request;
    let doctor = doctor(ground);
    let package = doctor.key.expect("a generated key").public_key_package;
    let subject = SubjectFields::new("JP", None, "TRIAL Ishi", "1".to_owned()).expect("a subject");
    let key = key();
    let csr = {
        let parts = render_csr(&subject, &CertificateKey::Ed25519(key.verifying_key().to_bytes()));
        let signature = ed25519_dalek::Signer::sign(&key, &parts.info).to_bytes();
        assemble_csr(&parts.info, &signature).expect("a request")
    };
    let authorities: Vec<Vec<u8>> =
        genesis.body().anchors.iter().map(|anchor| anchor.certificate.as_slice().to_vec()).collect();
    let peer = TlsIdentity::generate().expect("an identity").certificate_pem();
    let pem = |label: &str, der: &[u8]| pem::encode(&pem::Pem::new(label, der)).into_bytes();
    let crl = ground.trial.hpki.crl(3, &[], ground.trial.world.now, ground.trial.world.now.plus(HOUR)).expect("a list");
    let commands = commands(ground);
    let order_file = |command: &Command| if let Command::Order(order) = command { Some(json(order)) } else { None };
    let revisions = ground.trial.world.store.roster_orders(0, usize::MAX).expect("a store in memory");
    let consents = warifu_core::registry::applied_consents(&ground.trial.world.store).expect("a store in memory");
    let sealed = seal_packet(ground.sealing.public().as_slice(), CONTEXT, b"a share").expect("a packet");
    let stop = StopCommand::SessionClosing(closing(ground));
    let mut seeds = Seeds::from([
        ("log_entry", ground.trial.latest.values().map(|moment| moment.entry.clone()).collect()),
        ("order", commands.iter().filter_map(order_file).collect()),
        ("session_opening", vec![json(&opening(ground))]),
        ("session_closing", vec![json(&closing(ground))]),
        ("request", vec![json(request)]),
        ("sign_call", sign_calls(ground, &document)),
        ("stop_command", commands.iter().filter_map(Command::as_stop).map(|stop| postcard(&stop)).collect()),
        ("uevent", vec![b"change@/devices/virtual/misc/vmgenid\0ACTION=change\0NEW_VMGENID=1\0".to_vec()]),
        ("membership", memberships()),
        ("kernel", super::kernel::seeds()),
        ("genesis", vec![genesis.document().to_toml().into_bytes()]),
        ("peer_certificate", vec![pem::parse(peer).expect("a certificate").into_contents()]),
        ("card_certificate", vec![authorities[0].clone(), ground.life.card.clone()]),
        (
            "certificate",
            [&authorities[..], &[doctor.certificate.expect("it is certified").der.0, ground.life.card.clone()]]
                .concat(),
        ),
        (
            "pki_file",
            vec![pem("CERTIFICATE", &authorities[0]), authorities[1].clone(), pem("X509 CRL", &crl), crl.clone()],
        ),
        ("crl", vec![crl]),
        ("ocsp_answer", super::ocsp::answers()),
        ("ocsp_request", super::ocsp::requests()),
        ("csr", vec![csr]),
        ("hc_roles", vec![encode_hc_roles(&["Medical Doctor"]).expect("a role")]),
        ("ecdsa_signature", vec![hex::decode("3006020101020101").expect("hexadecimal")]),
        ("document", documents(ground, &document).expect("a document can be signed")),
        (
            "sign_body",
            vec![json(&SignBody { documents: vec![SignDocument::new(document.xml.clone(), request.clone())] })],
        ),
        ("packets_body", vec![json(&PacketsBody { packets: vec![ground.life.import.1.clone()] })]),
        ("receipts_file", vec![json(&ReceiptsFile { stop, receipts: Vec::new(), gone: Vec::new() })]),
        ("node_config", vec![include_bytes!("../../../deploy/config/node.toml").to_vec()]),
        ("coordinator_config", vec![include_bytes!("../../../deploy/config/coordinator.toml").to_vec()]),
        ("raft_frame", raft_frames()),
        ("group_key", vec![package.as_slice().to_vec()]),
        ("commitments", vec![ground.commitments.clone()]),
        ("round1_package", vec![ground.ceremony.right[0].as_slice().to_vec()]),
        ("round2_package", vec![ground.ceremony.right[1].as_slice().to_vec()]),
        ("repair_parts", repair_parts()),
        ("import_plaintext", vec![ground.life.import.2.clone()]),
        ("sealed_packet", vec![sealed.0]),
        ("sealing_key", vec![ground.sealing.public().0.clone()]),
        ("share_record", vec![ShareRecord::new(CREDENTIAL, Epoch(1), &ground.share).encode().to_vec()]),
        (
            "import_seed",
            vec![key.to_pkcs8_der().expect("a key file").as_bytes().to_vec(), hex::encode(key.to_bytes()).into_bytes()],
        ),
        ("key_file", key_files(ground).expect("keys can be made")),
        ("backup", backups()),
        (
            "roster_file",
            vec![
                json(&RosterFile { orders: Vec::new(), consents: Vec::new() }),
                json(&RosterFile { orders: revisions, consents }),
            ],
        ),
        ("roster_entry", roster_entries(ground)),
        (
            "checkpoint_note",
            vec![
                checkpoint_note(&ground.witness, 0, &Checkpoint { size: 3, root: Sha256::new([0x11; 32]) })
                    .into_bytes(),
            ],
        ),
        ("snapshot", vec![snapshot(ground)]),
        (
            "enrolment_rows",
            vec![b"dr-1,TRIAL Ishi,1\n".to_vec(), b"sep=;\nid;name;number\ndr-1;\"Ishi; T\";1\n".to_vec()],
        ),
        ("sign_reply", frozen::<SignReply>()),
        ("order_call", frozen::<OrderCall>()),
        ("order_reply", frozen::<OrderReply>()),
        ("ceremony_call", frozen::<CeremonyCall>()),
        ("ceremony_reply", frozen::<CeremonyReply>()),
        ("audit_call", frozen::<CallBody>()),
        ("audit_entry", frozen::<AuditEntry>()),
    ]);
    for target in KEPT {
        seeds.entry(target).or_default().extend(kept_seeds(&kept(target)).into_values());
    }
    seeds
}

fn frozen<T: Serialize + DeserializeOwned>() -> Vec<Vec<u8>> {
    warifu_testkit::golden::<T>().iter().map(postcard).collect()
}

/// Members: none yet, some of whom one only learns, and in the middle of a change; the second and third with a place in
/// the log.
fn memberships() -> Vec<Vec<u8>> {
    let node = |id: u64| (id, ("127.0.0.1:1", [3_u8; 32], [4_u8; 32]));
    let nodes = BTreeMap::from([node(1), node(2), node(3), node(4)]);
    let (old, new) = (BTreeSet::from([1_u64, 2, 3]), BTreeSet::from([2_u64, 3, 4]));
    let place = |index: u64| Some(((2_u64, 1_u64), index));
    vec![
        Vec::new(),
        postcard(&(place(0), (vec![old.clone()], &nodes))),
        postcard(&(place(300), (vec![old, new], &nodes))),
        postcard(&(None::<((u64, u64), u64)>, (Vec::<BTreeSet<u64>>::new(), BTreeMap::<u64, ()>::new()))),
    ]
}

/// A scalar of a repair with the points that commit to its parts.
fn repair_parts() -> Vec<Vec<u8>> {
    let parts: Vec<Scalar> =
        (1..=3_u8).map(|part| Scalar::from_bytes_mod_order(warifu_protocol::canonical::sha256(&[part]))).collect();
    let with = |count: usize| {
        let scalar: Scalar = parts[..count].iter().sum();
        let points = parts[..count].iter().flat_map(|part| EdwardsPoint::mul_base(part).compress().0);
        scalar.to_bytes().into_iter().chain(points).collect()
    };
    vec![with(1), with(3)]
}

/// What a leader sends of a founded cluster, without the hash at its end.
fn snapshot(ground: &Ground) -> Vec<u8> {
    let mut content = Vec::new();
    let frozen = ground.store.1.freeze().expect("a store that can be read");
    frozen.write_to(&mut content).expect("memory takes it");
    content.truncate(content.len() - 32);
    content
}

/// One of each message between rafts, as they are kept.
fn raft_frames() -> Vec<Vec<u8>> {
    let lines = include_str!("../../../node/src/replicated/raft/tests/frames.txt").lines();
    lines.filter_map(|line| hex::decode(line.split_once(' ')?.1).ok()).collect()
}
