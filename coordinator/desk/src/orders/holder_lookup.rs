//! Lookup of the holders that an order affects. An order names credentials, sessions and terminals only by identifier,
//! but an officer needs to know the person.
//!
//! Officers sign only the order, so each statement is shown with its identifier and its source. The order that enrolled
//! a credential proves who holds it, through its officers' signatures. A coordinator's response proves nothing: it
//! should be what f + 1 nodes agree on, but could be anything. If no source knows the holder, the officer sees a
//! warning and can still approve, because officers sign offline.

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

/// The sources that can identify the holders of an order.
pub struct HolderLookup {
    /// The coordinator's URL and client, or the reason why there is none.
    coordinator: Result<(String, ApiClient), String>,
    source_files: Vec<(PathBuf, SourceFile)>,
}

/// A file with statements about credentials or terminals.
enum SourceFile {
    /// An order that its officers have signed.
    Order(Box<Order>),
    /// The unsigned output of `warifu credential show --json` or `list --json`.
    Views(Vec<CredentialView>),
}

/// The relevant fields in the output of `warifu credential show --json` and `list --json`.
#[derive(Deserialize)]
struct Shown {
    credential: Option<CredentialView>,
    #[serde(default)]
    credentials: Vec<CredentialView>,
}

/// An object that an order names only by its identifier.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Named {
    Credential(CredentialId),
    Session(SessionId),
    Terminal(TerminalId),
}

/// One source's statement about an object.
struct Claim {
    named: Named,
    /// The holder, if the object has one.
    holder: Option<Name>,
    summary: String,
    /// The object's state.
    details: Vec<String>,
    /// True if the statement comes from an order that the nodes would refuse.
    is_invalid: bool,
}

impl HolderLookup {
    /// Prepares the lookup without sending a request. A missing or unusable connection is not an error.
    ///
    /// # Errors
    /// [`FileError`] for a file that is neither an order nor a listing of credentials.
    pub fn new(connection: &Connection, source_files: &[PathBuf]) -> Result<Self, FileError> {
        let quick =
            Connection { timeout: connection.timeout.min(Duration::from_secs(LOOKUP_SECONDS)), ..connection.clone() };
        let coordinator = match (&quick.url, quick.client()) {
            (None, _) => Err("no coordinator is configured".to_owned()),
            (Some(_), Err(error)) => Err(chain(&error)),
            (Some(api), Ok(client)) => Ok((api.clone(), client)),
        };
        let source_files = source_files
            .iter()
            .map(|path| Ok((path.clone(), SourceFile::read(path)?)))
            .collect::<Result<_, FileError>>()?;
        Ok(Self { coordinator, source_files })
    }

    /// Describes the holders that an order affects. The result is empty if the order names them itself or affects none.
    pub(super) async fn describe(&self, cluster: &ClusterRecord, command: &OrderCommand) -> Vec<String> {
        let (named, mut lines) = (named(command), Vec::new());
        if named.is_empty() {
            return lines;
        }
        lines.push("AFFECTED HOLDERS (not part of the order, which contains only identifiers):".to_owned());
        let mut claims = Vec::new();
        for (path, file) in &self.source_files {
            let (source, found) = file.claims(path, cluster, &named);
            claims.extend(push_claims(&source, found, &mut lines));
        }
        let reason = match &self.coordinator {
            Err(reason) => reason.clone(),
            Ok((api, client)) => {
                let (found, failure) = ask(client, &named).await;
                claims.extend(push_claims(
                    &format!("according to the coordinator at {api}; nobody has signed this"),
                    found,
                    &mut lines,
                ));
                failure.unwrap_or_else(|| "the coordinator returned no information".to_owned())
            }
        };
        for one in named {
            let about_it: Vec<&Claim> = claims.iter().filter(|claim| claim.named == one).collect();
            let holders: BTreeSet<_> = about_it.iter().map(|claim| &claim.holder).collect();
            if holders.len() > 1 {
                lines.push(format!("  THE SOURCES NAME DIFFERENT HOLDERS OF {one}: do not approve until you know why"));
            } else if about_it.iter().all(|claim| claim.is_invalid) {
                lines.push(format!(
                    "  NOT CHECKED: NO SOURCE IDENTIFIES {one} ({reason}). Look it up in the CA's own register \
                     before you approve"
                ));
            }
        }
        lines
    }
}

impl SourceFile {
    fn read(path: &Path) -> Result<Self, FileError> {
        let bytes = files::read(path, WHAT, FILE_BYTES_MAX)?;
        let views = |_| {
            let Shown { credential, credentials } = files::from_json(&bytes)?;
            Ok(Self::Views(credential.into_iter().chain(credentials).collect()))
        };
        let file = files::from_json(&bytes).map(Self::Order).or_else(views);
        file.map_err(|reason: String| files::malformed(path, WHAT, &reason))
    }

    /// Returns a description of this source, and its statements about the named objects.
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
                        let claims = order_claims(&order.body.command)
                            .into_iter()
                            .map(|claim| Claim { is_invalid: true, ..claim });
                        (format!("it is an order that IS NOT VALID here: {refusal}"), claims.collect::<Vec<_>>())
                    }
                }
            }
        };
        let claims = claims.into_iter().filter(|claim| named.contains(&claim.named)).collect();
        (format!("according to {}; {source}", path.display()), claims)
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

/// Returns the objects that an order names without their holder.
fn named(command: &OrderCommand) -> Vec<Named> {
    match command {
        OrderCommand::Refresh { credentials } => credentials.iter().copied().map(Named::Credential).collect(),
        OrderCommand::CloseSession { session } => vec![Named::Session(*session)],
        OrderCommand::RetireTerminal { terminal } => vec![Named::Terminal(*terminal)],
        OrderCommand::Import { .. } => Vec::new(),
        other => other.credential().map(Named::Credential).into_iter().collect(),
    }
}

/// Appends the statements of one source. A single object gets one line for each detail; several objects get one line
/// each.
fn push_claims(source: &str, claims: Vec<Claim>, lines: &mut Vec<String>) -> Vec<Claim> {
    if claims.is_empty() {
        return claims;
    }
    lines.push(format!("  {source}:"));
    for Claim { named, summary, details, .. } in &claims {
        if claims.len() == 1 {
            lines.push(format!("    {named} is {summary}"));
            details.iter().for_each(|detail| lines.push(format!("      {detail}")));
        } else {
            let details: String = details.iter().map(|detail| format!("; {detail}")).collect();
            lines.push(format!("    {named} is {summary}{details}"));
        }
    }
    claims
}

/// Queries the coordinator for every named object. Also returns the reason if some are missing.
async fn ask(client: &ApiClient, named: &[Named]) -> (Vec<Claim>, Option<String>) {
    // A closure over references inside the stream would keep callers' futures from being `Send`.
    let answers = stream::iter(named.iter().map(|one| look_up(client, *one)).collect::<Vec<_>>());
    let until = tokio::time::sleep(LOOKUPS_DEADLINE);
    let answers: Vec<_> = answers.buffered(LOOKUPS_AT_ONCE).take_until(until).collect().await;
    let late =
        (answers.len() < named.len()).then(|| format!("the coordinator did not respond within {LOOKUPS_DEADLINE:?}"));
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
        summary: format!("of holder {}, {}", one.holder, one.subject),
        details: Vec::new(),
        is_invalid: false,
    };
    match command {
        OrderCommand::Enrol { enrolments } | OrderCommand::NewRsaKeys { enrolments, .. } => {
            enrolments.iter().map(enrolled).collect()
        }
        OrderCommand::Import { import } => vec![enrolled(&import.enrolment)],
        OrderCommand::EnrolTerminal { terminal, facility, .. } => {
            let summary = format!("at facility {facility}");
            vec![Claim {
                named: Named::Terminal(*terminal),
                holder: None,
                summary,
                details: Vec::new(),
                is_invalid: false,
            }]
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
        summary: format!("of holder {}, {}", view.holder, view.subject),
        details: [view.state.to_string(), certificate].into_iter().chain(cards).collect(),
        is_invalid: false,
    }
}

/// Describes a session. Its identifier is the hash of the statement that the card signed, so the statement is
/// authentic; only the holder's name is unverified.
fn session_claim(id: SessionId, view: &SessionView, credential: &CredentialView) -> Option<Claim> {
    let statement = &view.statement;
    if statement.session() != id || statement.credential != credential.credential {
        return None;
    }
    let Claim { holder, summary, .. } = credential_claim(credential);
    let place =
        format!("at facility {}, terminal {}, until {}", statement.facility, statement.terminal, statement.not_after);
    let details = if view.closed { vec!["ALREADY CLOSED".to_owned()] } else { Vec::new() };
    let summary = format!("{place}, for credential {} {summary}", statement.credential);
    Some(Claim { named: Named::Session(id), holder, summary, details, is_invalid: false })
}

/// The name of these files in messages.
const WHAT: &str = "order, or JSON output of `warifu credential show`";
/// Largest such file: a full page of credentials with their certificates.
const FILE_BYTES_MAX: usize = 32 * 1024 * 1024;
/// The timeout of one lookup. It is short, because an approval does not depend on it.
pub const LOOKUP_SECONDS: u64 = 5;
/// The timeout of all lookups: a refresh may name 256 credentials.
const LOOKUPS_DEADLINE: Duration = Duration::from_secs(10);
/// The number of concurrent lookups, below a coordinator's limit per client and second.
const LOOKUPS_AT_ONCE: usize = 8;
