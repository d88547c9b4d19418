//! `warifu setup --trial`, from a set-up file to a verified RSA signature.

use std::fs;
use std::path::Path;

use anyhow::{Context as _, ensure};
use serde_json::Value;
use warifu_agent::AgentConfig;
use warifu_testkit::ensure_eq;
use warifu_trial::cluster::{COORDINATOR_COMMAND, EXIT_WITH_STDIN, NODE_COMMAND, Process, free_addresses};

use crate::support::command::{Ends as _, WARIFU, warifu};

#[test]
fn repeatable_trial_setup_signs_with_rsa() -> anyhow::Result<()> {
    let directory = warifu_testkit::cluster_directory()?;
    let (here, trial) = (directory.path(), directory.path().join("trial"));
    let addresses = free_addresses(10)?;
    let machines: Vec<String> =
        addresses.chunks(2).map(|pair| format!("{{ address = \"{}\", metrics = \"{}\" }}", pair[0], pair[1])).collect();
    let setup = |line: &str, code| warifu(here, &format!("setup {line}")).ends(code);
    let file = |threshold: u8| {
        format!(
            "name = 'trial'\nthreshold = {threshold}\nsites = {{ 1 = {}, 2 = {}, 3 = {} }}\n\
             coordinators = {{ down = {}, up = {} }}\n\
             officers = {{ a = 'operator', b = 'operator', c = 'security-officer', d = 'security-officer' }}\n\
             clients = {{ ehr = {{ role = 'platform', facilities = ['1310000009'] }} }}\n",
            machines[0], machines[1], machines[2], machines[3], machines[4]
        )
    };
    fs::write(here.join("setup.toml"), file(3))?;
    let error = setup("--trial setup.toml --out trial", 1)?.err;
    ensure!(error.contains("`setup.toml`, field `threshold`") && !trial.exists(), "{error}");
    setup("sign-sample .", 1)?.err_has("holds no trial set-up")?;

    fs::write(here.join("setup.toml"), file(2))?;
    let first: Value = setup("--trial setup.toml --out trial --json", 0)?.json()?;
    ensure!(first["stage"] == "signed" && first["strict"] == true, "{first}");
    let keys = || -> anyhow::Result<Vec<Vec<u8>>> {
        let files =
            ["site-1/keys/identity.key", "up/https.key", "a/a.key", "ehr/ehr.key", "trial-hpki/ca.key", "https-ca.pem"];
        files.iter().map(|file| fs::read(trial.join(file)).context(*file)).collect()
    };
    let before = keys()?;
    let again: Value = setup("--trial --strict --out trial --json", 0)?.json()?;
    ensure_eq!(again["cluster"], first["cluster"]);
    ensure_eq!(again["written"], serde_json::json!([]));
    ensure!(keys()? == before);
    setup("sign-sample trial --wait 0", 3)?.err_has("start its daemons")?;

    let start = |member: &str, command: &str, config: &str| {
        let (config, log) = (trial.join(member).join(config), trial.join(member).join("log"));
        let arguments = [Path::new(command), Path::new("--config"), &config, Path::new(EXIT_WITH_STDIN)];
        anyhow::Ok(Process::start(member.to_owned(), Path::new(WARIFU), &arguments, &log)?)
    };
    let mut daemons = vec![start("up", COORDINATOR_COMMAND, "coordinator.toml")?];
    for site in ["site-1", "site-2", "site-3"] {
        warifu(&trial.join(site), &format!("{NODE_COMMAND} found --config node.toml")).ends(0)?;
        daemons.push(start(site, NODE_COMMAND, "node.toml")?);
    }
    let sample: Value = setup("sign-sample trial --json", 0)?.json()?;
    ensure!(sample["suite"] == "rsa-2048", "{sample}");
    let signed = fs::read(trial.join("doctor/prescription.xml"))?;
    let repeated: Value = setup("sign-sample trial --json", 0)?.json()?;
    ensure!(repeated == sample);
    ensure!(fs::read(trial.join("doctor/prescription.xml"))? != signed);

    let checklist = fs::read_to_string(trial.join("checklist.md"))?;
    let backup =
        checklist.lines().find_map(|line| line.trim().strip_prefix("warifu-node backup ")).context("a backup")?;
    warifu(&trial, &format!("{NODE_COMMAND} backup {backup}")).ends(0)?;
    ensure!(fs::read_dir(trial.join("site-1/journal"))?.next().is_some(), "the node has written no journal");

    let agent = AgentConfig::load(&trial.join("doctor/agent.toml"))?;
    let files = [agent.terminal_key, agent.genesis, agent.coordinators.key, agent.holders[0].card.clone()];
    ensure!(files.iter().all(|file| file.exists()) && agent.coordinators.urls.len() == 2, "{files:?}");
    Ok(daemons.iter_mut().try_for_each(Process::check)?)
}
