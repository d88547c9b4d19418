//! What a node spends while nobody asks for anything. Not even its pages are read meanwhile.

use std::path::Path;
use std::time::Duration;

use anyhow::Context as _;
use futures::future::try_join_all;
use tokio::time::sleep;

use super::goals::IdleCost;
use super::stage::Stage;
use crate::nodes::processor_time;
use crate::report::Report;

/// Time for the work of the founding to end.
const SETTLE: Duration = Duration::from_secs(20);

/// Measures both clusters over the same seconds, so that the machine's other work disturbs them alike.
pub(super) async fn measure(
    directory: &Path,
    program: &Path,
    baseline: Option<&Path>,
    length: Duration,
    report: &mut Report,
) -> anyhow::Result<()> {
    let mut stages = vec![Stage::set(&directory.join("idle"), program, None).await?];
    if let Some(program) = baseline {
        stages.push(Stage::set(&directory.join("idle-baseline"), program, None).await?);
    }
    sleep(SETTLE).await;
    let costs = try_join_all(stages.iter().map(|stage| cost(stage, length))).await?;
    costs[0].judge(costs.get(1).copied(), report);
    Ok(())
}

async fn cost(stage: &Stage, length: Duration) -> anyhow::Result<IdleCost> {
    let (entries, seconds) = (audit_entries(stage).await?, processor_time(stage.cluster())?);
    sleep(length).await;
    let seconds = processor_time(stage.cluster())? - seconds;
    let entries = audit_entries(stage).await? - entries;
    let nodes = stage.nodes().len() as f64;
    Ok(IdleCost {
        processor_millis_per_second: 1e3 * seconds / nodes / length.as_secs_f64(),
        audit_entries: entries as f64 / nodes,
    })
}

async fn audit_entries(stage: &Stage) -> anyhow::Result<u64> {
    let mut entries = 0;
    for node in stage.nodes() {
        let status = stage.cluster().node_status(node).await;
        entries += status.with_context(|| format!("node {node} does not respond"))?.audit.size;
    }
    Ok(entries)
}
