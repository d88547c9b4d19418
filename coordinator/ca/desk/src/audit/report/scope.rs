//! Which credentials, keys and certificates belong to the CA that a report is limited to.
//!
//! A CA is known by its keys, because two CAs may have one name. A credential belongs to the CA of its installed
//! certificate. Its former keys and earlier certificates stay with the CA that issued them, which must revoke them.

use std::collections::{BTreeMap, BTreeSet};

use warifu_pages::text;
use warifu_pki::Certificate;
use warifu_protocol::renewal::CredentialKeys;
use warifu_protocol::wire::{CredentialState, CredentialView, CrlDetails};
use warifu_protocol::{CertificateHash, CredentialId, Sha256};
use warifu_report::facts::{Holder, Issuer, Scope};

use super::reader::Reader;
use super::sample::certificates;
use crate::audit::AuditError;

/// The report that is asked for. The default covers all holders, with their names.
#[derive(Clone, Debug, Default)]
pub struct Selection {
    /// The certificate of each generation of one issuing CA.
    pub issuers: Vec<Certificate>,
    pub without_names: bool,
}

/// What the registry shows of a [`Selection`]. Without an issuer, everything belongs to it.
pub(super) struct Members<'a> {
    selection: &'a Selection,
    credentials: BTreeSet<CredentialId>,
    /// Each installed or former certificate, and whether the CA issued it.
    certificates: BTreeMap<CertificateHash, bool>,
    /// The same for each former key.
    former_keys: BTreeMap<Sha256, bool>,
    /// The names of the other holders' CAs, by their DER.
    other_cas: BTreeMap<Vec<u8>, String>,
    uncertified: u64,
    under_other_keys: u64,
}

impl<'a> Members<'a> {
    pub(super) const fn new(selection: &'a Selection) -> Self {
        Self {
            selection,
            credentials: BTreeSet::new(),
            certificates: BTreeMap::new(),
            former_keys: BTreeMap::new(),
            other_cas: BTreeMap::new(),
            uncertified: 0,
            under_other_keys: 0,
        }
    }

    pub(super) const fn is_limited(&self) -> bool {
        !self.selection.issuers.is_empty()
    }

    /// Returns true if the registry has no certificate of the CA.
    pub(super) fn has_nobody(&self) -> bool {
        self.is_limited() && !self.certificates.values().any(|is_own| *is_own)
    }

    /// Adds a credential of the registry, and returns those of its keys that belong to the report.
    pub(super) fn add(
        &mut self,
        view: &CredentialView,
        installed: Option<&Certificate>,
        keys: &CredentialKeys,
    ) -> CredentialKeys {
        if !self.is_limited() {
            return keys.clone();
        }
        let is_own = installed.is_some_and(|certificate| self.has_issued(certificate));
        self.certificates.extend(installed.map(|certificate| (certificate.hash(), is_own)));
        match installed.map(Certificate::issuer) {
            _ if is_own => _ = self.credentials.insert(view.credential),
            Some(issuer) => {
                self.under_other_keys += u64::from(self.selection.issuers.iter().any(|ca| ca.subject() == issuer));
                self.other_cas.entry(issuer.der().to_vec()).or_insert_with(|| issuer.to_string());
            }
            None => self.uncertified += u64::from(view.state != CredentialState::Destroyed),
        }
        let mut own = if is_own { keys.clone() } else { CredentialKeys::first(view.credential) };
        own.former.clear();
        for former in &keys.former {
            let is_own = Certificate::parse(former.certificate.as_slice()).is_ok_and(|one| self.has_issued(&one));
            self.certificates.insert(former.certificate_hash, is_own);
            self.former_keys.insert(former.key, is_own);
            own.former.extend(is_own.then(|| former.clone()));
        }
        own
    }

    fn has_issued(&self, certificate: &Certificate) -> bool {
        let is_issuer =
            |ca: &Certificate| ca.subject() == certificate.issuer() && certificate.verify_signature(ca.key()).is_ok();
        self.selection.issuers.iter().any(is_issuer)
    }

    pub(super) fn has(&self, credential: CredentialId) -> bool {
        !self.is_limited() || self.credentials.contains(&credential)
    }

    /// Returns true if a key of this credential belongs to the report.
    pub(super) fn has_key(&self, credential: CredentialId, key: Option<Sha256>) -> bool {
        key.and_then(|key| self.former_keys.get(&key).copied()).unwrap_or_else(|| self.has(credential))
    }

    /// Returns true if a certificate of this credential belongs to the report. One that neither the registry nor a log
    /// has goes with the credential.
    pub(super) async fn has_certificate(
        &self,
        reader: &Reader<'_>,
        credential: CredentialId,
        hash: CertificateHash,
    ) -> Result<bool, AuditError> {
        if !self.is_limited() {
            return Ok(true);
        }
        if let Some(is_own) = self.certificates.get(&hash) {
            return Ok(*is_own);
        }
        let logged = certificates(reader, credential).await?;
        Ok(logged.get(&hash).map_or_else(|| self.has(credential), |certificate| self.has_issued(certificate)))
    }

    /// Removes the rows of other CAs' holders. A row that names no credential may be anybody's, which is a gap.
    pub(super) fn keep<T>(&self, reader: &Reader<'_>, rows: &mut Vec<T>, holder: fn(&T) -> &Holder) {
        if !self.is_limited() {
            return;
        }
        if rows.iter().any(|row| holder(row).credential.is_none()) {
            reader.note(
                None,
                text!(
                    "どの加入者のものか分からない記録があり、この認証局の報告書には含めていない。",
                    "some entries name no holder, and are left out although they may be this CA's"
                ),
            );
        }
        rows.retain(|row| holder(row).credential.is_some_and(|credential| self.has(credential)));
    }

    /// Removes the CRLs of the other holders' CAs. Those of roots and of cards concern everybody.
    pub(super) fn keep_crls(&self, crls: &mut Vec<CrlDetails>) {
        let is_own = |crl: &CrlDetails| self.selection.issuers.iter().any(|ca| ca.spki_hash() == crl.place.0);
        crls.retain(|crl| is_own(crl) || self.other_cas.values().all(|name| *name != crl.view.issuer));
    }

    pub(super) fn scope(&self) -> Scope {
        let issuers = self.selection.issuers.iter().map(|ca| (ca.spki_hash(), ca.subject().to_string()));
        Scope {
            issuers: BTreeMap::from_iter(issuers).into_iter().map(|(key, subject)| Issuer { subject, key }).collect(),
            uncertified: self.uncertified,
            under_other_keys: self.under_other_keys,
            without_names: self.selection.without_names,
        }
    }
}
