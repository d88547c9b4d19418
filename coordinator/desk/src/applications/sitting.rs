//! One use of an officer's key for any number of applications.

use std::time::{Duration, Instant};

use warifu_application::{Dossier, RegistrarClient, SignedDecision, Stage, Verdict};
use warifu_client::clock::now;
use warifu_client::error::{ErrorKind, chain};
use warifu_client::keys::OfficerKey;
use warifu_protocol::{ClusterRecord, Note, OfficerEntry, OrderCommand, Sha256};

use super::error::ApplicationError;
use super::needs::{Need, needs};
use super::orders::{APPLICATION_REFUSED, Agenda, Planner, is_for};
use crate::inbox::{Inbox, Item, Scope};
use crate::orders::{OrderError, OrderFile, StopWait};
use crate::progress::{Activity, Progress};

/// The decisions and orders that one officer is about to sign. Nothing changes before [`Self::run`].
pub struct Sitting {
    inbox: Inbox,
    registrar: RegistrarClient,
    verdicts: Vec<(Sha256, Verdict)>,
    agenda: Agenda,
    /// Orders of refused applications.
    to_decline: Vec<Item>,
}

/// The time for the next certificate to arrive. Applications that are later wait for another sitting.
const CERTIFICATE_DEADLINE: Duration = Duration::from_secs(60);
const PAUSE: Duration = Duration::from_millis(700);
/// Applications that one line about waiting names.
const NAMED_MAX: usize = 5;

impl Sitting {
    /// Prepares the acceptance of applications, and their first orders. `checked` says how the officer resolved their
    /// doubts.
    pub async fn accept(
        inbox: Inbox,
        registrar: RegistrarClient,
        dossiers: &[Dossier],
        checked: Option<&Note>,
        officer: &OfficerEntry,
    ) -> Result<Self, ApplicationError> {
        check_open(dossiers)?;
        let undecided = || dossiers.iter().filter(|dossier| dossier.standing.stage == Stage::Review);
        if let Some(dossier) = undecided().find(|dossier| !dossier.doubts.is_empty() && checked.is_none()) {
            let doubts: Vec<&str> = dossier.doubts.iter().map(|doubt| doubt.texts().1).collect();
            return Err(ApplicationError::CheckNeeded { id: dossier.short_id(), doubts: doubts.join("; ") });
        }
        let verdicts =
            undecided().map(|dossier| (dossier.id(), Verdict::Accept { checked: checked.cloned() })).collect();
        let agenda = agenda(&inbox, &registrar, dossiers, officer, false).await?;
        Ok(Self { inbox, registrar, verdicts, agenda, to_decline: Vec::new() })
    }

    /// Prepares the refusal of applications. Their orders that still wait are declined, as far as this officer may.
    pub async fn refuse(
        inbox: Inbox,
        registrar: RegistrarClient,
        dossiers: &[Dossier],
        reason: &Note,
        officer: &OfficerEntry,
    ) -> Result<Self, ApplicationError> {
        // A refusal may be repeated, since its orders may not have been declined yet.
        check_open(dossiers.iter().filter(|dossier| dossier.standing.stage != Stage::Refused))?;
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
                agenda.waiting.entry(reason).or_default().insert(dossier.short_id());
            }
        }
        Ok(Self { inbox, registrar, verdicts, agenda, to_decline })
    }

    /// Prepares the next orders of the accepted applications, after waiting for the certificates that are on their way.
    /// With `only`, it takes just these applications, and writes their orders again even if an officer declined them.
    pub async fn resume(
        inbox: Inbox,
        registrar: RegistrarClient,
        only: &[Sha256],
        officer: &OfficerEntry,
        progress: &dyn Progress,
    ) -> Result<Self, ApplicationError> {
        let client = inbox.desk().connection.client().map_err(OrderError::from)?;
        let activity = Activity::start(progress, "reading the applications");
        let (mut fewest, mut until) = (usize::MAX, Instant::now());
        let dossiers = loop {
            let mut dossiers = registrar.dossiers(&Stage::RUNNING).await?;
            dossiers.retain(|dossier| only.is_empty() || only.contains(&dossier.id()));
            let needs = needs(&client, &dossiers).await?;
            let is_coming =
                |(dossier, need): &(&Dossier, Need)| matches!(need, Need::Certificate) && dossier.problem.is_none();
            let coming = dossiers.iter().zip(needs).filter(is_coming).count();
            if coming < fewest {
                (fewest, until) = (coming, Instant::now() + CERTIFICATE_DEADLINE);
            }
            if coming == 0 || Instant::now() >= until {
                break dossiers;
            }
            activity.update(&format!("waiting for {coming} certificate(s) from the CA"));
            tokio::time::sleep(PAUSE).await;
        };
        let (accepted, unproven): (Vec<Dossier>, Vec<Dossier>) =
            dossiers.into_iter().partition(|dossier| is_accepted(dossier, &inbox.desk().cluster));
        let mut agenda = agenda(&inbox, &registrar, &accepted, officer, !only.is_empty()).await?;
        for dossier in &unproven {
            let reason = "no current officer has signed its acceptance; check it, and accept it by its identifier";
            agenda.waiting.entry(reason.to_owned()).or_default().insert(dossier.short_id());
        }
        Ok(Self { inbox, registrar, verdicts: Vec::new(), agenda, to_decline: Vec::new() })
    }

    /// Returns the orders that the officer must read first.
    #[must_use]
    pub fn orders(&self) -> Vec<OrderFile> {
        self.agenda.own.iter().filter_map(|item| item.order.clone()).chain(self.agenda.new.iter().cloned()).collect()
    }

    /// Describes the applications that were accepted earlier, with their doubts and the accepting officer's word. It is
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
        let _ = self.registrar.page(&[Stage::Notice], 0).await;
        Ok(items)
    }

    async fn record(&self, key: &OfficerKey, progress: &dyn Progress) -> Result<(), ApplicationError> {
        let (activity, mut faults) = (Activity::start(progress, "recording the decisions"), Vec::new());
        for (done, (id, verdict)) in self.verdicts.iter().enumerate() {
            activity.update(&format!("{done} of {} decisions recorded", self.verdicts.len()));
            let signed = SignedDecision::new(self.inbox.desk().cluster.cluster, *id, verdict.clone(), key, now())?;
            match self.registrar.decide(&signed).await {
                Ok(_) => {}
                Err(error) if error.kind() == ErrorKind::Refused => faults.push(format!("{id}: {}", chain(&error))),
                Err(error) => return Err(error.into()),
            }
        }
        if faults.is_empty() { Ok(()) } else { Err(ApplicationError::NotRecorded { faults }) }
    }
}

async fn agenda(
    inbox: &Inbox,
    registrar: &RegistrarClient,
    dossiers: &[Dossier],
    officer: &OfficerEntry,
    overrules: bool,
) -> Result<Agenda, ApplicationError> {
    let client = inbox.desk().connection.client().map_err(OrderError::from)?;
    // The inbox is read first: an order that is applied between the two reads must not be written again.
    let items = inbox.list(Scope::All).await?;
    let (needs, terms) = (needs(&client, dossiers).await?, registrar.key_terms().await?);
    let mut agenda = Planner::new(inbox.desk(), officer, &items, overrules)?.plan(dossiers, needs, terms).await?;
    agenda.grounds = dossiers.iter().filter(|dossier| dossier.standing.stage != Stage::Review).map(ground).collect();
    Ok(agenda)
}

/// Returns true if a current officer has signed the acceptance. The stage alone is only the registrar's word.
fn is_accepted(dossier: &Dossier, cluster: &ClusterRecord) -> bool {
    dossier.decisions.iter().any(|signed| {
        matches!(signed.decision.verdict, Verdict::Accept { .. })
            && signed.decision.application == dossier.id()
            && signed.is_authorized(cluster)
    })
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
        Some(dossier) => Err(ApplicationError::Closed { id: dossier.short_id(), stage: dossier.standing.stage.word() }),
        None => Ok(()),
    }
}
