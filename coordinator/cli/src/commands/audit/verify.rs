//! `warifu audit verify`: verifying evidence or a report offline.

use std::path::PathBuf;

use warifu_client::cluster::{Trust, load_cluster, load_genesis};
use warifu_client::files;
use warifu_desk::audit::add_pin_check;
use warifu_desk::audit::evidence::{self, EVIDENCE_BYTES_MAX, Verdict, Verification};
use warifu_document::DOCUMENT_FILE_BYTES_MAX;

use crate::args::RosterPinArg;
use crate::console::Console;
use crate::error::{CommandError, Exit};

pub(super) const AFTER_HELP: &str = "The command needs no cluster and trusts only the genesis. It prints each check \
    with its reason, and then the verdict.\n\n\
    Exit codes:\n  \
    0  Proved\n  \
    1  Refuted, or a file cannot be read\n  \
    2  Usage error\n  \
    3  Incomplete: nothing is wrong, but something is missing\n\n\
    Examples:\n  \
    warifu audit verify signed.evidence --document signed.xml --genesis genesis.toml\n  \
    warifu audit verify report.html --genesis genesis.toml --roster roster.json";

#[derive(clap::Args, Debug)]
pub(crate) struct VerifyArgs {
    /// Evidence from `warifu audit prove`, or a report from `warifu audit report`
    #[arg(value_name = "FILE")]
    file: PathBuf,
    /// Signed document that the evidence is about
    #[arg(long, value_name = "SIGNED.xml")]
    document: Option<PathBuf>,
    /// Signed genesis file of the cluster
    #[arg(long, value_name = "FILE", env = "WARIFU_GENESIS")]
    genesis: PathBuf,
    /// Current roster from `warifu roster export`, to check that a report's signers are still officers; a roster
    /// pin needs it too
    #[arg(long, value_name = "FILE", env = "WARIFU_ROSTER")]
    roster: Option<PathBuf>,
    #[command(flatten)]
    pin: RosterPinArg,
}

pub(super) fn run(args: &VerifyArgs, console: Console) -> Result<Exit, CommandError> {
    let genesis = load_genesis(&args.genesis)?;
    let file = files::read(&args.file, "evidence or report", EVIDENCE_BYTES_MAX.max(warifu_report::REPORT_BYTES_MAX))?;
    let usage = |reason: &str| Err(CommandError::Usage(reason.to_owned()));
    let mut verification = match (&args.document, warifu_report::is_report(&file)) {
        (None, true) => {
            let current = args.roster.as_deref().map(|path| load_cluster(&genesis, Some(path))).transpose()?;
            warifu_report::verify_with_roster(&file, &genesis, current.as_ref())
        }
        (Some(_), true) => return usage("the file is a report, which is verified without --document"),
        (None, false) => {
            return usage("the file is not a report; to verify evidence, pass its signed document with --document");
        }
        (Some(document), false) => {
            evidence::verify(&file, &files::read(document, "document", DOCUMENT_FILE_BYTES_MAX)?, &genesis)
        }
    };
    if args.pin.roster_pin.is_some() {
        add_pin_check(&mut verification, &file, &Trust::of(genesis, args.roster.as_deref(), args.pin.roster_pin)?);
    }
    Ok(show(&verification, console))
}

/// Prints the checks and the verdict, and returns the verdict's exit code.
pub(super) fn show(verification: &Verification, console: Console) -> Exit {
    console.data(verification, || verification.lines().join("\n"));
    match verification.verdict {
        Verdict::Proved => Exit::Done,
        Verdict::Incomplete => Exit::Unknown,
        Verdict::Refuted => Exit::Refused,
    }
}
