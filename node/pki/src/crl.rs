//! Certificate revocation lists (CRLs).

use std::fmt;

use warifu_protocol::canonical::sha256;
use warifu_protocol::{Sha256, UnixMillis, limits};

use super::certificate::{Certificate, Signed, instant};
use super::certificate_key::{CertificateKeyError, SignatureAlgorithm, SignatureError};
use super::crl_body::{Body, ListExtensions, malformed};
use super::crl_number::CrlNumber;
use super::crl_scope::CrlScope;
use super::extensions::{ExtensionError, KeyUsage};
use super::name::DistinguishedName;
use super::profile::Profile;
use super::serial::{CertificateSerial, SerialError};

/// A revocation list of one issuer, version 2, parsed and not yet verified.
///
/// Indirect CRLs are refused. Only [`Profile::RelyingParty`] accepts one that is not [complete](Self::is_complete).
#[derive(Clone, PartialEq, Eq)]
pub struct Crl {
    signed: Vec<u8>,
    algorithm: SignatureAlgorithm,
    signature: Vec<u8>,
    hash: Sha256,
    issuer: DistinguishedName,
    authority_key_id: Option<Vec<u8>>,
    number: CrlNumber,
    this_update: UnixMillis,
    next_update: UnixMillis,
    scope: CrlScope,
    is_complete: bool,
    series: Sha256,
    /// In order of serial, each once.
    revoked: Vec<RevokedEntry>,
}

/// One revoked certificate.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct RevokedEntry {
    pub serial: CertificateSerial,
    /// When its issuer revoked it.
    pub since: UnixMillis,
    /// Why, where the issuer says so.
    pub reason: Option<RevocationReason>,
    /// The effect on signatures. It counts every entry of this serial; `since` and `reason` are the earliest one's.
    pub effect: RevocationEffect,
}

/// The effect of a revocation on signatures, the gravest first.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum RevocationEffect {
    /// No signature of the key holds, under any certificate.
    Compromise,
    /// No signature under this certificate holds.
    Void,
    /// The certificate ended for a routine reason: at its revocation, or at its invalidity date if that is earlier.
    Ended(UnixMillis),
    /// No signature holds until the CA releases the certificate.
    Hold,
}

impl RevocationEffect {
    pub(super) const fn of(reason: Option<RevocationReason>, end: UnixMillis) -> Self {
        use RevocationReason as R;
        match reason {
            Some(R::KeyCompromise | R::CaCompromise | R::AaCompromise) => Self::Compromise,
            Some(R::Superseded | R::AffiliationChanged | R::CessationOfOperation) => Self::Ended(end),
            Some(R::CertificateHold) => Self::Hold,
            Some(R::Unspecified | R::PrivilegeWithdrawn) | None => Self::Void,
        }
    }

    /// Combines two listings that both count. A routine end after a hold that was never released voids every signature.
    #[must_use]
    pub fn and(self, other: Self) -> Self {
        match (self.min(other), self.max(other)) {
            (Self::Ended(_), Self::Hold) => Self::Void,
            (graver, _) => graver,
        }
    }

    /// Returns the certificate's end if the revocation is routine, and so casts no doubt on earlier signatures.
    #[must_use]
    pub const fn routine_end(self) -> Option<UnixMillis> {
        if let Self::Ended(end) = self { Some(end) } else { None }
    }
}

impl RevokedEntry {
    /// Returns the date of a routine revocation as the stored log of a legacy cluster records it: by the earliest entry alone.
    #[must_use]
    pub fn routine_since(&self) -> Option<UnixMillis> {
        RevocationEffect::of(self.reason, self.since).routine_end()
    }
}

/// Why a certificate was revoked (RFC 5280 section 5.3.1). A certificate on hold counts as revoked.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum RevocationReason {
    /// No reason given.
    Unspecified,
    /// The private key may be known to others.
    KeyCompromise,
    /// The issuer's key may be known to others.
    CaCompromise,
    /// The holder's name or affiliation changed.
    AffiliationChanged,
    /// Another certificate took its place.
    Superseded,
    /// It is no longer needed.
    CessationOfOperation,
    /// Suspended.
    CertificateHold,
    /// The licence was withdrawn.
    PrivilegeWithdrawn,
    /// An attribute authority's key may be known to others.
    AaCompromise,
}

/// Why a revocation list is refused, does not apply, or says that a certificate is revoked.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum CrlError {
    /// Longer than a list may be.
    #[error("the CRL has {len} bytes; it must have 1 to {}", Crl::DER_LEN_MAX)]
    Length { len: usize },
    /// Not one DER list, whole and without trailing bytes.
    #[error("the CRL is not valid DER")]
    Malformed { source: der::Error },
    /// Not version 2.
    #[error("the CRL is not version 2")]
    Version,
    /// The algorithm that is signed is not the one outside.
    #[error("the CRL names two different signature algorithms")]
    AlgorithmMismatch,
    /// Signature algorithm outside the profile.
    #[error("the CRL's signature algorithm is not accepted")]
    Algorithm { source: CertificateKeyError },
    /// Extension outside the profile.
    #[error("an extension of the CRL is not accepted")]
    Extension { source: ExtensionError },
    /// A serial number outside RFC 5280.
    #[error("a serial number in the CRL is not accepted")]
    Serial { source: SerialError },
    /// Something mandatory is missing.
    #[error("the CRL has no {part}")]
    Missing { part: &'static str },
    /// CRLNumber of more octets than RFC 5280 allows.
    #[error("the CRL number has more than {} octets", CrlNumber::OCTETS_MAX)]
    NumberTooLarge,
    /// A delta list, an indirect one, or one for some reasons only.
    #[error("the CRL is {kind}; only complete, direct CRLs are accepted")]
    NotComplete { kind: &'static str },
    /// Names no issuer's certificate that was given.
    #[error("the CRL of `{list}` was not issued by `{issuer}`, or not with this key of that CA")]
    WrongIssuer {
        /// Who issued the list.
        list: String,
        /// Who should have.
        issuer: String,
    },
    /// An issuer whose certificate does not allow revocation lists.
    #[error("the issuer's certificate has no keyUsage cRLSign")]
    IssuerMayNotSign,
    /// The issuer's signature does not hold.
    #[error("the CRL's signature does not verify")]
    Signature { source: SignatureError },
    /// A list for other certificates of the same issuer.
    #[error("the CRL does not cover this certificate: {why}")]
    OutOfScope { why: &'static str },
    /// Issued after now.
    #[error("the CRL is not valid yet: it is dated {this_update}, and the time is {now}")]
    FromTheFuture { this_update: UnixMillis, now: UnixMillis },
    /// Its successor is due, or it is older than the policy allows. Fetch a new one.
    #[error(
        "the CRL expired at {until}, by its nextUpdate or the policy's age limit, and the time is {now}; fetch a new one"
    )]
    Stale {
        /// The end of its use: nextUpdate or the policy's age, whichever is sooner.
        until: UnixMillis,
        now: UnixMillis,
    },
    /// The certificate is on the list.
    #[error("the certificate was revoked at {since}")]
    Revoked {
        since: UnixMillis,
        /// Why, where the issuer says so.
        reason: Option<RevocationReason>,
    },
}

impl Crl {
    /// Largest list in bytes: about a million entries, which take some 64 MiB once parsed.
    pub const DER_LEN_MAX: usize = limits::CRL_BYTES_MAX as usize;

    /// Reads a DER list; trailing bytes are refused. Nothing is verified yet: see [`Crl::verify`].
    ///
    /// # Errors
    ///
    /// [`CrlError`] says what is outside the profile.
    pub fn parse(der: &[u8]) -> Result<Self, CrlError> {
        Self::parse_in(Profile::Current, der)
    }

    /// As [`Self::parse`], by the rules of a profile.
    ///
    /// # Errors
    ///
    /// As [`Self::parse`].
    pub fn parse_in(profile: Profile, der: &[u8]) -> Result<Self, CrlError> {
        if der.is_empty() || der.len() > Self::DER_LEN_MAX {
            return Err(CrlError::Length { len: der.len() });
        }
        let signed = Signed::parse(der).map_err(malformed)?;
        let algorithm = SignatureAlgorithm::from_identifier(signed.algorithm, profile)
            .map_err(|source| CrlError::Algorithm { source })?;
        let body = Body::parse(signed.body, profile)?;
        // The outer algorithm is not signed, so it must equal the signed one (RFC 5280 section 5.1.1.2).
        if body.algorithm != signed.algorithm {
            return Err(CrlError::AlgorithmMismatch);
        }
        let list = ListExtensions::parse(body.extensions.as_deref().unwrap_or_default(), &body.issuer, profile)?;
        let issuer = DistinguishedName::from_name(&body.issuer, profile).map_err(malformed)?;
        let series = list.scope.series(&issuer, list.authority_key_id.as_deref().unwrap_or_default());
        let is_complete = list.part.is_empty();
        Ok(Self {
            // A partial CRL gets a series of its own, so that its higher number never displaces a complete one.
            series: if is_complete {
                series
            } else {
                Sha256::new(sha256(&[series.as_ref(), list.part.as_slice()].concat()))
            },
            is_complete,
            hash: Sha256::new(sha256(der)),
            issuer,
            authority_key_id: list.authority_key_id,
            number: list.number,
            this_update: instant(body.this_update),
            next_update: instant(body.next_update),
            scope: list.scope,
            revoked: body.revoked,
            signed: signed.body.to_vec(),
            signature: signed.signature,
            algorithm,
        })
    }

    /// SHA-256 of the DER.
    #[must_use]
    pub const fn hash(&self) -> Sha256 {
        self.hash
    }

    /// The issuer's name.
    #[must_use]
    pub const fn issuer(&self) -> &DistinguishedName {
        &self.issuer
    }

    /// CRLNumber: grows with every list of one series.
    #[must_use]
    pub const fn number(&self) -> CrlNumber {
        self.number
    }

    /// When it was issued.
    #[must_use]
    pub const fn this_update(&self) -> UnixMillis {
        self.this_update
    }

    /// When the next one is due.
    #[must_use]
    pub const fn next_update(&self) -> UnixMillis {
        self.next_update
    }

    /// Returns the scope: the certificates of its issuer that it covers.
    #[must_use]
    pub const fn scope(&self) -> &CrlScope {
        &self.scope
    }

    /// Names the series that this list belongs to: one issuer name, key and distribution point. CRLs that are not
    /// complete have series of their own.
    #[must_use]
    pub const fn series(&self) -> Sha256 {
        self.series
    }

    /// Returns this list as it counts for another key of its CA. It gets a series of its own there.
    #[must_use]
    pub fn for_generation(&self, key: warifu_protocol::SpkiHash) -> Self {
        Self { series: Sha256::new(sha256(&[self.series.as_ref(), key.as_ref()].concat())), ..self.clone() }
    }

    /// The entry of this serial, when it is on the list.
    #[must_use]
    pub fn is_revoked(&self, serial: &CertificateSerial) -> Option<&RevokedEntry> {
        let found = self.revoked.binary_search_by(|entry| entry.serial.cmp(serial)).ok()?;
        self.revoked.get(found)
    }

    /// All entries in order of serial. Entries that no certificate can have (RFC 5280 section 4.1.2.2) are left out.
    pub fn revoked(&self) -> impl ExactSizeIterator<Item = &RevokedEntry> {
        self.revoked.iter()
    }

    /// Returns false for a delta CRL, and one for some reasons only. Those can prove a revocation, but not its absence.
    #[must_use]
    pub const fn is_complete(&self) -> bool {
        self.is_complete
    }

    fn may_have_key(&self, key_id: Option<&[u8]>) -> bool {
        key_id.zip(self.authority_key_id.as_deref()).is_none_or(|(other, own)| other == own)
    }

    /// Returns true if the CRL has this certificate's name and key identifier as its issuer's. It verifies nothing.
    #[must_use]
    pub fn names_issuer(&self, issuer: &Certificate) -> bool {
        self.may_have_key(issuer.subject_key_id()) && self.issuer == *issuer.subject()
    }

    /// Verifies that this issuer's key signed the list and that its certificate allows that. Whether the issuer is
    /// trusted and valid is the path's matter.
    ///
    /// # Errors
    ///
    /// [`CrlError::WrongIssuer`], [`CrlError::IssuerMayNotSign`] or [`CrlError::Signature`].
    pub fn verify(&self, issuer: &Certificate) -> Result<(), CrlError> {
        if !self.names_issuer(issuer) {
            return Err(CrlError::WrongIssuer { list: self.issuer.to_string(), issuer: issuer.subject().to_string() });
        }
        if !issuer.key_usage().is_some_and(|usage| usage.contains(KeyUsage::CRL_SIGN)) {
            return Err(CrlError::IssuerMayNotSign);
        }
        issuer
            .key()
            .verify(self.algorithm, &self.signed, &self.signature)
            .map_err(|source| CrlError::Signature { source })
    }

    /// Checks that the list may be used at `now`: not issued in the future (beyond `skew_ms`), not past nextUpdate, not
    /// older than `max_age_ms`. Fails closed: no allowance is made for a successor that is late.
    ///
    /// # Errors
    ///
    /// [`CrlError::FromTheFuture`] or [`CrlError::Stale`].
    pub fn freshness(&self, now: UnixMillis, max_age_ms: u64, skew_ms: u64) -> Result<(), CrlError> {
        if self.this_update > now.plus(skew_ms) {
            return Err(CrlError::FromTheFuture { this_update: self.this_update, now });
        }
        let until = self.next_update.min(self.this_update.plus(max_age_ms));
        if now > until {
            return Err(CrlError::Stale { until, now });
        }
        Ok(())
    }

    /// Checks that the list speaks of this certificate: same issuer, and inside the distribution point's limits.
    ///
    /// # Errors
    ///
    /// [`CrlError::WrongIssuer`] or [`CrlError::OutOfScope`].
    pub fn covers(&self, certificate: &Certificate) -> Result<(), CrlError> {
        let same_key = self.may_have_key(certificate.authority_key_id());
        if !same_key || self.issuer != *certificate.issuer() {
            return Err(CrlError::WrongIssuer {
                list: self.issuer.to_string(),
                issuer: certificate.issuer().to_string(),
            });
        }
        self.scope.covers(certificate)
    }

    /// The whole revocation check of one certificate: the list covers it, `issuer` signed the list, it is fresh, and
    /// the serial is not on it.
    ///
    /// # Errors
    ///
    /// [`CrlError`]; every reason that leaves the question open is an error too.
    pub fn check_not_revoked(
        &self,
        certificate: &Certificate,
        issuer: &Certificate,
        now: UnixMillis,
        max_age_ms: u64,
        skew_ms: u64,
    ) -> Result<(), CrlError> {
        // A genuine CRL of another distribution point does not list this certificate either, and proves nothing.
        self.covers(certificate)?;
        self.verify(issuer)?;
        self.freshness(now, max_age_ms, skew_ms)?;
        match self.is_revoked(certificate.serial()) {
            Some(entry) => Err(CrlError::Revoked { since: entry.since, reason: entry.reason }),
            None => Ok(()),
        }
    }
}

impl fmt::Debug for Crl {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Crl(number {}, {} entries, {})", self.number, self.revoked.len(), self.hash)
    }
}
