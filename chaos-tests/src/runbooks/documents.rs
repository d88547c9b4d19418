//! The commands that stand in documents: in blocks of code without a language, a line each, and in the text, between
//! backquotes, where a program or a command of `warifu` begins them.

use std::fmt;

use clap::{Arg, Command};

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Written {
    /// Line of the document, from 1.
    pub(super) line: usize,
    /// The command on one line, without the remark behind it.
    pub(super) text: String,
    /// Whether it stands in a block of code.
    pub(super) in_block: bool,
}

/// Stands for the administrator's call of a site's node, as the runbooks say.
pub(super) const ADMIN: &str = "ADMIN";
/// What begins a command in the text, beside the commands of `warifu` themselves.
const PROGRAMS: [&str; 21] = [
    ADMIN,
    "apt",
    "cargo",
    "chmod",
    "chronyc",
    "cp",
    "curl",
    "df",
    "dmesg",
    "journalctl",
    "openssl",
    "rm",
    "sha256sum",
    "softhsm2-util",
    "sudo",
    "systemctl",
    "systemd-analyze",
    "timedatectl",
    "warifu",
    "warifu-coordinator",
    "warifu-node",
];

impl fmt::Display for Written {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: `{}`", self.line, self.text)
    }
}

/// All commands of a document, in order. `warifu` is that program's command line.
pub(super) fn commands(text: &str, warifu: &Command) -> Vec<Written> {
    let (mut found, mut block, mut begun) = (Vec::new(), None::<bool>, None::<Written>);
    let mut prose = String::new();
    for (number, line) in (1..).zip(text.lines()) {
        let line = line.trim();
        if let Some(language) = line.strip_prefix("```") {
            found.extend(begun.take());
            block = if block.is_some() { None } else { Some(language.is_empty()) };
        } else if block == Some(true) {
            let mut whole = begun.take().unwrap_or(Written { line: number, text: String::new(), in_block: true });
            let part = line.strip_suffix('\\');
            whole.text.push_str(part.unwrap_or(line));
            if part.is_some() {
                begun = Some(whole);
            } else {
                whole.text = without_remark(&whole.text).to_owned();
                found.extend((!whole.text.is_empty()).then_some(whole));
            }
        } else if block.is_none() {
            prose.push_str(line);
        }
        prose.push('\n');
    }
    let is_command = |text: &str| {
        let Some((first, rest)) = text.split_once(' ') else { return false };
        // `genesis = "FILE"` is a line of a configuration.
        !rest.starts_with('=') && (PROGRAMS.contains(&first) || warifu.find_subcommand(first).is_some())
    };
    let mut line = 1;
    for (place, part) in prose.split('`').enumerate() {
        let text = part.split_whitespace().collect::<Vec<_>>().join(" ");
        if place % 2 == 1 && is_command(&text) {
            found.push(Written { line, text, in_block: false });
        }
        line += part.matches('\n').count();
    }
    found.sort_by_key(|written| written.line);
    found
}

/// A line of a shell less the remark at its end.
fn without_remark(line: &str) -> &str {
    if line.starts_with('#') { "" } else { line.split_once(" #").map_or(line, |(command, _)| command).trim_end() }
}

/// Looks up a call of one of the three programs. Says whether it is a whole one: a text may also name a command without
/// what it needs. Other programs are not looked at.
///
/// # Errors
/// The command or option that there is not.
pub(super) fn is_whole(written: &Written, programs: &[Command]) -> Result<bool, String> {
    let named = |name: &str| programs.iter().find(|program| program.get_name() == name);
    let mut words = written.text.split(' ').filter(|word| !word.is_empty()).peekable();
    if words.next_if_eq(&"sudo").is_some() {
        // `-u USER`
        while words.next_if(|word| word.starts_with('-')).is_some() {
            words.next();
        }
    }
    let found = match words.next().unwrap_or_default() {
        ADMIN => named("warifu-node").and_then(|program| program.find_subcommand("admin")),
        word => named(word).or_else(|| named("warifu")?.find_subcommand(word)),
    };
    let Some(mut command) = found else { return Ok(true) };
    let mut has_arguments = false;
    for word in words.take_while(|word| ![">", "|", "&&", "<"].contains(word)) {
        let is_command = word.chars().all(|letter| letter.is_ascii_lowercase() || letter == '-');
        if let Some(option) = word.strip_prefix("--") {
            let option = option.split('=').next().unwrap_or(option);
            if !command.get_arguments().any(|argument| argument.get_long() == Some(option)) {
                return Err(format!("`{}` has no option `--{option}`", command.get_name()));
            }
            has_arguments = true;
        } else if let Some(next) = command.find_subcommand(word) {
            command = next;
        } else if command.has_subcommands() && !has_arguments && is_command {
            return Err(format!("`{}` has no command `{word}`", command.get_name()));
        } else {
            has_arguments = true;
        }
    }
    let needs_more = command.has_subcommands()
        || command.get_arguments().any(Arg::is_required_set)
        || command.clone().try_get_matches_from([""]).is_err();
    Ok(written.in_block || has_arguments || !needs_more)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn program(name: &'static str) -> Command {
        let show = Command::new("show").arg(Arg::new("json").long("json")).arg(Arg::new("which").required(true));
        let mut program = Command::new(name).subcommand(Command::new("credential").subcommand(show));
        program.build();
        program
    }

    #[test]
    fn commands_are_found_in_blocks_or_prose() {
        let text = "\
Run `df -h /var` and `credential
show X`, but not `credential-state`, `the node` or `credential = 1`.

```
# nothing
warifu a \\
    --b  # why
warifu c
```

```ini
[Service]
```
Then `warifu d e`.
";
        let found: Vec<(usize, String)> =
            commands(text, &program("warifu")).into_iter().map(|found| (found.line, found.text)).collect();
        let expected =
            [(1, "df -h /var"), (1, "credential show X"), (6, "warifu a --b"), (8, "warifu c"), (14, "warifu d e")];
        assert_eq!(found, expected.map(|(line, text)| (line, text.to_owned())));
    }

    #[test]
    fn unknown_commands_or_options_are_reported() {
        for (text, expected) in [
            ("warifu credential show X --json > file", Ok(true)),
            ("credential show X", Ok(true)),
            ("sudo -u somebody warifu credential show", Ok(false)),
            ("warifu credential", Ok(false)),
            ("df --what", Ok(true)),
            ("systemctl stop warifu", Ok(true)),
            ("warifu credential shew X", Err("has no command `shew`")),
            ("credential show X --jsn", Err("has no option `--jsn`")),
            ("warifu credentials show", Err("has no command `credentials`")),
        ] {
            let found = is_whole(&Written { line: 1, text: text.to_owned(), in_block: false }, &[program("warifu")]);
            match expected {
                Ok(whole) => assert_eq!(found, Ok(whole), "{text}"),
                Err(words) => assert!(found.as_ref().is_err_and(|said| said.contains(words)), "{text}: {found:?}"),
            }
        }
    }
}
