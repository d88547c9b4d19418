//! `runbooks`: runs every command of the deployment guide, the desk guide and the runbooks on a simulated cluster.

mod documents;
mod effort;
mod machines;
mod person;
mod walk;

use std::collections::BTreeMap;
use std::fmt;
use std::os::unix::process::CommandExt as _;
use std::path::{Path, PathBuf};
use std::time::Instant;

use anyhow::{Context as _, bail, ensure};
use clap::Parser;
use serde::Serialize;

use crate::command::{CommonOptions, Outcome, Progress};
use documents::Written;
use effort::Effort;
use machines::{Machines, PEOPLE};
use walk::{Step, Walk};
use warifu_document::sample;

/// Runs each command of deploy/README.md, coordinator/ca/desk/README.md and the runbooks, as written, on a simulated
/// cluster. Six sites, two coordinators, the CA's desk and a clinic each have their own files, users and network
/// address. Machines lose power, are replaced by spare ones, and come back.
///
/// Needs root, loop devices, `mkfs.ext4`, `unshare`, `ip`, `openssl`, `curl` and `python3`. The files in
/// chaos-tests/runbooks say where and how each command runs, or why it is skipped. It also counts the commands of a
/// recovery and each person's for creating the cluster, and compares the latter with that person's checklist. Exits
/// with 1 if a command fails or has no step there, or if there are too many.
#[derive(Debug, Clone, Parser)]
#[command(name = "runbooks", version)]
#[command(
    after_help = "Examples:\n  chaos runbooks\n  chaos runbooks --list\n  chaos runbooks --until deploy/runbooks/kek.md --wait"
)]
pub struct Options {
    /// Directory with the programs `warifu`, `warifu-node` and `warifu-coordinator`. Default: that of this program.
    #[arg(long, value_name = "DIR")]
    pub programs: Option<PathBuf>,
    /// The checkout whose documents and steps are run. Default: the one that this program was built from.
    #[arg(long, value_name = "DIR", default_value = walk::REPOSITORY, hide_default_value = true)]
    pub checkout: PathBuf,
    /// Runs only these documents after the deployment guide and the desk guide. Some need what earlier ones leave.
    #[arg(long, value_name = "DOCUMENT", num_args = 1..)]
    pub only: Vec<String>,
    /// Lists the documents and their skipped commands without running anything.
    #[arg(long)]
    pub list: bool,
    /// Stops after this document, given by its path from the repository root.
    #[arg(long, value_name = "DOCUMENT")]
    pub until: Option<String>,
    /// After a failure, prints how to enter the machines and waits for Enter. It then reloads the documents and steps,
    /// and retries the command.
    #[arg(long)]
    pub wait: bool,
    /// Directory and output.
    #[command(flatten)]
    pub common: CommonOptions,
}

impl Options {
    /// Reads the steps of the chosen documents.
    fn walks(&self) -> anyhow::Result<Vec<Walk>> {
        let mut walks = walk::read(&self.checkout)?;
        if !self.only.is_empty() {
            walks.retain(|walk| FOUNDATIONS.contains(&walk.document.as_str()) || self.only.contains(&walk.document));
        }
        Ok(walks)
    }
}

/// The machines that run from the start. Steps switch on further ones.
const MACHINES: [&str; 11] = [
    "site-1",
    "site-2",
    "site-3",
    "site-4",
    "site-5",
    "site-6",
    "coordinator-1",
    "coordinator-2",
    "desk",
    "clinic",
    "ca",
];
/// The documents that create the cluster and its first holder, which all others need.
const FOUNDATIONS: [&str; 2] = ["deploy/README.md", "coordinator/ca/desk/README.md"];
/// The file in which scripts find the last command's output.
const SAID: &str = ".said";
/// Set in the process that has a network of its own.
const INSIDE: &str = "WARIFU_RUNBOOKS_INSIDE";

#[derive(Debug, Clone, Serialize)]
pub struct Chapter {
    pub document: String,
    pub run: usize,
    /// Commands that are not run, with the reason.
    pub listed: Vec<(String, String)>,
    pub seconds: f64,
}

#[derive(Debug, Clone, Serialize)]
pub struct Report {
    pub chapters: Vec<Chapter>,
    /// The number of commands that each person types to create the cluster.
    pub commands_by_person: BTreeMap<String, usize>,
    /// The number of commands that everybody together types to recover it.
    pub commands_to_recover: usize,
    /// The command that failed, with its output.
    pub failure: Option<String>,
    /// True if the commands were only paired with their steps, and nothing was run.
    pub is_listing: bool,
    pub seconds: f64,
}

impl Outcome for Report {
    fn passes(&self) -> bool {
        self.failure.is_none() && !self.chapters.is_empty()
    }
}

impl fmt::Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (mut run, mut listed) = (0, 0);
        for chapter in &self.chapters {
            writeln!(f, "  {:>6.1} s  {:>3} run  {}", chapter.seconds, chapter.run, chapter.document)?;
            for (command, reason) in &chapter.listed {
                writeln!(f, "                     not run: `{command}`: {reason}")?;
            }
            (run, listed) = (run + chapter.run, listed + chapter.listed.len());
        }
        let counts: Vec<String> = self.commands_by_person.iter().map(|(who, count)| format!("{who} {count}")).collect();
        writeln!(f, "commands until five sites are ready: {}", counts.join(", "))?;
        writeln!(f, "commands to recover five sites and a coordinator: {}", self.commands_to_recover)?;
        if let Some(failure) = &self.failure {
            writeln!(f, "{failure}")?;
        }
        if self.is_listing {
            return write!(f, "nothing was run: {run} commands have a step, and {listed} are listed");
        }
        let verdict = if self.passes() { "PASS" } else { "FAIL" };
        write!(f, "{verdict}: {run} commands run, {listed} listed; {:.1} s", self.seconds)
    }
}

/// Runs the commands of all documents.
///
/// # Errors
/// Fails if a command has no step, or if the machines cannot be created.
pub async fn run(options: &Options) -> anyhow::Result<Report> {
    let progress = Progress("runbooks");
    let all = walk::read(&options.checkout)?;
    let mut walks = options.walks()?;
    let start = Instant::now();
    let commands_by_person = Effort::of(&walks)?.counts();
    let commands_to_recover = effort::of_recovery(&all)?;
    let mut report = Report {
        chapters: Vec::new(),
        commands_by_person,
        commands_to_recover,
        failure: None,
        is_listing: options.list,
        seconds: 0.0,
    };
    if options.list {
        report.chapters = walks.iter().map(chapter).collect();
        return Ok(report);
    }
    if std::env::var_os(INSIDE).is_none() {
        return Err(enter_network());
    }
    let last = options.until.as_deref().unwrap_or_default();
    for document in options.until.iter().chain(&options.only) {
        ensure!(walks.iter().any(|walk| walk.document == *document), "there is no document {document}");
    }
    let directory = options.common.working_directory(progress)?;
    let mut machines = start_machines(options, directory.path(), &all).await?;
    let mut at = "desk".to_owned();
    for number in 0..walks.len() {
        let (begun, mut place) = (Instant::now(), 0);
        while let Some((written, step)) = walks[number].steps.get(place) {
            place += 1;
            if step.listed.is_some() {
                continue;
            }
            at = step.at.clone().unwrap_or(at);
            let what = written.as_ref().map_or_else(|| " an instruction in prose".to_owned(), Written::to_string);
            let who = step.by.as_ref().map_or_else(|| format!("at {at}"), |people| format!("by {people}"));
            let what = format!("{}:{what} {who}", walks[number].document);
            progress.tell(&what)?;
            let Err(error) = run_step(&mut machines, &at, written.as_ref(), step).await else { continue };
            place -= 1;
            let failure = format!("{what}: {error:#}");
            if !options.wait {
                report.failure = Some(failure);
                break;
            }
            progress.tell(&failure)?;
            walks = read_again(options, &machines, progress).await?;
        }
        let mut done = chapter(&walks[number]);
        done.run = commands_run(&walks[number].steps[..place]);
        done.seconds = begun.elapsed().as_secs_f64();
        report.chapters.push(done);
        if report.failure.is_some() || walks[number].document == last {
            break;
        }
    }
    if report.failure.is_none() {
        report.failure = Effort::of(&walks)?.compare(&machines.people).err().map(|error| format!("{error:#}"));
    }
    report.seconds = start.elapsed().as_secs_f64();
    Ok(report)
}

/// Starts the first machines, with a prescription to sign and the CA's server for CRLs.
async fn start_machines(options: &Options, directory: &Path, walks: &[Walk]) -> anyhow::Result<Machines> {
    let own = std::env::current_exe()?;
    let programs = options.programs.as_deref().or_else(|| own.parent()).context("a directory")?;
    let machines = Machines::start(directory, &options.checkout, programs, &MACHINES)?;
    let document = sample::prescription("11111111-1111-4111-8111-111111111111");
    std::fs::write(machines.people.join("prescription.xml"), document)?;
    machines.install(documents::ADMIN, &format!("#!/bin/sh\nexec {} \"$@\"\n", admin(walks)?))?;
    let serve = "take-name crl.example.jp; mkdir published\n\
        (trap '' HUP; cd published && setsid python3 -m http.server 80 >/dev/null 2>&1 &)";
    must(&machines, "ca", Some(serve.to_owned())).await.context("starting the CRL server")?;
    Ok(machines)
}

/// Waits for Enter, and reloads the documents and their steps.
async fn read_again(options: &Options, machines: &Machines, progress: Progress) -> anyhow::Result<Vec<Walk>> {
    for name in machines.running() {
        let words = machines.at(name)?;
        let words: Vec<_> = words.get_args().map(|word| word.to_string_lossy()).collect();
        progress.tell(&format!("{name}: nsenter {} bash", words.join(" ")))?;
    }
    loop {
        progress.tell("press Enter to retry this command")?;
        // A thread of its own: the runtime would wait for one of its own at Ctrl-C.
        let (told, typed) = tokio::sync::oneshot::channel();
        std::thread::spawn(move || told.send(std::io::stdin().read_line(&mut String::new())));
        ensure!(typed.await?? > 0, "standard input is closed");
        match options.walks() {
            Ok(walks) => return Ok(walks),
            Err(error) => progress.tell(&format!("{error:#}"))?,
        }
    }
}

/// Summarises a document before its commands run.
fn chapter(walk: &Walk) -> Chapter {
    let listed =
        |(written, step): &(Option<Written>, Step)| Some((written.as_ref()?.text.clone(), step.listed.clone()?));
    let listed = walk.steps.iter().filter_map(listed).collect();
    Chapter { document: walk.document.clone(), run: commands_run(&walk.steps), listed, seconds: 0.0 }
}

fn commands_run(steps: &[(Option<Written>, Step)]) -> usize {
    steps.iter().filter(|(written, step)| written.is_some() && step.listed.is_none()).count()
}

/// Re-executes this program in an empty network namespace. Returns only on failure.
fn enter_network() -> anyhow::Error {
    let own = match std::env::current_exe() {
        Ok(own) => own,
        Err(error) => return error.into(),
    };
    if !rustix::process::geteuid().is_root() {
        return anyhow::anyhow!("this needs root: it creates simulated machines with their own users and networks");
    }
    let mut inside = std::process::Command::new("unshare");
    inside.args(["--net", "--mount"]).arg(own).args(std::env::args_os().skip(1)).env(INSIDE, "1");
    anyhow::Error::from(inside.exec()).context("unshare of util-linux")
}

/// Runs one command, with its `before` and `after` scripts, on one or more machines.
async fn run_step(machines: &mut Machines, at: &str, written: Option<&Written>, step: &Step) -> anyhow::Result<()> {
    step.switch_off.split_whitespace().try_for_each(|name| machines.switch_off(name))?;
    step.switch_on.split_whitespace().try_for_each(|name| machines.switch_on(name))?;
    for who in step.by.as_deref().unwrap_or(at).split(' ') {
        let has_no_machine = step.by.is_some() && !MACHINES.contains(&who);
        let machine = if has_no_machine { "desk" } else { who };
        let own_directory = |text: String| match step.by {
            Some(_) => format!("(cd {PEOPLE}/{}/{who} || exit\n{text}\n)", effort::DIRECTORIES),
            None => text,
        };
        let here = |script: &str| own_directory(walk::fill(script, who));
        must(machines, machine, step.before.as_deref().map(here)).await.context("before it")?;
        let Some(written) = written else { continue };
        let mut text = step.typed(written, who)?;
        // Prose may omit the leading `warifu`.
        let first = text.split(' ').next().unwrap_or_default();
        if warifu::command().find_subcommand(first).is_some() {
            text = format!("warifu {text}");
        }
        let done = person::types(machines, machine, &own_directory(text), step.until.as_deref()).await?;
        if done.code != Some(step.code) {
            bail!("exit code {:?} at {machine}\n{}", done.code, done.said);
        }
        if let Some(words) = step.says.as_ref().filter(|words| !done.said.contains(*words)) {
            bail!("the output at {machine} does not contain `{words}`:\n{}", done.said);
        }
        std::fs::write(machines.people.join(SAID), done.said)?;
        must(machines, machine, step.after.as_deref().map(here)).await.context("after it")?;
    }
    Ok(())
}

/// Runs a script that must succeed.
async fn must(machines: &Machines, at: &str, script: Option<String>) -> anyhow::Result<()> {
    let Some(script) = script else { return Ok(()) };
    let done = person::types(machines, at, &format!("set -e\n{script}\nset +e"), None).await?;
    ensure!(done.code == Some(0), "exit code {:?} at {at} of\n{script}\n{}", done.code, done.said);
    Ok(())
}

/// Returns the command that the runbooks abbreviate as `ADMIN`.
fn admin(walks: &[Walk]) -> anyhow::Result<String> {
    let mut commands =
        walks.iter().flat_map(|walk| &walk.steps).filter_map(|(written, _)| Some(&written.as_ref()?.text));
    let found = commands.find(|text| text.starts_with("sudo") && text.ends_with("admin.sock"));
    found.cloned().context("no document says what `ADMIN` stands for")
}
