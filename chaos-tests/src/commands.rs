//! Runs `warifu` and `warifu-node` as a user does: as processes, judged by exit code and output.

use std::path::{Path, PathBuf};
use std::process::{Output, Stdio};

use anyhow::{Context as _, ensure};
use tokio::process::Command;
use warifu_protocol::OfficerRole;
use warifu_trial::cluster::{LocalCluster, NODE_COMMAND};

use crate::command::WARIFU_COMMAND;

/// A shell with the cluster's genesis and the CA desk's connection in its environment.
#[derive(Debug, Clone)]
pub(crate) struct Commands {
    program: PathBuf,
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

pub(crate) fn text(path: &Path) -> anyhow::Result<&str> {
    path.to_str().with_context(|| format!("{} is not UTF-8", path.display()))
}
