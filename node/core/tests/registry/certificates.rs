//! Installation of certificates.

use rcgen::{CertificateParams, KeyUsagePurpose};
use warifu_core::registry::{Registry, table};
use warifu_protocol::limits::INTERMEDIATES_MAX;
use warifu_protocol::wire::CredentialState;
use warifu_protocol::{AnchorKind, Blob, CredentialChange, Enrolment, OrderCommand, SubjectFields, UnixMillis};
use warifu_testkit::{Ca, DAY, HOUR, Holder, NOW, World, policies, set_validity};

use crate::support::{Steps as _, enrolment, install};

#[test]
fn only_the_holders_own_valid_signing_certificate_is_installed() {
    let (mut world, [physician, pharmacist]) = World::generated();
    let stranger = Ca::new(AnchorKind::HpkiSigning, "Trial HPKI Signing CA");
    let key = world.public_key(physician.credential);
    let other_key = world.public_key(pharmacist.credential);
    let issue = |ca: &Ca, key: &[u8], subject: &SubjectFields, edit: fn(&mut CertificateParams)| {
        install(physician.credential, ca.certify(2001, key, subject, physician.role, edit))
    };
    let subject = &physician.subject;
    let ca = &world.signing_ca;
    let edited = |edit: fn(&mut CertificateParams)| issue(ca, &key, subject, edit);
    let cases = [
        ("for another key", issue(ca, &other_key, subject, |_| {})),
        ("for another subject", issue(ca, &key, &pharmacist.subject, |_| {})),
        ("without hcRole", edited(|params| params.custom_extensions.truncate(1))),
        ("for authentication", edited(|params| params.key_usages = vec![KeyUsagePurpose::DigitalSignature])),
        ("for more than signing", edited(|params| params.key_usages.push(KeyUsagePurpose::DigitalSignature))),
        ("without usage", edited(|params| params.key_usages.clear())),
        ("under another policy", edited(|params| params.custom_extensions[0] = policies(&["1.2.3.4"], true))),
        ("by a CA of the same name", issue(&stranger, &key, subject, |_| {})),
        ("by the CA of cards", issue(&world.hpki_card_ca, &key, subject, |_| {})),
        ("past its end", edited(|params| set_validity(params, NOW.minus(9 * DAY), NOW.minus(DAY)))),
        ("before its time", edited(|params| set_validity(params, NOW.plus(DAY), NOW.plus(9 * DAY)))),
        ("no certificate", install(physician.credential, Blob(vec![0x30, 0]))),
    ];
    for (case, order) in cases {
        world.refuses_order(case, "certificate-refused", order);
    }
    let good = world.installation(&physician, |_| {});
    let mut crowded = good.clone();
    let OrderCommand::InstallCertificate { intermediates, .. } = &mut crowded else { panic!("an installation") };
    *intermediates = vec![world.signing_ca.der.clone(); INTERMEDIATES_MAX + 1];
    world.refuses_order("with too many intermediates", "too-large", crowded);
    world.must_order(good);
    let record = world.credential(physician.credential);
    assert_eq!(
        (record.state, record.certificate.unwrap().roles),
        (CredentialState::Certified, vec!["Medical Doctor".to_owned()])
    );
}

#[test]
fn a_managers_certificate_is_installed_once_all_sites_read_it() {
    let (mut world, [physician, _]) = World::generated_ed25519(World::legacy());
    let manager = world.installation(&physician, |params| {
        params.distinguished_name.push(rcgen::DnType::OrganizationalUnitName, "Director")
    });
    world.refuses_order("in a log of version 1", "certificate-refused", manager.clone());
    world.upgrade();
    world.must_order(manager);
    assert_eq!(world.credential(physician.credential).state, CredentialState::Certified);
}

#[test]
fn a_certificate_is_not_installed_before_there_is_a_key() {
    let (mut world, [physician, _]) = World::generated();
    let certificate =
        world.signing_ca.certify(2001, &world.public_key(physician.credential), &physician.subject, "Dentist", |_| {});
    let unborn = Enrolment { subject: physician.subject, ..enrolment(1, "unborn") };
    world.must_order(OrderCommand::Enrol { enrolments: vec![unborn.clone()] });
    world.refuses_order("generating", "credential-state", install(unborn.credential, certificate));
}

#[test]
fn installation_requires_fresh_crl_check() {
    let (mut world, [physician, _]) = World::generated();
    let good = world.installation(&physician, |_| {});

    // A cluster that has loaded no list.
    let with = world.store.clone();
    world.clear_tables(&[table::CRL, table::CRL_ENTRY]);
    world.refuses_order("no list", "crl-missing", good.clone());
    world.store = with;

    world.must_load_signing_list(2, &[physician.serial, 7]);
    world.refuses_order("revoked", "certificate-revoked", good);
    let order = world.installation(&Holder { serial: 4711, ..physician }, |_| {});
    world.now = world.now.plus(3 * DAY + 1);
    world.refuses_order("a stale list", "crl-stale", order.clone());
    world.must_load_signing_list(3, &[7]);
    world.must_order(order);
}

#[test]
fn revoking_replaced_certificate_leaves_successor_usable() {
    let (mut world, [physician, _]) = World::ready();
    let session = world.must_open(physician.credential, &physician.card);
    let renewed = 2003;
    world.must_install(&physician, renewed, |_| {});
    let before = world.credential(physician.credential);
    world.must_load_signing_list(2, &[physician.serial]);
    assert_eq!(world.credential(physician.credential), before);
    assert!(!world.session(session).closed);

    world.must_load_signing_list(3, &[physician.serial, renewed]);
    assert_eq!(world.credential(physician.credential).state, CredentialState::Suspended);
    assert!(world.session(session).closed);
    assert!(world.credential(physician.credential).certificate_listed);
}

/// Installs a certificate that ends at this instant.
fn install_until(world: &mut World, holder: &Holder, serial: u64, end: UnixMillis) {
    world.must_install(holder, serial, |params| set_validity(params, NOW.minus(DAY), end));
}

#[test]
fn expired_certificate_suspends_credential_until_replaced() {
    let (mut world, [physician, pharmacist]) = World::ready();
    let credential = physician.credential;
    let end = world.now.plus(2 * HOUR);
    install_until(&mut world, &physician, 2009, end);
    assert_eq!(world.records_in(table::CERTIFICATE_END), 2, "one for each credential, whatever was installed before");
    let session = world.must_open(credential, &physician.card);
    let other = world.must_open(pharmacist.credential, &pharmacist.card);
    world.pass_to(end);
    let before = world.credential(credential);
    assert_eq!((before.state, world.session(session).closed), (CredentialState::Active, false), "not before its end");
    world.pass_to(end.plus(1));
    let after = world.credential(credential);
    assert_eq!((after.state, after.version.0), (CredentialState::Suspended, before.version.0 + 1));
    assert!(world.session(session).closed);
    assert!(!world.session(other).closed);
    let event = world.store.history(credential).unwrap().pop().unwrap();
    let state = CredentialChange::State { state: CredentialState::Suspended };
    assert_eq!((event.change, event.at, event.order, event.officers.len()), (state, end.plus(1), None, 0), "by itself");
    let view = after.view(credential, &world.store.store_numbers().unwrap());
    assert_eq!(view.state, CredentialState::Suspended);
    world.refuses_order("resume", "certificate-not-valid", OrderCommand::Resume { credential });
    world.refuses_login("a login", "certificate-not-valid", credential, &physician.card);

    install_until(&mut world, &physician, 2010, end.plus(DAY));
    let renewed = world.credential(credential);
    assert_eq!((renewed.state, renewed.certificate_ended), (CredentialState::Active, false));
    world.must_open(credential, &physician.card);
    assert_eq!(world.records_in(table::CERTIFICATE_END), 2);
}

#[test]
fn expired_certificate_blocks_login_before_suspension() {
    let (mut world, [physician, _]) = World::ready();
    let end = world.now.minus(1);
    world.edit_credential(physician.credential, |record| record.certificate.as_mut().unwrap().not_after = end);
    world.refuses_login("past its end", "certificate-not-valid", physician.credential, &physician.card);
}

#[test]
fn the_end_of_a_certificate_counts_only_for_who_has_it_still() {
    let (mut world, [physician, pharmacist]) = World::ready();
    let end = world.now.plus(2 * HOUR);
    install_until(&mut world, &physician, 2009, end);
    install_until(&mut world, &physician, 2010, end.plus(DAY));
    install_until(&mut world, &pharmacist, 2011, end);
    world.must_order(OrderCommand::Suspend { credential: pharmacist.credential });
    world.pass_to(end.plus(1));
    assert_eq!(world.credential(physician.credential).state, CredentialState::Active, "it has another");
    world.must_order(OrderCommand::Resume { credential: pharmacist.credential });
    assert_eq!(
        world.credential(pharmacist.credential).state,
        CredentialState::Suspended,
        "officers do not undo an end"
    );
    world.must_order(OrderCommand::Destroy { credential: pharmacist.credential });
    world.must_order(OrderCommand::Revoke { credential: physician.credential });
    world.pass_to(end.plus(DAY + 1));
    let states = [physician.credential, pharmacist.credential].map(|id| world.credential(id).state);
    assert_eq!(states, [CredentialState::Revoked, CredentialState::Destroyed]);
    assert_eq!(world.records_in(table::CERTIFICATE_END), 0);
}

#[test]
fn a_destroyed_credential_waits_for_no_end() {
    let (mut world, [physician, _]) = World::ready();
    world.must_order(OrderCommand::Destroy { credential: physician.credential });
    assert_eq!(world.records_in(table::CERTIFICATE_END), 1, "the pharmacist's");
}
