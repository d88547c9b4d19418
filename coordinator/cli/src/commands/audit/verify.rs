//! `warifu audit verify`: verifying evidence or a report offline.

use std::path::{Path, PathBuf};

use warifu_client::cluster::{Trust, load_cluster, load_genesis};
use warifu_client::files;
use warifu_desk::audit::add_pin_check;
use warifu_desk::audit::evidence::{self, Check, EVIDENCE_BYTES_MAX, ReportVerdict, Verification};
use warifu_desk::audit::report::annex_csv;
use warifu_document::DOCUMENT_FILE_BYTES_MAX;
use warifu_pages::Language;
use warifu_protocol::canonical::sha256;
use warifu_protocol::{RosterChain, Sha256};

use super::report::check_new;
use crate::args::RosterPinArg;
use crate::console::Console;
use crate::error::{CommandError, Exit};

pub(super) const AFTER_HELP: &str = "The command needs no cluster and trusts only the genesis. It prints each check \
    with its reason, and then the verdict.\n\n\
    Exit codes:\n  \
    0  Proved\n  \
    1  Refuted, or a file cannot be read\n  \
    2  Usage error\n  \
    3  Incomplete (something is missing) or unsupported (the file has a newer format)\n  \
    4  Absent: the file proves that the cluster did not make the signature\n\n\
    Examples:\n  \
    warifu audit verify signed.evidence --document signed.xml --genesis genesis.toml\n  \
    warifu audit verify report.html --genesis genesis.toml";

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
    /// pin that is later than the file needs it too
    #[arg(long, value_name = "FILE", env = "WARIFU_ROSTER")]
    roster: Option<PathBuf>,
    /// Write a report's long tables to this new CSV file
    #[arg(long, value_name = "FILE", conflicts_with = "document")]
    annex: Option<PathBuf>,
    #[command(flatten)]
    page: PageArgs,
    #[command(flatten)]
    pin: RosterPinArg,
}

/// The verdict as a page.
#[derive(clap::Args, Debug)]
pub(super) struct PageArgs {
    /// Also write the verdict to this new HTML file, which prints on one page
    #[arg(long, value_name = "FILE")]
    page: Option<PathBuf>,
    /// Language of that page
    #[arg(long, value_parser = ["ja", "en"], default_value = "ja", requires = "page")]
    lang: String,
}

impl PageArgs {
    pub(super) fn check(&self) -> Result<(), CommandError> {
        self.page.as_deref().map_or(Ok(()), check_new)
    }

    pub(super) fn write(&self, verification: &Verification, read: &[(&Path, &[u8])]) -> Result<(), CommandError> {
        let Some(page) = &self.page else { return Ok(()) };
        let named = |(path, bytes): &(&Path, &[u8])| {
            (path.file_name().unwrap_or_default().display().to_string(), Sha256::new(sha256(bytes)))
        };
        let html = verification.to_html(
            if self.lang == "en" { Language::English } else { Language::Japanese },
            &Vec::from_iter(read.iter().map(named)),
        );
        Ok(files::write_new(page, html.as_bytes(), files::MODE_SECRET)?)
    }
}

pub(super) fn run(args: &VerifyArgs, console: Console) -> Result<Exit, CommandError> {
    let genesis = load_genesis(&args.genesis)?;
    let file = files::read(&args.file, "evidence or report", EVIDENCE_BYTES_MAX.max(warifu_report::REPORT_BYTES_MAX))?;
    let usage = |reason: &str| Err(CommandError::Usage(reason.to_owned()));
    args.page.check()?;
    let roster =
        args.roster.as_deref().filter(|_| args.document.is_none() || evidence::Absence::parse(&file).is_some());
    let current = roster.map(|path| load_cluster(&genesis, Some(path))).transpose()?;
    let document =
        args.document.as_deref().map(|path| files::read(path, "document", DOCUMENT_FILE_BYTES_MAX)).transpose()?;
    let mut verification = match (&document, warifu_report::is_report(&file)) {
        (None, true) => warifu_report::verify_with_roster(&file, &genesis, current.as_ref()),
        (Some(_), true) => return usage("the file is a report, which is verified without --document"),
        (None, false) => {
            return usage("the file is not a report; to verify evidence, pass its signed document with --document");
        }
        (Some(document), false) => evidence::verify_either(&file, document, &genesis, current.as_ref()),
    };
    // The file is history, so the chain that this machine remembers has no say.
    if args.pin.roster_pin.is_some() || current.is_some() {
        add_pin_check(&mut verification, &file, &Trust::of(genesis, args.roster.as_deref(), args.pin.roster_pin)?);
    }
    let read =
        [(args.file.as_path(), file.as_slice())].into_iter().chain(args.document.as_deref().zip(document.as_deref()));
    args.page.write(&verification, &Vec::from_iter(read))?;
    if let Some(path) = args.annex.as_deref().filter(|_| verification.verdict != ReportVerdict::Refuted)
        && let Ok((signed, _)) = warifu_report::SignedReport::read(&file)
    {
        files::write_new(path, &annex_csv(&signed), files::MODE_PERSONAL)?;
    }
    Ok(show(&verification, console))
}

/// Prints the checks and the verdict, and returns the verdict's exit code.
pub(super) fn show(verification: &Verification, console: Console) -> Exit {
    console.data(verification, || verification.lines().join("\n"));
    match verification.verdict {
        ReportVerdict::Proved => Exit::Done,
        ReportVerdict::Absent => Exit::Absent,
        ReportVerdict::Incomplete | ReportVerdict::Unsupported => Exit::Unknown,
        ReportVerdict::Refuted => Exit::Refused,
    }
}

/// Warns of each replacement for which a file or a copy shows too few consents.
pub(super) fn warn_of_replacements(chain: &RosterChain, console: Console) {
    Check::consent_warnings(chain).for_each(|warning| console.warn(warning.reason));
}
