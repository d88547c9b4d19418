//! Cosigned checkpoints, and the witnessing that makes them.

use warifu_core::audit::{
    CheckpointError, MemoryTree, NOTE_BYTES_MAX, Round, WitnessRecord, checkpoint_note, consistency_proof, cosignature,
    judge, open_checkpoint, open_cosigned,
};
use warifu_protocol::{
    AuditEvent, CheckpointOffer, ClusterId, ClusterRecord, LogFault, LogId, RetiredNode, UnixMillis, WitnessAnswer,
};
use warifu_testkit::{cluster_record, identity, node, node_entry, node_entry_of};

const CLUSTER: ClusterId = ClusterId::new([0xab; 32]);
const NOW: UnixMillis = UnixMillis(1_800_000_000_000);

fn cluster() -> ClusterRecord {
    cluster_record(CLUSTER)
}

fn log(number: u8) -> LogId {
    LogId { node: node(number), store: 0 }
}

/// A log with one entry for each letter.
fn tree(entries: &str) -> MemoryTree {
    let mut tree = MemoryTree::default();
    entries.bytes().for_each(|entry| tree.push(&[entry]));
    tree
}

fn note(entries: &str) -> String {
    checkpoint_note(&identity(CLUSTER, 1), 0, &tree(entries).checkpoint())
}

fn line(witness: u8, note: &str) -> String {
    cosignature(&identity(CLUSTER, witness), 0, note, NOW)
}

/// Node 2 as a witness of node 1.
#[derive(Default)]
struct Witness {
    kept: Option<WitnessRecord>,
    events: Vec<AuditEvent>,
    offers: Vec<CheckpointOffer>,
}

impl Witness {
    fn answer(&mut self, offer: CheckpointOffer) -> Option<WitnessAnswer> {
        self.offers.push(offer.clone());
        let judged = judge(&identity(CLUSTER, 2), &cluster(), (log(1), self.kept.as_ref()), offer, NOW)?;
        self.kept = judged.record.or_else(|| self.kept.take());
        self.events.extend(judged.event);
        Some(judged.answer)
    }

    fn round(&mut self, entries: &str) -> Round {
        let tree = tree(entries);
        let mut round = Round::begin(&identity(CLUSTER, 1), &cluster(), tree.checkpoint()).unwrap();
        let mut next = Some(round.offer());
        while let Some(answer) = next.and_then(|offer| self.answer(offer)) {
            next = round.hear(node(2), answer, &cluster(), |size, old| consistency_proof(size, old, &tree)).unwrap();
        }
        round
    }
}

#[test]
fn a_checkpoint_is_a_standard_note() {
    let note = note("abc");
    let cosigned = note.clone() + &line(2, &note);
    let lines: Vec<&str> = cosigned.lines().collect();
    assert_eq!((lines[0], lines[1], lines[3]), ("warifu/abababababababab/node-1/store-0", "3", ""));
    let key = signed_note::new_ed25519_verifier_key(lines[0], &warifu_testkit::node_key(1).verifying_key());
    let known = signed_note::VerifierList::new(vec![Box::new(signed_note::StandardVerifier::new(&key).unwrap())]);
    let (verified, others) = signed_note::Note::from_bytes(cosigned.as_bytes()).unwrap().verify(&known).unwrap();
    assert_eq!((verified.len(), others[0].name()), (1, "warifu/abababababababab/node-2/store-0"));
    let opened = open_cosigned(&cosigned, &cluster()).unwrap();
    assert_eq!(
        (opened.log, opened.checkpoint, opened.witnesses),
        (log(1), tree("abc").checkpoint(), vec![(log(2), NOW)])
    );
}

#[test]
fn a_note_with_any_byte_changed_or_cut_off_is_refused() {
    let note = note("abc");
    let bytes = (note.clone() + &line(2, &note)).into_bytes();
    for place in 0..bytes.len() {
        let mut changed = bytes.clone();
        changed[place] ^= 1;
        for text in [&changed[..], &bytes[..place]].map(String::from_utf8_lossy) {
            assert!(open_cosigned(&text, &cluster()).is_err(), "{text}");
        }
    }
}

#[test]
fn only_distinct_other_nodes_of_the_cluster_count_as_witnesses() {
    let (note, two_liars) = (note("abc"), ClusterRecord { liars: 2, ..cluster() });
    let open = |lines: &[String], cluster| open_cosigned(&(note.clone() + &lines.concat()), cluster).map(drop);
    assert_eq!(open(&[line(2, &note), line(3, &note)], &two_liars), Ok(()));
    let too_few = |found, needed| Err(CheckpointError::Unwitnessed { log: log(1), found, needed });
    assert_eq!(open(&[line(2, &note)], &two_liars), too_few(1, 2));
    let no_liars = ClusterRecord { liars: 0, ..cluster() };
    assert_eq!(open(&[], &no_liars), too_few(0, 1));
    let repeated = |number| Err(CheckpointError::Repeated { node: node(number) });
    assert_eq!(open(&[line(2, &note), line(2, &note)], &two_liars), repeated(2));
    assert_eq!(open(&[line(1, &note)], &no_liars), repeated(1));
    assert_eq!(open(&[line(2, &self::note("abd"))], &no_liars), Err(CheckpointError::Signature { signer: log(2) }));
    assert_eq!(open(&[line(9, &note)], &no_liars), too_few(0, 1), "an outside witness does not count");
    assert_eq!(open(&[line(9, &note), line(2, &note)], &no_liars), Ok(()));
    let foreign = ClusterRecord { cluster: ClusterId::new([1; 32]), ..cluster() };
    assert!(matches!(open(&[line(2, &note)], &foreign), Err(CheckpointError::Unknown { .. })));
    assert!(matches!(open(&["x".repeat(NOTE_BYTES_MAX)], &no_liars), Err(CheckpointError::TooLarge { .. })));
}

#[test]
fn replaced_store_signs_no_new_checkpoints() {
    let (old, mut cluster) = (node_entry(1), cluster());
    cluster.retired.push(RetiredNode { id: old.id, tls_spki: old.tls_spki, identity: old.identity });
    cluster.nodes[0] = node_entry_of(node(1), 0x77);
    assert_eq!(open_checkpoint(&note("abc"), &cluster).unwrap().log, log(1));
    let as_successor = checkpoint_note(&identity(CLUSTER, 1), 1, &tree("abc").checkpoint());
    let signer = LogId { node: node(1), store: 1 };
    assert_eq!(open_checkpoint(&as_successor, &cluster), Err(CheckpointError::Signature { signer }));
    assert!(Round::begin(&identity(CLUSTER, 1), &cluster, tree("abc").checkpoint()).is_none());
}

#[test]
fn consistent_log_is_cosigned_despite_late_offers() {
    let mut witness = Witness::default();
    for entries in ["a", "abc", "abc", "abcdefg"] {
        let round = witness.round(entries);
        let opened = open_cosigned(&round.cosigned(&cluster()).unwrap().note, &cluster()).unwrap();
        assert_eq!((opened.checkpoint, round.alarm()), (tree(entries).checkpoint(), None));
        for late in witness.offers.clone() {
            assert!(!matches!(witness.answer(late), Some(WitnessAnswer::Broken(_))));
        }
    }
    assert_eq!((witness.kept.unwrap().summary(log(1)).size, witness.events), (7, Vec::new()));
}

#[test]
fn truncated_or_rewritten_log_is_never_cosigned_again() {
    for (entries, fault) in [("abc", LogFault::Cut), ("abxd", LogFault::Rewritten), ("abdefg", LogFault::Rewritten)] {
        let mut witness = Witness::default();
        witness.round("abcd");
        let round = witness.round(entries);
        assert_eq!(round.cosigned(&cluster()), None);
        assert!(round.alarm().unwrap().contains(fault.label()));
        assert_eq!(witness.round("abcde").cosigned(&cluster()), None);
        let named = AuditEvent::LogBroken { log: log(1), fault, cosigned: note("abcd"), offered: note(entries) };
        assert_eq!(witness.events, [named]);
        assert_eq!(witness.kept.unwrap().summary(log(1)).broken, Some(fault));
    }
}

#[test]
fn a_witness_ignores_notes_that_the_log_has_not_signed() {
    let mut witness = Witness::default();
    witness.round("abcd");
    let of_another = checkpoint_note(&identity(CLUSTER, 3), 0, &tree("x").checkpoint());
    for note in [of_another, note("abc").replace("\n3\n", "\n2\n"), note(""), String::new()] {
        assert_eq!(witness.answer(CheckpointOffer { old: 4, proof: Vec::new(), note }), None);
    }
    assert_eq!(witness.events, []);
}

#[test]
fn lying_witness_is_ignored() {
    let tree = tree("abcd");
    let mut round = Round::begin(&identity(CLUSTER, 1), &cluster(), tree.checkpoint()).unwrap();
    let mut hear = |answer| round.hear(node(2), answer, &cluster(), |size, old| consistency_proof(size, old, &tree));
    for lie in [
        WitnessAnswer::Cosigned(line(2, &note("abc"))),
        WitnessAnswer::Cosigned(line(3, &note("abcd"))),
        WitnessAnswer::Conflict(note("abc").replace("\n3\n", "\n9\n")),
        WitnessAnswer::Conflict(checkpoint_note(&identity(CLUSTER, 2), 0, &self::tree("vwxyz").checkpoint())),
        WitnessAnswer::Broken(LogFault::Cut),
    ] {
        assert_eq!(hear(lie).unwrap(), None);
    }
    let proofs = (0..10).filter(|_| hear(WitnessAnswer::Conflict(note("ab"))).unwrap().is_some()).count();
    assert_eq!((proofs, round.cosigned(&cluster()), round.alarm()), (2, None, None));
}
