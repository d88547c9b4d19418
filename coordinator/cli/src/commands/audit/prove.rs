//! `warifu audit prove`: collecting the evidence for a signed document.

use std::path::PathBuf;

use warifu_client::files::{self, MODE_SECRET};
use warifu_desk::audit::evidence::prove_either;
use warifu_document::DOCUMENT_FILE_BYTES_MAX;
use warifu_protocol::DocumentKind;

use super::source::AuditSource;
use super::verify::{PageArgs, show};
use crate::args::check_new_file;
use crate::console::Console;
use crate::error::{CommandError, Exit};

pub(super) const AFTER_HELP: &str = "The command writes the evidence and then verifies it, as `warifu audit verify` \
    does. The document does not leave this machine. The evidence contains the certificate of the holder's card, so \
    give it only to people who may see that.\n\n\
    Exit codes:\n  \
    0  The evidence proves the signature\n  \
    1  The document is invalid, or this cluster did not sign it; the file then proves that\n  \
    2  Usage error\n  \
    3  The evidence is incomplete, or too few nodes can be reached\n\n\
    Examples:\n  \
    warifu audit prove signed.xml --out signed.evidence --officer auditor.key\n  \
    warifu audit prove signed.xml --out signed.evidence --archive copy/archive --keys copy/archive-keys";

#[derive(clap::Args, Debug)]
pub(crate) struct ProveArgs {
    /// Signed prescription or dispensing record
    #[arg(value_name = "SIGNED.xml")]
    document: PathBuf,
    /// Evidence file to create
    #[arg(long, value_name = "FILE")]
    out: PathBuf,
    /// In a dispensing record, prove the signature of the prescription inside it
    #[arg(long)]
    prescription: bool,
    #[command(flatten)]
    page: PageArgs,
    #[command(flatten)]
    source: AuditSource,
}

pub(super) async fn run(args: &ProveArgs, console: Console) -> Result<Exit, CommandError> {
    let document = files::read(&args.document, "document", DOCUMENT_FILE_BYTES_MAX)?;
    check_new_file(&args.out)?;
    args.page.check()?;
    let auditor = args.source.open(console).await?;
    let evidence =
        prove_either(&auditor, &document, args.prescription.then_some(DocumentKind::Prescription), &console).await?;
    files::write_new(&args.out, &evidence, MODE_SECRET)?;
    let verification = auditor.verify_evidence(&evidence, &document);
    args.page.write(&verification, &[(&args.out, &evidence), (&args.document, &document)])?;
    let exit = show(&verification, console);
    console.print(format!("The evidence is in {}", args.out.display()));
    // The command was asked for evidence that the cluster signed, and has none.
    Ok(if exit == Exit::Absent { Exit::Refused } else { exit })
}
