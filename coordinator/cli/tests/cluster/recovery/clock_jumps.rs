//! Wall clocks that jump under running nodes.

use anyhow::ensure;
use warifu_protocol::OrderCommand;
use warifu_testkit::{ensure_contains, ensure_eq, eventually, metric_value, node, until};
use warifu_trial::cluster::LocalCluster;

use super::DOCTOR;
use super::sites::with_journals;
use crate::cluster::{READY, Running, faketime};

const DOUBT: &str = "this node doubts its clock";

impl Running {
    fn set_clocks(&self, sites: &[u8], offset: &str) -> anyhow::Result<()> {
        sites.iter().try_for_each(|site| faketime::set(&self.path(format!("clock-{site}")), offset))
    }

    fn restart_with_own_clock(&mut self, site: u8) -> anyhow::Result<()> {
        let environment = faketime::from_file(&self.path(format!("clock-{site}")))?;
        self.cluster.stop_node(node(site));
        self.cluster.set_node_environment(node(site), environment);
        Ok(self.cluster.start_node(node(site))?)
    }

    pub(crate) async fn until_metric(&self, site: u8, name: &str, value: f64) -> anyhow::Result<()> {
        let has_it =
            async || self.page(site, "/metrics").await.is_ok_and(|page| metric_value(&page, name) == Some(value));
        until(name, async || Ok(has_it().await)).await
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs libfaketime"]
async fn clocks_that_jump_cost_only_the_time_for_which_they_are_wrong() -> anyhow::Result<()> {
    let mut run = with_journals(3, 2).await?;
    let (doctor, other) = (run.holder("doctor", DOCTOR).await?, run.certified("other", DOCTOR).await?);
    run.complete_point(&[1, 2, 3]).await?;
    run.set_clocks(&[1, 2, 3], "+0")?;
    (1..=3).try_for_each(|site| run.restart_with_own_clock(site))?;
    run.cluster.wait_ready(READY).await?;

    let leader = run.leader_at(1).await?;
    let (jumped, sound) = ([leader, leader % 3 + 1], (leader + 1) % 3 + 1);
    let files = run.files(&format!("vault-{leader}/backup"), "-")?;
    run.set_clocks(&jumped, "+365d")?;
    for site in jumped {
        run.until_page_says(site, DOUBT).await?;
    }
    let backup = format!("backup --to vault-{leader}/backup --keys-to vault-{leader}/keys");
    run.at(leader, 1, &backup)?.says("no backup is made or deleted")?;
    until("the sound node leads", async || Ok(run.leader_at(sound).await? == sound)).await?;
    run.cluster.order(OrderCommand::Suspend { credential: other }, None).await?;
    run.restart_with_own_clock(leader)?;
    run.until_page_says(leader, DOUBT).await?;
    run.set_clocks(&jumped, "+0")?;
    run.cluster.wait_ready(READY).await?;
    eventually(async || run.sign_as(&doctor, "after").await).await?;
    ensure_eq!(run.files(&format!("vault-{leader}/backup"), "-")?, files);

    // A node that starts with a wrong clock sees no jump until that is corrected. Its peers then confirm the time.
    run.cluster.stop_node(node(sound));
    run.set_clocks(&[sound], "-1d")?;
    run.restart_with_own_clock(sound)?;
    run.until_page_says(sound, "clock is behind the log").await?;
    run.at(sound, 1, &backup.replace(&leader.to_string(), &sound.to_string()))?.says("clock is behind the log")?;
    run.set_clocks(&[sound], "+0")?;
    run.until_page_says(sound, "\r\n\r\nready\n").await?;

    // If all clocks jump, only the administrators can tell.
    ensure!(run.admin(1, "confirm-time --yes").is_err(), "there is nothing to confirm");
    run.cluster.kill_node(node(2));
    run.cluster.kill_node(node(3));
    run.set_clocks(&[1], "+1d")?;
    run.until_metric(1, "warifu_node_clock_doubted", 1.0).await?;
    run.admin(1, "confirm-time --yes")?;
    run.until_metric(1, "warifu_node_clock_doubted", 0.0).await?;
    ensure_contains!(run.admin(1, "audit --limit 1000")?.to_string(), "has confirmed the time");

    // Its clock is right again, so the coordinator has only the node's own word for the doubt.
    run.set_clocks(&[1], "+0")?;
    let desk = run.cluster.client(LocalCluster::CLIENT_CA, READY)?;
    let is_named =
        async || Ok(desk.status().await?.login_reasons.concat().contains("node 1 reports: this node doubts"));
    until("the doubt counts against logins", is_named).await?;
    Ok(())
}
