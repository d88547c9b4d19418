use tempfile::TempDir;
use warifu_agent_core::PENDING_MAX;
use warifu_api::StopReport;
use warifu_document::sample;
use warifu_protocol::limits::SIGN_BATCH_MAX;
use warifu_protocol::wire::Applied;
use warifu_protocol::{ClusterId, DocumentKind, Policy, StopId, StopKind, StopObject};
use warifu_testkit::{Ca, cluster_record, statement};

use super::*;
use crate::keys::KeyKind;

fn must_secret(max_signatures: u32) -> SessionSecret {
    let key = LocalKey::generate(KeyKind::P256).expect("keys can be made");
    let usual = statement(ClusterId::new([1; 32]), CredentialId::new([2; 16]), key.public(), UnixMillis(1000));
    let statement = Statement { not_after: UnixMillis(2000), max_signatures, ..usual };
    SessionSecret { format: Format::V1, statement, key, numbers: Numbers::new(SKEW), name: None, anchors: Vec::new() }
}

fn must_create(secret: &SessionSecret) -> (TempDir, PathBuf) {
    let directory = tempfile::tempdir().expect("a temporary directory");
    let path = directory.path().join("session.json");
    SessionFile::create(&path, secret).expect("writes");
    (directory, path)
}

/// Far less than the session's life.
const SKEW: u64 = 100;

fn draft(id: &str) -> Draft {
    Draft::new(sample::prescription(id), DocumentKind::Prescription)
}

/// Records requests for these documents with one write.
fn must_record(file: &mut SessionFile, ids: impl IntoIterator<Item = String>) -> Vec<SignedRequest> {
    let (session, first) = (file.secret.session(), file.secret.numbers.next_seq);
    let request =
        |(id, seq): (String, _)| draft(&id).check().expect("a sample").request(session, seq, UnixMillis(1000));
    file.record(ids.into_iter().zip(first..).map(request).collect()).expect("writes")
}

/// A request for this document at this time, from the file opened afresh as another process would.
fn must_prepare(path: &Path, document_id: &str, at: u64) -> (SignedRequest, Numbering) {
    let mut file = SessionFile::open(path).expect("reads");
    let (prepared, numbering) = file.prepare(draft(document_id), UnixMillis(at)).expect("within the bounds");
    (prepared.request, numbering)
}

#[test]
fn a_file_of_the_previous_release_opens_and_keeps_its_form() {
    let written = include_str!("release-6e432e56.json");
    let (_directory, path) = must_create(&must_secret(9));
    std::fs::write(&path, written).expect("writes");
    let mut file = SessionFile::open(&path).expect("reads");
    let Numbers { next_seq, clock_skew_millis_max, pending } = &file.secret.numbers;
    assert_eq!((*next_seq, *clock_skew_millis_max, pending[0].request.seq), (18, 300_000, 17));
    assert_eq!(file.secret.key.public(), file.secret.statement.session_key);

    assert_eq!(file.take_seqs(1, file.secret.statement.not_before).expect("within the bounds"), 18);
    let json = |text: &str| serde_json::from_str::<serde_json::Value>(text).expect("JSON");
    let mut expected = json(written);
    expected["next_seq"] = 19.into();
    assert_eq!(json(&std::fs::read_to_string(&path).expect("reads")), expected);
}

#[test]
fn unanswered_request_is_reused_until_too_old() {
    let (_directory, path) = must_create(&must_secret(9));

    let (first, numbering) = must_prepare(&path, "a", 1000);
    assert_eq!((first.request.seq, numbering), (1, Numbering::New));
    let (other, numbering) = must_prepare(&path, "b", 1000);
    assert_eq!((other.request.seq, numbering), (2, Numbering::New), "another document has a number of its own");
    assert_eq!(must_prepare(&path, "a", 1000 + SKEW), (first, Numbering::Again), "byte for byte, though time passed");

    let (instead, numbering) = must_prepare(&path, "a", 1001 + SKEW);
    assert_eq!(
        (instead.request.seq, numbering),
        (3, Numbering::InPlaceOf { seq: 1 }),
        "the cluster takes the first one no more"
    );
    SessionFile::open(&path).expect("reads").settle(&instead).expect("writes");
    let (again, numbering) = must_prepare(&path, "a", 1000);
    assert_eq!(
        (again.request.seq, numbering),
        (4, Numbering::New),
        "a settled one is not sent again, nor the one before it"
    );
    assert_eq!(must_prepare(&path, "b", 1000), (other, Numbering::Again), "that settled nothing else");
    let file = SessionFile::open(&path).expect("reads");
    assert_eq!((file.secret.numbers.next_seq, file.secret.numbers.pending.len()), (5, 2));
}

#[test]
fn session_follows_only_its_own_cluster() {
    let mut secret = must_secret(9);
    let ca = Ca::new(AnchorKind::HpkiSigning, "Signing CA").anchor();
    let card_ca = AnchorEntry { kind: AnchorKind::HpkiAuthentication, ..ca.clone() };
    let mut cluster = ClusterRecord {
        policy: Policy { clock_skew_millis_max: 7, ..Policy::default() },
        anchors: vec![card_ca, ca.clone()],
        ..cluster_record(ClusterId::new([9; 32]))
    };
    assert!(matches!(secret.follow(&cluster), Err(TerminalError::WrongCluster { .. })));
    assert_eq!(
        (secret.anchors.len(), secret.numbers.clock_skew_millis_max),
        (0, SKEW),
        "nothing of another cluster is taken"
    );
    cluster.cluster = secret.statement.cluster;
    secret.follow(&cluster).expect("its own");
    assert_eq!(
        (secret.anchors, secret.numbers.clock_skew_millis_max),
        (vec![ca], 7),
        "only CAs of signing certificates"
    );
}

#[test]
fn unsignable_document_takes_no_sequence_number() {
    let (_directory, path) = must_create(&SessionSecret { numbers: Numbers::new(5000), ..must_secret(9) });
    let mut file = SessionFile::open(&path).expect("reads");
    let mut prepare = |kind, at| {
        file.prepare(Draft::new(sample::prescription("a"), kind), UnixMillis(at)).map(|(_, numbering)| numbering)
    };
    assert!(matches!(prepare(DocumentKind::Dispensing, 1500), Err(TerminalError::Document(_))));
    assert!(matches!(prepare(DocumentKind::Prescription, 1500), Ok(Numbering::New)));
    assert!(matches!(prepare(DocumentKind::Prescription, 2001), Err(TerminalError::SessionEnded { .. })));
    assert_eq!(file.secret.numbers.next_seq, 2, "only one was taken");
}

#[test]
fn pending_request_limit_evicts_oldest() {
    let (_directory, path) = must_create(&must_secret(500));
    let mut file = SessionFile::open(&path).expect("reads");
    let id = |number| format!("{number:036}");
    for first in (0..PENDING_MAX).step_by(SIGN_BATCH_MAX) {
        must_record(&mut file, (first..first + SIGN_BATCH_MAX).map(id));
    }
    drop(file);
    let numberings = [PENDING_MAX, 1, 0].map(|number| must_prepare(&path, &id(number), 1000).1);
    assert_eq!(numberings, [Numbering::New, Numbering::Again, Numbering::New], "the oldest is forgotten");
    assert_eq!(SessionFile::open(&path).expect("fits the bound").secret.numbers.pending.len(), PENDING_MAX);
}

#[test]
fn journal_restores_sent_requests_after_crash() {
    let (_directory, path) = must_create(&must_secret(50));
    let open = || {
        let mut file = SessionFile::open(&path).expect("reads");
        file.keep_journal().expect("goes on");
        file
    };
    let mut file = open();
    let sent = must_record(&mut file, ["a", "b"].map(String::from));
    let written = std::fs::read(&path).expect("reads");
    file.prepare(draft("c"), UnixMillis(1000)).expect("writes");
    assert_eq!(std::fs::read(&path).expect("reads"), written, "the file itself is as it was");
    drop(file);
    // The last line is cut off.
    let journal = journal_path(&path);
    let bytes = std::fs::read(&journal).expect("reads");
    std::fs::write(&journal, &bytes[..bytes.trim_ascii_end().len() - 9]).expect("writes");
    let mut file = open();
    assert_eq!((file.secret.numbers.next_seq, file.secret.numbers.pending.len()), (3, 2));
    let [(b, numbering), (c, _)] = ["b", "c"].map(|id| file.prepare(draft(id), UnixMillis(1000)).expect("fits"));
    assert_eq!((numbering, c.request.request.seq), (Numbering::Again, 3));
    assert_eq!(b.request, sent[1]);
}

#[test]
fn sequence_numbers_stay_taken_after_crash() {
    let secret = must_secret(5);
    let (_directory, path) = must_create(&secret);
    let mut file = SessionFile::open(&path).expect("reads");
    assert!(matches!(SessionFile::open(&path), Err(TerminalError::SessionBusy)), "one process at a time");
    assert_eq!(file.take_seqs(1, UnixMillis(1500)).expect("within the bounds"), 1);
    assert_eq!(file.take_seqs(2, UnixMillis(1500)).expect("within the bounds"), 2);
    drop(file);
    let mut file = SessionFile::open(&path).expect("reads again");
    assert_eq!(file.secret.key.public(), secret.key.public());
    assert!(
        matches!(file.take_seqs(3, UnixMillis(1500)), Err(TerminalError::SessionSpent { max: 5, .. })),
        "not partly"
    );
    assert!(matches!(file.take_seqs(1, UnixMillis(2001)), Err(TerminalError::SessionEnded { .. })));
    assert_eq!(file.take_seqs(2, UnixMillis(2000)).expect("the last two"), 4);
    assert!(matches!(file.take_seqs(1, UnixMillis(1500)), Err(TerminalError::SessionSpent { .. })));
}

#[test]
fn session_key_is_kept_until_close_is_confirmed() {
    let answer = |index, state| {
        let (stop, object) = (StopId::new([1; 32]), StopObject::Session(SessionId::new([2; 32])));
        let (receipts, missing, gone) = (Vec::new(), Vec::new(), Vec::new());
        let kind = StopKind::CloseSession;
        let stop = StopReport {
            stop,
            object,
            kind,
            state,
            until: None,
            needed: 4,
            liars: 1,
            receipts,
            missing,
            logged: index,
            gone,
        };
        OrderAnswer { index, applied: Applied::Done, stop: Some(stop) }
    };
    for (index, state, is_over) in [
        (None, StopReportState::Incomplete, false),
        (Some(7), StopReportState::Incomplete, true),
        (None, StopReportState::Draining, true),
        (None, StopReportState::Done, true),
    ] {
        let (_directory, path) = must_create(&must_secret(9));
        let ended = SessionFile::open(&path).expect("reads").end(&answer(index, state));
        assert_eq!((ended.is_ok(), path.exists()), (is_over, !is_over), "{index:?} {state:?}: {ended:?}");
    }
}
