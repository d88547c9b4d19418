//! The runbook for a new coordinator, after the only one was lost with the sites.

use anyhow::Context as _;
use warifu_testkit::{ensure_contains, ensure_eq, eventually, node, until};

use super::sites::with_journals;
use crate::cluster::agent::{Agent, configure, signed};
use crate::cluster::commands::Ended;
use crate::cluster::{READY, Running, edit_toml};

/// The options with which a desk writes an order without a coordinator.
const OFFLINE: &str = "--roster roster.json --order-out";

impl Running {
    /// Repeats a submission at site 1 until it ends with this code.
    async fn submit_at_socket(&self, code: i32, arguments: &str) -> anyhow::Result<Ended> {
        eventually(async || self.admin_ends(1, code, &format!("submit --order {arguments}"))).await
    }

    fn save_roster(&self) -> anyhow::Result<()> {
        Ok(self.write("roster.json", self.admin(1, "roster")?.to_string())?)
    }

    async fn approve_change(&self, order: &str) -> anyhow::Result<()> {
        self.approve(order, &[2, 3])?;
        for site in [1, 2] {
            eventually(async || self.consent(order, &[site])).await?;
        }
        Ok(())
    }
}

async fn revoke_without_coordinator(run: &Running) -> anyhow::Result<()> {
    run.save_roster()?;
    run.ends(3, &format!("credential revoke leaver {OFFLINE} never"))?.err_has("new-coordinator.md")?;
    let found = eventually(async || run.admin(1, "find leaver")).await?;
    let credential = found["holders"][0]["credential"].as_str().context("a credential")?;
    for holder in ["dr-1", "leaver"] {
        run.json(&format!("credential revoke {credential} --holder {holder} {OFFLINE} {holder}.order"))?;
        run.approve(&format!("{holder}.order"), &[0, 1])?;
    }
    run.submit_at_socket(1, "dr-1.order").await?.err_has("another holder's")?;
    run.submit_at_socket(0, "leaver.order --receipts receipts.json").await?.err_has("STOPPED")?;
    run.ends(0, "receipts verify receipts.json")?.out_has("CANNOT SIGN")?;
    eventually(async || run.submit_at_socket(0, "leaver.order").await?.err_has("journalled:")).await
}

/// Founds the coordinator `spare` at the lost one's address.
async fn found_coordinator(run: &mut Running) -> anyhow::Result<()> {
    run.write("spare.toml", run.ends(0, "genesis new-coordinator --id spare --dir spare")?.out)?;
    run.json(&format!("roster put-coordinator spare.toml {OFFLINE} put.json"))?;
    run.approve_change("put.json").await?;
    run.submit_at_socket(0, "put.json").await?;
    run.save_roster()?;

    let spare = toml::toml! {
        name = "spare"
        roster = "../../roster.json"
        identity = { certificate = "../../spare/identity.pem", key = "../../spare/identity.key" }
    };
    edit_toml(&run.coordinator_file("config.toml"), |config| config.extend(spare))?;
    run.cluster.start_coordinator(0)?;
    Ok(run.cluster.wait_ready(READY).await?)
}

#[tokio::test(flavor = "multi_thread")]
async fn sites_recover_without_coordinator() -> anyhow::Result<()> {
    let mut run = with_journals(3, 2).await?;
    let doctor = run.holder("dr-1", "Medical Doctor").await?;
    run.certified("leaver", "Medical Doctor").await?;
    eventually(async || run.ends(0, "status")?.err_has("only one coordinator")).await?;
    run.complete_point(&[1, 2, 3]).await?;
    let config = configure(&run, "agent", &[(&doctor, true)])?;
    let agent = Agent::start(&config, None)?;
    let unused = agent.log_in("dr-1")?.1["remaining"].take();
    signed(&agent.sign("dr-1", "before")?)?;

    run.cluster.kill_coordinator(0);
    revoke_without_coordinator(&run).await?;

    run.lose(&[1, 2, 3])?;
    run.submit_at_socket(1, "leaver.order").await?.err_has("nothing was submitted")?;
    run.agree_on_plan(&[1, 2], "plan")?;
    for site in [1, 2] {
        run.recover_at(site, 0, "apply --plan final.json")?;
        run.cluster.start_node(node(site))?;
    }
    found_coordinator(&mut run).await?;
    run.cluster.publish_crls(1).await?;

    // The point does not have the agent's session, and no signature has told the agent so.
    until("she has a new session", async || Ok(agent.log_in("dr-1")?.1["remaining"] == unused)).await?;
    signed(&agent.sign("dr-1", "after")?)?;
    ensure_eq!(run.shown("leaver")?["state"], "revoked");

    let lost = &run.cluster.genesis().body().coordinators[0].id;
    let removal = run.ends(0, &format!("roster remove-coordinator {lost} --order-out remove.json"))?;
    ensure_contains!(removal.err, "after this order the cluster has only one coordinator");
    run.approve_change("remove.json").await?;
    eventually(async || run.json("officer submit --order remove.json").map(drop)).await
}
