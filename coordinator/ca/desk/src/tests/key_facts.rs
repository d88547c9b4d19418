//! Facts, CSRs and receipts of next and former keys.

use rcgen::{PublicKeyData as _, SigningKey as _};
use warifu_api::{CsrAnswer, KeyReceiptsAnswer, paths};
use warifu_pki::{CertificateKey, assemble_csr, render_csr};
use warifu_protocol::credential_history::{Duty, HISTORIES_MAX};
use warifu_protocol::renewal::KeyHandle;
use warifu_protocol::{CredentialId, KeyDestructionReceipt, NodeSigned, StoreId, SubjectFields};
use warifu_testkit::{MockTls, World, bytes16, identity, node, trial_key_pair};

use super::coordinator::{Coordinator, Lie, Lying as _, desk, of_another_nonce};
use super::origins::spoilt_proof;
use crate::facts::{Claim, FactsError};

const SECOND: KeyHandle = KeyHandle::new([0x4b; 16]);
const THIRD: KeyHandle = KeyHandle::new([0x4c; 16]);

/// A coordinator's answer with a CSR that a trial key has signed.
pub(super) fn csr(credential: CredentialId, subject: &SubjectFields, trial_key: usize) -> CsrAnswer {
    let pair = trial_key_pair(trial_key + 1);
    let info = render_csr(subject, &CertificateKey::parse_spki(&pair.subject_public_key_info()).expect("a key")).info;
    let der = assemble_csr(&info, &pair.sign(&info).expect("a signature")).expect("a CSR").into();
    CsrAnswer { credential, pem: "another request".to_owned(), der }
}

#[tokio::test]
async fn each_csr_needs_proof_of_its_own_key() {
    let (mut world, [holder, _]) = World::ready();
    let credential = holder.credential;
    world.switch_as_if(credential, SECOND, 1);
    world.next_key_as_if(credential, THIRD, 2);
    let tls = MockTls::default();
    let one = Coordinator::of(&world, &tls);
    let desk = desk(&world, &tls, &[&one]);
    let sites = desk.sites().expect("a client");
    let row = sites.keys_of(credential).await.expect("facts");
    for (handle, trial_key) in [(SECOND, 1), (THIRD, 2)] {
        one.lie(paths::CSR, Lie::says(csr(credential, &holder.subject, trial_key)));
        assert_eq!(sites.csr(&row.holder_row()).await.is_ok(), handle == SECOND);
        assert_eq!(sites.next_csr(&row).await.is_ok(), handle == THIRD);
    }
    one.lie(paths::ORIGINS, spoilt_proof());
    assert!(matches!(sites.next_csr(&row).await, Err(FactsError::OriginFalse { .. })));

    let claims = |key| [Claim::NextKeyReady { credential, key }, Claim::Switched { credential, key }];
    let shown = sites.check(&[credential, SECOND, THIRD].map(claims).concat()).await.expect("facts");
    assert_eq!(shown, vec![false, false, true, true, true, false]);
}

#[tokio::test]
async fn receipt_counts_once_per_key_per_node() {
    let world = World::founded();
    let credential = CredentialId::new([1; 16]);
    let receipt = |site, key| {
        identity(world.cluster(), site).sign(KeyDestructionReceipt {
            credential,
            key,
            key_id: None,
            store: StoreId::new([1; 16]),
            destroyed: vec![1],
            proves_destruction: false,
            at: world.now,
        })
    };
    let valid = receipt(1, SECOND);
    let served = vec![
        valid.clone(),
        receipt(2, THIRD),
        NodeSigned { node: node(3), ..valid.clone() },
        receipt(9, SECOND),
        valid.clone(),
    ];
    let tls = MockTls::default();
    let one =
        Coordinator::of(&world, &tls).lying(paths::KEY_RECEIPTS, Lie::says(KeyReceiptsAnswer { receipts: served }));
    let desk = desk(&world, &tls, &[&one]);
    assert_eq!(desk.sites().expect("a client").key_receipts(credential, SECOND).await.expect("receipts"), [valid]);
}

#[tokio::test]
async fn a_coordinator_can_withhold_what_is_due_but_cannot_deny_it() {
    let (mut world, [holder, _]) = World::generated();
    let record = world.credential(holder.credential);
    (0..u64::from(HISTORIES_MAX))
        .for_each(|number| world.put_credential(CredentialId::new(bytes16(9_000 + number)), &record));
    let tls = MockTls::default();
    let one = Coordinator::of(&world, &tls);
    one.pretend(World::founded());
    let desk = desk(&world, &tls, &[&one]);
    let sites = desk.sites().expect("a client");
    let due = async || sites.all_due(Duty::FirstCertificate, world.now, world.now).await.ok().map(|rows| rows.len());
    assert_eq!(due().await, Some(usize::from(HISTORIES_MAX) + 2));
    one.lie(paths::FACTS, of_another_nonce());
    assert_eq!(due().await, None);
}

#[tokio::test]
async fn long_list_loses_the_same_ended_cards_as_a_short_one() {
    let (tls, (mut world, [her, him])) = (MockTls::default(), super::coordinator::ready_now());
    world.must_open(her.credential, &her.card);
    let number = world.fresh();
    world.must_load_list(&world.card_ca.crl(number, world.now, &[her.card.serial]), number);
    let coordinator = Coordinator::of(&world, &tls);
    let desk = desk(&world, &tls, &[&coordinator]);
    let client = desk.sites().expect("a connection").client();
    let found =
        crate::directory::find_all(client, &crate::directory::Search::default(), 9).await.expect("a page").holders;
    for copies in [1, warifu_protocol::facts::QUESTIONS_MAX] {
        let mut rows = Vec::from_iter(found.iter().cycle().take(2 * copies).cloned());
        assert!(rows.iter().all(|row| row.cards.len() == 1));
        crate::directory::drop_ended_cards(client, &mut rows).await;
        assert!(rows.iter().all(|row| row.cards.is_empty() != (row.credential == him.credential)), "{copies}");
    }
}
