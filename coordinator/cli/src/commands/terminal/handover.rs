//! `warifu terminal handover` and `cancel-card`: what the holder's card says about the cards that follow it.

use std::path::PathBuf;

use serde_json::json;
use warifu_client::clock::now;
use warifu_client::cluster::load_genesis;
use warifu_client::handover::{HandoverDraft, HandoverPlace, read_handovers};
use warifu_client::keys::TerminalKey;
use warifu_client::terminal::{TerminalError, show};
use warifu_protocol::handover::HandoverObstacle;
use warifu_protocol::{AuthenticatorKind, CertificateHash, Name};

use super::roster;
use crate::args::{CardArgs, ConnectionArgs};
use crate::console::{Console, put};
use crate::error::CommandError;

#[derive(clap::Args, Debug)]
pub(crate) struct HandoverArgs {
    /// End the holder's handover, with any of her cards
    #[arg(long)]
    end: bool,
    #[command(flatten)]
    at: PlaceArgs,
}

#[derive(clap::Args, Debug)]
pub(crate) struct CancelCardArgs {
    /// Hash of the waiting card, as `warifu terminal login` shows it
    #[arg(value_name = "HASH")]
    waiting: CertificateHash,
    #[command(flatten)]
    at: PlaceArgs,
}

// The terminal, and the card that signs.
#[derive(clap::Args, Debug)]
struct PlaceArgs {
    /// ID of the facility that the terminal belongs to
    #[arg(long)]
    facility: Name,
    /// Terminal key file from `warifu terminal new-key`
    #[arg(long, value_name = "FILE")]
    terminal_key: PathBuf,
    /// Signed genesis file of the cluster
    #[arg(long, value_name = "FILE", env = "WARIFU_GENESIS")]
    genesis: PathBuf,
    /// Roster file from `warifu roster export` [default: the coordinator's roster, once it is verified]
    #[arg(long, value_name = "FILE", env = "WARIFU_ROSTER")]
    roster: Option<PathBuf>,
    #[command(flatten)]
    card: CardArgs,
    #[command(flatten)]
    connection: ConnectionArgs,
}

pub(super) async fn cancel_card(
    CancelCardArgs { waiting, at: args }: &CancelCardArgs,
    console: Console,
) -> Result<(), CommandError> {
    let roster = roster::open(load_genesis(&args.genesis)?, args.roster.as_deref())?;
    let terminal = TerminalKey::load(&args.terminal_key)?;
    let client = args.connection.client()?;
    let mut card = args.card.open()?;
    let credential = client.credential_by_card(&show(card.as_mut(), Vec::new())?).await?.credential;
    roster::catch_up(&roster, &client, console).await;
    let chain = roster.chain();
    console.print(format!("The card cancels the waiting card {waiting} of credential {credential}."));
    let pin = args.card.pin(card.as_ref())?;
    let place = HandoverPlace { credential, facility: args.facility.clone(), terminal: terminal.terminal };
    let draft = HandoverDraft::cancel_card(chain.cluster().cluster, place, now(), *waiting);
    let answers = draft.sign(card.as_mut(), &pin)?.send(&terminal, &client, &chain).await?;
    draft.confirm(&chain, &answers)?;
    console.data(&json!({ "credential": credential, "cancelled": waiting }), || {
        format!("card {waiting} is cancelled; if it was not hers, tell the CA's desk")
    });
    Ok(())
}

pub(super) async fn handover(
    HandoverArgs { end, at: args }: &HandoverArgs,
    console: Console,
) -> Result<(), CommandError> {
    let roster = roster::open(load_genesis(&args.genesis)?, args.roster.as_deref())?;
    let terminal = TerminalKey::load(&args.terminal_key)?;
    let client = args.connection.client()?;
    let mut card = args.card.open()?;
    if !end && card.describe().kind == Some(AuthenticatorKind::HpkiCard) {
        return Err(TerminalError::Handover(HandoverObstacle::CardKind).into());
    }
    let credential = client.credential_by_card(&show(card.as_mut(), Vec::new())?).await?.credential;
    roster::catch_up(&roster, &client, console).await;
    let chain = roster.chain();
    let known = read_handovers(&client, &chain, credential).await?;
    console.print(format!("The card {} a handover of credential {credential}.", if *end { "ends" } else { "makes" }));
    if let Some(earlier) = known.handovers.iter().rfind(|one| one.holds_at(now())) {
        console.print(format!("The code of {} will no longer work.", earlier.made_at));
    }
    let pin = args.card.pin(card.as_ref())?;
    let place = HandoverPlace { credential, facility: args.facility.clone(), terminal: terminal.terminal };
    let new_draft = if *end { HandoverDraft::end } else { HandoverDraft::make };
    let draft = new_draft(chain.cluster().cluster, place, now());
    let answers = draft.sign(card.as_mut(), &pin)?.send(&terminal, &client, &chain).await?;
    let Some((code, not_after)) = draft.confirm(&chain, &answers)? else {
        console.data(&json!({ "credential": credential }), || format!("credential {credential} has no handover now"));
        return Ok(());
    };
    console.print(format!("Print this code now. Apply with it and the renewed card before {not_after}."));
    // `Console::data` would leave copies of the code in memory.
    if console.is_json() {
        put(format!(r#"{{"credential": "{credential}", "not_after": {}, "code": ""#, not_after.0).as_bytes());
    }
    put(code.reveal().as_bytes());
    put(if console.is_json() { "\"}\n" } else { "\n" }.as_bytes());
    Ok(())
}
