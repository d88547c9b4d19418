//! The orders that applications need, compared with those that wait in the inbox.

use std::collections::{BTreeMap, BTreeSet};

use warifu_api::ApiClient;
use warifu_application::{Application, Dossier, Issued, KeyTerms, Task};
use warifu_protocol::{CredentialId, Enrolment, InboxState, Note, ObjectVersion, OfficerEntry, OrderCommand};
use warifu_threshold::Suite;

use super::needs::{Need, is_noted};
use crate::credential::{CardPosition, with_notice};
use crate::directory::HolderRow;
use crate::inbox::Item;
use crate::orders::{Desk, OrderError, OrderFile, Request};
use crate::progress::Silent;

/// What one officer can do for some applications now.
#[derive(Default)]
pub(super) struct Agenda {
    /// Orders to post.
    pub(super) new: Vec<OrderFile>,
    /// Items of the inbox that the officer can approve or deal.
    pub(super) own: Vec<Item>,
    /// One line for each application that was accepted earlier.
    pub(super) grounds: Vec<String>,
    /// The applications that wait for somebody else, by the reason.
    pub(super) waiting: BTreeMap<String, BTreeSet<String>>,
}

/// Collects an [`Agenda`].
pub(super) struct Planner<'a> {
    desk: &'a Desk,
    client: ApiClient,
    officer: &'a OfficerEntry,
    items: BTreeMap<CredentialId, Vec<&'a Item>>,
    /// Orders that an officer declined are written again.
    overrules: bool,
    agenda: Agenda,
}

/// The reason with which the orders of a refused application are declined. Other applications of the same order for keys
/// are not held up by it.
pub(super) const APPLICATION_REFUSED: &str = "an application of this order was refused";

/// Returns the credentials that an item of the inbox is about.
pub(super) fn credentials_of(item: &Item) -> Vec<CredentialId> {
    match enrolments_of(item) {
        Some(enrolments) => enrolments.iter().map(|enrolment| enrolment.credential).collect(),
        None => item.credential.into_iter().collect(),
    }
}

fn enrolments_of(item: &Item) -> Option<&[Enrolment]> {
    match &item.order.as_ref()?.0.body.command {
        OrderCommand::Enrol { enrolments } | OrderCommand::NewRsaKeys { enrolments, .. } => Some(enrolments),
        _ => None,
    }
}

/// Returns true if an open item is an order that carries the application out.
pub(super) fn is_for(item: &Item, dossier: &Dossier) -> bool {
    item.order.as_ref().is_some_and(|order| match &order.0.body.command {
        OrderCommand::Annotate { note, .. } => *note == dossier.note(),
        OrderCommand::InstallCertificate { certificate, .. } => {
            dossier.issued.as_ref().is_some_and(|issued| issued.certificate == *certificate)
        }
        OrderCommand::BindAuthenticator { binding, .. } | OrderCommand::BindWithNotice { binding, .. } => {
            *binding == dossier.application.binding
        }
        _ => enrolments_of(item).is_some() && credentials_of(item).contains(&dossier.standing.credential),
    })
}

impl<'a> Planner<'a> {
    pub(super) fn new(
        desk: &'a Desk,
        officer: &'a OfficerEntry,
        inbox: &'a [Item],
        overrules: bool,
    ) -> Result<Self, OrderError> {
        let mut items = BTreeMap::<_, Vec<_>>::new();
        for item in inbox {
            credentials_of(item).into_iter().for_each(|credential| items.entry(credential).or_default().push(item));
        }
        Ok(Self { desk, client: desk.connection.client()?, officer, items, overrules, agenda: Agenda::default() })
    }

    pub(super) async fn plan(
        mut self,
        dossiers: &[Dossier],
        needs: Vec<Need>,
        terms: KeyTerms,
    ) -> Result<Agenda, OrderError> {
        let mut keys = Vec::new();
        for (dossier, need) in dossiers.iter().zip(needs) {
            match (need, self.objection(dossier)) {
                (Need::Blocked(reason), _) | (_, Some(reason)) => self.wait(dossier, reason),
                (Need::Certificate, None) => {
                    let reason = dossier.problem.as_deref().unwrap_or("the registrar is getting the certificate");
                    self.wait(dossier, reason.to_owned());
                }
                (need @ (Need::Key | Need::Generation), None) => keys.push((dossier, matches!(need, Need::Key))),
                (Need::Orders { install, bind, row }, None) => self.plan_changes(dossier, install, bind, &row).await?,
            }
        }
        self.plan_keys(keys, terms).await?;
        Ok(self.agenda)
    }

    /// Returns the reason why an officer declined the latest order for this application.
    fn objection(&self, dossier: &Dossier) -> Option<String> {
        let items = || self.items_of(dossier).filter(|item| item.posted_at >= dossier.standing.received_at);
        let latest = items().map(|item| item.posted_at).max().filter(|_| !self.overrules)?;
        let is_objection = |reason: &Note| reason.as_str() != APPLICATION_REFUSED;
        items()
            .filter(|item| item.posted_at == latest)
            .find(|item| matches!(&item.state, InboxState::Declined { reason, .. } if is_objection(reason)))
            .map(|item| format!("{}; refuse the application, or name it to order again", item.status()))
    }

    /// `keys` has each application with whether its credential is still absent.
    async fn plan_keys(&mut self, keys: Vec<(&Dossier, bool)>, terms: KeyTerms) -> Result<(), OrderError> {
        let unfit = |reason: String| OrderError::Unfit { reason };
        let mut wanted = BTreeMap::new();
        for (dossier, _) in &keys {
            let subject = dossier.application.subject().map_err(|refusal| unfit(refusal.english()))?;
            let credential = dossier.standing.credential;
            wanted.insert(credential, Enrolment { credential, holder: dossier.holder.clone(), subject });
        }
        let mut enrolments = Vec::new();
        for (dossier, is_absent) in keys {
            let open = self.items_of(dossier).find(|item| item.state.is_open() && enrolments_of(item).is_some());
            let is_wanted = |enrolment: &Enrolment| wanted.get(&enrolment.credential) == Some(enrolment);
            // After an interrupted dealing, only the keys that are left count.
            let is_dealt = |item: &Item, enrolment: &Enrolment| match &item.state {
                InboxState::Dealing { left, .. } => !left.contains(&enrolment.credential),
                _ => false,
            };
            match open {
                // Only an order that these applications account for is offered for approval or dealing.
                Some(item)
                    if enrolments_of(item)
                        .is_some_and(|all| all.iter().all(|one| is_wanted(one) || is_dealt(item, one))) =>
                {
                    self.join(dossier, item);
                }
                Some(item) => self.wait(dossier, format!("an order for more holders {}", item.status())),
                None if is_absent => enrolments.extend(wanted.get(&dossier.standing.credential).cloned()),
                None => self.wait(dossier, "the nodes are generating the key".to_owned()),
            }
        }
        if enrolments.is_empty() {
            return Ok(());
        }
        let request = match terms.suite.parse().map_err(|_| unfit(format!("the suite {} is unknown", terms.suite)))? {
            Suite::Ed25519 => Request::GenerateEd25519(enrolments),
            Suite::Rsa(size) => Request::NewRsaKeys {
                enrolments,
                size,
                dealer: terms.dealer.unwrap_or_else(|| self.officer.id.clone()),
            },
        };
        self.agenda.new.extend_from_slice(self.desk.plan(request, &Silent).await?.orders());
        Ok(())
    }

    /// Plans the note, the installation and the binding together. The binding is written for the version that the
    /// installation will leave, so that an officer approves all three at once.
    async fn plan_changes(
        &mut self,
        dossier: &Dossier,
        install: bool,
        bind: bool,
        row: &HolderRow,
    ) -> Result<(), OrderError> {
        let (credential, mut commands) = (row.credential, Vec::new());
        if !is_noted(&self.client, dossier).await? {
            commands.push((OrderCommand::Annotate { credential, note: dossier.note() }, row.version));
        }
        if let Some(Issued { certificate, intermediates }) = dossier.issued.clone().filter(|_| install) {
            commands.push((OrderCommand::InstallCertificate { credential, certificate, intermediates }, row.version));
        }
        if bind {
            commands.push((self.binding(dossier).await, ObjectVersion(row.version.0 + u64::from(install))));
        }
        for (command, version) in commands {
            let is_same = |item: &&Item| {
                let body = item.order.as_ref().map(|order| &order.0.body);
                item.state.is_open()
                    && body.is_some_and(|body| body.command == command && body.object_version == version)
            };
            let found = self.items_of(dossier).find(is_same);
            match found {
                Some(item) => self.join(dossier, item),
                None => {
                    let plan = self.desk.plan(Request::Order { command, version: Some(version) }, &Silent).await?;
                    self.agenda.new.extend_from_slice(plan.orders());
                }
            }
        }
        Ok(())
    }

    /// An additional card that no bound card has approved is bound with notice.
    async fn binding(&self, dossier: &Dossier) -> OrderCommand {
        let Application { binding, card_certificate, intermediates, card_signature, bound_card, .. } =
            dossier.application.clone();
        let is_first = dossier.task == Task::New
            || CardPosition::ask(&self.desk.connection, binding.credential, binding.card).await == CardPosition::First;
        let command = OrderCommand::BindAuthenticator {
            binding,
            certificate: card_certificate,
            intermediates,
            card_signature,
            bound_card,
        };
        if is_first { command } else { with_notice(command) }
    }

    fn join(&mut self, dossier: &Dossier, item: &Item) {
        if !item.waits_for(self.officer) {
            self.wait(dossier, item.status());
        } else if self.agenda.own.iter().all(|own| own.digest != item.digest) {
            self.agenda.own.push(item.clone());
        }
    }

    fn wait(&mut self, dossier: &Dossier, reason: String) {
        self.agenda.waiting.entry(reason).or_default().insert(dossier.short_id());
    }

    fn items_of(&self, dossier: &Dossier) -> impl Iterator<Item = &'a Item> + use<'a> {
        self.items.get(&dossier.standing.credential).cloned().unwrap_or_default().into_iter()
    }
}
