//! A snapshot that differs from the state that the log produces is never installed, whoever sends it, although up to
//! t − 1 nodes vouch for it.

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
            Fact::SnapshotInstalled { site, index, root, forged }
                if *forged || self.roots.get(index).is_some_and(|known| known != root) =>
            {
                return Err(format!(
                    "node {site} installed a snapshot of entry {index} that differs from the state that the log \
                     produces"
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
    fn a_snapshot_with_another_content_than_the_log_comes_to_is_a_breach() {
        let installed =
            |byte, forged| Fact::SnapshotInstalled { site: node(1), index: 1, root: Sha256::new([byte; 32]), forged };
        let check = |fact| check_all::<Promise>(&[any_entry(), fact]);
        assert_eq!(check(installed(0, false)), Ok(()));
        assert!(check(installed(1, false)).is_err());
        assert!(check(installed(0, true)).is_err());
    }
}
