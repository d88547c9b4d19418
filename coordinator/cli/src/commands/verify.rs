//! `warifu verify`: the verdict on a signed document.

use std::fs::File;
use std::io::Read as _;
use std::path::{Path, PathBuf};

use clap::builder::{PossibleValuesParser, TypedValueParser as _};
use warifu_client::clock::now;
use warifu_client::cluster::load_genesis;
use warifu_client::error::chain;
use warifu_client::files;
use warifu_client::verify::{Report, Verdict, Waiver, Waivers};
use warifu_document::DOCUMENT_FILE_BYTES_MAX;
use warifu_protocol::{UnixMillis, printable};

use super::terminal::roster;
use crate::args::{ConnectionArgs, VerdictArgs, start_time};
use crate::console::{Console, put};
use crate::error::{CommandError, Exit};
use crate::hints::Hint as _;

#[derive(Debug, clap::Args)]
#[command(after_help = "Exit codes:\n  \
    0  VALID: the document is signed, and every check has passed or was waived\n  \
    1  INVALID: the document is unsigned, or a check has failed\n  \
    2  Usage error, or a given file or directory is unreadable or has nothing usable\n  \
    3  UNVERIFIED: a check could not be made, for want of a CA or a CRL, or in a form such as SHA-1\n\n\
    Examples:\n  \
    warifu verify signed.xml --trust hpki-cas\n  \
    warifu verify signed.xml --trust hpki-ca.pem --crl hpki.crl")]
pub(crate) struct VerifyArgs {
    /// Signed XML document
    file: PathBuf,
    #[command(flatten)]
    verdict: VerdictArgs,
    /// Signed genesis file of a cluster, whose pinned CAs are then trusted
    #[arg(long, value_name = "FILE", env = "WARIFU_GENESIS")]
    genesis: Option<PathBuf>,
    /// Roster file from `warifu roster export` [default: the coordinator's roster, once it is verified]
    #[arg(long, value_name = "FILE", env = "WARIFU_ROSTER")]
    roster: Option<PathBuf>,
    /// Judge at this time instead of now, such as "2026-04-01 09:30" in Japan. The CRLs must be fresh then
    #[arg(long, value_name = "TIME", value_parser = start_time)]
    at: Option<UnixMillis>,
    /// Call the document valid although this check could not be made. The report records it
    #[arg(long, value_name = "CHECK", value_delimiter = ',')]
    #[arg(value_parser = PossibleValuesParser::new(["chain", "revocation"]).try_map(|name| name.parse::<Waiver>()))]
    waive: Vec<Waiver>,
    /// Print the report as JSON
    #[arg(long)]
    json: bool,
    // The manual of 0.5.0 has this option, and the report now always has the checks.
    #[arg(long = "checks", hide = true)]
    _checks: bool,
    #[command(flatten)]
    connection: ConnectionArgs,
}

/// Prints the report, or the reason why there is none.
pub(crate) async fn run(args: &VerifyArgs) -> Exit {
    let console = Console::new(false);
    let report = match judge(args, console).await {
        Ok(report) => report,
        Err(error) => {
            console.error(chain(&error));
            return Exit::Usage;
        }
    };
    if args.json {
        let json = serde_json::to_string_pretty(&report).expect("a report serializes to JSON");
        put((printable::json(&json) + "\n").as_bytes());
    } else {
        put(printable::lines(&report.to_string()).as_bytes());
        report.hint().into_iter().for_each(|hint| console.hint(hint));
    }
    match report.verdict {
        Verdict::Valid => Exit::Done,
        Verdict::Invalid => Exit::Refused,
        Verdict::Unverified => Exit::Unknown,
    }
}

async fn judge(args: &VerifyArgs, console: Console) -> Result<Report, CommandError> {
    let (xml, waive) = (read_document(&args.file)?, Waivers::from_iter(args.waive.iter().copied()));
    // Without a whole connection, the verdict only lacks the cluster's answers.
    let client = args.genesis.as_ref().and_then(|_| args.connection.client().ok());
    let mut pinned = Vec::new();
    if let Some(genesis) = &args.genesis {
        let roster = roster::open(load_genesis(genesis)?, args.roster.as_deref())?;
        if let Some(client) = &client {
            roster::catch_up(&roster, client, console).await;
        }
        pinned.clone_from(&roster.chain().cluster().anchors);
    }
    let verifier = args.verdict.verifier(&pinned, args.at).await?;
    let mut report = verifier.verify(&xml, now());
    args.verdict.judge(&verifier, &mut report, client.as_ref()).await;
    Ok(report.waiving(waive))
}

/// Reads one byte more than a document may have, so that a larger one is refused as too large and never held whole.
fn read_document(path: &Path) -> Result<Vec<u8>, files::FileError> {
    let mut xml = Vec::new();
    File::open(path)
        .and_then(|file| file.take(DOCUMENT_FILE_BYTES_MAX as u64 + 1).read_to_end(&mut xml))
        .map_err(|error| files::system("read", path, error))?;
    Ok(xml)
}
