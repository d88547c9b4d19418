//! The sites' backups, which run under each site's own clock.

use std::collections::BTreeSet;
use std::fs;
use std::time::Duration;

use anyhow::{Context as _, ensure};
use warifu_protocol::NodeId;
use warifu_testkit::Wait;

use super::programs::{output_of, words_of};
use super::stage::Stage;
use crate::commands::at_site;

/// Time for every site to store a point.
const POINT_DEADLINE: Duration = Duration::from_secs(120);

/// A file of a backup point at a site.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct PointFile {
    site: NodeId,
    name: String,
}

impl PointFile {
    pub(super) fn is_daily(&self) -> bool {
        self.name.starts_with("daily-")
    }
}

/// Gives each site a daily point, and a later point from after a rotation of its KEK, as a refresh causes one. The
/// daily point then depends on a retired generation, which ends by age: that is what a wrong clock can delete.
pub(super) async fn make_first(stage: &Stage) -> anyhow::Result<()> {
    for site in stage.nodes() {
        for name in ["backup", "saved"] {
            fs::create_dir(stage.cluster().node_directory(site).join(name))?;
        }
    }
    let first = back_up_until(stage, "a daily point", |files| files.iter().any(|file| file.is_daily())).await?;
    for site in stage.nodes() {
        let output =
            output_of(&mut at_site(stage.cluster(), site, "admin --socket data/admin.sock rotate-kek")).await?;
        ensure!(output.status.success(), "site {site} does not rotate its KEK: {}", words_of(&output));
    }
    let is_replaced = |files: &[&PointFile]| files.iter().all(|file| file.is_daily() || !first.contains(file));
    back_up_until(stage, "a later point", is_replaced).await.map(drop)
}

/// Backs up until the files of every site are as wanted, and returns them.
async fn back_up_until(
    stage: &Stage,
    what: &str,
    is_done: impl Fn(&[&PointFile]) -> bool,
) -> anyhow::Result<BTreeSet<PointFile>> {
    let wait = Wait::at_most(POINT_DEADLINE);
    loop {
        let refusals = back_up_all(stage).await?;
        let files = point_files(stage)?;
        let lacks = |site: &NodeId| !is_done(&Vec::from_iter(files.iter().filter(|file| file.site == *site)));
        let Some(site) = stage.nodes().into_iter().find(lacks) else { return Ok(files) };
        wait.pause().await.with_context(|| format!("site {site} does not get {what}: {refusals:?}"))?;
    }
}

/// Runs the backup of every site once, and returns what those said that failed.
pub(super) async fn back_up_all(stage: &Stage) -> anyhow::Result<Vec<String>> {
    let mut refusals = Vec::new();
    for site in stage.nodes() {
        let mut backup = at_site(stage.cluster(), site, "backup --config config.toml --to backup --keys-to saved");
        let output = output_of(backup.envs(stage.machine(site)?.environment(Vec::new()))).await?;
        if !output.status.success() {
            refusals.push(format!("the backup of site {site} failed: {}", words_of(&output)));
        }
    }
    Ok(refusals)
}

/// Lists the daily files, and the shares of the other points.
pub(super) fn point_files(stage: &Stage) -> anyhow::Result<BTreeSet<PointFile>> {
    let mut files = BTreeSet::new();
    for site in stage.nodes() {
        for entry in fs::read_dir(stage.cluster().node_directory(site).join("backup"))? {
            let name = entry?.file_name().to_string_lossy().into_owned();
            if name.ends_with(".zip") || name.ends_with(".shares") {
                files.insert(PointFile { site, name });
            }
        }
    }
    Ok(files)
}
