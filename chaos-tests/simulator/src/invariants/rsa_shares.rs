//! Tracks which nodes know which shares of RSA keys, by value. A key is split into one share for each set of n−t+1
//! nodes, and t−1 nodes know nothing of it as long as they lack one share. Nodes outside a set must therefore not have
//! its share.

use std::collections::{BTreeMap, BTreeSet};

use warifu_core::origin::parameters;
use warifu_core::registry::{CredentialKey, GenerationReads as _, KeyReads as _, Registry as _, RsaRefreshReads as _};
use warifu_protocol::{CredentialId, Epoch, NodeId};
use warifu_threshold::rsa::{Members, SiteSet};

use super::Ground;
use crate::generation::BITS;

/// Where the shares begin in what a node stores of a key: after version, name of the key, epoch, node, length of the
/// modulus and their number.
const HEADER_BYTES: usize = 1 + 32 + 4 + 2 + 2 + 2;

/// The shares in what a node stores of a key.
pub(crate) fn shares_in(record: &[u8]) -> Vec<Vec<u8>> {
    let Some((header, rest)) = record.split_first_chunk::<HEADER_BYTES>() else { return Vec::new() };
    let [.., high, low] = *header;
    let length = rest.len() / usize::from(u16::from_be_bytes([high, low])).max(1);
    // Each follows the list of its holders: their number, and two bytes for each.
    let share = |entry: &[u8]| entry.get(1 + 2 * usize::from(*entry.first()?)..).map(<[u8]>::to_vec);
    rest.chunks_exact(length.max(1)).filter_map(share).collect()
}

/// What each node's packet of a key holds.
pub(super) type Seeds = BTreeMap<NodeId, Vec<[u8; 32]>>;

/// Whether the seeds in a key's packets are such that any t−1 nodes lack one.
pub(super) fn check_cut(seeds: &Seeds, threshold: usize) -> Result<(), String> {
    let mut owners: BTreeMap<[u8; 32], BTreeSet<NodeId>> = BTreeMap::new();
    for (site, seed) in seeds.iter().flat_map(|(site, seeds)| seeds.iter().map(|seed| (*site, *seed))) {
        owners.entry(seed).or_default().insert(site);
    }
    let sites = seeds.len();
    if let Some(many) = owners.values().find(|owners| owners.len() + threshold != sites + 1) {
        return Err(format!("nodes {many:?} have the same seed, and {threshold} of {sites} sign"));
    }
    // There are as many sets of n−t+1 nodes as of t−1.
    let sets = (1..threshold).fold(1, |sets, chosen| sets * (sites + 1 - chosen) / chosen);
    let different: BTreeSet<&BTreeSet<NodeId>> = owners.values().collect();
    if different.len() == sets && owners.len() == sets {
        Ok(())
    } else {
        Err(format!("there are {} seeds for {} of {sets} sets of nodes", owners.len(), different.len()))
    }
}

/// Which nodes have had each share of each key, or were sent it.
#[derive(Debug, Default)]
pub(super) struct RsaShares(BTreeMap<(CredentialId, Epoch), BTreeMap<Vec<u8>, SiteSet>>);

impl RsaShares {
    /// A node has these on its disk.
    pub(super) fn stored(
        &mut self,
        site: NodeId,
        key: (CredentialId, Epoch),
        record: &[u8],
        ground: &Ground<'_>,
    ) -> Result<(), String> {
        let shares = shares_in(record);
        let mut others = self.0.iter().filter(|((credential, epoch), _)| *credential == key.0 && *epoch != key.1);
        if let Some(((credential, Epoch(other)), _)) =
            others.find(|(_, known)| shares.iter().any(|share| known.contains_key(share)))
        {
            return Err(format!(
                "node {site} has a share of epoch {other} of the RSA key {credential} in another epoch"
            ));
        }
        let known = self.0.entry(key).or_default();
        for share in shares {
            let owners = known.entry(share).or_default();
            *owners = owners.with(site.get());
        }
        self.check(key, ground)
    }

    /// A node was sent these, which another has.
    pub(super) fn sent(&mut self, to: NodeId, shares: &[Vec<u8>], ground: &Ground<'_>) -> Result<(), String> {
        let mut keys = BTreeSet::new();
        for (key, known) in &mut self.0 {
            for share in shares {
                if let Some(owners) = known.get_mut(share) {
                    *owners = owners.with(to.get());
                    keys.insert(*key);
                }
            }
        }
        keys.into_iter().try_for_each(|key| self.check(key, ground))
    }

    /// Whether any t−1 nodes lack a share.
    fn check(&self, (credential, epoch): (CredentialId, Epoch), ground: &Ground<'_>) -> Result<(), String> {
        let (Some(members), Some(known)) = (members(credential, epoch, ground), self.0.get(&(credential, epoch)))
        else {
            return Ok(());
        };
        let strangers =
            known.values().map(|owners| owners.without(members.sites())).find(|strangers| !strangers.is_empty());
        if let Some(strangers) = strangers {
            return Err(format!(
                "nodes {strangers} have a share of the RSA key {credential}, which was not dealt to them"
            ));
        }
        let sets = members.share_sets();
        let outside = sets.iter().map(|set| members.sites().without(*set));
        let knows_all =
            |sites: &SiteSet| known.values().filter(|owners| !owners.and(*sites).is_empty()).count() >= sets.len();
        match outside.into_iter().find(knows_all) {
            Some(sites) => Err(format!("nodes {sites} have all shares of the RSA key {credential}")),
            None => Ok(()),
        }
    }

    /// Whether no honest node has kept shares of an epoch that has ended or was given up.
    pub(super) fn check_left(&self, left: &[(NodeId, CredentialId, Epoch)], ground: &Ground<'_>) -> Result<(), String> {
        let is_kept = |(site, credential, epoch): &&(NodeId, CredentialId, Epoch)| {
            let is_over = |record| ground.truth.is_epoch_over(&record, *epoch) == Ok(true);
            let is_over = || ground.truth.key_record(*credential).is_ok_and(|record| record.is_none_or(is_over));
            self.0.contains_key(&(*credential, *epoch)) && !ground.suspects.contains(site) && is_over()
        };
        match left.iter().find(is_kept) {
            Some((site, credential, Epoch(epoch))) => {
                Err(format!("node {site} has kept shares of epoch {epoch} of the RSA key {credential}, which is over"))
            }
            None => Ok(()),
        }
    }
}

/// The members of an epoch of a key, unless the epoch has ended.
fn members(credential: CredentialId, epoch: Epoch, ground: &Ground<'_>) -> Option<Members> {
    if let Some(open) = ground.truth.rsa_refresh().ok()?.filter(|open| open.epoch == epoch) {
        return Some(open.attempt().ok()?.members());
    }
    if ground.truth.generation().ok()?.attempts.iter().any(|open| open.epoch == epoch) {
        return Some(parameters(&ground.truth.cluster().ok()?, BITS).ok()?.members());
    }
    let record = ground.truth.key_record(credential).ok()??;
    let in_use = ground.truth.key_in_epoch(credential, &record, epoch).ok()?;
    let key = in_use.or_else(|| ground.truth.key_being_dealt(credential).ok()?.map(|dealt| dealt.key()));
    Some(key.as_ref().and_then(CredentialKey::rsa)?.members())
}

#[cfg(test)]
mod tests {
    use super::super::testing::*;
    use super::super::testing_rsa::RsaDealt;
    use super::*;

    const KEY: (CredentialId, Epoch) = (CREDENTIAL, Epoch(1));

    #[test]
    fn site_records_hold_expected_overlapping_shares() {
        let [one, other] = [1, 2].map(|site| shares_in(&RsaDealt::get().record(site)));
        let common = one.iter().filter(|share| other.contains(share)).count();
        // Of the ten sets of three of five nodes six have a node, and three have both.
        assert_eq!((one.len(), other.len(), common), (6, 6, 3));
        assert!(shares_in(&[1, 2, 3]).is_empty());
    }

    #[test]
    fn share_at_unentitled_site_is_breach() {
        let truth = with_credential(|record| record.key = Some(RsaDealt::get().key()));
        let record = |site| RsaDealt::get().record(site);
        let sent = |to: u8, shares: &[Vec<u8>]| {
            let mut known = RsaShares::default();
            (1..=5).try_for_each(|site| known.stored(node(site), KEY, &record(site), &ground(&truth)))?;
            known.sent(node(to), shares, &ground(&truth))
        };
        let (own, lacked): (Vec<_>, Vec<_>) =
            shares_in(&record(2)).into_iter().partition(|share| shares_in(&record(1)).contains(share));
        assert_eq!(sent(1, &own), Ok(()), "it had lost them");
        assert!(sent(1, &lacked).is_err());
        assert!(sent(6, &own).is_err(), "it came later");
    }

    #[test]
    fn a_seed_in_one_packet_too_many_or_too_few_is_a_breach() {
        let check = |change: &dyn Fn(&mut Seeds)| {
            // Two of three nodes sign: each pair has a seed.
            let seeds = |numbers: [u8; 2]| numbers.map(|number| [number; 32]).to_vec();
            let mut packets =
                BTreeMap::from([(node(1), seeds([1, 2])), (node(2), seeds([1, 3])), (node(3), seeds([2, 3]))]);
            change(&mut packets);
            check_cut(&packets, 2)
        };
        assert_eq!(check(&|_| {}), Ok(()));
        assert!(check(&|packets| packets.entry(node(1)).or_default().push([3; 32])).is_err());
        assert!(check(&|packets| packets.entry(node(1)).or_default().truncate(1)).is_err());
        let third_as_second = |packets: &mut Seeds| {
            packets.values_mut().flatten().filter(|seed| seed[0] == 3).for_each(|seed| *seed = [2; 32])
        };
        assert!(check(&third_as_second).is_err());
    }

    #[test]
    fn shares_outliving_their_epoch_are_breach() {
        let truth = with_credential(|record| (record.key, record.epoch) = (Some(RsaDealt::get().key()), Epoch(2)));
        let mut known = RsaShares::default();
        let record = RsaDealt::get().record(1);
        assert_eq!(known.stored(node(1), KEY, &record, &ground(&truth)), Ok(()));
        assert!(known.stored(node(1), (CREDENTIAL, Epoch(2)), &record, &ground(&truth)).is_err());
        assert!(known.check_left(&[(node(1), CREDENTIAL, Epoch(1))], &ground(&truth)).is_err());
    }

    #[test]
    fn shares_of_a_key_that_was_given_up_are_not_kept() {
        let truth = with_credential(|record| record.key = Some(RsaDealt::get().key()));
        let mut known = RsaShares::default();
        let gone = (CredentialId::new([0xdd; 16]), Epoch(1));
        for key in [KEY, gone] {
            assert_eq!(known.stored(node(1), key, &RsaDealt::get().record(1), &ground(&truth)), Ok(()));
        }
        let check = |site, (credential, epoch)| known.check_left(&[(node(site), credential, epoch)], &ground(&truth));
        assert_eq!(check(1, KEY), Ok(()));
        assert!(check(1, gone).is_err());
        assert_eq!(check(SUSPECT, gone), Ok(()), "it keeps what it likes");
    }
}
