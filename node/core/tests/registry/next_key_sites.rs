//! Five sites that sign, refresh and repair while a holder goes from one RSA key to the next.

use parking_lot::Mutex;
use rand_chacha::ChaCha20Rng;
use rand_core::SeedableRng as _;
use warifu_core::identity::site_set;
use warifu_core::map_items::InTurn;
use warifu_core::origin::parameters;
use warifu_core::registry::{CredentialRecord, KeyReads as _, Registry as _, RsaRefreshReads as _, RsaRefreshStep};
use warifu_core::signer::{self, CheckContext, CheckError, CheckedWork, MonotonicMillis, NoncePools, ShareRecord};
use warifu_core::site::holds::Holds;
use warifu_core::site::{OwnShares as _, RateBound, ShareIssuer, ShredWatch, SpendOutcome};
use warifu_pki::{CertificateKey, render_csr};
use warifu_protocol::renewal::KeyHandle;
use warifu_protocol::wire::{NotYet, SignAnswer, SignItem, SignWork, SignerCommitments};
use warifu_protocol::{
    Blob, CredentialId, DocumentDigest, DocumentKind, NonceId, OrderCommand, Refusal, Request, SessionId,
    SignedRequest, StopCommand,
};
use warifu_testkit::{Card, DESK, TestSigner, name, node, session_key, trial_key};
use warifu_threshold::rsa::{Gathering, PartialSignature, Shares};

use crate::next_keys::{NEXT, back_up, order_next, switch};
use crate::rsa_sites::{Sites, nodes};
use crate::support::{Steps as _, install};

const SIGNERS: [u8; 3] = [1, 2, 3];
const BOOT: MonotonicMillis = MonotonicMillis(0);

/// A physician with an open session, whose next key is queued.
struct Clinic {
    all: Sites,
    credential: CredentialId,
    session: SessionId,
    holds: Holds,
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
        Self { all, credential, session, holds: Holds::new(Vec::new(), 0, BOOT) }
    }

    /// Gives the sites their shares of the key that the testkit confirms.
    fn generate(&mut self) {
        let epoch = self.all.world.generate_queued(0).epoch;
        let members = parameters(&self.all.world.store.cluster().unwrap(), 2048).unwrap().members();
        let dealt = trial_key(0).deal(members, &mut ChaCha20Rng::seed_from_u64(1));
        let state = self.all.world.store.rsa_key(NEXT).unwrap();
        for (number, site) in &mut self.all.sites {
            let shares = Shares::from_packet(&state, *number, &dealt.packets[number]).unwrap();
            site.disk.0.insert((NEXT, epoch), ShareRecord::of_rsa(NEXT, &shares));
        }
    }

    fn document(&self) -> SignItem {
        let record = self.all.world.credential(self.credential);
        let request = Request {
            session: self.session,
            seq: 1,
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

    fn answer(&self, number: u8, item: &SignItem) -> SignAnswer {
        let site = &self.all.sites[&number];
        let world = &self.all.world;
        let pools = &Mutex::new(NoncePools::new(&mut ChaCha20Rng::seed_from_u64(1)));
        let refusals = &RateBound::new(1);
        let issuer =
            ShareIssuer { node: node(number), gate: &site.gate, holds: &self.holds, pools, refusals, mapper: InTurn };
        let (batch, _) =
            issuer.prepare(|| Ok(&world.store), &name("coordinator-1"), vec![item.clone()], world.now, BOOT);
        let share = |key, epoch| site.disk.find(key, epoch).unwrap().ok_or(SignAnswer::Refused(Refusal::ShareMissing));
        issuer.answer(batch, Some(vec![SpendOutcome::Recorded]), || BOOT, || [0; 32], share).remove(0)
    }

    /// Gathers a signature that verifies under this key.
    #[track_caller]
    fn assert_signs(&self, item: &SignItem, handle: KeyHandle) {
        let key = self.all.world.store.key_in_epoch(handle, &record(&self.all, handle), item.epoch).unwrap();
        let key = key.unwrap().rsa().unwrap();
        let work = self.check(item).unwrap();
        let mut gathering = Gathering::new(&key, site_set(&nodes(&SIGNERS)), work.message()).unwrap();
        for number in SIGNERS {
            let answer = self.answer(number, item);
            let SignAnswer::Part(part) = answer else { panic!("site {number}: {answer:?}") };
            gathering.take(number, PartialSignature::decode(key.key(), part.as_slice()).unwrap()).unwrap();
        }
        gathering.signature().unwrap();
    }

    #[track_caller]
    fn assert_behind(&self, item: &SignItem) {
        let answer = self.answer(1, item);
        assert!(matches!(answer, SignAnswer::NotYet { reason: NotYet::StateBehind, .. }), "{answer:?}");
    }

    #[track_caller]
    fn assert_refused(&self, item: &SignItem, code: &str) {
        let answer = self.answer(1, item);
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
    let signer =
        |number| SignerCommitments { node: node(number), nonce: NonceId::new([0; 16]), commitments: Blob::default() };
    SignItem { work, epoch: key.epoch, signers: SIGNERS.map(signer).into() }
}

/// Installs a certificate for the key in use.
fn certify(all: &mut Sites, serial: u64) {
    let record = all.world.credential(all.keys[0]);
    let CertificateKey::Rsa { pkcs1, .. } = record.key.unwrap().public_key() else { panic!("an RSA key") };
    let certificate = all.world.signing_ca.certify(serial, &pkcs1, &record.subject, "Medical Doctor", |_| {});
    all.world.renew_lists(serial);
    all.world.must_order(install(all.keys[0], certificate));
}

#[test]
fn session_signs_through_every_switch_step() {
    let mut clinic = Clinic::new();
    let first = clinic.credential;
    let named = || OrderCommand::Refresh { credentials: vec![first] };
    clinic.refresh_and_repair(named(), &[first]);
    clinic.assert_signs(&clinic.document(), first);

    clinic.generate();
    clinic.refresh_and_repair(named(), &[first, NEXT]);
    clinic.assert_signs(&clinic.document(), first);
    clinic.assert_signs(&clinic.next_csr(NEXT), NEXT);

    back_up(&mut clinic.all.world);
    switch(&mut clinic.all.world, first);
    clinic.refresh_and_repair(OrderCommand::RefreshAll { held_by: None }, &[first, NEXT]);
    clinic.assert_signs(&clinic.document(), NEXT);

    back_up(&mut clinic.all.world);
    clinic.refresh_and_repair(named(), &[NEXT]);
    clinic.assert_signs(&clinic.document(), NEXT);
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
            back_up(&mut clinic.all.world);
        }
        let epoch = record(&clinic.all, NEXT).epoch;
        clinic.all.replace(5);
        let replaced = clinic.all.world.entries.len() as u64;
        clinic.all.run_until(|all| {
            all.open().is_some_and(|open| is_step(open.step) && open.keys.iter().any(|(key, _)| *key == NEXT))
        });
        switch(&mut clinic.all.world, clinic.credential);
        clinic.assert_signs(&SignItem { epoch, ..clinic.document() }, NEXT);
        clinic.settle(&[NEXT], replaced);
        clinic.assert_signs(&clinic.document(), NEXT);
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
    clinic.assert_signs(&new, NEXT);
    assert_eq!(clinic.check(&new).unwrap().spend_key(), spent);
    clinic.assert_refused(&old, "certificate-moved");
    let switched = clinic.all.world.credential(clinic.credential);
    let csr = SignWork::CsrAt { credential: clinic.credential, version: switched.version };
    clinic.assert_signs(&item(csr, &switched), NEXT);

    clinic.all.world.store = behind;
    clinic.assert_behind(&new);
    clinic.assert_signs(&old, clinic.credential);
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
    clinic.holds.hold(StopCommand::Order(stop), true, BOOT);
    clinic.assert_refused(&csr, "stopped");
    clinic.holds = Holds::new(Vec::new(), 0, BOOT);
    clinic.all.world.must_order(OrderCommand::Suspend { credential });
    clinic.assert_signs(&clinic.next_csr(NEXT), NEXT);
    clinic.all.world.must_order(OrderCommand::Revoke { credential });
    clinic.assert_refused(&clinic.next_csr(NEXT), "credential-state");
}
