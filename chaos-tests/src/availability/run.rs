//! The steps of `availability`.

use std::path::Path;
use std::time::Duration;

use clap::ValueEnum as _;
use tokio::time::{Instant, sleep};

use super::clinic::Clinic;
use super::faults::{Struck, strike};
use super::goals::{Measured, Requests};
use super::options::Options;
use super::programs::combine;
use super::rows::{Fault, Row};
use super::stage::Stage;
use super::{backups, idle};
use crate::command::{Progress, value_name};
use crate::half_faults::Reading;
use crate::nodes::newest_status;
use crate::report::Report;

const PROGRESS: Progress = Progress("availability");
/// The first requests make connections and fill caches, and are not counted.
const WARM_UP: Duration = Duration::from_secs(5);
/// Different complaints of the lights that a row reports.
const COMPLAINTS_SHOWN: usize = 5;

pub(crate) async fn run(options: &Options) -> anyhow::Result<Report> {
    let mut directory = options.common.working_directory(PROGRESS)?;
    directory.disable_cleanup(options.keep);
    let directory = directory.path();
    let program = combine(options.programs.as_deref(), &directory.join("programs"))?;
    let baseline = options.idle_baseline.as_deref().map(|path| combine(Some(path), &directory.join("baseline")));
    let baseline = baseline.transpose()?;
    let rows: Vec<(String, Option<Fault>)> = match options.busy_minutes {
        Some(minutes) => vec![(format!("busy-{minutes}-minutes"), Some(Fault::BusyMachine))],
        None => {
            let is_selected = |row: &&Row| options.only.is_empty() || options.only.contains(row);
            Row::value_variants().iter().filter(is_selected).map(|row| (value_name(*row), row.fault())).collect()
        }
    };
    let work = async |report: &mut Report| {
        for (name, fault) in &rows {
            report.section(name);
            let outcome = match fault {
                Some(fault) => measure(*fault, &directory.join(name), &program, options, report).await,
                None => {
                    let length = Duration::from_secs(options.idle_seconds);
                    idle::measure(directory, &program, baseline.as_deref(), length, report).await
                }
            };
            // The other rows have clusters of their own.
            if let Err(error) = outcome {
                report.check(format!("{error:#}"), false);
            }
        }
        if options.keep {
            report.remark(format!("disks and logs: {}", directory.display()));
        }
        Ok(())
    };
    Ok(Report::of(PROGRESS, work).await)
}

async fn measure(
    fault: Fault,
    directory: &Path,
    program: &Path,
    options: &Options,
    report: &mut Report,
) -> anyhow::Result<()> {
    let mut stage = Stage::set(directory, program, Some(fault)).await?;
    let clinic = Clinic::open(&stage, options.rate).await?;
    if fault == Fault::Clocks {
        backups::make_first(&stage).await?;
    }
    sleep(WARM_UP).await;
    let term = newest_status(stage.cluster()).await?.term;
    let (from, watch) = (Instant::now(), stage.lights.watch());
    let Struck { until, parts, lost_backups, notes } = strike(&mut stage, fault, options).await?;
    let readings = watch.finish().await?;
    let (documents, logins) = clinic.close().await?;
    stage.fixture.cluster.check_processes()?;

    let measured = Measured {
        documents: Requests::of(&documents, from, until),
        logins: Requests::of(&logins, from, until),
        elections: newest_status(stage.cluster()).await?.term.saturating_sub(term),
        red_readings: readings.iter().filter(|reading| !reading.complaints().is_empty()).count(),
        lost_backups,
    };
    measured.judge(fault, report);
    let names_all = |reading: &&Reading| !parts.is_empty() && parts.iter().all(|part| part.is_named_in(reading));
    if let Some(reading) = readings.iter().find(names_all) {
        report.note("the lights name every faulty part after", (reading.at - from).as_secs_f64(), "s");
    }
    notes.into_iter().chain(first_complaints(&readings, from)).for_each(|text| report.remark(text));
    Ok(())
}

/// Returns the first complaints that differ in more than their numbers, each with its time.
fn first_complaints(readings: &[Reading], from: Instant) -> Vec<String> {
    let (mut kinds, mut shown) = (Vec::new(), Vec::new());
    for reading in readings {
        for complaint in reading.complaints() {
            let kind = complaint.replace(|letter: char| letter.is_ascii_digit(), "");
            if shown.len() < COMPLAINTS_SHOWN && !kinds.contains(&kind) {
                kinds.push(kind);
                shown.push(format!("at {:.0} s, {complaint}", (reading.at - from).as_secs_f64()));
            }
        }
    }
    shown
}
