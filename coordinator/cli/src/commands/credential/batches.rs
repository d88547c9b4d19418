//! The commands on credentials that take one or many: `install`, `suspend`, `revoke` and CSRs.

use std::path::{Path, PathBuf};

use warifu_client::clock::now;
use warifu_client::error::chain;
use warifu_client::files::{self, MODE_PERSONAL};
use warifu_desk::Request;
use warifu_desk::batch::{
    BatchError, BatchRequest, CERTIFICATE_EXTENSIONS, CsrKey, Holders, Input, NewCertificate, Report, fetch_csrs,
    plan_csrs, read_inputs,
};
use warifu_desk::credential::CredentialError;
use warifu_desk::directory::CredentialRef;
use warifu_desk::facts::Sites;
use warifu_desk::renewal::named_reason;
use warifu_protocol::stop_reason::{CredentialStop, LeakedKey, StopReason};
use warifu_protocol::{Blob, Name, Note};
use warifu_threshold::Suite;
use warifu_threshold::rsa::KeySize;

use crate::args::{BatchArgs, ListArgs, OrderArgs};
use crate::console::Console;
use crate::error::CommandError;

#[derive(clap::Args, Debug)]
pub(crate) struct InstallArgs {
    /// Credential ID or holder ID
    #[arg(required_unless_present = "from", requires = "certificate", conflicts_with_all = ["from", "dry_run", "skip_invalid", "report"])]
    credential: Option<CredentialRef>,
    /// Certificate to install (PEM or DER)
    #[arg(long, value_name = "FILE", requires = "credential")]
    certificate: Option<PathBuf>,
    /// Install all certificates in these files or directories, each for the credential that has its key
    #[arg(long, value_name = "FILE|DIR", num_args = 1..)]
    from: Vec<PathBuf>,
    /// Intermediate CA certificate between the certificate and a pinned CA (repeatable)
    #[arg(long = "intermediate", value_name = "FILE")]
    intermediates: Vec<PathBuf>,
    /// Accept a certificate that names another licence (hcRole) than the installed one, or cannot be compared with it
    #[arg(long)]
    change_licence: bool,
    #[command(flatten)]
    batch: BatchArgs,
    #[command(flatten)]
    order: OrderArgs,
}

/// The arguments of `suspend` and `revoke`.
#[derive(clap::Args, Debug)]
pub(crate) struct StopCredentialsArgs {
    /// One or more credential IDs or holder IDs
    #[arg(value_name = "CREDENTIAL", required_unless_present = "list", conflicts_with = "list")]
    credentials: Vec<CredentialRef>,
    /// Name this holder in the order file for one credential ID, without a coordinator. The nodes refuse the order if
    /// the credential is not hers
    #[arg(long, value_name = "ID", conflicts_with_all = ["list", "approve_with", "inbox"])]
    holder: Option<Name>,
    /// leak, lost-card, licence, misuse, retired, leave or other, and optionally a colon and a note. `leak` marks the key,
    /// which then never signs again. Other text is only a note. A word in a list's column `reason` takes precedence
    #[arg(long, value_name = "TEXT")]
    reason: Option<Note>,
    #[command(flatten)]
    list: ListArgs,
    #[command(flatten)]
    batch: BatchArgs,
    #[command(flatten)]
    order: OrderArgs,
}

#[derive(clap::Args, Debug)]
pub(crate) struct HolderBatchArgs {
    /// One or more credential IDs or holder IDs
    #[arg(value_name = "CREDENTIAL", required_unless_present = "list", conflicts_with = "list")]
    credentials: Vec<CredentialRef>,
    #[command(flatten)]
    list: ListArgs,
    #[command(flatten)]
    batch: BatchArgs,
    #[command(flatten)]
    order: OrderArgs,
}

pub(super) async fn cancel_next_keys(args: &HolderBatchArgs, console: Console) -> Result<(), CommandError> {
    let holders = args.list.read()?.map_or_else(|| Holders::Named(args.credentials.clone()), Holders::List);
    args.batch.run(BatchRequest::CancelNextKeys(holders), &args.order, console).await
}

/// Reads `--suite` for keys that the sites generate.
pub(super) fn rsa_size(suite: Option<Suite>) -> Result<Option<KeySize>, CommandError> {
    match suite {
        None => Ok(None),
        Some(Suite::Rsa(size)) => Ok(Some(size)),
        Some(Suite::Ed25519) => Err(CommandError::Usage("--suite must be rsa-2048 or rsa-3072".to_owned())),
    }
}

pub(super) async fn install(args: &InstallArgs, console: Console) -> Result<(), CommandError> {
    let (mut intermediates, change_licence) = (read_authorities(&args.intermediates)?, args.change_licence);
    let files = if let (Some(credential), Some(path)) = (&args.credential, &args.certificate) {
        // A pipe can be read only once.
        let beside = if path.is_file() { files::read_certificates(path)? } else { Vec::new() };
        let certificate = files::read_holders_certificate(path)?;
        let desk = args.order.current_desk().await?;
        if intermediates.is_empty() {
            let issuer = beside.iter().find(|one| one.is_ca() && warifu_pki::path::names_issuer(&certificate, one));
            let is_unpinned = |der: &Blob| desk.cluster.anchors.iter().all(|anchor| anchor.certificate != *der);
            intermediates.extend(issuer.map(|one| Blob::from(one.der())).filter(is_unpinned));
        }
        let new = NewCertificate { certificate, intermediates: intermediates.clone(), change_licence };
        let credential = desk.credential(credential).await?;
        if let Some(request) = desk.request_installation(credential, &new, args.order.version(), &console).await? {
            return args.order.run(&desk, request, console).await;
        }
        vec![Input { name: path.display().to_string(), bytes: new.certificate.der().to_vec() }]
    } else {
        read_inputs(&args.from, CERTIFICATE_EXTENSIONS)?
    };
    args.batch.run(BatchRequest::Certificates { files, intermediates, change_licence }, &args.order, console).await
}

impl StopCredentialsArgs {
    /// Suspends or revokes. One credential without a reason is a single order, which can be written without a coordinator.
    pub(super) async fn run(&self, stop: CredentialStop, console: Console) -> Result<(), CommandError> {
        if let Some(holder) = &self.holder {
            return Box::pin(self.write_for(holder, stop, console)).await;
        }
        if let ([one], None, false) = (&self.credentials[..], &self.reason, self.batch.is_given()) {
            return self.order.order_for(one, |credential| stop.order(credential, None), console).await;
        }
        let holders = self.list.read()?.map_or_else(|| Holders::Named(self.credentials.clone()), Holders::List);
        let reason = self.reason.clone();
        let request = if stop == CredentialStop::Revoke {
            BatchRequest::Revoke { holders, reason }
        } else {
            BatchRequest::Suspend { holders, reason }
        };
        self.batch.run(request, &self.order, console).await
    }

    /// Writes a stop that names its holder, so that nobody need trust the site that looked up the credential.
    async fn write_for(&self, holder: &Name, stop: CredentialStop, console: Console) -> Result<(), CommandError> {
        let ([CredentialRef::Credential(credential)], false) = (&self.credentials[..], self.batch.is_given()) else {
            let reason =
                "--holder needs exactly one credential ID, which `warifu-node admin find` shows, and no batch option";
            return Err(CommandError::Usage(reason.to_owned()));
        };
        let reason = self.reason.as_ref().map(|text| reason_word(text.as_str())).transpose();
        let reason = reason.map_err(|rule| CommandError::Usage(format!("with --holder, {rule}")))?;
        let reason = reason.and_then(|reason| reason.ordered(LeakedKey::InUseAt(now())));
        let request = Request::StopOfHolder { command: stop.order(*credential, reason), holder: holder.clone() };
        self.order.run(&self.order.desk()?.for_stop().await, request, console).await
    }
}

/// Reads a reason where no note can go with it.
pub(super) fn reason_word(text: &str) -> Result<StopReason, String> {
    let reason = named_reason(text).filter(|_| !text.contains([':', '：']));
    reason.ok_or_else(|| format!("the reason must be one of {}", StopReason::ALL.map(StopReason::word).join(", ")))
}

/// Writes the CSR of each holder into a directory.
pub(super) async fn write_csrs(
    sites: &Sites,
    holders: Holders,
    key: CsrKey,
    directory: &Path,
    batch: &BatchArgs,
    console: Console,
) -> Result<(), CommandError> {
    batch.check_report_file()?;
    let existing = match directory.is_dir().then(|| read_inputs(&[directory.to_owned()], &["csr"])) {
        None | Some(Err(BatchError::Empty { .. })) => Vec::new(),
        Some(existing) => existing?,
    };
    let columns = holders.reading()?;
    BatchArgs::print_reading(columns.as_ref(), console);
    let lines = plan_csrs(sites, holders, key, &existing).await?;
    if batch.ends_with_plan(&lines) {
        return batch.conclude_plan(lines, columns, console);
    }
    files::make_directory(directory)?;
    let save = |csr: Input| {
        files::write_new(&directory.join(csr.name), &csr.bytes, MODE_PERSONAL).map_err(|error| chain(&error))
    };
    batch.conclude(&Report { columns, ..fetch_csrs(sites, lines, key, &save, &console).await? }, console)
}

/// Reads CA certificates. A file may contain several.
pub(super) fn read_authorities(paths: &[PathBuf]) -> Result<Vec<Blob>, CredentialError> {
    let mut found = Vec::new();
    for path in paths {
        found.extend(files::read_certificates(path)?.iter().map(|certificate| Blob::from(certificate.der())));
    }
    Ok(found)
}
