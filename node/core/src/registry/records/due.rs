//! Records of scheduled events. The key holds all the information; the value is empty.

use warifu_protocol::{CertificateHash, CredentialId, UnixMillis};

use crate::registry::keys::{key, table};

/// Something that comes due.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) enum Due {
    /// A pending binding takes effect.
    Binding {
        credential: CredentialId,
        /// The card's certificate.
        card: CertificateHash,
    },
    /// A revoked credential is destroyed.
    Destruction { credential: CredentialId },
    /// A certificate is past its end.
    CertificateEnd { credential: CredentialId },
}

impl Due {
    const BINDING: u8 = 1;
    const DESTRUCTION: u8 = 2;

    pub(in crate::registry) fn key(&self, at: UnixMillis) -> Vec<u8> {
        match self {
            Self::Binding { credential, card } => {
                key(table::DUE, &[&at.0.to_be_bytes(), &[Self::BINDING], credential.as_ref(), card.as_ref()])
            }
            Self::Destruction { credential } => {
                key(table::DUE, &[&at.0.to_be_bytes(), &[Self::DESTRUCTION], credential.as_ref()])
            }
            Self::CertificateEnd { credential } => {
                key(table::CERTIFICATE_END, &[&at.0.to_be_bytes(), credential.as_ref()])
            }
        }
    }

    /// Decodes a key of either table.
    pub(crate) fn read(key: &[u8]) -> Option<Self> {
        let (&table, rest) = key.split_first()?;
        let rest = rest.get(size_of::<u64>()..)?;
        if table == table::CERTIFICATE_END {
            return Some(Self::CertificateEnd { credential: CredentialId::new(rest.try_into().ok()?) });
        }
        let (&kind, rest) = rest.split_first()?;
        let (credential, rest) = rest.split_first_chunk::<{ CredentialId::LEN }>()?;
        let credential = CredentialId::new(*credential);
        match kind {
            Self::BINDING => Some(Self::Binding { credential, card: CertificateHash::new(rest.try_into().ok()?) }),
            Self::DESTRUCTION => rest.is_empty().then_some(Self::Destruction { credential }),
            _ => None,
        }
    }
}
