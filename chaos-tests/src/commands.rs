//! Runs `warifu` and `warifu-node` as a user does: as processes, judged by exit code and output.

use std::path::{Path, PathBuf};
use std::process::{ExitStatus, Output, Stdio};
use std::time::{Duration, Instant};

use anyhow::{Context as _, ensure};
use tokio::process::Command;
use warifu_measure::Memory;
use warifu_protocol::OfficerRole;
use warifu_trial::cluster::{LocalCluster, NODE_COMMAND};

use crate::command::WARIFU_COMMAND;

/// A shell with the cluster's genesis and the CA desk's connection in its environment.
#[derive(Debug, Clone)]
pub(crate) struct Commands {
    pub(crate) program: PathBuf,
    environment: Vec<(&'static str, PathBuf)>,
    url: String,
    passphrase: PathBuf,
    officers: Vec<(OfficerRole, PathBuf)>,
}

impl Commands {
    pub(crate) fn of(cluster: &LocalCluster, program: &Path) -> Self {
        let files = &cluster.identity(LocalCluster::CLIENT_CA).files;
        let environment = vec![
            ("WARIFU_GENESIS", cluster.genesis_file()),
            ("WARIFU_CA", cluster.ca_file()),
            ("XDG_STATE_HOME", cluster.directory().join("desk-state")),
            ("WARIFU_CERT", files.certificate.clone()),
            ("WARIFU_KEY", files.key.clone()),
        ];
        let officers = &cluster.officers;
        let keys = officers.keys.iter().map(|key| key.officer().role).zip(officers.files.iter().cloned()).collect();
        Self {
            program: program.to_owned(),
            environment,
            url: cluster.url(),
            passphrase: officers.passphrase_file.clone(),
            officers: keys,
        }
    }

    /// What `warifu ARGUMENTS` prints, which must succeed.
    pub(crate) async fn warifu(&self, arguments: &[&str]) -> anyhow::Result<String> {
        self.must(self.prefix(), arguments).await
    }

    /// Prepares `warifu LINE` in the cluster's directory.
    pub(crate) fn in_directory(&self, cluster: &LocalCluster, line: &str) -> Command {
        let mut process = Command::new(&self.program);
        process.args(self.prefix()).args(line.split(' ')).current_dir(cluster.directory());
        process
            .envs(self.environment.iter().cloned())
            .env("WARIFU_API", &self.url)
            .stdin(Stdio::null())
            .kill_on_drop(true);
        process
    }

    /// As [`Self::in_directory`] for `warifu audit`, with a security officer's key.
    pub(crate) fn audit(&self, cluster: &LocalCluster, line: &str) -> Command {
        let mut process = self.in_directory(cluster, &format!("audit {line} --officer"));
        process.args(self.keys(OfficerRole::SecurityOfficer).next()).arg("--passphrase-file").arg(&self.passphrase);
        process
    }

    fn prefix(&self) -> Option<&str> {
        std::env::current_exe().is_ok_and(|own| own == self.program).then_some(WARIFU_COMMAND)
    }

    /// The same of `warifu-node ARGUMENTS`.
    pub(crate) async fn node(&self, arguments: &[&str]) -> anyhow::Result<String> {
        self.must(Some(NODE_COMMAND), arguments).await
    }

    /// `warifu ARGUMENTS`, approved at once by two officers of this role.
    pub(crate) async fn approved(&self, role: OfficerRole, arguments: &[&str]) -> anyhow::Result<String> {
        let keys = self.keys(role).map(text).collect::<anyhow::Result<Vec<_>>>()?;
        let approval = ["--yes", "--passphrase-file", text(&self.passphrase)?, "--approve-with"];
        self.warifu(&[arguments, &approval, &keys].concat()).await
    }

    /// `warifu ARGUMENTS` for an order that needs the security officers and sites: written to `file`, approved,
    /// consented to at each of these sockets, and submitted.
    pub(crate) async fn consented(
        &self,
        arguments: &[&str],
        file: &Path,
        sockets: &[PathBuf],
    ) -> anyhow::Result<String> {
        let order = text(file)?;
        self.warifu(&[arguments, &["--order-out", order]].concat()).await?;
        for key in self.keys(OfficerRole::SecurityOfficer) {
            let (key, passphrase) = (text(key)?, text(&self.passphrase)?);
            self.warifu(&[
                "officer",
                "approve",
                "--order",
                order,
                "--key",
                key,
                "--yes",
                "--passphrase-file",
                passphrase,
            ])
            .await?;
        }
        for socket in sockets {
            self.node(&["admin", "--socket", text(socket)?, "consent", "--order", order, "--yes"]).await?;
        }
        self.warifu(&["officer", "submit", "--order", order]).await
    }

    pub(crate) fn keys(&self, role: OfficerRole) -> impl Iterator<Item = &Path> {
        self.officers.iter().filter(move |(of, _)| *of == role).map(|(_, key)| key.as_path())
    }

    async fn must(&self, command: Option<&str>, arguments: &[&str]) -> anyhow::Result<String> {
        let Output { status, stdout, stderr } = self.run(command, arguments).await?;
        let (out, err) = (String::from_utf8_lossy(&stdout), String::from_utf8_lossy(&stderr));
        ensure!(status.success(), "`{}` exited with {:?}: {out}{err}", arguments.join(" "), status.code());
        Ok(out.into_owned())
    }

    /// At the lowest priority: in service people's commands run on machines of their own, and take nothing from sites.
    pub(crate) async fn run(&self, command: Option<&str>, arguments: &[&str]) -> anyhow::Result<Output> {
        let mut process = Command::new("nice");
        process.args(["-n", "19"]).arg(&self.program).args(command).args(arguments);
        process.envs(self.environment.iter().cloned()).env("WARIFU_API", &self.url);
        process.stdin(Stdio::null()).kill_on_drop(true).output().await.context("cannot start the command")
    }
}

/// What a command took.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Cost {
    pub(crate) seconds: f64,
    pub(crate) peak_megabytes: f64,
}

/// Runs a command to its end. The peak memory is the larger of its own and that of the process that works for it.
pub(crate) async fn watch(command: &mut Command, helper: Option<u32>) -> anyhow::Result<(ExitStatus, Cost)> {
    const POLL: Duration = Duration::from_millis(10);
    let (since, mut peak_bytes) = (Instant::now(), 0);
    let mut child = command.stdin(Stdio::null()).kill_on_drop(true).spawn()?;
    loop {
        if let Some(status) = child.try_wait()? {
            return Ok((
                status,
                Cost { seconds: since.elapsed().as_secs_f64(), peak_megabytes: peak_bytes as f64 / 1e6 },
            ));
        }
        let memories = child.id().into_iter().chain(helper).flat_map(Memory::of);
        peak_bytes = memories.fold(peak_bytes, |peak, memory| memory.peak_bytes.max(peak));
        tokio::time::sleep(POLL).await;
    }
}

pub(crate) fn text(path: &Path) -> anyhow::Result<&str> {
    path.to_str().with_context(|| format!("{} is not UTF-8", path.display()))
}
