//! OCSP answers on their way into the log.

use warifu_pki::ocsp::CertificateStatus::{Good, Revoked};
use warifu_protocol::health::KeyAlgorithm;
use warifu_protocol::{Command, OrderCommand, Refusal};
use warifu_testkit::{ensure_eq, now, until};

use crate::cluster::clinic::Clinic;
use crate::cluster::support::node_id;

#[tokio::test(flavor = "multi_thread")]
async fn an_answer_that_changes_nothing_stays_out_of_the_log() -> anyhow::Result<()> {
    let clinic = Clinic::open_with(KeyAlgorithm::Ed25519, |_| ()).await?;
    let (cluster, ca) = (&clinic.cluster, &clinic.cluster.cards_authority);
    let pinning = OrderCommand::SetStatusSources { sources: vec![ca.ocsp_source()] };
    clinic.must_apply(Command::Order(cluster.change(200, 1, pinning, &[1, 2]).await?)).await?;
    let at = now().minus(60_000);
    let answer = |status| Command::CardStatus(ca.answer(&clinic.physician.card.der, status, at, None));
    clinic.must_apply(answer(Good)).await?;

    // A node logs it all the same while another entry is on its way.
    let repeat = async || anyhow::Ok(cluster.propose(node_id(1), answer(Good)).await?.index);
    until("two repetitions have one index", async || Ok(repeat().await? == repeat().await?)).await?;

    clinic.must_apply(answer(Revoked)).await?;
    let opening = clinic.opening(&clinic.physician, &clinic.session(&clinic.physician, 9));
    ensure_eq!(cluster.propose(node_id(1), Command::SessionOpened(opening)).await?.outcome, Err(Refusal::CardRevoked));
    Ok(())
}
