//! Agents and gateways follow the roster without a file or a restart.

use std::fs;

use warifu_api::paths;
use warifu_client::clock::now;
use warifu_protocol::{Policy, RosterChain};
use warifu_testkit::{eventually, until};
use warifu_trial::pki::TrialHpki;

use super::hospital::Hospital;
use super::*;
use crate::cluster::lies::relay::Relay;

#[tokio::test(flavor = "multi_thread")]
async fn roster_adds_new_ca_without_reviving_dropped_one() -> anyhow::Result<()> {
    let mut run = crate::cluster::running_under(patient()).await?;
    let relay = Relay::for_client(&run.cluster, LocalCluster::CLIENT_CLINIC)?;
    let doctor = run.holder("dr-1", "Medical Doctor").await?;
    let config = configure(&run, "clinic", &[(&doctor, true)])?;
    replace_in(&config, &run.cluster.url(), &relay.url())?;
    let mut agent = Agent::start(&config, None)?;
    let routes = || Vec::from_iter(relay.take_exchanges().iter().map(|exchange| exchange.request.route()));
    wait_for("the check at the start", || routes().into_iter().find(|route| route.ends_with(paths::ROSTER_HEAD)))?;
    ensure_eq!(agent.log_in("dr-1")?.0, 200);
    let old = json!({ "xml": BASE64.encode(signed(&agent.sign("dr-1", "old")?)?) });
    ensure!(is_trusted(&agent.ask("POST /v1/verify", &old)?));
    ensure_lacks!(routes().concat(), paths::FACTS);
    signed(&agent.sign("dr-1", "counted")?)?;
    let mut calls = routes();
    // A busy cluster may make the agent send the document again.
    calls.dedup();
    ensure_eq!(calls, ["POST /v1/sign"]);

    let hospital = Hospital::configure(&run, "hospital", &relay.url())?;
    let _machine = hospital.start_machine()?;
    let gateway = hospital.start_gateway()?;
    let gateway_trusts = |document| anyhow::Ok(is_trusted(&hospital.ask("POST /v1/verify", document)?.1));
    ensure!(gateway_trusts(&old)?);

    change_ca_and_policy(&mut run).await?;
    run.cluster.certify(doctor.credential, &["Medical Doctor"]).await?;
    let new = json!({ "xml": BASE64.encode(signed(&agent.sign("dr-1", "new")?)?) });
    agent.must_be_at("dr-1", 4, "the open session signs under the new CA, once")?;
    ensure_eq!(agent.ask("GET /v1/status", &Value::Null)?["roster"], json!({ "revision": 2, "problems": [] }));
    ensure!(!is_trusted(&agent.ask("POST /v1/verify", &old)?));
    // The holder's machine knows only the lower limit of the genesis.
    hospital.log_in("dr-1", &doctor)?;
    signed(&hospital.sign("ehr", "dr-1", "at-gateway")?)?;

    let founded = RosterChain::founded(run.cluster.genesis()).hash();
    relay.edit(move |request, answer| match request.path.split('?').next() {
        Some(paths::ROSTER_HEAD) => *answer = json!({ "revision": 0, "chain": founded }),
        Some(paths::ROSTER) => *answer = json!({ "orders": [] }),
        _ => {}
    });
    let complaint = format!("{} serves the older revision 0", relay.url());
    agent.kill_and_start()?;
    eventually(async || {
        must_contain(&agent.page("/?lang=ja")?, &["認証局の一覧を更新できない", &complaint])?;
        ensure_contains!(fs::read_to_string(config.with_extension("log"))?, &complaint);
        Ok(())
    })
    .await?;
    drop(gateway);
    let gateway = hospital.start_gateway()?;
    gateway.shows("/readyz", 200, &complaint)?;
    gateway.shows("/metrics", 200, "warifu_gateway_roster_problems 1")?;
    for (document, expected) in [(&old, false), (&new, true)] {
        ensure_eq!(is_trusted(&agent.ask("POST /v1/verify", document)?), expected);
        ensure_eq!(gateway_trusts(document)?, expected);
    }
    // The login at the gateway, with the same terminal key, has ended the agent's session.
    signed(&hospital.sign("ehr", "dr-1", "after-restart")?).map(drop)
}

/// Drops the signing CA for a new one, and allows more signatures in a session.
async fn change_ca_and_policy(run: &mut Running) -> anyhow::Result<()> {
    let ca = TrialHpki::new(now())?;
    run.write("new.der", ca.certificate_der())?;
    let old = Certificate::parse(run.cluster.hpki.certificate_der())?.hash();
    let update = format!("anchors update --add hpki-signing:{}:new.der --remove {old}", ca.anchor().policies[0]);
    run.change("anchors", &update)?;
    run.write("policy.toml", toml::to_string(&Policy { session_signatures_max: 3_000, ..patient() })?)?;
    run.change("policy", "policy set policy.toml")?;
    run.cluster.hpki = ca;
    run.cluster.publish_crls(2).await?;
    let client = run.cluster.client(LocalCluster::CLIENT_CLINIC, READY)?;
    until("the coordinator follows", async || Ok(client.roster_head().await?.revision == 2)).await
}

fn is_trusted(report: &Value) -> bool {
    report["signatures"][0]["checks"]["chain"] == "passed"
}

impl Agent {
    /// Sends a request that must succeed.
    fn ask(&self, request: &str, body: &Value) -> anyhow::Result<Value> {
        let (status, answer) = self.call(request, body)?;
        ensure!(status == 200, "{answer}");
        Ok(answer)
    }
}
