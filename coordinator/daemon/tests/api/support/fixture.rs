//! A cluster of sites, a coordinator, its clients, and a session at a clinic.

use std::collections::BTreeMap;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use ed25519_dalek::{Signer, SigningKey};
use tempfile::TempDir;
use warifu_api::{ApiClient, ApiClientConfig, ApiError, SessionOpened, SignDocument};
use warifu_coordinator::config::Config;
use warifu_coordinator::{Running, start};
use warifu_document::{canonical_digest, sample};
use warifu_protocol::health::KeyAlgorithm;
use warifu_protocol::transport::TlsIdentity;
use warifu_protocol::{
    AnchorKind, CredentialId, DocumentKind, Genesis, GenesisBody, KeyRules, PublicKey, Request, RosterChain,
    SessionClosing, SessionOpening, SignedRequest, SpkiHash, Statement, UnixMillis, closing_message,
};
use warifu_testkit::{Ca, HOUR, Officers, name, set_validity, statement, until};

use super::sites::{CARDS, DOCTORS, now};
use super::{Caller, Link, Sites};

pub const CREDENTIAL: CredentialId = CredentialId::new([0xcd; 16]);
/// Clients, roles and facilities of the configuration.
const CLIENTS: &[(&str, &str, &str)] = &[
    ("clinic", "platform", "\"clinic-1\", \"clinic-2\""),
    ("rival", "platform", "\"clinic-9\""),
    ("authority", "ca", ""),
    ("watch", "operations", ""),
    ("auditor", "auditor", ""),
];

pub struct Fixture {
    pub sites: Arc<Sites>,
    pub genesis: Genesis,
    pub running: Option<Running>,
    pub session_key: SigningKey,
    pub statement: Statement,
    /// Where the interface is.
    pub address: std::net::SocketAddr,
    metrics: std::net::SocketAddr,
    /// PEM of the server's certificate.
    pub server_pem: Vec<u8>,
    files: BTreeMap<String, (Vec<u8>, Vec<u8>)>,
    directory: TempDir,
}

/// A strict cluster of five sites, three of which sign with an RSA key, and one of which may lie.
pub async fn must_signing_fixture(extra: &str) -> Fixture {
    must_fixture_with_liars(1, extra).await
}

/// With the session of [`Fixture::statement`] open.
pub async fn must_fixture_with_session() -> Fixture {
    let fixture = must_signing_fixture("").await;
    fixture.must_open().await;
    fixture
}

/// Five sites, three of which sign, so many of which may lie.
pub async fn must_fixture_with_liars(liars: u8, extra: &str) -> Fixture {
    must_fixture_with(liars, extra, |_| {}).await
}

/// As [`must_fixture_with_liars`], with a change to the parsed configuration.
pub async fn must_fixture_with(liars: u8, extra: &str, change: fn(&mut Config)) -> Fixture {
    let found = |body: &mut GenesisBody| {
        body.liars = liars;
        body.make_strict(KeyRules::default());
    };
    must_start(KeyAlgorithm::Rsa, found, extra, change).await
}

/// As [`must_fixture_with_session`], with a key of this algorithm.
pub async fn must_fixture_of(algorithm: KeyAlgorithm) -> Fixture {
    let fixture = must_start(algorithm, |body| body.make_strict(KeyRules::ALLOW_ALL), "", |_| {}).await;
    fixture.must_open().await;
    fixture
}

async fn must_start(
    algorithm: KeyAlgorithm,
    found: impl FnOnce(&mut GenesisBody),
    extra: &str,
    change: fn(&mut Config),
) -> Fixture {
    let directory = tempfile::tempdir().expect("a directory");
    let path = directory.path();
    let anchors =
        [(AnchorKind::HpkiSigning, DOCTORS), (AnchorKind::JpkiUserAuthentication, CARDS)].map(|(kind, name)| {
            let valid = |params: &mut rcgen::CertificateParams| {
                params.distinguished_name.remove(rcgen::DnType::CountryName);
                set_validity(params, now().minus(HOUR), now().plus(10_000 * HOUR));
            };
            Ca::with(kind, name, valid).anchor()
        });
    let genesis = Officers::default().found(|body| {
        body.anchors = anchors.into();
        found(body);
    });
    let sites = Sites::new(genesis.cluster(), algorithm);

    let server = rcgen::generate_simple_self_signed(vec!["localhost".to_owned()]).expect("a certificate");
    let server_pem = server.cert.pem().into_bytes();
    std::fs::write(path.join("server.pem"), &server_pem).expect("written");
    std::fs::write(path.join("server.key"), server.signing_key.serialize_pem()).expect("written");
    std::fs::set_permissions(path.join("server.key"), PermissionsExt::from_mode(0o600)).expect("made private");

    let mut files = BTreeMap::new();
    let mut clients = String::new();
    for (name, role, facilities) in CLIENTS {
        let (spki, pems) = must_client(path, name);
        clients += &format!(
            "[[clients]]\nname = \"{name}\"\nrole = \"{role}\"\nspki = \"{spki}\"\nfacilities = [{facilities}]\n"
        );
        files.insert((*name).to_owned(), pems);
    }
    files.insert("stranger".to_owned(), must_client(path, "stranger").1);
    let text = format!(
        "name = \"coordinator-1\"\ngenesis = \"unused.toml\"\nmetrics = \"127.0.0.1:0\"\nshutdown_deadline = \"5s\"\n\
         identity = {{ certificate = \"unused\", key = \"unused\" }}\n\
         https = {{ listen = \"127.0.0.1:0\", certificate = {certificate:?}, key = {key:?} }}\n{extra}\n{clients}",
        certificate = path.join("server.pem"),
        key = path.join("server.key"),
    );
    let mut config = Config::from_toml(&text).expect("a valid configuration");
    change(&mut config);
    let running = start(config, genesis.clone(), RosterChain::founded(&genesis), Arc::new(Link(Arc::clone(&sites))))
        .await
        .expect("starts");
    let session_key = SigningKey::from_bytes(&[5; 32]);
    let key = PublicKey::Ed25519(session_key.verifying_key().to_bytes());
    let usual = statement(genesis.cluster(), CREDENTIAL, key, UnixMillis(1_800_000_000_000));
    let statement = Statement { facility: name("clinic-1"), max_signatures: 1_000, ..usual };
    let (address, metrics) = (running.https, running.metrics);
    let fixture = Fixture {
        sites,
        genesis,
        running: Some(running),
        session_key,
        statement,
        address,
        metrics,
        server_pem,
        files,
        directory,
    };
    fixture.must_become_ready().await;
    fixture
}

impl Fixture {
    pub fn client(&self, name: &str) -> ApiClient {
        let (certificate_pem, key_pem) = self.files[name].clone();
        let config = ApiClientConfig {
            base: format!("https://localhost:{}", self.address.port()),
            ca_pem: self.server_pem.clone(),
            certificate_pem,
            key_pem,
            deadline: Duration::from_secs(20),
        };
        ApiClient::new(&config).expect("a client")
    }

    pub fn caller(&self, name: &str) -> Caller {
        let (certificate, key) = &self.files[name];
        Caller::new(self.address, &self.server_pem, Some((certificate, key)))
    }

    /// Puts these into the files of the server's certificate and key, and has them read again.
    pub fn renew(&mut self, certificate: &str, key: &str) -> bool {
        let directory = self.directory.path();
        std::fs::write(directory.join("server.pem"), certificate).expect("written");
        std::fs::write(directory.join("server.key"), key).expect("written");
        let is_taken = self.running.as_ref().expect("it runs").renew_certificate().is_ok();
        if is_taken {
            self.server_pem = certificate.as_bytes().to_vec();
        }
        is_taken
    }

    /// PEM of a client's certificate and of its key.
    pub fn identity(&self, name: &str) -> (&[u8], &[u8]) {
        let (certificate, key) = &self.files[name];
        (certificate, key)
    }

    pub fn nobody(&self) -> Caller {
        Caller::new(self.address, &self.server_pem, None)
    }

    pub fn opening(&self, statement: &Statement) -> SessionOpening {
        SessionOpening {
            statement: statement.clone(),
            card_certificate: vec![1].into(),
            intermediates: Vec::new(),
            card_signature: vec![2].into(),
            terminal_signature: vec![3].into(),
            possession: vec![4].into(),
            ocsp: None,
        }
    }

    pub fn closing(&self) -> SessionClosing {
        let session = self.statement.session();
        let signature = self.session_key.sign(&closing_message(session)).to_bytes();
        SessionClosing { session, signature: signature.as_slice().into() }
    }

    pub async fn open(&self) -> Result<SessionOpened, ApiError> {
        self.client("clinic").open_session(&self.opening(&self.statement)).await
    }

    pub async fn must_open(&self) {
        self.open().await.expect("opens");
    }

    /// A prescription with the request for it.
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
            signing_time: UnixMillis(1_800_000_000_000),
        };
        SignDocument::new(xml, self.sign(request))
    }

    pub fn sign(&self, request: Request) -> SignedRequest {
        let signature = self.session_key.sign(&request.message()).to_bytes();
        SignedRequest { request, signature: signature.as_slice().into() }
    }

    /// A page of the operator: status and text.
    pub async fn page(&self, path: &str) -> (u16, String) {
        let page = warifu_testkit::http::get(self.metrics, path).await.expect("a response");
        (page.status, page.text())
    }

    pub async fn must_become_ready(&self) {
        until("ready", async || Ok(self.page("/readyz").await.0 == 200)).await.unwrap();
    }
}

/// A fresh key: its hash, and PEM of its certificate and of itself.
pub fn must_client(directory: &Path, name: &str) -> (SpkiHash, (Vec<u8>, Vec<u8>)) {
    let identity = TlsIdentity::generate().expect("generated");
    let (certificate, key) = (directory.join(format!("{name}.pem")), directory.join(format!("{name}.key")));
    identity.save(&certificate, &key).expect("saved");
    (identity.spki_hash(), (std::fs::read(certificate).expect("read"), std::fs::read(key).expect("read")))
}
