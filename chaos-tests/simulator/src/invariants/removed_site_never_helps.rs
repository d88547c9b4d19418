//! A node that was removed can neither join, read nor help: from the entry that removes it on, nothing that it says
//! counts, and no node that has applied that entry sends it anything secret or signs beside it.

use std::collections::BTreeMap;

use warifu_protocol::{Command, NodeId, OrderCommand};

use super::{Fact, Ground, Invariant, Unshown};
use crate::fact::SeedsSent;

#[derive(Debug, Default)]
pub(super) struct Promise {
    /// Nodes that are not in the roster any more, and the entry that removed them.
    removed: BTreeMap<NodeId, u64>,
    applied: BTreeMap<NodeId, u64>,
}

impl Invariant for Promise {
    fn check(&mut self, fact: &Fact, ground: &Ground<'_>) -> Result<(), String> {
        match fact {
            Fact::Committed { index, refused: None, command: Unshown(Some(command)), kind, .. } => {
                if let Some(author) = author(command).filter(|author| self.removed.contains_key(author)) {
                    return Err(format!("entry {index} ({kind}) of node {author} counts, which was removed"));
                }
                if let Command::Order(order) = command
                    && let OrderCommand::UpdateRoster { nodes, .. } = &order.body.command
                {
                    self.removed.retain(|site, _| nodes.iter().all(|node| node.id != *site));
                    for gone in ground.sites.iter().filter(|site| nodes.iter().all(|node| node.id != **site)) {
                        self.removed.entry(*gone).or_insert(*index);
                    }
                }
            }
            Fact::Applied { site, index, .. } | Fact::SnapshotInstalled { site, index, .. } => {
                self.applied.insert(*site, *index);
            }
            Fact::ScalarsSent { from, to, .. }
            | Fact::RoundSent { from, to, .. }
            | Fact::RsaSharesSent { from, to, .. }
            | Fact::RsaSeedsSent(SeedsSent { from, to, .. }) => {
                let applied = self.applied.get(from).copied().unwrap_or_default();
                // Of a node that was copied, one process may know and the other not.
                if self.is_removed(*to, applied) && !ground.suspects.contains(from) {
                    return Err(format!(
                        "node {from} has applied entry {applied} and sent secrets to node {to}, which was removed"
                    ));
                }
            }
            Fact::ShareGiven(given) => {
                let applied = given.checked.applied;
                let mut signers = given.item.signers.iter().map(|signer| signer.node);
                let beside = signers.find(|signer| self.is_removed(*signer, applied));
                if let Some(removed) = beside.filter(|_| !ground.suspects.contains(&given.site)) {
                    return Err(format!(
                        "node {} has applied entry {applied} and signs beside node {removed}, which was removed",
                        given.site
                    ));
                }
            }
            Fact::Confirmed { site, index, .. } if self.is_removed(*site, *index) => {
                return Err(format!("node {site} is confirmed at entry {index} and was removed"));
            }
            _ => {}
        }
        Ok(())
    }
}

impl Promise {
    /// Whether somebody who has applied so much knows that this node was removed.
    fn is_removed(&self, site: NodeId, applied: u64) -> bool {
        self.removed.get(&site).is_some_and(|index| applied >= *index)
    }
}

/// The node whose word a command is.
const fn author(command: &Command) -> Option<NodeId> {
    Some(match command {
        Command::NodeStarted(signed) => signed.node,
        Command::CheckpointWitnessed(signed) => signed.node,
        Command::CeremonyRound1(signed) => signed.node,
        Command::CeremonyRound2Hash(signed) => signed.node,
        Command::CeremonyConfirm(signed) => signed.node,
        Command::CeremonyAbort(signed) => signed.node,
        Command::CeremonyAccused(signed) => signed.node,
        Command::CeremonyOverdue(signed) => signed.node,
        Command::RepairStarted(signed) => signed.node,
        Command::RepairCommitted(signed) => signed.node,
        Command::RepairAccused(signed) => signed.node,
        Command::RepairConfirmed(signed) => signed.node,
        Command::RepairAborted(signed) => signed.node,
        Command::EpochReceived(signed) => signed.node,
        Command::EpochRetired(signed) => signed.node,
        Command::RefreshStarted(signed) => signed.node,
        Command::SharesLost(signed) => signed.node,
        Command::SharesFound(signed) => signed.node,
        Command::ImportConfirmed(signed) => signed.node,
        Command::ImportAborted(signed) => signed.node,
        Command::OneTimeKey(signed) => signed.node,
        Command::KeysReady(signed) => signed.node,
        Command::DealingOverdue(signed) => signed.node,
        Command::RsaGeneration(signed) => signed.node,
        Command::RsaRefresh(signed) => signed.node,
        Command::Backup(signed) => signed.node,
        Command::ConsentDemanded(signed) => signed.node,
        Command::ReplacementConsented(signed) => signed.node,
        Command::Inbox(warifu_protocol::InboxCommand::Object(signed)) => signed.node,
        Command::Order(_)
        | Command::Inbox(_)
        | Command::SessionOpened(_)
        | Command::SessionClosed(_)
        | Command::Handover(_)
        | Command::CardStatus(_)
        | Command::SessionClosedByCard(_)
        | Command::KeyDealt(_)
        | Command::KeyTested(_)
        | Command::CrlChunk { .. } => return None,
    })
}

#[cfg(test)]
mod tests {
    use super::super::testing::*;
    use super::*;
    use crate::fact::Sent;
    use warifu_protocol::{Blob, CeremonyId, Checkpoint, NodeSigned, Sha256};

    fn said(by: u8) -> Fact {
        let body = Checkpoint { size: 1, root: Sha256::new([1; 32]) };
        let command = Command::CheckpointWitnessed(NodeSigned { node: node(by), body, signature: Blob::default() });
        logged(9, &command)
    }

    fn sent(from: u8, to: u8) -> Fact {
        let (ceremony, scalars) = (CeremonyId::new([1; 16]), Unshown(Vec::new()));
        Fact::ScalarsSent { from: node(from), to: node(to), ceremony, attempt: 1, what: Sent::Round2, scalars }
    }

    /// Node 3 was removed by entry 5.
    fn check(facts: &[Fact]) -> Result<(), String> {
        check_all::<Promise>(&[&[logged(5, &roster(&[1, 2, 4, 5]))], facts].concat())
    }

    #[test]
    fn counting_or_confirming_removed_site_is_breach() {
        assert_eq!(check(&[said(2), confirmed(3, 1, 4), confirmed(2, 1, 6)]), Ok(()));
        assert!(check(&[said(3)]).is_err());
        let back = logged(7, &roster(&[1, 2, 3, 4, 5]));
        assert_eq!(check(&[back, said(3), confirmed(3, 1, 8)]), Ok(()), "it was taken back");
        let kept = check_all::<Promise>(&[refused(5, &roster(&[1, 2, 4, 5])), said(3)]);
        assert_eq!(kept, Ok(()), "the order was refused");
        assert!(check(&[confirmed(3, 1, 6)]).is_err());
    }

    #[test]
    fn cooperating_with_known_removed_site_is_breach() {
        assert_eq!(check(&[applied(1, 4), sent(1, 3), applied(1, 5), sent(1, 2)]), Ok(()));
        assert!(check(&[applied(1, 5), sent(1, 3)]).is_err());
        assert_eq!(check(&[applied(SUSPECT, 5), sent(SUSPECT, 3)]), Ok(()), "its copy may have applied it");
        let beside = |applied: u64| in_session(1, |given| given.checked.applied = applied);
        assert_eq!(check(&[beside(4)]), Ok(()), "it has not heard of it");
        assert!(check(&[beside(5)]).is_err());
    }
}
