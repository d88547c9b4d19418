//! Officers, who found a cluster and approve its orders.

use warifu_protocol::genesis::FORMAT;
use warifu_protocol::{
    AnchorEntry, AnchorKind, Approval, Blob, ClusterId, Consent, Genesis, GenesisBody, GenesisDocument,
    GenesisSignature, KeyRules, ObjectVersion, OfficerEntry, OfficerRole, Order, OrderBody, OrderCommand, OrderId,
    Policy, Threshold, UnixMillis,
};

use crate::{NOW, TestSigner, coordinator_entry, identity, name, node_entry};

/// Officers with their keys.
#[derive(Clone)]
pub struct Officers(pub Vec<(&'static str, OfficerRole, TestSigner)>);

impl Default for Officers {
    fn default() -> Self {
        let mut seeds = 1..;
        Self::with_keys(|_| TestSigner::ed25519(seeds.next().unwrap()))
    }
}

impl Officers {
    /// Two operators and two security officers: enough for every order.
    pub fn with_keys(mut key: impl FnMut(&str) -> TestSigner) -> Self {
        let (operator, security) = (OfficerRole::Operator, OfficerRole::SecurityOfficer);
        let all =
            [("operator-1", operator), ("operator-2", operator), ("security-1", security), ("security-2", security)];
        Self(all.map(|(id, role)| (id, role, key(id))).into())
    }

    /// A strict cluster that allows every kind of key: five sites, of which three sign and one may lie, a coordinator,
    /// these officers, and anchors that are no certificates.
    pub fn genesis_body(&self) -> GenesisBody {
        let anchor = |kind| AnchorEntry { kind, certificate: Blob(vec![1]), policies: vec!["1.2.3".to_owned()] };
        let officers =
            self.0.iter().map(|(id, role, key)| OfficerEntry { id: name(id), role: *role, key: key.public() });
        GenesisBody {
            format: FORMAT,
            key_rules: Some(KeyRules::ALLOW_ALL),
            status_sources: Vec::new(),
            names: warifu_protocol::RosterNames::default(),
            name: name("trial"),
            created: NOW,
            threshold: Threshold(3),
            liars: 1,
            minority_threshold: false,
            policy: Policy::default().effective(true),
            nodes: (1..=5).map(node_entry).collect(),
            coordinators: vec![coordinator_entry(1)],
            officers: officers.collect(),
            anchors: vec![anchor(AnchorKind::HpkiSigning), anchor(AnchorKind::JpkiUserAuthentication)],
        }
    }

    /// All of them sign it, whether or not it is valid.
    pub fn sign_genesis(&self, genesis: GenesisBody) -> GenesisDocument {
        let message = genesis.message();
        let signed =
            self.0.iter().map(|(id, _, key)| GenesisSignature { officer: name(id), signature: key.sign(&message) });
        GenesisDocument { genesis, signatures: signed.collect() }
    }

    /// [`Self::genesis_body`], changed and signed.
    pub fn found(&self, edit: impl FnOnce(&mut GenesisBody)) -> Genesis {
        let mut body = self.genesis_body();
        edit(&mut body);
        Genesis::new(self.sign_genesis(body)).unwrap()
    }

    pub fn approval(&self, body: &OrderBody, officer: &str) -> Approval {
        Approval { officer: name(officer), signature: self.signature(&body.message(), officer).signature }
    }

    /// An officer's signature on a message about the inbox.
    pub fn signature(&self, message: &[u8], officer: &str) -> warifu_protocol::OfficerSignature {
        let (.., key) = self.0.iter().find(|(id, ..)| *id == officer).unwrap();
        warifu_protocol::OfficerSignature { officer: name(officer), signature: key.sign(message) }
    }

    /// Approvals by the first `count` officers with this role.
    pub fn approvals(&self, body: &OrderBody, role: OfficerRole, count: usize) -> Vec<Approval> {
        let of_role = self.0.iter().filter(|(_, has, _)| *has == role);
        of_role.take(count).map(|(id, ..)| self.approval(body, id)).collect()
    }

    /// The order with exactly the approvals that the strict default policy asks for, and with the consent of `sites` if it
    /// needs any.
    pub fn approve(&self, body: OrderBody, sites: &[u8]) -> Order {
        let class = body.command.class();
        let rules = Policy::default().effective(true).rules_for(class);
        let approvals = rules.iter().flat_map(|rule| self.approvals(&body, rule.role, rule.count.into())).collect();
        let consent = |site: &u8| identity(body.cluster, *site).sign(Consent { order: body.digest() });
        let consents = sites.iter().filter(|_| class.needs_consent()).map(consent).collect();
        Order { body, approvals, consents }
    }
}

/// An order for an object that is new, or for any version of it.
pub fn order_body(cluster: ClusterId, id: u8, not_after: UnixMillis, command: OrderCommand) -> OrderBody {
    OrderBody { cluster, id: OrderId::new([id; 16]), not_after, object_version: ObjectVersion(0), command }
}

/// For what reads an order and does not judge it.
pub fn unapproved(body: OrderBody) -> Order {
    Order { body, approvals: Vec::new(), consents: Vec::new() }
}
