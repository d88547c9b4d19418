//! The command.

use std::env;
use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

use warifu_client::error::chain;
use warifu_client::files::{self, MODE_PUBLIC};
use warifu_client::interrupt::interrupted;
use warifu_document::sample;
use warifu_protocol::{NodeId, Policy};
use warifu_trial::cluster::LocalClusterOptions;

use super::agent::start_agent;
use super::error::QuickstartError;
use super::keep;
use super::report::Recorder;
use super::story::{Plan, SIGNED_DIRECTORY, Told, read_prescription, tell};
use crate::console::Console;

/// Try the whole story on this machine: a cluster of real processes, a prescription, a dispensing, an outage under load
#[derive(clap::Args, Debug)]
#[command(
    after_help = "Examples:\n  warifu quickstart\n  warifu quickstart --nodes 3 --document prescription.xml --out signed.xml\n  warifu quickstart --keep --dir /tmp/warifu"
)]
pub(crate) struct QuickstartArgs {
    /// How many sites
    #[arg(long, value_name = "N", default_value_t = 5)]
    pub(crate) nodes: u8,
    /// How many of them must take part in a signature [default: a majority]
    #[arg(long, value_name = "T")]
    pub(crate) threshold: Option<u8>,
    /// The unsigned prescription to sign [default: a sample]
    #[arg(long, value_name = "FILE")]
    pub(crate) document: Option<PathBuf>,
    /// Where to write the signed prescription, as a clinic hands it to the national service [default: into the
    /// directory]
    #[arg(long, value_name = "FILE")]
    pub(crate) out: Option<PathBuf>,
    /// A new or empty directory for everything; it is not removed [default: a fresh temporary one, of which only the
    /// signed files stay]
    #[arg(long, value_name = "DIR")]
    pub(crate) dir: Option<PathBuf>,
    /// Stay up afterwards, and print what can be done with the cluster
    #[arg(long)]
    pub(crate) keep: bool,
    /// Print the report as JSON
    #[arg(long)]
    pub(crate) json: bool,
}

/// Runs quickstart. What goes wrong after the start is in its report and its exit code.
///
/// # Errors
/// [`QuickstartError`] for what is wrong before anything is started.
pub(crate) async fn run(args: QuickstartArgs) -> Result<bool, QuickstartError> {
    let console = Console::new(args.json);
    let threshold = threshold(args.nodes, args.threshold)?;
    let document = match &args.document {
        Some(path) => Some((path.clone(), read_prescription(path)?)),
        None => None,
    };
    if let Some(out) = args.out.as_ref().filter(|out| out.exists()) {
        return Err(files::exists(out).into());
    }
    let program = env::current_exe().map_err(QuickstartError::Program)?;
    let (directory, own) = match &args.dir {
        Some(path) => (path.clone(), false),
        None => (temporary_directory()?, true),
    };
    let options = LocalClusterOptions {
        directory: directory.clone(),
        nodes: args.nodes,
        threshold,
        policy: Policy::default(),
        program: program.clone(),
    };
    let mut recorder = Recorder::new(console);
    let plan = Plan { options, document, out: args.out.clone() };
    let outcome = tokio::select! {
        outcome = tell(plan, &mut recorder) => outcome,
        () = interrupted() => Err(QuickstartError::Interrupted),
    };
    let failure = match &outcome {
        Ok(told) => told.failure.as_ref(),
        Err(error) => Some(error),
    };
    let problem = failure.map(|error| chain(error));
    recorder.report.directory = Some(directory.clone()).filter(|_| !own || args.keep || problem.is_some());
    recorder.finish(problem.clone());
    let is_success = problem.is_none();
    if let Some(problem) = problem {
        console.complain(problem);
    }
    if let Ok(mut told) = outcome {
        if args.keep {
            tokio::select! {
                outcome = stay(&mut told, &program, console) => outcome?,
                () = interrupted() => {}
            }
        }
        told.cluster.stop();
        if own && !args.keep && is_success {
            remove_all_but_signed(&directory);
        }
    }
    Ok(is_success)
}

/// Shows what can be done with the cluster, for as long as nobody stops it.
async fn stay(told: &mut Told, program: &Path, console: Console) -> Result<(), QuickstartError> {
    if told.failure.is_some() {
        // Whoever wants to try the cluster needs no good figures of a busy machine.
        told.cluster.revive(READY_DEADLINE).await?;
    }
    let unsigned = told.cluster.directory().join(keep::UNSIGNED_FILE);
    files::write_new(&unsigned, sample::new_prescription().as_bytes(), MODE_PUBLIC)?;
    let agent = start_agent(told).await?;
    console.say_lines(keep::text(told, &agent, program));
    std::future::pending().await
}

fn threshold(nodes: u8, wanted: Option<u8>) -> Result<u8, QuickstartError> {
    let wrong = |reason: String| Err(QuickstartError::Size { reason });
    if !(NODES_MIN..=NodeId::MAX).contains(&nodes) {
        return wrong(format!("--nodes must be {NODES_MIN} to {}, not {nodes}", NodeId::MAX));
    }
    let (majority, most) = (nodes / 2 + 1, nodes - 1);
    let threshold = wanted.unwrap_or(majority);
    if (majority..=most).contains(&threshold) {
        Ok(threshold)
    } else {
        wrong(format!(
            "--threshold must be {majority} (a majority) to {most} (one site may fail) for {nodes} sites, not {threshold}"
        ))
    }
}

fn temporary_directory() -> Result<PathBuf, QuickstartError> {
    let path = env::temp_dir().join(format!("warifu-quickstart-{}", hex::encode(rand::random::<[u8; 6]>())));
    files::make_directory(&path)?;
    Ok(path)
}

/// Removes keys, stores and logs of a trial that is over. What cannot be removed stays; it is worth nothing.
fn remove_all_but_signed(directory: &Path) {
    let Ok(entries) = fs::read_dir(directory) else { return };
    for path in entries.filter_map(|entry| Some(entry.ok()?.path())).filter(|path| !path.ends_with(SIGNED_DIRECTORY)) {
        let _ = if path.is_dir() { fs::remove_dir_all(&path) } else { fs::remove_file(&path) };
    }
}

/// A busy machine takes its time.
const READY_DEADLINE: Duration = Duration::from_secs(120);
/// Fewest sites: with t = 2, one may fail.
const NODES_MIN: u8 = 3;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sizes_are_checked_before_anything_starts() {
        for (nodes, wanted, threshold_is) in [(5, None, 3), (3, None, 2), (4, None, 3), (15, None, 8), (5, Some(4), 4)]
        {
            assert_eq!(threshold(nodes, wanted).expect("a cluster"), threshold_is, "{nodes} {wanted:?}");
        }
        for (nodes, wanted) in
            [(0, None), (2, None), (16, None), (5, Some(2)), (5, Some(5)), (5, Some(0)), (5, Some(255)), (4, Some(2))]
        {
            assert!(matches!(threshold(nodes, wanted), Err(QuickstartError::Size { .. })), "{nodes} {wanted:?}");
        }
    }

    #[test]
    fn only_signed_files_stay() {
        let directory = tempfile::tempdir().expect("a temporary directory");
        for name in ["signed", "node-1"] {
            fs::create_dir(directory.path().join(name)).expect("makes a directory");
            fs::write(directory.path().join(name).join("file"), "x").expect("writes");
        }
        fs::write(directory.path().join("genesis.toml"), "x").expect("writes");
        remove_all_but_signed(directory.path());
        let left: Vec<_> =
            fs::read_dir(directory.path()).expect("lists").map(|entry| entry.expect("an entry").file_name()).collect();
        assert_eq!(left, ["signed"]);
        assert!(directory.path().join("signed/file").exists());
    }
}
