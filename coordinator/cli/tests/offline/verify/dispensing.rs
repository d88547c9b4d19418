//! The doctor's signature in a dispensing is verified before the pharmacist signs.

use warifu_client::keys::{KeyKind, LocalKey};
use warifu_client::terminal::{Draft, Prepared, TerminalError};
use warifu_client::verify::{Overrides, Waiver, Waivers};
use warifu_document::signature::{check_doctor_issuer, check_prescription_inside};
use warifu_document::{XmlDocument, sample};
use warifu_protocol::{DocumentKind, SessionId};
use warifu_testkit::trial_key_pair;

use super::case::{DOCTOR, entry};
use super::support::{CA, Ca, PRESCRIPTION_ID, SIGNING_TIME, Signer, check, forged, signed_prescription};
use super::tampering::replace_byte;

const XSD: &str = "xmlns:xsd=\"http://www.w3.org/2001/XMLSchema\"";

/// Checks a dispensing directly, and as the terminal does before it sends one.
fn refusal(xml: &str) -> Option<String> {
    let found = check_prescription_inside(xml.as_bytes())
        .and_then(|doctor| check_doctor_issuer(&doctor.expect("a certificate"), &[CA.certificate()]))
        .err()
        .map(|problem| warifu_client::error::chain(&problem));
    let key = LocalKey::generate(KeyKind::Ed25519).unwrap();
    let prepare = |accept_unverified_prescription| {
        let draft = Draft { accept_unverified_prescription, ..Draft::new(xml.to_owned(), DocumentKind::Dispensing) };
        Prepared::of(draft, SessionId::new([7; 32]), 1, &key, SIGNING_TIME)
    };
    let is_wrong =
        |found: &String| ["not signed by", "not what was", "declare"].iter().any(|part| found.contains(part));
    assert_eq!(prepare(true).is_err(), found.as_ref().is_some_and(is_wrong), "{found:?}");
    let of_terminal = prepare(false).err().map(|error| {
        assert!(matches!(error, TerminalError::Prescription { .. }), "{error}");
        error.to_string()
    });
    if let (Some(found), Some(of_terminal)) = (&found, &of_terminal) {
        assert!(of_terminal.contains(found), "{of_terminal}");
    }
    // The terminal does not know the CAs.
    let is_for_terminal = found.as_ref().is_some_and(|found| !found.contains("not issued by the CA"));
    assert_eq!(of_terminal.is_some(), is_for_terminal, "{found:?}");
    found
}

#[test]
fn dispensing_of_invalid_prescription_is_refused_with_cause() {
    let prescription = signed_prescription(&CA.doctor());
    let good = sample::new_dispensing(&prescription).unwrap();
    let declaring = |xml: &str, declaration: &str| xml.replacen("<Document ", &format!("<Document {declaration} "), 1);
    let of = |prescription: &str| sample::new_dispensing(prescription).unwrap();
    let by = |signer: &Signer| of(&signed_prescription(signer));
    let registered = sample::register(&signed_prescription(&CA.doctor()), &PRESCRIPTION_ID.parse().unwrap()).unwrap();
    for (what, xml) in [
        ("as it was signed", good.clone()),
        ("signed by other software, with RSA", by(&CA.signer(trial_key_pair(1), &["Dentist"]))),
        ("a doctor of a CA that is not pinned", by(&Ca::new("Another CA").doctor())),
        ("a doctor of another generation of the CA", by(&Ca::new("Trial CA").doctor())),
        ("registered after it was signed", of(&registered)),
    ] {
        assert_eq!(refusal(&xml), None, "{what}");
    }

    let mut impostor = CA.doctor();
    impostor.certificate = forged(impostor.certificate);
    let changed = replace_byte(&good, good.find("id=\"PrescriptionDocument\">").unwrap() + 40);
    let declared = CA.doctor().sign(&declaring(&sample::new_prescription(), XSD), DocumentKind::Prescription);
    let undeclared = of(&declared).replace(XSD, "");
    let with_sha_1 = good.replace("2021/04/xmldsig-more#eddsa-ed25519", "2000/09/xmldsig#rsa-sha1");
    for (xml, reason) in [
        (declaring(&good, XSD), "the elements around it declare xmlns:xsd, which they did not when it was signed"),
        (undeclared, "the elements around it do not declare xmlns:xsd, which they did when it was signed"),
        (
            changed,
            "the doctor's signature in the dispensing is invalid: the signed document element is not what was signed",
        ),
        (of(&sample::new_prescription()), "the prescription in the dispensing is not signed by a doctor"),
        (by(&CA.pharmacist()), "a prescription must be signed by Medical Doctor or Dentist"),
        (with_sha_1, "has a form that Warifu cannot check: SignatureMethod uses"),
        (by(&impostor), "was not issued by the CA that it names"),
    ] {
        let found = refusal(&xml);
        assert!(found.as_ref().is_some_and(|found| found.contains(reason)), "{reason}: {found:?}");
    }
}

/// The check refuses exactly what `warifu verify` would reject afterwards.
#[test]
fn what_the_pharmacist_is_warned_of_is_what_would_be_found_afterwards() {
    let good = sample::new_dispensing(&signed_prescription(&CA.doctor())).unwrap();
    for (xml, valid) in [(good.clone(), true), (good.replacen("<Document ", &format!("<Document {XSD} "), 1), false)] {
        assert_eq!(refusal(&xml).is_none(), valid);
        let signed = CA.pharmacist().sign(&xml, DocumentKind::Dispensing);
        assert_eq!(check(&signed).valid, valid);
        assert!(XmlDocument::parse(signed.as_bytes()).is_ok());
    }
}

#[test]
fn override_waives_failed_check_only_by_name() {
    let ca = Ca::new("Signing");
    let good = ca.prescription();
    let listed = good.trusting(&[&ca.der]);
    let everything = "signature,chain,role,revocation";
    let with_sha_1 = listed.xml.replace("2001/04/xmldsig-more#rsa-sha256", "2000/09/xmldsig#rsa-sha1");
    for (what, case, is_accepted, waiver) in [
        ("no CA", good.clone(), true, Some("chain,revocation")),
        ("no CRL", listed.clone(), true, Some("revocation")),
        ("SHA-1", listed.with(|case| case.xml = with_sha_1), true, Some(everything)),
        ("an unlisted CA", good.under(&Ca::new("Other")), false, Some("chain,revocation")),
        ("revoked", listed.knowing([ca.crl(&[entry(DOCTOR, -1, None)])]), false, Some("revocation")),
        ("changed", listed.with(|case| case.xml = case.xml.replace("U0ox", "U0oy")), false, None),
        ("unsigned", listed.with(|case| case.xml = sample::new_prescription()), false, None),
    ] {
        let decide = |named: &str, accept_unverified| {
            let named = Waivers::from_iter(named.split(',').flat_map(str::parse::<Waiver>));
            let named = named.accepting_unverified(accept_unverified);
            case.decide(&case.verifier(), Overrides { named, allow_mismatch: false })
        };
        let offered = decide("", false).objection.unwrap().waive.to_string();
        assert_eq!(offered == "unverified", is_accepted, "{what}");
        assert_eq!(decide(&offered, false).objection.is_none(), waiver.is_some(), "{what}");
        assert_eq!(decide("unverified", false).objection.is_none(), is_accepted, "{what}");
        assert_eq!(decide("", true).objection.is_none(), is_accepted, "{what}");
        let waived = decide(everything, true);
        assert_eq!(waived.objection.is_none().then(|| waived.waived.to_string()).as_deref(), waiver, "{what}");
    }
}
