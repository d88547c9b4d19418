//! One use of an officer's key for any number of applications.

use std::time::{Duration, Instant};

use warifu_application::{Dossier, SignedDecision, Stage, Verdict};
use warifu_client::clock::now;
use warifu_client::error::ErrorKind;
use warifu_client::keys::OfficerKey;
use warifu_facts::applications::{Doubts, Need, Obstacle, needs};
use warifu_protocol::{Note, OfficerEntry, OrderCommand, Sha256};

use super::error::ApplicationError;
use super::orders::{APPLICATION_REFUSED, Agenda, Planner, is_for};
use super::registrar::Registrar;
use super::survey::Survey;
use super::terms::Terms;
use crate::inbox::{Inbox, Item, Scope};
use crate::orders::{OrderFile, StopWait};
use crate::progress::{Activity, Progress};

/// The decisions and orders that one officer is about to sign. Nothing changes before [`Self::run`].
pub struct Sitting {
    inbox: Inbox,
    registrar: Registrar,
    decided: Vec<Dossier>,
    verdicts: Vec<(Sha256, Verdict)>,
    agenda: Agenda,
    /// Orders of refused applications.
    to_decline: Vec<Item>,
}

/// The time for the next certificate to arrive. Applications that are later wait for another sitting.
const CERTIFICATE_DEADLINE: Duration = Duration::from_secs(60);
/// The time for keys that the sites are generating. A long queue takes hours, so the others wait for another sitting.
const KEYS_DEADLINE: Duration = Duration::from_secs(60);
const PAUSE: Duration = Duration::from_millis(700);
/// Applications that one line about waiting names.
const NAMED_MAX: usize = 5;

impl Sitting {
    /// Prepares the acceptance of applications, and their first orders. `checked` says how the officer resolved their
    /// doubts.
    pub async fn accept(
        inbox: Inbox,
        registrar: Registrar,
        dossiers: Vec<Dossier>,
        checked: Option<&Note>,
        officer: &OfficerEntry,
    ) -> Result<Self, ApplicationError> {
        check_open(&dossiers)?;
        let survey = Survey::take(&inbox, &registrar, dossiers).await?;
        for (dossier, need) in survey.applications.iter().filter(|(dossier, _)| is_undecided(dossier)) {
            if let Need::Blocked(reason) = need {
                return Err(ApplicationError::Blocked { id: dossier.short_id(), reason: reason.clone() });
            }
            if let Some(doubts) = doubts(dossier).filter(|_| checked.is_none()) {
                return Err(ApplicationError::CheckNeeded { id: dossier.short_id(), doubts });
            }
        }
        Self::accepting(inbox, registrar, survey, checked, officer).await
    }

    /// As [`Self::accept`], but leaves out the applications that fail a check of this machine. [`Self::waiting`] names
    /// them.
    pub async fn accept_passed(
        inbox: Inbox,
        registrar: Registrar,
        dossiers: Vec<Dossier>,
        officer: &OfficerEntry,
    ) -> Result<Self, ApplicationError> {
        check_open(&dossiers)?;
        let mut survey = Survey::take(&inbox, &registrar, dossiers).await?;
        survey.block(|dossier| doubts(dossier).map(Obstacle::CheckNeeded));
        Self::accepting(inbox, registrar, survey, None, officer).await
    }

    async fn accepting(
        inbox: Inbox,
        registrar: Registrar,
        survey: Survey,
        checked: Option<&Note>,
        officer: &OfficerEntry,
    ) -> Result<Self, ApplicationError> {
        let agenda = agenda(&inbox, &survey, officer, false).await?;
        let decided: Vec<Dossier> = survey.unblocked().cloned().collect();
        let undecided = decided.iter().filter(|dossier| is_undecided(dossier));
        let verdicts = undecided.map(|dossier| (dossier.id(), Verdict::Accept { checked: checked.cloned() })).collect();
        Ok(Self { inbox, registrar, decided, verdicts, agenda, to_decline: Vec::new() })
    }

    /// Prepares the refusal of applications, whoever has signed them. Their orders that still wait are declined, as far
    /// as this officer may.
    pub async fn refuse(
        inbox: Inbox,
        registrar: Registrar,
        dossiers: Vec<Dossier>,
        reason: &Note,
        officer: &OfficerEntry,
    ) -> Result<Self, ApplicationError> {
        // A refusal may be repeated, since its orders may not have been declined yet.
        check_open(dossiers.iter().filter(|dossier| dossier.standing.stage != Stage::Refused))?;
        let verified = registrar.verify(dossiers, &inbox.desk().cluster).await?;
        let dossiers: Vec<Dossier> = verified.into_iter().map(|one| one.dossier).collect();
        let verdicts =
            dossiers.iter().map(|dossier| (dossier.id(), Verdict::Refuse { reason: reason.clone() })).collect();
        let (mut to_decline, mut agenda) = (Vec::new(), Agenda::default());
        for item in inbox.list(Scope::Open).await? {
            let Some(dossier) = dossiers.iter().find(|dossier| is_for(&item, dossier)) else { continue };
            let approves =
                |order: &OrderFile| inbox.desk().cluster.role_approves(officer.role, order.0.body.command.class());
            if item.posted_by.as_ref() == Some(&officer.id) || item.order.as_ref().is_some_and(approves) {
                to_decline.push(item);
            } else {
                let reason = format!("an officer who can approve its order ({}) must repeat the refusal", item.kind);
                agenda.wait(dossier, reason);
            }
        }
        Ok(Self { inbox, registrar, decided: dossiers, verdicts, agenda, to_decline })
    }

    /// Prepares the next orders of the accepted applications, after waiting for the certificates that are on their way.
    /// With `only`, it takes just these applications, and writes their orders again even if an officer declined them.
    pub async fn resume(
        inbox: Inbox,
        registrar: Registrar,
        only: &[Sha256],
        officer: &OfficerEntry,
        progress: &dyn Progress,
    ) -> Result<Self, ApplicationError> {
        let (Terms { suite, at_sites, .. }, keys_until) = (registrar.terms().await?, Instant::now() + KEYS_DEADLINE);
        let activity = Activity::start(progress, "reading the applications");
        let (mut fewest, mut until) = (usize::MAX, Instant::now());
        let dossiers = loop {
            let mut dossiers = registrar.client.dossiers(&Stage::RUNNING).await?;
            dossiers.retain(|dossier| only.is_empty() || only.contains(&dossier.id()));
            let may_come = |dossier: &&Dossier| dossier.issued.is_none() && dossier.problem.is_none();
            let uncertified: Vec<Dossier> = dossiers.iter().filter(may_come).cloned().collect();
            let needs = needs(inbox.sites(), &inbox.desk().cluster, suite, &uncertified).await?;
            let awaits_keys = at_sites && Instant::now() < keys_until;
            let keys = needs.iter().filter(|need| awaits_keys && matches!(need, Need::Generation)).count();
            let coming = keys + needs.iter().filter(|need| matches!(need, Need::Certificate(_))).count();
            if coming < fewest {
                (fewest, until) = (coming, Instant::now() + CERTIFICATE_DEADLINE);
            }
            if coming == 0 || Instant::now() >= until {
                break dossiers;
            }
            activity.update(&if keys > 0 {
                format!("waiting for {keys} key(s) from the sites")
            } else {
                format!("waiting for {coming} certificate(s) from the CA")
            });
            tokio::time::sleep(PAUSE).await;
        };
        let mut survey = Survey::take(&inbox, &registrar, dossiers).await?;
        survey.block(|dossier| (!is_accepted(dossier)).then_some(Obstacle::NotAccepted));
        let agenda = agenda(&inbox, &survey, officer, !only.is_empty()).await?;
        Ok(Self { inbox, registrar, decided: Vec::new(), verdicts: Vec::new(), agenda, to_decline: Vec::new() })
    }

    /// Returns the applications that the officer accepts or refuses, as this machine has verified them.
    #[must_use]
    pub fn decided(&self) -> &[Dossier] {
        &self.decided
    }

    /// Returns the warning, in Japanese and in English, that the officer must read before she signs without anchors.
    #[must_use]
    pub fn warning(&self) -> Option<(&'static str, &'static str)> {
        (self.registrar.anchors.is_none() && !self.is_empty()).then_some((
            "未検証：この端末には申請用のトラストアンカーがありません。署名者が申請者本人であることは、登録局しか確認していません。",
            "UNVERIFIED: this machine has no application anchors, so only the registrar has checked who signed",
        ))
    }

    /// Returns the orders that the officer must read first.
    #[must_use]
    pub fn orders(&self) -> Vec<OrderFile> {
        self.agenda.own.iter().filter_map(|item| item.order.clone()).chain(self.agenda.new.iter().cloned()).collect()
    }

    /// Describes the applications that were accepted earlier or have doubts, with the accepting officer's word. It is
    /// empty if there is nothing to sign.
    #[must_use]
    pub fn grounds(&self) -> Vec<String> {
        if self.is_empty() { Vec::new() } else { self.agenda.grounds.clone() }
    }

    /// Returns true if there is nothing to sign.
    #[must_use]
    pub const fn is_empty(&self) -> bool {
        self.verdicts.is_empty() && self.agenda.new.is_empty() && self.agenda.own.is_empty()
    }

    /// Returns true if this process may generate private keys for this officer.
    #[must_use]
    pub fn may_deal(&self, officer: &OfficerEntry) -> bool {
        let names = |order: &OrderFile| matches!(&order.0.body.command, OrderCommand::NewRsaKeys { dealer, .. } if *dealer == officer.id);
        self.orders().iter().any(names)
    }

    /// Describes the applications that wait for somebody else, one line for each reason.
    #[must_use]
    pub fn waiting(&self) -> Vec<String> {
        let line = |(reason, ids): (&String, &std::collections::BTreeSet<String>)| match ids.len() {
            ..=NAMED_MAX => format!("{}: {reason}", ids.iter().cloned().collect::<Vec<_>>().join(", ")),
            count => format!("{count} applications: {reason}"),
        };
        self.agenda.waiting.iter().map(line).collect()
    }

    /// Records the decisions, then approves and posts the orders, and deals the keys that wait for this officer. Returns
    /// the orders as the inbox shows them afterwards.
    pub async fn run(self, key: &OfficerKey, progress: &dyn Progress) -> Result<Vec<Item>, ApplicationError> {
        self.record(key, progress).await?;
        let (inbox, Agenda { new, own, .. }) = (self.inbox, self.agenda);
        if !self.to_decline.is_empty() {
            let reason = APPLICATION_REFUSED.parse().expect("one short line is a note");
            return Ok(inbox.decline(&self.to_decline, key, &reason).await?);
        }
        let (to_approve, mut items): (Vec<_>, Vec<_>) =
            own.into_iter().partition(|item| item.may_approve(key.officer()));
        if !to_approve.is_empty() {
            items.extend(inbox.approve(&to_approve, key, StopWait::No, progress).await?);
        }
        if !new.is_empty() {
            items.extend(inbox.post(&new, key, progress).await?);
        }
        let items = inbox.deal(&items, key, progress).await?;
        // Any question makes the registrar look at the cluster at once. Otherwise it does so some seconds later.
        let _ = self.registrar.client.page(&[Stage::Notice], 0).await;
        Ok(items)
    }

    async fn record(&self, key: &OfficerKey, progress: &dyn Progress) -> Result<(), ApplicationError> {
        let (activity, mut faults) = (Activity::start(progress, "recording the decisions"), Vec::new());
        for (done, (id, verdict)) in self.verdicts.iter().enumerate() {
            activity.update(&format!("{done} of {} decisions recorded", self.verdicts.len()));
            let signed = SignedDecision::new(self.inbox.desk().cluster.cluster, *id, verdict.clone(), key, now())?;
            match self.registrar.client.decide(&signed).await {
                Ok(_) => {}
                Err(error) if error.kind() == ErrorKind::Refused => faults.push((*id, error)),
                Err(error) => return Err(error.into()),
            }
        }
        if faults.is_empty() { Ok(()) } else { Err(ApplicationError::NotRecorded { faults }) }
    }
}

async fn agenda(
    inbox: &Inbox,
    survey: &Survey,
    officer: &OfficerEntry,
    overrules: bool,
) -> Result<Agenda, ApplicationError> {
    let planner = Planner::new(inbox, officer, &survey.items, overrules);
    let mut agenda = planner.plan(&survey.applications, &survey.terms).await?;
    let has_grounds = |dossier: &&Dossier| is_accepted(dossier) || !dossier.doubts.is_empty();
    agenda.grounds = survey.unblocked().filter(has_grounds).map(ground).collect();
    Ok(agenda)
}

/// Returns true if a verified dossier has an acceptance. One without an officer's word does not cover doubts, which the
/// registrar may have hidden from her.
fn is_accepted(dossier: &Dossier) -> bool {
    let unchecked = Verdict::Accept { checked: None };
    dossier.acceptance().is_some_and(|decision| dossier.doubts.is_empty() || decision.verdict != unchecked)
}

fn is_undecided(dossier: &Dossier) -> bool {
    dossier.standing.stage == Stage::Review || !is_accepted(dossier)
}

fn doubts(dossier: &Dossier) -> Option<Doubts> {
    (!dossier.doubts.is_empty()).then(|| Doubts(dossier.doubts.clone()))
}

fn ground(dossier: &Dossier) -> String {
    let application = &dossier.application;
    let mut parts = vec![format!(
        "application {}: {} ({}), {} {}",
        dossier.short_id(),
        application.name,
        application.latin_name,
        application.licence,
        application.registration_number
    )];
    if !dossier.doubts.is_empty() {
        let identity = &dossier.signer.identity;
        let name = identity.name.as_deref().or(identity.latin_name.as_deref());
        parts.push(format!("signed by {}", name.unwrap_or("a certificate without a name")));
    }
    parts.extend(dossier.doubts.iter().map(|doubt| format!("CHECK: {}", doubt.texts().1)));
    for signed in &dossier.decisions {
        if let Verdict::Accept { checked } = &signed.decision.verdict {
            let words = checked.as_ref().map(|words| format!(": {words}")).unwrap_or_default();
            parts.push(format!("accepted by {}{words}", signed.decision.officer));
        }
    }
    parts.join("; ")
}

fn check_open<'a>(dossiers: impl IntoIterator<Item = &'a Dossier>) -> Result<(), ApplicationError> {
    match dossiers.into_iter().find(|dossier| !Stage::OPEN.contains(&dossier.standing.stage)) {
        Some(dossier) => Err(ApplicationError::Closed { id: dossier.short_id(), stage: dossier.standing.stage }),
        None => Ok(()),
    }
}
