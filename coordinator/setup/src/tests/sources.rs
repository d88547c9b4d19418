//! The sources of status that a set-up file names for its CAs.

use warifu_protocol::card_status::{Source, StatusSource};

use super::*;

const CARDS: &str = "#ocsp = \"https://ocsp.example/authentication\"";
const OLD_GENERATION: &str =
    "[cas.old]\nkind = 'jpki-user-authentication'\ncertificate = 'old.pem'\npolicies = ['1.2.3']";

impl Organiser {
    fn sources(&self) -> Vec<StatusSource> {
        GenesisDocument::from_toml(&self.read("out/genesis.toml")).expect("a genesis").genesis.status_sources
    }

    fn key_in(&self, file: &str) -> warifu_protocol::SpkiHash {
        warifu_client::files::read_authority(&self.path(file)).expect("a CA").spki_hash()
    }

    /// Writes the certificate of a responder that no CA has certified, and returns it.
    fn write_responder(&self) -> Blob {
        let mut params = rcgen::CertificateParams::default();
        params.key_usages = vec![rcgen::KeyUsagePurpose::DigitalSignature];
        params.extended_key_usages = vec![rcgen::ExtendedKeyUsagePurpose::OcspSigning];
        let certificate = params.self_signed(&warifu_testkit::trial_key_pair(0)).expect("a certificate");
        self.write("responder.pem", certificate.pem());
        Blob::from(certificate.der().as_ref())
    }
}

#[test]
fn a_file_without_sources_mentions_none() {
    let organiser = Organiser::signed(EXAMPLE);
    for (path, content) in snapshot(&organiser.path("out")) {
        let text = String::from_utf8(content.unwrap_or_default()).expect("text");
        assert!(["[[ocsp]]", " OCSP ", "status_sources"].iter().all(|word| !text.contains(word)), "{path:?}");
    }
}

#[test]
fn a_responder_reaches_the_genesis_and_the_daemon_that_asks_it() {
    let organiser = Organiser::with_entries(EXAMPLE);
    let pinned = organiser.write_responder();
    organiser.write("setup.toml", EXAMPLE.replace("#ocsp", "ocsp").replace("= []", "= ['responder.pem']"));
    organiser.run().expect("the second run");
    let (cards, applicants) = (organiser.key_in("jpki-auth-ca.pem"), organiser.key_in("jpki-sign-ca.pem"));
    let mut expected = [(cards, vec![pinned]), (applicants, Vec::new())]
        .map(|(ca, responders)| StatusSource { ca, source: Source::Ocsp { responders } });
    expected.sort_by_key(|source| source.ca);
    assert_eq!(organiser.sources(), expected);

    let asked = || {
        let config = Config::from_toml(&organiser.read("out/coordinator-2/coordinator.toml")).expect("a configuration");
        Vec::from_iter(config.ocsp.into_iter().map(|table| (table.ca, table.url)))
    };
    assert_eq!(asked(), [(Some(cards), "https://ocsp.example/authentication".to_owned())]);
    for (ca, path) in [(cards, "authentication"), (applicants, "signature")] {
        let table = format!("[[ocsp]]\nca = \"{ca}\"\nurl = \"https://ocsp.example/{path}\"\n");
        assert!(organiser.read("out/registrar-ocsp.toml").contains(&table), "{table}");
    }
    assert!(organiser.read("out/coordinator-1/checklist.md").contains("outgoing TCP to each OCSP responder"));

    // The address is not part of the genesis, and the pinned responders are.
    organiser.edit("setup.toml", "\"https://ocsp.example/authentication\"", r#"'http://other.example/a"b'"#);
    organiser.run().expect("a new address");
    assert_eq!(asked(), [(Some(cards), r#"http://other.example/a"b"#.to_owned())]);
    organiser.edit("setup.toml", "['responder.pem']", "[]");
    assert!(organiser.refusal().contains("entries in `cas`"));
}

#[test]
fn a_generation_names_another_as_the_signer_of_its_crls() {
    let organiser = Organiser::with_entries(EXAMPLE);
    organiser.write("old.pem", Ca::at(AnchorKind::JpkiUserAuthentication, "jpki-auth-ca.pem", now()).der.as_slice());
    organiser.write("setup.toml", format!("{EXAMPLE}\n{OLD_GENERATION}\ncrl_signer = 'jpki'"));
    organiser.run().expect("the second run");
    let source = Source::Crls { signer: organiser.key_in("jpki-auth-ca.pem") };
    assert_eq!(organiser.sources(), [StatusSource { ca: organiser.key_in("old.pem"), source }]);
}

#[test]
fn a_wrong_source_is_refused_with_its_field() {
    let twice = format!(
        "ocsp = 'http://a.example'\n{}\nocsp = 'http://b.example'",
        OLD_GENERATION.replace("old.pem", "jpki-auth-ca.pem")
    );
    let rows = [
        ("ocsp = 'ocsp.example'", "jpki.ocsp", "not a web address"),
        ("ocsp = 'http://a.example'\ncrl_signer = 'hpki'", "jpki.crl_signer", "remove one of the two"),
        ("ocsp_responders = ['responder.pem']", "jpki.ocsp_responders", "has no `ocsp`"),
        ("ocsp = 'http://a.example'\nocsp_responders = ['absent.pem']", "jpki.ocsp_responders", "absent.pem"),
        ("ocsp = 'http://a.example'\nocsp_responders = ['chain.pem']", "jpki.ocsp_responders", "has 2 certificates"),
        ("crl_signer = 'absent'", "jpki.crl_signer", "the file has no `cas.absent`"),
        ("crl_signer = 'hpki'", "jpki.crl_signer", "use the CA's own CRLs"),
        (&twice, "old.ocsp", "give both the same settings"),
    ];
    let organiser = Organiser::new();
    organiser.write_responder();
    let first = organiser.read("responder.pem");
    organiser.write_responder();
    organiser.write("chain.pem", first + &organiser.read("responder.pem"));
    for (lines, field, words) in rows {
        organiser.write("setup.toml", EXAMPLE);
        organiser.edit("setup.toml", CARDS, lines);
        let error = organiser.refusal();
        assert!(error.contains(&format!("field `cas.{field}`: ")) && error.contains(words), "{lines}: {error}");
    }
}
