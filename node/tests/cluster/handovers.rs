//! Handovers at a node that holds a stop which the log lacks.

use anyhow::bail;
use warifu_protocol::facts::{Answer, Question};
use warifu_protocol::handover::{HandoverAction, HandoverState, HandoverStatement, HandoverVoid};
use warifu_protocol::health::KeyAlgorithm;
use warifu_protocol::wire::EntryVerdict;
use warifu_protocol::{AuditEvent, Command, OrderCommand, Refusal, Statement, StopCommand};
use warifu_testkit::{Card, TestSigner, ensure_eq, ensure_matches, until};

use crate::cluster::clinic::Clinic;
use crate::cluster::support::node_id;

async fn signed_state(clinic: &Clinic) -> anyhow::Result<HandoverState> {
    let questions = vec![Question::Handovers(clinic.physician.view.credential)];
    let answers = clinic.cluster.facts(node_id(1), questions).await?;
    let [Answer::Handovers(all)] = &answers[..] else { bail!("no handovers: {answers:?}") };
    Ok(all.handovers[0].state)
}

#[tokio::test(flavor = "multi_thread")]
async fn a_held_stop_voids_a_handover_before_the_log_has_it() -> anyhow::Result<()> {
    let mut clinic = Clinic::open_with(KeyAlgorithm::Ed25519, |_| ()).await?;
    let code = TestSigner::ed25519(0xc0);
    let Statement { cluster, credential, facility, terminal, not_before, not_after, .. } =
        clinic.session(&clinic.physician, 0).statement;
    let action = HandoverAction::Make { key: code.public(), not_after };
    let statement = HandoverStatement { cluster, credential, facility, terminal, at: not_before, action };
    clinic.must_apply(Command::Handover(clinic.physician.card.handover(statement, &clinic.terminal))).await?;
    ensure_eq!(signed_state(&clinic).await?, HandoverState::Open);
    let is_made =
        |event: &AuditEvent| matches!(event, AuditEvent::EntryApplied { kind, .. } if kind == "handover-made");
    until("audited", async || Ok(clinic.cluster.events(node_id(1)).await?.iter().any(is_made))).await?;

    clinic.cluster.stop_nodes(&[node_id(2), node_id(3)]).await?;
    let card = clinic.physician.card.hash();
    let renewed = Card::p384(&clinic.cluster.cards_authority, 77, |_| {});
    let binding = clinic.cluster.order(200, renewed.binding_by_handover(cluster, credential, card, &code), 2);
    for (stop, cause) in [
        (OrderCommand::SuspendBinding { credential, card }, HandoverVoid::CardStopped),
        (OrderCommand::Suspend { credential }, HandoverVoid::CredentialStopped),
    ] {
        let stop = StopCommand::Order(clinic.cluster.order(201, stop, 1));
        clinic.cluster.send_stop(node_id(1), &stop).await?;
        ensure_eq!(signed_state(&clinic).await?, HandoverState::Void(cause));
        let verdict = clinic.cluster.propose(node_id(1), Command::Order(binding.clone())).await?;
        ensure_matches!(verdict, EntryVerdict { outcome: Err(Refusal::Stopped { .. }), .. });
    }
    Ok(())
}
