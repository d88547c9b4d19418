//! An archive keeps the sites' consents to its roster.

use std::fs;
use std::ops::ControlFlow;
use std::path::Path;

use warifu_protocol::{ConsentsFile, OrderCommand, Retention, RosterChain, RosterFile, StoreId};
use warifu_testkit::{World, node, node_entry_of};

use crate::directory::{CONSENTS_FILE, ROSTER_FILE};
use crate::{Archive, CheckReport, StoreArchive, StoreInfo, check};

/// Archives a chain that replaces a store with consent, and returns it with the archive's backup.
fn backed_up(mut world: World, directory: &Path) -> (RosterChain, StoreArchive) {
    let store = StoreId::new([7; 16]);
    let order = world.order(OrderCommand::ReplaceStore { node: node_entry_of(node(5), 0x77), store });
    let consents = world.consent(order.clone(), &[1, 2, 3]).consents;
    let chain = RosterChain::verify(&world.genesis, vec![order], &consents).unwrap();
    let [archive, backup] = ["archive", "backup"].map(|name| Archive::new(&directory.join(name), None));
    let info = StoreInfo { cluster: world.cluster(), node: node(5), store, number: 1 };
    archive.store(info).describe(&world.genesis, &chain, &Retention::default()).unwrap();
    archive.back_up(&backup, info.cluster, &Retention::default()).unwrap();
    (chain, backup.store(info))
}

fn checked(store: &StoreArchive) -> CheckReport {
    check(store.archive(), None, &mut |_| ControlFlow::Continue(())).unwrap()
}

#[test]
fn a_strict_clusters_copy_is_damaged_without_its_consents() {
    let directory = tempfile::tempdir().unwrap();
    let (chain, copy) = backed_up(World::founded(), directory.path());
    assert_eq!(checked(&copy).stores[0].roster, Some(chain));
    let forged = RosterFile { consents: Vec::new(), ..copy.roster().unwrap() };
    fs::write(copy.directory().join(ROSTER_FILE), serde_json::to_vec(&forged).unwrap()).unwrap();
    let problems = checked(&copy).problems.concat();
    assert!(problems.contains(ROSTER_FILE) && problems.contains("consent"), "{problems}");
}

#[test]
fn consents_beside_the_roster_file_are_read() {
    let directory = tempfile::tempdir().unwrap();
    let (chain, copy) = backed_up(World::unconverted(), directory.path());
    let RosterFile { orders, consents } = copy.roster().unwrap();
    let bare = RosterFile { orders, consents: Vec::new() };
    fs::write(copy.directory().join(ROSTER_FILE), serde_json::to_vec(&bare).unwrap()).unwrap();
    fs::write(copy.directory().join(CONSENTS_FILE), serde_json::to_vec(&ConsentsFile { consents }).unwrap()).unwrap();
    assert_eq!(checked(&copy).stores[0].roster, Some(chain));
}
