//! A signature takes t nodes, each of which gave a share for it; and an honest node gives none that is to be put
//! together with those of others than t - 1 further nodes.

use std::collections::BTreeSet;

use warifu_protocol::NodeId;

use super::{Fact, Ground, Invariant};
use crate::fact::SignatureOf;

#[derive(Debug, Default)]
pub(super) struct Promise {
    given: BTreeSet<(NodeId, SignatureOf)>,
}

impl Invariant for Promise {
    fn check(&mut self, fact: &Fact, ground: &Ground<'_>) -> Result<(), String> {
        match fact {
            Fact::ShareGiven(given) => {
                let site = given.site;
                let signers: Vec<NodeId> = given.item.signers.iter().map(|signer| signer.node).collect();
                let are_signers = signers.len() == usize::from(ground.threshold)
                    && signers.is_sorted_by(|left, right| left < right)
                    && signers.contains(&site);
                if !are_signers && !ground.suspects.contains(&site) {
                    return Err(format!("node {site} gave a share to be put together with those of {signers:?}"));
                }
                let of = SignatureOf::work(&given.item.work).ok_or("work that names no credential")?;
                self.given.insert((site, of));
            }
            Fact::Signed(released) => {
                let request = released.request.map(|(_, _, hash)| SignatureOf::Request(hash));
                let of = request.unwrap_or(SignatureOf::Credential(released.credential));
                let signers: BTreeSet<NodeId> = released.signers.iter().copied().collect();
                let silent = signers.iter().find(|site| !self.given.contains(&(**site, of)));
                if let Some(site) = silent {
                    return Err(format!("a signature names node {site}, which gave no share for it"));
                }
                if signers.len() < usize::from(ground.threshold) {
                    return Err(format!("{} nodes made a signature", signers.len()));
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
    fn a_signature_of_fewer_than_t_sites_is_a_breach() {
        let shares = [1, 2, 3].map(|site| given(site, site, |given| given.item.signers = signers(&[1, 2, 3])));
        let with = |signers: &[u8]| shares.iter().cloned().chain([signed(signers)]).collect::<Vec<_>>();
        assert_eq!(check_all::<Promise>(&with(&[1, 2, 3])), Ok(()));
        assert!(check_all::<Promise>(&with(&[1, 2])).is_err());
        assert!(check_all::<Promise>(&with(&[1, 2, 4])).is_err());
    }

    #[test]
    fn share_for_malformed_signer_set_is_breach() {
        let check = |site: u8, with: &[u8]| {
            let fact = given(site, site, |given| given.item.signers = signers(with));
            check_all::<Promise>(&[fact])
        };
        assert_eq!(check(1, &[1, 3, 5]), Ok(()));
        let wrong: [&[u8]; 6] = [&[], &[1, 2], &[1, 2, 3, 4], &[1, 1, 2], &[3, 2, 1], &[2, 3, 4]];
        assert!(wrong.iter().all(|with| check(1, with).is_err()));
        assert_eq!(check(SUSPECT, &[1]), Ok(()), "a liar may give what it likes");
    }
}
