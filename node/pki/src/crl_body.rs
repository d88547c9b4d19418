//! The signed body of a CRL.

use const_oid::db::rfc5280;
use der::asn1::{IntRef, Uint};
use der::{Decode, Header, Reader, Sequence, SliceReader, Tag};
use spki::AlgorithmIdentifierRef;
use warifu_protocol::UnixMillis;
use x509_cert::Version;
use x509_cert::ext::pkix::crl::{CrlReason, IssuingDistributionPoint};
use x509_cert::ext::{Extension, Extensions};
use x509_cert::name::Name;
use x509_cert::time::Time;

use super::certificate::instant;
use super::crl::{CrlError, RevocationEffect, RevocationReason, RevokedEntry};
use super::crl_number::CrlNumber;
use super::crl_scope::CrlScope;
use super::extensions;
use super::profile::Profile;
use super::serial;

/// `TBSCertList` with its entries taken in one by one, so that a large list is never held as a tree of its own.
pub(super) struct Body<'a> {
    pub(super) algorithm: AlgorithmIdentifierRef<'a>,
    pub(super) issuer: Name,
    pub(super) this_update: Time,
    pub(super) next_update: Time,
    pub(super) revoked: Vec<RevokedEntry>,
    pub(super) extensions: Option<Extensions>,
}

impl<'a> Body<'a> {
    pub(super) fn parse(der: &'a [u8], profile: Profile) -> Result<Self, CrlError> {
        let mut reader = SliceReader::new(der).map_err(malformed)?;
        let header = Header::decode(&mut reader).map_err(malformed)?;
        header.tag.assert_eq(Tag::Sequence).map_err(malformed)?;
        if reader.peek_tag().map_err(malformed)? != Tag::Integer
            || Version::decode(&mut reader).map_err(malformed)? != Version::V2
        {
            return Err(CrlError::Version);
        }
        let algorithm = AlgorithmIdentifierRef::decode(&mut reader).map_err(malformed)?;
        let issuer = Name::decode(&mut reader).map_err(malformed)?;
        let this_update = Time::decode(&mut reader).map_err(malformed)?;
        let next_update =
            Option::<Time>::decode(&mut reader).map_err(malformed)?.ok_or(CrlError::Missing { part: "nextUpdate" })?;
        let mut revoked = Vec::new();
        if reader.peek_byte() == Some(u8::from(Tag::Sequence)) {
            let entries = Header::decode(&mut reader).map_err(malformed)?;
            let entries = reader.read_slice(entries.length).map_err(malformed)?;
            revoked = parse_entries(entries, profile)?;
        }
        let extensions =
            reader.context_specific::<Extensions>(der::TagNumber::N0, der::TagMode::Explicit).map_err(malformed)?;
        reader.finish(()).map_err(malformed)?;
        Ok(Self { algorithm, issuer, this_update, next_update, revoked, extensions })
    }
}

pub(super) struct ListExtensions {
    pub(super) authority_key_id: Option<Vec<u8>>,
    pub(super) number: CrlNumber,
    pub(super) scope: CrlScope,
    /// Identifies the part of the revocations that the CRL has. It is empty for a complete CRL.
    pub(super) part: Vec<u8>,
}

impl ListExtensions {
    pub(super) fn parse(list: &[Extension], issuer: &Name, profile: Profile) -> Result<Self, CrlError> {
        let refused = |source| CrlError::Extension { source };
        extensions::check_unique(list).map_err(refused)?;
        let (mut authority_key_id, mut number, mut scope) = (None, None, CrlScope::default());
        let (is_lenient, mut part) = (profile == Profile::RelyingParty, Vec::new());
        for extension in list {
            match extension.extn_id {
                rfc5280::ID_CE_AUTHORITY_KEY_IDENTIFIER => {
                    authority_key_id = extensions::authority_key_id(extension).map_err(refused)?;
                }
                rfc5280::ID_CE_CRL_NUMBER => {
                    let value: Uint = extensions::decode(extension).map_err(refused)?;
                    let found = CrlNumber::new(value.as_bytes()).ok_or(CrlError::NumberTooLarge)?;
                    if profile == Profile::First && found.to_u64().is_none() {
                        return Err(CrlError::NumberTooLarge);
                    }
                    number = Some(found);
                }
                rfc5280::ID_CE_ISSUING_DISTRIBUTION_POINT => {
                    let mut point: IssuingDistributionPoint = extensions::decode(extension).map_err(refused)?;
                    if let Some(reasons) = point.only_some_reasons.take_if(|_| is_lenient) {
                        part.extend(reasons.bits().to_be_bytes());
                    }
                    extensions::resolve(&mut point.distribution_point, issuer, profile);
                    scope = CrlScope::new(&point)?;
                }
                rfc5280::ID_CE_DELTA_CRL_INDICATOR if is_lenient => part.extend(b"delta"),
                // The extension must be critical, but a CRL that lacks that flag is a delta CRL all the same.
                rfc5280::ID_CE_DELTA_CRL_INDICATOR => return Err(CrlError::NotComplete { kind: "a delta CRL" }),
                _ => extensions::refuse_critical(extension).map_err(refused)?,
            }
        }
        // A node needs both: the key identifier names the series, and the number keeps an old CRL from coming back.
        if !is_lenient {
            authority_key_id
                .as_ref()
                .ok_or(CrlError::Missing { part: "authorityKeyIdentifier with a keyIdentifier" })?;
            number.ok_or(CrlError::Missing { part: "CRLNumber" })?;
        }
        Ok(Self { authority_key_id, number: number.unwrap_or_else(|| 0.into()), scope, part })
    }
}

/// One entry, whose serial may be any integer.
#[derive(Sequence)]
struct Entry<'a> {
    serial: IntRef<'a>,
    since: Time,
    extensions: Option<Extensions>,
}

fn parse_entries(der: &[u8], profile: Profile) -> Result<Vec<RevokedEntry>, CrlError> {
    let mut reader = SliceReader::new(der).map_err(malformed)?;
    let mut entries = Vec::new();
    while !reader.is_finished() {
        let entry = Entry::decode(&mut reader).map_err(malformed)?;
        let extensions = entry.extensions.as_deref().unwrap_or_default();
        let reason = match parse_entry_extensions(extensions) {
            // An entry with removeFromCRL releases a hold, and revokes nothing.
            Err(error) if error == REMOVAL && profile == Profile::RelyingParty => continue,
            reason => reason?,
        };
        let since = instant(entry.since);
        let effect = RevocationEffect::of(reason, invalidity_date(extensions).unwrap_or(since).min(since));
        match serial::from_integer(entry.serial.as_bytes()) {
            Ok(serial) => entries.push(RevokedEntry { serial, since, reason, effect }),
            Err(source) if profile == Profile::First => return Err(CrlError::Serial { source }),
            // No certificate with such a serial is accepted, so the entry cannot matter. Refusing the CRL would lose
            // its other entries.
            Err(_) => {}
        }
    }
    entries.sort_unstable_by_key(|entry: &RevokedEntry| (entry.serial, entry.since));
    // A serial may be listed twice. The effects are combined, so that a routine entry cannot hide a compromise.
    entries.dedup_by(|later, kept| {
        let is_repeated = later.serial == kept.serial;
        if is_repeated {
            kept.effect = kept.effect.and(later.effect);
        }
        is_repeated
    });
    Ok(entries)
}

/// A date that cannot be read lies before every signature.
fn invalidity_date(list: &[Extension]) -> Option<UnixMillis> {
    let found = list.iter().find(|extension| extension.extn_id == rfc5280::ID_CE_INVALIDITY_DATE)?;
    Some(extensions::decode(found).map_or(UnixMillis(0), instant))
}

const REMOVAL: CrlError = CrlError::NotComplete { kind: "a delta CRL (removeFromCRL)" };

fn parse_entry_extensions(list: &[Extension]) -> Result<Option<RevocationReason>, CrlError> {
    let refused = |source| CrlError::Extension { source };
    extensions::check_unique(list).map_err(refused)?;
    let mut reason = None;
    for extension in list {
        match extension.extn_id {
            rfc5280::ID_CE_CRL_REASONS => {
                let code: CrlReason = extensions::decode(extension).map_err(refused)?;
                reason = Some(match code {
                    CrlReason::Unspecified => RevocationReason::Unspecified,
                    CrlReason::KeyCompromise => RevocationReason::KeyCompromise,
                    CrlReason::CaCompromise => RevocationReason::CaCompromise,
                    CrlReason::AffiliationChanged => RevocationReason::AffiliationChanged,
                    CrlReason::Superseded => RevocationReason::Superseded,
                    CrlReason::CessationOfOperation => RevocationReason::CessationOfOperation,
                    CrlReason::CertificateHold => RevocationReason::CertificateHold,
                    CrlReason::RemoveFromCRL => return Err(REMOVAL),
                    CrlReason::PrivilegeWithdrawn => RevocationReason::PrivilegeWithdrawn,
                    CrlReason::AaCompromise => RevocationReason::AaCompromise,
                });
            }
            // This extension gives the entries from here on another issuer, so their serials would name the wrong
            // certificates.
            rfc5280::ID_CE_CERTIFICATE_ISSUER => {
                return Err(CrlError::NotComplete { kind: "an indirect CRL (certificateIssuer)" });
            }
            _ => extensions::refuse_critical(extension).map_err(refused)?,
        }
    }
    Ok(reason)
}

pub(super) fn malformed(source: der::Error) -> CrlError {
    CrlError::Malformed { source }
}
