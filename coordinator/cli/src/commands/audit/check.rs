//! `warifu audit check`: the offline check of an archive or its copy.

use std::ops::ControlFlow;
use std::path::PathBuf;

use serde::Serialize;
use warifu_archive::{Archive, CheckProgress, CheckReport, StoreReport};
use warifu_client::cluster::load_genesis;

use super::verify::warn_of_replacements;
use crate::console::Console;
use crate::error::{CommandError, Exit};

pub(super) const AFTER_HELP: &str = "The command checks every file against its checksum, every entry against the \
    Merkle tree, and the tree against the checkpoints that other nodes cosigned. It exits with code 1 if a file is \
    damaged or missing, or if no cosigned checkpoint covers the newest entries, and with code 3 without a genesis. \
    It cannot tell whether the node has newer segments than the copy, so look at the time of the last entry.\n\n\
    Examples:\n  \
    warifu audit check /backup/archive --genesis genesis.toml\n  \
    warifu audit check /backup/archive --genesis genesis.toml --keys /key-backup/archive-keys";

#[derive(clap::Args, Debug)]
pub(crate) struct CheckArgs {
    /// A node's archive directory, or a copy of it
    #[arg(value_name = "DIR")]
    directory: PathBuf,

    /// Signed genesis file of the cluster; without it, the archive is only checked against itself
    #[arg(long, value_name = "FILE", env = "WARIFU_GENESIS")]
    genesis: Option<PathBuf>,

    /// Directory of the archive keys, to check the sealed records too
    #[arg(long, value_name = "DIR")]
    keys: Option<PathBuf>,
}

#[derive(Serialize)]
struct Checked {
    verdict: ArchiveVerdict,
    #[serde(flatten)]
    report: CheckReport,
}

#[derive(Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
enum ArchiveVerdict {
    Intact,
    Unverified,
    NotCosigned,
    Damaged,
}

pub(super) fn run(args: &CheckArgs, console: Console) -> Result<Exit, CommandError> {
    let genesis = args.genesis.as_deref().map(load_genesis).transpose()?;
    let mut progress = |CheckProgress { done, total }| {
        Console::spin(Some(&format!("checked {done} of {total} segments")));
        ControlFlow::Continue(())
    };
    let archive = Archive::new(&args.directory, args.keys.as_deref());
    let report = warifu_archive::check(&archive, genesis.as_ref(), &mut progress);
    Console::spin(None);
    let report = report?;
    let mut rosters = Vec::from_iter(report.stores.iter().filter_map(|store| store.roster.as_ref()));
    rosters.sort_by_key(|roster| (roster.orders().len(), roster.consents().len()));
    while let Some(longest) = rosters.pop() {
        warn_of_replacements(longest, console);
        rosters.retain(|other| !longest.goes_through(other.hash()));
    }
    let verdict = if !report.problems.is_empty() {
        ArchiveVerdict::Damaged
    } else if report.stores.iter().any(|store| store.cosigned < store.end) {
        ArchiveVerdict::NotCosigned
    } else if genesis.is_none() {
        ArchiveVerdict::Unverified
    } else {
        ArchiveVerdict::Intact
    };
    let checked = Checked { verdict, report };
    if console.is_json() {
        console.data(&checked, String::new);
    } else {
        lines(&checked).iter().for_each(|line| console.print(line));
    }
    Ok(match verdict {
        ArchiveVerdict::Intact => Exit::Done,
        ArchiveVerdict::Unverified => Exit::Unknown,
        ArchiveVerdict::NotCosigned | ArchiveVerdict::Damaged => Exit::Refused,
    })
}

fn lines(Checked { verdict, report }: &Checked) -> Vec<String> {
    let mut lines: Vec<String> = report.stores.iter().flat_map(store_lines).collect();
    lines.extend(report.problems.iter().map(|problem| format!("problem: {problem}")));
    lines.push(match verdict {
        ArchiveVerdict::Intact => "The archive is intact.".to_owned(),
        ArchiveVerdict::Unverified => {
            "UNVERIFIED: the archive agrees with its own genesis, as a forged one would. Pass --genesis with your copy \
            of the cluster's genesis."
                .to_owned()
        }
        ArchiveVerdict::NotCosigned => {
            "NOT COSIGNED: no file is damaged, but other nodes do not vouch for the newest entries. \
            Run `warifu-node admin archive close` at the node, and copy the archive again."
                .to_owned()
        }
        ArchiveVerdict::Damaged => {
            format!("DAMAGED: {} problem(s).", report.problems.len() as u64 + report.problems_omitted)
        }
    });
    lines
}

fn store_lines(store: &StoreReport) -> Vec<String> {
    let heading = format!("node {}, store {}, of cluster {}", store.info.node, store.info.number, store.info.cluster);
    let Some((from, to)) = store.first_at.zip(store.last_at) else {
        return vec![heading, "  entries   none".to_owned()];
    };
    let witnesses = Vec::from_iter(store.witnesses.iter().map(ToString::to_string)).join(", ");
    vec![
        heading,
        format!(
            "  entries   {} to {} in {} segment(s), from {from} to {to}",
            store.first,
            store.end - 1,
            store.segments
        ),
        match store.cosigned {
            0 => "  cosigned  no".to_owned(),
            size => format!("  cosigned  up to entry {}, by node(s) {witnesses}", size - 1),
        },
        format!(
            "  records   {} verified, {} sealed and not opened, {} erased by order",
            store.records, store.records_sealed, store.records_erased
        ),
    ]
}
