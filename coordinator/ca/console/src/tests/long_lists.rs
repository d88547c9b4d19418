//! The calls that a page of a long list makes.

use warifu_api::paths;
use warifu_client::clock::now;
use warifu_coordinator_testkit::Lie;
use warifu_protocol::directory::{DirectoryAnswer, DirectoryQuery, FacilityRow};
use warifu_protocol::{
    Blob, CredentialId, InboxEntry, InboxPage, InboxQuery, InboxSelection, InboxState, ObjectVersion, OrderCommand,
};
use warifu_testkit::name;

use super::fixture::Fixture;

const FACILITY_PAGES: u8 = 20;

/// A directory with many pages of 60 facilities, and with a search for ending cards that never ends.
fn long_directory(query: DirectoryQuery) -> Option<DirectoryAnswer> {
    match query {
        DirectoryQuery::Facilities { after } => {
            let page = after.map_or(0, |after| after.0[0]);
            let row = |number| FacilityRow {
                facility: name(&format!("clinic-{page}-{number}")),
                name: None,
                version: ObjectVersion(1),
                ended_at: None,
            };
            let next = (page + 1 < FACILITY_PAGES).then(|| Blob(vec![page + 1]));
            Some(DirectoryAnswer::Facilities { rows: (0..60).map(row).collect(), next })
        }
        DirectoryQuery::EndingCards { .. } => {
            Some(DirectoryAnswer::EndingCards { rows: Vec::new(), next: Some(Blob(vec![1])) })
        }
        _ => None,
    }
}

/// An inbox whose entries lie 500 changes apart, each on a page of its own.
fn sparse_page(entries: &[InboxEntry], query: &InboxQuery) -> InboxPage {
    let mut found = entries.iter().zip((0..).step_by(500)).filter(|(entry, place)| {
        *place >= query.from && (query.select == InboxSelection::All || entry.state.is_open())
    });
    let first = Vec::from_iter(found.next().map(|(entry, _)| entry.clone()));
    InboxPage { revision: entries.len() as u64 * 500, entries: first, next: found.next().map(|(_, place)| place) }
}

#[tokio::test]
async fn list_is_partial_but_filter_or_file_covers_all() {
    let console = Fixture::entered().await;
    console.coordinator.lie(paths::DIRECTORY, Lie::answers(long_directory));
    let all = usize::from(FACILITY_PAGES);
    for (path, calls, shown) in [
        ("facilities?page=2", 1, "href=\"/lists/facilities?after=01\""),
        ("facilities?after=01", 1, "clinic-1-0"),
        ("facilities?q=clinic-19-59", all, "1 found"),
        ("facilities?after=01&format=csv", all, "clinic-0-0"),
        ("cards", 8, "0 in this part"),
    ] {
        let body = console.get(&format!("/lists/{path}")).await.body;
        assert!(body.contains(shown), "{path}: {body}");
        assert_eq!(console.coordinator.calls(paths::DIRECTORY), calls, "{path}");
        console.coordinator.forget_calls();
    }
}

#[tokio::test]
async fn full_inbox_shows_every_open_order() {
    let console = Fixture::entered().await;
    let note = OrderCommand::Annotate { credential: CredentialId::new([1; 16]), note: "seen".parse().expect("a note") };
    let mut entries = Vec::from_iter((0..20).map(|number| console.entry(number, note.clone(), None)));
    entries[1..].iter_mut().for_each(|entry| entry.state = InboxState::Done { at: now() });
    let open = entries[0].batch.to_string();
    console.coordinator.lie(paths::INBOX_LOOKUP, Lie::answers(move |query| Some(sparse_page(&entries, &query))));
    // The coordinator runs the release before.
    console.coordinator.lie(paths::INBOX_OUTLINE, Lie::Unknown);
    assert!(console.get("/").await.body.contains(&open));
    assert_eq!(console.coordinator.calls(paths::INBOX_LOOKUP), 3);
    for (path, batches, offers_earlier) in [
        ("/done", 1, true),
        ("/done?changes=3072", 6, true),
        ("/done?changes=12288", 19, false),
        ("/search?q=operator", 2, true),
    ] {
        let body = console.get(path).await.body;
        assert_eq!(
            (body.matches("/inbox/").count(), body.contains("earlier orders")),
            (batches, offers_earlier),
            "{path}"
        );
    }
}
