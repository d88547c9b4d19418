//! The deployment files are complete and valid: the sample configuration, and the files that start and scrape nodes.

use std::collections::BTreeMap;
use std::path::Path;
use std::process::Command;

use warifu_daemon::LogFormat;
use warifu_node::daemon::assembly::SHUTDOWN_DEADLINE;
use warifu_node::disk::config::{ArchiveSection, ConfigError, NodeConfig, RaftSection, StoreSection};
use warifu_testkit::deploy::{
    compose_list, compose_setting, fields_not_shown, scraped_ports, seconds, uncommented, unit_setting,
};

const SAMPLE: &str = include_str!("../../../deploy/config/node.toml");
const UNIT: &str = include_str!("../../../deploy/systemd/warifu-node.service");
/// What clap ends a program with that was called wrongly.
const WRONG_USAGE: i32 = 2;

#[test]
fn sample_config_matches_defaults() {
    let config = NodeConfig::from_toml(SAMPLE).expect("the sample is accepted");
    assert_eq!(config.raft, RaftSection::default());
    assert_eq!(config.store, StoreSection::default());
    assert_eq!(config.archive, ArchiveSection::default());
    assert_eq!(config.log.format, LogFormat::Json, "what a collector of logs wants");
    assert_eq!(config.peers, BTreeMap::new());
}

#[test]
fn the_settings_that_are_commented_out_are_accepted_too() {
    let config = NodeConfig::from_toml(&uncommented(SAMPLE)).expect("the whole sample is accepted");
    assert_eq!(config.peers.len(), 1);
    assert!(config.listen.admin.is_some());
    assert!(config.kek_directory().ends_with("kek"));
}

/// What stands in the sample's table as the other choice: a line of a `#`, a space and a setting.
fn alternatives(table: &str) -> BTreeMap<&'static str, &'static str> {
    let (_, rest) = SAMPLE.split_once(&format!("\n[{table}]\n")).unwrap_or_default();
    let section = rest.split("\n[").next().unwrap_or_default();
    let setting =
        |line: &'static str| line.strip_prefix("# ")?.split_once(" = ").filter(|(field, _)| !field.contains(' '));
    section.lines().filter_map(setting).collect()
}

#[test]
fn the_settings_of_the_other_kek_are_accepted_too() {
    let mut document: toml::Table = toml::from_str(SAMPLE).expect("the sample is TOML");
    let kek = document["kek"].as_table_mut().expect("a table");
    kek.insert("provider".to_owned(), "pkcs11".into());
    for (field, value) in alternatives("kek") {
        kek.insert(field.to_owned(), value.trim_matches('"').into());
    }
    let config = NodeConfig::from_toml(&toml::to_string(&document).expect("TOML is written")).expect("accepted");
    assert_eq!(config.kek.token.as_deref(), Some("warifu"));
}

#[test]
fn every_field_that_the_program_knows_stands_in_the_sample() {
    let mut missing =
        fields_not_shown(SAMPLE, "peers", |text| NodeConfig::from_toml(text).expect_err(text).to_string());
    // Only stored settings have it.
    missing.remove("node.replacements_need_consent");
    assert!(
        missing.is_subset(&alternatives("kek").keys().map(|field| format!("kek.{field}")).collect()),
        "{missing:?}"
    );
}

#[test]
fn a_file_that_is_too_large_or_no_text_is_refused_with_its_name() {
    const BYTES_MAX: usize = 256 * 1024;
    let directory = tempfile::tempdir().expect("a directory");
    let path = directory.path().join("node.toml");
    let padded = |bytes: usize| format!("{SAMPLE}\n#{}", "x".repeat(bytes - SAMPLE.len() - 2)).into_bytes();
    std::fs::write(&path, padded(BYTES_MAX)).expect("written");
    let config = NodeConfig::load(&path).expect("as large as may be");
    assert_eq!(config.node.genesis, Path::new("/etc/warifu/genesis.toml"));

    std::fs::write(&path, padded(BYTES_MAX + 1)).expect("written");
    assert!(matches!(NodeConfig::load(&path), Err(ConfigError::TooLarge { path: named }) if named == path));
    std::fs::write(&path, [SAMPLE.as_bytes(), b"# caf\xe9\n"].concat()).expect("written");
    let error = NodeConfig::load(&path).expect_err("no UTF-8");
    let ConfigError::Read { path: named, source } = error else { panic!("{error:?}") };
    assert_eq!((named, source.kind()), (path.clone(), std::io::ErrorKind::InvalidData));
    std::fs::remove_file(&path).expect("removed");
    assert!(matches!(NodeConfig::load(&path), Err(ConfigError::Read { path: named, .. }) if named == path));
}

/// Calls the program as the line does, with every path below an empty directory instead: it must know the arguments and
/// miss the file.
fn must_be_a_right_call(line: &[String]) {
    let (program, arguments) = line.split_first().expect("a program");
    assert_eq!(Path::new(program).file_name(), Some("warifu-node".as_ref()), "{program}");
    let nowhere = tempfile::tempdir().expect("a directory");
    let elsewhere = |argument: &String| match argument.strip_prefix('/') {
        Some(path) => nowhere.path().join(path).display().to_string(),
        None => argument.clone(),
    };
    let called =
        Command::new(env!("CARGO_BIN_EXE_warifu-node")).args(arguments.iter().map(elsewhere)).output().expect("runs");
    let said = String::from_utf8_lossy(&called.stderr);
    assert!(!called.status.success() && called.status.code() != Some(WRONG_USAGE), "{line:?}: {said}");
    assert!(said.contains(&nowhere.path().display().to_string()), "{line:?}: it does not miss its file: {said}");
}

#[test]
fn systemd_unit_has_valid_command_with_stop_timeout() {
    let one = |name| unit_setting(UNIT, name);
    let line: Vec<String> = one("ExecStart").split(' ').map(str::to_owned).collect();
    must_be_a_right_call(&line);
    assert!(line.iter().any(|argument| argument.ends_with("/node.toml")), "named as the sample is: {line:?}");
    assert!(seconds(one("TimeoutStopSec")) > SHUTDOWN_DEADLINE);
    assert_eq!((one("KillSignal"), one("Restart")), ("SIGTERM", "on-failure"));
    let wrong = Command::new(env!("CARGO_BIN_EXE_warifu-node")).arg("--surprise").output().expect("runs");
    assert_eq!(wrong.status.code(), Some(WRONG_USAGE));
    assert_eq!(one("RestartPreventExitStatus"), WRONG_USAGE.to_string());
    let config = NodeConfig::from_toml(&uncommented(SAMPLE)).expect("the sample is accepted");
    assert_eq!(config.node.data, Path::new("/var/lib").join(one("StateDirectory")));
    assert_eq!(config.admin_socket().parent(), Some(Path::new("/run").join(one("RuntimeDirectory")).as_path()));
    // A rotation writes to wherever the samples have the KEK.
    let writable: Vec<&str> = one("ReadWritePaths").split(' ').map(|path| path.trim_start_matches('-')).collect();
    for sample in [SAMPLE.to_owned(), uncommented(SAMPLE)] {
        let directory = NodeConfig::from_toml(&sample).expect("the sample is accepted").kek_directory();
        assert!(writable.contains(&directory.to_str().expect("text")), "{}: {writable:?}", directory.display());
    }
}

#[test]
fn compose_file_has_valid_command_with_stop_timeout() {
    let grace = compose_setting("x-node", "stop_grace_period").expect("a time to stop");
    assert!(seconds(grace) > SHUTDOWN_DEADLINE, "{grace}");
    let script = compose_list("x-node", "command").pop().expect("a script");
    let (_, node) = script.split_once("& exec ").expect("the node replaces the shell, and so gets the signal to stop");
    must_be_a_right_call(&Vec::from_iter(node.split(' ').map(str::to_owned)));
    must_be_a_right_call(&compose_list("x-node", "test")[1..]);
}

#[test]
fn nodes_are_scraped_where_the_sample_has_their_pages() {
    let config = NodeConfig::from_toml(SAMPLE).expect("the sample is accepted");
    assert_eq!(scraped_ports("warifu-node"), [config.listen.http.port(); 5]);
}
