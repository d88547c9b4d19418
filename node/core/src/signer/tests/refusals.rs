use ed25519_dalek::{Signer as _, SigningKey};
use warifu_pki::CrlScope;
use warifu_protocol::limits::{LOG_AHEAD_MILLIS_MAX, SIGNATURE_BYTES_MAX};
use warifu_protocol::wire::{CredentialState, NotYet, SignAnswer, SignItem, SignWork};
use warifu_protocol::{
    AuditEvent, AuthenticatorKind, Blob, CertificateHash, CredentialId, DocumentKind, Epoch, ObjectVersion, Refusal,
    SessionId, Sha256, SignedRequest, SpkiHash, UnixMillis,
};

use super::fixture::{CERTIFICATE_ISSUER, CREDENTIAL, Fixture, HOUR, MONOTONIC, NOW, coordinator, holdings};
use crate::registry::{AuthenticatorRecord, CredentialRecord, PreviousEpoch, decode, encode, key, table};
use crate::signer::{CheckError, refused_event};

const SKEW: u64 = 30_000;

/// Returns node 1's verdict after `change` has altered a valid item or the state.
fn verdict(change: impl FnOnce(&mut Fixture, &mut SignItem)) -> Result<(), CheckError> {
    let mut fixture = Fixture::new();
    let mut item = fixture.good_item();
    change(&mut fixture, &mut item);
    fixture.check_at(1, NOW, &item).map(|_| ())
}

fn with_credential(change: impl FnOnce(&mut CredentialRecord)) -> Result<(), CheckError> {
    verdict(|fixture, _| fixture.put_credential(change))
}

fn with_request(change: impl FnOnce(&mut warifu_protocol::Request)) -> Result<(), CheckError> {
    verdict(|fixture, item| *request_of(item) = fixture.request(change))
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
    assert!(
        matches!(verdict, Err(CheckError::NotYet { reason: NotYet::StateBehind, retry_after_millis: 1.. })),
        "{verdict:?}"
    );
}

#[test]
fn the_good_item_passes_on_each_of_its_signers() {
    let mut fixture = Fixture::new();
    let item = fixture.good_item();
    for number in [1, 3, 4] {
        fixture.check_at(number, NOW, &item).unwrap();
    }
}

#[test]
fn a_session_or_credential_that_is_not_known_may_only_be_late() {
    assert_behind(with_request(|request| request.session = SessionId::new([9; 32])));
    assert_behind(verdict(|fixture, _| {
        fixture.put_session(|record| record.statement.credential = CredentialId::new([9; 16]))
    }));
    assert_behind(verdict(|_, item| item.epoch = Epoch(3)));
}

/// Binds the session's card, which this CA issued, and loads the CA's list.
fn bind_card(fixture: &mut Fixture, issuer: SpkiHash) {
    fixture.put_credential(|record| {
        record.authenticators.push(AuthenticatorRecord {
            card: CertificateHash::new([2; 32]),
            kind: AuthenticatorKind::MyNumberCard,
            serial_digest: Sha256::new([3; 32]),
            spki: SpkiHash::new([4; 32]),
            issuer,
            suspended: false,
        });
    });
    fixture.put_list(issuer, NOW, None);
}

#[test]
fn nothing_is_signed_on_lists_that_are_stale_by_the_nodes_own_clock() {
    // What the policy of the fixture says.
    let (of_certificate, of_card, anchor) = (CERTIFICATE_ISSUER, SpkiHash::new([0x16; 32]), SpkiHash::new([0x18; 32]));
    let stale = |issuer: SpkiHash| CheckError::Refused(Refusal::CrlStale { issuer: format!("CN={issuer}") });
    for issuer in [of_certificate, of_card] {
        // The list's age and, where its CA is not pinned, that of the list of the CA that vouches for it.
        let signs = |age: u64, of_anchor: Option<u64>| {
            verdict(|fixture, _| {
                // The node's own clock decides, even if the CRL is fresh by the log's time.
                fixture.put_time(NOW.minus(AGE));
                bind_card(fixture, of_card);
                fixture.put_list(issuer, NOW.minus(age), of_anchor.map(|_| anchor));
                if let Some(age) = of_anchor {
                    fixture.put_list(anchor, NOW.minus(age), None);
                }
            })
        };
        assert_eq!(signs(AGE, None), Ok(()));
        assert_eq!(signs(AGE + 1, None), Err(stale(issuer)));
        assert_eq!(signs(AGE, Some(AGE)), Ok(()));
        assert_eq!(signs(AGE + 1, Some(AGE)), Err(stale(issuer)));
        assert_eq!(signs(AGE, Some(AGE + 1)), Err(stale(anchor)));
        let none = verdict(|fixture, _| {
            bind_card(fixture, of_card);
            fixture.store.0.retain(|key, _| !key.starts_with(&[&[table::CRL], issuer.as_ref()].concat()));
        });
        assert_refused(none, Refusal::CrlMissing { issuer: format!("the CA with key {issuer}") });
        let none_above = verdict(|fixture, _| {
            bind_card(fixture, of_card);
            fixture.put_list(issuer, NOW, Some(anchor));
        });
        assert_refused(none_above, Refusal::CrlMissing { issuer: format!("the CA with key {issuer}") });
    }
}

/// The oldest list that the policy allows.
const AGE: u64 = 72 * HOUR;

#[test]
fn of_a_ca_with_several_lists_those_count_that_cover_the_certificate() {
    let stale = CheckError::Refused(Refusal::CrlStale { issuer: format!("CN={CERTIFICATE_ISSUER}") });
    // As issuers write it: for end entities only, for CAs only, and the names of a distribution point.
    for (scope, expected) in [((true, false), Ok(())), ((false, true), Err(stale))] {
        let scope: CrlScope = decode(&encode(&(scope, Vec::<Blob>::new()))).expect("a scope");
        let outcome = verdict(|fixture, _| {
            fixture.put_list(CERTIFICATE_ISSUER, NOW.minus(AGE + 1), None);
            fixture.put_list_for(scope, CERTIFICATE_ISSUER, NOW, None);
        });
        assert_eq!(outcome, expected);
    }
}

#[test]
fn revoked_intermediate_ca_blocks_signing() {
    let (of_certificate, of_card, other) = (CERTIFICATE_ISSUER, SpkiHash::new([0x16; 32]), SpkiHash::new([0x17; 32]));
    for (revoked, expected) in
        [(other, None), (of_certificate, Some(Refusal::CertificateRevoked)), (of_card, Some(Refusal::CardRevoked))]
    {
        let outcome = verdict(|fixture, _| {
            bind_card(fixture, of_card);
            fixture.store.0.insert(key(table::AUTHORITY_REVOKED, &[revoked.as_ref()]), Vec::new());
        });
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
        set_signature(item, SigningKey::from_bytes(&[66; 32]).sign(&message).to_bytes().to_vec());
    });
    assert_refused(by_another_key, refusal());
    // A request of another holder, put under this session.
    let moved = verdict(|fixture, item| {
        *request_of(item) = fixture.request(|request| request.session = SessionId::new([9; 32]));
        request_of(item).request.session = fixture.session;
    });
    assert_refused(moved, refusal());
    // Another document under the same signature.
    assert_refused(verdict(|_, item| request_of(item).request.digest = [0; 32].into()), refusal());
}

#[test]
fn batch_signature_covers_only_its_requests() {
    let mut fixture = Fixture::new();
    let requests: Vec<_> = (1..=3).map(|seq| fixture.request(|request| request.seq = seq).request).collect();
    let key = fixture.session_key.clone();
    let sign = |message: &[u8]| Ok::<_, std::convert::Infallible>(Blob(key.sign(message).to_bytes().to_vec()));
    for request in SignedRequest::sign_all(requests, sign).unwrap() {
        let mut item = fixture.item(request);
        assert!(matches!(fixture.share(1, MONOTONIC, &item), SignAnswer::CommittedShare { .. }));
        request_of(&mut item).request.digest = [0; 32].into();
        assert_eq!(fixture.share(3, MONOTONIC, &item), SignAnswer::Refused(Refusal::RequestSignatureInvalid));
    }
}

#[test]
fn the_sessions_of_a_retired_terminal_sign_nothing() {
    assert_refused(verdict(|fixture, _| fixture.put_terminal(true)), Refusal::SessionClosed);
}

#[test]
fn the_sessions_at_an_ended_facility_sign_nothing() {
    assert_refused(verdict(|fixture, _| fixture.end_facility()), Refusal::SessionClosed);
}

#[test]
fn session_signs_only_while_valid() {
    assert_refused(verdict(|fixture, _| fixture.put_session(|record| record.closed = true)), Refusal::SessionClosed);
    let ends = |end: UnixMillis| verdict(|fixture, _| fixture.put_session(|record| record.statement.not_after = end));
    assert_eq!(ends(NOW), Ok(()));
    assert_refused(ends(NOW.minus(1)), Refusal::SessionNotValid);
    let begins =
        |start: UnixMillis| verdict(|fixture, _| fixture.put_session(|record| record.statement.not_before = start));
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
        verdict(|fixture, item| {
            fixture.put_credential(|record| {
                record.certificate.as_mut().unwrap().roles = roles.iter().map(|role| (*role).to_owned()).collect();
            });
            *request_of(item) = fixture.request(|request| request.kind = kind);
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
    assert_refused(verdict(|_, item| item.epoch = Epoch(1)), Refusal::ShareMissing);
    assert_refused(with_credential(|record| record.share_nodes = holdings(&[2, 3, 4])), Refusal::ShareMissing);
    assert_refused(verdict(|fixture, _| fixture.put_new_store(1)), Refusal::ShareMissing);
}

#[test]
fn nodes_sign_only_in_their_epochs_during_refresh() {
    let during = |epoch: u32, previous: &'static [u8]| {
        verdict(move |fixture, item| {
            let share_nodes = holdings(previous);
            fixture.put_credential(|record| record.previous = Some(PreviousEpoch { epoch: Epoch(1), share_nodes }));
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
    Fixture::new().put_credential(|record| {
        assert_eq!(
            [1, 2, 3].map(|epoch| record.is_over(Epoch(epoch))),
            [true, false, false],
            "3 is of a refresh under way"
        );
        record.previous = Some(PreviousEpoch { epoch: Epoch(1), share_nodes: holdings(&[1, 2, 3]) });
        assert!(!record.is_over(Epoch(1)), "both epochs sign");
    });
}

#[test]
fn signers_are_t_distinct_share_nodes_including_this_one() {
    let refusal = || Refusal::SignerSet { threshold: 3 };
    for numbers in [&[] as &[u8], &[1], &[1, 3], &[1, 2, 3, 4], &[1, 1, 3], &[1, 4, 3], &[3, 1, 4], &[2, 3, 4]] {
        assert_refused(verdict(|fixture, item| item.signers = fixture.signers(numbers)), refusal());
    }
    // This node is in the roster, but holds no share.
    assert_refused(with_credential(|record| record.share_nodes = holdings(&[1, 3, 5])), refusal());
    // Its share was lost with its store.
    assert_refused(verdict(|fixture, _| fixture.put_new_store(4)), refusal());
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
    assert!(matches!(verdict, Err(CheckError::Refused(Refusal::CommitmentsInvalid { .. }))), "{verdict:?}");
}

#[test]
fn a_node_whose_clock_is_behind_the_log_signs_nothing() {
    assert_eq!(verdict(|fixture, _| fixture.put_time(NOW)), Ok(()));
    for millis in [1, LOG_AHEAD_MILLIS_MAX, LOG_AHEAD_MILLIS_MAX + 1, u64::from(u32::MAX) + 2] {
        let expected = if millis <= LOG_AHEAD_MILLIS_MAX {
            let retry_after_millis = u32::try_from(millis).unwrap();
            CheckError::NotYet { reason: NotYet::ClockBehind, retry_after_millis }
        } else {
            CheckError::Refused(Refusal::ClockBehind)
        };
        assert_eq!(verdict(|fixture, _| fixture.put_time(NOW.plus(millis))), Err(expected.clone()));
        let csr = |fixture: &mut Fixture, item: &mut SignItem| {
            fixture.put_time(NOW.plus(millis));
            item.work = SignWork::CsrAt { credential: CREDENTIAL, version: ObjectVersion(1) };
        };
        assert_eq!(verdict(csr), Err(expected));
    }
}

#[test]
fn csr_needs_live_key_at_expected_version() {
    let csr = |state: CredentialState, seen: u64| {
        verdict(|fixture, item| {
            fixture.put_credential(|record| (record.state, record.version) = (state, ObjectVersion(4)));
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
    let public = std::cell::Cell::new(None);
    let marked = verdict(|fixture, item| {
        let record = crate::registry::Registry::credential(&fixture.store, CREDENTIAL).unwrap().unwrap();
        public.set(record.key_id());
        let place = key(table::KEY_MARKED, &[record.key_id().unwrap().as_ref()]);
        fixture.store.0.insert(place, Vec::new());
        item.work = SignWork::CsrAt { credential: CREDENTIAL, version: record.version };
    });
    assert_refused(marked, Refusal::KeyLeaked { key: public.get().unwrap() });
    let unversioned = verdict(|_, item| item.work = SignWork::Csr { credential: CREDENTIAL });
    assert!(matches!(unversioned, Err(CheckError::Refused(Refusal::Malformed { .. }))), "{unversioned:?}");
    assert_behind(csr(CredentialState::Generating, 4));
    for state in [CredentialState::Revoked, CredentialState::Destroyed] {
        let needs = "a key that is not revoked".to_owned();
        assert_refused(csr(state, 4), Refusal::CredentialState { state: state.to_string(), needs });
    }
}

#[test]
fn a_refused_item_uses_no_nonce_up() {
    let mut fixture = Fixture::new();
    let good = fixture.good_item();
    let mut bad = good.clone();
    set_signature(&mut bad, vec![0; 64]);
    assert_eq!(fixture.share(1, MONOTONIC, &bad), SignAnswer::Refused(Refusal::RequestSignatureInvalid));
    assert!(matches!(fixture.share(1, MONOTONIC, &good), SignAnswer::CommittedShare { .. }));
}

#[test]
fn a_damaged_store_is_no_refusal() {
    let failed = verdict(|fixture, _| {
        fixture.store.0.insert(key(table::CREDENTIAL, &[CREDENTIAL.as_ref()]), vec![0xff]);
    });
    assert!(matches!(failed, Err(CheckError::Store(_))), "{failed:?}");
    assert!(matches!(SignAnswer::from(failed.unwrap_err()), SignAnswer::NotYet { reason: NotYet::Busy, .. }));
}

#[test]
fn a_refusal_is_recorded_without_bytes_that_the_coordinator_chose() {
    let mut fixture = Fixture::new();
    let mut item = fixture.good_item();
    let SignWork::Document { request, .. } = item.work.clone() else { panic!("a document") };
    let event = |item: &SignItem| refused_event(item, Refusal::SessionClosed, &coordinator());
    let expected = |request, credential| AuditEvent::ShareRefused {
        request,
        credential,
        refusal: Refusal::SessionClosed,
        coordinator: coordinator(),
    };
    assert_eq!(event(&item), expected(Some(request), None));
    set_signature(&mut item, vec![0; SIGNATURE_BYTES_MAX + 1]);
    assert_eq!(event(&item), expected(None, None));
    item.work = SignWork::CsrAt { credential: CREDENTIAL, version: ObjectVersion(1) };
    assert_eq!(event(&item), expected(None, Some(CREDENTIAL)));
}
