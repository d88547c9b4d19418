//! Limits on a connection's idle time. The idle timeout is long while there are free slots, so that no connection is
//! closed just as a request is sent, and short when slots are scarce. A request that has begun must always make progress.

use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::task::{Context, Poll};
use std::time::Duration;

use axum::body::{Body, Bytes, HttpBody};
use axum::http::Request;
use futures::FutureExt as _;
use futures::future::BoxFuture;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::sync::OwnedSemaphorePermit;
use tokio::time::{Instant, Sleep, sleep};
use tower::Service;

use super::port::{Closed, Port};
use super::upload::Upload;

/// Idle timeout of a connection while there are free slots. It exceeds the 5 minutes for which common HTTP clients keep
/// an idle connection at most, so that none is closed just as a request is sent.
const IDLE_MAX: Duration = Duration::from_secs(600);

/// Wraps the service of a new connection. TLS wraps it in turn, because it takes only hyper's own bodies.
pub(super) fn count<S>(service: S, port: &Arc<Port>) -> (Counted<S>, Arc<Requests>) {
    let requests = Arc::new(Requests::default());
    (Counted { service, port: Arc::clone(port), requests: Arc::clone(&requests) }, requests)
}

/// Puts the limits on the stream of a connection that has its slot.
pub(super) fn watch<I>(
    stream: I,
    port: Arc<Port>,
    requests: Arc<Requests>,
    slot: OwnedSemaphorePermit,
) -> IdleTimeout<I> {
    IdleTimeout { stream, port, requests, seen: 0, has_begun: false, idle: None, _slot: slot }
}

/// Request counts that a connection's service shares with its stream.
#[derive(Debug, Default)]
pub(super) struct Requests {
    /// Requests of which the head has arrived.
    arrived: AtomicU64,
    /// Those of them that are not over.
    open: AtomicU64,
}

/// A request in progress: it is being handled, or the rest of its body is being read.
#[derive(Debug)]
pub struct ActiveRequest(Arc<Requests>);

impl Drop for ActiveRequest {
    fn drop(&mut self) {
        self.0.open.fetch_sub(1, Ordering::AcqRel);
    }
}

/// A connection's service. Each request has its [`ActiveRequest`] among its extensions.
#[derive(Clone, Debug)]
pub struct Counted<S> {
    service: S,
    port: Arc<Port>,
    requests: Arc<Requests>,
}

impl<S: Service<Request<Body>>, B> Service<Request<B>> for Counted<S>
where
    S::Future: Send + 'static,
    B: HttpBody<Data = Bytes> + Send + 'static,
    B::Error: Into<axum::BoxError>,
{
    type Response = S::Response;
    type Error = S::Error;
    type Future = BoxFuture<'static, Result<S::Response, S::Error>>;

    fn poll_ready(&mut self, context: &mut Context<'_>) -> Poll<Result<(), Self::Error>> {
        self.service.poll_ready(context)
    }

    fn call(&mut self, mut request: Request<B>) -> Self::Future {
        self.requests.open.fetch_add(1, Ordering::AcqRel);
        self.requests.arrived.fetch_add(1, Ordering::AcqRel);
        let turn = Arc::new(ActiveRequest(Arc::clone(&self.requests)));
        request.extensions_mut().insert(Arc::clone(&turn));
        let answer = self.service.call(request.map(|body| Upload::watch(Body::new(body), &self.port)));
        async move {
            let answer = answer.await;
            drop(turn);
            answer
        }
        .boxed()
    }
}

/// A connection's stream, which closes when it has been idle for too long.
#[derive(Debug)]
pub struct IdleTimeout<S> {
    stream: S,
    port: Arc<Port>,
    requests: Arc<Requests>,
    /// Requests that had arrived at the last look.
    seen: u64,
    /// A part of the next request's head is here.
    has_begun: bool,
    idle: Option<Idle>,
    _slot: OwnedSemaphorePermit,
}

/// The start of an idle period, and the timer for the next check.
#[derive(Debug)]
struct Idle {
    since: Instant,
    look: Pin<Box<Sleep>>,
}

impl<S> IdleTimeout<S> {
    fn is_over(&mut self, context: &mut Context<'_>) -> bool {
        let idle = self
            .idle
            .get_or_insert_with(|| Idle { since: Instant::now(), look: Box::pin(sleep(self.port.head_deadline)) });
        while idle.look.as_mut().poll(context).is_ready() {
            if self.has_begun || self.port.is_crowded() || idle.since.elapsed() >= IDLE_MAX {
                if self.has_begun || self.seen == 0 {
                    self.port.count(if self.has_begun { Closed::HalfRequest } else { Closed::Silent });
                }
                return true;
            }
            idle.look.as_mut().reset(Instant::now() + self.port.head_deadline);
        }
        false
    }
}

impl<S: AsyncRead + Unpin> AsyncRead for IdleTimeout<S> {
    fn poll_read(self: Pin<&mut Self>, context: &mut Context<'_>, buffer: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        let this = self.get_mut();
        let arrived = this.requests.arrived.load(Ordering::Acquire);
        if arrived != this.seen {
            (this.seen, this.has_begun, this.idle) = (arrived, false, None);
        }
        let before = buffer.filled().len();
        let read = Pin::new(&mut this.stream).poll_read(context, buffer);
        let is_idle = this.requests.open.load(Ordering::Acquire) == 0;
        if !is_idle {
            this.idle = None;
        } else if buffer.filled().len() > before && !this.has_begun {
            (this.has_begun, this.idle) = (true, None);
        } else if read.is_pending() && this.is_over(context) {
            return Poll::Ready(Ok(()));
        }
        read
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for IdleTimeout<S> {
    fn poll_write(self: Pin<&mut Self>, context: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        let this = self.get_mut();
        let written = Pin::new(&mut this.stream).poll_write(context, bytes);
        if written.is_ready() {
            // A client that reads a long response slowly is not idle.
            this.idle = None;
            // Only a read starts the timer, and hyper does not read again after a response unless it is woken.
            context.waker().wake_by_ref();
        }
        written
    }

    fn poll_flush(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.get_mut().stream).poll_flush(context)
    }

    fn poll_shutdown(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.get_mut().stream).poll_shutdown(context)
    }
}
