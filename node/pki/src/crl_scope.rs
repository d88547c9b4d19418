//! The scope of a CRL: the certificates that it covers.

use der::Decode;
use serde::{Deserialize, Serialize};
use warifu_protocol::canonical::{Hasher, sha256};
use warifu_protocol::{Blob, Sha256};
use x509_cert::ext::pkix::crl::IssuingDistributionPoint;
use x509_cert::ext::pkix::name::GeneralName;

use super::certificate::Certificate;
use super::crl::CrlError;
use super::extensions;
use super::name::DistinguishedName;

/// The certificates of its issuer that a CRL covers (issuingDistributionPoint, RFC 5280 section 5.2.5).
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct CrlScope {
    /// Certificates of end entities only.
    only_user: bool,
    /// Certificates of CAs only.
    only_ca: bool,
    /// DER of the names of the distribution point; empty for a list that is not one of several.
    names: Vec<Blob>,
}

impl CrlScope {
    /// Returns false if the CRL lists CA certificates only.
    #[must_use]
    pub const fn lists_end_entities(&self) -> bool {
        !self.only_ca
    }

    /// Checks that a certificate of the list's issuer is one that the list speaks of.
    ///
    /// # Errors
    ///
    /// [`CrlError::OutOfScope`].
    pub fn covers(&self, certificate: &Certificate) -> Result<(), CrlError> {
        self.covers_what_is(&ListedAt::of(certificate))
    }

    /// As [`Self::covers`], for a certificate that is not at hand.
    ///
    /// # Errors
    ///
    /// [`CrlError::OutOfScope`].
    pub fn covers_what_is(&self, listed: &ListedAt) -> Result<(), CrlError> {
        if self.only_ca && !listed.is_ca {
            return Err(CrlError::OutOfScope { why: "it lists CA certificates only" });
        }
        if self.only_user && listed.is_ca {
            return Err(CrlError::OutOfScope { why: "it lists end-entity certificates only" });
        }
        if !self.names.is_empty() && !self.places().iter().any(|place| listed.points.contains(place)) {
            return Err(CrlError::OutOfScope { why: "it belongs to another distribution point" });
        }
        Ok(())
    }

    /// Under which of [`ListedAt::places`] the list is to be found.
    #[must_use]
    pub fn places(&self) -> Vec<Sha256> {
        if self.names.is_empty() {
            vec![ListedAt::EVERYWHERE]
        } else {
            self.names.iter().map(|name| place(name.as_slice())).collect()
        }
    }

    /// The names of its distribution point, for people; none for a list that is not one of several.
    #[must_use]
    pub fn points(&self) -> Vec<String> {
        self.names.iter().map(|name| name_of_point(name.as_slice())).collect()
    }

    pub(super) fn new(point: &IssuingDistributionPoint) -> Result<Self, CrlError> {
        if point.indirect_crl {
            return Err(CrlError::NotComplete { kind: "an indirect CRL" });
        }
        if point.only_some_reasons.is_some() {
            return Err(CrlError::NotComplete { kind: "limited to some revocation reasons" });
        }
        if point.only_contains_attribute_certs {
            return Err(CrlError::NotComplete { kind: "a CRL for attribute certificates" });
        }
        let names = extensions::full_names(point.distribution_point.as_ref())
            .map_err(|source| CrlError::Malformed { source })?;
        // Empty names mean that a CRL covers every point, so this one would seem to cover more than it does.
        if point.distribution_point.is_some() && names.is_empty() {
            return Err(CrlError::NotComplete { kind: "for a distribution point without a full name" });
        }
        Ok(Self {
            only_user: point.only_contains_user_certs,
            only_ca: point.only_contains_ca_certs,
            names: names.into_iter().map(Blob::from).collect(),
        })
    }

    /// Names the series of lists with this scope, of one issuer name and key.
    pub(super) fn series(&self, issuer: &DistinguishedName, authority_key_id: &[u8]) -> Sha256 {
        let mut hasher = Hasher::default();
        let parts = [issuer.der(), authority_key_id].into_iter().chain(self.names.iter().map(Blob::as_slice));
        for part in parts {
            hasher.update((part.len() as u64).to_be_bytes());
            hasher.update(part);
        }
        hasher.update([u8::from(self.only_user), u8::from(self.only_ca)]);
        Sha256::new(hasher.finish())
    }
}

/// The CRL location of a certificate: everything that decides which CRLs cover it.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct ListedAt {
    is_ca: bool,
    /// SHA-256 of the name of each of its distribution points.
    points: Vec<Sha256>,
}

impl ListedAt {
    /// The place of lists that are not for one distribution point.
    pub const EVERYWHERE: Sha256 = Sha256::new([0; 32]);

    /// Reads it from the certificate.
    #[must_use]
    pub fn of(certificate: &Certificate) -> Self {
        Self {
            is_ca: certificate.is_ca(),
            points: certificate.distribution_points().iter().map(|name| place(name)).collect(),
        }
    }

    /// A holder's or card's certificate that names no distribution point.
    #[must_use]
    pub const fn end_entity() -> Self {
        Self { is_ca: false, points: Vec::new() }
    }

    /// Returns the keys under which CRLs that cover the certificate are found.
    pub fn places(&self) -> impl Iterator<Item = Sha256> {
        std::iter::once(Self::EVERYWHERE).chain(self.points.iter().copied())
    }
}

fn place(name: &[u8]) -> Sha256 {
    Sha256::new(sha256(name))
}

/// A distribution point's name as people know it: its address, or its place in a directory.
pub(super) fn name_of_point(der: &[u8]) -> String {
    match GeneralName::from_der(der) {
        Ok(GeneralName::UniformResourceIdentifier(address)) => address.as_str().to_owned(),
        Ok(GeneralName::DirectoryName(name)) => name.to_string(),
        Ok(GeneralName::DnsName(name)) => name.as_str().to_owned(),
        Ok(_) | Err(_) => hex::encode(der),
    }
}
