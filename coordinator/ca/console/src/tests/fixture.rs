//! A console, a browser for it, and a coordinator that says what a test tells it to.

use std::sync::Arc;
use std::time::Duration;

use axum::body::{Body, to_bytes};
use axum::extract::State;
use axum::routing::{get, post};
use axum::{Json, Router};
use http::header::{COOKIE, HOST, LOCATION, ORIGIN, SET_COOKIE};
use http::{HeaderMap, Request, StatusCode};
use parking_lot::Mutex;
use tower::ServiceExt as _;
use warifu_api::{FactsAnswer, InboxChanged, Proxy, RosterAnswer, SessionAnswer, paths};
use warifu_client::clock::now;
use warifu_client::cluster::Trust;
use warifu_client::connection::Connection;
use warifu_client::keys::{OfficerKeyFile, Passphrase};
use warifu_core::directory::{HolderIndex, answer_all};
use warifu_desk::Desk;
use warifu_desk::facts::Asker;
use warifu_protocol::directory::{DirectoryAnswer, DirectoryQuery, FacilityRow, HolderRow};
use warifu_protocol::facts::{Answer as FactAnswer, Answers, FactQuery, Question};
use warifu_protocol::wire::SessionView;
use warifu_protocol::{
    Blob, Genesis, GenesisBody, InboxCommand, InboxEntry, InboxPage, InboxQuery, InboxSelection, InboxState,
    ObjectVersion, OfficerRole, OfficerSignature, OrderCommand, Posting, Sha256, chain_hash,
};
use warifu_testkit::{MockTls, Officers, founded_store, identity, name, order_body, unapproved};

use crate::access::Access;
use crate::app::App;
use crate::config::ConsoleConfig;
use crate::fields::encode;
use crate::pages::router;

/// It has characters that a form encodes.
pub(super) const PASSPHRASE: &str = "correct horse+100%";
pub(super) const HERE: &str = "127.0.0.1:7777";
pub(super) const OWN_ORIGIN: &str = "http://127.0.0.1:7777";
/// The coordinator has this many pages of 60 facilities.
pub(super) const FACILITY_PAGES: u8 = 20;

/// The inbox that the coordinator shows, and the changes that it has received.
#[derive(Default)]
pub(super) struct Script {
    /// An order whose approval is refused.
    pub(super) refused: Option<Sha256>,
    pub(super) entries: Vec<InboxEntry>,
    pub(super) received: Vec<InboxCommand>,
    pub(super) lookups: Vec<DirectoryQuery>,
    /// If set, the entries lie this far apart, and each is a page of its own.
    pub(super) changes_per_entry: Option<u64>,
    pub(super) inbox_reads: usize,
    pub(super) roster_reads: usize,
    /// The answer to every lookup.
    pub(super) holder: Option<HolderRow>,
    /// The answer to every question about a session.
    pub(super) session: Option<SessionView>,
}

/// The console of the operator `desk-1`.
pub(super) struct Fixture {
    pub(super) app: Arc<App>,
    pub(super) script: Arc<Mutex<Script>>,
    pub(super) cookie: String,
    pub(super) token: String,
    router: Router,
    _directory: tempfile::TempDir,
}

pub(super) struct Answer {
    pub(super) status: StatusCode,
    pub(super) headers: HeaderMap,
    pub(super) body: String,
}

impl Fixture {
    /// Starts everything, and opens the one-time address.
    pub(super) async fn entered() -> Self {
        Self::entered_with(|_| {}).await
    }

    pub(super) async fn entered_with(change: impl FnOnce(&mut GenesisBody)) -> Self {
        let directory = tempfile::tempdir().expect("a temporary directory");
        let officer_key = directory.path().join("officer.key");
        let passphrase = Passphrase::new(PASSPHRASE.to_owned()).expect("valid");
        let key = OfficerKeyFile::create_with(
            warifu_client::keys::Kdf::Cheap,
            &officer_key,
            name("desk-1"),
            OfficerRole::Operator,
            &passphrase,
        );
        let (key, mut body) = (key.expect("a key"), Officers::default().genesis_body());
        body.officers.push(key.officer().clone());
        change(&mut body);
        let mut document = Officers::default().sign_genesis(body);
        document.signatures.push(key.sign_genesis(&document.genesis).expect("signs"));
        let genesis = Genesis::new(document).expect("a genesis");
        let (script, tls) = (Arc::default(), MockTls::default());
        let connection = start_coordinator(&tls, &genesis, Arc::clone(&script));
        let desk = Desk::new(Trust::founded(genesis), connection, Asker::default(), 3_600_000);
        let access = Access::new(HERE.parse().expect("an address"));
        let app =
            Arc::new(App::open(ConsoleConfig { port: 0, desk, officer_key, registrar: None }, access).expect("opens"));
        let router = router(Arc::clone(&app));
        let mut fixture =
            Self { app, script, cookie: String::new(), token: String::new(), router, _directory: directory };
        fixture.enter().await;
        fixture
    }

    /// Opens a new one-time address, and returns its path.
    pub(super) async fn enter(&mut self) -> String {
        let path = self.app.access.invite().replace(OWN_ORIGIN, "");
        let answer = self.send("GET", &path, &[(HOST.as_str(), HERE)], "").await;
        self.cookie = answer.header(SET_COOKIE.as_str()).split(';').next().expect("a cookie").to_owned();
        self.token = self.get("/batches").await.field("token");
        path
    }

    pub(super) async fn send(&self, method: &str, path: &str, headers: &[(&str, &str)], body: &str) -> Answer {
        let request = Request::builder().method(method).uri(path);
        let request = headers.iter().fold(request, |request, (name, value)| request.header(*name, value.as_bytes()));
        let request = request.body(Body::from(body.to_owned())).expect("a request");
        let (parts, body) = self.router.clone().oneshot(request).await.expect("infallible").into_parts();
        let body = String::from_utf8_lossy(&to_bytes(body, usize::MAX).await.expect("a body")).into_owned();
        Answer { status: parts.status, headers: parts.headers, body }
    }

    /// The headers of a request from one of the console's pages.
    pub(super) fn headers(&self) -> Vec<(&str, &str)> {
        let own = [(HOST.as_str(), HERE), (ORIGIN.as_str(), OWN_ORIGIN), (COOKIE.as_str(), self.cookie.as_str())];
        own.into_iter().chain([("sec-fetch-site", "same-origin"), ("accept-language", "en")]).collect()
    }

    pub(super) async fn get(&self, path: &str) -> Answer {
        self.send("GET", path, &self.headers(), "").await
    }

    pub(super) async fn post(&self, path: &str, fields: &[(&str, &str)]) -> Answer {
        let fields: String = fields.iter().map(|(name, value)| format!("&{name}={}", encode(value))).collect();
        self.send("POST", path, &self.headers(), &format!("token={}{fields}", self.token)).await
    }

    /// Follows a redirect, and waits for the job that it may lead to.
    pub(super) async fn follow(&self, answer: Answer) -> Answer {
        assert_eq!(answer.status, StatusCode::SEE_OTHER, "{}", answer.body);
        for job in self.app.jobs.all() {
            job.ended().await;
        }
        self.get(answer.header(LOCATION.as_str())).await
    }

    /// Returns an order that `operator-1` has posted and approved.
    pub(super) fn entry(&self, number: u8, command: OrderCommand, batch: Option<Sha256>) -> InboxEntry {
        let (officers, not_after) = (Officers::default(), now().plus(3_600_000));
        let mut order = unapproved(order_body(self.app.known_desk().cluster.cluster, number, not_after, command));
        order.approvals.push(officers.approval(&order.body, "operator-1"));
        let digest = order.body.digest();
        let batch = batch.unwrap_or(digest);
        let signature = officers.0[0].2.sign(&Posting::message(digest, batch));
        InboxEntry {
            digest,
            id: order.body.id,
            kind: "credential-annotated".to_owned(),
            credential: None,
            not_after,
            batch,
            posted_by: Some(OfficerSignature { officer: name("operator-1"), signature }),
            posted_at: now(),
            changed_at: now(),
            order: Some(order),
            approved_by: Vec::new(),
            objections: Vec::new(),
            state: InboxState::Waiting,
        }
    }
}

impl Answer {
    pub(super) fn header(&self, name: &str) -> &str {
        self.headers.get(name).and_then(|value| value.to_str().ok()).unwrap_or_default()
    }

    /// Returns the value of a hidden field.
    pub(super) fn field(&self, name: &str) -> String {
        self.between(&format!("name=\"{name}\" value=\""), "\"").swap_remove(0)
    }

    /// Returns the address to which the passphrase is posted.
    pub(super) fn review(&self) -> String {
        format!("/review/{}", self.between("action=\"/review/", "\"").swap_remove(0))
    }

    pub(super) fn between(&self, start: &str, end: &str) -> Vec<String> {
        self.body.split(start).skip(1).filter_map(|rest| Some(rest.split_once(end)?.0.to_owned())).collect()
    }
}

/// Serves the roster, the inbox and the facts of a cluster without holders. It takes every change, and then shows all
/// entries as done.
fn start_coordinator(tls: &MockTls, genesis: &Genesis, script: Arc<Mutex<Script>>) -> Connection {
    type Shared = State<Arc<Mutex<Script>>>;

    let read = async |State(script): Shared, Json(query): Json<InboxQuery>| {
        let Script { entries, changes_per_entry, inbox_reads, refused, .. } = &mut *script.lock();
        *inbox_reads += 1;
        let Some(step) = *changes_per_entry else {
            let mut entries = entries.clone();
            if let (Some(_), InboxSelection::Orders(asked)) = (refused, &query.select) {
                entries.retain(|entry| asked.contains(&entry.digest));
            }
            return Json(InboxPage { revision: 1, entries, next: None });
        };
        let placed = entries.iter().zip((0..).map(|number| number * step));
        let mut found = placed.filter(|(entry, place)| {
            *place >= query.from && (query.select == InboxSelection::All || entry.state.is_open())
        });
        let first = Vec::from_iter(found.next().map(|(entry, _)| entry.clone()));
        Json(InboxPage {
            revision: entries.len() as u64 * step,
            entries: first,
            next: found.next().map(|(_, place)| place),
        })
    };
    let change = async |State(script): Shared, Json(command): Json<InboxCommand>| {
        let mut script = script.lock();
        if matches!(&command, InboxCommand::Endorse(all) if all.iter().any(|one| Some(one.order) == script.refused)) {
            let problem =
                warifu_api::Problem::new(422, "inbox-refused", warifu_protocol::Fault::Request, "it has no such order");
            return Err((
                StatusCode::UNPROCESSABLE_ENTITY,
                [("content-type", "application/problem+json")],
                Json(problem),
            ));
        }
        script.entries.iter_mut().for_each(|entry| entry.state = InboxState::Done { at: now() });
        script.received.push(command);
        Ok(Json(InboxChanged { index: None }))
    };
    let look_up = async |State(script): Shared, Json(query): Json<DirectoryQuery>| {
        script.lock().lookups.push(query.clone());
        Json(match query {
            DirectoryQuery::Facilities { after } => {
                let page = after.map_or(0, |after| after.0[0]);
                let row = |number| FacilityRow {
                    facility: name(&format!("clinic-{page}-{number}")),
                    name: None,
                    version: ObjectVersion(1),
                    ended_at: None,
                };
                let next = (page + 1 < FACILITY_PAGES).then(|| Blob(vec![page + 1]));
                DirectoryAnswer::Facilities { rows: (0..60).map(row).collect(), next }
            }
            DirectoryQuery::EndingCards { .. } => {
                DirectoryAnswer::EndingCards { rows: Vec::new(), next: Some(Blob(vec![1])) }
            }
            _ => DirectoryAnswer::Found(vec![Vec::from_iter(script.lock().holder.clone())]),
        })
    };
    let session = async |State(script): Shared| {
        let known = script.lock().session.clone();
        known.map(|session| Json(SessionAnswer { session })).ok_or(StatusCode::NOT_FOUND)
    };
    let roster = async |State(script): Shared| {
        script.lock().roster_reads += 1;
        Json(RosterAnswer { orders: Vec::new() })
    };
    let (cluster, store) = (genesis.cluster(), founded_store(genesis));
    let facts = move |State(script): Shared, Json(query): Json<FactQuery>| {
        // The sites' answer names their roster chain.
        script.lock().roster_reads += 1;
        let mut answers =
            answer_all(&store, &HolderIndex::default(), &query.questions).expect("a state").unwrap_or_default();
        for (question, answer) in query.questions.iter().zip(&mut answers) {
            match (question, answer) {
                (Question::Order(_), FactAnswer::Order(order)) => order.is_applied = !script.lock().received.is_empty(),
                (Question::Credentials(key), FactAnswer::Credentials(rows)) => {
                    let Script { lookups, holder, .. } = &mut *script.lock();
                    lookups.push(DirectoryQuery::LookUp(vec![key.clone()]));
                    rows.extend(holder.clone());
                }
                _ => {}
            }
        }
        let answers = Answers { query: query.digest(), chain: chain_hash(cluster, &[]), answers };
        let signed = (1..=5).map(|site| identity(cluster, site).sign(answers.clone())).collect();
        std::future::ready(Json(FactsAnswer { signed, failures: Vec::new() }))
    };
    let routes = Router::new()
        .route(paths::FACTS, post(facts))
        .route(paths::SESSION, get(session))
        .route(paths::DIRECTORY, post(look_up))
        .route(paths::ROSTER, get(roster))
        .route(paths::INBOX_LOOKUP, post(read))
        .route(paths::INBOX, post(change))
        .with_state(script);
    let (url, ca, proxy) = (Some(tls.serve(routes)), Some(tls.certificate.clone()), "none".parse::<Proxy>().ok());
    Connection { url, certificate: ca.clone(), ca, key: Some(tls.key.clone()), proxy, timeout: Duration::from_secs(60) }
}
