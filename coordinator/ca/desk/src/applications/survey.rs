//! The verified state of the applications of one sitting.

use warifu_application::{Dossier, Task, Verdict};
use warifu_client::clock::now;
use warifu_facts::applications::{Changes, Need, Obstacle, cards, needs, placement};

use super::error::ApplicationError;
use super::registrar::{Registrar, Verified};
use super::terms::Terms;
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
        registrar: &Registrar,
        dossiers: Vec<Dossier>,
    ) -> Result<Self, ApplicationError> {
        let (cluster, terms) = (&inbox.desk().cluster, registrar.terms().await?);
        let verified = registrar.verify(dossiers, cluster).await?;
        let (dossiers, distrust): (Vec<_>, Vec<_>) =
            verified.into_iter().map(|Verified { dossier, distrust }| (dossier, distrust)).unzip();
        // The inbox is read first: an order that is applied between the two reads must not be written again.
        let items = inbox.list(Scope::All).await?;
        let needs = needs(inbox.sites(), cluster, terms.suite, &dossiers).await?;
        let mut applications = Vec::with_capacity(dossiers.len());
        for ((mut dossier, need), distrust) in dossiers.into_iter().zip(needs).zip(distrust) {
            let need =
                distrust.map(Obstacle::SignerUntrusted).or_else(|| refusal(&dossier)).map_or(need, Need::Blocked);
            if dossier.acceptance().is_none() {
                place(&mut dossier, &need);
            }
            applications.push((dossier, need));
        }
        Ok(Self { applications, items, terms })
    }

    /// Blocks each application for which there is a reason, unless it is blocked already.
    pub(super) fn block(&mut self, reason: impl Fn(&Dossier) -> Option<Obstacle>) {
        for (dossier, need) in self.applications.iter_mut().filter(|(_, need)| !matches!(need, Need::Blocked(_))) {
            if let Some(reason) = reason(dossier) {
                *need = Need::Blocked(reason);
            }
        }
    }

    pub(super) fn unblocked(&self) -> impl Iterator<Item = &Dossier> {
        self.applications.iter().filter(|(_, need)| !matches!(need, Need::Blocked(_))).map(|(dossier, _)| dossier)
    }
}

fn refusal(dossier: &Dossier) -> Option<Obstacle> {
    let signed = dossier.decisions.iter().find(|signed| matches!(signed.decision.verdict, Verdict::Refuse { .. }))?;
    Some(Obstacle::RefusalIgnored { officer: signed.decision.officer.clone() })
}

/// Replaces the holder and the task that the accepting officer reads by those that follow from the facts.
fn place(dossier: &mut Dossier, need: &Need) {
    match need {
        Need::Key | Need::Generation => (dossier.holder, dossier.task) = (dossier.application.holder(), Task::New),
        Need::Certificate(row) | Need::Orders(Changes { row, .. }) => {
            let (task, doubts) = placement(&dossier.application, row, now());
            if dossier.task != Task::New || row.certificate.is_some() || cards(row).next().is_some() {
                dossier.task = task;
            }
            dossier.holder = row.holder.clone();
            dossier.add_doubts(doubts);
        }
        Need::Blocked(_) => {}
    }
}
