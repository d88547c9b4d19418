//! A deadline for request bodies that stop arriving.

use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};

use axum::body::{Body, Bytes, HttpBody};
use http_body::{Frame, SizeHint};
use tokio::time::{Sleep, sleep};

use super::port::{Closed, Port};

/// A body that fails if its reader waits too long for the next part. The server then closes the connection.
pub(super) struct Upload {
    body: Body,
    port: Arc<Port>,
    waiting: Option<Pin<Box<Sleep>>>,
}

impl Upload {
    pub(super) fn watch(body: Body, port: &Arc<Port>) -> Body {
        Body::new(Self { body, port: Arc::clone(port), waiting: None })
    }
}

impl HttpBody for Upload {
    type Data = Bytes;
    type Error = axum::Error;

    fn poll_frame(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<Result<Frame<Bytes>, axum::Error>>> {
        let this = self.get_mut();
        if let Poll::Ready(frame) = Pin::new(&mut this.body).poll_frame(context) {
            this.waiting = None;
            return Poll::Ready(frame);
        }
        let patience = this.port.upload_pause_max();
        ready!(this.waiting.get_or_insert_with(|| Box::pin(sleep(patience))).as_mut().poll(context));
        this.port.count(Closed::StalledUpload);
        this.body = Body::empty();
        let stalled = io::Error::new(io::ErrorKind::TimedOut, format!("nothing more arrived for {patience:?}"));
        Poll::Ready(Some(Err(axum::Error::new(stalled))))
    }

    fn is_end_stream(&self) -> bool {
        self.body.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.body.size_hint()
    }
}
