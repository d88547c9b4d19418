//! The roster chain: what the coordinator follows, and what it serves to whom.

use std::sync::atomic::Ordering;

use futures::StreamExt as _;
use futures::stream::FuturesUnordered;
use warifu_protocol::facts::{FactQuery, Question};
use warifu_protocol::{Challenge, Consent, ObjectVersion, OrderCommand, RosterChain, Sha256, StoreId, chain_hash};
use warifu_testkit::{NOW, Officers, identity, node, node_entry_of, order_body, until};

use super::support::{CREDENTIAL, Fault, Fixture, code, must_signing_fixture};

/// Has the sites report one more change of the roster, and returns its digest.
fn append(fixture: &Fixture, command: OrderCommand) -> Sha256 {
    let orders = &mut fixture.sites.roster.lock().orders;
    let mut body = order_body(fixture.genesis.cluster(), orders.len() as u8, NOW, command);
    body.object_version = ObjectVersion(orders.len() as u64 + 1);
    let digest = body.digest();
    orders.push(Officers::default().approve(body, &[1, 2, 3]));
    digest
}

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
    let order = append(&fixture, replacement);
    let asks_again = async || Ok(fixture.sites.consent_reads.load(Ordering::Relaxed) > 5);
    until("the coordinator asks the five sites a second time", asks_again).await.unwrap();
    assert_eq!(clinic.roster_head().await.unwrap().revision, 0);

    let consents = [1, 2, 3].map(|site| identity(fixture.genesis.cluster(), site).sign(Consent { order }));
    fixture.sites.roster.lock().consents = consents.to_vec();
    must_reach(&fixture, 1).await;
    fixture.sites.faults(1..=5, Some(Fault::Down));
    let orders = clinic.roster().await.unwrap();
    assert_eq!(clinic.roster_head().await.unwrap().chain, chain_hash(fixture.genesis.cluster(), &orders));
    assert_eq!(clinic.roster_consents().await.unwrap(), consents);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_platform_may_ask_the_nodes_no_question() {
    let fixture = must_signing_fixture("").await;
    let clinic = fixture.client("clinic");
    let refused = clinic.facts(&query(vec![Question::Shares(CREDENTIAL)])).await.unwrap_err();
    assert_eq!(code(&refused), ("wrong-role", 403));
    let (query, chain) = (query(Vec::new()), RosterChain::founded(&fixture.genesis));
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
