//! A node signs nothing and makes no receipt between a start and its confirmation. A receipt that was made in an
//! earlier start is said again by a node that is not confirmed: it still holds the object.

use std::collections::BTreeSet;

use warifu_protocol::{BootId, NodeId};

use super::{Fact, Ground, Invariant};

#[derive(Debug, Default)]
pub(super) struct Promise {
    confirmed: BTreeSet<(NodeId, BootId)>,
    /// Starts that are not over; a node that was copied has two.
    current: BTreeSet<(NodeId, BootId)>,
}

impl Invariant for Promise {
    fn check(&mut self, fact: &Fact, _: &Ground<'_>) -> Result<(), String> {
        match fact {
            Fact::Started { site, boot, .. } => {
                self.current.insert((*site, *boot));
            }
            Fact::Unconfirmed { site, before, boot } => {
                self.current.remove(&(*site, *before));
                self.current.insert((*site, *boot));
            }
            Fact::Confirmed { site, boot, .. } => {
                self.confirmed.insert((*site, *boot));
            }
            Fact::Crashed { site, boot } | Fact::Alarmed { site, boot, .. } => {
                self.current.remove(&(*site, *boot));
            }
            Fact::ShareGiven(given) => {
                let is_current = self.current.contains(&(given.site, given.boot));
                if !is_current || !self.confirmed.contains(&(given.site, given.boot)) {
                    return Err(format!("node {} gave a share while it was not confirmed", given.site));
                }
            }
            Fact::ReceiptGiven { site, boot, stop, .. } if !self.confirmed.contains(&(*site, *boot)) => {
                return Err(format!("node {site} made its receipt for stop {stop} while it was not confirmed"));
            }
            _ => {}
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::super::testing::*;
    use super::*;
    use warifu_protocol::{StopId, StopKind, StopObject};

    #[test]
    fn new_receipt_before_confirmation_is_breach() {
        let receipt = receipted(1, StopId::new([1; 32]), StopObject::Credential(CREDENTIAL), StopKind::Suspend);
        let after = |facts: &[Fact]| {
            check_all::<Promise>(&[&[started(1, store(1), 1)], facts, std::slice::from_ref(&receipt)].concat())
        };
        assert_eq!(after(&[confirmed(1, 1, 1)]), Ok(()));
        assert_eq!(after(&[confirmed(1, 1, 1), started(1, store(1), 2)]), Ok(()), "of the start before");
        assert!(after(&[]).is_err());
        assert!(after(&[confirmed(1, 2, 1)]).is_err(), "another start was confirmed");
        assert!(after(&[confirmed(2, 1, 1)]).is_err(), "another node was confirmed");
    }

    #[test]
    fn a_share_before_the_confirmation_or_after_the_next_start_is_a_breach() {
        let started = |start| started(1, store(1), start);
        let share = |start| given(1, start, |given| given.boot = boot(start));
        let once_confirmed = |then: &[Fact]| check_all::<Promise>(&[&[started(1), confirmed(1, 1, 1)], then].concat());
        assert_eq!(once_confirmed(&[share(1)]), Ok(()));
        assert!(check_all::<Promise>(&[started(1), share(1)]).is_err());
        let crashed = Fact::Crashed { site: node(1), boot: boot(1) };
        let again = Fact::Unconfirmed { site: node(1), before: boot(1), boot: boot(2) };
        assert!(once_confirmed(&[crashed, share(1)]).is_err());
        assert!(once_confirmed(&[again, share(1)]).is_err());
        assert!(once_confirmed(&[started(2), share(2)]).is_err());
        assert_eq!(once_confirmed(&[started(2), share(1)]), Ok(()), "a copy was started");
    }
}
