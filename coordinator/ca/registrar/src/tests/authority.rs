//! Certificates from a command and by hand.

use std::fs;
use std::os::unix::fs::MetadataExt as _;

use rcgen::{PublicKeyData as _, SigningKey as _};
use warifu_application::Dossier;
use warifu_client::clock::now;
use warifu_pki::{CertificateKey, TrustAnchor, assemble_csr, render_csr};
use warifu_trial::pki::{TrialHpki, signing_validity};

use super::fixture::{KEY, Office, pem_of};
use crate::authority::{Exchange, Wanted};
use crate::config::Config;

/// An application whose CSR is written.
struct Waiting {
    office: Office,
    config: Config,
    dossier: Dossier,
    exchange: Exchange,
    ca: TrialHpki,
    csr: Vec<u8>,
}

impl Waiting {
    async fn new() -> Self {
        let office = Office::new();
        let (config, dossier) = (office.config(str::to_owned).unwrap(), office.dossier(&office.application(100)).await);
        let key = CertificateKey::parse_spki(&KEY.subject_public_key_info()).unwrap();
        let info = render_csr(&dossier.application.subject().unwrap(), &key).info;
        let (csr, exchange) =
            (assemble_csr(&info, &KEY.sign(&info).unwrap()).unwrap(), Exchange::of(&config, &dossier));
        fs::create_dir_all(&config.ca.directory).unwrap();
        let (pem, der) = (pem_of("CERTIFICATE REQUEST", &csr), warifu_protocol::Blob(csr.clone()));
        exchange.write_csr(&warifu_api::CsrAnswer { credential: dossier.status.credential, pem, der }).unwrap();
        assert_eq!(fs::metadata(&exchange.csr).unwrap().mode() & 0o077, 0, "a CSR names its holder");
        Self { office, config, dossier, exchange, ca: TrialHpki::new(now()).unwrap(), csr }
    }

    fn issue(&self, role: &str) -> Vec<u8> {
        self.ca.issue_signing_certificate(&self.csr, &[role], signing_validity(now())).unwrap()
    }

    async fn certificate(&self) -> Result<Vec<u8>, String> {
        let anchors = [TrustAnchor::from_entry(&self.ca.anchor()).unwrap()];
        self.exchange
            .certificate(&self.config, &Wanted::by(&self.dossier), &anchors)
            .await
            .map(|issued| issued.certificate.0)
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn crash_does_not_repeat_certificate_request() {
    let mut waiting = Waiting::new().await;
    let (good, file) = (waiting.issue("Dentist"), waiting.exchange.certificate.clone());
    assert!(waiting.certificate().await.unwrap_err().starts_with("have the CA certify"));
    for (wrong, reason) in [(waiting.issue("Pharmacist"), "hcRole"), (waiting.office.signer.clone(), "anchor")] {
        fs::write(&file, wrong).unwrap();
        let error = waiting.certificate().await.unwrap_err();
        assert!(error.contains(reason), "{error}");
    }
    fs::write(&file, pem_of("CERTIFICATE", waiting.ca.certificate_der()) + &pem_of("CERTIFICATE", &good)).unwrap();
    assert_eq!(waiting.certificate().await.unwrap(), good);

    // The command works once. It finds half a file, as a killed one leaves it.
    fs::write(&file, &good[..100]).unwrap();
    waiting.office.write("Dentist.der", &good);
    waiting.config.ca.command = Some(["mv", "{role}.der", "{certificate}"].map(str::to_owned).into());
    assert_eq!(waiting.certificate().await.unwrap(), good);
    assert_eq!(waiting.certificate().await.unwrap(), good);
    fs::remove_file(&file).unwrap();
    assert!(waiting.certificate().await.unwrap_err().contains("`mv` failed"));
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs openssl"]
async fn documented_cmp_command_works_with_openssl_mock() {
    let mut waiting = Waiting::new().await;
    let good = waiting.issue("Dentist");
    waiting.office.write("issued.pem", pem_of("CERTIFICATE", &good));
    waiting.office.write("cmp.secret", "shared secret");
    let block = include_str!("../../README.md").split("```toml\n").find(|block| block.contains("\"cmp\"")).unwrap();
    let table: toml::Table = block.split("```").next().unwrap().parse().unwrap();
    let mut words: Vec<String> = table["ca"]["command"].clone().try_into().unwrap();
    // The mock server runs inside the client: on a port, it would listen on every interface.
    let mock = "-use_mock_srv -srv_ref ca -srv_secret file:cmp.secret -rsp_cert issued.pem";
    let server = words.iter().position(|word| word == "-server").unwrap();
    words.splice(server..server + 2, mock.split(' ').map(str::to_owned));
    waiting.config.ca.command = Some(words);
    assert_eq!(waiting.certificate().await.unwrap(), good);
}
