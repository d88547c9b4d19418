//! Fresh checks by the registrar, just before an officer signs.

use std::collections::{BTreeMap, BTreeSet};

use futures::{StreamExt as _, stream};
use warifu_api::retry::patiently;
use warifu_application::{Dossier, Doubt, Hold, OfficerVerdict, RegistrarClient, RegistrarError, Stage};
use warifu_client::error::ErrorKind;
use warifu_facts::applications::{Need, Obstacle, carries_out};
use warifu_pages::{Explain as _, Text, text};
use warifu_protocol::{ClusterRecord, CredentialChange, CredentialId, InboxState, OrderCommand};

use super::outcome::{LeftOut, about};
use super::survey::Survey;
use crate::facts::Sites;
use crate::inbox::{Inbox, Item};
use crate::orders::RequestFault;

/// The number of histories that are read at once.
const HISTORIES_AT_ONCE: usize = 16;

/// Orders were held back, because the applications behind them could not be checked.
#[derive(Clone, Debug, thiserror::Error)]
#[error("{}", .0.en)]
pub struct Unchecked(pub Text);

/// Returns the reason why an application that the officer has `read` cannot go on as it is now.
pub(super) fn change(read: &Dossier, fresh: &Dossier) -> Option<LeftOut> {
    let reason = match (&fresh.status.refusal, &fresh.findings.hold) {
        (Some(refusal), _) => {
            Text::new(refusal.japanese(), format!("{}: {}", refusal.reason.code(), refusal.english()))
        }
        _ if matches!(fresh.status.stage, Stage::Withdrawal | Stage::Refused) => fresh.status.text(),
        (_, Some(hold @ Hold::Unchecked(_))) => return Some(LeftOut::new(read, hold.text(), ErrorKind::Unknown)),
        (_, Some(hold @ Hold::Failed(_))) => hold.text(),
        _ if fresh.has_more_doubts_than(read) => {
            Obstacle::CheckNeeded { doubts: Doubt::all_texts(&[&fresh.doubts, fresh.new_doubts()].concat()) }.text()
        }
        _ => return None,
    };
    Some(LeftOut::new(read, reason, ErrorKind::Refused))
}

/// Checks the applications that these items carry out, and returns them on the registrar's word. Blocks each item whose
/// application is refused or held. The registrar is not asked about stops.
pub async fn hold_back(registrar: &RegistrarClient, items: &mut [Item]) -> Result<Vec<Dossier>, RegistrarError> {
    let mut orders = BTreeMap::<_, Vec<_>>::new();
    for (place, item) in items.iter().enumerate().filter(|(_, item)| item.state.is_open()) {
        let Some(command) = item.command().filter(|command| command.equips_holder()) else { continue };
        command.credentials().into_iter().for_each(|id| orders.entry(id).or_default().push((place, command)));
    }
    if orders.is_empty() {
        return Ok(Vec::new());
    }
    let places = |dossier: &Dossier| {
        let own = orders.get(&dossier.status.credential).into_iter().flatten();
        Vec::from_iter(own.filter(|(_, command)| carries_out(command, dossier)).map(|(place, _)| *place))
    };
    let decided = registrar.all(&Stage::DECIDED).await?;
    let (mut refused, mut running): (Vec<_>, Vec<_>) = decided
        .applications
        .into_iter()
        .filter(|dossier| !places(dossier).is_empty())
        .partition(|dossier| dossier.status.stage == Stage::Withdrawal);
    match registrar.check(&running).await {
        Ok(fresh) => running = fresh,
        Err(error) => {
            running.iter_mut().for_each(|dossier| dossier.findings.hold = Some(Hold::Unchecked(error.text().en)))
        }
    }
    running.append(&mut refused);
    let mut held = Vec::new();
    for dossier in &running {
        let is_refused = matches!(dossier.status.stage, Stage::Withdrawal | Stage::Refused);
        let reason =
            if is_refused { Some(dossier.status.text()) } else { dossier.findings.hold.as_ref().map(Hold::text) };
        held.extend(reason.map(|reason| (places(dossier), about(dossier, reason))));
    }
    for credential in
        decided.damaged_credentials.iter().filter(|id| running.iter().all(|one| one.status.credential != **id))
    {
        let places = orders.get(credential).into_iter().flatten().map(|(place, _)| *place).collect();
        held.push((
            places,
            text!(
                "登録局にある申請の記録が壊れています。運用担当者に連絡してください。",
                "the registrar's record of its application is damaged",
            ),
        ));
    }
    for (places, reason) in held {
        places.into_iter().for_each(|place| items[place].block(reason.clone()));
    }
    Ok(running)
}

/// Blocks each handover that waits for approvals. It has no notice period, and only an approval batch for its
/// application compares the applicant with the holder.
pub(super) fn hold_back_handovers(items: &mut [Item]) {
    for item in items.iter_mut().filter(|item| item.state == InboxState::Waiting) {
        if matches!(item.command(), Some(OrderCommand::BindByHandover { .. })) {
            item.block(RequestFault::Handover.text());
        }
    }
}

/// Blocks each item that an application may be behind, since the registrar cannot be asked. Returns `None` if there is
/// no such item.
pub fn hold_back_unchecked(items: &mut [Item], Text { ja, en }: &Text) -> Option<Unchecked> {
    let reason = text!(
        "もとになった申請を登録局に確認できないため、承認できません。登録局の担当者に連絡してください。{ja}",
        "it waits until the registrar can say whether an application behind it is refused or held: {en}"
    );
    let blocked = items.iter_mut().filter(|item| may_carry_out(item)).map(|item| item.block(reason.clone())).count();
    (blocked > 0).then_some(Unchecked(reason))
}

/// Blocks the items of holders who have ever applied, for a machine that names no registrar.
pub(super) async fn hold_back_applicants(sites: &Sites, items: &mut [Item]) -> Result<(), Unchecked> {
    // A holder has no history before her first key, which signs nothing without a certificate and a card.
    let has_history = |item: &Item| item.command().is_some_and(|command| command.ordered_keys().is_none());
    let items = Vec::from_iter(items.iter_mut().filter(|item| may_carry_out(item) && has_history(item)));
    let credentials = BTreeSet::from_iter(items.iter().flat_map(|item| item.credentials()));
    let calls = Vec::from_iter(credentials.iter().map(|credential| obstacle_of(sites, *credential)));
    let obstacles: Vec<_> = stream::iter(calls).buffered(HISTORIES_AT_ONCE).collect().await;
    let obstacles = BTreeMap::from_iter(credentials.into_iter().zip(obstacles));
    let mut result = Ok(());
    for item in items {
        if let Some(cause) = item.credentials().iter().find_map(|credential| obstacles[credential].as_ref()) {
            result = hold_back_unchecked(std::slice::from_mut(item), cause).map_or(result, Err);
        }
    }
    result
}

/// Returns `None` only if the holder's history was read, and records no application.
async fn obstacle_of(sites: &Sites, credential: CredentialId) -> Option<Text> {
    let history = match patiently(|| sites.client().history(credential)).await {
        Ok(history) => history,
        Err(error) => return Some(error.text()),
    };
    let is_application =
        |change: &CredentialChange| matches!(change, CredentialChange::Annotated { note } if Dossier::is_note(note));
    history.iter().filter_map(|event| event.change.known()).any(is_application).then(|| {
        text!(
            "この端末には、登録局が設定されていません。",
            "its holder has applied, but this machine's connection names no registrar"
        )
    })
}

fn may_carry_out(item: &Item) -> bool {
    let is_blocked = matches!(item.state, InboxState::Blocked { .. });
    item.state.is_open() && !is_blocked && item.command().is_some_and(OrderCommand::equips_holder)
}

/// As [`hold_back`], and blocks every handover. It also checks the applications against their signed files and the
/// sites' facts, as an approval batch does, and blocks the items of those that fail.
///
/// # Errors
/// If items are blocked because the registrar does not answer, or is not named.
pub async fn hold_back_unverified(
    inbox: &Inbox,
    client: Option<&RegistrarClient>,
    items: &mut [Item],
) -> Result<Vec<Dossier>, Unchecked> {
    hold_back_handovers(items);
    let Some(client) = client else { return hold_back_applicants(inbox.sites(), items).await.map(|()| Vec::new()) };
    let stated = match hold_back(client, items).await {
        Ok(stated) => stated,
        Err(error) => return hold_back_unchecked(items, &error.text()).map_or(Ok(Vec::new()), Err),
    };
    if stated.is_empty() {
        return Ok(stated);
    }
    let survey = Survey::take(inbox, client, stated.clone()).await;
    let applications = survey.as_ref().map(|survey| survey.applications.as_slice()).unwrap_or_default();
    let surveyed = BTreeMap::from_iter(applications.iter().map(|one| (one.0.status.credential, one)));
    let by_credential = BTreeMap::from_iter(stated.iter().map(|one| (one.status.credential, one)));
    for item in items.iter_mut().filter(|item| may_carry_out(item)) {
        let fault_of = |credential| match &survey {
            Ok(survey) => {
                let (dossier, need) = surveyed.get(&credential)?;
                Some(about(dossier, fault(item.command()?, dossier, need, survey, &inbox.desk().cluster)?))
            }
            Err(error) => Some(about(by_credential.get(&credential)?, error.text())),
        };
        if let Some(fault) = item.credentials().into_iter().find_map(fault_of) {
            item.block(fault);
        }
    }
    Ok(survey.map_or(stated, |survey| survey.applications.into_iter().map(|(dossier, _)| dossier).collect()))
}

/// Returns the reason why an approval batch would not sign this order for the application.
fn fault(
    command: &OrderCommand,
    dossier: &Dossier,
    need: &Need,
    survey: &Survey,
    cluster: &ClusterRecord,
) -> Option<Text> {
    if let Need::Blocked(obstacle) = need {
        return Some(obstacle.text());
    }
    if !is_accepted(dossier) {
        return Some(Obstacle::NotAccepted.text());
    }
    let own = command.ordered_keys()?.iter().find(|one| one.credential == dossier.status.credential)?;
    let application = &dossier.application;
    if own.holder != application.holder() || application.subject().ok().as_ref() != Some(&own.subject) {
        return Some(text!(
            "鍵の指示の名義が、申請書と異なります。",
            "the order for her key names another holder or subject"
        ));
    }
    let departure = survey.terms.departure(command, cluster)?;
    Some(text!("指示が鍵の条件に合いません（{departure}）。", "the order {departure}"))
}

/// Returns true if a verified dossier has an acceptance. One without an officer's word does not cover doubts, which the
/// registrar may have hidden from her.
pub(super) fn is_accepted(dossier: &Dossier) -> bool {
    let covers = |verdict: &OfficerVerdict| matches!(verdict, OfficerVerdict::Accept { checked } if checked.is_some() || dossier.doubts.is_empty());
    dossier.decisions.iter().any(|signed| covers(&signed.decision.verdict))
}
