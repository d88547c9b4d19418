use std::assert_matches;
use std::convert::Infallible;

use warifu_core::registry::{
    CredentialRecord, CrlRecord, Holding, PreviousEpoch, Registry as _, RsaRefreshReads as _, SessionRecord,
    TerminalRecord, decode, encode, key, table,
};
use warifu_core::signer::{CheckError, refused_event};
use warifu_pki::ocsp::{CertificateStatus, OcspAnswer};
use warifu_protocol::limits::{LOG_AHEAD_MILLIS_MAX, SIGNATURE_BYTES_MAX};
use warifu_protocol::wire::{CredentialState, NotYet, SignAnswer, SignItem, SignWork};
use warifu_protocol::{
    AuditEvent, Blob, CertificateHash, CredentialId, DocumentKind, Epoch, ObjectVersion, OrderCommand, Refusal,
    Request, SessionId, SignedRequest, SpkiHash, UnixMillis,
};
use warifu_testkit::sites::Sites;
use warifu_testkit::{DESK, HOUR, NOW, TestSigner, name, node, session_key};

use super::steps::{CREDENTIAL, check_at, item, ready, request, session, share, signers};
use crate::support::{forge, replace_store};

const SKEW: u64 = 30_000;
/// The oldest list that the policy allows.
const AGE: u64 = 72 * HOUR;

/// Returns node 1's verdict after `change` has altered a valid item or the state.
fn verdict(change: impl FnOnce(&mut Sites, &mut SignItem)) -> Result<(), CheckError> {
    let (mut all, mut item) = ready();
    change(&mut all, &mut item);
    check_at(&all, 1, &item).map(drop)
}

fn with_credential(change: impl FnOnce(&mut CredentialRecord)) -> Result<(), CheckError> {
    verdict(|all, _| all.world.edit_credential(CREDENTIAL, change))
}

fn with_session(change: impl FnOnce(&mut SessionRecord)) -> Result<(), CheckError> {
    verdict(|all, _| forge(all, &key(table::SESSION, &[session().as_ref()]), change))
}

fn with_request(change: impl FnOnce(&mut Request)) -> Result<(), CheckError> {
    verdict(|_, item| *request_of(item) = request(change))
}

fn put_time(all: &mut Sites, time: UnixMillis) {
    all.world.put(table::TIME, &[], encode(&time));
}

/// Shares on each node's first store.
fn holdings(numbers: &[u8]) -> Vec<Holding> {
    numbers.iter().map(|number| Holding { node: node(*number), store_number: 0 }).collect()
}

/// The keys of the CAs of the certificate and of the card, and that of a third CA with a list.
fn issuers() -> [SpkiHash; 3] {
    let world = ready().0.world;
    [world.signing_ca, world.card_ca, world.hpki_card_ca].map(|ca| ca.spki())
}

/// Gives a CA's list this age. It names the CA by its key.
fn age_list(all: &mut Sites, issuer: SpkiHash, age: u64, vouched_by: Option<SpkiHash>) {
    let (series, _) = all.world.store.crls_of(issuer).unwrap().remove(0);
    forge(all, &key(table::CRL, &[issuer.as_ref(), series.as_ref()]), |list: &mut CrlRecord| {
        (list.this_update, list.next_update) = (NOW.minus(age), NOW.plus(100 * 24 * HOUR));
        (list.issuer, list.vouched_by) = (issuer.to_string(), vouched_by);
    });
}

fn stale(issuer: SpkiHash) -> Result<(), CheckError> {
    Err(Refusal::CrlStale { issuer: issuer.to_string() }.into())
}

fn request_of(item: &mut SignItem) -> &mut SignedRequest {
    let SignWork::Document { request, .. } = &mut item.work else { panic!("a document") };
    request
}

fn set_signature(item: &mut SignItem, signature: Vec<u8>) {
    request_of(item).signature = Blob(signature);
}

#[track_caller]
fn assert_refused(verdict: Result<(), CheckError>, refusal: Refusal) {
    assert_eq!(verdict, Err(CheckError::Refused(refusal)));
}

#[track_caller]
fn assert_behind(verdict: Result<(), CheckError>) {
    assert_matches!(verdict, Err(CheckError::NotYet { reason: NotYet::StateBehind, retry_after_millis: 1.. }));
}

#[test]
fn the_good_item_passes_on_each_of_its_signers() {
    let (all, item) = ready();
    for number in [1, 3, 4] {
        check_at(&all, number, &item).unwrap();
    }
}

#[test]
fn a_session_or_credential_that_is_not_known_may_only_be_late() {
    assert_behind(with_request(|request| request.session = SessionId::new([9; 32])));
    assert_behind(with_session(|record| record.statement.credential = CredentialId::new([9; 16])));
    assert_behind(verdict(|_, item| item.epoch = Epoch(2)));
}

#[test]
fn a_session_signs_past_its_answers_next_update_but_not_past_the_age_limit() {
    // The answer was taken a second after its thisUpdate, and its nextUpdate has long passed. The CRL is fresh.
    let signs = |age: u64| {
        verdict(|all, _| {
            let world = &mut all.world;
            world.must_order(OrderCommand::SetStatusSources { sources: vec![world.card_ca.ocsp_source()] });
            let card = world.credential(CREDENTIAL).authenticators[0].clone();
            let (this_update, next_update) = (NOW.minus(age), Some(NOW.minus(age).plus(1000)));
            let status = CertificateStatus::Good;
            let answer =
                OcspAnswer { status, this_update, next_update, produced_at: this_update, pinned_responder: None };
            world.put(table::CARD_ANSWER, card.serial_digest.as_ref(), encode(&(answer, card.serial_digest)));
        })
    };
    assert_eq!(signs(AGE), Ok(()));
    assert_matches!(signs(AGE + 1), Err(CheckError::Refused(Refusal::OcspMissing { .. })));
}

#[test]
fn nothing_is_signed_on_lists_that_are_stale_by_the_nodes_own_clock() {
    let [of_certificate, of_card, anchor] = issuers();
    for issuer in [of_certificate, of_card] {
        // The list's age and, where its CA is not pinned, that of the list of the CA that vouches for it.
        let signs = |age: u64, of_anchor: Option<u64>| {
            verdict(|all, _| {
                // The node's own clock decides, even if the CRL is fresh by the log's time.
                put_time(all, NOW.minus(AGE));
                age_list(all, issuer, age, of_anchor.map(|_| anchor));
                age_list(all, anchor, of_anchor.unwrap_or(0), None);
            })
        };
        assert_eq!(signs(AGE, None), Ok(()));
        assert_eq!(signs(AGE + 1, None), stale(issuer));
        assert_eq!(signs(AGE, Some(AGE)), Ok(()));
        assert_eq!(signs(AGE + 1, Some(AGE)), stale(issuer));
        assert_eq!(signs(AGE, Some(AGE + 1)), stale(anchor));
        let missing = || Refusal::CrlMissing { issuer: format!("the CA with key {issuer}") };
        let lists = key(table::CRL, &[issuer.as_ref()]);
        assert_refused(verdict(|all, _| all.world.store.0.retain(|key, _| !key.starts_with(&lists))), missing());
        assert_refused(verdict(|all, _| age_list(all, issuer, 0, Some(SpkiHash::new([0x18; 32])))), missing());
    }
}

#[test]
fn of_a_ca_with_several_lists_those_count_that_cover_the_certificate() {
    let [issuer, ..] = issuers();
    // As issuers write it: for end entities only, for CAs only, and the names of a distribution point.
    for (scope, expected) in [((true, false), Ok(())), ((false, true), stale(issuer))] {
        let scope = decode(&encode(&(scope, Vec::<Blob>::new()))).expect("a scope");
        let outcome = verdict(|all, _| {
            let fresh = CrlRecord { scope, ..all.world.store.crls_of(issuer).unwrap().remove(0).1 };
            age_list(all, issuer, AGE + 1, None);
            all.world.put(table::CRL, &[issuer.as_ref(), &[8; 32]].concat(), encode(&fresh));
            // The index does not have the second list. Without an index, all lists of the CA are read.
            all.world.store.0.remove(&key(table::CRL_TALLY, &[]));
        });
        assert_eq!(outcome, expected);
    }
}

#[test]
fn revoked_intermediate_ca_blocks_signing() {
    let refusals = [Some(Refusal::CertificateRevoked), Some(Refusal::CardRevoked), None];
    for (revoked, expected) in issuers().into_iter().zip(refusals) {
        let outcome = verdict(|all, _| all.world.put(table::AUTHORITY_REVOKED, revoked.as_ref(), Vec::new()));
        assert_eq!(outcome.err(), expected.map(CheckError::Refused));
    }
}

#[test]
fn a_request_is_signed_by_its_sessions_key() {
    let refusal = || Refusal::RequestSignatureInvalid;
    assert_refused(verdict(|_, item| set_signature(item, vec![0; 64])), refusal());
    assert_refused(verdict(|_, item| set_signature(item, Vec::new())), refusal());
    assert_refused(verdict(|_, item| set_signature(item, vec![0; 100_000])), refusal());
    let by_another_key = verdict(|_, item| {
        let message = request_of(item).request.message();
        set_signature(item, TestSigner::ed25519(66).sign(&message).0);
    });
    assert_refused(by_another_key, refusal());
    // A request of another holder, put under this session.
    let moved = verdict(|_, item| {
        *request_of(item) = request(|request| request.session = SessionId::new([9; 32]));
        request_of(item).request.session = session();
    });
    assert_refused(moved, refusal());
    // Another document under the same signature.
    assert_refused(verdict(|_, item| request_of(item).request.digest = [0; 32].into()), refusal());
}

#[test]
fn batch_signature_covers_only_its_requests() {
    let (all, _) = ready();
    let requests: Vec<_> = (1..=3).map(|seq| request(|request| request.seq = seq).request).collect();
    let sign = |message: &[u8]| Ok::<_, Infallible>(session_key().sign(message));
    for request in SignedRequest::sign_all(requests, sign).unwrap() {
        let mut item = item(&all, request);
        assert!(matches!(share(&all, 1, &item), SignAnswer::CommittedShare { .. }));
        request_of(&mut item).request.digest = [0; 32].into();
        assert_eq!(share(&all, 3, &item), SignAnswer::Refused(Refusal::RequestSignatureInvalid));
    }
}

#[test]
fn the_sessions_of_a_retired_terminal_sign_nothing() {
    let (place, retire) = (key(table::TERMINAL, &[DESK.as_ref()]), |record: &mut TerminalRecord| record.retired = true);
    assert_refused(verdict(|all, _| forge(all, &place, retire)), Refusal::SessionClosed);
}

#[test]
fn the_sessions_at_an_ended_facility_sign_nothing() {
    let ended = verdict(|all, _| all.world.put(table::FACILITY_ENDED, b"clinic-1", encode(&NOW)));
    assert_refused(ended, Refusal::SessionClosed);
}

#[test]
fn session_signs_only_while_valid() {
    assert_refused(with_session(|record| record.closed = true), Refusal::SessionClosed);
    let ends = |end: UnixMillis| with_session(|record| record.statement.not_after = end);
    assert_eq!(ends(NOW), Ok(()));
    assert_refused(ends(NOW.minus(1)), Refusal::SessionNotValid);
    let begins = |start: UnixMillis| with_session(|record| record.statement.not_before = start);
    assert_eq!(begins(NOW.plus(SKEW)), Ok(()));
    assert_refused(begins(NOW.plus(SKEW + 1)), Refusal::SessionNotValid);
}

#[test]
fn a_request_has_a_number_that_its_session_allows() {
    let refusal = || Refusal::SeqOutOfRange { limit: 100 };
    assert_refused(with_request(|request| request.seq = 0), refusal());
    assert_eq!(with_request(|request| request.seq = 100), Ok(()));
    assert_refused(with_request(|request| request.seq = 101), refusal());
}

#[test]
fn signing_time_must_be_whole_seconds_near_now() {
    assert_refused(with_request(|request| request.signing_time = NOW.plus(1)), Refusal::SigningTimeFraction);
    for near in [NOW.plus(SKEW), NOW.minus(SKEW)] {
        assert_eq!(with_request(|request| request.signing_time = near), Ok(()));
    }
    for far in [NOW.plus(SKEW + 1000), NOW.minus(SKEW + 1000), UnixMillis(0), UnixMillis(u64::MAX / 1000 * 1000)] {
        assert_refused(
            with_request(|request| request.signing_time = far),
            Refusal::SigningTimeSkew { limit_millis: SKEW },
        );
    }
}

#[test]
fn only_an_active_credential_signs_documents() {
    for state in [
        CredentialState::Generating,
        CredentialState::Generated,
        CredentialState::Certified,
        CredentialState::Suspended,
        CredentialState::Revoked,
    ] {
        assert_refused(
            with_credential(|record| record.state = state),
            Refusal::CredentialState { state: state.to_string(), needs: "active".to_owned() },
        );
    }
    let active = "active".to_owned();
    assert_refused(
        with_credential(|record| record.certificate = None),
        Refusal::CredentialState { state: active.clone(), needs: "a certificate".to_owned() },
    );
    assert_refused(
        with_credential(|record| record.key = None),
        Refusal::CredentialState { state: active, needs: "a generated key".to_owned() },
    );
}

#[test]
fn certificate_must_be_valid_for_credential() {
    assert_refused(
        verdict(|_, item| {
            let SignWork::Document { certificate, .. } = &mut item.work else { panic!("a document") };
            *certificate = CertificateHash::new([0; 32]);
        }),
        Refusal::CertificateMoved,
    );
    let valid = |from: UnixMillis, to: UnixMillis| {
        with_credential(|record| {
            let certificate = record.certificate.as_mut().unwrap();
            (certificate.not_before, certificate.not_after) = (from, to);
        })
    };
    assert_eq!(valid(NOW, NOW), Ok(()));
    assert_refused(valid(NOW.minus(2), NOW.minus(1)), Refusal::CertificateNotValid);
    assert_refused(valid(NOW.plus(1), NOW.plus(2)), Refusal::CertificateNotValid);
}

#[test]
fn role_determines_allowed_document_kind() {
    let with = |kind: DocumentKind, roles: &'static [&'static str]| {
        verdict(|all, item| {
            all.world.edit_credential(CREDENTIAL, |record| {
                record.certificate.as_mut().unwrap().roles = roles.iter().map(|role| (*role).to_owned()).collect();
            });
            *request_of(item) = request(|request| request.kind = kind);
        })
    };
    let (prescription, dispensing) = (DocumentKind::Prescription, DocumentKind::Dispensing);
    for (kind, roles) in [
        (prescription, &["Medical Doctor"] as &[_]),
        (prescription, &["Dentist"]),
        (prescription, &["Pharmacist", "Medical Doctor"]),
        (dispensing, &["Pharmacist"]),
    ] {
        assert_eq!(with(kind, roles), Ok(()), "{kind} by {roles:?}");
    }
    for (kind, roles) in [
        (prescription, &["Pharmacist"] as &[_]),
        (prescription, &["Nurse"]),
        (prescription, &["medical doctor"]),
        (prescription, &[]),
        (dispensing, &["Medical Doctor", "Dentist"]),
    ] {
        assert_refused(with(kind, roles), Refusal::RoleMissing { kind });
    }
}

#[test]
fn a_node_signs_with_a_share_of_the_current_epoch_only() {
    assert_refused(with_credential(|record| record.epoch = Epoch(2)), Refusal::ShareMissing);
    assert_refused(with_credential(|record| record.share_nodes = holdings(&[2, 3, 4])), Refusal::ShareMissing);
    assert_refused(verdict(|all, _| replace_store(all, 1)), Refusal::ShareMissing);
}

#[test]
fn nodes_sign_only_in_their_epochs_during_refresh() {
    let during = |epoch: u32, previous: &'static [u8]| {
        verdict(move |all, item| {
            let previous = Some(PreviousEpoch { epoch: Epoch(1), share_nodes: holdings(previous) });
            all.world.edit_credential(CREDENTIAL, |record| (record.epoch, record.previous) = (Epoch(2), previous));
            item.epoch = Epoch(epoch);
        })
    };
    assert_eq!(during(1, &[1, 2, 3, 4, 5]), Ok(()));
    assert_eq!(during(2, &[1, 2, 3, 4, 5]), Ok(()));
    assert_refused(during(0, &[1, 2, 3, 4, 5]), Refusal::ShareMissing);
    assert_refused(during(1, &[2, 3, 4, 5]), Refusal::ShareMissing);
    assert_refused(during(1, &[1, 2, 3, 5]), Refusal::SignerSet { threshold: 3 });
}

#[test]
fn an_epoch_is_over_once_only_a_later_one_signs() {
    let world = ready().0.world;
    let is_over = |record: &CredentialRecord, epoch| world.store.is_epoch_over(record, Epoch(epoch)).unwrap();
    let mut record = CredentialRecord { epoch: Epoch(2), ..world.credential(CREDENTIAL) };
    assert_eq!([1, 2, 3].map(|epoch| is_over(&record, epoch)), [true, false, false], "3 is of a refresh under way");
    record.previous = Some(PreviousEpoch { epoch: Epoch(1), share_nodes: holdings(&[1, 2, 3]) });
    assert!(!is_over(&record, 1), "both epochs sign");
}

#[test]
fn signers_are_t_distinct_share_nodes_including_this_one() {
    let refusal = || Refusal::SignerSet { threshold: 3 };
    for numbers in [&[] as &[u8], &[1], &[1, 3], &[1, 2, 3, 4], &[1, 1, 3], &[1, 4, 3], &[3, 1, 4], &[2, 3, 4]] {
        assert_refused(verdict(|all, item| item.signers = signers(all, numbers)), refusal());
    }
    // This node is in the roster, but holds no share.
    assert_refused(with_credential(|record| record.share_nodes = holdings(&[1, 3, 5])), refusal());
    // Its share was lost with its store.
    assert_refused(verdict(|all, _| replace_store(all, 4)), refusal());
}

#[test]
fn commitments_are_two_points() {
    let length = "have the wrong length";
    let points = "are not two valid points";
    let spoiled = [
        (Vec::new(), length),
        (vec![0; 69], length),
        (vec![0; 134], length),
        (vec![0; 100_000], length),
        (vec![0; 133], points),
        (vec![0xff; 133], points),
    ];
    for (bytes, what) in spoiled {
        // The node compares its own commitments with its pool only when it signs.
        assert_eq!(verdict(|_, item| item.signers[0].commitments = Blob(bytes.clone())), Ok(()));
        for (place, signer) in [(1, 3), (2, 4)] {
            let reason = format!("the commitments of node {signer} {what}");
            assert_refused(
                verdict(|_, item| item.signers[place].commitments = Blob(bytes.clone())),
                Refusal::CommitmentsInvalid { reason },
            );
        }
    }
    // The neutral element in place of the first point.
    let verdict = verdict(|_, item| {
        item.signers[1].commitments.0[5..37].fill(0);
        item.signers[1].commitments.0[5] = 1;
    });
    assert_matches!(verdict, Err(CheckError::Refused(Refusal::CommitmentsInvalid { .. })));
}

#[test]
fn a_node_whose_clock_is_behind_the_log_signs_nothing() {
    assert_eq!(verdict(|all, _| put_time(all, NOW)), Ok(()));
    for millis in [1, LOG_AHEAD_MILLIS_MAX, LOG_AHEAD_MILLIS_MAX + 1, u64::from(u32::MAX) + 2] {
        let expected = if millis <= LOG_AHEAD_MILLIS_MAX {
            let retry_after_millis = u32::try_from(millis).unwrap();
            CheckError::NotYet { reason: NotYet::ClockBehind, retry_after_millis }
        } else {
            CheckError::Refused(Refusal::ClockBehind)
        };
        assert_eq!(verdict(|all, _| put_time(all, NOW.plus(millis))), Err(expected.clone()));
        let csr = |all: &mut Sites, item: &mut SignItem| {
            put_time(all, NOW.plus(millis));
            item.work = SignWork::CsrAt { credential: CREDENTIAL, version: ObjectVersion(1) };
        };
        assert_eq!(verdict(csr), Err(expected));
    }
}

#[test]
fn csr_needs_live_key_at_expected_version() {
    let csr = |state: CredentialState, seen: u64| {
        verdict(|all, item| {
            all.world.edit_credential(CREDENTIAL, |record| (record.state, record.version) = (state, ObjectVersion(4)));
            item.work = SignWork::CsrAt { credential: CREDENTIAL, version: ObjectVersion(seen) };
        })
    };
    for state in
        [CredentialState::Generated, CredentialState::Certified, CredentialState::Active, CredentialState::Suspended]
    {
        assert_eq!(csr(state, 4), Ok(()), "{state}");
        assert_behind(csr(state, 5));
        assert_refused(csr(state, 3), Refusal::CertificateMoved);
    }
    let (mut all, mut item) = ready();
    let record = all.world.credential(CREDENTIAL);
    let public = record.key_id().unwrap();
    all.world.put(table::KEY_MARKED, public.as_ref(), Vec::new());
    item.work = SignWork::CsrAt { credential: CREDENTIAL, version: record.version };
    assert_refused(check_at(&all, 1, &item).map(drop), Refusal::KeyLeaked { key: public });
    let unversioned = verdict(|_, item| item.work = SignWork::Csr { credential: CREDENTIAL });
    assert_matches!(unversioned, Err(CheckError::Refused(Refusal::Malformed { .. })));
    assert_behind(csr(CredentialState::Generating, 4));
    for state in [CredentialState::Revoked, CredentialState::Destroyed] {
        let needs = "a key that is not revoked".to_owned();
        assert_refused(csr(state, 4), Refusal::CredentialState { state: state.to_string(), needs });
    }
}

#[test]
fn a_refused_item_uses_no_nonce_up() {
    let (all, good) = ready();
    let mut bad = good.clone();
    set_signature(&mut bad, vec![0; 64]);
    assert_eq!(share(&all, 1, &bad), SignAnswer::Refused(Refusal::RequestSignatureInvalid));
    assert!(matches!(share(&all, 1, &good), SignAnswer::CommittedShare { .. }));
}

#[test]
fn a_damaged_store_is_no_refusal() {
    let failed = verdict(|all, _| all.world.put(table::CREDENTIAL, CREDENTIAL.as_ref(), vec![0xff]));
    assert_matches!(failed, Err(CheckError::Store(_)));
    assert!(matches!(SignAnswer::from(failed.unwrap_err()), SignAnswer::NotYet { reason: NotYet::Busy, .. }));
}

#[test]
fn a_refusal_is_recorded_without_bytes_that_the_coordinator_chose() {
    let (_, mut item) = ready();
    let SignWork::Document { request, .. } = item.work.clone() else { panic!("a document") };
    let event = |item: &SignItem| refused_event(item, Refusal::SessionClosed, &name("coordinator-1"));
    let expected = |request, credential| AuditEvent::ShareRefused {
        request,
        credential,
        refusal: Refusal::SessionClosed,
        coordinator: name("coordinator-1"),
    };
    assert_eq!(event(&item), expected(Some(request), None));
    set_signature(&mut item, vec![0; SIGNATURE_BYTES_MAX + 1]);
    assert_eq!(event(&item), expected(None, None));
    item.work = SignWork::CsrAt { credential: CREDENTIAL, version: ObjectVersion(1) };
    assert_eq!(event(&item), expected(None, Some(CREDENTIAL)));
}
