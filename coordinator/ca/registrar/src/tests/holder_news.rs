//! What a holder is told, and the notices that fail.

use warifu_protocol::credential_history::{DueRow, Duty};
use warifu_protocol::wire::CredentialState;
use warifu_protocol::{AuthenticatorKind, UnixMillis};
use warifu_testkit::{DAY, HOUR, NOW};

use super::fixture::{Office, history};
use crate::holder_news::notice_of;
use crate::notice::{Kind, Notice};
use crate::store::Store;

/// Has the store see a row, and delivers what is due.
fn told(store: &Store, duty: Duty, row: &DueRow, now: UnixMillis) -> Vec<Notice> {
    store.forget_notices(now).unwrap();
    store.tell_once(notice_of(duty, row, now).into_iter().collect(), now).unwrap();
    let due = std::iter::from_fn(|| store.next_notice(now).unwrap());
    due.inspect(|notice| store.delivered(&notice.id).unwrap()).collect()
}

#[test]
fn reminders_come_once_each_at_90_30_and_7_days_across_restarts() {
    let (office, end) = (Office::new(), NOW.plus(100 * DAY));
    let (row, mut days) = (DueRow { at: end, history: history(end) }, Vec::new());
    for day in 0..103 {
        let store = office.open().unwrap();
        for duty in [Duty::CardEnd, Duty::CertificateEnd] {
            days.extend(told(&store, duty, &row, NOW.plus(day * DAY)).iter().map(|notice| (100 - day, notice.event)));
        }
    }
    let expected = [90, 30, 7].map(|days| [(days, Kind::CardEnding), (days, Kind::CertificateEnding)]);
    assert_eq!(days, expected.concat());
}

#[test]
fn only_the_reminder_of_a_my_number_card_asks_for_a_handover_code() {
    let end = NOW.plus(20 * DAY);
    let mut row = DueRow { at: end, history: history(end) };
    for (kind, asks) in [(AuthenticatorKind::MyNumberCard, true), (AuthenticatorKind::HpkiCard, false)] {
        row.history.cards[0].kind = kind;
        let text = notice_of(Duty::CardEnd, &row, NOW).unwrap().notice.text;
        assert_eq!([text.ja.contains("引き継ぎコード"), text.en.contains("handover code")], [asks; 2]);
    }
}

#[test]
fn a_stop_on_several_lists_is_told_once_and_a_restored_store_knows_that() {
    let office = Office::new();
    let store = office.open().unwrap();
    let events = |store: &Store, duty, row: &DueRow, now| {
        Vec::from_iter(told(store, duty, row, now).into_iter().map(|notice| notice.event))
    };
    let mut leaked = DueRow { at: NOW, history: history(NOW.plus(900 * DAY)) };
    leaked.history.keys.holder.state = CredentialState::Suspended;
    leaked.history.certificates[0].revocation_due_since = Some(NOW);
    assert_eq!(events(&store, Duty::Revocation, &leaked, NOW), [Kind::Suspended]);
    let listed = DueRow { at: UnixMillis(0), ..leaked.clone() };
    assert_eq!(events(&store, Duty::CertificateEnd, &listed, NOW.plus(100 * DAY)), []);

    let (mut revoked, later) = (leaked, NOW.plus(101 * DAY));
    (revoked.history.keys.holder.state, revoked.history.ended_at) = (CredentialState::Revoked, Some(later));
    assert_eq!(events(&store, Duty::Revocation, &revoked, later), [Kind::Revoked]);
    assert_eq!(events(&store, Duty::Destruction, &revoked, later.plus(HOUR)), []);
    assert_eq!(events(&store, Duty::Destruction, &revoked, later.plus(300 * DAY)), []);

    let (data, copy) = (office.path("data"), office.path("copy"));
    Store::back_up(&data, &office.path("sealing.key"), office.cluster.cluster, &copy).unwrap();
    drop(store);
    std::fs::rename(copy, data.join("registrar.sqlite")).unwrap();
    assert_eq!(events(&office.open().unwrap(), Duty::CertificateEnd, &listed, later), []);
}

#[test]
fn a_failed_notice_is_listed_and_delays_no_new_one() {
    let (office, end) = (Office::new(), NOW.plus(20 * DAY));
    let (store, row) = (office.open().unwrap(), DueRow { at: end, history: history(end) });
    let queue = |duty, now| store.tell_once(notice_of(duty, &row, now).into_iter().collect(), now).unwrap();
    queue(Duty::CardEnd, NOW);
    assert_eq!(store.unsent(0).unwrap().total, 0, "it was not tried yet");
    let failed = store.next_notice(NOW).unwrap().unwrap();
    store.not_delivered(&failed.id, "no such mailbox").unwrap();
    let [unsent] = &store.unsent(0).unwrap().notices[..] else { panic!("one notice has failed") };
    assert_eq!([&unsent.event, &unsent.to, &unsent.problem], ["card-ending", "holder", "no such mailbox"]);

    let later = NOW.plus(HOUR);
    queue(Duty::CertificateEnd, later);
    let sequence = [(); 2].map(|()| store.next_notice(later).unwrap().unwrap());
    assert_eq!(sequence.each_ref().map(|notice| notice.event), [Kind::CertificateEnding, Kind::CardEnding]);
    store.delivered(&failed.id).unwrap();
    assert_eq!(store.unsent(0).unwrap().total, 0);
    store.not_delivered(&sequence[0].id, "no such mailbox").unwrap();
    assert_eq!(store.forget_notices(later.plus(15 * DAY)).unwrap(), 1);
    assert_eq!(store.unsent(0).unwrap().total, 0);
}
