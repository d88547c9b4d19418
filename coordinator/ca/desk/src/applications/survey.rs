//! The verified state of the applications of one approval batch.

use warifu_application::{Dossier, Doubt, Leftover, OfficerVerdict, RegistrarClient, RenewedKey, Stage, Task};
use warifu_client::clock::now;
use warifu_facts::applications::{
    Changes, Need, Obstacle, Rules, cards, has_card, has_licence, leftovers, need, observe, placement,
};
use warifu_protocol::ClusterRecord;

use super::error::ApplicationError;
use super::registrar::{Verified, terms, verify};
use super::terms::Terms;
use crate::directory::HolderRow;
use crate::inbox::{Inbox, Item, Scope};

/// Verified applications with their needs, and the orders in the inbox.
pub(super) struct Survey {
    pub(super) applications: Vec<(Dossier, Need)>,
    pub(super) items: Vec<Item>,
    pub(super) terms: Terms,
}

impl Survey {
    pub(super) async fn take(
        inbox: &Inbox,
        registrar: &RegistrarClient,
        dossiers: Vec<Dossier>,
    ) -> Result<Self, ApplicationError> {
        let cluster = &applied_cluster(inbox).await?;
        let terms = terms(registrar, cluster).await?;
        let verified = verify(registrar, dossiers, cluster).await?;
        let (dossiers, distrust): (Vec<_>, Vec<_>) =
            verified.into_iter().map(|Verified { dossier, distrust }| (dossier, distrust)).unzip();
        // The inbox is read first: an order that is applied between the two reads must not be written again.
        let items = inbox.list(Scope::All).await?;
        let needs = needs(inbox, &terms, &dossiers).await?;
        let mut applications = Vec::with_capacity(dossiers.len());
        for ((mut dossier, need), distrust) in dossiers.into_iter().zip(needs).zip(distrust) {
            let obstacle = match dossier.status.stage {
                Stage::Withdrawal => refusal(&dossier).is_none().then_some(Obstacle::NotRefused),
                _ => distrust.or_else(|| refusal(&dossier)),
            };
            let need = obstacle.map_or(need, Need::Blocked);
            if dossier.acceptance().is_none() {
                let is_licensed = match need
                    .row()
                    .filter(|row| row.certificate.is_none() && row.holder != dossier.application.holder())
                {
                    Some(row) => has_licence(inbox.sites(), row, dossier.application.licence).await? == Some(true),
                    None => false,
                };
                place(&mut dossier, &need, is_licensed);
            }
            if let Some(row) = need.row() {
                compare_names(&mut dossier, row);
            }
            name_key(&mut dossier, &need);
            // The approval batch says what it waits for from the facts.
            dossier.status.outlook = None;
            applications.push((dossier, need));
        }
        Ok(Self { applications, items, terms })
    }

    /// Blocks each application for which there is a reason, unless it is blocked or refused already.
    pub(super) fn block(&mut self, reason: impl Fn(&Dossier) -> Option<Obstacle>) {
        for (dossier, need) in
            self.applications.iter_mut().filter(|(_, need)| !matches!(need, Need::Blocked(_) | Need::Withdrawal(..)))
        {
            if let Some(reason) = reason(dossier) {
                *need = Need::Blocked(reason);
            }
        }
    }

    pub(super) fn unblocked(&self) -> impl Iterator<Item = &Dossier> {
        self.applications.iter().filter(|(_, need)| !matches!(need, Need::Blocked(_))).map(|(dossier, _)| dossier)
    }
}

/// Returns the cluster whose CAs vouch for applicants. An inbox opens without facts too, so its roster may still have a CA
/// that was dropped, or hide a conversion.
async fn applied_cluster(inbox: &Inbox) -> Result<ClusterRecord, ApplicationError> {
    Ok(inbox.sites().applied_roster().await?.cluster().clone())
}

/// Returns the next step of each application, according to the sites.
pub(super) async fn needs(inbox: &Inbox, terms: &Terms, dossiers: &[Dossier]) -> Result<Vec<Need>, ApplicationError> {
    let cluster = &inbox.desk().cluster;
    let (rules, observed) = (
        Rules::new(cluster, terms.suite).with_next_keys(terms.next_keys),
        observe(inbox.sites(), cluster, dossiers).await?,
    );
    Ok(dossiers.iter().zip(&observed).map(|(dossier, observed)| need(dossier, observed, &rules, now())).collect())
}

/// Returns what is left of each refused application. A refusal does not wait for facts, but is unfinished without them.
pub(super) async fn withdrawals(inbox: &Inbox, dossiers: &mut [Dossier]) -> Vec<Need> {
    let mut observed = observe(inbox.sites(), &inbox.desk().cluster, dossiers).await.unwrap_or_default().into_iter();
    let need = |dossier: &mut Dossier| {
        let Some(observed) = observed.next() else { return Need::Withdrawal(vec![Leftover::Unknown], None) };
        // A registrar that was restored from a backup may not know what the application began.
        if observed.is_noted && !observed.is_void {
            if dossier.status.stage != Stage::Withdrawal && dossier.acceptance().is_none() {
                (dossier.task, dossier.findings.existing) = (Task::FurtherCard, None);
            }
            dossier.status.stage = Stage::Withdrawal;
        }
        let is_begun = dossier.status.stage == Stage::Withdrawal;
        Need::Withdrawal(if is_begun { leftovers(dossier, &observed, now()) } else { Vec::new() }, observed.row)
    };
    dossiers.iter_mut().map(need).collect()
}

fn refusal(dossier: &Dossier) -> Option<Obstacle> {
    let signed =
        dossier.decisions.iter().find(|signed| matches!(signed.decision.verdict, OfficerVerdict::Refuse { .. }))?;
    Some(Obstacle::RefusalIgnored { officer: signed.decision.officer.clone() })
}

/// Replaces the holder and the task that the accepting officer reads by those that follow from the facts.
fn place(dossier: &mut Dossier, need: &Need, is_licensed: bool) {
    match need {
        Need::Key | Need::Generation => (dossier.holder, dossier.task) = (dossier.application.holder(), Task::New),
        Need::Rename(row, _)
        | Need::NextKey(row, _)
        | Need::NextCertificate(row, _)
        | Need::Pause(row, _)
        | Need::Certificate(row)
        | Need::Orders(Changes { row, .. }) => {
            let (task, doubts) = placement(dossier, row, is_licensed, now());
            if dossier.task != Task::New || row.certificate.is_some() || cards(row).next().is_some() {
                (dossier.task, dossier.findings.existing) = (task, Some((**row).clone()));
            }
            dossier.holder = row.holder.clone();
            dossier.add_doubts(doubts);
        }
        Need::Withdrawal(..) | Need::Blocked(_) => {}
    }
}

/// A handover has no notice period, so each operator's machine compares the applicant with the holder.
fn compare_names(dossier: &mut Dossier, row: &HolderRow) {
    let application = &dossier.application;
    if application.handover.is_some() && !has_card(row, application.binding.card) {
        let (_, doubts) = placement(dossier, row, false, now());
        dossier.add_doubts(doubts.into_iter().filter(|doubt| matches!(doubt, Doubt::NewName | Doubt::HolderUncertain)));
    }
}

/// The officer reads of a next key only if the facts show one. The reason for a fallback is the registrar's word.
fn name_key(dossier: &mut Dossier, need: &Need) {
    dossier.findings.key = match need {
        Need::NextKey(..) | Need::NextCertificate(..) | Need::Orders(Changes { switch: Some(_), .. }) => {
            Some(RenewedKey::Next)
        }
        _ => dossier.findings.key.take().filter(RenewedKey::is_fallback),
    };
}
