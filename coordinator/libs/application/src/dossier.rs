//! An application as officers see it: what was checked, what a person must check, and what was decided.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use warifu_client::time::Date;
use warifu_pages::{Explain, Text, text};
use warifu_pki::folding::name_forms;
use warifu_protocol::{AuthenticatorKind, Blob, CertificateHash, CredentialId, Name, Note, Sha256};

use crate::application::Application;
use crate::doubt::Doubt;
use crate::findings::{EarlierRevocation, Findings, Hindrance, Hold, Outlook};
use crate::messages::{ApplicationStatus, Decision, OfficerVerdict, SignedDecision, Stage};
use crate::receipt::ReceiptNumber;
use crate::refusal::{Reason, Refusal};
use crate::signer::{ApplicationSigner, SignerKind};

/// An application with everything that the registrar found out. It has the applicant's birth date, but not her address.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize, ToSchema)]
pub struct Dossier {
    #[serde(rename = "standing")]
    pub status: ApplicationStatus,
    /// The client that handed it in.
    pub portal: Name,
    pub application: Application,
    pub signer: ApplicationSigner,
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
    /// The results of the latest checks.
    #[serde(default, skip_serializing_if = "Findings::is_empty")]
    pub findings: Findings,
}

/// A page of applications, oldest first.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize, ToSchema)]
pub struct DossierPage {
    pub applications: Vec<Dossier>,
    /// The value of `after` for the next page.
    pub next: Option<i64>,
    /// The identifiers of records that cannot be read.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub damaged: Vec<String>,
    /// The credentials that those records name.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub damaged_credentials: Vec<CredentialId>,
}

impl DossierPage {
    /// Adds the page that follows.
    pub fn append(&mut self, later: Self) {
        self.applications.extend(later.applications);
        self.damaged.extend(later.damaged);
        self.damaged_credentials.extend(later.damaged_credentials);
        self.next = later.next;
    }

    /// Names each damaged record.
    pub fn warnings(&self) -> impl Iterator<Item = Text> {
        self.damaged.iter().map(|id| text!(
            "申請 {id} の記録が壊れています。バックアップから復元するか、申請し直してもらってください。",
            "the record of application {id} is damaged; restore the registrar's store, or have the applicant apply again"
        ))
    }
}

/// The change that an application asks for.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "kebab-case")]
pub enum Task {
    /// A key, a certificate and a first card.
    New,
    /// A new certificate for the holder's present or next key, and the card if it is not bound.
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
    /// True if the register has another holder of this licence with the same name and birth date.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub has_namesake: bool,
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

    /// Returns true if a note in a holder's history records an application.
    #[must_use]
    pub fn is_note(note: &Note) -> bool {
        note.as_str().starts_with("application ") && note.as_str().contains(" signature; licence: ")
    }

    /// Returns the doubts that follow from the application, the signer's identity and the register's answer.
    #[must_use]
    pub fn evident_doubts(&self) -> Vec<Doubt> {
        let Self { application, licence, signer: ApplicationSigner { kind, identity, .. }, .. } = self;
        let is_stated = |name: &String| application.has_name(name);
        // Otherwise she could join her own surname with a doctor's.
        let is_certified =
            |name: &String| name_forms(application.name.as_str()).iter().all(|form| name_forms(name).contains(form));
        let is_hpki = *kind == SignerKind::Hpki;
        let is_hers = |number: &str| number.parse().as_ref() == Ok(&application.registration_number);
        let found = [
            (Doubt::SubstituteCharacters, identity.has_substitutes),
            (
                Doubt::NameDiffers,
                !identity.name.as_ref().is_some_and(is_certified) || !licence.name.iter().all(is_stated),
            ),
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
            (
                Doubt::NumberDiffers,
                (is_hpki && !identity.number.as_deref().is_some_and(is_hers))
                    || !self.card_number().as_deref().is_none_or(is_hers),
            ),
            (Doubt::Namesake, licence.has_namesake),
        ];
        found.into_iter().filter_map(|(doubt, is_found)| is_found.then_some(doubt)).collect()
    }

    /// Returns the serialNumber of the card, if it is an HPKI card.
    #[must_use]
    pub fn card_number(&self) -> Option<String> {
        let is_hpki = self.application.binding.kind == AuthenticatorKind::HpkiCard;
        is_hpki.then(|| Some(self.application.subject().ok()?.serial_number().to_owned())).flatten()
    }

    /// Compares the applicant with the holder who has her number: each field, then their two values.
    #[must_use]
    pub fn both_people(&self) -> Option<[(Text, [Option<String>; 2]); 5]> {
        let (own, other) = (&self.application, self.findings.existing.as_ref()?);
        let both = |own: &dyn ToString, other: &str| [Some(own.to_string()), Some(other.to_owned())];
        Some([
            (text!("氏名", "Name"), [Some(own.name.to_string()), other.kanji.clone()]),
            (text!("ふりがな", "Reading"), [own.kana.as_ref().map(Note::to_string), other.kana.clone()]),
            (text!("ローマ字氏名", "Latin name"), both(&own.latin_name, other.subject.common_name())),
            (text!("番号", "Number"), both(&own.registration_number, other.subject.serial_number())),
            (text!("ID", "Identifier"), both(&own.holder(), other.holder.as_str())),
        ])
    }

    /// Returns true if a holder has the applicant's number, but not the identifier that a key of her own would need.
    #[must_use]
    pub fn may_be_another_person(&self) -> bool {
        self.findings.existing.as_ref().is_some_and(|row| row.holder != self.application.holder())
    }

    /// Returns true if its latest checks could not be made.
    #[must_use]
    pub const fn is_unchecked(&self) -> bool {
        matches!(self.findings.hold, Some(Hold::Unchecked(_)))
    }

    /// Returns true if it waits for a decision, and its latest checks left nothing open.
    #[must_use]
    pub fn has_passed(&self) -> bool {
        self.status.stage == Stage::Review && self.doubts.is_empty() && self.findings.hold.is_none()
    }

    /// Returns the reason of the check that failed, before or after the acceptance.
    #[must_use]
    pub fn failed_check(&self) -> Option<Reason> {
        match &self.findings.hold {
            Some(Hold::Failed(refusal)) => Some(refusal.reason),
            _ => self.status.refusal.as_ref().map(|refusal| refusal.reason),
        }
    }

    /// Returns the register's latest clear verdict. [`Self::licence`] stays as the accepting officer saw it.
    #[must_use]
    pub fn licence_verdict(&self) -> LicenceVerdict {
        match &self.findings.hold {
            _ if self.failed_check() == Some(Reason::LicenceWithdrawn) => LicenceVerdict::Withdrawn,
            Some(Hold::Doubts(doubts)) if doubts.contains(&Doubt::LicenceUnclear) => LicenceVerdict::Unclear,
            _ => self.licence.verdict,
        }
    }

    /// Returns true if a later check has found the signature certificate revoked or expired.
    #[must_use]
    pub fn is_signer_invalid(&self) -> bool {
        self.doubts.iter().chain(self.new_doubts()).any(|doubt| *doubt == Doubt::SignerRevoked)
            || matches!(
                self.failed_check(),
                Some(Reason::CertificateRevoked | Reason::CertificateExpired | Reason::CertificateForeign)
            )
    }

    /// Returns true if a later check has found the card revoked or expired.
    #[must_use]
    pub fn is_card_invalid(&self) -> bool {
        self.failed_check() == Some(Reason::CardRefused) || self.status.hindrance == Some(Hindrance::CardEnded)
    }

    /// Returns the doubts that have arisen since the acceptance.
    #[must_use]
    pub fn new_doubts(&self) -> &[Doubt] {
        if let Some(Hold::Doubts(doubts)) = &self.findings.hold { doubts } else { &[] }
    }

    /// Returns true if it has a doubt that an officer who read it `earlier` has not seen.
    #[must_use]
    pub fn has_more_doubts_than(&self, earlier: &Self) -> bool {
        self.doubts
            .iter()
            .chain(self.new_doubts())
            .any(|doubt| !earlier.doubts.contains(doubt) && !earlier.new_doubts().contains(doubt))
    }

    /// Returns [`Self::problem`] in both languages.
    #[must_use]
    pub fn problem_text(&self) -> Option<Text> {
        let japanese =
            self.findings.problem_ja.as_deref().unwrap_or("処理が止まっています。運用担当者に連絡してください。");
        self.problem.as_ref().map(|english| Text::new(japanese, english))
    }

    pub fn set_problem(&mut self, problem: Option<Text>) {
        (self.findings.problem_ja, self.problem) = problem.map(|text| (text.ja, text.en)).unzip();
    }

    /// Describes an earlier revocation, the handover, the key of a renewal, and the time from which the card can sign.
    #[must_use]
    pub fn remarks(&self) -> Vec<Text> {
        let handover = text!(
            "カードの引き継ぎです。更新前のカードと置き換え、予告期間はありません。",
            "a handover: the card replaces her old one, without a notice period"
        );
        let no_code = text!(
            "引き継ぎコードを作成済みですが、入力されていません。受理の前にコードを付けて申請し直せば、予告期間はかかりません。",
            "she has made a handover code, but gave none; if she applies with it before the acceptance, no notice period is needed"
        );
        let all = [
            self.findings.revocation.map(EarlierRevocation::text),
            (self.findings.lacks_handover_code && self.status.stage == Stage::Review).then_some(no_code),
            self.application.handover.is_some().then_some(handover),
            self.findings.key.as_ref().map(Explain::text),
            self.status.outlook.map(Outlook::text),
        ];
        all.into_iter().flatten().filter(|_| self.status.stage <= Stage::Done).collect()
    }

    /// Adds those of the doubts that it does not have yet.
    pub fn add_doubts(&mut self, doubts: impl IntoIterator<Item = Doubt>) {
        for doubt in doubts {
            if !self.doubts.contains(&doubt) {
                self.doubts.push(doubt);
            }
        }
    }

    /// Returns the first refusal among the decisions.
    #[must_use]
    pub fn officers_refusal(&self) -> Option<Refusal> {
        self.decisions.iter().find_map(|signed| match &signed.decision.verdict {
            OfficerVerdict::Refuse { reason } => Some(Reason::RefusedByOfficer.because(reason.as_str())),
            OfficerVerdict::Accept { .. } => None,
        })
    }

    /// Returns the first acceptance among the decisions. Its signature is not verified here.
    #[must_use]
    pub fn acceptance(&self) -> Option<&Decision> {
        self.decisions
            .iter()
            .map(|signed| &signed.decision)
            .find(|one| matches!(one.verdict, OfficerVerdict::Accept { .. }))
    }

    #[must_use]
    pub const fn id(&self) -> Sha256 {
        self.status.id
    }

    /// Returns the start of the identifier, which people use.
    #[must_use]
    pub fn short_id(&self) -> String {
        self.id().to_string().chars().take(SHORT_ID_DIGITS).collect()
    }

    /// Returns the number that the applicant was given.
    #[must_use]
    pub fn receipt_number(&self) -> ReceiptNumber {
        ReceiptNumber::of(self.id())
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
            Self::Unknown => ("資格名簿に該当なし", "not in the register"),
            Self::Withdrawn => ("取消または停止", "withdrawn or suspended"),
            Self::AnotherPerson => ("別人の登録番号", "another person's number"),
            Self::Unclear => ("未確認", "not confirmed"),
        }
    }
}
