//! `warifu credential csr` and `rename`: preparing a holder's next certificate.

use std::path::{Path, PathBuf};

use warifu_api::CsrAnswer;
use warifu_client::error::chain;
use warifu_client::files::{self, MODE_PERSONAL};
use warifu_desk::batch::{CsrKey, Holders};
use warifu_desk::credential::NewNames;
use warifu_desk::directory::{CredentialRef, Search};
use warifu_protocol::key_directory::KeyFilter;
use warifu_protocol::{CredentialId, UnixMillis};

use super::batches::write_csrs;
use crate::args::{BatchArgs, ConnectionArgs, ListArgs, OrderArgs, TrustArgs, start_time};
use crate::console::Console;
use crate::error::CommandError;

#[derive(clap::Args, Debug)]
pub(crate) struct CsrArgs {
    /// One or more credential IDs or holder IDs
    #[arg(value_name = "CREDENTIAL", required_unless_present_any = ["list", "ends_before", "next"], conflicts_with_all = ["list", "ends_before"])]
    credentials: Vec<CredentialRef>,
    /// Request the CSR of the next key; without holders, of every next key that is generated
    #[arg(long)]
    next: bool,
    /// Request a CSR for every certificate that ends before this day in Japan (2027-04-01) or within this many days (60d)
    #[arg(long, value_name = "DATE", value_parser = start_time, conflicts_with = "list")]
    ends_before: Option<UnixMillis>,
    /// Write the CSR (PEM) to this file, or one file per credential to this directory [default: print it]
    #[arg(long, value_name = "PATH")]
    out: Option<PathBuf>,
    #[command(flatten)]
    trust: TrustArgs,
    #[command(flatten)]
    list: ListArgs,
    #[command(flatten)]
    batch: BatchArgs,
    #[command(flatten)]
    connection: ConnectionArgs,
}

#[derive(clap::Args, Debug)]
pub(crate) struct RenameArgs {
    /// Credential ID or holder ID
    credential: CredentialRef,
    /// Holder's name in Latin letters (commonName of the certificate subject)
    #[arg(long)]
    common_name: Option<String>,
    /// Organization in the certificate subject
    #[arg(long)]
    organization: Option<String>,
    /// Remove the organization from the certificate subject
    #[arg(long, conflicts_with = "organization")]
    without_organization: bool,
    /// Number that distinguishes holders with the same name (serialNumber of the certificate subject)
    #[arg(long)]
    serial_number: Option<String>,
    /// Country in the certificate subject
    #[arg(long)]
    country: Option<String>,
    #[command(flatten)]
    order: Box<OrderArgs>,
}

/// Requests a CSR for each credential. Continues after a failure, and returns the first error.
pub(super) async fn csr(args: &CsrArgs, console: Console) -> Result<(), CommandError> {
    let sites = args.trust.sites(&args.connection)?;
    let is_one = args.credentials.len() == 1;
    if let Some(holders) = args.holders()? {
        let usage = || CommandError::Usage("pass the directory for the CSRs with --out".to_owned());
        let key = if args.next { CsrKey::Next } else { CsrKey::Present };
        return write_csrs(&sites, holders, key, args.out.as_deref().ok_or_else(usage)?, &args.batch, console).await;
    }
    let (mut answers, mut failed) = (Vec::new(), None);
    for named in &args.credentials {
        let credential = &match named {
            CredentialRef::Credential(credential) => *credential,
            CredentialRef::Holder(_) => sites.credential(named).await?.credential,
        };
        let signed = async {
            // Checked first, so that no signature is wasted.
            let path = args.out.as_deref().map(|out| place(out, *credential, is_one)).transpose()?;
            let answer = if args.next {
                let row = sites.keys_of(*credential).await?;
                sites.next_csr(&row).await?
            } else {
                sites.csr_of(*credential).await?
            };
            if let Some(path) = &path {
                files::write_new(path, answer.pem.as_bytes(), MODE_PERSONAL)?;
            }
            Ok::<_, CommandError>((answer, path))
        };
        match signed.await {
            Ok((answer, path)) => {
                if !console.is_json() {
                    match path {
                        Some(path) => console.print(format!("CSR of {credential} written to {}", path.display())),
                        None => answer.pem.lines().for_each(|line| console.print(line)),
                    }
                }
                answers.push(answer);
            }
            Err(error) if is_one => return Err(error),
            Err(error) => {
                console.error(format!("cannot create the CSR of {credential}: {}", chain(&error)));
                failed = failed.or(Some(error));
            }
        }
    }
    if console.is_json() {
        match answers.as_slice() {
            [answer] if is_one => console.data::<CsrAnswer>(answer, String::new),
            _ => console.data(&answers, String::new),
        }
    }
    failed.map_or(Ok(()), Err)
}

impl CsrArgs {
    /// Returns the holders of a batch, whose files are named by holder. Files for credential IDs keep those as names.
    fn holders(&self) -> Result<Option<Holders>, CommandError> {
        if let Some(list) = self.list.read()? {
            return Ok(Some(Holders::List(list)));
        }
        if self.next && self.credentials.is_empty() {
            return Ok(Some(Holders::with_next_key(self.ends_before)));
        }
        if self.ends_before.is_some() {
            let search = Search { ends_before: self.ends_before, ..Search::default() };
            return Ok(Some(Holders::Found(search, KeyFilter::default())));
        }
        let has_holder = self.credentials.iter().any(|named| matches!(named, CredentialRef::Holder(_)));
        let is_directory = self.out.as_deref().is_some_and(|out| self.credentials.len() > 1 || out.is_dir());
        Ok((self.batch.is_given() || (has_holder && is_directory)).then(|| Holders::Named(self.credentials.clone())))
    }
}

/// Returns the path for a CSR: `out` itself, or a file in that directory. Fails if the file exists.
fn place(out: &Path, credential: CredentialId, is_one: bool) -> Result<PathBuf, CommandError> {
    let path = if is_one && !out.is_dir() {
        out.to_owned()
    } else {
        files::make_directory(out)?;
        out.join(format!("{credential}.csr"))
    };
    if path.exists() { Err(files::exists(&path).into()) } else { Ok(path) }
}

/// Creates the order that changes a holder's subject.
pub(super) async fn rename(args: &RenameArgs, console: Console) -> Result<(), CommandError> {
    let desk = args.order.current_desk().await?;
    let credential = desk.credential(&args.credential).await?;
    let names = NewNames {
        country: args.country.clone(),
        organization: (args.organization.is_some() || args.without_organization).then(|| args.organization.clone()),
        common_name: args.common_name.clone(),
        serial_number: args.serial_number.clone(),
        ..NewNames::default()
    };
    let named = CredentialRef::Credential(credential);
    let row = if names.is_whole_subject() { None } else { Some(desk.sites()?.credential(&named).await?) };
    let requests =
        Vec::from_iter(names.commands(credential, row.as_deref())?.into_iter().map(|one| args.order.request(one)));
    if let Some(before) = row.map(|row| row.into_inner().subject) {
        if requests.is_empty() {
            let reason =
                format!("the holder's name is already {before}: pass a new value, for example with --common-name");
            return Err(CommandError::Usage(reason));
        }
        console.print(format!("the holder's current name is {before}"));
    }
    args.order.run_all(&desk, requests, console).await
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn multiple_requests_get_one_file_each() {
        let directory = tempfile::tempdir().expect("a temporary directory");
        let (id, file) = (CredentialId::new([1; 16]), directory.path().join("one.csr"));
        let own = |directory: &Path| directory.join(format!("{id}.csr"));
        assert_eq!(place(&file, id, true).expect("a new file"), file);
        assert_eq!(place(directory.path(), id, true).expect("a directory that is there"), own(directory.path()));
        let new = directory.path().join("renewals");
        assert_eq!(place(&new, id, false).expect("a directory that is made"), own(&new));
        std::fs::write(own(&new), "the one of last time").expect("writes");
        assert!(place(&new, id, false).is_err(), "it is not written over");
    }
}
