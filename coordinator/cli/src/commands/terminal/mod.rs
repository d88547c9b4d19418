//! `warifu terminal`: the clinic's or pharmacy's machine.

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

/// The clinic's or pharmacy's machine
#[derive(clap::Subcommand, Debug)]
pub(crate) enum TerminalCommand {
    /// Make this terminal's identifier and key
    #[command(after_help = "Example:\n  warifu terminal new-key --out terminal.key")]
    NewKey {
        /// Where to write the key
        #[arg(long, value_name = "FILE")]
        out: PathBuf,
        /// ECDSA P-256 in place of Ed25519
        #[arg(long)]
        p256: bool,
    },
    /// Order a terminal's enrolment at a facility (for an officer)
    Enrol {
        /// The terminal's identifier, as `new-key` prints it
        #[arg(long)]
        terminal: TerminalId,
        /// The terminal's public key, as `new-key` prints it
        #[arg(long)]
        public_key: PublicKey,
        /// Where it stands
        #[arg(long)]
        facility: Name,
        /// The order
        #[command(flatten)]
        order: Box<OrderArgs>,
    },
    /// Order the end of a terminal's enrolment (for an officer)
    Retire {
        /// The terminal's identifier
        terminal: TerminalId,
        /// The order
        #[command(flatten)]
        order: Box<OrderArgs>,
    },
    /// Open a session with the holder's card: one PIN, then documents are signed without it
    #[command(
        after_help = "Example:\n  warifu terminal login --facility 1310000001 --terminal-key terminal.key \\\n    --card mnc --genesis genesis.toml --hours 10 --max 300 --out session.json"
    )]
    Login(Box<LoginArgs>),
    /// Show a holder's credential, its state and the end of its certificate, by the holder's card or identifier
    #[command(
        after_help = "Examples:\n  warifu terminal credential --card mnc\n  warifu terminal credential --holder dr-1"
    )]
    Credential(Box<CredentialArgs>),
    /// Run the agent of this machine: the clinic's software hands in documents, and gets them back signed
    ///
    /// It owns cards, PINs, sessions and repetitions. Exactly one runs on a machine; programs reach it on loopback,
    /// with a token.
    #[command(
        after_help = "Example:\n  warifu terminal serve --config agent.toml\n\nThe configuration is described in deploy/config/agent.toml."
    )]
    Serve(ServeArgs),
    /// Have a document signed, by this machine's agent or in a session of your own
    ///
    /// Run again for the same document after an unknown outcome, it sends the same request under the same number.
    #[command(
        after_help = "Examples:\n  warifu terminal sign prescription.csv signed.xml --holder dr-1 --agent agent.toml\n  warifu terminal sign prescription.xml --session session.json --kind prescription --reference visit-0001-1 --out signed.xml"
    )]
    Sign(Box<SignArgs>),
    /// List a holder's open sessions with the holder's card, wherever they are, and end them without their files
    #[command(
        after_help = "For a lost session file, or a terminal that was left logged in elsewhere. A session is ended with the card that opened it.\n\nExamples:\n  warifu terminal sessions --card mnc --genesis genesis.toml\n  warifu terminal sessions --card mnc --genesis genesis.toml --end-all"
    )]
    Sessions(Box<SessionsArgs>),
    /// Close a session and remove its key
    Logout {
        /// The session, as `login` wrote it
        #[arg(long, value_name = "FILE")]
        session: PathBuf,
        /// How to reach the coordinator
        #[command(flatten)]
        connection: ConnectionArgs,
    },
}

/// What the holder delegates, and with which card
#[derive(clap::Args, Debug)]
pub(crate) struct LoginArgs {
    /// The holder's credential [default: the one that the card opens sessions for]
    #[arg(long)]
    credential: Option<CredentialId>,
    /// Where the terminal stands
    #[arg(long)]
    facility: Name,
    /// The terminal's key
    #[arg(long, value_name = "FILE")]
    terminal_key: PathBuf,
    /// The cluster's signed genesis.toml
    #[arg(long, value_name = "FILE", env = "WARIFU_GENESIS")]
    genesis: PathBuf,
    /// The orders that changed the cluster since, as `warifu roster export` writes them; needed when policy or pinned
    /// CAs have changed
    #[arg(long, value_name = "FILE", env = "WARIFU_ROSTER")]
    roster: Option<PathBuf>,
    /// Hours for which the session lasts
    #[arg(long, default_value_t = 10, value_parser = clap::value_parser!(u64).range(1..=SESSION_HOURS_MAX))]
    hours: u64,
    /// Documents that the session may sign
    #[arg(long, default_value_t = 500, value_parser = clap::value_parser!(u32).range(1..=i64::from(SESSION_SIGNATURES_MAX)))]
    max: u32,
    /// CA certificate between the card's and a pinned CA
    #[arg(long = "intermediate", value_name = "FILE")]
    intermediates: Vec<PathBuf>,
    /// An ECDSA P-256 session key in place of Ed25519
    #[arg(long)]
    p256: bool,
    /// Where to write the session with its key
    #[arg(long, value_name = "FILE")]
    out: PathBuf,
    /// The card
    #[command(flatten)]
    card: CardArgs,
    /// How to reach the coordinator
    #[command(flatten)]
    connection: ConnectionArgs,
}

/// What is signed
#[derive(clap::Args, Debug)]
pub(crate) struct SignArgs {
    /// The document, XML without its signature; the agent takes the CSV alone as well
    document: PathBuf,
    /// Where to write the signed document, as --out
    #[arg(value_name = "OUT", conflicts_with = "out", required_unless_present = "out")]
    signed: Option<PathBuf>,
    /// Have this machine's agent sign it for the holder whom it calls so
    #[arg(long, value_name = "NAME", conflicts_with_all = ["session", "intermediates"], requires = "agent")]
    holder: Option<Name>,
    /// With --holder: the agent's configuration, agent.toml
    #[arg(long, value_name = "FILE", env = "WARIFU_AGENT")]
    agent: Option<PathBuf>,
    /// With --holder: a token for the agent [default: the one that it made for this command]
    #[arg(long, value_name = "FILE", requires = "holder")]
    token_file: Option<PathBuf>,
    /// With --holder, for the CSV of a dispensing: the signed prescription that it is for
    #[arg(long, value_name = "FILE", requires = "holder")]
    prescription: Option<PathBuf>,
    /// The session, as `login` wrote it
    #[arg(long, value_name = "FILE", required_unless_present = "holder")]
    session: Option<PathBuf>,
    /// What kind of document it is [with --holder: prescription]
    #[arg(long, value_enum, required_unless_present = "holder")]
    kind: Option<Kind>,
    /// Where to write the signed document
    #[arg(long, value_name = "FILE")]
    out: Option<PathBuf>,
    /// Your own reference for the document: 1 to 64 characters of A-Z a-z 0-9 - _ . [default: the id in the document,
    /// or one made of its content]
    #[arg(long, value_name = "REFERENCE")]
    reference: Option<DocumentId>,
    /// Sign a dispensing though the doctor's signature in it is missing, does not hold or cannot be checked
    #[arg(long)]
    accept_unverified_prescription: bool,
    /// With --roster: the cluster's signed genesis.toml
    #[arg(long, value_name = "FILE", env = "WARIFU_GENESIS")]
    genesis: Option<PathBuf>,
    /// The orders that changed the cluster, as `warifu roster export` writes them; needed when pinned CAs have changed
    /// since the login
    #[arg(long, value_name = "FILE", env = "WARIFU_ROSTER")]
    roster: Option<PathBuf>,
    /// CA certificate between the holder's and a pinned CA
    #[arg(long = "intermediate", value_name = "FILE")]
    intermediates: Vec<PathBuf>,
    /// How to reach the coordinator
    #[command(flatten)]
    connection: ConnectionArgs,
}

/// Kinds of document
#[derive(clap::ValueEnum, Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Kind {
    /// Signed by a physician or dentist
    Prescription,
    /// Signed by a pharmacist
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

/// Runs one of the commands.
///
/// # Errors
/// See [`CommandError`].
pub(crate) async fn run(command: TerminalCommand, console: Console) -> Result<(), CommandError> {
    match command {
        TerminalCommand::NewKey { out, p256 } => {
            let key = TerminalKey::generate(kind(p256))?;
            key.save(&out)?;
            let new = NewTerminal { terminal: key.terminal, key: key.public() };
            console.data(&new, || {
                format!(
                    "terminal {}\nkey      {}\nnext, by an officer: warifu terminal enrol --terminal {} --public-key {} --facility FACILITY --genesis FILE",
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
            console.data(&answer, || format!("session {id} is closed, its key removed"));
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
    // If the coordinator does not say how the sites are, the login itself will tell.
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
    // Before the card is asked.
    SessionFile::in_the_way(&args.out, terminal.terminal, terms.credential, terms.not_before)?;
    console.say(format!(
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
    /// Where the signed document goes.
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
        console.say(format!("Accepted as you say: {}.", chain(&problem)));
    }
    let draft = Draft { xml, kind, reference: args.reference.clone(), accept_unverified_prescription: is_unverified };
    let (prepared, signed) = send(&mut file, &draft, &client, (&anchors, &intermediates), console).await?;
    let Request { seq, signing_time, ref document_id, .. } = prepared.request.request;
    files::write_new(out, signed.xml.as_bytes(), MODE_PUBLIC)?;
    // Only now: an answer that is not kept is no better than a lost one.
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
            "signed by {} ({}) as number {seq} of the session: {}",
            data.holder,
            data.roles.join(", "),
            out.display()
        )
    });
    Ok(())
}

/// Sends the request for a document: its pending one, or a new one if it has none that the sites still take.
async fn send(
    file: &mut SessionFile,
    draft: &Draft,
    client: &ApiClient,
    (anchors, intermediates): (&[TrustAnchor], &[Certificate]),
    console: Console,
) -> Result<(Prepared, SignedDocument), TerminalError> {
    let say_too_old = |seq| {
        console.say(format!(
            "Number {seq} was sent for this document without a definite answer, and its signing time is too old to be sent again: \
             it may have been signed. The document gets a new number."
        ));
    };
    // At most twice: a settled request is not repeated.
    loop {
        let (prepared, numbering) = file.prepare(draft.clone(), now())?;
        let Request { seq, signing_time, .. } = prepared.request.request;
        match numbering {
            Numbering::New => {}
            Numbering::Again => console.say(format!(
                "Number {seq} was sent at {signing_time} without a definite answer: the same request is sent again."
            )),
            Numbering::InPlaceOf { seq: earlier } => say_too_old(earlier),
        }
        let error = match prepared.sign_under(client, anchors, intermediates).await {
            Ok(signed) => return Ok((prepared, signed)),
            Err(error) => error,
        };
        if error.is_definite() {
            file.settle(&prepared.request)?;
            // Sites take a request for an RSA key for a shorter time than the policy says.
            let is_skew = matches!(&error, TerminalError::Refused { problem } if problem.code() == "signing-time-skew");
            if is_skew && numbering == Numbering::Again {
                say_too_old(seq);
                continue;
            }
        } else if matches!(error, TerminalError::Api(_) | TerminalError::Refused { .. }) {
            console.say("No definite answer came. Run the same command again: the document is signed once, however often it is sent.");
        }
        return Err(error);
    }
}

/// Reads a document as people save it.
fn read_document(path: &Path, console: Console) -> Result<String, TerminalError> {
    let file = files::read(path, "document", DOCUMENT_FILE_BYTES_MAX)?;
    let text = to_utf8(&file)?;
    if matches!(text, Cow::Owned(_)) {
        console.say(format!(
            "{} is marked as another encoding than UTF-8: the signed document is the same text in UTF-8.",
            path.display()
        ));
    }
    Ok(text.into_owned())
}

/// Whether a file is this document with its signature.
fn is_signed_form(path: &Path, xml: &str, kind: DocumentKind) -> bool {
    let signed = || {
        let file = files::read(path, "document", DOCUMENT_FILE_BYTES_MAX).ok()?;
        let digest = canonical_digest(&file, kind).ok()?;
        XmlDocument::parse(&file).ok()?.signature_at(SignaturePlace::of(kind)).ok()??;
        Some(digest)
    };
    signed().is_some_and(|digest| canonical_digest(xml.as_bytes(), kind).is_ok_and(|own| own == digest))
}

/// Reads the certificates of CAs, which may stand together in a file.
fn read_intermediates(paths: &[PathBuf]) -> Result<Vec<Certificate>, TerminalError> {
    let read = paths.iter().map(|path| files::read_certificates(path)).collect::<Result<Vec<_>, _>>()?;
    Ok(read.into_iter().flatten().collect())
}

const fn kind(p256: bool) -> KeyKind {
    if p256 { KeyKind::P256 } else { KeyKind::Ed25519 }
}

const HOUR_MILLIS: u64 = 60 * 60 * 1000;
const SESSION_HOURS_MAX: u64 = warifu_protocol::limits::SESSION_MILLIS_MAX / HOUR_MILLIS;
