//! The facilities of a platform, and the terminals that ask to be enrolled.

use warifu_client::terminal::TerminalCode;
use warifu_pages::text;
use warifu_protocol::clients::{ClientAction, ClientChange, ORDER_FACILITIES_MAX, TerminalShown};
use warifu_protocol::wire::ObjectRef;
use warifu_protocol::{ClusterId, Name, Note, OrderCommand, Refusal};

use super::columns::{FACILITY, FACILITY_NAME};
use super::draft::{Changes, Draft};
use super::error::BatchError;
use super::input::List;
use super::line::Line;
use super::places::{distinct, facilities, parse, plan_terminals};
use super::reason::Reason;
use crate::clients::refused;
use crate::facts::Sites;
use crate::lists::Reading;
use crate::orders::UNVERSIONED;

pub(super) async fn plan_facilities(
    draft: &mut Draft<'_>,
    sites: &Sites,
    client: Name,
    list: &List,
    are_added: bool,
) -> Result<(), BatchError> {
    let sheet = list.sheet([&FACILITY, &FACILITY_NAME])?;
    draft.reading = Some(Reading::of_others(&sheet));
    // The version is read first, so that a withdrawal which the clients do not show yet outdates the orders.
    let version = if are_added { *sites.version(&ObjectRef::Client(client.clone())).await? } else { UNVERSIONED };
    let (clients, enrolled) = (sites.clients().await?, facilities(sites, &sheet.rows, 0).await?);
    let Some(platform) = clients.named(&client).filter(|found| found.role.has_facilities()) else {
        return Err(refused(&Refusal::ClientUnknown { client }).into());
    };
    let action = if are_added {
        text!("{client} の担当に追加", "add the facility to {client}")
    } else {
        text!("{client} の担当から外す", "WITHDRAW the facility from {client}")
    };
    let mut changed = Vec::new();
    for (mut line, row) in distinct(list, &sheet.rows) {
        let Some(row) = row else {
            draft.add_order(line, None);
            continue;
        };
        line.action = action.clone();
        let checked = parse(text!("医療機関コード", "facility"), &row.values[0]).and_then(|facility: Name| {
            let Some(known) = enrolled.get(&facility) else { return Err(Reason::FacilityNeeded { facility }) };
            line.name = known.name.clone().unwrap_or_default();
            if are_added && known.ended_at.is_some() { Err(Reason::FacilityEnded { facility }) } else { Ok(facility) }
        });
        match checked {
            // A withdrawal is always ordered, because it also outdates an addition that waits.
            Ok(facility) if !are_added || platform.facilities.get(&facility) != Some(&true) => {
                changed.push((draft.next_place(), facility));
                draft.add_order(line, None);
            }
            done_or_invalid => draft.add(line, done_or_invalid.map(|_| Changes::default())),
        }
    }
    draft.share(&changed, ORDER_FACILITIES_MAX, version, |facilities| {
        let action = if are_added {
            ClientAction::AddFacilities { facilities }
        } else {
            ClientAction::WithdrawFacilities { facilities }
        };
        OrderCommand::ChangeClient(ClientChange { client: client.clone(), action })
    });
    Ok(())
}

/// The coordinator supplies the requests. Only one whose code this machine computes for the officer's facility counts.
pub(super) async fn plan_terminal(
    draft: &mut Draft<'_>,
    sites: &Sites,
    facility: Name,
    code: TerminalCode,
    name: Option<Note>,
) -> Result<(), BatchError> {
    let (cluster, requests) = (draft.desk.cluster.cluster, sites.client().terminal_requests(&facility).await?);
    let Some(found) = request_with(code, cluster, &facility, &requests) else {
        let line =
            Line { id: code.to_string(), action: text!("端末を登録", "enrol the terminal"), ..Line::of("") };
        let reason =
            if requests.is_empty() { Reason::NoTerminalAsks { facility } } else { Reason::CodeFitsNone { facility } };
        draft.add(line, Err(reason));
        return Ok(());
    };
    let row = [
        ("terminal", Some(found.terminal.to_string())),
        ("public_key", Some(found.key.to_string())),
        ("facility", Some(facility.to_string())),
        ("name", name.map(String::from)),
    ];
    plan_terminals(draft, sites, &List::of_row(&row)).await
}

/// A coordinator may list another facility's request, whose owner then gives the desk its true code.
fn request_with<'a>(
    code: TerminalCode,
    cluster: ClusterId,
    facility: &Name,
    requests: &'a [TerminalShown],
) -> Option<&'a TerminalShown> {
    requests.iter().find(|one| one.facility == *facility && TerminalCode::of(cluster, one) == code)
}

#[cfg(test)]
mod tests {
    use warifu_testkit::{name, session_key};

    use super::*;

    #[test]
    fn the_code_of_another_facilitys_terminal_fits_nothing() {
        let shown = [TerminalShown { facility: name("other"), terminal: [7; 16].into(), key: session_key().public() }];
        let cluster = ClusterId::new([1; 32]);
        let fits = |facility| request_with(TerminalCode::of(cluster, &shown[0]), cluster, &name(facility), &shown);
        assert_eq!(["other", "own"].map(fits), [Some(&shown[0]), None]);
    }
}
