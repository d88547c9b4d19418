//! `warifu-node check` and `warifu-coordinator check`, on the files of a trial set-up.

use std::fs;

use anyhow::{Context as _, ensure};
use warifu_testkit::ensure_eq;
use warifu_trial::cluster::{COORDINATOR_COMMAND, NODE_COMMAND};

use crate::support::command::{Ended, Ends as _, warifu};

#[test]
fn both_daemons_check_their_files_without_starting() -> anyhow::Result<()> {
    let directory = tempfile::tempdir()?;
    let run = |arguments: &[&str]| warifu(directory.path(), &arguments.join(" "));
    let trial = run(&["setup", "--trial", "--out", ".", "--json"]).ends(0)?.json()?;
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
        run(&check).ends(1).and_then(|refused| refused.err_has(says)).context(file)?;
        fs::write(&path, intact)?;
    }
    for check in [node, coordinator] {
        ensure_eq!(run(&check).ends(0)?.json()?["cluster"], trial["cluster"]);
    }
    let nameless = rcgen::generate_simple_self_signed([])?;
    fs::write(directory.path().join("coordinator-1/https.crt"), nameless.cert.pem())?;
    fs::write(directory.path().join("coordinator-1/https.key"), nameless.signing_key.serialize_pem())?;
    Ended::of(&mut run(&coordinator))?.err_has("no subjectAltName")?;
    ensure!(!directory.path().join("site-1/data").exists());
    Ok(())
}
