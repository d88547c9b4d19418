//! Every refusal is in the node's audit log, with its reason, its subject and the requester.

use std::time::{Duration, Instant};

use anyhow::{Context as _, bail, ensure};
use warifu_node::base::clock;
use warifu_protocol::canonical::sha256;
use warifu_protocol::health::KeyAlgorithm;
use warifu_protocol::limits::{CRL_CHUNK_BYTES, LOG_ENTRY_BYTES_MAX, SIGN_BATCH_MAX};
use warifu_protocol::transport::{PeerClient, PeerId, Role};
use warifu_protocol::wire::{
    BoundSecret, CeremonyCall, CeremonyReply, CeremonySecret, NotYet, OrderCall, OrderReply, PacketAnswer,
    RepairScalars, Round2, SecretBinding, SignAnswer, SignCall, SignItem, SignWork, StopAnswer,
};
use warifu_protocol::{
    AuditEvent, AuditSubject, Blob, BootId, CallRefusal, CeremonyId, ClusterId, Command, CredentialId, CrlSet,
    DocumentKind, ImportPacket, NodeId, ObjectVersion, Order, OrderCommand, OrderId, Policy, Refusal, RepairPart,
    RepairPartKind, Sha256, SignedRequest, StopCommand,
};
use warifu_testkit::{Wait, ensure_matches, eventually};

use crate::cluster::calls::{BULK_CALL, CALL};
use crate::cluster::clinic::{Clinic, LISTS_AGE_MILLIS};
use crate::cluster::keys::sign;
use crate::cluster::signing::{csr, enrolled, until_generated_at};
use crate::cluster::support::{TestCluster, name, node_id};

/// More refused stops than a node records in the seconds that they take, of which it records 50 each.
const MANY: u64 = 1000;
const RECORDED_PER_SECOND: u64 = 50;
/// Time for an entry that is written after the answer to be seen.
const PATIENCE: Duration = Duration::from_secs(30);

/// What is sent to the node, with what the audit entry of its refusal must say.
enum Sent {
    /// The request of a document, the credential of a CSR, or neither for a batch that is not looked at.
    Items {
        items: Vec<SignItem>,
        request: Option<SignedRequest>,
        credential: Option<CredentialId>,
    },
    /// A command, its kind and its subject.
    Command(Command, &'static str, AuditSubject),
    Stop(StopCommand, &'static str, AuditSubject),
}

impl Sent {
    /// Returns the physician's request for a document.
    async fn document(clinic: &Clinic, nodes: &[NodeId], request: SignedRequest) -> anyhow::Result<Self> {
        let items = vec![clinic.item(&clinic.physician, nodes, &request).await?];
        Ok(Self::Items { items, request: Some(request), credential: None })
    }

    fn entry(self, refusal: Refusal) -> anyhow::Result<AuditEvent> {
        let (command, kind, subject) = match self {
            Self::Items { request, credential, .. } => {
                return Ok(AuditEvent::ShareRefused {
                    request,
                    credential,
                    refusal,
                    coordinator: name("coordinator-1"),
                });
            }
            Self::Command(command, kind, subject) => (command, kind, subject),
            Self::Stop(stop, kind, subject) => (stop.into_command(), kind, subject),
        };
        let command = Sha256::new(sha256(&postcard::to_vec(&command)?));
        Ok(AuditEvent::CommandRefused { peer: coordinator(), kind: kind.to_owned(), subject, command, refusal })
    }
}

fn coordinator() -> PeerId {
    PeerId::Coordinator(name("coordinator-1"))
}

/// What the node refused to the test's coordinator without the log.
async fn refusals(cluster: &TestCluster, node: NodeId) -> anyhow::Result<Vec<AuditEvent>> {
    let is_refusal = |event: &AuditEvent| match event {
        AuditEvent::ShareRefused { .. } | AuditEvent::ShareNotYet { .. } => true,
        AuditEvent::CallRefused { call, .. } if call == "session-opened" => false,
        AuditEvent::CommandRefused { peer, .. } | AuditEvent::CallRefused { peer, .. } => *peer == coordinator(),
        _ => false,
    };
    Ok(cluster.events(node).await?.into_iter().filter(is_refusal).collect())
}

/// What the node answers, of which all that it says is a refusal.
async fn refused(cluster: &TestCluster, node: NodeId, sent: &Sent) -> anyhow::Result<Refusal> {
    match sent {
        Sent::Items { items, .. } => {
            let reply = sign(cluster, node, &SignCall::SignBatch { items: items.clone(), refill: 0 }).await?;
            let mut refusals = reply.answers.into_iter().map(|answer| match answer {
                SignAnswer::Refused(refusal) => Ok(refusal),
                other => bail!("it is not refused: {other:?}"),
            });
            let first = refusals.next().context("an answer")??;
            for refusal in refusals {
                let refusal = refusal?;
                ensure!(refusal == first, "all items are refused alike: {first:?}, then {refusal:?}");
            }
            Ok(first)
        }
        Sent::Command(command, ..) => loop {
            // A node that has not applied all of its log has the log refuse it, which is another entry.
            let verdict = eventually(async || cluster.propose(node, command.clone()).await).await?;
            let refusal = verdict.outcome.err().context("it is not refused")?;
            if verdict.index == 0 {
                return Ok(refusal);
            }
            cluster.until_applied(&[node], verdict.index).await?;
        },
        Sent::Stop(stop, ..) => match cluster.send_stop(node, stop).await? {
            StopAnswer::Refused(refusal) => Ok(refusal),
            other => bail!("it is not refused: {other:?}"),
        },
    }
}

/// Sends one thing after the other, each of which is refused with its code and has its one entry.
async fn must_be_recorded(
    cluster: &TestCluster,
    node: NodeId,
    table: Vec<(&'static str, Sent, &str)>,
) -> anyhow::Result<()> {
    for (case, sent, code) in table {
        let before = refusals(cluster, node).await?.len();
        let refusal = refused(cluster, node, &sent).await.context(case)?;
        assert_eq!(refusal.code(), code, "{case}: {refusal}");
        assert_eq!(refusals(cluster, node).await?.split_off(before), [sent.entry(refusal)?], "{case}");
    }
    Ok(())
}

/// Two copies of a login usually both pass the node's own trial, so that the log refuses the second.
async fn a_refused_login_names_its_holder(clinic: &Clinic, node: NodeId) -> anyhow::Result<()> {
    let login = Command::SessionOpened(clinic.opening(&clinic.physician, &clinic.session(&clinic.physician, 4)));
    let send = || clinic.cluster.until_proposed(node, login.clone());
    tokio::try_join!(send(), send())?;
    let names_her = |event: &AuditEvent| match event {
        AuditEvent::CommandRefused { subject, .. } | AuditEvent::CallRefused { subject, .. } => {
            *subject == login.subject()
        }
        _ => false,
    };
    ensure!(clinic.cluster.events(node).await?.iter().any(names_her), "the refused login names nobody");
    Ok(())
}

async fn each_refused_crl_of_a_set_is_recorded(clinic: &Clinic, node: NodeId) -> anyhow::Result<()> {
    let (cluster, id) = (&clinic.cluster, 177);
    let malformed: [&[u8]; 2] = [&[0x30, 1, 1], &[0x30, 1, 2]];
    let set = CrlSet::pack(malformed);
    clinic.must_apply(Command::Order(cluster.order(id, set.announce(Vec::new()), 1))).await?;
    let piece = Command::CrlChunk { order: OrderId::new([id; 16]), index: 0, bytes: Blob(set.pieces().concat()) };
    let verdict = cluster.propose(node, piece).await?;
    ensure!(verdict.outcome.is_ok(), "{verdict:?}");
    for crl in malformed {
        let (subject, refusal) = until_recorded(cluster, node, &coordinator(), "CRL of a set", Some(crl)).await?;
        assert_eq!(subject, about_order(id));
        assert!(matches!(&refusal, CallRefusal::Refused(why) if why.code() == "crl-refused"), "{refusal:?}");
    }
    Ok(())
}

fn about_order(id: u8) -> AuditSubject {
    AuditSubject { order: Some(OrderId::new([id; 16])), ..AuditSubject::default() }
}

#[tokio::test(flavor = "multi_thread")]
async fn refusals_are_audited_with_reason_per_caller() -> anyhow::Result<()> {
    let clinic = Clinic::open().await?;
    let (cluster, physician) = (&clinic.cluster, &clinic.physician);
    let nodes = [1, 2].map(node_id);
    let node = nodes[0];
    a_refused_login_names_its_holder(&clinic, node).await?;
    each_refused_crl_of_a_set_is_recorded(&clinic, node).await?;
    let session = clinic.log_in(physician, 1).await?;
    let ended = clinic.log_in(physician, 2).await?;
    clinic.must_apply(Command::SessionClosed(ended.closing())).await?;
    clinic.must_sign(&nodes, &session.prescription(1, 1)?).await?;

    let mut forged = session.prescription(2, 2)?;
    forged.signature.0[0] ^= 1;
    let used = session.prescription(1, 2)?;
    let foreign = session.sign(session.request(3, DocumentKind::Dispensing, 3)?);
    let late = ended.prescription(1, 4)?;
    let above = session.prescription(session.statement.max_signatures + 1, 5)?;
    let document = async |request| Sent::document(&clinic, &nodes, request).await;
    let credential = physician.view.credential;
    let csr = SignItem { work: SignWork::Csr { credential }, ..clinic.item(physician, &nodes, &used).await? };
    let too_many = Sent::Items { items: vec![csr.clone(); SIGN_BATCH_MAX + 1], request: None, credential: None };
    let placeholder = Sent::Items { items: vec![csr], request: None, credential: Some(credential) };
    let mut order = cluster.new_clinic(101);
    order.approvals[0].signature.0[0] ^= 1;
    let unapproved = cluster.order(102, OrderCommand::Suspend { credential }, 0);
    let mut forged_stop = cluster.order(103, OrderCommand::Revoke { credential }, 2);
    forged_stop.approvals[0].signature.0[0] ^= 1;
    let mut closing = session.closing();
    closing.signature.0[0] ^= 1;
    let closing = StopCommand::SessionClosing(closing);
    let stop = |order: Order, kind, id| {
        let stop = StopCommand::Order(order);
        let subject = AuditSubject { stop: Some(stop.id()), credential: Some(credential), ..about_order(id) };
        Sent::Stop(stop, kind, subject)
    };
    let about_closing = AuditSubject {
        session: Some(session.statement.session()),
        stop: Some(closing.id()),
        ..AuditSubject::default()
    };
    let no_stop = StopCommand::Order(cluster.new_clinic(104));
    let facility = "facility-enrolled";

    let table = vec![
        ("a bad signature", document(forged).await?, "request-signature-invalid"),
        ("a used number", document(used).await?, "seq-used"),
        ("a foreign role", document(foreign).await?, "role-missing"),
        ("a closed session", document(late).await?, "session-closed"),
        ("over the session's limit", document(above).await?, "seq-out-of-range"),
        ("the placeholder for a CSR", placeholder, "malformed"),
        ("a batch too large", too_many, "too-large"),
        ("a badly signed order", Sent::Command(Command::Order(order), facility, about_order(101)), "signature-invalid"),
        ("a stop that nobody approved", stop(unapproved, "credential-suspended", 102), "approvals-missing"),
        ("a badly signed stop", stop(forged_stop, "credential-revoked", 103), "signature-invalid"),
        ("a badly signed end", Sent::Stop(closing, "session-closed", about_closing), "signature-invalid"),
        ("no stop", Sent::Stop(no_stop, facility, about_order(104)), "not-stopping"),
    ];
    must_be_recorded(cluster, node, table).await?;

    let before = refusals(cluster, node).await?.len();
    let reply = sign(cluster, node, &SignCall::SignBatch { items: Vec::new(), refill: 0 }).await?;
    assert!(reply.answers.is_empty() && reply.commitments.is_empty(), "nothing is asked, nothing answered: {reply:?}");
    let added = refusals(cluster, node).await?.split_off(before);
    assert!(added.is_empty(), "and nothing refused: {added:?}");
    clinic.must_sign(&nodes, &session.prescription(4, 6)?).await
}

#[tokio::test(flavor = "multi_thread")]
async fn refused_logins_certificates_or_crls_are_audited() -> anyhow::Result<()> {
    let clinic = Clinic::open().await?;
    let (cluster, physician, pharmacist) = (&clinic.cluster, &clinic.physician, &clinic.pharmacist);
    let node = node_id(1);
    let session = clinic.session(physician, 1);
    let opening = clinic.opening(physician, &session);
    let foreign_card = clinic.opening(pharmacist, &session);
    let mut elsewhere = clinic.session(physician, 2);
    elsewhere.statement.cluster = ClusterId::new([9; 32]);
    let elsewhere = clinic.opening(physician, &elsewhere);
    let opened = |opening: &warifu_protocol::SessionOpening| {
        let (statement, command) = (&opening.statement, Command::SessionOpened(opening.clone()));
        let (session, credential) = (Some(statement.session()), Some(statement.credential));
        Sent::Command(command, "session-opened", AuditSubject { session, credential, ..AuditSubject::default() })
    };

    let credential = physician.view.credential;
    let other_key = cluster.holders_authority.certify(9, &[7; 32], &physician.view.subject, "Medical Doctor", |_| {});
    let install = OrderCommand::InstallCertificate { credential, certificate: other_key, intermediates: Vec::new() };
    let install = cluster.order_at(101, physician.view.version.0, install, 1);
    let installing = AuditSubject { credential: Some(credential), ..about_order(101) };
    let install = Sent::Command(Command::Order(install), "certificate-installed", installing);

    let revoking = cluster.cards_authority.crl(2, clock::now().minus(LISTS_AGE_MILLIS / 2), &[pharmacist.card.serial]);
    let no_list = [0x30; 40];
    for (id, list) in [(102, revoking.as_slice()), (105, &no_list)] {
        clinic.must_apply(Command::Order(cluster.order(id, OrderCommand::update_crl(list, 2, None), 1))).await?;
    }
    let piece = |id, bytes: &[u8]| Command::CrlChunk { order: OrderId::new([id; 16]), index: 0, bytes: bytes.into() };
    let chunk = |id, bytes: &[u8]| Sent::Command(piece(id, bytes), "crl-chunk", about_order(id));

    let table = vec![
        ("an unbound card", opened(&foreign_card), "card-unbound"),
        ("another cluster's session", opened(&elsewhere), "wrong-cluster"),
        ("a certificate over another key", install, "certificate-refused"),
        ("a piece of no list", chunk(103, b"piece"), "crl-chunk-unexpected"),
        ("another piece", chunk(102, b"piece"), "crl-chunk-unexpected"),
        ("a command that fits into no entry", chunk(106, &vec![0; LOG_ENTRY_BYTES_MAX]), "malformed"),
    ];
    must_be_recorded(cluster, node, table).await?;
    // A whole list leaves its place, so the log has it refused.
    let none = cluster.propose(node, piece(105, &no_list)).await?;
    ensure!(none.index > 0 && none.outcome.as_ref().is_err_and(|refusal| refusal.code() == "crl-refused"), "{none:?}");

    ensure!(revoking.len() <= CRL_CHUNK_BYTES, "the list has one piece");
    clinic.must_apply(piece(102, &revoking)).await?;
    let on_the_list = clinic.session(pharmacist, 3);
    let revoked = opened(&clinic.opening(pharmacist, &on_the_list));
    must_be_recorded(cluster, node, vec![("a revoked card", revoked, "card-revoked")]).await?;
    clinic.must_apply(Command::SessionOpened(opening)).await?;
    clinic.must_sign(&[node, node_id(3)], &session.prescription(1, 1)?).await?;

    // From now on the lists are older than the policy takes them.
    let policy = Policy { crl_age_millis_max: LISTS_AGE_MILLIS / 4, ..cluster.genesis.body().policy.clone() };
    let order = cluster.change(104, 1, OrderCommand::UpdatePolicy { policy }, &[1, 2]).await?;
    clinic.must_apply(Command::Order(order)).await?;
    let late = opened(&clinic.opening(physician, &clinic.session(physician, 4)));
    let document = Sent::document(&clinic, &[node, node_id(3)], session.prescription(2, 2)?).await?;
    let table = vec![("a stale list", late, "crl-stale"), ("a document on a stale list", document, "crl-stale")];
    must_be_recorded(cluster, node, table).await
}

#[tokio::test(flavor = "multi_thread")]
async fn reused_nonce_or_unknown_session_is_audited() -> anyhow::Result<()> {
    let clinic = Clinic::open_with(KeyAlgorithm::Ed25519, |_| ()).await?;
    let (cluster, physician) = (&clinic.cluster, &clinic.physician);
    let nodes = [1, 2].map(node_id);
    let session = clinic.log_in(physician, 1).await?;
    let first = clinic.item(physician, &nodes, &session.prescription(1, 1)?).await?;
    let answer = crate::cluster::keys::answer(cluster, nodes[0], &first).await?;
    ensure!(matches!(answer, SignAnswer::CommittedShare { .. }), "{answer:?}");

    let (mut again, twice) = (first.clone(), session.prescription(2, 2)?);
    again.work = SignWork::Document { request: twice.clone(), certificate: physician.certificate };
    let unopened = clinic.session(physician, 2).prescription(1, 3)?;
    let unknown = clinic.item(physician, &nodes, &unopened).await?;
    for (item, request, reason) in [(again, twice, NotYet::NonceUnknown), (unknown, unopened, NotYet::StateBehind)] {
        let before = refusals(cluster, nodes[0]).await?.len();
        let answer = crate::cluster::keys::answer(cluster, nodes[0], &item).await?;
        ensure!(matches!(answer, SignAnswer::NotYet { reason: why, .. } if why == reason), "{reason:?}: {answer:?}");
        let nonce = Some(item.signers[0].nonce);
        let expected = AuditEvent::ShareNotYet {
            request: Some(request),
            credential: None,
            nonce,
            reason,
            coordinator: name("coordinator-1"),
        };
        assert_eq!(refusals(cluster, nodes[0]).await?.split_off(before), [expected], "{reason:?}");
    }
    clinic.must_sign(&nodes, &session.prescription(3, 4)?).await
}

/// The one entry of a call that was refused to this peer with such a request, once it is there.
async fn until_recorded(
    cluster: &TestCluster,
    node: NodeId,
    peer: &PeerId,
    called: &str,
    sent: Option<&[u8]>,
) -> anyhow::Result<(AuditSubject, CallRefusal)> {
    let digest = sent.map(|bytes| Sha256::new(sha256(bytes)));
    let wait = Wait::at_most(PATIENCE);
    loop {
        let found = cluster.events(node).await?.into_iter().filter_map(|event| match event {
            AuditEvent::CallRefused { peer: by, call, subject, request, refusal }
                if (&by, call.as_str(), request) == (peer, called, digest) =>
            {
                Some((subject, refusal))
            }
            _ => None,
        });
        let mut found: Vec<_> = found.collect();
        match found.pop() {
            Some(entry) if found.is_empty() => return Ok(entry),
            Some(last) => bail!("{called} of {peer} is recorded more than once: {found:?}, {last:?}"),
            None => wait.pause().await.with_context(|| format!("{called} of {peer} is not recorded"))?,
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn forbidden_peer_messages_are_audited() -> anyhow::Result<()> {
    let (cluster, credential) = enrolled(3, 2).await?;
    let nodes = [1, 3].map(node_id);
    until_generated_at(&cluster, &nodes).await?;
    let (node, liar) = (nodes[0], node_id(2));
    let (as_liar, identity) = (cluster.client_of(liar)?, cluster.identity(liar)?);
    let (ceremony, to, other) = (CeremonyId::new([1; 16]), node_id(3), PeerId::Node(liar));

    // Messages for another node, and a start of the liar that was not.
    let round2 = identity.sign(Round2 { ceremony, attempt: 1, to, packages: Vec::new() });
    let part = identity.sign(RepairPart { ceremony, attempt: 1, to, kind: RepairPartKind::Delta, hashes: Vec::new() });
    let index = cluster.confirmed_start(liar).await?;
    let about = AuditSubject { ceremony: Some(ceremony), node: Some(liar), ..AuditSubject::default() };
    let bound = |secret: CeremonySecret| {
        let binding = SecretBinding { to, roster: ObjectVersion(1), terms: [0; 32].into(), secret: secret.digest() };
        CeremonyCall::Bound(Box::new(BoundSecret { secret, binding: identity.sign(binding) }))
    };
    let repair = CeremonySecret::Repair(RepairScalars { part, scalars: Vec::new() });
    let state_root = CeremonyCall::StateRoot { boot: BootId::new([9; 16]), index };
    for (called, call, code, subject) in [
        ("secret without terms", CeremonyCall::Round2(Box::new(round2.clone())), "malformed", AuditSubject::default()),
        ("round-2 packages", bound(CeremonySecret::Round2(round2)), "malformed", about),
        ("parts of a repair", bound(repair), "malformed", about),
        ("state root", state_root, "node-rolled-back", AuditSubject::default()),
    ] {
        let request = postcard::to_vec(&call)?;
        let time = if matches!(call, CeremonyCall::Bound(_)) { BULK_CALL } else { CALL };
        let reply = as_liar.call(node, Role::Ceremony, &request, time).await?;
        let CeremonyReply::Refused(refusal) = postcard::from_bytes(&reply)? else { bail!("{called} is not refused") };
        assert_eq!(refusal.code(), code, "{called}: {refusal}");
        let entry = until_recorded(&cluster, node, &other, called, Some(&request)).await?;
        assert_eq!(entry, (subject, CallRefusal::Refused(refusal)), "{called}");
    }

    let packet = ImportPacket { order: OrderId::new([8; 16]), node: to, sealed: Blob(vec![1; 64]) };
    let call = OrderCall::ImportPacket(Box::new(packet));
    let OrderReply::ImportPacket(PacketAnswer::Refused(refusal)) = cluster.call(node, &call).await? else {
        bail!("a packet is taken")
    };
    let request = postcard::to_vec(&call)?;
    let entry = until_recorded(&cluster, node, &coordinator(), "import packet", Some(&request)).await?;
    assert_eq!(entry, (about_order(8), CallRefusal::Refused(refusal)));

    // What cannot be read, or is not for this peer to ask.
    type Expected = fn(&CallRefusal) -> bool;
    let malformed: Expected = |refusal| matches!(refusal, CallRefusal::Malformed { .. });
    let denied: Expected = |refusal| matches!(refusal, CallRefusal::Denied { .. });
    let propose = |command: Command| postcard::to_vec(&OrderCall::Propose(Box::new(command)));
    let order = propose(Command::Order(cluster.new_clinic(9)))?;
    let longer = [order.as_slice(), &[0]].concat();
    type Row<'a> = (&'a PeerClient, &'a PeerId, Role, &'a [u8], bool, Expected);
    let table: [Row<'_>; 8] = [
        (&as_liar, &other, Role::Ceremony, &[0xff], true, malformed),
        (&as_liar, &other, Role::Raft, &[0xff], true, malformed),
        (&as_liar, &other, Role::Order, &order, true, denied),
        (&cluster.client, &coordinator(), Role::Sign, &[0xff], true, malformed),
        (&cluster.client, &coordinator(), Role::Order, &longer, true, malformed),
        (&cluster.client, &coordinator(), Role::Raft, &[0xff], false, denied),
        (&cluster.client, &coordinator(), Role::Ceremony, &[0xff], false, denied),
        (&as_liar, &other, Role::Sign, &[0xff], false, denied),
    ];
    for (caller, peer, role, request, is_read, expected) in table {
        ensure!(caller.call(node, role, request, CALL).await.is_err(), "{role} of {peer} is answered");
        let (subject, refusal) =
            until_recorded(&cluster, node, peer, &role.to_string(), is_read.then_some(request)).await?;
        assert!(expected(&refusal) && subject == AuditSubject::default(), "{role} of {peer}: {refusal:?}");
    }
    csr(&cluster, &credential, &nodes).await
}

#[tokio::test(flavor = "multi_thread")]
async fn refused_stops_do_not_fill_the_audit_log() -> anyhow::Result<()> {
    let cluster = TestCluster::start(3, 2).await?;
    let credential = CredentialId::new([1; 16]);
    let stop = StopCommand::Order(cluster.order(1, OrderCommand::Suspend { credential }, 0));
    let started = Instant::now();
    for _ in 0..MANY {
        ensure_matches!(cluster.send_stop(node_id(1), &stop).await?, StopAnswer::Refused(_));
    }
    // A second of the wall clock is begun before the first and another after the last, and the clock may be a little
    // faster.
    let bound = RECORDED_PER_SECOND * (started.elapsed().as_secs() + 3);
    let recorded = refusals(&cluster, node_id(1)).await?.len() as u64;
    assert!((RECORDED_PER_SECOND..=bound).contains(&recorded), "{recorded} of {MANY} were recorded, {bound} may be");
    Ok(())
}
