//! The commands that run on the registrar's machine.

use std::path::{Path, PathBuf};

use warifu_daemon::{Log, Process};
use warifu_registrar::{Config, check, start};

use crate::console::Console;
use crate::error::CommandError;

#[derive(clap::Args, Debug)]
pub(crate) struct ServeArgs {
    /// Registrar configuration file (registrar.toml)
    #[arg(long, value_name = "FILE")]
    config: PathBuf,
    /// Check the configuration, the licence register and the CRLs, and exit
    #[arg(long)]
    check: bool,
}

#[derive(clap::Args, Debug)]
pub(crate) struct BackupArgs {
    /// Registrar configuration file (registrar.toml)
    #[arg(long, value_name = "FILE")]
    config: PathBuf,
    /// Write the copy to this file
    #[arg(long, value_name = "FILE", required_unless_present = "to", conflicts_with_all = ["to", "key_to"])]
    out: Option<PathBuf>,
    /// Write the copy into this directory, on another device than the store, and keep the newest 30
    #[arg(long, value_name = "DIR", requires = "key_to")]
    to: Option<PathBuf>,
    /// With --to: save the sealing key in this directory, on a third device
    #[arg(long, value_name = "DIR", requires = "to")]
    key_to: Option<PathBuf>,
}

/// Runs the registrar until the process is interrupted.
pub(super) async fn run(args: &ServeArgs, console: Console) -> Result<(), CommandError> {
    let config = Config::load(&args.config)?;
    if args.check {
        let warnings = check(&config)?;
        warnings.iter().for_each(|warning| console.warn(warning));
        console.data(&warnings, || "the configuration is valid".to_owned());
        return Ok(());
    }
    let process = Process::new("registrar", Log::start(&config.log)).map_err(CommandError::Runtime)?;
    // A core dump would have the sealing key and applicants' addresses.
    crate::hardening::harden_service()?;
    let serving = start(config)?;
    tracing::info!(version = env!("CARGO_PKG_VERSION"), address = %serving.address, "the registrar has started");
    if !serving.run(process, &args.config).await {
        return Err(CommandError::RegistrarStopped);
    }
    tracing::info!("the registrar has stopped");
    Ok(())
}

pub(super) fn back_up(args: &BackupArgs, console: Console) -> Result<(), CommandError> {
    crate::hardening::harden_service()?;
    let config = Config::load(&args.config)?;
    let (backup, out) = match (&args.out, &args.to, &args.key_to) {
        (Some(out), ..) => (warifu_registrar::back_up(&config, out)?, out),
        (None, Some(to), Some(key_to)) => (warifu_registrar::back_up_daily(&config, to, key_to)?, to),
        _ => unreachable!("the parser asks for a file, or for both directories"),
    };
    console
        .data(&backup, || format!("{} application(s) written to {} and read back", backup.applications, out.display()));
    if backup.damaged.is_empty() { Ok(()) } else { Err(CommandError::RecordsDamaged(backup.damaged)) }
}

pub(super) fn new_store(config: &Path, console: Console) -> Result<(), CommandError> {
    warifu_registrar::create_store(&Config::load(config)?)?;
    console.data(&serde_json::json!({ "created": true }), || "an empty store was created".to_owned());
    Ok(())
}
