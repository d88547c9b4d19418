//! The search for a clean path, among CAs that were revoked, issued again or certified by each other.

use der::{Decode as _, Encode as _};
use rcgen::RevocationReason::{
    AffiliationChanged, CaCompromise, CertificateHold, CessationOfOperation, KeyCompromise, Superseded,
};
use rcgen::{BasicConstraints, CustomExtension, GeneralSubtree, IsCa, KeyUsagePurpose, NameConstraints};
use warifu_client::verify::Verdict;
use warifu_testkit::{resign, set_validity};
use x509_cert::ext::pkix::AuthorityKeyIdentifier;
use x509_cert::ext::pkix::name::GeneralName;

use super::case::{
    BAD_CHAIN, CLEAN, Case, DOCTOR, EXPIRED_UNPROVEN, NAME, NO_CRL, REVOKED, UNKNOWN_ISSUER, entry, expiring, hour,
    must_judge, point,
};
use super::forms::signed_with_key_info;
use super::support::{Ca, forged, problems};

#[test]
fn every_link_up_to_the_topmost_listed_ca_is_checked() {
    // The middle is a policy CA, or the root's new key, for which the old key's CRL speaks too once it is named.
    for (middle, without_its_crl) in [("Middle", NO_CRL), ("Root", CLEAN)] {
        let [root, middle, ca] = ["Root", middle, "Signing"].map(Ca::new);
        let (upper, lower) = (root.link(1, &middle), middle.link(2, &ca));
        let below = ca.prescription().trusting(&[&lower]).knowing([ca.crl(&[])]);
        let listed = below.trusting(&[&root.der, &upper]).naming_crl_signer(&root.der);
        let known = listed.knowing([middle.crl(&[])]);
        let through = |upper| below.trusting(&[&upper]).under(&root);
        let no_ca_below =
            root.link_with(1, &middle, |params| params.is_ca = IsCa::Ca(BasicConstraints::Constrained(0)));
        let only_crls = root.link_with(1, &middle, |params| params.key_usages = vec![KeyUsagePurpose::CrlSign]);
        must_judge([
            ("the signing CA alone", below.clone(), CLEAN),
            ("all CRLs", known.knowing([root.crl(&[])]), CLEAN),
            ("each file twice", known.under(&root).under(&root).trusting(&[&upper, &lower]), CLEAN),
            ("no CRL of the root", known.clone(), NO_CRL),
            ("a stale CRL of the root", known.knowing([root.dated_crl(1, -100, &[])]), NO_CRL),
            ("no CRL of the middle", listed.knowing([root.crl(&[])]), without_its_crl),
            ("the middle is revoked", known.knowing([root.crl(&[entry(1, 1, CaCompromise)])]), REVOKED),
            ("the signing CA is revoked", listed.knowing([middle.crl(&[entry(2, 1, CaCompromise)])]), REVOKED),
            ("her serial number at another CA", known.knowing([root.crl(&[entry(DOCTOR, 1, None)])]), CLEAN),
            ("the middle has expired", through(root.link_with(1, &middle, expiring(-20))), BAD_CHAIN),
            ("the path is too long", through(no_ca_below), BAD_CHAIN),
            ("the middle may not certify", through(only_crls), BAD_CHAIN),
        ]);
    }
}

#[test]
fn reissued_ca_survives_routine_revocation_not_compromise() {
    let [root, ca, new_key] = ["Root", "Signing", "Signing"].map(Ca::new);
    let (old, new) = (root.link(1, &ca), root.link(2, &ca));
    // As in HPKI, her certificate names the serial number of the CA's old one.
    let named = x509_cert::Certificate::from_der(&old).unwrap().tbs_certificate;
    let authority = AuthorityKeyIdentifier {
        key_identifier: der::asn1::OctetString::new(ca.certificate().subject_key_id().unwrap()).ok(),
        authority_cert_issuer: Some(vec![GeneralName::DirectoryName(named.issuer)]),
        authority_cert_serial_number: Some(named.serial_number),
    };
    let doctor = ca.rsa_doctor_with(DOCTOR, NAME, |params| {
        params.use_authority_key_identifier_extension = false;
        params.custom_extensions.push(CustomExtension::from_oid_content(&[2, 5, 29, 35], authority.to_der().unwrap()));
    });
    let ending = |case: &Case, reason| case.knowing([root.crl(&[entry(1, -20, reason)])]);
    for case in [
        Case::by(&doctor).trusting(&[&old, &new]),
        Case::of(signed_with_key_info(&doctor, &old)).trusting(&[&new]),
        Case::by(&doctor).carrying(&[&new], &[]).trusting(&[&old]),
    ] {
        let listed = case.trusting(&[&root.der]);
        let known = listed.knowing([ca.crl(&[])]);
        let both = root.crl(&[entry(1, -20, Superseded), entry(2, -20, Superseded)]);
        must_judge([
            ("superseded", ending(&known, Superseded), CLEAN),
            ("affiliation changed", ending(&known, AffiliationChanged), CLEAN),
            ("ceased", ending(&known, CessationOfOperation), CLEAN),
            ("superseded, and the new path lacks a CRL", ending(&listed, Superseded), NO_CRL),
            ("on hold", ending(&known, CertificateHold), CLEAN),
            ("on hold, and the new path lacks a CRL", ending(&listed, CertificateHold), REVOKED),
            ("both superseded", known.knowing([both]), REVOKED),
            ("key compromise", ending(&known, KeyCompromise), REVOKED),
            ("CA compromise", ending(&known, CaCompromise), REVOKED),
        ]);
    }
    let case = Case::by(&doctor).trusting(&[&root.der]).knowing([ca.crl(&[])]);
    let (only_old, expired) = (ending(&case.trusting(&[&old]), Superseded), root.link_with(1, &ca, expiring(-20)));
    let forged = forged(new.clone());
    let only_crls = root.link_with(2, &ca, |params| params.key_usages = vec![KeyUsagePurpose::CrlSign]);
    let expired_since = root.link_with(2, &ca, expiring(5));
    let predecessor = root.link_with(2, &ca, |params| set_validity(params, hour(-9000), hour(5)));
    must_judge([
        ("issued again for CRLs only", case.trusting(&[&only_crls]), BAD_CHAIN),
        ("not issued again", only_old.clone(), REVOKED),
        ("issued again for another key", only_old.trusting(&[&root.link(2, &new_key)]), REVOKED),
        ("a successor that has expired since", only_old.trusting(&[&expired_since]), EXPIRED_UNPROVEN),
        ("a predecessor", only_old.carrying(&[&predecessor], &[]), REVOKED),
        ("a forged successor", only_old.carrying(&[&forged], &[]), REVOKED),
        ("a forged successor in the list", only_old.trusting(&[&forged]), REVOKED),
        ("a self-signed successor", only_old.carrying(&[&ca.der], &[]), REVOKED),
        ("the old one has expired", case.trusting(&[&expired, &new]).knowing([root.crl(&[])]), CLEAN),
    ]);
    let report = ending(&case.trusting(&[&expired, &new]), KeyCompromise).report();
    assert!(problems(&report).contains("is revoked"), "a compromise outlasts its certificate: {report}");
}

#[test]
fn one_clean_path_suffices_unless_its_key_is_compromised() {
    let [first, second, ca] = ["First", "Second", "Signing"].map(Ca::new);
    let one = ca.prescription().trusting(&[&first.der, &first.link(1, &ca)]).knowing([ca.crl(&[])]);
    let two = one.trusting(&[&second.der, &second.link(1, &ca)]);
    let ended = |reason| first.crl(&[entry(1, -20, reason)]);
    let stranger = one.carrying(&[&second.der, &second.link(1, &ca)], &[&second.crl(&[entry(1, -20, CaCompromise)])]);
    let forgery = one.carrying(&[&forged(first.link(5, &ca))], &[]);
    must_judge([
        ("a forgery has a revoked serial", forgery.knowing([first.crl(&[entry(5, 1, KeyCompromise)])]), CLEAN),
        ("both lack a CRL", two.clone(), NO_CRL),
        ("one lacks a CRL", two.knowing([second.crl(&[])]), CLEAN),
        ("one is revoked", two.knowing([ended(Superseded), second.crl(&[])]), CLEAN),
        ("one is revoked, and one lacks a CRL", two.knowing([ended(Superseded)]), REVOKED),
        ("one is compromised", two.knowing([ended(CaCompromise), second.crl(&[])]), REVOKED),
        ("a compromised key is also a root", one.trusting(&[&ca.der]).knowing([ended(CaCompromise)]), REVOKED),
        ("a stranger calls it compromised", stranger.knowing([first.crl(&[])]), CLEAN),
    ]);
}

#[test]
fn a_certificate_in_the_document_completes_a_path_but_is_no_anchor() {
    let [root, middle, ca] = ["Root", "Middle", "Signing"].map(Ca::new);
    let (case, upper, lower) = (ca.prescription(), root.link(1, &middle), middle.link(2, &ca));
    let no_ca = root.link_with(1, &ca, |params| params.is_ca = IsCa::ExplicitNoCa);
    let complete = case.carrying(&[&lower, &upper], &[]).trusting(&[&root.der]);
    must_judge([
        ("no intermediate", case.under(&root), UNKNOWN_ISSUER),
        ("her own root", case.carrying(&[&ca.der], &[&ca.crl(&[])]).under(&root), UNKNOWN_ISSUER),
        ("two intermediates", complete.knowing([root.crl(&[])]), NO_CRL),
        ("a revoked intermediate", complete.knowing([root.crl(&[entry(1, 1, None)])]), REVOKED),
        ("an intermediate that is no CA", case.carrying(&[&no_ca], &[]).under(&root), BAD_CHAIN),
    ]);
    let report = case.carrying(&[&no_ca], &[]).under(&root).report();
    assert!(problems(&report).contains("it is not a CA certificate"), "refused before AWS-LC reads it: {report}");

    let verifier = complete.knowing([root.crl(&[])]).verifier();
    complete.outcome(&verifier);
    let gaps = verifier.gaps(hour(complete.now));
    assert!(gaps.iter().any(|gap| gap.contains("Signing") && gap.contains("no fresh CRL")), "{gaps:?}");
    assert_eq!(case.under(&Ca::new("Other")).verifier().succeeding(&verifier).gaps(hour(case.now)).len(), 1);
}

#[test]
fn the_constraints_of_each_certificate_hold() {
    let [root, ca] = ["Root", "Signing"].map(Ca::new);
    let (case, link) = (ca.prescription().knowing([ca.crl(&[]), root.crl(&[])]), root.link(1, &ca));
    let root_of =
        |length| root.link_with(9, &root, |params| params.is_ca = IsCa::Ca(BasicConstraints::Constrained(length)));
    let excluding = |host: &str| {
        let excluded_subtrees = vec![GeneralSubtree::DnsName(host.to_owned())];
        let names = NameConstraints { permitted_subtrees: Vec::new(), excluded_subtrees };
        let case = ca.prescription_with(|params| {
            params.custom_extensions.retain(|extension| extension.oid_components().ne([2, 5, 29, 17]));
            params.subject_alt_names = vec![rcgen::SanType::DnsName("clinic.example".try_into().unwrap())];
        });
        case.trusting(&[&root.link_with(1, &ca, |params| params.name_constraints = Some(names))]).under(&root)
    };
    let for_logins = ca.prescription_with(|params| params.key_usages.push(KeyUsagePurpose::DigitalSignature));
    must_judge([
        ("a root that allows one CA below it", case.trusting(&[&root_of(1), &link]), CLEAN),
        ("a root that allows none", case.trusting(&[&root_of(0), &link]), BAD_CHAIN),
        ("another name is excluded", excluding("other.example"), NO_CRL),
        ("her name is excluded", excluding("clinic.example"), BAD_CHAIN),
        ("a key that also serves for logins", for_logins.under(&ca), BAD_CHAIN),
    ]);
}

#[test]
fn the_signature_of_a_root_on_itself_may_use_sha_1() {
    let [root, new_key, ca] = ["Root", "Root", "Signing"].map(Ca::new);
    let with_sha_1 = |der: &[u8]| {
        resign(der, &root.issuer.key, |certificate| {
            // ecdsa-with-SHA1
            certificate.signature_algorithm.oid = "1.2.840.10045.4.1".parse().unwrap();
            certificate.tbs_certificate.signature.oid = certificate.signature_algorithm.oid;
        })
    };
    let case = ca.prescription().trusting(&[&with_sha_1(&root.der), &root.link(1, &ca)]).knowing([ca.crl(&[])]);
    let under_new_key = new_key.prescription().carrying(&[&with_sha_1(&root.link(2, &new_key))], &[]);
    must_judge([
        ("clean", case.knowing([root.crl(&[])]), CLEAN),
        ("revoked", case.knowing([root.crl(&[entry(1, 1, None)])]), REVOKED),
        ("a link to a new key", under_new_key.under(&root), BAD_CHAIN),
    ]);
}

#[test]
fn a_root_that_changed_its_key_serves_with_both_link_certificates() {
    let [old, new, ca] = ["Root", "Root", "Signing"].map(Ca::new);
    let links = [&old.link(1, &new), &new.link(2, &old), &new.link(3, &ca)];
    let case = ca.prescription().trusting(&links).knowing([&old, &new, &ca].map(|one| one.crl(&[])));
    let revoked_by_old = case.trusting(&[&new.link(9, &new)]).knowing([old.crl(&[entry(9, 1, None)])]);
    must_judge([
        ("the old root", case.trusting(&[&old.der]), CLEAN),
        ("the new root", case.trusting(&[&new.der]), CLEAN),
        ("the old key revoked the new root's serial", revoked_by_old, CLEAN),
        ("both", case.trusting(&[&old.der, &new.der]), CLEAN),
    ]);
}

#[test]
fn cas_that_certify_each_other_in_a_circle_are_refused() {
    let root = Ca::new("Root");
    for count in [2, 6] {
        let all = Vec::from_iter((0..count).map(|number| Ca::new(&format!("Circle {number}"))));
        let links = all.iter().flat_map(|one| {
            (1..).zip(&all).filter(|(_, other)| other.der != one.der).map(|(serial, other)| one.link(serial, other))
        });
        let links = Vec::from_iter(links);
        let (case, links) = (all[0].prescription().under(&root), Vec::from_iter(&links));
        for case in [case.trusting(&links), case.carrying(&links, &[])] {
            let report = case.report();
            assert!(report.verdict == Verdict::Invalid, "{count}: {report}");
        }
    }
}

/// Otherwise a signer could bury a revoked path under paths that only lack a CRL.
#[test]
fn a_search_that_reaches_its_bound_fails() {
    let all = ["Root", "First", "Second", "Third", "Fourth", "Signing"].map(Ca::new);
    let links = Vec::from_iter(all.windows(2).flat_map(|pair| (1..=6).map(|serial| pair[0].link(serial, &pair[1]))));
    let report = all[5].prescription().carrying(&Vec::from_iter(&links), &[]).under(&all[0]).report();
    assert!(problems(&report).contains("paths") && report.verdict == Verdict::Invalid, "{report}");
}

#[test]
fn a_crl_speaks_only_for_the_certificates_in_its_scope() {
    let [root, ca] = ["Root", "Signing"].map(Ca::new);
    let link = root.link_with(1, &ca, |params| params.crl_distribution_points = vec![point("cas")]);
    let case = ca.prescription_with(|params| params.crl_distribution_points = vec![point("doctors")]);
    let case = case.trusting(&[&root.der, &link]);
    let right = case.knowing([root.crl_for("cas", &[]), ca.crl_for("doctors", &[])]);
    must_judge([
        ("the root's CRL for itself", case.knowing([root.crl_for("root", &[]), ca.crl(&[])]), NO_CRL),
        ("a CRL for other holders", case.knowing([root.crl(&[]), ca.crl_for("nurses", &[])]), NO_CRL),
        ("both CRLs of the root", right.knowing([root.crl_for("root", &[])]), CLEAN),
        ("listed out of scope", right.knowing([ca.crl_for("nurses", &[DOCTOR])]), CLEAN),
        ("listed in one of two", case.knowing([ca.crl(&[]), ca.crl_for("doctors", &[DOCTOR])]), REVOKED),
    ]);
}

#[test]
fn a_linked_keys_crl_covers_only_a_certificate_that_names_it() {
    let [old, new] = ["Signing", "Signing"].map(Ca::new);
    let case = old.prescription_with(|params| params.crl_distribution_points = vec![point("doctors")]);
    let case = case.trusting(&[&old.der, &old.link(1, &new)]).naming_crl_signer(&new.der);
    must_judge([
        ("named", case.knowing([new.crl_for("doctors", &[])]), CLEAN),
        ("not named", case.knowing([new.crl(&[])]), NO_CRL),
    ]);
}
