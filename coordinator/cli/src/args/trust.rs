//! The options that say whose signatures a command believes.

use std::path::{Path, PathBuf};

use warifu_client::cluster::Trust;
use warifu_desk::Desk;
use warifu_desk::facts::{Asker, Memory, Sites};
use warifu_protocol::{Sha256, limits};

use super::connection::ConnectionArgs;
use crate::console::Console;
use crate::error::CommandError;

// The roster pin of a command that verifies a roster.
#[derive(clap::Args, Clone, Copy, Debug, Default)]
pub(crate) struct RosterPinArg {
    /// Believe only a roster that goes through this pin, which t sites print alike (`warifu-node admin roster-pin`)
    #[arg(long, value_name = "HASH", env = "WARIFU_ROSTER_PIN", global = true)]
    #[arg(value_parser = |text: &str| text.trim().to_ascii_lowercase().parse::<Sha256>())]
    pub(crate) roster_pin: Option<Sha256>,
}

impl RosterPinArg {
    /// Reads the genesis and the newer of the roster file and the remembered roster, and prints that one's warnings.
    pub(crate) fn trust(self, genesis: &Path, roster: Option<&Path>) -> Result<Trust, CommandError> {
        let trust = Trust::load(genesis, roster, self.roster_pin)?.with_user_memory()?;
        trust.warnings(&trust.roster).iter().for_each(|text| Console::new(false).warn(&text.en));
        Ok(trust)
    }

    /// Reads the genesis and the roster, and returns a desk whose orders live as long as the policy allows.
    pub(crate) fn desk(
        self,
        genesis: &Path,
        roster: Option<&Path>,
        connection: &ConnectionArgs,
    ) -> Result<Desk, CommandError> {
        let trust = Trust::load(genesis, roster, self.roster_pin)?;
        let mut desk = Desk::new(trust, connection.connection(), asker(), limits::ORDER_MILLIS_MAX);
        desk.protect_memory = crate::hardening::obstacle;
        Ok(desk)
    }
}

// The options of a command that can take the genesis from this machine's memory.
#[derive(clap::Args, Clone, Debug)]
pub(crate) struct TrustArgs {
    /// Signed genesis file of the cluster, to verify the result [default: the one last used with this coordinator]
    #[arg(long, value_name = "FILE", env = "WARIFU_GENESIS")]
    genesis: Option<PathBuf>,
    /// Roster file from `warifu roster export`, which counts if the coordinator's roster is older
    #[arg(long, value_name = "FILE", env = "WARIFU_ROSTER")]
    roster: Option<PathBuf>,
    #[command(flatten)]
    pin: RosterPinArg,
}

impl TrustArgs {
    /// Returns the desk, for a step that needs the genesis.
    pub(crate) fn desk(&self, connection: &ConnectionArgs) -> Result<Desk, CommandError> {
        self.pin.desk(required_genesis(self.genesis.as_deref())?, self.roster.as_deref(), connection)
    }

    pub(crate) fn sites(&self, connection: &ConnectionArgs) -> Result<Sites, CommandError> {
        if self.genesis.is_some() {
            return Ok(self.desk(connection)?.sites()?.clone());
        }
        Ok(Sites::recall(&connection.connection(), self.roster.as_deref(), self.pin.roster_pin, asker())?)
    }
}

pub(crate) fn required_genesis(genesis: Option<&Path>) -> Result<&Path, CommandError> {
    genesis.ok_or_else(|| CommandError::Usage("pass the genesis with --genesis, or set WARIFU_GENESIS".to_owned()))
}

fn asker() -> Asker {
    Asker { memory: Memory::of_user(), warn: |text| Console::new(false).warn(text) }
}
