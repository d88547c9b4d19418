//! Options that select the audit logs to read: a running cluster, or copies of archives.

use std::path::PathBuf;

use warifu_client::cluster::Trust;
use warifu_client::error::chain;
use warifu_client::keys::OfficerKey;
use warifu_client::terminal::show;
use warifu_desk::audit::{ArchiveCopy, Auditor};
use warifu_desk::facts::served_roster;
use warifu_protocol::CredentialId;

use super::verify::warn_of_replacements;
use crate::args::{CardArgs, ConnectionArgs, PassphraseArgs, RosterPinArg};
use crate::console::Console;
use crate::error::CommandError;

/// The audit logs to read, and the right to read them.
#[derive(clap::Args, Clone, Debug)]
#[command(next_help_heading = "Source options")]
pub(crate) struct AuditSource {
    /// Signed genesis file of the cluster
    #[arg(long, value_name = "FILE", env = "WARIFU_GENESIS")]
    pub(crate) genesis: PathBuf,

    /// Roster file from `warifu roster export`, which counts if the coordinator's roster is older
    #[arg(long, value_name = "FILE", env = "WARIFU_ROSTER")]
    pub(crate) roster: Option<PathBuf>,

    #[command(flatten)]
    pin: RosterPinArg,

    /// Query the cluster with this key file of an auditor or security officer
    #[arg(long, value_name = "KEY")]
    pub(crate) officer: Option<PathBuf>,

    #[command(flatten)]
    pub(crate) passphrase: PassphraseArgs,

    /// Read this copy of a node's archive instead of the cluster (repeatable)
    #[arg(long, value_name = "DIR")]
    pub(crate) archive: Vec<PathBuf>,

    /// Copy of the archive keys for each --archive, in the same order; they open logins and card bindings
    #[arg(long, value_name = "DIR", requires = "archive")]
    pub(crate) keys: Vec<PathBuf>,
    /// Keep the indexes of the copies in this directory, so that later runs start at once; they name holders
    #[arg(long, value_name = "DIR", requires = "archive")]
    index: Option<PathBuf>,
    /// Query the cluster too, and take only the logs of its retired stores from --archive
    #[arg(long, requires_all = ["archive", "officer"])]
    pub(super) with_cluster: bool,

    #[command(flatten)]
    pub(crate) connection: ConnectionArgs,
}

impl AuditSource {
    /// Opens the logs.
    pub(crate) async fn open(&self, console: Console) -> Result<Auditor, CommandError> {
        Ok(self.open_with_key(console).await?.0)
    }

    /// Opens the logs, and also returns the officer's key if one is given.
    pub(crate) async fn open_with_key(&self, console: Console) -> Result<(Auditor, Option<OfficerKey>), CommandError> {
        let trust = Trust::load(&self.genesis, self.roster.as_deref(), self.pin.roster_pin)?;
        if !self.archive.is_empty() && !self.with_cluster {
            let copies = self.copies()?;
            let key = self.officer.as_deref().map(|path| self.passphrase.open_key(path)).transpose()?;
            let auditor = Auditor::of_archives(&trust.genesis, &copies, &console).await?.with_pin(trust.clone())?;
            if !trust.has_own_pin() {
                warn_of_replacements(auditor.chain(), console);
            }
            return Ok((auditor, key));
        }
        let Some(path) = &self.officer else {
            let reason =
                "pass --officer with the key of an auditor or security officer, or --archive with a copy of an archive";
            return Err(CommandError::Usage(reason.to_owned()));
        };
        // Copies are history, but a coordinator must not show less than this machine has seen.
        let desk = self.pin.desk(&self.genesis, self.roster.as_deref(), &self.connection)?.current().await?;
        let trust = &desk.trust;
        let client = self.connection.client()?;
        let key = self.passphrase.open_key(path)?;
        let auditor = Auditor::of_officer(trust, client, &key).await?;
        let sites = desk.sites()?;
        trust.warnings(auditor.chain()).into_iter().for_each(|warning| sites.warn_once(warning.en));
        Ok((
            if self.with_cluster { auditor.with_archives(&self.copies()?, &console).await? } else { auditor },
            Some(key),
        ))
    }

    /// Opens the entries in a holder's name with her card. Without `credential`, the coordinator looks it up.
    pub(crate) async fn open_with_card(
        &self,
        args: &CardArgs,
        credential: Option<CredentialId>,
    ) -> Result<Auditor, CommandError> {
        let mut trust = Trust::load(&self.genesis, self.roster.as_deref(), self.pin.roster_pin)?.with_user_memory()?;
        let client = self.connection.client()?;
        // A terminal may have no pin. Its roster file then stands for one, as at its agent.
        if !trust.has_own_pin() {
            trust.pin = trust.roster.hash();
        }
        match served_roster(&client, &trust).await {
            Ok(served) => trust.roster = served,
            Err(error) => Console::new(true).warn(format!("the local roster is used: {}", chain(&error))),
        }
        let (cluster, mut card) = (trust.pinned()?, args.open()?);
        let credential = match credential {
            Some(credential) => credential,
            None => client.credential_by_card(&show(card.as_mut(), Vec::new())?).await?.credential,
        };
        // Standard output may carry CSV.
        Console::new(true).print("The card signs a request for the audit entries in its holder's name.");
        let pin = args.pin(card.as_ref())?;
        Ok(Auditor::of_holder(&trust.genesis, cluster, client, credential, card.as_mut(), &pin, Vec::new())?)
    }

    fn copies(&self) -> Result<Vec<ArchiveCopy>, CommandError> {
        if !self.keys.is_empty() && self.keys.len() != self.archive.len() {
            return Err(CommandError::Usage("pass one --keys for each --archive, or none".to_owned()));
        }
        self.index.as_deref().map(warifu_client::files::make_directory).transpose()?;
        let copy = |(place, directory): (usize, &PathBuf)| ArchiveCopy {
            directory: directory.clone(),
            keys: self.keys.get(place).cloned(),
            index: self.index.clone(),
        };
        Ok(self.archive.iter().enumerate().map(copy).collect())
    }
}
