//! Connection files, which supply the options that neither the command line nor a variable gives.
//!
//! The settings join the command line before it is parsed, so no command knows of them. As clap's defaults they would
//! not satisfy an option that requires another.
//!
//! A file counts only if it is named. One that lies in the working directory could bring somebody else's genesis.

mod settings;
#[cfg(test)]
mod tests;

use std::ffi::OsString;
use std::path::PathBuf;

use clap::parser::ValueSource;
use clap::{Arg, ArgMatches, Command};
use warifu_client::files::FileError;

pub(crate) use self::settings::write_pin;
use self::settings::{OFFICER_KEY, SETTINGS};

pub(crate) const VARIABLE: &str = "WARIFU_CONNECTION";
const OPTION_ID: &str = "connection_file";
/// The option of `recover finish` whose default is the connection file itself.
const PIN_IN_ID: &str = "pin_in";

/// Returns `--connection`. It has no `env`, because clap would then no longer answer a bare command with its help.
pub(crate) fn option() -> Arg {
    Arg::new(OPTION_ID)
        .long("connection")
        .value_name("FILE")
        .value_parser(clap::value_parser!(PathBuf))
        .global(true)
        .display_order(900)
        .help(format!("Take missing options from this connection file [env: {VARIABLE}]"))
}

/// Adds the settings of the connection file to a command line. `variable` is the value of [`VARIABLE`].
pub(crate) fn complete(mut words: Vec<OsString>, variable: Option<OsString>) -> Result<Vec<OsString>, FileError> {
    let variable = variable.filter(|value| !value.is_empty()).map(PathBuf::from);
    if variable.is_none() && !words.iter().any(|word| word.as_encoded_bytes().starts_with(b"--connection")) {
        return Ok(words);
    }
    // The real parse reports usage errors and prints help.
    let mut program = crate::command().ignore_errors(true);
    let Ok(all) = program.try_get_matches_from_mut(&words) else { return Ok(words) };
    let noun = all.subcommand_name().unwrap_or_default();
    let (command, matches) = innermost(&program, &all);
    let absent = command.get_arguments().filter(|option| !is_given(matches, option.get_id().as_str()));
    let mut wanted: Vec<_> =
        absent.filter_map(|option| option.get_long().zip(setting_of(noun, option, matches))).collect();
    let Some(file) = all.get_one::<PathBuf>(OPTION_ID).or(variable.as_ref()) else { return Ok(words) };
    let takes_pin = command.get_arguments().any(|option| option.get_id() == PIN_IN_ID) && !is_given(matches, PIN_IN_ID);
    if (wanted.is_empty() && !takes_pin) || command.is_subcommand_required_set() {
        return Ok(words);
    }

    let mut values = settings::read(file)?;
    values.insert(PIN_IN_ID.to_owned(), file.into());
    wanted.extend(takes_pin.then_some(("pin-in", PIN_IN_ID)));
    let operands = words.split_off(words.iter().position(|word| word == "--").unwrap_or(words.len()));
    for (long, setting) in wanted {
        let Some(value) = values.get(setting) else { continue };
        let mut word = OsString::from(format!("--{long}="));
        word.push(value);
        words.push(word);
    }
    words.extend(operands);
    Ok(words)
}

fn innermost<'a>(command: &'a Command, matches: &'a ArgMatches) -> (&'a Command, &'a ArgMatches) {
    let inner = matches.subcommand().and_then(|(name, inner)| Some(innermost(command.find_subcommand(name)?, inner)));
    inner.unwrap_or((command, matches))
}

fn is_given(matches: &ArgMatches, id: &str) -> bool {
    matches.ids().any(|present| present == id) && matches.value_source(id) != Some(ValueSource::DefaultValue)
}

/// Returns the setting that fills an option of a command under `warifu NOUN`.
fn setting_of(noun: &str, option: &Arg, matches: &ArgMatches) -> Option<&'static str> {
    if let Some(variable) = option.get_env() {
        return SETTINGS.into_iter().find(|(_, known, _)| *known == variable.to_str()).map(|(name, ..)| name);
    }
    let has = |id: &str| is_given(matches, id);
    // The key must never change what a command does, such as submit an order that was only to be written.
    let needs_key = match (noun, option.get_id().as_str()) {
        ("console", "officer") | ("officer" | "recover", "key") | ("genesis", "officer_key") => true,
        ("audit", "officer") => {
            has("with_cluster") || !["archive", "card", "pkcs11_module", "write_answers"].into_iter().any(has)
        }
        (_, "approve_with") => option.is_required_set() || has("inbox"),
        _ => false,
    };
    needs_key.then_some(OFFICER_KEY)
}
