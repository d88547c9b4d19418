//! Tests of the shipped samples: the configuration, and the files that start and scrape coordinators.

use std::path::Path;

use clap::Parser as _;
use warifu_coordinator::Args;
use warifu_coordinator::config::{ClientRole, Config, ConfigError, Limits};
use warifu_testkit::deploy::{
    compose_list, compose_setting, fields_not_shown, scraped_ports, seconds, uncommented, unit_setting,
};

const SAMPLE: &str = include_str!("../../../../deploy/config/coordinator.toml");
const UNIT: &str = include_str!("../../../../deploy/systemd/warifu-coordinator.service");

#[test]
fn sample_config_shows_defaults() {
    let config = Config::from_toml(SAMPLE).expect("the sample is accepted");
    assert_eq!(config.limits, Limits::default());
    let roles: Vec<ClientRole> = config.clients.iter().map(|client| client.role).collect();
    assert_eq!(roles, [ClientRole::Platform, ClientRole::Ca, ClientRole::Operations]);
    assert!(config.addresses().is_empty());
}

#[test]
fn the_settings_that_are_commented_out_are_accepted_too() {
    let config = Config::from_toml(&uncommented(SAMPLE)).expect("the whole sample is accepted");
    assert_eq!((config.addresses().len(), config.ocsp.len()), (1, 1));
}

#[test]
fn every_field_that_the_program_knows_stands_in_the_sample() {
    let missing =
        fields_not_shown(SAMPLE, "node_addresses", |text| Config::from_toml(text).expect_err(text).to_string());
    assert!(missing.is_empty(), "{missing:?}");
}

#[test]
fn a_file_that_is_too_large_or_no_text_is_refused_with_its_name() {
    const BYTES_MAX: usize = 80 * 1024 * 1024;
    let directory = tempfile::tempdir().expect("a directory");
    let path = directory.path().join("coordinator.toml");
    let padded = |bytes: usize| format!("{SAMPLE}\n#{}", "x".repeat(bytes - SAMPLE.len() - 2)).into_bytes();
    std::fs::write(&path, padded(BYTES_MAX)).expect("written");
    let config = Config::load(&path).expect("as large as may be");
    assert_eq!(config.genesis, Path::new("/etc/warifu/genesis.toml"));

    std::fs::write(&path, padded(BYTES_MAX + 1)).expect("written");
    assert!(matches!(Config::load(&path), Err(ConfigError::TooLarge { path: named }) if named == path));
    std::fs::write(&path, [SAMPLE.as_bytes(), b"# caf\xe9\n"].concat()).expect("written");
    let error = Config::load(&path).expect_err("no UTF-8");
    let ConfigError::File { path: named, source } = error else { panic!("{error:?}") };
    assert_eq!((named, source.kind()), (path.clone(), std::io::ErrorKind::InvalidData));
    std::fs::remove_file(&path).expect("removed");
    assert!(matches!(Config::load(&path), Err(ConfigError::File { path: named, .. }) if named == path));
}

/// The program knows the arguments, and the file that they name is one of those that operators begin with.
fn must_be_a_right_call<'a>(line: impl IntoIterator<Item = &'a str>) {
    let line: Vec<&str> = line.into_iter().collect();
    assert_eq!(Path::new(line[0]).file_name(), Some("warifu-coordinator".as_ref()), "{line:?}");
    let arguments = Args::try_parse_from(&line).unwrap_or_else(|error| panic!("{line:?}: {error}"));
    assert!(arguments.config.is_some_and(|path| path.ends_with("coordinator.toml")), "{line:?}");
}

#[test]
fn service_files_have_valid_command_with_stop_timeout() {
    must_be_a_right_call(unit_setting(UNIT, "ExecStart").split(' '));
    let command = compose_list("x-coordinator", "command");
    must_be_a_right_call(command.iter().map(String::as_str));
    let deadline = Config::from_toml(SAMPLE).expect("the sample is accepted").shutdown_deadline;
    assert!(seconds(unit_setting(UNIT, "TimeoutStopSec")) > deadline);
    assert!(seconds(compose_setting("x-coordinator", "stop_grace_period").expect("a time")) > deadline);
    assert_eq!((unit_setting(UNIT, "KillSignal"), unit_setting(UNIT, "Restart")), ("SIGTERM", "on-failure"));
    let wrong = Args::try_parse_from(["warifu-coordinator", "--surprise"]).expect_err("no such argument");
    assert_eq!(unit_setting(UNIT, "RestartPreventExitStatus"), wrong.exit_code().to_string());
}

#[test]
fn deployment_addresses_match_sample_listeners() {
    let config = Config::from_toml(SAMPLE).expect("the sample is accepted");
    let published = compose_list("coordinator-1", "ports");
    let inside: Vec<u16> = published.iter().filter_map(|port| port.rsplit_once(':')?.1.parse().ok()).collect();
    assert_eq!(inside, [config.https.listen.port()]);
    assert_eq!(scraped_ports("warifu-coordinator"), [config.metrics.port()]);
}
