//! `warifu terminal sign --holder`: signing through the agent, for software that can only run a command.

use std::fs;
use std::path::Path;

use serde::Serialize;
use warifu_agent::{AgentClient, AgentClientError, DocumentRequest, ErrorBody};
use warifu_client::files::{self, MODE_PERSONAL};
use warifu_client::terminal::TerminalError;
use warifu_client::verify::{Waivers, Warning};
use warifu_document::{DOCUMENT_FILE_BYTES_MAX, DocumentError};
use warifu_protocol::{Blob, DocumentId, DocumentKind, Name, UnixMillis};

use super::sign::{SignArgs, print_warnings};
use crate::console::Console;
use crate::error::CommandError;

/// A signed document, in JSON.
#[derive(Serialize)]
struct Signed {
    document: std::path::PathBuf,
    reference: DocumentId,
    signing_time: UnixMillis,
    remaining: u32,
    warnings: Vec<Warning>,
    waived: Waivers,
}

/// Has the agent sign a file. On failure there is no output file.
pub(super) async fn sign_by_agent(args: &SignArgs, holder: &Name, console: Console) -> Result<(), CommandError> {
    let out = args.out();
    if out.exists() {
        return Err(TerminalError::OutputExists { path: out.to_owned(), is_signed: false }.into());
    }
    let config = args.agent.as_deref().expect("the parser asks for it");
    files::check_place(out)?;
    let content = read(&args.document)?;
    let is_xml = is_xml(content.as_slice());
    let (csv, xml) = if is_xml { (None, Some(content)) } else { (Some(content), None) };
    let call = DocumentRequest {
        holder: holder.clone(),
        kind: args.kind.map_or(DocumentKind::Prescription, Into::into),
        id: args.reference.clone(),
        csv,
        xml,
        prescription: args.prescription.as_deref().map(read).transpose()?,
        accept_unverified_prescription: args.accept_unverified_prescription,
        waive: args.waivers(),
    };
    let answer = AgentClient::new(config, args.token_file.clone())?.sign(&call).await?;
    if answer.xml.is_empty() {
        return Err(TerminalError::from(DocumentError::Empty).into());
    }
    files::write_new(out, answer.xml.as_slice(), MODE_PERSONAL)?;
    print_warnings(&answer.warnings, answer.waived, console);
    let document = fs::canonicalize(out).unwrap_or_else(|_| out.to_owned());
    let data = Signed {
        document,
        reference: answer.id,
        signing_time: answer.signing_time,
        remaining: answer.remaining,
        warnings: answer.warnings,
        waived: answer.waived,
    };
    console.data(&data, || format!("signed for {holder} as {}: {}", data.reference, out.display()));
    Ok(())
}

fn read(path: &Path) -> Result<Blob, CommandError> {
    files::read(path, "document", DOCUMENT_FILE_BYTES_MAX).map(Blob).map_err(|error| {
        match ErrorBody::too_large(&error) {
            Some(body) => AgentClientError::ErrorBody { body: Box::new(body) }.into(),
            None => error.into(),
        }
    })
}

/// Returns true if the content is an XML document, in any encoding, rather than CSV data.
pub(super) fn is_xml(content: &[u8]) -> bool {
    let first =
        content.iter().find(|byte| !byte.is_ascii_whitespace() && ![0, 0xef, 0xbb, 0xbf, 0xfe, 0xff].contains(*byte));
    first == Some(&b'<')
}
