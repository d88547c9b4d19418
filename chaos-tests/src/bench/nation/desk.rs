//! The desk's work, by the commands and pages that officers use.

use std::fs;
use std::net::SocketAddr;
use std::process::Stdio;
use std::time::Instant;

use anyhow::{Context as _, ensure};
use tokio::io::{AsyncBufReadExt as _, BufReader};
use tokio::process::Child;
use tokio::task::block_in_place;
use warifu_protocol::OfficerRole;
use warifu_testkit::http;
use warifu_trial::cluster::{LocalCluster, TrialRegistrar};

use crate::bench::Bench;
use crate::bench::measuring::{medians, millis};
use crate::commands::{approved, at_desk, key_files};
use crate::report::Report;
use crate::site::import_rsa_keys;

/// Pages of the console, each with its path and a text that one of its rows has.
const PAGES: [(&str, &str, &str); 3] = [
    ("a search in the console", "/holders?q=takahashi", "dr-0"),
    ("the console's facilities", "/lists/facilities", "2710000001"),
    ("the console's sessions", "/lists/sessions", "dr-"),
];

pub(super) async fn measure(bench: &Bench, cluster: &LocalCluster, report: &mut Report) -> anyhow::Result<()> {
    report.section("the desk");
    // The copies did not come through this desk, so it has to learn their keys once.
    report.note("a first import", 1.0 / import_rsa_keys(cluster, "first", 1).await?, "s");
    report.note("keys imported", import_rsa_keys(cluster, "later", bench.sizes.keys).await?, "/s");

    fs::write(cluster.directory().join("holders.csv"), "holder,common_name,serial_number\nnew,TRIAL Ishi,NEW\n")?;
    let enrol = "credential enrol --deal --suite rsa-2048 --csv holders.csv";
    let took = millis(approved(cluster, OfficerRole::SecurityOfficer, enrol)).await?;
    report.note("an enrolment with a dealt key", took, "ms");

    let console = Console::start(cluster, None).await?;
    for (name, path, row) in PAGES {
        let [millis] = medians(0, bench.sizes.samples, async |_| Ok([console.time(path, &[row])?])).await?;
        report.note(name, millis, "ms");
    }
    Ok(())
}

/// An operator's console, which ends when this is dropped.
pub(super) struct Console {
    _process: Child,
    pub(super) address: SocketAddr,
    pub(super) cookie: String,
}

impl Console {
    pub(super) async fn start(cluster: &LocalCluster, registrar: Option<&TrialRegistrar>) -> anyhow::Result<Self> {
        let mut command = at_desk(cluster, "console --officer");
        if let Some(registrar) = registrar {
            command.env("WARIFU_REGISTRAR", &registrar.url).env("WARIFU_REGISTRAR_CA", &registrar.ca_file);
        }
        let mut process =
            command.args(key_files(cluster, OfficerRole::Operator).next()).stdout(Stdio::piped()).spawn()?;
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
