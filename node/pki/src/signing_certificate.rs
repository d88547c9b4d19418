//! The checks of a certificate before it is installed for a threshold key.

use warifu_protocol::{AnchorKind, SubjectFields, UnixMillis};

use super::certificate::Certificate;
use super::certificate_key::CertificateKey;
use super::hc_role::{HcRoleError, HcRoles};
use super::name::SubjectMismatch;
use super::path::{PathError, TrustAnchor, VerifiedPath, verify_path};

/// A signing certificate that may be installed.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct CheckedSigningCertificate<'a> {
    /// How it chains to its anchor; whose revocation list counts.
    pub path: VerifiedPath<'a>,
    /// Its hcRoles, at least one.
    pub roles: Vec<String>,
    /// Whether it says more than who the holder is and by which licences, which programs of the first release refuse.
    pub has_more: bool,
}

/// Why a certificate may not be installed.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum SigningCertificateError {
    /// A key of another kind than the credential's.
    #[error("the certificate has a {kind} key, but the credential's key is {needs}")]
    KeyKind { kind: &'static str, needs: &'static str },
    /// Another key of the same kind.
    #[error("the certificate's public key is not the credential's key")]
    OtherKey,
    /// No valid path.
    #[error("the certificate or its path to a pinned HPKI signing anchor is not accepted")]
    Path { source: PathError },
    /// An hcRole that cannot be read.
    #[error("the certificate's hcRole is not accepted")]
    HcRole { source: HcRoleError },
    /// No hcRole, without which it may sign nothing.
    #[error("the certificate has no hcRole that HPKI defines")]
    NoHcRole,
    /// A subject outside the profile.
    #[error("the certificate's subject is not a valid holder subject")]
    Subject { source: SubjectMismatch },
    /// Another person's name or number.
    #[error("the certificate's subject is not the one that the enrolment order names")]
    OtherSubject,
}

/// Checks a certificate for installation at `now`: its key is exactly `group_key`, it chains to a pinned HPKI signing
/// anchor (with critical keyUsage of exactly nonRepudiation, and one of the anchor's policies), it has at least one
/// hcRole, and its subject is the order's.
///
/// Revocation is the caller's to check with the issuer of the returned path.
///
/// # Errors
///
/// [`SigningCertificateError`] for the first of these that fails.
pub fn check_signing_certificate<'a>(
    certificate: &Certificate,
    group_key: &CertificateKey,
    subject: &SubjectFields,
    intermediates: &'a [Certificate],
    anchors: &'a [TrustAnchor],
    now: UnixMillis,
) -> Result<CheckedSigningCertificate<'a>, SigningCertificateError> {
    let key = certificate.key();
    if key.kind() != group_key.kind() {
        return Err(SigningCertificateError::KeyKind { kind: key.kind(), needs: group_key.kind() });
    }
    if key != group_key {
        return Err(SigningCertificateError::OtherKey);
    }
    let path = verify_path(certificate, intermediates, anchors, AnchorKind::HpkiSigning, now)
        .map_err(|source| SigningCertificateError::Path { source })?;
    let HcRoles { licences: roles, has_more } =
        certificate.all_hc_roles().map_err(|source| SigningCertificateError::HcRole { source })?;
    if roles.is_empty() {
        return Err(SigningCertificateError::NoHcRole);
    }
    let named =
        certificate.subject().to_subject_fields().map_err(|source| SigningCertificateError::Subject { source })?;
    // The key alone is not enough: a certificate in another name would let this holder's card sign as that person.
    if named != *subject {
        return Err(SigningCertificateError::OtherSubject);
    }
    Ok(CheckedSigningCertificate { path, roles, has_more: has_more || certificate.subject().has_more_than_a_holder() })
}
