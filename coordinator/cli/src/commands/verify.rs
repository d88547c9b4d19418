//! `warifu verify`: verifying a signed document offline.

use std::fs::File;
use std::io::{ErrorKind, Read as _, Write as _};
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use anyhow::Context as _;
use warifu_client::clock::now;
use warifu_client::files::crls::{crl_files, read_crls};
use warifu_client::verify::{Verifier, VerifyOptions, load_anchors};
use warifu_document::DOCUMENT_FILE_BYTES_MAX;
use warifu_pki::Crl;
use warifu_protocol::{UnixMillis, printable};

use crate::args::start_time;
use crate::console::Console;
use crate::hints::Hint as _;

#[derive(Debug, clap::Args)]
#[command(after_help = "The verdict is VALID, INVALID (a check failed or something is missing) or UNSUPPORTED (a \
    signature has a form that Warifu cannot check, such as SHA-1, and no other check failed).\n\n\
    Exit codes:\n  \
    0  The document is signed and every signature is valid\n  \
    1  The document is unsigned, or a signature is not valid\n  \
    2  Usage error, or a file cannot be read\n\n\
    Example:\n  \
    warifu verify signed.xml --trust hpki-ca.pem --crl hpki.crl")]
pub(crate) struct VerifyArgs {
    /// Signed XML document
    pub(crate) file: PathBuf,
    /// Trusted CA certificate (PEM or DER), or a directory of them. Without this option, certificate chains are not
    /// checked
    #[arg(long, value_name = "FILE_OR_DIR")]
    pub(crate) trust: Vec<PathBuf>,
    /// CRL of a trusted CA, or a directory of them. Without a fresh one, revocation is not checked
    #[arg(long, value_name = "FILE_OR_DIR", requires = "trust")]
    pub(crate) crl: Vec<PathBuf>,
    /// Validate certificates at this time, such as "2026-04-01 09:30" in Japan, instead of each signature's claimed signing time
    #[arg(long, value_name = "TIME", value_parser = start_time)]
    pub(crate) at: Option<UnixMillis>,
    /// Print the report as JSON
    #[arg(long)]
    pub(crate) json: bool,
    /// Add `checks` and `warnings` to each signature in the JSON, as --crl does
    #[arg(long)]
    pub(crate) checks: bool,
}

/// Runs `warifu verify` and prints the report.
///
/// # Errors
///
/// When the report cannot be written. A file that cannot be read is reported on standard error, with exit code 2.
pub(crate) fn run(args: &VerifyArgs) -> anyhow::Result<ExitCode> {
    let inputs = read_document(&args.file).and_then(|xml| Ok((xml, verifier(args)?)));
    let (xml, verifier) = match inputs {
        Ok(inputs) => inputs,
        Err(error) => {
            Console::new(false).error(format!("{error:#}"));
            return Ok(ExitCode::from(EXIT_UNREADABLE));
        }
    };
    let mut report = verifier.verify(&xml);
    verifier.check_revocation(&mut report, now());
    let report = if args.checks || !args.crl.is_empty() { report.with_checks() } else { report };
    let text = if args.json {
        printable::json(&serde_json::to_string_pretty(&report)?) + "\n"
    } else {
        printable::lines(&report.to_string())
    };
    match std::io::stdout().write_all(text.as_bytes()) {
        // A closed pipe does not change the verdict.
        Err(error) if error.kind() != ErrorKind::BrokenPipe => return Err(error.into()),
        Ok(()) | Err(_) => {}
    }
    if let Some(hint) = report.hint().filter(|_| !args.json) {
        Console::new(false).hint(hint);
    }
    Ok(ExitCode::from(if report.valid { 0 } else { EXIT_INVALID }))
}

fn verifier(args: &VerifyArgs) -> anyhow::Result<Verifier> {
    let verifier = Verifier::new(VerifyOptions { anchors: load_anchors(&args.trust)?, at: args.at }, &[]);
    for path in args.crl.iter().flat_map(|path| crl_files(path)) {
        let context = || format!("cannot use a CRL of {}", path.display());
        for der in read_crls(&path)? {
            verifier.add_crl(Crl::parse(&der).with_context(context)?, now()).with_context(context)?;
        }
    }
    Ok(verifier)
}

/// Exit code for a document with an invalid signature or none.
const EXIT_INVALID: u8 = 1;

/// Exit code for files that cannot be read; the same as clap's for wrong usage.
const EXIT_UNREADABLE: u8 = 2;

/// Reads one byte more than a document may have, so that a larger one is refused as too large and never held whole.
fn read_document(path: &Path) -> anyhow::Result<Vec<u8>> {
    let mut xml = Vec::new();
    File::open(path)
        .and_then(|file| file.take(DOCUMENT_FILE_BYTES_MAX as u64 + 1).read_to_end(&mut xml))
        .with_context(|| format!("cannot read {}", path.display()))?;
    Ok(xml)
}
