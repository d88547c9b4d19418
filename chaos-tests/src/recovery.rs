//! Measures a backup and a recovery with a tenth of the keys, and with all. The keys are copies of one real RSA key.

use std::path::Path;
use std::process::Stdio;
use std::time::Duration;
use std::{fmt, fs};

use anyhow::{Context as _, ensure};
use clap::Parser;
use serde::Serialize;
use serde_json::Value;
use tokio::process::Command;
use tokio::time::Instant;
use warifu_core::registry::{encode, key, table};
use warifu_measure::Memory;
use warifu_protocol::{Epoch, OfficerRole};
use warifu_testkit::node;
use warifu_trial::cluster::{LocalCluster, NODE_COMMAND};

use crate::command::{ClusterOptions, Outcome, Progress};
use crate::commands::{Commands, text};
use crate::copies::{add_copies, copy_id, open_local};
use crate::fixture::Fixture;
use crate::open_loop::{Load, Phase};

const PROGRESS: Progress = Progress("recovery");
const DEADLINE: Duration = Duration::from_secs(600);
/// Ten times the keys, and a third more for the noise of a shared machine.
const RATIO_MAX: f64 = 13.0;
/// Documents per second during the backup.
const RATE: u32 = 10;
/// The interval at which a command's peak memory is read.
const POLL: Duration = Duration::from_millis(10);

/// Measure the time and memory of a backup and a recovery, and compare them with those for a tenth of the keys.
#[derive(Debug, Parser)]
#[command(name = "recovery", version)]
pub struct Options {
    /// Number of RSA keys.
    #[arg(long, default_value_t = 10_000, value_parser = clap::value_parser!(u32).range(10..))]
    pub keys: u32,
    /// Number of nodes. A majority of them is the threshold, and recovers the cluster.
    #[arg(long, default_value_t = 5, value_parser = clap::value_parser!(u8).range(3..=7))]
    pub nodes: u8,
    #[command(flatten)]
    pub cluster: ClusterOptions,
}

#[derive(Debug, Serialize)]
pub struct Report {
    few: Measurement,
    many: Measurement,
}

#[derive(Debug, Serialize)]
struct Measurement {
    keys: u32,
    steps: Vec<Cost>,
    signing_during_backup: Phase,
}

/// A command's mean time at a site, and the largest peak memory of the command or of its node.
#[derive(Debug, Serialize)]
pub(crate) struct Cost {
    step: &'static str,
    pub(crate) seconds: f64,
    pub(crate) peak_bytes: u64,
}

pub async fn run(options: &Options) -> anyhow::Result<Report> {
    Ok(Report { few: measure(options, options.keys / 10).await?, many: measure(options, options.keys).await? })
}

async fn measure(options: &Options, keys: u32) -> anyhow::Result<Measurement> {
    let (directory, program) = (options.cluster.common.working_directory(PROGRESS)?, options.cluster.program()?);
    let (nodes, majority) = (options.nodes, options.nodes / 2 + 1);
    let mut fixture = Fixture::open(Fixture::found_of(directory.path(), &program, 1, nodes, majority).await?).await?;
    PROGRESS.tell(&format!("loading {keys} keys"))?;
    fill(&mut fixture, keys, nodes).await?;

    let (load, began) = (Load::start(vec![fixture.log_in().await?], RATE)?, Instant::now());
    let cluster = &mut fixture.cluster;
    let mut steps = vec![back_up(cluster, &program, nodes).await?];
    let signing_during_backup = load.stop().await?.between(began, Instant::now());

    let commands = Commands::of(cluster, &program);
    steps.append(&mut recover(cluster, &commands, &program, majority).await?);
    // The command verifies the signature of the request.
    commands.warifu(&["credential", "csr", &copy_id(keys - 1).to_string()]).await?;
    Ok(Measurement { keys, steps, signing_during_backup })
}

/// Gives every node the keys and a journal.
async fn fill(fixture: &mut Fixture, keys: u32, nodes: u8) -> anyhow::Result<()> {
    fixture.take_rsa_doctor().await?;
    let mut epoch = Epoch(0);
    add_copies(fixture, |mut record| {
        epoch = record.epoch;
        let mut pairs = Vec::new();
        for number in 0..keys {
            record.holder = format!("dr-{number}").parse()?;
            pairs.push((key(table::CREDENTIAL, &[copy_id(number).as_ref()]), encode(&record)));
            pairs.push((key(table::HOLDER, &[record.holder.as_str().as_bytes()]), encode(&copy_id(number))));
        }
        Ok(pairs)
    })
    .await?;
    for site in (1..=nodes).map(node) {
        let local = tokio::task::block_in_place(|| open_local(&fixture.cluster, site))?;
        let share = local.share_record(fixture.credential(), epoch)?.context("the node has no share")?;
        let mut shares = vec![share; keys as usize];
        shares.iter_mut().zip(0..).for_each(|(share, number)| share.credential = copy_id(number));
        shares.sort_by_key(|share| share.credential);
        local.store_shares(&shares).await?;

        let directory = fixture.cluster.node_directory(site);
        give_journal(&directory)?;
    }
    for site in 1..=nodes {
        fixture.cluster.start_node(node(site))?;
    }
    fixture.cluster.wait_ready(DEADLINE).await?;
    Ok(())
}

pub(crate) fn give_journal(directory: &Path) -> anyhow::Result<()> {
    ["backup", "saved", "journal"].iter().try_for_each(|name| fs::create_dir(directory.join(name)))?;
    let config = directory.join("config.toml");
    fs::write(
        &config,
        fs::read_to_string(&config)?
            .replace("[node]\n", "[node]\njournal = 'journal'\nallow_backups_on_data_disk = true\n"),
    )?;
    Ok(())
}

pub(crate) async fn back_up(cluster: &LocalCluster, program: &Path, sites: u8) -> anyhow::Result<Cost> {
    at_sites(cluster, program, sites, "backup", "backup --to backup --keys-to saved").await
}

/// Kills all nodes, and brings the first `sites` back from their backups alone.
pub(crate) async fn recover(
    cluster: &mut LocalCluster,
    desk: &Commands,
    program: &Path,
    sites: u8,
) -> anyhow::Result<Vec<Cost>> {
    cluster.kill_all_nodes();
    for site in (1..=sites).map(|site| cluster.node_directory(node(site))) {
        ["data", "keys"].iter().try_for_each(|part| fs::remove_dir_all(site.join(part)))?;
    }
    let step = async |name, rest: &str| {
        at_sites(cluster, program, sites, name, &format!("recover {name} --from backup --keys-from saved {rest}")).await
    };
    let collect = async |step: &str, command: &[&str]| {
        let files =
            Vec::from_iter((1..=sites).map(|site| cluster.node_directory(node(site)).join(format!("{step}.json"))));
        desk.warifu(&[command, &files.iter().map(|file| text(file)).collect::<anyhow::Result<Vec<_>>>()?].concat())
            .await
    };
    let [plan, roster] = ["plan.json", "roster.json"].map(|name| cluster.directory().join(name));
    let (plan, passphrase) = (text(&plan)?, text(&cluster.officers.passphrase_file)?);
    let offer = step("offer", "").await?;
    let outline: Value = serde_json::from_str(&collect("offer", &["recover", "plan", "--json", "--out", plan]).await?)?;
    PROGRESS.tell(&format!("the plan has {} keys", outline["point"]["keys"]))?;
    for key in desk.keys(OfficerRole::SecurityOfficer) {
        desk.warifu(&["recover", "approve", plan, "--yes", "--key", text(key)?, "--passphrase-file", passphrase])
            .await?;
    }
    step("consent", "--yes --plan ../plan.json").await?;
    collect("consent", &["recover", "finish", "--out", plan, "--roster-out", text(&roster)?]).await?;
    let costs = vec![offer, step("apply", "--plan ../plan.json").await?];

    cluster.kill_coordinator(0);
    let config = cluster.coordinator_directory(0).context("a coordinator")?.join("config.toml");
    fs::write(&config, format!("roster = '../roster.json'\n{}", fs::read_to_string(&config)?))?;
    for site in 1..=sites {
        cluster.start_node(node(site))?;
    }
    cluster.start_coordinator(0)?;
    cluster.wait_ready(DEADLINE).await?;
    Ok(costs)
}

/// Runs a command of `warifu-node` at one site after the other, and saves its output under the step's name.
async fn at_sites(
    cluster: &LocalCluster,
    program: &Path,
    sites: u8,
    step: &'static str,
    line: &str,
) -> anyhow::Result<Cost> {
    let (began, mut peak_bytes) = (Instant::now(), 0);
    for site in (1..=sites).map(node) {
        let (directory, mut command) = (cluster.node_directory(site), Command::new(program));
        command
            .arg(NODE_COMMAND)
            .args(line.split_whitespace())
            .args(["--config", "config.toml"])
            .current_dir(&directory);
        let output = fs::File::create(directory.join(format!("{step}.json")))?;
        let mut child = command.stdin(Stdio::null()).stdout(output).kill_on_drop(true).spawn()?;
        while child.try_wait()?.is_none() {
            let memories = child.id().into_iter().chain(cluster.node_process(site)).flat_map(Memory::of);
            peak_bytes = memories.fold(peak_bytes, |peak, memory| memory.peak_bytes.max(peak));
            tokio::time::sleep(POLL).await;
        }
        ensure!(child.wait().await?.success(), "`{line}` failed at site {site}");
    }
    Ok(Cost { step, seconds: began.elapsed().as_secs_f64() / f64::from(sites), peak_bytes })
}

impl Report {
    /// Returns each step's costs, with the growth of its time and of its memory.
    fn pairs(&self) -> impl Iterator<Item = (&Cost, &Cost, [f64; 2])> {
        let both = self.few.steps.iter().zip(&self.many.steps);
        both.map(|(few, many)| {
            (few, many, [many.seconds / few.seconds, many.peak_bytes as f64 / few.peak_bytes as f64])
        })
    }
}

impl Outcome for Report {
    fn passes(&self) -> bool {
        let signing = [&self.few, &self.many].map(|one| &one.signing_during_backup);
        signing.iter().all(|phase| phase.attempted > 0 && phase.failed == 0)
            && self.pairs().flat_map(|(.., ratios)| ratios).all(|ratio| ratio <= RATIO_MAX)
    }
}

impl fmt::Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "at one site, with {} / {} RSA keys", self.few.keys, self.many.keys)?;
        for (few, many, [time, memory]) in self.pairs() {
            let [less, more] = [few, many].map(|cost| cost.peak_bytes / 1_000_000);
            writeln!(
                f,
                "  {:8}{:.1} / {:.1} s, ratio {time:.1}; {less} / {more} MB, ratio {memory:.1}",
                few.step, few.seconds, many.seconds
            )?;
        }
        for one in [&self.few, &self.many] {
            writeln!(f, "signing during the backup of {} keys: {}", one.keys, one.signing_during_backup)?;
        }
        let verdict = if self.passes() { "passed" } else { "FAILED" };
        write!(f, "{verdict}: each ratio must be at most {RATIO_MAX}, and no document may fail")
    }
}
