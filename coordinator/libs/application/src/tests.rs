//! The CMS reader and the application file under arbitrary input. `cargo bolero test -p warifu-application
//! tests::no_edit_of_a_signed_application_changes_what_is_verified` searches by coverage.

use aws_lc_rs::rand::SystemRandom;
use aws_lc_rs::signature::{ECDSA_P384_SHA384_FIXED_SIGNING, EcdsaKeyPair};
use warifu_client::card::{Card, CardDescription, CardError, Pin};
use warifu_client::handover::HandoverCode;
use warifu_protocol::{AuthenticatorKind, Blob, BoundCardApproval, ClusterId, UnixMillis};

use crate::{Applicant, Application, FieldError, Licence, Reason, cms};

/// A P-384 key with a self-signed certificate.
struct SelfSigned(EcdsaKeyPair, Vec<u8>);

impl SelfSigned {
    fn new() -> Self {
        let key = rcgen::KeyPair::generate_for(&rcgen::PKCS_ECDSA_P384_SHA384).expect("a key");
        let params = rcgen::CertificateParams::new(["applicant".to_owned()]).expect("a name");
        let certificate = params.self_signed(&key).expect("a certificate").der().to_vec();
        Self(
            EcdsaKeyPair::from_pkcs8(&ECDSA_P384_SHA384_FIXED_SIGNING, key.serialized_der()).expect("a key"),
            certificate,
        )
    }
}

impl Card for SelfSigned {
    fn describe(&self) -> CardDescription {
        unreachable!("nobody is asked for a PIN")
    }

    fn certificate(&mut self) -> Result<Vec<u8>, CardError> {
        Ok(self.1.clone())
    }

    fn sign(&mut self, _: &Pin, message: &[u8]) -> Result<Vec<u8>, CardError> {
        Ok(self.0.sign(&SystemRandom::new(), message).expect("signs").as_ref().to_vec())
    }
}

fn applicant(name: &str, latin_name: &str) -> Result<Applicant, FieldError> {
    let (number, date) = ("第０１２３号".parse().expect("a number"), "H22.4.1".parse().expect("a date"));
    Applicant::new(name, latin_name, Licence::Dentist, number, date, None)
}

fn application(card: &mut SelfSigned) -> Application {
    let applicant = applicant("試験　花子", " Ｈａｎａｋｏ　 Shiken").expect("an applicant");
    let (cluster, kind) = (ClusterId::new([1; 32]), AuthenticatorKind::MyNumberCard);
    applicant.fill_in(cluster, None, kind, card, &Pin::on_reader(), UnixMillis(1)).expect("an application")
}

#[test]
fn typed_fields_are_corrected_or_refused() {
    let subject = application(&mut SelfSigned::new()).subject().expect("a subject");
    assert_eq!(subject.to_string(), "C=JP, CN=Hanako Shiken, serialNumber=123");
    assert_eq!(applicant("a\u{1b}[2J", "A"), Err(FieldError::Name));
    for latin_name in ["", "花子", "=A1", "A/CN=B", "A 1985", &"a".repeat(65)] {
        assert_eq!(applicant("花子", latin_name), Err(FieldError::LatinName), "{latin_name}");
    }
}

#[test]
fn a_birth_date_in_the_future_is_refused() {
    let date = |text: &str| text.parse().expect("a date");
    for (born, expected) in [("S60.4.1", None), ("R99.4.1", Some(FieldError::BirthDate))] {
        let number = "123".parse().expect("a number");
        let applicant = Applicant::new("花子", "Hanako", Licence::Dentist, number, date("H22.4.1"), Some(date(born)));
        assert_eq!(applicant.err(), expected, "{born}");
    }
}

#[test]
fn a_binding_belongs_to_one_application() {
    let good = application(&mut SelfSigned::new());
    assert_eq!(Application::parse(&good.to_bytes()).as_ref(), Ok(&good));
    let reason = |changed: Application| Application::parse(&changed.to_bytes()).expect_err("refused").reason;
    assert_eq!(reason(Application { licence: Licence::Physician, ..good.clone() }), Reason::Replay);
    assert_eq!(reason(Application { cluster: ClusterId::new([2; 32]), ..good.clone() }), Reason::ApplicationMalformed);
    assert_eq!(reason(Application { format: "v2".to_owned(), ..good }), Reason::ApplicationMalformed);
}

#[test]
fn a_reason_is_written_as_its_code() {
    for reason in Reason::ALL {
        assert_eq!(serde_json::to_value(reason).expect("JSON"), reason.code());
    }
}

#[test]
fn no_edit_of_a_signed_application_changes_what_is_verified() {
    let mut card = SelfSigned::new();
    let file = application(&mut card).to_bytes();
    let signed = cms::sign(&file, &mut card, &Pin::on_reader()).expect("signs");
    assert_eq!(cms::verify(&signed, None).expect("verifies").content, file);
    bolero::check!().with_type::<(Vec<u8>, Vec<(u16, u8)>)>().for_each(|(bytes, edits)| {
        let edited = |original: &[u8]| {
            let mut edited = original.to_vec();
            for (place, value) in edits.iter().take(3) {
                edited[usize::from(*place) % original.len()] = *value;
            }
            edited
        };
        let cut = signed[..bytes.len() * 37 % signed.len()].to_vec();
        for input in [bytes.clone(), [&[0x30, 0x80], &bytes[..], &[0, 0]].concat(), cut, edited(&signed)] {
            assert!(cms::verify(&input, None).ok().is_none_or(|verified| verified.content == file));
        }
        if let Ok(read) = Application::parse(&edited(&file)) {
            assert_eq!(Application::parse(&read.to_bytes()), Ok(read));
        }
    });
}

#[test]
fn a_problem_with_a_refusals_code_has_that_refusals_japanese_text() {
    for reason in Reason::ALL {
        let problem = warifu_api::Problem::new(422, reason.code(), warifu_protocol::Fault::Request, "");
        let text = warifu_pages::Explain::japanese(&crate::RegistrarError::Problem(problem.into()));
        assert!(text.contains(reason.texts().0), "{reason:?}: {text}");
    }
}

#[test]
fn handover_approves_only_its_own_my_number_card() {
    let code = HandoverCode::generate();
    let approved = |one: Application| Application { handover: Some(code.approve(&one.binding)), ..one };
    let reason = |one: Application| Application::parse(&one.to_bytes()).err().map(|refusal| refusal.reason);
    let good = approved(application(&mut SelfSigned::new()));
    assert!(!String::from_utf8_lossy(&good.to_bytes()).contains(code.reveal().as_str()));
    assert_eq!(reason(good.clone()), None);
    let copied = Application { handover: good.handover.clone(), ..application(&mut SelfSigned::new()) };
    assert_eq!(reason(copied), Some(Reason::HandoverUnknown));
    let mut hpki = good.clone();
    hpki.binding.kind = AuthenticatorKind::HpkiCard;
    assert!(
        Application::parse(&approved(hpki).to_bytes()).is_err_and(|refusal| refusal.english().contains("handed over"))
    );
    let bound_card = Some(BoundCardApproval { certificate: Blob(Vec::new()), signature: Blob(Vec::new()) });
    assert_eq!(reason(Application { bound_card, ..good }), Some(Reason::ApplicationMalformed));
}

#[test]
fn the_sites_generate_the_keys_unless_the_terms_ask_for_something_else() {
    let read = |text: &str| serde_json::from_str::<crate::KeyTerms>(text).expect("terms");
    let rules = warifu_protocol::KeyRules { rsa_bits: warifu_protocol::RsaBits::Rsa3072, ..Default::default() };
    let settings = |text| serde_json::from_str::<crate::GivenTerms>(text).expect("terms").under(rules);
    assert_eq!([settings("{}").suite, settings(r#"{"suite":"rsa-2048"}"#).suite], ["rsa-3072", "rsa-2048"]);
    assert!(!settings(r#"{"next_keys":false}"#).next_keys);
    for (text, at_sites) in [
        ("{}", true),
        (r#"{"suite":"rsa-3072"}"#, true),
        (r#"{"at_sites":false}"#, false),
        (r#"{"dealer":"op-1"}"#, false),
        (r#"{"suite":"rsa-4096"}"#, false),
        (r#"{"suite":"ed25519"}"#, false),
    ] {
        let terms = settings(text);
        assert_eq!(terms.next_keys, at_sites, "{text}");
        assert_eq!((terms.at_sites, terms.is_contradictory()), (at_sites, false), "{text}");
        assert_eq!(read(&serde_json::to_string(&terms).expect("JSON")), terms, "a desk reads what the registrar meant");
    }
}
