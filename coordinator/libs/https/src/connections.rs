//! Limits on the number of connections and on their idle time. The idle timeout is long while there are free slots, so
//! that no connection is closed just as a request is sent, and short when slots are scarce. A request that has begun
//! must always make progress.

use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::task::{Context, Poll};
use std::time::Duration;

use axum_server::accept::Accept;
use futures::FutureExt as _;
use futures::future::BoxFuture;
use http::Request;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::{Instant, Sleep, sleep};
use tower::Service;

use crate::limits::CLIENT_IDLE_MAX;

/// Closes connections beyond a number before any handshake is made for them, and open ones when they are idle for too
/// long.
#[derive(Clone, Debug)]
pub(crate) struct LimitConnections<A> {
    inner: A,
    room: Slots,
}

/// Free connection slots.
#[derive(Clone, Debug)]
struct Slots {
    free: Arc<Semaphore>,
    /// With fewer, idle connections are closed soon.
    wanted: usize,
    head_deadline: Duration,
}

impl<A> LimitConnections<A> {
    pub(crate) fn new(inner: A, connections: u32, head_deadline: Duration) -> Self {
        let connections = usize::try_from(connections).unwrap_or(Semaphore::MAX_PERMITS);
        Self {
            inner,
            room: Slots { free: Arc::new(Semaphore::new(connections)), wanted: connections.div_ceil(4), head_deadline },
        }
    }
}

impl<A, I, S> Accept<I, S> for LimitConnections<A>
where
    A: Accept<I, S>,
    A::Future: Send + 'static,
{
    type Stream = IdleTimeout<A::Stream>;
    type Service = Counted<A::Service>;
    type Future = BoxFuture<'static, io::Result<(Self::Stream, Self::Service)>>;

    fn accept(&self, stream: I, service: S) -> Self::Future {
        let room = self.room.clone();
        let permit = Arc::clone(&room.free).try_acquire_owned();
        let accepted = permit.map(|permit| (permit, self.inner.accept(stream, service)));
        async move {
            let Ok((permit, accepted)) = accepted else { return Err(io::Error::other("too many connections")) };
            let (stream, service) = accepted.await?;
            let requests = Arc::new(Requests::default());
            let kept =
                IdleTimeout { stream, room, requests: Arc::clone(&requests), seen: 0, has_begun: false, idle: None };
            Ok((kept, Counted { service, requests, _permit: Arc::new(permit) }))
        }
        .boxed()
    }
}

/// Request counts that a connection's service shares with its stream.
#[derive(Debug, Default)]
struct Requests {
    /// Requests of which the head has arrived.
    arrived: AtomicU64,
    /// Those of them that are not over.
    open: AtomicU64,
}

/// A request in progress: it is being handled, or the rest of its body is being read.
#[derive(Debug)]
pub(crate) struct ActiveRequest(Arc<Requests>);

impl Drop for ActiveRequest {
    fn drop(&mut self) {
        self.0.open.fetch_sub(1, Ordering::AcqRel);
    }
}

/// A connection's service; the connection counts until it is dropped. Each request has its [`ActiveRequest`] among its
/// extensions.
#[derive(Clone, Debug)]
pub(crate) struct Counted<S> {
    service: S,
    requests: Arc<Requests>,
    _permit: Arc<OwnedSemaphorePermit>,
}

impl<S: Service<Request<B>>, B> Service<Request<B>> for Counted<S>
where
    S::Future: Send + 'static,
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
        let answer = self.service.call(request);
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
pub(crate) struct IdleTimeout<S> {
    stream: S,
    room: Slots,
    requests: Arc<Requests>,
    /// Requests that had arrived at the last look.
    seen: u64,
    /// A part of the next request's head is here.
    has_begun: bool,
    idle: Option<Idle>,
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
            .get_or_insert_with(|| Idle { since: Instant::now(), look: Box::pin(sleep(self.room.head_deadline)) });
        while idle.look.as_mut().poll(context).is_ready() {
            let is_crowded = self.room.free.available_permits() < self.room.wanted;
            if self.has_begun || is_crowded || idle.since.elapsed() >= CLIENT_IDLE_MAX {
                return true;
            }
            idle.look.as_mut().reset(Instant::now() + self.room.head_deadline);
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
