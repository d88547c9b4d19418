//! Five sites that sign, refresh and repair while a holder goes from one RSA key to the next.

use warifu_core::registry::{CredentialRecord, KeyReads as _, RsaRefreshStep};
use warifu_core::signer::{self, CheckContext, CheckError, CheckedWork, MonotonicMillis};
use warifu_core::site::ShredWatch;
use warifu_core::site::holds::Holds;
use warifu_pki::render_csr;
use warifu_protocol::renewal::KeyHandle;
use warifu_protocol::wire::{NotYet, SignAnswer, SignItem, SignWork};
use warifu_protocol::{
    CredentialId, DocumentDigest, DocumentKind, OrderCommand, Request, SessionId, SignedRequest, StopCommand,
};
use warifu_testkit::sites::Sites;
use warifu_testkit::{Card, DESK, TestSigner, name, node, session_key};

use crate::next_keys::{NEXT, order_next, switch};
use crate::rsa_sites::{self, Refreshes as _};
use crate::support::{Steps as _, install};

const SIGNERS: [u8; 3] = [1, 2, 3];
const BOOT: MonotonicMillis = MonotonicMillis(0);

/// A physician with an open session, whose next key is queued.
struct Clinic {
    all: Sites,
    credential: CredentialId,
    session: SessionId,
    /// The number of her document. She has another one whenever time has passed.
    seq: u32,
}

impl Clinic {
    fn new() -> Self {
        let mut all = Sites::with_keys(1);
        let credential = all.keys[0];
        certify(&mut all, 1);
        let world = &mut all.world;
        world.must_order(OrderCommand::EnrolFacility { facility: name("clinic-1") });
        let key = TestSigner::ed25519(0xd1).public();
        world.must_order(OrderCommand::EnrolTerminal { terminal: DESK, facility: name("clinic-1"), key });
        let card = Card::rsa(&world.card_ca, 1001, |_| {});
        world.must_bind(credential, &card, None);
        let session = world.must_open(credential, &card);
        order_next(world, credential, NEXT);
        Self { all, credential, session, seq: 1 }
    }

    /// Gives the sites their shares of the key that the testkit confirms.
    fn generate(&mut self) {
        self.all.world.generate_queued(0);
        self.all.hand_out_generated();
    }

    fn document(&self) -> SignItem {
        let record = self.all.world.credential(self.credential);
        let request = Request {
            session: self.session,
            seq: self.seq,
            kind: DocumentKind::Prescription,
            document_id: "one".parse().unwrap(),
            digest: DocumentDigest::new([1; 32]),
            signing_time: self.all.world.now,
        };
        let request = SignedRequest { signature: session_key().sign(&request.message()), request };
        item(SignWork::Document { request, certificate: record.certificate.as_ref().unwrap().hash }, &record)
    }

    fn next_csr(&self, key: KeyHandle) -> SignItem {
        let version = self.all.world.credential(self.credential).version;
        item(SignWork::NextCsr { credential: self.credential, key, version }, &record(&self.all, key))
    }

    fn check(&self, item: &SignItem) -> Result<CheckedWork, CheckError> {
        let world = &self.all.world;
        signer::check(&world.store, &CheckContext::read(&world.store, node(1), world.now).unwrap(), item)
    }

    fn answer(&self, item: &SignItem) -> SignAnswer {
        self.all.sign(1, vec![item.clone()], self.all.world.now, BOOT).remove(0)
    }

    #[track_caller]
    fn assert_behind(&self, item: &SignItem) {
        let answer = self.answer(item);
        assert!(matches!(answer, SignAnswer::NotYet { reason: NotYet::StateBehind, .. }), "{answer:?}");
    }

    #[track_caller]
    fn assert_refused(&self, item: &SignItem, code: &str) {
        let answer = self.answer(item);
        assert!(matches!(&answer, SignAnswer::Refused(refusal) if refusal.code() == code), "{answer:?}");
    }

    /// Runs until every site has shares of these keys that were made after this log index, and no older ones.
    #[track_caller]
    fn settle(&mut self, handles: &[KeyHandle], after: u64) {
        let is_settled = |all: &Sites, handle: KeyHandle| {
            let key = record(all, handle);
            let mut disks = all.sites.values().map(|site| site.disk.0.keys().filter(|(of, _)| *of == handle));
            key.epoch_made.index > after
                && key.share_nodes.len() == 5
                && disks.all(|own| own.eq([&(handle, key.epoch)]))
        };
        self.all.run_until(|all| all.open().is_none() && handles.iter().all(|handle| is_settled(all, *handle)));
        self.seq += 1;
    }

    /// Has these keys refreshed, and then repaired at a site that loses its shares.
    #[track_caller]
    fn refresh_and_repair(&mut self, order: OrderCommand, handles: &[KeyHandle]) {
        self.all.order(order);
        let ordered = self.all.world.entries.len() as u64;
        self.settle(handles, ordered);
        self.all.site(2).disk.0.clear();
        self.settle(handles, ordered);
    }
}

fn record(all: &Sites, handle: KeyHandle) -> CredentialRecord {
    all.world.store.key_record(handle).unwrap().unwrap()
}

fn item(work: SignWork, key: &CredentialRecord) -> SignItem {
    rsa_sites::item(work, key.epoch, &SIGNERS)
}

/// Installs a certificate for the key in use.
fn certify(all: &mut Sites, serial: u64) {
    let (key, subject) = (all.world.public_key(all.keys[0]), all.world.credential(all.keys[0]).subject);
    let certificate = all.world.signing_ca.certify(serial, &key, &subject, "Medical Doctor", |_| {});
    all.world.renew_lists(serial);
    all.world.must_order(install(all.keys[0], certificate));
}

#[test]
fn session_signs_through_every_switch_step() {
    let mut clinic = Clinic::new();
    let first = clinic.credential;
    let named = || OrderCommand::Refresh { credentials: vec![first] };
    clinic.refresh_and_repair(named(), &[first]);
    clinic.all.assert_signs_item(&clinic.document(), first);

    clinic.generate();
    clinic.refresh_and_repair(named(), &[first, NEXT]);
    clinic.all.assert_signs_item(&clinic.document(), first);
    clinic.all.assert_signs_item(&clinic.next_csr(NEXT), NEXT);

    clinic.all.world.back_up();
    switch(&mut clinic.all.world, first);
    clinic.refresh_and_repair(OrderCommand::RefreshAll { held_by: None }, &[first, NEXT]);
    clinic.all.assert_signs_item(&clinic.document(), NEXT);

    clinic.all.world.back_up();
    clinic.refresh_and_repair(named(), &[NEXT]);
    clinic.all.assert_signs_item(&clinic.document(), NEXT);
    assert_eq!(clinic.all.site(2).disk.0.len(), 1, "nobody repairs a destroyed key");
}

#[test]
fn a_running_refresh_outlasts_the_switch() {
    let steps: [fn(RsaRefreshStep) -> bool; 2] =
        [|step| matches!(step, RsaRefreshStep::Confirm { .. }), |step| step == RsaRefreshStep::Switch];
    for (is_step, keeps_former) in [(steps[0], true), (steps[0], false), (steps[1], false)] {
        let mut clinic = Clinic::new();
        clinic.generate();
        if keeps_former {
            clinic.all.world.back_up();
        }
        let epoch = record(&clinic.all, NEXT).epoch;
        clinic.all.replace(5);
        let replaced = clinic.all.world.entries.len() as u64;
        clinic.all.run_until(|all| {
            all.open().is_some_and(|open| is_step(open.step) && open.keys.iter().any(|(key, _)| *key == NEXT))
        });
        switch(&mut clinic.all.world, clinic.credential);
        clinic.all.assert_signs_item(&SignItem { epoch, ..clinic.document() }, NEXT);
        clinic.settle(&[NEXT], replaced);
        clinic.all.assert_signs_item(&clinic.document(), NEXT);
    }
}

#[test]
fn old_shares_are_shredded_only_after_the_next_key_is_refreshed_too() {
    let mut clinic = Clinic::new();
    clinic.generate();
    clinic.all.refresh_all();
    let world = &mut clinic.all.world;
    world.edit_credential(clinic.credential, |record| record.epoch_made.index = u64::MAX);
    assert_eq!(ShredWatch::default().look(&world.store, 0).unwrap(), None);
    world.must_order(OrderCommand::CancelNextKey { credential: clinic.credential, key: NEXT });
    assert!(ShredWatch::default().look(&world.store, 0).unwrap().is_some());
}

#[test]
fn certificate_selects_signing_key() {
    let mut clinic = Clinic::new();
    clinic.generate();
    let outdated = clinic.document();
    certify(&mut clinic.all, 2);
    clinic.assert_refused(&outdated, "certificate-moved");
    let old = clinic.document();
    let spent = clinic.check(&old).unwrap().spend_key();
    let behind = clinic.all.world.store.clone();

    switch(&mut clinic.all.world, clinic.credential);
    let new = clinic.document();
    clinic.all.assert_signs_item(&new, NEXT);
    assert_eq!(clinic.check(&new).unwrap().spend_key(), spent);
    clinic.assert_refused(&old, "certificate-moved");
    let switched = clinic.all.world.credential(clinic.credential);
    let csr = SignWork::CsrAt { credential: clinic.credential, version: switched.version };
    clinic.all.assert_signs_item(&item(csr, &switched), NEXT);

    clinic.all.world.store = behind;
    clinic.assert_behind(&new);
    clinic.all.assert_signs_item(&old, clinic.credential);
}

#[test]
fn next_key_signs_only_its_csr() {
    let mut clinic = Clinic::new();
    let credential = clinic.credential;
    clinic.assert_behind(&clinic.next_csr(NEXT));
    clinic.generate();
    let subject = crate::support::enrolment(7, "renamed").subject;
    clinic.all.world.must_order(OrderCommand::Rename { credential, subject: subject.clone() });
    let csr = clinic.next_csr(NEXT);
    let next = record(&clinic.all, NEXT);
    let expected = render_csr(&subject, &next.key.as_ref().unwrap().public_key()).info;
    assert_eq!(clinic.check(&csr).unwrap().message(), expected);
    for work in [
        SignWork::CsrAt { credential: NEXT, version: warifu_protocol::ObjectVersion(1) },
        SignWork::KeyTest { credential: NEXT },
        clinic.document().work,
    ] {
        clinic.assert_behind(&item(work, &next));
    }
    clinic.assert_refused(&clinic.next_csr(credential), "next-key-unknown");

    let stop = clinic.all.world.order(OrderCommand::Suspend { credential });
    clinic.all.site(1).holds.hold(StopCommand::Order(stop), true, BOOT);
    clinic.assert_refused(&csr, "stopped");
    clinic.all.site(1).holds = Holds::new(Vec::new(), 0, BOOT);
    clinic.all.world.must_order(OrderCommand::Suspend { credential });
    clinic.all.assert_signs_item(&clinic.next_csr(NEXT), NEXT);
    clinic.all.world.must_order(OrderCommand::Revoke { credential });
    clinic.assert_refused(&clinic.next_csr(NEXT), "credential-state");
}
