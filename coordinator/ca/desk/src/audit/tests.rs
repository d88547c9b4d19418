//! Answers that a coordinator or a node has falsified, and results that lack sites.

#![expect(clippy::unwrap_used, reason = "tests")]

use std::time::Duration;

use warifu_api::{AuditAnswers, AuditFailure};
use warifu_protocol::audit_query::{AuditAnswer, AuditReply, Cursor, Filter, Gap, Labels, LogState, Page, Record, Row};
use warifu_protocol::canonical::sha256;
use warifu_protocol::{
    AuditEntry, AuditEvent, Blob, Checkpoint, ClusterId, ClusterRecord, LogId, NodeSigned, ObjectVersion, RetiredNode,
    Sha256, UnixMillis,
};
use warifu_testkit::{DAY, NOW, Recovery, World, cluster_record, identity, node};

use super::coverage::{Coverage, Tally};
use super::entries::{Found, FoundEntry, Paging};
use super::remote::verified_answer;
use super::revisions::Revisions;
use super::search::SearchResult;

const CLUSTER: ClusterId = ClusterId::new([1; 32]);
const CALL: Sha256 = Sha256::new([2; 32]);

fn log(number: u8, store: u32) -> LogId {
    LogId { node: node(number), store }
}

/// Returns an entry of a site's first log, without labels or a record.
pub(super) fn logged(number: u8, event: AuditEvent) -> FoundEntry {
    let (entry, labels) = (AuditEntry::new(NOW, event), Labels::default());
    FoundEntry { log: log(number, 0), position: 0, bytes: Blob::default(), entry, labels, record: Record::NotAsked }
}

fn state(log: LogId, gaps: Vec<Gap>) -> LogState {
    LogState { log, checkpoint: Checkpoint { size: 0, root: CALL }, first_at: Some(NOW), gaps }
}

/// A log of two applied entries, a millisecond apart, as one page.
fn page(number: u8) -> Page {
    let entries = [0, 1].map(|index| {
        let event = AuditEvent::EntryApplied { index, entry: CALL, kind: "enrol".to_owned(), refusal: None };
        AuditEntry::new(NOW.plus(index), event).encode()
    });
    let leaves = entries.each_ref().map(|entry| sha256(&[&[0], entry.as_slice()].concat()));
    let root = Sha256::new(sha256(&[&[1], &leaves[0][..], &leaves[1][..]].concat()));
    let row = |place: usize| Row {
        position: place as u64,
        entry: Blob(entries[place].clone()),
        proof: vec![Sha256::new(leaves[1 - place])],
        labels: Labels { name: Some("=HYPERLINK(\"x\")".to_owned()), ..Labels::default() },
        record: Record::NotAsked,
    };
    let state = LogState { checkpoint: Checkpoint { size: 2, root }, ..state(log(number, 0), Vec::new()) };
    Page { state, rows: vec![row(0), row(1)], next: None, unknown: Vec::new() }
}

#[test]
fn a_coordinator_cannot_drop_change_or_substitute_an_answer_unnoticed() {
    let cluster = cluster_record(CLUSTER);
    let result = |page| Ok(AuditReply::Pages(vec![page]));
    let answer = |by: u8, call| identity(CLUSTER, by).sign(AuditAnswer::new(call, ObjectVersion(1), &result(page(1))));
    let judge = |answers, failures| verified_answer(&cluster, CALL, node(1), &AuditAnswers { answers, failures });
    assert_eq!(judge(vec![answer(1, CALL)], vec![]), Ok((ObjectVersion(1), result(page(1)))));

    let shorter = AuditAnswer::new(CALL, ObjectVersion(1), &result(Page { rows: Vec::new(), ..page(1) }));
    let cases = [
        (answer(2, CALL), "left its answer out"),
        (NodeSigned { body: shorter, ..answer(1, CALL) }, "signature does not verify"),
        (NodeSigned { node: node(1), ..answer(2, CALL) }, "signature does not verify"),
        (answer(1, Sha256::new([3; 32])), "another call"),
    ];
    for (relayed, expected) in cases {
        let reason = judge(vec![relayed], vec![]).unwrap_err();
        assert!(reason.contains(expected), "{reason}");
    }
    let failure = AuditFailure { node: node(1), reason: "timeout".to_owned() };
    assert_eq!(judge(vec![], vec![failure]), Err("the coordinator reports: timeout".to_owned()));
}

#[test]
fn a_node_whose_rows_are_wrong_counts_as_not_heard() {
    type Edit = fn(&mut Page, &mut Filter);
    let cases: [(Edit, &str); 6] = [
        (|page, _| page.rows[1].entry = page.rows[0].entry.clone(), "is not in its own log"),
        (|page, _| page.rows[1] = page.rows[0].clone(), "repeated"),
        (|page, _| page.rows[0].record = Record::Kept(Blob(vec![1])), "another record"),
        (|page, _| page.next = Some(Cursor::default()), "out of order"),
        (|_, filter| filter.kinds = vec!["alarm".to_owned()], "does not match"),
        (|_, filter| filter.to = Some(NOW), "does not match"),
    ];
    for (edit, expected) in cases {
        let (mut wrong, mut filter) = (page(1), Filter::default());
        edit(&mut wrong, &mut filter);
        let mut paging = Paging::new(&filter, 10);
        paging.take(wrong);
        let reason = &paging.tally.failed[&log(1, 0)];
        assert!(reason.contains(expected) && paging.entries.is_empty() && paging.tally.heard.is_empty(), "{reason}");
    }
}

#[test]
fn pages_are_followed_to_the_end_but_not_for_ever() {
    let (filter, whole) = (Filter::default(), page(1));
    let mut paging = Paging::new(&filter, 10);
    let next = Cursor { at: NOW.plus(1), position: 1 };
    paging.take(Page { rows: whole.rows[..1].to_vec(), next: Some(next), ..page(1) });
    paging.take(Page {
        state: state(log(1, 0), vec![Gap::Behind { indexed: 1, size: 2 }]),
        rows: Vec::new(),
        ..page(1)
    });
    assert_eq!(paging.pending(), [(log(1, 0), next)], "an index that is behind is asked again");
    paging.take(Page { rows: whole.rows[1..].to_vec(), ..page(1) });
    assert_eq!((paging.entries.len(), paging.pending()), (2, vec![]));

    let endless = Page { rows: Vec::new(), next: Some(next), ..page(2) };
    assert!((0..2_000).any(|_| {
        paging.take(endless.clone());
        paging.tally.failed.contains_key(&log(2, 0))
    }));
}

#[test]
fn a_node_that_is_still_paging_long_after_the_others_counts_as_not_heard() {
    let filter = Filter::default();
    let mut paging = Paging::new(&filter, 10);
    paging.take(page(1));
    paging.take(Page { rows: Vec::new(), next: Some(Cursor::default()), ..page(2) });
    for (seconds, pending) in [(1, 1), (40, 1), (50, 0)] {
        paging.give_up_late(Duration::from_secs(seconds), 1);
        assert_eq!(paging.pending().len(), pending);
    }
    assert!(paging.tally.failed[&log(2, 0)].contains("did not end") && paging.tally.heard.contains_key(&log(1, 0)));
}

fn coverage(cluster: &ClusterRecord, heard: Vec<LogState>, from: Option<UnixMillis>) -> Coverage {
    let mut tally = Tally::default();
    heard.into_iter().for_each(|state| tally.add(state));
    tally.coverage(cluster, &[], from, false)
}

#[test]
fn four_of_five_sites_cover_every_signature() {
    let mut cluster = cluster_record(CLUSTER);
    let whole = |numbers: &[u8]| numbers.iter().map(|number| state(log(*number, 0), Vec::new())).collect::<Vec<_>>();
    let with = |state| [whole(&[1, 2, 3]), vec![state]].concat();
    let sees = |cluster: &ClusterRecord, heard, from| coverage(cluster, heard, from).sees_every_signature;
    assert!(sees(&cluster, whole(&[1, 2, 3, 4]), None));
    assert!(sees(&cluster, with(state(log(4, 0), vec![Gap::RecordsMissing])), None));
    assert!(!sees(&cluster, with(state(log(4, 0), vec![Gap::Behind { indexed: 0, size: 1 }])), None));
    let warnings = coverage(&cluster, whole(&[1, 2, 3]), None).warnings().join("\n");
    assert!(
        ["node 4 was not heard", "node 5 was not heard", "may be missing"].iter().all(|part| warnings.contains(part))
    );

    let trusting = ClusterRecord { liars: 0, ..cluster.clone() };
    assert!(!sees(&trusting, whole(&[1, 2, 3]), None), "one site may lie even if f is 0");

    let old = &cluster.nodes[3];
    cluster.retired.push(RetiredNode { id: old.id, tls_spki: old.tls_spki, identity: old.identity });
    let replaced = || with(state(log(4, 1), Vec::new()));
    assert!(!sees(&cluster, replaced(), None));
    assert!(sees(&cluster, replaced(), Some(NOW)), "the new store has the whole period");
    assert!(sees(&cluster, [replaced(), whole(&[4])].concat(), None), "the old store's copy is back");
    let cut = || [replaced(), vec![state(log(4, 0), vec![Gap::CopyEnds { at: NOW.minus(1) }])]].concat();
    let (during, after) = (coverage(&cluster, cut(), None), coverage(&cluster, cut(), Some(NOW)));
    assert!(!during.sees_every_signature && after.heard.iter().all(|one| one.gaps.is_empty()));
    assert_eq!(after.and(during.clone()), during, "an export keeps the gaps of each part");
}

#[test]
fn search_misses_old_stores_until_recovered_future_time() {
    let (world, future) = (World::founded(), NOW.plus(30 * DAY));
    let unheard = |recovery: Recovery, from| {
        let revisions = Revisions::of(&world.genesis, recovery.chain).unwrap();
        let mut tally = Tally::default();
        (1..=5).for_each(|site| tally.add(state(log(site, 1), Vec::new())));
        let coverage = tally.coverage(revisions.latest(), &revisions.retirements(), Some(from), false);
        (coverage.unheard.len(), coverage.sees_every_signature)
    };
    assert_eq!(unheard(Recovery::first(&world), future.minus(1)), (0, true));
    assert_eq!(unheard(Recovery::from_future(&world, future), future.minus(1)), (5, false));
    assert_eq!(unheard(Recovery::from_future(&world, future), future), (0, true));
}

#[test]
fn search_result_merges_sites_up_to_limit() {
    let filter = Filter::default();
    let merged = |limit| {
        let mut paging = Paging::new(&filter, 10);
        [1, 3].into_iter().for_each(|number| paging.take(page(number)));
        paging.entries.sort_by_key(|found| found.entry.at);
        let coverage = paging.tally.coverage(&cluster_record(CLUSTER), &[], None, false);
        SearchResult::merge(Found { entries: paging.entries, coverage, cut_at: None, unknown: Vec::new() }, limit)
    };
    let (all, cut) = (merged(2), merged(1));
    assert_eq!((all.rows.len(), all.rows[0].sites().as_str(), all.cut_at), (2, "1 3", None));
    assert_eq!((cut.rows.len(), cut.cut_at), (1, Some(NOW.plus(1))));
    assert!(cut.warnings().iter().any(|warning| warning.contains("the limit was reached")));
    assert!(String::from_utf8(all.to_csv()).unwrap().contains(",\"'=HYPERLINK(\"\"x\"\")\","));
}

#[test]
fn one_node_cannot_disguise_an_event_that_others_have_recorded() {
    let filter = Filter::default();
    let mut paging = Paging::new(&filter, 10);
    [1, 2, 3].into_iter().for_each(|number| paging.take(page(number)));
    paging.entries.retain(|found| found.position == 0);
    paging.entries[0].entry.event =
        AuditEvent::EntryApplied { index: 0, entry: CALL, kind: "harmless".to_owned(), refusal: None };
    let coverage = paging.tally.coverage(&cluster_record(CLUSTER), &[], None, false);
    let found = Found { entries: paging.entries, coverage, cut_at: None, unknown: Vec::new() };
    let rows = SearchResult::merge(found, 10).rows;
    let rows = Vec::from_iter(rows.iter().map(|row| format!("{} at {}", row.kind, row.sites())));
    assert_eq!(rows, ["harmless at 1", "enrol at 2 3"]);
}
