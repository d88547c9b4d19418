//! The records of one signature, from which tests build evidence as nodes would log it.

use warifu_core::audit::{MemoryTree, checkpoint_note, cosignature, inclusion_proof};
use warifu_document::{Embedding, canonical_digest, sample};
use warifu_prescription::{SignatureFields, render_with};
use warifu_protocol::canonical::sha256;
use warifu_protocol::{
    AuditEntry, AuditEvent, Blob, Command, CredentialId, DocumentKind, Epoch, LOG_ENTRY_VERSION, LogEntry, Login,
    NonceId, Order, OrderCommand, Request, SessionOpening, Sha256, SignedRequest, Statement, StoreId, SubjectFields,
};
use warifu_testkit::{
    Card, DESK, HOUR, NOW, TestSigner, World, identity, name, node, node_entry_of, session_key, signing_params,
};
use warifu_threshold::Suite;
use warifu_threshold::rsa::KeySize;

use super::super::file::FORMAT;
use super::super::{Evidence, LogExcerpt, ProvedEntry};

pub(super) const CREDENTIAL: CredentialId = CredentialId::new([0xcd; 16]);
pub(super) const CARD_SERIAL: u64 = 1001;
const OPENING_INDEX: u64 = 40;

pub(super) struct Story {
    pub(super) world: World,
    pub(super) card: Card,
    /// Stands in for the holder's split RSA key.
    pub(super) key: Card,
    pub(super) installation: Order,
    pub(super) terminal: Order,
    pub(super) binding: Order,
    pub(super) opening: SessionOpening,
    pub(super) crls: Vec<Vec<u8>>,
    pub(super) request: Request,
    pub(super) request_key: TestSigner,
}

impl Story {
    pub(super) fn new() -> Self {
        Self::of(World::founded())
    }

    pub(super) fn of(mut world: World) -> Self {
        let subject = SubjectFields::new("JP", None, "Hanako Iryo", "TRIAL-0001").unwrap();
        let profile = signing_params(&subject, "Medical Doctor", world.signing_ca.policy());
        let key = Card::rsa(&world.signing_ca, 2001, |params| {
            (params.distinguished_name, params.key_usages) = (profile.distinguished_name, profile.key_usages);
            params.custom_extensions = profile.custom_extensions;
        });
        let card = Card::p384(&world.card_ca, CARD_SERIAL, |_| {});
        let (certificate, terminal_key) = (key.der.clone(), TestSigner::ed25519(0xd1).public());
        let installation = world.order(OrderCommand::InstallCertificate {
            credential: CREDENTIAL,
            certificate,
            intermediates: vec![],
        });
        let terminal =
            world.order(OrderCommand::EnrolTerminal { terminal: DESK, facility: name("clinic-1"), key: terminal_key });
        let binding = world.order(card.binding(world.cluster(), CREDENTIAL, None));
        let statement = world.statement(CREDENTIAL);
        let request = Request {
            session: statement.session(),
            seq: 7,
            kind: DocumentKind::Prescription,
            document_id: "visit-1".parse().unwrap(),
            digest: canonical_digest(unsigned().as_bytes(), DocumentKind::Prescription).unwrap(),
            signing_time: NOW.plus(HOUR),
        };
        let (opening, crls) = (world.opening(statement, &card), vec![world.card_ca.crl(3, NOW, &[999])]);
        let request_key = session_key();
        Self { world, card, key, installation, terminal, binding, opening, crls, request, request_key }
    }

    /// Has the card, the terminal and the session key sign a changed statement.
    pub(super) fn restate(&mut self, edit: impl FnOnce(&mut Statement)) {
        let mut statement = self.opening.statement.clone();
        edit(&mut statement);
        self.request.session = statement.session();
        self.opening = self.world.opening(statement, &self.card);
    }

    /// Has the officers order that a site's lost store be replaced.
    pub(super) fn replacement(&mut self, site: u8) -> Order {
        let node = node_entry_of(node(site), 0x77);
        self.world.order(OrderCommand::ReplaceStore { node, store: StoreId::new([9; 16]) })
    }

    pub(super) fn document(&self) -> Vec<u8> {
        let rendered = self.rendered();
        let element = rendered.signature_element(self.key.sign(&rendered.signed_info).as_slice());
        Embedding::new(unsigned(), DocumentKind::Prescription).unwrap().signed(&element).into_bytes()
    }

    /// Returns evidence from the logs of nodes 1 and 3, of which the first has since lost its store.
    pub(super) fn evidence(&mut self) -> Evidence {
        let replacement = self.replacement(1);
        let order = |index, order: &Order| applied(index, Command::Order(order.clone()));
        let mut first = vec![order(10, &self.terminal), order(20, &self.installation), order(30, &self.binding)];
        first.push(applied(OPENING_INDEX, Command::SessionOpened(self.opening.clone())));
        first.extend([(AuditEvent::Login(self.login()), None), (self.share(), None)]);
        Evidence {
            origin: None,
            consents: Some(self.world.consent(replacement.clone(), &[2, 3, 4]).consents),
            format: FORMAT.to_owned(),
            cluster: self.world.cluster(),
            cluster_orders: vec![replacement],
            logs: vec![self.excerpt(1, first), self.excerpt(3, vec![(self.share(), None)])],
            crls: self.crls.iter().cloned().map(Blob).collect(),
        }
    }

    /// Logs events between others, and proves them under a checkpoint that node 2 cosigns.
    pub(super) fn excerpt(&self, number: u8, events: Vec<(AuditEvent, Option<Blob>)>) -> LogExcerpt {
        let (mut tree, mut entries) = (MemoryTree::default(), Vec::new());
        for (position, (event, record)) in (1..).step_by(2).zip(events) {
            let entry = AuditEntry::new(NOW, event).encode();
            tree.push(b"another entry");
            tree.push(&entry);
            entries.push(ProvedEntry { position, entry: Blob(entry), proof: Vec::new(), record });
        }
        let checkpoint = tree.checkpoint();
        for entry in &mut entries {
            entry.proof = inclusion_proof(checkpoint.size, entry.position, &tree).unwrap();
        }
        let note = checkpoint_note(&identity(self.world.cluster(), number), 0, &checkpoint);
        let line = cosignature(&identity(self.world.cluster(), 2), 0, &note, NOW);
        LogExcerpt { checkpoint: note + &line, entries }
    }

    pub(super) fn share(&self) -> AuditEvent {
        let signature = self.request_key.sign(&self.request.message());
        AuditEvent::DocumentShare {
            request: SignedRequest { request: self.request.clone(), signature },
            credential: CREDENTIAL,
            epoch: Epoch(1),
            certificate: self.key.hash(),
            rendered: Sha256::new(sha256(&self.rendered().signed_info)),
            nonce: NonceId::new([0; 16]),
            signers: [1, 3, 4].map(node).to_vec(),
            coordinator: name("coordinator-1"),
        }
    }

    pub(super) fn login(&self) -> Login {
        let Statement { credential, facility, terminal, .. } = self.opening.statement.clone();
        let crls = self.crls.iter().map(|der| Sha256::new(sha256(der))).collect();
        let (session, card) = (self.request.session, self.card.hash());
        Login { index: OPENING_INDEX, at: NOW, session, credential, facility, terminal, card, crls }
    }

    fn rendered(&self) -> warifu_prescription::RenderedSignature {
        let Request { kind, digest: document, signing_time, .. } = self.request;
        let (request, certificate) = (self.request.hash(), self.key.der.as_slice());
        let fields = SignatureFields { kind, request, document, signing_time, certificate };
        render_with(&fields, Suite::Rsa(KeySize::Rsa2048)).unwrap()
    }
}

pub(super) fn applied(index: u64, command: Command) -> (AuditEvent, Option<Blob>) {
    recorded(index, &LogEntry::for_log(NOW, command, LOG_ENTRY_VERSION))
}

pub(super) fn recorded(index: u64, entry: &LogEntry) -> (AuditEvent, Option<Blob>) {
    let kind = entry.command.kind().to_owned();
    let record = entry.encode().unwrap();
    (AuditEvent::EntryApplied { index, entry: Sha256::new(sha256(&record)), kind, refusal: None }, Some(Blob(record)))
}

fn unsigned() -> String {
    sample::prescription("rx-1")
}
