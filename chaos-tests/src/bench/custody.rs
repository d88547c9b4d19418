//! Bulk work on keys under signing load. Signing in each step can be compared with that in the quiet ones.

use warifu_testkit::node;

use super::Bench;
use crate::report::Report;
use crate::site::lose_disk;
use crate::story::Story;

/// Keys in one ceremony. Larger ceremonies are slightly faster overall, but delay signing for longer.
const BATCH: u32 = 128;

pub(super) async fn run(bench: &Bench, report: &mut Report) -> anyhow::Result<()> {
    let mut fixture = bench.start("cluster").await?;
    let load = fixture.start_load(bench.sizes.rate).await?;
    let steps = async |story: &mut Story<'_>| {
        story.quiet(bench.period()).await?;
        story.enrol(bench.sizes.size, BATCH).await?;
        story.import_rsa_keys(bench.sizes.keys).await?;
        story.quiet(bench.period()).await?;
        let (loser, epochs) = (node(bench.nodes()), story.bulk().epochs().await?);
        lose_disk(&mut story.fixture.cluster, loser)?;
        story.readmit(loser, &epochs).await?;
        story.quiet(bench.period()).await
    };
    Story::new(fixture, report).run(vec![load], steps).await
}
