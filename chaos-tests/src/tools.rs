//! The command line of `chaos`. Under hidden commands, the program is also its own clusters' daemons and `warifu`.

use std::ffi::OsString;
use std::io::{self, BufReader, Write as _};
use std::process::ExitCode;

use clap::Parser;
use warifu_trial::cluster::{COORDINATOR_COMMAND, NODE_COMMAND};

use crate::command::{WARIFU_COMMAND, finish, run_until_interrupted};
use crate::preload::{WRITER_COMMAND, run_writer};
use crate::{
    availability, bench, counts, disk_faults, memory, mutants, raft_lines, runbooks, slow_links, torment, years,
};
use warifu_simulator::{ReplayError, ReplayOptions, harms};

/// Simulate, disturb and measure Warifu clusters.
#[derive(Parser)]
#[command(name = "chaos", version, after_help = "Example:\n  chaos simulate --iterations 20")]
enum Tool {
    Simulate(warifu_simulator::Options),
    Replay(ReplayOptions),
    Harms(harms::Options),
    Torment(torment::Options),
    RaftLines(raft_lines::Options),
    DiskFaults(disk_faults::Options),
    Years(years::Options),
    Runbooks(runbooks::Options),
    Mutants(mutants::Options),
    Counts(counts::Options),
    Memory(memory::Options),
    Availability(availability::Options),
    Bench(bench::Options),
}

/// Runs the tool that the first argument names.
pub fn run_main() -> anyhow::Result<ExitCode> {
    let mut arguments: Vec<OsString> = std::env::args_os().collect();
    match arguments.get(1).and_then(|command| command.to_str()) {
        Some(NODE_COMMAND | COORDINATOR_COMMAND) => return Ok(warifu::run_main(arguments)),
        Some(WARIFU_COMMAND) => {
            arguments.remove(1);
            return Ok(warifu::run_main(arguments));
        }
        Some(WRITER_COMMAND) => {
            run_writer(&Vec::from_iter(std::env::args().skip(2)))?;
            return Ok(ExitCode::SUCCESS);
        }
        Some(counts::BATCH_COMMAND) => return counts::replay_batch().map(|()| ExitCode::SUCCESS),
        _ => {}
    }
    match Tool::parse_from(arguments) {
        Tool::Simulate(options) => finish(&warifu_simulator::run(&options)?, options.json),
        Tool::Replay(options) => replay(&options),
        Tool::Harms(options) => finish(&harms::run(&options)?, options.json),
        Tool::Mutants(options) => finish(&mutants::run(&options)?, options.json),
        Tool::Torment(options) => run_until_interrupted(&options.cluster.common, torment::run(&options)),
        Tool::RaftLines(options) if !options.link.is_empty() => {
            run_until_interrupted(&options.common, slow_links::run(&options))
        }
        Tool::RaftLines(options) => run_until_interrupted(&options.common, raft_lines::run(&options)),
        Tool::DiskFaults(options) => run_until_interrupted(&options.cluster.common, disk_faults::run(&options)),
        Tool::Years(options) => run_until_interrupted(&options.cluster.common, years::run(&options)),
        Tool::Runbooks(options) => run_until_interrupted(&options.common, runbooks::run(&options)),
        Tool::Counts(options) => run_until_interrupted(&options.cluster.common, counts::run(&options)),
        Tool::Memory(options) => run_until_interrupted(&options.cluster.common, memory::run(&options)),
        Tool::Availability(options) => run_until_interrupted(&options.common, availability::run(&options)),
        Tool::Bench(options) => run_until_interrupted(&options.cluster.common, bench::run(&options)),
    }
}

fn replay(options: &ReplayOptions) -> anyhow::Result<ExitCode> {
    let file = std::fs::File::open(&options.file).map_err(ReplayError::from);
    Ok(
        match file.and_then(|file| {
            warifu_simulator::replay(options, BufReader::new(file), io::stdin().lock(), io::stdout().lock())
        }) {
            Ok(0) => ExitCode::from(1),
            Ok(_) => ExitCode::SUCCESS,
            // The reader has seen enough.
            Err(ReplayError::Io(error)) if error.kind() == io::ErrorKind::BrokenPipe => ExitCode::SUCCESS,
            Err(error) => {
                writeln!(io::stderr(), "replay: {}: {error}", options.file.display())?;
                ExitCode::from(2)
            }
        },
    )
}

#[cfg(test)]
mod tests {
    use clap::CommandFactory as _;

    use super::*;

    #[test]
    fn the_command_line_is_consistent() {
        Tool::command().debug_assert();
    }
}
