//! The desk's work, by the commands and pages that officers use.

use std::fs;
use std::net::SocketAddr;
use std::process::Stdio;
use std::time::Instant;

use anyhow::{Context as _, ensure};
use tokio::io::{AsyncBufReadExt as _, BufReader};
use tokio::process::Child;
use tokio::task::block_in_place;
use warifu_core::map_items::MapItems as _;
use warifu_measure::median;
use warifu_node::base::all_cores::AllCores;
use warifu_protocol::OfficerRole;
use warifu_testkit::http;
use warifu_trial::cluster::LocalCluster;

use super::report::{Aim, Figures};
use crate::commands::{Commands, text};

/// Each figure is the median of this many enrolments, or of requests for a page.
const ENROLMENTS: u32 = 7;
const VIEWS: u32 = 21;

/// The console's pages: the path, a text of a row, and the names of the figure and of its growth.
const PAGES: [(&str, &str, &str, &str); 3] = [
    ("/holders?q=takahashi", "dr-0", "console: search for holders, ms", "growth of a search in the console"),
    ("/lists/facilities", "2710000001", "console: facilities, ms", "growth of the console's facilities"),
    ("/lists/sessions", "dr-", "console: sessions, ms", "growth of the console's sessions"),
];

/// Imports new keys with their certificates, and returns the keys per second.
pub(super) async fn import(cluster: &LocalCluster, commands: &Commands, name: &str, keys: u32) -> anyhow::Result<f64> {
    let directory = cluster.directory().join(name);
    fs::create_dir(&directory)?;
    let deposit =
        |number| cluster.deposit_second_key(&directory, &format!("{name}-{number}")).map_err(anyhow::Error::from);
    block_in_place(|| AllCores.map_items((0..keys).collect(), deposit)).into_iter().collect::<Result<(), _>>()?;
    let begun = Instant::now();
    commands.approved(OfficerRole::SecurityOfficer, &["credential", "import", "--rsa-key", text(&directory)?]).await?;
    Ok(f64::from(keys) / begun.elapsed().as_secs_f64())
}

pub(super) async fn measure(
    cluster: &LocalCluster,
    commands: &Commands,
    keys: u32,
    figures: &mut Figures,
) -> anyhow::Result<()> {
    // The copies did not come through this desk, so it has to learn their keys once.
    figures.note(
        "a first import, at a desk that lacks the cluster's keys, s",
        1.0 / import(cluster, commands, "first", 1).await?,
    )?;
    let millis = 1e3 / import(cluster, commands, "later", keys).await?;
    figures.judge("an imported key, ms", millis, Aim::Flat("growth of an imported key"))?;

    let (list, mut seconds) = (cluster.directory().join("holders.csv"), Vec::new());
    for number in 0..ENROLMENTS {
        fs::write(&list, format!("holder,common_name,serial_number\nnew-{number},TRIAL Ishi,NEW-{number}\n"))?;
        let (enrol, begun) =
            (["credential", "enrol", "--deal", "--suite", "rsa-2048", "--csv", text(&list)?], Instant::now());
        commands.approved(OfficerRole::SecurityOfficer, &enrol).await?;
        seconds.push(begun.elapsed().as_secs_f64());
    }
    figures.judge("an enrolment with a dealt key, s", median(&seconds), Aim::Flat("growth of an enrolment"))?;
    let console = Console::start(cluster, commands).await?;
    for (path, row, what, growth) in PAGES {
        let millis = (0..VIEWS).map(|_| console.time(path, &[row])).collect::<anyhow::Result<Vec<_>>>()?;
        figures.judge(what, median(&millis), Aim::Flat(growth))?;
    }
    Ok(())
}

/// An operator's console, which ends when this is dropped.
pub(super) struct Console {
    _process: Child,
    address: SocketAddr,
    cookie: String,
}

impl Console {
    pub(super) async fn start(cluster: &LocalCluster, commands: &Commands) -> anyhow::Result<Self> {
        let mut command = commands.in_directory(cluster, "console --officer");
        let mut process = command.args(commands.keys(OfficerRole::Operator).next()).stdout(Stdio::piped()).spawn()?;
        let output = process.stdout.as_mut().context("the console's output")?;
        let line = BufReader::new(output).lines().next_line().await?.context("the console did not start")?;
        let (address, entrance) =
            line.split_once("http://").and_then(|(_, url)| url.split_once('/')).context("its address")?;
        let address = address.parse()?;
        let head = http::get(address, &format!("/{entrance}")).await?.head;
        let cookie = head.lines().find_map(|line| line.strip_prefix("set-")?.split(';').next()).context("a cookie")?;
        Ok(Self { _process: process, address, cookie: cookie.to_owned() })
    }

    /// Returns the milliseconds for a page, which must have these texts.
    pub(super) fn time(&self, path: &str, rows: &[&str]) -> anyhow::Result<f64> {
        let begun = Instant::now();
        let page = block_in_place(|| http::send(self.address, &format!("GET {path}"), &[self.cookie.as_str()], ""))?;
        let is_complete = page.status == 200 && rows.iter().all(|row| page.body.contains(*row));
        ensure!(is_complete, "{path} lacks its rows: {}", page.text());
        Ok(1e3 * begun.elapsed().as_secs_f64())
    }
}
