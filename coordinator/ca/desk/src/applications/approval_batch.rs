//! One use of an officer's key for any number of applications and batches.

use std::collections::{BTreeMap, BTreeSet};
use std::num::NonZeroUsize;

use warifu_application::{Dossier, Doubt, OfficerVerdict, ReceiptNumber, RegistrarClient, Stage};
use warifu_facts::applications::{Need, Obstacle};
use warifu_pages::{Text, text};
use warifu_protocol::{Note, OfficerEntry, Sha256};

use super::checks::{change, is_accepted};
use super::duplicates::moot;
use super::error::ApplicationError;
use super::grounds::ground;
use super::orders::{Agenda, Planner, Selection};
use super::outcome::{LeftOut, Row, RowState};
use super::registrar::verify;
use super::survey::{Survey, withdrawals};
use crate::inbox::{Inbox, Item, Scope};
use crate::orders::{OrderError, OrderFile};

/// The decisions and orders that one officer is about to sign. Nothing changes before [`Self::run`].
pub struct ApprovalBatch {
    pub(super) inbox: Inbox,
    /// `None` if it has no applications.
    pub(super) registrar: Option<RegistrarClient>,
    /// The applications that this approval batch may advance or withdraw, as the officer reads them.
    pub(super) dossiers: Vec<Dossier>,
    /// True if she decides them all. Otherwise those with a verdict come first.
    pub(super) decides: bool,
    pub(super) verdicts: BTreeMap<Sha256, OfficerVerdict>,
    pub(super) agenda: Agenda,
    /// The orders of the inbox that belong to no application.
    pub(super) batches: Agenda,
    /// All orders of the batches that she approves, sorted by batch.
    pub(super) posted: Vec<Item>,
    pub(super) rows: BTreeMap<Sha256, Row>,
    /// True if a failure is noted in its rows, and does not end the approval batch.
    pub(super) isolates: bool,
    pub(super) left_out: Vec<LeftOut>,
    pub(super) later: usize,
}

/// Applications that one line about waiting names.
const NAMED_MAX: usize = 5;

impl ApprovalBatch {
    /// Prepares the acceptance of applications, and their first orders. `checked` says how the officer resolved their
    /// doubts.
    pub async fn accept(
        inbox: Inbox,
        registrar: RegistrarClient,
        dossiers: Vec<Dossier>,
        checked: Option<&Note>,
        officer: &OfficerEntry,
    ) -> Result<Self, ApplicationError> {
        inbox.desk().cluster.check_converted().map_err(OrderError::from)?;
        check_not(&[Stage::Done, Stage::Refused, Stage::Withdrawal], &dossiers)?;
        let (mut dossiers, left_out) = checked_again(&registrar, &dossiers).await?;
        let mut again = BTreeSet::new();
        for dossier in dossiers.iter_mut().filter(|dossier| !dossier.new_doubts().is_empty()) {
            dossier.add_doubts(dossier.new_doubts().to_vec());
            dossier.findings.hold = None;
            again.insert(dossier.id());
        }
        let (survey, mut verdicts) = (Survey::take(&inbox, &registrar, dossiers).await?, BTreeMap::new());
        for (dossier, need) in
            survey.applications.iter().filter(|(dossier, _)| is_undecided(dossier) || again.contains(&dossier.id()))
        {
            if let Need::Blocked(reason) = need {
                return Err(ApplicationError::Blocked { id: dossier.short_id(), reason: reason.clone() });
            }
            if let Some(doubts) = doubts(dossier).filter(|_| checked.is_none()) {
                return Err(ApplicationError::CheckNeeded { id: dossier.short_id(), doubts });
            }
            verdicts.insert(dossier.id(), OfficerVerdict::Accept { checked: checked.cloned() });
        }
        let planned = Self::of(inbox, registrar, &survey, officer, Selection::Accepted).await?;
        Ok(Self { decides: true, verdicts, left_out, ..planned })
    }

    /// As [`Self::accept`], but leaves out the applications that have a doubt or fail a check of this machine.
    /// [`Self::waiting`] names them.
    pub async fn accept_passed(
        inbox: Inbox,
        registrar: RegistrarClient,
        dossiers: Vec<Dossier>,
        officer: &OfficerEntry,
    ) -> Result<Self, ApplicationError> {
        inbox.desk().cluster.check_converted().map_err(OrderError::from)?;
        check_not(&[Stage::Done, Stage::Refused, Stage::Withdrawal], &dossiers)?;
        let (dossiers, left_out) = checked_again(&registrar, &dossiers).await?;
        let mut survey = Survey::take(&inbox, &registrar, dossiers).await?;
        survey.block(|dossier| doubts(dossier).map(|doubts| Obstacle::CheckNeeded { doubts }));
        let undecided = survey.unblocked().filter(|dossier| is_undecided(dossier));
        let verdicts = undecided.map(|dossier| (dossier.id(), OfficerVerdict::Accept { checked: None })).collect();
        let planned = Self::of(inbox, registrar, &survey, officer, Selection::Accepted).await?;
        Ok(Self { decides: true, verdicts, left_out, ..planned })
    }

    /// As [`Self::accept_passed`], for at most `limit` applications. Those that cannot be accepted hold up no others.
    pub async fn accept_some(
        inbox: Inbox,
        registrar: RegistrarClient,
        mut dossiers: Vec<Dossier>,
        limit: NonZeroUsize,
        officer: &OfficerEntry,
    ) -> Result<Self, ApplicationError> {
        dossiers.sort_by_key(|dossier| !dossier.has_passed());
        let (mut rest, mut skipped) = (dossiers.into_iter(), None);
        loop {
            let part = rest.by_ref().take(limit.get()).collect();
            let approval_batch =
                Self::accept_passed(inbox.clone(), registrar.clone(), part, officer).await?.after(skipped);
            if !approval_batch.is_empty() || rest.len() == 0 {
                return Ok(Self { later: rest.len(), ..approval_batch });
            }
            skipped = Some(approval_batch);
        }
    }

    /// Takes over the remarks of an approval batch that had nothing to sign.
    pub(super) fn after(mut self, skipped: Option<Self>) -> Self {
        let Some(skipped) = skipped else { return self };
        self.left_out.extend(skipped.left_out);
        self.rows.extend(skipped.rows);
        for (reason, ids) in skipped.agenda.waiting {
            self.agenda.waiting.entry(reason).or_default().extend(ids);
        }
        self
    }

    pub(super) fn new(
        inbox: Inbox,
        registrar: Option<RegistrarClient>,
        dossiers: Vec<Dossier>,
        agenda: Agenda,
    ) -> Self {
        Self {
            inbox,
            registrar,
            rows: dossiers.iter().map(|dossier| (dossier.id(), Row::of_dossier(dossier))).collect(),
            dossiers,
            decides: false,
            verdicts: BTreeMap::new(),
            agenda,
            batches: Agenda::default(),
            posted: Vec::new(),
            isolates: false,
            left_out: Vec::new(),
            later: 0,
        }
    }

    pub(super) async fn of(
        inbox: Inbox,
        registrar: RegistrarClient,
        survey: &Survey,
        officer: &OfficerEntry,
        selection: Selection,
    ) -> Result<Self, ApplicationError> {
        let planner = Planner::new(&inbox, officer, &survey.items, selection);
        let mut agenda = planner.plan(&survey.applications, &survey.terms).await?;
        let has_grounds = |dossier: &&Dossier| {
            !dossier.decisions.is_empty() || !dossier.doubts.is_empty() || !dossier.remarks().is_empty()
        };
        agenda.grounds = survey.unblocked().filter(has_grounds).map(ground).collect();
        if selection != Selection::Accepted {
            let own = BTreeSet::from_iter(survey.unblocked().map(|dossier| dossier.status.credential));
            let is_own = |item: &&Item| item.state.is_open() && item.credentials().iter().any(|id| own.contains(id));
            agenda.close(moot(&inbox, survey.items.iter().filter(is_own).cloned().collect(), officer).await);
        }
        let failed = std::mem::take(&mut agenda.failed);
        let mut approval_batch = Self::new(inbox, Some(registrar), survey.unblocked().cloned().collect(), agenda);
        approval_batch
            .rows
            .extend(survey.applications.iter().map(|(dossier, _)| (dossier.id(), Row::of_dossier(dossier))));
        approval_batch.leave_out(failed).await?;
        Ok(approval_batch)
    }

    /// Prepares the refusal of applications, whoever has signed them, and the withdrawal of what they have begun. A refusal
    /// may be repeated.
    pub async fn refuse(
        inbox: Inbox,
        registrar: RegistrarClient,
        dossiers: Vec<Dossier>,
        reason: &Note,
        officer: &OfficerEntry,
    ) -> Result<Self, ApplicationError> {
        check_not(&[Stage::Done], &dossiers)?;
        if let Some(dossier) = dossiers
            .iter()
            .find(|dossier| *reason == OfficerVerdict::another_person() && !dossier.may_be_another_person())
        {
            return Err(ApplicationError::NoOtherHolder { id: dossier.short_id() });
        }
        let verified = verify(&registrar, dossiers, &inbox.desk().cluster).await?;
        let mut dossiers: Vec<Dossier> = verified.into_iter().map(|one| one.dossier).collect();
        for dossier in dossiers.iter_mut().filter(|dossier| Stage::RUNNING.contains(&dossier.status.stage)) {
            (dossier.status.stage, dossier.status.hindrance) = (Stage::Withdrawal, None);
        }
        let verdicts =
            dossiers.iter().map(|dossier| (dossier.id(), OfficerVerdict::Refuse { reason: reason.clone() })).collect();
        let (items, needs) = (inbox.list(Scope::All).await?, withdrawals(&inbox, &mut dossiers).await);
        let agenda = Planner::new(&inbox, officer, &items, Selection::Named).plan_refusals(&dossiers, &needs).await?;
        Ok(Self { decides: true, verdicts, ..Self::new(inbox, Some(registrar), dossiers, agenda) })
    }

    /// Returns each application and batch with what is known of it so far, the worst first.
    #[must_use]
    pub fn rows(&self) -> Vec<Row> {
        let mut rows = self.rows.clone();
        for ((en, ja), ids) in &self.agenda.waiting {
            for id in ids {
                rows.entry(*id).and_modify(|row| row.note(RowState::Waiting, Text::new(ja, en)));
            }
        }
        rows.extend(self.left_out.iter().map(|one| (one.id, one.row.clone())));
        let mut rows = Vec::from_iter(rows.into_values());
        rows.sort_by_key(|row| row.state);
        rows
    }

    /// Returns the batches that the officer approves or deals apart from any application, also with their ended orders.
    pub fn approved(&self) -> impl Iterator<Item = &[Item]> {
        self.posted.chunk_by(|one, other| one.batch == other.batch)
    }

    /// Returns the applications that the officer accepts or refuses, as this machine has verified them.
    #[must_use]
    pub fn decided(&self) -> &[Dossier] {
        &self.dossiers[..self.dossiers.partition_point(|one| self.decides || self.verdicts.contains_key(&one.id()))]
    }

    /// Returns true if the officer accepts an application.
    #[must_use]
    pub fn accepts(&self) -> bool {
        self.verdicts.values().any(|verdict| matches!(verdict, OfficerVerdict::Accept { .. }))
    }

    /// Returns all applications that it advances, as this machine has verified them.
    #[must_use]
    pub fn applications(&self) -> &[Dossier] {
        &self.dossiers
    }

    /// Returns the applications that the checks before this approval batch have left out.
    #[must_use]
    pub fn left_out(&self) -> &[LeftOut] {
        &self.left_out
    }

    /// Returns the number of applications that a limit has left for another approval batch.
    #[must_use]
    pub const fn later(&self) -> usize {
        self.later
    }

    /// Returns the items of the inbox that the officer declines.
    pub fn declined(&self) -> impl Iterator<Item = &Item> {
        self.batches.declined.values().chain(self.agenda.declined.values()).map(|(item, _)| item)
    }

    /// Returns the orders that the officer must read first.
    #[must_use]
    pub fn orders(&self) -> Vec<OrderFile> {
        let joined = self.batches.own.iter().chain(&self.agenda.own);
        joined.filter_map(|item| item.order.clone()).chain(self.agenda.new.iter().cloned()).collect()
    }

    /// Describes the applications that were accepted earlier or have doubts, with the accepting officer's word. It is
    /// empty if there is nothing to sign.
    #[must_use]
    pub fn grounds(&self) -> Vec<Text> {
        if self.is_empty() { Vec::new() } else { self.agenda.grounds.clone() }
    }

    /// Returns true if there is nothing to sign.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.verdicts.is_empty() && self.agenda.is_empty() && self.batches.is_empty()
    }

    /// Returns true if this process may generate private keys for this officer.
    #[must_use]
    pub fn may_deal(&self, officer: &OfficerEntry) -> bool {
        self.orders().iter().any(|order| order.is_dealt_by(&officer.id))
    }

    /// Describes the applications that wait for somebody else, one line for each reason.
    #[must_use]
    pub fn waiting(&self) -> Vec<Text> {
        let line = |((en, ja), ids): (&(String, String), &BTreeSet<Sha256>)| match ids.len() {
            ..=NAMED_MAX => {
                let receipts = Vec::from_iter(ids.iter().map(|id| ReceiptNumber::of(*id).to_string())).join(", ");
                let ids = Vec::from_iter(ids.iter().map(|id| format!("{:.12}", id.to_string()))).join(", ");
                text!("{receipts}：{ja}", "{ids}: {en}")
            }
            count => text!("申請 {count} 件：{ja}", "{count} applications: {en}"),
        };
        self.agenda.waiting.iter().map(line).chain(self.later_text()).collect()
    }

    /// Describes the applications that a limit has left for another approval batch.
    #[must_use]
    pub fn later_text(&self) -> Option<Text> {
        let count = self.later;
        let later = text!(
            "残りの申請 {count} 件は、この操作を繰り返して処理してください。",
            "{count} further application(s) wait until you repeat this step"
        );
        (count > 0).then_some(later)
    }

    pub(super) async fn leave_out(&mut self, failed: Vec<LeftOut>) -> Result<(), ApplicationError> {
        let ids = BTreeSet::from_iter(failed.iter().map(|one| one.id));
        let credentials =
            self.dossiers.extract_if(.., |one| ids.contains(&one.id())).map(|one| one.status.credential).collect();
        self.verdicts.retain(|id, _| !ids.contains(id));
        self.left_out.extend(failed);
        self.agenda.leave_out(self.inbox.desk(), &credentials).await
    }
}

/// Has the registrar repeat its checks. Returns the applications that can go on, as they are now, and the others.
pub(super) async fn checked_again(
    registrar: &RegistrarClient,
    read: &[Dossier],
) -> Result<(Vec<Dossier>, Vec<LeftOut>), ApplicationError> {
    let (mut passed, mut left_out) = (Vec::new(), Vec::new());
    for (read, fresh) in read.iter().zip(registrar.check(read).await?) {
        match change(read, &fresh) {
            Some(reason) => left_out.push(reason),
            None => passed.push(fresh),
        }
    }
    Ok((passed, left_out))
}

fn is_undecided(dossier: &Dossier) -> bool {
    dossier.status.stage == Stage::Review || !is_accepted(dossier)
}

pub(super) fn doubts(dossier: &Dossier) -> Option<Text> {
    (!dossier.doubts.is_empty()).then(|| Doubt::all_texts(&dossier.doubts))
}

fn check_not(stages: &[Stage], dossiers: &[Dossier]) -> Result<(), ApplicationError> {
    match dossiers.iter().find(|dossier| stages.contains(&dossier.status.stage)) {
        Some(dossier) => Err(ApplicationError::Closed { id: dossier.short_id(), stage: dossier.status.stage }),
        None => Ok(()),
    }
}
