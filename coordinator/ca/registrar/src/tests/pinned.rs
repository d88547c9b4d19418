//! Settings and signers under the cluster's roster.

use warifu_application::{GivenTerms, Reason};
use warifu_pki::Certificate;
use warifu_protocol::{AnchorEntry, AnchorKind, ClusterRecord, KeyRules, Strictness};
use warifu_testkit::NOW;

use super::fixture::{JPKI, Office};
use crate::pinned::{Misfits, check_signer};

fn strict(office: &Office, further: &[AnchorEntry]) -> ClusterRecord {
    let mut cluster = office.cluster.clone();
    cluster.strict = Some(Strictness { since: 0, key_rules: KeyRules::default() });
    cluster.anchors.extend_from_slice(further);
    cluster
}

#[test]
fn signer_needs_pinned_applicant_ca_with_policy() {
    let office = Office::new();
    let signer = Certificate::parse(&office.signer).unwrap();
    let check = |cluster: &ClusterRecord| check_signer(&signer, cluster, NOW).map_err(|refusal| refusal.reason);
    assert_eq!(check(&strict(&office, &[JPKI.anchor()])), Ok(()));
    let for_holders = AnchorEntry { kind: AnchorKind::HpkiSigning, ..JPKI.anchor() };
    let other_policy = AnchorEntry { policies: vec!["1.2.3".to_owned()], ..JPKI.anchor() };
    for further in [vec![], vec![for_holders], vec![other_policy]] {
        assert_eq!(check(&strict(&office, &further)), Err(Reason::CertificateForeign));
    }
}

#[test]
fn settings_check_finds_forbidden_keys_or_unpinned_issuers() {
    let office = Office::new();
    let misfits = |keys: &GivenTerms, cluster: &ClusterRecord| Misfits::of(keys, &office.issuers, cluster);
    let legacy = misfits(&GivenTerms::default(), &ClusterRecord { strict: None, ..office.cluster.clone() });
    assert!(legacy.fatal.is_empty() && legacy.warnings.concat().contains("make-strict"), "{legacy:?}");

    let at_sites = GivenTerms { at_sites: Some(true), ..GivenTerms::default() };
    let both = [JPKI.anchor(), AnchorEntry { kind: AnchorKind::ApplicantHpki, ..office.hpki.anchor() }];
    for (pinned, counts) in [(0, (2, 0)), (1, (0, 1)), (2, (0, 0))] {
        let found = misfits(&at_sites, &strict(&office, &both[..pinned]));
        assert_eq!((found.fatal.len(), found.warnings.len()), counts, "{found:?}");
    }
    let dealt = GivenTerms { at_sites: Some(false), ..GivenTerms::default() };
    let ed25519 = GivenTerms { suite: Some("Ed25519".to_owned()), ..at_sites };
    for (keys, rule) in [(dealt, "`dealers`"), (ed25519, "`ed25519`")] {
        let found = misfits(&keys, &strict(&office, &both));
        assert!(found.fatal.concat().contains(rule), "{found:?}");
    }
}

#[test]
fn the_sample_asks_for_next_keys_which_need_a_size_that_the_sites_generate() {
    let office = Office::new();
    assert!(office.config(str::to_owned).unwrap().keys.under(KeyRules::default()).next_keys);
    assert!(office.config(|sample| sample.replace("# suite = \"rsa-3072\"", "suite = 'ed25519'")).is_err());
}
