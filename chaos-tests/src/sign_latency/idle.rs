//! The latency of one document on an idle cluster, compared with its unavoidable costs.

use std::path::Path;

use tokio::task::block_in_place;
use warifu_measure::{durable_writes, median};
use warifu_trial::cluster::OpenSession;

use super::bare::bare;
use super::end_to_end::sequential;
use crate::fixture::{NODES, THRESHOLD};

/// Both sides are measured in turn, since a shared machine changes its speed by half within seconds.
const TURNS: usize = 21;
const SAMPLES_PER_TURN: u32 = 30;

/// The median time of a document over that of the bare arithmetic and one durable write in `directory`.
pub(super) async fn idle_ratio(session: &mut OpenSession, message: &[u8], directory: &Path) -> anyhow::Result<f64> {
    let mut ratios = Vec::with_capacity(TURNS);
    for _ in 0..TURNS {
        let call = sequential(session, SAMPLES_PER_TURN).await?.call;
        let write = block_in_place(|| durable_writes(directory, SAMPLES_PER_TURN))?;
        let arithmetic = block_in_place(|| bare(message, NODES, THRESHOLD, SAMPLES_PER_TURN))?.total;
        ratios.push(call.p50_us / (arithmetic.p50_us + write.p50_us));
    }
    Ok(median(&ratios))
}
