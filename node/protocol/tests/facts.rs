//! The count of signed answers.

use warifu_protocol::facts::{Answer, AnswerFault, Answers, FactQuery, QUESTIONS_MAX, Question, TallyError};
use warifu_protocol::limits::{CERTIFICATE_BYTES_MAX, REVOCATION_QUERIES_MAX};
use warifu_protocol::wire::{ObjectRef, RevocationQuery};
use warifu_protocol::{Blob, Challenge, ClusterId, NodeSigned, ObjectVersion, Sha256, SpkiHash};
use warifu_testkit::{cluster_record, identity, node, node_entry_of};

const CLUSTER: ClusterId = ClusterId::new([0x0c; 32]);
const CHAIN: Sha256 = Sha256::new([7; 32]);

fn query(nonce: u8) -> FactQuery {
    let questions = [ObjectRef::Roster, ObjectRef::Policy].map(Question::Version).to_vec();
    FactQuery { nonce: Challenge::new([nonce; 32]), questions }
}

fn answers(versions: [u64; 2]) -> Answers {
    let answers = versions.map(|version| Answer::Version(ObjectVersion(version))).to_vec();
    Answers { query: query(1).digest(), chain: CHAIN, answers }
}

fn signed(site: u8, answers: Answers) -> NodeSigned<Answers> {
    identity(CLUSTER, site).sign(answers)
}

#[test]
fn each_question_needs_t_equal_answers() {
    let tally = |given: &[[u64; 2]]| {
        let all = Vec::from_iter(given.iter().zip(1..).map(|(versions, site)| signed(site, answers(*versions))));
        query(1).tally(&cluster_record(CLUSTER), CHAIN, &all)
    };
    assert_eq!(tally(&[[1, 1]; 3]), Ok(answers([1, 1]).answers));
    assert_eq!(tally(&[[1, 9], [1, 2], [1, 2], [9, 2]]), Ok(answers([1, 2]).answers), "no three agree on both");
    assert_eq!(tally(&[[1, 1], [1, 1], [1, 2], [1, 2]]), Err(TallyError::Disagreement { needed: 3 }));
    assert_eq!(tally(&[[1, 1]; 2]), Err(TallyError::TooFew { signed: 2, needed: 3, faults: Vec::new() }));
}

#[test]
fn false_third_answer_makes_no_fact() {
    let (honest, mut cluster) = (answers([1, 1]), cluster_record(CLUSTER));
    cluster.nodes[4] = node_entry_of(node(5), 0x77);
    let other_questions = FactQuery { questions: vec![Question::Version(ObjectRef::Anchors); 2], ..query(1) };
    let edited = NodeSigned { body: honest.clone(), ..signed(3, answers([2, 2])) };
    for (case, third, fault) in [
        ("twice", signed(2, honest.clone()), None),
        ("edited", edited, Some(AnswerFault::Signature(node(3)))),
        ("stranger", signed(6, honest.clone()), Some(AnswerFault::Signature(node(6)))),
        ("retired", signed(5, honest.clone()), Some(AnswerFault::Signature(node(5)))),
        (
            "other cluster",
            identity(ClusterId::new([1; 32]), 3).sign(honest.clone()),
            Some(AnswerFault::Signature(node(3))),
        ),
        (
            "old nonce",
            signed(3, Answers { query: query(2).digest(), ..honest.clone() }),
            Some(AnswerFault::OtherQuery(node(3))),
        ),
        (
            "other questions",
            signed(3, Answers { query: other_questions.digest(), ..honest.clone() }),
            Some(AnswerFault::OtherQuery(node(3))),
        ),
        (
            "cut short",
            signed(3, Answers { answers: Vec::new(), ..honest.clone() }),
            Some(AnswerFault::OtherQuery(node(3))),
        ),
        (
            "other chain",
            signed(3, Answers { chain: Sha256::new([8; 32]), ..honest.clone() }),
            Some(AnswerFault::OtherChain(node(3))),
        ),
    ] {
        let all = [signed(1, honest.clone()), signed(2, honest.clone()), third];
        let expected = TallyError::TooFew { signed: 2, needed: 3, faults: Vec::from_iter(fault) };
        assert_eq!(query(1).tally(&cluster, CHAIN, &all), Err(expected), "{case}");
    }
}

#[test]
fn query_certificate_limits_are_enforced() {
    let is_answered = |count: usize, bytes: usize| {
        let one = RevocationQuery { certificate: Blob(vec![0; bytes]), issuer: SpkiHash::new([1; 32]) };
        FactQuery { questions: vec![Question::Revocation(one); count], ..query(1) }.is_within_limits()
    };
    assert!(is_answered(REVOCATION_QUERIES_MAX, CERTIFICATE_BYTES_MAX));
    assert!(!is_answered(REVOCATION_QUERIES_MAX + 1, 1));
    assert!(!is_answered(1, CERTIFICATE_BYTES_MAX + 1));
}

#[test]
fn questions_are_split_by_their_weight() {
    let lengths = |questions: &[Question]| Vec::from_iter(FactQuery::parts(questions).map(<[Question]>::len));
    let certificate = |bytes| {
        Question::Revocation(RevocationQuery { certificate: Blob(vec![0; bytes]), issuer: SpkiHash::new([1; 32]) })
    };
    assert!(lengths(&[]).is_empty());
    assert_eq!(lengths(&vec![Question::Conversion; QUESTIONS_MAX + 1]), [QUESTIONS_MAX, 1]);
    assert_eq!(lengths(&vec![certificate(1); REVOCATION_QUERIES_MAX + 1]), [REVOCATION_QUERIES_MAX, 1]);
    assert_eq!(lengths(&[certificate(1), certificate(CERTIFICATE_BYTES_MAX + 1), certificate(1)]), [1, 1, 1]);
}
