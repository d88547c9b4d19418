//! `found` and `check`.

use std::fs;
use std::os::unix::fs::PermissionsExt as _;

use warifu_node::commands::found;
use warifu_node::daemon::start_files;
use warifu_node::disk::config::NodeConfig;
use warifu_node::disk::placement::BackupPlaces;
use warifu_protocol::Policy;
use warifu_testkit::ensure_contains;

use crate::cluster::support::{TestCluster, as_trial, node_id};

fn found(config: &NodeConfig) -> anyhow::Result<found::Founded> {
    found::found(config, &BackupPlaces::default())
}

fn check(config: &NodeConfig) -> anyhow::Result<start_files::Checked> {
    start_files::check(config, &BackupPlaces::default())
}

/// Returns the reason for which both `found` and `check` refuse.
fn refusal(config: &NodeConfig) -> String {
    let reason = format!("{:#}", found(config).expect_err("founded"));
    assert_eq!(format!("{:#}", check(config).expect_err("passed")), reason);
    assert!(!config.local_store().exists(), "{reason}");
    reason
}

#[test]
fn node_is_founded_once_even_if_only_keys_or_kek_remain() -> anyhow::Result<()> {
    let runtime = tokio::runtime::Runtime::new()?;
    let mut cluster = runtime.block_on(async { TestCluster::found(3, 2, Policy::default()) })?;
    let (node, kek) = (node_id(1), cluster.path("kek-volume"));
    cluster.config_mut(node).kek.directory = Some(kek.clone());
    let config = as_trial(cluster.config(node));
    let mut on_one_disk = config.clone();
    on_one_disk.node.allow_backups_on_data_disk = None;
    ensure_contains!(refusal(&on_one_disk), "has its KEK on the data disk");
    ensure_contains!(refusal(cluster.config(node)), "keeps no journal");

    let mut mistaken = config.clone();
    mistaken.node.id = node_id(2);
    ensure_contains!(refusal(&mistaken), "identity.key is not the key");
    assert_eq!(check(&config)?.notes.len(), 2, "there is no store and no KEK");
    assert!(!kek.exists());
    assert!(!config.node.data.exists());

    found(&config)?;
    assert_eq!(check(&config)?.notes, [""; 0]);
    ensure_contains!(found(&config).map(drop).expect_err("a second founding").to_string(), "already has a store");
    ensure_contains!(check(&on_one_disk).expect_err("passed").to_string(), "has its KEK on the data disk");
    fs::set_permissions(&config.node.data, fs::Permissions::from_mode(0o755))?;
    // A site that exists starts all the same.
    runtime.block_on(async {
        cluster.start_node(node, false);
        cluster.start_node(node_id(2), true);
        cluster.until_confirmed(&[node, node_id(2)]).await?;
        cluster.stop_nodes(&[node, node_id(2)]).await
    })?;

    let mode = |path| fs::metadata(path).map(|found| found.permissions().mode() & 0o777);
    assert_eq!((mode(config.node.data.clone())?, mode(config.local_store())?), (0o750, 0o600));

    fs::remove_file(config.local_store())?;
    ensure_contains!(refusal(&config), "local.redb.acknowledged shows that the node has run before");
    fs::remove_dir_all(&config.node.data)?;
    ensure_contains!(refusal(&config), "kek-volume/has-run-");
    fs::remove_dir_all(&kek)?;
    ensure_contains!(refusal(&config), "keys/has-run-");
    assert!(!kek.exists());
    let other = cluster.config(node_id(2));
    fs::remove_dir_all(&other.node.data)?;
    ensure_contains!(refusal(other), "lost-disk");
    Ok(())
}

#[test]
fn removed_option_fails_with_guidance() -> anyhow::Result<()> {
    let runtime = tokio::runtime::Runtime::new()?;
    let cluster = runtime.block_on(async { TestCluster::found(3, 2, Policy::default()) })?;
    let init = "init --replace data --dir keys --genesis node-1/genesis.toml --id 1 --address a:1 --no-roster-pin";
    for (line, step) in [
        ("--config node.toml --found", "warifu-node found"),
        ("admin --socket admin.sock backup --out data", "warifu-node backup"),
        (init, "--roster-pin with"),
    ] {
        let mut command = std::process::Command::new(env!("CARGO_BIN_EXE_warifu-node"));
        let output = command.current_dir(cluster.directory.path()).args(line.split(' ')).output()?;
        assert_eq!(output.status.code(), Some(1), "{line}");
        ensure_contains!(String::from_utf8(output.stderr)?, step);
        assert!(!cluster.path("data").exists(), "{line}");
    }

    let stored = toml::to_string(&as_trial(cluster.config(node_id(1))))?;
    let config = NodeConfig::from_toml(&stored.replace("[node]", "[node]\nreplacements_need_consent = false"))?;
    ensure_contains!(check(&config)?.notes.concat(), "every node demands consent");
    Ok(())
}
