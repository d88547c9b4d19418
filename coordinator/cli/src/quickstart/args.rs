//! The arguments of `warifu quickstart`, and its setup and cleanup.

use std::env;
use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

use warifu_client::clock::now;
use warifu_client::error::chain;
use warifu_client::files::{self, MODE_PUBLIC};
use warifu_client::interrupt::interrupted;
use warifu_desk::genesis::no_key_generation;
use warifu_document::sample;
use warifu_protocol::NodeId;
use warifu_trial::cluster::{LocalClusterOptions, OcspCa, TrialGateway};

use super::agent::start_agent;
use super::consoles::start_consoles;
use super::error::QuickstartError;
use super::gateway::{self, start_gateway};
use super::keep;
use super::report::Recorder;
use super::scenario::{SIGNED_DIRECTORY, ScenarioInputs, Trial, read_prescription, run_scenario};
use crate::console::Console;
use crate::invitations::invite_on_enter;

#[derive(clap::Args, Debug)]
#[command(after_help = "Starts a cluster of real processes, signs a prescription and a dispensing record, then kills \
    and restarts nodes under load to show that signing continues. It ends with the evidence for the prescription and \
    a report for an assessor.\n\n\
    Examples:\n  \
    warifu quickstart\n  \
    warifu quickstart --nodes 3 --document prescription.xml --out signed.xml\n  \
    warifu quickstart --keep --dir /tmp/warifu")]
pub(crate) struct QuickstartArgs {
    /// Has no effect, since every new cluster is strict
    #[arg(long = "strict", hide = true)]
    _strict: bool,
    /// Number of nodes
    #[arg(long, value_name = "N", default_value_t = 5)]
    pub(crate) nodes: u8,
    /// Number of nodes required to sign [default: a majority]
    #[arg(long, value_name = "T")]
    pub(crate) threshold: Option<u8>,
    /// Unsigned prescription to sign [default: a sample]
    #[arg(long, value_name = "FILE")]
    pub(crate) document: Option<PathBuf>,
    /// Write the signed prescription to this file, as a clinic would send it to the national service [default: a file
    /// in --dir]
    #[arg(long, value_name = "FILE")]
    pub(crate) out: Option<PathBuf>,
    /// Keep all files in this new or empty directory [default: a temporary directory, in which only the signed files
    /// are kept]
    #[arg(long, value_name = "DIR")]
    pub(crate) dir: Option<PathBuf>,
    /// Keep the cluster running afterwards, start an agent, a gateway and the officers' consoles, and print commands to
    /// try
    #[arg(long)]
    pub(crate) keep: bool,
    /// Print the report as JSON
    #[arg(long)]
    pub(crate) json: bool,
}

/// Runs the quickstart, and returns true if it succeeded. A failure of the scenario is printed with the report, and is
/// not returned as an error.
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
        pins_root: true,
        by_ocsp: &[OcspCa::Cards, OcspCa::Applicants],
        ..LocalClusterOptions::new(directory.clone(), program.clone(), args.nodes, threshold)
    };
    let obstacle = no_key_generation(threshold, &Vec::from_iter((1..=args.nodes).filter_map(NodeId::new)));
    if let Some(obstacle) = &obstacle {
        console.warn(format!("{obstacle}; this trial imports its keys, and leaves out the dentist's application"));
    }
    let mut recorder = Recorder::new(console);
    let plan = ScenarioInputs { options, can_generate: obstacle.is_none(), document, out: args.out.clone() };
    let outcome = tokio::select! {
        outcome = run_scenario(plan, &mut recorder) => outcome,
        () = interrupted() => Err(QuickstartError::Interrupted),
    };
    let failure = match &outcome {
        Ok(trial) => trial.failure.as_ref(),
        Err(error) => Some(error),
    };
    let problem = failure.map(|error| chain(error));
    recorder.report.directory = (!own || args.keep || problem.is_some()).then(|| directory.clone());
    recorder.finish(problem.clone());
    let is_success = problem.is_none();
    if let Some(problem) = problem {
        console.error(problem);
    }
    if let Ok(mut trial) = outcome {
        if args.keep {
            tokio::select! {
                outcome = keep_running(&mut trial, &program, console) => outcome?,
                () = interrupted() => {}
            }
        }
        trial.cluster.stop();
        if own && !args.keep && is_success {
            remove_all_but_signed(&directory);
        }
    }
    Ok(is_success)
}

/// Prints commands to try, and keeps the cluster running until interrupted.
async fn keep_running(trial: &mut Trial, program: &Path, console: Console) -> Result<(), QuickstartError> {
    if trial.failure.is_some() {
        // The cluster is still worth trying if the outage step failed on a busy machine.
        trial.cluster.revive(READY_DEADLINE).await?;
    }
    let unsigned = trial.cluster.directory().join(keep::UNSIGNED_FILE);
    files::write_new(&unsigned, sample::new_prescription_on(now()).as_bytes(), MODE_PUBLIC)?;
    let directory = trial.cluster.directory().join(gateway::DIRECTORY);
    let mut gateway = TrialGateway::create(&trial.cluster, &directory).await?;
    gateway.add_pharmacy(&trial.cluster).await?;
    let agent = start_agent(trial, gateway.at_agent()).await?;
    let _running = start_gateway(&gateway, &directory, agent.serving.address.port()).await?;
    let consoles = start_consoles(&trial.cluster, &trial.registry.desk).await?;
    console.print_lines(keep::text(trial, &agent, &gateway, program));
    let passphrase = trial.cluster.officers.passphrase_file.display();
    console.print(format!("Work as an officer in a browser; the trial officers' passphrase is in {passphrase}"));
    invite_on_enter(&consoles, console).await;
    Ok(())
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
            "--threshold must be {majority} (a majority) to {most} (one node may fail) for {nodes} nodes, not \
             {threshold}"
        ))
    }
}

fn temporary_directory() -> Result<PathBuf, QuickstartError> {
    let path = env::temp_dir().join(format!("warifu-quickstart-{}", hex::encode(rand::random::<[u8; 6]>())));
    files::make_directory(&path)?;
    Ok(path)
}

/// Removes the keys, stores and logs of a finished trial. Ignores failures, because the files have no value.
fn remove_all_but_signed(directory: &Path) {
    let Ok(entries) = fs::read_dir(directory) else { return };
    for path in entries.filter_map(|entry| Some(entry.ok()?.path())).filter(|path| !path.ends_with(SIGNED_DIRECTORY)) {
        let _ = if path.is_dir() { fs::remove_dir_all(&path) } else { fs::remove_file(&path) };
    }
}

/// Long enough for a busy machine.
const READY_DEADLINE: Duration = Duration::from_secs(120);
/// The smallest cluster: with t = 2, one node may fail.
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
