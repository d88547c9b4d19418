//! Orders that other orders make needless.

use std::collections::{BTreeMap, BTreeSet};

use warifu_facts::applications::mark_of;
use warifu_protocol::renewal::NextKeyOrder;
use warifu_protocol::wire::CredentialState;
use warifu_protocol::{CredentialId, Enrolment, InboxState, ObjectVersion, OfficerEntry, OrderCommand};

use crate::directory::HolderRow;
use crate::inbox::{Inbox, Item};
use crate::orders::OrderFile;

/// What some orders ask for each holder, whoever has written them and however their keys are divided among them.
pub(super) struct RequestedChanges(BTreeMap<Vec<CredentialId>, Vec<(OrderCommand, ObjectVersion)>>);

impl RequestedChanges {
    pub(super) fn of<'a>(orders: impl IntoIterator<Item = &'a OrderFile>) -> Self {
        let mut all = BTreeMap::<_, Vec<_>>::new();
        for part in orders.into_iter().flat_map(parts) {
            all.entry(part.0.credentials()).or_default().push(part);
        }
        Self(all)
    }

    /// Returns true if the order asks for nothing else. A stop never counts, so that none is dropped on a coordinator's word.
    pub(super) fn cover(&self, order: &OrderFile) -> bool {
        let parts = parts(order);
        !order.0.body.command.is_stopping()
            && !parts.is_empty()
            && parts.iter().all(|part| self.0.get(&part.0.credentials()).is_some_and(|own| own.contains(part)))
    }
}

/// Divides an order for keys into one for each holder.
fn parts(OrderFile(order, _): &OrderFile) -> Vec<(OrderCommand, ObjectVersion)> {
    let command = &order.body.command;
    let each = command.ordered_keys().unwrap_or_default().chunks(1).map(<[Enrolment]>::to_vec);
    let parts: Vec<OrderCommand> = match command {
        OrderCommand::Enrol { .. } => each.map(|enrolments| OrderCommand::Enrol { enrolments }).collect(),
        OrderCommand::GenerateRsaKeys { bits, .. } => {
            each.map(|enrolments| OrderCommand::GenerateRsaKeys { enrolments, bits: *bits }).collect()
        }
        OrderCommand::NewRsaKeys { bits, dealer, .. } => each
            .map(|enrolments| OrderCommand::NewRsaKeys { enrolments, bits: *bits, dealer: dealer.clone() })
            .collect(),
        OrderCommand::GenerateNextKeys { keys, bits } => {
            let marked = keys.iter().map(|one| NextKeyOrder { key: mark_of(one.key), ..one.clone() });
            marked.map(|one| OrderCommand::GenerateNextKeys { keys: vec![one], bits: *bits }).collect()
        }
        other => vec![other.clone()],
    };
    parts.into_iter().map(|part| (part, order.body.object_version)).collect()
}

/// Returns true for an order for first or next keys.
pub(super) fn asks_for_keys(command: &OrderCommand) -> bool {
    command.ordered_keys().is_some() || !command.next_keys().is_empty()
}

/// Returns true if an order is open, and has not been applied.
pub(super) fn is_unapplied(item: &Item) -> bool {
    item.state.is_open() && !matches!(item.state, InboxState::Dealing { .. })
}

/// Returns the items that the sites show to be pointless, and that the officer may decline.
pub(super) async fn moot(inbox: &Inbox, mut items: Vec<Item>, officer: &OfficerEntry) -> Vec<Item> {
    items.retain(|item| is_unapplied(item) && item.may_decline(&inbox.desk().cluster, officer));
    let credentials = Vec::from_iter(BTreeSet::from_iter(items.iter().flat_map(Item::credentials)));
    if credentials.is_empty() {
        return Vec::new();
    }
    let rows = inbox.sites().by_id(&credentials).await.unwrap_or_default();
    items.retain(|item| {
        let named = item.credentials();
        !named.is_empty() && named.iter().all(|id| rows.get(id).is_some_and(|row| is_moot_for(item, row)))
    });
    items
}

fn is_moot_for(item: &Item, row: &HolderRow) -> bool {
    let Some(OrderFile(order, _)) = &item.order else { return false };
    let is_gone = row.state == CredentialState::Destroyed;
    match &order.body.command {
        // While a key is being made, this may be the very order that makes it.
        command if command.ordered_keys().is_some() => row.state != CredentialState::Generating,
        // An officer's own words still belong in the history.
        OrderCommand::AnnotateAll { notes } => {
            is_gone && notes.iter().all(|one| warifu_pages::notes::voids_binding(one.note.as_str()))
        }
        command if command.stops().is_some_and(|(_, kind)| kind.may_destroy()) => {
            is_gone && command.leaked_key().is_none()
        }
        OrderCommand::InstallCertificate { .. }
        | OrderCommand::SwitchKey { .. }
        | OrderCommand::Rename { .. }
        | OrderCommand::BindAuthenticator { .. }
        | OrderCommand::BindWithNotice { .. }
        | OrderCommand::BindByHandover { .. } => {
            is_gone
                || (matches!(item.state, InboxState::Outdated { .. }) && row.version.0 > order.body.object_version.0)
        }
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use warifu_protocol::{ClusterId, SubjectFields};
    use warifu_testkit::{NOW, name};

    use super::*;

    fn order(command: OrderCommand) -> OrderFile {
        OrderFile::draft(ClusterId::new([1; 32]), command, ObjectVersion(0), NOW, 1000)
    }

    fn keys(numbers: &[u8], latin_name: &str, bits: u16) -> OrderFile {
        let subject = SubjectFields::new("JP", None, latin_name, "1").expect("a subject");
        let one =
            |number: &u8| Enrolment { credential: [*number; 16].into(), holder: name("dr"), subject: subject.clone() };
        order(OrderCommand::GenerateRsaKeys { enrolments: numbers.iter().map(one).collect(), bits })
    }

    #[test]
    fn an_order_stands_in_only_for_what_the_officer_has_read() {
        let stop = order(OrderCommand::Revoke { credential: [1; 16].into() });
        let read = RequestedChanges::of([&keys(&[1, 2], "Hanako", 2048), &keys(&[3], "Hanako", 2048), &stop]);
        assert!(read.cover(&keys(&[3, 1], "Hanako", 2048)));
        for other in [
            keys(&[1, 4], "Hanako", 2048),
            keys(&[1], "Saburo", 2048),
            keys(&[1], "Hanako", 3072),
            keys(&[], "Hanako", 2048),
            stop,
        ] {
            assert!(!read.cover(&other), "{other:?}");
        }
    }
}
