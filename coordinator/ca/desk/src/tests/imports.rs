//! The calls that an import makes, and the shared primes that it finds between runs.

use std::fs;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use der::Encode as _;
use der::asn1::UintRef;
use pkcs1::RsaPrivateKey;
use pkcs8::PrivateKeyInfo;
use tempfile::TempDir;
use warifu_api::paths;
use warifu_client::cluster::Trust;
use warifu_client::files::{MODE_SECRET, replace};
use warifu_protocol::CredentialId;
use warifu_protocol::directory::{DirectoryAnswer, DirectoryQuery};
use warifu_testkit::{DAY, MockTls, World, trial_key_der};
use warifu_threshold::rsa::SecretKey;

use super::coordinator::{Coordinator, Lie, connection};
use super::origins::{holder, import};
use crate::credential::{ClusterCheck, examine};
use crate::facts::{Asker, Memory};
use crate::rsa_keys::{KeyFiles, KeyPassphrase};
use crate::{Desk, Silent};

struct Office {
    coordinator: Coordinator,
    desk: Desk,
    directory: TempDir,
    _tls: MockTls,
}

/// The trial key with this number.
fn key(number: usize) -> RsaPrivateKey<'static> {
    PrivateKeyInfo::try_from(trial_key_der(number + 1)).expect("PKCS#8").private_key.try_into().expect("PKCS#1")
}

impl Office {
    /// Holder 1 has key 1, of which there are 20 copies.
    fn open() -> Self {
        let (world, tls, directory) = (World::present(), MockTls::default(), TempDir::new().expect("a directory"));
        let coordinator = Coordinator::of(&world, &tls);
        let asker = Asker { memory: Some(Memory(directory.path().to_owned())), warn: |_| {} };
        let desk = Desk::new(Trust::founded(world.genesis), connection(&tls, &[&coordinator]), asker, DAY);
        let office = Self { coordinator, desk, directory, _tls: tls };
        office.import(1);
        office.coordinator.cluster().change(|world| {
            let record = world.credential(holder(1).credential);
            (100..120).for_each(|number| world.put_credential(CredentialId::new([number; 16]), &record));
        });
        office
    }

    fn import(&self, number: u8) {
        self.coordinator.cluster().change(|world| import(world, number));
    }

    /// Examines a key with a prime of each of these trial keys, and returns its faults.
    async fn examine(&self, [first, second]: [usize; 2], check: ClusterCheck) -> String {
        let mut mixed = RsaPrivateKey { prime2: key(second).prime2, ..key(first) };
        let secret = SecretKey::from_primes(mixed.prime1.as_bytes(), mixed.prime2.as_bytes()).expect("a key");
        let (modulus, path) = (secret.public_key().modulus(), self.directory.path().join("dr-9.key"));
        mixed.modulus = UintRef::new(&modulus).expect("a number");
        replace(&path, &mixed.to_der().expect("DER"), MODE_SECRET).expect("writes");
        self.coordinator.forget_calls();
        let passphrase = KeyPassphrase::Prompt(|| Err(std::io::Error::other("nobody to ask")));
        let files = KeyFiles { keys: vec![path], list: None, as_written: false, certificates: Vec::new(), passphrase };
        let found = examine(&self.desk, &files, (None, Some(&holder(9).subject)), check, &Silent).await.expect("read");
        assert!(found.is_online);
        found.faults.iter().map(ToString::to_string).collect()
    }

    /// Checks that a key with a prime of this holder's is refused. Returns the calls to the directory and for credentials.
    async fn finds_prime_of(&self, number: usize) -> (usize, usize) {
        let faults = self.examine([number, 0], ClusterCheck::Required).await;
        assert!(faults.contains("shares a prime") && faults.contains(&format!("holder dr-{number}")), "{faults}");
        let read = self.coordinator.calls(paths::CREDENTIALS) + self.coordinator.calls(paths::CREDENTIAL);
        (self.coordinator.calls(paths::DIRECTORY), read)
    }
}

#[tokio::test]
async fn shared_primes_are_found_without_reading_a_known_key_again() {
    let office = Office::open();
    assert_eq!(office.finds_prime_of(1).await, (4, 1));
    assert_eq!(office.finds_prime_of(1).await, (2, 0), "a count and a lookup");

    assert_eq!(office.examine([2, 0], ClusterCheck::DryRun).await, "");
    assert_eq!(office.examine([2, 2], ClusterCheck::Required).await, "");
    assert_eq!(office.examine([2, 2], ClusterCheck::Required).await, "", "a key is not compared with itself");
    assert!(office.examine([2, 0], ClusterCheck::DryRun).await.contains("of an earlier import"));
    office.import(2);
    assert_eq!(office.finds_prime_of(2).await, (3, 0), "one more lookup, for the expected key");

    office.import(3);
    assert_eq!(office.finds_prime_of(3).await, (4, 1), "another desk's key");
    assert_eq!(office.coordinator.calls(paths::CREDENTIALS), 0);

    let path = Memory(office.directory.path().to_owned()).keys_file(office.desk.cluster.cluster);
    let mut kept = fs::read(&path).expect("a file");
    let place = |number: UintRef<'_>| kept.windows(16).position(|window| *window == number.as_bytes()[..16]);
    assert_eq!([key(2).prime1, key(2).prime2, key(2).modulus].map(place), [None; 3]);
    let damaged = place(key(3).modulus).expect("its modulus");
    kept[damaged] ^= 1;
    fs::write(&path, kept).expect("writes");
    assert_eq!(office.finds_prime_of(3).await, (4, 1));
}

#[tokio::test]
async fn the_same_count_under_another_roster_is_not_the_same_keys() {
    let (before, after) = (Office::open(), Office::open());
    before.import(2);
    after.import(3);
    let mut known = crate::credential::KnownKeys::default();
    for (office, revision, number) in [(&before, 1, 2), (&after, 2, 3)] {
        known.update(office.desk.sites().expect("a client"), Some(revision)).await.expect("updated");
        assert!(known.moduli().iter().any(|modulus| modulus == key(number).modulus.as_bytes()));
    }

    // A key that the coordinator lists, but does not show.
    after.coordinator.cluster().change(|world| {
        let mut record = world.credential(holder(3).credential);
        record.key.as_mut().expect("a key").group_key = [7; 32];
        world.put_credential(holder(4).credential, &record);
    });
    assert!(known.update(after.desk.sites().expect("a client"), Some(2)).await.is_err());
}

#[tokio::test]
async fn an_import_waits_for_the_index() {
    let office = Office::open();
    office.finds_prime_of(1).await;
    let is_indexing = Arc::new(AtomicBool::new(true));
    let next_search = Arc::clone(&is_indexing);
    let is_search = |query| !matches!(query, DirectoryQuery::LookUp(_));
    let answer = move |query| {
        (is_search(query) && next_search.swap(false, Ordering::Relaxed)).then_some(DirectoryAnswer::Indexing)
    };
    office.coordinator.lie(paths::DIRECTORY, Lie::answers(answer));
    assert_eq!(office.finds_prime_of(1).await, (3, 0));
    assert!(!is_indexing.load(Ordering::Relaxed));
}
