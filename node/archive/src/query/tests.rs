#![expect(clippy::unwrap_used, reason = "tests")]

use std::ops::Range;
use std::sync::Arc;

use parking_lot::Mutex;
use proptest::prelude::*;
use warifu_core::audit::{OpenedCheckpoint, verify_inclusion};
use warifu_core::registry::MemoryStore;
use warifu_protocol::audit_query::{
    AuditReply, Cursor, Filter, Gap, LogId, Page, Presence, Record, Records, Row, Sought,
};
use warifu_protocol::canonical::sha256;
use warifu_protocol::limits::CRL_SET_PIECE_BYTES;
use warifu_protocol::{
    AuditEvent, Blob, CertificateHash, Checkpoint, ClusterId, Command, CredentialId, CrlSet, DocumentDigest,
    DocumentKind, Enrolment, Epoch, LogEntry, Login, NonceId, OrderCommand, OrderId, Period, Refusal, Request,
    SessionId, Sha256, SignedRequest, SubjectFields, TerminalId, UnixMillis,
};
use warifu_testkit::{HOUR, NOW, World, name, node, order_body, unapproved};

use super::{Examination, IndexedLog, count, prove, search};
use crate::tests::fixture::MemoryLog;
use crate::{ArchiveError, AuditLog, Kept, LoggedEntry};

/// A log that grows while it is indexed, and can lose entries.
#[derive(Default)]
struct ChangingLog(Mutex<Contents>);

#[derive(Default)]
struct Contents {
    log: MemoryLog,
    first: u64,
    lost: Range<u64>,
}

impl AuditLog for ChangingLog {
    fn positions(&self) -> Result<Range<u64>, ArchiveError> {
        let contents = self.0.lock();
        Ok(contents.first..contents.log.size())
    }

    fn read(&self, from: u64, limit: usize) -> Result<Vec<LoggedEntry>, ArchiveError> {
        let contents = self.0.lock();
        if (from..).take(limit).any(|position| contents.lost.contains(&position)) || from < contents.first {
            return Err(ArchiveError::Missing { path: "archive".into(), position: from });
        }
        contents.log.read(from, limit)
    }

    fn hashes(&self, indexes: &[u64]) -> Result<Vec<Sha256>, ArchiveError> {
        self.0.lock().log.hashes(indexes)
    }

    fn kept(&self, position: u64) -> Result<Kept, ArchiveError> {
        self.0.lock().log.kept(position)
    }
}

/// A log with its index.
struct Site {
    log: Arc<ChangingLog>,
    indexed: IndexedLog,
    directory: tempfile::TempDir,
    state: MemoryStore,
}

impl Site {
    fn new() -> Self {
        let (log, directory) = (Arc::new(ChangingLog::default()), tempfile::tempdir().unwrap());
        Self { indexed: Self::open(&log, &directory), log, directory, state: MemoryStore::default() }
    }

    fn open(log: &Arc<ChangingLog>, directory: &tempfile::TempDir) -> IndexedLog {
        IndexedLog::live(LogId { node: node(1), store: 0 }, Arc::clone(log) as _, directory.path().join("log.sqlite"))
    }

    fn add(&self, at: UnixMillis, event: AuditEvent) -> u64 {
        let log = &mut self.log.0.lock().log;
        log.push(at, event);
        log.size() - 1
    }

    fn apply(&self, command: Command) -> u64 {
        self.log.0.lock().log.apply(1, &LogEntry::new(NOW, command).encode().unwrap())
    }

    fn order(&self, command: OrderCommand) -> u64 {
        self.apply(Command::Order(unapproved(order_body(ClusterId::new([1; 32]), 1, NOW, command))))
    }

    fn enrol(&self, holders: &[(u8, &str)]) -> u64 {
        let enrolment = |(number, holder): &(u8, &str)| Enrolment {
            credential: credential(*number),
            holder: name(holder),
            subject: SubjectFields::new("JP", None, format!("Dr {holder}"), "1").unwrap(),
        };
        self.order(OrderCommand::Enrol { enrolments: holders.iter().map(enrolment).collect() })
    }

    /// Opens session `number` of the credential with the same number.
    fn log_in(&self, at: UnixMillis, number: u8, facility: &str) -> u64 {
        let login = Login {
            index: 1,
            at,
            session: session(number),
            credential: credential(number),
            facility: name(facility),
            terminal: TerminalId::new([number; 16]),
            card: CertificateHash::new([0; 32]),
            crls: Vec::new(),
        };
        self.add(at, AuditEvent::Login(login))
    }

    fn sign(&self, at: UnixMillis, number: u8, document: u8) -> u64 {
        self.add(at, share(request(session(number), document), credential(number)))
    }

    fn page(&self, filter: &Filter, records: Records, limit: u32, after: Cursor) -> Page {
        let view = self.indexed.catch_up(&self.state, || true);
        let reply = search(&[view], filter, records, limit, &[(self.indexed.id(), after)]);
        let AuditReply::Pages(mut pages) = reply else { panic!("no pages") };
        let page = pages.remove(0);
        let (size, root) = (page.state.checkpoint.size, page.state.checkpoint.root);
        for row in &page.rows {
            verify_inclusion(&row.proof, size, root, row.position, row.entry.as_slice()).unwrap();
        }
        page
    }

    fn all(&self, filter: &Filter) -> Page {
        self.page(filter, Records::Omit, 1_000, Cursor::default())
    }

    fn found(&self, filter: &Filter) -> (Vec<u64>, Vec<Gap>) {
        let page = self.all(filter);
        (page.rows.iter().map(|row| row.position).collect(), page.state.gaps)
    }
}

fn credential(number: u8) -> CredentialId {
    CredentialId::new([number; 16])
}

fn session(number: u8) -> SessionId {
    SessionId::new([number; 32])
}

fn request(session: SessionId, document: u8) -> SignedRequest {
    let (document_id, digest) = (format!("rx-{document}").parse().unwrap(), DocumentDigest::new([document; 32]));
    let request = Request { session, seq: 1, kind: DocumentKind::Prescription, document_id, digest, signing_time: NOW };
    SignedRequest { request, signature: Blob::default() }
}

fn share(request: SignedRequest, credential: CredentialId) -> AuditEvent {
    AuditEvent::DocumentShare {
        request,
        credential,
        epoch: Epoch(1),
        certificate: CertificateHash::new([0; 32]),
        rendered: Sha256::new([0; 32]),
        nonce: NonceId::new([0; 16]),
        signers: Vec::new(),
        coordinator: name("c1"),
    }
}

fn filter(edit: impl FnOnce(&mut Filter)) -> Filter {
    let mut filter = Filter::default();
    edit(&mut filter);
    filter
}

fn of_holder(holder: &str) -> Filter {
    filter(|filter| filter.holder = Some(name(holder)))
}

fn at_facility(facility: &str) -> Filter {
    filter(|filter| filter.facility = Some(name(facility)))
}

#[test]
fn entries_are_found_by_every_subject_with_names() {
    let site = Site::new();
    let enrolled = site.enrol(&[(1, "sato"), (2, "suzuki")]);
    let logins = [site.log_in(NOW, 1, "clinic"), site.log_in(NOW, 2, "pharmacy")];
    let (first, second) = (site.sign(NOW.plus(1), 1, 7), site.sign(NOW.plus(30 * HOUR), 2, 8));
    let (request, coordinator) = (Some(request(session(1), 9)), name("c1"));
    let refused = AuditEvent::ShareRefused { request, credential: None, refusal: Refusal::SeqUsed, coordinator };
    let refused = site.add(NOW.plus(2), refused);
    let again = site.enrol(&[(3, "sato")]);
    let cases = [
        (of_holder("sato"), vec![enrolled, logins[0], again, first, refused]),
        (at_facility("pharmacy"), vec![logins[1], second]),
        (filter(|filter| filter.credential = Some(credential(2))), vec![enrolled, logins[1], second]),
        (filter(|filter| filter.digest = Some(DocumentDigest::new([7; 32]))), vec![first]),
        (filter(|filter| filter.document_id = "rx-8".parse().ok()), vec![second]),
        (filter(|filter| filter.terminal = Some(TerminalId::new([1; 16]))), vec![logins[0]]),
        (
            filter(|filter| filter.kinds = vec!["signature-refused".into(), "enrol".into()]),
            vec![enrolled, again, refused],
        ),
        (filter(|filter| (filter.from, filter.to) = (Some(NOW.plus(1)), Some(NOW.plus(2)))), vec![first]),
        (Filter { facility: Some(name("pharmacy")), ..of_holder("sato") }, vec![]),
    ];
    for (filter, expected) in cases {
        assert_eq!(site.found(&filter), (expected, Vec::new()), "{filter}");
    }

    let mistyped =
        Filter { facility: Some(name("clinik")), kinds: vec!["sign".into(), "enrol".into()], ..of_holder("x") };
    assert_eq!(site.all(&mistyped).unknown, ["holder x", "facility clinik", "kind sign"]);
}

#[test]
fn rows_show_holder_name_valid_at_the_time() {
    let (mut world, [holder, _]) = World::ready();
    let (credential, record) = (holder.credential, world.credential(holder.credential));
    let subject = SubjectFields::new("JP", None, "Dr Tanaka", record.subject.serial_number()).unwrap();
    world.must_order(OrderCommand::Rename { credential, subject });
    let from_log = Site::new();
    for entry in &world.entries {
        from_log.log.0.lock().log.apply(1, entry);
    }
    for site in [from_log, Site { state: world.store.clone(), ..Site::new() }] {
        let mut signature = share(request(session(1), 1), credential);
        if let AuditEvent::DocumentShare { certificate, .. } = &mut signature {
            *certificate = record.certificate.as_ref().unwrap().hash;
        }
        site.add(world.now.minus(HOUR), AuditEvent::SharesDeleted { credential });
        site.add(world.now.plus(HOUR), signature);
        site.add(world.now.plus(HOUR), AuditEvent::SharesDeleted { credential });
        let kinds = vec!["signature".into(), "shares-deleted".into()];
        let rows = site.all(&Filter { kinds, ..of_holder(record.holder.as_str()) }).rows;
        let former = record.subject.common_name();
        assert_eq!(Vec::from_iter(rows.into_iter().filter_map(|row| row.labels.name)), [former, former, "Dr Tanaka"]);
    }
}

#[test]
fn signature_without_login_or_enrolment_is_a_gap() {
    let site = Site::new();
    let signed = site.sign(NOW.plus(3 * HOUR), 1, 7);
    assert_eq!(site.found(&at_facility("clinic")), (vec![], vec![Gap::FacilityUnknown]));
    assert_eq!(site.found(&Filter { to: Some(NOW), ..at_facility("clinic") }), (vec![], vec![]));
    assert_eq!(site.found(&of_holder("sato")), (vec![], vec![Gap::HolderUnknown]));
    let (login, enrolled) = (site.log_in(NOW, 1, "clinic"), site.enrol(&[(1, "sato")]));
    assert_eq!(site.found(&at_facility("clinic")), (vec![login, signed], vec![]));
    assert_eq!(site.found(&of_holder("sato")), (vec![login, enrolled, signed], vec![]));

    let applied = |kind: &str| AuditEvent::EntryApplied {
        index: 2,
        entry: Sha256::new([0; 32]),
        kind: kind.into(),
        refusal: None,
    };
    let erased = site.add(NOW, applied("session-opened"));
    site.log_in(NOW, 2, "clinic");
    let opening = Filter { session: Some(session(2)), kinds: vec!["session-opened".into()], ..Filter::default() };
    let rows = site.page(&opening, Records::Include, 9, Cursor::default()).rows;
    assert!(matches!(&rows[..], [Row { position, record: Record::Missing { .. }, .. }] if *position == erased));
    site.add(NOW, applied("credential-revoked"));
    assert_eq!(site.found(&of_holder("sato")).1, [Gap::RecordsMissing]);
}

#[test]
fn the_registry_names_what_an_earlier_release_did_not_keep() {
    let (mut world, [physician, _]) = World::ready();
    let session = world.must_open(physician.credential, &physician.card);
    let site = Site { state: world.store.clone(), ..Site::new() };
    let signed = site.add(world.now, share(request(session, 1), physician.credential));
    let (holder, facility) = (world.credential(physician.credential).holder, world.session(session).statement.facility);
    assert_eq!(site.found(&Filter { facility: Some(facility), ..of_holder(holder.as_str()) }), (vec![signed], vec![]));
}

#[test]
fn unreachable_entries_are_reported_then_indexed_on_return() {
    let site = Site::new();
    for number in 0..5_000 {
        site.add(NOW.plus(number), AuditEvent::Stopped);
    }
    let end = filter(|filter| filter.from = Some(NOW.plus(4_998)));
    let hurried = site.indexed.catch_up(&site.state, || false);
    let AuditReply::Pages(pages) = search(&[hurried], &end, Records::Omit, 9, &[]) else { panic!("no pages") };
    assert_eq!(pages[0].state.gaps, [Gap::Behind { indexed: 4_096, size: 5_000 }]);

    site.log.0.lock().lost = 4_500..4_999;
    let (found, gaps) = site.found(&end);
    assert!(found == [4_999] && matches!(gaps[..], [Gap::Unreadable { from: 4_500, to: 4_999, .. }]), "{gaps:?}");
    site.log.0.lock().lost = 0..0;
    assert_eq!(site.found(&end), (vec![4_998, 4_999], vec![]));
    site.log.0.lock().lost = 4_999..5_000;
    assert!(matches!(site.found(&end).1[..], [Gap::Unreadable { from: 4_999, to: 5_000, .. }]), "lost after indexing");

    site.log.0.lock().lost = 0..0;
    site.log.0.lock().first = 4_998;
    assert_eq!(site.found(&Filter::default()), (vec![4_998, 4_999], vec![Gap::Ended { before: 4_998 }]));
    assert_eq!(site.found(&end).1, []);
}

#[test]
fn an_index_that_is_deleted_or_damaged_is_rebuilt() {
    let mut site = Site::new();
    let expected = (vec![site.enrol(&[(1, "sato")])], vec![]);
    let path = site.directory.path().join("log.sqlite");
    for contents in [None, Some(vec![]), Some(vec![0x5a; 9_000])] {
        assert_eq!(site.found(&of_holder("sato")), expected);
        site.indexed = Site::open(&site.log, &site.directory);
        contents.map_or_else(|| std::fs::remove_file(&path), |bytes| std::fs::write(&path, bytes)).unwrap();
    }
    assert_eq!(site.found(&of_holder("sato")), expected);
}

#[test]
fn crl_is_found_by_hash() {
    let site = Site::new();
    let crl = |len: usize| [&[0x30, 0x84][..], &(len as u32).to_be_bytes(), &vec![len as u8; len]].concat();
    let crls = [crl(9), crl(10), crl(CRL_SET_PIECE_BYTES * 20), crl(CRL_SET_PIECE_BYTES + 1)];
    for (piece, index) in CrlSet::pack(crls.iter().map(Vec::as_slice)).pieces().iter().zip(0..) {
        site.apply(Command::CrlChunk { order: OrderId::new([1; 16]), index, bytes: Blob(piece.clone()) });
    }
    let of = |crl: &[u8]| filter(|filter| filter.crl = Some(Sha256::new(sha256(crl))));
    assert_eq!(crls.each_ref().map(|crl| site.all(&of(crl)).rows.len()), [1, 1, 21, 2]);
    let first = site.page(&of(&crls[2]), Records::Include, 100, Cursor::default());
    let second = site.page(&of(&crls[2]), Records::Include, 100, first.next.unwrap());
    assert_eq!((first.rows.len() + second.rows.len(), second.next), (21, None));
    assert!(first.rows.iter().all(|row| matches!(row.record, Record::Kept(_))));
}

#[test]
fn counts_are_grouped_by_time_bucket() {
    let site = Site::new();
    let start = NOW.minus(NOW.0 % HOUR);
    for millis in [0, HOUR - 1, HOUR, 2 * HOUR] {
        site.sign(start.plus(millis), 1, 1);
    }
    let view = [site.indexed.catch_up(&site.state, || true)];
    let Ok(AuditReply::Counts(logs)) = count(&view, start, start.plus(2 * HOUR), HOUR) else { panic!("no counts") };
    let counts: Vec<_> = logs[0].counts.iter().map(|count| (count.at, count.kind.as_str(), count.count)).collect();
    assert_eq!(counts, [(start, "signature", 2), (start.plus(HOUR), "signature", 1)]);
    for (to, bucket) in [(HOUR, 0), (HOUR + 1, HOUR), (1_001 * HOUR, HOUR)] {
        assert!(count(&view, start, start.plus(to), bucket).is_err(), "{to} {bucket}");
    }
    let proved = |size: Option<u64>| prove(&site.indexed, size.map(|size| (size, String::new())), &[0, 2]).is_ok();
    assert_eq!([None, Some(2), Some(3)].map(proved), [false, false, true]);
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 12, rng_seed: proptest::test_runner::RngSeed::Fixed(1), ..ProptestConfig::default() })]

    /// The clock may go back, and many entries may have one time.
    #[test]
    fn pages_hold_exactly_what_a_scan_finds(
        signatures in prop::collection::vec((0..9_u64, 1..=3_u8), 0..700),
        (from, hours, limit) in (0..3_u64, 1..5_u64, 20..400_u32),
    ) {
        let site = Site::new();
        site.enrol(&[(1, "sato"), (2, "sato"), (3, "suzuki")]);
        let (from, to) = (NOW.plus(from * HOUR), NOW.plus((from + hours) * HOUR));
        let mut expected = Vec::new();
        for (step, number) in signatures {
            let at = NOW.plus(step * step * step * HOUR / 100);
            let position = site.sign(at, number, 1);
            expected.extend((number < 3 && (from..to).contains(&at)).then_some((at, position)));
        }
        expected.sort_unstable();
        let filter = Filter { from: Some(from), to: Some(to), kinds: vec!["signature".into()], ..of_holder("sato") };
        let (mut found, mut next) = (Vec::new(), Some(Cursor::default()));
        while let Some(after) = next {
            let page = site.page(&filter, Records::Omit, limit, after);
            found.extend(page.rows.iter().map(|row| row.position));
            next = page.next;
        }
        prop_assert_eq!(found, expected.iter().map(|(_, position)| *position).collect::<Vec<_>>());
    }
}

#[test]
fn a_signature_is_absent_only_from_a_log_that_is_whole_for_its_time() {
    use Presence::{Absent, CopyEnds, Damaged, Erased, Logged, TooEarly, Unconfirmed, Unread, Unwitnessed};

    let (mut site, later) = (Site::new(), NOW.plus(1000 * HOUR));
    // The clock has jumped, so the index does not find the signature near its signing time.
    for place in 0..14 {
        if place == 5 {
            site.sign(later, 1, 1)
        } else {
            site.log_in(later, 1, "clinic")
        };
    }
    let sought = [0, 1].map(|byte| Sought {
        rendered: [byte; 32].into(),
        signed_at: NOW,
        digest: [1; 32].into(),
        key: [0; 32].into(),
    });
    let (id, checkpoint) = (site.indexed.id(), Checkpoint { size: 14, root: site.log.root(14).unwrap() });
    let cosigned = OpenedCheckpoint { log: id, checkpoint: checkpoint.clone(), witnesses: vec![(id, later)] };
    let asked = Examination {
        sought: &sought,
        margin_millis: 1000,
        now: later,
        cosigned: Some(&cosigned),
        erased_through: None,
        is_confirmed: true,
    };
    let examine = |log: &IndexedLog, asked: &Examination<'_>| log.examine(asked, || true);
    assert_eq!(site.indexed.examine(&asked, || false), [Unread; 2]);
    assert_eq!(examine(&site.indexed, &asked), [Logged, Absent]);
    assert_eq!(examine(&site.indexed, &Examination { now: NOW.plus(1000), ..asked }), [TooEarly; 2]);
    assert_eq!(examine(&site.indexed, &Examination { cosigned: None, ..asked }), [Unwitnessed; 2]);
    assert_eq!(examine(&site.indexed, &Examination { is_confirmed: false, ..asked }), [Unconfirmed; 2]);
    let other = OpenedCheckpoint { checkpoint: Checkpoint { root: [9; 32].into(), ..checkpoint }, ..cosigned.clone() };
    assert_eq!(examine(&site.indexed, &Examination { cosigned: Some(&other), ..asked }), [Damaged; 2]);

    let (copy, early) = (
        IndexedLog::copy(id, Arc::clone(&site.log) as _, None),
        OpenedCheckpoint { witnesses: vec![(id, NOW)], ..cosigned.clone() },
    );
    assert_eq!(std::iter::repeat_with(|| copy.read_ahead()).take_while(|has_read| *has_read).count(), 3);
    assert_eq!(copy.examine(&asked, || false), [Logged, Absent]);
    assert_eq!(examine(&copy, &Examination { cosigned: Some(&early), ..asked }), [CopyEnds; 2]);

    site.indexed = Site::open(&site.log, &site.directory);
    rusqlite::Connection::open(site.directory.path().join("log.sqlite"))
        .unwrap()
        .execute("UPDATE spans SET latest = 0", [])
        .unwrap();
    assert_eq!(examine(&site.indexed, &asked), [Logged, Absent], "a damaged index hides nothing");
    for (lost, found) in [(5..6, [Damaged; 2]), (9..10, [Logged, Absent])] {
        site.log.0.lock().lost = lost;
        assert_eq!(examine(&site.indexed, &asked), found);
    }
    site.log.0.lock().first = 8;
    assert_eq!(examine(&site.indexed, &Examination { erased_through: Some(Period::of(NOW)), ..asked }), [Erased; 2]);
    site.log.0.lock().lost = 0..0;
    let long_ago = Examination { erased_through: Some(Period::of(NOW.minus(2000 * HOUR))), ..asked };
    assert_eq!(examine(&copy, &long_ago), [Damaged; 2], "the copy lacks its first segments");
}

#[test]
fn an_erasure_leaves_no_name_in_the_files_of_the_index() {
    let site = Site::new();
    site.enrol(&[(1, "forgotten")]);
    site.sign(NOW, 1, 1);
    let first = site.add(NOW.plus(1000 * HOUR), AuditEvent::Stopped);
    let has_name = || {
        site.indexed.catch_up(&site.state, || true);
        let mut files =
            site.directory.path().read_dir().unwrap().map(|file| std::fs::read(file.unwrap().path()).unwrap());
        files.any(|bytes| bytes.windows(9).any(|window| window == b"forgotten"))
    };
    assert!(has_name());
    site.log.0.lock().first = first;
    assert!(!has_name());
}

#[test]
fn damaged_entry_leaves_single_index_gap() {
    let site = Site::new();
    for _ in 0..5 {
        site.add(NOW, AuditEvent::Stopped);
    }
    site.log.0.lock().lost = 3..4;
    assert!(site.indexed.extend_index(&site.state, 100).unwrap());
    assert_eq!(site.found(&Filter::default()).0, [0, 1, 2, 4]);
}

#[test]
fn a_replayed_login_does_not_hide_an_erasure() {
    let site = Site::new();
    let before = site.add(NOW.plus(HOUR), AuditEvent::Stopped) + 1;
    site.log_in(NOW, 1, "clinic");
    site.add(NOW.plus(1000 * HOUR), AuditEvent::Stopped);
    site.log.0.lock().first = before;
    assert!(site.found(&Filter { from: Some(NOW.plus(1)), ..Filter::default() }).1.contains(&Gap::Ended { before }));
}

#[test]
fn holder_search_covers_all_keys_including_handovers() {
    let (mut world, [holder, _]) = World::ready();
    let owner = holder.credential;
    let key = credential(0xa1);
    let before = world.entries.len();
    world.switch_as_if(owner, key, 1);
    world.must(world.handover(owner, &holder.card, None));
    let site = Site { state: world.store.clone(), ..Site::new() };
    let mut expected = Vec::new();
    for entry in &world.entries[before..] {
        let command = LogEntry::decode(entry).unwrap().command;
        expected.extend(command.is_kept().then(|| site.apply(command)));
    }
    let gone = warifu_protocol::KeyDestructionReceipt {
        credential: owner,
        key,
        key_id: None,
        store: [1; 16].into(),
        destroyed: Vec::new(),
        proves_destruction: false,
        at: NOW,
    };
    let events = [
        AuditEvent::ShareDamaged { credential: key, epoch: Epoch(1) },
        AuditEvent::KeySharesDeleted { credential: owner, key },
        AuditEvent::KeyGoneGiven { gone },
    ];
    expected.extend(events.map(|event| site.add(NOW, event)));
    assert_eq!(expected.len(), 6);
    assert_eq!(site.found(&of_holder(world.credential(owner).holder.as_str())).0, expected);
    assert_eq!(site.found(&filter(|filter| filter.facility = Some(name("clinic-1")))).0, [expected[2]]);
}
