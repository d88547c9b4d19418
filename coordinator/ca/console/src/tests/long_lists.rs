//! The calls that a page of a long list makes.

use std::mem::take;

use warifu_client::clock::now;
use warifu_protocol::{CredentialId, InboxState, OrderCommand};

use super::fixture::{FACILITY_PAGES, Fixture};

#[tokio::test]
async fn list_is_partial_but_filter_or_file_covers_all() {
    let console = Fixture::entered().await;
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
        assert_eq!(take(&mut console.script.lock().lookups).len(), calls, "{path}");
    }
}

#[tokio::test]
async fn full_inbox_shows_every_open_order() {
    let console = Fixture::entered().await;
    let note = OrderCommand::Annotate { credential: CredentialId::new([1; 16]), note: "seen".parse().expect("a note") };
    let mut entries = Vec::from_iter((0..20).map(|number| console.entry(number, note.clone(), None)));
    entries[1..].iter_mut().for_each(|entry| entry.state = InboxState::Done { at: now() });
    let open = entries[0].batch.to_string();
    console.script.lock().entries = entries;
    console.script.lock().changes_per_entry = Some(500);
    assert!(console.get("/inbox?tray=pending").await.body.contains(&open));
    assert_eq!(console.script.lock().inbox_reads, 3);
    for (query, shown) in
        [("", "Done (1+)"), ("", "changes=3072"), ("changes=3072", "Done (6+)"), ("q=operator", "Done (19)")]
    {
        let body = console.get(&format!("/inbox?tray=done&{query}")).await.body;
        assert!(body.contains(shown), "{query}: {body}");
    }
}
