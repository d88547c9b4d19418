//! The option that fixes the roster which a command believes.

use warifu_protocol::Sha256;

/// The roster pin of a command that verifies a roster.
#[derive(clap::Args, Clone, Copy, Debug, Default)]
pub(crate) struct RosterPinArg {
    /// Believe only a roster that goes through this pin, which t sites print alike (`warifu-node admin roster-pin`)
    #[arg(long, value_name = "HASH", env = "WARIFU_ROSTER_PIN", global = true)]
    pub(crate) roster_pin: Option<Sha256>,
}
