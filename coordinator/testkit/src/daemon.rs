//! The coordinator as its program starts it, over real TLS and with a client of each role.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::{ClientConfig, RootCertStore};
use tempfile::TempDir;
use warifu_api::{ApiClient, ApiClientConfig};
use warifu_coordinator::config::Config;
use warifu_coordinator::{Running, start};
use warifu_protocol::transport::TlsIdentity;
use warifu_protocol::{RosterChain, SpkiHash};
use warifu_testkit::until;

use crate::cluster::{Cluster, Link};

/// Clients, roles and facilities of the configuration. One more, `stranger`, is not listed.
const CLIENTS: &[(&str, &str, &str)] = &[
    ("clinic", "platform", "\"clinic-1\", \"clinic-2\""),
    ("rival", "platform", "\"clinic-9\""),
    ("authority", "ca", ""),
    ("watch", "operations", ""),
    ("auditor", "auditor", ""),
];

pub struct Daemon {
    pub running: Option<Running>,
    /// Where the interface is.
    pub address: SocketAddr,
    metrics: SocketAddr,
    /// PEM of the server's certificate.
    pub server_pem: Vec<u8>,
    files: BTreeMap<&'static str, (Vec<u8>, Vec<u8>)>,
    directory: TempDir,
}

impl Daemon {
    /// Starts it on the sites' roster, or on the genesis if that does not verify. `extra` is further TOML for its
    /// configuration, and `change` sets what TOML cannot.
    pub async fn start(cluster: &Arc<Cluster>, extra: &str, change: fn(&mut Config)) -> Self {
        let directory = tempfile::tempdir().unwrap();
        let (certificate, key) = (directory.path().join("server.pem"), directory.path().join("server.key"));
        let server = rcgen::generate_simple_self_signed(["localhost".to_owned()]).unwrap();
        let server_pem = server.cert.pem().into_bytes();
        std::fs::write(&certificate, &server_pem).unwrap();
        std::fs::write(&key, server.signing_key.serialize_pem()).unwrap();
        std::fs::set_permissions(&key, PermissionsExt::from_mode(0o600)).unwrap();

        let mut files = BTreeMap::from([("stranger", must_client(directory.path(), "stranger").1)]);
        let mut text = format!(
            "name = \"coordinator-1\"\ngenesis = \"unused.toml\"\nmetrics = \"127.0.0.1:0\"\nshutdown_deadline = \"5s\"\n\
             identity = {{ certificate = \"unused\", key = \"unused\" }}\n\
             https = {{ listen = \"127.0.0.1:0\", certificate = {certificate:?}, key = {key:?} }}\n{extra}\n"
        );
        for (name, role, facilities) in CLIENTS {
            let (spki, pems) = must_client(directory.path(), name);
            text += &format!(
                "[[clients]]\nname = \"{name}\"\nrole = \"{role}\"\nspki = \"{spki}\"\nfacilities = [{facilities}]\n"
            );
            files.insert(name, pems);
        }
        let mut config = Config::from_toml(&text).unwrap();
        change(&mut config);
        let (genesis, roster) = (cluster.world().genesis.clone(), cluster.world().verified_chain());
        let roster = roster.unwrap_or_else(|| RosterChain::founded(&genesis));
        let running = start(config, genesis, roster, Arc::new(Link(Arc::clone(cluster)))).await.unwrap();
        let (address, metrics) = (running.https, running.metrics);
        Self { running: Some(running), address, metrics, server_pem, files, directory }
    }

    pub fn url(&self) -> String {
        format!("https://localhost:{}", self.address.port())
    }

    /// PEM of a client's certificate and of its key.
    pub fn identity(&self, name: &str) -> (&[u8], &[u8]) {
        let (certificate, key) = &self.files[name];
        (certificate, key)
    }

    pub fn client(&self, name: &str) -> ApiClient {
        let ((certificate_pem, key_pem), ca_pem) = (self.files[name].clone(), self.server_pem.clone());
        let deadline = Duration::from_secs(20);
        ApiClient::new(&ApiClientConfig { base: self.url(), ca_pem, certificate_pem, key_pem, deadline }).unwrap()
    }

    /// The TLS settings of a client, or of somebody without a certificate.
    pub fn tls(&self, name: Option<&str>) -> ClientConfig {
        let mut roots = RootCertStore::empty();
        roots.add(CertificateDer::from_pem_slice(&self.server_pem).unwrap()).unwrap();
        let builder = ClientConfig::builder_with_provider(Arc::new(rustls::crypto::aws_lc_rs::default_provider()));
        let builder = builder.with_protocol_versions(&[&rustls::version::TLS13]).unwrap().with_root_certificates(roots);
        let Some((certificate, key)) = name.map(|name| self.identity(name)) else {
            return builder.with_no_client_auth();
        };
        let chain = vec![CertificateDer::from_pem_slice(certificate).unwrap()];
        builder.with_client_auth_cert(chain, PrivateKeyDer::from_pem_slice(key).unwrap()).unwrap()
    }

    /// Puts these into the files of the server's certificate and key, and has them read again.
    pub fn renew(&mut self, certificate: &str, key: &str) -> bool {
        std::fs::write(self.directory.path().join("server.pem"), certificate).unwrap();
        std::fs::write(self.directory.path().join("server.key"), key).unwrap();
        let is_taken = self.running.as_ref().unwrap().renew_certificate().is_ok();
        if is_taken {
            self.server_pem = certificate.as_bytes().to_vec();
        }
        is_taken
    }

    /// A page of the operator: status and text.
    pub async fn page(&self, path: &str) -> (u16, String) {
        let page = warifu_testkit::http::get(self.metrics, path).await.unwrap();
        (page.status, page.text())
    }

    pub async fn must_become_ready(&self) {
        until("ready", async || Ok(self.page("/readyz").await.0 == 200)).await.unwrap();
    }
}

/// A fresh key: its hash, and PEM of its certificate and of itself.
fn must_client(directory: &Path, name: &str) -> (SpkiHash, (Vec<u8>, Vec<u8>)) {
    let identity = TlsIdentity::generate().unwrap();
    let (certificate, key) = (directory.join(format!("{name}.pem")), directory.join(format!("{name}.key")));
    identity.save(&certificate, &key).unwrap();
    (identity.spki_hash(), (std::fs::read(certificate).unwrap(), std::fs::read(key).unwrap()))
}
