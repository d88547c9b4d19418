//! The four checks of a signature, with CRLs at hand.

use rcgen::RevocationReason::{
    self, AffiliationChanged, CertificateHold, CessationOfOperation, KeyCompromise, Superseded,
};
use warifu_client::verify::Check::{Failed, NotChecked, Passed};
use warifu_client::verify::{Check, Checks, Verifier, VerifyOptions};
use warifu_pki::Crl;
use warifu_protocol::UnixMillis;
use warifu_testkit::{DAY, HOUR};

use super::support::{Ca, SIGNING_TIME, signed_prescription};

const LATER: UnixMillis = UnixMillis(SIGNING_TIME.0 + HOUR);
const NAME: &str = "試験 医師";

fn trusting(authorities: &[&Ca]) -> Verifier {
    Verifier::new(
        VerifyOptions { anchors: authorities.iter().map(|ca| ca.certificate()).collect(), ..VerifyOptions::default() },
        &[],
    )
}

fn crl(ca: &Ca, number: u64, at: UnixMillis, serial: u64, reason: Option<RevocationReason>) -> Crl {
    Crl::parse(&ca.issuer.crl_with(number, at, &[serial], |crl| crl.revoked_certs[0].reason_code = reason)).unwrap()
}

/// Returns the checks and the warnings' codes.
fn judge(verifier: &Verifier, xml: &str, now: UnixMillis) -> ([Check; 4], String) {
    let mut report = verifier.verify(xml.as_bytes());
    verifier.check_revocation(&mut report, now);
    let (is_valid, one) = (report.valid, report.with_checks().signatures.remove(0));
    let Checks { signature, chain, role, revocation } = one.checks.unwrap();
    let checks = [signature, chain, role, revocation];
    assert_eq!(is_valid, !checks.contains(&Failed));
    (checks, Vec::from_iter(one.warnings.unwrap().into_iter().map(|warning| warning.code)).join(" "))
}

#[test]
fn only_a_routine_revocation_after_the_signature_spares_it_and_only_a_fresh_crl_passes_it() {
    let ca = Ca::new("Other");
    let (xml, stale, expired) =
        (signed_prescription(&ca.rsa_doctor(7, NAME)), LATER.plus(90 * DAY), LATER.plus(2000 * DAY));
    for (serial, reason, issued, now, expected, warnings) in [
        (8, None, LATER, LATER, Passed, ""),
        (8, None, LATER, stale, NotChecked, "revocation-not-checked"),
        (8, None, expired, expired, NotChecked, "revocation-not-checked"),
        (7, None, LATER, LATER, Failed, ""),
        (7, Some(KeyCompromise), LATER, stale, Failed, ""),
        (7, Some(CertificateHold), LATER, LATER, Failed, ""),
        (7, Some(Superseded), SIGNING_TIME, LATER, Failed, ""),
        (7, Some(Superseded), LATER, LATER, Passed, "revoked-later"),
        (7, Some(AffiliationChanged), LATER, LATER, Passed, "revoked-later"),
        (7, Some(CessationOfOperation), LATER, stale, NotChecked, "revoked-later revocation-not-checked"),
    ] {
        let verifier = trusting(&[&ca]);
        verifier.add_crl(crl(&ca, 1, issued, serial, reason), now).unwrap();
        assert_eq!(
            judge(&verifier, &xml, now),
            ([Passed, Passed, Passed, expected], warnings.to_owned()),
            "{reason:?} {issued} {now}"
        );
    }
}

#[test]
fn neither_an_older_nor_a_forged_crl_undoes_a_revocation_of_a_doctor_or_her_ca() {
    let root = Ca::new("Root");
    let ca = root.subordinate("Sub");
    let xml = signed_prescription(&ca.rsa_doctor(7, NAME));
    for (issuer, serial, name) in [(&ca, 7, "Sub"), (&root, 1, "Root")] {
        let verifier = trusting(&[&root, &ca]);
        assert!(verifier.add_crl(crl(issuer, 2, LATER, serial, None), LATER).unwrap());
        assert!(!verifier.add_crl(crl(issuer, 1, LATER, 8, None), LATER).unwrap());
        assert!(verifier.add_crl(crl(&Ca::new(name), 3, LATER, 8, None), LATER).is_err());
        assert!(!verifier.add_crl(crl(issuer, 2, LATER, 8, None), LATER).unwrap());
        assert!(verifier.add_crl(crl(issuer, 4, LATER.plus(DAY), 8, None), LATER).is_err());
        assert!(matches!(&verifier.without_crl(LATER)[..], [other] if !other.contains(name)));
        assert_eq!(verifier.without_crl(LATER.plus(365 * DAY)).len(), 2, "a stale CRL does not count");
        assert_eq!(verifier.without_crl(LATER.plus(3650 * DAY)), [""; 0], "an expired CA needs none");
        assert_eq!(judge(&verifier, &xml, LATER).0[3], Failed, "{name}");
    }
}

#[test]
fn each_fault_fails_its_own_check_and_another_doctors_name_is_a_warning() {
    let ca = Ca::new("Other");
    let (verifier, good) = (trusting(&[&ca]), signed_prescription(&ca.rsa_doctor(7, "旧姓〔試験〕医師")));
    verifier.add_crl(crl(&ca, 1, LATER, 8, None), LATER).unwrap();
    for (xml, checks, warnings) in [
        (good.replacen("SigningTime>2", "SigningTime>3", 1), [Failed, NotChecked, NotChecked, NotChecked], ""),
        (signed_prescription(&Ca::new("Other").rsa_doctor(7, NAME)), [Passed, Failed, Passed, NotChecked], ""),
        (signed_prescription(&ca.pharmacist()), [Passed, NotChecked, Failed, NotChecked], ""),
        (signed_prescription(&ca.rsa_doctor(7, "別人 太郎")), [Passed; 4], "signer-differs"),
        (good, [Passed; 4], ""),
    ] {
        assert_eq!(judge(&verifier, &xml, LATER), (checks, warnings.to_owned()));
    }
}

#[test]
fn a_broken_chain_of_a_trusted_ca_is_no_unknown_issuer() {
    let ca = Ca::new("Other");
    let mut doctor = ca.rsa_doctor(7, NAME);
    *doctor.certificate.last_mut().unwrap() ^= 1;
    assert!(trusting(&[&ca]).verify(signed_prescription(&doctor).as_bytes()).before_dispensing(false).is_err());
}
