//! The roster chain: what the coordinator follows, and what it serves to whom.

use futures::StreamExt as _;
use futures::stream::FuturesUnordered;
use warifu_protocol::facts::{FactQuery, Question};
use warifu_protocol::wire::{OrderCall, Read};
use warifu_protocol::{Challenge, OrderCommand, StoreId, chain_hash};
use warifu_testkit::{node, node_entry_of, until};

use super::support::{CREDENTIAL, Fault, Fixture, code, must_signing_fixture};

async fn must_reach(fixture: &Fixture, revision: u64) {
    let client = fixture.client("clinic");
    until("the coordinator follows", async || Ok(client.roster_head().await?.revision == revision)).await.unwrap();
}

const fn query(questions: Vec<Question>) -> FactQuery {
    FactQuery { nonce: Challenge::new([1; 32]), questions }
}

#[tokio::test(flavor = "multi_thread")]
async fn roster_chain_is_followed_only_with_consents() {
    let fixture = must_signing_fixture("").await;
    let clinic = fixture.client("clinic");
    let replacement = OrderCommand::ReplaceStore { node: node_entry_of(node(5), 0x55), store: StoreId::new([5; 16]) };
    fixture.sites.faults(1..=5, Some(Fault::HidesConsents));
    fixture.sites.change(|world| world.must_order(replacement));
    let is_for_consents = |_, call: &OrderCall| matches!(call, OrderCall::Read(Read::RosterConsents { .. }));
    let asks_again = async || Ok(fixture.sites.calls(is_for_consents) > 5);
    until("the coordinator asks the five sites a second time", asks_again).await.unwrap();
    assert_eq!(clinic.roster_head().await.unwrap().revision, 0);

    let consents = fixture.sites.world().roster_chain().consents().to_vec();
    assert_eq!(consents.len(), 3);
    fixture.sites.faults(1..=5, None);
    must_reach(&fixture, 1).await;
    fixture.sites.faults(1..=5, Some(Fault::Down));
    let orders = clinic.roster().await.unwrap();
    assert_eq!(clinic.roster_head().await.unwrap().chain, chain_hash(fixture.statement.cluster, &orders));
    assert_eq!(clinic.roster_consents().await.unwrap(), consents);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_platform_may_ask_the_nodes_no_question() {
    let fixture = must_signing_fixture("").await;
    let clinic = fixture.client("clinic");
    let refused = clinic.facts(&query(vec![Question::Shares(CREDENTIAL)])).await.unwrap_err();
    assert_eq!(code(&refused), ("wrong-role", 403));
    let (query, chain) = (query(Vec::new()), fixture.sites.world().roster_chain());
    query.tally(chain.cluster(), chain.hash(), &clinic.facts(&query).await.unwrap().signed).unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_platform_has_one_query_at_the_nodes_at_a_time() {
    let fixture = must_signing_fixture("").await;
    fixture.sites.faults(1..=5, Some(Fault::Hang));
    let clinic = fixture.client("clinic");
    let query = query(Vec::new());
    let mut asked = FuturesUnordered::from_iter((0..3).map(|_| clinic.facts(&query)));
    while let Some(answer) = asked.next().await {
        if let Err(error) = answer {
            assert_eq!(code(&error), ("busy", 429));
            return;
        }
    }
    panic!("every query reached the nodes");
}
