//! Every node reaches the same state at the same entry (apply is deterministic), and derives the same in a recovery.

use std::collections::BTreeMap;

use warifu_protocol::Sha256;

use super::{Fact, Ground, Invariant};

#[derive(Debug, Default)]
pub(super) struct Promise {
    roots: BTreeMap<u64, Sha256>,
}

impl Invariant for Promise {
    fn check(&mut self, fact: &Fact, _: &Ground<'_>) -> Result<(), String> {
        match fact {
            Fact::Committed { index, root, .. } => {
                self.roots.insert(*index, *root);
            }
            Fact::Recovered(inherited) => _ = self.roots.insert(inherited.index, inherited.root),
            Fact::Applied { site, index, root } if self.roots.get(index) != Some(root) => {
                return Err(format!(
                    "the state of node {site} at entry {index} differs from the state that the log produces"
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

    #[test]
    fn another_state_at_the_same_entry_is_a_breach() {
        let applied = |byte| Fact::Applied { site: node(1), index: 1, root: Sha256::new([byte; 32]) };
        assert_eq!(check_all::<Promise>(&[any_entry(), applied(0)]), Ok(()));
        assert!(check_all::<Promise>(&[any_entry(), applied(1)]).is_err());
    }
}
