//! The console's work list in two clusters that run side by side, so that a busy machine slows both alike.
//!
//! Both have the same holders, and one has a hundred times the other's rows: first suspended holders, then the orders that
//! resume them, and then applications beside those.

#[path = "../../../../coordinator/cli/tests/cluster/applications/applicants.rs"]
mod applicants;

use std::process::Stdio;
use std::time::Duration;

use anyhow::{Context as _, ensure};
use futures::{StreamExt as _, TryStreamExt as _, stream};
use warifu_application::RegistrarClient;
use warifu_client::card::Pin;
use warifu_client::clock::now;
use warifu_core::registry::CredentialRecord;
use warifu_desk::orders::OrderFile;
use warifu_desk::work::{Count, Topic};
use warifu_protocol::credential_history::{DUE_TOTAL_MAX, Duty};
use warifu_protocol::limits::INBOX_COMMAND_ORDERS_MAX;
use warifu_protocol::{InboxCommand, OfficerRole, OrderCommand, Posting};
use warifu_testkit::{DAY, Wait};
use warifu_trial::cluster::{LocalCluster, TrialRegistrar};

use self::applicants::{SharedCard, fill_in, sign};
use super::desk::Console;
use super::population::Population;
use super::sites;
use crate::bench::measuring::medians;
use crate::bench::{Bench, PROGRESS};
use crate::commands::at_desk;
use crate::fixture::Fixture;
use crate::nodes::STEP_DEADLINE;
use crate::report::Goal::AtMost;
use crate::report::Report;

/// One of this many holders has a row, in the quiet cluster and in the one with a backlog.
const OWED_ONE_IN: [u32; 2] = [1_000, 10];
const SETTLING: Duration = Duration::from_secs(600);
const SUBMISSIONS_AT_ONCE: usize = 8;
const NAME: &str = "高橋花子";
const ADDRESS: &str = "試験市1番";

struct Side {
    console: Console,
    fixture: Fixture,
    rows: u32,
}

pub(in crate::bench) async fn run(bench: &Bench, report: &mut Report) -> anyhow::Result<()> {
    ensure!(bench.sizes.size >= OWED_ONE_IN[0], "--size must be at least {}", OWED_ONE_IN[0]);
    let mut sides = [Side::start::<{ OWED_ONE_IN[0] }>(bench).await?, Side::start::<{ OWED_ONE_IN[1] }>(bench).await?];
    compare(bench, &sides, "suspended holders", report, Topic::Holders(Duty::Suspension)).await?;
    PROGRESS.tell("posting orders")?;
    for side in &sides {
        side.order_resumptions().await?;
    }
    compare(bench, &sides, "orders", report, Topic::Approvals).await?;
    PROGRESS.tell("handing applications in")?;
    let mut registrars = Vec::new();
    for side in &mut sides {
        registrars.push(side.receive_applications().await?);
    }
    compare(bench, &sides, "applications, and as many orders", report, Topic::Applications).await
}

/// Times both first pages. A page must have the right count for the topic.
async fn compare(
    bench: &Bench,
    sides: &[Side; 2],
    what: &str,
    report: &mut Report,
    topic: Topic,
) -> anyhow::Result<()> {
    report.section(format!("the work list's first page with {what}"));
    let time = |side: &Side| {
        let rows = side.rows.into();
        let is_cut = matches!(topic, Topic::Holders(_)) && rows >= DUE_TOTAL_MAX;
        let count = if is_cut { Count::AtLeast(DUE_TOTAL_MAX) } else { Count::Exactly(rows) };
        side.console.time("/", &[&format!("{} ({})", topic.title().ja, count.text().ja)])
    };
    let [few, many] = medians(1, bench.sizes.samples, async |_| Ok([time(&sides[0])?, time(&sides[1])?])).await?;
    report.note(&format!("with {}", sides[0].rows), few, "ms");
    report.note(&format!("with {}", sides[1].rows), many, "ms");
    report.aim("growth", many / few, "times", AtMost(1.5));
    Ok(())
}

impl Side {
    async fn start<const ONE_IN: u32>(bench: &Bench) -> anyhow::Result<Self> {
        let suspend = |holder: u32, record: &mut CredentialRecord| {
            record.suspended_by_order = holder.is_multiple_of(ONE_IN);
            record.settle();
        };
        let (mut fixture, _) = Population::found(bench, &format!("one-in-{ONE_IN}"), bench.sizes.size, suspend).await?;
        sites::start_all(&mut fixture.cluster).await?;
        let (desk, rows) = (fixture.cluster.desk(STEP_DEADLINE), bench.sizes.size.div_ceil(ONE_IN));
        let check = async || {
            let listed = desk.sites()?.all_due(Duty::Suspension, now(), now()).await?.len();
            ensure!(listed == rows as usize, "{listed} holders are listed as suspended, instead of {rows}");
            Ok(())
        };
        // After a start the nodes make a snapshot and check all shares, and may answer too late.
        let wait = Wait::at_most(SETTLING).every(Duration::from_secs(5));
        while let Err(error) = check().await {
            wait.pause().await.with_context(|| format!("{error:#}"))?;
        }
        Ok(Self { console: Console::start(&fixture.cluster, None).await?, fixture, rows })
    }

    /// Has the second operator order each resumption by itself, so that each is a row for the first.
    async fn order_resumptions(&self) -> anyhow::Result<()> {
        let (cluster, desk) = (&self.fixture.cluster, self.fixture.cluster.desk(STEP_DEADLINE));
        let officer = cluster.officers.of_role(OfficerRole::Operator, 2).last().context("an operator")?;
        for part in desk.sites()?.all_due(Duty::Suspension, now(), now()).await?.chunks(INBOX_COMMAND_ORDERS_MAX) {
            let mut postings = Vec::new();
            for holder in part.iter().map(|row| &row.history.keys.holder) {
                let command = OrderCommand::Resume { credential: holder.credential };
                let mut order = OrderFile::draft(desk.cluster.cluster, command, holder.version, now(), DAY).0;
                order.approvals.push(officer.approve(&order.body)?);
                let batch = order.body.digest();
                postings.push(Posting { order, batch, by: officer.sign_posting(batch, batch)? });
            }
            desk.sites()?.client().change_inbox(&InboxCommand::Post(postings)).await?;
        }
        Ok(())
    }

    /// Starts a registrar, which ends with the result, and a console that knows it.
    async fn receive_applications(&mut self) -> anyhow::Result<tokio::process::Child> {
        let (cluster, numbers) = (&self.fixture.cluster, 1..=self.rows as usize);
        let line = |number| format!("dentist,{number},{NAME},{},2010-04-20,valid\n", born(number));
        let files = TrialRegistrar::create(cluster, cluster.program(), &String::from_iter(numbers.clone().map(line)))?;
        let mut serve = at_desk(cluster, "registrar serve --config");
        let process = serve.arg(&files.config_file).stdout(Stdio::null()).stderr(Stdio::null()).spawn()?;
        let portal = RegistrarClient::new(&files.connection(cluster, LocalCluster::CLIENT_CA))?;
        warifu_testkit::eventually(async || Ok(portal.key_terms().await?)).await?;
        let submit = async |number| {
            let application =
                fill_in(cluster, number, None, &mut SharedCard::new(cluster, number)?, &Pin::on_reader())?;
            portal.submit(&sign(&application, &files.issuer, NAME)?).await?;
            anyhow::Ok(())
        };
        stream::iter(numbers).map(submit).buffer_unordered(SUBMISSIONS_AT_ONCE).try_collect::<()>().await?;
        self.console = Console::start(cluster, Some(&files)).await?;
        Ok(process)
    }
}

/// Returns the birth date of the applicant with this number.
fn born(number: usize) -> String {
    format!("{}-{:02}-{:02}", 1985 - number / 336 % 40, 1 + number / 28 % 12, 1 + number % 28)
}
