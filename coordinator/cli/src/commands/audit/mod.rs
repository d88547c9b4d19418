//! `warifu audit`: the auditor's commands.

mod attest;
mod check;
mod prove;
mod reconcile;
mod report;
mod retention;
mod search;
mod source;
mod verify;

use crate::console::Console;
use crate::error::{CommandError, Exit};

#[derive(clap::Subcommand, Debug)]
pub(crate) enum AuditCommand {
    /// Search the sites' audit logs by holder, time, facility, document and kind of event
    #[command(after_help = search::AFTER_HELP)]
    Search(Box<search::SearchArgs>),
    /// Collect the evidence that a holder's card authorized a signed document, or that the cluster did not sign it
    #[command(after_help = prove::AFTER_HELP)]
    Prove(Box<prove::ProveArgs>),
    /// Find the signed documents in a directory that no log has
    #[command(after_help = reconcile::AFTER_HELP)]
    Reconcile(Box<reconcile::ReconcileArgs>),
    /// Verify evidence or a report, offline
    #[command(after_help = verify::AFTER_HELP)]
    Verify(verify::VerifyArgs),
    /// Write the assessment report of a period: criteria, keys, revocations, alarms and plots
    #[command(after_help = report::AFTER_HELP)]
    Report(Box<report::ReportArgs>),
    /// Add the custodian's or the CA's attestations to a report, and sign it
    #[command(after_help = attest::AFTER_HELP)]
    Attest(Box<attest::AttestArgs>),
    /// Check a node's audit archive or a copy of it, offline
    #[command(after_help = check::AFTER_HELP)]
    Check(check::CheckArgs),
    /// Set how long the nodes keep the audit log and cards' certificates
    #[command(after_help = retention::RETENTION_HELP)]
    Retention(Box<retention::RetentionArgs>),
    /// Erase records that the retention rule no longer requires
    #[command(after_help = retention::ERASE_HELP)]
    Erase(Box<retention::EraseArgs>),
}

pub(crate) async fn run(command: AuditCommand, console: Console) -> Result<Exit, CommandError> {
    match command {
        AuditCommand::Search(args) => search::run(&args, console).await,
        AuditCommand::Prove(args) => prove::run(&args, console).await,
        AuditCommand::Reconcile(args) => reconcile::run(&args, console).await,
        AuditCommand::Verify(args) => verify::run(&args, console),
        AuditCommand::Report(args) => report::run(&args, console).await,
        AuditCommand::Attest(args) => attest::run(&args, console),
        AuditCommand::Check(args) => check::run(&args, console),
        AuditCommand::Retention(args) => retention::set(&args, console).await,
        AuditCommand::Erase(args) => retention::erase(&args, console).await,
    }
}
