//! The bodies of the registrar's HTTP interface.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use warifu_client::keys::{LocalKeyError, OfficerKey, decision_message};
use warifu_pages::{Explain, Text};
use warifu_protocol::directory::HolderRow;
use warifu_protocol::{
    Blob, ClusterId, ClusterRecord, CredentialId, KeyRule, KeyRules, Name, Note, OfficerRole, Sha256, UnixMillis,
};

use crate::findings::{Hindrance, Outlook};
use crate::refusal::Refusal;

/// A signed application, as a portal hands it in.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct Submission {
    /// The CMS SignedData file, in DER or PEM.
    pub cms: Blob,
    /// The application file, if the signature is detached.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub application: Option<Blob>,
    /// The applicant's address for notices, such as an e-mail address. Only a desk can read it, once the application is done.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub contact: Option<Note>,
}

impl Submission {
    /// A submission with an attached signature and no contact.
    #[must_use]
    pub const fn attached(cms: Vec<u8>) -> Self {
        Self { cms: Blob(cms), application: None, contact: None }
    }
}

/// Applications in one request for fresh checks. The registrar runs their licence commands at the same time.
pub const CHECKS_MAX: usize = 8;

/// Applications in one [`OriginalsQuery`], so that the response stays under 24 MiB. A larger query is refused.
pub const ORIGINALS_MAX: usize = 256;

/// A request that names applications.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct OriginalsQuery {
    /// At most 256 identifiers for their files, or 8 for fresh checks.
    pub applications: Vec<Sha256>,
}

/// Applications as they were handed in.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize, ToSchema)]
pub struct Originals {
    /// One for each identifier, in sequence.
    pub originals: Vec<Submission>,
}

/// The step that an application waits for.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "kebab-case")]
pub enum Stage {
    /// An officer's decision.
    Review,
    /// The officers' approval of the key.
    Key,
    /// The CA's certificate.
    Certificate,
    /// The officers' approval of the certificate's installation and the card's binding.
    Installation,
    /// The end of the notice period of an additional card.
    Notice,
    /// Nothing: it was carried out.
    Done,
    Refused,
    /// The withdrawal of what it began before an officer refused it.
    Withdrawal,
}

impl Stage {
    /// The stages of an accepted application that is not done.
    pub const RUNNING: [Self; 4] = [Self::Key, Self::Certificate, Self::Installation, Self::Notice];
    /// The stages of an application that is neither done nor refused.
    pub const OPEN: [Self; 6] =
        [Self::Review, Self::Key, Self::Certificate, Self::Installation, Self::Notice, Self::Withdrawal];
    /// The stages of a decided application that is neither done nor refused.
    pub const DECIDED: [Self; 5] = [Self::Key, Self::Certificate, Self::Installation, Self::Notice, Self::Withdrawal];

    #[must_use]
    pub const fn word(self) -> &'static str {
        match self {
            Self::Review => "review",
            Self::Key => "key",
            Self::Certificate => "certificate",
            Self::Installation => "installation",
            Self::Notice => "notice",
            Self::Done => "done",
            Self::Refused => "refused",
            Self::Withdrawal => "withdrawal",
        }
    }

    /// Describes the stage in Japanese and in English.
    #[must_use]
    pub const fn texts(self) -> (&'static str, &'static str) {
        match self {
            Self::Review => ("審査待ち", "waiting for review"),
            Self::Key => ("鍵の生成待ち", "waiting for the key"),
            Self::Certificate => ("証明書の発行待ち", "waiting for the certificate"),
            Self::Installation => ("証明書とカードの登録待ち", "waiting for installation"),
            Self::Notice => ("カードの予告期間中", "waiting for the card's notice period"),
            Self::Done => ("完了（署名できます）", "ready to sign"),
            Self::Refused => ("却下", "refused"),
            Self::Withdrawal => ("却下の手続き中", "its refusal is unfinished"),
        }
    }
}

/// The state of an application, as a portal sees it.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize, ToSchema)]
#[schema(as = Standing)]
pub struct ApplicationStatus {
    /// SHA-256 of the signed file.
    pub id: Sha256,
    pub stage: Stage,
    pub received_at: UnixMillis,
    /// The credential that the application is for.
    pub credential: CredentialId,
    /// Present in the stage `refused`.
    pub refusal: Option<Refusal>,
    /// The reason why a login would fail now, also in the stage `done`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub hindrance: Option<Hindrance>,
    /// The time from which the card can sign, if that is known while the application is open.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub outlook: Option<Outlook>,
}

impl ApplicationStatus {
    /// Describes the hindrance, or else the stage.
    #[must_use]
    pub fn text(&self) -> Text {
        let (japanese, english) = self.stage.texts();
        self.hindrance.as_ref().map_or_else(|| Text::new(japanese, english), Explain::text)
    }
}

/// The holders of one page whose licence the register does not confirm.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize, ToSchema)]
pub struct LicencePage {
    pub rows: Vec<LicenceRow>,
    /// The number of holders who were compared with the register.
    pub compared: usize,
    /// With `listed=withdrawn`: the number of them whom the register does not have.
    #[serde(default)]
    pub unlisted_absent: usize,
    /// With `listed=withdrawn`: the number of them who could not be checked.
    #[serde(default)]
    pub unlisted_unchecked: usize,
    /// The value of `after` for the next page.
    pub next: Option<String>,
}

/// The findings that get a row in a [`LicencePage`]. The sites must sign each row, so the others are only counted.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Listed {
    #[default]
    All,
    /// Withdrawn licences, also those that may be another person's.
    Withdrawn,
}

impl Listed {
    #[must_use]
    pub const fn has(self, finding: LicenceFinding) -> bool {
        matches!((self, finding), (Self::All, _) | (_, LicenceFinding::Withdrawn | LicenceFinding::NumberWithdrawn))
    }
}

/// A holder whose licence the register does not confirm.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize, ToSchema)]
pub struct LicenceRow {
    #[serde(flatten)]
    pub holder: HolderRow,
    pub finding: LicenceFinding,
    /// The line of the register file.
    pub line: Option<u32>,
}

/// The register's answer about a holder.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "kebab-case")]
pub enum LicenceFinding {
    /// Her licence is withdrawn or suspended.
    Withdrawn,
    /// A licence with her number is, but nothing shows that it is hers.
    NumberWithdrawn,
    /// The register does not have her.
    Absent,
    /// The licence command gave no answer, or too little is known of her for a comparison.
    Unchecked,
}

/// The credential that an application of this holder must name.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize, ToSchema)]
pub struct HolderAnswer {
    /// Absent for a new holder, whose side draws an identifier.
    pub credential: Option<CredentialId>,
    /// True if the request names a card that she lacks, and she has a handover. Ask her for its code.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub has_handover: bool,
}

/// The keys that applicants get.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize, ToSchema)]
#[serde(from = "GivenTerms")]
pub struct KeyTerms {
    /// `rsa-2048`, `rsa-3072`, `rsa-4096` or `ed25519`.
    pub suite: String,
    /// The officer who generates and deals RSA keys. By default, it is the officer who orders them.
    pub dealer: Option<Name>,
    /// True if the sites generate RSA keys together, without a dealer.
    #[schema(required = false)]
    pub at_sites: bool,
    /// True if a renewal gets a next key of this suite, which the sites generate. It is sent only if true.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub next_keys: bool,
}

/// Terms as a settings file or a registrar's answer has them.
#[derive(Clone, PartialEq, Eq, Debug, Default, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct GivenTerms {
    pub suite: Option<String>,
    pub dealer: Option<Name>,
    pub at_sites: Option<bool>,
    pub next_keys: Option<bool>,
}

impl GivenTerms {
    /// Completes the terms of a settings file. The sites generate first and next keys of the cluster's size, unless the
    /// file asks for something else.
    #[must_use]
    pub fn under(&self, rules: KeyRules) -> KeyTerms {
        let suite = self.suite.clone().unwrap_or_else(|| format!("rsa-{}", rules.rsa_bits));
        let at_sites = self.at_sites.unwrap_or_else(|| self.dealer.is_none() && can_be_generated(&suite));
        let next_keys = self.next_keys.unwrap_or_else(|| at_sites && can_be_generated(&suite));
        KeyTerms { suite, dealer: self.dealer.clone(), at_sites, next_keys }
    }
}

impl From<GivenTerms> for KeyTerms {
    /// Unlike a file, an answer that omits `next_keys` does not ask for them.
    fn from(answer: GivenTerms) -> Self {
        Self { next_keys: answer.next_keys.unwrap_or(false), ..answer.under(KeyRules::default()) }
    }
}

fn can_be_generated(suite: &str) -> bool {
    ["rsa-2048", "rsa-3072"].iter().any(|name| suite.eq_ignore_ascii_case(name))
}

impl KeyTerms {
    /// Returns true if the terms ask the sites for keys that only a dealer makes, or name a dealer as well.
    #[must_use]
    pub fn is_contradictory(&self) -> bool {
        (self.at_sites && (self.dealer.is_some() || self.suite.eq_ignore_ascii_case("rsa-4096")))
            || (self.next_keys && !can_be_generated(&self.suite))
    }

    /// The rule that such terms break.
    pub const AT_SITES_RULE: &str = "`keys.at_sites` excludes `keys.dealer` and the suite rsa-4096, and `keys.next_keys` needs rsa-2048 or rsa-3072";

    /// Returns the cluster's rule that forbids such keys, if there is one.
    #[must_use]
    pub fn forbidden_by(&self, rules: KeyRules) -> Option<KeyRule> {
        let needed = match self.suite.eq_ignore_ascii_case("ed25519") {
            true => Some(KeyRule::Ed25519),
            false => (!self.at_sites).then_some(KeyRule::Dealers),
        };
        needed.filter(|rule| !rules.allows(*rule))
    }
}

impl std::fmt::Display for KeyTerms {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{} keys{}", self.suite, if self.at_sites { " generated at the sites" } else { "" })?;
        self.dealer.as_ref().map_or(Ok(()), |dealer| write!(f, " dealt by {dealer}"))?;
        f.write_str(if self.next_keys { ", and next keys at renewals" } else { "" })
    }
}

/// An officer's verdict.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
#[schema(as = Verdict)]
pub enum OfficerVerdict {
    /// Accepts the application.
    Accept {
        /// How the officer resolved the application's doubts; required if it has any.
        checked: Option<Note>,
    },
    /// Refuses the application.
    Refuse {
        /// The reason, which the applicant sees.
        reason: Note,
    },
}

impl OfficerVerdict {
    /// Returns the reason of a refusal that says that the holder with the applicant's number is another person. The
    /// registrar then lets the applicant apply for a key of her own.
    #[must_use]
    pub fn another_person() -> Note {
        "同じ番号の別の加入者がいました。もう一度申請してください。 Another holder has the same number. Apply again."
            .parse()
            .expect("one short line is a note")
    }
}

/// The statement that an officer signs.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct Decision {
    pub cluster: ClusterId,
    pub application: Sha256,
    pub officer: Name,
    pub at: UnixMillis,
    pub verdict: OfficerVerdict,
}

/// A decision with the officer's signature.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct SignedDecision {
    pub decision: Decision,
    pub signature: Blob,
}

impl SignedDecision {
    /// Signs a verdict on one application.
    pub fn new(
        cluster: ClusterId,
        application: Sha256,
        verdict: OfficerVerdict,
        key: &OfficerKey,
        at: UnixMillis,
    ) -> Result<Self, LocalKeyError> {
        let decision = Decision { cluster, application, officer: key.officer().id.clone(), at, verdict };
        Ok(Self { signature: key.sign_decision(&decision)?, decision })
    }

    /// Returns true if an operator or a security officer of this cluster signed it.
    #[must_use]
    pub fn is_authorized(&self, cluster: &ClusterRecord) -> bool {
        self.decision.cluster == cluster.cluster
            && cluster.officer(&self.decision.officer).is_some_and(|officer| {
                matches!(officer.role, OfficerRole::Operator | OfficerRole::SecurityOfficer)
                    && officer.key.verify(&decision_message(&self.decision), self.signature.as_slice()).is_ok()
            })
    }
}

/// The record of an erased application. It names nobody.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize, ToSchema)]
pub struct Erasure {
    pub id: Sha256,
    /// The application's last stage.
    pub stage: Stage,
    pub received_at: UnixMillis,
    pub erased_at: UnixMillis,
    /// The retention that was in force.
    pub keep_years: u16,
}

/// A page of erasures, oldest first.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize, ToSchema)]
pub struct ErasurePage {
    pub erasures: Vec<Erasure>,
    /// The value of `after` for the next page.
    pub next: Option<i64>,
}
