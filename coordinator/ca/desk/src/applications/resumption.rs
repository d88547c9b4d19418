//! Approval batches for applications that are decided already.

use std::num::NonZeroUsize;
use std::time::{Duration, Instant};

use warifu_application::{Dossier, RegistrarClient, Stage};
use warifu_facts::applications::{Need, Obstacle};
use warifu_pages::text;
use warifu_protocol::{OfficerEntry, Sha256};

use super::approval_batch::ApprovalBatch;
use super::checks::is_accepted;
use super::error::ApplicationError;
use super::orders::Selection;
use super::parts::Part;
use super::registrar::terms;
use super::survey::{Survey, needs};
use crate::inbox::Inbox;
use crate::progress::{Activity, Progress, Silent};

/// The time for the next certificate to arrive. Applications that are later wait for another approval batch.
const CERTIFICATE_DEADLINE: Duration = Duration::from_secs(60);
/// The time for keys that the sites are generating. A long queue takes hours, so the others wait for another approval
/// batch.
const KEYS_DEADLINE: Duration = Duration::from_secs(60);
/// The pause between two readings of the applications grows with their number, so the registrar serves about one page a second.
const PAUSE_PER_APPLICATION: Duration = Duration::from_millis(7);
const PAUSE_MIN: Duration = Duration::from_millis(700);
/// Well within the deadlines.
const PAUSE_MAX: Duration = Duration::from_secs(20);

impl ApprovalBatch {
    /// Prepares the next orders of the decided applications, after waiting for the certificates that are on their way. It
    /// waits for keys only if the officer has nothing else to sign.
    ///
    /// With `only`, it takes just these applications, and writes their orders again even if an officer declined them.
    pub async fn resume(
        inbox: Inbox,
        registrar: RegistrarClient,
        only: &[Sha256],
        officer: &OfficerEntry,
        progress: &dyn Progress,
    ) -> Result<Self, ApplicationError> {
        let selection = if only.is_empty() { Selection::All } else { Selection::Named };
        Resumption { inbox, registrar, officer, progress, waits_since: Some(Instant::now()) }
            .part(&Part::of(only), selection)
            .await
    }

    /// As [`Self::resume`], for the first `limit` applications among which the officer has something to sign. The other
    /// applications of their orders come with them.
    pub async fn resume_some(
        inbox: Inbox,
        registrar: RegistrarClient,
        limit: NonZeroUsize,
        officer: &OfficerEntry,
        progress: &dyn Progress,
    ) -> Result<Self, ApplicationError> {
        Resumption { inbox, registrar, officer, progress, waits_since: Some(Instant::now()) }.some(limit).await
    }

    /// As [`Self::resume`] for one application, but it waits for nothing.
    pub async fn resume_ready(
        inbox: Inbox,
        registrar: RegistrarClient,
        only: Sha256,
        officer: &OfficerEntry,
    ) -> Result<Self, ApplicationError> {
        let resumption = Resumption { inbox, registrar, officer, progress: &Silent, waits_since: None };
        resumption.part(&Part::of(&[only]), Selection::Named).await
    }
}

struct Resumption<'a> {
    inbox: Inbox,
    registrar: RegistrarClient,
    officer: &'a OfficerEntry,
    progress: &'a dyn Progress,
    /// `None` if it waits for neither keys nor certificates.
    waits_since: Option<Instant>,
}

impl Resumption<'_> {
    async fn some(&self, limit: NonZeroUsize) -> Result<ApprovalBatch, ApplicationError> {
        let mut rest = Part::divide(&self.inbox, &self.registrar, limit).await?.into_iter();
        let mut skipped = None;
        loop {
            let part = rest.next().unwrap_or_else(|| Part::of(&[]));
            let approval_batch = self.part(&part, Selection::All).await?.after(skipped);
            if !approval_batch.is_empty() || rest.len() == 0 {
                return Ok(ApprovalBatch { later: rest.map(|part| part.ids.len()).sum(), ..approval_batch });
            }
            skipped = Some(approval_batch);
        }
    }

    async fn part(&self, part: &Part, selection: Selection) -> Result<ApprovalBatch, ApplicationError> {
        let Self { inbox, registrar, .. } = self;
        let stored = part.read(registrar, &Stage::RUNNING).await?;
        stored.warnings().for_each(|warning| self.progress.warn(&warning));
        registrar.check(&stored.applications).await?;
        let mut keys_until = None;
        loop {
            let dossiers = self.read(part, keys_until).await?;
            let mut survey = Survey::take(inbox, registrar, dossiers).await?;
            survey.block(|dossier| (!is_accepted(dossier)).then_some(Obstacle::NotAccepted));
            let approval_batch =
                ApprovalBatch::of(inbox.clone(), registrar.clone(), &survey, self.officer, selection).await?;
            // A key may have been finished since the applications were read.
            let is_coming = survey.terms.at_sites
                && survey.applications.iter().any(|(_, need)| matches!(need, Need::Generation | Need::Certificate(_)));
            let deadline = self.waits_since.map(|since| since + KEYS_DEADLINE).filter(|end| Instant::now() < *end);
            if !approval_batch.is_empty() || !is_coming || keys_until.is_some() || deadline.is_none() {
                return Ok(approval_batch);
            }
            keys_until = deadline;
        }
    }

    /// Reads the applications once no more certificates are on their way, nor keys before `keys_until`.
    async fn read(&self, part: &Part, keys_until: Option<Instant>) -> Result<Vec<Dossier>, ApplicationError> {
        let Self { inbox, registrar, .. } = self;
        let terms = terms(registrar, &inbox.desk().cluster).await?;
        let activity = Activity::start(self.progress, &text!("申請を読み込んでいます", "reading the applications"));
        let (mut fewest, mut until) = (usize::MAX, Instant::now());
        loop {
            let dossiers = part.read(registrar, &Stage::DECIDED).await?.applications;
            if self.waits_since.is_none() {
                return Ok(dossiers);
            }
            let may_come = |dossier: &&Dossier| dossier.issued.is_none() && dossier.problem.is_none();
            let uncertified: Vec<Dossier> = dossiers.iter().filter(may_come).cloned().collect();
            let needs = needs(inbox, &terms, &uncertified).await?;
            let awaits_keys = keys_until.is_some_and(|end| Instant::now() < end);
            let keys = needs.iter().filter(|need| awaits_keys && matches!(need, Need::Generation)).count();
            let coming = keys
                + needs.iter().filter(|need| matches!(need, Need::Certificate(_) | Need::NextCertificate(..))).count();
            if coming < fewest {
                (fewest, until) = (coming, Instant::now() + CERTIFICATE_DEADLINE);
            }
            if coming == 0 || Instant::now() >= until {
                return Ok(dossiers);
            }
            activity.update(&if keys > 0 {
                text!("拠点が鍵を生成しています（残り {keys} 本）", "waiting for {keys} key(s) from the sites")
            } else {
                text!(
                    "認証局の証明書を待っています（残り {coming} 件）",
                    "waiting for {coming} certificate(s) from the CA"
                )
            });
            tokio::time::sleep((PAUSE_PER_APPLICATION * dossiers.len() as u32).clamp(PAUSE_MIN, PAUSE_MAX)).await;
        }
    }
}
