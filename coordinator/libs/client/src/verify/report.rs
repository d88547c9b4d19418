//! The verification report, as text and as JSON.

use std::fmt;
use std::sync::Arc;

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use warifu_document::SignaturePlace;
use warifu_document::signature::instant;
use warifu_pki::{Certificate, names_and_serial};
use warifu_protocol::DocumentKind;
use warifu_protocol::note::is_hidden;

use super::checks::{Check, Checks, Concern, Warning};
use super::hierarchy::Path;
use super::status::Enclosed;
use super::times::Times;
use super::waivers::{Waiver, Waivers};

/// The result of a check, ordered from best to worst.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum Verdict {
    /// Every check has passed, or was waived by name.
    Valid,
    /// No check failed, but one could not be made.
    Unverified,
    /// A check failed, or a required part is missing.
    Invalid,
}

/// The verdict on one document. Its JSON form is the output of `warifu verify --json`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, ToSchema)]
pub struct Report {
    /// True if the document has the signature of its own kind and every signature is valid.
    pub valid: bool,
    /// The verdict, which also distinguishes invalid from unverified.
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
    #[serde(skip)]
    pub(super) has_stray_signature: bool,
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
    /// True if every check has passed, or was waived by name.
    pub valid: bool,
    /// The verdict, which also distinguishes invalid from unverified.
    pub verdict: Verdict,
    /// The first check that failed, or the form that Warifu cannot check.
    pub problem: Option<String>,
    /// A caveat to the verdict.
    pub note: Option<&'static str>,
    /// The signature algorithm.
    pub algorithm: Option<&'static str>,
    /// The signer's certificate.
    pub signer: Option<SignerReport>,
    /// SigningTime in UTC, as the signer claims it. It is not verified.
    pub claimed_signing_time: Option<String>,
    /// The time of judgement: that of a verified timestamp, or else the present.
    pub checked_at: Option<String>,
    /// The result of validating the certificate chain.
    pub trust: TrustReport,
    /// The result of each check.
    pub checks: Checks,
    /// What the reader should know about the signature.
    pub warnings: Vec<Warning>,
    /// The result of checking its timestamps.
    pub timestamps: TimestampReport,
    #[serde(skip)]
    pub(super) detail: Detail,
}

/// The findings from which the warnings are made, and those that the revocation check needs.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(super) struct Detail {
    pub(super) concerns: Vec<Concern>,
    /// The subjects of the certificates that concerns are about.
    pub(super) subjects: Vec<(Concern, String)>,
    /// Absent unless the content and the role have passed.
    pub(super) signer: Option<Arc<SignerFacts>>,
    /// True if an unknown issuer is all that is wrong with the signature.
    pub(super) is_only_unknown: bool,
}

/// The facts about a signer that no later news of a revocation changes.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct SignerFacts {
    pub(super) certificate: Certificate,
    /// The valid paths, or why there is none. Absent if no CA is trusted.
    pub(super) paths: Option<Result<Vec<Path>, String>>,
    pub(super) is_of_unknown_ca: bool,
    /// True if the user has listed CAs, so that any other fails. Otherwise it may be any HPKI CA.
    pub(super) are_cas_listed: bool,
    pub(super) allows_test_policy: bool,
    pub(super) enclosed: Enclosed,
    pub(super) times: Times,
    pub(super) concerns: Vec<Concern>,
    pub(super) note: Option<&'static str>,
}

/// The timestamps of one signature.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, ToSchema)]
pub struct TimestampReport {
    /// The check of the signature timestamp. One that fails proves no time, but does not fail the signature.
    pub signature: Check,
    /// The time of the verified signature timestamp, in UTC.
    pub time: Option<String>,
    /// The subject of its authority's certificate.
    pub authority: Option<String>,
    /// The reason why a signature timestamp is present and not verified.
    pub problem: Option<String>,
    /// The number of archive timestamps, none of which is checked.
    pub archive_not_checked: usize,
}

/// The signer's certificate.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, ToSchema)]
pub struct SignerReport {
    /// Subject, RFC 4514.
    pub subject: String,
    /// The holder's name in Japanese, if the certificate has one.
    pub name: Option<String>,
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
    /// Waives the checks `chain` and `revocation`, as far as they are named and could not be made.
    #[must_use]
    pub fn waiving(mut self, named: Waivers) -> Self {
        for signature in &mut self.signatures {
            let Checks { chain, revocation, .. } = &mut signature.checks;
            for (waiver, check) in [(Waiver::Chain, chain), (Waiver::Revocation, revocation)] {
                if named.has(waiver) && *check == Check::NotChecked {
                    *check = Check::Waived;
                }
            }
            signature.conclude();
        }
        self.conclude();
        self
    }

    /// Returns true if a fresh CRL is missing for a signature that has not failed.
    #[must_use]
    pub fn lacks_crl(&self) -> bool {
        self.signatures.iter().any(|signature| signature.has_concern(Concern::RevocationNotChecked))
    }

    /// Takes the worst verdict of the signatures, unless the document has a problem of its own.
    pub(super) fn conclude(&mut self) {
        if self.problem.is_none() {
            self.verdict = self.signatures.iter().map(|signature| signature.verdict).max().unwrap_or(Verdict::Invalid);
            self.valid = self.verdict == Verdict::Valid;
        }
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
            has_stray_signature: false,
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
            checks: Checks::default(),
            warnings: Vec::new(),
            timestamps: TimestampReport::default(),
            detail: Detail::default(),
        }
    }

    /// Returns true if the checks have raised this concern.
    #[must_use]
    pub fn has_concern(&self, concern: Concern) -> bool {
        self.detail.concerns.contains(&concern)
    }

    /// Returns a concern's warning, which names the certificates that it is about.
    pub(super) fn warning(&self, concern: Concern) -> Warning {
        let mut warning = Warning::from(concern);
        for (_, subject) in self.detail.subjects.iter().filter(|(about, _)| *about == concern) {
            warning.ja += &format!("（証明書: {subject}）");
            warning.en += &format!(" (Certificate: {subject})");
        }
        warning
    }

    /// Derives the verdict from the checks, and the warnings from the concerns.
    pub(super) fn conclude(&mut self) {
        let of_check = |(_, check)| match check {
            Check::Passed | Check::Waived => Verdict::Valid,
            Check::NotChecked => Verdict::Unverified,
            Check::Failed => Verdict::Invalid,
        };
        self.verdict = self.checks.by_name().map(of_check).into_iter().fold(Verdict::Valid, Verdict::max);
        self.valid = self.verdict == Verdict::Valid;
        self.warnings = self.detail.concerns.iter().map(|concern| self.warning(*concern)).collect();
    }

    pub(super) fn place_text(place: SignaturePlace) -> String {
        format!("/{}", place.holder_path().join("/"))
    }
}

impl SignerReport {
    pub(super) fn of(certificate: &Certificate) -> Self {
        Self {
            subject: certificate.subject().to_string(),
            name: japanese_names(certificate).into_iter().next(),
            issuer: certificate.issuer().to_string(),
            serial: hex::encode(certificate.serial().as_bytes()),
            roles: certificate.hc_roles().unwrap_or_default(),
            not_before: instant(certificate.not_before()).to_string(),
            not_after: instant(certificate.not_after()).to_string(),
            sha256: certificate.hash().to_string(),
        }
    }
}

pub(super) fn japanese_names(certificate: &Certificate) -> Vec<String> {
    names_and_serial(certificate.der()).0.into_iter().filter(|name| !name.is_ascii()).collect()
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
        let is_intact = self.verdict != Verdict::Invalid && self.checks.signature == Check::Passed;
        let holds = if is_intact { "" } else { " (not verified)" };
        let doubt = if is_intact && self.checks.chain == Check::Passed { "" } else { "claims to be " };
        line("signature", &format!("{} {}", self.verdict, self.place))?;
        if let Some(problem) = &self.problem {
            line("  problem", problem)?;
        }
        if let Some(note) = self.detail.signer.as_ref().map_or(self.note, |signer| signer.note) {
            line("  note", note)?;
        }
        line("  covers", &format!("{}{holds}", self.covers))?;
        if let Some(signer) = &self.signer {
            let roles = if signer.roles.is_empty() { "no hcRole".to_owned() } else { signer.roles.join(", ") };
            line("  by", &format!("{doubt}{} [{roles}]", signer.subject))?;
            signer.name.iter().try_for_each(|name| line("  name", &format!("{doubt}{name}")))?;
            line("  certificate", &format!("serial {}, {} to {}", signer.serial, signer.not_before, signer.not_after))?;
            line("  issuer", &signer.issuer)?;
        }
        if let Some(algorithm) = self.algorithm {
            line("  algorithm", algorithm)?;
        }
        if let Some(time) = &self.claimed_signing_time {
            line("  signed at", &format!("{time} (claimed by the signer)"))?;
        }
        let stamps = &self.timestamps;
        match (stamps.time.as_ref().zip(stamps.authority.as_ref()), &stamps.problem) {
            (Some((time, authority)), _) => line("  timestamp", &format!("{time}, verified, by {authority}"))?,
            (None, Some(problem)) => line("  timestamp", &format!("not verified: {problem}"))?,
            (None, None) => line("  timestamp", "no timestamp was verified")?,
        }
        if stamps.archive_not_checked > 0 {
            line("  archive", &format!("{} archive timestamp(s) present, not checked", stamps.archive_not_checked))?;
        }
        let at = self.checked_at.as_deref().unwrap_or("an unknown time");
        let trust = match &self.trust {
            TrustReport::NotAsked => "not checked, since no trusted CA certificate was given".to_owned(),
            TrustReport::NotReached => "not checked, since an earlier check failed".to_owned(),
            TrustReport::Refused { reason } => format!("refused at {at}: {reason}"),
            TrustReport::Chained { anchor } => format!("chains to {anchor}, judged at {at}"),
        };
        line("  trust", &trust)?;
        let Checks { signature, chain, role, revocation } = self.checks;
        line("  checks", &format!("signature {signature}, chain {chain}, role {role}, revocation {revocation}"))?;
        self.warnings.iter().try_for_each(|warning| line("  warning", &warning.en))
    }
}

impl fmt::Display for Verdict {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Valid => "VALID",
            Self::Unverified => "UNVERIFIED",
            Self::Invalid => "INVALID",
        })
    }
}

/// Replaces what could move a terminal's cursor or turn the direction of writing: the texts come from the document.
fn sanitized(text: &str) -> String {
    text.chars().map(|character| if is_hidden(character) { '\u{fffd}' } else { character }).collect()
}
