//! Whom an order is about. An order names credentials, sessions and terminals by identifiers; an officer knows people.
//!
//! Officers sign the order and nothing beside it, so what is shown here stands with the identifier and with where it
//! comes from. An order that enrolled a credential proves whose it is, by its officers' signatures. A coordinator
//! proves nothing: it says what f+1 sites agree on, and could say anything else. Where nobody says anything the officer
//! is told so, and may approve all the same: officers sign offline.

use std::collections::BTreeSet;
use std::fmt;
use std::path::{Path, PathBuf};
use std::time::Duration;

use futures::stream::{self, StreamExt as _};
use serde::Deserialize;
use warifu_api::{ApiClient, ApiError, CredentialView, Open};
use warifu_client::connection::Connection;
use warifu_client::error::chain;
use warifu_client::files::{self, FileError};
use warifu_pki::Certificate;
use warifu_protocol::wire::SessionView;
use warifu_protocol::{
    AuthenticatorKind, ClusterRecord, CredentialId, Enrolment, Name, Order, OrderBody, OrderCommand, Refusal,
    SessionId, TerminalId,
};

/// What can be asked whom an order is about.
pub struct HolderLookup {
    /// Where it is, or why none is asked.
    coordinator: Result<(String, ApiClient), String>,
    papers: Vec<(PathBuf, Paper)>,
}

/// What a file says of credentials or terminals.
enum Paper {
    /// An order that its officers have signed.
    Order(Box<Order>),
    /// What `warifu credential show --json` or `list --json` wrote, signed by nobody.
    Views(Vec<CredentialView>),
}

/// What `warifu credential show --json` and `list --json` write, as far as it matters here.
#[derive(Deserialize)]
struct Shown {
    credential: Option<CredentialView>,
    #[serde(default)]
    credentials: Vec<CredentialView>,
}

/// What an order names and does not describe.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Named {
    Credential(CredentialId),
    Session(SessionId),
    Terminal(TerminalId),
}

/// What somebody says of it.
struct Claim {
    named: Named,
    /// Whose credential it is, for one.
    holder: Option<Name>,
    words: String,
    /// How it stands.
    details: Vec<String>,
    /// Whether it comes from an order that the sites would refuse.
    is_void: bool,
}

impl HolderLookup {
    /// Gets ready to ask; nothing is sent. A connection that is missing or cannot be used is no error.
    ///
    /// # Errors
    /// [`FileError`] for a file that says nothing of credentials or terminals.
    pub fn new(connection: &Connection, papers: &[PathBuf]) -> Result<Self, FileError> {
        let quick =
            Connection { timeout: connection.timeout.min(Duration::from_secs(LOOKUP_SECONDS)), ..connection.clone() };
        let coordinator = match (&quick.url, quick.client()) {
            (None, _) => Err("no coordinator is configured".to_owned()),
            (Some(_), Err(error)) => Err(chain(&error)),
            (Some(api), Ok(client)) => Ok((api.clone(), client)),
        };
        let papers =
            papers.iter().map(|path| Ok((path.clone(), Paper::read(path)?))).collect::<Result<_, FileError>>()?;
        Ok(Self { coordinator, papers })
    }

    /// Says whom an order is about; nothing for one that says so itself, or that is about nobody.
    pub(super) async fn describe(&self, cluster: &ClusterRecord, command: &OrderCommand) -> Vec<String> {
        let (named, mut lines) = (named(command), Vec::new());
        if named.is_empty() {
            return lines;
        }
        lines.push("WHOSE IT IS (no part of the order, which names identifiers alone):".to_owned());
        let mut claims = Vec::new();
        for (path, paper) in &self.papers {
            let (source, found) = paper.claims(path, cluster, &named);
            claims.extend(push_claims(&source, found, &mut lines));
        }
        let silence = match &self.coordinator {
            Err(reason) => reason.clone(),
            Ok((api, client)) => {
                let (found, failure) = ask(client, &named).await;
                claims.extend(push_claims(
                    &format!("as the coordinator at {api} answers; nobody has signed this"),
                    found,
                    &mut lines,
                ));
                failure.unwrap_or_else(|| "the coordinator does not say".to_owned())
            }
        };
        for one in named {
            let about_it: Vec<&Claim> = claims.iter().filter(|claim| claim.named == one).collect();
            let holders: BTreeSet<_> = about_it.iter().map(|claim| &claim.holder).collect();
            if holders.len() > 1 {
                lines.push(format!("  THEY NAME DIFFERENT HOLDERS OF {one}: do not approve before you know why"));
            } else if about_it.iter().all(|claim| claim.is_void) {
                lines.push(format!(
                    "  NOT CHECKED: NOBODY SAYS WHOSE {one} IS ({silence}). Before you approve, look it up in the CA's own register"
));
            }
        }
        lines
    }
}

impl Paper {
    fn read(path: &Path) -> Result<Self, FileError> {
        let bytes = files::read(path, WHAT, FILE_BYTES_MAX)?;
        let views = |_| {
            let Shown { credential, credentials } = files::from_json(&bytes)?;
            Ok(Self::Views(credential.into_iter().chain(credentials).collect()))
        };
        let paper = files::from_json(&bytes).map(Self::Order).or_else(views);
        paper.map_err(|reason: String| files::malformed(path, WHAT, &reason))
    }

    /// What it says of what is named, and who says so.
    fn claims(&self, path: &Path, cluster: &ClusterRecord, named: &[Named]) -> (String, Vec<Claim>) {
        let (source, claims) = match self {
            Self::Views(views) => ("nobody has signed this".to_owned(), views.iter().map(credential_claim).collect()),
            Self::Order(order) => {
                match check_cluster(cluster, &order.body)
                    .and_then(|()| cluster.check_approvals(order, order.body.command.class()))
                {
                    Ok(()) => {
                        let officers: Vec<&str> =
                            order.approvals.iter().map(|approval| approval.officer.as_str()).collect();
                        let source = format!(
                            "it is order {} with the verified signatures of {}",
                            order.body.id,
                            officers.join(", ")
                        );
                        (source, order_claims(&order.body.command))
                    }
                    Err(refusal) => {
                        let claims =
                            order_claims(&order.body.command).into_iter().map(|claim| Claim { is_void: true, ..claim });
                        (format!("it is an order that DOES NOT HOLD here: {refusal}"), claims.collect::<Vec<_>>())
                    }
                }
            }
        };
        let claims = claims.into_iter().filter(|claim| named.contains(&claim.named)).collect();
        (format!("as {} says; {source}", path.display()), claims)
    }
}

fn check_cluster(cluster: &ClusterRecord, body: &OrderBody) -> Result<(), Refusal> {
    if body.cluster == cluster.cluster { Ok(()) } else { Err(Refusal::WrongCluster { found: body.cluster }) }
}

impl fmt::Display for Named {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Credential(id) => write!(f, "credential {id}"),
            Self::Session(id) => write!(f, "session {id}"),
            Self::Terminal(id) => write!(f, "terminal {id}"),
        }
    }
}

/// What an order names without saying whose it is.
fn named(command: &OrderCommand) -> Vec<Named> {
    match command {
        OrderCommand::Refresh { credentials } => credentials.iter().copied().map(Named::Credential).collect(),
        OrderCommand::CloseSession { session } => vec![Named::Session(*session)],
        OrderCommand::RetireTerminal { terminal } => vec![Named::Terminal(*terminal)],
        OrderCommand::Import { .. } => Vec::new(),
        other => other.credential().map(Named::Credential).into_iter().collect(),
    }
}

/// Says what one source claims. Of a single object each detail has its own line; of many each object has one.
fn push_claims(source: &str, claims: Vec<Claim>, lines: &mut Vec<String>) -> Vec<Claim> {
    if claims.is_empty() {
        return claims;
    }
    lines.push(format!("  {source}:"));
    for Claim { named, words, details, .. } in &claims {
        if claims.len() == 1 {
            lines.push(format!("    {named} is {words}"));
            details.iter().for_each(|detail| lines.push(format!("      {detail}")));
        } else {
            let details: String = details.iter().map(|detail| format!("; {detail}")).collect();
            lines.push(format!("    {named} is {words}{details}"));
        }
    }
    claims
}

/// Asks for everything that is named, and says why what is missing is.
async fn ask(client: &ApiClient, named: &[Named]) -> (Vec<Claim>, Option<String>) {
    let answers = stream::iter(named).map(|one| look_up(client, *one));
    let until = tokio::time::sleep(LOOKUPS_DEADLINE);
    let answers: Vec<_> = answers.buffered(LOOKUPS_AT_ONCE).take_until(until).collect().await;
    let late =
        (answers.len() < named.len()).then(|| format!("the coordinator has not answered in {LOOKUPS_DEADLINE:?}"));
    let (mut claims, mut failure) = (Vec::new(), late);
    for answer in answers {
        match answer {
            Ok(found) => claims.extend(found),
            Err(error) => failure = failure.or_else(|| Some(chain(&error))),
        }
    }
    (claims, failure)
}

async fn look_up(client: &ApiClient, named: Named) -> Result<Option<Claim>, ApiError> {
    match named {
        Named::Credential(id) => {
            let view = client.credential(id).await?;
            Ok((view.credential == id).then(|| credential_claim(&view)))
        }
        Named::Session(id) => {
            let view = client.session(id).await?;
            let credential = client.credential(view.statement.credential).await?;
            Ok(session_claim(id, &view, &credential))
        }
        Named::Terminal(_) => Ok(None),
    }
}

fn order_claims(command: &OrderCommand) -> Vec<Claim> {
    let enrolled = |one: &Enrolment| Claim {
        named: Named::Credential(one.credential),
        holder: Some(one.holder.clone()),
        words: format!("of holder {}, {}", one.holder, one.subject),
        details: Vec::new(),
        is_void: false,
    };
    match command {
        OrderCommand::Enrol { enrolments } => enrolments.iter().map(enrolled).collect(),
        OrderCommand::Import { import } => vec![enrolled(&import.enrolment)],
        OrderCommand::EnrolTerminal { terminal, facility, .. } => {
            let words = format!("at facility {facility}");
            vec![Claim { named: Named::Terminal(*terminal), holder: None, words, details: Vec::new(), is_void: false }]
        }
        _ => Vec::new(),
    }
}

fn credential_claim(view: &CredentialView) -> Claim {
    let certificate = match view.certificate.as_ref().map(|der| Certificate::parse(der.as_slice())) {
        None => "no certificate".to_owned(),
        Some(Err(_)) => "an UNREADABLE certificate".to_owned(),
        Some(Ok(certificate)) => {
            format!("certificate {} until {}", hex::encode(certificate.serial().as_bytes()), certificate.not_after())
        }
    };
    let card = |kind: &Open<AuthenticatorKind>, hash, note: &str| {
        let kind = match kind {
            Open::Known(AuthenticatorKind::MyNumberCard) => "My Number Card".to_owned(),
            Open::Known(AuthenticatorKind::HpkiCard) => "HPKI card".to_owned(),
            Open::Unknown(kind) => format!("card of kind {kind}"),
        };
        format!("{kind} {hash}{note}")
    };
    let bound = view
        .authenticators
        .iter()
        .map(|one| card(&one.kind, one.card, if one.suspended { " (suspended)" } else { "" }));
    let cards: Vec<String> =
        bound.chain(view.pending.iter().map(|one| card(&one.kind, one.card, " (pending)"))).collect();
    let cards = if cards.is_empty() { vec!["no card".to_owned()] } else { cards };
    Claim {
        named: Named::Credential(view.credential),
        holder: Some(view.holder.clone()),
        words: format!("of holder {}, {}", view.holder, view.subject),
        details: [view.state.to_string(), certificate].into_iter().chain(cards).collect(),
        is_void: false,
    }
}

/// The identifier of a session is the hash of what the card signed, so that what that says is certain; only the
/// holder's name is not.
fn session_claim(id: SessionId, view: &SessionView, credential: &CredentialView) -> Option<Claim> {
    let statement = &view.statement;
    if statement.session() != id || statement.credential != credential.credential {
        return None;
    }
    let Claim { holder, words, .. } = credential_claim(credential);
    let place =
        format!("at facility {}, terminal {}, until {}", statement.facility, statement.terminal, statement.not_after);
    let details = if view.closed { vec!["CLOSED ALREADY".to_owned()] } else { Vec::new() };
    let words = format!("{place}, for credential {} {words}", statement.credential);
    Some(Claim { named: Named::Session(id), holder, words, details, is_void: false })
}

/// What the files hold, in messages.
const WHAT: &str = "order, or output of `warifu credential show --json`";
/// Largest such file: a full page of credentials with their certificates.
const FILE_BYTES_MAX: usize = 32 * 1024 * 1024;
/// Time for one answer: an approval does not wait for long for what it can do without.
pub const LOOKUP_SECONDS: u64 = 5;
/// Time for all answers: a refresh may name 256 credentials.
const LOOKUPS_DEADLINE: Duration = Duration::from_secs(10);
/// Asked for at the same time; below what a coordinator lets one client ask for in a second.
const LOOKUPS_AT_ONCE: usize = 8;
