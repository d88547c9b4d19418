//! `warifu terminal login`: opening a session with the holder's card.

use std::path::PathBuf;

use serde::Serialize;
use warifu_api::WaitingCard;
use warifu_client::clock::now;
use warifu_client::cluster::load_genesis;
use warifu_client::keys::{LocalKey, TerminalKey};
use warifu_client::terminal::{
    LoginTerms, SessionFile, SessionSecret, TerminalError, check_clock, clock_ahead, open_session, prepare, show,
    suite_refuses_clock,
};
use warifu_desk::directory::CredentialRef;
use warifu_protocol::limits::{HOUR_MILLIS, SESSION_SIGNATURES_MAX};
use warifu_protocol::{Blob, Name, SessionId, UnixMillis};

use super::credential::named_or_found;
use super::{key_kind, read_intermediates, roster};
use crate::args::{CardArgs, ConnectionArgs};
use crate::console::Console;
use crate::error::CommandError;

#[derive(clap::Args, Debug)]
pub(crate) struct LoginArgs {
    /// Credential ID or holder ID [default: the credential that the card is bound to]
    #[arg(long)]
    credential: Option<CredentialRef>,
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
    /// Session lifetime in hours
    #[arg(long, default_value_t = 10, value_parser = clap::value_parser!(u64).range(1..=SESSION_HOURS_MAX))]
    hours: u64,
    /// Maximum number of documents that the session may sign
    #[arg(long, default_value_t = 500, value_parser = clap::value_parser!(u32).range(1..=i64::from(SESSION_SIGNATURES_MAX)))]
    max: u32,
    /// Intermediate CA certificate between the card's certificate and a pinned CA (repeatable)
    #[arg(long = "intermediate", value_name = "FILE")]
    intermediates: Vec<PathBuf>,
    /// Use an ECDSA P-256 session key instead of Ed25519
    #[arg(long)]
    p256: bool,
    /// Write the session and its key to this file
    #[arg(long, value_name = "FILE")]
    out: PathBuf,
    #[command(flatten)]
    card: CardArgs,
    #[command(flatten)]
    connection: ConnectionArgs,
}

/// An opened session, in JSON.
#[derive(Serialize)]
struct Opened {
    session: SessionId,
    not_after: UnixMillis,
    max_signatures: u32,
    index: Option<u64>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    waiting_cards: Vec<WaitingCard>,
}

pub(super) async fn login(args: &LoginArgs, console: Console) -> Result<(), CommandError> {
    let genesis = load_genesis(&args.genesis)?;
    let terminal = TerminalKey::load(&args.terminal_key)?;
    let client = args.connection.client()?;
    let intermediates: Vec<Blob> =
        read_intermediates(&args.intermediates)?.iter().map(|certificate| Blob::from(certificate.der())).collect();
    let roster = roster::open(genesis, args.roster.as_deref())?;
    // If the status is unavailable, the login itself reports the problem.
    let status = client.status().await;
    if status.is_ok() {
        roster::catch_up(&roster, &client, console).await;
    }
    let cluster = roster.chain().cluster().clone();
    let policy = &cluster.policy;
    let mut ahead_millis = 0;
    if let Ok(status) = status {
        check_clock(&status, now(), policy.clock_skew_millis_max)?;
        ahead_millis = clock_ahead(&status, now()).unwrap_or(0);
    }
    let key = LocalKey::generate(key_kind(args.p256))?;
    let mut card = args.card.open()?;
    let shown = show(card.as_mut(), intermediates.clone())?;
    let (found, checked) = tokio::join!(client.credential_by_card(&shown), client.check_card(&shown));
    if found.as_ref().is_ok_and(|found| suite_refuses_clock(found.suite.as_deref(), ahead_millis)) {
        return Err(TerminalError::Clock { ahead_millis }.into());
    }
    let waiting_cards = found.as_ref().map(|found| found.waiting_cards.clone()).unwrap_or_default();
    for WaitingCard { card, effective_at } in &waiting_cards {
        console.warn(format!(
            "ANOTHER CARD can sign as this holder from {effective_at}; if it is not hers, run `warifu terminal \
             cancel-card {card}`, and tell the CA's desk"
        ));
    }
    let terms = LoginTerms {
        cluster: cluster.cluster,
        credential: named_or_found(args.credential.as_ref(), async || Ok(found?)).await?,
        facility: args.facility.clone(),
        not_before: now(),
        life_millis: (args.hours * HOUR_MILLIS).min(policy.session_millis_max),
        max_signatures: args.max.min(policy.session_signatures_max),
    };
    // Checked before the PIN prompt.
    SessionFile::in_the_way(&args.out, terminal.terminal, terms.credential, terms.not_before)?;
    console.print(format!(
        "The card opens a session for credential {} at facility {}: up to {} documents until {}, signed without its \
         PIN.",
        terms.credential,
        terms.facility,
        terms.max_signatures,
        terms.not_before.plus(terms.life_millis)
    ));
    let pin = args.card.pin(card.as_ref())?;
    let opening = prepare(&terms, &terminal, &key, card.as_mut(), &pin, intermediates)?;
    let mut secret = SessionSecret::new(opening.statement.clone(), key, &cluster);
    secret.name = checked.ok().and_then(|checked| checked.name);
    let answer = open_session(&secret, &args.out, client.open_session(&opening)).await?;
    let expected = answer.session;
    let opened = Opened {
        session: expected,
        not_after: opening.statement.not_after,
        max_signatures: opening.statement.max_signatures,
        index: answer.index,
        waiting_cards,
    };
    console.data(&opened, || {
        format!("session {expected} is open until {}; its key is in {}", opened.not_after, args.out.display())
    });
    Ok(())
}

const SESSION_HOURS_MAX: u64 = warifu_protocol::limits::SESSION_MILLIS_MAX / HOUR_MILLIS;
