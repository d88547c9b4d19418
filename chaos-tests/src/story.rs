//! A sequence of key operations on a real cluster under signing load, as `years` and `bench custody` run it.

use std::collections::BTreeMap;
use std::time::Duration;

use anyhow::ensure;
use tokio::time::{Instant, sleep};
use warifu_protocol::{CredentialId, Epoch, NodeId};

use crate::fixture::Fixture;
use crate::load::{Attempts, Load, NUMBERS_SPENT};
use crate::report::Report;
use crate::site::{self, Bulk, FOLLOW_DEADLINE};

/// Time for all bulk work of one kind.
const BULK_DEADLINE: Duration = Duration::from_secs(3_600);
/// Signing before the first step and after the last.
const QUIET: Duration = Duration::from_secs(5);

pub(crate) struct Story<'a> {
    pub(crate) fixture: Fixture,
    report: &'a mut Report,
    /// The name, beginning and end of each step so far.
    steps: Vec<(String, Instant, Instant)>,
}

impl<'a> Story<'a> {
    pub(crate) const fn new(fixture: Fixture, report: &'a mut Report) -> Self {
        Self { fixture, report, steps: Vec::new() }
    }

    /// Does the steps while the loads go on. Every document must be signed.
    pub(crate) async fn run(
        mut self,
        loads: Vec<Load>,
        steps: impl AsyncFnOnce(&mut Self) -> anyhow::Result<()>,
    ) -> anyhow::Result<()> {
        let started = Instant::now();
        self.quiet(QUIET).await?;
        if let Err(error) = steps(&mut self).await {
            self.report.check(format!("{error:#}"), false);
        }
        sleep(QUIET).await;
        let (ended, is_spent) = (Instant::now(), loads.iter().any(Load::is_spent));
        let mut attempts = Attempts::default();
        for load in loads {
            attempts = attempts.and(load.stop().await?);
        }
        self.report.section("signing meanwhile");
        for (name, from, until) in self.steps {
            self.report.remark(format!("{name}:\n{}", attempts.between(from, until)));
        }
        attempts.between(started, ended).require_signed("in all", self.report);
        ensure!(!is_spent, NUMBERS_SPENT);
        Ok(())
    }

    /// Does one step, whose work says what came of it. No process may end meanwhile.
    pub(crate) async fn step(
        &mut self,
        name: &str,
        work: impl AsyncFnOnce(&mut Self) -> anyhow::Result<String>,
    ) -> anyhow::Result<()> {
        self.report.section(name);
        let from = Instant::now();
        let result = work(self).await;
        self.steps.push((name.to_owned(), from, Instant::now()));
        self.report.note("time", from.elapsed().as_secs_f64(), "s");
        self.report.remark(result?);
        Ok(self.fixture.cluster.check_processes()?)
    }

    pub(crate) fn bulk(&self) -> Bulk<'_> {
        self.fixture.bulk(self.report.progress, BULK_DEADLINE)
    }

    /// A step in which nothing happens but signing.
    pub(crate) async fn quiet(&mut self, time: Duration) -> anyhow::Result<()> {
        let wait = async |_: &mut Self| {
            sleep(time).await;
            Ok("signing alone".to_owned())
        };
        self.step("nothing else", wait).await
    }

    /// A step in which the nodes generate Ed25519 keys, in ceremonies of `batch`.
    pub(crate) async fn enrol(&mut self, count: u32, batch: u32) -> anyhow::Result<()> {
        let enrol = async |story: &mut Self| {
            let credentials = story.bulk().enrol(count, batch).await?;
            Ok(format!("{} keys are generated, and no node holds a complete one", credentials.len()))
        };
        self.step(&format!("enrol {count} holders by batch key generation"), enrol).await
    }

    pub(crate) async fn import_rsa_keys(&mut self, count: u32) -> anyhow::Result<()> {
        if count == 0 {
            return Ok(());
        }
        let import = async |story: &mut Self| {
            let rate = site::import_rsa_keys(&story.fixture.cluster, "second", count).await?;
            Ok(format!("one command imports {rate:.1} a second"))
        };
        self.step(&format!("make and import {count} RSA keys"), import).await
    }

    /// Three steps: a node that has lost its disk gets a new store and its shares, and the keys of these epochs are
    /// refreshed.
    pub(crate) async fn readmit(&mut self, node: NodeId, epochs: &BTreeMap<CredentialId, Epoch>) -> anyhow::Result<()> {
        let admit = async |story: &mut Self| {
            site::replace_store(&mut story.fixture.cluster, node).await?;
            story.fixture.cluster.wait_ready(FOLLOW_DEADLINE).await?;
            Ok("confirmed under new keys".to_owned())
        };
        self.step(&format!("admit node {node} on an empty store, by order of two security officers"), admit).await?;
        self.step(&format!("repair the shares of node {node}"), async |story| story.repaired(node).await).await?;
        let name = "the keys on the lost disk are refreshed without an order, which makes its shares useless";
        let sites = self.fixture.cluster.running().count();
        self.step(name, async |story| story.refreshed(epochs, sites).await).await
    }

    /// Waits until a site has all shares again.
    pub(crate) async fn repaired(&self, node: NodeId) -> anyhow::Result<String> {
        let count = self.bulk().until_repaired(node).await?;
        Ok(format!("node {node} holds its shares of all {count} keys"))
    }

    /// Waits until all these keys have new shares at so many sites.
    pub(crate) async fn refreshed(
        &self,
        epochs: &BTreeMap<CredentialId, Epoch>,
        sites: usize,
    ) -> anyhow::Result<String> {
        let count = self.bulk().until_refreshed(epochs, sites).await?;
        Ok(format!("{count} keys have new shares at {sites} nodes"))
    }
}
