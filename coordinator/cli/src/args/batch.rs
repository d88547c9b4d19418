//! The command line's side of a batch: its options, its prompts and its report.

use std::path::{Path, PathBuf};

use warifu_client::error::ErrorKind;
use warifu_client::files::{self, MODE_PERSONAL, MODE_SECRET};
use warifu_desk::IfIncomplete;
use warifu_desk::batch::{BatchError, BatchRequest, Line, List, Reading, Report, Status};
use warifu_desk::directory::csv;
use warifu_desk::inbox::{Caveat, Inbox};
use warifu_desk::receipts::ReceiptsFile;
use warifu_protocol::StopCommand;

use super::order::{OrderArgs, announce_suspension};
use super::rows::rows_table;
use crate::console::Console;
use crate::error::CommandError;

/// A list from a spreadsheet.
#[derive(clap::Args, Clone, Debug)]
#[command(next_help_heading = "Batch options")]
pub(crate) struct ListArgs {
    /// Process every line of this list (CSV or Unicode text from a spreadsheet)
    #[arg(long, visible_alias = "csv", value_name = "FILE")]
    pub(crate) list: Option<PathBuf>,

    /// With --list: accept identifiers that look damaged by a spreadsheet
    #[arg(long, requires = "list")]
    as_written: bool,
}

impl ListArgs {
    pub(crate) fn read(&self) -> Result<Option<List>, BatchError> {
        self.list.as_deref().map(|path| List::read(path, self.as_written)).transpose()
    }
}

/// Options of every batch.
#[derive(clap::Args, Clone, Debug)]
#[command(next_help_heading = "Batch options")]
pub(crate) struct BatchArgs {
    /// Show what would happen to each line, and change nothing
    #[arg(long)]
    dry_run: bool,

    /// Process the valid lines even if others are invalid; the exit code is still 1
    #[arg(long)]
    skip_invalid: bool,

    /// Also write the report to this file, as CSV that Excel opens
    #[arg(long, value_name = "FILE")]
    report: Option<PathBuf>,
}

impl BatchArgs {
    /// Returns true if any of the options is given. A single object is then handled as a batch of one.
    pub(crate) const fn is_given(&self) -> bool {
        self.dry_run || self.skip_invalid || self.report.is_some()
    }

    /// Plans a batch and shows it. Then it writes the orders to files, or has them approved and runs the batch.
    pub(crate) async fn run(
        &self,
        request: BatchRequest,
        order: &OrderArgs,
        console: Console,
    ) -> Result<(), CommandError> {
        self.run_for_lines(request, order, console).await.map(drop)
    }

    /// As [`Self::run`], and returns the lines.
    pub(crate) async fn run_for_lines(
        &self,
        request: BatchRequest,
        order: &OrderArgs,
        console: Console,
    ) -> Result<Vec<Line>, CommandError> {
        self.check_report_file()?;
        let inbox = Inbox::for_orders(&order.desk()?, request.is_stopping()).await?;
        let desk = inbox.desk();
        let mut batch = desk.plan_batch(request, &console).await?;
        // The options of a single object become a list too, whose reading says nothing.
        batch.reading.take_if(|_| batch.lines.iter().all(|line| line.line.is_none()));
        Self::print_reading(batch.reading.as_ref(), console);
        desk.agent_warning(batch.plan.orders()).iter().for_each(|text| console.warn(&text.en));
        if self.ends_with_plan(&batch.lines) {
            return self.conclude_plan(batch.lines.clone(), batch.reading, console).map(|()| batch.lines);
        }
        batch.descriptions().iter().for_each(|line| console.print(line));
        let planned = Report::of(batch.lines.clone());
        console.print_lines(rows_table(planned.lines.iter(), &planned.summary()));
        if !order.submits() {
            order.write(desk, batch.plan.orders(), console)?;
            self.write_report(&planned)?;
            return verdict(&planned).map(|()| planned.lines);
        }
        let receipts = order.stop.receipts.as_deref().map(|path| ReceiptsPlace::prepare(path, &planned)).transpose()?;
        announce_suspension(desk, batch.plan.orders(), console);
        console.confirm(&format!("Approve these {} change(s)?", planned.count(Status::Planned)), order.yes)?;
        let approvers = order.approvers(order.if_incomplete(IfIncomplete::Post))?;
        let report = batch.run(desk, approvers, order.stop.wait(), &console).await?;
        let concluded = self.conclude(&report, console);
        receipts.map_or(Ok(()), |place| place.write(&report.receipts, console))?;
        concluded.map(|()| report.lines)
    }

    pub(crate) fn print_reading(reading: Option<&Reading>, console: Console) {
        if let Some(reading) = reading {
            console.print(format!("the list was read as {}", reading.format));
            reading.remarks().iter().for_each(|remark| console.print(&remark.en));
        }
    }

    /// Returns true if nothing is to be done after planning.
    pub(crate) fn ends_with_plan(&self, lines: &[Line]) -> bool {
        let has = |status| lines.iter().any(|line| line.status == status);
        self.dry_run || !has(Status::Planned) || (has(Status::Invalid) && !self.skip_invalid)
    }

    /// Reports a batch that ends with its plan. If invalid lines end it, the table shows only those.
    pub(crate) fn conclude_plan(
        &self,
        lines: Vec<Line>,
        columns: Option<Reading>,
        console: Console,
    ) -> Result<(), CommandError> {
        let report = Report { columns, ..Report::of(lines) };
        let (invalid, valid) = (report.count(Status::Invalid), report.count(Status::Planned));
        let is_shown = |line: &&Line| self.dry_run || invalid == 0 || line.status == Status::Invalid;
        let footer = format!("{}; nothing was changed", report.summary());
        console.data(&report, || rows_table(report.lines.iter().filter(is_shown), &footer));
        self.write_report(&report)?;
        if invalid == 0 { Ok(()) } else { Err(CommandError::InvalidLines { invalid, valid }) }
    }

    /// Reports a batch that has run.
    pub(crate) fn conclude(&self, report: &Report, console: Console) -> Result<(), CommandError> {
        console.data(report, || rows_table(report.lines.iter(), &report.summary()));
        if report.count(Status::InInbox) > 0 {
            console.print("next, the other officers run: warifu officer inbox approve --key KEY");
        }
        if report.count(Status::AwaitsBackup) > 0 {
            console.print("nothing changes until then; run the same command after the sites' next backup to check");
        }
        self.write_report(report)?;
        verdict(report)
    }

    /// Refuses to replace any file but an earlier report, so that a slip cannot destroy the list.
    pub(crate) fn check_report_file(&self) -> Result<(), CommandError> {
        let Some(path) = &self.report else { return Ok(()) };
        let is_report = std::fs::read(path).is_ok_and(|bytes| bytes.starts_with(&csv::<Line>(&[])));
        if path.exists() && !is_report { Err(files::exists(path).into()) } else { Ok(files::check_place(path)?) }
    }

    fn write_report(&self, report: &Report) -> Result<(), CommandError> {
        Ok(self.report.as_deref().map_or(Ok(()), |path| files::replace(path, &csv(&report.lines), MODE_SECRET))?)
    }
}

fn verdict(report: &Report) -> Result<(), CommandError> {
    let open = report.count(Status::Unknown) + report.count(Status::NotSent);
    let refused = report.count(Status::Blocked) + report.count(Status::Failed) + report.count(Status::Invalid);
    let kind = if open > 0 { ErrorKind::Unknown } else { ErrorKind::Refused };
    match open + refused {
        0 if report.count(Status::Suspended) > 0 => Err(Caveat::Suspended.into()),
        0 => Ok(()),
        count => Err(CommandError::LinesNotDone { count, kind }),
    }
}

/// The destination of receipts: a file for a single line, and otherwise a directory.
enum ReceiptsPlace<'a> {
    File(&'a Path),
    Directory(&'a Path),
}

impl<'a> ReceiptsPlace<'a> {
    fn prepare(path: &'a Path, planned: &Report) -> Result<Self, CommandError> {
        if matches!(&planned.lines[..], [Line { line: None, .. }]) && !path.is_dir() {
            files::check_place(path)?;
            return if path.exists() { Err(files::exists(path).into()) } else { Ok(Self::File(path)) };
        }
        files::make_directory(path)?;
        Ok(Self::Directory(path))
    }

    fn write(&self, all: &[ReceiptsFile], console: Console) -> Result<(), CommandError> {
        let (Self::File(place) | Self::Directory(place)) = self;
        for receipts in all {
            let path = match (self, &receipts.stop) {
                (Self::Directory(directory), StopCommand::Order(order)) => {
                    let credential = order.body.command.credential().map(|id| format!("{id}-")).unwrap_or_default();
                    directory.join(format!("{credential}{}.json", order.body.id))
                }
                _ => place.to_path_buf(),
            };
            files::update(&path, &files::json_bytes(receipts), MODE_PERSONAL)?;
        }
        console.print(format!("the receipts of {} stop(s) were written to {}", all.len(), place.display()));
        Ok(())
    }
}
