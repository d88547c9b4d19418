//! Sites in memory: one registry, a key share and nonces each, and faults.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::{Duration, UNIX_EPOCH};

use ed25519_dalek::Signer as _;
use futures::FutureExt;
use futures::future::BoxFuture;
use parking_lot::Mutex;
use rand::Rng as _;
use rand::rngs::OsRng;
use warifu_coordinator::{CallFailure, CallNode};
use warifu_pki::render_csr;
use warifu_prescription::{SignatureFields, render_with};
use warifu_protocol::facts::Answers;
use warifu_protocol::health::{KeyAlgorithm, KeyGroup, LogVersion, NodeHealth};
use warifu_protocol::transport::Role;
use warifu_protocol::wire::{
    Applied, AuthenticatorView, CredentialSelector, CredentialState, CredentialView, CrlDetails, CrlView, EntryVerdict,
    FreshCommitments, HolderView, NodeStatus, NotYet, OrderCall, OrderReply, PacketAnswer, Read, SessionView,
    SignAnswer, SignCall, SignItem, SignReply, SignWork, StopAnswer, StopReceipts, View, Workplace,
};
use warifu_protocol::{
    AuthenticatorKind, Blob, BootId, CardClosing, CeremonyId, CertificateHash, ClusterId, ClusterRecord, Command,
    Epoch, LOG_ENTRY_VERSION, NodeId, NodeSigned, NonceId, ObjectVersion, OpenSession, OrderCommand, Origin, Receipt,
    Refusal, RequestHash, RosterFile, SessionClosing, SessionId, Sha256, SpkiHash, Statement, StopCommand, StopId,
    StoreId, SubjectFields, UnixMillis, canonical, chain_hash, closing_message,
};
use warifu_testkit::{identity, node};
use warifu_threshold::ed25519::{NonceHedge, Nonces};

use super::CREDENTIAL;
use super::key::Key;

/// What is wrong with a site.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Fault {
    /// Calls fail at once.
    Down,
    /// Calls never end.
    Hang,
    /// It says that it is well, and its probes fail.
    FailsProbes,
    /// Its signature shares are wrong.
    FalseShare,
    /// Its commitments are no points.
    FalseCommitments,
    /// It answers reads with another credential's certificate and a higher version.
    LiesOnReads,
    /// Its answer to the read before a signature differs from every other.
    LiesBeforeSigning,
    /// It knows of no credential.
    KnowsNoCredential,
    /// It is not confirmed.
    Unconfirmed,
    /// It brings commands into the log and does not say so.
    LosesVerdicts,
    /// It brings commands into the log and never answers.
    SwallowsVerdicts,
    /// It drops commands, and says that their outcome is unknown.
    LosesCommands,
    /// It says that commands were applied which it keeps to itself.
    InventsVerdicts,
    /// It says that commands were applied before, and keeps them to itself.
    InventsReplays,
    /// It answers sooner than the others, and has not heard of any session.
    HeardOfNoSession,
}

#[derive(Default)]
struct Site {
    fault: Option<Fault>,
    nonces: BTreeMap<NonceId, Nonces>,
    shares: u64,
    credential_reads: u64,
    stops: BTreeMap<StopId, StopReceipts>,
}

#[derive(Default)]
struct Registry {
    index: u64,
    credential: Option<CredentialView>,
    sessions: BTreeMap<SessionId, (Statement, bool)>,
    requests: BTreeMap<(SessionId, u32), RequestHash>,
    orders: BTreeSet<Sha256>,
    /// Orders before the last resumption.
    undone: BTreeSet<Sha256>,
    crl: Vec<u8>,
    crl_size: u64,
    role: Option<warifu_protocol::DocumentKind>,
}

const NODES: u8 = 5;
const CERTIFICATE: &[u8] = b"a certificate that nobody here parses";
/// Common name of the CA that certifies holders.
pub const DOCTORS: &str = "Doctors";
/// Common name of the CA of the cards.
pub const CARDS: &str = "Cards";
/// For how long a CRL is good, unless a test says otherwise.
const CRL_MILLIS: u64 = 3_600_000;

/// The time of day.
pub fn now() -> UnixMillis {
    UnixMillis(u64::try_from(UNIX_EPOCH.elapsed().expect("after 1970").as_millis()).expect("in range"))
}

/// The list of a CA, made a minute ago.
pub fn crl(name: &str, next_update: UnixMillis) -> CrlView {
    CrlView {
        issuer: format!("CN={name}"),
        number: "1".to_owned(),
        this_update: now().minus(60_000),
        next_update,
        revoked: 0,
    }
}

/// What every site says of the time, the leader, the keys and the CRLs.
pub struct Said {
    /// Sites whose clock is two minutes ahead.
    pub fast: BTreeSet<u8>,
    /// Sites that follow site 1.
    pub followers: BTreeSet<u8>,
    pub crls: Vec<CrlView>,
}

pub struct Sites {
    cluster: ClusterId,
    pub said: Mutex<Said>,
    sites: BTreeMap<NodeId, Mutex<Site>>,
    pub key: Key,
    registry: Mutex<Registry>,
    pub delay: Mutex<Duration>,
    pub roster: Mutex<RosterFile>,
    /// Reads of the consents that any site has answered.
    pub consent_reads: AtomicUsize,
    /// The CAs below a pinned root.
    pub intermediates: Mutex<Vec<Blob>>,
    /// The certificates whose intermediates any site was asked for.
    pub looked_up: Mutex<Vec<Blob>>,
    /// Items that any site was asked for, answered or not.
    pub items: AtomicUsize,
}

impl Sites {
    /// Five sites, three of which sign for the one credential.
    pub fn new(cluster: ClusterId, algorithm: KeyAlgorithm) -> Arc<Self> {
        let key = Key::deal(algorithm);
        let sites = (1..=NODES).map(|number| (node(number), Mutex::default())).collect();
        let view = CredentialView {
            credential: CREDENTIAL,
            holder: "holder-1".parse().expect("a name"),
            subject: SubjectFields::new("JP", None, "Hanako Ishi", "0001").expect("valid"),
            state: CredentialState::Active,
            version: ObjectVersion(4),
            epoch: Epoch(1),
            ceremony: CeremonyId::new([3; 16]),
            public_key_package: Some(key.material.clone().into()),
            certificate: Some(CERTIFICATE.into()),
            authenticators: Vec::new(),
            pending: Vec::new(),
            destroy_at: None,
            holders: (1..=NODES).filter_map(NodeId::new).collect(),
            origin: Origin::Generated,
        };
        let registry = Registry { index: 100, credential: Some(view), ..Registry::default() };
        let crls = [DOCTORS, CARDS].map(|name| crl(name, now().plus(CRL_MILLIS))).into();
        let said = Mutex::new(Said { fast: BTreeSet::new(), followers: (1..=NODES).collect(), crls });
        Arc::new(Self {
            cluster,
            said,
            sites,
            key,
            registry: Mutex::new(registry),
            delay: Mutex::default(),
            roster: Mutex::new(RosterFile { orders: Vec::new(), consents: Vec::new() }),
            consent_reads: AtomicUsize::new(0),
            intermediates: Mutex::default(),
            looked_up: Mutex::default(),
            items: AtomicUsize::new(0),
        })
    }

    pub fn fault(&self, number: u8, fault: Option<Fault>) {
        self.site(node(number)).lock().fault = fault;
    }

    pub fn faults(&self, numbers: impl IntoIterator<Item = u8>, fault: Option<Fault>) {
        numbers.into_iter().for_each(|number| self.fault(number, fault));
    }

    pub fn certificate(&self) -> Vec<u8> {
        let registry = self.registry.lock();
        registry.credential.as_ref().and_then(|view| view.certificate.clone()).expect("installed").0
    }

    pub fn install(&self, certificate: &[u8]) {
        let mut registry = self.registry.lock();
        let view = registry.credential.as_mut().expect("a credential");
        view.certificate = Some(certificate.into());
        view.version.0 += 1;
    }

    /// Binds a card to the credential.
    pub fn bind(&self, certificate: &Blob) {
        let card = CertificateHash::new(canonical::sha256(certificate.as_slice()));
        let bound = AuthenticatorView { card, kind: AuthenticatorKind::MyNumberCard, suspended: false };
        self.registry.lock().credential.as_mut().expect("a credential").authenticators.push(bound);
    }

    /// Only these nodes have their shares.
    pub fn set_holders(&self, numbers: &[u8]) {
        let holders = numbers.iter().filter_map(|number| NodeId::new(*number)).collect();
        self.registry.lock().credential.as_mut().expect("a credential").holders = holders;
    }

    /// Only this kind of document may be signed.
    pub fn set_role(&self, kind: warifu_protocol::DocumentKind) {
        self.registry.lock().role = Some(kind);
    }

    pub fn crl(&self) -> Vec<u8> {
        self.registry.lock().crl.clone()
    }

    /// Somebody else brings an entry into the log.
    pub fn advance(&self) {
        self.registry.lock().index += 1;
    }

    /// Index of the last entry.
    pub fn index(&self) -> u64 {
        self.registry.lock().index
    }

    pub fn shares(&self, number: u8) -> u64 {
        self.site(node(number)).lock().shares
    }

    pub fn stops(&self, number: u8) -> Vec<StopId> {
        self.site(node(number)).lock().stops.keys().copied().collect()
    }

    pub fn all_shares(&self) -> u64 {
        (1..=NODES).map(|number| self.shares(number)).sum()
    }

    /// How often a node was asked for a credential.
    pub fn credential_reads(&self, number: u8) -> u64 {
        self.site(node(number)).lock().credential_reads
    }

    fn site(&self, node: NodeId) -> &Mutex<Site> {
        &self.sites[&node]
    }

    fn handle(&self, node: NodeId, role: Role, request: &[u8]) -> Result<Vec<u8>, CallFailure> {
        let fault = self.site(node).lock().fault;
        if fault == Some(Fault::Down) {
            return Err(CallFailure { reason: format!("node {node} cannot be reached") });
        }
        let reply = match role {
            Role::Sign => postcard::to_vec(&self.handle_sign(node, postcard::from_bytes(request).expect("a call"))),
            Role::Order => {
                postcard::to_vec(&self.handle_order(node, fault, postcard::from_bytes(request).expect("a call")))
            }
            Role::Raft | Role::Ceremony => panic!("a coordinator may not call {role}"),
        };
        Ok(reply.expect("serializes"))
    }

    fn handle_sign(&self, node: NodeId, call: SignCall) -> SignReply {
        let (items, count) = match call {
            SignCall::Commitments { count } => (Vec::new(), count),
            SignCall::SignBatch { items, refill } => (items, refill),
            SignCall::Probe { .. } => {
                let fails = self.site(node).lock().fault == Some(Fault::FailsProbes);
                let answers = Vec::from_iter(fails.then_some(SignAnswer::Refused(Refusal::ShareMissing)));
                return SignReply { answers, commitments: Vec::new() };
            }
        };
        let answers = items.iter().map(|item| self.sign(node, item)).collect();
        let mut site = self.site(node).lock();
        let hedge = NonceHedge::new(&mut OsRng);
        let commitments = (0..count)
            .map(|_| {
                let (nonce, nonces) = (NonceId::new(OsRng.r#gen()), hedge.draw(&mut OsRng));
                let is_false = site.fault == Some(Fault::FalseCommitments);
                let bytes = if is_false { vec![7; 69] } else { nonces.encoded_commitments() };
                site.nonces.insert(nonce, nonces);
                FreshCommitments { nonce, commitments: bytes.into() }
            })
            .collect();
        SignReply { answers, commitments }
    }

    fn sign(&self, node: NodeId, item: &SignItem) -> SignAnswer {
        let message = match self.message(node, &item.work) {
            Ok(message) => message,
            Err(refusal) => return SignAnswer::Refused(refusal),
        };
        let mut site = self.site(node).lock();
        let own = item.signers.iter().find(|signer| signer.node == node).expect("this node is among the signers");
        let nonces = site.nonces.remove(&own.nonce);
        if nonces.is_none() && self.key.suite.has_nonces() {
            return SignAnswer::NotYet { reason: NotYet::NonceUnknown, retry_after_millis: 0 };
        }
        let message = if site.fault == Some(Fault::FalseShare) { b"another message".to_vec() } else { message };
        site.shares += 1;
        drop(site);
        self.key.contribute(node, item, &message, nonces)
    }

    fn message(&self, node: NodeId, work: &SignWork) -> Result<Vec<u8>, Refusal> {
        let mut registry = self.registry.lock();
        let view = registry.credential.clone().expect("a credential");
        match work {
            SignWork::Csr { .. } | SignWork::CsrAt { .. } => Ok(render_csr(&view.subject, &self.key.public).info),
            SignWork::Proof(of) => {
                drop(registry);
                self.message(node, of)
            }
            SignWork::KeyTest { .. } | SignWork::NextCsr { .. } => panic!("these sites get no further key"),
            SignWork::Document { request, certificate } => {
                let asked = &request.request;
                let (statement, is_closed) = registry.sessions.get(&asked.session).ok_or(Refusal::SessionUnknown)?;
                if *is_closed {
                    return Err(Refusal::SessionClosed);
                }
                let said = self.said.lock();
                if said.fast.contains(&node.get()) {
                    return Err(Refusal::SigningTimeSkew { limit_millis: 30_000 });
                }
                if let Some(stale) = said.crls.iter().find(|crl| crl.next_update < now()) {
                    return Err(Refusal::CrlStale { issuer: stale.issuer.clone() });
                }
                drop(said);
                statement
                    .session_key
                    .verify(&asked.message(), request.signature.as_slice())
                    .map_err(|_| Refusal::RequestSignatureInvalid)?;
                if registry.role.is_some_and(|role| role != asked.kind) {
                    return Err(Refusal::RoleMissing { kind: asked.kind });
                }
                let installed = view.certificate.expect("installed").0;
                if CertificateHash::new(canonical::sha256(&installed)) != *certificate {
                    return Err(Refusal::CertificateMoved);
                }
                if *registry.requests.entry((asked.session, asked.seq)).or_insert_with(|| asked.hash()) != asked.hash()
                {
                    return Err(Refusal::SeqUsed);
                }
                let fields = SignatureFields {
                    kind: asked.kind,
                    request: asked.hash(),
                    document: asked.digest,
                    signing_time: asked.signing_time,
                    certificate: &installed,
                };
                Ok(render_with(&fields, self.key.suite).expect("renders").signed_info)
            }
        }
    }

    fn handle_order(&self, node: NodeId, fault: Option<Fault>, call: OrderCall) -> OrderReply {
        match call {
            OrderCall::Clock => OrderReply::Clock(None),
            OrderCall::ServingCoordinators => OrderReply::ServingCoordinators(Vec::new()),
            OrderCall::StorageFaults => OrderReply::StorageFaults([].into()),
            OrderCall::StopsAfter(_) => OrderReply::StopsAfter(0),
            OrderCall::LogVersion => {
                OrderReply::LogVersion(LogVersion { in_use: LOG_ENTRY_VERSION, waits_for: Vec::new() })
            }
            OrderCall::Stop(_) if fault == Some(Fault::Unconfirmed) => OrderReply::Stop(StopAnswer::Unconfirmed),
            OrderCall::Stop(stop) => OrderReply::Stop(match self.check_stop(&stop) {
                Ok(()) => StopAnswer::Obeyed(self.obey(node, *stop)),
                Err(refusal) => StopAnswer::Refused(refusal),
            }),
            OrderCall::Receipts(stop) => {
                OrderReply::Receipts(self.site(node).lock().stops.get(&stop).cloned().map(Box::new))
            }
            OrderCall::ImportPacket(packet) => OrderReply::ImportPacket(match fault {
                Some(Fault::Unconfirmed) => PacketAnswer::NotYet,
                _ if packet.node != node => PacketAnswer::Refused(Refusal::PacketRefused {
                    node: packet.node,
                    reason: "it is another's".to_owned(),
                }),
                _ if packet.sealed.is_empty() => PacketAnswer::Refused(Refusal::CeremonyStep),
                _ => PacketAnswer::Taken,
            }),
            OrderCall::Audit(_) => OrderReply::Unknown { reason: "simulated nodes keep no audit log".to_owned() },
            OrderCall::Plans => OrderReply::Plans(Vec::new()),
            OrderCall::ShowPlan { .. } => OrderReply::PlanShown(Ok(())),
            OrderCall::KeyPacket(_) => OrderReply::ImportPacket(PacketAnswer::NotYet),
            OrderCall::Status => OrderReply::Status(Box::new(self.status(node, fault))),
            OrderCall::Health => {
                let status = self.status(node, fault);
                let holders = self.registry.lock().credential.as_ref().expect("a credential").holders.clone();
                let keys = Some(vec![KeyGroup { algorithm: self.key.algorithm, holders, keys: 1 }]);
                OrderReply::Health(Box::new(NodeHealth { status, reasons: Vec::new(), keys, refresh: None }))
            }
            OrderCall::Read(Read::Facts(query)) => {
                let chain = chain_hash(self.cluster, &self.roster.lock().orders);
                let answers = Answers { query: query.digest(), chain, answers: Vec::new() };
                OrderReply::View(Some(View::Facts(Box::new(identity(self.cluster, node.get()).sign(answers)))))
            }
            OrderCall::Read(read) => {
                let mut view = self.read(&read);
                if matches!(read, Read::Credential(_) | Read::SessionWithCredential(_)) {
                    self.site(node).lock().credential_reads += 1;
                    view = view.filter(|_| fault != Some(Fault::KnowsNoCredential));
                }
                if matches!(read, Read::Session(_) | Read::SessionWithCredential(_)) {
                    view = view.filter(|_| fault != Some(Fault::HeardOfNoSession));
                }
                if let (Some(Fault::LiesBeforeSigning), Some(View::SessionWithCredential(_, view))) = (fault, &mut view)
                {
                    view.version.0 += u64::from(node.get());
                }
                if let (Some(Fault::LiesOnReads), Some(View::Credential(view) | View::SessionWithCredential(_, view))) =
                    (fault, &mut view)
                {
                    view.certificate = Some(vec![6; 6].into());
                    view.version.0 += 50;
                }
                OrderReply::View(view)
            }
            OrderCall::Propose(_) if fault == Some(Fault::LosesCommands) => {
                OrderReply::Unknown { reason: "the leader went away".to_owned() }
            }
            OrderCall::Propose(command) => {
                let mut registry = self.registry.lock();
                let invented = match fault {
                    Some(Fault::InventsVerdicts) => Some(Ok(Applied::Done)),
                    Some(Fault::InventsReplays) => Some(Err(Refusal::OrderReplayed)),
                    _ => None,
                };
                if let Some(outcome) = invented {
                    return OrderReply::Verdict(EntryVerdict { index: registry.index + 1, outcome });
                }
                registry.index += 1;
                let verdict = EntryVerdict { index: registry.index, outcome: registry.apply(*command) };
                if fault == Some(Fault::LosesVerdicts) {
                    return OrderReply::Unknown { reason: "the leader went away".to_owned() };
                }
                OrderReply::Verdict(verdict)
            }
        }
    }

    fn check_stop(&self, stop: &StopCommand) -> Result<(), Refusal> {
        let registry = self.registry.lock();
        match stop {
            StopCommand::SessionClosing(closing) => registry.check_session_key(closing),
            StopCommand::CardClosing(closing) => registry.check_card(closing),
            StopCommand::Order(order) if registry.undone.contains(&order.body.digest()) => Err(Refusal::OrderReplayed),
            StopCommand::Order(_) => Ok(()),
        }
    }

    /// Gives the receipt that it gave before, or a new one.
    fn obey(&self, node: NodeId, stop: StopCommand) -> NodeSigned<Receipt> {
        let mut site = self.site(node).lock();
        if let Some(receipt) = site.stops.get(&stop.id()).and_then(|kept| kept.receipt.clone()) {
            return receipt;
        }
        let (object, kind) = stop.target().expect("a stop");
        let held_since = now();
        let (store, boot) = (StoreId::new([1; 16]), BootId::new([1; 16]));
        let body = Receipt { stop: stop.id(), object, kind, held_since, store, boot };
        let message = NodeSigned::<Receipt>::message(self.cluster, node, &body);
        let signature = warifu_testkit::node_key(node.get()).sign(&message).to_bytes().as_slice().into();
        let receipt = NodeSigned { node, body, signature };
        site.stops.insert(stop.id(), StopReceipts { stop, receipt: Some(receipt.clone()), logged: None, gone: None });
        receipt
    }

    fn read(&self, read: &Read) -> Option<View> {
        let registry = self.registry.lock();
        let credential = registry.credential.clone().expect("a credential");
        match read {
            Read::Credential(id) => (credential.credential == *id).then(|| View::Credential(Box::new(credential))),
            Read::Credentials { after, .. } => {
                Some(View::Credentials(if after.is_some() { Vec::new() } else { vec![credential] }))
            }
            Read::Session(session) => registry.sessions.get(session).map(|(statement, closed)| {
                View::Session(Box::new(SessionView {
                    session: *session,
                    statement: statement.clone(),
                    closed: *closed,
                }))
            }),
            Read::SessionWithCredential(id) => registry.sessions.get(id).map(|(statement, closed)| {
                let session = SessionView { session: *id, statement: statement.clone(), closed: *closed };
                View::SessionWithCredential(Box::new(session), Box::new(credential))
            }),
            Read::OpenSessions(id) => (credential.credential == *id).then(|| {
                let open = registry.sessions.iter().filter(|(_, (_, is_closed))| !is_closed);
                let open = open.map(|(session, (statement, _))| OpenSession {
                    session: *session,
                    statement: statement.clone(),
                    card: card(),
                });
                View::OpenSessions(open.collect())
            }),
            Read::CredentialOf(whose) => {
                let is_it = match whose {
                    CredentialSelector::Holder(holder) => credential.holder == *holder,
                    CredentialSelector::Card(_) => !credential.authenticators.is_empty(),
                };
                // Every site says the same.
                let last_login = UnixMillis(UNIX_EPOCH.elapsed().expect("after 1970").as_secs() / 3_600 * 3_600_000);
                let places = registry.sessions.values().map(|(statement, _)| statement.facility.clone());
                let workplaces = places.map(|facility| Workplace { facility, last_login }).collect();
                is_it.then(|| View::CredentialOf(Box::new(HolderView { credential, workplaces })))
            }
            Read::ObjectVersion(_) => Some(View::ObjectVersion(credential.version)),
            Read::Directory(_) => Some(View::Directory(warifu_protocol::directory::DirectoryAnswer::Indexing)),
            Read::RsaKeys => {
                let holders = (self.key.algorithm == KeyAlgorithm::Rsa).then_some(credential.holders.len() as u8);
                Some(View::RsaKeys(holders.map(|holders| (holders, 1)).into_iter().collect()))
            }
            Read::Ceremony(_) | Read::History(_) | Read::Dealing(_) | Read::Revocations(_) | Read::Inbox(_) => None,
            Read::Facts(_) => None,
            Read::RosterConsents { .. } => {
                self.consent_reads.fetch_add(1, Ordering::Relaxed);
                let roster = self.roster.lock();
                Some(View::RosterConsents(vec![(roster.orders.len() as u64, roster.consents.clone())]))
            }
            Read::Intermediates(certificate) => {
                self.looked_up.lock().push(certificate.clone());
                Some(View::Intermediates(self.intermediates.lock().clone()))
            }
            Read::Backups
            | Read::NextKey(_)
            | Read::KeyReceipt(_)
            | Read::RecoveryStatus
            | Read::SignerRevocations(_)
            | Read::Generation
            | Read::OriginProofs(_) => None,
            Read::ConsentRule => {
                Some(View::ConsentRule(warifu_protocol::ConsentRule { holds: true, demanded_by: Vec::new() }))
            }
            Read::Crls => Some(View::Crls(self.said.lock().crls.clone())),
            Read::CrlsAfter(None) => {
                let place = (SpkiHash::new([1; 32]), Sha256::new([2; 32]));
                let details =
                    |view: CrlView| CrlDetails { place, view, hash: Sha256::new([3; 32]), points: Vec::new() };
                Some(View::CrlsAfter(self.said.lock().crls.iter().cloned().map(details).collect()))
            }
            Read::CrlsAfter(Some(_)) => Some(View::CrlsAfter(Vec::new())),
            Read::OrderApplied(digest) => registry.orders.contains(digest).then_some(View::OrderApplied(*digest)),
            Read::RosterOrders { after } => {
                Some(View::RosterOrders(self.roster.lock().orders.iter().skip(*after as usize).cloned().collect()))
            }
        }
    }

    fn status(&self, node: NodeId, fault: Option<Fault>) -> NodeStatus {
        let confirmed = fault != Some(Fault::Unconfirmed);
        let (index, said) = (self.registry.lock().index, self.said.lock());
        NodeStatus {
            cluster: self.cluster,
            confirmed,
            reasons: if confirmed { Vec::new() } else { vec!["not confirmed".to_owned()] },
            leader: NodeId::new(1).filter(|_| said.followers.contains(&node.get())),
            applied: index,
            last_log: index,
            now: now().plus(if said.fast.contains(&node.get()) { 120_000 } else { 0 }),
            ..warifu_testkit::node_status(node)
        }
    }
}

/// The card that opens every session here, see `Fixture::opening`.
fn card() -> CertificateHash {
    CertificateHash::new(canonical::sha256(&[1]))
}

impl Registry {
    fn check_session_key(&self, closing: &SessionClosing) -> Result<(), Refusal> {
        let (statement, _) = self.sessions.get(&closing.session).ok_or(Refusal::SessionUnknown)?;
        let verified = statement.session_key.verify(&closing_message(closing.session), closing.signature.as_slice());
        verified.map_err(|_| Refusal::SignatureInvalid { signer: "the session key".to_owned() })
    }

    fn check_card(&self, closing: &CardClosing) -> Result<(), Refusal> {
        if !self.sessions.contains_key(&closing.session) {
            return Err(Refusal::SessionUnknown);
        }
        let is_its = CertificateHash::new(canonical::sha256(closing.card_certificate.as_slice())) == card();
        if is_its { Ok(()) } else { Err(Refusal::CardRefused { reason: "another card opened it".to_owned() }) }
    }

    fn apply(&mut self, command: Command) -> Result<Applied, Refusal> {
        match command {
            Command::SessionOpened(opening) => {
                let session = opening.statement.session();
                if self.sessions.contains_key(&session) {
                    return Err(Refusal::StatementUsed);
                }
                self.sessions.insert(session, (opening.statement, false));
                Ok(Applied::SessionOpened(session))
            }
            Command::SessionClosed(closing) => {
                if self.sessions.get(&closing.session).is_some_and(|(_, is_closed)| *is_closed) {
                    return Err(Refusal::SessionClosed);
                }
                self.check_session_key(&closing)?;
                self.sessions.entry(closing.session).and_modify(|(_, is_closed)| *is_closed = true);
                Ok(Applied::Done)
            }
            Command::SessionClosedByCard(closing) => {
                self.check_card(&closing)?;
                self.sessions.entry(closing.session).and_modify(|(_, is_closed)| *is_closed = true);
                Ok(Applied::Done)
            }
            Command::Order(order) => {
                if !self.orders.insert(order.body.digest()) {
                    return Err(Refusal::OrderReplayed);
                }
                match order.body.command {
                    OrderCommand::UpdateCrl { size, .. } => {
                        self.crl_size = size;
                        Ok(Applied::CrlExpected { order: order.body.id, next: 0 })
                    }
                    OrderCommand::Suspend { credential }
                        if self.credential.as_ref().is_none_or(|view| view.credential != credential) =>
                    {
                        Err(Refusal::CredentialUnknown { credential })
                    }
                    OrderCommand::Resume { .. } => {
                        self.undone.clone_from(&self.orders);
                        Ok(Applied::Done)
                    }
                    _ => Ok(Applied::Done),
                }
            }
            Command::CrlChunk { order, index, bytes } => {
                let expected = self.crl.len().div_ceil(warifu_protocol::limits::CRL_CHUNK_BYTES);
                let next = u32::try_from(expected).expect("few pieces");
                if index != next {
                    let is_on_its_way = (self.crl.len() as u64) < self.crl_size;
                    return Err(Refusal::CrlChunkUnexpected { index, next: is_on_its_way.then_some(next) });
                }
                let Blob(bytes) = bytes;
                self.crl.extend(bytes);
                let is_whole = self.crl.len() as u64 == self.crl_size;
                Ok(if is_whole { Applied::CrlActive } else { Applied::CrlExpected { order, next: index + 1 } })
            }
            other => panic!("a coordinator does not propose {other:?}"),
        }
    }
}

/// The way from the coordinator to the sites.
pub struct Link(pub Arc<Sites>);

impl CallNode for Link {
    fn follow(&self, _: &ClusterRecord) {}

    fn call_node(
        &self,
        node: NodeId,
        role: Role,
        request: Vec<u8>,
        deadline: Duration,
    ) -> BoxFuture<'static, Result<Vec<u8>, CallFailure>> {
        let sites = Arc::clone(&self.0);
        async move {
            let answer = async {
                if role == Role::Sign
                    && let Ok(SignCall::SignBatch { items, .. }) = postcard::from_bytes(&request)
                {
                    sites.items.fetch_add(items.len(), Ordering::Relaxed);
                }
                let fault = sites.site(node).lock().fault;
                if fault == Some(Fault::Hang) {
                    std::future::pending::<()>().await;
                }
                if fault != Some(Fault::HeardOfNoSession) {
                    let delay = *sites.delay.lock();
                    tokio::time::sleep(delay).await;
                }
                let is_proposal =
                    role == Role::Order && matches!(postcard::from_bytes(&request), Ok(OrderCall::Propose(_)));
                let is_swallowed = is_proposal && sites.site(node).lock().fault == Some(Fault::SwallowsVerdicts);
                let sites = Arc::clone(&sites);
                let answer = tokio::task::spawn_blocking(move || sites.handle(node, role, &request))
                    .await
                    .expect("the site does not panic");
                if is_swallowed {
                    std::future::pending::<()>().await;
                }
                answer
            };
            tokio::time::timeout(deadline, answer)
                .await
                .unwrap_or_else(|_| Err(CallFailure { reason: "no answer".to_owned() }))
        }
        .boxed()
    }
}
