//! Peak throughput, compared with the limit set by the arithmetic.

use std::time::Duration;

use tokio::task::block_in_place;
use warifu_measure::{median, processors};

use super::end_to_end::{SESSIONS, throughput};
use super::floor::{Arithmetic, floor};
use crate::fixture::Fixture;

/// Both sides are measured in turn, as those of the idle ratio are.
const TURNS: usize = 7;
const FLOOR_TIME: Duration = Duration::from_secs(1);

/// Signatures a second that the arithmetic allows, and the part of it that these callers reach: the medians of turns.
pub(super) async fn saturated(
    fixture: &mut Fixture,
    sign: Arithmetic<'_>,
    callers: (u32, u32),
    turn_time: Duration,
) -> anyhow::Result<(f64, f64)> {
    let allowed = || block_in_place(|| floor(sign, processors(), FLOOR_TIME));
    let (mut floors, mut parts) = (vec![allowed()?], Vec::new());
    for turn in 0..TURNS {
        let sessions = fixture.log_in_often(SESSIONS / 2).await?;
        let reached = throughput(fixture, sessions, callers, turn_time).await?.documents_per_second;
        floors.push(allowed()?);
        parts.push(reached / f64::midpoint(floors[turn], floors[turn + 1]));
    }
    Ok((median(&floors), median(&parts)))
}
