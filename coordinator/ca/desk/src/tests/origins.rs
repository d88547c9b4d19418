//! Generated keys: their proofs of origin, and the batch that replaces other keys by them.

use warifu_api::paths;
use warifu_core::origin::OriginError;
use warifu_protocol::canonical::sha256;
use warifu_protocol::generation::OriginProof;
use warifu_protocol::wire::CredentialState;
use warifu_protocol::{
    ApprovalRule, Command, CommandClass, CredentialId, Enrolment, OfficerRole, OrderCommand, Origin, SubjectFields,
    Threshold,
};
use warifu_testkit::{MockTls, World, name, node};
use warifu_threshold::rsa::KeySize;

use super::coordinator::{Coordinator, desk};
use super::results::{approved, operator_key, run};
use crate::batch::{BatchError, BatchRequest, Holders, Status, fetch_csrs, plan_csrs};
use crate::directory::CredentialRef;
use crate::facts::{FactsError, Provenance};
use crate::generation::QueueNote;
use crate::inbox::Inbox;
use crate::orders::{OrderError, await_generated};
use crate::{Request, Silent, StopWait};

pub(super) fn holder(number: u8) -> Enrolment {
    let subject = SubjectFields::new("JP", None, "Hanako Iryo", number.to_string()).expect("a subject");
    Enrolment { credential: CredentialId::new([number; 16]), holder: name(&format!("dr-{number}")), subject }
}

pub(super) fn holders(numbers: &[u8]) -> Holders {
    Holders::Named(numbers.iter().map(|number| CredentialRef::Holder(holder(*number).holder)).collect())
}

/// Holders 1 and 2 have dealt keys, and the second is suspended. Holder 3 has a generated key.
fn three_holders() -> (World, [OriginProof; 3]) {
    let mut world = World::founded();
    world.upgrade();
    let proofs = [1, 2, 3].map(|number| world.generate_as_if(holder(number), number.into()));
    for (number, state) in [(1, CredentialState::Active), (2, CredentialState::Suspended)] {
        let mut record = world.credential(holder(number).credential);
        (record.state, record.origin) = (state, Origin::Dealt { order: record.enrolled_by, officers: Vec::new() });
        world.put_credential(holder(number).credential, &record);
    }
    (world, proofs)
}

#[tokio::test]
async fn no_csr_is_asked_for_a_dealt_key_that_is_shown_as_generated() {
    let (tls, (mut world, [dealt, _, proof])) = (MockTls::default(), three_holders());
    let mut record = world.credential(proof.credential);
    record.key = world.credential(dealt.credential).key;
    world.put_credential(proof.credential, &record);
    let forged = OriginProof { key: dealt.key.clone(), ..proof.clone() };
    for (served, expected) in
        [(proof, Some(OriginError::OtherKey)), (forged, Some(OriginError::Unconfirmed(node(1)))), (dealt, None)]
    {
        let liar = Coordinator::of(&world, &tls).with(|script| script.proofs = vec![served]);
        let desk = desk(&world, &tls, &[&liar]);
        let sites = desk.sites().expect("a client");
        match sites.csr_of(holder(3).credential).await {
            Err(FactsError::OriginFalse { fault, .. }) => assert_eq!(Some(fault), expected),
            other => assert!(matches!(other, Err(FactsError::OriginMissing { .. })) && expected.is_none(), "{other:?}"),
        }
        let lines = plan_csrs(sites, holders(&[3]), &[]).await.expect("a plan");
        let report = fetch_csrs(sites, lines, &|_| panic!("a CSR was saved"), &Silent).await.expect("a report");
        assert!(report.lines[0].detail.en.contains("proof of origin"), "{report:?}");
        assert!(await_generated(sites, &[holder(3)], &Silent).await.is_err());
        assert_eq!(liar.calls(&paths::CSR.replace("{credential}", &holder(3).credential.to_string())), 0);
    }
}

#[tokio::test]
async fn proof_comes_from_the_next_coordinator_and_a_dealt_key_needs_none() {
    let (tls, (world, _)) = (MockTls::default(), three_holders());
    let liar = Coordinator::of(&world, &tls).with(|script| script.proofs[0].signatures.reverse());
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
async fn unserved_roster_or_size_gets_no_order() {
    for (threshold, size) in [(3, KeySize::Rsa4096), (4, KeySize::Rsa2048)] {
        let desk = desk(&World::founded_with(|body| body.threshold = Threshold(threshold)), &MockTls::default(), &[]);
        let plan = desk.plan(Request::RsaAtSites { enrolments: vec![holder(1)], size }, &Silent).await;
        assert!(matches!(plan, Err(OrderError::NotAtSites(_))), "{plan:?}");
    }
}

#[tokio::test]
async fn old_key_is_kept_unless_a_new_one_can_follow() {
    let (tls, (world, _)) = (MockTls::default(), three_holders());
    let one = Coordinator::of(&world, &tls);
    let (desk, request) = (desk(&world, &tls, &[&one]), |size| BatchRequest::ReplaceKeys {
        holders: holders(&[1, 2, 3]),
        size,
        also_destroyed: false,
    });
    // Nothing was posted to the inbox.
    for (size, first, last) in
        [(None, Status::NotSent, Status::AlreadyDone), (Some(KeySize::Rsa4096), Status::Invalid, Status::Invalid)]
    {
        let lines = run(&world, &desk, request(size)).await;
        assert_eq!(Vec::from_iter(lines.iter().map(|line| line.status)), [first, Status::Invalid, last]);
    }
    let planned_before = approved(&world, &desk, request(None)).await;
    one.script.lock().queue.queued = 10_000;
    let lines = planned_before.run(&desk, StopWait::No, &Silent).await.expect("a report").lines;
    assert!(lines[0].detail.en.contains("room for only 0"), "{lines:?}");
    assert_eq!(one.calls(paths::ORDERS), 0);
    assert!(matches!(
        desk.plan_batch(request(None), &Silent).await,
        Err(BatchError::CannotGenerate(QueueNote::Full { room: 0 }))
    ));
    one.script.lock().queue.away = vec![node(4)];
    assert!(matches!(desk.plan_batch(request(None), &Silent).await, Err(BatchError::CannotGenerate(_))));
}

#[tokio::test]
async fn holder_of_a_destroyed_key_gets_a_new_one_only_on_request() {
    let (tls, (mut world, _)) = (MockTls::default(), three_holders());
    let credential = holder(1).credential;
    world.must_order(OrderCommand::Destroy { credential });
    let desk = desk(&world, &tls, &[&Coordinator::of(&world, &tls)]);
    let (inbox, key) = (Inbox::open(&desk).await.expect("an inbox"), operator_key());
    for (also_destroyed, status) in [(false, Status::Invalid), (true, Status::Done), (false, Status::AlreadyDone)] {
        let holders = Holders::Named(vec![CredentialRef::Credential(credential)]);
        let mut batch =
            approved(&world, &desk, BatchRequest::ReplaceKeys { holders, size: None, also_destroyed }).await;
        // The order follows no destruction, so it must not rest in the inbox.
        batch.post_incomplete(&inbox, &key, StopWait::No, &Silent).await;
        let lines = batch.run(&desk, StopWait::No, &Silent).await.expect("a report").lines;
        assert_eq!(lines[0].status, status, "{lines:?}");
    }
}

#[tokio::test]
async fn replacement_considers_the_holders_other_credentials() {
    let (tls, (mut world, _)) = (MockTls::default(), three_holders());
    let (old, second) = (holder(1).credential, holder(9).credential);
    let planned = async |world: &World, named: &CredentialRef| {
        let request = BatchRequest::ReplaceKeys {
            holders: Holders::Named(vec![named.clone()]),
            size: None,
            also_destroyed: true,
        };
        let coordinator = Coordinator::of(world, &tls);
        let line =
            desk(world, &tls, &[&coordinator]).plan_batch(request, &Silent).await.expect("a plan").lines.remove(0);
        (line.status, line.detail.en)
    };
    let (by_id, by_holder) = (CredentialRef::Credential(old), CredentialRef::Holder(holder(1).holder));
    let credential = CredentialId::new(*sha256(old.as_bytes()).first_chunk().expect("16 bytes"));
    let order = world.generation_order(vec![Enrolment { credential, ..holder(4) }], 2048);
    world.must(Command::Order(order));
    assert!(matches!(planned(&world, &by_id).await, (Status::Invalid, text) if text.contains("successor is taken")));

    world.must_order(OrderCommand::Destroy { credential: old });
    let order = world.generation_order(vec![Enrolment { credential: second, ..holder(1) }], 2048);
    world.must(Command::Order(order));
    assert!(matches!(planned(&world, &by_id).await, (Status::Invalid, text) if text.contains("another credential")));
    world.must_order(OrderCommand::Destroy { credential: second });
    assert!(matches!(planned(&world, &by_holder).await, (Status::Invalid, text) if text.contains("several destroyed")));
}

#[tokio::test]
async fn replacement_fails_if_the_new_key_is_abandoned_before_the_report() {
    let (tls, (mut world, _)) = (MockTls::default(), three_holders());
    world.must_order(OrderCommand::Destroy { credential: holder(1).credential });
    let request = BatchRequest::ReplaceKeys { holders: holders(&[1]), size: None, also_destroyed: true };
    let batch = approved(&world, &desk(&world, &tls, &[&Coordinator::of(&world, &tls)]), request).await;
    world.now = warifu_client::clock::now();
    // From version 5 on, the queue survives a change of the policy.
    world.put(warifu_core::registry::table::LOG_VERSION, &[], vec![4]);
    world.must(Command::Order(batch.plan.orders()[0].0.clone()));
    let mut policy = world.genesis.body().policy.clone();
    policy.approvals.insert(CommandClass::Import, ApprovalRule { role: OfficerRole::Operator, count: 2 });
    world.must_order(OrderCommand::UpdatePolicy { policy });
    let desk = desk(&world, &tls, &[&Coordinator::of(&world, &tls)]);
    let line = batch.run(&desk, StopWait::No, &Silent).await.expect("a report").lines.remove(0);
    assert!(line.status == Status::Failed && line.detail.en.contains("abandoned"), "{line:?}");
}
