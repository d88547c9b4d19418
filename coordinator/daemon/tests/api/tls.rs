//! TLS versions, suites and kinds of client keys, told by independent clients.

use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::Arc;

use rcgen::{CertificateParams, KeyPair, PKCS_ECDSA_P256_SHA256, PKCS_ECDSA_P384_SHA384};
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::sign::{CertifiedKey, SingleCertAndKey};
use rustls::{ClientConfig, RootCertStore};
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;
use warifu_api::paths;
use warifu_protocol::transport::spki_hash;
use warifu_testkit::trial_key_pair;

use super::support::{Fixture, must_signing_fixture};

/// A platform's certificate and key, as PEM files.
struct Platform {
    name: &'static str,
    certificate: PathBuf,
    key: PathBuf,
}

impl Platform {
    fn new(directory: &Path, name: &'static str, key: &KeyPair) -> Self {
        let certificate =
            CertificateParams::new(vec![format!("{name}.invalid")]).and_then(|params| params.self_signed(key)).unwrap();
        let paths = [directory.join(format!("{name}.pem")), directory.join(format!("{name}.key"))];
        std::fs::write(&paths[0], certificate.pem()).unwrap();
        std::fs::write(&paths[1], key.serialize_pem()).unwrap();
        let [certificate, key] = paths;
        Self { name, certificate, key }
    }

    /// A certificate of version 1, as short commands of OpenSSL make them.
    fn of_version_1(directory: &Path, like: &Self) -> Self {
        let certificate = directory.join("version-1.pem");
        let request = Command::new("openssl")
            .args(["req", "-new", "-subj", "/CN=version-1", "-key"])
            .arg(&like.key)
            .output()
            .unwrap();
        let made = directory.join("version-1.csr");
        std::fs::write(&made, request.stdout).unwrap();
        let mut command = Command::new("openssl");
        command.args(["x509", "-req", "-in"]).arg(&made).arg("-signkey").arg(&like.key).arg("-out").arg(&certificate);
        assert!(command.stderr(Stdio::null()).status().unwrap().success());
        Self { name: "version-1", certificate, key: like.key.clone() }
    }

    fn entry(&self) -> String {
        let der = pem::parse(std::fs::read(&self.certificate).unwrap()).unwrap().into_contents();
        let spki = spki_hash(&der.as_slice().into()).unwrap();
        format!("[[clients]]\nname = \"{}\"\nrole = \"operations\"\nspki = \"{spki}\"\n", self.name)
    }
}

/// What curl says of the call: the TLS version by its option, the HTTP status.
fn curl(fixture: &Fixture, ca: &Path, platform: &Platform, options: &[&str]) -> (bool, String) {
    let url = format!("https://localhost:{}{}", fixture.address.port(), paths::STATUS);
    let mut command = Command::new("curl");
    command.args(["--silent", "--show-error", "--output", "/dev/null", "--write-out", "%{http_code}"]).args(options);
    command.arg("--cacert").arg(ca).arg("--cert").arg(&platform.certificate).arg("--key").arg(&platform.key).arg(url);
    let output = command.output().unwrap();
    (output.status.success(), String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned())
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs curl and openssl"]
async fn platform_keys_work_over_tls_1_2_or_1_3() {
    let directory = tempfile::tempdir().unwrap();
    let rsa = trial_key_pair(0);
    let mut platforms = vec![Platform::new(directory.path(), "rsa", &rsa)];
    for (name, algorithm) in [("p256", &PKCS_ECDSA_P256_SHA256), ("p384", &PKCS_ECDSA_P384_SHA384)] {
        platforms.push(Platform::new(directory.path(), name, &KeyPair::generate_for(algorithm).unwrap()));
    }
    let bare = Platform::new(directory.path(), "bare", &KeyPair::generate_for(&PKCS_ECDSA_P256_SHA256).unwrap());
    platforms.push(Platform::of_version_1(directory.path(), &bare));
    let entries: String = platforms.iter().map(Platform::entry).collect();
    let fixture = must_signing_fixture(&entries).await;
    let ca = directory.path().join("ca.pem");
    std::fs::write(&ca, &fixture.server_pem).unwrap();
    for platform in &platforms {
        for version in [["--tlsv1.2", "--tls-max", "1.2"], ["--tlsv1.3", "--tls-max", "1.3"]] {
            let (is_done, said) = curl(&fixture, &ca, platform, &version);
            assert!(is_done && said == "200", "{} {version:?}: {said}", platform.name);
        }
    }
    let stranger =
        Platform::new(directory.path(), "stranger", &KeyPair::generate_for(&PKCS_ECDSA_P256_SHA256).unwrap());
    let (is_done, said) = curl(&fixture, &ca, &stranger, &["--tls-max", "1.2"]);
    assert!(!is_done && said.contains("alert"), "it is told by an alert and no reset: {said}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_client_that_shows_anothers_certificate_is_refused_over_tls_1_2() {
    let fixture = must_signing_fixture("").await;
    let (certificate, own_key) = fixture.identity("watch");
    let (_, other_key) = fixture.identity("stranger");
    let provider = Arc::new(rustls::crypto::aws_lc_rs::default_provider());
    let mut roots = RootCertStore::empty();
    roots.add(CertificateDer::from_pem_slice(&fixture.server_pem).unwrap()).unwrap();
    for (key, is_taken) in [(own_key, true), (other_key, false)] {
        let signer = provider.key_provider.load_private_key(PrivateKeyDer::from_pem_slice(key).unwrap()).unwrap();
        let shown = CertifiedKey::new(vec![CertificateDer::from_pem_slice(certificate).unwrap()], signer);
        let config = ClientConfig::builder_with_provider(Arc::clone(&provider))
            .with_protocol_versions(&[&rustls::version::TLS12])
            .unwrap()
            .with_root_certificates(roots.clone())
            .with_client_cert_resolver(Arc::new(SingleCertAndKey::from(shown)));
        let stream = TcpStream::connect(fixture.address).await.unwrap();
        let outcome = TlsConnector::from(Arc::new(config)).connect("localhost".try_into().unwrap(), stream).await;
        assert_eq!(outcome.is_ok(), is_taken, "{:?}", outcome.err());
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn certificate_reloads_without_restart_unless_broken() {
    let mut fixture = must_signing_fixture("").await;
    let before = fixture.caller("watch");
    assert!(!fixture.renew("no certificate", "no key"));
    assert_eq!(before.get(paths::STATUS).await.status, 200);
    let renewed = rcgen::generate_simple_self_signed(vec!["localhost".to_owned()]).unwrap();
    assert!(fixture.renew(&renewed.cert.pem(), &renewed.signing_key.serialize_pem()));
    assert_eq!(fixture.caller("watch").get(paths::STATUS).await.status, 200);
    assert!(before.connect().await.is_err(), "the old certificate is not shown any more");

    let mut params = CertificateParams::new(vec!["localhost".to_owned()]).unwrap();
    params.is_ca = rcgen::IsCa::Ca(rcgen::BasicConstraints::Unconstrained);
    let ca = params.self_signed(&renewed.signing_key).unwrap();
    assert!(fixture.renew(&ca.pem(), &renewed.signing_key.serialize_pem()), "not every client minds");
    let said = fixture.client("watch").status().await.unwrap_err().to_string();
    assert!(said.contains("it is a CA certificate"), "{said}");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs openssl"]
async fn old_versions_or_weak_suites_are_refused() {
    let fixture = must_signing_fixture("").await;
    let address = format!("localhost:{}", fixture.address.port());
    let handshake = |options: &[&str]| {
        let mut command = Command::new("openssl");
        command.args(["s_client", "-connect", &address]).args(options).stdin(Stdio::null());
        let output = command.output().unwrap();
        [output.stdout, output.stderr].map(|bytes| String::from_utf8_lossy(&bytes).into_owned()).concat()
    };
    for suite in ["ECDHE-ECDSA-AES128-GCM-SHA256", "ECDHE-ECDSA-AES256-GCM-SHA384", "ECDHE-ECDSA-CHACHA20-POLY1305"] {
        let said = handshake(&["-tls1_2", "-cipher", suite]);
        assert!(said.contains(&format!("Cipher is {suite}")), "{suite}: {said}");
    }
    let refused: [&[&str]; 5] = [
        &["-tls1_1", "-cipher", "ALL:@SECLEVEL=0"],
        &["-tls1", "-cipher", "ALL:@SECLEVEL=0"],
        &["-tls1_2", "-cipher", "ECDHE-ECDSA-AES128-SHA256:ECDHE-ECDSA-AES256-SHA384:ECDHE-ECDSA-AES128-SHA"],
        &["-tls1_2", "-cipher", "ECDHE-RSA-AES128-SHA256:ECDHE-RSA-AES128-SHA"],
        &["-tls1_2", "-cipher", "AES128-GCM-SHA256:AES256-SHA"],
    ];
    for options in refused {
        let said = handshake(options);
        assert!(said.contains("Cipher is (NONE)") && said.contains("alert"), "{options:?}: {said}");
    }
}
