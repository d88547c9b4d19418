//! Which certificate is of a key, and which lead up from it.

use std::collections::BTreeMap;

use der::Decode as _;
use pkcs1::RsaPublicKey;
use warifu_client::error::chain;
use warifu_pki::{Certificate, CertificateError, CertificateKey};
use warifu_protocol::limits::INTERMEDIATES_MAX;
use warifu_protocol::{CertificateHash, UnixMillis};
use warifu_threshold::rsa::PublicKey;

/// CA certificates from all files. In a directory one file with them does for every key.
#[derive(Default)]
pub(super) struct Authorities(BTreeMap<CertificateHash, Certificate>);

/// Certificates that came with a key, as far as they can be read.
pub(super) type Given = [Result<Certificate, CertificateError>];

impl Authorities {
    /// Keeps the CA certificates among these. A root is none of them: it leads nowhere, and is pinned or worth nothing.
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
    /// When another one of the key begins, which is not in force yet.
    pub(super) renewal: Option<UnixMillis>,
}

/// Finds the certificate of a key. A key may have been certified anew: of those in force it is the one that ends last.
///
/// `None` if there are only certificates of CAs, or none.
pub(super) fn of_key<'a>(key: &PublicKey, given: &[&'a Given], now: UnixMillis) -> Result<Option<Chosen<'a>>, String> {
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
        return Err(format!("a certificate beside the key is refused: {}", chain(error)));
    }
    match read().flatten().find(|one| !one.is_ca()) {
        Some(other) => Err(format!(
            "the certificate beside the key is of another key: it names `{}`. Put the right one there, or take it away",
            other.subject()
        )),
        None => Ok(None),
    }
}
