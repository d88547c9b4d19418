//! Founding a cluster.

use std::fs;
use std::path::Path;

use anyhow::ensure;
use warifu_protocol::genesis::FORMAT_LEGACY;
use warifu_protocol::{GenesisDocument, KeyApprovers, KeyRules};
use warifu_testkit::{ensure_eq, eventually, until};
use warifu_trial::cluster::{COORDINATOR_COMMAND, EXIT_WITH_STDIN, NODE_COMMAND, Process, free_addresses};

use crate::support::command::{Ended, Ends as _, WARIFU, warifu};

/// A shell in this directory, with these variables and no others.
struct Shell<'a>(&'a Path, &'a [(&'a str, &'a str)]);

impl Shell<'_> {
    /// Runs `warifu`, which must exit with `code`.
    fn run(&self, line: &str, code: i32) -> anyhow::Result<Ended> {
        let mut command = warifu(self.0, line);
        command.env_clear().env("XDG_STATE_HOME", self.0.join("state")).envs(self.1.iter().copied()).ends(code)
    }

    fn fails(&self, line: &str, code: i32, words: &str) -> anyhow::Result<()> {
        self.run(line, code)?.err_has(words)
    }
}

#[test]
fn trial_is_strict_with_legacy_drafts_refused() -> anyhow::Result<()> {
    let directory = tempfile::tempdir()?;
    let (shell, file) = (Shell(directory.path(), &[]), directory.path().join("genesis.toml"));
    shell.run("setup --trial --out .", 0)?;
    let mut document = GenesisDocument::from_toml(&fs::read_to_string(&file)?)?;
    ensure_eq!(
        document.genesis.key_rules,
        Some(KeyRules { approvers: KeyApprovers::Operators, ..KeyRules::default() })
    );
    let shown = shell.run("genesis show genesis.toml", 0)?.out;
    for row in [
        ["strict cluster", "consent"],
        ["imports", "allowed"],
        ["ed25519 ", "forbidden"],
        ["dealers", "forbidden"],
        ["Revoke", "2 x operator"],
        ["UpdateCrl", "administrator"],
        ["Repair", "consent"],
    ] {
        ensure!(shown.lines().any(|line| row.iter().all(|word| line.contains(word))), "{row:?}: {shown}");
    }

    document.signatures.clear();
    document.genesis.nodes.pop();
    (document.genesis.format, document.genesis.key_rules) = (FORMAT_LEGACY, None);
    document.genesis.anchors.retain(|anchor| !anchor.kind.is_for_applicants());
    fs::write(&file, document.to_toml())?;
    for words in ["roster make-strict", "3 of 4 sites cannot generate RSA keys"] {
        shell.fails("genesis show genesis.toml", 0, words)?;
    }
    let sign = "genesis sign --genesis genesis.toml --officer-key op-1/op-1.key --passphrase-file passphrase --yes";
    for line in [sign, "setup --trial --out ."] {
        shell.fails(line, 1, "is the draft of a legacy cluster")?;
        ensure_eq!(fs::read_to_string(&file)?, document.to_toml());
    }
    Ok(())
}

#[test]
fn connection_file_is_explicit_with_lowest_precedence() -> anyhow::Result<()> {
    let directory = tempfile::tempdir()?;
    let here = directory.path();
    fs::write(here.join("connection.toml"), "genesis = 'of-the-file'")?;
    let named = ("WARIFU_CONNECTION", "connection.toml");
    Shell(here, &[]).fails("roster show", 2, "--genesis")?;
    Shell(here, &[named]).fails("roster show", 1, "of-the-file")?;
    Shell(here, &[named, ("WARIFU_GENESIS", "of-the-variable")]).fails("roster show", 1, "of-the-variable")?;
    Shell(here, &[named]).fails("roster show --connection absent", 2, "absent")
}

#[tokio::test]
async fn officers_cannot_replace_late_sites_store_alone() -> anyhow::Result<()> {
    let directory = warifu_testkit::cluster_directory()?;
    let here = directory.path();
    let shell = Shell(here, &[]);
    let addresses = free_addresses(9)?;
    let mut lines = vec![
        "name = 'late'\nthreshold = 2\nclients = {}".to_owned(),
        "officers = { a = 'operator', b = 'operator', c = 'security-officer', d = 'security-officer' }".to_owned(),
    ];
    for (member, pair) in ["sites.1", "sites.2", "sites.3", "coordinators.up"].into_iter().zip(addresses.chunks(2)) {
        lines.push(format!("{member} = {{ address = '{}', metrics = '{}' }}", pair[0], pair[1]));
    }
    fs::write(here.join("setup.toml"), lines.join("\n"))?;
    shell.run("setup --trial setup.toml --out .", 0)?;
    let start = |words: &[&str], file: &str| {
        let path = here.join(file);
        let arguments: Vec<&Path> = words.iter().map(Path::new).chain([path.as_path()]).collect();
        let state = [("XDG_STATE_HOME".into(), here.join("state").into())];
        let log = path.with_file_name("log");
        anyhow::Ok(Process::start_in(file.to_owned(), Path::new(WARIFU), &arguments, &log, &state)?)
    };
    let mut processes = vec![start(&[COORDINATOR_COMMAND, EXIT_WITH_STDIN, "--config"], "up/coordinator.toml")?];
    for file in ["site-1/node.toml", "site-2/node.toml"] {
        shell.run(&format!("{NODE_COMMAND} found --config {file}"), 0)?;
        processes.push(start(&[NODE_COMMAND, EXIT_WITH_STDIN, "--config"], file)?);
    }
    eventually(async || shell.run("officer inbox --connection a/connection.toml", 0)).await?;
    processes.push(start(&["console", "--connection"], "a/connection.toml")?);
    until("the console starts", async || Ok(fs::read_to_string(here.join("a/log"))?.contains("console of a: ")))
        .await?;

    let elsewhere = addresses[8].to_string();
    let init =
        format!("{NODE_COMMAND} init --replace data --dir keys --genesis genesis.toml --id 3 --address {elsewhere}");
    fs::write(here.join("new.toml"), shell.run(&init, 0)?.out)?;
    eventually(async || shell.run("roster replace-store new.toml --order-out order --connection c/connection.toml", 0))
        .await?;
    for officer in ["c", "d"] {
        let approve = "officer approve --order order --passphrase-file passphrase --yes";
        shell.run(&format!("{approve} --connection {officer}/connection.toml"), 0)?;
    }
    // No desk checks this submission, so only the cluster can refuse.
    let submit = format!("{NODE_COMMAND} admin --socket site-1/data/admin.sock submit --order order");
    eventually(async || shell.fails(&submit, 1, "0 of 2")).await?;
    let admin = |site: u8, words: &str| {
        shell.run(&format!("{NODE_COMMAND} admin --socket site-{site}/data/admin.sock {words}"), 0)
    };
    for site in [1, 2] {
        ensure!(!admin(site, "roster")?.out.contains(&elsewhere));
        admin(site, "consent --order order --yes")?;
    }
    eventually(async || shell.run("officer submit --order order --connection c/connection.toml", 0)).await?;
    until("the consents suffice", async || Ok(admin(1, "roster")?.out.contains(&elsewhere))).await?;
    Ok(processes.iter_mut().try_for_each(Process::check)?)
}
