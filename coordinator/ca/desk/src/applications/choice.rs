//! An approval batch for rows of the work list: applications at any stage, and batches of the inbox.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use warifu_application::{Dossier, DossierPage, OfficerVerdict, RegistrarClient, Stage};
use warifu_client::error::ErrorKind;
use warifu_facts::applications::{Obstacle, carries_out};
use warifu_pages::{Explain as _, Text, text};
use warifu_protocol::{CredentialId, OfficerEntry, OrderCommand, Sha256};

use super::approval_batch::{ApprovalBatch, doubts};
use super::checks::{Unchecked, change, hold_back_applicants, hold_back_handovers, is_accepted};
use super::duplicates::moot;
use super::error::ApplicationError;
use super::orders::{Agenda, Selection};
use super::outcome::{LeftOut, Row, RowState};
use super::survey::Survey;
use crate::inbox::{Inbox, Item, Scope};
use crate::progress::Silent;

/// The time for each of the two steps that need the registrar, if the approval batch also has a stop.
const BESIDE_STOP_DEADLINE: Duration = Duration::from_secs(10);

type Failure = (ErrorKind, Text);

/// The rows that an officer wants to do.
#[derive(Clone, Debug, Default)]
pub struct Choice {
    pub applications: BTreeSet<Sha256>,
    pub batches: BTreeSet<Sha256>,
}

impl Choice {
    /// Returns true if it has only stops and their reasons. They carry no application out, so they need no registrar.
    #[must_use]
    pub fn has_only_stops(&self, items: &[Item]) -> bool {
        let mut commands = items.iter().filter(|item| self.batches.contains(&item.batch)).filter_map(Item::command);
        self.applications.is_empty()
            && commands.all(|one| one.is_stopping() || matches!(one, OrderCommand::AnnotateAll { .. }))
    }
}

/// The registrar's open applications, on its own word.
#[derive(Default)]
struct Open {
    by_credential: BTreeMap<CredentialId, Vec<Dossier>>,
    damaged: Vec<CredentialId>,
    failure: Option<Failure>,
    has_registrar: bool,
}

impl Open {
    async fn read(registrar: Option<&RegistrarClient>, has_stop: bool) -> Self {
        let mut open = Self { has_registrar: registrar.is_some(), ..Self::default() };
        let Some(registrar) = registrar else { return open };
        match in_time(has_stop, Box::pin(registrar.all(&Stage::OPEN))).await {
            Ok(DossierPage { applications, damaged_credentials, .. }) => {
                open.damaged = damaged_credentials;
                for dossier in applications {
                    open.by_credential.entry(dossier.status.credential).or_default().push(dossier);
                }
            }
            Err(error) => open.failure = Some(error),
        }
        open
    }

    /// Returns the decided applications that an order carries out.
    fn behind(&self, item: &Item) -> Vec<Sha256> {
        let Some(command) = item.command() else { return Vec::new() };
        let named = item.credentials().into_iter().filter_map(|id| self.by_credential.get(&id)).flatten();
        named.filter(|one| one.status.stage != Stage::Review && carries_out(command, one)).map(Dossier::id).collect()
    }

    /// Returns true if the order may carry out an application that cannot be read.
    fn is_unsure_of(&self, item: &Item) -> bool {
        item.command().is_some_and(OrderCommand::equips_holder)
            && (self.failure.is_some() || item.credentials().iter().any(|id| self.damaged.contains(id)))
    }

    /// Returns the chosen applications, the oldest first. No other is signed for, even if it shares an order with one of them.
    fn chosen(&self, choice: &Choice) -> Vec<Dossier> {
        let ids = &choice.applications;
        let mut chosen =
            Vec::from_iter(self.by_credential.values().flatten().filter(|one| ids.contains(&one.id())).cloned());
        chosen.sort_by_key(|one| one.status.received_at);
        chosen
    }
}

impl ApprovalBatch {
    /// Prepares all that the officer can do for these rows now: it accepts the applications that passed every check,
    /// continues the decided ones, and approves the batches. It waits for nothing, and a row that fails holds up no other.
    pub async fn of_rows(
        inbox: Inbox,
        registrar: Option<RegistrarClient>,
        choice: &Choice,
        officer: &OfficerEntry,
    ) -> Result<Self, ApplicationError> {
        // The inbox is read first, so that the application of each order is seen as decided.
        let mut listed = inbox.list(if choice.batches.is_empty() { Scope::Open } else { Scope::All }).await?;
        let items = Vec::from_iter(listed.iter().filter(|item| item.state.is_open()).cloned());
        let registrar = registrar.filter(|_| !choice.has_only_stops(&items));
        let has_stop = items.iter().any(|item| choice.batches.contains(&item.batch) && item.is_stop_for(officer));
        let open = Open::read(registrar.as_ref(), has_stop).await;
        let chosen = open.chosen(choice);
        let mut approval_batch = Self::new(inbox.clone(), None, Vec::new(), Agenda::default());
        if let Some(registrar) = registrar.filter(|_| !chosen.is_empty()) {
            match in_time(has_stop, Box::pin(Self::of_applications(inbox, registrar, &chosen, officer))).await {
                Ok(prepared) => approval_batch = prepared,
                Err((kind, text)) => {
                    approval_batch.left_out.extend(chosen.iter().map(|one| LeftOut::new(one, text.clone(), kind)))
                }
            }
        }
        approval_batch.isolates = true;
        approval_batch.note_missing(choice, &chosen, &open);
        approval_batch.add_batches(choice, items, &open, officer).await;
        let approved = BTreeSet::from_iter(approval_batch.batches.own.iter().map(|item| item.batch));
        listed.retain(|item| approved.contains(&item.batch));
        listed.sort_by_key(|item| item.batch);
        approval_batch.posted = listed;
        Ok(approval_batch)
    }

    async fn of_applications(
        inbox: Inbox,
        registrar: RegistrarClient,
        chosen: &[Dossier],
        officer: &OfficerEntry,
    ) -> Result<Self, ApplicationError> {
        let mut passed = Vec::new();
        let mut left_out = Vec::new();
        let checked = registrar.check(chosen).await?;
        for (read, fresh) in chosen.iter().zip(checked) {
            match change(read, &fresh).filter(|_| read.status.stage != Stage::Withdrawal) {
                Some(reason) => left_out.push(reason),
                None => passed.push(fresh),
            }
        }
        passed.sort_by_key(|one| one.status.stage != Stage::Review);
        let mut survey = Survey::take(&inbox, &registrar, passed).await?;
        survey.block(|dossier| match dossier.status.stage {
            Stage::Review => doubts(dossier).map(|doubts| Obstacle::CheckNeeded { doubts }),
            _ => (!is_accepted(dossier)).then_some(Obstacle::NotAccepted),
        });
        let mut approval_batch = Self::of(inbox, registrar, &survey, officer, Selection::Rows).await?;
        let undecided = approval_batch.dossiers.iter().filter(|one| one.status.stage == Stage::Review);
        approval_batch.verdicts = undecided.map(|one| (one.id(), OfficerVerdict::Accept { checked: None })).collect();
        approval_batch.left_out.extend(left_out);
        Ok(approval_batch)
    }

    /// Marks the applications that she chose in vain.
    fn note_missing(&mut self, choice: &Choice, chosen: &[Dossier], open: &Open) {
        let found = BTreeSet::from_iter(chosen.iter().map(Dossier::id));
        for id in choice.applications.difference(&found) {
            let mut row = Row::of_application(*id, None);
            match &open.failure {
                Some((kind, text)) => row.fail(*kind, text.clone()),
                None => row.note(RowState::Waiting, not_open()),
            }
            self.rows.insert(*id, row);
        }
    }

    async fn add_batches(&mut self, choice: &Choice, mut items: Vec<Item>, open: &Open, officer: &OfficerEntry) {
        items.retain(|item| choice.batches.contains(&item.batch));
        let listed = BTreeSet::from_iter(items.iter().map(|item| item.batch));
        for batch in choice.batches.difference(&listed) {
            self.batch_row(*batch).note(RowState::Waiting, not_open());
        }
        // Only its application's checks can admit an order that carries one out.
        let planned = BTreeSet::from_iter(self.agenda.own.iter().chain(self.declined()).map(|item| item.digest));
        items.retain(|item| !planned.contains(&item.digest));
        for item in items.extract_if(.., |item| !open.behind(item).is_empty()) {
            let text = text!(
                "申請に伴う指示には、署名していません。その申請の行を選んでください。",
                "an order that carries out an application is signed only with that application's row"
            );
            self.batch_row(item.batch).note(RowState::Waiting, text);
        }
        self.name_batches(&items).await;
        let needless = moot(&self.inbox, items.clone(), officer).await;
        self.batches.close(needless);
        items.retain(|item| !self.batches.declined.contains_key(&item.digest));
        hold_back_handovers(&mut items);
        for mut item in items {
            if !open.has_registrar
                && item.waits_for(officer)
                && let Err(Unchecked(reason)) =
                    hold_back_applicants(self.inbox.sites(), std::slice::from_mut(&mut item)).await
            {
                self.batch_row(item.batch).fail(ErrorKind::Unknown, reason);
                continue;
            }
            if !item.waits_for(officer) {
                self.batch_row(item.batch).note(RowState::Waiting, item.order_status().text());
            } else if open.is_unsure_of(&item) {
                self.batch_row(item.batch).fail(ErrorKind::Unknown, text!(
                    "もとになった申請の有無を登録局に確認できません。登録局が応答してから、やり直してください。",
                    "the registrar cannot say whether a refused application is behind it; try again when the registrar answers"
                ));
            } else {
                let checked = self.inbox.desk().check_orders(item.order.as_slice(), &Silent).await;
                match checked {
                    Ok(()) => self.batches.own.push(item),
                    Err(error) => self.batch_row(item.batch).fail(error.kind(), error.text()),
                }
            }
        }
    }

    /// Opens a row for each batch, with its holder's name if it has exactly one.
    async fn name_batches(&mut self, items: &[Item]) {
        let mut named = BTreeMap::<_, BTreeSet<_>>::new();
        for item in items {
            named.entry(item.batch).or_default().extend(item.credentials());
        }
        named.values_mut().filter(|all| all.len() > 1).for_each(BTreeSet::clear);
        let singles = Vec::from_iter(named.values().flatten().copied());
        let holders = self.inbox.sites().by_id_at_once(&singles).await;
        for (batch, credentials) in named {
            self.batch_row(batch).name =
                credentials.first().and_then(|id| holders.get(id)).map(|row| row.name().to_owned());
        }
    }

    fn batch_row(&mut self, batch: Sha256) -> &mut Row {
        self.rows.entry(batch).or_insert_with(|| Row::of_batch(batch, None))
    }
}

async fn in_time<T, E: Into<ApplicationError>>(
    has_stop: bool,
    step: impl Future<Output = Result<T, E>>,
) -> Result<T, Failure> {
    match tokio::time::timeout(if has_stop { BESIDE_STOP_DEADLINE } else { Duration::MAX }, step).await {
        Ok(result) => result.map_err(Into::into).map_err(|error: ApplicationError| (error.kind(), error.text())),
        Err(_) => Err((
            ErrorKind::Unknown,
            text!(
                "申請の確認が間に合わないため、停止を先に進めます。この行は、後でやり直してください。",
                "it could not be checked in time, and the stop goes first; do this row again afterwards"
            ),
        )),
    }
}

fn not_open() -> Text {
    text!(
        "未処理の一覧にありません。作業一覧を開き直してください。",
        "it is not listed as open; open the work list again"
    )
}
