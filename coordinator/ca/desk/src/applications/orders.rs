//! The orders that applications need, compared with those that wait in the inbox.

use std::collections::{BTreeMap, BTreeSet};

use warifu_application::{Application, Dossier, Issued, Task};
use warifu_facts::applications::{Changes, Need, cards, has_licence};
use warifu_protocol::{
    CredentialId, Enrolment, InboxState, Note, ObjectVersion, OfficerEntry, OrderCommand, Reference,
};
use warifu_threshold::Suite;

use super::error::ApplicationError;
use super::terms::Terms;
use crate::credential::{CardPosition, with_notice};
use crate::directory::HolderRow;
use crate::facts::Sites;
use crate::inbox::{Inbox, Item};
use crate::orders::{Desk, OrderError, OrderFile, Request, RequestFault};
use crate::progress::Silent;

/// What one officer can do for some applications now.
#[derive(Default)]
pub(super) struct Agenda {
    /// Orders to post.
    pub(super) new: Vec<OrderFile>,
    /// Items of the inbox that the officer can approve or deal.
    pub(super) own: Vec<Item>,
    /// One line for each application that was accepted earlier or has doubts.
    pub(super) grounds: Vec<String>,
    /// The applications that wait for somebody else, by the reason.
    pub(super) waiting: BTreeMap<String, BTreeSet<String>>,
}

impl Agenda {
    pub(super) fn wait(&mut self, dossier: &Dossier, reason: String) {
        self.waiting.entry(reason).or_default().insert(dossier.short_id());
    }
}

/// Collects an [`Agenda`].
pub(super) struct Planner<'a> {
    desk: &'a Desk,
    sites: &'a Sites,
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
    item.order.as_ref()?.0.body.command.ordered_keys()
}

/// Returns true if an open item is an order that carries the application out.
pub(super) fn is_for(item: &Item, dossier: &Dossier) -> bool {
    item.order.as_ref().is_some_and(|order| match &order.0.body.command {
        OrderCommand::Annotate { note, .. } => dossier.possible_notes().contains(note),
        OrderCommand::InstallCertificate { credential, certificate, .. } => {
            *credential == dossier.standing.credential
                && dossier.issued.as_ref().is_some_and(|issued| issued.certificate == *certificate)
        }
        OrderCommand::BindAuthenticator { binding, .. } | OrderCommand::BindWithNotice { binding, .. } => {
            *binding == dossier.application.binding
        }
        _ => enrolments_of(item).is_some() && credentials_of(item).contains(&dossier.standing.credential),
    })
}

impl<'a> Planner<'a> {
    pub(super) fn new(inbox: &'a Inbox, officer: &'a OfficerEntry, listed: &'a [Item], overrules: bool) -> Self {
        let mut items = BTreeMap::<_, Vec<_>>::new();
        for item in listed {
            credentials_of(item).into_iter().for_each(|credential| items.entry(credential).or_default().push(item));
        }
        Self { desk: inbox.desk(), sites: inbox.sites(), officer, items, overrules, agenda: Agenda::default() }
    }

    pub(super) async fn plan(
        mut self,
        applications: &[(Dossier, Need)],
        terms: &Terms,
    ) -> Result<Agenda, ApplicationError> {
        let mut keys = Vec::new();
        for (dossier, need) in applications {
            match (need, self.objection(dossier)) {
                (Need::Blocked(reason), _) => self.wait(dossier, reason.to_string()),
                (_, Some(reason)) => self.wait(dossier, reason),
                (Need::Certificate(_), None) => {
                    let reason = dossier.problem.as_deref().unwrap_or("the registrar is getting the certificate");
                    self.wait(dossier, reason.to_owned());
                }
                (need @ (Need::Key | Need::Generation), None) => keys.push((dossier, matches!(need, Need::Key))),
                (Need::Orders(changes), None) => self.plan_changes(dossier, changes).await?,
            }
        }
        self.plan_keys(keys, terms).await?;
        Ok(self.agenda)
    }

    /// Returns the reason why an officer declined the latest order for this application.
    fn objection(&self, dossier: &Dossier) -> Option<String> {
        // With a later time of receipt, the registrar could hide declined orders. The signed acceptance bounds it.
        let (received, skew) = (dossier.standing.received_at, self.desk.cluster.policy.clock_skew_millis_max);
        let since = dossier.acceptance().map_or(received, |decision| received.min(decision.at.minus(skew)));
        let items = || self.items_of(dossier).filter(|item| item.posted_at >= since);
        let latest = items().map(|item| item.posted_at).max().filter(|_| !self.overrules)?;
        // An order for this application alone shows its refusal even if the registrar hides that.
        let is_objection =
            |item: &Item, reason: &Note| reason.as_str() != APPLICATION_REFUSED || credentials_of(item).len() == 1;
        items()
            .filter(|item| item.posted_at == latest)
            .find(|item| matches!(&item.state, InboxState::Declined { reason, .. } if is_objection(item, reason)))
            .map(|item| format!("{}; refuse the application, or name it to order again", item.status()))
    }

    /// `keys` has each application with whether its credential is still absent.
    async fn plan_keys(&mut self, keys: Vec<(&Dossier, bool)>, terms: &Terms) -> Result<(), ApplicationError> {
        let (cluster, officer) = (&self.desk.cluster, &self.officer.id);
        let departure = |order: &OrderFile| terms.departure(&order.0.body.command, cluster, officer);
        let mut wanted = BTreeMap::new();
        for (dossier, _) in &keys {
            let subject = dossier
                .application
                .subject()
                .map_err(|refusal| OrderError::Unfit(RequestFault::Application(refusal)))?;
            let credential = dossier.standing.credential;
            wanted.insert(credential, Enrolment { credential, holder: dossier.application.holder(), subject });
        }
        let mut enrolments = Vec::new();
        for (dossier, is_absent) in keys {
            let open = self.items_of(dossier).filter(|item| item.state.is_open() && enrolments_of(item).is_some());
            let open = open.map(|item| (item, item.order.as_ref().and_then(departure)));
            let is_wanted = |enrolment: &Enrolment| wanted.get(&enrolment.credential) == Some(enrolment);
            // After an interrupted dealing, only the keys that are left count.
            let is_dealt = |item: &Item, enrolment: &Enrolment| match &item.state {
                InboxState::Dealing { left, .. } => !left.contains(&enrolment.credential),
                _ => false,
            };
            match open.min_by_key(|(_, departure)| departure.is_some()) {
                Some((item, Some(departure))) => {
                    let (order, poster) = (Reference::of(item.digest), item.posted_by.as_ref());
                    let poster = poster.map_or("an unknown officer", |officer| officer.as_str());
                    self.wait(
                        dossier,
                        format!("order {order}, posted by {poster}, {departure}; decline it in the inbox"),
                    );
                }
                // Only an order that these applications account for is offered for approval or dealing.
                Some((item, None))
                    if enrolments_of(item)
                        .is_some_and(|all| all.iter().all(|one| is_wanted(one) || is_dealt(item, one))) =>
                {
                    self.join(dossier, item);
                }
                Some((item, None)) => {
                    self.wait(dossier, format!("an order for more holders or another subject {}", item.status()))
                }
                None if is_absent => enrolments.extend(wanted.get(&dossier.standing.credential).cloned()),
                None => {
                    self.wait(dossier, "the nodes are generating the key; the status shows their progress".to_owned())
                }
            }
        }
        if enrolments.is_empty() {
            return Ok(());
        }
        let request = match terms.suite {
            Suite::Ed25519 => Request::GenerateEd25519(enrolments),
            Suite::Rsa(size) if terms.at_sites => Request::RsaAtSites { enrolments, size },
            Suite::Rsa(size) => {
                Request::NewRsaKeys { enrolments, size, dealer: terms.dealer.as_ref().unwrap_or(officer).clone() }
            }
        };
        let plan = self.desk.plan(request, &Silent).await?;
        if let Some(departure) = plan.orders().iter().find_map(departure) {
            return Err(ApplicationError::Dealer { departure });
        }
        self.agenda.new.extend_from_slice(plan.orders());
        Ok(())
    }

    /// Plans the note, the installation and the binding together. The binding is written for the version that the
    /// installation will leave, so that an officer approves all three at once.
    async fn plan_changes(&mut self, dossier: &Dossier, changes: &Changes) -> Result<(), ApplicationError> {
        let (&Changes { annotate, install, bind, ref row }, application) = (changes, &dossier.application);
        if row.holder != application.holder()
            && has_licence(self.sites.client(), row, application.licence).await? == Some(false)
        {
            self.wait(dossier, "its credential is certified for another licence; refuse the application".to_owned());
            return Ok(());
        }
        // The registrar could present a finished application again after its card was lost and unbound.
        if bind && !annotate && !self.overrules && !self.is_under_way(dossier) {
            let reason = "it was carried out before, and its card may have been unbound since; read the credential's \
                          history, then refuse the application, or name it to order again";
            self.wait(dossier, reason.to_owned());
            return Ok(());
        }
        let (credential, mut commands) = (row.credential, Vec::new());
        if annotate {
            commands.push((OrderCommand::Annotate { credential, note: dossier.note() }, row.version));
        }
        if let Some(Issued { certificate, intermediates }) = dossier.issued.clone().filter(|_| install) {
            commands.push((OrderCommand::InstallCertificate { credential, certificate, intermediates }, row.version));
        }
        if bind {
            commands.push((self.binding(dossier, row).await, ObjectVersion(row.version.0 + u64::from(install))));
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
                    self.agenda.new.extend(plan.orders().iter().map(|order| order.clone().for_row(row)));
                }
            }
        }
        Ok(())
    }

    /// Returns true if an order for the application is open, or the latest for its credential has expired.
    fn is_under_way(&self, dossier: &Dossier) -> bool {
        self.items_of(dossier).any(|item| item.state.is_open() && is_for(item, dossier))
            || self.items_of(dossier).last().is_some_and(|item| item.state == InboxState::Expired)
    }

    /// An additional card that no bound card has approved is bound with notice.
    async fn binding(&self, dossier: &Dossier, row: &HolderRow) -> OrderCommand {
        let Application { binding, card_certificate, intermediates, card_signature, bound_card, .. } =
            dossier.application.clone();
        // No fact shows earlier cards, but nodes refuse a card that is wrongly called the first.
        let is_first = cards(row).next().is_none()
            && (dossier.task == Task::New
                || CardPosition::ask(&self.desk.connection, binding.credential, binding.card).await
                    == CardPosition::First);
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
        self.agenda.wait(dossier, reason);
    }

    fn items_of(&self, dossier: &Dossier) -> impl Iterator<Item = &'a Item> + use<'a> {
        self.items.get(&dossier.standing.credential).cloned().unwrap_or_default().into_iter()
    }
}
