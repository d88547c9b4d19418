//! An acknowledged order is in the log at the index that the response names, and the log accepted it.

use std::collections::BTreeMap;

use warifu_protocol::{Command, OrderId};

use super::{Fact, Ground, Invariant, Unshown};

#[derive(Debug, Default)]
pub(super) struct Promise {
    taken: BTreeMap<u64, OrderId>,
}

impl Invariant for Promise {
    fn check(&mut self, fact: &Fact, _: &Ground<'_>) -> Result<(), String> {
        match fact {
            Fact::Committed { index, refused: None, command: Unshown(Some(Command::Order(order))), .. } => {
                self.taken.insert(*index, order.body.id);
            }
            Fact::OrderAcknowledged { order, index } if self.taken.get(index) != Some(order) => {
                return Err(format!(
                    "a client was told that order {order} is entry {index}, but that entry is different or was \
                     refused"
                ));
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
    use warifu_protocol::OrderCommand;

    #[test]
    fn misplaced_or_refused_acknowledged_order_is_breach() {
        let resume = order(1, OrderCommand::Resume { credential: CREDENTIAL });
        let told = |id: u8, index| Fact::OrderAcknowledged { order: OrderId::new([id; 16]), index };
        let check = check_all::<Promise>;
        assert_eq!(check(&[logged(4, &resume), told(1, 4)]), Ok(()));
        assert!(check(&[told(1, 4), logged(4, &resume)]).is_err(), "before it is there");
        assert!(check(&[logged(4, &resume), told(1, 5)]).is_err());
        assert!(check(&[logged(4, &resume), told(2, 4)]).is_err());
        assert!(check(&[refused(4, &resume), told(1, 4)]).is_err());
    }
}
