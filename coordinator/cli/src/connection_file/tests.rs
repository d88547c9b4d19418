use std::fs;

use warifu_client::error::chain;

use super::*;

const SAMPLE: &str = include_str!("../../../../deploy/config/connection.toml");

/// Completes a command line from a file with this content. `DIR` stands for the file's directory.
fn completed(content: impl AsRef<[u8]>, line: &str) -> Result<String, String> {
    let directory = tempfile::tempdir().expect("a directory");
    let file = directory.path().join("connection.toml");
    fs::write(&file, content).expect("the file is written");
    let words =
        complete(line.split(' ').map(OsString::from).collect(), Some(file.into())).map_err(|error| chain(&error))?;
    let words: Vec<_> = words.iter().map(|word| word.to_string_lossy()).collect();
    let line = words.join(" ").replace(&*directory.path().to_string_lossy(), "DIR");
    // Windows has another separator, and adds the drive to a path from the root.
    Ok(line.replace("DIR\\", "DIR/").replace("=C:/", "=/"))
}

fn with_every_setting() -> String {
    SAMPLE.replace("\n#r", "\nr").replace("\n#p", "\np")
}

#[test]
fn every_command_takes_every_connection_option_from_the_file() {
    const FILLED: [&str; 13] = [
        "api",
        "ca",
        "cert",
        "key",
        "client-key",
        "proxy",
        "genesis",
        "roster",
        "roster-pin",
        "registrar",
        "registrar-ca",
        "officer",
        "officer-key",
    ];
    /// Options of the same names that mean something else.
    const OTHERS: [&str; 3] =
        ["warifu genesis sign --genesis", "warifu roster name --officer", "warifu setup sign-sample --api"];
    let mut program = crate::command();
    program.build();
    let mut open = vec![("warifu".to_owned(), &program)];
    let mut unfilled = Vec::new();
    while let Some((line, command)) = open.pop() {
        let inner = command.get_subcommands().filter(|inner| inner.get_name() != "help");
        open.extend(inner.map(|inner| (format!("{line} {}", inner.get_name()), inner)));
        if command.is_subcommand_required_set() {
            continue;
        }
        let whole = completed(with_every_setting(), &line).expect("the sample is valid");
        let longs = command.get_arguments().filter_map(Arg::get_long);
        let left = longs.filter(|long| FILLED.contains(long) && !whole.contains(&format!(" --{long}=")));
        unfilled.extend(left.map(|long| format!("{line} --{long}")));
        if let Err(error) = crate::command().try_get_matches_from(whole.split(' ')) {
            assert!(
                whole == line || error.kind() == clap::error::ErrorKind::MissingRequiredArgument,
                "{whole}: {error}"
            );
        }
    }
    unfilled.sort();
    let built = OTHERS.into_iter().filter(|option| cfg!(feature = "embedded") || !option.contains(" setup "));
    assert_eq!(unfilled, Vec::from_iter(built));
}

#[test]
fn options_override_file_with_relative_paths() {
    let file = "genesis = 'g'\nca = '/ca'\ncoordinators = ['https://a', 'https://b']";
    for (line, expected) in [
        ("officer inbox", "officer inbox --genesis=DIR/g --api=https://a,https://b --ca=/ca"),
        ("officer inbox --api x deal --ca y", "officer inbox --api x deal --ca y --genesis=DIR/g"),
        ("audit check -- x", "audit check --genesis=DIR/g -- x"),
    ] {
        assert_eq!(completed(file, &format!("warifu {line}")), Ok(format!("warifu {expected}")));
    }
    for line in ["warifu --connection absent.toml status", "warifu crl list --connection=absent.toml"] {
        assert!(completed(file, line).expect_err("the option beats the variable").contains("absent.toml"));
    }
}

#[test]
fn the_officers_key_never_changes_what_a_command_does() {
    for (line, has_key) in [
        ("console", true),
        ("officer approve --order o", true),
        ("officer submit --order o --rsa-key k", false),
        ("crl update c", false),
        ("facility enrol 1310000001 --yes", false),
        ("facility enrol 1310000001 --inbox", true),
        ("audit search", true),
        ("audit search --archive a", false),
        ("audit search --archive a --with-cluster", true),
        ("audit search --card mnc", false),
        ("audit attest r --as ca --write-answers a", false),
    ] {
        let whole = completed(SAMPLE, &format!("warifu {line}")).expect(line);
        assert_eq!(whole.contains("DIR/op-1.key"), has_key, "{whole}");
        crate::command().try_get_matches_from(whole.split(' ')).expect(&whole);
    }
}

#[test]
fn a_wrong_connection_file_is_refused_without_quoting_a_value() {
    for (content, words) in [
        ("roster-pin = 'secret'", "`roster-pin` is unknown; the settings are genesis, "),
        ("roster_pin = 'secret'", "`roster_pin` must be 64 hexadecimal digits"),
        ("proxy = 'http://me:secret@'", "`proxy` must be a URL"),
        ("coordinators = []", "`coordinators` must be a URL"),
        ("coordinators = ['https://a', 'b:8443']", "`coordinators` must be a URL"),
        ("key = ['a']", "`key` must be a path"),
        (r#"key = "C:\temp""#, "single quotes"),
        (r#"key = "C:\Users""#, "single quotes"),
        ("key =\u{3000}'a'", "full-width spaces"),
        ("\n-----BEGIN secret", "line 2: "),
        ("# nothing", "it has no settings"),
    ] {
        let error = completed(content, "warifu status").expect_err(content);
        assert!(error.contains("connection.toml") && error.contains(words) && !error.contains("secret"), "{error}");
    }
}

#[test]
fn a_wrong_connection_file_stops_no_command_that_needs_none() {
    for line in ["warifu", "warifu registrar", "warifu crl list --help"] {
        assert_eq!(completed("wrong", line).as_deref(), Ok(line));
    }
}

#[test]
fn a_connection_file_may_be_saved_on_windows() {
    let text = format!("\u{feff}{}", SAMPLE.replace('\n', "\r\n"));
    let wide: Vec<u8> = text.encode_utf16().flat_map(u16::to_le_bytes).collect();
    let expected = completed(SAMPLE, "warifu console").expect("the sample is valid");
    for content in [wide, text.into_bytes()] {
        assert_eq!(completed(content, "warifu console").as_ref(), Ok(&expected));
    }
}

#[test]
fn new_pin_changes_only_the_pin() {
    let directory = tempfile::tempdir().expect("a directory");
    let (file, pin) = (directory.path().join("connection.toml"), warifu_protocol::Sha256::new([0xab; 32]));
    fs::write(&file, format!("# Hers.\nroster_pin = '{}'\nproxy = 'none'", "0".repeat(64))).expect("writes");
    write_pin(&file, pin).expect("writes");
    let expected = format!("# Hers.\nproxy = 'none'\nroster_pin = \"{pin}\"\n");
    assert_eq!(fs::read_to_string(&file).expect("reads"), expected);
    fs::write(&file, "[node]\nid = 1").expect("writes");
    write_pin(&file, pin).expect_err("it is no connection file");
}

#[test]
fn a_recovery_writes_its_pin_into_the_file_in_use_unless_others_are_named() {
    let line = "warifu recover finish consent.json --genesis genesis.toml";
    assert_eq!(completed(SAMPLE, line), Ok(format!("{line} --pin-in=DIR/connection.toml")));
    let line = format!("{line} --pin-in other.toml");
    assert_eq!(completed(SAMPLE, &line), Ok(line));
}
