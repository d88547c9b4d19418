//! The nodes' checks of imported keys and their certificates, run locally before any officer approves.

use std::collections::BTreeMap;

use warifu_api::{ApiClient, ApiError, CredentialView, RevocationsBody};
use warifu_pki::{Certificate, PathError, SigningCertificateError, TrustAnchor, check_signing_certificate};
use warifu_protocol::limits::REVOCATION_QUERIES_MAX;
use warifu_protocol::wire::{CredentialState, RevocationQuery, RevocationView};
use warifu_protocol::{Blob, Name, UnixMillis};
use warifu_threshold::PublicKeyBytes;

use super::enrol::each_credential;
use crate::rsa_keys::{KeyFault, KeyReason, KeyToImport, KnownCredential, PathCertificate};

/// The cluster's credentials, as far as an import depends on them.
#[derive(Default)]
pub(super) struct Known {
    /// The moduli of all RSA keys.
    pub(super) moduli: Vec<Vec<u8>>,
    /// The owner of each modulus.
    owners: Vec<KnownCredential>,
    /// Credentials that are not destroyed.
    by_holder: BTreeMap<Name, Held>,
}

/// A holder's credential.
struct Held {
    credential: KnownCredential,
    /// True while its key is being generated or dealt.
    is_pending: bool,
    /// The index of its modulus, if it is an RSA key.
    modulus: Option<usize>,
    has_certificate: bool,
}

impl Known {
    pub(super) async fn fetch(client: &ApiClient) -> Result<Self, ApiError> {
        let mut known = Self::default();
        each_credential(client, |view| known.add(&view)).await?;
        Ok(known)
    }

    fn add(&mut self, view: &CredentialView) {
        let credential =
            KnownCredential { credential: view.credential, state: view.state.clone(), holder: view.holder.clone() };
        let modulus = modulus_of(view).map(|modulus| {
            self.moduli.push(modulus);
            self.owners.push(credential.clone());
            self.moduli.len() - 1
        });
        if view.state != CredentialState::Destroyed {
            let (is_pending, has_certificate) = (view.public_key_package.is_none(), view.certificate.is_some());
            self.by_holder.insert(view.holder.clone(), Held { credential, is_pending, modulus, has_certificate });
        }
    }

    /// Returns true if a key for this key's holder is still being generated or dealt.
    pub(super) fn is_pending(&self, key: &KeyToImport) -> bool {
        self.by_holder.get(&key.holder).is_some_and(|held| held.is_pending)
    }

    /// Returns true if the holder's credential has this key already.
    pub(super) fn has(&self, key: &KeyToImport) -> bool {
        let place = self.by_holder.get(&key.holder).and_then(|held| held.modulus);
        place.is_some_and(|place| self.moduli[place] == key.key.modulus())
    }

    /// Returns true if the holder's credential has this key, and a certificate for it.
    pub(super) fn has_certified(&self, key: &KeyToImport) -> bool {
        self.has(key) && self.by_holder.get(&key.holder).is_some_and(|held| held.has_certificate)
    }

    /// The fault of a key that shares a prime factor with one of [`Self::moduli`].
    pub(super) fn shared_prime(&self, key: &KeyToImport) -> Option<KeyFault> {
        let owner = self.owners.get(key.shares_prime_with?)?;
        let reason = KeyReason::PrimeInCluster { owner: owner.clone() };
        Some(KeyFault::file(&key.source, reason))
    }

    /// The faults of a key or a holder that another credential has.
    pub(super) fn conflicts(&self, key: &KeyToImport) -> Vec<KeyFault> {
        if self.has(key) {
            return Vec::new();
        }
        let modulus = key.key.modulus();
        let owner = self.moduli.iter().position(|other| *other == modulus).map(|place| &self.owners[place]);
        let of_key = owner.map(|owner| KeyReason::KeyInCluster { owner: owner.clone() });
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

/// The modulus of a credential's key, if that is an RSA key.
pub(super) fn modulus_of(view: &CredentialView) -> Option<Vec<u8>> {
    match PublicKeyBytes::of_rsa(view.public_key_package.as_ref()?.as_slice())? {
        PublicKeyBytes::Rsa(modulus) => Some(modulus),
        PublicKeyBytes::Ed25519(_) => None,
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
pub(crate) fn check_certificate(key: &KeyToImport, anchors: &[TrustAnchor], now: UnixMillis) -> CertificateCheck {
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
    match check_signing_certificate(&certificate, certificate.key(), &key.subject, &intermediates, anchors, in_force) {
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

/// Looks the certificates up in the cluster's CRLs, and returns the faults.
pub(super) async fn check_revocation(
    client: &ApiClient,
    lookups: &[(&KeyToImport, PathCertificate, RevocationQuery)],
    now: UnixMillis,
) -> Result<Vec<KeyFault>, ApiError> {
    let mut faults = Vec::new();
    for part in lookups.chunks(REVOCATION_QUERIES_MAX) {
        let body = RevocationsBody { certificates: part.iter().map(|(.., query)| query.clone()).collect() };
        for ((key, what, _), view) in part.iter().zip(client.revocations(&body).await?.results) {
            faults.extend(revocation_fault(*what, view, now).map(|reason| KeyFault::file(&key.source, reason)));
        }
    }
    Ok(faults)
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
}
