//! Selection of a key's certificate and its chain.

use std::collections::BTreeMap;

use der::Decode as _;
use pkcs1::RsaPublicKey;
use warifu_pki::{Certificate, CertificateError, CertificateKey};
use warifu_protocol::limits::INTERMEDIATES_MAX;
use warifu_protocol::{CertificateHash, UnixMillis};
use warifu_threshold::rsa::PublicKey;

use super::reason::KeyReason;

/// CA certificates from all files. In a directory one file with them serves every key.
#[derive(Default)]
pub(super) struct Authorities(BTreeMap<CertificateHash, Certificate>);

/// Certificates that came with a key, as far as they can be read.
pub(super) type Given = [Result<Certificate, CertificateError>];

impl Authorities {
    /// Keeps the intermediate CA certificates. Roots are dropped, because a root counts only if it is pinned.
    pub(super) fn add(&mut self, certificates: &Given) {
        let issuers = certificates.iter().flatten().filter(|one| one.is_ca() && one.subject() != one.issuer());
        self.0.extend(issuers.map(|one| (one.hash(), one.clone())));
    }

    /// The certificates between this one and a root, the issuer's first.
    pub(super) fn above(&self, certificate: &Certificate) -> Vec<&Certificate> {
        let issuer = |of: &Certificate| {
            // CAs keep their name when they get a new key.
            self.0.values().find(|one| one.subject() == of.issuer() && of.verify_signature(one.key()).is_ok())
        };
        std::iter::successors(issuer(certificate), |last| issuer(last)).take(INTERMEDIATES_MAX).collect()
    }
}

/// The certificate that goes with a key.
#[derive(Clone, Copy)]
pub(super) struct Chosen<'a> {
    pub(super) certificate: &'a Certificate,
    /// The start of validity of another certificate for the key that is not valid yet.
    pub(super) renewal: Option<UnixMillis>,
}

/// Finds the certificate of a key. If several are currently valid, it returns the one that expires last.
///
/// `None` if there are only certificates of CAs, or none.
pub(super) fn of_key<'a>(
    key: &PublicKey,
    given: &[&'a Given],
    now: UnixMillis,
) -> Result<Option<Chosen<'a>>, KeyReason> {
    let modulus = key.modulus();
    let is_its = |certificate: &&Certificate| match certificate.key() {
        CertificateKey::Rsa { pkcs1, .. } => {
            RsaPublicKey::from_der(pkcs1).is_ok_and(|public| public.modulus.as_bytes() == modulus)
        }
        _ => false,
    };
    let read = || given.iter().copied().flatten();
    let own = || read().flatten().filter(is_its);
    if let Some(certificate) =
        own().max_by_key(|one| ((one.not_before()..=one.not_after()).contains(&now), one.not_after()))
    {
        let renewal = own().map(Certificate::not_before).filter(|from| *from > now.max(certificate.not_before())).min();
        return Ok(Some(Chosen { certificate, renewal }));
    }
    if let Some(error) = read().find_map(|one| one.as_ref().err()) {
        return Err(KeyReason::CertificateMalformed(error.clone()));
    }
    match read().flatten().find(|one| !one.is_ca()) {
        Some(other) => Err(KeyReason::CertificateOfOtherKey { subject: other.subject().to_string() }),
        None => Ok(None),
    }
}
