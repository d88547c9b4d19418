//! Each signature is on record at every honest node that took part.

use std::collections::BTreeSet;

use warifu_protocol::{NodeId, Sha256, canonical};

use super::{Fact, Ground, Invariant};

#[derive(Debug, Default)]
pub(super) struct Promise {
    recorded: BTreeSet<(NodeId, Sha256)>,
}

impl Invariant for Promise {
    fn check(&mut self, fact: &Fact, ground: &Ground<'_>) -> Result<(), String> {
        match fact {
            Fact::AuditDurable { site, rendered, .. } => {
                self.recorded.insert((*site, *rendered));
            }
            Fact::Signed(released) => {
                let rendered = Sha256::new(canonical::sha256(&released.message.0));
                let honest = released.signers.iter().filter(|site| !ground.suspects.contains(site));
                if let Some(site) = honest.into_iter().find(|site| !self.recorded.contains(&(**site, rendered))) {
                    return Err(format!("node {site} took part in a signature but has no audit entry for it"));
                }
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
    fn a_signature_that_an_honest_signer_has_no_record_of_is_a_breach() {
        let rendered = Sha256::new(canonical::sha256(MESSAGE));
        let recorded = |site| Fact::AuditDurable { site: node(site), nonce: None, of: SIGNATURE, rendered };
        assert_eq!(check_all::<Promise>(&[recorded(1), recorded(2), signed(&[1, 2, SUSPECT])]), Ok(()));
        assert!(check_all::<Promise>(&[recorded(1), signed(&[1, 2, SUSPECT])]).is_err());
    }
}
