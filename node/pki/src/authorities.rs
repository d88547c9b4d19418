//! A cache for the few CA certificates that every login meets again. It holds only what follows from their bytes, so it
//! changes no verdict: validity, constraints and revocation are checked each time.

use std::sync::{PoisonError, RwLock};

use super::certificate::{Certificate, CertificateError};
use super::profile::Profile;

/// More than the generations of all real CAs. A full cache drops its oldest entry.
const KNOWN_MAX: usize = 128;

static KNOWN: RwLock<Vec<Known>> = RwLock::new(Vec::new());

struct Known {
    profile: Profile,
    certificate: Certificate,
}

/// As [`Certificate::parse_in`], for bytes that are expected to be a CA's certificate.
///
/// # Errors
///
/// As [`Certificate::parse`].
pub fn parse_authority(profile: Profile, der: &[u8]) -> Result<Certificate, CertificateError> {
    let is_same = |known: &&Known| known.profile == profile && known.certificate.der() == der;
    if let Some(known) = KNOWN.read().unwrap_or_else(PoisonError::into_inner).iter().find(is_same) {
        return Ok(known.certificate.clone());
    }
    let certificate = Certificate::parse_in(profile, der)?;
    let mut all = KNOWN.write().unwrap_or_else(PoisonError::into_inner);
    if all.len() == KNOWN_MAX {
        all.remove(0);
    }
    all.push(Known { profile, certificate: certificate.clone() });
    Ok(certificate)
}
