//! A console before the cluster in memory, and a browser for it.

use std::sync::Arc;

use axum::Router;
use axum::body::{Body, to_bytes};
use http::header::{COOKIE, HOST, LOCATION, ORIGIN, SET_COOKIE};
use http::{HeaderMap, Request, StatusCode};
use tower::ServiceExt as _;
use warifu_api::paths;
use warifu_client::clock::now;
use warifu_client::cluster::Trust;
use warifu_coordinator_testkit::{Coordinator, Lie, OfficerFiles, connection};
use warifu_desk::Desk;
use warifu_desk::facts::Asker;
use warifu_protocol::directory::HolderRow;
use warifu_protocol::facts::Answer as FactAnswer;
use warifu_protocol::{GenesisBody, InboxEntry, InboxPage, InboxState, OfficerRole, OrderCommand, Posting, Sha256};
use warifu_testkit::{MockTls, Officers, World, order_body, unapproved};

use crate::access::Access;
use crate::app::App;
use crate::config::ConsoleConfig;
use crate::fields::encode;
use crate::pages::router;

pub(super) const HERE: &str = "127.0.0.1:7777";
pub(super) const OWN_ORIGIN: &str = "http://127.0.0.1:7777";

/// The console of the operator `desk-1`.
pub(super) struct Fixture {
    pub(super) app: Arc<App>,
    pub(super) coordinator: Coordinator,
    pub(super) cookie: String,
    pub(super) token: String,
    router: Router,
    _files: (OfficerFiles, MockTls),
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
        let (mut world, tls) = (World::present(), MockTls::default());
        world.officers = Officers::default();
        world.found_again(world.officers.found(change));
        let files = OfficerFiles::join(&mut world, &[("desk-1", OfficerRole::Operator)]);
        let (coordinator, officer_key) = (Coordinator::of(&world, &tls), files.key_file("desk-1"));
        let desk =
            Desk::new(Trust::founded(world.genesis), connection(&tls, &[&coordinator]), Asker::default(), 3_600_000);
        let access = Access::new(HERE.parse().expect("an address"));
        let app =
            Arc::new(App::open(ConsoleConfig { port: 0, desk, officer_key, registrar: None }, access).expect("opens"));
        let router = router(Arc::clone(&app));
        let mut fixture =
            Self { app, coordinator, cookie: String::new(), token: String::new(), router, _files: (files, tls) };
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

    /// Has the coordinator show these entries in the place of the sites' inbox.
    pub(super) fn show(&self, entries: &[InboxEntry]) {
        let page = InboxPage { revision: 1, entries: entries.to_vec(), next: None };
        self.coordinator.lie(paths::INBOX_LOOKUP, Lie::says(page));
        self.coordinator.lie(paths::INBOX_OUTLINE, Lie::Unknown);
    }

    /// Has the sites sign this row as the answer to every lookup.
    pub(super) fn know_holder(&self, row: HolderRow) {
        self.coordinator.cluster().edit_facts(move |_, _, answer| {
            if let FactAnswer::Credentials(rows) = answer {
                rows.push(row.clone());
            }
        });
    }

    /// Returns an order that `operator-1` has posted and approved.
    pub(super) fn entry(&self, number: u8, command: OrderCommand, batch: Option<Sha256>) -> InboxEntry {
        let (officers, not_after) = (Officers::default(), now().plus(3_600_000));
        let mut order = unapproved(order_body(self.app.known_desk().cluster.cluster, number, not_after, command));
        order.approvals.push(officers.approval(&order.body, "operator-1"));
        let digest = order.body.digest();
        let batch = batch.unwrap_or(digest);
        InboxEntry {
            digest,
            id: order.body.id,
            kind: "credential-annotated".to_owned(),
            credential: None,
            not_after,
            batch,
            posted_by: Some(officers.signature(&Posting::message(digest, batch), "operator-1")),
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
