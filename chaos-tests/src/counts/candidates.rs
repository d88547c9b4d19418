//! One site's part in a batch of fixed candidates. Among random ones, the number that need a power varies by a tenth.

use std::fs::File;
use std::io::Read as _;
use std::path::Path;

use anyhow::{Context as _, bail, ensure};
use tokio::process::Command;
use warifu_threshold::rsa::generate::{Mail, Next, OneThread, Parameters};
use warifu_threshold::rsa::{KeySize, Members, SiteSet};

use super::callgrind;
use super::figures::Counts;
use super::search::Run;
use crate::fixture::{NODES, THRESHOLD};

/// Hidden command that runs [`replay_batch`].
pub(crate) const BATCH_COMMAND: &str = "__batch";
const SITE: u8 = 1;
const FOUND: &str = "the first batch has a key: the search needs another seed";

fn start() -> anyhow::Result<Run> {
    let members = Members::new(THRESHOLD, SiteSet::new(&Vec::from_iter(1..=NODES))?)?;
    Run::start(Parameters::new(members, KeySize::Rsa2048)?)
}

/// Returns what the site receives in each round before the second batch, and the bytes that it sends in the first.
fn record() -> anyhow::Result<(Vec<Mail>, usize)> {
    let mut run = start()?;
    let mut rounds = Vec::new();
    let mut bytes = 0;
    loop {
        let received: Mail =
            run.sent.iter().filter_map(|(from, mail)| Some((*from, mail.get(&SITE)?.clone()))).collect();
        run.round()?;
        match run.sites.get(&SITE).context(FOUND)?.batches() {
            0 => {}
            1 => bytes += run.sent[&SITE].values().map(Vec::len).sum::<usize>(),
            _ => return Ok((rounds, bytes)),
        }
        rounds.push(received);
    }
}

/// Computes the site's answers to the rounds on standard input.
pub(crate) fn replay_batch() -> anyhow::Result<()> {
    let mut recorded = Vec::new();
    std::io::stdin().read_to_end(&mut recorded)?;
    let mut site = start()?.sites.remove(&SITE).context("the site is a member")?;
    for received in postcard::from_bytes::<Vec<Mail>>(&recorded)? {
        let Next::Round(next, _) = site.advance(received, &OneThread)? else { bail!(FOUND) };
        site = next;
    }
    Ok(())
}

pub(super) async fn count(directory: &Path, profiles: Option<&Path>) -> anyhow::Result<Counts> {
    let (rounds, bytes) = tokio::task::spawn_blocking(record).await??;
    let input = directory.join("rounds");
    let profile = directory.join("candidates");
    std::fs::write(&input, postcard::to_vec(&rounds)?)?;
    let mut command = Command::new("env");
    command.args(callgrind::arguments(&profile)).arg(std::env::current_exe()?).arg(BATCH_COMMAND);
    let status = command.stdin(File::open(&input)?).kill_on_drop(true).status().await?;
    ensure!(status.success(), "the batch of candidates failed under valgrind: {status}");
    let instructions = callgrind::read(&profile, profiles, "candidates.node.x1")?;
    Ok(Counts::from([("instructions".to_owned(), instructions as f64), ("bytes".to_owned(), bytes as f64)]))
}
