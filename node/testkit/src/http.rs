//! The tests' HTTP client. It sends exactly the given headers, and lets a test act between request and response.

use std::io::{Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::time::Duration;

use anyhow::Context as _;

/// Longer than any response takes on a busy machine.
const TIMEOUT: Duration = Duration::from_secs(120);

#[derive(Debug)]
pub struct Response {
    pub status: u16,
    /// The status line and the headers.
    pub head: String,
    pub body: String,
}

impl Response {
    /// Reads a response, which ends with its connection.
    pub fn read(stream: impl Read) -> anyhow::Result<Self> {
        let text = std::io::read_to_string(stream)?;
        let (head, body) = text.split_once("\r\n\r\n").context("an HTTP response")?;
        let body = if head.contains("transfer-encoding: chunked") {
            unchunked(body).context("whole chunks")?
        } else {
            body.to_owned()
        };
        Ok(Self { status: head.split(' ').nth(1).context("a status")?.parse()?, head: head.to_owned(), body })
    }

    /// Returns the head and the body.
    pub fn text(&self) -> String {
        format!("{}\r\n\r\n{}", self.head, self.body)
    }
}

/// Writes a request, such as `GET /readyz`. `headers` must name the host.
pub fn write(mut stream: impl Write, request: &str, headers: &[&str], body: &str) -> anyhow::Result<()> {
    let (headers, length) = (headers.iter().flat_map(|header| [header, "\r\n"]).collect::<String>(), body.len());
    let text = format!("{request} HTTP/1.1\r\n{headers}connection: close\r\ncontent-length: {length}\r\n\r\n{body}");
    Ok(stream.write_all(text.as_bytes())?)
}

/// Sends a request without reading its response. The address is the host, unless a header names one.
pub fn begin(address: SocketAddr, request: &str, headers: &[&str], body: &str) -> anyhow::Result<TcpStream> {
    let stream = TcpStream::connect_timeout(&address, TIMEOUT)?;
    stream.set_read_timeout(Some(TIMEOUT))?;
    let host = headers.iter().all(|header| !header.starts_with("host:")).then(|| format!("host: {address}"));
    write(&stream, request, &[host.as_deref().as_slice(), headers].concat(), body)?;
    Ok(stream)
}

/// Sends a request, and blocks until its response is complete.
pub fn send(address: SocketAddr, request: &str, headers: &[&str], body: &str) -> anyhow::Result<Response> {
    Response::read(begin(address, request, headers, body)?)
}

/// Fetches a page. The server may run on the caller's runtime.
pub async fn get(address: SocketAddr, path: &str) -> anyhow::Result<Response> {
    let (request, (done, response)) = (format!("GET {path}"), tokio::sync::oneshot::channel());
    // A runtime would wait for a blocking task whose caller has given up.
    std::thread::spawn(move || done.send(send(address, &request, &[], "")));
    response.await?
}

fn unchunked(mut rest: &str) -> Option<String> {
    let mut body = String::new();
    loop {
        let (size, after) = rest.split_once("\r\n")?;
        let (chunk, after) = after.split_at_checked(usize::from_str_radix(size, 16).ok()?)?;
        if chunk.is_empty() {
            return Some(body);
        }
        body.push_str(chunk);
        rest = after.strip_prefix("\r\n")?;
    }
}
