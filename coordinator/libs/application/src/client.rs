//! The client of a registrar.

use serde::Deserialize as _;
use warifu_api::{ApiClient, ApiError, Problem};
use warifu_client::connection::{Connection, ConnectionError};
use warifu_client::error::ErrorKind;
use warifu_protocol::{CertificateHash, CredentialId, Note, Sha256};

use crate::application::APPLICATION_BYTES_MAX;
use crate::ca_request::{CaRequest, CaRequestPage};
use crate::cms::CMS_BYTES_MAX;
use crate::dossier::{Dossier, DossierPage};
use crate::findings::Hold;
use crate::licence::{Licence, RegistrationNumber};
use crate::messages::{
    ApplicationStatus, CHECKS_MAX, Erasure, ErasurePage, HolderAnswer, KeyTerms, LicencePage, Listed, ORIGINALS_MAX,
    OfficerVerdict, Originals, OriginalsQuery, SignedDecision, Stage, Submission,
};
use crate::notices::{ContactAnswer, UnsentNotices};
use crate::receipt::ReceiptNumber;
use crate::refusal::{Reason, Refusal};
use crate::withdrawn::WithdrawnLicences;

/// A client of one registrar. It is cheap to clone.
#[derive(Clone, Debug)]
pub struct RegistrarClient(pub(crate) ApiClient);

/// A request to the registrar failed.
#[derive(Debug, thiserror::Error)]
pub enum RegistrarError {
    /// The application is refused.
    #[error(transparent)]
    Refused(#[from] Refusal),
    /// The registrar did not carry out the request.
    #[error(transparent)]
    Problem(Box<Problem>),
    #[error("the registrar at {url} cannot be reached: {reason}")]
    Unreachable { url: String, reason: String },
    /// The response contradicts the request or a signature.
    #[error("the registrar at {url} gave a false answer: {reason}; report it to the security officers")]
    FalseAnswer { url: String, reason: String },
    #[error("the connection to the registrar cannot be used")]
    Connection(#[from] ConnectionError),
}

impl warifu_pages::Explain for RegistrarError {
    fn japanese(&self) -> String {
        match self {
            Self::Refused(refusal) => refusal.japanese(),
            Self::Problem(problem) => {
                reason_of(problem).map_or_else(|| problem.japanese(), |reason| Refusal::from(reason).japanese())
            }
            Self::Connection(error) => error.japanese(),
            Self::Unreachable { url, .. } => {
                format!("登録局（{url}）に接続できません。少し待ってやり直し、続く場合は運用担当者に連絡してください。")
            }
            Self::FalseAnswer { url, .. } => {
                format!("登録局（{url}）の応答が正しくありません。セキュリティ責任者に報告してください。")
            }
        }
    }
}

impl RegistrarError {
    /// Classifies the error.
    #[must_use]
    pub const fn kind(&self) -> ErrorKind {
        match self {
            Self::Refused(_) | Self::FalseAnswer { .. } => ErrorKind::Refused,
            Self::Problem(problem) => ErrorKind::of_fault(problem.fault),
            Self::Unreachable { .. } => ErrorKind::Unknown,
            Self::Connection(error) => error.kind(),
        }
    }
}

impl From<ApiError> for RegistrarError {
    fn from(error: ApiError) -> Self {
        match error {
            ApiError::Problem(problem) => Self::Problem(problem),
            ApiError::Unreachable { url, reason } => Self::Unreachable { url, reason },
            ApiError::Deadline { url, deadline } => {
                let reason = format!(
                    "it did not respond within {deadline:?}, and may be waiting for the cluster; try again later"
                );
                Self::Unreachable { url, reason }
            }
            other => Self::Connection(other.into()),
        }
    }
}

fn reason_of(problem: &Problem) -> Option<Reason> {
    Reason::ALL.iter().copied().find(|reason| reason.code() == problem.code())
}

async fn gather<F: Future<Output = Result<DossierPage, RegistrarError>>>(
    after: i64,
    enough: usize,
    page: impl Fn(i64) -> F,
) -> Result<DossierPage, RegistrarError> {
    let mut all = DossierPage { next: Some(after), ..DossierPage::default() };
    while let Some(after) = all.next.filter(|_| all.applications.len() < enough) {
        all.append(page(after).await?);
        all.next.take_if(|next| *next <= after);
    }
    Ok(all)
}

impl RegistrarClient {
    /// Creates the client without connecting. The connection's URL and CA are the registrar's.
    pub fn new(connection: &Connection) -> Result<Self, RegistrarError> {
        Ok(Self(connection.client()?))
    }

    /// Returns the error for an answer of this registrar that cannot be true.
    #[must_use]
    pub fn false_answer(&self, reason: impl Into<String>) -> RegistrarError {
        RegistrarError::FalseAnswer { url: self.0.url().to_owned(), reason: reason.into() }
    }

    /// Hands an application in. The call may be repeated.
    pub async fn submit(&self, submission: &Submission) -> Result<ApplicationStatus, RegistrarError> {
        let file_bytes = submission.application.as_ref().map_or(0, |file| file.as_slice().len());
        if submission.cms.len() > CMS_BYTES_MAX || file_bytes > APPLICATION_BYTES_MAX {
            return Err(Refusal::from(Reason::TooLarge).into());
        }
        self.0.post_for_problem("/v1/applications", submission).await.map_err(|(error, document)| {
            Refusal::deserialize(&document["refusal"]).map_or_else(|_| error.into(), RegistrarError::Refused)
        })
    }

    /// Asks for the state of an application.
    pub async fn status(&self, id: Sha256) -> Result<ApplicationStatus, RegistrarError> {
        Ok(self.0.get(&format!("/v1/applications/{id}")).await?)
    }

    /// Returns the credential that the holder of this licence has already.
    pub async fn credential_of(
        &self,
        licence: Licence,
        number: &RegistrationNumber,
    ) -> Result<Option<CredentialId>, RegistrarError> {
        Ok(self.0.get::<HolderAnswer>(&format!("/v1/holders/{licence}/{number}")).await?.credential)
    }

    /// Returns true if a handover of this holder could approve this My Number Card.
    pub async fn has_handover(
        &self,
        licence: Licence,
        number: &RegistrationNumber,
        card: CertificateHash,
    ) -> Result<bool, RegistrarError> {
        Ok(self.0.get::<HolderAnswer>(&format!("/v1/holders/{licence}/{number}?card={card}")).await?.has_handover)
    }

    /// Withdraws an application that this client handed in, and that no officer has decided. The call may be repeated.
    pub async fn withdraw(&self, id: Sha256) -> Result<ApplicationStatus, RegistrarError> {
        Ok(self.0.post(&format!("/v1/applications/{id}/withdrawal"), &()).await?)
    }

    /// Returns the address to which a holder's notices go. The registrar logs the request.
    pub async fn contact(&self, credential: CredentialId) -> Result<Option<Note>, RegistrarError> {
        Ok(self.0.get::<ContactAnswer>(&format!("/v1/contacts/{credential}")).await?.contact)
    }

    /// Returns one page of the notices that could not be sent. `after` is 0 at first.
    pub async fn unsent_notices(&self, after: i64) -> Result<UnsentNotices, RegistrarError> {
        Ok(self.0.get(&format!("/v1/unsent-notices?after={after}")).await?)
    }

    /// Returns one page of the open requests to the CA, of one credential or of all. `after` is 0 at first.
    pub async fn ca_requests(
        &self,
        credential: Option<CredentialId>,
        after: i64,
    ) -> Result<CaRequestPage, RegistrarError> {
        let filter = credential.map(|credential| format!("&credential={credential}")).unwrap_or_default();
        Ok(self.0.get(&format!("/v1/ca-requests?after={after}{filter}")).await?)
    }

    /// As [`Self::ca_requests`], for all pages.
    pub async fn all_ca_requests(&self) -> Result<Vec<CaRequest>, RegistrarError> {
        let (mut all, mut next) = (Vec::new(), Some(0));
        while let Some(after) = next {
            let page = self.ca_requests(None, after).await?;
            all.extend(page.requests);
            next = page.next.filter(|next| *next > after);
        }
        Ok(all)
    }

    /// Returns one page of the applications in these stages; without stages, of all applications.
    pub async fn page(&self, stages: &[Stage], after: i64) -> Result<DossierPage, RegistrarError> {
        self.search(stages, "", after).await
    }

    /// As [`Self::page`], for the applications that have these words. A page that is not the last may be empty.
    pub async fn search(&self, stages: &[Stage], text: &str, after: i64) -> Result<DossierPage, RegistrarError> {
        let text: String = text.bytes().flat_map(|byte| ["%".to_owned(), format!("{byte:02x}")]).collect();
        let stages = Vec::from_iter(stages.iter().map(|stage| stage.word())).join(",");
        Ok(self.0.get(&format!("/v1/dossiers?after={after}&stages={stages}&text={text}")).await?)
    }

    /// As [`Self::page`], for all pages.
    pub async fn all(&self, stages: &[Stage]) -> Result<DossierPage, RegistrarError> {
        self.search_all(stages, "", 0, usize::MAX).await
    }

    /// Reads the applications that have these words, until it has `enough` of them or there are no more.
    pub async fn search_all(
        &self,
        stages: &[Stage],
        text: &str,
        after: i64,
        enough: usize,
    ) -> Result<DossierPage, RegistrarError> {
        gather(after, enough, |after| self.search(stages, text, after)).await
    }

    /// As [`Self::search_all`], for the applications with an unused certificate.
    pub async fn with_unused_certificates(&self, enough: usize) -> Result<DossierPage, RegistrarError> {
        gather(0, enough, |after| self.unused_page(after)).await
    }

    async fn unused_page(&self, after: i64) -> Result<DossierPage, RegistrarError> {
        Ok(self.0.get(&format!("/v1/unused-certificates?after={after}")).await?)
    }

    /// As [`Self::all`], without the damaged records.
    pub async fn dossiers(&self, stages: &[Stage]) -> Result<Vec<Dossier>, RegistrarError> {
        Ok(self.all(stages).await?.applications)
    }

    /// Has the registrar repeat its checks of these applications, and returns them as they are then.
    pub async fn check(&self, dossiers: &[Dossier]) -> Result<Vec<Dossier>, RegistrarError> {
        let mut all = Vec::with_capacity(dossiers.len());
        for part in dossiers.chunks(CHECKS_MAX) {
            let ids = || part.iter().map(Dossier::id);
            let DossierPage { applications, .. } =
                self.0.post("/v1/checks", &OriginalsQuery { applications: ids().collect() }).await?;
            if !applications.iter().map(Dossier::id).eq(ids()) {
                return Err(self.false_answer("it checked other applications than those that were named"));
            }
            all.extend(applications);
        }
        Ok(all)
    }

    /// Compares one page of the cluster's holders with the licence register. `after` is empty at first.
    pub async fn licences(&self, after: &str, listed: Listed) -> Result<LicencePage, RegistrarError> {
        let listed = match listed {
            Listed::All => "all",
            Listed::Withdrawn => "withdrawn",
        };
        let page: LicencePage = self.0.get(&format!("/v1/licences?after={after}&listed={listed}")).await?;
        let is_false = |next: &str| next == after || !next.bytes().all(|byte| byte.is_ascii_hexdigit());
        if page.next.as_deref().is_some_and(is_false) {
            Err(self.false_answer("its pages do not advance"))
        } else {
            Ok(page)
        }
    }

    /// Returns the holders whose licence is withdrawn, and whom no officer has stopped.
    pub async fn withdrawn_licences(&self) -> Result<WithdrawnLicences, RegistrarError> {
        Ok(self.0.get("/v1/licences/withdrawn").await?)
    }

    /// Returns the one application whose identifier begins with these hexadecimal digits, or that has this receipt number.
    pub async fn dossier(&self, prefix: &str) -> Result<Dossier, RegistrarError> {
        let digit = |character: char| if character.is_ascii_hexdigit() { character.to_ascii_lowercase() } else { '_' };
        let prefix = ReceiptNumber::parse(prefix)
            .map_or_else(|| prefix.trim().chars().map(digit).collect(), ReceiptNumber::id_prefix);
        let dossier: Dossier = self.0.get(&format!("/v1/dossiers/{prefix}")).await?;
        if !dossier.id().to_string().starts_with(&prefix) {
            return Err(self.false_answer(format!("it returned application {} for {prefix}", dossier.short_id())));
        }
        Ok(dossier)
    }

    /// As [`Self::dossier`], after fresh checks. If they cannot be made, the dossier says so.
    pub async fn fresh_dossier(&self, prefix: &str) -> Result<Dossier, RegistrarError> {
        let mut stored = self.dossier(prefix).await?;
        if stored.status.stage < Stage::Done {
            match self.check(std::slice::from_ref(&stored)).await {
                Ok(mut fresh) => stored = fresh.remove(0),
                Err(error) => {
                    let problem = stored.findings.hold.get_or_insert_with(|| Hold::Unchecked(error.to_string())).text();
                    stored.set_problem(Some(problem));
                }
            }
        }
        Ok(stored)
    }

    /// Returns an application as it was handed in. Its certificate has the applicant's address.
    pub async fn original(&self, id: Sha256) -> Result<Submission, RegistrarError> {
        Ok(self.0.get(&format!("/v1/dossiers/{id}/original")).await?)
    }

    /// As [`Self::original`], for each of these applications in sequence.
    pub async fn originals(&self, ids: &[Sha256]) -> Result<Vec<Submission>, RegistrarError> {
        let mut all = Vec::with_capacity(ids.len());
        for part in ids.chunks(ORIGINALS_MAX) {
            let Originals { originals } =
                self.0.post("/v1/originals", &OriginalsQuery { applications: part.to_vec() }).await?;
            if originals.len() != part.len() {
                return Err(self.false_answer("it did not return one signed file for each application"));
            }
            all.extend(originals);
        }
        Ok(all)
    }

    /// Records a decision. The call may be repeated.
    pub async fn decide(&self, signed: &SignedDecision) -> Result<ApplicationStatus, RegistrarError> {
        let status: ApplicationStatus = self.0.post("/v1/decisions", signed).await?;
        let follows = match signed.decision.verdict {
            OfficerVerdict::Accept { .. } => {
                !matches!(status.stage, Stage::Review | Stage::Withdrawal | Stage::Refused)
            }
            OfficerVerdict::Refuse { .. } => matches!(status.stage, Stage::Withdrawal | Stage::Refused),
        };
        if !follows || status.id != signed.decision.application {
            return Err(self.false_answer("its response does not show the decision"));
        }
        Ok(status)
    }

    /// Asks which keys new holders get.
    pub async fn key_terms(&self) -> Result<KeyTerms, RegistrarError> {
        Ok(self.0.get("/v1/key-terms").await?)
    }

    /// Returns the records of all erased applications.
    pub async fn erasures(&self) -> Result<Vec<Erasure>, RegistrarError> {
        let (mut all, mut next) = (Vec::new(), Some(0));
        while let Some(after) = next {
            let page: ErasurePage = self.0.get(&format!("/v1/erasures?after={after}")).await?;
            all.extend(page.erasures);
            next = page.next.filter(|next| *next > after);
        }
        Ok(all)
    }
}
