//! One use of an officer's key for any number of applications.

use std::collections::{BTreeMap, BTreeSet};
use std::num::NonZeroUsize;
use std::time::{Duration, Instant};

use warifu_application::{Dossier, Doubt, Leftover, RegistrarError, SignedDecision, Stage, Verdict};
use warifu_client::clock::now;
use warifu_client::keys::OfficerKey;
use warifu_facts::applications::{Need, Obstacle};
use warifu_pages::notes::{APPLICATION_HELD, APPLICATION_REFUSED};
use warifu_pages::{Explain as _, Text, text};
use warifu_protocol::{Note, OfficerEntry, OrderCommand, Sha256};

use super::checks::{change, is_accepted};
use super::error::ApplicationError;
use super::grounds::ground;
use super::orders::{Agenda, Planner, Selection};
use super::outcome::{LeftOut, Outcome, about};
use super::parts::Part;
use super::registrar::Registrar;
use super::survey::{Survey, needs, withdrawals};
use crate::inbox::{Inbox, Item, Scope};
use crate::orders::{OrderFile, StopWait};
use crate::progress::{Activity, Progress};

/// The decisions and orders that one officer is about to sign. Nothing changes before [`Self::run`].
pub struct Sitting {
    inbox: Inbox,
    registrar: Registrar,
    /// The applications that this sitting may advance or withdraw, as the officer reads them.
    dossiers: Vec<Dossier>,
    /// False if they were all decided earlier.
    decides: bool,
    verdicts: BTreeMap<Sha256, Verdict>,
    agenda: Agenda,
    left_out: Vec<LeftOut>,
    later: usize,
}

/// The time for the next certificate to arrive. Applications that are later wait for another sitting.
const CERTIFICATE_DEADLINE: Duration = Duration::from_secs(60);
/// The time for keys that the sites are generating. A long queue takes hours, so the others wait for another sitting.
const KEYS_DEADLINE: Duration = Duration::from_secs(60);
/// The pause between two readings of the applications grows with their number, so the registrar serves about one page a second.
const PAUSE_PER_APPLICATION: Duration = Duration::from_millis(7);
const PAUSE_MIN: Duration = Duration::from_millis(700);
/// Well within the deadlines.
const PAUSE_MAX: Duration = Duration::from_secs(20);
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
            verdicts.insert(dossier.id(), Verdict::Accept { checked: checked.cloned() });
        }
        Ok(Self {
            decides: true,
            verdicts,
            left_out,
            ..Self::of(inbox, registrar, &survey, officer, Selection::Accepted).await?
        })
    }

    /// As [`Self::accept`], but leaves out the applications that have a doubt or fail a check of this machine.
    /// [`Self::waiting`] names them.
    pub async fn accept_passed(
        inbox: Inbox,
        registrar: Registrar,
        dossiers: Vec<Dossier>,
        officer: &OfficerEntry,
    ) -> Result<Self, ApplicationError> {
        check_not(&[Stage::Done, Stage::Refused, Stage::Withdrawal], &dossiers)?;
        let (dossiers, left_out) = checked_again(&registrar, &dossiers).await?;
        let mut survey = Survey::take(&inbox, &registrar, dossiers).await?;
        survey.block(|dossier| doubts(dossier).map(|doubts| Obstacle::CheckNeeded { doubts }));
        let undecided = survey.unblocked().filter(|dossier| is_undecided(dossier));
        let verdicts = undecided.map(|dossier| (dossier.id(), Verdict::Accept { checked: None })).collect();
        Ok(Self {
            decides: true,
            verdicts,
            left_out,
            ..Self::of(inbox, registrar, &survey, officer, Selection::Accepted).await?
        })
    }

    /// As [`Self::accept_passed`], for at most `limit` applications. Those that cannot be accepted hold up no others.
    pub async fn accept_some(
        inbox: Inbox,
        registrar: Registrar,
        mut dossiers: Vec<Dossier>,
        limit: NonZeroUsize,
        officer: &OfficerEntry,
    ) -> Result<Self, ApplicationError> {
        dossiers.sort_by_key(|dossier| !dossier.has_passed());
        let (mut rest, mut skipped) = (dossiers.into_iter(), None);
        loop {
            let part = rest.by_ref().take(limit.get()).collect();
            let sitting = Self::accept_passed(inbox.clone(), registrar.clone(), part, officer).await?.after(skipped);
            if !sitting.is_empty() || rest.len() == 0 {
                return Ok(Self { later: rest.len(), ..sitting });
            }
            skipped = Some(sitting);
        }
    }

    /// Takes over the remarks of a sitting that had nothing to sign.
    fn after(mut self, skipped: Option<Self>) -> Self {
        let Some(skipped) = skipped else { return self };
        self.left_out.extend(skipped.left_out);
        for (reason, ids) in skipped.agenda.waiting {
            self.agenda.waiting.entry(reason).or_default().extend(ids);
        }
        self
    }

    async fn of(
        inbox: Inbox,
        registrar: Registrar,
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
        let dossiers = survey.unblocked().cloned().collect();
        Ok(Self {
            inbox,
            registrar,
            dossiers,
            decides: false,
            verdicts: BTreeMap::new(),
            agenda,
            left_out: Vec::new(),
            later: 0,
        })
    }

    /// Prepares the refusal of applications, whoever has signed them, and the withdrawal of what they have begun. A refusal
    /// may be repeated.
    pub async fn refuse(
        inbox: Inbox,
        registrar: Registrar,
        dossiers: Vec<Dossier>,
        reason: &Note,
        officer: &OfficerEntry,
    ) -> Result<Self, ApplicationError> {
        check_not(&[Stage::Done], &dossiers)?;
        if let Some(dossier) =
            dossiers.iter().find(|dossier| *reason == Verdict::another_person() && !dossier.may_be_another_person())
        {
            return Err(ApplicationError::NoOtherHolder { id: dossier.short_id() });
        }
        let verified = registrar.verify(dossiers, &inbox.desk().cluster).await?;
        let mut dossiers: Vec<Dossier> = verified.into_iter().map(|one| one.dossier).collect();
        for dossier in dossiers.iter_mut().filter(|dossier| Stage::RUNNING.contains(&dossier.standing.stage)) {
            (dossier.standing.stage, dossier.standing.hindrance) = (Stage::Withdrawal, None);
        }
        let verdicts =
            dossiers.iter().map(|dossier| (dossier.id(), Verdict::Refuse { reason: reason.clone() })).collect();
        let (items, needs) = (inbox.list(Scope::All).await?, withdrawals(&inbox, &mut dossiers).await);
        let agenda = Planner::new(&inbox, officer, &items, Selection::Named).plan_refusals(&dossiers, &needs).await?;
        Ok(Self { inbox, registrar, dossiers, decides: true, verdicts, agenda, left_out: Vec::new(), later: 0 })
    }

    /// Prepares the next orders of the decided applications, after waiting for the certificates that are on their way.
    /// With `only`, it takes just these applications, and writes their orders again even if an officer declined them.
    pub async fn resume(
        inbox: Inbox,
        registrar: Registrar,
        only: &[Sha256],
        officer: &OfficerEntry,
        progress: &dyn Progress,
    ) -> Result<Self, ApplicationError> {
        let selection = if only.is_empty() { Selection::All } else { Selection::Named };
        Self::resume_part(inbox, registrar, &Part::of(only), selection, Instant::now(), officer, progress).await
    }

    /// As [`Self::resume`], for the first `limit` applications among which the officer has something to sign. The other
    /// applications of their orders come with them.
    pub async fn resume_some(
        inbox: Inbox,
        registrar: Registrar,
        limit: NonZeroUsize,
        officer: &OfficerEntry,
        progress: &dyn Progress,
    ) -> Result<Self, ApplicationError> {
        let mut rest = Part::divide(&inbox, &registrar.client, limit).await?.into_iter();
        let (began, mut skipped) = (Instant::now(), None);
        loop {
            let part = rest.next().unwrap_or_else(|| Part::of(&[]));
            let sitting =
                Self::resume_part(inbox.clone(), registrar.clone(), &part, Selection::All, began, officer, progress);
            let sitting = sitting.await?.after(skipped);
            if !sitting.is_empty() || rest.len() == 0 {
                return Ok(Self { later: rest.map(|part| part.ids.len()).sum(), ..sitting });
            }
            skipped = Some(sitting);
        }
    }

    async fn resume_part(
        inbox: Inbox,
        registrar: Registrar,
        part: &Part,
        selection: Selection,
        began: Instant,
        officer: &OfficerEntry,
        progress: &dyn Progress,
    ) -> Result<Self, ApplicationError> {
        let terms = registrar.terms(&inbox.desk().cluster).await?;
        let keys_until = began + KEYS_DEADLINE;
        let activity = Activity::start(progress, &text!("申請を読み込んでいます", "reading the applications"));
        let (mut fewest, mut until) = (usize::MAX, Instant::now());
        let stored = part.read(&registrar.client, &Stage::RUNNING).await?;
        stored.warnings().for_each(|warning| progress.warn(&warning));
        registrar.client.check(&stored.applications).await?;
        let dossiers = loop {
            let dossiers = part.read(&registrar.client, &Stage::DECIDED).await?.applications;
            let may_come = |dossier: &&Dossier| dossier.issued.is_none() && dossier.problem.is_none();
            let uncertified: Vec<Dossier> = dossiers.iter().filter(may_come).cloned().collect();
            let needs = needs(&inbox, &terms, &uncertified).await?;
            let awaits_keys = terms.at_sites && Instant::now() < keys_until;
            let keys = needs.iter().filter(|need| awaits_keys && matches!(need, Need::Generation)).count();
            let coming = keys
                + needs.iter().filter(|need| matches!(need, Need::Certificate(_) | Need::NextCertificate(..))).count();
            if coming < fewest {
                (fewest, until) = (coming, Instant::now() + CERTIFICATE_DEADLINE);
            }
            if coming == 0 || Instant::now() >= until {
                break dossiers;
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
        };
        let mut survey = Survey::take(&inbox, &registrar, dossiers).await?;
        survey.block(|dossier| (!is_accepted(dossier)).then_some(Obstacle::NotAccepted));
        Self::of(inbox, registrar, &survey, officer, selection).await
    }

    /// Returns the applications that the officer accepts or refuses, as this machine has verified them.
    #[must_use]
    pub fn decided(&self) -> &[Dossier] {
        if self.decides { &self.dossiers } else { &[] }
    }

    /// Returns the applications that the checks before this sitting have left out.
    #[must_use]
    pub fn left_out(&self) -> &[LeftOut] {
        &self.left_out
    }

    /// Returns the number of applications that a limit has left for another sitting.
    #[must_use]
    pub const fn later(&self) -> usize {
        self.later
    }

    /// Returns the items of the inbox that the officer declines.
    pub fn declined(&self) -> impl Iterator<Item = &Item> {
        self.agenda.declined.values().map(|(item, _)| item)
    }

    /// Returns the warning, in Japanese and in English, that the officer must read before she signs without anchors.
    #[must_use]
    pub fn warning(&self) -> Option<(&'static str, &'static str)> {
        let has_anchors = self.registrar.anchors.is_some() || self.inbox.desk().cluster.is_strict();
        (!has_anchors && !self.is_empty()).then_some((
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
    pub fn grounds(&self) -> Vec<Text> {
        if self.is_empty() { Vec::new() } else { self.agenda.grounds.clone() }
    }

    /// Returns true if there is nothing to sign.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.verdicts.is_empty()
            && self.agenda.new.is_empty()
            && self.agenda.own.is_empty()
            && self.agenda.declined.is_empty()
    }

    /// Returns true if this process may generate private keys for this officer.
    #[must_use]
    pub fn may_deal(&self, officer: &OfficerEntry) -> bool {
        let names = |order: &OrderFile| matches!(&order.0.body.command, OrderCommand::NewRsaKeys { dealer, .. } if *dealer == officer.id);
        self.orders().iter().any(names)
    }

    /// Describes the applications that wait for somebody else, one line for each reason.
    #[must_use]
    pub fn waiting(&self) -> Vec<Text> {
        let line = |((en, ja), ids): (&(String, String), &BTreeSet<String>)| match ids.len() {
            ..=NAMED_MAX => {
                let ids = Vec::from_iter(ids.iter().cloned()).join(", ");
                text!("{ids}：{ja}", "{ids}: {en}")
            }
            count => text!("申請 {count} 件：{ja}", "{count} applications: {en}"),
        };
        let count = self.later;
        let later = text!(
            "残りの申請 {count} 件は、この操作を繰り返して処理してください。",
            "{count} further application(s) wait until you repeat this step"
        );
        self.agenda.waiting.iter().map(line).chain((count > 0).then_some(later)).collect()
    }

    /// Has the checks repeated and the decisions recorded. It then declines, approves and posts the orders, and deals the keys
    /// that wait for this officer. An application that fails holds up no other.
    pub async fn run(mut self, key: &OfficerKey, progress: &dyn Progress) -> Result<Outcome, ApplicationError> {
        // The registrar itself repeats the checks of an acceptance, and takes none without the officer's word if it finds a doubt.
        let is_due = |one: &&Dossier| {
            !self.withdraws(one) && self.verdicts.get(&one.id()) != Some(&Verdict::Accept { checked: None })
        };
        let (_, changed) =
            checked_again(&self.registrar, &Vec::from_iter(self.dossiers.iter().filter(is_due).cloned())).await?;
        self.leave_out(changed).await?;
        let rejected = self.record(key, progress).await?;
        self.leave_out(rejected).await?;
        let items = self.send(key, progress).await?;
        // Any question makes the registrar look at the cluster at once. Otherwise it does so some seconds later.
        let _ = self.registrar.client.page(&[Stage::Notice], 0).await;
        let unfinished = self.unfinished().await?;
        let decided = self.decided().iter().map(Dossier::id).collect();
        Ok(Outcome { decided, items, left_out: self.left_out, unfinished })
    }

    fn withdraws(&self, dossier: &Dossier) -> bool {
        dossier.standing.stage == Stage::Withdrawal
            || matches!(self.verdicts.get(&dossier.id()), Some(Verdict::Refuse { .. }))
    }

    async fn leave_out(&mut self, failed: Vec<LeftOut>) -> Result<(), ApplicationError> {
        let ids = BTreeSet::from_iter(failed.iter().map(|one| one.id));
        let credentials =
            self.dossiers.extract_if(.., |one| ids.contains(&one.id())).map(|one| one.standing.credential).collect();
        self.left_out.extend(failed);
        self.agenda.leave_out(self.inbox.desk(), &credentials).await
    }

    /// Returns the applications whose decisions the registrar has rejected.
    async fn record(&self, key: &OfficerKey, progress: &dyn Progress) -> Result<Vec<LeftOut>, ApplicationError> {
        let (activity, mut rejected) =
            (Activity::start(progress, &text!("判断を記録しています", "recording the decisions")), Vec::new());
        for (done, dossier) in self.dossiers.iter().enumerate() {
            let Some(verdict) = self.verdicts.get(&dossier.id()) else { continue };
            activity.update(&Text::new(
                format!("判断を記録しています（{done} 件済み）"),
                format!("{done} of {} decisions recorded", self.dossiers.len()),
            ));
            let signed =
                SignedDecision::new(self.inbox.desk().cluster.cluster, dossier.id(), verdict.clone(), key, now())?;
            match self.registrar.client.decide(&signed).await {
                Ok(_) => {}
                Err(error @ RegistrarError::Problem(_)) => {
                    rejected.push(LeftOut::new(dossier, error.text(), error.kind()))
                }
                Err(error) => return Err(error.into()),
            }
        }
        Ok(rejected)
    }

    async fn send(&self, key: &OfficerKey, progress: &dyn Progress) -> Result<Vec<Item>, ApplicationError> {
        let (inbox, Agenda { new, own, declined, .. }) = (&self.inbox, &self.agenda);
        let (to_approve, mut items): (Vec<_>, Vec<_>) =
            own.iter().cloned().partition(|item| item.may_approve(key.officer()));
        for reason in [APPLICATION_REFUSED, APPLICATION_HELD] {
            let those =
                Vec::from_iter(declined.values().filter(|(_, why)| *why == reason).map(|(item, _)| item.clone()));
            if !those.is_empty() {
                items.extend(inbox.decline(&those, key, &reason.parse().expect("one short line is a note")).await?);
            }
        }
        if !to_approve.is_empty() {
            items.extend(inbox.approve(&to_approve, key, StopWait::No, progress).await?);
        }
        if !new.is_empty() {
            items.extend(inbox.send(inbox.sign_post(new, key)?, StopWait::No, progress).await?);
        }
        Ok(inbox.deal(&items, key, progress).await?)
    }

    /// A refusal is finished only if both the sites and the registrar show that.
    async fn unfinished(&self) -> Result<Vec<Text>, ApplicationError> {
        let (mut refused, mut lines) =
            (Vec::from_iter(self.dossiers.iter().filter(|one| self.withdraws(one)).cloned()), Vec::new());
        if refused.is_empty() {
            return Ok(lines);
        }
        let needs = withdrawals(&self.inbox, &mut refused).await;
        for (dossier, need) in refused.iter().zip(needs) {
            let stored = self.registrar.client.dossier(&dossier.id().to_string()).await?;
            let left = match need {
                Need::Withdrawal(left, _) if !left.is_empty() => left,
                _ if stored.standing.stage == Stage::Refused => continue,
                _ => stored.findings.leftovers,
            };
            let Text { ja, en } = about(dossier, Leftover::all_texts(&left));
            lines.push(match stored.standing.stage {
                Stage::Refused => text!(
                    "{ja}登録局はこれを把握していないため、各担当者が却下を繰り返してください。",
                    "{en}; the registrar does not know that, so each of them must repeat the refusal"
                ),
                _ => Text { ja, en },
            });
        }
        Ok(lines)
    }
}

/// Has the registrar repeat its checks. Returns the applications that can go on, as they are now, and the others.
async fn checked_again(
    registrar: &Registrar,
    read: &[Dossier],
) -> Result<(Vec<Dossier>, Vec<LeftOut>), ApplicationError> {
    let (mut passed, mut left_out) = (Vec::new(), Vec::new());
    for (read, fresh) in read.iter().zip(registrar.client.check(read).await?) {
        match change(read, &fresh) {
            Some(reason) => left_out.push(reason),
            None => passed.push(fresh),
        }
    }
    Ok((passed, left_out))
}

fn is_undecided(dossier: &Dossier) -> bool {
    dossier.standing.stage == Stage::Review || !is_accepted(dossier)
}

fn doubts(dossier: &Dossier) -> Option<Text> {
    (!dossier.doubts.is_empty()).then(|| Doubt::all_texts(&dossier.doubts))
}

fn check_not(stages: &[Stage], dossiers: &[Dossier]) -> Result<(), ApplicationError> {
    match dossiers.iter().find(|dossier| stages.contains(&dossier.standing.stage)) {
        Some(dossier) => Err(ApplicationError::Closed { id: dossier.short_id(), stage: dossier.standing.stage }),
        None => Ok(()),
    }
}
