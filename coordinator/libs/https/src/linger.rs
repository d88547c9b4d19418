//! Lingering close, which lets clients read the last response. Data that they still send is discarded for a while,
//! because the kernel would otherwise reset the connection.

use std::future::{Ready, ready};
use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};

use axum_server::accept::Accept;
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _, ReadBuf};
use tokio::net::TcpStream;
use tokio::runtime::Handle;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::timeout;
use tokio_util::task::TaskTracker;

use crate::limits::{LINGER_MAX, LINGER_QUIET, LINGERING_MAX};

/// Accepts connections that linger when they are dropped, whether TLS, HTTP or a bound ended them.
#[derive(Clone, Debug)]
pub(crate) struct LingerWhenClosed {
    tasks: TaskTracker,
    free: Arc<Semaphore>,
}

impl LingerWhenClosed {
    /// Connections that linger are among `tasks`.
    pub(crate) fn new(tasks: TaskTracker) -> Self {
        Self { tasks, free: Arc::new(Semaphore::new(LINGERING_MAX)) }
    }
}

impl<S> Accept<TcpStream, S> for LingerWhenClosed {
    type Stream = Lingering;
    type Service = S;
    type Future = Ready<io::Result<(Lingering, S)>>;

    fn accept(&self, stream: TcpStream, service: S) -> Self::Future {
        // Disable Nagle's algorithm, so that the end of a response does not wait for an ACK of its beginning.
        let nodelay = stream.set_nodelay(true);
        ready(nodelay.map(|()| (Lingering { stream: Some(stream), on_drop: self.clone() }, service)))
    }
}

/// A connection that lingers when it is dropped.
#[derive(Debug)]
pub(crate) struct Lingering {
    /// There until it is dropped.
    stream: Option<TcpStream>,
    on_drop: LingerWhenClosed,
}

impl Lingering {
    fn stream(self: Pin<&mut Self>) -> Pin<&mut TcpStream> {
        Pin::new(self.get_mut().stream.as_mut().expect("it is there until it is dropped"))
    }
}

impl Drop for Lingering {
    fn drop(&mut self) {
        let Some(stream) = self.stream.take() else { return };
        if let (Ok(permit), Ok(_)) = (Arc::clone(&self.on_drop.free).try_acquire_owned(), Handle::try_current()) {
            self.on_drop.tasks.spawn(linger(stream, permit));
        }
    }
}

async fn linger(mut stream: TcpStream, _permit: OwnedSemaphorePermit) {
    let until_quiet = async {
        let mut dropped = vec![0; 16 * 1024];
        // It may be closed already, from either side.
        let _ = stream.shutdown().await;
        while let Ok(Ok(1..)) = timeout(LINGER_QUIET, stream.read(&mut dropped)).await {}
    };
    let _ = timeout(LINGER_MAX, until_quiet).await;
}

impl AsyncRead for Lingering {
    fn poll_read(self: Pin<&mut Self>, context: &mut Context<'_>, buffer: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        self.stream().poll_read(context, buffer)
    }
}

impl AsyncWrite for Lingering {
    fn poll_write(self: Pin<&mut Self>, context: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        self.stream().poll_write(context, bytes)
    }

    fn poll_write_vectored(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        slices: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        self.stream().poll_write_vectored(context, slices)
    }

    fn is_write_vectored(&self) -> bool {
        self.stream.as_ref().is_some_and(AsyncWrite::is_write_vectored)
    }

    fn poll_flush(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.stream().poll_flush(context)
    }

    fn poll_shutdown(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.stream().poll_shutdown(context)
    }
}
