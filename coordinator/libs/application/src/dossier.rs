//! An application as officers see it: what was checked, what a person must check, and what was decided.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use warifu_client::time::Date;
use warifu_protocol::{Blob, CertificateHash, Name, Note, Sha256};

use crate::application::Application;
use crate::messages::{Decision, SignedDecision, Standing, Verdict};
use crate::signer::{Signer, SignerKind};

/// An application with everything that the registrar found out. It has the applicant's birth date, but not her address.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize, ToSchema)]
pub struct Dossier {
    pub standing: Standing,
    /// The client that handed it in.
    pub portal: Name,
    pub application: Application,
    pub signer: Signer,
    pub licence: LicenceAnswer,
    /// The points that a person must check. Empty if every check passed.
    pub doubts: Vec<Doubt>,
    /// The holder's identifier in the cluster.
    pub holder: Name,
    pub task: Task,
    pub decisions: Vec<SignedDecision>,
    /// The certificate that the CA issued for this application.
    pub issued: Option<Issued>,
    /// The reason why the application does not advance.
    pub problem: Option<String>,
}

/// A page of applications, oldest first.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize, ToSchema)]
pub struct DossierPage {
    pub applications: Vec<Dossier>,
    /// The value of `after` for the next page.
    pub next: Option<i64>,
}

/// The change that an application asks for.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "kebab-case")]
pub enum Task {
    /// A key, a certificate and a first card.
    New,
    /// A new certificate for the holder's key, and the card if it is not bound.
    Renewal {
        /// The certificate that the credential had.
        replaces: Option<CertificateHash>,
    },
    /// An additional card.
    FurtherCard,
}

/// A certificate that waits for its installation.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize, ToSchema)]
pub struct Issued {
    pub certificate: Blob,
    pub intermediates: Vec<Blob>,
}

/// The answer of the licence register.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize, ToSchema)]
pub struct LicenceAnswer {
    pub source: LicenceSource,
    pub verdict: LicenceVerdict,
    /// The name in the register, if the answer has it.
    pub name: Option<String>,
    /// The date of registration, if the answer has it.
    pub registration_date: Option<Date>,
    /// The register file's hash and line, or the command's output.
    pub evidence: String,
}

/// The source of a licence answer.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "kebab-case")]
pub enum LicenceSource {
    Register,
    Command,
    /// No register is configured.
    Officer,
}

/// The register's verdict on a licence, a number and a birth date.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "kebab-case")]
pub enum LicenceVerdict {
    Match,
    Unknown,
    Withdrawn,
    AnotherPerson,
    Unclear,
}

/// A point that a person must check before the application is accepted.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "kebab-case")]
pub enum Doubt {
    SubstituteCharacters,
    NameDiffers,
    LatinNameDiffers,
    BirthDateStated,
    BirthDateDiffers,
    RegistrationDateDiffers,
    RoleDiffers,
    LicenceUnclear,
    HolderUncertain,
    CredentialSuspended,
}

impl Dossier {
    /// Returns the note that names this application in its credential's history. It has no personal data.
    #[must_use]
    pub fn note(&self) -> Note {
        let [register, command, officer] = self.possible_notes();
        match (self.licence.verdict, self.licence.source) {
            (LicenceVerdict::Match, LicenceSource::Register) => register,
            (LicenceVerdict::Match, LicenceSource::Command) => command,
            _ => officer,
        }
    }

    /// Returns [`Self::note`] for each source of the licence's confirmation, which only the registrar knows.
    #[must_use]
    pub fn possible_notes(&self) -> [Note; 3] {
        ["register", "command", "officer"].map(|licence| {
            let text = format!("application {} ({} signature; licence: {licence})", self.id(), self.signer.kind.word());
            text.parse().expect("one short line is a note")
        })
    }

    /// Returns the doubts that follow from the application, the signer's identity and the register's answer.
    #[must_use]
    pub fn evident_doubts(&self) -> Vec<Doubt> {
        let Self { application, licence, signer: Signer { kind, identity, .. }, .. } = self;
        let is_stated = |name: &String| application.has_name(name);
        let is_hpki = *kind == SignerKind::Hpki;
        let found = [
            (Doubt::SubstituteCharacters, identity.has_substitutes),
            (Doubt::NameDiffers, !identity.name.as_ref().is_some_and(is_stated) || !licence.name.iter().all(is_stated)),
            (
                Doubt::LatinNameDiffers,
                identity.latin_name.as_ref().is_some_and(|name| !name.eq_ignore_ascii_case(&application.latin_name)),
            ),
            (Doubt::BirthDateStated, identity.birth_date.is_none()),
            (
                Doubt::BirthDateDiffers,
                identity.birth_date.zip(application.birth_date).is_some_and(|(one, other)| one != other),
            ),
            (
                Doubt::RegistrationDateDiffers,
                licence.registration_date.is_some_and(|date| date != application.registration_date),
            ),
            (Doubt::RoleDiffers, is_hpki && !identity.roles.iter().any(|role| role == application.licence.role())),
            (Doubt::LicenceUnclear, licence.verdict != LicenceVerdict::Match),
        ];
        found.into_iter().filter_map(|(doubt, is_found)| is_found.then_some(doubt)).collect()
    }

    /// Adds those of the doubts that it does not have yet.
    pub fn add_doubts(&mut self, doubts: impl IntoIterator<Item = Doubt>) {
        for doubt in doubts {
            if !self.doubts.contains(&doubt) {
                self.doubts.push(doubt);
            }
        }
    }

    /// Returns the first acceptance among the decisions. Its signature is not verified here.
    #[must_use]
    pub fn acceptance(&self) -> Option<&Decision> {
        self.decisions.iter().map(|signed| &signed.decision).find(|one| matches!(one.verdict, Verdict::Accept { .. }))
    }

    #[must_use]
    pub const fn id(&self) -> Sha256 {
        self.standing.id
    }

    /// Returns the start of the identifier, which people use.
    #[must_use]
    pub fn short_id(&self) -> String {
        self.id().to_string().chars().take(SHORT_ID_DIGITS).collect()
    }

    /// Returns the birth date in the certificate, or else the stated one.
    #[must_use]
    pub fn birth_date(&self) -> Option<Date> {
        self.signer.identity.birth_date.or(self.application.birth_date)
    }
}

const SHORT_ID_DIGITS: usize = 12;

impl Task {
    /// Names the task in Japanese and in English.
    #[must_use]
    pub const fn texts(self) -> (&'static str, &'static str) {
        match self {
            Self::New => ("新規", "new key"),
            Self::Renewal { .. } => ("更新", "renewal"),
            Self::FurtherCard => ("カードの追加", "additional card"),
        }
    }
}

impl LicenceVerdict {
    /// Describes the verdict in Japanese and in English.
    #[must_use]
    pub const fn texts(self) -> (&'static str, &'static str) {
        match self {
            Self::Match => ("登録番号と生年月日が一致", "number and birth date match"),
            Self::Unknown => ("名簿に該当なし", "not in the register"),
            Self::Withdrawn => ("取消または停止", "withdrawn or suspended"),
            Self::AnotherPerson => ("別人の登録番号", "another person's number"),
            Self::Unclear => ("未確認", "not confirmed"),
        }
    }
}

impl Doubt {
    /// Describes the point in Japanese and in English.
    #[must_use]
    pub const fn texts(self) -> (&'static str, &'static str) {
        match self {
            Self::SubstituteCharacters => {
                ("証明書の氏名に代替文字があります", "the certificate's name has substitute characters")
            }
            Self::NameDiffers => (
                "申請書・証明書・名簿の氏名が一致しません",
                "the names in application, certificate and register differ",
            ),
            Self::LatinNameDiffers => {
                ("ローマ字氏名が既存の証明書と異なります", "the Latin name differs from the holder's HPKI certificate")
            }
            Self::BirthDateStated => ("生年月日は本人の申告です", "the birth date is only the applicant's statement"),
            Self::BirthDateDiffers => {
                ("申告された生年月日が証明書と異なります", "the stated birth date differs from the certificate")
            }
            Self::RegistrationDateDiffers => {
                ("登録年月日が名簿と異なります", "the registration date differs from the register")
            }
            Self::RoleDiffers => ("HPKI 証明書にこの資格がありません", "the HPKI certificate lacks this licence"),
            Self::LicenceUnclear => ("名簿で資格を確認できていません", "no register has confirmed the licence"),
            Self::HolderUncertain => (
                "同じ番号の既存の鍵が本人のものか確認できません",
                "the credential with this number has no certificate that shows its licence, or no name in kanji",
            ),
            Self::CredentialSuspended => {
                ("既存の鍵またはカードは停止中です", "the credential or this card is suspended")
            }
        }
    }
}
