//! The verification report, as text and as JSON.

use std::fmt;

use serde::Serialize;
use utoipa::ToSchema;
use warifu_document::SignaturePlace;
use warifu_document::signature::instant;
use warifu_pki::Certificate;
use warifu_protocol::note::is_hidden;
use warifu_protocol::{DocumentKind, UnixMillis};

use super::checks::{Checks, Concern, Warning};
use super::trust::Link;

/// The result of a check, ordered from best to worst.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum Verdict {
    /// No check failed.
    Valid,
    /// The form is one that Warifu cannot check. This does not mean that it is invalid.
    Unsupported,
    /// A check failed, or a required part is missing.
    Invalid,
}

/// The verdict on one document. Its JSON form is the output of `warifu verify --json`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, ToSchema)]
pub struct Report {
    /// True if the document has the signature of its own kind and every signature is valid.
    pub valid: bool,
    /// The verdict, which also distinguishes invalid from unsupported.
    pub verdict: Verdict,
    /// A problem with the document as a whole.
    pub problem: Option<String>,
    /// The document's kind; `None` if it could not be read.
    pub kind: Option<DocumentKind>,
    /// The document's own identifier, which no signature covers.
    pub document_id: Option<String>,
    /// Each signature, in the order in which they were made.
    pub signatures: Vec<SignatureReport>,
    /// The parts that no valid signature covers.
    pub uncovered: Vec<UncoveredPart>,
}

/// The verdict on one signature. Fields stay empty from where the check stopped; before `valid` is true they prove
/// nothing.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, ToSchema)]
pub struct SignatureReport {
    /// Path of the element that holds it.
    pub place: String,
    /// Path of the element that it is to cover.
    pub covers: String,
    /// The kind that it signs: a prescription (doctor) or a dispensing (pharmacist).
    pub kind: DocumentKind,
    /// True if no check failed. `note` says if revocation was not checked.
    pub valid: bool,
    /// The verdict, which also distinguishes invalid from unsupported.
    pub verdict: Verdict,
    /// The first check that failed.
    pub problem: Option<String>,
    /// A caveat to the verdict.
    pub note: Option<&'static str>,
    /// The signature algorithm.
    pub algorithm: Option<&'static str>,
    /// The signer's certificate.
    pub signer: Option<SignerReport>,
    /// SigningTime in UTC, as the signer claims it. It is not verified.
    pub claimed_signing_time: Option<String>,
    /// The instant for which the certificates were checked.
    pub checked_at: Option<String>,
    /// The result of validating the certificate chain.
    pub trust: TrustReport,
    /// The result of each check. Only a client that asks for interface version 4 gets it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub checks: Option<Checks>,
    /// As `checks`, only on request.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub warnings: Option<Vec<Warning>>,
    #[serde(skip)]
    pub(super) detail: Detail,
}

/// The findings that released clients do not know, and those that the revocation check needs.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(super) struct Detail {
    pub(super) checks: Checks,
    pub(super) concerns: Vec<Concern>,
    /// The chain, from the signer's certificate on. It is empty unless the signature is valid.
    pub(super) path: Vec<Link>,
    /// True if the certificate names a trusted CA as its issuer, whether or not the chain holds.
    pub(super) names_trusted_issuer: bool,
    pub(super) signed_at: Option<UnixMillis>,
    pub(super) has_unsure_time: bool,
}

/// The signer's certificate.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, ToSchema)]
pub struct SignerReport {
    /// Subject, RFC 4514.
    pub subject: String,
    /// Issuer, RFC 4514.
    pub issuer: String,
    /// Serial number, hexadecimal.
    pub serial: String,
    /// Licences by their hcRole names; empty when it names none or cannot be read.
    pub roles: Vec<String>,
    /// First instant of validity.
    pub not_before: String,
    /// Last second of validity.
    pub not_after: String,
    /// SHA-256 of the DER.
    pub sha256: String,
}

/// The result of validating a certificate chain.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, ToSchema)]
#[serde(rename_all = "snake_case", tag = "status")]
pub enum TrustReport {
    /// No trusted certificate was given.
    #[serde(rename = "not_checked")]
    NotAsked,
    /// An earlier check failed.
    NotReached,
    /// It chains to none of the trusted certificates.
    Refused { reason: String },
    /// It chains to this one.
    Chained {
        /// Subject of the trusted certificate.
        anchor: String,
    },
}

/// A part of the document that no valid signature covers.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, ToSchema)]
pub struct UncoveredPart {
    /// The part's XPath-like location, with prefixes as written.
    pub path: String,
    /// The part's size in UTF-8; for an attribute, the size of its value.
    pub bytes: usize,
}

impl Report {
    /// Adds `checks` and `warnings`, for a client that asks for them.
    #[must_use]
    pub fn with_checks(mut self) -> Self {
        for signature in &mut self.signatures {
            signature.checks = Some(signature.detail.checks);
            signature.warnings = Some(signature.detail.concerns.iter().copied().map(Warning::from).collect());
        }
        self
    }

    pub(super) const fn refused(verdict: Verdict, problem: String) -> Self {
        Self {
            valid: false,
            verdict,
            problem: Some(problem),
            kind: None,
            document_id: None,
            signatures: Vec::new(),
            uncovered: Vec::new(),
        }
    }
}

impl SignatureReport {
    /// The report on a signature of which nothing is known yet.
    pub(super) fn at(place: SignaturePlace) -> Self {
        Self {
            place: Self::place_text(place),
            covers: format!("/{}", place.signed_path().join("/")),
            kind: place.kind(),
            valid: false,
            verdict: Verdict::Invalid,
            problem: None,
            note: None,
            algorithm: None,
            signer: None,
            claimed_signing_time: None,
            checked_at: None,
            trust: TrustReport::NotAsked,
            checks: None,
            warnings: None,
            detail: Detail::default(),
        }
    }

    /// Returns true if the checks have raised this concern.
    #[must_use]
    pub fn has_concern(&self, concern: Concern) -> bool {
        self.detail.concerns.contains(&concern)
    }

    /// Returns true if the signature is valid, but the time at which its certificate was checked is a guess.
    #[must_use]
    pub const fn has_unsure_time(&self) -> bool {
        self.valid && self.detail.has_unsure_time
    }

    pub(super) fn conclude(&mut self, verdict: Verdict) {
        (self.valid, self.verdict) = (verdict == Verdict::Valid, verdict);
    }

    pub(super) fn place_text(place: SignaturePlace) -> String {
        format!("/{}", place.holder_path().join("/"))
    }
}

impl SignerReport {
    pub(super) fn of(certificate: &Certificate) -> Self {
        Self {
            subject: certificate.subject().to_string(),
            issuer: certificate.issuer().to_string(),
            serial: hex::encode(certificate.serial().as_bytes()),
            roles: certificate.hc_roles().unwrap_or_default(),
            not_before: instant(certificate.not_before()).to_string(),
            not_after: instant(certificate.not_after()).to_string(),
            sha256: certificate.hash().to_string(),
        }
    }
}

impl fmt::Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let kind = self.kind.map_or_else(|| "document".to_owned(), |kind| kind.to_string());
        writeln!(f, "{} {kind} {}", self.verdict, sanitized(self.document_id.as_deref().unwrap_or("without id")))?;
        if let Some(problem) = &self.problem {
            writeln!(f, "  problem      {}", sanitized(problem))?;
        }
        for signature in &self.signatures {
            write!(f, "{signature}")?;
        }
        if !self.uncovered.is_empty() {
            writeln!(f, "Not covered by any valid signature:")?;
            for part in &self.uncovered {
                writeln!(f, "  {} ({} bytes)", sanitized(&part.path), part.bytes)?;
            }
        }
        Ok(())
    }
}

impl fmt::Display for SignatureReport {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut line = |name: &str, text: &str| writeln!(f, "  {name:<12} {}", sanitized(text));
        let (doubt, holds) = if self.valid { ("", "") } else { ("claims to be ", " (not verified)") };
        line("signature", &format!("{} {}", self.verdict, self.place))?;
        if let Some(problem) = &self.problem {
            line("  problem", problem)?;
        }
        if let Some(note) = self.note {
            line("  note", note)?;
        }
        line("  covers", &format!("{}{holds}", self.covers))?;
        if let Some(signer) = &self.signer {
            let roles = if signer.roles.is_empty() { "no hcRole".to_owned() } else { signer.roles.join(", ") };
            line("  by", &format!("{doubt}{} [{roles}]", signer.subject))?;
            line("  certificate", &format!("serial {}, {} to {}", signer.serial, signer.not_before, signer.not_after))?;
            line("  issuer", &signer.issuer)?;
        }
        if let Some(algorithm) = self.algorithm {
            line("  algorithm", algorithm)?;
        }
        if let Some(time) = &self.claimed_signing_time {
            line("  signed at", &format!("{time} (claimed by the signer; no timestamp was verified)"))?;
        }
        let at = self.checked_at.as_deref().unwrap_or("an unknown time");
        let trust = match &self.trust {
            TrustReport::NotAsked => "not checked, since no trusted CA certificate was given".to_owned(),
            TrustReport::NotReached => "not checked, since an earlier check failed".to_owned(),
            TrustReport::Refused { reason } => format!("refused at {at}: {reason}"),
            TrustReport::Chained { anchor } => format!("chains to {anchor}, valid at {at}"),
        };
        line("  trust", &trust)?;
        let Checks { signature, chain, role, revocation } = self.detail.checks;
        line("  checks", &format!("signature {signature}, chain {chain}, role {role}, revocation {revocation}"))?;
        let warnings = self.detail.concerns.iter().map(|concern| concern.texts()[2]);
        warnings.filter(|text| Some(*text) != self.note).try_for_each(|text| line("  warning", text))
    }
}

impl fmt::Display for Verdict {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Valid => "VALID",
            Self::Unsupported => "UNSUPPORTED",
            Self::Invalid => "INVALID",
        })
    }
}

/// Replaces what could move a terminal's cursor or turn the direction of writing: the texts come from the document.
fn sanitized(text: &str) -> String {
    text.chars().map(|character| if is_hidden(character) { '\u{fffd}' } else { character }).collect()
}
