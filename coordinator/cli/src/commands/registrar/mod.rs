//! `warifu registrar`: the registrar as a process, and its clients.

mod approval_batch;
mod ca;
mod decide;
#[cfg(feature = "embedded")]
mod serve;
pub(super) mod view;
mod withdrawn;

use std::num::NonZeroUsize;
use std::path::{Path, PathBuf};

use warifu_application::{
    APPLICATION_BYTES_MAX, OfficerVerdict, Reason, ReceiptNumber, Refusal, RegistrarClient, RegistrarError, Stage,
    Submission, cms,
};
use warifu_client::files::{self, FileError, MODE_SECRET};
use warifu_protocol::{Blob, Note, Sha256};

pub(super) use self::approval_batch::ApprovalBatchArgs;
use self::decide::OfficerArgs;
use crate::args::{ConnectionArgs, RegistrarArgs, RowsArgs};
use crate::commands::apply::print_status;
use crate::console::{Console, table};
use crate::error::CommandError;

#[derive(clap::Subcommand, Debug)]
pub(crate) enum RegistrarCommand {
    /// Run the registrar
    #[cfg(feature = "embedded")]
    #[command(after_help = "Example:\n  warifu registrar serve --config /etc/warifu/registrar/registrar.toml")]
    Serve(serve::ServeArgs),
    /// Copy the registrar's store to a new file, while it runs or not
    #[cfg(feature = "embedded")]
    #[command(
        after_help = "The copy is sealed. Keep the sealing key apart from it. Only a backup with --to counts for the \
        registrar's /readyz and alert.\n\n\
        Example:\n  warifu registrar backup --config /etc/warifu/registrar/registrar.toml --out 2027-01-04.sqlite"
    )]
    Backup(serve::BackupArgs),
    /// Create an empty store beside an existing sealing key, if there is no backup to restore
    #[cfg(feature = "embedded")]
    #[command(after_help = "Example:\n  warifu registrar new-store --config /etc/warifu/registrar/registrar.toml")]
    NewStore {
        /// Registrar configuration file (registrar.toml)
        #[arg(long, value_name = "FILE")]
        config: PathBuf,
    },
    /// Hand in a signed application, as a portal does
    #[command(after_help = "Examples:\n  \
        warifu registrar submit application.p7m\n  \
        warifu registrar submit application.p7s --application application.json")]
    Submit {
        /// CMS SignedData (DER or PEM)
        cms: PathBuf,
        /// Application file, if the signature is detached
        #[arg(long, value_name = "FILE")]
        application: Option<PathBuf>,
        /// Applicant's address for notices, such as an e-mail address; it stays at the registrar
        #[arg(long, value_name = "ADDRESS")]
        contact: Option<Note>,
        #[command(flatten)]
        at: Place,
    },
    /// Show the state of an application, as a portal sees it
    Status {
        /// Full identifier of the application
        #[arg(value_parser = full_identifier)]
        id: Sha256,
        #[command(flatten)]
        at: Place,
    },
    /// Withdraw an application that no officer has accepted, as the portal that handed it in
    Withdraw {
        /// Full identifier of the application
        #[arg(value_parser = full_identifier)]
        id: Sha256,
        #[command(flatten)]
        at: Place,
    },
    /// List the open applications
    List {
        /// Part of a name, a registration number or an identifier, or a receipt number; every word must match
        #[arg(value_name = "TEXT")]
        words: Vec<String>,
        /// Also list those that are done or refused
        #[arg(long)]
        all: bool,
        #[command(flatten)]
        at: Place,
    },
    /// Show what was checked in an application, and what a person must check
    Show {
        /// Receipt number of the application, or at least the first 8 digits of its identifier
        id: String,
        #[command(flatten)]
        at: Place,
    },
    /// Accept applications, and order their keys
    #[command(after_help = "Examples:\n  \
        warifu registrar accept --all --approve-with so-1.key\n  \
        warifu registrar accept 3fa85f64 --checked 'Licence seen; 髙 is 高' --approve-with so-1.key")]
    Accept {
        /// Receipt numbers or identifiers of the applications
        #[arg(value_name = "ID", required_unless_present = "all")]
        ids: Vec<String>,
        /// Accept every undecided application that passed all checks
        #[arg(long, conflicts_with_all = ["ids", "checked"])]
        all: bool,
        /// With --all: accept at most this many, and leave the others for the next run
        #[arg(long, value_name = "COUNT", conflicts_with = "ids")]
        limit: Option<NonZeroUsize>,
        /// What you checked, for an application that needs a person; it is recorded under your signature
        #[arg(long, value_name = "TEXT")]
        checked: Option<Note>,
        #[command(flatten)]
        officer: Box<OfficerArgs>,
    },
    /// Refuse applications, and withdraw what they have begun
    #[command(after_help = "It exits with 1 while other officers or the CA still have a part to do.\n\n\
        Example:\n  \
        warifu registrar refuse 3fa85f64 --reason 'The Latin name is not yours' --approve-with op-1.key")]
    Refuse {
        /// Receipt numbers or identifiers of the applications
        #[arg(value_name = "ID", required = true)]
        ids: Vec<String>,
        /// Reason, which the applicant sees
        #[arg(long, value_name = "TEXT", required_unless_present = "another_person")]
        reason: Option<Note>,
        /// The holder with the applicant's number is another person; the applicant can then apply for her own key
        #[arg(long, conflicts_with = "reason")]
        another_person: bool,
        #[command(flatten)]
        officer: Box<OfficerArgs>,
    },
    /// Write, approve and deal whatever accepted and refused applications need from you next
    #[command(after_help = "It is safe to repeat, for example after a crash.\n\n\
        Example:\n  warifu registrar continue --approve-with op-1.key")]
    Continue {
        /// Take only these applications, and write their orders again even if an officer declined them
        #[arg(value_name = "ID")]
        ids: Vec<String>,
        /// Take about this many applications, and leave the others for the next run; those of one order stay together
        #[arg(long, value_name = "COUNT", conflicts_with = "ids")]
        limit: Option<NonZeroUsize>,
        #[command(flatten)]
        officer: Box<OfficerArgs>,
    },
    /// Save an application as it was handed in, with the applicant's address
    Export {
        /// Receipt number of the application, or at least the first 8 digits of its identifier
        id: String,
        /// Write `ID.cms`, and `ID.json` for a detached signature, to this directory
        #[arg(long, value_name = "DIR")]
        out: PathBuf,
        #[command(flatten)]
        at: Place,
    },
    /// List the holders whose licence the register has withdrawn
    #[command(
        after_help = "The work list has them too. It exits with 1 if it finds any, and with 3 if it cannot check \
        everybody.\n\n\
        Example:\n  warifu registrar withdrawn --csv > withdrawn.csv\n  \
        warifu credential suspend --list withdrawn.csv --approve-with op-1.key"
    )]
    Withdrawn {
        /// List instead those whom the register neither confirms nor has clearly withdrawn
        #[arg(long)]
        unconfirmed: bool,
        #[command(flatten)]
        rows: RowsArgs,
        #[command(flatten)]
        at: Place,
    },
    /// List the open requests to the CA for next keys and revocations
    Requests {
        #[command(flatten)]
        at: Place,
    },
    /// Install the certificates that the registrar has got for next keys without an application
    #[command(after_help = "Example:\n  warifu registrar install --approve-with op-1.key")]
    Install(Box<ca::InstallArgs>),
    /// Check, as the CA, that two officers and the sites have signed for a revocation
    #[command(
        after_help = "It needs no network. Revoke only if it exits with 0, and only the serial number that it prints.\n\n\
        Example:\n  warifu registrar check-revocation order.json --issuer ca.crt --genesis genesis.toml --roster roster.json"
    )]
    CheckRevocation(ca::CheckArgs),
    /// List the records of erased applications
    Erasures {
        #[command(flatten)]
        at: Place,
    },
}

/// The registrar, and the client's certificate.
#[derive(clap::Args, Debug)]
pub(crate) struct Place {
    #[command(flatten)]
    registrar: RegistrarArgs,
    #[command(flatten)]
    connection: ConnectionArgs,
}

impl Place {
    fn client(&self) -> Result<RegistrarClient, CommandError> {
        self.registrar.client(&self.connection)
    }
}

/// Runs a subcommand.
pub(crate) async fn run(command: RegistrarCommand, console: Console) -> Result<(), CommandError> {
    match command {
        #[cfg(feature = "embedded")]
        RegistrarCommand::Serve(args) => serve::run(&args, console).await?,
        #[cfg(feature = "embedded")]
        RegistrarCommand::Backup(args) => serve::back_up(&args, console)?,
        #[cfg(feature = "embedded")]
        RegistrarCommand::NewStore { config } => serve::new_store(&config, console)?,
        RegistrarCommand::Withdrawn { unconfirmed, rows, at } => {
            withdrawn::run(&at.client()?, unconfirmed, rows, console).await?
        }
        RegistrarCommand::Submit { cms, application, contact, at } => {
            let application = application.map(|path| read(&path, APPLICATION_BYTES_MAX)).transpose()?;
            let submission = Submission { cms: read(&cms, cms::CMS_BYTES_MAX)?, application, contact };
            print_status(console, &at.client()?.submit(&submission).await?);
        }
        RegistrarCommand::Status { id, at } => print_status(console, &at.client()?.status(id).await?),
        RegistrarCommand::Withdraw { id, at } => print_status(console, &at.client()?.withdraw(id).await?),
        RegistrarCommand::Requests { at } => ca::list(&at.client()?, console).await?,
        RegistrarCommand::Install(args) => ca::install(&args, console).await?,
        RegistrarCommand::CheckRevocation(args) => ca::check(&args, console)?,
        RegistrarCommand::List { words, all, at } => {
            let found =
                at.client()?.search_all(if all { &[] } else { &Stage::OPEN }, &words.join(" "), 0, usize::MAX).await?;
            found.warnings().for_each(|warning| console.warn(warning.en));
            let dossiers = found.applications;
            let rows: Vec<view::Row<'_>> = dossiers.iter().map(view::Row::of).collect();
            console.data(&rows, || if rows.is_empty() { "no applications".to_owned() } else { view::list(&dossiers) });
        }
        RegistrarCommand::Show { id, at } => {
            let dossier = at.client()?.fresh_dossier(&id).await?;
            console.data(&dossier, || view::details(&dossier));
        }
        RegistrarCommand::Accept { ids, limit, checked, officer, .. } => {
            officer.accept(&ids, checked.as_ref(), limit, console).await?
        }
        RegistrarCommand::Refuse { ids, reason, officer, .. } => {
            officer.refuse(&ids, &reason.unwrap_or_else(OfficerVerdict::another_person), console).await?
        }
        RegistrarCommand::Continue { ids, limit, officer } => officer.resume(&ids, limit, console).await?,
        RegistrarCommand::Export { id, out, at } => {
            let client = at.client()?;
            let id = client.dossier(&id).await?.id();
            let Submission { cms, application, .. } = client.original(id).await?;
            files::make_directory(&out)?;
            let mut paths = Vec::new();
            for (ending, content) in [("cms", cms)].into_iter().chain(application.map(|file| ("json", file))) {
                let path = out.join(format!("{id}.{ending}"));
                files::write_new(&path, content.as_slice(), MODE_SECRET)?;
                paths.push(path);
            }
            console.data(&paths, || format!("application {id} written to {}", out.display()));
        }
        RegistrarCommand::Erasures { at } => {
            let erasures = at.client()?.erasures().await?;
            let rows = erasures.iter().map(|one| {
                let times = (one.received_at.to_string(), one.erased_at.to_string());
                [one.id.to_string(), one.stage.word().to_owned(), times.0, times.1, one.keep_years.to_string()]
            });
            console.data(&erasures, || table(["application", "last stage", "received", "erased", "years kept"], rows));
        }
    }
    Ok(())
}

/// A receipt number is easy to guess, so it does not open the state of an application.
fn full_identifier(text: &str) -> Result<Sha256, &'static str> {
    text.parse().map_err(|_| match ReceiptNumber::parse(text) {
        Some(_) => {
            "this is a receipt number; give the application's full identifier, or run `warifu registrar show` at the desk"
        }
        None => "an application's full identifier has 64 hexadecimal digits in lower case",
    })
}

/// Reads a part of a submission. A file that is too large is refused in the registrar's words.
fn read(path: &Path, limit: usize) -> Result<Blob, CommandError> {
    match files::read(path, "application", limit) {
        Err(FileError::TooLarge { .. }) => Err(RegistrarError::Refused(Refusal::from(Reason::TooLarge)).into()),
        read => Ok(Blob(read?)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_receipt_number_is_told_from_a_full_identifier() {
        let id = Sha256::new([0xab; 32]);
        assert_eq!(full_identifier(&id.to_string()), Ok(id));
        assert!(full_identifier(&ReceiptNumber::of(id).to_string()).is_err_and(|text| text.contains("registrar show")));
        assert!(full_identifier("abab").is_err_and(|text| text.contains("64 hexadecimal digits")));
    }
}
