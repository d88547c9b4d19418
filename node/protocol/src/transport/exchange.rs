//! One request and its response on a stream.

use std::pin::pin;

use quinn::{Connection, ReadExactError, RecvStream, SendStream};

use super::client::CallError;
use super::frame::{HEADER_LEN, STATUS_OK, STATUS_REFUSED, parse_header};
use super::limits::REFUSAL_FRAME_MAX;
use super::progress::{Progress, Stalled};
use super::role::Role;
use super::streams::{ABANDONED, ReadFailure, read_rest};
use crate::NodeId;

pub(super) struct Exchange {
    pub(super) node: NodeId,
    pub(super) role: Role,
    pub(super) connection: Connection,
    pub(super) progress: Progress,
    pub(super) request: Request,
    pub(super) recv: RecvStream,
}

/// The sending half of a call. QUIC goes on sending a stream that was merely dropped, so an abandoned request would
/// occupy the link ahead of its own repetition. This resets it instead.
pub(super) struct Request {
    send: SendStream,
    /// A small request that is complete is delivered even if its caller gives up.
    outlives_caller: bool,
}

impl Request {
    pub(super) const fn new(send: SendStream) -> Self {
        Self { send, outlives_caller: false }
    }
}

impl Drop for Request {
    fn drop(&mut self) {
        if !self.outlives_caller {
            // This fails only if the peer has all of it already.
            let _ = self.send.reset(ABANDONED);
        }
    }
}

impl Exchange {
    /// Sends more of the request. Returns false if the server has stopped reading; its reply says why.
    pub(super) async fn write(&mut self, parts: &[&[u8]]) -> Result<bool, CallError> {
        for part in parts {
            self.progress.count(part.len());
            let written = self.progress.wait_sending(&self.connection, self.request.send.write_all(part)).await;
            if written.map_err(|Stalled| self.late())?.is_err() {
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// Ends the request and reads the reply.
    pub(super) async fn reply(mut self) -> Result<Vec<u8>, CallError> {
        self.request.outlives_caller = self.request.send.finish().is_ok() && !self.progress.is_large();
        let node = self.node;
        let bad = |detail: String| CallError::BadReply { node, detail };
        let mut bytes = [0; HEADER_LEN];
        self.read_header(&mut bytes).await.map_err(|Stalled| self.late())?.map_err(|error| match error {
            ReadExactError::FinishedEarly(read) => bad(format!("it ends after {read} bytes")),
            ReadExactError::ReadError(error) => CallError::Lost { node, reason: error.to_string() },
        })?;
        let status = match (parse_header(bytes), bytes) {
            (Ok((_, status)), _) => Ok(status),
            // Said in a version that is not spoken here: that of the version itself is written alike in all.
            (Err(_), [_, _, STATUS_REFUSED]) => Ok(STATUS_REFUSED),
            (Err((version, suite)), _) => Err(bad(format!("protocol version {version}, suite {suite}"))),
        }?;
        let limit = match status {
            STATUS_OK => self.role.frame_max(),
            STATUS_REFUSED => REFUSAL_FRAME_MAX,
            other => return Err(bad(format!("status {other}"))),
        };
        let body = read_rest(&mut self.recv, limit, &mut self.progress).await.map_err(|error| match error {
            ReadFailure::TooLong => bad(format!("it is larger than {limit} bytes")),
            ReadFailure::Stalled => self.late(),
            ReadFailure::Lost(error) => CallError::Lost { node, reason: error.to_string() },
        })?;
        if status == STATUS_OK {
            return Ok(body);
        }
        match postcard::from_bytes(&body) {
            Ok(refusal) => Err(CallError::Refused { node, refusal }),
            Err(error) => Err(bad(format!("the refusal cannot be decoded: {error}"))),
        }
    }

    /// The server's time to answer a large request begins when it has acknowledged all of it.
    async fn read_header(&mut self, bytes: &mut [u8]) -> Result<Result<(), ReadExactError>, Stalled> {
        let mut header = pin!(self.recv.read_exact(bytes));
        if self.progress.is_large() {
            // The reply may come before the last acknowledgement.
            tokio::select! {
                read = &mut header => return Ok(read),
                delivered = self.progress.wait_sending(&self.connection, self.request.send.stopped()) => drop(delivered?),
            }
        }
        self.progress.wait(header).await
    }

    const fn late(&self) -> CallError {
        CallError::Deadline { node: self.node, deadline: self.progress.deadline() }
    }
}
