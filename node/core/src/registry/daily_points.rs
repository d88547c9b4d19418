//! The daily points: each day's first complete backup point. The log chooses them, so all sites keep the same ones.

use serde::{Deserialize, Serialize};
use warifu_protocol::UnixMillis;
use warifu_protocol::backup::BackupPoint;
use warifu_protocol::limits::DAY_MILLIS;

use super::old_rules::Rule;
use super::{Overlay, StateStore, StateStoreError, encode, read, table};

/// The number of daily points that the log and each site keep. A further one displaces the oldest.
pub const DAILY_POINTS_KEPT: usize = 7;

const KEY: [u8; 2] = [table::BACKUPS, 7];

#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct DailyPoint {
    pub index: u64,
    /// The time at which it was opened, which decides its day.
    pub at: UnixMillis,
}

/// Returns the latest daily points, the oldest first.
pub fn daily_points<S: StateStore>(state: &S) -> Result<Vec<DailyPoint>, StateStoreError> {
    Ok(read(state, &KEY)?.unwrap_or_default())
}

/// Returns true if a point of this time would be a daily point. A day begins at midnight in Japan.
pub fn lacks_daily_point<S: StateStore>(state: &S, at: UnixMillis) -> Result<bool, StateStoreError> {
    let day = |time: UnixMillis| time.plus(UnixMillis::JAPAN_MILLIS).0 / DAY_MILLIS;
    let is_new_day = daily_points(state)?.last().is_none_or(|last| day(last.at) < day(at));
    Ok(is_new_day && Rule::DailyPoints.holds(state)?)
}

/// Marks a point that has just become complete, if it is its day's first.
pub(super) fn mark<S: StateStore>(state: &mut Overlay<'_, S>, point: &BackupPoint) -> Result<(), StateStoreError> {
    if lacks_daily_point(state, point.at)? {
        let mut points = daily_points(state)?;
        points.push(DailyPoint { index: point.index, at: point.at });
        points.drain(..points.len().saturating_sub(DAILY_POINTS_KEPT));
        state.put(KEY.to_vec(), encode(&points));
    }
    Ok(())
}
