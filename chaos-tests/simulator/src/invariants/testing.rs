//! Hand-built facts for the violations that invariants must detect.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::OnceLock;

use curve25519_dalek::Scalar;
use ed25519_dalek::SigningKey;
use frost_ed25519::SigningPackage;
use frost_ed25519::keys::{IdentifierList, KeyPackage, PublicKeyPackage, generate_with_dealer};
use frost_ed25519::{aggregate, round1, round2};
use warifu_core::registry::{
    AuthenticatorRecord, CertificateRecord, ClusterRecord, CredentialKey, CredentialRecord, KeyReads as _, MemoryStore,
    SessionRecord, encode, key, table,
};
use warifu_protocol::wire::{CredentialState, SignItem, SignWork, SignerCommitments};
use warifu_protocol::{
    AuthenticatorKind, Blob, BootId, CertificateHash, ClusterId, Command, CredentialId, DocumentDigest, DocumentKind,
    Enrolment, Epoch, LogEntry, Name, NodeId, NonceId, OrderCommand, OrderId, Origin, Request, SessionId, Sha256,
    SignedRequest, SpkiHash, Statement, StopId, StopKind, StopObject, StoreId, SubjectFields, UnixMillis,
};
use warifu_testkit::{SeedTree, cluster_record, name, order_body, unapproved};
pub(super) use warifu_testkit::{node, node_entry as entry};
use warifu_threshold::ed25519::identifier;

use super::{Ground, Invariant};
use crate::fact::{CardLife, Checked, Contribution, Fact, Released, ShareGiven, SignatureOf, Unshown};
use crate::people::{public, sign};

pub(super) const NOW: UnixMillis = UnixMillis(1_800_000_000_000);
pub(super) const CREDENTIAL: CredentialId = CredentialId::new([0xcc; 16]);
pub(super) const MESSAGE: &[u8] = b"a message";
pub(super) const SIGNATURE: SignatureOf = SignatureOf::Credential(CREDENTIAL);
/// The card that opened the session.
pub(super) const CARD: CertificateHash = CertificateHash::new([1; 32]);
/// How long the certificate of the credential lasts.
pub(super) const CERTIFIED_MILLIS: u64 = 20_000;
/// A node that is not honest.
pub(super) const SUSPECT: u8 = 9;

pub(super) fn nonce(number: u8) -> NonceId {
    NonceId::new([number; 16])
}

pub(super) fn coordinator() -> Name {
    "coordinator-1".parse().expect("a name")
}

pub(super) fn ground(truth: &MemoryStore) -> Ground<'_> {
    static SUSPECTS: OnceLock<BTreeSet<NodeId>> = OnceLock::new();
    static SECRETS: BTreeSet<[u8; 32]> = BTreeSet::new();
    static CARDS: BTreeMap<CertificateHash, CardLife> = BTreeMap::new();
    // A test's state lives as long as the test.
    let keys = Box::leak(Box::new(truth.key_records(None, usize::MAX).expect("a map in memory does not fail")));
    let suspects = SUSPECTS.get_or_init(|| BTreeSet::from([node(SUSPECT)]));
    static SITES: OnceLock<BTreeSet<NodeId>> = OnceLock::new();
    let sites = SITES.get_or_init(|| (1..=5).map(node).collect());
    Ground { sites, threshold: 3, liars: 1, now: NOW, suspects, truth, secrets: &SECRETS, cards: &CARDS, keys }
}

/// Feeds facts to a new invariant, over a state.
pub(super) fn check_in<I: Invariant + Default>(truth: &MemoryStore, facts: &[Fact]) -> Result<(), String> {
    let mut invariant = I::default();
    facts.iter().try_for_each(|fact| invariant.check(fact, &ground(truth)))
}

/// The same over an empty state.
pub(super) fn check_all<I: Invariant + Default>(facts: &[Fact]) -> Result<(), String> {
    check_in::<I>(&MemoryStore::default(), facts)
}

/// Has the log come to each of these states in turn.
pub(super) fn check_states<I: Invariant + Default>(states: &[&MemoryStore]) -> Result<(), String> {
    let mut invariant = I::default();
    states.iter().try_for_each(|truth| invariant.check(&any_entry(), &ground(truth)))
}

pub(super) fn any_entry() -> Fact {
    committed(1, "", None, None, Vec::new())
}

pub(super) fn boot(number: u8) -> BootId {
    BootId::new([number; 16])
}

pub(super) fn started(site: u8, store: StoreId, start: u8) -> Fact {
    Fact::Started { site: node(site), copy: 0, store, boot: boot(start) }
}

pub(super) fn confirmed(site: u8, start: u8, index: u64) -> Fact {
    Fact::Confirmed { site: node(site), store: store(1), boot: boot(start), index, by: Vec::new() }
}

pub(super) fn applied(site: u8, index: u64) -> Fact {
    Fact::Applied { site: node(site), index, root: Sha256::new([0; 32]) }
}

/// A node has its share of the first epoch on its disk.
pub(super) fn stored(site: u8, scalar: [u8; 32]) -> Fact {
    let (shares, scalars) = (vec![(CREDENTIAL, Epoch(1))], Unshown(vec![scalar]));
    Fact::SharesStored { site: node(site), store: store(1), shares, scalars }
}

/// The same of an RSA key.
pub(super) fn rsa_stored(site: u8, record: Vec<u8>) -> Fact {
    Fact::RsaSharesStored { site: node(site), credential: CREDENTIAL, epoch: Epoch(1), record: Unshown(record) }
}

/// A node joins epoch 2 of a key generation, with this epoch recorded and shares of these on its disk.
pub(super) fn joined(site: u8, start: u8, recorded: u32, kept: &[Epoch]) -> Fact {
    Fact::GenerationJoined {
        site: node(site),
        boot: boot(start),
        epoch: Epoch(2),
        recorded: Epoch(recorded),
        kept: kept.to_vec(),
    }
}

/// A node's message to node 2 in that attempt.
pub(super) fn round_sent(site: u8, round: u32, body: Vec<u8>) -> Fact {
    Fact::RoundSent { from: node(site), to: node(2), epoch: Epoch(2), round, body: Unshown(body) }
}

/// A cluster whose nodes have joined an attempt at the key of [`CREDENTIAL`], in epoch 1.
pub(super) fn generating() -> warifu_testkit::World {
    let mut world = warifu_testkit::World::founded();
    world.upgrade();
    let subject = SubjectFields::new("JP", None, "Trial Holder", "TRIAL-1").expect("a subject");
    let order =
        world.generation_order(vec![Enrolment { credential: CREDENTIAL, holder: name("holder-1"), subject }], 2048);
    world.must(Command::Order(order));
    world.begin_generation();
    world
}

/// The same once all have confirmed a key.
pub(super) fn generated() -> warifu_testkit::World {
    let mut world = generating();
    world.all_nodes_log(&world.confirmation_of(0));
    world
}

/// The value of 5 + 7x + 11x² at a node.
pub(super) fn value_at(site: u8) -> Scalar {
    let x = Scalar::from(site);
    Scalar::from(5_u8) + Scalar::from(7_u8) * x + Scalar::from(11_u8) * x * x
}

pub(super) fn committed(
    index: u64,
    kind: &'static str,
    void: Option<&'static str>,
    refused: Option<String>,
    bytes: Vec<u8>,
) -> Fact {
    let (command, root) = (Unshown(LogEntry::decode(&bytes).ok().map(|entry| entry.command)), Sha256::new([0; 32]));
    Fact::Committed { index, kind, void, refused, settles: None, root, bytes: Unshown(bytes), command }
}

pub(super) fn order(id: u8, order: OrderCommand) -> Command {
    Command::Order(unapproved(order_body(ClusterId::new([7; 32]), id, NOW.plus(1), order)))
}

/// A command in the log, which took it.
pub(super) fn logged(index: u64, command: &Command) -> Fact {
    let bytes = LogEntry::new(NOW, command.clone()).encode().expect("a small entry");
    committed(index, command.kind(), None, None, bytes)
}

/// The same, and the log refused it.
pub(super) fn refused(index: u64, command: &Command) -> Fact {
    let bytes = LogEntry::new(NOW, command.clone()).encode().expect("a small entry");
    committed(index, command.kind(), None, Some("no".to_owned()), bytes)
}

/// A cluster of these nodes, each on its first store.
pub(super) fn cluster_of(sites: &[u8]) -> ClusterRecord {
    ClusterRecord { nodes: sites.iter().map(|site| entry(*site)).collect(), ..cluster_record(ClusterId::new([7; 32])) }
}

/// The roster of these nodes and nobody else.
pub(super) fn roster(sites: &[u8]) -> Command {
    let nodes = sites.iter().map(|site| entry(*site)).collect();
    order(0xee, OrderCommand::UpdateRoster { nodes, coordinators: Vec::new(), officers: Vec::new() })
}

/// A key that five nodes hold, three of which sign.
pub(super) struct Dealt {
    shares: BTreeMap<NodeId, KeyPackage>,
    public: PublicKeyPackage,
}

/// What nodes 1, 2 and 3 gave for one message, and what it comes to.
pub(super) struct Gathered {
    pub(super) signers: Vec<SignerCommitments>,
    pub(super) shares: BTreeMap<NodeId, [u8; 32]>,
    pub(super) signature: [u8; 64],
}

impl Dealt {
    pub(super) fn new() -> Self {
        Self::drawn(1)
    }

    /// Another one for each seed.
    pub(super) fn drawn(seed: u64) -> Self {
        let ids: Vec<_> = (1..=5).map(|site| identifier(node(site))).collect();
        let mut dice = SeedTree::new(seed).rng("dealt", 0);
        let (shares, public) = generate_with_dealer(5, 3, IdentifierList::Custom(&ids), &mut dice.0).expect("a key");
        let share = |site| {
            shares.get(&identifier(node(site))).cloned().expect("a share").try_into().expect("a share of the key")
        };
        Self { shares: (1..=5).map(|site| (node(site), share(site))).collect(), public }
    }

    pub(super) fn key(&self) -> CredentialKey {
        let group_key = self.public.verifying_key().serialize().expect("a key").try_into().expect("32 bytes");
        CredentialKey { group_key, public_key_package: Blob(self.public.serialize().expect("a package")) }
    }

    pub(super) fn sign(&self, message: &[u8]) -> Gathered {
        let mut dice = SeedTree::new(1).rng("nonces", 0);
        let signers: Vec<NodeId> = (1..=3).map(node).collect();
        let drawn: BTreeMap<_, _> = signers
            .iter()
            .map(|site| (*site, round1::commit(self.shares[site].signing_share(), &mut dice.0)))
            .collect();
        let commitments = drawn.iter().map(|(site, (_, commitments))| (identifier(*site), *commitments)).collect();
        let package = SigningPackage::new(commitments, message);
        let shares: BTreeMap<_, _> = drawn
            .iter()
            .map(|(site, (nonces, _))| {
                (*site, round2::sign(&package, nonces, &self.shares[site]).expect("a signature share"))
            })
            .collect();
        let of_identifiers = shares.iter().map(|(site, share)| (identifier(*site), *share)).collect();
        let signature =
            aggregate(&package, &of_identifiers, &self.public).expect("a signature").serialize().expect("bytes");
        let told = |(site, (_, commitments)): (&NodeId, &(_, round1::SigningCommitments))| SignerCommitments {
            node: *site,
            nonce: nonce(site.get()),
            commitments: Blob(commitments.serialize().expect("bytes")),
        };
        Gathered {
            signers: drawn.iter().map(told).collect(),
            shares: shares
                .into_iter()
                .map(|(site, share)| (site, share.serialize().try_into().expect("32 bytes")))
                .collect(),
            signature: signature.try_into().expect("64 bytes"),
        }
    }
}

/// The receipt of a node for a stop that the log takes until [`NOW`].
pub(super) fn receipted(site: u8, stop: StopId, object: StopObject, kind: StopKind) -> Fact {
    let (boot, not_after) = (BootId::new([site; 16]), Some(NOW));
    Fact::ReceiptGiven { site: node(site), store: store(site), boot, stop, object, kind, not_after }
}

pub(super) fn store(site: u8) -> StoreId {
    StoreId::new([site; 16])
}

pub(super) fn durable(site: u8, pair: u8, rendered: u8) -> Fact {
    let rendered = Sha256::new([rendered; 32]);
    Fact::AuditDurable { site: node(site), nonce: Some(nonce(pair)), of: SIGNATURE, rendered }
}

/// The share of a document that a node gives with a nonce.
pub(super) fn given(site: u8, pair: u8, change: impl FnOnce(&mut ShareGiven)) -> Fact {
    let signers = vec![SignerCommitments { node: node(site), nonce: nonce(pair), commitments: Blob(vec![site]) }];
    let mut given = ShareGiven {
        site: node(site),
        store: StoreId::new([1; 16]),
        boot: BootId::new([1; 16]),
        coordinator: coordinator(),
        item: SignItem {
            work: SignWork::Document { request: request(), certificate: CertificateHash::new([2; 32]) },
            epoch: Epoch(1),
            signers,
        },
        share: Contribution::Share([0; 32]),
        applied: 0,
        session_closed: Some(false),
        credential_state: Some(CredentialState::Active),
        checked: Checked {
            clock: NOW,
            applied: 0,
            session_closed: Some(false),
            credential_state: Some(CredentialState::Active),
            terminal_retired: false,
        },
    };
    change(&mut given);
    Fact::ShareGiven(Box::new(given))
}

/// A share under the session in [`with_session`], of one signer set of nodes 1, 2 and 3.
pub(super) fn in_session(site: u8, change: impl FnOnce(&mut ShareGiven)) -> Fact {
    given(site, site, |given| {
        let request = request_of(given);
        request.request.session = session_id();
        request.signature = sign(&session_key(), &request.request.message());
        given.item.signers = signers(&[1, 2, 3]);
        change(given);
    })
}

/// The request that the share of a document is for.
pub(super) fn request_of(given: &mut ShareGiven) -> &mut SignedRequest {
    let SignWork::Document { request, .. } = &mut given.item.work else { unreachable!("it is of a document") };
    request
}

/// Whose shares are to be put together.
pub(super) fn signers(sites: &[u8]) -> Vec<SignerCommitments> {
    sites
        .iter()
        .map(|site| SignerCommitments { node: node(*site), nonce: nonce(*site), commitments: Blob(vec![*site]) })
        .collect()
}

pub(super) fn signed(signers: &[u8]) -> Fact {
    let request = request().request;
    Fact::Signed(Box::new(Released {
        coordinator: coordinator(),
        credential: CREDENTIAL,
        request: Some((request.session, request.seq, request.hash())),
        message: Unshown(MESSAGE.to_vec()),
        signature: Blob(vec![0; 64]),
        signers: signers.iter().map(|site| node(*site)).collect(),
    }))
}

pub(super) fn request() -> SignedRequest {
    let request = Request {
        session: SessionId::new([1; 32]),
        seq: 1,
        kind: DocumentKind::Prescription,
        document_id: "a".parse().expect("an id"),
        digest: DocumentDigest::new([2; 32]),
        signing_time: NOW,
    };
    SignedRequest { request, signature: Blob(vec![0; 64]) }
}

fn session_key() -> SigningKey {
    SigningKey::from_bytes(&[9; 32])
}

fn statement() -> Statement {
    let usual = warifu_testkit::statement(ClusterId::new([7; 32]), CREDENTIAL, public(&session_key()), NOW);
    Statement { not_after: NOW.plus(3_600_000), max_signatures: 10, ..usual }
}

pub(super) fn session_id() -> SessionId {
    statement().session()
}

/// A state with one open session.
pub(super) fn with_session() -> MemoryStore {
    let mut truth = with_credential(|record| {
        record.certificate = Some(CertificateRecord {
            der: Blob(vec![0x30; 8]),
            hash: CertificateHash::new([2; 32]),
            not_before: NOW,
            not_after: NOW.plus(CERTIFIED_MILLIS),
            roles: vec!["Medical Doctor".to_owned()],
            issuer: SpkiHash::new([5; 32]),
        });
        record.authenticators.push(AuthenticatorRecord {
            card: CARD,
            kind: AuthenticatorKind::MyNumberCard,
            serial_digest: Sha256::new([6; 32]),
            spki: SpkiHash::new([7; 32]),
            issuer: SpkiHash::new([8; 32]),
            suspended: false,
        });
    });
    let record = SessionRecord { statement: statement(), card: CARD, closed: false };
    truth.0.insert(key(table::SESSION, &[session_id().as_ref()]), encode(&record));
    truth
}

/// The same state at another time of its log.
pub(super) fn with_time(mut truth: MemoryStore, time: UnixMillis) -> MemoryStore {
    truth.0.insert(key(table::TIME, &[]), encode(&time));
    truth
}

/// A state with one active credential.
pub(super) fn with_credential(change: impl FnOnce(&mut CredentialRecord)) -> MemoryStore {
    let mut truth = MemoryStore::default();
    add_credential(&mut truth, CREDENTIAL, change);
    truth
}

pub(super) fn add_credential(truth: &mut MemoryStore, id: CredentialId, change: impl FnOnce(&mut CredentialRecord)) {
    let subject = SubjectFields::new("JP", None, "Trial Holder", "TRIAL-1").expect("a subject");
    let mut record = CredentialRecord {
        state: CredentialState::Active,
        epoch_made: warifu_core::registry::EpochMade { index: 1, at: NOW, given: Vec::new() },
        ever_bound: true,
        ..CredentialRecord::enrolled(name("holder-1"), subject, OrderId::new([1; 16]), Origin::Generated)
    };
    change(&mut record);
    truth.0.insert(key(table::CREDENTIAL, &[id.as_ref()]), encode(&record));
}
