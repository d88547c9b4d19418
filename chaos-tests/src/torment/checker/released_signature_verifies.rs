//! Every document that a client has verifies, by other code than that which checked it when it came (RFC 8032 and
//! XML-DSig; see `warifu verify`).

use warifu_client::verify::{VerifyOptions, Waiver, Waivers, verify};

use super::{Checked, Evidence};

pub(super) fn check(evidence: &Evidence, checked: &mut Checked) {
    let options =
        VerifyOptions { anchors: evidence.anchors.clone(), allow_test_policy: true, ..VerifyOptions::default() };
    for (request, xml) in evidence.said.signed() {
        let report = verify(xml.as_bytes(), &options);
        let holds = report.clone().waiving(Waivers::from_iter([Waiver::Revocation])).valid
            && report.document_id.as_deref() == Some(request.document_id.as_str());
        checked.look(holds, || format!("document {}: {:?}", request.document_id, report.problem));
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::torment::checker::testing::{counts, evidence, must_signed};

    #[test]
    fn a_document_without_a_signature_is_seen() {
        let mut evidence = evidence();
        evidence.said.requests = vec![must_signed(1, 1)];
        assert_eq!(counts(check, &evidence), (1, 1));
    }
}
