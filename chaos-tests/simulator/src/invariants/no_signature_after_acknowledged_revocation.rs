//! Once a stop is acknowledged, and with at most f Byzantine nodes, fewer than t nodes start to sign, and no signature
//! can be completed after the earlier nonces have expired.
//!
//! Checked at each honest share: of a signature that was begun after the acknowledgement, or is still incomplete after
//! the drain, the honest shares never complete it.

use std::collections::{BTreeMap, BTreeSet};

use warifu_protocol::{Command, NodeId, OrderCommand, Sha256, StopId, StopKind, StopObject, UnixMillis, canonical};

use super::{Ground, Invariant};
use crate::fact::{Fact, ShareGiven, Unshown};

#[derive(Debug, Default)]
pub(super) struct Promise {
    /// Stops of each object: since when acknowledged, and until when drained.
    stopped: BTreeMap<(StopObject, StopId), (UnixMillis, UnixMillis)>,
    /// Where the log has each stop, and where it lifted suspensions.
    logged: BTreeMap<StopId, u64>,
    resumed: BTreeMap<StopObject, u64>,
    /// Shares of each signer set: since when, and by whom.
    sets: BTreeMap<Sha256, (UnixMillis, BTreeSet<NodeId>)>,
}

impl Invariant for Promise {
    fn check(&mut self, fact: &Fact, ground: &Ground<'_>) -> Result<(), String> {
        match fact {
            // A card's stop is of its sessions, which are found through the credential; those are not told apart here.
            Fact::StopAcknowledged { stop, object, kind, until } if !matches!(kind, StopKind::SuspendBinding) => {
                // The last receipts of a suspension may come when it is lifted already.
                let is_lifted =
                    self.logged.get(stop).zip(self.resumed.get(object)).is_some_and(|(stop, resumed)| stop < resumed);
                if !is_lifted {
                    self.stopped.entry((*object, *stop)).or_insert((ground.now, *until));
                }
            }
            // A resume lifts the suspensions that the log has before it, and nothing else does.
            Fact::Committed { index, refused: None, command: Unshown(Some(command)), .. } => {
                if let Some(stop) = command.as_stop() {
                    self.logged.entry(stop.id()).or_insert(*index);
                } else if let Command::Order(order) = command
                    && let OrderCommand::Resume { credential } = order.body.command
                {
                    let object = StopObject::Credential(credential);
                    self.resumed.insert(object, *index);
                    self.stopped.retain(|(stopped, stop), _| *stopped != object || !self.logged.contains_key(stop));
                }
            }
            Fact::ShareGiven(given) if given.is_csr_while_suspended() => {}
            Fact::ShareGiven(given) if ground.suspects.len() <= usize::from(ground.liars) => {
                return self.look(given, ground);
            }
            _ => {}
        }
        Ok(())
    }
}

impl Promise {
    fn look(&mut self, given: &ShareGiven, ground: &Ground<'_>) -> Result<(), String> {
        let signers: BTreeSet<NodeId> = given.item.signers.iter().map(|signer| signer.node).collect();
        let set = Sha256::new(canonical::sha256(&postcard::to_vec(&given.item).map_err(|error| error.to_string())?));
        let (begun, gave) = self.sets.entry(set).or_insert((ground.now, BTreeSet::new()));
        gave.insert(given.site);
        // Liars are taken to have given theirs.
        let is_complete = signers.iter().all(|site| gave.contains(site) || ground.suspects.contains(site));
        if !is_complete {
            return Ok(());
        }
        let objects = ground.stop_objects(&given.item.work);
        for object in objects.into_iter().filter(|object| !matches!(object, StopObject::Card { .. })) {
            let (first, last) = ((object, StopId::new([0; StopId::LEN])), (object, StopId::new([0xff; StopId::LEN])));
            for (since, until) in self.stopped.range(first..=last).map(|(_, times)| times) {
                if *begun > *since {
                    return Err(format!(
                        "a signature for {object} was begun and completed after its stop was acknowledged"
                    ));
                }
                if ground.now > *until {
                    return Err(format!("a signature for {object} was completed after the drain of its stop"));
                }
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::super::testing::*;
    use super::*;

    #[test]
    fn signature_begun_after_acknowledgement_is_breach() {
        let truth = with_session();
        let stop = |until| Fact::StopAcknowledged {
            stop: StopId::new([1; 32]),
            object: StopObject::Credential(CREDENTIAL),
            kind: StopKind::Revoke,
            until,
        };
        let share = |site| in_session(site, |_| {});
        let mut invariant = Promise::default();
        let mut ground = ground(&truth);
        assert_eq!(invariant.check(&share(1), &ground), Ok(()));
        assert_eq!(invariant.check(&stop(NOW.plus(30_000)), &ground), Ok(()));
        ground.now = NOW.plus(1);
        assert_eq!(invariant.check(&share(2), &ground), Ok(()), "it was begun before");
        assert_eq!(invariant.check(&share(3), &ground), Ok(()));

        let mut invariant = Promise::default();
        assert_eq!(invariant.check(&stop(NOW.plus(30_000)), &ground), Ok(()));
        ground.now = NOW.plus(2);
        assert_eq!(invariant.check(&share(1), &ground), Ok(()), "one node that has not heard of it cannot sign");
        assert_eq!(invariant.check(&share(2), &ground), Ok(()));
        assert!(invariant.check(&share(3), &ground).is_err());
    }

    #[test]
    fn a_suspension_that_was_lifted_before_its_last_receipts_came_stops_nothing() {
        let truth = with_session();
        let suspend = order(1, OrderCommand::Suspend { credential: CREDENTIAL });
        let stop = suspend.as_stop().expect("a stop").id();
        let resume = order(2, OrderCommand::Resume { credential: CREDENTIAL });
        let (object, until) = (StopObject::Credential(CREDENTIAL), NOW.plus(30_000));
        let acknowledged = Fact::StopAcknowledged { stop, object, kind: StopKind::Suspend, until };
        let check = |facts: &[Fact]| {
            let mut invariant = Promise::default();
            let later = Ground { now: NOW.plus(1), ..ground(&truth) };
            facts.iter().try_for_each(|fact| invariant.check(fact, &ground(&truth)))?;
            (1..=3).try_for_each(|site| invariant.check(&in_session(site, |_| {}), &later))
        };
        assert_eq!(check(&[logged(1, &suspend), acknowledged.clone(), logged(2, &resume)]), Ok(()));
        assert_eq!(check(&[logged(1, &suspend), logged(2, &resume), acknowledged.clone()]), Ok(()));
        assert!(
            check(&[logged(1, &resume), logged(2, &suspend), acknowledged]).is_err(),
            "a resume before it lifts nothing"
        );
    }

    #[test]
    fn a_set_that_is_completed_after_the_drain_is_a_breach() {
        let truth = with_session();
        let share = |site| in_session(site, |_| {});
        let stop = Fact::StopAcknowledged {
            stop: StopId::new([1; 32]),
            object: StopObject::Session(session_id()),
            kind: StopKind::CloseSession,
            until: NOW.plus(30_000),
        };
        let mut invariant = Promise::default();
        let mut ground = ground(&truth);
        for site in [1, 2] {
            assert_eq!(invariant.check(&share(site), &ground), Ok(()));
        }
        assert_eq!(invariant.check(&stop, &ground), Ok(()));
        ground.now = NOW.plus(30_001);
        assert!(invariant.check(&share(3), &ground).is_err());
    }
}
