//! Which certificate is taken, and what is said of it before an order is written.

use warifu_client::clock::now;
use warifu_pki::{CertificateKey, TrustAnchor, assemble_csr, render_csr};

use super::*;
use crate::credential::import_checks::check_certificate;
use crate::trial_pki::TrialHpki;

const DAY: u64 = 24 * 60 * 60 * 1000;

#[test]
fn the_certificate_in_force_is_taken_and_every_fault_of_another_is_named() {
    use rcgen::{PublicKeyData as _, SigningKey as _};

    let (desk, start) = (Desk::new(), now().minus(100 * DAY));
    let [ca, foreign] = [(); 2].map(|()| TrialHpki::new(start).expect("a CA"));
    let anchors = [TrustAnchor::from_entry(&ca.anchor()).expect("an anchor")];
    let key = rcgen::KeyPair::try_from(KEYS[0].pkcs8.as_slice()).expect("a key");
    let info =
        render_csr(&subject(0), &CertificateKey::parse_spki(&key.subject_public_key_info()).expect("a key")).info;
    let csr = assemble_csr(&info, &key.sign(&info).expect("signs")).expect("a CSR");
    let issue = |ca: &TrialHpki, from: u64, until: u64| {
        let validity = Validity { not_before: start.plus(from * DAY), not_after: start.plus(until * DAY) };
        pem("CERTIFICATE", &ca.issue_signing_certificate(&csr, &["Medical Doctor"], validity).expect("a certificate"))
    };
    let judge = |certificates: String| {
        let read = desk.one(&desk.put("dr-0.pem", pem("PRIVATE KEY", &KEYS[0].pkcs8) + &certificates));
        let check = check_certificate(&read, &anchors, now());
        (read.renewal.is_some(), check.faults.into_iter().chain(check.foreign).collect::<Vec<_>>().join("\n"))
    };
    assert_eq!(judge(issue(&ca, 1, 50) + &issue(&ca, 119, 900) + &issue(&ca, 50, 120)), (true, String::new()));
    assert!(matches!(judge(issue(&ca, 119, 900)), (false, said) if said.contains("valid only from")));
    let (_, said) = judge(issue(&foreign, 1, 50));
    assert!(said.contains("ended at") && said.contains("not pinned"), "{said}");
}
