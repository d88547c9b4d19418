//! Checks that the signer was allowed to sign at the signing time.

use jiff::Timestamp;
use jiff::civil::DateTime;
use warifu_pki::{Certificate, KeyUsage};
use warifu_protocol::{DocumentKind, UnixMillis};

use super::problem::SignatureProblem;

/// The claimed signing time. Nothing here proves it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SigningTime {
    /// At this instant.
    At(UnixMillis),
    /// At a time of day without its time zone, which XML Schema allows. This is the instant if the zone is Japan's.
    WithoutZone(UnixMillis),
    /// The signature has no SigningTime, which XAdES allows.
    Unsaid,
}

impl SigningTime {
    /// Reads the text of SigningTime, an XML Schema `dateTime`.
    pub(super) fn parse(text: &str) -> Result<Self, SignatureProblem> {
        let millis = |instant: Timestamp| u64::try_from(instant.as_millisecond()).ok().map(UnixMillis);
        let with_zone = || text.parse().ok().and_then(millis).map(Self::At);
        let without_zone = || {
            let (_, time) = text.split_once('T')?;
            let time: DateTime = if time.contains(['+', '-', 'Z']) { None } else { text.parse().ok() }?;
            UnixMillis::from_japan(time).map(Self::WithoutZone)
        };
        with_zone()
            .or_else(without_zone)
            .ok_or(SignatureProblem::Content { part: "SigningTime", expected: "a date and time" })
    }

    /// The claimed instant.
    #[must_use]
    pub const fn claimed(self) -> Option<UnixMillis> {
        match self {
            Self::At(instant) | Self::WithoutZone(instant) => Some(instant),
            Self::Unsaid => None,
        }
    }

    /// The instant for which the signer's certificate is checked. Where the time is unsure, one that speaks for the
    /// certificate.
    pub(super) fn instant_for(self, certificate: &Certificate) -> UnixMillis {
        match self {
            Self::At(instant) => instant,
            Self::WithoutZone(in_japan) => {
                let in_utc = in_japan.plus(UnixMillis::JAPAN_MILLIS);
                if !certificate.is_valid_at(in_japan) && certificate.is_valid_at(in_utc) { in_utc } else { in_japan }
            }
            Self::Unsaid => certificate.not_before(),
        }
    }
}

/// Checks that the certificate is for signing documents, that it was valid at `at`, and that its hcRole allows this
/// kind of document.
pub(super) fn check_signer(
    certificate: &Certificate,
    kind: DocumentKind,
    at: UnixMillis,
) -> Result<(), SignatureProblem> {
    if !certificate.key_usage().is_some_and(|usage| usage.contains(KeyUsage::NON_REPUDIATION)) || certificate.is_ca() {
        return Err(SignatureProblem::KeyUsage);
    }
    if !certificate.is_valid_at(at) {
        let (not_before, not_after) = (instant(certificate.not_before()), instant(certificate.not_after()));
        return Err(SignatureProblem::Validity { not_before, not_after, at: instant(at) });
    }
    let found = certificate.hc_roles().map_err(|source| SignatureProblem::HcRole { source })?;
    let allowed = kind.roles();
    if found.iter().any(|role| allowed.contains(&role.as_str())) {
        Ok(())
    } else {
        Err(SignatureProblem::Role { kind, allowed, found })
    }
}

/// An instant for people; instants that no calendar has are shown as the last one that it has.
#[must_use]
pub fn instant(at: UnixMillis) -> Timestamp {
    i64::try_from(at.0).ok().and_then(|millis| Timestamp::from_millisecond(millis).ok()).unwrap_or(Timestamp::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_signing_time_is_read_as_xml_schema_writes_it() {
        let instant = UnixMillis(1_797_556_530_000);
        let at = |millis| SigningTime::At(instant.plus(millis));
        let rows = [
            ("2026-12-18T10:15:30+09:00", Some(at(0))),
            ("2026-12-18T01:15:30Z", Some(at(0))),
            ("2026-12-18T10:15:30.5+09:00", Some(at(500))),
            ("2026-12-18T10:15:30.1234567+09:00", Some(at(123))),
            ("2026-12-18T10:15:30", Some(SigningTime::WithoutZone(instant))),
            ("2026-12-18T10:15:30.25", Some(SigningTime::WithoutZone(instant.plus(250)))),
            ("2026-12-18", None),
            ("10:15:30", None),
            ("2026-12-18T10:15:30+99:00", None),
            ("1969-12-18T10:15:30Z", None),
            ("yesterday", None),
            ("", None),
        ];
        for (text, expected) in rows {
            assert_eq!(SigningTime::parse(text).ok(), expected, "{text}");
        }
    }
}
