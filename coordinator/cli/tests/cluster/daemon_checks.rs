//! `warifu-node check` and `warifu-coordinator check`, on the files of a trial set-up.

use std::fs;
use std::process::Command;

use anyhow::ensure;
use serde_json::Value;
use warifu_trial::cluster::{COORDINATOR_COMMAND, NODE_COMMAND};

#[test]
fn both_daemons_check_their_files_without_starting() -> anyhow::Result<()> {
    let directory = tempfile::tempdir()?;
    let run = |arguments: &[&str]| {
        Command::new(env!("CARGO_BIN_EXE_warifu")).current_dir(directory.path()).args(arguments).output()
    };
    let trial: Value = serde_json::from_slice(&run(&["setup", "--trial", "--out", ".", "--json"])?.stdout)?;
    let node = [NODE_COMMAND, "check", "--config", "site-1/node.toml"];
    let coordinator = [COORDINATOR_COMMAND, "check", "--config", "coordinator-1/coordinator.toml"];
    let read = |file: &str| fs::read_to_string(directory.path().join(file));
    let bad_filter = |file: &str| read(file).map(|text| text + "\n[log]\nfilter = \"a=b=c\"\n");

    for (check, file, content, says) in [
        (node, node[3], read(node[3])? + "surprise = 1\n", "surprise"),
        (node, node[3], bad_filter(node[3])?, "log.filter"),
        (node, "site-1/genesis.toml", String::new(), "genesis"),
        (node, "site-1/keys/identity.key", read("site-2/keys/identity.key")?, "identity.key is not the key"),
        (coordinator, coordinator[3], read(coordinator[3])? + "surprise = 1\n", "surprise"),
        (coordinator, coordinator[3], bad_filter(coordinator[3])?, "log.filter"),
        (coordinator, "coordinator-1/genesis.toml", String::new(), "genesis"),
        (coordinator, "coordinator-1/identity.key", String::new(), "identity.key"),
        (coordinator, "coordinator-1/https.key", String::new(), "https.key"),
    ] {
        let (path, intact) = (directory.path().join(file), read(file)?);
        fs::write(&path, content)?;
        let refused = run(&check)?;
        let said = String::from_utf8_lossy(&refused.stderr);
        ensure!(refused.status.code() == Some(1) && said.contains(says), "{file}, {says}: {refused:?}");
        fs::write(&path, intact)?;
    }
    for check in [node, coordinator] {
        let passed = run(&check)?;
        ensure!(passed.status.success(), "{passed:?}");
        ensure!(serde_json::from_slice::<Value>(&passed.stdout)?["cluster"] == trial["cluster"], "{passed:?}");
    }
    let nameless = rcgen::generate_simple_self_signed([])?;
    fs::write(directory.path().join("coordinator-1/https.crt"), nameless.cert.pem())?;
    fs::write(directory.path().join("coordinator-1/https.key"), nameless.signing_key.serialize_pem())?;
    let said = String::from_utf8(run(&coordinator)?.stderr)?;
    ensure!(said.contains("no subjectAltName"), "{said}");
    ensure!(!directory.path().join("site-1/data").exists());
    Ok(())
}
