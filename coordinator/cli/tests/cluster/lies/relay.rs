//! An HTTPS relay on loopback that stands for a trial coordinator or registrar, with that daemon's own certificate.

use std::io::{BufReader, Write as _};
use std::net::{Ipv4Addr, SocketAddr, TcpListener, TcpStream};
use std::path::Path;
use std::sync::Arc;

use anyhow::Context as _;
use parking_lot::Mutex;
use rustls::crypto::aws_lc_rs::default_provider;
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::{ClientConfig, ClientConnection, RootCertStore, ServerConfig, ServerConnection, StreamOwned};
use serde_json::Value;
use warifu_testkit::http::{self, Message};
use warifu_trial::cluster::{ClientFiles, LocalCluster, TrialRegistrar};

use super::tamper::edit_at;

const JSON: &str = "content-type: application/json";

#[derive(Clone, Debug)]
pub(crate) struct Request {
    pub(crate) method: String,
    /// With the query.
    pub(crate) path: String,
    pub(crate) body: Vec<u8>,
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct Answer {
    pub(crate) status: u16,
    pub(crate) body: Value,
}

/// A request, and the answer that its client got.
#[derive(Clone, Debug)]
pub(crate) struct Exchange {
    pub(crate) request: Request,
    pub(crate) answer: Option<Answer>,
}

/// Sends a request to the real daemon. It returns `None` if that does not respond.
pub(crate) type Forward<'a> = &'a dyn Fn(&Request) -> Option<Answer>;
type Behaviour = dyn Fn(&Request, Forward<'_>) -> Option<Answer> + Send + Sync;

/// A running relay, which is honest at first. It stops listening when it is dropped.
pub(crate) struct Relay {
    address: SocketAddr,
    shared: Arc<Shared>,
    listening: tokio::task::JoinHandle<()>,
}

struct Shared {
    daemon: SocketAddr,
    server: Arc<ServerConfig>,
    client: Arc<ClientConfig>,
    behaviour: Mutex<Arc<Behaviour>>,
    exchanges: Mutex<Vec<Exchange>>,
}

impl Request {
    /// Returns the method and the path without its query, with `{id}` for each hexadecimal identifier or number.
    pub(crate) fn route(&self) -> String {
        let is_id = |part: &str| !part.is_empty() && part.bytes().all(|byte| byte.is_ascii_hexdigit());
        let path = self.path.split('?').next().unwrap_or_default();
        let parts: Vec<&str> = path.split('/').map(|part| if is_id(part) { "{id}" } else { part }).collect();
        format!("{} {}", self.method, parts.join("/"))
    }
}

impl Relay {
    /// Stands in front of the cluster's first coordinator, and connects as the CA's desk.
    pub(crate) fn of_coordinator(cluster: &LocalCluster) -> anyhow::Result<Self> {
        Self::for_client(cluster, LocalCluster::CLIENT_CA)
    }

    pub(crate) fn for_client(cluster: &LocalCluster, client: &str) -> anyhow::Result<Self> {
        let directory = cluster.coordinator_directory(0).context("a coordinator")?;
        Self::start(cluster, &cluster.urls()[0], directory, &cluster.ca_file(), client)
    }

    pub(crate) fn of_registrar(cluster: &LocalCluster, registrar: &TrialRegistrar) -> anyhow::Result<Self> {
        Self::start(cluster, &registrar.url, &registrar.directory, &registrar.ca_file, LocalCluster::CLIENT_CA)
    }

    fn start(cluster: &LocalCluster, url: &str, directory: &Path, ca: &Path, client: &str) -> anyhow::Result<Self> {
        let shared = Arc::new(Shared {
            daemon: url.trim_start_matches("https://").parse()?,
            server: server_tls(&directory.join("https.pem"), &directory.join("https.key"))?,
            client: client_tls(ca, Some(&cluster.identity(client).files))?,
            behaviour: Mutex::new(Arc::new(honest)),
            exchanges: Mutex::default(),
        });
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0))?;
        listener.set_nonblocking(true)?;
        let (address, listener) = (listener.local_addr()?, tokio::net::TcpListener::from_std(listener)?);
        let serving = Arc::clone(&shared);
        let listening = tokio::spawn(async move {
            while let Ok((stream, _)) = listener.accept().await {
                let (shared, stream) = (Arc::clone(&serving), stream.into_std());
                std::thread::spawn(move || shared.serve(stream?));
            }
        });
        Ok(Self { address, shared, listening })
    }

    pub(crate) fn url(&self) -> String {
        format!("https://{}", self.address)
    }

    /// Answers with this closure from now on. It may block. If it returns `None`, the connection is closed unanswered.
    pub(crate) fn behave(&self, behaviour: impl Fn(&Request, Forward<'_>) -> Option<Answer> + Send + Sync + 'static) {
        *self.shared.behaviour.lock() = Arc::new(behaviour);
    }

    pub(crate) fn be_honest(&self) {
        self.behave(honest);
    }

    /// Forwards every request from now on, and edits the successful answers.
    pub(crate) fn edit(&self, edit: impl Fn(&Request, &mut Value) + Send + Sync + 'static) {
        self.behave(move |request, forward| {
            let mut answer = forward(request)?;
            if answer.status < 300 {
                edit(request, &mut answer.body);
            }
            Some(answer)
        });
    }

    /// As [`Self::edit`], with this value for a field, which is named as for [`edit_at`].
    pub(super) fn set(&self, field: &'static str, new: Value) {
        self.edit(move |_, body| edit_at(body, field, &|value| value.clone_from(&new)));
    }

    /// Returns the exchanges since the last call.
    pub(crate) fn take_exchanges(&self) -> Vec<Exchange> {
        std::mem::take(&mut self.shared.exchanges.lock())
    }
}

impl Drop for Relay {
    fn drop(&mut self) {
        self.listening.abort();
    }
}

fn certificates(path: &Path) -> anyhow::Result<Vec<CertificateDer<'static>>> {
    Ok(CertificateDer::pem_file_iter(path)?.collect::<Result<_, _>>()?)
}

pub(crate) fn server_tls(certificate: &Path, key: &Path) -> anyhow::Result<Arc<ServerConfig>> {
    let tls = ServerConfig::builder_with_provider(default_provider().into()).with_safe_default_protocol_versions()?;
    let (chain, key) = (certificates(certificate)?, PrivateKeyDer::from_pem_file(key)?);
    Ok(Arc::new(tls.with_no_client_auth().with_single_cert(chain, key)?))
}

pub(crate) fn client_tls(ca: &Path, own: Option<&ClientFiles>) -> anyhow::Result<Arc<ClientConfig>> {
    let mut roots = RootCertStore::empty();
    roots.add_parsable_certificates(certificates(ca)?);
    let tls = ClientConfig::builder_with_provider(default_provider().into()).with_safe_default_protocol_versions()?;
    let tls = tls.with_root_certificates(roots);
    let Some(own) = own else { return Ok(Arc::new(tls.with_no_client_auth())) };
    Ok(Arc::new(tls.with_client_auth_cert(certificates(&own.certificate)?, PrivateKeyDer::from_pem_file(&own.key)?)?))
}

fn honest(request: &Request, forward: Forward<'_>) -> Option<Answer> {
    forward(request)
}

impl Shared {
    /// Serves one connection until the client closes it or an answer is dropped.
    fn serve(&self, stream: TcpStream) -> anyhow::Result<()> {
        stream.set_nonblocking(false)?;
        stream.set_nodelay(true)?;
        let mut stream = BufReader::new(StreamOwned::new(ServerConnection::new(Arc::clone(&self.server))?, stream));
        loop {
            let message = Message::read(&mut stream)?;
            // A behaviour may forward another body.
            let is_kept = |line: &&str| !line.to_ascii_lowercase().starts_with("content-length:");
            let headers = Vec::from_iter(message.header_lines().filter(is_kept));
            let request = Request {
                method: message.method().to_owned(),
                path: message.target().to_owned(),
                body: message.body.clone(),
            };
            let behaviour = Arc::clone(&self.behaviour.lock());
            let answer = behaviour(&request, &|request| self.forward(request, &headers).ok());
            self.exchanges.lock().push(Exchange { request, answer: answer.clone() });
            let Some(Answer { status, body }) = answer else { return Ok(()) };
            stream.get_mut().write_all(&http::response(status, &[JSON], body.to_string().as_bytes()))?;
            stream.get_mut().flush()?;
        }
    }

    fn forward(&self, Request { method, path, body }: &Request, headers: &[&str]) -> anyhow::Result<Answer> {
        let socket = TcpStream::connect(self.daemon)?;
        socket.set_nodelay(true)?;
        let mut stream =
            StreamOwned::new(ClientConnection::new(Arc::clone(&self.client), self.daemon.ip().into())?, socket);
        let head = http::request_head(&format!("{method} {path}"), headers, body.len());
        stream.write_all(&[head.as_bytes(), body].concat())?;
        stream.flush()?;
        let response = Message::read(&mut BufReader::new(stream))?;
        Ok(Answer { status: response.status()?, body: serde_json::from_slice(&response.body)? })
    }
}
