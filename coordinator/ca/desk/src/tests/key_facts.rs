//! Facts, CSRs and receipts of next and former keys.

use rcgen::SigningKey as _;
use warifu_api::CsrAnswer;
use warifu_core::registry::KeyReads as _;
use warifu_pki::{assemble_csr, render_csr};
use warifu_protocol::credential_history::{Duty, HISTORIES_MAX};
use warifu_protocol::renewal::KeyHandle;
use warifu_protocol::{CredentialId, KeyDestructionReceipt, NodeSigned, StoreId};
use warifu_testkit::{MockTls, World, bytes16, identity, node, trial_key_pair};

use super::coordinator::{Coordinator, Facts, desk};
use crate::facts::{Claim, FactsError};

const SECOND: KeyHandle = KeyHandle::new([0x4b; 16]);
const THIRD: KeyHandle = KeyHandle::new([0x4c; 16]);

fn csr(world: &World, credential: CredentialId, handle: KeyHandle, trial_key: usize) -> CsrAnswer {
    let key = world.store.key_record(handle).expect("a state").and_then(|record| record.key).expect("a key");
    let info = render_csr(&world.credential(credential).subject, &key.public_key()).info;
    let signature = trial_key_pair(trial_key + 1).sign(&info).expect("a signature");
    CsrAnswer { credential, pem: String::new(), der: assemble_csr(&info, &signature).expect("a CSR").into() }
}

#[tokio::test]
async fn each_csr_needs_proof_of_its_own_key() {
    let (mut world, [holder, _]) = World::ready();
    let credential = holder.credential;
    let proofs = [world.switch_as_if(credential, SECOND, 1), world.next_key_as_if(credential, THIRD, 2)];
    let tls = MockTls::default();
    let one = Coordinator::of(&world, &tls).with(|script| script.proofs = proofs.to_vec());
    let desk = desk(&world, &tls, &[&one]);
    let sites = desk.sites().expect("a client");
    let row = sites.keys_of(credential).await.expect("facts");
    for (handle, trial_key) in [(SECOND, 1), (THIRD, 2)] {
        one.script.lock().csr = Some(csr(&world, credential, handle, trial_key));
        assert_eq!(sites.csr(&row.holder_row()).await.is_ok(), handle == SECOND);
        assert_eq!(sites.next_csr(&row).await.is_ok(), handle == THIRD);
    }
    one.script.lock().proofs[1].signatures.reverse();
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
    let one = Coordinator::of(&world, &tls).with(|script| script.key_receipts.receipts = served);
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
    let one = Coordinator::of(&world, &tls).with(|script| script.pretended = Some(World::founded().store));
    let desk = desk(&world, &tls, &[&one]);
    let sites = desk.sites().expect("a client");
    for (facts, expected) in [(Facts::Relayed, Some(usize::from(HISTORIES_MAX) + 2)), (Facts::OfAnotherNonce, None)] {
        one.script.lock().facts = facts;
        let rows = sites.all_due(Duty::FirstCertificate, world.now, world.now).await;
        assert_eq!(rows.ok().map(|rows| rows.len()), expected, "{facts:?}");
    }
}
