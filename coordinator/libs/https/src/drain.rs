//! Draining of request bodies, so that an early response reaches a client that is still sending. Closing a connection
//! with unread data resets it and loses the response. The rest of the body is therefore read and discarded, within
//! [`BODY_DROP_MAX`] and [`BODY_DROP_DEADLINE`].

use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Poll, ready};

use axum::body::{Body, BodyDataStream, HttpBody as _};
use axum::extract::Request;
use axum::middleware::Next;
use axum::response::Response;
use bytes::Bytes;
use futures::{Stream, StreamExt as _};
use http::HeaderValue;
use http::header::{CONNECTION, EXPECT};
use tokio::runtime::Handle;
use tokio::time::timeout;
use warifu_daemon::connections::ActiveRequest;

use crate::limits::{BODY_DROP_DEADLINE, BODY_DROP_MAX};

/// A body whose remainder is drained when it is dropped.
struct DrainOnDrop {
    rest: Option<BodyDataStream>,
    /// True if the client is sending or was asked to. With `Expect: 100-continue` it waits to be asked.
    sends: Arc<AtomicBool>,
    /// While there is something to read the connection is not idle.
    turn: Option<Arc<ActiveRequest>>,
}

/// Drains the body of every request, however early the response is ready.
pub async fn drain_body(request: Request, next: Next) -> Response {
    if request.body().is_end_stream() {
        return next.run(request).await;
    }
    let waits =
        request.headers().get(EXPECT).is_some_and(|value| value.as_bytes().eq_ignore_ascii_case(b"100-continue"));
    let sends = Arc::new(AtomicBool::new(!waits));
    let turn = request.extensions().get().cloned();
    let request = request.map(|body| {
        Body::from_stream(DrainOnDrop { rest: Some(body.into_data_stream()), sends: Arc::clone(&sends), turn })
    });
    let mut response = next.run(request).await;
    // A client that gets a final response instead of `100 Continue` may or may not send the body, so the start of the
    // next request would be ambiguous.
    if !sends.load(Ordering::Relaxed) {
        response.headers_mut().insert(CONNECTION, HeaderValue::from_static("close"));
    }
    response
}

impl Stream for DrainOnDrop {
    type Item = Result<Bytes, axum::Error>;

    fn poll_next(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        let this = self.get_mut();
        this.sends.store(true, Ordering::Relaxed);
        let Some(rest) = &mut this.rest else { return Poll::Ready(None) };
        let next = ready!(rest.poll_next_unpin(context));
        if !matches!(next, Some(Ok(_))) {
            (this.rest, this.turn) = (None, None);
        }
        Poll::Ready(next)
    }
}

impl Drop for DrainOnDrop {
    fn drop(&mut self) {
        let Some(rest) = self.rest.take().filter(|_| self.sends.load(Ordering::Relaxed)) else { return };
        // Outside the runtime the process ends, and the connection with it.
        if let Ok(runtime) = Handle::try_current() {
            let turn = self.turn.take();
            runtime.spawn(async move {
                let _ = timeout(BODY_DROP_DEADLINE, read_and_drop(rest)).await;
                drop(turn);
            });
        }
    }
}

async fn read_and_drop(mut rest: BodyDataStream) {
    let mut dropped = 0_usize;
    while let Some(Ok(chunk)) = rest.next().await {
        dropped = dropped.saturating_add(chunk.len());
        if dropped > BODY_DROP_MAX {
            return;
        }
    }
}
