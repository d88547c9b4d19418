//! `warifu terminal credential`: looking up a holder's credential.

use std::path::PathBuf;

use warifu_api::HolderCredential;
use warifu_client::card::CardChoice;
use warifu_client::terminal::show;
use warifu_desk::directory::CredentialRef;
use warifu_protocol::{CredentialId, Name};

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
    let mut found = match (&args.card, &args.holder) {
        (Some(card), _) => {
            let shown = show(CardChoice::named(card).open(Some(prompt_pin))?.as_mut(), Vec::new())?;
            client.credential_by_card(&shown).await?
        }
        (None, Some(holder)) => client.credential_of_holder(holder).await?,
        (None, None) => unreachable!("the parser asks for one of them"),
    };
    // The certificates serve only an agent's check before the PIN.
    found.certificates = None;
    console.data(&found, || {
        let HolderCredential { credential, holder, state, certificate_ends, .. } = &found;
        let ends = certificate_ends.map_or_else(|| "none".to_owned(), |ends| format!("valid until {ends}"));
        format!("credential   {credential}\nholder       {holder}\nstate        {state}\ncertificate  {ends}")
    });
    Ok(())
}

/// Returns the named credential, or else the one that `by_card` finds. A named holder must be the card's.
pub(super) async fn named_or_found(
    named: Option<&CredentialRef>,
    by_card: impl AsyncFnOnce() -> Result<HolderCredential, CommandError>,
) -> Result<CredentialId, CommandError> {
    if let Some(CredentialRef::Credential(credential)) = named {
        return Ok(*credential);
    }
    let HolderCredential { credential, holder, .. } = by_card().await?;
    match named {
        Some(CredentialRef::Holder(named)) if *named != holder => {
            Err(CommandError::Usage(format!("this card belongs to holder {holder}: use a card of holder {named}")))
        }
        _ => Ok(credential),
    }
}
