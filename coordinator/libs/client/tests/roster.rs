//! A terminal follows the roster before coordinators that serve what they like.

#![cfg(unix)]

use std::fs;
use std::path::Path;
use std::sync::{Arc, OnceLock};

use axum::{Json, Router};
use http::StatusCode;
use warifu_api::{ApiClient, FactsAnswer, Problem, ProblemCode, RosterAnswer, RosterHead, paths};
use warifu_client::cluster::{ChainMemory, ClusterFileError};
use warifu_client::connection::Connection;
use warifu_client::terminal::{FollowFailure, FollowedRoster};
use warifu_coordinator_testkit::{Coordinator, Lie, connection};
use warifu_protocol::cluster::follow_all;
use warifu_protocol::facts::FactQuery;
use warifu_protocol::{
    AnchorKind, ClusterRecord, Consent, Fault, NodeSigned, Order, OrderCommand, RosterFile, Sha256, StoreId, chain_hash,
};
use warifu_testkit::{Ca, MockTls, NOW, World, identity, node, node_entry_of, order_body};

/// A roster chain of a cluster of five sites, of which three sign. It need not verify.
#[derive(Clone)]
struct Chain {
    world: World,
    tls: Arc<MockTls>,
    orders: Vec<Order>,
    consents: Vec<NodeSigned<Consent>>,
}

impl Chain {
    fn founded(is_strict: bool) -> Self {
        let world = if is_strict { World::founded() } else { World::legacy() };
        Self { world, tls: Arc::default(), orders: Vec::new(), consents: Vec::new() }
    }

    fn with(&self, command: OrderCommand) -> Self {
        let cluster = follow_all(ClusterRecord::founded(&self.world.genesis), &self.orders).expect("a chain");
        let mut body = order_body(cluster.cluster, self.orders.len() as u8, NOW, command);
        body.object_version = cluster.version_for(&body.command).expect("a chained order");
        let mut longer = self.clone();
        longer.orders.push(self.world.officers.approve(body, &[1, 2, 3]));
        longer
    }

    /// Drops the signing CA for another.
    fn with_ca(&self, number: u8) -> Self {
        let mut anchors = self.world.genesis.body().anchors.clone();
        anchors[0] = Ca::new(AnchorKind::HpkiSigning, &format!("CA {number}")).anchor();
        self.with(OrderCommand::UpdateAnchors { anchors })
    }

    fn with_replacement(&self, consenting: &[u8]) -> Self {
        let command = OrderCommand::ReplaceStore { node: node_entry_of(node(5), 0x55), store: StoreId::new([5; 16]) };
        let mut longer = self.with(command);
        let order = longer.orders[self.orders.len()].body.digest();
        let consent = |site: &u8| identity(self.world.cluster(), *site).sign(Consent { order });
        longer.consents.extend(consenting.iter().map(consent));
        longer
    }

    fn hash(&self) -> Sha256 {
        chain_hash(self.world.cluster(), &self.orders)
    }

    fn terminal(&self, state: Option<&Path>) -> FollowedRoster {
        FollowedRoster::open(self.world.genesis.clone(), None, state).expect("opens")
    }

    /// Starts a coordinator whose sites have applied this chain. Each page has one order.
    fn coordinator(&self) -> Coordinator {
        let world = self.world.with_chain(&self.orders, &self.consents);
        let coordinator = Coordinator::of(&world, &self.tls);
        if world.verified_chain().is_none() {
            // An honest coordinator would stay at the genesis.
            let head = RosterHead { revision: self.orders.len() as u64, chain: self.hash() };
            coordinator.lie(paths::ROSTER_HEAD, Lie::says(head));
        }
        coordinator.lying(paths::ROSTER, Lie::edits(|page: &mut RosterAnswer| page.orders.truncate(1)))
    }

    fn client_of(&self, coordinator: &Coordinator) -> ApiClient {
        connection(&self.tls, &[coordinator]).client().expect("a client")
    }

    fn client(&self) -> ApiClient {
        self.client_of(&self.coordinator())
    }
}

async fn must_take(terminal: &FollowedRoster, served: &Chain) {
    terminal.catch_up(&served.client()).await.expect("takes it");
    assert_eq!(terminal.chain().hash(), served.hash());
}

async fn must_refuse(terminal: &FollowedRoster, coordinator: ApiClient, reason: &str) {
    let before = terminal.chain().hash();
    let error = terminal.catch_up(&coordinator).await.expect_err(reason).to_string();
    assert!(error.contains(reason) && error.contains(coordinator.url()), "{error}");
    assert_eq!(terminal.chain().hash(), before);
}

#[tokio::test]
async fn a_terminal_never_goes_back_even_after_a_restart() {
    let state = tempfile::tempdir().expect("a directory");
    for is_strict in [true, false] {
        let older = Chain::founded(is_strict).with_replacement(&[1, 2, 3]).with_ca(2);
        let terminal = older.terminal(Some(state.path()));
        must_take(&terminal, &older.with_ca(3)).await;
        terminal.remember().expect("stores");
        for terminal in [terminal, older.terminal(Some(state.path()))] {
            must_refuse(&terminal, older.client(), "older revision 2").await;
            must_refuse(&terminal, older.with_ca(4).client(), "does not continue").await;
            must_refuse(&terminal, older.with_ca(4).with_ca(5).client(), "does not continue").await;
        }
    }
}

#[tokio::test]
async fn a_terminal_follows_no_replacement_without_consents_in_any_cluster() {
    for (is_strict, reason) in [(true, "does not verify"), (false, "too few sites consented")] {
        let served = Chain::founded(is_strict).with_replacement(&[1, 2, 2]).with_ca(2);
        must_refuse(&served.terminal(None), served.client(), reason).await;
    }
}

#[tokio::test]
async fn a_terminal_knows_whether_a_roster_that_it_cannot_follow_has_a_new_ca() {
    let replaced = Chain::founded(false).with_replacement(&[]);
    for (served, expected) in [(replaced.with_ca(2), true), (replaced, false)] {
        let failure = served.terminal(None).catch_up(&served.client()).await.expect_err("no consents").failure;
        assert!(
            matches!(failure, FollowFailure::Unconsented { has_new_ca, .. } if has_new_ca == expected),
            "{failure:?}"
        );
    }
}

#[tokio::test]
async fn a_roster_file_vouches_for_its_own_replacements() {
    let state = tempfile::tempdir().expect("a directory");
    let served = Chain::founded(false).with_replacement(&[]);
    let path = state.path().join("roster.json");
    let file = RosterFile { orders: served.orders.clone(), consents: Vec::new() };
    fs::write(&path, warifu_client::files::json_bytes(&file)).expect("writes");
    let terminal = FollowedRoster::open(served.world.genesis.clone(), Some(&path), None).expect("opens");
    must_take(&terminal, &served.with_ca(2)).await;
}

#[tokio::test]
async fn a_terminal_takes_only_a_chain_that_t_nodes_sign_for_its_nonce() {
    let served = Chain::founded(true).with_ca(2);
    let repeat_second = |answer: &mut FactsAnswer| answer.signed[2] = answer.signed[1].clone();
    let unapplied = served.coordinator().lying(paths::FACTS, Lie::edits(repeat_second));
    must_refuse(&served.terminal(None), served.client_of(&unapplied), "2 of the 3 required nodes").await;

    let first = OnceLock::new();
    let replay = move |query: &mut FactQuery| *query = first.get_or_init(|| query.clone()).clone();
    let replaying = served.client_of(&served.coordinator().lying(paths::FACTS, Lie::asks(replay)));
    let terminal = served.terminal(None);
    terminal.catch_up(&replaying).await.expect("the first query is its own");
    assert_eq!(terminal.chain().hash(), served.hash());
    must_refuse(&served.terminal(None), replaying, "another query").await;
}

#[tokio::test]
async fn forged_order_or_old_coordinator_is_reported() {
    let mut served = Chain::founded(true).with_ca(2).with_ca(3);
    served.orders[1].consents.pop();
    must_refuse(&served.terminal(None), served.client(), "(number 2)").await;

    // An old coordinator answers with a problem document, which `Lie::Unknown` lacks.
    let unknown = Json(Problem::of(404, ProblemCode::NotFound, Fault::Request, "no such path"));
    let url = Some(served.tls.serve(Router::new().fallback((StatusCode::NOT_FOUND, unknown))));
    let old = Connection { url, ..connection(&served.tls, &[]) }.client().expect("a client");
    must_refuse(&served.terminal(None), old, "upgrade it if it is older than 0.5.0").await;
}

#[tokio::test]
async fn an_unchanged_chain_needs_only_its_head() {
    let served = Chain::founded(true);
    let coordinator = served.coordinator();
    served.terminal(None).catch_up(&served.client_of(&coordinator)).await.expect("is up to date");
    assert_eq!((coordinator.calls(paths::ROSTER_HEAD), coordinator.all_calls()), (1, 1));
}

#[tokio::test]
async fn unsaved_chain_survives_reload_until_stored() {
    let directory = tempfile::tempdir().expect("a directory");
    let state = directory.path().join("state");
    fs::write(&state, "a file in the way").expect("writes");
    let served = Chain::founded(true).with_ca(2);
    let earlier = served.terminal(Some(&state));
    must_take(&earlier, &served).await;
    earlier.remember().expect_err("no directory");
    let reloaded = served.terminal(Some(&state)).succeeding(&earlier);
    assert_eq!(reloaded.chain().hash(), served.hash());
    fs::remove_file(&state).expect("removes");
    reloaded.remember().expect("stores");
    assert_eq!(served.terminal(Some(&state)).chain().hash(), served.hash());

    fs::write(ChainMemory::new(&state, served.world.cluster()).path(), "{").expect("writes");
    let damaged = FollowedRoster::open(served.world.genesis, None, Some(&state));
    assert!(matches!(damaged, Err(ClusterFileError::MemoryDamaged { .. })), "{damaged:?}");
}

#[tokio::test]
async fn a_chain_from_a_gateway_continues_the_known_one_with_consent() {
    let founded = Chain::founded(false);
    let known = founded.with_ca(1);
    let terminal = founded.terminal(None);
    must_take(&terminal, &known).await;
    let relayed = |served: Chain| terminal.relayed(served.orders, &served.consents);
    assert!(relayed(known.with_replacement(&[1, 2, 3])).is_ok());
    assert!(matches!(relayed(known.with_replacement(&[1, 2])), Err(FollowFailure::Unconsented { .. })));
    assert!(matches!(relayed(founded), Err(FollowFailure::Diverging)));
}
