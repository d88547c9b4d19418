//! The members of a cluster as its genesis names them.

use serde::{Deserialize, Serialize};

use crate::{Blob, Name, NodeId, PublicKey, SpkiHash};

/// A node's entry in the roster.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub struct NodeEntry {
    /// The node id, which also identifies its shares.
    pub id: NodeId,
    /// Advertised `host:port` of its QUIC endpoint. A peer's configuration may override it; identity is the SPKI.
    pub address: String,
    /// SHA-256 of the SubjectPublicKeyInfo of its TLS certificate.
    pub tls_spki: SpkiHash,
    /// Ed25519 key that signs the node's statements in the log.
    pub identity: PublicKey,
    /// Hybrid sealing key for packets created offline: X25519 (32 bytes) then ML-KEM-768 (1184 bytes).
    pub sealing_key: Blob,
}

/// A coordinator. It may request signature shares and relay orders, and holds no secret of a credential.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub struct CoordinatorEntry {
    pub id: Name,
    /// SHA-256 of the SubjectPublicKeyInfo of its TLS certificate.
    pub tls_spki: SpkiHash,
    /// Ed25519 identity key.
    pub identity: PublicKey,
}

/// Roles of EN 419 241-1.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(utoipa::ToSchema))]
#[serde(rename_all = "kebab-case")]
pub enum OfficerRole {
    /// Decides on keys, roster, policy and anchors.
    SecurityOfficer,
    /// Loads CRLs in a strict cluster.
    Administrator,
    /// Enrols holders, installs certificates, binds cards and revokes credentials.
    Operator,
    /// Has read access only.
    Auditor,
    /// Signs reports, and reads no audit log. Since version 6.
    Assessor,
}

impl OfficerRole {
    /// Returns true if the role posts, declines and deals no order.
    #[must_use]
    pub const fn only_reads(self) -> bool {
        matches!(self, Self::Auditor | Self::Assessor)
    }
}

/// Returns true if a program of version 5 cannot read these officers.
pub(crate) fn has_assessor(officers: &[OfficerEntry]) -> bool {
    officers.iter().any(|officer| officer.role == OfficerRole::Assessor)
}

impl std::fmt::Display for OfficerRole {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(match self {
            Self::SecurityOfficer => "security officer",
            Self::Administrator => "administrator",
            Self::Operator => "operator",
            Self::Auditor => "auditor",
            Self::Assessor => "assessor",
        })
    }
}

/// A person who may approve orders.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub struct OfficerEntry {
    pub id: Name,
    /// The role, which determines the orders that the officer may approve.
    pub role: OfficerRole,
    /// Ed25519 or ECDSA P-256/P-384 key.
    pub key: PublicKey,
}

/// The kind of certificates that a trust anchor may vouch for.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(utoipa::ToSchema))]
#[serde(rename_all = "kebab-case")]
pub enum AnchorKind {
    /// HPKI CA whose certificates holders sign with (nonRepudiation).
    HpkiSigning,
    /// HPKI CA of authentication cards (digitalSignature).
    HpkiAuthentication,
    /// JPKI user-authentication CA of My Number Cards.
    JpkiUserAuthentication,
    /// JPKI CA of the signature certificates with which applicants sign. Only a strict cluster pins one.
    ApplicantJpki,
    /// HPKI CA of the signature certificates with which applicants sign. Only a strict cluster pins one.
    ApplicantHpki,
}

impl AnchorKind {
    /// Returns true if the CA vouches only for applications. Nodes accept no card, certificate or CRL under it.
    #[must_use]
    pub const fn is_for_applicants(self) -> bool {
        match self {
            Self::HpkiSigning | Self::HpkiAuthentication | Self::JpkiUserAuthentication => false,
            Self::ApplicantJpki | Self::ApplicantHpki => true,
        }
    }
}

/// A pinned CA certificate. Several generations may be pinned at once.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub struct AnchorEntry {
    /// The kind of certificates that it vouches for.
    pub kind: AnchorKind,
    /// DER of the CA certificate.
    pub certificate: Blob,
    /// Accepted certificate policies of end entities, as dotted OIDs; at least one.
    pub policies: Vec<String>,
}

/// The kind of a holder's card.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(utoipa::ToSchema))]
pub enum AuthenticatorKind {
    /// My Number Card, user-authentication certificate.
    #[serde(rename = "mnc")]
    MyNumberCard,
    /// HPKI card, authentication certificate.
    #[serde(rename = "hpki_card")]
    HpkiCard,
}

impl AuthenticatorKind {
    /// The anchors that certificates of this kind chain to.
    #[must_use]
    pub const fn anchor_kind(self) -> AnchorKind {
        match self {
            Self::MyNumberCard => AnchorKind::JpkiUserAuthentication,
            Self::HpkiCard => AnchorKind::HpkiAuthentication,
        }
    }
}
