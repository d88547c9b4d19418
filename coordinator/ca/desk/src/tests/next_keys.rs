//! Next keys: their orders, CSRs and switches, and the other workflows after a switch.

mod person;
mod work;

use std::time::Duration;

use parking_lot::Mutex;
use rcgen::PublicKeyData as _;
use warifu_api::{OriginsAnswer, paths};
use warifu_client::clock::now;
use warifu_client::files::{MODE_SECRET, replace};
use warifu_client::keys::{OfficerKey, OfficerKeyFile, Passphrase};
use warifu_coordinator_testkit::{OfficerFiles, PASSPHRASE};
use warifu_core::registry::KeyReads as _;
use warifu_pki::Certificate;
use warifu_protocol::key_directory::{OriginKind, RSA_2048_ENDS};
use warifu_protocol::renewal::{CredentialKeys, KeyHandle, NextKeyOrder};
use warifu_protocol::{Blob, CredentialId, OfficerRole, OrderCommand, UnixMillis};
use warifu_testkit::{Ca, DAY, MockTls, World, set_validity, trial_key, trial_key_der, trial_key_pair};
use warifu_threshold::rsa::KeySize::{self, Rsa2048, Rsa3072, Rsa4096};

use super::coordinator::{Coordinator, Lie, Lying as _, desk};
use super::key_facts::csr;
use super::origins::{holder, holders, import};
use super::results::{approved, by};
use crate::batch::Status::{self, AlreadyDone, AwaitsBackup, Done, InInbox, Invalid, NotSent, Planned, Unknown};
use crate::batch::{
    BatchRequest, CsrKey, Holders, Input, LicenceNote, Line, List, await_ordered_keys, fetch_csrs, plan_csrs,
};
use crate::credential::{ClusterCheck, ImportStatus, ImportedFile, KnownKeys, examine, statuses};
use crate::directory::Tabular as _;
use crate::facts::Sites;
use crate::inbox::{Inbox, Scope};
use crate::orders::{HolderLookup, OrderError, OrderFile, await_next_keys};
use crate::person::CredentialDetails;
use crate::renewal::{CountNote, KeyNote, KeySummary, OwedRevocation, counts_to_show};
use crate::rsa_keys::{KeyFiles, KeyPassphrase};
use crate::{Desk, Silent, StopWait};

/// Holder 1 has imported trial key 1, and holder 2 has generated trial key 2. Both are certified.
struct Office {
    ca: Ca,
    officers: OfficerFiles,
    coordinator: Coordinator,
    desk: Desk,
    tls: MockTls,
}

fn id(number: u8) -> CredentialId {
    holder(number).credential
}

fn handle(key: u8) -> KeyHandle {
    KeyHandle::new([0xf0 + key; 16])
}

fn next_keys(numbers: &[u8], size: Option<KeySize>) -> BatchRequest {
    BatchRequest::NextKeys { holders: holders(numbers), size }
}

fn install(certificate: &Blob) -> BatchRequest {
    install_with(certificate, false)
}

fn install_with(certificate: &Blob, change_licence: bool) -> BatchRequest {
    let files = vec![Input { name: "issued.der".to_owned(), bytes: certificate.0.clone() }];
    BatchRequest::Certificates { files, intermediates: Vec::new(), change_licence }
}

/// Compares each line's status, and a part of its detail.
#[track_caller]
fn assert_lines(lines: &[Line], expected: &[(Status, &str)]) {
    let fit = lines
        .iter()
        .zip(expected)
        .all(|(line, (status, text))| line.status == *status && line.detail.en.contains(text));
    assert!(fit && lines.len() == expected.len(), "expected {expected:?}, got {lines:#?}");
}

impl Office {
    fn open() -> Self {
        let mut world = World::present();
        let officers = OfficerFiles::join(&mut world, &[("desk-1", OfficerRole::Operator)]);
        world.must_load_list(&world.signing_ca.crl(1, world.now, &[]), 1);
        import(&mut world, 1);
        world.generate_as_if(holder(2), 2);
        let tls = MockTls::default();
        let coordinator = Coordinator::of(&world, &tls);
        let desk = desk(&world, &tls, &[&coordinator]);
        let office = Self { ca: world.signing_ca, officers, coordinator, desk, tls };
        for number in [1, 2] {
            let certificate = office.certificate_until(number, number, now().plus(u64::from(number) * 10 * DAY));
            office.order(OrderCommand::InstallCertificate {
                credential: id(number),
                certificate,
                intermediates: Vec::new(),
            });
        }
        office
    }

    /// Returns a copy of the sites' state.
    fn world(&self) -> World {
        self.coordinator.cluster().world().clone()
    }

    /// Changes the state without the desk.
    fn change<T>(&self, change: impl FnOnce(&mut World) -> T) -> T {
        self.coordinator.cluster().change(change)
    }

    fn order(&self, command: OrderCommand) {
        self.change(|world| world.must_order(command));
    }

    fn generate(&self, number: u8, key: u8) {
        self.change(|world| world.next_key_as_if(id(number), handle(key), key.into()));
    }

    fn switch(&self, number: u8, key: u8) {
        self.generate(number, key);
        self.order(switch_to(number, key, self.certificate(number, key)));
    }

    fn certificate(&self, number: u8, key: u8) -> Blob {
        self.certificate_until(number, key, now().plus(DAY))
    }

    /// Certifies a trial key for a holder, with the key's number as the serial number.
    fn certificate_until(&self, number: u8, key: u8, ends: UnixMillis) -> Blob {
        let pair = trial_key_pair(usize::from(key) + 1);
        self.ca.certify(key.into(), pair.der_bytes(), &holder(number).subject, "Medical Doctor", |params| {
            set_validity(params, now().min(ends).minus(DAY), ends);
        })
    }

    fn hide_proofs(&self) {
        self.coordinator.lie(paths::ORIGINS, Lie::says(OriginsAnswer { proofs: Vec::new() }));
    }

    fn sites(&self) -> &Sites {
        self.desk.sites().expect("a client")
    }

    fn keys(&self, number: u8) -> CredentialKeys {
        self.world().store.credential_keys(id(number)).expect("a state")
    }

    async fn plan(&self, request: BatchRequest) -> Vec<Line> {
        self.desk.plan_batch(request, &Silent).await.expect("a plan").lines
    }

    /// Runs a batch with all its approvals.
    async fn run(&self, request: BatchRequest) -> Vec<Line> {
        let batch = approved(&self.world(), &self.desk, request).await;
        batch.run(&self.desk, by(Vec::new()), StopWait::No, &Silent).await.expect("a report").lines
    }

    fn operator(&self) -> OfficerKey {
        let passphrase = Passphrase::new(PASSPHRASE.to_owned()).expect("long enough");
        OfficerKeyFile::read(&self.officers.key_file("desk-1")).and_then(|file| file.open(&passphrase)).expect("a key")
    }

    /// Runs a batch with the operator's key alone.
    async fn post(&self, request: BatchRequest) -> Vec<Line> {
        let batch = self.desk.plan_batch(request, &Silent).await.expect("a plan");
        batch.run(&self.desk, by(vec![self.operator()]), StopWait::No, &Silent).await.expect("a report").lines
    }

    async fn summary(&self, number: u8) -> KeySummary {
        CredentialDetails::of_credential(self.sites(), id(number)).await.expect("a view").keys
    }

    async fn open_orders(&self) -> usize {
        Inbox::of(&self.desk).expect("an inbox").list(Scope::Open).await.expect("a list").len()
    }

    async fn export(&self, holders: Holders, files: &mut Vec<Input>) -> Vec<Line> {
        let lines = plan_csrs(self.sites(), holders, CsrKey::Next, files).await.expect("a plan");
        let files = Mutex::new(files);
        let save = |file: Input| {
            files.lock().push(file);
            Ok(())
        };
        fetch_csrs(self.sites(), lines, CsrKey::Next, &save, &Silent).await.expect("a report").lines
    }

    /// Returns what an approver reads about the holders and their keys.
    async fn review(&self, command: OrderCommand) -> String {
        let orders = [OrderFile::from(self.change(|world| world.order(command)))];
        let lookup = HolderLookup::ask(&self.desk, &orders, &[]).await.expect("no files");
        let review = self.desk.review(&orders[0], &lookup);
        review.keys.iter().map(ToString::to_string).chain(review.holders).collect()
    }

    async fn owed(&self) -> Vec<OwedRevocation> {
        OwedRevocation::all(self.sites()).await.expect("a list")
    }
}

fn switch_to(number: u8, key: u8, certificate: Blob) -> OrderCommand {
    OrderCommand::SwitchKey { credential: id(number), key: handle(key), certificate, intermediates: Vec::new() }
}

#[tokio::test]
async fn holder_gets_single_cancellable_next_key() {
    let office = Office::open();
    office.order(OrderCommand::Revoke { credential: id(1) });
    assert!(office.desk.plan_batch(next_keys(&[2], Some(Rsa4096)), &Silent).await.is_err());
    let ordered = office.run(next_keys(&[1, 2], Some(Rsa3072))).await;
    assert_lines(&ordered, &[(Invalid, "revoked"), (Done, "")]);
    assert_eq!(office.keys(2).next.map(|next| next.bits), Some(3072));
    for (size, status) in [(Some(Rsa3072), AlreadyDone), (None, AlreadyDone), (Some(Rsa2048), Invalid)] {
        assert_lines(&office.run(next_keys(&[2], size)).await, &[(status, "rsa-3072")]);
    }
    assert_lines(&office.export(holders(&[2]), &mut Vec::new()).await, &[(NotSent, "not ready")]);
    for status in [Done, AlreadyDone] {
        assert_lines(&office.run(BatchRequest::CancelNextKeys(holders(&[2]))).await, &[(status, "")]);
    }
    let waited = await_ordered_keys(office.sites(), &ordered, &Silent).await;
    assert!(matches!(waited, Err(OrderError::Renewal(_))), "{waited:?}");
    assert_lines(&office.run(next_keys(&[2], None)).await, &[(Done, "")]);
    assert_eq!(office.keys(2).next.map(|next| next.bits), Some(2048));
}

#[tokio::test]
async fn a_repeated_list_orders_nothing_twice() {
    let office = Office::open();
    office.switch(1, 3);
    for _ in 0..2 {
        assert_lines(&office.post(next_keys(&[1, 2], None)).await, &[(AlreadyDone, "switched"), (InInbox, "")]);
        assert_eq!(office.open_orders().await, 1);
    }
    assert_lines(&office.plan(next_keys(&[1], None)).await, &[(Planned, "")]);
    assert_lines(&office.plan(next_keys(&[1, 2], Some(Rsa3072))).await, &[(Planned, ""); 2]);
    office.order(OrderCommand::Suspend { credential: id(1) });
    assert_lines(&office.plan(next_keys(&[1, 2], None)).await, &[(Invalid, "name her alone"), (Planned, "")]);
}

#[tokio::test]
async fn a_selection_by_size_origin_or_end_rests_on_facts() {
    let office = Office::open();
    let selection = |suite: &str, origin, days: u64| BatchRequest::NextKeys {
        holders: Holders::to_renew(Some(suite.to_owned()), origin, Some(now().plus(days * DAY))),
        size: Some(Rsa3072),
    };
    for (request, expected) in [
        (selection("rsa-2048", None, 30), "dr-1dr-2"),
        (selection("rsa-3072", None, 30), ""),
        (selection("rsa", Some(OriginKind::Generated), 30), "dr-2"),
        (selection("rsa", None, 15), "dr-1"),
    ] {
        let planned = office.plan(request).await.into_iter().filter(|line| line.status == Planned);
        assert_eq!(planned.map(|line| line.id).collect::<String>(), expected);
    }
    office.coordinator.pretend(office.world());
    office.generate(1, 3);
    office.order(switch_to(1, 3, office.certificate_until(1, 3, now().plus(20 * DAY))));
    for request in [selection("rsa", Some(OriginKind::Imported), 30), selection("rsa", None, 15)] {
        assert_lines(&office.plan(request).await, &[(Invalid, "does not meet the conditions")]);
    }
}

#[tokio::test]
async fn csr_needs_next_key_with_proof_of_origin() {
    let office = Office::open();
    let mut files = Vec::new();
    office.generate(1, 3);
    let awaited = |key| [NextKeyOrder { credential: id(1), holder: holder(1).holder, key: handle(key) }];
    office.coordinator.cluster().hand_out_shares();
    office.hide_proofs();
    let lines = office.export(holders(&[1, 2]), &mut files).await;
    assert_lines(&lines, &[(Unknown, "proof of origin"), (Invalid, "no next key")]);
    assert!(await_next_keys(office.sites(), &awaited(3), &Silent).await.is_err());
    office.coordinator.stop_lying(paths::ORIGINS);
    await_next_keys(office.sites(), &awaited(3), &Silent).await.expect("proved");
    assert!(await_next_keys(office.sites(), &awaited(4), &Silent).await.is_err());
    office.coordinator.lie(paths::CSR, Lie::says(csr(id(1), &holder(1).subject, 1)));
    office.export(holders(&[1]), &mut files).await;
    assert!(files.is_empty());

    office.coordinator.stop_lying(paths::CSR);
    for status in [Done, AlreadyDone] {
        assert_lines(&office.export(Holders::with_next_key(None), &mut files).await, &[(status, "")]);
    }
    let present = plan_csrs(office.sites(), holders(&[1]), CsrKey::Present, &[]).await.expect("a plan");
    assert_lines(&present, &[(Planned, "has a next key")]);
    office.order(switch_to(1, 3, office.certificate(1, 3)));
    assert_lines(&office.export(holders(&[1]), &mut files).await, &[(AlreadyDone, "")]);
    office.generate(1, 4);
    assert_lines(&office.export(holders(&[1]), &mut files).await, &[(Invalid, "remove it")]);
}

#[tokio::test]
async fn only_the_next_keys_certificate_switches() {
    let office = Office::open();
    office.generate(1, 3);
    office.order(OrderCommand::CancelNextKey { credential: id(1), key: handle(3) });
    office.generate(1, 4);
    for (number, key, text) in [(1, 3, "was cancelled"), (1, 5, "no credential has"), (2, 4, "its key belongs to")] {
        assert_lines(&office.run(install(&office.certificate(number, key))).await, &[(Invalid, text)]);
    }
    assert_eq!(office.coordinator.calls(paths::ORDERS), 0);
    let present = office.certificate_until(1, 1, now().plus(30 * DAY));
    assert_lines(&office.run(install(&present)).await, &[(Done, "")]);
    assert_eq!(office.keys(1).in_use, id(1));

    let next = office.certificate(1, 4);
    assert_lines(&office.post(install(&next)).await, &[(Done, "as superseded")]);
    assert_eq!(office.keys(1).in_use, handle(4));
    assert_lines(&office.run(install(&next)).await, &[(AlreadyDone, "")]);
    assert_lines(&office.run(install(&present)).await, &[(Invalid, "former key")]);

    office.coordinator.cluster().hand_out_shares();
    office.sites().csr_of(id(1)).await.expect("the key in use is certified again");
    let long = office.certificate_until(1, 4, RSA_2048_ENDS.max(now()).plus(2 * DAY));
    assert_lines(&office.run(install(&long)).await, &[(Done, "past 2030")]);
    assert!(office.summary(1).await.notes.contains(&KeyNote::Past2030));
    for bits in [2048, 3072] {
        let keys = vec![NextKeyOrder { credential: id(1), holder: holder(1).holder, key: handle(5) }];
        let text = office.review(OrderCommand::GenerateNextKeys { keys, bits }).await;
        assert_eq!(text.contains("another switch"), bits == 2048, "{text}");
    }
    let batch = office.desk.plan_batch(next_keys(&[1], None), &Silent).await.expect("a plan");
    assert_lines(&batch.lines, &[(Planned, "another switch")]);
    office.hide_proofs();
    assert!(office.sites().csr_of(id(1)).await.is_err(), "her key is no longer an imported one");
}

#[tokio::test]
async fn a_switch_waits_in_the_inbox_for_a_backup() {
    let office = Office::open();
    office.change(World::back_up);
    office.generate(2, 3);
    let certificate = office.certificate(2, 3);
    for _ in 0..2 {
        assert_lines(&office.post(install(&certificate)).await, &[(AwaitsBackup, "the nodes switch once")]);
        assert_eq!((office.open_orders().await, office.keys(2).in_use), (1, id(2)));
    }
    assert!(office.summary(2).await.notes.contains(&KeyNote::NotBackedUp));
    office.change(World::back_up);
    assert_lines(&office.post(install(&certificate)).await, &[(Done, "")]);
    assert_eq!((office.open_orders().await, office.keys(2).in_use), (0, handle(3)));
}

#[tokio::test]
async fn a_switch_that_only_the_coordinator_keeps_is_not_called_waiting() {
    let mut office = Office::open();
    office.change(World::back_up);
    office.generate(2, 3);
    office.coordinator.pretend(office.world());
    office.desk.connection.timeout = Duration::from_secs(10);
    assert_lines(&office.post(install(&office.certificate(2, 3))).await, &[(Unknown, "do not confirm")]);
}

#[tokio::test]
async fn an_approver_is_warned_of_another_holder_or_key() {
    let office = Office::open();
    office.generate(2, 3);
    let named = |number| OrderCommand::GenerateNextKeys {
        keys: vec![NextKeyOrder { credential: id(1), holder: holder(number).holder, key: handle(4) }],
        bits: 3072,
    };
    let until = |ends| switch_to(2, 3, office.certificate_until(2, 3, ends));
    for (command, expected, absent) in [
        (named(1), "rsa-2048, imported", "DO NOT"),
        (named(2), "DO NOT APPROVE: the order names holder dr-2", "NOT CHECKED"),
        (until(RSA_2048_ENDS.minus(1000)), "waits for its certificate", "past 2030"),
        (until(RSA_2048_ENDS), "past 2030", "must revoke"),
        (switch_to(2, 4, office.certificate(2, 3)), "is not the next key", "NOT CHECKED"),
        (switch_to(2, 3, office.certificate(2, 2)), "is not the next key", "NOT CHECKED"),
        (switch_to(2, 3, office.certificate(2, 1)), "neither the present nor the next", "NOT CHECKED"),
        (OrderCommand::CancelNextKey { credential: id(9), key: handle(3) }, "have not signed which keys", "present"),
    ] {
        let text = office.review(command).await;
        assert!(text.contains(expected) && !text.contains(absent), "{expected}: {text}");
    }
    office.order(OrderCommand::Suspend { credential: id(2) });
    let text = office.review(switch_to(2, 3, office.certificate(2, 3))).await;
    assert!(text.contains("stays suspended") && text.contains("must revoke"), "{text}");
}

#[tokio::test]
async fn the_ca_owes_a_revocation_unless_the_switch_was_routine() {
    let office = Office::open();
    office.switch(1, 3);
    office.switch(2, 4);
    office.order(OrderCommand::Suspend { credential: id(2) });
    office.switch(2, 5);
    let owed = office.owed().await;
    let causes = Vec::from_iter(owed.iter().map(|one| format!("{} {}", one.serial.trim_start_matches('0'), one.cause)));
    assert_eq!(causes, ["1 former key", "4 former key"]);
    assert!(owed[0].cells().concat().contains("superseded, unless leaked"));
    let counts = CountNote::all_of(&counts_to_show(office.sites().client()).await.expect("counts"));
    assert_eq!(counts[0].to_string(), "keys by size: 2 × rsa-2048 (0 imported or dealt)");
    assert!(counts.contains(&CountNote::Revocations { count: 2 }), "{counts:?}");
    let [_, certificate, shares] = office.summary(1).await.former[0].lines();
    assert!(certificate.en.contains("MUST REVOKE") && shares.en.contains("no receipt"), "{certificate:?} {shares:?}");

    let crl = office.ca.crl(2, now().plus(1000), &[1]);
    office.change(|world| {
        world.now = world.now.plus(1000);
        world.must_load_list(&crl, 2);
    });
    assert_eq!(office.owed().await, owed[1..]);
}

#[tokio::test]
async fn an_import_knows_a_former_key() {
    let office = Office::open();
    office.generate(1, 3);
    office.change(World::back_up);
    office.order(switch_to(1, 3, office.certificate(1, 3)));
    let mut known = KnownKeys::default();
    known.update(office.sites(), Some(1)).await.expect("updated");
    assert_eq!(known.moduli(), [trial_key(1).public_key().modulus()]);

    let directory = tempfile::tempdir().expect("a directory");
    let path = directory.path().join("dr-1.key");
    replace(&path, trial_key_der(2), MODE_SECRET).expect("writes");
    let passphrase = KeyPassphrase::Prompt(|| Err(std::io::Error::other("nobody to ask")));
    let files = KeyFiles { keys: vec![path], list: None, as_written: false, certificates: Vec::new(), passphrase };
    let subject = holder(1).subject;
    let found =
        examine(&office.desk, &files, (None, Some(&subject)), ClusterCheck::Required, &Silent).await.expect("read");
    assert_eq!(found.faults.iter().map(ToString::to_string).collect::<String>(), "");
    let former = || ImportedFile::from(&found.imported[0]);
    let files = [former(), ImportedFile { key: [9; 32].into(), ..former() }];
    for is_destroyed in [false, true] {
        let found = statuses(&office.desk, &files, false).await.expect("facts");
        assert_eq!(found, [ImportStatus::Former { is_destroyed }, ImportStatus::NotHeld]);
        office.change(World::back_up);
    }
}

#[tokio::test]
async fn a_cancellation_that_comes_after_the_switch_is_not_done() {
    let office = Office::open();
    office.switch(1, 3);
    assert_lines(&office.run(BatchRequest::CancelNextKeys(holders(&[1]))).await, &[(Invalid, "in use since")]);
}

#[tokio::test]
async fn the_present_keys_certificate_warns_that_nothing_will_switch() {
    let office = Office::open();
    office.generate(2, 3);
    for (number, key, warns) in [(2, 2, true), (2, 3, false), (1, 1, false)] {
        let certificate = office.certificate_until(number, key, now().plus(30 * DAY));
        let lines = office.plan(install(&certificate)).await;
        assert_lines(&lines, &[(Planned, "")]);
        assert_eq!(lines[0].detail.en.contains("although the holder has a next key"), warns, "{lines:#?}");
    }
}

#[tokio::test]
async fn another_licence_is_installed_only_when_asked_for() {
    let office = Office::open();
    office.generate(2, 3);
    for (number, key) in [(1, 1), (2, 3)] {
        let pair = trial_key_pair(key + 1);
        let other = office.ca.certify(70 + key as u64, pair.der_bytes(), &holder(number).subject, "Pharmacist", |_| {});
        assert_lines(
            &office.run(install(&other)).await,
            &[(Invalid, "from Medical Doctor to Pharmacist: have the CA")],
        );
        let parsed = Certificate::parse(other.as_slice()).expect("a certificate");
        assert!(matches!(office.desk.licence_change(id(number), &parsed).await, Some(LicenceNote::Changes { .. })));

        // The coordinator shows the new certificate as the installed one.
        let true_record = office.world().credential(id(number));
        let mut record = true_record.clone();
        record.certificate.as_mut().expect("installed").der = other.clone();
        office.change(|world| world.put_credential(id(number), &record));
        assert_lines(&office.run(install(&other)).await, &[(Invalid, "NOT COMPARED")]);
        office.change(|world| world.put_credential(id(number), &true_record));

        assert_lines(&office.run(install_with(&other, true)).await, &[(Done, "CHANGES the licence")]);
        assert_lines(&office.run(install(&other)).await, &[(AlreadyDone, "")]);
    }
}

#[tokio::test]
async fn a_list_of_people_without_identifiers_is_told_its_missing_column() {
    let office = Office::open();
    let revoke = |text: &str| {
        let input = Input { name: "list.csv".to_owned(), bytes: text.into() };
        BatchRequest::Revoke { holders: Holders::List(List { input, as_written: false }), reason: None }
    };
    let planned = office.desk.plan_batch(revoke("資格,登録番号,氏名,理由\n医師,1,髙橋 花子,退職\n"), &Silent).await;
    assert!(planned.is_err_and(|error| error.to_string().contains("(加入者ID) is missing")));
    assert_lines(&office.plan(revoke("dr-1,退職\n")).await, &[(Planned, "")]);
}

#[tokio::test]
async fn next_key_has_the_size_of_the_key_rule_unless_the_officer_names_one() {
    let mut office = Office::open();
    office.desk.cluster.strict.as_mut().expect("a strict cluster").key_rules.rsa_bits =
        warifu_protocol::RsaBits::Rsa3072;
    for (size, expected) in [(None, "rsa-2048 → rsa-3072"), (Some(Rsa2048), "rsa-2048 → rsa-2048")] {
        let lines = office.plan(next_keys(&[1], size)).await;
        assert!(lines[0].action.en.ends_with(expected), "{lines:#?}");
    }
}
