//! `warifu terminal credential`: looking up a holder's credential.

use std::path::PathBuf;

use warifu_api::{ApiClient, HolderCredential};
use warifu_client::card::{Card, open_card};
use warifu_client::terminal::{TerminalError, show};
use warifu_protocol::{Blob, CredentialId, Name};

use crate::args::ConnectionArgs;
use crate::args::prompt_pin;
use crate::console::Console;
use crate::error::CommandError;

#[derive(clap::Args, Debug)]
#[group(id = "whose", required = true, multiple = false, args = ["card", "holder"])]
pub(crate) struct CredentialArgs {
    /// Look up by card, without its PIN: `mnc` (My Number Card), `hpki` (HPKI card) or a trial card file
    #[arg(long, value_name = "mnc|hpki|FILE")]
    card: Option<PathBuf>,
    /// Look up by holder ID; the holder must have logged in at one of this platform's facilities in the past year
    #[arg(long, value_name = "HOLDER")]
    holder: Option<Name>,
    #[command(flatten)]
    connection: ConnectionArgs,
}

/// Shows the credential, its state and its certificate's expiry.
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
        let ends = certificate_ends.map_or_else(|| "none".to_owned(), |ends| format!("valid until {ends}"));
        format!("credential   {credential}\nholder       {holder}\nstate        {state}\ncertificate  {ends}")
    });
    Ok(())
}

/// Returns `named`, or else the credential that the card is bound to.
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
