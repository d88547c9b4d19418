//! A cluster with one physician, its coordinator, and her session at a clinic.

use std::ops::{Deref, DerefMut};
use std::sync::Arc;
use std::time::Duration;

use warifu_api::{ApiError, SessionOpened, SignDocument};
use warifu_coordinator::config::Config;
use warifu_coordinator_testkit::{Cluster, Daemon};
use warifu_core::registry::CredentialRecord;
use warifu_document::{canonical_digest, sample};
use warifu_protocol::health::KeyAlgorithm;
use warifu_protocol::wire::{OrderCall, Read};
use warifu_protocol::{
    CredentialId, DocumentKind, GenesisBody, KeyRules, OrderCommand, Request, SessionClosing, SessionOpening,
    SignedRequest, Statement, SubjectFields, UnixMillis, closing_message,
};
use warifu_testkit::{Card, HOUR, Holder, World, node, now, session_key};

use super::{Caller, Responder};

pub const CREDENTIAL: CredentialId = CredentialId::new([0xcd; 16]);

/// It has the methods of its [`Daemon`] too.
pub struct Fixture {
    pub sites: Arc<Cluster>,
    pub holder: Holder,
    pub statement: Statement,
    daemon: Daemon,
}

/// A strict cluster of five sites, three of which sign with an RSA key, and one of which may lie.
pub async fn must_signing_fixture(extra: &str) -> Fixture {
    must_fixture_with(1, extra, |_| {}).await
}

/// With the session of [`Fixture::statement`] open.
pub async fn must_fixture_with_session() -> Fixture {
    let fixture = must_signing_fixture("").await;
    fixture.must_open().await;
    fixture
}

/// Five sites, three of which sign, so many of which may lie, and with a change to the parsed configuration.
pub async fn must_fixture_with(liars: u8, extra: &str, change: fn(&mut Config)) -> Fixture {
    let found = |body: &mut GenesisBody| {
        body.liars = liars;
        body.make_strict(KeyRules::default());
    };
    must_start(World::present_with(found), KeyAlgorithm::Rsa, extra, change).await
}

/// As [`must_fixture_with_session`], with a key of this algorithm.
pub async fn must_fixture_of(algorithm: KeyAlgorithm) -> Fixture {
    let fixture = must_start(World::present(), algorithm, "", |_| {}).await;
    fixture.must_open().await;
    fixture
}

/// The cards' CA goes by OCSP, and no answer is stored yet. The coordinator knows the responder's address if `has_address`.
pub async fn must_fixture_by_ocsp(has_address: bool) -> (Fixture, Responder) {
    let (sites, holder) = found(World::present(), KeyAlgorithm::Ed25519);
    sites.change(|world| {
        world.must_order(OrderCommand::SetStatusSources { sources: vec![world.card_ca.ocsp_source()] })
    });
    let responder = Responder::start(sites.world().card_ca.clone()).await;
    let extra = if has_address { format!("[[ocsp]]\nurl = '{}'", responder.url) } else { String::new() };
    let hurry = |config: &mut Config| config.limits.ocsp_pause = Duration::from_millis(50);
    (must_serve(sites, holder, &extra, hurry).await, responder)
}

async fn must_start(world: World, algorithm: KeyAlgorithm, extra: &str, change: fn(&mut Config)) -> Fixture {
    let (sites, holder) = found(world, algorithm);
    must_serve(sites, holder, extra, change).await
}

fn found(world: World, algorithm: KeyAlgorithm) -> (Arc<Cluster>, Holder) {
    let subject = SubjectFields::new("JP", None, "Hanako Ishi", "HOLDER-1").unwrap();
    let card = Card::rsa(&world.card_ca, 1001, |_| {});
    let holder = Holder { credential: CREDENTIAL, subject, role: "Medical Doctor", card, serial: 2001 };
    let sites = Cluster::of(world);
    sites.change_sites(|sites| {
        // The log's time never goes back, and tests log what happened an hour ago.
        sites.world.now = now().minus(2 * HOUR);
        sites.world = sites.world.clone().equip();
        match algorithm {
            KeyAlgorithm::Rsa => drop(sites.world.generate_as_if(holder.enrolment(), 0)),
            KeyAlgorithm::Ed25519 => sites.generate_ed25519_as_if(holder.enrolment()),
        }
        sites.hand_out_generated();
        sites.world.must_order(sites.world.installation(&holder, |_| {}));
        sites.world.must_order(holder.card.binding(sites.world.cluster(), CREDENTIAL, None));
    });
    (sites, holder)
}

async fn must_serve(sites: Arc<Cluster>, holder: Holder, extra: &str, change: fn(&mut Config)) -> Fixture {
    let statement = Statement { max_signatures: 2_000, ..sites.change(|world| world.statement(CREDENTIAL)) };
    let daemon = Daemon::start(&sites, extra, change).await;
    daemon.must_become_ready().await;
    Fixture { sites, holder, statement, daemon }
}

impl Deref for Fixture {
    type Target = Daemon;

    fn deref(&self) -> &Daemon {
        &self.daemon
    }
}

impl DerefMut for Fixture {
    fn deref_mut(&mut self) -> &mut Daemon {
        &mut self.daemon
    }
}

impl Fixture {
    pub fn caller(&self, name: &str) -> Caller {
        Caller::new(self.address, self.tls(Some(name)))
    }

    pub fn nobody(&self) -> Caller {
        Caller::new(self.address, self.tls(None))
    }

    pub fn record(&self) -> CredentialRecord {
        self.sites.world().credential(CREDENTIAL)
    }

    pub fn certificate(&self) -> Vec<u8> {
        self.record().certificate.unwrap().der.0
    }

    /// Installs another certificate for her key.
    pub fn install(&self, role: &str) {
        self.sites.change(|world| {
            let (serial, key) = (3_000 + world.fresh(), world.public_key(CREDENTIAL));
            let certificate = world.signing_ca.certify(serial, &key, &self.holder.subject, role, |_| {});
            let intermediates = Vec::new();
            world.must_order(OrderCommand::InstallCertificate { credential: CREDENTIAL, certificate, intermediates });
        });
    }

    /// Only these nodes have their shares.
    pub fn set_holders(&self, numbers: &[u8]) {
        let holding = |number: &u8| warifu_core::registry::Holding { node: node(*number), store_number: 0 };
        let holders = numbers.iter().map(holding).collect();
        self.sites.change(|world| world.edit_credential(CREDENTIAL, |record| record.share_nodes = holders));
    }

    /// How often a node was asked for a credential.
    pub fn credential_reads(&self, number: u8) -> u64 {
        let is_read =
            |call: &OrderCall| matches!(call, OrderCall::Read(Read::Credential(_) | Read::SessionWithCredential(_)));
        self.sites.calls(|site, call| site == number && is_read(call)) as u64
    }

    pub fn opening(&self, statement: &Statement) -> SessionOpening {
        self.sites.world().opening(statement.clone(), &self.holder.card)
    }

    pub fn closing(&self) -> SessionClosing {
        let session = self.statement.session();
        SessionClosing { session, signature: session_key().sign(&closing_message(session)) }
    }

    pub async fn open(&self) -> Result<SessionOpened, ApiError> {
        self.client("clinic").open_session(&self.opening(&self.statement)).await
    }

    pub async fn must_open(&self) {
        self.open().await.expect("opens");
    }

    /// A prescription with the request for it. The sites take that for some seconds.
    pub fn document(&self, seq: u32) -> SignDocument {
        let id = format!("prescription-{seq}");
        let xml = sample::prescription(&id);
        let digest = canonical_digest(xml.as_bytes(), DocumentKind::Prescription).expect("canonicalizes");
        let request = Request {
            session: self.statement.session(),
            seq,
            kind: DocumentKind::Prescription,
            document_id: id.parse().expect("an id"),
            digest,
            signing_time: UnixMillis(now().as_secs() * 1_000),
        };
        SignDocument::new(xml, self.sign(request))
    }

    pub fn sign(&self, request: Request) -> SignedRequest {
        SignedRequest { signature: session_key().sign(&request.message()), request }
    }
}
