//! A terminal before coordinators that serve what they like.

use std::fs;
use std::time::Duration;

use axum::routing::{get, post};
use axum::{Json, Router};
use http::{StatusCode, Uri};
use warifu_api::{FactsAnswer, Problem, ProblemCode, RosterHead};
use warifu_protocol::facts::Answers;
use warifu_protocol::{Consent, Fault, NodeSigned, Order, OrderCommand, RosterFile, StoreId, chain_hash};
use warifu_testkit::{MockTls, NOW, Officers, identity, node, node_entry_of, order_body};

use super::*;

/// What a coordinator serves of a cluster of five sites, of which three sign.
#[derive(Clone)]
struct Served {
    genesis: Genesis,
    orders: Vec<Order>,
    consents: Vec<NodeSigned<Consent>>,
    /// The sites that sign that they have applied the orders.
    applied_at: Vec<u8>,
    /// The first query, if its answers are replayed.
    replayed: Option<Arc<Mutex<Option<FactQuery>>>>,
}

impl Served {
    fn founded(is_strict: bool) -> Self {
        let genesis = Officers::default().found(|body| {
            if !is_strict {
                warifu_testkit::make_legacy(body);
            }
        });
        Self { genesis, orders: Vec::new(), consents: Vec::new(), applied_at: vec![1, 2, 3], replayed: None }
    }

    fn with(&self, command: OrderCommand) -> Self {
        let cluster = follow_all(ClusterRecord::founded(&self.genesis), &self.orders).expect("a chain");
        let mut body = order_body(cluster.cluster, self.orders.len() as u8, NOW, command);
        body.object_version = cluster.version_for(&body.command).expect("a chained order");
        let mut longer = self.clone();
        longer.orders.push(Officers::default().approve(body, &[1, 2, 3]));
        longer
    }

    /// Drops the signing CA for another.
    fn with_ca(&self, number: u8) -> Self {
        let mut anchors = self.genesis.body().anchors.clone();
        anchors[0].certificate.0 = vec![number];
        self.with(OrderCommand::UpdateAnchors { anchors })
    }

    fn with_replacement(&self, consenting: &[u8]) -> Self {
        let command = OrderCommand::ReplaceStore { node: node_entry_of(node(5), 0x55), store: StoreId::new([5; 16]) };
        let mut longer = self.with(command);
        let order = longer.orders[self.orders.len()].body.digest();
        longer
            .consents
            .extend(consenting.iter().map(|site| identity(self.genesis.cluster(), *site).sign(Consent { order })));
        longer
    }

    fn terminal(&self, state: Option<&Path>) -> FollowedRoster {
        FollowedRoster::open(self.genesis.clone(), None, state).expect("opens")
    }

    fn head(&self) -> RosterHead {
        RosterHead { revision: self.orders.len() as u64, chain: chain_hash(self.genesis.cluster(), &self.orders) }
    }

    fn coordinator(&self) -> ApiClient {
        let Self { genesis, orders, consents, applied_at, replayed } = self.clone();
        let head = self.head();
        let page = move |uri: Uri| async move {
            let after = uri.query().and_then(|query| query.strip_prefix("after=")?.parse().ok()).expect("a revision");
            Json(RosterAnswer { orders: orders.into_iter().skip(after).take(1).collect() })
        };
        let facts = move |Json(query): Json<FactQuery>| async move {
            let query = replayed.unwrap_or_default().lock().get_or_insert(query).digest();
            let sign = |site| {
                identity(genesis.cluster(), site).sign(Answers { query, chain: head.chain, answers: Vec::new() })
            };
            Json(FactsAnswer { signed: applied_at.into_iter().map(sign).collect(), failures: Vec::new() })
        };
        serve(
            Router::new()
                .route(paths::ROSTER_HEAD, get(Json(head)))
                .route(paths::ROSTER, get(page))
                .route(paths::ROSTER_CONSENTS, get(Json(RosterConsentsAnswer { consents, next: None })))
                .route(paths::FACTS, post(facts)),
        )
    }
}

fn serve(routes: Router) -> ApiClient {
    let tls = MockTls::default();
    let ca = fs::read(&tls.certificate).expect("reads");
    ApiClient::anonymous(tls.serve(routes), ca, Duration::from_secs(60), None).expect("a client")
}

async fn must_take(terminal: &FollowedRoster, served: &Served) {
    terminal.catch_up(&served.coordinator()).await.expect("takes it");
    assert_eq!(terminal.chain().hash(), served.head().chain);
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
        let older = Served::founded(is_strict).with_replacement(&[1, 2, 3]).with_ca(2);
        let terminal = older.terminal(Some(state.path()));
        must_take(&terminal, &older.with_ca(3)).await;
        terminal.remember().expect("stores");
        for terminal in [terminal, older.terminal(Some(state.path()))] {
            must_refuse(&terminal, older.coordinator(), "older revision 2").await;
            must_refuse(&terminal, older.with_ca(4).coordinator(), "does not continue").await;
            must_refuse(&terminal, older.with_ca(4).with_ca(5).coordinator(), "does not continue").await;
        }
    }
}

#[tokio::test]
async fn a_terminal_follows_no_replacement_without_consents_in_any_cluster() {
    for (is_strict, reason) in [(true, "does not verify"), (false, "too few sites consented")] {
        let served = Served::founded(is_strict).with_replacement(&[1, 2, 2]).with_ca(2);
        must_refuse(&served.terminal(None), served.coordinator(), reason).await;
    }
}

#[tokio::test]
async fn a_terminal_knows_whether_a_roster_that_it_cannot_follow_has_a_new_ca() {
    let replaced = Served::founded(false).with_replacement(&[]);
    for (served, expected) in [(replaced.with_ca(2), true), (replaced, false)] {
        let failure = served.terminal(None).catch_up(&served.coordinator()).await.expect_err("no consents").failure;
        assert!(
            matches!(failure, FollowFailure::Unconsented { has_new_ca, .. } if has_new_ca == expected),
            "{failure:?}"
        );
    }
}

#[tokio::test]
async fn a_roster_file_vouches_for_its_own_replacements() {
    let state = tempfile::tempdir().expect("a directory");
    let served = Served::founded(false).with_replacement(&[]);
    let path = state.path().join("roster.json");
    let file = RosterFile { orders: served.orders.clone(), consents: Vec::new() };
    fs::write(&path, crate::files::json_bytes(&file)).expect("writes");
    let terminal = FollowedRoster::open(served.genesis.clone(), Some(&path), None).expect("opens");
    must_take(&terminal, &served.with_ca(2)).await;
}

#[tokio::test]
async fn a_terminal_takes_only_a_chain_that_t_nodes_sign_for_its_nonce() {
    let served = Served::founded(true).with_ca(2);
    let unapplied = Served { applied_at: vec![1, 2, 2], ..served.clone() };
    must_refuse(&served.terminal(None), unapplied.coordinator(), "2 of the 3 required nodes").await;
    let replaying = Served { replayed: Some(Arc::default()), ..served };
    must_take(&replaying.terminal(None), &replaying).await;
    must_refuse(&replaying.terminal(None), replaying.coordinator(), "another query").await;
}

#[tokio::test]
async fn forged_order_or_old_coordinator_is_reported() {
    let mut served = Served::founded(true).with_ca(2).with_ca(3);
    served.orders[1].consents.pop();
    must_refuse(&served.terminal(None), served.coordinator(), "(number 2)").await;
    let unknown =
        (StatusCode::NOT_FOUND, Json(Problem::of(404, ProblemCode::NotFound, Fault::Request, "no such path")));
    must_refuse(&served.terminal(None), serve(Router::new().fallback(unknown)), "upgrade it if it is older than 0.5.0")
        .await;
}

#[tokio::test]
async fn an_unchanged_chain_needs_only_its_head() {
    let served = Served::founded(true);
    let coordinator = serve(Router::new().route(paths::ROSTER_HEAD, get(Json(served.head()))));
    served.terminal(None).catch_up(&coordinator).await.expect("asks for nothing else");
}

#[tokio::test]
async fn unsaved_chain_survives_reload_until_stored() {
    let directory = tempfile::tempdir().expect("a directory");
    let state = directory.path().join("state");
    fs::write(&state, "a file in the way").expect("writes");
    let served = Served::founded(true).with_ca(2);
    let earlier = served.terminal(Some(&state));
    must_take(&earlier, &served).await;
    earlier.remember().expect_err("no directory");
    let reloaded = served.terminal(Some(&state)).succeeding(&earlier);
    assert_eq!(reloaded.chain().hash(), served.head().chain);
    fs::remove_file(&state).expect("removes");
    reloaded.remember().expect("stores");
    assert_eq!(served.terminal(Some(&state)).chain().hash(), served.head().chain);

    fs::write(ChainMemory::new(&state, served.genesis.cluster()).path(), "{").expect("writes");
    let damaged = FollowedRoster::open(served.genesis, None, Some(&state));
    assert!(matches!(damaged, Err(ClusterFileError::MemoryDamaged { .. })), "{damaged:?}");
}

#[tokio::test]
async fn a_chain_from_a_gateway_continues_the_known_one_with_consent() {
    let founded = Served::founded(false);
    let known = founded.with_ca(1);
    let terminal = founded.terminal(None);
    must_take(&terminal, &known).await;
    let relayed = |served: Served| terminal.relayed(served.orders, &served.consents);
    assert!(relayed(known.with_replacement(&[1, 2, 3])).is_ok());
    assert!(matches!(relayed(known.with_replacement(&[1, 2])), Err(FollowFailure::Unconsented { .. })));
    assert!(matches!(relayed(founded), Err(FollowFailure::Diverging)));
}
