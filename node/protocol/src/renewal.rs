//! The keys that a credential has over its life: the key in use, a next key, and former keys.

use serde::{Deserialize, Serialize};

use crate::{Blob, CertificateHash, CredentialId, Name, OrderCommand, OrderId, Origin, Sha256, UnixMillis};

/// The name by which shares, ceremonies, backups and proofs of origin know a key, for life. A credential's first key has
/// the credential's identifier as its handle.
pub type KeyHandle = CredentialId;

/// Former and cancelled keys of one credential. With so many it gets no next key, and its holder must be enrolled again.
pub const PAST_KEYS_MAX: usize = 64;

/// One next key to generate.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub struct NextKeyOrder {
    pub credential: CredentialId,
    /// The credential's holder. Every node compares it with its record.
    pub holder: Name,
    /// The handle of the new key, chosen at random by the officer's tool.
    pub key: CredentialId,
}

/// The keys of one credential.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(utoipa::ToSchema))]
pub struct CredentialKeys {
    /// The handle of the key in the credential's own record.
    pub in_use: CredentialId,
    /// The time at which that key was ordered; absent for the first key, which dates from the enrolment.
    pub since: Option<UnixMillis>,
    pub next: Option<NextKey>,
    /// The oldest first.
    pub former: Vec<FormerKey>,
    /// Next keys that were destroyed before any switch, the oldest first.
    pub cancelled: Vec<NextKey>,
}

/// A key that signs nothing but its CSR.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(utoipa::ToSchema))]
pub struct NextKey {
    pub handle: CredentialId,
    /// Length of the RSA modulus.
    pub bits: u16,
    /// The order that first asked for it.
    pub order: OrderId,
    /// The time of that order.
    pub since: UnixMillis,
    /// Absent while the key is in the queue.
    pub generated: Option<GeneratedKey>,
}

/// The result of a next key's generation.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(utoipa::ToSchema))]
pub struct GeneratedKey {
    /// Identifier of the public key.
    pub key: Sha256,
    /// The log index from which the key exists.
    pub index: u64,
}

/// A key that was in use until a switch.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(utoipa::ToSchema))]
pub struct FormerKey {
    pub handle: CredentialId,
    /// Identifier of an RSA public key, or the Ed25519 public key itself.
    pub key: Sha256,
    /// Length of the RSA modulus; absent for an Ed25519 key.
    pub bits: Option<u16>,
    pub origin: Origin,
    /// The time at which the key was ordered.
    pub since: UnixMillis,
    /// DER of its last certificate.
    pub certificate: Blob,
    pub certificate_hash: CertificateHash,
    /// The end of that certificate.
    pub not_after: UnixMillis,
    /// Nodes that were behind may have signed with the key after this time.
    pub switched_at: UnixMillis,
    pub switch_index: u64,
    /// True if the sites generated the key, no officer's suspension held at the switch, and it is not known to have leaked.
    pub is_routine: bool,
    /// The time at which the cluster got a CRL that revokes the certificate.
    pub listed_at: Option<UnixMillis>,
    /// The time at which the log ended the key. Receipts show that its shares are gone.
    pub destroyed_at: Option<UnixMillis>,
}

impl CredentialKeys {
    /// Returns the keys of a credential that has only ever had its first.
    #[must_use]
    pub const fn first(credential: CredentialId) -> Self {
        Self { in_use: credential, since: None, next: None, former: Vec::new(), cancelled: Vec::new() }
    }

    /// Lists every key, destroyed or not, beginning with the key in use.
    pub fn handles(&self) -> impl Iterator<Item = KeyHandle> {
        let unused = self.next.iter().chain(&self.cancelled).map(|next| next.handle);
        std::iter::once(self.in_use).chain(self.former.iter().map(|former| former.handle)).chain(unused)
    }
}

impl FormerKey {
    /// Returns true if the CA has still to revoke the key's certificate.
    #[must_use]
    pub fn is_revocation_owed(&self, now: UnixMillis) -> bool {
        !self.is_routine && self.listed_at.is_none() && now <= self.not_after
    }
}

impl OrderCommand {
    /// Returns the next keys that the order asks for.
    #[must_use]
    pub fn next_keys(&self) -> &[NextKeyOrder] {
        if let Self::GenerateNextKeys { keys, .. } = self {
            return keys;
        }
        &[]
    }

    /// Returns the length of the RSA keys, first or next, that the order asks the sites to generate.
    #[must_use]
    pub const fn generated_bits(&self) -> Option<u16> {
        match self {
            Self::GenerateRsaKeys { bits, .. } => Some(*bits),
            Self::GenerateNextKeys { bits, .. } => Some(*bits),
            _ => None,
        }
    }

    /// Returns the credential and the holder for whom the sites are to generate the key with this handle.
    #[must_use]
    pub fn generated_for(&self, key: KeyHandle) -> Option<(CredentialId, &Name)> {
        if let Self::GenerateRsaKeys { enrolments, .. } = self {
            return enrolments.iter().find(|one| one.credential == key).map(|one| (key, &one.holder));
        }
        self.next_keys().iter().find(|one| one.key == key).map(|one| (one.credential, &one.holder))
    }
}
