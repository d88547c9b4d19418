//! Every node has exactly the acknowledged switches, with the former keys destroyed, and only the last card of a series
//! of handovers. Each new key has signed in the session that was open before its switch.

use anyhow::Context as _;
use warifu_core::registry::{KeyReads as _, Registry as _};
use warifu_node::replicated::state::StateView;
use warifu_protocol::canonical::sha256;
use warifu_protocol::renewal::KeyHandle;
use warifu_protocol::{AuditEvent, CertificateHash, CredentialId, NodeId, OrderCommand};

use super::{Checked, Evidence};

/// One node's record of a credential.
#[derive(Debug)]
pub(super) struct Renewed {
    node: NodeId,
    credential: CredentialId,
    /// The destroyed former keys, and then the key in use.
    keys: Vec<KeyHandle>,
    cards: Vec<CertificateHash>,
}

impl Renewed {
    pub(super) fn read(node: NodeId, view: &StateView, credential: CredentialId) -> anyhow::Result<Self> {
        let all = view.credential_keys(credential)?;
        let destroyed = all.former.iter().filter(|former| former.destroyed_at.is_some());
        let keys = destroyed.map(|former| former.handle).chain([all.in_use]).collect();
        let record =
            view.credential(credential)?.with_context(|| format!("node {node} lacks credential {credential}"))?;
        Ok(Self { node, credential, keys, cards: record.authenticators.iter().map(|bound| bound.card).collect() })
    }
}

pub(super) fn check(evidence: &Evidence, checked: &mut Checked) {
    for Renewed { node, credential, keys, cards } in &evidence.renewed {
        let mut switched = vec![*credential];
        let mut last_card = None;
        for command in evidence.said.renewed.iter().filter(|command| command.credential() == Some(*credential)) {
            if let OrderCommand::SwitchKey { key, .. } = command {
                switched.push(*key);
            }
            if let OrderCommand::BindByHandover { binding, .. } = command {
                last_card = Some(binding.card);
            }
        }
        checked.look(*keys == switched, || format!("node {node} has the keys {keys:?}, and not {switched:?}"));
        if let Some(card) = last_card {
            checked.look(*cards == [card], || format!("node {node} has the cards {cards:?}, and not {card} alone"));
        }
    }
    for command in &evidence.said.renewed {
        let OrderCommand::SwitchKey { key, certificate, .. } = command else { continue };
        let hash = CertificateHash::new(sha256(certificate.as_slice()));
        let has_signed = evidence
            .events()
            .any(|(_, event)| matches!(event, AuditEvent::DocumentShare { certificate, .. } if *certificate == hash));
        checked.look(has_signed, || format!("key {key} signed no document after its switch"));
    }
}

#[cfg(test)]
mod tests {
    use warifu_protocol::handover::HandoverApproval;
    use warifu_protocol::{AuthenticatorKind, Binding, Blob, Challenge, PublicKey};

    use super::*;
    use crate::torment::checker::testing::{evidence, must_node, share, violations};

    #[test]
    fn each_renewal_violation_is_detected() {
        let [credential, key] = [1, 2].map(|byte| CredentialId::new([byte; 16]));
        let [old_card, card] = [1, 2].map(|byte| CertificateHash::new([byte; 32]));
        let mut evidence = evidence();
        let kind = AuthenticatorKind::MyNumberCard;
        evidence.said.renewed = vec![
            OrderCommand::SwitchKey { credential, key, certificate: Blob(vec![1]), intermediates: Vec::new() },
            OrderCommand::BindByHandover {
                binding: Binding { cluster: evidence.cluster, credential, kind, card, nonce: Challenge::new([1; 32]) },
                certificate: Blob(Vec::new()),
                intermediates: Vec::new(),
                card_signature: Blob(Vec::new()),
                old_card,
                handover: HandoverApproval { key: PublicKey::Ed25519([1; 32]), signature: Blob(Vec::new()) },
            },
        ];
        assert_eq!(violations(check, &evidence), 1, "the key has not signed");
        let mut signed = share(1, 1, 1, 1);
        if let AuditEvent::DocumentShare { certificate, .. } = &mut signed.event {
            *certificate = CertificateHash::new(sha256(&[1]));
        }
        evidence.logs[0].entries.push(signed);
        for (keys, cards, expected) in [
            (vec![credential, key], vec![card], 0),
            (vec![credential], vec![card], 1),
            (vec![key], vec![card], 1),
            (vec![credential, key], vec![old_card, card], 1),
        ] {
            evidence.renewed = vec![Renewed { node: must_node(1), credential, keys, cards }];
            assert_eq!(violations(check, &evidence), expected);
        }
    }
}
