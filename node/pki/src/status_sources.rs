//! The checks of the pinned CAs' sources of status, and the lookup of a pinned CA by its key.

use warifu_protocol::card_status::{Source, StatusSource};
use warifu_protocol::limits::OCSP_RESPONDERS_MAX;
use warifu_protocol::{AnchorEntry, AnchorKind, SpkiHash};

use crate::{Certificate, CertificateError, KeyUsage, Profile, parse_authority};

/// Why a source of status does not fit the pinned CAs.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum SourceError {
    #[error("no pinned CA has the key {key}; pin that CA first")]
    NotPinned { key: SpkiHash },
    #[error("the CA with key {ca} has two sources of status")]
    Twice { ca: SpkiHash },
    #[error("the CA with key {ca} is pinned only for signing certificates, which always go by CRLs")]
    SigningCa { ca: SpkiHash },
    #[error("the CA with key {ca} has more than {OCSP_RESPONDERS_MAX} pinned responders")]
    TooManyResponders { ca: SpkiHash },
    #[error("the certificate of a responder of the CA with key {ca} is not accepted")]
    Responder { ca: SpkiHash, source: Box<CertificateError> },
    #[error("only the CA of cards can have another key sign its CRLs, and the CA with key {ca} is none")]
    NotForCards { ca: SpkiHash },
    #[error(
        "key {signer} cannot sign the CRLs of key {ca}: it must be another pinned key of a cards' CA, with the same name and the keyUsage cRLSign"
    )]
    Signer { ca: SpkiHash, signer: SpkiHash },
}

/// Returns the pinned CAs with their kinds. Every node has parsed them before they were pinned.
pub fn pinned_certificates(anchors: &[AnchorEntry]) -> impl Iterator<Item = (AnchorKind, Certificate)> {
    anchors
        .iter()
        .filter_map(|entry| Some((entry.kind, parse_authority(Profile::Current, entry.certificate.as_slice()).ok()?)))
}

/// Returns a CA's subject, with the key's fingerprint if another pinned key has that subject too.
#[must_use]
pub fn generation_name(anchors: &[AnchorEntry], subject: &str, key: SpkiHash) -> String {
    let is_shared = pinned_certificates(anchors)
        .any(|(_, other)| other.spki_hash() != key && other.subject().to_string() == subject);
    if is_shared { format!("{subject} (key {:.8})", key.to_string()) } else { subject.to_owned() }
}

/// Checks that each source is of a pinned CA and can work.
///
/// # Errors
/// The first source that cannot.
pub fn check_status_sources(anchors: &[AnchorEntry], sources: &[StatusSource]) -> Result<(), SourceError> {
    let pinned = Vec::from_iter(pinned_certificates(anchors));
    let with_key = |key: SpkiHash| {
        let found = Vec::from_iter(pinned.iter().filter(|(_, certificate)| certificate.spki_hash() == key));
        if found.is_empty() { Err(SourceError::NotPinned { key }) } else { Ok(found) }
    };
    let is_for_cards = |kind: AnchorKind| kind != AnchorKind::HpkiSigning && !kind.is_for_applicants();
    for (place, StatusSource { ca, source }) in sources.iter().enumerate() {
        let (ca, own) = (*ca, with_key(*ca)?);
        if sources[..place].iter().any(|earlier| earlier.ca == ca) {
            return Err(SourceError::Twice { ca });
        }
        match source {
            Source::Ocsp { .. } if own.iter().all(|(kind, _)| *kind == AnchorKind::HpkiSigning) => {
                return Err(SourceError::SigningCa { ca });
            }
            Source::Ocsp { responders } if responders.len() > OCSP_RESPONDERS_MAX => {
                return Err(SourceError::TooManyResponders { ca });
            }
            Source::Ocsp { responders } => {
                for responder in responders {
                    Certificate::parse(responder.as_slice())
                        .map_err(|source| SourceError::Responder { ca, source: source.into() })?;
                }
            }
            // Pharmacies and the registrar verify CRLs themselves, and would not follow such a signer.
            Source::Crls { .. } if !own.iter().all(|(kind, _)| is_for_cards(*kind)) => {
                return Err(SourceError::NotForCards { ca });
            }
            &Source::Crls { signer } => {
                let fits = with_key(signer)?.into_iter().any(|(kind, other)| {
                    is_for_cards(*kind)
                        && other.key_usage().is_some_and(|usage| usage.contains(KeyUsage::CRL_SIGN))
                        && own.iter().all(|(_, certificate)| certificate.subject() == other.subject())
                });
                if signer == ca || !fits {
                    return Err(SourceError::Signer { ca, signer });
                }
            }
        }
    }
    Ok(())
}
