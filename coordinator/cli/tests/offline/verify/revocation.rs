//! The CRLs that count for a verdict, and the gaps that they leave.

use rcgen::RevocationReason::{CaCompromise, CertificateHold, KeyCompromise, RemoveFromCrl, Superseded};
use warifu_client::verify::{Verifier, VerifyOptions};
use warifu_testkit::resign_crl;
use x509_cert::ext::Extension;

use super::case::{
    CLEAN, DOCTOR, NO_CRL, NOW, REVOKED, REVOKED_UNPROVEN, entry, expiring, hour, must_judge, parse_crl, point,
};
use super::support::{Ca, PRODUCTION_POLICY, forged};
use crate::support::command::must_contain;

/// Two values of issuingDistributionPoint.
const ONLY_CAS: (&str, &[u8]) = ("2.5.29.28", &[0x30, 3, 0x82, 1, 0xff]);
const ONLY_COMPROMISES: (&str, &[u8]) = ("2.5.29.28", &[0x30, 4, 0x83, 2, 6, 0x40]);

fn extended(ca: &Ca, crl: &[u8], (id, value): (&str, &[u8])) -> Vec<u8> {
    let extn_value = der::asn1::OctetString::new(value).unwrap();
    let extension = Extension { extn_id: id.parse().unwrap(), critical: true, extn_value };
    resign_crl(crl, &ca.issuer.key, |crl| crl.tbs_cert_list.crl_extensions.as_mut().unwrap().push(extension))
}

/// Turns a CRL into a delta on CRL number 1.
fn delta(ca: &Ca, crl: &[u8]) -> Vec<u8> {
    extended(ca, crl, ("2.5.29.27", &[2, 1, 1]))
}

#[test]
fn any_crl_that_lists_her_counts_unless_a_later_one_releases_a_hold() {
    let ca = Ca::new("Signing");
    let case = ca.prescription().trusting(&[&ca.der]);
    let listing = |number, at, reason| ca.dated_crl(number, at, &[entry(DOCTOR, -200, reason)]);
    let empty = |number, at| ca.dated_crl(number, at, &[]);
    let (stolen, held) =
        (case.knowing([listing(5, 10, KeyCompromise)]), case.knowing([listing(5, 10, CertificateHold)]));
    let bare =
        resign_crl(&listing(1, 10, KeyCompromise), &ca.issuer.key, |crl| crl.tbs_cert_list.crl_extensions = None);
    must_judge([
        ("no CRL", case.clone(), NO_CRL),
        ("another doctor", case.knowing([ca.crl(&[entry(DOCTOR + 1, 1, None)])]), CLEAN),
        ("a stale CRL", case.knowing([listing(1, -100, KeyCompromise)]), REVOKED),
        ("a CRL without number and key identifier", case.knowing([bare]), REVOKED),
        ("the number went back", stolen.knowing([empty(9, 5)]), REVOKED),
        ("the number stayed", stolen.knowing([empty(5, 5)]), REVOKED),
        ("number and date stayed", stolen.knowing([empty(5, 10)]), REVOKED),
        ("later CRLs drop her", stolen.knowing([empty(6, 20), empty(7, 30)]), REVOKED),
        ("a compromise becomes a hold", stolen.knowing([listing(6, 20, CertificateHold), empty(7, 30)]), REVOKED),
        ("a stale CRL has the higher number", case.knowing([empty(9, -100), empty(1, 10)]), CLEAN),
        ("released", held.knowing([empty(6, 20)]), CLEAN),
        ("released under a lower number", held.knowing([empty(1, 20)]), CLEAN),
        ("held under a lower number", held.knowing([empty(9, 5)]), REVOKED),
        ("held in one of two CRLs of a date", held.knowing([empty(5, 10)]), REVOKED),
        ("held again", held.knowing([empty(6, 20), listing(7, 30, CertificateHold)]), REVOKED),
        ("held, and not listed out of scope", held.knowing([ca.crl_for("nurses", &[])]), REVOKED),
    ]);
}

#[test]
fn a_partial_crl_proves_only_a_revocation() {
    let ca = Ca::new("Signing");
    let case = ca.prescription().trusting(&[&ca.der]);
    let (base, held) = (ca.dated_crl(1, 10, &[]), ca.dated_crl(1, 10, &[entry(DOCTOR, 1, CertificateHold)]));
    let listing = |reason| delta(&ca, &ca.dated_crl(2, 20, &[entry(DOCTOR, 15, reason)]));
    let empty = || delta(&ca, &ca.dated_crl(2, 20, &[]));
    let for_one_reason = |entries: &[_]| extended(&ca, &ca.crl(entries), ONLY_COMPROMISES);
    let based = case.knowing([base]);
    must_judge([
        ("empty and alone", case.knowing([empty()]), NO_CRL),
        ("empty, with its base", based.knowing([empty()]), CLEAN),
        ("empty, after a hold", case.knowing([held, empty()]), REVOKED),
        ("a compromise", based.knowing([listing(KeyCompromise)]), REVOKED),
        ("a hold", based.knowing([listing(CertificateHold)]), REVOKED),
        ("a hold that was released", case.knowing([listing(CertificateHold), ca.dated_crl(3, 30, &[])]), CLEAN),
        ("empty, for one reason", case.knowing([for_one_reason(&[])]), NO_CRL),
        ("listed for that reason", based.knowing([for_one_reason(&[entry(DOCTOR, 1, KeyCompromise)])]), REVOKED),
        ("a removal", based.knowing([listing(RemoveFromCrl)]), CLEAN),
    ]);
}

#[test]
fn a_crl_in_the_document_proves_only_a_revocation() {
    let [root, ca] = ["Root", "Signing"].map(Ca::new);
    let (case, link) = (ca.prescription().under(&root), root.link(1, &ca));
    let listed = case.trusting(&[&link]);
    let known = listed.knowing([ca.crl(&[])]);
    let listing = |reason| ca.dated_crl(1, 10, &[entry(DOCTOR, 5, reason)]);
    must_judge([
        ("fresh and empty", listed.carrying(&[], &[&ca.crl(&[])]), NO_CRL),
        ("a compromise", known.carrying(&[], &[&listing(KeyCompromise)]), REVOKED),
        ("a routine revocation", known.carrying(&[], &[&listing(Superseded)]), REVOKED_UNPROVEN),
        ("of a CA in the document", case.carrying(&[&link], &[&listing(KeyCompromise)]), REVOKED),
        ("a revoked CA", known.carrying(&[], &[&root.crl(&[entry(1, 5, CaCompromise)])]), REVOKED),
        ("a hold", listed.carrying(&[], &[&listing(CertificateHold)]), REVOKED),
        ("a hold that was released", known.carrying(&[], &[&listing(CertificateHold)]), CLEAN),
        ("a release", listed.knowing([listing(CertificateHold)]).carrying(&[], &[&ca.crl(&[])]), REVOKED),
        ("out of scope", known.carrying(&[], &[&ca.crl_for("nurses", &[DOCTOR])]), CLEAN),
        ("forged", known.carrying(&[], &[&forged(listing(KeyCompromise))]), CLEAN),
        ("after a damaged one", known.carrying(&[], &[&vec![0x30, 0], &listing(KeyCompromise)]), REVOKED),
    ]);
}

#[test]
fn a_listing_by_any_trusted_key_of_her_cas_name_counts() {
    let [root, old, new] = ["Root", "Signing", "Signing"].map(Ca::new);
    let case = old.prescription().trusting(&[&root.link(1, &old)]).under(&root);
    let (both, listing) = (case.trusting(&[&root.link(2, &new)]), || new.crl(&[entry(DOCTOR, 1, KeyCompromise)]));
    let link = old.link_with(3, &new, |params| params.crl_distribution_points = vec![point("cas")]);
    let unnamed = case.trusting(&[&link]).knowing([new.crl(&[])]);
    let linked = unnamed.naming_crl_signer(&link);
    let under_new = new.prescription().trusting(&[&old.der, &link]);
    must_judge([
        ("listed by the new key", both.knowing([listing()]), REVOKED),
        ("listed by the new key only", both.knowing([listing(), old.crl(&[])]), REVOKED),
        ("not listed by the new key", both.knowing([new.crl(&[])]), NO_CRL),
        ("not listed by a linked key that no setting names", unnamed.knowing([old.crl_for("cas", &[])]), NO_CRL),
        ("not listed by a linked key", linked.knowing([old.crl_for("cas", &[])]), CLEAN),
        ("not listed by a linked key that is compromised", linked.knowing([old.crl_for("cas", &[3])]), NO_CRL),
        ("a key's own link certificate", under_new.knowing([new.crl(&[])]), NO_CRL),
        ("listed by a namesake", case.knowing([old.crl(&[])]).carrying(&[&new.der], &[&listing()]), CLEAN),
    ]);
}

#[test]
fn adding_crl_undoes_no_revocation() {
    let ca = Ca::new("Signing");
    let case = ca.prescription().trusting(&[&ca.der]);
    let (verifier, stolen) = (case.verifier(), || entry(DOCTOR, 1, KeyCompromise));
    let first = ca.dated_crl(5, 10, &[stolen(), entry(8, 1, CertificateHold)]);
    for (what, crl, expected) in [
        ("the first", first.clone(), Some(true)),
        ("the same", first, Some(true)),
        ("an earlier one with a higher number", ca.dated_crl(9, 5, &[]), Some(false)),
        ("another series", ca.crl_for("nurses", &[]), Some(true)),
        ("a release under a lower number", ca.dated_crl(1, 20, &[stolen()]), Some(true)),
        ("one without her", ca.dated_crl(2, 30, &[]), Some(true)),
        ("from the future", ca.dated_crl(4, NOW + 1, &[]), None),
        ("of a namesake", Ca::new("Signing").crl(&[]), None),
        ("forged", forged(ca.crl(&[])), None),
    ] {
        let added = verifier.add_crl(&parse_crl(&crl), hour(NOW));
        assert_eq!(added.ok(), expected, "{what}");
    }
    assert_eq!(case.outcome(&case.verifier().succeeding(&verifier)), REVOKED);
}

#[test]
fn the_crls_of_a_ca_count_no_more_once_it_is_off_the_list() {
    let [ca, namesake] = ["Signing", "Signing"].map(Ca::new);
    let case = ca.prescription().under(&ca);
    let earlier = case.trusting(&[&namesake.der]).knowing([namesake.crl(&[entry(DOCTOR, 1, None)])]).verifier();
    assert_eq!(case.outcome(&case.verifier().succeeding(&earlier)), CLEAN);
}

#[test]
fn the_gaps_name_each_ca_whose_doctors_would_not_pass() {
    let [root, ca] = ["Root", "Signing"].map(Ca::new);
    let link = root.link_with(1, &ca, |params| params.crl_distribution_points = vec![point("cas")]);
    let case = ca.prescription();
    let listed = case.trusting(&[&root.der, &link]);
    let known = listed.knowing([ca.crl(&[])]);
    let (rooted, superseded) =
        (listed.knowing([root.crl(&[])]), known.knowing([root.crl(&[entry(1, -20, Superseded)])]));
    for (what, case, expected) in [
        ("all CRLs", known.knowing([root.crl_for("cas", &[])]), &[][..]),
        ("no CRL of the signing CA", rooted.clone(), &["Signing", "CRL"]),
        ("a stale CRL", rooted.knowing([ca.dated_crl(1, -100, &[])]), &["Signing", "CRL"]),
        ("a CRL for CAs only", rooted.knowing([extended(&ca, &ca.crl(&[]), ONLY_CAS)]), &["Signing", "CRL"]),
        ("a delta CRL", rooted.knowing([delta(&ca, &ca.crl(&[]))]), &["Signing", "CRL"]),
        ("no CRL of the root", known.clone(), &["Root", "CRL"]),
        ("the root's CRL for itself", known.knowing([root.crl_for("root", &[])]), &["Signing", "Root", "CRL"]),
        ("a revoked CA", superseded.clone(), &["Signing", "revoked"]),
        ("a CA that was issued again", superseded.trusting(&[&root.link(2, &ca)]), &[]),
        ("an expired CA", case.under(&root).trusting(&[&root.link_with(1, &ca, expiring(1))]), &[]),
        ("a pinned CA", case.pinning(&link, PRODUCTION_POLICY), &[]),
        ("a circle", case.trusting(&[&link, &ca.link(2, &root)]), &["Signing", "Root", "path"]),
    ] {
        let gaps = case.verifier().gaps(hour(NOW)).join("\n");
        assert_eq!(gaps.is_empty(), expected.is_empty(), "{what}: {gaps}");
        must_contain(&gaps, expected).expect(what);
    }
    assert_eq!(Verifier::new(VerifyOptions::default(), &[]).gaps(hour(NOW)), [""; 0]);
}

#[test]
fn a_verdict_reveals_a_crl_that_covers_no_doctor_until_the_right_one_comes() {
    let ca = Ca::new("Signing");
    let case = ca.prescription().trusting(&[&ca.der]).knowing([ca.crl_for("nurses", &[])]);
    let verifier = case.verifier();
    assert_eq!(case.outcome(&verifier), NO_CRL);
    let gaps = verifier.gaps(hour(NOW));
    assert!(matches!(&gaps[..], [one] if one.contains("Signing")), "{gaps:?}");
    let warning = case.report().signatures.remove(0).warnings.remove(0);
    assert!(warning.en.contains("Taro Shiken") && warning.ja.contains("Taro Shiken"), "{warning:?}");
    verifier.add_crl(&parse_crl(&ca.crl(&[])), hour(NOW)).unwrap();
    assert_eq!(verifier.gaps(hour(NOW)), [""; 0]);
}
