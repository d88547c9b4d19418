//! Which timestamps give the time of judgement.

use std::fs;
use std::ops::Range;
use std::process::Command;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use const_oid::db::rfc5280::ID_KP_TIME_STAMPING;
use der::Encode as _;
use rcgen::{CertificateParams, CustomExtension, IsCa, RevocationReason, RevokedCertParams};
use warifu_client::verify::{Check, Concern, Report, TimestampReport, Verifier, VerifyOptions, Waiver};
use warifu_document::signature::{SignatureTimestamp, Unsigned, instant};
use warifu_document::{Canonicalization, SignaturePlace, XmlDocument, sample};
use warifu_pki::{Certificate, Crl, Profile};
use warifu_prescription::uri;
use warifu_protocol::{AnchorKind, DocumentKind, UnixMillis};
use warifu_testkit::{Ca, DAY, HOUR, NOW, revoked, set_validity, trial_key_pair};
use warifu_trial::pki::TimestampSigner;

use super::support::{self, DISPENSING_ID, SIGNING_TIME, problems, signed_prescription};
use crate::support::command::{Ended, Ends as _, warifu};

const STAMPED_AT: UnixMillis = SIGNING_TIME.plus(HOUR + 120);
const TODAY: UnixMillis = SIGNING_TIME.plus(30 * DAY);
const SERIAL: u64 = 7;

/// A signed prescription, and a pharmacy that trusts the doctor's CA and one timestamp CA.
struct Pharmacy {
    signing_ca: support::Ca,
    timestamp_ca: Ca,
    signed: String,
    verifier: Verifier,
}

impl Pharmacy {
    fn new() -> Self {
        Self::trusting(Ca::new(AnchorKind::HpkiSigning, "Timestamp CA"))
    }

    fn trusting(timestamp_ca: Ca) -> Self {
        let signing_ca = support::Ca::new("Signing CA");
        let options = VerifyOptions {
            anchors: vec![signing_ca.certificate()],
            timestamp_anchors: vec![Certificate::parse_in(Profile::RelyingParty, timestamp_ca.der.as_slice()).unwrap()],
            ..VerifyOptions::default()
        };
        let signed = signed_prescription(&signing_ca.rsa_doctor(1, "試験 太郎"));
        Self { signing_ca, timestamp_ca, signed, verifier: Verifier::new(options, &[]) }
    }

    fn stamped(&self) -> String {
        self.stamped_under(&self.timestamp_ca, |_| {})
    }

    fn stamped_under(&self, ca: &Ca, edit: impl FnOnce(&mut CertificateParams)) -> String {
        authority(ca, edit).stamp(&self.signed, STAMPED_AT).unwrap()
    }

    fn verify(&self, xml: &str) -> Report {
        self.verifier.verify(xml.as_bytes(), TODAY).waiving([Waiver::Revocation].into_iter().collect())
    }

    #[track_caller]
    fn assert_counts(&self, xml: &str) -> TimestampReport {
        let report = self.verify(xml);
        assert!(report.valid, "{report}");
        for signature in &report.signatures {
            assert_eq!(signature.checked_at, Some(instant(STAMPED_AT).to_string()), "{report}");
            assert!(!signature.has_concern(Concern::TimestampUnverified), "{report}");
        }
        report.signatures[0].timestamps.clone()
    }

    /// Asserts that the timestamp fails for this cause, and that the signature is judged today instead.
    #[track_caller]
    fn assert_void(&self, xml: &str, cause: &str) {
        let report = self.verify(xml);
        let (signature, found) = (&report.signatures[0], report.signatures[0].timestamps.clone());
        assert_eq!((found.signature, found.time), (Check::Failed, None), "{report}");
        assert!(found.problem.unwrap().contains(cause), "{report}");
        assert_eq!(signature.checked_at, Some(instant(TODAY).to_string()));
        assert!(report.valid && signature.has_concern(Concern::TimestampUnverified), "{report}");
    }
}

fn authority(ca: &Ca, edit: impl FnOnce(&mut CertificateParams)) -> TimestampSigner {
    let key = trial_key_pair(1);
    let certificate = ca.issue_card(SERIAL, &key, |params| {
        let mut usage = CustomExtension::from_oid_content(&[2, 5, 29, 37], vec![ID_KP_TIME_STAMPING].to_der().unwrap());
        usage.set_criticality(true);
        params.custom_extensions = vec![usage];
        edit(params);
    });
    TimestampSigner { key, certificate: certificate.0 }
}

/// Finds the text of the element with this name and index.
pub(super) fn text_range(xml: &str, name: &str, index: usize) -> Range<usize> {
    let (end, _) = xml.match_indices(&format!("</{name}>")).nth(index).unwrap();
    xml[..end].rfind('>').unwrap() + 1..end
}

pub(super) fn with_token(xml: &str, index: usize, token: &[u8]) -> String {
    let mut changed = xml.to_owned();
    changed.replace_range(text_range(xml, "xa:EncapsulatedTimeStamp", index), &BASE64.encode(token));
    changed
}

/// Reads the unsigned properties of the document's outermost signature.
pub(super) fn unsigned(xml: &str) -> Unsigned {
    let document = XmlDocument::parse(xml.as_bytes()).unwrap();
    let signature = document.signature_at(SignaturePlace::of(document.kind().unwrap())).unwrap();
    Unsigned::of(&document, signature.unwrap()).unwrap()
}

pub(super) fn timestamp(xml: &str) -> SignatureTimestamp {
    unsigned(xml).timestamps.remove(0).unwrap()
}

/// Adds an unsigned property, which holds `count` elements with this content.
fn with_property(xml: &str, property: &str, element: &str, content: &[u8], count: usize) -> String {
    let elements = format!("<xa:{element}>{}</xa:{element}>", BASE64.encode(content)).repeat(count);
    append(xml, &format!("<xa:{property}>{elements}</xa:{property}>"))
}

fn append(xml: &str, properties: &str) -> String {
    let end = "</xa:UnsignedSignatureProperties>";
    xml.replace(end, &format!("{properties}{end}"))
}

#[test]
fn a_doctors_timestamp_still_counts_inside_a_stamped_dispensing_record() {
    let pharmacy = Pharmacy::new();
    assert_eq!(pharmacy.assert_counts(&pharmacy.stamped()).signature, Check::Passed);
    let record = sample::dispensing(&pharmacy.stamped(), DISPENSING_ID).unwrap();
    let record = pharmacy.signing_ca.pharmacist().sign(&record, DocumentKind::Dispensing);
    pharmacy.assert_counts(&authority(&pharmacy.timestamp_ca, |_| {}).stamp(&record, STAMPED_AT).unwrap());
}

#[test]
fn untrusted_token_hides_no_earlier_one() {
    let pharmacy = Pharmacy::new();
    let stranger = authority(&Ca::new(AnchorKind::HpkiSigning, "Other CA"), |_| {});
    let later = timestamp(&stranger.stamp(&pharmacy.signed, TODAY).unwrap()).token;
    let stamped = pharmacy.stamped();
    let own = timestamp(&stamped).token;
    let end = "</xa:EncapsulatedTimeStamp>";
    let second = format!("{end}<xa:EncapsulatedTimeStamp>{}{end}", BASE64.encode(own));
    let twice = with_token(&stamped, 0, &later).replace(end, &second);
    pharmacy.assert_counts(&twice);
    pharmacy.assert_void(&with_token(&twice, 1, &[]), "trusted timestamp CA");
}

#[test]
fn a_token_of_another_signature_or_an_unreadable_one_is_void() {
    let pharmacy = Pharmacy::new();
    let (xml, other) = (pharmacy.stamped(), signed_prescription(&pharmacy.signing_ca.doctor()));
    let other = timestamp(&authority(&pharmacy.timestamp_ca, |_| {}).stamp(&other, TODAY).unwrap()).token;
    pharmacy.assert_void(&with_token(&xml, 0, &other), "another signature");
    pharmacy.assert_void(&with_token(&xml, 0, &[]), "not an RFC 3161 token");
    pharmacy.assert_void(&xml.replace("<xa:EncapsulatedTimeStamp>", "<xa:EncapsulatedTimeStamp>?"), "base64");
    pharmacy.assert_void(&xml.replace("EncapsulatedTimeStamp", "XMLTimeStamp"), "RFC 3161");
    pharmacy.assert_counts(&with_property(&xml, "SignatureTimeStamp", "EncapsulatedTimeStamp", &other, 1));
}

#[test]
fn a_timestamp_covers_the_canonical_form_that_it_names() {
    let (pharmacy, start) = (Pharmacy::new(), "<xa:SignatureTimeStamp>");
    let naming = |method: &str| {
        pharmacy.stamped().replace(start, &format!("{start}<xs:CanonicalizationMethod Algorithm=\"{method}\"/>"))
    };
    pharmacy.assert_counts(&naming(uri::INCLUSIVE_C14N));
    pharmacy.assert_void(&naming("urn:unknown"), "urn:unknown");
    let xml = naming(uri::EXCLUSIVE_C14N);
    pharmacy.assert_void(&xml, "another signature");
    let document = XmlDocument::parse(xml.as_bytes()).unwrap();
    let value = document.nodes().find(|&node| document.is_named(node, Some(uri::XMLDSIG), "SignatureValue"));
    assert_eq!(timestamp(&xml).stamped, document.canonicalize(value.unwrap(), Canonicalization::Exclusive).unwrap());
}

#[test]
fn only_a_listed_timestamp_ca_vouches_for_a_token() {
    let pharmacy = Pharmacy::new();
    let [stranger, namesake] = ["Stranger", "Timestamp CA"].map(|name| Ca::new(AnchorKind::HpkiSigning, name));
    let with_path = |ca: &Ca| {
        let xml = pharmacy.stamped_under(ca, |_| {});
        with_property(&xml, "CertificateValues", "EncapsulatedX509Certificate", ca.der.as_slice(), 1)
    };
    let no_ca = pharmacy.timestamp_ca.under(2, "No CA", |params| params.is_ca = IsCa::NoCa);
    for ca in [&stranger, &namesake, &pharmacy.signing_ca.issuer, &no_ca] {
        pharmacy.assert_void(&with_path(ca), "trusted timestamp CA");
    }
    pharmacy.assert_counts(&with_path(&pharmacy.timestamp_ca.under(3, "Issuing CA", |_| {})));
    let without_usage = pharmacy.stamped_under(&pharmacy.timestamp_ca, |params| params.custom_extensions.clear());
    pharmacy.assert_void(&without_usage, "timeStamping");
}

#[test]
fn a_listed_timestamp_ca_needs_no_basic_constraints() {
    let pharmacy = Pharmacy::trusting(Ca::with(AnchorKind::HpkiSigning, "Old CA", |params| params.is_ca = IsCa::NoCa));
    pharmacy.assert_counts(&pharmacy.stamped());
}

#[test]
fn a_tokens_path_is_judged_at_the_tokens_time() {
    let ending =
        |end| Pharmacy::trusting(Ca::with(AnchorKind::HpkiSigning, "CA", |params| set_validity(params, NOW, end)));
    let valid = |pharmacy: &Pharmacy, from, to| {
        pharmacy.stamped_under(&pharmacy.timestamp_ca, |params| set_validity(params, from, to))
    };
    let (before, after) = (STAMPED_AT.minus(1000), STAMPED_AT.plus(HOUR));
    let pharmacy = ending(after);
    pharmacy.assert_counts(&valid(&pharmacy, NOW, STAMPED_AT));
    pharmacy.assert_void(&valid(&pharmacy, NOW, before), "is valid from");
    pharmacy.assert_void(&valid(&pharmacy, after, TODAY), "is valid from");
    let pharmacy = ending(before);
    pharmacy.assert_void(&valid(&pharmacy, NOW, TODAY), "is valid from");
}

#[test]
fn a_token_outlasts_only_a_later_routine_revocation_of_its_authority() {
    use RevocationReason::{CertificateHold, CessationOfOperation, KeyCompromise, Superseded};
    let (before, after) = (STAMPED_AT.minus(HOUR), STAMPED_AT.plus(HOUR));
    for (reason, at, counts) in [
        (Some(CessationOfOperation), after, true),
        (Some(Superseded), after, true),
        (Some(CessationOfOperation), before, false),
        (Some(KeyCompromise), after, false),
        (Some(CertificateHold), after, false),
        (None, after, false),
    ] {
        let pharmacy = Pharmacy::new();
        let crl = pharmacy.timestamp_ca.crl_with(1, STAMPED_AT.plus(DAY), &[], |list| {
            list.revoked_certs = vec![RevokedCertParams { reason_code: reason, ..revoked(SERIAL.into(), at) }];
        });
        let judge =
            |xml: &str| if counts { drop(pharmacy.assert_counts(xml)) } else { pharmacy.assert_void(xml, "revoked") };
        let xml = pharmacy.stamped();
        judge(&with_property(&xml, "RevocationValues", "EncapsulatedCRLValue", &crl, 1));
        pharmacy.assert_counts(&xml);
        pharmacy.verifier.add_crl(&Crl::parse_in(Profile::RelyingParty, &crl).unwrap(), TODAY).unwrap();
        judge(&xml);
    }
}

#[test]
fn a_timestamp_ca_that_was_issued_again_vouches_for_earlier_tokens() {
    let again =
        Ca::with(AnchorKind::HpkiSigning, "CA", |params| set_validity(params, TODAY.minus(DAY), TODAY.plus(DAY)));
    let pharmacy = Pharmacy::trusting(again);
    pharmacy.assert_counts(&pharmacy.stamped_under(&pharmacy.timestamp_ca, |params| set_validity(params, NOW, TODAY)));
}

#[test]
fn an_authority_that_is_listed_itself_counts_only_from_its_start() {
    for (start, counts) in [(NOW, true), (STAMPED_AT.plus(HOUR), false)] {
        let mut pharmacy = Pharmacy::new();
        let signer = authority(&pharmacy.timestamp_ca, |params| set_validity(params, start, TODAY));
        let timestamp_anchors = vec![Certificate::parse_in(Profile::RelyingParty, &signer.certificate).unwrap()];
        let options =
            VerifyOptions { anchors: vec![pharmacy.signing_ca.certificate()], timestamp_anchors, ..Default::default() };
        pharmacy.verifier = Verifier::new(options, &[]);
        let xml = signer.stamp(&pharmacy.signed, STAMPED_AT).unwrap();
        if counts { drop(pharmacy.assert_counts(&xml)) } else { pharmacy.assert_void(&xml, "is valid from") }
    }
}

#[test]
fn a_token_from_the_future_is_void() {
    let pharmacy = Pharmacy::new();
    let xml = authority(&pharmacy.timestamp_ca, |_| {}).stamp(&pharmacy.signed, TODAY.plus(HOUR)).unwrap();
    pharmacy.assert_void(&xml, "future");
}

#[test]
fn archive_timestamps_are_reported_but_give_no_time() {
    let pharmacy = Pharmacy::new();
    let xml = append(&pharmacy.stamped(), "<ArchiveTimeStamp xmlns=\"http://uri.etsi.org/01903/v1.4.1#\"/>");
    assert_eq!(pharmacy.assert_counts(&xml).archive_not_checked, 1);
    let report = pharmacy.verify(&xml.replace("SignatureTimeStamp", "ArchiveTimeStamp"));
    let expected = TimestampReport { archive_not_checked: 2, ..TimestampReport::default() };
    assert_eq!(report.signatures[0].timestamps, expected);
}

#[test]
fn a_thousand_certificates_crls_or_tokens_are_refused_by_their_count() {
    let pharmacy = Pharmacy::new();
    let xml = pharmacy.stamped();
    let thousand = |property, element| with_property(&xml, property, element, b"never read", 1000);
    for (xml, expected) in [
        (thousand("CertificateValues", "EncapsulatedX509Certificate"), "1000 archived certificates"),
        (thousand("RevocationValues", "EncapsulatedCRLValue"), "1000 archived CRLs"),
        (thousand("SignatureTimeStamp", "EncapsulatedTimeStamp"), "1001 signature timestamps"),
        (append(&xml, &"<xa:SignatureTimeStamp/>".repeat(1000)), "1001 signature timestamps"),
        (append(&xml, &"<xa:ArchiveTimeStamp/>".repeat(1000)), "1000 archive timestamps"),
    ] {
        let report = pharmacy.verify(&xml);
        assert!(!report.valid && problems(&report).contains(expected), "{expected}: {report}");
    }
}

#[test]
#[ignore = "needs openssl"]
fn trial_authority_interoperates_with_openssl() {
    let directory = tempfile::tempdir().unwrap();
    let path = |name: &str| directory.path().join(name);
    let run = |code, line: &str| warifu(directory.path(), line).ends(code).unwrap();
    let openssl =
        |line: &str| Command::new("openssl").current_dir(&directory).args(line.split_whitespace()).ends(0).unwrap().out;
    let stamp = |name: &str| warifu(directory.path(), &format!("trial-ca stamp {name} --dir ca --out stamped.xml"));
    let refuses_to_stamp = |name, reason| {
        let ended = Ended::of(&mut stamp(name)).unwrap();
        assert!(ended.code != Some(0) && ended.says(reason).is_ok(), "{ended:?}");
    };
    let check = |arguments: &str| {
        let verify = "verify --json --waive revocation --trust hpki.cer --timestamp-trust ca/ca.crt";
        run(0, &format!("{verify} {arguments}")).json().unwrap()["signatures"][0]["timestamps"]["signature"].take()
    };
    fs::write(path("unsigned.xml"), sample::prescription(support::PRESCRIPTION_ID)).unwrap();
    let Pharmacy { signed, signing_ca, .. } = Pharmacy::new();
    fs::write(path("signed.xml"), signed).unwrap();
    fs::write(path("hpki.cer"), signing_ca.der).unwrap();
    run(0, "trial-ca new --kind timestamp --dir ca");
    refuses_to_stamp("unsigned.xml", "sign it");
    stamp("signed.xml").ends(0).unwrap();
    refuses_to_stamp("stamped.xml", "already has a timestamp");
    assert_eq!(check("stamped.xml"), "passed");

    let xml = fs::read_to_string(path("stamped.xml")).unwrap();
    fs::write(path("ours"), timestamp(&xml).token).unwrap();
    fs::write(path("value"), timestamp(&xml).stamped).unwrap();
    openssl("ts -verify -data value -token_in -in ours -CAfile ca/ca.crt");

    for (hash, id_hash, asked, settings) in [
        ("sha256", "sha1", "-cert -no_nonce", ""),
        ("sha384", "sha256", "-cert", "certs=ca/ca.crt\ness_cert_id_chain=yes\ntsa_name=yes\nordering=yes"),
        ("sha512", "sha512", "", "clock_precision_digits=6\naccuracy=secs:1,millisecs:500,microsecs:100"),
    ] {
        let settings = format!(
            "[tsa]\nserial=serial\nsigner_cert=ca/tsa.crt\nsigner_key=ca/tsa.key\ndefault_policy=1.2.3\n\
             digests={hash}\nsigner_digest={hash}\ness_cert_id_alg={id_hash}\n{settings}\n"
        );
        fs::write(path("tsa.cnf"), settings).unwrap();
        openssl(&format!("ts -query -data value -{hash} {asked} -out query"));
        openssl("ts -reply -config tsa.cnf -section tsa -queryfile query -token_out -out theirs");
        let signer = pem::parse(fs::read(path("ca/tsa.crt")).unwrap()).unwrap();
        let xml = with_token(&xml, 0, &fs::read(path("theirs")).unwrap());
        let xml = with_property(&xml, "CertificateValues", "EncapsulatedX509Certificate", signer.contents(), 1);
        fs::write(path("theirs.xml"), xml).unwrap();
        assert_eq!(check("theirs.xml"), "passed", "{hash}");
    }

    let serial = openssl("x509 -in ca/tsa.crt -noout -serial").replace("serial=", "");
    run(0, &format!("trial-ca crl --kind timestamp --dir ca --number 1 --revoke {serial} --out ca.crl"));
    assert_eq!(check("stamped.xml --crl ca.crl"), "failed");
}
