//! The nodes' checks of imported keys and their certificates, run locally before any officer approves.

use std::collections::BTreeMap;
use std::path::Path;

use warifu_api::{ApiClient, Open};
use warifu_pki::{Certificate, PathError, SigningCertificateError, TrustAnchor, check_signing_certificate};
use warifu_protocol::wire::{CredentialState, RevocationQuery, RevocationView};
use warifu_protocol::{Blob, KeyToDeal, Name, Sha256, UnixMillis};

use crate::directory::{DirectoryError, Lookup, look_up};
use crate::facts::FactsError;
use crate::orders::Desk;
use crate::rsa_keys::{KeyFault, KeyReason, KeyToImport, KnownCredential, PathCertificate};

/// The cluster's credentials, as far as an import depends on them.
#[derive(Default)]
pub(super) struct Known {
    by_key: BTreeMap<Sha256, KnownCredential>,
    /// Credentials that are not destroyed.
    by_holder: BTreeMap<Name, Held>,
}

/// A holder's credential.
struct Held {
    credential: KnownCredential,
    /// True while its key is being generated or dealt.
    is_pending: bool,
    /// The identifier of its key.
    key: Option<Sha256>,
    has_certificate: bool,
}

impl Known {
    /// Looks up the credentials of these keys, of their holders, and of the `others`.
    pub(super) async fn fetch(
        client: &ApiClient,
        keys: &[KeyToImport],
        others: &[Sha256],
    ) -> Result<Self, DirectoryError> {
        let own = keys.iter().flat_map(|key| [Lookup::Holder(key.holder.clone()), Lookup::Key(key.id())]);
        let (lookups, mut known) =
            (Vec::from_iter(own.chain(others.iter().copied().map(Lookup::Key))), Self::default());
        let rows = look_up(client, &lookups).await?;
        let found = lookups.iter().zip(rows).flat_map(|(lookup, rows)| rows.into_iter().map(move |row| (lookup, row)));
        for (lookup, row) in found {
            let credential =
                KnownCredential { credential: row.credential, state: Open::Known(row.state), holder: row.holder };
            let (is_pending, has_certificate) = (row.key.is_none(), row.certificate.is_some());
            // The row of a former key has the key in use.
            if let (Lookup::Key(key), false) = (lookup, is_pending) {
                known.by_key.insert(*key, credential.clone());
            }
            known.add(Held { credential, is_pending, key: row.key, has_certificate });
        }
        Ok(known)
    }

    fn add(&mut self, held: Held) {
        self.by_key.extend(held.key.map(|key| (key, held.credential.clone())));
        if held.credential.state != CredentialState::Destroyed {
            self.by_holder.insert(held.credential.holder.clone(), held);
        }
    }

    /// Returns true if a key for this key's holder is still being generated or dealt.
    pub(super) fn is_pending(&self, key: &KeyToImport) -> bool {
        self.by_holder.get(&key.holder).is_some_and(|held| held.is_pending)
    }

    /// Returns true if the holder's credential has this key already, or had it before a switch.
    pub(super) fn has(&self, key: &KeyToImport) -> bool {
        let owner = self.by_key.get(&key.id()).map(|owner| owner.credential);
        self.by_holder.get(&key.holder).is_some_and(|held| owner == Some(held.credential.credential))
    }

    /// Returns true if the holder's credential has this key, and a certificate for it.
    pub(super) fn has_certified(&self, key: &KeyToImport) -> bool {
        self.has(key) && self.by_holder.get(&key.holder).is_some_and(|held| held.has_certificate)
    }

    /// The fault of a key that shares a prime factor with another.
    pub(super) fn shared_prime(&self, key: &KeyToImport, other: Sha256) -> KeyFault {
        let reason = match self.by_key.get(&other) {
            Some(owner) => KeyReason::PrimeInCluster { owner: owner.clone() },
            None => KeyReason::PrimeOfEarlierKey { key: other },
        };
        KeyFault::file(&key.source, reason)
    }

    /// The faults of a key or a holder that another credential has.
    pub(super) fn conflicts(&self, key: &KeyToImport) -> Vec<KeyFault> {
        if self.has(key) {
            return Vec::new();
        }
        let of_key = self.by_key.get(&key.id()).map(|owner| KeyReason::KeyInCluster { owner: owner.clone() });
        let of_holder = self.by_holder.get(&key.holder).map(|held| {
            if held.is_pending {
                KeyReason::HolderPending { held: held.credential.clone() }
            } else {
                KeyReason::HolderInCluster { held: held.credential.clone() }
            }
        });
        of_key.into_iter().chain(of_holder).map(|reason| KeyFault::file(&key.source, reason)).collect()
    }
}

/// The result of checking a key's certificate against the pinned CAs and the clock.
#[derive(Default)]
pub(crate) struct CertificateCheck {
    pub(crate) faults: Vec<KeyReason>,
    /// The fault that no pinned CA issued it. It is separate, because the local list of CAs may be out of date.
    pub(crate) foreign: Option<KeyReason>,
    /// The certificates of its path that CRLs may list.
    pub(super) to_look_up: Vec<(PathCertificate, RevocationQuery)>,
}

/// Checks dates, path and role, each even if another fails.
pub(crate) fn check_certificate(key: &KeyToDeal, anchors: &[TrustAnchor], now: UnixMillis) -> CertificateCheck {
    let parse = |der: &Blob| Certificate::parse(der.as_slice()).ok();
    let mut check = CertificateCheck::default();
    let Some(certificate) = key.certificate.as_ref().and_then(parse) else { return check };
    let intermediates: Vec<Certificate> = key.intermediates.iter().filter_map(parse).collect();
    let (from, until) = (certificate.not_before(), certificate.not_after());
    if now > until {
        check.faults.push(KeyReason::Expired { until });
    } else if now < from {
        check.faults.push(KeyReason::NotYetValid { from });
    }
    let in_force = now.max(from).min(until);
    let subject = &key.enrolment.subject;
    match check_signing_certificate(&certificate, certificate.key(), subject, &intermediates, anchors, in_force) {
        Ok(checked) => {
            let query = |of: &Certificate, by: &Certificate| RevocationQuery {
                certificate: Blob::from(of.der()),
                issuer: by.spki_hash(),
            };
            check.to_look_up.push((PathCertificate::Holder, query(&certificate, checked.path.issuer())));
            let anchor = &checked.path.anchor().certificate;
            check
                .to_look_up
                .extend(checked.path.intermediate().map(|ca| (PathCertificate::Intermediate, query(ca, anchor))));
        }
        Err(SigningCertificateError::Path { source }) => {
            if let PathError::NoAnchor { issuer, .. } | PathError::NoIssuer { issuer, .. } = &source {
                check.foreign = Some(KeyReason::IssuerNotPinned { issuer: issuer.to_string() });
            } else if in_force == now || !matches!(source, PathError::NotYetValid { .. } | PathError::Expired { .. }) {
                // The CA's validity period adds nothing if the certificate itself is not currently valid.
                check.faults.push(KeyReason::Path(source));
            }
            if certificate.hc_roles().is_ok_and(|roles| roles.is_empty()) {
                check.faults.push(KeyReason::NotForSigning(SigningCertificateError::NoHcRole));
            }
        }
        Err(error) => check.faults.push(KeyReason::NotForSigning(error)),
    }
    check
}

/// A key's file, with the certificates of its path.
pub(super) type KeyPath<'a> = (&'a Path, Vec<(PathCertificate, RevocationQuery)>);

/// Looks the certificates of each key's path up in the cluster's CRLs, and returns the faults.
pub(super) async fn check_revocation(
    desk: &Desk,
    paths: &[KeyPath<'_>],
    now: UnixMillis,
) -> Result<Vec<KeyFault>, FactsError> {
    let queries = Vec::from_iter(paths.iter().flat_map(|(_, path)| path).map(|(_, query)| query.clone()));
    let mut views = desk.sites()?.revocations(&queries).await?.into_iter();
    let mut faults = Vec::new();
    for (file, path) in paths {
        let statuses = path.iter().map(|(what, _)| *what).zip(views.by_ref());
        faults.extend(path_faults(statuses, now).into_iter().map(|reason| KeyFault::file(file, reason)));
    }
    Ok(faults)
}

fn path_faults(statuses: impl Iterator<Item = (PathCertificate, RevocationView)>, now: UnixMillis) -> Vec<KeyReason> {
    // No upload helps a revoked path, and the cluster refuses the CRLs of a revoked CA.
    let (revoked, others): (Vec<_>, Vec<_>) = statuses
        .filter_map(|(what, view)| revocation_fault(what, view, now))
        .partition(|reason| matches!(reason, KeyReason::Revoked(_)));
    if revoked.is_empty() { others } else { revoked }
}

fn revocation_fault(what: PathCertificate, view: RevocationView, now: UnixMillis) -> Option<KeyReason> {
    match view.fresh_until {
        _ if view.listed => Some(KeyReason::Revoked(what)),
        None => Some(KeyReason::NoCrl(what)),
        Some(until) if until < now => Some(KeyReason::StaleCrl(what)),
        Some(_) => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_certificate_needs_a_fresh_crl_that_does_not_list_it() {
        let fault = |listed, until: Option<u64>| {
            revocation_fault(
                PathCertificate::Holder,
                RevocationView { listed, fresh_until: until.map(UnixMillis) },
                UnixMillis(5),
            )
            .map(|reason| reason.to_string())
        };
        assert_eq!(fault(false, Some(5)), None);
        for (listed, until, says) in [(true, Some(4), "revoked"), (false, Some(4), "stale"), (false, None, "no CRL")] {
            assert!(fault(listed, until).is_some_and(|fault| fault.contains(says)), "{says}");
        }
    }

    #[test]
    fn nobody_is_told_to_upload_the_crl_of_a_revoked_ca() {
        let without_crl = RevocationView { listed: false, fresh_until: None };
        let revoked = RevocationView { listed: true, fresh_until: Some(UnixMillis(5)) };
        let path = [(PathCertificate::Holder, without_crl), (PathCertificate::Intermediate, revoked)];
        let faults = path_faults(path.into_iter(), UnixMillis(5));
        assert!(matches!(faults[..], [KeyReason::Revoked(PathCertificate::Intermediate)]), "{faults:?}");
    }
}
