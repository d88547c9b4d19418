//! Helpers that many tests share.

use rcgen::{CertificateParams, RevocationReason};
use warifu_core::directory::{HolderIndex, answer_all};
use warifu_protocol::facts::{Answer, Question};
use warifu_protocol::wire::Applied;
use warifu_protocol::{
    Approval, AuthenticatorKind, Blob, BootId, CardClosing, CeremonyId, Command, CredentialId, Enrolment, GenesisBody,
    KeyMaking, KeyToDeal, LOG_ENTRY_VERSION, NodeStarted, Order, OrderBody, OrderCommand, Policy, Refusal,
    SessionClosing, SessionId, SessionOpening, Sha256, Statement, StoreId, SubjectFields, Threshold, UnixMillis,
    card_closing_message, closing_message,
};
use warifu_testkit::{COUNTER, Card, Holder, TestSigner, World, bytes16, name, reload, session_key, signing_params};

pub(crate) trait Steps {
    /// With the approvals of these officers, whatever it needs.
    fn approved(&mut self, command: OrderCommand, officers: &[&str]) -> Order;
    /// The same, with a change that the officers sign too.
    fn approved_with(&mut self, command: OrderCommand, officers: &[&str], edit: impl FnOnce(&mut OrderBody)) -> Order;
    fn must_order_by(&mut self, command: OrderCommand, officers: &[&str]);
    fn refuses_approvals(&mut self, case: &str, code: &str, command: OrderCommand, officers: &[&str]) -> Refusal;
    /// Applies an order, and returns it.
    fn applied_order(&mut self, command: OrderCommand) -> Order;
    /// Applies an order that starts a ceremony.
    fn must_begin(&mut self, command: OrderCommand) -> CeremonyId;
    /// Installs another certificate for the holder's key.
    fn must_install(&mut self, holder: &Holder, serial: u64, edit: impl FnOnce(&mut CertificateParams));
    fn hpki_card(&self, serial: u64, subject: &SubjectFields) -> Card;
    /// `bound` is the card that agrees to it.
    fn must_bind(&mut self, credential: CredentialId, card: &Card, bound: Option<&Card>);
    fn must_bind_with_notice(&mut self, credential: CredentialId, card: &Card);
    fn refuses_binding(&mut self, case: &str, code: &str, id: CredentialId, card: &Card, bound: Option<&Card>);
    /// A new statement with all its signatures.
    fn login(&mut self, credential: CredentialId, card: &Card) -> SessionOpening;
    fn refuses_login(&mut self, case: &str, code: &str, credential: CredentialId, card: &Card);
    /// Opens a session at the pharmacy, which leaves the holder's session at the clinic open.
    fn must_open_at_counter(&mut self, credential: CredentialId, card: &Card) -> SessionId;
    /// Loads a fresh list of the CA of cards, with these serials on it.
    fn must_load_card_list(&mut self, number: u64, revoked: &[u64]);
    /// The same of the CA of signing certificates.
    fn must_load_signing_list(&mut self, number: u64, revoked: &[u64]);
    /// The same, with a reason for each serial.
    fn must_load_signing_reasons(&mut self, number: u64, revoked: &[(u64, RevocationReason)]);
    /// Something that has nothing to do with the test is applied at this instant.
    fn pass_to(&mut self, at: UnixMillis);
    fn records_in(&self, table: u8) -> usize;
    fn clear_tables(&mut self, tables: &[u8]);
}

impl Steps for World {
    fn approved(&mut self, command: OrderCommand, officers: &[&str]) -> Order {
        self.approved_with(command, officers, |_| {})
    }

    fn approved_with(&mut self, command: OrderCommand, officers: &[&str], edit: impl FnOnce(&mut OrderBody)) -> Order {
        let mut body = self.order_body(command);
        edit(&mut body);
        self.approve(body, officers)
    }

    #[track_caller]
    fn must_order_by(&mut self, command: OrderCommand, officers: &[&str]) {
        let order = self.approved(command, officers);
        self.must(Command::Order(order));
    }

    #[track_caller]
    fn refuses_approvals(&mut self, case: &str, code: &str, command: OrderCommand, officers: &[&str]) -> Refusal {
        let order = self.approved(command, officers);
        self.refuses(case, code, Command::Order(order))
    }

    #[track_caller]
    fn applied_order(&mut self, command: OrderCommand) -> Order {
        let order = self.order(command);
        self.must(Command::Order(order.clone()));
        order
    }

    #[track_caller]
    fn must_begin(&mut self, command: OrderCommand) -> CeremonyId {
        let Applied::CeremonyStarted(ceremony) = self.must_order(command) else { panic!("no ceremony") };
        ceremony
    }

    #[track_caller]
    fn must_install(&mut self, holder: &Holder, serial: u64, edit: impl FnOnce(&mut CertificateParams)) {
        let key = self.public_key(holder.credential);
        let certificate = self.signing_ca.certify(serial, &key, &holder.subject, holder.role, edit);
        self.must_order(install(holder.credential, certificate));
    }

    fn hpki_card(&self, serial: u64, subject: &SubjectFields) -> Card {
        let named = signing_params(subject, "Medical Doctor", self.hpki_card_ca.policy()).distinguished_name;
        let card = Card::p384(&self.hpki_card_ca, serial, |params| params.distinguished_name = named);
        card.of_kind(AuthenticatorKind::HpkiCard)
    }

    #[track_caller]
    fn must_bind(&mut self, credential: CredentialId, card: &Card, bound: Option<&Card>) {
        self.must_order(card.binding(self.cluster(), credential, bound));
    }

    #[track_caller]
    fn must_bind_with_notice(&mut self, credential: CredentialId, card: &Card) {
        let order = self.binding_with_notice(credential, card);
        self.must_order(order);
    }

    #[track_caller]
    fn refuses_binding(&mut self, case: &str, code: &str, id: CredentialId, card: &Card, bound: Option<&Card>) {
        self.refuses_order(case, code, card.binding(self.cluster(), id, bound));
    }

    fn login(&mut self, credential: CredentialId, card: &Card) -> SessionOpening {
        let statement = self.statement(credential);
        self.opening(statement, card)
    }

    #[track_caller]
    fn refuses_login(&mut self, case: &str, code: &str, credential: CredentialId, card: &Card) {
        let opening = self.login(credential, card);
        self.refuses(case, code, Command::SessionOpened(opening));
    }

    #[track_caller]
    fn must_open_at_counter(&mut self, credential: CredentialId, card: &Card) -> SessionId {
        let statement = Statement { terminal: COUNTER, facility: name("pharmacy-1"), ..self.statement(credential) };
        let session = statement.session();
        self.must(Command::SessionOpened(card.opening(statement, &TestSigner::ed25519(0xd3), &session_key())));
        session
    }

    #[track_caller]
    fn must_load_card_list(&mut self, number: u64, revoked: &[u64]) {
        self.must_load_list(&self.card_ca.crl(number, self.now, revoked), number);
    }

    #[track_caller]
    fn must_load_signing_list(&mut self, number: u64, revoked: &[u64]) {
        // The test CA's usual reason, keyCompromise, would mark the keys too.
        let crl = self.signing_ca.crl_with(number, self.now, revoked, |list| {
            list.revoked_certs.iter_mut().for_each(|entry| entry.reason_code = None);
        });
        self.must_load_list(&crl, number);
    }

    #[track_caller]
    fn must_load_signing_reasons(&mut self, number: u64, revoked: &[(u64, RevocationReason)]) {
        let (serials, reasons): (Vec<_>, Vec<_>) = revoked.iter().copied().unzip();
        let crl = self.signing_ca.crl_with(number, self.now, &serials, |list| {
            list.revoked_certs.iter_mut().zip(reasons).for_each(|(entry, reason)| entry.reason_code = Some(reason));
        });
        self.must_load_list(&crl, number);
    }

    fn pass_to(&mut self, at: UnixMillis) {
        self.now = at;
        self.must_order(OrderCommand::EnrolFacility { facility: name(&format!("clinic-{}", at.0)) });
    }

    fn records_in(&self, table: u8) -> usize {
        self.store.0.keys().filter(|key| key[0] == table).count()
    }

    fn clear_tables(&mut self, tables: &[u8]) {
        self.store.0.retain(|key, _| !tables.contains(&key[0]));
        self.store = reload(&self.store);
    }
}

/// Two Ed25519 keys, in ascending order.
pub(crate) fn two_keys() -> (World, [CredentialId; 2]) {
    let (world, holders) = World::generated_ed25519(World::founded());
    let mut ids = holders.map(|holder| holder.credential);
    ids.sort_unstable();
    (world, ids)
}

pub(crate) fn two_keys_at_started_nodes() -> (World, [CredentialId; 2]) {
    let (mut world, ids) = two_keys();
    (1..=5).for_each(|number| world.must_start(number));
    (world, ids)
}

/// Makes a genesis one of three nodes, of which two sign and none may lie.
pub(crate) fn two_of_three(body: &mut GenesisBody) {
    body.nodes.truncate(3);
    (body.threshold, body.liars) = (Threshold(2), 0);
}

/// A node's answer without an index of holders.
pub(crate) fn fact_of(world: &World, question: Question) -> Answer {
    answer_all(&world.store, &HolderIndex::default(), &[question]).unwrap().unwrap().remove(0)
}

pub(crate) fn first_start(store: u8, boot: u8) -> NodeStarted {
    NodeStarted {
        store: StoreId::new([store; 16]),
        incarnation: 1,
        boot: BootId::new([boot; 16]),
        audit_size: 1,
        raft_index: 1,
        earlier: Vec::new(),
        log_version: LOG_ENTRY_VERSION,
    }
}

pub(crate) fn closing(session: SessionId, key: &TestSigner) -> SessionClosing {
    SessionClosing { session, signature: key.sign(&closing_message(session)) }
}

pub(crate) fn card_closing(session: SessionId, card: &Card) -> CardClosing {
    CardClosing {
        session,
        card_certificate: card.der.clone(),
        card_signature: card.sign(&card_closing_message(session)),
    }
}

pub(crate) fn key_to_deal(enrolment: Enrolment, key: Sha256, made: KeyMaking) -> KeyToDeal {
    KeyToDeal { enrolment, key, bits: 2048, made, certificate: None, intermediates: Vec::new() }
}

pub(crate) fn rename(credential: CredentialId, latin: &str, number: &str) -> OrderCommand {
    OrderCommand::Rename { credential, subject: SubjectFields::new("JP", None, latin, number).unwrap() }
}

pub(crate) fn enrolment(number: u64, holder: &str) -> Enrolment {
    let subject = SubjectFields::new("JP", None, "Jiro Shika", format!("TRIAL-{number}")).unwrap();
    Enrolment { credential: CredentialId::new(bytes16(0x1000 + number)), holder: name(holder), subject }
}

pub(crate) fn install(credential: CredentialId, certificate: Blob) -> OrderCommand {
    OrderCommand::InstallCertificate { credential, certificate, intermediates: Vec::new() }
}

pub(crate) fn policy(edit: impl FnOnce(&mut Policy)) -> OrderCommand {
    let mut policy = Policy::default();
    edit(&mut policy);
    OrderCommand::UpdatePolicy { policy }
}

/// In this officer's name, whoever the key belongs to.
pub(crate) fn add_approval(order: &mut Order, officer: &str, key: &TestSigner) {
    let signature = key.sign(&order.body.message());
    order.approvals.push(Approval { officer: name(officer), signature });
}
