//! Whose card it is, and how the holder's credential stands.

use std::path::PathBuf;

use warifu_api::{ApiClient, HolderCredential};
use warifu_client::card::{Card, open_card};
use warifu_client::terminal::{TerminalError, show};
use warifu_protocol::{Blob, CredentialId, Name};

use crate::args::ConnectionArgs;
use crate::args::prompt_pin;
use crate::console::Console;
use crate::error::CommandError;

/// Whose credential
#[derive(clap::Args, Debug)]
#[group(id = "whose", required = true, multiple = false, args = ["card", "holder"])]
pub(crate) struct CredentialArgs {
    /// The holder's card, which is not asked for its PIN: `mnc` for a My Number Card, `hpki` for an HPKI card, or a
    /// trial card's file
    #[arg(long, value_name = "mnc|hpki|FILE")]
    card: Option<PathBuf>,
    /// The CA's identifier of a holder who has logged in at this platform's facilities within a year
    #[arg(long, value_name = "HOLDER")]
    holder: Option<Name>,
    /// How to reach the coordinator
    #[command(flatten)]
    connection: ConnectionArgs,
}

/// Shows the credential with its state and the end of its certificate.
pub(super) async fn credential(args: &CredentialArgs, console: Console) -> Result<(), CommandError> {
    let client = args.connection.client()?;
    let found = match (&args.card, &args.holder) {
        (Some(card), _) => {
            let shown = show(open_card(card, Some(prompt_pin))?.as_mut(), Vec::new())?;
            client.credential_by_card(&shown).await?
        }
        (None, Some(holder)) => client.credential_of_holder(holder).await?,
        (None, None) => unreachable!("the parser asks for one of them"),
    };
    console.data(&found, || {
        let HolderCredential { credential, holder, state, certificate_ends, .. } = &found;
        let ends = certificate_ends.map_or_else(|| "there is none".to_owned(), |ends| format!("good until {ends}"));
        format!("credential   {credential}\nholder       {holder}\nstate        {state}\ncertificate  {ends}")
    });
    Ok(())
}

/// The credential that was named, or else the one that the card opens sessions for.
pub(super) async fn named_or_found(
    named: Option<CredentialId>,
    client: &ApiClient,
    card: &mut dyn Card,
    intermediates: &[Blob],
) -> Result<CredentialId, TerminalError> {
    match named {
        Some(credential) => Ok(credential),
        None => Ok(client.credential_by_card(&show(card, intermediates.to_vec())?).await?.credential),
    }
}
