//! The options for orders that stop signing, and their receipts.

use std::path::PathBuf;

use warifu_client::files::{self, MODE_PERSONAL};
use warifu_desk::orders::{OrderError, SubmitError};
use warifu_desk::receipts::ReceiptsFile;
use warifu_desk::{OrderPlan, Outcome, StopWait};
use warifu_protocol::StopCommand;

use crate::console::Console;
use crate::error::CommandError;

/// Options for orders that stop signing, such as a suspension or a revocation.
#[derive(clap::Args, Clone, Debug, Default)]
#[command(next_help_heading = "Options for orders that stop signing (such as suspend or revoke)")]
pub(crate) struct StopArgs {
    /// Do not wait until signatures that were already in progress can no longer be completed
    #[arg(long)]
    pub(crate) no_wait: bool,

    /// Write the nodes' signed receipts to this file; for a batch, to this directory
    #[arg(long, value_name = "FILE")]
    pub(crate) receipts: Option<PathBuf>,
}

impl StopArgs {
    #[must_use]
    pub(crate) const fn wait(&self) -> StopWait {
        if self.no_wait { StopWait::No } else { StopWait::UntilDone }
    }

    /// Fails if the receipts of this plan could not be written.
    pub(crate) fn check(&self, plan: &OrderPlan) -> Result<(), CommandError> {
        if plan.orders().len() > 1 && self.receipts.is_some() {
            let reason = "--receipts works with a single order only: submit that order separately";
            return Err(CommandError::Usage(reason.to_owned()));
        }
        Ok(())
    }

    /// Writes the receipts of a submitted stop, even of an incomplete one.
    pub(crate) fn conclude(
        &self,
        plan: &OrderPlan,
        result: Result<Vec<Outcome>, SubmitError>,
        console: Console,
    ) -> Result<Vec<Outcome>, CommandError> {
        let count = plan.orders().len();
        let report = match &result {
            Ok(outcomes) => outcomes.first().and_then(|outcome| outcome.answer.stop.as_ref()),
            Err(SubmitError { error: OrderError::StopIncomplete { answer, .. }, .. }) => answer.stop.as_ref(),
            Err(SubmitError { error: OrderError::StopUnjournalled { report, .. }, .. }) => Some(&**report),
            Err(_) => None,
        };
        if let (Some(path), Some(report), [order]) = (&self.receipts, report, plan.orders()) {
            let stop = StopCommand::Order(order.0.clone());
            let file = ReceiptsFile { stop, receipts: report.receipts.clone(), gone: report.gone.clone() };
            files::write_new(path, &files::json_bytes(&file), MODE_PERSONAL)?;
            console.print(format!("receipts written to {}", path.display()));
        }
        result.map_err(|SubmitError { applied, order, error }| {
            if count > 1 {
                let applied = applied.len();
                console.print(format!(
                    "{applied} of {count} orders were applied; order {order} failed, and the others may not have been sent"
                ));
            }
            error.into()
        })
    }
}
