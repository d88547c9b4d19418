//! Generated keys, and their proofs of origin.

use warifu_api::{OriginsAnswer, paths};
use warifu_core::origin::OriginError;
use warifu_protocol::generation::OriginProof;
use warifu_protocol::wire::CredentialState;
use warifu_protocol::{CredentialId, Enrolment, OrderCommand, Origin, SubjectFields, Threshold};
use warifu_testkit::{MockTls, World, name, node};
use warifu_threshold::rsa::KeySize;

use super::coordinator::{Coordinator, Lie, desk};
use crate::batch::{CsrKey, Holders, fetch_csrs, plan_csrs};
use crate::directory::CredentialRef;
use crate::facts::{FactsError, Provenance};
use crate::orders::{OrderError, await_generated};
use crate::{NewKeys, Request, Silent};

pub(super) fn holder(number: u8) -> Enrolment {
    let subject = SubjectFields::new("JP", None, "Hanako Iryo", number.to_string()).expect("a subject");
    Enrolment { credential: CredentialId::new([number; 16]), holder: name(&format!("dr-{number}")), subject }
}

pub(super) fn holders(numbers: &[u8]) -> Holders {
    Holders::Named(numbers.iter().map(|number| CredentialRef::Holder(holder(*number).holder)).collect())
}

/// Enrols a holder with the trial key of her number, as if that had been imported.
pub(super) fn import(world: &mut World, number: u8) {
    let credential = world.generate_as_if(holder(number), number.into()).credential;
    world.edit_credential(credential, |record| {
        record.origin = Origin::Imported { order: record.enrolled_by, officers: Vec::new() }
    });
}

/// Installs a certificate for a holder's key. Only then can she be suspended.
pub(super) fn certify(world: &mut World, number: u8) {
    let Enrolment { credential, subject, .. } = holder(number);
    let certificate = world.signing_ca.certify(1, &world.public_key(credential), &subject, "Medical Doctor", |_| {});
    world.renew_lists(1);
    world.must_order(OrderCommand::InstallCertificate { credential, certificate, intermediates: Vec::new() });
}

/// The proof of the last key has its signatures in the wrong order.
pub(super) fn spoilt_proof() -> Lie {
    Lie::edits(|answer: &mut OriginsAnswer| answer.proofs.last_mut().expect("a proof").signatures.reverse())
}

/// Holders 1 and 2 have dealt keys, and the second is suspended. Holder 3 has a generated key.
fn three_holders() -> (World, [OriginProof; 3]) {
    let mut world = World::founded();
    let proofs = [1, 2, 3].map(|number| world.generate_as_if(holder(number), number.into()));
    for (number, state) in [(1, CredentialState::Active), (2, CredentialState::Suspended)] {
        world.edit_credential(holder(number).credential, |record| {
            (record.state, record.origin) = (state, Origin::Dealt { order: record.enrolled_by, officers: Vec::new() });
        });
    }
    (world, proofs)
}

#[tokio::test]
async fn no_csr_is_asked_for_a_dealt_key_that_is_shown_as_generated() {
    let (tls, (mut world, [dealt, _, proof])) = (MockTls::default(), three_holders());
    let key = world.credential(dealt.credential).key;
    world.edit_credential(proof.credential, |record| record.key = key);
    let forged = OriginProof { key: dealt.key.clone(), ..proof.clone() };
    for (served, expected) in
        [(proof, Some(OriginError::OtherKey)), (forged, Some(OriginError::Unconfirmed(node(1)))), (dealt, None)]
    {
        let liar =
            Coordinator::of(&world, &tls).lying(paths::ORIGINS, Lie::says(OriginsAnswer { proofs: vec![served] }));
        let desk = desk(&world, &tls, &[&liar]);
        let sites = desk.sites().expect("a client");
        match sites.csr_of(holder(3).credential).await {
            Err(FactsError::OriginFalse { fault, .. }) => assert_eq!(Some(fault), expected),
            other => assert!(matches!(other, Err(FactsError::OriginMissing { .. })) && expected.is_none(), "{other:?}"),
        }
        let lines = plan_csrs(sites, holders(&[3]), CsrKey::Present, &[]).await.expect("a plan");
        let report =
            fetch_csrs(sites, lines, CsrKey::Present, &|_| panic!("a CSR was saved"), &Silent).await.expect("a report");
        assert!(report.lines[0].detail.en.contains("proof of origin"), "{report:?}");
        assert!(await_generated(sites, &[holder(3)], &Silent).await.is_err());
        assert_eq!(liar.calls(paths::CSR), 0);
    }
}

#[tokio::test]
async fn proof_of_origin_falls_back_to_next_coordinator() {
    let (tls, (world, _)) = (MockTls::default(), three_holders());
    let liar = Coordinator::of(&world, &tls).lying(paths::ORIGINS, spoilt_proof());
    let desk = desk(&world, &tls, &[&liar, &Coordinator::of(&world, &tls)]);
    let sites = desk.sites().expect("a client");
    let rows = sites.by_id(&[1, 3].map(|number| holder(number).credential)).await.expect("facts");
    let checked = sites.check_origins(&Vec::from_iter(rows.into_values())).await.expect("facts");
    let found = Vec::from_iter(checked.into_iter().map(|key| key.expect("checked").provenance));
    assert_eq!(found, [Provenance::OnceWhole, Provenance::Generated((1..=5).map(node).collect())]);
    let dealt = await_generated(sites, &[holder(1)], &Silent).await;
    assert!(matches!(dealt, Err(OrderError::Facts(FactsError::NotGenerated { .. }))), "{dealt:?}");
    let waited = await_generated(sites, &[holder(3), holder(4)], &Silent).await;
    assert!(matches!(waited, Err(OrderError::KeysAbandoned { count: 1, .. })), "{waited:?}");
}

#[tokio::test]
async fn ordered_key_is_proved_once_the_sites_generate_it() {
    let (tls, mut world) = (MockTls::default(), World::present());
    let one = Coordinator::of(&world, &tls);
    one.cluster().keys_to_generate.lock().push(1);
    let desk = desk(&world, &tls, &[&one]);
    let sites = desk.sites().expect("a client");
    sites.client().order(&world.generation_order(vec![holder(1)], 2048)).await.expect("it is applied");
    await_generated(sites, &[holder(1)], &Silent).await.expect("it has a proof");
    sites.csr_of(holder(1).credential).await.expect("the sites sign with it");
}

#[tokio::test]
async fn unserved_roster_or_size_gets_no_order() {
    for (threshold, size) in [(3, KeySize::Rsa4096), (4, KeySize::Rsa2048)] {
        let desk = desk(&World::founded_with(|body| body.threshold = Threshold(threshold)), &MockTls::default(), &[]);
        let plan = desk.plan(Request::Enrol(vec![holder(1)], NewKeys::RsaAtSites(size)), &Silent).await;
        assert!(matches!(plan, Err(OrderError::NotAtSites(_))), "{plan:?}");
    }
}
