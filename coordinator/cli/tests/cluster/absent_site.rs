//! A stop at 2 of 3 while one site is away.

use anyhow::ensure;
use warifu_testkit::{eventually, node, until};

use crate::cluster::Running;

#[tokio::test(flavor = "multi_thread")]
async fn stop_stays_open_until_absent_site_has_it() -> anyhow::Result<()> {
    let mut run = crate::cluster::running().await?;
    run.holder("doctor", "Medical Doctor").await?;
    let suspend = |run: &Running, code| run.ends(code, "credential suspend doctor --no-wait --json +0");
    let has_row = |run: &Running| anyhow::Ok(run.json("work")?.to_string().contains("stops to node 3"));

    run.cluster.kill_node(node(3));
    ensure!(!has_row(&run)?, "there is a row without a stop");
    eventually(async || suspend(&run, 3)?.err_has("in force at nodes 1, 2; missing: nodes 3; it bears no dishonest"))
        .await?;
    until("the work list has the site", async || has_row(&run)).await?;

    run.cluster.start_node(node(3))?;
    until("the site has caught up", async || Ok(!has_row(&run)?)).await?;
    eventually(async || suspend(&run, 0)).await?;

    // One site cannot show that its roster is the current one.
    [2, 3].into_iter().for_each(|site| run.cluster.kill_node(node(site)));
    run.ends(3, "roster export --out unchecked.json")?.err_has("NOT CHECKED")
}
