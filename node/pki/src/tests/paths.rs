//! Certification paths to an anchor.

use std::assert_matches;
use std::str::FromStr as _;

use rcgen::{
    BasicConstraints, CertificateParams, DnType, ExtendedKeyUsagePurpose, IsCa, KeyPair, KeyUsagePurpose,
    PKCS_ECDSA_P384_SHA384,
};
use warifu_protocol::{AnchorEntry, AnchorKind, Blob, UnixMillis};
use x509_cert::ext::Extension;
use x509_cert::name::Name;

use super::support::{
    CARD_POLICY, DAY, NOW, SIGNING_POLICY, TestCa, card_params, policies, resign, resign_crl, set_validity,
    signing_params,
};
use crate::path::{AnchorError, INTERMEDIATES_MAX};
use crate::{Certificate, Crl, PathError as E, Profile, TrustAnchor, parse_authority, verify_path};

const MNC: AnchorKind = AnchorKind::JpkiUserAuthentication;
const ANY_POLICY: &str = "2.5.29.32.0";

type Edit = fn(&mut CertificateParams);

fn card_key() -> KeyPair {
    KeyPair::generate_for(&PKCS_ECDSA_P384_SHA384).unwrap()
}

fn set_policy(params: &mut CertificateParams, policy: &str) {
    params.custom_extensions = vec![policies(&[policy], true)];
}

fn issue(ca: &TestCa, edit: impl FnOnce(&mut CertificateParams)) -> Certificate {
    let mut params = card_params();
    edit(&mut params);
    Certificate::parse(&ca.issue(&params, &card_key())).unwrap()
}

fn entry(certificate: &[u8], policies: &[&str]) -> AnchorEntry {
    let policies = policies.iter().map(|policy| (*policy).to_owned()).collect();
    AnchorEntry { kind: MNC, certificate: Blob::from(certificate), policies }
}

/// Verifies a card under one pinned CA.
fn verify(card: &Certificate, intermediates: &[Certificate], pinned: &TestCa) -> Result<(), E> {
    verify_path(card, intermediates, &[pinned.anchor(MNC, &[CARD_POLICY])], MNC, NOW).map(drop)
}

#[test]
fn a_card_chains_in_one_or_two_steps() {
    let root = TestCa::root("Root");
    let ca = root.under("CA", |params| set_policy(params, CARD_POLICY));
    let anchors = [root.anchor(MNC, &[CARD_POLICY])];
    let intermediates = [ca.certificate()];

    let direct = verify_path(&issue(&root, |_| {}), &[], &anchors, MNC, NOW).unwrap();
    assert_eq!((direct.issuer(), direct.intermediate()), (&anchors[0].certificate, None));
    let through = verify_path(&issue(&ca, |_| {}), &intermediates, &anchors, MNC, NOW).unwrap();
    assert_eq!((through.issuer(), through.anchor()), (&intermediates[0], &anchors[0]));
}

#[test]
fn a_cached_ca_answers_for_no_other_bytes_key_or_profile() {
    let roots = [TestCa::root("Root"), TestCa::root("Root")];
    let cas = roots.each_ref().map(|root| root.under("CA", |_| {}).certificate());
    for profile in [Profile::Current, Profile::Current, Profile::First] {
        for (ca, root) in [(0, 0), (0, 1), (1, 0), (1, 1)] {
            let cached = parse_authority(profile, cas[ca].der()).unwrap();
            assert_eq!(cached, Certificate::parse_in(profile, cas[ca].der()).unwrap());
            assert_eq!(cached.verify_signature(roots[root].certificate().key()).is_ok(), ca == root);
        }
    }
}

#[test]
fn generations_of_one_name_are_pinned_side_by_side() {
    let [old, new] = [TestCa::root("Card CA"), TestCa::root("Card CA")];
    let anchors = [old.anchor(MNC, &[CARD_POLICY]), new.anchor(MNC, &[CARD_POLICY])];
    for (generation, ca) in [&old, &new].into_iter().enumerate() {
        assert_eq!(verify_path(&issue(ca, |_| {}), &[], &anchors, MNC, NOW).unwrap().anchor(), &anchors[generation]);
        // Without an authorityKeyIdentifier every generation is tried.
        let plain = issue(ca, |params| params.use_authority_key_identifier_extension = false);
        assert_eq!(verify_path(&plain, &[], &anchors, MNC, NOW).unwrap().anchor(), &anchors[generation]);
    }
}

#[test]
fn validity_holds_to_the_second_for_every_certificate_of_the_path() {
    let root = TestCa::root_with("Root", |params| set_validity(params, NOW.minus(9 * DAY), NOW.plus(9 * DAY)));
    let ca = root.under("CA", |params| {
        set_validity(params, NOW.minus(6 * DAY), NOW.plus(6 * DAY));
        params.custom_extensions = vec![policies(&[CARD_POLICY], false)];
    });
    let (anchors, intermediates) = ([root.anchor(MNC, &[CARD_POLICY])], [ca.certificate()]);
    let check = |card: &Certificate, now: UnixMillis| verify_path(card, &intermediates, &anchors, MNC, now).map(|_| ());

    let short = issue(&ca, |params| set_validity(params, NOW.minus(3 * DAY), NOW.plus(3 * DAY)));
    let certificate = short.hash();
    let (not_before, not_after) = (short.not_before(), short.not_after());
    assert_eq!(check(&short, not_before), Ok(()));
    let now = not_before.minus(1);
    assert_eq!(check(&short, now), Err(E::NotYetValid { certificate, not_before, now }));
    assert_eq!(check(&short, not_after.plus(999)), Ok(()));
    let now = not_after.plus(1000);
    assert_eq!(check(&short, now), Err(E::Expired { certificate, not_after, now }));

    let long = issue(&ca, |params| set_validity(params, NOW.minus(30 * DAY), NOW.plus(30 * DAY)));
    let intermediate = intermediates[0].hash();
    for days in [7, 10] {
        let (late, early) = (check(&long, NOW.plus(days * DAY)), check(&long, NOW.minus(days * DAY)));
        assert_matches!(late, Err(E::Expired { certificate, .. }) if certificate == intermediate);
        assert_matches!(early, Err(E::NotYetValid { certificate, .. }) if certificate == intermediate);
    }
    let direct = issue(&root, |params| set_validity(params, NOW.minus(30 * DAY), NOW.plus(30 * DAY)));
    let anchor = anchors[0].certificate.hash();
    assert_matches!(check(&direct, NOW.plus(10 * DAY)), Err(E::Expired { certificate, .. }) if certificate == anchor);
}

#[test]
fn end_entities_outside_the_profile_of_a_card_are_refused() {
    let ca = TestCa::root("Card CA");
    let check = |edit: Edit| verify(&issue(&ca, edit), &[], &ca);
    for (name, verdict) in [
        ("no keyUsage", check(|params| params.key_usages.clear())),
        ("nonRepudiation", check(|params| params.key_usages = vec![KeyUsagePurpose::ContentCommitment])),
        ("digitalSignature and more", check(|params| params.key_usages.push(KeyUsagePurpose::ContentCommitment))),
    ] {
        assert_matches!(verdict, Err(E::EndEntityUsage { .. }), "{name}");
    }
    assert_matches!(check(|params| params.custom_extensions.clear()), Err(E::Policy { .. }));
    assert_matches!(check(|params| set_policy(params, "1.2.392.200149.8.5.1.1.20")), Err(E::Policy { .. }));
    assert_matches!(check(|params| set_policy(params, ANY_POLICY)), Err(E::Policy { .. }));
    let of_a_ca = check(|params| params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained));
    assert_matches!(of_a_ca, Err(E::EndEntityIsCa { .. }));
    let for_time_stamps = check(|params| params.extended_key_usages = vec![ExtendedKeyUsagePurpose::TimeStamping]);
    assert_matches!(for_time_stamps, Err(E::EndEntityPurpose { .. }));
    let fit: [Edit; 4] = [
        |params| params.custom_extensions = vec![policies(&[CARD_POLICY], false)],
        |params| params.custom_extensions = vec![policies(&["1.2.392.200149.8.5.1.3.31", CARD_POLICY], true)],
        |params| params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ClientAuth],
        |params| params.is_ca = IsCa::ExplicitNoCa,
    ];
    for (index, edit) in fit.into_iter().enumerate() {
        assert_eq!(check(edit), Ok(()), "{index}");
    }

    let key_usage = |extension: &&mut Extension| extension.extn_id.to_string() == "2.5.29.15";
    let der = ca.issue(&card_params(), &card_key());
    let lax = resign(&der, &ca.0.key, |parts| {
        parts.tbs_certificate.extensions.as_mut().unwrap().iter_mut().find(key_usage).unwrap().critical = false;
    });
    let lax = Certificate::parse(&lax).unwrap();
    assert_matches!(verify(&lax, &[], &ca), Err(E::EndEntityUsage { .. }), "keyUsage must be critical");
}

#[test]
fn issuers_that_may_not_issue_are_refused() {
    let through = |root: &TestCa, edit: Edit| {
        let ca = root.under("CA", |params| {
            set_policy(params, CARD_POLICY);
            edit(params);
        });
        verify(&issue(&ca, |_| {}), &[ca.certificate()], root)
    };
    let root = TestCa::root("Root");
    assert_matches!(through(&root, |params| params.is_ca = IsCa::ExplicitNoCa), Err(E::NotACa { .. }));
    assert_matches!(through(&root, |params| params.is_ca = IsCa::NoCa), Err(E::NotACa { .. }));
    assert_matches!(through(&root, |params| params.key_usages = vec![KeyUsagePurpose::CrlSign]), Err(E::NotACa { .. }));
    assert_matches!(through(&root, |params| params.key_usages.clear()), Err(E::NotACa { .. }));
    assert_matches!(through(&root, |params| params.custom_extensions.clear()), Err(E::Policy { .. }));
    assert_eq!(through(&root, |params| set_policy(params, ANY_POLICY)), Ok(()));

    let narrow = TestCa::root_with("Narrow", |params| params.is_ca = IsCa::Ca(BasicConstraints::Constrained(0)));
    assert_eq!(verify(&issue(&narrow, |_| {}), &[], &narrow), Ok(()));
    assert_matches!(through(&narrow, |_| {}), Err(E::PathLength { allowed: 0, below: 1, .. }));
    let plain = TestCa::root_with("Plain", |params| params.is_ca = IsCa::NoCa);
    assert_matches!(verify(&issue(&plain, |_| {}), &[], &plain), Err(E::NotACa { .. }), "the anchor is looked at too");
}

#[test]
fn nothing_chains_to_a_stranger() {
    let (ca, stranger) = (TestCa::root("Card CA"), TestCa::root("Other CA"));
    let impostor = TestCa::root_with("Card CA", |params| set_policy(params, CARD_POLICY));
    let card = issue(&ca, |_| {});
    let anchor = |ca: &TestCa, kind| [ca.anchor(kind, &[CARD_POLICY])];
    let no_anchor =
        |anchors: &[TrustAnchor]| matches!(verify_path(&card, &[], anchors, MNC, NOW), Err(E::NoAnchor { .. }));
    assert!(no_anchor(&[]));
    assert!(no_anchor(&anchor(&stranger, MNC)), "another name");
    assert!(no_anchor(&anchor(&impostor, MNC)), "another key identifier");
    assert!(no_anchor(&anchor(&ca, AnchorKind::HpkiAuthentication)), "another kind");

    // The same key under another name is another issuer.
    let mut renamed = ca.0.params.clone();
    renamed.distinguished_name.push(DnType::CommonName, "Renamed CA");
    let der = renamed.self_signed(&ca.0.key).unwrap().der().to_vec();
    let renamed = TrustAnchor { certificate: Certificate::parse(&der).unwrap(), ..ca.anchor(MNC, &[CARD_POLICY]) };
    assert!(no_anchor(&[renamed]));

    // Same name and no key identifier to tell them apart: the signature decides.
    let plain = issue(&ca, |params| params.use_authority_key_identifier_extension = false);
    assert_matches!(verify(&plain, &[], &impostor), Err(E::Signature { .. }));
    // An intermediate that calls itself by the anchor's name is not the anchor.
    let forged = issue(&impostor, |_| {});
    assert_matches!(verify(&forged, &[impostor.certificate()], &ca), Err(E::Signature { .. }));

    let many = vec![ca.certificate(); INTERMEDIATES_MAX + 1];
    assert_eq!(verify(&card, &many, &ca), Err(E::TooManyIntermediates { given: many.len() }));
    // Four certificates are one too many.
    let second = ca.under("Second", |params| set_policy(params, CARD_POLICY));
    let third = second.under("Third", |params| set_policy(params, CARD_POLICY));
    let deep = issue(&third, |_| {});
    let between = [third.certificate(), second.certificate()];
    assert_matches!(verify(&deep, &between, &ca), Err(E::NoAnchor { .. }));
}

#[test]
fn issuer_name_matches_loosely_except_in_first_profile() {
    let ca = TestCa::root("Card CA");
    let card = ca.issue(&card_params(), &card_key());
    let list = ca.crl(&[]);
    for (name, is_known) in [("CN=CARD  ca,C=jp", true), ("CN=Card CA 2,C=JP", false), ("C=JP,CN=Card CA", false)] {
        let name = Name::from_str(name).unwrap();
        let card = resign(&card, &ca.0.key, |parts| parts.tbs_certificate.issuer.clone_from(&name));
        let list = resign_crl(&list, &ca.0.key, |parts| parts.tbs_cert_list.issuer.clone_from(&name));
        for (profile, expected) in [(Profile::Current, is_known), (Profile::First, false)] {
            let anchors = [TrustAnchor::from_entry_in(profile, &entry(&ca.0.der.0, &[CARD_POLICY])).unwrap()];
            let card = Certificate::parse_in(profile, &card).unwrap();
            assert_eq!(verify_path(&card, &[], &anchors, MNC, NOW).is_ok(), expected, "{name} {profile:?}");
            let list = Crl::parse_in(profile, &list).unwrap();
            assert_eq!(list.verify(&anchors[0].certificate).is_ok(), expected, "{name} {profile:?}");
            assert_eq!(list.covers(&card), Ok(()), "{name} {profile:?}");
        }
    }
}

#[test]
fn cards_are_not_interchangeable_with_signing_certificates() {
    let ca = TestCa::root("CA");
    let both = [SIGNING_POLICY, CARD_POLICY];
    let anchors = [
        ca.anchor(MNC, &both),
        ca.anchor(AnchorKind::HpkiSigning, &both),
        ca.anchor(AnchorKind::HpkiAuthentication, &both),
    ];
    let card = issue(&ca, |_| {});
    let signing = Certificate::parse(&ca.issue(&signing_params(), &card_key())).unwrap();
    for (kind, card_holds) in [(MNC, true), (AnchorKind::HpkiAuthentication, true), (AnchorKind::HpkiSigning, false)] {
        assert_eq!(verify_path(&card, &[], &anchors, kind, NOW).is_ok(), card_holds, "{kind:?}");
        assert_eq!(verify_path(&signing, &[], &anchors, kind, NOW).is_ok(), !card_holds, "{kind:?}");
    }
}

#[test]
fn an_anchor_that_could_vouch_for_nothing_is_refused() {
    let ca = TestCa::root("CA");
    assert_eq!(TrustAnchor::from_entry(&entry(&ca.0.der.0, &[CARD_POLICY])).unwrap(), ca.anchor(MNC, &[CARD_POLICY]));
    assert_matches!(TrustAnchor::from_entry(&entry(&[], &[CARD_POLICY])), Err(AnchorError::Certificate { .. }));
    assert_matches!(TrustAnchor::from_entry(&entry(&ca.0.der.0, &["1.2.x"])), Err(AnchorError::Policy { .. }));
    assert_eq!(TrustAnchor::from_entry(&entry(&ca.0.der.0, &[])), Err(AnchorError::NoPolicy));
    let card = issue(&ca, |_| {});
    assert_eq!(TrustAnchor::from_entry(&entry(card.der(), &[CARD_POLICY])), Err(AnchorError::NotACa));
}
