//! A TLS client for what a well-behaved client cannot send.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;

use rustls::ClientConfig;
use rustls::pki_types::ServerName;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;
use warifu_api::Problem;
use warifu_testkit::http::{self, Message};

/// Connects with a certificate, or without one.
#[derive(Clone)]
pub struct Caller {
    address: SocketAddr,
    tls: Arc<ClientConfig>,
}

/// A status and a body.
#[derive(Debug)]
pub struct Answer {
    pub status: u16,
    pub head: String,
    pub body: Vec<u8>,
}

impl Answer {
    fn of(message: Message) -> io::Result<Self> {
        Ok(Self { status: message.status()?, head: message.head, body: message.body })
    }

    pub fn must_problem(&self) -> Problem {
        let problem: Problem =
            serde_json::from_slice(&self.body).unwrap_or_else(|_| panic!("no problem document: {self:?}"));
        assert_eq!(problem.status, self.status);
        assert!(self.head.to_ascii_lowercase().contains("content-type: application/problem+json"), "{}", self.head);
        problem
    }
}

impl Caller {
    pub fn new(address: SocketAddr, tls: ClientConfig) -> Self {
        Self { address, tls: Arc::new(tls) }
    }

    /// A connection for requests that the test writes itself.
    pub async fn connect(&self) -> io::Result<Connection> {
        let tcp = TcpStream::connect(self.address).await?;
        let name = ServerName::try_from("localhost").expect("a name");
        Ok(Connection(TlsConnector::from(Arc::clone(&self.tls)).connect(name, tcp).await?))
    }

    pub async fn call(&self, method: &str, path: &str, content_type: Option<&str>, body: &[u8]) -> io::Result<Answer> {
        let Connection(mut stream) = self.connect().await?;
        let content_type = content_type.map(|media| format!("content-type: {media}"));
        let mut headers = vec!["host: localhost", "connection: close"];
        headers.extend(content_type.as_deref());
        let head = http::request_head(&format!("{method} {path}"), &headers, body.len());
        stream.write_all(head.as_bytes()).await?;
        stream.write_all(body).await?;
        stream.flush().await?;
        let mut answer = Vec::new();
        stream.read_to_end(&mut answer).await?;
        Answer::of(Message::parse(&answer)?)
    }

    /// A call without a body and with one more header.
    pub async fn get_with(&self, path: &str, header: &str) -> Answer {
        let mut connection = self.connect().await.expect("a connection");
        let head = http::request_head(&format!("GET {path}"), &["host: localhost", header], 0);
        connection.send(head.as_bytes()).await.expect("sent");
        connection.answer().await.expect("an answer")
    }

    pub async fn post_json(&self, path: &str, body: &[u8]) -> Answer {
        self.call("POST", path, Some("application/json"), body).await.expect("an answer")
    }

    pub async fn get(&self, path: &str) -> Answer {
        self.call("GET", path, None, &[]).await.expect("an answer")
    }
}

/// A connection that is kept for further requests.
pub struct Connection(TlsStream<TcpStream>);

impl Connection {
    pub async fn send(&mut self, bytes: &[u8]) -> io::Result<()> {
        self.0.write_all(bytes).await?;
        self.0.flush().await
    }

    /// The next answer, of which the head says how long its body is.
    pub async fn answer(&mut self) -> io::Result<Answer> {
        Answer::of(Message::receive(&mut self.0).await?)
    }
}
