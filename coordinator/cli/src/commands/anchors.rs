//! `warifu anchors`: changing the pinned CAs.

use warifu_client::clock::now;
use warifu_client::error::chain;
use warifu_desk::genesis::AnchorArgument;
use warifu_desk::{new_ca, roster};
use warifu_pki::Certificate;
use warifu_protocol::{AnchorKind, Sha256};

use super::roster::{current_desk, order_change};
use crate::args::OrderArgs;
use crate::console::Console;
use crate::error::CommandError;

#[derive(clap::Subcommand, Debug)]
pub(crate) enum AnchorsCommand {
    /// Add or remove pinned CAs
    ///
    /// At most one CA may stand between a pinned CA and a card or a holder. In a deeper hierarchy, pin a lower CA.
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
    for ca in add.iter().filter_map(|anchor| Certificate::parse(anchor.certificate.as_slice()).ok()) {
        if ca.not_after() < now() {
            let (subject, at) = (ca.subject().to_string(), ca.not_after());
            console.warn(format!("the CA {subject:?} expired at {at}, so nothing that it has issued will be accepted"));
        }
    }
    let desk = current_desk(&order).await?;
    if add.iter().any(|anchor| anchor.kind == AnchorKind::HpkiSigning) {
        new_ca::before_pinning(&desk.trust.roster).iter().for_each(|text| console.warn(&text.en));
    }
    let command = roster::anchors(&desk.cluster, add, &remove)?;
    order_change(console, &order, &desk, command).await
}
