//! From the moment at which a node has given its receipt for a stop, it gives no share that has to do with what was
//! stopped, until an order that came after the stop says otherwise and the node has applied it.

use std::collections::{BTreeMap, BTreeSet};

use warifu_protocol::{Command, NodeId, StopId, StopObject, StoreId};

use super::{Fact, Ground, Invariant, Unshown};
use crate::knowledge::lifted_by;

#[derive(Debug, Default)]
pub(super) struct Promise {
    stores: BTreeMap<NodeId, StoreId>,
    applied: BTreeMap<NodeId, u64>,
    /// Stops that each node has given its receipt for.
    given: BTreeSet<(NodeId, StopObject, StopId)>,
    /// Where the log has each stop.
    logged: BTreeMap<StopId, Logged>,
    /// Where each object was let go, by an order that a stop logged before it does not outlast.
    let_go: BTreeMap<StopObject, Vec<u64>>,
}

#[derive(Clone, Copy, Debug)]
struct Logged {
    index: u64,
    /// The log did not take it: the object is as the log says.
    is_refused: bool,
}

impl Invariant for Promise {
    fn check(&mut self, fact: &Fact, ground: &Ground<'_>) -> Result<(), String> {
        match fact {
            Fact::Started { site, store, .. }
                if self.stores.insert(*site, *store).is_some_and(|before| before != *store) =>
            {
                self.given.retain(|(node, ..)| node != site);
                self.applied.remove(site);
            }
            Fact::Applied { site, index, .. } => {
                self.applied.insert(*site, *index);
            }
            // Said by nobody who may: it changes nothing about a stop, even where it names one.
            Fact::Committed { void: None, index, refused, command: Unshown(Some(command)), .. } => {
                self.note(*index, refused.is_some(), command)
            }
            Fact::ReceiptGiven { site, stop, object, .. } if !ground.suspects.contains(site) => {
                self.given.insert((*site, *object, *stop));
            }
            Fact::ShareGiven(given) if given.is_csr_while_suspended() => {}
            Fact::ShareGiven(given) if !ground.suspects.contains(&given.site) => {
                let site = given.site;
                for object in ground.stop_objects(&given.item.work) {
                    if let Some(stop) = self.holds(site, object) {
                        return Err(format!("node {site} gave a share for {object} after its receipt for stop {stop}"));
                    }
                }
            }
            _ => {}
        }
        Ok(())
    }
}

impl Promise {
    fn note(&mut self, index: u64, is_refused: bool, command: &Command) {
        if let Some(stop) = command.as_stop() {
            self.logged.entry(stop.id()).or_insert(Logged { index, is_refused });
            return;
        }
        let Command::Order(order) = command else { return };
        let Some(object) = lifted_by(&order.body.command) else { return };
        if !is_refused {
            self.let_go.entry(object).or_default().push(index);
        }
    }

    /// A stop of the object that the node must still obey.
    fn holds(&self, site: NodeId, object: StopObject) -> Option<StopId> {
        let applied = self.applied.get(&site).copied().unwrap_or_default();
        let (least, most) = (StopId::new([0; StopId::LEN]), StopId::new([0xff; StopId::LEN]));
        let stops = self.given.range((site, object, least)..=(site, object, most)).map(|(_, _, stop)| *stop);
        stops.into_iter().find(|stop| {
            let Some(logged) = self.logged.get(stop) else { return true };
            let is_let_go = |indexes: &Vec<u64>| indexes.iter().any(|index| logged.index < *index && *index <= applied);
            let is_over =
                (logged.is_refused && logged.index <= applied) || self.let_go.get(&object).is_some_and(is_let_go);
            !is_over
        })
    }
}

#[cfg(test)]
mod tests {
    use super::super::testing::*;
    use super::*;
    use warifu_protocol::OrderCommand;
    use warifu_protocol::StopKind;

    #[test]
    fn share_after_stop_receipt_is_breach_until_resume() {
        let truth = with_session();
        let suspend = order(1, OrderCommand::Suspend { credential: CREDENTIAL });
        let resume = order(2, OrderCommand::Resume { credential: CREDENTIAL });
        let stop = suspend.as_stop().expect("a stop").id();
        let receipt = |site| receipted(site, stop, StopObject::Credential(CREDENTIAL), StopKind::Suspend);
        let share = in_session(1, |_| {});
        let check = |facts: &[Fact]| check_in::<Promise>(&truth, facts);
        assert_eq!(check(&[receipt(2), share.clone()]), Ok(()), "another node's");
        assert!(check(&[receipt(1), share.clone()]).is_err(), "before the log has it");
        assert!(check(&[receipt(1), logged(1, &suspend), applied(1, 1), share.clone()]).is_err());
        let resumed = [receipt(1), logged(1, &suspend), logged(2, &resume)];
        assert!(
            check(&[&resumed[..], &[applied(1, 1), share.clone()]].concat()).is_err(),
            "it has not heard of the resume"
        );
        assert_eq!(check(&[&resumed[..], &[applied(1, 2), share.clone()]].concat()), Ok(()));
        let before = [receipt(1), logged(1, &resume), logged(2, &suspend), applied(1, 2), share];
        assert!(check(&before).is_err(), "a resume that came before does not count");
    }
}
