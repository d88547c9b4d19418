//! A KEK in a token: SoftHSM2 and swtpm in the place of hardware.
#![expect(clippy::unwrap_used, reason = "a test fails by panicking")]

use std::collections::BTreeSet;
use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use cryptoki::context::Pkcs11;
use cryptoki::object::{Attribute, AttributeType, KeyType, ObjectClass};
use cryptoki::session::{Session, UserType};
use cryptoki::slot::Slot;
use cryptoki::types::AuthPin;
use tokio::runtime::Runtime;
use warifu_core::signer::ShareRecord;
use warifu_node::disk::config::{KekSource, KeyStorage, Pkcs11Settings};
use warifu_node::disk::kek::{KekError, KekGeneration, KekProvider, Pkcs11Kek, TokenMethod, TokenTrial};
use warifu_node::disk::kek_manager::connect;
use warifu_protocol::Epoch;
use warifu_testkit::{Emulation, SoftHsm, USER_PIN, node, with_softhsm};

use crate::support::stores::{
    CLUSTER, PACKAGE, Site, credential, module_settings, must_write_pin, rsa_share, token_settings,
};

const CONTEXT: &[u8] = b"cluster, node 1";
const ONE: KekGeneration = KekGeneration(1);
const TWO: KekGeneration = KekGeneration(2);
const RSA: TokenMethod = TokenMethod::Rsa { bits: 3072 };

fn must_log_in(hsm: &SoftHsm, slot: Slot) -> Session {
    let session = hsm.pkcs11.open_rw_session(slot).unwrap();
    session.login(UserType::User, Some(&AuthPin::from(USER_PIN))).unwrap();
    session
}

#[test]
#[ignore = "needs SoftHSM2"]
fn generation_is_confined_to_token_until_destroyed() {
    with_softhsm(|hsm| {
        let directory = tempfile::tempdir().unwrap();
        let slot = hsm.must_make_token("warifu");
        let kek = Pkcs11Kek::new(token_settings(hsm, directory.path()), CLUSTER, node(1));
        assert!(kek.generations().unwrap().is_empty());
        assert_eq!(kek.create(KekGeneration(0)).unwrap(), ONE);
        let record_key = [0x5a; 32];
        let wrapped = kek.wrap(ONE, &record_key, CONTEXT).unwrap();
        assert_ne!(wrapped, kek.wrap(ONE, &record_key, CONTEXT).unwrap());
        assert!(!wrapped.0.windows(4).any(|window| window == [0x5a; 4]));
        assert_eq!(*kek.unwrap(ONE, &wrapped, CONTEXT).unwrap(), record_key);
        assert!(matches!(kek.unwrap(ONE, &wrapped, b"node 2"), Err(KekError::Unwrap { generation: ONE })));
        for byte in [0, 12, 30, wrapped.0.len() - 1] {
            let mut changed = wrapped.clone();
            changed.0[byte] ^= 1;
            assert!(matches!(kek.unwrap(ONE, &changed, CONTEXT), Err(KekError::Unwrap { .. })), "byte {byte}");
        }
        for len in [0, 11, 12, 20] {
            let mut cut = wrapped.clone();
            cut.0.truncate(len);
            assert!(matches!(kek.unwrap(ONE, &cut, CONTEXT), Err(KekError::Unwrap { .. })), "{len} bytes");
        }

        let session = must_log_in(hsm, slot);
        let keys = session.find_objects(&[Attribute::Class(ObjectClass::SECRET_KEY)]).unwrap();
        assert_eq!(keys.len(), 1);
        let asked = [AttributeType::Label, AttributeType::Sensitive, AttributeType::Extractable, AttributeType::Value];
        let attributes = session.get_attributes(keys[0], &asked).unwrap();
        let label = Attribute::Label(b"warifu-kek 0707070707070707 node 1 generation 1".to_vec());
        for expected in [Attribute::Sensitive(true), Attribute::Extractable(false), label] {
            assert!(attributes.contains(&expected), "{attributes:?}");
        }
        assert!(!attributes.iter().any(|attribute| matches!(attribute, Attribute::Value(_))), "the key can be read");
        drop(session);

        // Another node that shares the token has keys of its own.
        let neighbour = Pkcs11Kek::new(token_settings(hsm, directory.path()), CLUSTER, node(2));
        assert!(neighbour.generations().unwrap().is_empty());
        assert!(matches!(
            neighbour.unwrap(ONE, &wrapped, CONTEXT),
            Err(KekError::UnknownGeneration { generation: ONE })
        ));
        assert_eq!(neighbour.create(KekGeneration(6)).unwrap(), KekGeneration(7));

        assert!(matches!(kek.destroy(ONE), Err(KekError::Current { generation: ONE })));
        assert_eq!(kek.create(ONE).unwrap(), TWO);
        kek.destroy(ONE).unwrap();
        assert!(matches!(kek.unwrap(ONE, &wrapped, CONTEXT), Err(KekError::UnknownGeneration { generation: ONE })));
        assert!(matches!(kek.destroy(ONE), Err(KekError::UnknownGeneration { generation: ONE })));
        assert_eq!(kek.generations().unwrap(), BTreeSet::from([TWO]));
        assert_eq!(neighbour.generations().unwrap(), BTreeSet::from([KekGeneration(7)]));
    });
}

#[test]
#[ignore = "needs SoftHSM2"]
fn a_key_that_the_token_did_not_make_is_not_used() {
    with_softhsm(|hsm| {
        let directory = tempfile::tempdir().unwrap();
        let slot = hsm.must_make_token("warifu");
        let kek = Pkcs11Kek::new(token_settings(hsm, directory.path()), CLUSTER, node(1));
        let session = must_log_in(hsm, slot);
        let template = |generation: u32| {
            [
                Attribute::Class(ObjectClass::SECRET_KEY),
                Attribute::KeyType(KeyType::AES),
                Attribute::Value(vec![3; 32]),
                Attribute::Token(true),
                Attribute::Sensitive(true),
                Attribute::Extractable(false),
                Attribute::Encrypt(true),
                Attribute::Decrypt(true),
                Attribute::Id([CLUSTER.as_ref(), &[1]].concat()),
                Attribute::Label(format!("warifu-kek 0707070707070707 node 1 generation {generation}").into_bytes()),
            ]
        };
        session.create_object(&template(1)).unwrap();
        assert!(
            matches!(kek.wrap(ONE, &[1; 32], CONTEXT), Err(KekError::Unfit { reason, .. }) if reason.contains("CKA_LOCAL"))
        );
        // Two of one generation cannot be told apart.
        drop(session);
        must_log_in(hsm, slot).create_object(&template(1)).unwrap();
        assert!(matches!(kek.generations(), Err(KekError::Unfit { reason, .. }) if reason.contains("two keys")));
    });
}

#[test]
#[ignore = "needs SoftHSM2"]
fn token_faults_are_reported_without_retrying_pin() {
    with_softhsm(|hsm| {
        let directory = tempfile::tempdir().unwrap();
        hsm.must_make_token("warifu");
        let good = token_settings(hsm, directory.path());
        let refusal = |change: fn(&mut Pkcs11Settings)| {
            let mut settings = good.clone();
            change(&mut settings);
            Pkcs11Kek::new(settings, CLUSTER, node(1)).generations().unwrap_err()
        };
        assert!(matches!(refusal(|settings| settings.module = "/nowhere.so".into()), KekError::Module { .. }));
        let claims_too_much = refusal(|settings| settings.storage = KeyStorage::Inside);
        assert!(claims_too_much.to_string().contains("keeps its keys in files"), "{claims_too_much}");
        assert!(matches!(refusal(|settings| settings.token = "other".into()), KekError::TokenAbsent { .. }));
        assert!(matches!(refusal(|settings| settings.pin_file = "/nowhere".into()), KekError::File { .. }));
        fs::set_permissions(&good.pin_file, PermissionsExt::from_mode(0o644)).unwrap();
        assert!(matches!(refusal(|_| ()), KekError::Exposed { mode: 0o644, .. }));
        fs::set_permissions(&good.pin_file, PermissionsExt::from_mode(0o600)).unwrap();
        must_write_pin(&good.pin_file, &"4".repeat(300));
        assert!(matches!(refusal(|_| ()), KekError::Malformed { .. }));

        must_write_pin(&good.pin_file, "000000");
        let kek = Pkcs11Kek::new(good.clone(), CLUSTER, node(1));
        assert!(matches!(kek.generations(), Err(KekError::PinRefused { .. })));
        // The module was started anew, and numbers its slots anew.
        let slot = hsm.pkcs11.get_slots_with_initialized_token().unwrap()[0];
        assert!(hsm.pkcs11.get_token_info(slot).unwrap().user_pin_count_low());
        // The right PIN, but under the time of the file that was refused: it would be tried, and succeed, if the
        // provider looked at it at all.
        let refused_at = fs::metadata(&good.pin_file).unwrap().modified().unwrap();
        let write_at = |at: SystemTime| {
            must_write_pin(&good.pin_file, USER_PIN);
            fs::File::options().write(true).open(&good.pin_file).unwrap().set_modified(at).unwrap();
        };
        write_at(refused_at);
        for _ in 0..20 {
            assert!(matches!(kek.generations(), Err(KekError::PinRefused { .. })));
        }
        write_at(refused_at + Duration::from_secs(1));
        assert!(kek.generations().unwrap().is_empty());
    });
}

#[test]
#[ignore = "needs SoftHSM2"]
fn store_copies_are_unreadable_after_generation_is_destroyed() {
    with_softhsm(|hsm| {
        let (site, runtime, credential) = (Site::with_token(hsm), Runtime::new().unwrap(), credential(1));
        // Each start logs in to the token anew.
        let provider = || Arc::new(Pkcs11Kek::new(token_settings(hsm, site.directory.path()), CLUSTER, node(1)));
        let open = |file| site.open_with(file, provider());
        let share = ShareRecord::new(credential, Epoch(1), &PACKAGE);
        runtime.block_on(open("local.redb").unwrap().store_shares(&[share])).unwrap();
        fs::copy(site.path("local.redb"), site.path("copy.redb")).unwrap();
        let store = open("local.redb").unwrap();
        let shredded = runtime.block_on(store.shred()).unwrap();
        assert_eq!((shredded.destroyed, shredded.current, shredded.proves_destruction), (vec![ONE], TWO, false));
        assert_eq!(store.share(credential, Epoch(1)).unwrap().as_ref(), Some(&*PACKAGE));
        let refused = open("copy.redb").err().map(|error| format!("{:#}", anyhow::Error::from(error)));
        assert!(refused.as_deref().is_some_and(|text| text.contains("KEK generation 1 was not found")), "{refused:?}");

        // A token that goes away after the start is not needed to sign; a rotation says so and loses nothing.
        let away = site.path("away");
        fs::rename(&hsm.tokens, &away).unwrap();
        runtime.block_on(store.shred()).unwrap_err();
        assert!(store.share(credential, Epoch(1)).unwrap().is_some());
        fs::rename(&away, &hsm.tokens).unwrap();
        runtime.block_on(store.resume_rotation()).unwrap();
        assert_eq!(runtime.block_on(store.shred()).unwrap().destroyed.last(), Some(&TWO));
    });
}

#[test]
#[ignore = "needs SoftHSM2"]
fn a_token_with_aes_gcm_takes_over_from_a_file() {
    with_softhsm(|hsm| {
        hsm.must_make_token("warifu");
        take_over_from_a_file(&hsm.module, KeyStorage::Unstated, TokenMethod::AesGcm);
    });
}

#[test]
#[ignore = "needs SoftHSM2"]
fn a_token_with_only_key_wrap_takes_over_from_a_file() {
    Emulation::KeyWrap.run(|module| take_over_from_a_file(module, KeyStorage::Unstated, TokenMethod::AesKeyWrap));
}

#[test]
#[ignore = "needs SoftHSM2"]
fn a_token_with_the_mechanisms_of_a_yubihsm_takes_over_from_a_file() {
    Emulation::YubiHsm.run(|module| take_over_from_a_file(module, KeyStorage::Unstated, RSA));
}

#[test]
#[ignore = "needs swtpm"]
fn a_tpm_takes_over_from_a_file() {
    Emulation::Tpm.run(|module| {
        let directory = tempfile::tempdir().unwrap();
        let undeclared = Pkcs11Kek::new(module_settings(module, directory.path()), CLUSTER, node(1)).try_key();
        assert!(undeclared.unwrap_err().to_string().contains("set `kek.provider` to `tpm`"));
        take_over_from_a_file(module, KeyStorage::Tpm, RSA);
    });
}

fn take_over_from_a_file(module: &Path, storage: KeyStorage, method: TokenMethod) {
    let (site, runtime) = (Site::new(), Runtime::new().unwrap());
    let (files, token) =
        (site.path("kek"), Pkcs11Settings { storage, ..module_settings(module, site.directory.path()) });
    let kek = Pkcs11Kek::new(token.clone(), CLUSTER, node(1));
    assert_eq!(kek.try_key().unwrap(), TokenTrial::New(method));
    assert_eq!(count_objects(module), 0, "the trial leaves nothing");

    let open = |source| site.open_with("local.redb", connect(&source, CLUSTER, node(1)).unwrap());
    let share = rsa_share(credential(1), 2, &[1, 2, 3]);
    let (credential, epoch) = (share.credential, share.epoch);
    runtime.block_on(open(KekSource::File(files.clone())).unwrap().store_shares(&[share])).unwrap();
    assert!(open(KekSource::Pkcs11(token.clone())).is_err());
    let moved = runtime.block_on(open(KekSource::Moving(files.clone(), token.clone())).unwrap().shred()).unwrap();
    assert_eq!(
        (moved.destroyed, moved.proves_destruction, fs::read_dir(files).unwrap().count()),
        (vec![ONE], false, 0)
    );
    assert_eq!(kek.try_key().unwrap(), TokenTrial::Own(TWO));

    let wrapped = kek.wrap(TWO, &[0x5a; 32], CONTEXT).unwrap();
    assert_ne!(wrapped, kek.wrap(TWO, &[0x5a; 32], CONTEXT).unwrap());
    assert!(!wrapped.0.windows(8).any(|window| window == [0x5a; 8]));
    assert_eq!(*kek.unwrap(TWO, &wrapped, CONTEXT).unwrap(), [0x5a; 32]);
    let is_refused = |generation, wrapped: &_, context| {
        matches!(kek.unwrap(generation, wrapped, context), Err(KekError::Unwrap { .. }))
    };
    assert!(is_refused(TWO, &wrapped, &b"node 2"[..]));
    for place in [0, 31, 32, wrapped.0.len() - 1] {
        let (mut changed, mut cut) = (wrapped.clone(), wrapped.clone());
        changed.0[place] ^= 1;
        cut.0.truncate(place);
        assert!(is_refused(TWO, &changed, CONTEXT) && is_refused(TWO, &cut, CONTEXT), "byte {place}");
    }

    let objects = count_objects(module);
    let rotated = runtime.block_on(open(KekSource::Pkcs11(token.clone())).unwrap().shred()).unwrap();
    assert_eq!((rotated.destroyed, rotated.proves_destruction, count_objects(module)), (vec![TWO], false, objects));
    assert!(is_refused(rotated.current, &wrapped, CONTEXT), "only the key in the token has opened it");
    assert!(open(KekSource::Pkcs11(token)).unwrap().share_record(credential, epoch).unwrap().is_some());
}

/// Needs a module that has been started.
fn count_objects(module: &Path) -> usize {
    let pkcs11 = Pkcs11::new(module).unwrap();
    let session = pkcs11.open_rw_session(pkcs11.get_slots_with_initialized_token().unwrap()[0]).unwrap();
    session.login(UserType::User, Some(&AuthPin::from(USER_PIN))).unwrap();
    session.find_objects(&[]).unwrap().len()
}

#[test]
fn only_a_token_that_stores_its_keys_inside_proves_their_destruction() {
    let directory = tempfile::tempdir().unwrap();
    let proves = |storage| {
        let settings = Pkcs11Settings { storage, ..module_settings(Path::new("hsm.so"), directory.path()) };
        Pkcs11Kek::new(settings, CLUSTER, node(1)).proves_destruction()
    };
    assert_eq!([KeyStorage::Unstated, KeyStorage::Inside, KeyStorage::Tpm].map(proves), [false, true, false]);
}

#[test]
#[ignore = "needs SoftHSM2"]
fn a_token_without_a_usable_mechanism_is_refused_before_its_pin_is_tried() {
    with_softhsm(|hsm| {
        let directory = tempfile::tempdir().unwrap();
        hsm.must_make_token("warifu");
        let file = std::env::var_os("SOFTHSM2_CONF").unwrap();
        fs::write(&file, fs::read_to_string(&file).unwrap().replace("= ALL", "= CKM_AES_KEY_GEN")).unwrap();
        hsm.pkcs11.clone().finalize().unwrap();
        let settings = token_settings(hsm, directory.path());
        must_write_pin(&settings.pin_file, "000000");
        assert!(matches!(Pkcs11Kek::new(settings, CLUSTER, node(1)).try_key(), Err(KekError::Mechanisms { .. })));
    });
}
