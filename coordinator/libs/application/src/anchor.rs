//! The CAs whose certificates may sign applications. The cluster pins them.

use std::path::Path;

use warifu_client::error::chain;
use warifu_client::files::{self, FileError};
use warifu_pki::path::verify_jpki_signature_path;
use warifu_pki::{Certificate, KeyUsage, PathError, TrustAnchor, named_issuers, verify_path};
use warifu_protocol::{AnchorEntry, AnchorKind, ClusterRecord, UnixMillis};

use crate::refusal::{Reason, Refusal};
use crate::signer::SignerKind;

/// A CA that directly issues signature certificates.
#[derive(Clone, Debug)]
pub struct SignerAnchor {
    pub kind: SignerKind,
    anchor: TrustAnchor,
}

impl SignerAnchor {
    /// Reads the CA's certificate. A signature certificate must name one of the `policies`.
    pub fn load(kind: SignerKind, certificate: &Path, policies: &[String]) -> Result<Self, FileError> {
        let der = files::read_authority(certificate)?.der().into();
        let entry = AnchorEntry { kind: AnchorKind::HpkiSigning, certificate: der, policies: policies.to_vec() };
        let anchor = TrustAnchor::from_entry(&entry)
            .map_err(|error| files::malformed(certificate, "issuer's certificate", &chain(&error)))?;
        Ok(Self { kind, anchor })
    }

    /// Returns the applicants' CAs that a cluster pins. Its other CAs vouch for no application.
    #[must_use]
    pub fn pinned(cluster: &ClusterRecord) -> Vec<Self> {
        let of_entry = |entry: &AnchorEntry| {
            let kind = match entry.kind {
                AnchorKind::ApplicantJpki => SignerKind::Jpki,
                AnchorKind::ApplicantHpki => SignerKind::Hpki,
                AnchorKind::HpkiSigning | AnchorKind::HpkiAuthentication | AnchorKind::JpkiUserAuthentication => {
                    return None;
                }
            };
            let anchor =
                TrustAnchor::from_entry(&AnchorEntry { kind: AnchorKind::HpkiSigning, ..entry.clone() }).ok()?;
            Some(Self { kind, anchor })
        };
        cluster.anchors.iter().filter_map(of_entry).collect()
    }

    #[must_use]
    pub const fn certificate(&self) -> &Certificate {
        &self.anchor.certificate
    }

    /// Checks the usage, path and validity of a signature certificate, but not its revocation. Returns the place of its
    /// issuer among the anchors.
    pub fn find<'a>(
        anchors: impl IntoIterator<Item = &'a Self>,
        certificate: &Certificate,
        at: UnixMillis,
    ) -> Result<usize, Refusal> {
        if certificate.key_usage() == Some(KeyUsage::DIGITAL_SIGNATURE) {
            return Err(Reason::AuthenticationKey.into());
        }
        let mut refusal = Reason::CertificateForeign.because(format!("its issuer is `{}`", certificate.issuer()));
        let is_named = |issuer: &Self| !named_issuers(certificate, [issuer.certificate()]).is_empty();
        for (place, issuer) in anchors.into_iter().enumerate().filter(|(_, issuer)| is_named(issuer)) {
            let anchors = std::slice::from_ref(&issuer.anchor);
            let path = match issuer.kind {
                SignerKind::Jpki => verify_jpki_signature_path(certificate, anchors, at),
                SignerKind::Hpki => verify_path(certificate, &[], anchors, AnchorKind::HpkiSigning, at),
            };
            refusal = match path {
                Ok(_) => return Ok(place),
                Err(error @ (PathError::Expired { .. } | PathError::NotYetValid { .. })) => {
                    Reason::CertificateExpired.because(error.to_string())
                }
                Err(error) => Reason::CertificateForeign.because(chain(&error)),
            };
        }
        Err(refusal)
    }
}
