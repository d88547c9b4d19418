//! `warifu terminal sign`: the arguments, and signing with a session file.

use std::borrow::Cow;
use std::path::{Path, PathBuf};

use serde::Serialize;
use warifu_api::{ApiClient, ProblemCode};
use warifu_client::clock::now;
use warifu_client::cluster::load_genesis;
use warifu_client::files::{self, MODE_PERSONAL};
use warifu_client::terminal::{
    Draft, Numbering, Prepared, SessionFile, SessionSecret, SignedDocument, TerminalError, trust_anchors,
};
use warifu_client::verify::{Concern, Decision, Overrides, Signatory, Waiver, Waivers, Warning};
use warifu_document::{
    CheckedData, DOCUMENT_FILE_BYTES_MAX, SignaturePlace, XmlDocument, canonical_digest, check_data_inside, to_utf8,
};
use warifu_pki::{Certificate, TrustAnchor};
use warifu_protocol::{DocumentId, DocumentKind, Name, Request, SessionId, UnixMillis};

use super::{read_intermediates, roster};
use crate::args::{ConnectionArgs, VerdictArgs};
use crate::console::Console;
use crate::error::CommandError;

#[derive(clap::Args, Debug)]
pub(crate) struct SignArgs {
    /// Unsigned XML document; the agent also accepts plain CSV data
    pub(super) document: PathBuf,
    /// Output file (same as --out)
    #[arg(value_name = "OUT", conflicts_with = "out", required_unless_present = "out")]
    signed: Option<PathBuf>,
    /// Sign through the agent, for the holder with this name at the agent
    #[arg(long, value_name = "NAME", conflicts_with_all = ["session", "intermediates", "verdict"], requires = "agent")]
    pub(super) holder: Option<Name>,
    /// With --holder: the agent's configuration file (agent.toml)
    #[arg(long, value_name = "FILE", env = "WARIFU_AGENT")]
    pub(super) agent: Option<PathBuf>,
    /// With --holder: file with a token for the agent [default: the token that the agent created for this command]
    #[arg(long, value_name = "FILE", requires = "holder")]
    pub(super) token_file: Option<PathBuf>,
    /// With --holder: the signed prescription that a dispensing record in CSV refers to
    #[arg(long, value_name = "FILE", requires = "holder")]
    pub(super) prescription: Option<PathBuf>,
    /// Session file from `warifu terminal login`
    #[arg(long, value_name = "FILE", required_unless_present = "holder")]
    session: Option<PathBuf>,
    /// Type of document [default with --holder: prescription]
    #[arg(long, value_enum, required_unless_present = "holder")]
    pub(super) kind: Option<Kind>,
    /// Write the signed document to this file
    #[arg(long, value_name = "FILE")]
    out: Option<PathBuf>,
    /// Your reference for the document: 1 to 64 characters of A-Z a-z 0-9 - _ . [default: the ID in the document, or
    /// one derived from its content]
    #[arg(long, value_name = "REFERENCE")]
    pub(super) reference: Option<DocumentId>,
    /// Sign a dispensing record although a check of its prescription could not be made. A failed one needs --waive
    #[arg(long)]
    pub(super) accept_unverified_prescription: bool,
    /// Sign this document on your own responsibility, despite these checks; a refusal names them
    #[arg(long, value_name = "CHECK", value_delimiter = ',')]
    waive: Vec<Waiver>,
    #[command(flatten)]
    verdict: VerdictArgs,
    /// Signed genesis file of the cluster, to follow CAs that were pinned since the login
    #[arg(long, value_name = "FILE", env = "WARIFU_GENESIS")]
    genesis: Option<PathBuf>,
    /// Roster file from `warifu roster export` [default: the coordinator's roster, once it is verified]
    #[arg(long, value_name = "FILE", env = "WARIFU_ROSTER")]
    roster: Option<PathBuf>,
    /// Intermediate CA certificate between the holder's certificate and a pinned CA (repeatable)
    #[arg(long = "intermediate", value_name = "FILE")]
    intermediates: Vec<PathBuf>,
    #[command(flatten)]
    connection: ConnectionArgs,
}

impl SignArgs {
    pub(super) fn waivers(&self) -> Waivers {
        self.waive.iter().copied().collect()
    }

    /// Returns the path of the signed document.
    pub(super) fn out(&self) -> &Path {
        self.out.as_deref().or(self.signed.as_deref()).expect("the parser asks for one of them")
    }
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
    warnings: Vec<Warning>,
    waived: Waivers,
}

pub(super) async fn sign(args: &SignArgs, console: Console) -> Result<(), CommandError> {
    let (Some(kind), Some(session), out) = (args.kind, &args.session, args.out()) else {
        unreachable!("the parser asks for both")
    };
    // Not left to the parser: with --holder, either may be in the environment and means nothing.
    if args.roster.is_some() && args.genesis.is_none() {
        return Err(CommandError::Usage("--roster needs --genesis <FILE>".to_owned()));
    }
    let kind = kind.into();
    let xml = read_document(&args.document, console)?;
    let checked = check_data_inside(&xml, kind).map_err(TerminalError::from)?;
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
        file.secret.follow(roster::open(load_genesis(genesis)?, Some(roster))?.chain().cluster())?;
    }
    let intermediates = read_intermediates(&args.intermediates)?;
    let anchors = trust_anchors(&file.secret.anchors)?;
    let mut decision = decide(args, &checked, &xml, &file.secret, &client).await?;
    // The doctor's CA may have been pinned since the login.
    if decision.objection.as_ref().is_some_and(|objection| objection.concern == Concern::IssuerUnknown)
        && let Some(genesis) = &args.genesis
        && let Some(current) = roster::proved(load_genesis(genesis)?, args.roster.as_deref(), &client, console).await?
    {
        file.secret.follow(&current)?;
        decision = decide(args, &checked, &xml, &file.secret, &client).await?;
    }
    if let Some(objection) = decision.objection {
        return Err(CommandError::NotSigned(objection));
    }
    let (reference, accept_unverified_prescription) = (args.reference.clone(), decision.waives_prescription());
    let draft = Draft { xml, kind, reference, accept_unverified_prescription };
    let mut sent = send(&mut file, &draft, &client, (&anchors, &intermediates), console).await;
    if let (Err(TerminalError::Path(_)), Some(genesis)) = (&sent, &args.genesis)
        && let Some(current) = roster::proved(load_genesis(genesis)?, args.roster.as_deref(), &client, console).await?
    {
        file.secret.follow(&current)?;
        let anchors = trust_anchors(&file.secret.anchors)?;
        sent = send(&mut file, &draft, &client, (&anchors, &intermediates), console).await;
    }
    let (prepared, signed) = sent?;
    let Request { seq, signing_time, ref document_id, .. } = prepared.request.request;
    files::write_new(out, signed.xml.as_bytes(), MODE_PERSONAL)?;
    // Settled only after the document is saved, so that a failed write can be retried.
    file.settle(&prepared.request)?;
    let warnings =
        Vec::from_iter(decision.concerns.into_iter().map(Warning::from).chain(Warning::of_data(&checked, now())));
    print_warnings(&warnings, decision.waived, console);
    let certificate = &signed.certificate;
    let data = Signed {
        document: out,
        reference: document_id.clone(),
        session,
        seq,
        holder: certificate.subject().to_string(),
        roles: certificate.hc_roles().unwrap_or_default(),
        signing_time,
        warnings,
        waived: decision.waived,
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

/// Decides on a document as an agent does.
async fn decide(
    args: &SignArgs,
    checked: &CheckedData,
    xml: &str,
    session: &SessionSecret,
    client: &ApiClient,
) -> Result<Decision, CommandError> {
    let signatory = Signatory { name: session.name.as_deref(), facility: session.statement.facility.as_str() };
    let named = args.waivers().accepting_unverified(args.accept_unverified_prescription);
    let overrides = Overrides { named, allow_mismatch: false };
    if let Some(prescriber) = &checked.prescriber {
        return Ok(Decision::of(signatory.concerns_of_prescription(prescriber, Some(xml)), None, overrides));
    }
    let verifier = args.verdict.verifier(&session.anchors, None).await?;
    let (mut report, concerns) = verifier.verify_draft(xml.as_bytes(), signatory, now());
    args.verdict.judge(&verifier, &mut report, Some(client)).await;
    Ok(Decision::of(concerns, Some(&report), overrides))
}

pub(super) fn print_warnings(warnings: &[Warning], waived: Waivers, console: Console) {
    for Warning { code, ja, en } in warnings {
        console.warn(format!("{ja} {en} ({code})"));
    }
    if !waived.is_empty() {
        console.warn(format!("次の確認を免除して署名しました。 These checks were waived: {waived}"));
    }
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
            let is_skew =
                matches!(&error, TerminalError::Refused { problem } if problem.is(ProblemCode::SigningTimeSkew));
            if is_skew && numbering == Numbering::Again {
                report_too_old(seq);
                continue;
            }
        } else if matches!(error, TerminalError::Api(_) | TerminalError::Refused { .. }) {
            console.print(
                "The outcome is unknown. Run the same command again: the document is signed only once, \
                however often it is sent.",
            );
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
