//! A witness names a log only if its node has tampered with it, or runs on an old or copied disk. A witness that has
//! cosigned an entry never cosigns a log in which that entry is changed or cut off.

use std::collections::{BTreeMap, BTreeSet};

use warifu_protocol::{LogId, NodeId, Sha256};

use super::{Fact, Ground, Invariant};

#[derive(Debug, Default)]
pub(super) struct Promise {
    /// The first changed position of each forged checkpoint.
    forged: BTreeMap<(LogId, Sha256), u64>,
    /// The largest true checkpoint that each witness has cosigned, by witness and log.
    cosigned: BTreeMap<(LogId, LogId), u64>,
    /// Nodes whose disk was set back or copied: they have forgotten entries and cosignatures.
    set_back: BTreeSet<NodeId>,
}

impl Invariant for Promise {
    fn check(&mut self, fact: &Fact, _: &Ground<'_>) -> Result<(), String> {
        match fact {
            Fact::Disk { site, .. } => _ = self.set_back.insert(*site),
            Fact::LogForged { log, position, root } => _ = self.forged.insert((*log, *root), *position),
            Fact::LogNamed { witness, log, fault }
                if !self.set_back.contains(&log.node) && self.forged.keys().all(|(forged, _)| forged != log) =>
            {
                return Err(format!("{witness} says that the log of {log} was {fault}, but it is intact"));
            }
            Fact::LogCosigned { witness, log, size, root } => {
                let known = self.cosigned.entry((*witness, *log)).or_default();
                match self.forged.get(&(*log, *root)) {
                    Some(position) if *position < *known && !self.set_back.contains(&witness.node) => {
                        return Err(format!("{witness} cosigned the log of {log} with and without entry {position}"));
                    }
                    Some(_) => {}
                    None => *known = (*known).max(*size),
                }
            }
            _ => {}
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use warifu_protocol::LogFault;

    use super::super::testing::*;
    use super::*;

    fn log(number: u8) -> LogId {
        LogId { node: node(number), store: 0 }
    }

    fn forged(position: u64) -> Fact {
        Fact::LogForged { log: log(1), position, root: Sha256::new([0xf0; 32]) }
    }

    #[test]
    fn an_intact_log_that_is_named_is_a_breach() {
        let named = |number| Fact::LogNamed { witness: log(2), log: log(number), fault: LogFault::Cut };
        assert_eq!(check_all::<Promise>(&[forged(3), named(1)]), Ok(()));
        assert!(check_all::<Promise>(&[forged(3), named(SUSPECT)]).is_err());
    }

    #[test]
    fn a_cosignature_that_contradicts_an_earlier_one_is_a_breach() {
        let cosigned =
            |size, root| Fact::LogCosigned { witness: log(2), log: log(1), size, root: Sha256::new([root; 32]) };
        assert_eq!(check_all::<Promise>(&[cosigned(5, 1), forged(5), cosigned(8, 0xf0)]), Ok(()));
        assert!(check_all::<Promise>(&[cosigned(5, 1), forged(4), cosigned(8, 0xf0)]).is_err());
    }
}
