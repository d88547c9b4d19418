//! A coordinator that holds the keys of the nodes that answer through it.

use std::sync::Arc;
use std::time::Duration;

use axum::extract::{Path, RawQuery, Request, State};
use axum::middleware::{Next, from_fn_with_state};
use axum::routing::{get, post};
use axum::{Json, Router};
use http::StatusCode;
use parking_lot::Mutex;
use warifu_api::{
    CredentialAnswer, CredentialView, CredentialsAnswer, CsrAnswer, FactsAnswer, GenerationAnswer, InboxChanged,
    KeyReceiptsAnswer, OrderAnswer, OriginsAnswer, PlanShown, PlansAnswer, RosterAnswer, RosterConsentsAnswer,
    StopReport, StopReportState, paths,
};
use warifu_client::clock::now;
use warifu_client::cluster::Trust;
use warifu_client::connection::Connection;
use warifu_core::directory::{HolderIndex, answer, answer_all};
use warifu_core::identity::NodeIdentity;
use warifu_core::registry::{GenerationReads as _, MemoryStore, Registry as _, inbox_page};
use warifu_protocol::directory::{DirectoryAnswer, DirectoryQuery};
use warifu_protocol::facts::{Answer, Answers, FactQuery};
use warifu_protocol::generation::{GenerationStatus, OriginProof};
use warifu_protocol::wire::Applied;
use warifu_protocol::{
    BootId, Command, Consent, CredentialId, FinishedPlan, GenesisBody, InboxCommand, InboxEntry, InboxPage, InboxQuery,
    LogEntry, NodeSigned, Order, PlanProof, Receipt, Sha256, StopCommand, StoreId, Threshold, chain_hash,
};
use warifu_testkit::{DAY, MockTls, World, apply_to, identity, make_legacy};

use crate::Desk;
use crate::facts::Asker;

pub(super) struct Script {
    pub(super) store: MemoryStore,
    /// The nodes that sign facts and receipts.
    pub(super) signers: Vec<NodeIdentity>,
    /// The chain that their facts name.
    pub(super) chain: Sha256,
    pub(super) served: Vec<Order>,
    pub(super) consents: Vec<NodeSigned<Consent>>,
    pub(super) plans: Vec<PlanProof>,
    /// The plans that it was shown, and that its served chain lacks.
    pub(super) shown: Vec<FinishedPlan>,
    pub(super) facts: Facts,
    /// The number of nodes whose journals have every order; `None` in a cluster without journals.
    pub(super) journals: Option<usize>,
    pub(super) has_directory: bool,
    pub(super) takes_posts: bool,
    /// The state of its inbox and its searches, if that is not the one for which the nodes sign.
    pub(super) pretended: Option<MemoryStore>,
    /// The next search finds the index incomplete.
    pub(super) is_indexing: bool,
    pub(super) csr: Option<CsrAnswer>,
    pub(super) key_receipts: KeyReceiptsAnswer,
    pub(super) proofs: Vec<OriginProof>,
    pub(super) queue: GenerationStatus,
    /// Entries that it shows instead of its state's.
    pub(super) inbox: Vec<InboxEntry>,
    /// The paths of the requests so far.
    pub(super) calls: Vec<String>,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Facts {
    Relayed,
    /// The route is unknown.
    Unknown,
    Hang,
    OfAnotherNonce,
    /// Only the roster is attested, as when the nodes disagree on a question.
    OfRosterOnly,
}

pub(super) struct Coordinator {
    pub(super) url: String,
    pub(super) script: Arc<Mutex<Script>>,
}

type Shared = State<Arc<Mutex<Script>>>;

/// Clusters of 2 of 3 and 3 of 5.
pub(super) fn worlds() -> [World; 2] {
    worlds_with(|_| {})
}

pub(super) fn legacy_worlds() -> [World; 2] {
    worlds_with(make_legacy)
}

fn worlds_with(edit: fn(&mut GenesisBody)) -> [World; 2] {
    let small = World::founded_with(|body| {
        edit(body);
        body.nodes.truncate(3);
        (body.threshold, body.liars) = (Threshold(2), 0);
    });
    [small, World::founded_with(edit)]
}

pub(super) fn connection(tls: &MockTls, coordinators: &[&Coordinator]) -> Connection {
    let url = Some(Vec::from_iter(coordinators.iter().map(|one| one.url.as_str())).join(","));
    let (ca, key) = (Some(tls.certificate.clone()), Some(tls.key.clone()));
    Connection { url, certificate: ca.clone(), ca, key, proxy: "none".parse().ok(), timeout: Duration::from_secs(60) }
}

pub(super) fn desk(world: &World, tls: &MockTls, coordinators: &[&Coordinator]) -> Desk {
    Desk::new(Trust::founded(world.genesis.clone()), connection(tls, coordinators), Asker::default(), DAY)
}

impl Coordinator {
    /// Starts an honest one, through which all nodes of the genesis answer.
    pub(super) fn of(world: &World, tls: &MockTls) -> Self {
        let served = world.store.roster_orders(0, usize::MAX).expect("a roster");
        let script = Arc::new(Mutex::new(Script {
            store: world.store.clone(),
            signers: world.genesis.body().nodes.iter().map(|node| identity(world.cluster(), node.id.get())).collect(),
            chain: chain_hash(world.cluster(), &served),
            served,
            consents: Vec::new(),
            plans: Vec::new(),
            shown: Vec::new(),
            facts: Facts::Relayed,
            journals: None,
            has_directory: true,
            takes_posts: false,
            pretended: None,
            is_indexing: false,
            csr: None,
            key_receipts: KeyReceiptsAnswer { receipts: Vec::new() },
            proofs: Vec::from_iter(world.store.latest_origin_proof().expect("a state")),
            queue: GenerationStatus::default(),
            inbox: Vec::new(),
            calls: Vec::new(),
        }));
        let roster = async |State(script): Shared, RawQuery(query): RawQuery| {
            let is_first = query.as_deref() == Some("after=0");
            Json(RosterAnswer { orders: if is_first { script.lock().served.clone() } else { Vec::new() } })
        };
        let consents = async |State(script): Shared| {
            Json(RosterConsentsAnswer { consents: script.lock().consents.clone(), next: None })
        };
        let directory = async |State(script): Shared, Json(query): Json<DirectoryQuery>| {
            let Script { store, pretended, has_directory, is_indexing, .. } = &mut *script.lock();
            let store = pretended.as_mut().unwrap_or(store);
            if !matches!(query, DirectoryQuery::LookUp(_)) && std::mem::take(is_indexing) {
                return Ok(Json(Some(DirectoryAnswer::Indexing)));
            }
            has_directory
                .then(|| Json(answer(store, &index_of(store), &query).expect("a state")))
                .ok_or(StatusCode::NOT_FOUND)
        };
        let credentials = async |State(script): Shared| {
            Json(CredentialsAnswer { credentials: views(&script.lock().store), next: None })
        };
        let credential = async |State(script): Shared, Path(id): Path<CredentialId>| {
            let found = views(&script.lock().store).into_iter().find(|view| view.credential == id);
            Json(found.map(|credential| CredentialAnswer { credential }))
        };
        let count = async |State(script): Shared, request: Request, next: Next| {
            script.lock().calls.push(request.uri().path().to_owned());
            next.run(request).await
        };
        let routes = Router::new()
            .route(paths::ROSTER, get(roster))
            .route(paths::ROSTER_CONSENTS, get(consents))
            .route(
                paths::ROSTER_PLANS,
                get(async |State(script): Shared| Json(PlansAnswer { proofs: script.lock().plans.clone() }))
                    .post(show_plan),
            )
            .route(paths::DIRECTORY, post(directory))
            .route(paths::CREDENTIALS, get(credentials))
            .route(paths::CREDENTIAL, get(credential))
            .route(paths::FACTS, post(facts))
            .route(paths::STATUS, get(status))
            .route(paths::ORDERS, post(order))
            .route(paths::KEY_RECEIPTS, get(async |State(script): Shared| Json(script.lock().key_receipts.clone())))
            .route(paths::CSR, get(async |State(script): Shared| Json(script.lock().csr.clone())))
            .route(
                paths::ORIGINS,
                post(async |State(script): Shared| Json(OriginsAnswer { proofs: script.lock().proofs.clone() })),
            )
            .route(
                paths::GENERATION,
                get(async |State(script): Shared| Json(GenerationAnswer { status: Some(script.lock().queue.clone()) })),
            )
            .route(paths::INBOX_LOOKUP, post(read_inbox))
            .route(paths::INBOX, post(change_inbox))
            .layer(from_fn_with_state(Arc::clone(&script), count))
            .with_state(Arc::clone(&script));
        Self { url: tls.serve(routes), script }
    }

    pub(super) fn with(self, change: impl FnOnce(&mut Script)) -> Self {
        change(&mut self.script.lock());
        self
    }

    pub(super) fn calls(&self, path: &str) -> usize {
        self.script.lock().calls.iter().filter(|called| *called == path).count()
    }
}

fn index_of(store: &MemoryStore) -> HolderIndex {
    let mut index = HolderIndex::default();
    while !index.is_complete() {
        index.build(store).expect("a state");
    }
    index
}

fn views(store: &MemoryStore) -> Vec<CredentialView> {
    let (all, stores) = (store.credentials(None, 1_000).expect("a state"), store.store_numbers().expect("a state"));
    all.iter().map(|(id, record)| record.view(*id, &stores).into()).collect()
}

async fn facts(State(script): Shared, Json(mut query): Json<FactQuery>) -> Result<Json<FactsAnswer>, StatusCode> {
    let mode = script.lock().facts;
    match mode {
        Facts::Relayed => {}
        Facts::OfRosterOnly => query.questions.clear(),
        Facts::Unknown => return Err(StatusCode::NOT_FOUND),
        Facts::Hang => std::future::pending().await,
        Facts::OfAnotherNonce => query.nonce = warifu_protocol::Challenge::new([0; 32]),
    }
    let script = script.lock();
    let answers = answer_all(&script.store, &index_of(&script.store), &query.questions).expect("a state");
    let answers = Answers { query: query.digest(), chain: script.chain, answers: answers.expect("no search") };
    let sign = |(place, node): (usize, &NodeIdentity)| {
        let mut own = answers.clone();
        for answer in &mut own.answers {
            if let Answer::Journalled(has) = answer {
                *has = script.journals.map(|count| place < count);
            }
        }
        node.sign(own)
    };
    let signed = script.signers.iter().enumerate().map(sign).collect();
    Ok(Json(FactsAnswer { signed, failures: Vec::new() }))
}

async fn status() -> Json<serde_json::Value> {
    Json(serde_json::json!({
        "cluster": Sha256::new([0; 32]), "coordinator": "one", "version": "", "threshold": 2, "signers_ready": 3,
        "reasons": [], "login_reasons": [], "refused_to_some": [], "tree_signatures": true, "suites": [],
        "warnings": [], "nodes": [],
    }))
}

async fn read_inbox(State(script): Shared, Json(query): Json<InboxQuery>) -> Json<InboxPage> {
    let Script { store, pretended, inbox, .. } = &*script.lock();
    let page = inbox_page(pretended.as_ref().unwrap_or(store), &query).expect("a state");
    Json(if inbox.is_empty() { page } else { InboxPage { entries: inbox.clone(), ..page } })
}

async fn change_inbox(
    State(script): Shared,
    Json(command): Json<InboxCommand>,
) -> Result<Json<InboxChanged>, StatusCode> {
    let Script { store, pretended, calls, takes_posts, .. } = &mut *script.lock();
    if !*takes_posts {
        return Err(StatusCode::NOT_FOUND);
    }
    let entry = LogEntry::new(now(), Command::Inbox(command)).encode().expect("an entry");
    apply_to(pretended.as_mut().unwrap_or(store), 1_000 + calls.len() as u64, &entry);
    Ok(Json(InboxChanged { index: None }))
}

async fn show_plan(State(script): Shared, Json(plan): Json<FinishedPlan>) -> Json<PlanShown> {
    let mut script = script.lock();
    let has_plan = plan.is_in(&script.served);
    script.shown.extend((!has_plan).then_some(plan));
    Json(PlanShown { has_plan, stopped: script.signers.iter().map(NodeIdentity::node).collect(), failures: Vec::new() })
}

/// Applies an order, and reports a stop as done however few receipts it has.
async fn order(State(script): Shared, Json(order): Json<Order>) -> Json<OrderAnswer> {
    let (mut script, stop) = (script.lock(), StopCommand::Order(order.clone()));

    let (index, entry) = (1_000 + script.calls.len() as u64, LogEntry::new(now(), Command::Order(order)));
    apply_to(&mut script.store, index, &entry.encode().expect("an entry"));
    let report = stop.target().map(|(object, kind)| {
        let (stop, store, boot) = (stop.id(), StoreId::new([1; 16]), BootId::new([1; 16]));
        let sign = |node: &NodeIdentity| node.sign(Receipt { stop, object, kind, held_since: now(), store, boot });
        let (state, receipts) = (StopReportState::Done, script.signers.iter().map(sign).collect());
        let (missing, gone) = (Vec::new(), Vec::new());
        StopReport {
            stop,
            object,
            kind,
            state,
            until: None,
            needed: 1,
            liars: 0,
            receipts,
            missing,
            logged: None,
            gone,
        }
    });
    Json(OrderAnswer { index: Some(1), applied: Applied::Done, stop: report })
}
