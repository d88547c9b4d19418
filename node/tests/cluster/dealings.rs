//! An RSA key is dealt to full nodes, signs, and gets new shares after a node lost its disk.

use warifu_node::daemon::admin::RotationOutcome;
use warifu_node::disk::kek::KekGeneration;
use warifu_protocol::health::KeyAlgorithm;
use warifu_protocol::wire::{CredentialState, CredentialView};
use warifu_protocol::{Blob, Command, OrderId, Refusal, TestedKey};
use warifu_testkit::{trial_key, until, until_some};

use crate::cluster::health::until_counted;
use crate::cluster::kek::custody;
use crate::cluster::keys::{deal, to_deal};
use crate::cluster::roster::lose_and_replace;
use crate::cluster::signing::{CREDENTIAL, csr, doctor, until_credential};
use crate::cluster::support::{TestCluster, node_id};

const ORDER: OrderId = OrderId::new([1; 16]);

#[tokio::test(flavor = "multi_thread")]
async fn dealt_key_is_refreshed_after_disk_loss() -> anyhow::Result<()> {
    let mut cluster = TestCluster::start(5, 3).await?;
    let key = trial_key(0);
    let order = cluster.order(1, to_deal(doctor()?, &key), 1);
    let refused = cluster.until_proposed(node_id(1), Command::Order(order)).await?.outcome;
    assert!(matches!(refused, Err(Refusal::ApprovalsMissing { .. })), "one officer is not enough: {refused:?}");
    cluster.apply_order(node_id(1), cluster.order(1, to_deal(doctor()?, &key), 2)).await?;
    let tested = deal(&cluster, ORDER, CREDENTIAL, &key).await?;
    let wrong = TestedKey { signature: Blob(vec![1; 256]), ..tested.clone() };
    let refused = cluster.until_proposed(node_id(1), Command::KeyTested(wrong)).await?.outcome;
    assert!(matches!(refused, Err(Refusal::SignatureInvalid { .. })), "{refused:?}");
    cluster.apply(node_id(1), Command::KeyTested(tested)).await?;
    let view =
        until_credential(&cluster, node_id(1), "in use", |view| view.state == CredentialState::Generated).await?;
    assert_eq!(view.holders, [1, 2, 3, 4, 5].map(node_id));
    csr(&cluster, &view, &[2, 3, 4].map(node_id)).await?;
    let order = cluster.order(2, to_deal(doctor()?, &key), 2);
    let again = cluster.until_proposed(node_id(1), Command::Order(order)).await?.outcome;
    assert!(matches!(again, Err(Refusal::KeyUsed { .. })), "{again:?}");

    lose_and_replace(&mut cluster, node_id(4), 1).await?;
    let is_refreshed = |later: &CredentialView| later.epoch > view.epoch && later.holders == view.holders;
    let refreshed = until_credential(&cluster, node_id(2), "refreshed", is_refreshed).await?;
    until_counted(&cluster, node_id(4), KeyAlgorithm::Rsa, &[1, 2, 3, 4, 5]).await?;
    csr(&cluster, &refreshed, &[1, 4, 5].map(node_id)).await?;

    // A site that was never lost has erased its old shares and rotated its key-encryption key.
    let rotation = until_some("a rotation", async || Ok(custody(&cluster, node_id(2)).await?.last)).await?;
    assert!(matches!(rotation, RotationOutcome::Done { current: KekGeneration(2), resealed: 1, .. }), "{rotation:?}");
    until("no key to be due", async || Ok(cluster.work(node_id(2)).await?.refreshes_due == 0)).await?;
    csr(&cluster, &refreshed, &[2, 3, 4].map(node_id)).await
}
