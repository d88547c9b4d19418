//! A trial cluster whose every change goes through the registry's apply.

use std::sync::Arc;

use frost_ed25519::keys::{IdentifierList, PublicKeyPackage, generate_with_dealer};
use rand_chacha::ChaCha20Rng;
use rand_chacha::rand_core::SeedableRng as _;
use warifu_core::identity::NodeIdentity;
use warifu_core::registry::{
    CredentialRecord, EntryOutcome, MemoryStore, Overlay, Registry, SessionRecord, VerifiedLogin, apply_verified,
    backups, consent_rule, encode, found, key, log_version, membership_applied, state_root, table,
};
use warifu_pki::CertificateKey;
use warifu_protocol::backup::{BackupStep, Placement, SiteCheck};
use warifu_protocol::generation::OriginProof;
use warifu_protocol::limits::CRL_CHUNK_BYTES;
use warifu_protocol::wire::{Applied, CredentialState, EntryVerdict};
use warifu_protocol::{
    AnchorKind, Blob, BootId, CeremonyConfirm, CeremonyId, Challenge, ClusterId, Command, Consent, CredentialId,
    Enrolment, Genesis, GenesisBody, LOG_ENTRY_VERSION, LogEntry, NodeId, NodeStarted, OfficerRole, Order, OrderBody,
    OrderCommand, OrderId, Refusal, Round1, Round2Hashes, SessionId, SessionOpening, Sha256, Statement, StoreId,
    SubjectFields, TerminalId, UnixMillis,
};
use warifu_threshold::rsa::Dealt;

use crate::{Ca, Card, HOUR, NOW, Officers, TestSigner, identity, name, now, statement};

pub const NODES: u8 = 5;
/// The terminal at the clinic.
pub const DESK: TerminalId = TerminalId::new([0xd1; 16]);
/// A terminal that was taken out of use.
pub const RETIRED: TerminalId = TerminalId::new([0xd2; 16]);
/// The terminal at the pharmacy.
pub const COUNTER: TerminalId = TerminalId::new([0xd3; 16]);

/// The trial keys of the physician and the pharmacist. Tests take lower numbers for theirs.
const HOLDERS_KEYS: [usize; 2] = [14, 15];

#[derive(Clone)]
pub struct World {
    pub store: MemoryStore,
    pub now: UnixMillis,
    pub genesis: Genesis,
    pub signing_ca: Ca,
    pub card_ca: Ca,
    pub hpki_card_ca: Ca,
    /// Everything that was applied, refused or not.
    pub entries: Vec<Vec<u8>>,
    pub officers: Officers,
    /// The trial keys that passed as generated, each with its proof of origin and the sites' shares.
    pub generated: Vec<(OriginProof, Arc<Dealt>)>,
    fresh: u64,
}

/// A holder as far as the cluster has come with them.
pub struct Holder {
    pub credential: CredentialId,
    pub subject: SubjectFields,
    pub role: &'static str,
    pub card: Card,
    /// Serial of the signing certificate.
    pub serial: u64,
}

pub fn bytes16(number: u64) -> [u8; 16] {
    u128::from(number).to_be_bytes()
}

pub fn session_key() -> TestSigner {
    TestSigner::ed25519(0x5e)
}

impl World {
    /// A new cluster with nothing but its genesis: strict, at the newest version, and with every kind of key allowed.
    pub fn founded() -> Self {
        Self::founded_with(|_| {})
    }

    /// With another genesis.
    pub fn founded_with(edit: impl FnOnce(&mut GenesisBody)) -> Self {
        Self::found(NOW, Ca::new, edit)
    }

    /// As [`Self::founded`] at the time of day, for tests of programs that read the clock.
    pub fn present() -> Self {
        Self::present_with(|_| {})
    }

    /// With another genesis.
    pub fn present_with(edit: impl FnOnce(&mut GenesisBody)) -> Self {
        Self::found(now(), |kind, name| Ca::at(kind, name, now()), edit)
    }

    fn found(now: UnixMillis, ca: fn(AnchorKind, &str) -> Ca, edit: impl FnOnce(&mut GenesisBody)) -> Self {
        let operator = |id, signer| (id, OfficerRole::Operator, signer);
        let officers = Officers(vec![
            operator("op-1", TestSigner::ed25519(0x01)),
            operator("op-2", TestSigner::p256()),
            operator("op-3", TestSigner::p384()),
            ("so-1", OfficerRole::SecurityOfficer, TestSigner::ed25519(0x04)),
            ("so-2", OfficerRole::SecurityOfficer, TestSigner::ed25519(0x05)),
        ]);
        let signing_ca = ca(AnchorKind::HpkiSigning, "Trial HPKI Signing CA");
        let card_ca = ca(AnchorKind::JpkiUserAuthentication, "Trial JPKI CA");
        let hpki_card_ca = ca(AnchorKind::HpkiAuthentication, "Trial HPKI Authentication CA");
        let genesis = officers.found(|body| {
            body.anchors = vec![signing_ca.anchor(), card_ca.anchor(), hpki_card_ca.anchor()];
            edit(body);
        });
        let (store, entries, generated) = (founded_store(&genesis), Vec::new(), Vec::new());
        Self { store, now, genesis, signing_ca, card_ca, hpki_card_ca, entries, officers, generated, fresh: 0 }
    }

    /// Puts another genesis in the place of its own, before the first entry.
    pub fn found_again(&mut self, genesis: Genesis) {
        assert!(self.entries.is_empty(), "the log has begun");
        (self.store, self.genesis) = (founded_store(&genesis), genesis);
    }

    /// With an active list of every CA, a clinic and a pharmacy with their terminals.
    pub fn equipped() -> Self {
        Self::founded().equip()
    }

    /// The same for a cluster with another genesis.
    pub fn equip(mut self) -> Self {
        let world = &mut self;
        world.renew_lists(1);
        for (terminal, facility, key) in
            [(DESK, "clinic-1", 0xd1), (RETIRED, "clinic-1", 0xd2), (COUNTER, "pharmacy-1", 0xd3)]
        {
            let facility = name(facility);
            if world.store.facility(&facility).unwrap().is_none() {
                world.must_order(OrderCommand::EnrolFacility { facility: facility.clone() });
            }
            world.must_order(OrderCommand::EnrolTerminal {
                terminal,
                facility,
                key: TestSigner::ed25519(key).public(),
            });
        }
        world.must_order(OrderCommand::RetireTerminal { terminal: RETIRED });
        self
    }

    /// With a physician and a pharmacist whose RSA keys are generated.
    pub fn generated() -> (Self, [Holder; 2]) {
        Self::generated_in(Self::founded())
    }

    /// The same in a cluster with another genesis.
    pub fn generated_in(founded: Self) -> (Self, [Holder; 2]) {
        let mut world = founded.equip();
        let holders = world.holders();
        for (holder, key) in holders.iter().zip(HOLDERS_KEYS) {
            world.generate_as_if(holder.enrolment(), key);
        }
        (world, holders)
    }

    /// As [`Self::generated_in`] with Ed25519 keys, for tests of that suite and of logs below version 4.
    pub fn generated_ed25519(founded: Self) -> (Self, [Holder; 2]) {
        let mut world = founded.equip();
        let holders = world.holders();
        let enrolments = holders.iter().map(|holder| holder.enrolment()).collect();
        let Applied::CeremonyStarted(ceremony) = world.must_order(OrderCommand::Enrol { enrolments }) else {
            panic!("no ceremony")
        };
        world.run_ceremony(ceremony);
        (world, holders)
    }

    fn holders(&mut self) -> [Holder; 2] {
        let subject = |common: &str, number: &str| {
            SubjectFields::new("JP", Some("Trial Clinic".to_owned()), common, number).unwrap()
        };
        [
            Holder {
                credential: CredentialId::new(bytes16(self.fresh())),
                subject: subject("Hanako Iryo", "TRIAL-0001"),
                role: "Medical Doctor",
                card: Card::rsa(&self.card_ca, 1001, |_| {}),
                serial: 2001,
            },
            Holder {
                credential: CredentialId::new(bytes16(self.fresh())),
                subject: subject("Taro Yakuzai", "TRIAL-0002"),
                role: "Pharmacist",
                card: Card::p384(&self.card_ca, 1002, |_| {}),
                serial: 2002,
            },
        ]
    }

    /// With certificates installed.
    pub fn certified() -> (Self, [Holder; 2]) {
        Self::certified_from(Self::generated())
    }

    pub fn certified_from((mut world, holders): (Self, [Holder; 2])) -> (Self, [Holder; 2]) {
        for holder in &holders {
            let order = world.installation(holder, |_| {});
            world.must_order(order);
        }
        (world, holders)
    }

    /// With cards bound: sessions can be opened.
    pub fn ready() -> (Self, [Holder; 2]) {
        Self::ready_from(Self::generated())
    }

    /// As [`Self::ready`] with Ed25519 keys, in a cluster with this genesis.
    pub fn ready_ed25519(founded: Self) -> (Self, [Holder; 2]) {
        Self::ready_from(Self::generated_ed25519(founded))
    }

    /// Certifies the generated keys, and binds the holders' cards.
    pub fn ready_from(generated: (Self, [Holder; 2])) -> (Self, [Holder; 2]) {
        let (mut world, holders) = Self::certified_from(generated);
        for holder in &holders {
            let order = world.binding(holder.credential, &holder.card, None);
            world.must_order(order);
            assert_eq!(world.credential(holder.credential).state, CredentialState::Active);
        }
        (world, holders)
    }

    pub fn cluster(&self) -> ClusterId {
        self.genesis.cluster()
    }

    /// A number that was not used before.
    pub fn fresh(&mut self) -> u64 {
        self.fresh += 1;
        self.fresh
    }

    /// Applies bytes as the next entry.
    pub fn apply_bytes(&mut self, bytes: Vec<u8>) -> EntryOutcome {
        let outcome = apply_to(&mut self.store, self.entries.len() as u64 + 1, &bytes);
        self.entries.push(bytes);
        outcome
    }

    /// An entry with this command, as a leader writes it now.
    pub fn entry(&self, command: Command) -> Vec<u8> {
        let version = log_version(&self.store).unwrap().min(LOG_ENTRY_VERSION);
        LogEntry::for_log(self.now, command, version).encode().unwrap()
    }

    pub fn apply(&mut self, command: Command) -> EntryVerdict {
        let entry = self.entry(command);
        self.apply_bytes(entry).verdict
    }

    /// Moves the log of a stored cluster to the newest version.
    pub fn upgrade(&mut self) {
        self.use_version(LOG_ENTRY_VERSION);
    }

    /// As if the nodes' reports had moved the log to this version.
    pub fn use_version(&mut self, version: u16) {
        self.put(table::LOG_VERSION, &[], encode(&version));
    }

    #[track_caller]
    pub fn must(&mut self, command: Command) -> Applied {
        let kind = command.kind();
        match self.apply(command).outcome {
            Ok(applied) => applied,
            Err(refusal) => panic!("{kind} was refused: {refusal}"),
        }
    }

    /// Applies a command that must be refused with `code` and leave nothing behind but the entry's time.
    #[track_caller]
    pub fn refuses(&mut self, case: &str, code: &str, command: Command) -> Refusal {
        let entry = self.entry(command);
        self.refuses_bytes(case, code, entry, true)
    }

    #[track_caller]
    pub fn refuses_order(&mut self, case: &str, code: &str, order: OrderCommand) -> Refusal {
        let order = self.order(order);
        self.refuses(case, code, Command::Order(order))
    }

    #[track_caller]
    pub fn refuses_bytes(&mut self, case: &str, code: &str, bytes: Vec<u8>, readable: bool) -> Refusal {
        let mut expected = self.store.clone();
        if readable {
            let time = expected.time().unwrap().max(self.now);
            expected.0.insert(key(table::TIME, &[]), encode(&time));
        }
        let outcome = self.apply_bytes(bytes);
        let refusal = match outcome.verdict.outcome {
            Ok(applied) => panic!("{case}: not refused but {applied:?}"),
            Err(refusal) => refusal,
        };
        assert_eq!(refusal.code(), code, "{case}: {refusal}");
        let content = |store: &MemoryStore| {
            let kept = |key: &[u8]| key[0] >= table::HASHED_FROM || key[0] == table::ROOT;
            store
                .0
                .iter()
                .filter(|(key, _)| kept(key))
                .map(|(key, value)| (key.clone(), value.clone()))
                .collect::<Vec<_>>()
        };
        assert_eq!(content(&self.store), content(&expected), "{case}: a refused command changed the state");
        assert_eq!(outcome.root, rebuilt_root(&expected), "{case}: the state root is not that of the state before");
        refusal
    }

    /// An order for the object's present version, valid for an hour.
    pub fn order_body(&mut self, order: OrderCommand) -> OrderBody {
        OrderBody {
            cluster: self.cluster(),
            id: OrderId::new(bytes16(self.fresh())),
            not_after: self.now.plus(HOUR),
            object_version: self.store.version_for(&order).unwrap(),
            command: order,
        }
    }

    pub fn approve(&self, body: OrderBody, officers: &[&str]) -> Order {
        let approvals = officers.iter().map(|officer| self.officers.approval(&body, officer)).collect();
        Order { body, approvals, consents: Vec::new() }
    }

    /// An order with exactly the approvals that it needs.
    pub fn order(&mut self, order: OrderCommand) -> Order {
        let body = self.order_body(order);
        self.officers.approve(body, &[1, 2, 3])
    }

    /// With the consents of these sites.
    pub fn consent(&self, mut order: Order, nodes: &[u8]) -> Order {
        let consent = Consent { order: order.body.digest() };
        order.consents.extend(nodes.iter().map(|number| identity(self.cluster(), *number).sign(consent.clone())));
        order
    }

    /// Logs the consents of t sites, if the order replaces a store and needs them.
    #[track_caller]
    pub fn log_consents(&mut self, order: &Order) {
        if order.body.command.replaces_store() && consent_rule(&self.store).unwrap().holds {
            for site in self.first_stores().into_iter().take(self.store.cluster().unwrap().threshold.0.into()) {
                self.must(Command::ReplacementConsented(site.sign(Consent { order: order.body.digest() })));
            }
        }
    }

    /// The sites of the roster that still have their first store.
    fn first_stores(&self) -> Vec<NodeIdentity> {
        let cluster = self.store.cluster().unwrap();
        let sites = cluster.node_ids().into_iter().map(|node| identity(cluster.cluster, node.get()));
        sites.filter(|site| cluster.node(site.node()).unwrap().identity == site.public_key()).collect()
    }

    /// Raft reaches the membership that the registry plans.
    pub fn reach_plan(&mut self) {
        let plan = self.store.membership_plans().unwrap().current;
        change(&mut self.store, |state| membership_applied(state, &[plan.voters], &plan.nodes).unwrap());
    }

    /// A site opens a backup point. Returns its index.
    pub fn open_point(&mut self, site: u8) -> u64 {
        let latest = |world: &Self| backups(&world.store).unwrap().latest().map_or(0, |point| point.index);
        self.must(Command::Backup(identity(self.cluster(), site).sign(BackupStep::Open { after: latest(self) })));
        latest(self)
    }

    /// The sites pass their checks, and store a point.
    pub fn store_point(&mut self, point: u64) {
        let check = SiteCheck { fault: None, placement: Placement::Apart, needs_token: false };
        for site in self.first_stores() {
            // The log takes only a site's first.
            self.apply(Command::Backup(site.sign(BackupStep::Checked { after: 0, check })));
            self.must(Command::Backup(site.sign(BackupStep::Stored { point })));
        }
    }

    /// Completes a backup point. From the first on, switches and destructions wait for one.
    pub fn back_up(&mut self) {
        let point = self.open_point(1);
        self.store_point(point);
    }

    #[track_caller]
    pub fn must_order(&mut self, order: OrderCommand) -> Applied {
        let order = self.order(order);
        self.log_consents(&order);
        self.must(Command::Order(order))
    }

    #[track_caller]
    pub fn credential(&self, id: CredentialId) -> CredentialRecord {
        self.store.credential(id).unwrap().unwrap()
    }

    #[track_caller]
    /// As if a log that nobody knows had led to this record.
    pub fn put_credential(&mut self, id: CredentialId, record: &CredentialRecord) {
        self.put(table::CREDENTIAL, id.as_ref(), encode(record));
    }

    /// As [`Self::put_credential`] with a change to the present record.
    #[track_caller]
    pub fn edit_credential(&mut self, id: CredentialId, edit: impl FnOnce(&mut CredentialRecord)) {
        let mut record = self.credential(id);
        edit(&mut record);
        self.put_credential(id, &record);
    }

    /// Puts any record in its place.
    pub fn put(&mut self, table: u8, id: &[u8], value: Vec<u8>) {
        self.store.0.insert(key(table, &[id]), value);
        self.store = reload(&self.store);
    }

    /// A node starts on its store, with a program that knows the version in use.
    pub fn must_start(&mut self, number: u8) {
        let body = NodeStarted {
            store: StoreId::new([number; 16]),
            incarnation: 1,
            boot: BootId::new([number; 16]),
            audit_size: 1,
            raft_index: 1,
            earlier: Vec::new(),
            log_version: log_version(&self.store).unwrap(),
        };
        self.must(Command::NodeStarted(identity(self.cluster(), number).sign(body)));
    }

    pub fn session(&self, id: SessionId) -> SessionRecord {
        self.store.session(id).unwrap().unwrap()
    }

    /// Brings a list into the log and returns what came of its last piece.
    pub fn load_list(&mut self, der: &[u8], number: u64) -> EntryVerdict {
        let commands = self.list_commands(der, number);
        commands.into_iter().map(|command| self.apply(command)).last().unwrap()
    }

    /// The order that announces a list, and its pieces.
    pub fn list_commands(&mut self, der: &[u8], number: u64) -> Vec<Command> {
        self.list_commands_of(der, number, None)
    }

    /// As [`Self::list_commands`], for the list of a CA that is not pinned itself.
    pub fn list_commands_of(&mut self, der: &[u8], number: u64, issuer: Option<Blob>) -> Vec<Command> {
        let announcement = OrderCommand::update_crl(der, number, issuer);
        let announcement = self.order(announcement);
        let order = announcement.body.id;
        let pieces = der.chunks(CRL_CHUNK_BYTES).zip(0..).map(|(piece, index)| Command::CrlChunk {
            order,
            index,
            bytes: piece.into(),
        });
        std::iter::once(Command::Order(announcement)).chain(pieces).collect()
    }

    #[track_caller]
    pub fn must_load_list(&mut self, der: &[u8], number: u64) {
        assert_eq!(self.load_list(der, number).outcome, Ok(Applied::CrlActive));
    }

    /// Fresh lists of all CAs, without entries.
    #[track_caller]
    pub fn renew_lists(&mut self, number: u64) {
        for der in [&self.signing_ca, &self.card_ca, &self.hpki_card_ca].map(|ca| ca.crl(number, self.now, &[])) {
            self.must_load_list(&der, number);
        }
    }

    pub fn installation(&self, holder: &Holder, edit: impl FnOnce(&mut rcgen::CertificateParams)) -> OrderCommand {
        let certificate = self.signing_ca.certify(
            holder.serial,
            &self.public_key(holder.credential),
            &holder.subject,
            holder.role,
            edit,
        );
        OrderCommand::InstallCertificate { credential: holder.credential, certificate, intermediates: Vec::new() }
    }

    /// Returns the identifier of a credential's key.
    #[track_caller]
    pub fn group_key(&self, id: CredentialId) -> [u8; 32] {
        self.credential(id).key.unwrap().group_key
    }

    /// Returns a credential's public key, as [`Ca::certify`] takes it.
    #[track_caller]
    pub fn public_key(&self, id: CredentialId) -> Vec<u8> {
        let key = self.credential(id).key.unwrap();
        match key.public_key() {
            CertificateKey::Rsa { pkcs1, .. } => pkcs1,
            _ => key.group_key.to_vec(),
        }
    }

    /// [`Card::binding`] in this cluster.
    pub fn binding(&mut self, credential: CredentialId, card: &Card, bound: Option<&Card>) -> OrderCommand {
        card.binding(self.cluster(), credential, bound)
    }

    /// An order that binds a card without a bound one's word.
    pub fn binding_with_notice(&mut self, credential: CredentialId, card: &Card) -> OrderCommand {
        match self.binding(credential, card, None) {
            OrderCommand::BindAuthenticator { binding, certificate, intermediates, card_signature, .. } => {
                OrderCommand::BindWithNotice { binding, certificate, intermediates, card_signature }
            }
            other => other,
        }
    }

    /// A [`statement`] that was not used before.
    pub fn statement(&mut self, credential: CredentialId) -> Statement {
        let mut nonce = [0; 32];
        nonce[..8].copy_from_slice(&self.fresh().to_be_bytes());
        Statement {
            nonce: Challenge::new(nonce),
            ..statement(self.cluster(), credential, session_key().public(), self.now)
        }
    }

    /// Signed by the card, the clinic's terminal and the usual session key.
    pub fn opening(&self, statement: Statement, card: &Card) -> SessionOpening {
        card.opening(statement, &TestSigner::ed25519(0xd1), &session_key())
    }

    #[track_caller]
    pub fn must_open(&mut self, credential: CredentialId, card: &Card) -> SessionId {
        let statement = self.statement(credential);
        let opening = self.opening(statement, card);
        match self.must(Command::SessionOpened(opening)) {
            Applied::SessionOpened(session) => session,
            applied => panic!("no session but {applied:?}"),
        }
    }

    /// All participants go through a ceremony and confirm a dealer's packages: the registry cannot tell them from those
    /// of a real run.
    pub fn run_ceremony(&mut self, ceremony: CeremonyId) {
        self.run_ceremony_as(ceremony, |fresh| Blob(dealt(fresh).serialize().unwrap()));
    }

    /// As [`Self::run_ceremony`] with these packages.
    pub fn run_ceremony_as(&mut self, ceremony: CeremonyId, package: impl Fn(u64) -> Blob) {
        let record = self.store.ceremony(ceremony).unwrap().unwrap();
        let (attempt, cluster) = (record.attempt, self.cluster());
        let packages: Vec<Blob> = record.credentials.iter().map(|_| package(self.fresh())).collect();
        for node in &record.participants {
            let packages = vec![Blob(vec![1]); record.credentials.len()];
            let signed = identity(cluster, node.get()).sign(Round1 { ceremony, attempt, packages });
            self.must(Command::CeremonyRound1(signed));
        }
        for node in &record.participants {
            let hashes = hashes_for(&record.participants, *node);
            let signed = identity(cluster, node.get()).sign(Round2Hashes { ceremony, attempt, hashes });
            self.must(Command::CeremonyRound2Hash(signed));
        }
        for node in &record.participants {
            let confirmation = CeremonyConfirm {
                ceremony,
                attempt,
                transcript: Sha256::new([3; 32]),
                public_key_packages: packages.clone(),
            };
            self.must(Command::CeremonyConfirm(identity(cluster, node.get()).sign(confirmation)));
        }
    }
}

impl Holder {
    pub fn enrolment(&self) -> Enrolment {
        let holder = name(&self.subject.serial_number().to_lowercase());
        Enrolment { credential: self.credential, holder, subject: self.subject.clone() }
    }
}

/// The root of a state's content, built from nothing.
pub fn rebuilt_root(store: &MemoryStore) -> Sha256 {
    state_root::root(&reload(store)).unwrap()
}

/// The public half of a 3-of-5 key.
pub fn dealt(seed: u64) -> PublicKeyPackage {
    generate_with_dealer(u16::from(NODES), 3, IdentifierList::Default, ChaCha20Rng::seed_from_u64(seed)).unwrap().1
}

pub fn hashes_for(participants: &[NodeId], from: NodeId) -> Vec<(NodeId, Sha256)> {
    participants.iter().filter(|node| **node != from).map(|node| (*node, Sha256::new([node.get(); 32]))).collect()
}

/// A store of the same content with a hash tree of its own, for contents that no log would lead to.
pub fn reload(store: &MemoryStore) -> MemoryStore {
    let pairs =
        store.0.iter().filter(|(key, _)| key[0] >= table::HASHED_FROM).map(|(key, value)| (key.clone(), value.clone()));
    let mut loaded = MemoryStore::default();
    change(&mut loaded, |state| state_root::load(state, pairs.collect()).unwrap());
    loaded
}

/// A registry before its first entry.
pub fn founded_store(genesis: &Genesis) -> MemoryStore {
    let mut store = MemoryStore::default();
    change(&mut store, |state| found(state, genesis).unwrap());
    store
}

/// Applies an entry as a node does, and keeps what it changes.
pub fn apply_to(store: &mut MemoryStore, index: u64, entry: &[u8]) -> EntryOutcome {
    change(store, |state| apply_verified(state, index, entry, VerifiedLogin::of(entry).as_ref()).unwrap())
}

/// Keeps what `change` writes.
pub fn change<T>(store: &mut MemoryStore, change: impl FnOnce(&mut Overlay<'_, MemoryStore>) -> T) -> T {
    let mut overlay = Overlay::new(&*store);
    let made = change(&mut overlay);
    let changes = overlay.into_changes();
    store.write(&changes);
    made
}
