//! The checks that the sites would make of imported keys and their certificates, made before any officer approves.

use std::collections::BTreeMap;

use warifu_api::{ApiClient, ApiError, CredentialView, RevocationsBody};
use warifu_client::error::chain;
use warifu_pki::{Certificate, PathError, SigningCertificateError, TrustAnchor, check_signing_certificate};
use warifu_protocol::limits::REVOCATION_QUERIES_MAX;
use warifu_protocol::wire::{CredentialState, RevocationQuery, RevocationView};
use warifu_protocol::{Blob, Name, UnixMillis};
use warifu_threshold::PublicKeyBytes;

use super::enrol::each_credential;
use crate::rsa_keys::{KeyFault, KeyToImport};

/// The cluster's credentials, as far as an import depends on them.
#[derive(Default)]
pub(super) struct Known {
    /// The moduli of all RSA keys.
    pub(super) moduli: Vec<Vec<u8>>,
    /// Whose each of them is, in words.
    owners: Vec<String>,
    /// Credentials that are not destroyed.
    living: BTreeMap<Name, Held>,
}

/// A holder's credential.
struct Held {
    /// The credential, in words.
    words: String,
    /// Whether its key is still being made or dealt.
    is_pending: bool,
    /// The place of its modulus, if it is an RSA key.
    modulus: Option<usize>,
    has_certificate: bool,
    is_in_use: bool,
}

impl Known {
    pub(super) async fn fetch(client: &ApiClient) -> Result<Self, ApiError> {
        let mut known = Self::default();
        each_credential(client, |view| known.add(&view)).await?;
        Ok(known)
    }

    fn add(&mut self, view: &CredentialView) {
        let words = format!("credential {} ({})", view.credential, view.state);
        let modulus = modulus_of(view).map(|modulus| {
            self.moduli.push(modulus);
            self.owners.push(format!("{words} of holder {}", view.holder));
            self.moduli.len() - 1
        });
        if view.state != CredentialState::Destroyed {
            let (is_pending, has_certificate) = (view.public_key_package.is_none(), view.certificate.is_some());
            self.living.insert(
                view.holder.clone(),
                Held { words, is_pending, modulus, has_certificate, is_in_use: is_in_use(view) },
            );
        }
    }

    /// Whether a key for this key's holder is still being made or dealt.
    pub(super) fn is_pending(&self, key: &KeyToImport) -> bool {
        self.living.get(&key.holder).is_some_and(|held| held.is_pending)
    }

    /// Whether the holder's credential has this key already.
    pub(super) fn has(&self, key: &KeyToImport) -> bool {
        let place = self.living.get(&key.holder).and_then(|held| held.modulus);
        place.is_some_and(|place| self.moduli[place] == key.key.modulus())
    }

    /// Whether the holder's credential has this key, and a certificate for it.
    pub(super) fn has_certified(&self, key: &KeyToImport) -> bool {
        self.has(key) && self.living.get(&key.holder).is_some_and(|held| held.has_certificate)
    }

    /// Whether the credential of this key's holder is [in use](is_in_use).
    pub(super) fn is_in_use(&self, key: &KeyToImport) -> bool {
        self.living.get(&key.holder).is_some_and(|held| held.is_in_use)
    }

    /// The fault of a key that has a prime in common with one of [`Self::moduli`].
    pub(super) fn shared_prime(&self, key: &KeyToImport) -> Option<KeyFault> {
        let owner = self.owners.get(key.shares_prime_with?)?;
        let reason = format!(
            "its key has a prime in common with that of {owner}, so that anybody can compute both: have both replaced at once"
        );
        Some(KeyFault::file(&key.source, reason))
    }

    /// The faults of a key or a holder that another credential has.
    pub(super) fn conflicts(&self, key: &KeyToImport) -> Vec<KeyFault> {
        if self.has(key) {
            return Vec::new();
        }
        let modulus = key.key.modulus();
        let owner = self.moduli.iter().position(|other| *other == modulus).map(|place| &self.owners[place]);
        let of_key = owner.map(|owner| format!("its key is that of {owner}, and a key is imported only once"));
        let of_holder = self.living.get(&key.holder).map(|held| {
            let (holder, words) = (&key.holder, &held.words);
            if held.is_pending {
                format!("holder {holder} has {words}, whose key is not finished: try again in a few minutes")
            } else {
                format!(
                    "holder {holder} has {words} with another key: take the file away, or destroy that credential first"
                )
            }
        });
        of_key.into_iter().chain(of_holder).map(|reason| KeyFault::file(&key.source, reason)).collect()
    }
}

/// Whether a credential signs, or will once a card is bound.
pub(super) fn is_in_use(view: &CredentialView) -> bool {
    view.state == CredentialState::Certified || view.state == CredentialState::Active
}

/// The modulus of a credential's key, if that is an RSA key.
pub(super) fn modulus_of(view: &CredentialView) -> Option<Vec<u8>> {
    match PublicKeyBytes::of_rsa(view.public_key_package.as_ref()?.as_slice())? {
        PublicKeyBytes::Rsa(modulus) => Some(modulus),
        PublicKeyBytes::Ed25519(_) => None,
    }
}

/// What the pinned CAs and the clock say of a key's certificate.
#[derive(Default)]
pub(crate) struct CertificateCheck {
    pub(crate) faults: Vec<String>,
    /// The fault that no pinned CA issued it. It stands apart, since the CAs that are known here may be out of date.
    pub(crate) foreign: Option<String>,
    /// The certificates of its path that CRLs may list, each with how messages call it.
    pub(super) to_look_up: Vec<(&'static str, RevocationQuery)>,
}

/// Checks dates, path and role, each even if another fails.
pub(crate) fn check_certificate(key: &KeyToImport, anchors: &[TrustAnchor], now: UnixMillis) -> CertificateCheck {
    let parse = |der: &Blob| Certificate::parse(der.as_slice()).ok();
    let mut check = CertificateCheck::default();
    let Some(certificate) = key.certificate.as_ref().and_then(parse) else { return check };
    let intermediates: Vec<Certificate> = key.intermediates.iter().filter_map(parse).collect();
    let (from, until) = (certificate.not_before(), certificate.not_after());
    if now > until {
        check.faults.push(format!("its certificate ended at {until}: put a current one beside the key"));
    } else if now < from {
        check
            .faults
            .push(format!("its certificate is valid only from {from}: add the one in force, or import it then"));
    }
    let in_force = now.max(from).min(until);
    match check_signing_certificate(&certificate, certificate.key(), &key.subject, &intermediates, anchors, in_force) {
        Ok(checked) => {
            let query = |of: &Certificate, by: &Certificate| RevocationQuery {
                certificate: Blob::from(of.der()),
                issuer: by.spki_hash(),
            };
            check.to_look_up.push(("its certificate", query(&certificate, checked.path.issuer())));
            let anchor = &checked.path.anchor().certificate;
            check.to_look_up.extend(checked.path.intermediate().map(|ca| ("its CA's certificate", query(ca, anchor))));
        }
        Err(SigningCertificateError::Path { source }) => {
            if let PathError::NoAnchor { issuer, .. } | PathError::NoIssuer { issuer, .. } = &source {
                check.foreign = Some(format!(
                    "its certificate is of a CA that is not pinned for HPKI signing, `{issuer}`: put the certificate of the \
                     CA between them beside the keys, or give the current --roster"
                ));
            } else if in_force == now || !matches!(source, PathError::NotYetValid { .. } | PathError::Expired { .. }) {
                // A CA's dates say nothing new about a certificate that is not in force itself.
                check.faults.push(format!("its certificate is refused for HPKI signing: {}", chain(&source)));
            }
            if certificate.hc_roles().is_ok_and(|roles| roles.is_empty()) {
                check.faults.push(SigningCertificateError::NoHcRole.to_string());
            }
        }
        Err(error) => check.faults.push(chain(&error)),
    }
    check
}

/// Asks the cluster what its CRLs say, and returns the faults.
pub(super) async fn check_revocation(
    client: &ApiClient,
    lookups: &[(&KeyToImport, &'static str, RevocationQuery)],
    now: UnixMillis,
) -> Result<Vec<KeyFault>, ApiError> {
    let mut faults = Vec::new();
    for part in lookups.chunks(REVOCATION_QUERIES_MAX) {
        let body = RevocationsBody { certificates: part.iter().map(|(.., query)| query.clone()).collect() };
        for ((key, what, _), view) in part.iter().zip(client.revocations(&body).await?.results) {
            faults.extend(revocation_fault(what, view, now).map(|reason| KeyFault::file(&key.source, reason)));
        }
    }
    Ok(faults)
}

fn revocation_fault(what: &str, view: RevocationView, now: UnixMillis) -> Option<String> {
    const UPDATE: &str = "bring the CA's current one in with `warifu crl update`";
    match view.fresh_until {
        _ if view.listed => Some(format!("{what} is revoked: the holder needs a new key and certificate")),
        None => Some(format!("the cluster has no CRL that covers {what}: {UPDATE}")),
        Some(until) if until < now => Some(format!("the cluster's CRL for {what} is stale: {UPDATE}")),
        Some(_) => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_certificate_needs_a_fresh_crl_that_does_not_list_it() {
        let fault = |listed, until: Option<u64>| {
            revocation_fault("it", RevocationView { listed, fresh_until: until.map(UnixMillis) }, UnixMillis(5))
        };
        assert_eq!(fault(false, Some(5)), None);
        for (listed, until, says) in [(true, Some(4), "revoked"), (false, Some(4), "stale"), (false, None, "no CRL")] {
            assert!(fault(listed, until).is_some_and(|fault| fault.contains(says)), "{says}");
        }
    }
}
