//! A person at a machine's terminal: types a command, reads what it says, and answers what it asks.

use std::fs;
use std::process::Stdio;
use std::time::Duration;

use anyhow::{Context as _, bail};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::process::Command;
use tokio::time::{Instant, timeout_at};

use super::machines::{Machines, PEOPLE};

/// What is asked, by the end of the question, and the answer.
const ANSWERS: [(&str, &str); 7] = [
    ("[y/N] ", "y"),
    ("[destroyed/disconnected/unknown] ", "unknown"),
    ("Type `yes`: ", "yes"),
    ("passphrase again: ", "a passphrase for trials"),
    ("PIN again: ", "4711"),
    ("Passphrase", "a passphrase for trials"),
    ("PIN", "4711"),
];
/// What Ctrl-C sends.
const INTERRUPT: &[u8] = b"\x03";
/// Longer than any command takes on a busy machine.
const DEADLINE: Duration = Duration::from_secs(600);

#[derive(Debug)]
pub(super) struct Done {
    pub(super) code: Option<i32>,
    pub(super) said: String,
}

/// Types `text` at a machine, in the shell that was left there by the command before: with its variables and directory.
/// Ctrl-C is pressed when the command says `until`.
pub(super) async fn types(machines: &Machines, at: &str, text: &str, until: Option<&str>) -> anyhow::Result<Done> {
    let (script, shell) = (format!(".{at}.sh"), format!("{PEOPLE}/.{at}.shell"));
    let whole = format!(
        "stty cols 200\ncd {PEOPLE}\n[ ! -e {shell} ] || . {shell}\n{text}\ncode=$?\n\
         {{ export -p; printf 'cd %q\\n' \"$PWD\"; }} >{shell}\nexit $code\n"
    );
    fs::write(machines.people.join(&script), whole)?;
    let mut command = machines.at(at)?;
    command.args(["script", "--quiet", "--return", "--flush", "--command", &format!("bash {PEOPLE}/{script}")]);
    command.arg("/dev/null");
    let mut child = Command::from(command)
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .kill_on_drop(true)
        .spawn()
        .context("nsenter and script of util-linux")?;
    let (mut keys, mut screen) = (child.stdin.take().context("keys")?, child.stdout.take().context("a screen")?);
    let (mut said, mut answered, mut until) = (Vec::new(), 0, until);
    let end = Instant::now() + DEADLINE;
    let mut bytes = [0; 4096];
    loop {
        let Ok(read) = timeout_at(end, screen.read(&mut bytes)).await else {
            // Whatever runs there is told, too.
            keys.write_all(INTERRUPT).await?;
            bail!("it did not end within {DEADLINE:?}, and said:\n{}", readable(&said));
        };
        let count = read?;
        if count == 0 {
            break;
        }
        said.extend(&bytes[..count]);
        let text = readable(said.get(answered..).unwrap_or_default());
        let asked = text.rsplit('\n').next().unwrap_or_default();
        let answer = ANSWERS.iter().find(|(question, _)| asked.ends_with(' ') && asked.contains(question));
        if let Some((_, answer)) = answer {
            keys.write_all(format!("{answer}\n").as_bytes()).await?;
            answered = said.len();
        }
        if until.is_some_and(|until| text.contains(until)) {
            keys.write_all(INTERRUPT).await?;
            until = None;
        }
    }
    Ok(Done { code: child.wait().await?.code(), said: readable(&said) })
}

/// What is read on the screen, without colours and what was wiped.
fn readable(bytes: &[u8]) -> String {
    let text = String::from_utf8_lossy(bytes).replace("\r\n", "\n");
    let mut lines = Vec::new();
    for line in text.split('\n') {
        let mut plain = String::new();
        let mut letters = line.rsplit('\r').find(|part| !part.is_empty()).unwrap_or_default().chars();
        while let Some(letter) = letters.next() {
            if letter == '\u{1b}' {
                letters.by_ref().skip(1).find(char::is_ascii_alphabetic);
            } else {
                plain.push(letter);
            }
        }
        lines.push(plain);
    }
    lines.join("\n")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn colours_or_wiped_lines_are_ignored() {
        assert_eq!(readable(b"\x1b[1mbold\x1b[0m\r\nwaiting\r\x1b[2Kdone\r\n"), "bold\ndone\n");
    }
}
