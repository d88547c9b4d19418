//! The order and the number of the open applications.

use std::collections::BTreeSet;

use warifu_application::{Dossier, Queue, Stage, Task};
use warifu_protocol::Sha256;
use warifu_protocol::canonical::sha256;
use warifu_testkit::NOW;

use super::fixture::Office;
use crate::store::Store;

fn id(number: u32) -> Sha256 {
    Sha256::new(sha256(&number.to_be_bytes()))
}

/// Stores an undecided application of a newcomer for each number.
async fn fill(office: &Office, store: &mut Store, numbers: std::ops::Range<u32>) {
    let application = office.application(100);
    let (first, original) = (office.dossier(&application).await, office.signed(&application));
    for number in numbers {
        let (mut dossier, hash) = (first.clone(), sha256(&number.to_be_bytes()));
        dossier.status.id = id(number);
        dossier.status.credential = u128::from(number).to_be_bytes().into();
        dossier.application.nonce = hash.into();
        dossier.application.binding.card = hash.into();
        dossier.application.registration_number = (1000 + number).to_string().parse().unwrap();
        store.insert(dossier, &original).unwrap();
    }
}

fn change(store: &mut Store, number: u32, stage: Stage, task: Task) {
    let change = |dossier: &mut Dossier| {
        (dossier.status.stage, dossier.task) = (stage, task);
        Ok(())
    };
    store.update(id(number), NOW, change).unwrap();
}

fn ids(queue: &Queue) -> BTreeSet<Sha256> {
    queue.page.applications.iter().map(Dossier::id).collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_backlog_hides_no_refusal_holder_or_stage() {
    let office = Office::new();
    let mut store = office.open().unwrap();
    fill(&office, &mut store, 0..110).await;
    assert_eq!(store.open_applications(0).unwrap().other_undecided, 10);

    fill(&office, &mut store, 110..120).await;
    change(&mut store, 119, Stage::Withdrawal, Task::New);
    change(&mut store, 118, Stage::Review, Task::FurtherCard);
    change(&mut store, 117, Stage::Installation, Task::New);
    change(&mut store, 0, Stage::Done, Task::New);
    change(&mut store, 1, Stage::Refused, Task::New);
    let (first, second) = (store.open_applications(0).unwrap(), store.open_applications(100).unwrap());
    assert_eq!(ids(&first), (2..99).chain(117..120).map(id).collect());
    assert_eq!((first.page.next, first.other_undecided, first.other_decided.len()), (Some(100), 18, 0));
    assert_eq!(ids(&second), (99..117).map(id).collect());
    assert_eq!((second.page.next, second.other_undecided, second.other_decided.len()), (None, 98, 2));
    assert_eq!(Vec::from_iter(store.ended(0).unwrap().applications.iter().map(Dossier::id)), [id(1), id(0)]);

    drop(store);
    assert_eq!(office.open().unwrap().open_applications(0).unwrap(), first, "after a restart");
}
