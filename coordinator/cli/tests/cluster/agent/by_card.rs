//! Holders who stand in no list, at an ordinary agent.

use std::fs;

use warifu_agent::AgentConfig;

use super::*;

pub(super) async fn at_an_agent(run: &Running, sato: &Holder, colleague: &Holder) -> anyhow::Result<()> {
    let directory = run.path("by-card");
    let [path, reader, key] = ["agent.toml", "reader.json", "terminal.key"].map(|name| directory.join(name));
    fs::create_dir_all(&directory)?;
    run.cluster.new_terminal(&LocalCluster::CLINIC.parse()?, &key).await?;
    let usual = run.cluster.agent_config(&directory, &key, Vec::new());
    let by_card = AgentConfig { holders_by_card: true, cards: vec![reader.clone()], ..usual };
    let start = |config: &AgentConfig| {
        fs::write(&path, toml::to_string(config)?)?;
        Agent::start(&path, None)
    };

    // A listed name keeps working beside the identifiers.
    let listed = colleague.at_agent("dr-9", None);
    let agent = start(&AgentConfig { holders: vec![listed], ..by_card.clone() })?;
    ensure!(agent.log_in("dr-9")?.0 == 200);
    signed(&agent.sign("dr-9", "visit-1")?)?;
    must_fail_with(&agent.sign("sato", "visit-1")?, "login-needed", "login")?;
    fs::copy(&sato.card_file, &reader)?;
    let pin = fs::read_to_string(&sato.pin_file)?;
    let under_his_name = agent.type_pin("dr-2", &pin)?;
    ensure_contains!(under_his_name.body, "このカードは別の方のものです。");
    ensure_contains!(agent.page("/login")?, "name=\"holder\" value=\"sato\"", "the card names her");
    ensure_contains!(agent.type_pin("sato", &pin)?.body, "ログインしました");
    let first = signed(&agent.sign("sato", "visit-1")?)?;
    ensure_contains!(agent.page("/openapi.json")?, "Warifu agent");
    drop(agent);

    // After a restart she is still there. A name that is no longer listed is an identifier, and not his.
    let agent = start(&by_card)?;
    ensure!(signed(&agent.sign("sato", "visit-1")?)? == first);
    must_fail_with(&agent.sign("dr-9", "visit-1")?, "login-needed", "login")?;
    drop(agent);

    let agent = start(&AgentConfig { allowed_holders: Some(vec!["dr-2".parse()?]), ..by_card })?;
    must_fail_with(&agent.sign("sato", "visit-1")?, "holder-unknown", "no")?;
    must_fail_with(&agent.sign("dr-2", "visit-1")?, "login-needed", "login")
}
