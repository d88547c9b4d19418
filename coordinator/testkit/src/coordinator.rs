//! A coordinator as the CA's tools see it. They distrust it, so it stands in front of the real one and can lie.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use axum::body::{Bytes, to_bytes};
use axum::extract::{Request, State};
use axum::http::StatusCode;
use axum::http::header::{CONTENT_LENGTH, HOST};
use axum::response::{IntoResponse as _, Response};
use axum::{Json, Router};
use parking_lot::Mutex;
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::Value;
use tokio::runtime::{Builder, Runtime};
use warifu_api::Proxy;
use warifu_client::connection::Connection;
use warifu_testkit::{MockTls, World};

use crate::{Cluster, Daemon};

const NO_RATE_LIMIT: &str = "limits = { requests_per_second = 100000, requests_burst = 100000 }";

/// It calls the real coordinator in the role `ca`, and serves until the test's runtime ends.
pub struct Coordinator {
    pub url: String,
    relay: Arc<Mutex<Relay>>,
}

struct Relay {
    to: Arc<Behind>,
    /// By the route, as `warifu_api::paths` has it.
    lies: BTreeMap<&'static str, Lie>,
    /// The path and the body of each request so far.
    requests: Vec<(String, Bytes)>,
}

/// A cluster with its real coordinator. That has a runtime of its own, so it has started before any request has a deadline.
pub struct Behind {
    cluster: Arc<Cluster>,
    daemon: Daemon,
    client: reqwest::Client,
    runtime: Option<Runtime>,
}

type Edit = Arc<dyn Fn(&[u8]) -> Vec<u8> + Send + Sync>;
type Invention = Arc<dyn Fn(&[u8]) -> Option<Value> + Send + Sync>;

/// What a coordinator does with the requests for one route.
#[derive(Clone)]
pub enum Lie {
    /// The route does not exist.
    Unknown,
    Hang,
    Asks(Edit),
    Edits(Edit),
    Answers(Invention),
    Elsewhere(Arc<Behind>),
}

impl Lie {
    /// It changes the request on its way to the sites.
    pub fn asks<T: Serialize + DeserializeOwned>(edit: impl Fn(&mut T) + Send + Sync + 'static) -> Self {
        Self::Asks(of_json(edit))
    }

    /// It changes the true answer, unless that is a refusal.
    pub fn edits<T: Serialize + DeserializeOwned>(edit: impl Fn(&mut T) + Send + Sync + 'static) -> Self {
        Self::Edits(of_json(edit))
    }

    /// It gives this answer to every request.
    pub fn says(answer: impl Serialize) -> Self {
        let answer = serde_json::to_value(answer).unwrap();
        Self::Answers(Arc::new(move |_| Some(answer.clone())))
    }

    /// It answers by itself where this function has an answer.
    pub fn answers<Q: DeserializeOwned, A: Serialize>(answer: impl Fn(Q) -> Option<A> + Send + Sync + 'static) -> Self {
        let invent = move |body: &[u8]| answer(serde_json::from_slice(body).unwrap());
        Self::Answers(Arc::new(move |body| invent(body).map(|answer| serde_json::to_value(answer).unwrap())))
    }

    /// It asks the sites of another world.
    pub fn elsewhere(world: World) -> Self {
        Self::Elsewhere(Behind::of(Cluster::of(world)))
    }
}

fn of_json<T: Serialize + DeserializeOwned>(edit: impl Fn(&mut T) + Send + Sync + 'static) -> Edit {
    Arc::new(move |json| {
        let mut value = serde_json::from_slice(json).unwrap();
        edit(&mut value);
        serde_json::to_vec(&value).unwrap()
    })
}

impl Behind {
    fn of(cluster: Arc<Cluster>) -> Arc<Self> {
        let runtime = Builder::new_multi_thread().worker_threads(1).enable_all().build().unwrap();
        let start = || runtime.block_on(Daemon::start(&cluster, NO_RATE_LIMIT, |_| {}));
        // A thread of the test's runtime may not enter another one.
        let daemon = std::thread::scope(|scope| scope.spawn(start).join()).unwrap();
        let client = Proxy::none().client(daemon.tls(Some("authority")));
        Arc::new(Self { cluster, daemon, client, runtime: Some(runtime) })
    }
}

impl Drop for Behind {
    fn drop(&mut self) {
        self.runtime.take().unwrap().shutdown_background();
    }
}

impl Coordinator {
    /// Starts an honest one, with sites that have a copy of the world.
    pub fn of(world: &World, tls: &MockTls) -> Self {
        let to = Behind::of(Cluster::of(world.clone()));
        let relay = Arc::new(Mutex::new(Relay { to, lies: BTreeMap::new(), requests: Vec::new() }));
        Self { url: tls.serve(Router::new().fallback(pass_on).with_state(Arc::clone(&relay))), relay }
    }

    pub fn cluster(&self) -> Arc<Cluster> {
        Arc::clone(&self.relay.lock().to.cluster)
    }

    /// Puts the cluster of another coordinator at this address.
    pub fn lead_to(&self, other: &Self) {
        self.relay.lock().to = Arc::clone(&other.relay.lock().to);
    }

    pub fn lie(&self, route: &'static str, lie: Lie) {
        self.relay.lock().lies.insert(route, lie);
    }

    #[must_use]
    pub fn lying(self, route: &'static str, lie: Lie) -> Self {
        self.lie(route, lie);
        self
    }

    pub fn stop_lying(&self, route: &str) {
        self.relay.lock().lies.remove(route);
    }

    /// Counts the requests for a route.
    pub fn calls(&self, route: &str) -> usize {
        self.relay.lock().requests.iter().filter(|(path, _)| is_of(route, path)).count()
    }

    pub fn all_calls(&self) -> usize {
        self.relay.lock().requests.len()
    }

    /// The bodies that were posted to a route.
    pub fn bodies<T: DeserializeOwned>(&self, route: &str) -> Vec<T> {
        let requests = &self.relay.lock().requests;
        let bodies = requests.iter().filter(|(path, body)| is_of(route, path) && !body.is_empty());
        bodies.map(|(_, body)| serde_json::from_slice(body).unwrap()).collect()
    }

    pub fn forget_calls(&self) {
        self.relay.lock().requests.clear();
    }
}

/// The settings of a client that tries these coordinators in turn.
pub fn connection(tls: &MockTls, coordinators: &[&Coordinator]) -> Connection {
    let url = Some(Vec::from_iter(coordinators.iter().map(|one| one.url.as_str())).join(","));
    let (ca, key) = (Some(tls.certificate.clone()), Some(tls.key.clone()));
    Connection { url, certificate: ca.clone(), ca, key, proxy: Some(Proxy::none()), timeout: Duration::from_secs(60) }
}

/// Whether a path is one of a route, whose `{parameters}` stand for any segment.
fn is_of(route: &str, path: &str) -> bool {
    let fits = |(wanted, found): (&str, &str)| wanted == found || wanted.starts_with('{');
    route.split('/').count() == path.split('/').count() && route.split('/').zip(path.split('/')).all(fits)
}

async fn pass_on(State(relay): State<Arc<Mutex<Relay>>>, request: Request) -> Response {
    let (mut head, body) = request.into_parts();
    let Ok(mut body) = to_bytes(body, usize::MAX).await else { return StatusCode::BAD_REQUEST.into_response() };
    let (mut to, lie) = {
        let Relay { to, lies, requests } = &mut *relay.lock();
        requests.push((head.uri.path().to_owned(), body.clone()));
        (Arc::clone(to), lies.iter().find(|(route, _)| is_of(route, head.uri.path())).map(|(_, lie)| lie.clone()))
    };
    match &lie {
        Some(Lie::Unknown) => return StatusCode::NOT_FOUND.into_response(),
        Some(Lie::Hang) => std::future::pending().await,
        Some(Lie::Answers(invent)) if let Some(answer) = invent(&body) => return Json(answer).into_response(),
        Some(Lie::Asks(edit)) => body = edit(&body).into(),
        Some(Lie::Elsewhere(other)) => to = Arc::clone(other),
        Some(Lie::Answers(_) | Lie::Edits(_)) | None => {}
    }
    head.headers.remove(HOST);
    head.headers.remove(CONTENT_LENGTH);
    let request = to.client.request(head.method, format!("{}{}", to.daemon.url(), head.uri)).headers(head.headers);
    let answer = request.body(body).send().await.unwrap();
    let (status, mut headers) = (answer.status(), answer.headers().clone());
    headers.remove(CONTENT_LENGTH);
    let body = answer.bytes().await.unwrap();
    let body = match lie {
        Some(Lie::Edits(edit)) if status.is_success() => edit(&body).into(),
        _ => body,
    };
    (status, headers, body).into_response()
}
