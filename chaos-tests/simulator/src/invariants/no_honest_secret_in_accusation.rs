//! No accusation shows a scalar that one honest node sent to another, whatever log each of them was shown.

use std::collections::BTreeMap;

use warifu_protocol::NodeId;

use super::{Fact, Ground, Invariant};

#[derive(Debug, Default)]
pub(super) struct Promise {
    sent: BTreeMap<[u8; 32], (NodeId, NodeId)>,
}

impl Invariant for Promise {
    fn check(&mut self, fact: &Fact, ground: &Ground<'_>) -> Result<(), String> {
        match fact {
            Fact::ScalarsSent { from, to, scalars, .. } => {
                self.sent.extend(scalars.0.iter().map(|scalar| (*scalar, (*from, *to))))
            }
            Fact::Committed { index, kind: "repair-accused" | "ceremony-accused", bytes, .. } => {
                let mut shown = bytes.0.windows(32).filter_map(|window| self.sent.get(window));
                if let Some((from, to)) =
                    shown.find(|(from, to)| !ground.suspects.contains(from) && !ground.suspects.contains(to))
                {
                    return Err(format!("entry {index} shows a secret that node {from} sent to node {to}"));
                }
            }
            _ => {}
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use warifu_protocol::CeremonyId;

    use super::super::testing::*;
    use super::*;
    use crate::{Sent, Unshown};

    #[test]
    fn an_accusation_with_an_honest_scalar_is_a_breach() {
        let check = |byte| {
            let (ceremony, scalars) = (CeremonyId::new([1; 16]), Unshown(vec![[5; 32]]));
            let sent =
                Fact::ScalarsSent { from: node(1), to: node(2), ceremony, attempt: 1, what: Sent::Round2, scalars };
            check_all::<Promise>(&[sent, committed(1, "ceremony-accused", None, None, vec![byte; 40])])
        };
        assert_eq!(check(4), Ok(()));
        assert!(check(5).is_err());
    }
}
