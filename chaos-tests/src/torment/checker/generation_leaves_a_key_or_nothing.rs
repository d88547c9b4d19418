//! Every node has a valid proof of origin of each generated RSA key in its archive, and shares that fit the key if the
//! log says so. No node has shares of a void attempt or of a former key.

use anyhow::Context as _;
use warifu_archive::Archive;
use warifu_core::origin::verify_origin;
use warifu_core::registry::{CredentialRecord, KeyReads as _, Registry as _, RsaRefreshReads as _};
use warifu_node::disk::config::NodeConfig;
use warifu_node::disk::kek_manager::connect;
use warifu_node::disk::local::LocalStore;
use warifu_node::disk::store::open_unchanged;
use warifu_node::replicated::state::StateView;
use warifu_protocol::cluster::revisions;
use warifu_protocol::{CredentialId, Epoch, Genesis, NodeId, Sha256};
use warifu_threshold::rsa::Shares;

use super::{Checked, Evidence};

/// What one node's disk has of an ordered key.
#[derive(Debug)]
pub(super) struct Remains {
    node: NodeId,
    credential: CredentialId,
    /// The epoch of the attempt that gave the key, or what is wrong with its proof or shares; `None` without a live key.
    key: Option<Result<Epoch, String>>,
    /// The epochs of which it has shares.
    stored: Vec<Epoch>,
}

impl Remains {
    pub(super) fn read(
        genesis: &Genesis,
        config: &NodeConfig,
        view: &StateView,
        credential: CredentialId,
    ) -> anyhow::Result<Self> {
        let (node, cluster) = (config.node.id, genesis.cluster());
        let kek = connect(&config.kek_source()?, cluster, node)?;
        let store = LocalStore::open_on(open_unchanged(&config.local_store())?, kek, node, cluster)?;
        let mut stored = Vec::new();
        for epoch in (0..=view.dealing_epoch()?.0).map(Epoch) {
            stored.extend(store.share_record(credential, epoch)?.map(|_| epoch));
        }
        let verify = |record: CredentialRecord| {
            let (public, archive) = (view.rsa_key(credential)?, Archive::new(&config.archive_directory(), None));
            let proof = archive.origin_proof(credential).context("the archive has no proof of origin")?;
            let rosters = revisions(genesis, &view.roster_orders(0, usize::MAX)?)?;
            verify_origin(
                &rosters,
                &proof,
                (view.owner_of_key(credential)?, Some(&record.holder)),
                Sha256::new(public.key().id().0),
            )
            .context("its proof of origin")?;
            if view.store_numbers()?.holds(&record.share_nodes, node) {
                let shares = store.share_record(credential, record.epoch)?.and_then(|stored| stored.open().ok()?.rsa());
                Shares::read_back(&shares.context("its shares are missing")?.encode(), &public)?;
            }
            anyhow::Ok(proof.epoch)
        };
        let record = view.key_record(credential)?.filter(CredentialRecord::needs_shares);
        Ok(Self {
            node,
            credential,
            key: record.map(|record| verify(record).map_err(|error| format!("{error:#}"))),
            stored,
        })
    }
}

pub(super) fn check(evidence: &Evidence, checked: &mut Checked) {
    for Remains { node, credential, key, stored } in &evidence.generated {
        match key.clone().transpose() {
            Err(fault) => checked.look(false, || format!("the generated key {credential} at node {node}: {fault}")),
            Ok(first) => checked.look(stored.iter().all(|epoch| first.is_some_and(|first| *epoch >= first)), || {
                format!("node {node} has shares of a void attempt or a former key for {credential}, among {stored:?}")
            }),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::torment::checker::testing::{evidence, must_node, violations};

    #[test]
    fn faulty_key_or_void_attempt_shares_are_detected() {
        for (key, stored, expected) in [
            (Some(Ok(Epoch(3))), vec![Epoch(3), Epoch(5)], 0),
            (None, vec![], 0),
            (Some(Ok(Epoch(3))), vec![Epoch(2), Epoch(3)], 1),
            (None, vec![Epoch(2)], 1),
            (Some(Err("no proof".to_owned())), vec![Epoch(3)], 1),
        ] {
            let generated = vec![Remains { node: must_node(1), credential: CredentialId::new([1; 16]), key, stored }];
            assert_eq!(violations(check, &Evidence { generated, ..evidence() }), expected);
        }
    }
}
