//! `warifu verify`: verifying a signed document offline.

use std::fs::File;
use std::io::{ErrorKind, Read as _, Write as _};
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use anyhow::Context as _;
use warifu_client::clock::now;
use warifu_client::error::chain;
use warifu_client::trust::{
    LoadError, ObjectIdentifier, load_anchors, load_crls, load_timestamp_anchors, parse_policy,
};
use warifu_client::verify::{Verifier, VerifyOptions};
use warifu_document::DOCUMENT_FILE_BYTES_MAX;
use warifu_pki::Profile;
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
    2  Usage error, or a given file or directory is unreadable or has nothing usable\n\n\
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
    /// Accept only this certificate policy (repeatable). HPKI's production policy is 1.2.392.100495.1.5.1.1.3.1
    #[arg(long, value_name = "OID", requires = "trust", value_parser = parse_policy)]
    pub(crate) policy: Vec<ObjectIdentifier>,
    /// Certificate of a trusted timestamp CA, or a directory of them. A signature is judged at its verified timestamp
    #[arg(long, value_name = "FILE_OR_DIR")]
    pub(crate) timestamp_trust: Vec<PathBuf>,
    /// Judge at this time instead of now, such as "2026-04-01 09:30" in Japan. The CRLs must be fresh then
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
    let report = verifier.verify(&xml, now());
    let report = if args.checks || !args.crl.is_empty() { report.with_checks() } else { report };
    let report = if args.timestamp_trust.is_empty() { report } else { report.with_timestamps() };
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

fn verifier(args: &VerifyArgs) -> Result<Verifier, LoadError> {
    let warn = |unused: Vec<String>| unused.iter().for_each(|remark| Console::new(false).warn(remark));
    let (mut anchors, mut timestamp_anchors) =
        (load_anchors(&args.trust)?, load_timestamp_anchors(&args.timestamp_trust)?);
    warn([anchors.unused(), timestamp_anchors.unused()].concat());
    let options = VerifyOptions {
        anchors: anchors.take_usable(),
        policies: args.policy.clone(),
        timestamp_anchors: timestamp_anchors.take_usable(),
        allow_test_policy: false,
        at: args.at,
    };
    let verifier = Verifier::new(options, &[]);
    for path in &args.crl {
        let found = load_crls(path, Profile::RelyingParty)?;
        let added = found.refine(|one| verifier.add_crl(&one.crl, now()).map_err(|error| chain(&error)));
        warn(added.required(&path.to_string_lossy())?.unused());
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
