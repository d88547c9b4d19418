//! The changes to a machine that lead the adapter's callers to the agent: a certificate, trust in it, and a host name.

use std::fs::OpenOptions;
use std::io::{self, Write as _};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use warifu_client::files::{self, FileError, MODE_PUBLIC, MODE_SECRET, retry_while_held};
use warifu_pages::{Text, text};
use warifu_protocol::printable;

use super::certificate::{CA_FILE, CA_NAME, CERTIFICATE_FILE, Identity, KEY_FILE};
use super::{HOST, hosts};
use crate::shared::config::{AgentConfig, directory_of, inconsistent};
use crate::shared::error::AgentError;

/// Lists that block advertisements make hosts files of some megabytes.
const HOSTS_BYTES_MAX: usize = 64 * 1024 * 1024;
/// The place from which Debian and Ubuntu take further CAs.
const LINUX_CA_FILE: &str = "/usr/local/share/ca-certificates/warifu-adapter.crt";

/// What to do to a machine.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum AdapterTask {
    Prepare,
    /// For machines whose hosts file and trusted CAs are managed centrally.
    CertificateOnly,
    Undo,
}

/// The changes for a task, of which none is made yet.
#[derive(Debug)]
pub struct AdapterChanges {
    task: AdapterTask,
    directory: PathBuf,
    /// A file that the agent's user owns.
    terminal_key: PathBuf,
    /// The new content of the hosts file, if it changes.
    hosts: Option<Vec<u8>>,
}

/// The reason why a machine is not prepared.
#[derive(Debug, thiserror::Error)]
pub enum AdapterError {
    #[error(transparent)]
    Agent(#[from] AgentError),
    #[error(transparent)]
    File(#[from] FileError),
    #[error(
        "line {line} of `{}` leads {HOST} to another address; remove that name there once this machine no longer needs \
         the other adapter. Nothing was changed",
        path.display()
    )]
    OtherAddress { path: PathBuf, line: usize },
    #[error("`{}` cannot be written; run this command as an administrator. Nothing was changed", path.display())]
    Rights { path: PathBuf, source: io::Error },
    #[error(
        "this system has no `{}`; use --certificate-only, and add {CA_FILE} and the host name by hand. Nothing was changed",
        directory_of(Path::new(LINUX_CA_FILE)).display()
    )]
    NoStore,
    #[error("cannot generate the certificate")]
    Certificate(#[from] rcgen::Error),
    #[error("`{program}` has failed ({cause}); remove the cause, and run this command again")]
    Store { program: String, cause: String },
}

impl AdapterChanges {
    /// Finds out what the task changes for the agent with these settings.
    pub fn plan(settings: &Path, task: AdapterTask) -> Result<Self, AdapterError> {
        let config = AgentConfig::load(settings)?;
        if config.adapter.is_none() && task != AdapterTask::Undo {
            let problem = "has no [adapter]; add that section with a line such as `holders = { main = \"dr-1\" }`";
            return Err(inconsistent(problem).into());
        }
        let (path, mut hosts) = (hosts_path(), None);
        if task != AdapterTask::CertificateOnly {
            if !cfg!(windows) && !directory_of(Path::new(LINUX_CA_FILE)).is_dir() {
                return Err(AdapterError::NoStore);
            }
            let old = files::read(&path, "hosts file", HOSTS_BYTES_MAX)?;
            if old.contains(&0) {
                return Err(files::malformed(&path, "hosts file", "it is UTF-16; save it as ANSI or UTF-8").into());
            }
            let new = match task {
                AdapterTask::Undo => hosts::without_entry(&old),
                _ => hosts::with_entry(&old).map_err(|line| AdapterError::OtherAddress { path, line })?,
            };
            hosts = (new != old).then_some(new);
        }
        Ok(Self { task, directory: directory_of(settings).to_owned(), terminal_key: config.terminal_key, hosts })
    }

    /// Describes each change.
    #[must_use]
    pub fn describe(&self) -> Vec<Text> {
        let (path, entry) = (hosts_path(), hosts::entry());
        let (path, files) = (path.display(), self.files().map(|file| file.display().to_string()).join(", "));
        let (certificate, trust, line) = if self.task == AdapterTask::Undo {
            (
                text!("証明書と鍵を削除します：{files}", "Delete the certificate and its key: {files}"),
                text!("認証局「{CA_NAME}」の信頼を取り消します。", "End this machine's trust in the CA \"{CA_NAME}\"."),
                text!("{path} から次の行を削除します：{entry}", "Remove this line from {path}: {entry}"),
            )
        } else {
            (
                text!(
                    "{HOST} 専用の証明書と鍵を作ります。以前のものは置き換えます：{files}",
                    "Write a new certificate and key for {HOST} alone, in place of earlier ones: {files}"
                ),
                text!(
                    "このパソコンの全ユーザーが、その認証局「{CA_NAME}」を信頼します。認証局の鍵は保存しません。",
                    "Have all users of this machine trust its CA \"{CA_NAME}\", whose key is never stored."
                ),
                text!("{path} に次の行を追加します：{entry}", "Add this line to {path}: {entry}"),
            )
        };
        let trust = (self.task != AdapterTask::CertificateOnly).then_some(trust);
        [Some(certificate), trust, self.hosts.is_some().then_some(line)].into_iter().flatten().collect()
    }

    /// Makes the changes. After a failure, the same task can be run again.
    pub fn apply(self) -> Result<(), AdapterError> {
        let path = hosts_path();
        if self.task != AdapterTask::CertificateOnly {
            let opened = retry_while_held(|| OpenOptions::new().append(true).open(&path));
            opened.map_err(|source| AdapterError::Rights { path: path.clone(), source })?;
        }
        if self.task == AdapterTask::Undo {
            set_trust(None)?;
            self.files().iter().filter(|file| file.exists()).try_for_each(|file| files::remove(file))?;
        } else {
            let identity = Identity::generate()?;
            let [certificate, key, ca] = self.files();
            files::replace_for_owner_of(&key, identity.key.as_bytes(), MODE_SECRET, &self.terminal_key)?;
            files::replace(&certificate, identity.certificate.as_bytes(), MODE_PUBLIC)?;
            files::replace(&ca, identity.ca.as_bytes(), MODE_PUBLIC)?;
            if self.task == AdapterTask::Prepare {
                set_trust(Some(&identity.ca))?;
            }
        }
        let Some(content) = self.hosts else { return Ok(()) };
        // It is written in place, which keeps its owner and access list, and never leaves it empty.
        let write = || {
            let mut file = OpenOptions::new().write(true).open(&path)?;
            file.write_all(&content)?;
            file.set_len(content.len() as u64)?;
            file.sync_all()
        };
        Ok(retry_while_held(write).map_err(|source| files::system("write", &path, source))?)
    }

    fn files(&self) -> [PathBuf; 3] {
        [CERTIFICATE_FILE, KEY_FILE, CA_FILE].map(|name| self.directory.join(name))
    }
}

fn hosts_path() -> PathBuf {
    if cfg!(windows) { system32().join(r"drivers\etc\hosts") } else { "/etc/hosts".into() }
}

fn system32() -> PathBuf {
    PathBuf::from(std::env::var_os("SystemRoot").unwrap_or_else(|| r"C:\Windows".into())).join("System32")
}

/// Puts this CA in the place of any earlier one. It does not take the agent's copy, which the agent's user could swap.
fn set_trust(ca: Option<&str>) -> Result<(), AdapterError> {
    if !cfg!(windows) {
        let file = Path::new(LINUX_CA_FILE);
        match ca {
            Some(ca) => files::replace(file, ca.as_bytes(), MODE_PUBLIC)?,
            None if file.exists() => files::remove(file)?,
            None => {}
        }
        // Without `--fresh`, Java's store would keep a CA that was removed or replaced.
        return run(Command::new("/usr/sbin/update-ca-certificates").arg("--fresh"));
    }
    let certutil = || Command::new(system32().join("certutil.exe"));
    run(certutil().args(["-delstore", "Root", CA_NAME]))?;
    let Some(ca) = ca else { return Ok(()) };
    let directory = tempfile::tempdir().map_err(|source| files::system("write to", &std::env::temp_dir(), source))?;
    let file = directory.path().join(CA_FILE);
    files::write_new(&file, ca.as_bytes(), MODE_PUBLIC)?;
    run(certutil().args(["-addstore", "Root"]).arg(file))
}

fn run(command: &mut Command) -> Result<(), AdapterError> {
    let cause = match command.stdin(Stdio::null()).output() {
        Ok(output) if output.status.success() => return Ok(()),
        Ok(output) => {
            let said = [output.stdout, output.stderr].concat();
            format!("{}: {}", output.status, printable::line(String::from_utf8_lossy(&said).trim()))
        }
        Err(error) => error.to_string(),
    };
    Err(AdapterError::Store { program: command.get_program().display().to_string(), cause })
}
