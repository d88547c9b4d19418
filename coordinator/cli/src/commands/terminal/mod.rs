//! `warifu terminal`: the commands for a machine at a clinic or pharmacy.

mod by_agent;
mod credential;
mod serve;
mod sessions;

use std::borrow::Cow;
use std::path::{Path, PathBuf};

use serde::Serialize;
use warifu_api::ApiClient;
use warifu_document::signature::check_prescription_inside;
use warifu_document::{DOCUMENT_FILE_BYTES_MAX, SignaturePlace, XmlDocument, canonical_digest, to_utf8};
use warifu_pki::{Certificate, TrustAnchor};
use warifu_protocol::limits::SESSION_SIGNATURES_MAX;
use warifu_protocol::{
    Blob, CredentialId, DocumentId, DocumentKind, Name, OrderCommand, PublicKey, Request, SessionId, TerminalId,
    UnixMillis,
};

use self::by_agent::sign_by_agent;
use self::credential::{CredentialArgs, credential};
pub(crate) use self::sessions::sessions_table;
use warifu_client::clock::now;
use warifu_client::cluster::{load_cluster, load_genesis};
use warifu_client::error::chain;
use warifu_client::files::{self, MODE_PUBLIC};
use warifu_client::keys::{KeyKind, LocalKey, TerminalKey};
use warifu_client::terminal::{
    Draft, LoginTerms, Numbering, Prepared, SessionFile, SessionSecret, SignedDocument, TerminalError, check_clock,
    clock_ahead, close, open_session, prepare, show, suite_refuses_clock, trust_anchors,
};

use self::serve::{ServeArgs, serve};
use self::sessions::{SessionsArgs, sessions};
use crate::args::CardArgs;
use crate::args::ConnectionArgs;
use crate::args::OrderArgs;
use crate::console::Console;
use crate::error::CommandError;

#[derive(clap::Subcommand, Debug)]
pub(crate) enum TerminalCommand {
    /// Generate this terminal's ID and key
    #[command(after_help = "Example:\n  warifu terminal new-key --out terminal.key")]
    NewKey {
        /// Write the key to this file
        #[arg(long, value_name = "FILE")]
        out: PathBuf,
        /// Use ECDSA P-256 instead of Ed25519
        #[arg(long)]
        p256: bool,
    },
    /// Enrol a terminal at a facility (for officers)
    #[command(after_help = "Example:\n  \
        warifu terminal enrol --terminal 5b20... --public-key ed25519:c4a1... --facility 1310000001 \\\n    \
        --genesis genesis.toml --order-out terminal.json")]
    Enrol {
        /// Terminal ID, as printed by `warifu terminal new-key`
        #[arg(long)]
        terminal: TerminalId,
        /// Terminal's public key, as printed by `warifu terminal new-key`
        #[arg(long)]
        public_key: PublicKey,
        /// ID of the facility that the terminal belongs to
        #[arg(long)]
        facility: Name,
        #[command(flatten)]
        order: Box<OrderArgs>,
    },
    /// Retire an enrolled terminal (for officers)
    Retire {
        /// Terminal ID
        terminal: TerminalId,
        #[command(flatten)]
        order: Box<OrderArgs>,
    },
    /// Open a signing session with the holder's card and PIN
    #[command(after_help = "The holder enters the PIN once. Documents are then signed without the PIN until the \
        session expires or reaches its limit.\n\n\
        Example:\n  \
        warifu terminal login --facility 1310000001 --terminal-key terminal.key --card mnc \\\n    \
        --genesis genesis.toml --hours 10 --max 300 --out session.json")]
    Login(Box<LoginArgs>),
    /// Show a holder's credential, its state and its certificate's expiry
    #[command(
        after_help = "Examples:\n  warifu terminal credential --card mnc\n  warifu terminal credential --holder dr-1"
    )]
    Credential(Box<CredentialArgs>),
    /// Run the agent, which signs documents for the software on this machine
    #[command(after_help = "The agent handles cards, PINs, sessions and retries. Run exactly one agent per machine. \
        Applications connect to it on the loopback interface, with a token. deploy/config/agent.toml describes the \
        configuration.\n\n\
        Example:\n  \
        warifu terminal serve --config agent.toml")]
    Serve(ServeArgs),
    /// Sign a document, through the agent or with a session file
    #[command(after_help = "If the outcome is unknown, run the same command again. It resends the same request, so \
        the document is signed only once.\n\n\
        Examples:\n  \
        # Through the agent\n  \
        warifu terminal sign prescription.csv signed.xml --holder dr-1 --agent agent.toml\n  \
        # With a session from `warifu terminal login`\n  \
        warifu terminal sign prescription.xml --session session.json --kind prescription \\\n    \
        --reference visit-0001-1 --out signed.xml")]
    Sign(Box<SignArgs>),
    /// List or close a holder's sessions on all terminals, using the holder's card
    #[command(after_help = "Use this command if a session file is lost, or if the holder is still logged in at \
        another terminal. Only the card that opened a session can close it.\n\n\
        Examples:\n  \
        warifu terminal sessions --card mnc --genesis genesis.toml\n  \
        warifu terminal sessions --card mnc --genesis genesis.toml --end-all")]
    Sessions(Box<SessionsArgs>),
    /// Close a session and delete its key
    #[command(after_help = "Example:\n  warifu terminal logout --session session.json")]
    Logout {
        /// Session file from `warifu terminal login`
        #[arg(long, value_name = "FILE")]
        session: PathBuf,
        #[command(flatten)]
        connection: ConnectionArgs,
    },
}

#[derive(clap::Args, Debug)]
pub(crate) struct LoginArgs {
    /// Credential ID [default: the credential that the card is bound to]
    #[arg(long)]
    credential: Option<CredentialId>,
    /// ID of the facility that the terminal belongs to
    #[arg(long)]
    facility: Name,
    /// Terminal key file from `warifu terminal new-key`
    #[arg(long, value_name = "FILE")]
    terminal_key: PathBuf,
    /// Signed genesis file of the cluster
    #[arg(long, value_name = "FILE", env = "WARIFU_GENESIS")]
    genesis: PathBuf,
    /// Roster file from `warifu roster export`; required once the policy or pinned CAs have changed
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

#[derive(clap::Args, Debug)]
pub(crate) struct SignArgs {
    /// Unsigned XML document; the agent also accepts plain CSV data
    document: PathBuf,
    /// Output file (same as --out)
    #[arg(value_name = "OUT", conflicts_with = "out", required_unless_present = "out")]
    signed: Option<PathBuf>,
    /// Sign through the agent, for the holder with this name at the agent
    #[arg(long, value_name = "NAME", conflicts_with_all = ["session", "intermediates"], requires = "agent")]
    holder: Option<Name>,
    /// With --holder: the agent's configuration file (agent.toml)
    #[arg(long, value_name = "FILE", env = "WARIFU_AGENT")]
    agent: Option<PathBuf>,
    /// With --holder: file with a token for the agent [default: the token that the agent created for this command]
    #[arg(long, value_name = "FILE", requires = "holder")]
    token_file: Option<PathBuf>,
    /// With --holder: the signed prescription that a dispensing record in CSV refers to
    #[arg(long, value_name = "FILE", requires = "holder")]
    prescription: Option<PathBuf>,
    /// Session file from `warifu terminal login`
    #[arg(long, value_name = "FILE", required_unless_present = "holder")]
    session: Option<PathBuf>,
    /// Type of document [default with --holder: prescription]
    #[arg(long, value_enum, required_unless_present = "holder")]
    kind: Option<Kind>,
    /// Write the signed document to this file
    #[arg(long, value_name = "FILE")]
    out: Option<PathBuf>,
    /// Your reference for the document: 1 to 64 characters of A-Z a-z 0-9 - _ . [default: the ID in the document, or
    /// one derived from its content]
    #[arg(long, value_name = "REFERENCE")]
    reference: Option<DocumentId>,
    /// Sign a dispensing record even if the doctor's signature in it is missing, invalid or unsupported
    #[arg(long)]
    accept_unverified_prescription: bool,
    /// With --roster: signed genesis file of the cluster
    #[arg(long, value_name = "FILE", env = "WARIFU_GENESIS")]
    genesis: Option<PathBuf>,
    /// Roster file from `warifu roster export`; required if the pinned CAs have changed since login
    #[arg(long, value_name = "FILE", env = "WARIFU_ROSTER")]
    roster: Option<PathBuf>,
    /// Intermediate CA certificate between the holder's certificate and a pinned CA (repeatable)
    #[arg(long = "intermediate", value_name = "FILE")]
    intermediates: Vec<PathBuf>,
    #[command(flatten)]
    connection: ConnectionArgs,
}

/// Kinds of document
#[derive(clap::ValueEnum, Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Kind {
    /// Prescription, signed by a physician or dentist
    Prescription,
    /// Dispensing record, signed by a pharmacist
    Dispensing,
}

impl From<Kind> for DocumentKind {
    fn from(kind: Kind) -> Self {
        match kind {
            Kind::Prescription => Self::Prescription,
            Kind::Dispensing => Self::Dispensing,
        }
    }
}

/// A new terminal, in JSON.
#[derive(Serialize)]
struct NewTerminal {
    terminal: TerminalId,
    key: PublicKey,
}

/// An opened session, in JSON.
#[derive(Serialize)]
struct Opened {
    session: SessionId,
    not_after: UnixMillis,
    max_signatures: u32,
    index: Option<u64>,
}

/// A signed document, in JSON.
#[derive(Serialize)]
struct Signed<'a> {
    document: &'a Path,
    reference: DocumentId,
    session: SessionId,
    seq: u32,
    holder: String,
    roles: Vec<String>,
    signing_time: UnixMillis,
}

/// Runs a subcommand.
pub(crate) async fn run(command: TerminalCommand, console: Console) -> Result<(), CommandError> {
    match command {
        TerminalCommand::NewKey { out, p256 } => {
            let key = TerminalKey::generate(kind(p256))?;
            key.save(&out)?;
            let new = NewTerminal { terminal: key.terminal, key: key.public() };
            console.data(&new, || {
                format!(
                    "terminal {}\nkey      {}\nnext, an officer runs: warifu terminal enrol --terminal {} --public-key {} --facility FACILITY --genesis FILE",
                    new.terminal, new.key, new.terminal, new.key
                )
            });
            Ok(())
        }
        TerminalCommand::Enrol { terminal, public_key, facility, order } => {
            order.order(OrderCommand::EnrolTerminal { terminal, facility, key: public_key }, console).await
        }
        TerminalCommand::Retire { terminal, order } => {
            order.order(OrderCommand::RetireTerminal { terminal }, console).await
        }
        TerminalCommand::Login(args) => login(&args, console).await,
        TerminalCommand::Credential(args) => credential(&args, console).await,
        TerminalCommand::Serve(args) => Ok(serve(&args, console).await?),
        TerminalCommand::Sign(args) => match &args.holder {
            Some(holder) => sign_by_agent(&args, holder, console).await,
            None => sign(&args, console).await,
        },
        TerminalCommand::Sessions(args) => sessions(&args, console).await,
        TerminalCommand::Logout { session, connection } => {
            let file = SessionFile::open_in_turn(&session).await?;
            let id = file.secret.session();
            let answer = connection.client()?.close_session(&close(id, &file.secret.key)?).await?;
            file.end(&answer)?;
            console.data(&answer, || format!("session {id} is closed, and its key was deleted"));
            Ok(())
        }
    }
}

async fn login(args: &LoginArgs, console: Console) -> Result<(), CommandError> {
    let genesis = load_genesis(&args.genesis)?;
    let terminal = TerminalKey::load(&args.terminal_key)?;
    let client = args.connection.client()?;
    let intermediates: Vec<Blob> =
        read_intermediates(&args.intermediates)?.iter().map(|certificate| Blob::from(certificate.der())).collect();
    let cluster = load_cluster(&genesis, args.roster.as_deref())?;
    let policy = &cluster.policy;
    // If the status is unavailable, the login itself reports the problem.
    let mut ahead_millis = 0;
    if let Ok(status) = client.status().await {
        check_clock(&status, now(), policy.clock_skew_millis_max)?;
        ahead_millis = clock_ahead(&status, now()).unwrap_or(0);
    }
    let key = LocalKey::generate(kind(args.p256))?;
    let mut card = args.card.open()?;
    let found = client.credential_by_card(&show(card.as_mut(), intermediates.clone())?).await;
    if found.as_ref().is_ok_and(|found| suite_refuses_clock(found.suite.as_deref(), ahead_millis)) {
        return Err(TerminalError::Clock { ahead_millis }.into());
    }
    let terms = LoginTerms {
        cluster: genesis.cluster(),
        credential: args.credential.map_or_else(|| found.map(|found| found.credential), Ok)?,
        facility: args.facility.clone(),
        not_before: now(),
        life_millis: (args.hours * HOUR_MILLIS).min(policy.session_millis_max),
        max_signatures: args.max.min(policy.session_signatures_max),
    };
    // Checked before the PIN prompt.
    SessionFile::in_the_way(&args.out, terminal.terminal, terms.credential, terms.not_before)?;
    console.print(format!(
        "The card opens a session for credential {} at facility {}: up to {} documents until {}, signed without its PIN.",
        terms.credential,
        terms.facility,
        terms.max_signatures,
        terms.not_before.plus(terms.life_millis)
    ));
    let pin = args.card.pin(card.as_ref())?;
    let opening = prepare(&terms, &terminal, &key, card.as_mut(), &pin, intermediates)?;
    let secret = SessionSecret::new(opening.statement.clone(), key, &cluster);
    let answer = open_session(&secret, &args.out, client.open_session(&opening)).await?;
    let expected = answer.session;
    let opened = Opened {
        session: expected,
        not_after: opening.statement.not_after,
        max_signatures: opening.statement.max_signatures,
        index: answer.index,
    };
    console.data(&opened, || {
        format!("session {expected} is open until {}; its key is in {}", opened.not_after, args.out.display())
    });
    Ok(())
}

impl SignArgs {
    /// Returns the path of the signed document.
    fn out(&self) -> &Path {
        self.out.as_deref().or(self.signed.as_deref()).expect("the parser asks for one of them")
    }
}

async fn sign(args: &SignArgs, console: Console) -> Result<(), CommandError> {
    let (Some(kind), Some(session), out) = (args.kind, &args.session, args.out()) else {
        unreachable!("the parser asks for both")
    };
    // Not left to the parser: with --holder, either may be in the environment and means nothing.
    if args.roster.is_some() && args.genesis.is_none() {
        return Err(CommandError::Usage("--roster needs --genesis <FILE>".to_owned()));
    }
    let kind = kind.into();
    let xml = read_document(&args.document, console)?;
    let client = args.connection.client()?;
    if out.exists() {
        return Err(
            TerminalError::OutputExists { path: out.to_owned(), is_signed: is_signed_form(out, &xml, kind) }.into()
        );
    }
    files::check_place(out)?;
    let mut file = SessionFile::open_in_turn(session).await?;
    let session = file.secret.session();
    if let (Some(genesis), Some(roster)) = (&args.genesis, &args.roster) {
        file.secret.follow(&load_cluster(&load_genesis(genesis)?, Some(roster))?)?;
    }
    let intermediates = read_intermediates(&args.intermediates)?;
    let anchors = trust_anchors(&file.secret.anchors)?;
    let is_unverified = kind == DocumentKind::Dispensing && args.accept_unverified_prescription;
    if is_unverified && let Err(problem) = check_prescription_inside(xml.as_bytes(), &[]) {
        console.print(format!("Accepted because of --accept-unverified-prescription: {}.", chain(&problem)));
    }
    let draft = Draft { xml, kind, reference: args.reference.clone(), accept_unverified_prescription: is_unverified };
    let (prepared, signed) = send(&mut file, &draft, &client, (&anchors, &intermediates), console).await?;
    let Request { seq, signing_time, ref document_id, .. } = prepared.request.request;
    files::write_new(out, signed.xml.as_bytes(), MODE_PUBLIC)?;
    // Settled only after the document is saved, so that a failed write can be retried.
    file.settle(&prepared.request)?;
    let certificate = &signed.certificate;
    let data = Signed {
        document: out,
        reference: document_id.clone(),
        session,
        seq,
        holder: certificate.subject().to_string(),
        roles: certificate.hc_roles().unwrap_or_default(),
        signing_time,
    };
    console.data(&data, || {
        format!(
            "signed by {} ({}) as request {seq} of the session: {}",
            data.holder,
            data.roles.join(", "),
            out.display()
        )
    });
    Ok(())
}

/// Resends the document's pending request, or sends a new one if there is none that the nodes still accept.
async fn send(
    file: &mut SessionFile,
    draft: &Draft,
    client: &ApiClient,
    (anchors, intermediates): (&[TrustAnchor], &[Certificate]),
    console: Console,
) -> Result<(Prepared, SignedDocument), TerminalError> {
    let report_too_old = |seq| {
        console.print(format!(
            "Request {seq} for this document got no definite response, and its signing time is too old to resend it: \
             it may have been signed. Sending a new request."
        ));
    };
    // At most twice: a settled request is not repeated.
    loop {
        let (prepared, numbering) = file.prepare(draft.clone(), now())?;
        let Request { seq, signing_time, .. } = prepared.request.request;
        match numbering {
            Numbering::New => {}
            Numbering::Again => console.print(format!(
                "Request {seq}, sent at {signing_time}, got no definite response. Sending the same request again."
            )),
            Numbering::InPlaceOf { seq: earlier } => report_too_old(earlier),
        }
        let error = match prepared.sign_under(client, anchors, intermediates).await {
            Ok(signed) => return Ok((prepared, signed)),
            Err(error) => error,
        };
        if error.is_definite() {
            file.settle(&prepared.request)?;
            // For an RSA key, nodes accept less clock skew than the policy allows.
            let is_skew = matches!(&error, TerminalError::Refused { problem } if problem.code() == "signing-time-skew");
            if is_skew && numbering == Numbering::Again {
                report_too_old(seq);
                continue;
            }
        } else if matches!(error, TerminalError::Api(_) | TerminalError::Refused { .. }) {
            console.print("The outcome is unknown. Run the same command again: the document is signed only once, however often it is sent.");
        }
        return Err(error);
    }
}

/// Reads a document and converts it to UTF-8.
fn read_document(path: &Path, console: Console) -> Result<String, TerminalError> {
    let file = files::read(path, "document", DOCUMENT_FILE_BYTES_MAX)?;
    let text = to_utf8(&file)?;
    if matches!(text, Cow::Owned(_)) {
        console.print(format!(
            "{} is not encoded in UTF-8; the signed document contains the same text in UTF-8.",
            path.display()
        ));
    }
    Ok(text.into_owned())
}

/// Returns true if the file is the signed form of this document.
fn is_signed_form(path: &Path, xml: &str, kind: DocumentKind) -> bool {
    let signed = || {
        let file = files::read(path, "document", DOCUMENT_FILE_BYTES_MAX).ok()?;
        let digest = canonical_digest(&file, kind).ok()?;
        XmlDocument::parse(&file).ok()?.signature_at(SignaturePlace::of(kind)).ok()??;
        Some(digest)
    };
    signed().is_some_and(|digest| canonical_digest(xml.as_bytes(), kind).is_ok_and(|own| own == digest))
}

/// Reads CA certificates. A file may contain several.
fn read_intermediates(paths: &[PathBuf]) -> Result<Vec<Certificate>, TerminalError> {
    let read = paths.iter().map(|path| files::read_certificates(path)).collect::<Result<Vec<_>, _>>()?;
    Ok(read.into_iter().flatten().collect())
}

const fn kind(p256: bool) -> KeyKind {
    if p256 { KeyKind::P256 } else { KeyKind::Ed25519 }
}

const HOUR_MILLIS: u64 = 60 * 60 * 1000;
const SESSION_HOURS_MAX: u64 = warifu_protocol::limits::SESSION_MILLIS_MAX / HOUR_MILLIS;
