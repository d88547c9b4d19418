//! An OCSP responder on loopback, which answers for one CA as a test tells it to.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::sync::Arc;

use axum::Router;
use axum::body::{Body, Bytes};
use axum::extract::State;
use axum::response::{Html, IntoResponse as _, Redirect, Response};
use axum::routing::post;
use http::StatusCode;
use parking_lot::Mutex;
use tokio::net::TcpListener;
use warifu_pki::Certificate;
use warifu_pki::ocsp::{CertificateStatus, requested_serial};
use warifu_protocol::UnixMillis;
use warifu_testkit::{Ca, Card, DAY, now};

/// What the responder does with a question.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Conduct {
    Says(CertificateStatus),
    SaysUnknown,
    /// It says "good" by a list that is 20 hours old.
    Late,
    /// It says "good" by a list that is ten days old.
    Stale,
    /// It says "good" under a key that the CA has not certified.
    Forged,
    ErrorStatus,
    ErrorPage,
    Redirects,
    /// It sends 100 MB.
    Floods,
    Silent,
}

#[derive(Clone)]
pub struct Responder {
    pub url: String,
    ca: Arc<Ca>,
    script: Arc<Mutex<Script>>,
}

#[derive(Default)]
struct Script {
    conduct: BTreeMap<u64, Conduct>,
    /// The serial number in each question.
    asked: Vec<u64>,
}

impl Responder {
    /// At first it says that every card is good.
    pub async fn start(ca: Ca) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let url = format!("http://{}/", listener.local_addr().unwrap());
        let responder = Self { url, ca: Arc::new(ca), script: Arc::default() };
        let routes = Router::new().route("/", post(respond)).with_state(responder.clone());
        tokio::spawn(axum::serve(listener, routes).into_future());
        responder
    }

    pub fn set(&self, card: &Card, conduct: Conduct) {
        self.script.lock().conduct.insert(card.serial, conduct);
    }

    /// The serial numbers that it was asked about, ascending.
    pub fn asked(&self) -> Vec<u64> {
        let mut asked = self.script.lock().asked.clone();
        asked.sort_unstable();
        asked
    }

    fn answer(&self, serial: u64, signer: &Ca, status: Option<CertificateStatus>, at: UnixMillis) -> Response {
        let card = Card::rsa(&self.ca, serial, |_| {});
        self.ca.answer_by(signer, card.der.as_slice(), status, at, None).answer.0.into_response()
    }
}

async fn respond(State(responder): State<Responder>, request: Bytes) -> Response {
    const GOOD: CertificateStatus = CertificateStatus::Good;
    let ca = &*responder.ca;
    let serial = requested_serial(&request, &Certificate::parse(ca.der.as_slice()).unwrap()).unwrap();
    let serial = serial.as_bytes().iter().fold(0, |number, byte| (number << 8) | u64::from(*byte));
    let conduct = {
        let mut script = responder.script.lock();
        script.asked.push(serial);
        script.conduct.get(&serial).copied().unwrap_or(Conduct::Says(GOOD))
    };
    match conduct {
        Conduct::Says(status) => responder.answer(serial, ca, Some(status), now()),
        Conduct::SaysUnknown => responder.answer(serial, ca, None, now()),
        Conduct::Late => responder.answer(serial, ca, Some(GOOD), now().minus(DAY / 24 * 20)),
        Conduct::Stale => responder.answer(serial, ca, Some(GOOD), now().minus(10 * DAY)),
        Conduct::Forged => responder.answer(serial, &Ca::at(ca.kind, "Stranger", now()), Some(GOOD), now()),
        Conduct::ErrorStatus => (StatusCode::BAD_GATEWAY, format!("no answer about {serial}")).into_response(),
        Conduct::ErrorPage => Html(format!("<html>no answer about {serial}</html>")).into_response(),
        Conduct::Redirects => Redirect::temporary("/").into_response(),
        Conduct::Floods => {
            let pieces = std::iter::repeat_n(Ok::<_, Infallible>(Bytes::from(vec![0x30; 100_000])), 1_000);
            Body::from_stream(futures::stream::iter(pieces)).into_response()
        }
        Conduct::Silent => std::future::pending().await,
    }
}
