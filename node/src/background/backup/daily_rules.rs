//! What a running node keeps and requests for the daily points.

use warifu_core::registry::{DailyPoint, daily_points, lacks_daily_point};
use warifu_protocol::UnixMillis;
use warifu_protocol::limits::DAY_MILLIS;

use crate::disk::local::{LocalStore, Mark, Moment};
use crate::replicated::state::StateView;

/// The downtime between two daily points that delays no deletion.
const DOWNTIME_MILLIS: u64 = 3_600_000;

/// The daily points of the log, and how far this site has kept them.
#[derive(Default)]
pub(super) struct DailyRules {
    marked: Vec<DailyPoint>,
    /// True if today has no daily point yet.
    pub(super) is_due: bool,
    is_strict: bool,
    /// The latest daily point whose file this store has written; 0 for none.
    kept: u64,
    /// The oldest KEK generation that this point needs, or an earlier one that stays.
    generation: u64,
}

impl DailyRules {
    pub(super) fn read(
        state: &StateView,
        local: &LocalStore,
        is_strict: bool,
        now: UnixMillis,
    ) -> anyhow::Result<Self> {
        // A rotation sees only the local store.
        if is_strict && local.mark(Mark::CompleteGeneration)? > 0 && local.mark(Mark::AwaitsDailyPoints)? == 0 {
            local.set_mark(Mark::AwaitsDailyPoints, 1)?;
        }
        let generation = local.mark(Mark::DailyGeneration)?;
        Ok(Self {
            marked: daily_points(state)?,
            is_due: lacks_daily_point(state, now)?,
            is_strict,
            kept: local.mark(Mark::DailyPoint)?,
            generation: held_generation(local)?.map_or(generation, |held| held.min(generation)),
        })
    }

    /// Notes the file of a daily point. If the node has not run for the time since the last one, the new day may come from
    /// a wrong clock, so the last one stays until the node has.
    pub(super) fn note_kept(local: &LocalStore, point: u64, generation: u64) -> anyhow::Result<()> {
        let now = local.moment();
        if local.mark(Mark::DailyPoint)? < point {
            let last = Moment { wall: local.mark(Mark::DailyWallTime)?, running: local.mark(Mark::DailyRunningTime)? };
            let until = last.running + now.wall.saturating_sub(last.wall).min(DAY_MILLIS);
            if now.running + DOWNTIME_MILLIS < until {
                let held = held_generation(local)?.unwrap_or(local.mark(Mark::DailyGeneration)?);
                local.set_marks([(Mark::HeldGeneration, held), (Mark::HeldUntil, until)])?;
            }
            local.set_marks([(Mark::DailyWallTime, now.wall), (Mark::DailyRunningTime, now.running)])?;
        }
        Ok(local.set_marks([(Mark::DailyPoint, point), (Mark::DailyGeneration, generation)])?)
    }

    /// Returns the oldest KEK generation that the backups need, given that of the complete point.
    pub(super) fn generation_needed(&self, of_complete: u64) -> u64 {
        if self.is_strict { of_complete.min(self.generation) } else { of_complete }
    }

    /// Returns true for today's daily point, which a late site stores before it opens another.
    pub(super) fn is_todays(&self, point: u64) -> bool {
        !self.is_due && self.marked.last().is_some_and(|last| last.index == point)
    }

    /// Returns the daily points after the last one that this site has written.
    pub(super) fn unwritten(&self) -> impl Iterator<Item = u64> {
        self.marked.iter().map(|point| point.index).filter(|index| *index > self.kept)
    }

    /// Returns the daily points up to the last one that this site has stored. Its journal follows no later one.
    pub(super) fn up_to(&self, stored: u64) -> Vec<DailyPoint> {
        self.marked.iter().copied().filter(|point| point.index <= stored).collect()
    }
}

fn held_generation(local: &LocalStore) -> anyhow::Result<Option<u64>> {
    let is_held = local.moment().running < local.mark(Mark::HeldUntil)?;
    Ok(is_held.then_some(local.mark(Mark::HeldGeneration)?))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_strict_cluster_keeps_the_generation_of_its_last_daily_point() {
        let needed =
            |is_strict, generation| DailyRules { is_strict, generation, ..DailyRules::default() }.generation_needed(5);
        assert_eq!([needed(true, 0), needed(true, 3), needed(true, 6), needed(false, 3)], [0, 3, 5, 5]);
    }

    #[test]
    fn a_site_writes_the_daily_points_that_it_has_stored() {
        let marked = [10, 20, 30].map(|index| DailyPoint { index, at: UnixMillis(0) });
        let rules = DailyRules { marked: marked.to_vec(), kept: 10, ..DailyRules::default() };
        assert_eq!(Vec::from_iter(rules.unwritten()), [20, 30]);
        assert_eq!(rules.up_to(20), marked[..2]);
        assert!(rules.is_todays(30) && !rules.is_todays(20));
        assert!(!DailyRules { is_due: true, ..rules }.is_todays(30));
    }
}
