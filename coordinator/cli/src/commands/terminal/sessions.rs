//! `warifu terminal sessions`: listing and closing a holder's sessions with the holder's card.

use std::path::PathBuf;

use serde::Serialize;
use warifu_client::clock::now;
use warifu_client::cluster::load_genesis;
use warifu_client::error::chain;
use warifu_client::terminal::{TerminalError, check_ended, close_by_card, enquire, show};
use warifu_desk::directory::CredentialRef;
use warifu_protocol::{OpenSession, SessionId};

use super::credential::named_or_found;
use crate::args::CardArgs;
use crate::args::ConnectionArgs;
use crate::console::{Console, table};
use crate::error::CommandError;

#[derive(clap::Args, Debug)]
pub(crate) struct SessionsArgs {
    /// Credential ID or holder ID [default: the credential that the card is bound to]
    #[arg(long)]
    credential: Option<CredentialRef>,
    /// Close this session (repeatable)
    #[arg(long, value_name = "SESSION")]
    end: Vec<SessionId>,
    /// Close all of the holder's sessions
    #[arg(long, conflicts_with = "end")]
    end_all: bool,
    /// Signed genesis file of the cluster
    #[arg(long, value_name = "FILE", env = "WARIFU_GENESIS")]
    genesis: PathBuf,
    #[command(flatten)]
    card: CardArgs,
    #[command(flatten)]
    connection: ConnectionArgs,
}

/// The JSON output for one session.
#[derive(Serialize)]
struct Seen {
    #[serde(flatten)]
    open: OpenSession,
    ended: bool,
}

/// Lists the sessions and closes the selected ones. Continues after a failure, and returns the first error.
pub(super) async fn sessions(args: &SessionsArgs, console: Console) -> Result<(), CommandError> {
    let cluster = load_genesis(&args.genesis)?.cluster();
    let client = args.connection.client()?;
    let mut card = args.card.open()?;
    let by_card = async || Ok(client.credential_by_card(&show(card.as_mut(), Vec::new())?).await?);
    let credential = named_or_found(args.credential.as_ref(), by_card).await?;
    console.print(format!("The card signs a request for the open sessions of credential {credential}."));
    let pin = args.card.pin(card.as_ref())?;
    let enquiry = enquire(cluster, credential, now(), card.as_mut(), &pin)?;
    let open = client.open_sessions_by_card(&enquiry).await?;
    if let Some(unknown) = args.end.iter().find(|end| open.iter().all(|open| open.session != **end)) {
        return Err(TerminalError::SessionNotOpen { session: *unknown }.into());
    }
    let (mut seen, mut failed) = (Vec::new(), None);
    for open in open {
        let mut ended = false;
        if args.end_all || args.end.contains(&open.session) {
            let end = async {
                let closing = close_by_card(open.session, card.as_mut(), &pin)?;
                check_ended(open.session, &client.close_session_by_card(&closing).await?)
            };
            match end.await {
                Ok(()) => ended = true,
                Err(error) => {
                    console.error(format!("session {} is still open: {}", open.session, chain(&error)));
                    failed = failed.or(Some(error));
                }
            }
        }
        seen.push(Seen { open, ended });
    }
    console.data(&seen, || {
        let left: Vec<&OpenSession> = seen.iter().filter(|seen| !seen.ended).map(|seen| &seen.open).collect();
        let ended = seen.len() - left.len();
        let ended = if ended > 0 { format!("{ended} ended\n") } else { String::new() };
        format!("{ended}{}", sessions_table(left))
    });
    failed.map_or(Ok(()), |error| Err(error.into()))
}

/// Formats open sessions as a table.
#[must_use]
pub(crate) fn sessions_table<'a>(sessions: impl IntoIterator<Item = &'a OpenSession>) -> String {
    let rows: Vec<[String; 5]> = sessions
        .into_iter()
        .map(|OpenSession { session, statement, .. }| {
            [
                session.to_string(),
                statement.facility.to_string(),
                statement.terminal.to_string(),
                statement.not_before.to_string(),
                statement.not_after.to_string(),
            ]
        })
        .collect();
    if rows.is_empty() {
        "no open session".to_owned()
    } else {
        table(["session", "facility", "terminal", "opened", "expires"], rows)
    }
}
