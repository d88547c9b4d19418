//! The keys of everybody in a local cluster, as a measured process finds them in its directory.

use std::path::Path;

use warifu_client::keys::{OfficerKey, OfficerKeyFile, Passphrase};
use warifu_core::identity::NodeIdentity;
use warifu_node::keys::NodeKeys;
use warifu_protocol::{Genesis, Order, OrderBody};
use warifu_trial::pki::{TrialHpki, TrialJpki};

use super::holder::{genesis, site};

pub(super) struct Founding {
    pub(super) genesis: Genesis,
    pub(super) hpki: TrialHpki,
    pub(super) jpki: TrialJpki,
    pub(super) identities: Vec<NodeIdentity>,
    officers: Vec<OfficerKey>,
}

impl Founding {
    pub(super) fn read(directory: &Path) -> anyhow::Result<Self> {
        let (genesis, desk) = (genesis(directory)?, directory.join("officers"));
        let passphrase = Passphrase::new(std::fs::read_to_string(desk.join("passphrase"))?)?;
        let (mut officers, mut identities) = (Vec::new(), Vec::new());
        for officer in &genesis.body().officers {
            officers.push(OfficerKeyFile::read(&desk.join(format!("{}.key", officer.id)))?.open(&passphrase)?);
        }
        for node in &genesis.body().nodes {
            identities
                .push(NodeKeys::load(&site(directory, node.id).join("keys"))?.identity(node.id, genesis.cluster()));
        }
        let hpki = TrialHpki::load(&directory.join("trial-hpki"))?;
        let jpki = TrialJpki::load(&directory.join("trial-jpki"))?;
        Ok(Self { genesis, hpki, jpki, identities, officers })
    }

    pub(super) fn approve(&self, body: OrderBody) -> anyhow::Result<Order> {
        let mut approvals = Vec::new();
        for rule in self.genesis.body().policy.rules_for(body.command.class()) {
            for key in self.officers.iter().filter(|key| key.officer().role == rule.role).take(rule.count.into()) {
                approvals.push(key.approve(&body)?);
            }
        }
        Ok(Order { body, approvals, consents: Vec::new() })
    }
}
