//! The time of judgement, and certificates that have expired or been revoked by then.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use rcgen::RevocationReason::{
    AffiliationChanged, CertificateHold, CessationOfOperation, KeyCompromise, PrivilegeWithdrawn, Superseded,
    Unspecified,
};
use rcgen::RevokedCertParams;
use warifu_client::verify::Concern;
use warifu_document::sample;
use warifu_protocol::DocumentKind;
use warifu_testkit::{resign_crl, set_validity};

use super::case::{
    BAD_CHAIN, CLEAN, Case, DOCTOR, EXPIRED_UNPROVEN, NAME, NO_CRL, NOW, REVOKED, REVOKED_LATER, REVOKED_UNPROVEN,
    entry, expiring, hour, must_judge,
};
use super::forms::signed_without_time;
use super::support::{Ca, Signer};

fn claiming(mut doctor: Signer, at: Option<i64>) -> Case {
    let Some(at) = at else { return Case::of(signed_without_time(&doctor)) };
    doctor.signing_time = hour(at);
    Case::by(&doctor)
}

/// Checks the outcomes for a certificate that ends at some hour, from which `make` builds a case with a SigningTime.
#[track_caller]
fn must_judge_ends([fails, passes, unproven]: [&str; 3], make: impl Fn(i64, Option<i64>) -> Case) {
    must_judge([
        ("before the timestamp", make(5, Some(0)).stamped(6), fails),
        ("before the SigningTime", make(-1, Some(0)), fails),
        ("between the timestamp and the SigningTime", make(-1, Some(0)).stamped(-2), fails),
        ("before the day of issue", make(-10, Some(-11)), fails),
        ("between the timestamp and the day of issue", make(-10, Some(-11)).stamped(-11), fails),
        ("after the timestamp", make(5, Some(0)).stamped(4), passes),
        ("after the timestamp, without a SigningTime", make(5, None).stamped(4), passes),
        ("after a timestamp at the start of the day of issue", make(5, None).stamped(-9), passes),
        ("after a timestamp of the day before", make(5, None).stamped(-10), fails),
        ("without any time", make(5, None), fails),
        ("after the SigningTime", make(5, Some(0)), unproven),
        ("early on the day of issue", make(-8, Some(-9)), unproven),
    ]);
    let untrusted = make(5, Some(0)).stamped(4).with(|case| case.options.timestamp_anchors.clear());
    for case in [untrusted, make(5, Some(-11)).stamped(-10)] {
        let report = case.report();
        assert!(report.verdict == warifu_client::verify::Verdict::Unverified, "{report}");
    }
}

#[test]
fn only_a_timestamp_proves_that_a_doctor_signed_before_her_expiry() {
    let ca = Ca::new("Signing");
    must_judge_ends([BAD_CHAIN, NO_CRL, EXPIRED_UNPROVEN], |end, claimed| {
        claiming(ca.rsa_doctor_with(DOCTOR, NAME, expiring(end)), claimed).under(&ca)
    });
}

#[test]
fn certificate_expired_after_timestamp_passes_with_old_crl() {
    let ca = Ca::new("Signing");
    let unstamped = ca.prescription_with(expiring(200)).trusting(&[&ca.der]).with(|case| case.now = 400);
    let (case, dated) = (unstamped.stamped(4), |at| ca.dated_crl(1, at, &[]));
    let listing = ca.dated_crl(2, 399, &[entry(DOCTOR, 100, KeyCompromise)]);
    must_judge([
        ("fresh at the expiry", case.knowing([dated(199), dated(399)]), CLEAN),
        ("fresh at the timestamp", case.knowing([dated(3)]), CLEAN),
        ("in the document", case.carrying(&[], &[&dated(3)]), CLEAN),
        ("stale by the timestamp", case.carrying(&[], &[&dated(-100)]), NO_CRL),
        ("issued after the expiry", case.knowing([dated(399)]), NO_CRL),
        ("listed later", case.carrying(&[], &[&dated(3)]).knowing([listing]), REVOKED),
        ("without a timestamp", unstamped.knowing([dated(199)]), EXPIRED_UNPROVEN),
        ("before the expiry", case.carrying(&[], &[&dated(3)]).with(|case| case.now = 50), NO_CRL),
    ]);
}

#[test]
fn only_a_timestamp_proves_that_a_doctor_signed_before_her_revocation() {
    let ca = Ca::new("Signing");
    must_judge_ends([REVOKED, REVOKED_LATER, REVOKED_UNPROVEN], |end, claimed| {
        let crl = ca.crl(&[entry(DOCTOR, end, CessationOfOperation)]);
        claiming(ca.rsa_doctor(DOCTOR, NAME), claimed).trusting(&[&ca.der]).knowing([crl])
    });
}

#[test]
fn the_end_of_a_ca_counts_like_that_of_a_doctor() {
    let [root, ca] = ["Root", "Signing"].map(Ca::new);
    let case = |claimed| claiming(ca.rsa_doctor(DOCTOR, NAME), claimed).knowing([ca.crl(&[])]);
    must_judge_ends([REVOKED, REVOKED_LATER, REVOKED_UNPROVEN], |end, claimed| {
        case(claimed).trusting(&[&root.der, &root.link(1, &ca)]).knowing([root.crl(&[entry(1, end, Superseded)])])
    });
    must_judge_ends([BAD_CHAIN, NO_CRL, EXPIRED_UNPROVEN], |end, claimed| {
        case(claimed).trusting(&[&root.link_with(1, &ca, expiring(end))]).under(&root)
    });
}

#[test]
fn timestamp_excuses_only_later_routine_revocation() {
    let ca = Ca::new("Signing");
    let case = ca.prescription().stamped(1).trusting(&[&ca.der]);
    let listed = |entries: &[RevokedCertParams]| case.knowing([ca.crl(entries)]);
    let invalid = |at, since| RevokedCertParams {
        invalidity_date: Some(entry(DOCTOR, since, None).revocation_time),
        ..entry(DOCTOR, at, Superseded)
    };
    let (routine, stolen) = (|at| entry(DOCTOR, at, Superseded), || entry(DOCTOR, 6, KeyCompromise));
    let expired = ca.prescription_with(expiring(9)).stamped(1).trusting(&[&ca.der]);
    let unreadable = resign_crl(&ca.crl(&[invalid(5, 2)]), &ca.issuer.key, |crl| {
        let extensions = crl.tbs_cert_list.revoked_certificates.as_mut().unwrap()[0].crl_entry_extensions.as_mut();
        extensions.unwrap()[1].extn_value = der::asn1::OctetString::new([5, 0]).unwrap();
    });
    must_judge([
        ("superseded", listed(&[routine(5)]), REVOKED_LATER),
        ("in the second of the timestamp", listed(&[routine(1)]), REVOKED),
        ("affiliation changed", listed(&[entry(DOCTOR, 5, AffiliationChanged)]), REVOKED_LATER),
        ("no reason", listed(&[entry(DOCTOR, 5, None)]), REVOKED),
        ("unspecified", listed(&[entry(DOCTOR, 5, Unspecified)]), REVOKED),
        ("on hold", listed(&[entry(DOCTOR, 5, CertificateHold)]), REVOKED),
        ("privilege withdrawn", listed(&[entry(DOCTOR, 5, PrivilegeWithdrawn)]), REVOKED),
        ("compromised", listed(&[stolen()]), REVOKED),
        ("compromised, and then expired", expired.knowing([ca.crl(&[stolen()])]), REVOKED),
        ("listed twice", listed(&[routine(5), stolen()]), REVOKED),
        ("listed twice, the compromise first", listed(&[stolen(), routine(5)]), REVOKED),
        ("listed with two dates", listed(&[routine(5), routine(-1)]), REVOKED),
        ("a reason in each CRL", listed(&[routine(5)]).knowing([ca.dated_crl(2, 10, &[stolen()])]), REVOKED),
        ("a date in each CRL", listed(&[routine(5)]).knowing([ca.dated_crl(2, 10, &[routine(-1)])]), REVOKED),
        ("invalid before the timestamp", listed(&[invalid(5, -1)]), REVOKED),
        ("invalid since an unreadable date", case.knowing([unreadable]), REVOKED),
        ("superseded while on hold", listed(&[routine(5), entry(DOCTOR, 4, CertificateHold)]), REVOKED),
        ("invalid after the timestamp", listed(&[invalid(5, 2)]), REVOKED_LATER),
        ("invalid only after the revocation", listed(&[invalid(-1, 5)]), REVOKED),
    ]);
}

#[test]
fn crl_freshness_is_not_judged_at_timestamp() {
    let ca = Ca::new("Signing");
    let later = |case: Case| case.under(&ca).with(|case| case.now = 1000);
    let (case, expired) = (later(ca.prescription()), later(ca.prescription_with(expiring(500))));
    let ended = case.stamped(1).knowing([ca.dated_crl(2, NOW, &[entry(DOCTOR, 5, Superseded)])]);
    let stale_and_ended = "Passed NotChecked [revocation-not-checked revoked-later] refused: revocation-not-checked";
    must_judge([
        ("stale", case.clone(), NO_CRL),
        ("fresh at the timestamp", case.stamped(NOW), NO_CRL),
        ("fresh at the given time", case.at(NOW), CLEAN),
        ("fresh at the given time, after a timestamp", case.stamped(1).at(NOW), CLEAN),
        ("stale at the given time", ca.prescription().under(&ca).at(1000), NO_CRL),
        ("stale, with a later revocation", ended, stale_and_ended),
        ("expired after the given time", expired.at(NOW), CLEAN),
        ("a CRL from after her expiry", later(ca.prescription_with(expiring(5))).at(4), NO_CRL),
        ("revoked after the given time", case.knowing([ca.crl(&[entry(DOCTOR, 5, Superseded)])]).at(4), REVOKED_LATER),
        ("expired before the given time", expired.at(600), BAD_CHAIN),
        ("expired between the timestamp and the given time", expired.stamped(1).at(600), CLEAN),
    ]);
}

#[test]
fn the_time_of_judgement_is_never_the_signers() {
    let ca = Ca::new("Signing");
    let case = ca.prescription().under(&ca);
    let wrong_list = case.stamped(1).with(|case| case.options.anchors.append(&mut case.options.timestamp_anchors));
    let twice = |first, second| {
        let (other, end) = (case.stamped(second).xml, "</xa:UnsignedSignatureProperties>");
        let stamp = &other[other.find("<xa:SignatureTimeStamp").unwrap()..other.find(end).unwrap()];
        case.stamped(first).with(|case| case.xml.insert_str(case.xml.find(end).unwrap(), stamp))
    };
    for (case, expected) in [
        (twice(1, 3), "2026-04-01T03:00:00Z"),
        (twice(3, 1), "2026-04-01T03:00:00Z"),
        (case.at(2), "2026-04-01T02:00:00Z"),
        (case.stamped(1), "2026-04-01T01:00:00Z"),
        (case.stamped(1).at(2), "2026-04-01T01:00:00Z"),
        (wrong_list, "2026-04-03T00:00:00Z"),
        (case, "2026-04-03T00:00:00Z"),
    ] {
        assert_eq!(case.report().signatures[0].checked_at.as_deref(), Some(expected));
    }
    let starting = |at, claimed| {
        let doctor = ca.rsa_doctor_with(DOCTOR, NAME, |params| set_validity(params, hour(at), hour(1000)));
        claiming(doctor, claimed).under(&ca)
    };
    must_judge([
        ("not valid yet", starting(NOW + 1, Some(NOW + 2)), BAD_CHAIN),
        ("not valid yet, without a SigningTime", starting(NOW + 1, None), BAD_CHAIN),
        ("not yet valid at the timestamp", starting(2, Some(3)).stamped(1), BAD_CHAIN),
        ("not yet valid at the SigningTime", starting(2, Some(1)), BAD_CHAIN),
    ]);
}

#[test]
fn a_signing_time_that_does_not_fit_gets_its_own_warning() {
    let ca = Ca::new("Signing");
    let case = |at| claiming(ca.rsa_doctor(DOCTOR, NAME), at).under(&ca);
    let later = |at| case(Some(at)).with(|case| case.now = 100);
    let ahead = "Passed Passed [signing-time-ahead] dispensed";
    let differs = "Passed Passed [issue-date-differs] dispensed";
    must_judge([
        ("none", case(None), CLEAN),
        ("now", case(Some(NOW)), CLEAN),
        ("after now", case(Some(NOW + 1)), ahead),
        ("after the timestamp", case(Some(2)).stamped(1), ahead),
        ("after the given time", later(NOW + 1).at(NOW), ahead),
        ("on the day before", later(-10), differs),
        ("at midnight in Japan", later(-9), CLEAN),
        ("on the fourth day", later(86), CLEAN),
        ("on the fifth day", later(87), differs),
        ("years ahead", later(20_000), "Passed Passed [issue-date-differs signing-time-ahead] dispensed"),
    ]);
}

#[test]
fn no_timestamp_spares_a_prescription_whose_day_of_issue_is_unreadable() {
    let (ca, data) = (Ca::new("Signing"), sample::prescription_data());
    let postdated = BASE64.encode(data.replace("51,20260401", "51,令和9年6月1日"));
    let xml = sample::new_prescription().replace(&BASE64.encode(data), &postdated);
    let case = Case::of(ca.rsa_doctor(DOCTOR, NAME).sign(&xml, DocumentKind::Prescription)).stamped(1);
    let case = case.trusting(&[&ca.der]).knowing([ca.crl(&[entry(DOCTOR, 5, Superseded)])]);
    must_judge([("an era", case, "Passed NotChecked [issue-date-differs revoked-unproven] refused: revoked-unproven")]);
}

#[test]
fn a_root_that_was_issued_again_vouches_for_what_was_stamped_before() {
    let (root, signing) = (Ca::new("Root"), Ca::new("Signing"));
    let starting_later = |params: &mut rcgen::CertificateParams| set_validity(params, hour(24), hour(1000));
    let (root_again, signing_again) =
        (root.link_with(2, &root, starting_later), root.link_with(3, &signing, starting_later));
    let case = signing.prescription().stamped(1);
    let under = |cas: &[&Vec<u8>]| case.trusting(cas).knowing([signing.crl(&[]), root.crl(&[])]);
    must_judge([
        ("the root", under(&[&root_again, &root.link(4, &signing)]), CLEAN),
        ("a CA below the root is no anchor", under(&[&root.der, &signing_again]), BAD_CHAIN),
    ]);
}

#[test]
fn a_verdict_names_the_doctor_and_warns_once_the_period_has_ended() {
    let ca = Ca::new("Signing");
    let signed = |last_day: &str| {
        let data = sample::prescription_data().replace("\n101,", &format!("\n{last_day}101,"));
        let xml = warifu_document::prescription_of_data(data.as_bytes());
        ca.rsa_doctor(DOCTOR, NAME).sign(&xml, DocumentKind::Prescription)
    };
    let warns = |xml: String, now| {
        let report = Case::of(xml).trusting(&[&ca.der]).with(|case| case.now = now).report();
        assert!(
            report.signatures[0].signer.as_ref().unwrap().name == Some(NAME.into())
                && report.to_string().contains(NAME)
        );
        report.signatures[0].has_concern(Concern::PeriodEnded)
    };
    // Hour 0 is 09:00 on the day of issue.
    assert_eq!([86, 87].map(|now| warns(signed(""), now)), [false, true]);
    assert_eq!([206, 207].map(|now| warns(signed("52,20260409\n"), now)), [false, true]);
    let dispensed = |at| {
        let data = sample::dispensing_data_on(hour(at), "");
        warifu_document::dispensing_of_data(data.as_bytes(), &signed("")).unwrap()
    };
    assert_eq!([86, 87].map(|at| warns(dispensed(at), 1000)), [false, true], "the day of dispensing counts");
    let is_early = |at| Case::of(dispensed(at)).report().signatures[0].has_concern(Concern::DispensedEarly);
    assert_eq!([-10, -9].map(is_early), [true, false]);
}
