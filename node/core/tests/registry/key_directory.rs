//! Facts, searches and counts about the keys of credentials.

use warifu_core::directory::{HolderIndex, answer, changed_credentials, next_key_view};
use warifu_core::registry::{self, Overlay};
use warifu_protocol::directory::{DirectoryAnswer, DirectoryQuery, Lookup, Search};
use warifu_protocol::facts::{Answer, Question};
use warifu_protocol::key_directory::{
    KEY_ROWS_MAX, KeyCounts, KeyFilter, KeysRow, NextKeyStage, OriginKind, RSA_2048_ENDS, runs_past_2030,
};
use warifu_protocol::{Command, CredentialId, OrderCommand, Origin, SubjectFields};
use warifu_testkit::World;

use crate::backups::complete_open_point;
use crate::directory::index_of;
use crate::next_keys::{NEXT, switch};
use crate::recovery_orders::with_rsa_key;
use crate::support::{Steps as _, fact_of};

fn row(world: &World, credential: CredentialId) -> Option<Box<KeysRow>> {
    let Answer::Keys(row) = fact_of(world, Question::Keys(credential)) else { panic!("another answer") };
    row
}

fn ask(world: &World, query: &DirectoryQuery) -> Option<DirectoryAnswer> {
    answer(&world.store, &index_of(world), query).unwrap()
}

fn query(filter: KeyFilter, limit: u16) -> DirectoryQuery {
    DirectoryQuery::Keys { search: Search::default(), filter, after: None, limit }
}

/// Returns the conditions that find the only credential.
fn found_by(world: &World) -> Vec<&'static str> {
    let any = KeyFilter::default;
    let filters = [
        ("imported", KeyFilter { origin: Some(OriginKind::Imported), ..any() }),
        ("generated", KeyFilter { origin: Some(OriginKind::Generated), ..any() }),
        ("no next", KeyFilter { next: Some(NextKeyStage::Absent), ..any() }),
        ("queued", KeyFilter { next: Some(NextKeyStage::Queued), ..any() }),
        ("ready", KeyFilter { next: Some(NextKeyStage::Generated), ..any() }),
        ("former", KeyFilter { has_former: true, ..any() }),
        ("owed", KeyFilter { owes_revocation: true, ..any() }),
        ("2030", KeyFilter { past_2030: true, ..any() }),
    ];
    let finds =
        |filter| matches!(ask(world, &query(filter, 1)), Some(DirectoryAnswer::Keys(page)) if page.rows.len() == 1);
    filters.into_iter().filter_map(|(name, filter)| finds(filter).then_some(name)).collect()
}

fn counts(world: &World) -> KeyCounts {
    let Some(DirectoryAnswer::KeyCounts(counts)) = ask(world, &DirectoryQuery::KeyCounts) else { panic!("no counts") };
    counts
}

/// Returns a cluster with one imported key, whose certificate runs past 2030.
fn with_imported_key() -> (World, CredentialId) {
    let (mut world, credential) = with_rsa_key();
    let mut record = world.credential(credential);
    record.origin = Origin::Imported { order: record.enrolled_by, officers: Vec::new() };
    record.certificate.as_mut().unwrap().not_after = RSA_2048_ENDS;
    world.put_credential(credential, &record);
    (world, credential)
}

#[test]
fn directory_tracks_replacement_of_imported_key() {
    let (mut world, credential) = with_imported_key();
    let one = KeyCounts { suites: [("rsa-2048".to_owned(), 1)].into(), ..KeyCounts::default() };
    let imported = KeyCounts { once_whole: 1, past_2030: 1, ..one.clone() };
    assert_eq!((found_by(&world), counts(&world)), (vec!["imported", "no next", "2030"], imported.clone()));

    let order = Command::Order(world.next_key_order(&[(credential, NEXT)], 2048));
    let mut trial = Overlay::new(&world.store);
    registry::apply(&mut trial, 1_000, &world.entry(order.clone())).unwrap();
    assert!(
        changed_credentials(&world.store, &trial.into_changes()).unwrap().contains(&credential),
        "a running node's index would miss it"
    );
    world.must(order);
    assert_eq!(found_by(&world), ["imported", "queued", "2030"]);
    assert_eq!(counts(&world), KeyCounts { next_queued: 1, ..imported.clone() });
    world.generate_queued(1);
    assert_eq!(found_by(&world), ["imported", "ready", "2030"]);
    assert_eq!(counts(&world), KeyCounts { next_generated: 1, ..imported });

    switch(&mut world, credential);
    assert_eq!(found_by(&world), ["generated", "no next", "former", "owed"]);
    assert_eq!(counts(&world), KeyCounts { owing_revocation: 1, ..one });
    let row = row(&world, credential).unwrap();
    let by_former_key = DirectoryQuery::LookUp(vec![Lookup::Key(row.keys.former[0].key)]);
    assert_eq!(ask(&world, &by_former_key), Some(DirectoryAnswer::Found(vec![vec![row.holder]])));

    world.must_order(OrderCommand::Destroy { credential });
    assert_eq!(found_by(&world), ["former", "owed"]);
    assert_eq!(counts(&world), KeyCounts { owing_revocation: 1, ..KeyCounts::default() });
    world.must_load_list(&world.signing_ca.crl(2, world.now, &[70]), 2);
    assert_eq!(found_by(&world), ["former", "owed"], "the destroyed key's certificate is still valid");
}

#[test]
fn no_revocation_is_owed_for_a_certificate_that_has_expired() {
    let (mut world, credential) = with_imported_key();
    world.switch_as_if(credential, NEXT, 1);
    world.pass_to(RSA_2048_ENDS.plus(1));
    assert_eq!(counts(&world).owing_revocation, 0);
}

#[test]
fn only_rsa_2048_ends_with_2030_in_japan() {
    assert_eq!(RSA_2048_ENDS.format_in_japan("%F %T"), "2031-01-01 00:00:00");
    assert!(!runs_past_2030("rsa-2048", RSA_2048_ENDS.minus(1)) && !runs_past_2030("rsa-3072", RSA_2048_ENDS));
}

#[test]
fn bounded_key_search_waits_for_index() {
    let world = World::founded();
    assert_eq!([0, KEY_ROWS_MAX + 1].map(|limit| ask(&world, &query(KeyFilter::default(), limit))), [None, None]);
    for query in [query(KeyFilter::default(), 1), DirectoryQuery::KeyCounts] {
        assert_eq!(answer(&world.store, &HolderIndex::default(), &query).unwrap(), Some(DirectoryAnswer::Indexing));
    }
}

#[test]
fn the_fact_says_whether_a_complete_point_has_the_next_key() {
    let (mut world, credential) = with_rsa_key();
    world.open_point(1);
    world.next_key_as_if(credential, NEXT, 1);
    assert_eq!(row(&world, NEXT), None);
    for expected in [None, Some(false), Some(true)] {
        assert_eq!(row(&world, credential).unwrap().is_next_backed_up, expected);
        complete_open_point(&mut world);
        world.open_point(1);
    }
}

#[test]
fn the_view_for_a_next_csr_has_the_present_name() {
    let (mut world, credential) = with_rsa_key();
    assert_eq!(next_key_view(&world.store, credential).unwrap(), None);
    let proof = world.next_key_as_if(credential, NEXT, 1);
    let subject = SubjectFields::new("JP", None, "Hanako Suzuki", "70").unwrap();
    world.must_order(OrderCommand::Rename { credential, subject: subject.clone() });
    let view = next_key_view(&world.store, credential).unwrap().unwrap();
    assert_eq!(
        (view.credential, view.epoch, view.subject, view.version),
        (NEXT, proof.epoch, subject, world.credential(credential).version)
    );
}

#[test]
fn the_fact_has_the_size_of_a_queued_first_key() {
    let (mut world, generated) = with_rsa_key();
    let queued = crate::support::enrolment(71, "queued");
    let order = world.generation_order(vec![queued.clone()], 3072);
    world.must(Command::Order(order));
    assert_eq!([generated, queued.credential].map(|id| row(&world, id).unwrap().queued_bits), [None, Some(3072)]);
}
