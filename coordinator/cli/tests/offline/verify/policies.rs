//! Certificate policies, test cards, and dispensing for a doctor of an unknown CA.

use super::case::{BAD_CHAIN, CLEAN, Case, DOCTOR, NAME, UNKNOWN_ISSUER, expiring, must_judge};
use super::forms::signed_without_time;
use super::support::{Ca, PRODUCTION_POLICY, TEST_POLICY, forged, set_policies};

const OTHER_POLICY: &str = "1.2.392.100495.1.5.1.2.3.1";
const TEST_CARD: &str = "Failed Passed [] refused: test-policy";
const NOT_FOR_TESTS: &str = "Failed NotChecked [] refused: test-policy";

fn card(ca: &Ca, policies: &[&str]) -> Case {
    ca.prescription_with(|params| set_policies(params, policies))
}

impl Case {
    fn requiring(&self, policy: &str) -> Self {
        self.with(|case| case.options.policies.push(policy.parse().unwrap()))
    }

    fn for_trials(&self) -> Self {
        self.with(|case| case.options.allow_test_policy = true)
    }
}

#[test]
fn policies_hold_for_every_path_through_the_ca_that_they_came_with() {
    let [root, ca, other] = ["Root", "Signing", "Other"].map(Ca::new);
    let [link, again] = [1, 2].map(|serial| root.link(serial, &ca));
    for (policies, expected) in [
        (&[PRODUCTION_POLICY][..], CLEAN),
        (&[OTHER_POLICY, PRODUCTION_POLICY], CLEAN),
        (&[TEST_POLICY], NOT_FOR_TESTS),
        (&[OTHER_POLICY], BAD_CHAIN),
        (&[], BAD_CHAIN),
    ] {
        let case = card(&ca, policies).knowing([ca.crl(&[])]);
        let (listed, pinned) = (case.trusting(&[&link]), case.pinning(&link, PRODUCTION_POLICY));
        must_judge([
            ("listed", listed.requiring(PRODUCTION_POLICY), expected),
            ("listed with its root", listed.under(&root).requiring(PRODUCTION_POLICY), expected),
            ("one of two policies", listed.requiring("1.2.392.1").requiring(PRODUCTION_POLICY), expected),
            ("pinned", pinned.clone(), expected),
            ("pinned, and listed without policies", pinned.trusting(&[&link]), expected),
            ("pinned, under a listed root", pinned.under(&root), expected),
            ("pinned, with another certificate of the CA", pinned.under(&root).carrying(&[&again], &[]), expected),
            ("under a pinned root", listed.pinning(&root.der, PRODUCTION_POLICY).knowing([root.crl(&[])]), expected),
        ]);
    }
    let case = card(&ca, &[OTHER_POLICY]).knowing([ca.crl(&[])]);
    let (listed, pinned) = (case.trusting(&[&link]), case.pinning(&ca.der, OTHER_POLICY));
    must_judge([
        ("none is given", listed.under(&root), CLEAN),
        ("the root has not granted it", listed.under(&root).requiring(OTHER_POLICY), BAD_CHAIN),
        ("either of two pins", pinned.pinning(&link, PRODUCTION_POLICY), CLEAN),
        ("another CA's pinned policy", listed.pinning(&other.der, PRODUCTION_POLICY), CLEAN),
        ("another CA's listed policy", pinned.under(&other).requiring(PRODUCTION_POLICY), CLEAN),
    ]);
}

#[test]
fn a_test_card_is_dispensed_only_in_a_trial() {
    let [root, ca, first, second] = ["Root", "Signing", "First", "Second"].map(Ca::new);
    let case = card(&ca, &[TEST_POLICY]).knowing([ca.crl(&[])]);
    let listed = case.trusting(&[&root.link(1, &ca)]).under(&root);
    let (trial, allowed) = (listed.pinning(&first.der, TEST_POLICY), "Passed Passed [test-policy] dispensed");
    must_judge([
        ("no policy is given", listed.clone(), TEST_CARD),
        ("in a production cluster", listed.pinning(&first.der, PRODUCTION_POLICY), TEST_CARD),
        ("in a cluster that pins both", trial.pinning(&second.der, PRODUCTION_POLICY), TEST_CARD),
        ("in a trial cluster", trial, allowed),
        ("allowed", listed.for_trials(), allowed),
        ("allowed, but not among the policies", listed.for_trials().requiring(PRODUCTION_POLICY), NOT_FOR_TESTS),
        ("listed with that policy", case.trusting(&[&ca.der]).requiring(TEST_POLICY), CLEAN),
        ("pinned with that policy", case.pinning(&ca.der, TEST_POLICY), CLEAN),
    ]);
}

#[test]
fn an_unknown_issuer_excuses_no_other_fault() {
    let [own, ca] = ["Pinned", "Unknown"].map(Ca::new);
    let mut forger = own.rsa_doctor(DOCTOR, NAME);
    forger.certificate = forged(forger.certificate);
    let without_time = Case::of(signed_without_time(&ca.rsa_doctor_with(DOCTOR, NAME, expiring(1))));
    let wrong_policy = card(&ca, &[OTHER_POLICY]).carrying(&[&own.link(1, &ca)], &[]);
    let unknown = |warnings| format!("NotChecked NotChecked [{warnings}] refused: issuer-unknown");
    let test_card = card(&ca, &[TEST_POLICY]);
    let rows: [(_, _, &str); _] = [
        ("without a list of CAs", ca.prescription(), &unknown("issuer-unknown")),
        ("with a list of CAs", ca.prescription().under(&own), UNKNOWN_ISSUER),
        ("a test card", test_card.clone(), NOT_FOR_TESTS),
        ("an allowed test card", test_card.for_trials(), &unknown("issuer-unknown test-policy")),
        ("expired since", ca.prescription_with(expiring(1)), &unknown("expired-unproven issuer-unknown")),
        ("expired, without a SigningTime", without_time, BAD_CHAIN),
        ("expired before", ca.prescription_with(expiring(-1)), BAD_CHAIN),
        ("forged in a trusted CA's name", Case::by(&forger), BAD_CHAIN),
        ("a wrong policy under a pinned root", wrong_policy, BAD_CHAIN),
    ];
    must_judge(rows.map(|(what, case, expected)| (what, case.pinning(&own.der, PRODUCTION_POLICY), expected)));
}
