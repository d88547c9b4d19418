//! The exchange with the CA: a CSR goes into a directory, and a command or a person puts the certificate beside it.
//!
//! The certificate's file stays until the store has it, so a crash does not make the CA issue a second one.

use std::path::{Path, PathBuf};
use std::time::Duration;

use tokio::task::block_in_place;
use warifu_api::CsrAnswer;
use warifu_application::{Dossier, Issued, Licence};
use warifu_client::clock::now;
use warifu_client::error::chain;
use warifu_client::files::{self, MODE_PERSONAL};
use warifu_facts::applications::verified_name;
use warifu_facts::directory::HolderRow;
use warifu_facts::{is_csr_of, is_next_csr_of};
use warifu_pki::{Certificate, TrustAnchor, check_signing_certificate, verify_csr};
use warifu_protocol::Name;
use warifu_protocol::key_directory::KeysRow;

use crate::command;
use crate::config::Config;

/// A CA that needs longer must be served by hand.
pub(crate) const COMMAND_DEADLINE: Duration = Duration::from_secs(120);

/// What the CA is told beside a CSR.
pub(crate) struct Wanted {
    pub(crate) licence: Licence,
    pub(crate) holder: Name,
    /// The identifier of the application, or else the handle of the key.
    pub(crate) reference: String,
    /// Her name in Japanese.
    pub(crate) name: String,
}

impl Wanted {
    pub(crate) fn by(dossier: &Dossier) -> Self {
        Self {
            licence: dossier.application.licence,
            holder: dossier.holder.clone(),
            reference: dossier.id().to_string(),
            name: verified_name(dossier).to_string(),
        }
    }
}

/// The files of one application, or of one next key without an application.
pub(crate) struct Exchange {
    pub(crate) csr: PathBuf,
    pub(crate) certificate: PathBuf,
}

impl Exchange {
    pub(crate) fn of(config: &Config, dossier: &Dossier) -> Self {
        Self::named(config, &dossier.holder, &dossier.short_id())
    }

    pub(crate) fn named(config: &Config, holder: &Name, reference: &str) -> Self {
        let file = |ending| config.ca.directory.join(format!("{holder}-{reference}.{ending}"));
        Self { csr: file("csr"), certificate: file("crt") }
    }

    /// Returns true if the file holds the CSR of this credential, or else of its `next` key, and nothing else that a CA
    /// could read instead.
    pub(crate) fn has_csr_of(&self, row: &HolderRow, next: Option<&KeysRow>) -> bool {
        let Ok(text) = block_in_place(|| files::read_text(&self.csr, "CSR", CSR_BYTES_MAX)) else { return false };
        pem::parse(&text).is_ok_and(|block| {
            let alone = pem::encode(&pem::Pem::new("CERTIFICATE REQUEST", block.contents()));
            text.lines().eq(alone.lines())
                && next.map_or_else(|| is_csr_of(block.contents(), row), |keys| is_next_csr_of(block.contents(), keys))
        })
    }

    /// Removes the CSR, so that nobody carries it to the CA.
    pub(crate) fn withdraw_csr(&self) {
        let _ = block_in_place(|| files::remove(&self.csr));
    }

    pub(crate) fn write_csr(&self, csr: &CsrAnswer) -> Result<(), String> {
        block_in_place(|| files::update(&self.csr, csr.pem.as_bytes(), MODE_PERSONAL)).map_err(|error| chain(&error))
    }

    /// Returns the checked certificate for the CSR that was written. It runs the CA's command unless the file is there.
    pub(crate) async fn certificate(
        &self,
        config: &Config,
        wanted: &Wanted,
        anchors: &[TrustAnchor],
    ) -> Result<Issued, String> {
        let read = || block_in_place(|| files::read_certificates(&self.certificate)).map_err(|error| chain(&error));
        let found = match (read(), &config.ca.command) {
            (Ok(found), _) => found,
            (Err(_), Some(words)) => {
                // A command that was killed may have left half a file.
                let _ = files::remove(&self.certificate);
                command::run(&self.fill_in(words, wanted), &config.directory, &[], COMMAND_DEADLINE).await?;
                read()?
            }
            (Err(reason), None) if self.certificate.exists() => return Err(reason),
            (Err(_), None) => {
                let (csr, certificate) = (self.csr.display(), self.certificate.display());
                return Err(format!("have the CA certify `{csr}`, and save the certificate as `{certificate}`"));
            }
        };
        block_in_place(|| check(&self.csr, &found, wanted.licence, anchors))
            .map_err(|reason| format!("`{}` is refused: {reason}; replace or delete it", self.certificate.display()))
    }

    /// Returns true if a certificate from an earlier request answers the CSR that was written.
    pub(crate) fn is_answered_by(&self, issued: &Issued, licence: Licence, anchors: &[TrustAnchor]) -> bool {
        let all = std::iter::once(&issued.certificate).chain(&issued.intermediates);
        let found = Vec::from_iter(all.filter_map(|der| Certificate::parse(der.as_slice()).ok()));
        block_in_place(|| check(&self.csr, &found, licence, anchors)).is_ok()
    }

    /// Returns the certificate in the file, unchecked.
    pub(crate) fn unrecorded(&self) -> Option<Issued> {
        let found = block_in_place(|| files::read_certificates(&self.certificate)).ok()?;
        let certificate = found.iter().find(|one| !one.is_ca())?.der().into();
        Some(Issued {
            certificate,
            intermediates: found.iter().filter(|one| one.is_ca()).map(|one| one.der().into()).collect(),
        })
    }

    /// Removes both files. A file that stays does no harm, because no other application has its name.
    pub(crate) fn clear(&self) {
        let _ = block_in_place(|| (files::remove(&self.csr), files::remove(&self.certificate)));
    }

    /// The applicant's address and birth date are not among the values, so the CA cannot put them into a certificate.
    fn fill_in(&self, words: &[String], wanted: &Wanted) -> Vec<String> {
        let fill = |word: &String| {
            word.replace("{role}", wanted.licence.role())
                .replace("{holder}", wanted.holder.as_str())
                .replace("{application}", &wanted.reference)
                .replace("{csr}", &self.csr.to_string_lossy())
                .replace("{certificate}", &self.certificate.to_string_lossy())
                // Last, so that nothing in the name is replaced.
                .replace("{name}", wanted.name.trim_start_matches('-'))
        };
        words.iter().map(fill).collect()
    }
}

/// Applies the checks of a node, and requires the licence that was applied for.
fn check(csr: &Path, found: &[Certificate], licence: Licence, anchors: &[TrustAnchor]) -> Result<Issued, String> {
    let csr = files::read_der(csr, "CSR", "CERTIFICATE REQUEST", CSR_BYTES_MAX).map_err(|error| chain(&error))?;
    let (subject, key) = verify_csr(&csr).map_err(|error| chain(&error))?;
    let certificate = found.iter().find(|certificate| !certificate.is_ca()).ok_or("it has only CA certificates")?;
    let is_intermediate = |other: &&Certificate| other.is_ca() && other.subject() == certificate.issuer();
    let intermediates: Vec<Certificate> = found.iter().filter(is_intermediate).cloned().collect();
    let checked = check_signing_certificate(certificate, &key, &subject, &intermediates, anchors, now());
    let checked = checked.map_err(|error| chain(&error))?;
    if !checked.roles.iter().any(|role| role == licence.role()) {
        return Err(format!("its hcRole is not {}", licence.role()));
    }
    let intermediates = checked.path.intermediate().map(|intermediate| intermediate.der().into()).into_iter().collect();
    Ok(Issued { certificate: certificate.der().into(), intermediates })
}

const CSR_BYTES_MAX: usize = 16 * 1024;
