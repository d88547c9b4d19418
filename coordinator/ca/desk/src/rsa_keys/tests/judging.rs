//! The choice of a key's certificate, and its checks before an order is written.

use warifu_client::clock::now;
use warifu_pki::TrustAnchor;
use warifu_testkit::{DAY, set_validity};

use super::*;
use crate::credential::check_certificate;

#[test]
fn certificate_in_force_is_chosen_over_faulty_ones() {
    let (desk, start) = (Desk::new(), now().minus(100 * DAY));
    let [ca, foreign] = ["Pinned", "Foreign"].map(|name| Ca::at(AnchorKind::HpkiSigning, name, start));
    let anchors = [TrustAnchor::from_entry(&ca.anchor()).expect("an anchor")];
    let key = rcgen::KeyPair::try_from(KEYS[0].pkcs8.as_slice()).expect("a key");
    let issue = |ca: &Ca, from: u64, until: u64| {
        let mut params = signing_params(&subject(0), "Medical Doctor", ca.policy());
        set_validity(&mut params, start.plus(from * DAY), start.plus(until * DAY));
        pem("CERTIFICATE", ca.issue(&params, &key).as_slice())
    };
    let judge = |certificates: String| {
        let read = desk.one(&desk.put("dr-0.pem", pem("PRIVATE KEY", &KEYS[0].pkcs8) + &certificates));
        let check = check_certificate(&read.enrol(), &anchors, now());
        let reasons = Vec::from_iter(check.faults.into_iter().chain(check.foreign).map(|reason| reason.to_string()));
        (read.renewal.is_some(), reasons.join("\n"))
    };
    assert_eq!(judge(issue(&ca, 1, 50) + &issue(&ca, 119, 900) + &issue(&ca, 50, 120)), (true, String::new()));
    assert!(matches!(judge(issue(&ca, 119, 900)), (false, said) if said.contains("not valid before")));
    let (_, said) = judge(issue(&foreign, 1, 50));
    assert!(said.contains("expired at") && said.contains("not pinned"), "{said}");
}
