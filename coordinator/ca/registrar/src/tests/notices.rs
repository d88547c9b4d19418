//! What is told of recoveries, fallbacks and handovers.

use warifu_application::{Outlook, RenewedKey, Stage, Submission};
use warifu_client::handover::HandoverCode;
use warifu_facts::applications::{Observed, Rules};
use warifu_testkit::NOW;

use super::fixture::Office;
use crate::events::record;
use crate::notice::{Kind, Notice};

#[tokio::test(flavor = "multi_thread")]
async fn applicant_is_told_when_recovery_undoes_application() {
    let office = Office::new();
    let mut store = office.open().unwrap();
    let mut done = office.dossier(&office.application(100)).await;
    done.status.stage = Stage::Done;
    store.insert(done.clone(), &office.signed(&done.application)).unwrap();
    store.notifies = true;
    let rules = Rules::new(&office.cluster, "rsa-2048".parse().unwrap());
    for (was_recovered, counts) in [(false, [1, 0]), (true, [0, 1])] {
        record(&mut store, &done, &Observed { was_recovered, ..Observed::default() }, &rules, NOW).unwrap();
        assert_eq!([Stage::Done, Stage::Refused].map(|stage| store.count(stage).unwrap()), counts);
    }
    let notice = store.next_notice(NOW).unwrap().unwrap();
    assert!(notice.event == Kind::Refused && notice.text.ja.contains("復旧"));
}

#[tokio::test(flavor = "multi_thread")]
async fn officers_are_notified_of_renewal_wait_or_fallback() {
    let office = Office::new();
    let mut old = office.dossier(&office.application(100)).await;
    old.status.stage = Stage::Installation;
    let mut new = old.clone();
    old.status.outlook = Some(Outlook::AfterOldCard);
    new.findings.key = Some(RenewedKey::PresentNearEnd);
    let kinds = Vec::from_iter(Notice::of_change(Some(&old), &new).into_iter().map(|notice| notice.event));
    assert_eq!(kinds, [Kind::ApplicationWaiting, Kind::PresentKeyKept]);
    assert!(Notice::of_change(Some(&new), &new).is_empty());
}

#[tokio::test(flavor = "multi_thread")]
async fn whoever_uses_a_code_does_not_choose_who_is_told() {
    let office = Office::new();
    let mut store = office.open().unwrap();
    let code = HandoverCode::generate();
    let credential = office.application(100).binding.credential;
    for (contact, has_code) in [("own", false), ("thief", true)] {
        let mut done = office.dossier(&office.application(100)).await;
        done.status.stage = Stage::Done;
        done.status.credential = credential;
        done.application.handover = has_code.then(|| code.approve(&done.application.binding));
        let submission = Submission { contact: contact.parse().ok(), ..office.signed(&done.application) };
        store.insert(done, &submission).unwrap();
    }
    assert_eq!(store.contact_before(credential, Some(code.public())).unwrap().unwrap().as_str(), "own");
}
