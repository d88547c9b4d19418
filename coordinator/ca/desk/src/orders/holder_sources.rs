//! Statements about whose credential, session or terminal an identifier names, and the files that make them.

use std::fmt;
use std::path::Path;

use serde::Deserialize;
use warifu_api::{CredentialView, Open};
use warifu_client::files::{self, FileError};
use warifu_pki::Certificate;
use warifu_protocol::directory::HolderRow;
use warifu_protocol::wire::SessionView;
use warifu_protocol::{
    AuthenticatorKind, ClusterRecord, CredentialId, Enrolment, Name, NamedHolder, Order, OrderBody, OrderCommand,
    Refusal, SessionId, TerminalId,
};

use super::file::OrderFile;

/// A file with statements about credentials or terminals.
pub(super) enum SourceFile {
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
pub(super) enum Named {
    Credential(CredentialId),
    Session(SessionId),
    Terminal(TerminalId),
}

/// One source's statement about an object.
#[derive(Clone)]
pub(super) struct Identification {
    pub(super) named: Named,
    /// The holder, if the object has one.
    pub(super) holder: Option<Name>,
    pub(super) summary: String,
    /// The object's state.
    pub(super) details: Vec<String>,
    /// True if the statement comes from an order that the nodes would refuse.
    pub(super) is_invalid: bool,
}

impl SourceFile {
    pub(super) fn read(path: &Path) -> Result<Self, FileError> {
        let bytes = files::read(path, WHAT, FILE_BYTES_MAX)?;
        let views = |_| {
            let Shown { credential, credentials } = files::from_json(&bytes)?;
            Ok(Self::Views(credential.into_iter().chain(credentials).collect()))
        };
        let file = OrderFile::parse(&bytes).map(|file| Self::Order(Box::new(file.0))).or_else(views);
        file.map_err(|reason: String| files::malformed(path, WHAT, &reason))
    }

    /// Returns a description of this source, and its statements about the named objects.
    pub(super) fn claims(
        &self,
        path: &Path,
        cluster: &ClusterRecord,
        named: &[Named],
    ) -> (String, Vec<Identification>) {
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
                            .map(|claim| Identification { is_invalid: true, ..claim });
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
pub(super) fn named(command: &OrderCommand) -> Vec<Named> {
    match command {
        OrderCommand::Refresh { credentials } => credentials.iter().copied().map(Named::Credential).collect(),
        OrderCommand::CloseSession { session } => vec![Named::Session(*session)],
        OrderCommand::RetireTerminal { terminal } => vec![Named::Terminal(*terminal)],
        OrderCommand::Import { .. } => Vec::new(),
        OrderCommand::GenerateNextKeys { keys, .. } => {
            keys.iter().map(|one| Named::Credential(one.credential)).collect()
        }
        other => other.credential().map(Named::Credential).into_iter().collect(),
    }
}

fn order_claims(command: &OrderCommand) -> Vec<Identification> {
    let enrolled = |one: &Enrolment| {
        holder_claim(one.credential, NamedHolder { holder: one.holder.clone(), subject: Some(one.subject.clone()) })
    };
    match command {
        // Only its dealer has signed this order.
        OrderCommand::DealNewKeys { .. } => Vec::new(),
        OrderCommand::EnrolTerminal { terminal, facility, .. } => {
            let summary = format!("at facility {facility}");
            vec![Identification {
                named: Named::Terminal(*terminal),
                holder: None,
                summary,
                details: Vec::new(),
                is_invalid: false,
            }]
        }
        other => other.enrolments().into_iter().map(enrolled).collect(),
    }
}

pub(super) fn credential_claim(view: &CredentialView) -> Identification {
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
    Identification {
        named: Named::Credential(view.credential),
        holder: Some(view.holder.clone()),
        summary: format!("of holder {}, {}", view.holder, view.subject),
        details: [view.state.to_string(), certificate].into_iter().chain(cards).collect(),
        is_invalid: false,
    }
}

pub(super) fn row_claim(row: &HolderRow) -> Identification {
    let certificate = match row.certificate.zip(row.certificate_ends) {
        Some((hash, ends)) => format!("certificate {hash} until {ends}"),
        None => "no certificate".to_owned(),
    };
    let kinds = [(&row.cards, ""), (&row.suspended_cards, " (suspended)"), (&row.pending_cards, " (pending)")];
    let cards = kinds.iter().flat_map(|(cards, note)| cards.iter().map(move |card| format!("card {card}{note}")));
    let none = kinds.iter().all(|(cards, _)| cards.is_empty()).then(|| "no card".to_owned());
    let holder = NamedHolder { holder: row.holder.clone(), subject: Some(row.subject.clone()) };
    let details = [row.state.to_string(), certificate].into_iter().chain(cards).chain(none).collect();
    Identification { details, ..holder_claim(row.credential, holder) }
}

pub(super) fn holder_claim(credential: CredentialId, holder: NamedHolder) -> Identification {
    let (named, summary) = (Named::Credential(credential), format!("of {holder}"));
    Identification { named, holder: Some(holder.holder), summary, details: Vec::new(), is_invalid: false }
}

/// Describes a session, with a statement about its credential.
pub(super) fn session_claim(
    view: &SessionView,
    Identification { holder, summary, .. }: Identification,
) -> Identification {
    let statement = &view.statement;
    let place =
        format!("at facility {}, terminal {}, until {}", statement.facility, statement.terminal, statement.not_after);
    let details =
        if view.closed { vec!["ALREADY CLOSED, according to the coordinator alone".to_owned()] } else { Vec::new() };
    let summary = format!("{place}, for credential {} {summary}", statement.credential);
    Identification { named: Named::Session(statement.session()), holder, summary, details, is_invalid: false }
}

/// The name of these files in messages.
const WHAT: &str = "order, or JSON output of `warifu credential show`";
/// Largest such file: a full page of credentials with their certificates.
const FILE_BYTES_MAX: usize = 32 * 1024 * 1024;
