//! `warifu anchors`: changing the pinned CAs.

use warifu_client::error::chain;
use warifu_desk::genesis::AnchorArgument;
use warifu_desk::{new_ca, roster};
use warifu_protocol::{AnchorKind, Sha256};

use super::roster::{current_desk, order_change};
use crate::args::OrderArgs;
use crate::console::Console;
use crate::error::CommandError;

#[derive(clap::Subcommand, Debug)]
pub(crate) enum AnchorsCommand {
    /// Add or remove pinned CAs
    #[command(after_help = "Example:\n  \
        warifu anchors update --add hpki-signing:1.2.392.100495.1.5.1.1.3.1:new-ca.pem \\\n    \
        --genesis genesis.toml --order-out anchors.json")]
    Update {
        /// CA to pin, as KIND:POLICY[+POLICY]:FILE (repeatable). KIND is hpki-signing, hpki-authentication or
        /// jpki-user-authentication; in a strict cluster also applicant-jpki or applicant-hpki, for applications
        #[arg(long, value_name = "ANCHOR")]
        add: Vec<AnchorArgument>,
        /// CA to unpin, by the SHA-256 that `warifu roster show` prints (repeatable)
        #[arg(long, value_name = "HASH")]
        remove: Vec<Sha256>,
        #[command(flatten)]
        order: Box<OrderArgs>,
    },
}

/// Runs a command on the pinned CAs.
pub(crate) async fn run(command: AnchorsCommand, console: Console) -> Result<(), CommandError> {
    let AnchorsCommand::Update { add, remove, order } = command;
    let add = add
        .iter()
        .map(AnchorArgument::read)
        .collect::<Result<Vec<_>, _>>()
        .map_err(|error| CommandError::Usage(chain(&error)))?;
    let desk = current_desk(&order).await?;
    if add.iter().any(|anchor| anchor.kind == AnchorKind::HpkiSigning) {
        new_ca::before_pinning(&desk.trust.roster).iter().for_each(|text| console.warn(&text.en));
    }
    let command = roster::anchors(&desk.cluster, add, &remove)?;
    order_change(console, &order, &desk, command).await
}
