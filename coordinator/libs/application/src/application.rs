//! The application file, and how an applicant fills it in.

use std::fmt;

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use warifu_client::card::{Card, CardError, Pin};
use warifu_client::files;
use warifu_client::time::Date;
use warifu_pki::Certificate;
use warifu_pki::folding::half_width;
use warifu_pki::folding::name_forms;
use warifu_protocol::canonical::sha256;
use warifu_protocol::handover::{HandoverApproval, HandoverObstacle};
use warifu_protocol::{
    AuthenticatorKind, Binding, Blob, BoundCardApproval, CertificateHash, Challenge, ClusterId, CredentialId, Name,
    Note, SubjectFields, UnixMillis,
};

use crate::licence::{Licence, RegistrationNumber};
use crate::refusal::{Reason, Refusal};

/// Largest application file. One with two cards' certificates has about 6 KiB.
pub const APPLICATION_BYTES_MAX: usize = 16 * 1024;

/// The file that an applicant signs.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct Application {
    /// Always `warifu-application-v1`.
    pub format: String,
    /// The name as the licence register has it.
    pub name: Note,
    /// Its reading, for searches.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub kana: Option<Note>,
    /// The name in Latin letters, for the certificate's subject.
    pub latin_name: String,
    pub licence: Licence,
    pub registration_number: RegistrationNumber,
    pub registration_date: Date,
    /// Needed only with an HPKI certificate, which has no birth date.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub birth_date: Option<Date>,
    pub cluster: ClusterId,
    /// Random. It never reaches a site, so nobody there can guess the file from its hash.
    pub nonce: Challenge,
    pub created_at: UnixMillis,
    /// DER of the card's authentication certificate.
    pub card_certificate: Blob,
    /// DER of CA certificates between it and an anchor of the cluster.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub intermediates: Vec<Blob>,
    /// The card's binding, which names the credential.
    pub binding: Binding,
    /// The card's signature over the binding.
    pub card_signature: Blob,
    /// For an additional card: the approval of a card that is bound already.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub bound_card: Option<BoundCardApproval>,
    /// For a renewed My Number Card: the approval that her machine has made from the handover code.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub handover: Option<HandoverApproval>,
}

/// The facts that an applicant states.
#[derive(Clone, PartialEq, Eq)]
pub struct Applicant {
    name: Note,
    latin_name: String,
    pub licence: Licence,
    pub registration_number: RegistrationNumber,
    registration_date: Date,
    birth_date: Option<Date>,
}

/// A stated name cannot be used.
#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
pub enum FieldError {
    #[error("the name must be one line of plain text, as the licence has it")]
    Name,
    #[error("the Latin name must have 1 to 64 ASCII letters, spaces, hyphens, periods, commas or apostrophes")]
    LatinName,
    #[error("the date of birth is in the future")]
    BirthDate,
}

const FORMAT: &str = "warifu-application-v1";

impl Applicant {
    /// Checks the names and the date of birth. Full-width Latin letters and stray spaces are corrected.
    pub fn new(
        name: &str,
        latin_name: &str,
        licence: Licence,
        registration_number: RegistrationNumber,
        registration_date: Date,
        birth_date: Option<Date>,
    ) -> Result<Self, FieldError> {
        let name = name.trim().parse().map_err(|_| FieldError::Name)?;
        let latin_name: String = latin_name.chars().map(half_width).collect();
        let latin_name = latin_name.split_whitespace().collect::<Vec<_>>().join(" ");
        subject(&latin_name, &registration_number)?;
        if birth_date.is_some_and(|date| date.is_after(warifu_client::clock::now())) {
            return Err(FieldError::BirthDate);
        }
        Ok(Self { name, latin_name, licence, registration_number, registration_date, birth_date })
    }

    /// Returns the name and the Latin name, as the application will have them.
    #[must_use]
    pub fn names(&self) -> (&str, &str) {
        (self.name.as_str(), &self.latin_name)
    }

    /// Returns the dates of registration and of birth.
    #[must_use]
    pub const fn dates(&self) -> (Date, Option<Date>) {
        (self.registration_date, self.birth_date)
    }

    /// Has the card sign its binding, and returns the application. A new holder passes no `credential`, and one is drawn.
    pub fn fill_in(
        self,
        cluster: ClusterId,
        credential: Option<CredentialId>,
        kind: AuthenticatorKind,
        card: &mut dyn Card,
        pin: &Pin,
        now: UnixMillis,
    ) -> Result<Application, CardError> {
        let Self { name, latin_name, licence, registration_number, registration_date, birth_date } = self;
        let (certificate, nonce) = (card.certificate()?, Challenge::new(rand::random()));
        let binding = Binding {
            cluster,
            credential: credential.unwrap_or_else(|| CredentialId::new(rand::random())),
            kind,
            card: CertificateHash::new(sha256(&certificate)),
            nonce: binding_nonce(nonce, licence, &registration_number),
        };
        Ok(Application {
            format: FORMAT.to_owned(),
            name,
            kana: None,
            latin_name,
            licence,
            registration_number,
            registration_date,
            birth_date,
            cluster,
            nonce,
            created_at: now,
            card_certificate: Blob(certificate),
            intermediates: Vec::new(),
            card_signature: Blob(card.sign(pin, &binding.message())?),
            binding,
            bound_card: None,
            handover: None,
        })
    }
}

impl Application {
    /// Reads a file, and checks that its parts belong together. No card's signature is verified.
    pub fn parse(file: &[u8]) -> Result<Self, Refusal> {
        let malformed = |detail: String| Reason::ApplicationMalformed.because(detail);
        if file.len() > APPLICATION_BYTES_MAX {
            return Err(Reason::TooLarge.because(format!("the file may have {APPLICATION_BYTES_MAX} bytes")));
        }
        let application: Self = files::from_json(file).map_err(malformed)?;
        if application.format != FORMAT {
            return Err(malformed(format!("its format must be {FORMAT}")));
        }
        let Self { binding, cluster, nonce, licence, registration_number, card_certificate, .. } = &application;
        if binding.cluster != *cluster || binding.card != CertificateHash::new(sha256(card_certificate.as_slice())) {
            return Err(malformed("its binding names another cluster or card".to_owned()));
        }
        if binding.nonce != binding_nonce(*nonce, *licence, registration_number) {
            return Err(Reason::Replay.because("the card signed its binding for another application"));
        }
        if let Some(approval) = &application.handover {
            if application.bound_card.is_some() {
                return Err(malformed("it may have a bound card or a handover, not both".to_owned()));
            }
            if binding.kind != AuthenticatorKind::MyNumberCard {
                return Err(Reason::CardRefused.because(HandoverObstacle::CardKind.to_string()));
            }
            if approval.verify(binding).is_err() {
                return Err(Reason::HandoverUnknown.because("its signature does not verify"));
            }
        }
        application.subject()?;
        Ok(application)
    }

    /// Returns the file.
    #[must_use]
    pub fn to_bytes(&self) -> Vec<u8> {
        files::json_bytes(self).to_vec()
    }

    /// Returns the identifier that the applicant gets as a new holder.
    #[must_use]
    pub fn holder(&self) -> Name {
        self.licence.holder(&self.registration_number)
    }

    /// Returns true if this is the stated name. See [`name_forms`]: whether 髙 and 高 name the same person is for a
    /// person to say.
    #[must_use]
    pub fn has_name(&self, name: &str) -> bool {
        let stated = name_forms(self.name.as_str());
        name_forms(name).iter().any(|form| stated.contains(form))
    }

    /// Has a bound card approve the application's card as an additional one.
    pub fn add_bound_card(&mut self, card: &mut dyn Card, pin: &Pin) -> Result<(), CardError> {
        let (certificate, signature) = (Blob(card.certificate()?), Blob(card.sign(pin, &self.binding.message())?));
        self.bound_card = Some(BoundCardApproval { certificate, signature });
        Ok(())
    }

    /// Returns the subject of a new holder's certificate. Nodes bind an HPKI card only to its own subject, so that one
    /// is used, provided that it has the stated name.
    pub fn subject(&self) -> Result<SubjectFields, Refusal> {
        let stated = subject(&self.latin_name, &self.registration_number)
            .map_err(|error| Reason::ApplicationMalformed.because(error.to_string()))?;
        if self.binding.kind == AuthenticatorKind::MyNumberCard {
            return Ok(stated);
        }
        let card = Certificate::parse(self.card_certificate.as_slice()).ok();
        let fits = |own: &SubjectFields| own.common_name().eq_ignore_ascii_case(&self.latin_name);
        let own = card.and_then(|card| card.subject().to_subject_fields().ok()).filter(fits);
        own.ok_or_else(|| Reason::CardRefused.because("the HPKI card has another Latin name"))
    }
}

fn subject(latin_name: &str, number: &RegistrationNumber) -> Result<SubjectFields, FieldError> {
    let is_name = latin_name.starts_with(|first: char| first.is_ascii_alphabetic())
        && latin_name.bytes().all(|byte| byte.is_ascii_alphabetic() || b" -.,'".contains(&byte));
    SubjectFields::new("JP", None, latin_name, number.to_string()).ok().filter(|_| is_name).ok_or(FieldError::LatinName)
}

/// Ties the card's signature to one application and one licence, so that nobody can copy it into another.
fn binding_nonce(nonce: Challenge, licence: Licence, number: &RegistrationNumber) -> Challenge {
    Challenge::new(sha256(format!("{nonce} {licence} {number}").as_bytes()))
}

impl fmt::Debug for Application {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Application(for {:?})", self.binding.credential)
    }
}

impl fmt::Debug for Applicant {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Applicant(<redacted>)")
    }
}
