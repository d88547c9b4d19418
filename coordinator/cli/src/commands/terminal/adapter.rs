//! `warifu terminal prepare-adapter`: the changes that lead the national adapter's callers to the agent.

use std::path::PathBuf;

use serde_json::json;
use warifu_agent::{AdapterChanges, AdapterTask};

use crate::console::Console;
use crate::error::CommandError;

#[derive(clap::Args, Debug)]
pub(crate) struct AdapterArgs {
    /// Agent configuration file (agent.toml), with the section [adapter]
    #[arg(long, value_name = "FILE", env = "WARIFU_AGENT")]
    config: PathBuf,
    /// Only write the certificate and its key; this needs no administrator
    #[arg(long, conflicts_with = "undo")]
    certificate_only: bool,
    /// Take the changes back
    #[arg(long)]
    undo: bool,
    /// Show the changes, and make none
    #[arg(long)]
    dry_run: bool,
    /// Do not ask for confirmation
    #[arg(long)]
    yes: bool,
}

pub(super) fn prepare_adapter(args: &AdapterArgs, console: Console) -> Result<(), CommandError> {
    let (task, next) = match args {
        AdapterArgs { undo: true, .. } => {
            (AdapterTask::Undo, "Remove [adapter] from the settings, and restart the agent.")
        }
        AdapterArgs { certificate_only: true, .. } => {
            (AdapterTask::CertificateOnly, "Have the machine trust the new adapter-ca.pem, and restart the agent.")
        }
        _ => (AdapterTask::Prepare, "Restart the agent and the browser."),
    };
    let changes = AdapterChanges::plan(&args.config, task)?;
    let described = changes.describe();
    for change in &described {
        console.print(format!("- {}", change.ja));
        console.print(format!("  {}", change.en));
    }
    if !args.dry_run {
        console.confirm("Make these changes?", args.yes)?;
        changes.apply()?;
    }
    console.data(&json!({ "changes": described, "made": !args.dry_run }), || {
        if args.dry_run { "Nothing was changed.".to_owned() } else { format!("The changes are made. {next}") }
    });
    Ok(())
}
