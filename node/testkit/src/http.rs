//! HTTP/1.1 for the tests' clients and mock servers.
//!
//! It sends exactly the given headers, and lets a test act between request and response.

use std::io::{self, Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::time::Duration;

use anyhow::Context as _;
use tokio::io::{AsyncRead, AsyncReadExt as _};

/// Longer than any response takes on a busy machine.
const TIMEOUT: Duration = Duration::from_secs(120);
const END_OF_HEAD: &[u8] = b"\r\n\r\n";

/// A request or a response on a connection that may stay open. Its body is as long as `content-length` says.
#[derive(Debug)]
pub struct Message {
    /// The first line and the headers.
    pub head: String,
    pub body: Vec<u8>,
}

impl Message {
    /// Reads one message, and no byte of the next.
    pub fn read(stream: &mut dyn Read) -> io::Result<Self> {
        let mut head = Vec::new();
        while !head.ends_with(END_OF_HEAD) {
            let mut byte = [0];
            stream.read_exact(&mut byte)?;
            head.push(byte[0]);
        }
        let mut message = Self::with_blank_body(&head)?;
        stream.read_exact(&mut message.body)?;
        Ok(message)
    }

    /// Does the same as [`Self::read`] without blocking.
    pub async fn receive(stream: &mut (dyn AsyncRead + Send + Unpin)) -> io::Result<Self> {
        let mut head = Vec::new();
        while !head.ends_with(END_OF_HEAD) {
            head.push(stream.read_u8().await?);
        }
        let mut message = Self::with_blank_body(&head)?;
        stream.read_exact(&mut message.body).await?;
        Ok(message)
    }

    /// Splits all that a connection has carried. The body is whatever follows the head, regardless of its headers.
    pub fn parse(bytes: &[u8]) -> io::Result<Self> {
        let end = bytes.windows(END_OF_HEAD.len()).position(|window| window == END_OF_HEAD);
        let end = end.ok_or_else(|| io::Error::other("no HTTP message was received"))?;
        let head = String::from_utf8_lossy(&bytes[..end]).into_owned();
        Ok(Self { head, body: bytes[end + END_OF_HEAD.len()..].to_vec() })
    }

    fn with_blank_body(head: &[u8]) -> io::Result<Self> {
        let mut message = Self::parse(head)?;
        let length = message.header("content-length").map_or(Ok(0), str::parse).map_err(io::Error::other)?;
        message.body = vec![0; length];
        Ok(message)
    }

    pub fn method(&self) -> &str {
        self.word(0)
    }

    /// Returns a request's path with its query.
    pub fn target(&self) -> &str {
        self.word(1)
    }

    pub fn status(&self) -> io::Result<u16> {
        self.word(1).parse().map_err(|_| io::Error::other(format!("the response has no status: {}", self.head)))
    }

    pub fn header(&self, name: &str) -> Option<&str> {
        let mut headers = self.header_lines().filter_map(|line| line.split_once(':'));
        headers.find(|(found, _)| found.eq_ignore_ascii_case(name)).map(|(_, value)| value.trim())
    }

    pub fn header_lines(&self) -> impl Iterator<Item = &str> {
        self.head.lines().skip(1)
    }

    fn word(&self, place: usize) -> &str {
        self.head.split_whitespace().nth(place).unwrap_or_default()
    }
}

/// Returns the head of a request, such as `GET /readyz`, that announces a body of this length.
pub fn request_head(request: &str, headers: &[&str], length: usize) -> String {
    head(&format!("{request} HTTP/1.1"), headers, length)
}

/// Returns the head of a response that announces a body of this length.
pub fn response_head(status: u16, headers: &[&str], length: usize) -> String {
    head(&format!("HTTP/1.1 {status} "), headers, length)
}

/// Returns a whole response.
pub fn response(status: u16, headers: &[&str], body: &[u8]) -> Vec<u8> {
    [response_head(status, headers, body.len()).as_bytes(), body].concat()
}

fn head(first_line: &str, headers: &[&str], length: usize) -> String {
    let headers: String = headers.iter().flat_map(|header| [header, "\r\n"]).collect();
    format!("{first_line}\r\n{headers}content-length: {length}\r\n\r\n")
}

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
        Self::parse(&io::read_to_string(stream)?)
    }

    fn parse(text: &str) -> anyhow::Result<Self> {
        let message = Message::parse(text.as_bytes())?;
        let status = message.status()?;
        let is_chunked = message.header("transfer-encoding") == Some("chunked");
        let body = String::from_utf8(message.body)?;
        let body = if is_chunked { unchunked(&body).context("whole chunks")? } else { body };
        Ok(Self { status, head: message.head, body })
    }

    /// Returns the head and the body.
    pub fn text(&self) -> String {
        format!("{}\r\n\r\n{}", self.head, self.body)
    }
}

/// Writes a request, such as `GET /readyz`. `headers` must name the host.
pub fn write(mut stream: impl Write, request: &str, headers: &[&str], body: &str) -> anyhow::Result<()> {
    let text = request_head(request, &[headers, &["connection: close"]].concat(), body.len()) + body;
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
