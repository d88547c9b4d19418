//! The part of an approval batch that uses the officer's key.

use std::collections::{BTreeMap, BTreeSet};

use warifu_application::{Dossier, Leftover, OfficerVerdict, RegistrarClient, RegistrarError, SignedDecision, Stage};
use warifu_client::clock::now;
use warifu_client::keys::OfficerKey;
use warifu_facts::applications::Need;
use warifu_pages::{Explain as _, Text, text};
use warifu_protocol::{CredentialId, Sha256};

use super::agenda_sender::{AgendaSender, SentAgenda};
use super::approval_batch::{ApprovalBatch, checked_again};
use super::error::ApplicationError;
use super::outcome::{LeftOut, Outcome, Row, RowState, about};
use super::survey::withdrawals;
use crate::inbox::Item;
use crate::orders::StopWait;
use crate::progress::{Activity, Progress};

impl ApprovalBatch {
    /// Has the checks repeated and the decisions recorded. It then declines, approves and posts the orders, and deals the keys
    /// that wait for this officer. An application that fails a check holds up no other.
    pub async fn run(mut self, key: &OfficerKey, progress: &dyn Progress) -> Result<Outcome, ApplicationError> {
        let inbox = self.inbox.clone();
        let sender = AgendaSender { inbox: &inbox, key, progress, wait: StopWait::No, isolates: self.isolates };
        let mut outcome = Outcome::default();
        // Batches go first, because one may be a stop, which must not wait for the registrar.
        let done = AgendaSender { wait: StopWait::UntilDone, ..sender }.send(&mut self.batches).await?;
        self.note_batches(&done);
        outcome.items = done.items;
        if let Some(registrar) = self.registrar.clone()
            && let Err(error) = self.advance(&registrar, sender, &mut outcome).await
        {
            if !self.isolates {
                return Err(error);
            }
            for id in Vec::from_iter(self.dossiers.iter().map(Dossier::id)) {
                self.update(id, |row| row.fail(error.kind(), error.text()));
            }
        }
        Ok(Outcome { rows: self.rows(), left_out: self.left_out, ..outcome })
    }

    async fn advance(
        &mut self,
        registrar: &RegistrarClient,
        sender: AgendaSender<'_>,
        outcome: &mut Outcome,
    ) -> Result<(), ApplicationError> {
        // The registrar itself repeats the checks of an acceptance, and takes none without the officer's word if it finds a doubt.
        let is_due = |one: &&Dossier| {
            !self.withdraws(one) && self.verdicts.get(&one.id()) != Some(&OfficerVerdict::Accept { checked: None })
        };
        let due = Vec::from_iter(self.dossiers.iter().filter(is_due).cloned());
        let (_, changed) = checked_again(registrar, &due).await?;
        self.leave_out(changed).await?;
        let rejected = self.record(registrar, sender.key, sender.progress).await?;
        self.leave_out(rejected).await?;
        outcome.decided = self.decided().iter().map(Dossier::id).collect();
        let done = sender.send(&mut self.agenda).await?;
        self.note_applications(&done);
        let touched = BTreeSet::from_iter(done.items.iter().flat_map(Item::credentials));
        outcome.items.extend(done.items);
        // Any question makes the registrar look at the cluster at once. Otherwise it does so some seconds later.
        let _ = registrar.page(&[Stage::Notice], 0).await;
        outcome.unfinished = self.unfinished(registrar, &touched).await?;
        Ok(())
    }

    fn update(&mut self, id: Sha256, change: impl FnOnce(&mut Row)) {
        self.rows.entry(id).and_modify(change);
    }

    fn note_batches(&mut self, done: &SentAgenda) {
        let read = self.batches.own.iter().chain(self.batches.declined.values().map(|(item, _)| item));
        let batch_of = BTreeMap::from_iter(read.map(|item| (item.digest, item.batch)));
        for item in &done.items {
            let declined = self.batches.declined.contains_key(&item.digest);
            self.update(batch_of[&item.digest], |row| row.add(item, declined));
        }
        for (order, kind, text) in &done.failed {
            self.update(batch_of[&order.0.body.digest()], |row| row.fail(*kind, text.clone()));
        }
    }

    fn note_applications(&mut self, done: &SentAgenda) {
        // A refusal that waits for the CA can share its credential with a later application, whose orders these then are.
        let mut oldest_first = Vec::from_iter(&self.dossiers);
        oldest_first.sort_by_key(|one| one.status.received_at);
        let mut owners = BTreeMap::<CredentialId, Sha256>::new();
        owners.extend(oldest_first.iter().map(|one| (one.status.credential, one.id())));
        let ids = |named: Vec<CredentialId>| Vec::from_iter(named.iter().filter_map(|id| owners.get(id).copied()));
        for item in &done.items {
            let declined = self.agenda.declined.contains_key(&item.digest);
            for id in ids(item.credentials()) {
                self.update(id, |row| row.add(item, declined));
            }
        }
        for (order, kind, text) in &done.failed {
            for id in ids(order.0.body.command.credentials()) {
                self.update(id, |row| row.fail(*kind, text.clone()));
            }
        }
        let posted = text!(
            "先に起案された指示があるため、重ねて起案していません。",
            "an order for it was posted meanwhile, so no second one is needed"
        );
        for id in ids(done.competing.iter().flat_map(Item::credentials).collect()) {
            self.update(id, |row| row.note(RowState::Waiting, posted.clone()));
        }
    }

    fn withdraws(&self, dossier: &Dossier) -> bool {
        dossier.status.stage == Stage::Withdrawal
            || matches!(self.verdicts.get(&dossier.id()), Some(OfficerVerdict::Refuse { .. }))
    }

    /// Returns the applications whose decisions the registrar has rejected.
    async fn record(
        &mut self,
        registrar: &RegistrarClient,
        key: &OfficerKey,
        progress: &dyn Progress,
    ) -> Result<Vec<LeftOut>, ApplicationError> {
        let (activity, mut rejected) =
            (Activity::start(progress, &text!("判断を記録しています", "recording the decisions")), Vec::new());
        for (done, dossier) in self.dossiers.iter().enumerate() {
            let Some(verdict) = self.verdicts.get(&dossier.id()) else { continue };
            activity.update(&Text::new(
                format!("判断を記録しています（{done} 件済み）"),
                format!("{done} of {} decisions recorded", self.verdicts.len()),
            ));
            let signed =
                SignedDecision::new(self.inbox.desk().cluster.cluster, dossier.id(), verdict.clone(), key, now())?;
            match registrar.decide(&signed).await {
                Ok(_) => {
                    let decided = match verdict {
                        OfficerVerdict::Accept { .. } => text!("受理を記録しました。", "the acceptance is recorded"),
                        OfficerVerdict::Refuse { .. } => text!("却下を記録しました。", "the refusal is recorded"),
                    };
                    self.rows.entry(dossier.id()).and_modify(|row| row.note(RowState::Signed, decided));
                }
                Err(error @ RegistrarError::Problem(_)) => {
                    rejected.push(LeftOut::new(dossier, error.text(), error.kind()))
                }
                Err(error) => return Err(error.into()),
            }
        }
        Ok(rejected)
    }

    /// Describes the refusals, unless both the sites and the registrar show them finished. Only those that the officer has
    /// signed for count against their rows.
    async fn unfinished(
        &mut self,
        registrar: &RegistrarClient,
        touched: &BTreeSet<CredentialId>,
    ) -> Result<Vec<Text>, ApplicationError> {
        let is_hers = |one: &Dossier| self.verdicts.contains_key(&one.id()) || touched.contains(&one.status.credential);
        let mut refused = Vec::from_iter(
            self.dossiers.iter().filter(|one| self.withdraws(one) && (!self.isolates || is_hers(one))).cloned(),
        );
        let mut lines = Vec::new();
        if refused.is_empty() {
            return Ok(lines);
        }
        let needs = withdrawals(&self.inbox, &mut refused).await;
        for (dossier, need) in refused.iter().zip(needs) {
            let stored = registrar.dossier(&dossier.id().to_string()).await?;
            let left = match need {
                Need::Withdrawal(left, _) if !left.is_empty() => left,
                _ if stored.status.stage == Stage::Refused => continue,
                _ => stored.findings.leftovers,
            };
            let Text { ja, en } = Leftover::all_texts(&left);
            let line = match stored.status.stage {
                Stage::Refused => text!(
                    "{ja}登録局はこれを把握していないため、各担当者が却下を繰り返してください。",
                    "{en}; the registrar does not know that, so each of them must repeat the refusal"
                ),
                _ => Text { ja, en },
            };
            lines.push(about(dossier, line.clone()));
            if is_hers(dossier) {
                self.rows.entry(dossier.id()).and_modify(|row| row.note(RowState::Unfinished, line));
            }
        }
        Ok(lines)
    }
}
