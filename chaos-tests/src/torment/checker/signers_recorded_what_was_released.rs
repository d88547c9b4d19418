//! The bytes under each released signature are those that its t signers recorded before they gave their shares (nothing
//! leaves unaudited): one set of t nodes has, each on its disk, an entry with this request, this set and the hash of
//! the document's SignedInfo.

use std::collections::{BTreeMap, BTreeSet};

use warifu_document::{Canonicalization, XmlDocument};
use warifu_prescription::uri;
use warifu_protocol::canonical::sha256;
use warifu_protocol::{AuditEvent, NodeId, RequestHash, Sha256};

use super::{Checked, Evidence};

pub(super) fn check(evidence: &Evidence, checked: &mut Checked) {
    let mut recorded: BTreeMap<(RequestHash, Sha256, &[NodeId]), BTreeSet<NodeId>> = BTreeMap::new();
    for (log, event) in evidence.events() {
        if let AuditEvent::DocumentShare { request, rendered, signers, .. } = event {
            recorded.entry((request.request.hash(), *rendered, signers)).or_default().insert(log.node);
        }
    }
    let mut whole: BTreeSet<(RequestHash, Sha256)> = BTreeSet::new();
    for ((request, rendered, signers), at) in recorded {
        if signers.len() >= evidence.threshold && signers.iter().all(|signer| at.contains(signer)) {
            whole.insert((request, rendered));
        }
    }
    for (request, xml) in evidence.said.signed() {
        let signed = signed_bytes(xml);
        checked.look(signed.is_some_and(|signed| whole.contains(&(request.hash(), signed))), || {
            format!("document {}: no t signers have what was signed ({signed:?}) on record", request.document_id)
        });
    }
}

/// The hash of the SignedInfo of a document with one signature, as it is signed.
fn signed_bytes(xml: &str) -> Option<Sha256> {
    let document = XmlDocument::parse(xml.as_bytes()).ok()?;
    let mut found = document.nodes().filter(|node| document.is_named(*node, Some(uri::XMLDSIG), "SignedInfo"));
    let (Some(signed_info), None) = (found.next(), found.next()) else { return None };
    Some(Sha256::new(sha256(&document.canonicalize(signed_info, Canonicalization::Exclusive).ok()?)))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::torment::checker::testing::{counts, evidence, must_node, must_signed, share_of_bytes, violations};
    use crate::torment::oracle::Asked;

    fn signed(xml: &str) -> Vec<Asked> {
        vec![Asked { signed: Some(xml.to_owned()), ..must_signed(1, 1) }]
    }

    fn document(content: &str) -> (String, Sha256) {
        let xmldsig = uri::XMLDSIG;
        let canonical = format!("<xs:SignedInfo xmlns:xs=\"{xmldsig}\">{content}</xs:SignedInfo>");
        let xml = format!(
            "<Prescription xmlns:xs=\"{xmldsig}\"><xs:Signature><xs:SignedInfo>{content}</xs:SignedInfo></xs:Signature></Prescription>"
        );
        (xml, Sha256::new(sha256(canonical.as_bytes())))
    }

    #[test]
    fn a_released_signature_of_other_bytes_than_its_signers_recorded_is_seen() {
        let (xml, rendered) = document("these bytes");
        let signers: Vec<NodeId> = (1..=3).map(must_node).collect();
        let mut evidence = evidence();
        for log in &mut evidence.logs[..3] {
            log.entries = vec![share_of_bytes(rendered, &signers)];
        }
        evidence.said.requests = signed(&xml);
        assert_eq!(counts(check, &evidence), (1, 0));
        evidence.said.requests = signed(&document("other bytes").0);
        assert_eq!(violations(check, &evidence), 1);
        evidence.said.requests = signed("<Prescription/>");
        assert_eq!(violations(check, &evidence), 1, "nothing is signed in it");
    }

    #[test]
    fn signers_of_two_sets_make_no_set() {
        let (xml, rendered) = document("these bytes");
        let (one, other) = ([1, 2, 3].map(must_node), [3, 4, 5].map(must_node));
        let mut evidence = evidence();
        evidence.logs[0].entries = vec![share_of_bytes(rendered, &one)];
        evidence.logs[1].entries = vec![share_of_bytes(rendered, &one)];
        evidence.logs[2].entries = vec![share_of_bytes(rendered, &other)];
        evidence.said.requests = signed(&xml);
        assert_eq!(violations(check, &evidence), 1);
        evidence.logs[2].entries.push(share_of_bytes(rendered, &one));
        assert_eq!(violations(check, &evidence), 0);
    }
}
