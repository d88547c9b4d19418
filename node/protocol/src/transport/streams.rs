//! Reading and writing frames on QUIC streams.

use bytes::Bytes;
use quinn::{ReadError, ReadExactError, RecvStream, VarInt};

use super::frame::{HEADER_LEN, KIND_STREAMED, KIND_UNARY, RpcRefusal, parse_header};
use super::limits::{REQUEST_READ_DEADLINE, STREAM_CHUNK, STREAM_HEAD_MAX};
use super::progress::{Progress, Stalled};
use super::role::Role;
use crate::versions::protocol_version;

/// Bytes of the length that stands before the head of a streamed request.
const HEAD_SIZE_LEN: usize = size_of::<u32>();

/// The code of a stream that is reset because nobody waits for it any more.
pub(super) const ABANDONED: VarInt = VarInt::from_u32(0);

/// The body of a streamed request, read by the handler at its own pace.
#[derive(Debug)]
pub struct BodyStream {
    recv: RecvStream,
    remaining: u64,
    progress: Progress,
}

/// A body that ended wrongly.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum BodyError {
    /// The sender went on past what the handler allows.
    #[error("the body is larger than allowed")]
    TooLarge,
    /// The body stalled, or came slower than [`BYTES_PER_SECOND_MIN`](super::BYTES_PER_SECOND_MIN).
    #[error("the body stopped arriving")]
    TooSlow,
    /// The connection or the sender broke off.
    #[error("the body was interrupted")]
    BrokenOff,
}

impl BodyStream {
    /// Allows this many bytes in all, from here on. Nothing is allowed before this is called.
    pub const fn allow(&mut self, bytes: u64) {
        self.remaining = bytes;
    }

    /// The next chunk, at most 256 KiB, or nothing after the last.
    ///
    /// # Errors
    /// [`BodyError`]; the body is then useless.
    pub async fn next(&mut self) -> Result<Option<Bytes>, BodyError> {
        let chunk =
            self.progress.wait(self.recv.read_chunk(STREAM_CHUNK, true)).await.map_err(|Stalled| BodyError::TooSlow)?;
        let Some(chunk) = chunk.map_err(|_| BodyError::BrokenOff)? else { return Ok(None) };
        self.progress.count(chunk.bytes.len());
        let len = chunk.bytes.len() as u64;
        self.remaining = self.remaining.checked_sub(len).ok_or(BodyError::TooLarge)?;
        Ok(Some(chunk.bytes))
    }
}

/// Returns the number of bytes to read before a request's body begins, given the bytes `read` so far; 0 when the body
/// is next.
///
/// Before the body stand the header and, in a streamed request, the length of the head and the head. Never asks for a
/// byte of the body, nor for more than [`STREAM_HEAD_MAX`] at once. `version` becomes the request's as soon as that is
/// known to be spoken here: the answer is of it, a refusal too.
///
/// # Errors
/// [`RpcRefusal::WrongVersion`] for another version or suite, [`RpcRefusal::Malformed`] for an unknown kind,
/// [`RpcRefusal::TooLarge`] for a head beyond its bound.
pub fn missing_before_body(read: &[u8], version: &mut u8) -> Result<usize, RpcRefusal> {
    let Some((header, rest)) = read.split_first_chunk::<HEADER_LEN>() else { return Ok(HEADER_LEN - read.len()) };
    let (spoken, kind) = parse_header(*header).map_err(|_| RpcRefusal::wrong_version())?;
    *version = spoken;
    match kind {
        KIND_UNARY => Ok(0),
        KIND_STREAMED => {
            let Some((size, head)) = rest.split_first_chunk::<HEAD_SIZE_LEN>() else {
                return Ok(HEAD_SIZE_LEN - rest.len());
            };
            let size = u32::from_be_bytes(*size) as usize;
            if size > STREAM_HEAD_MAX {
                return Err(RpcRefusal::TooLarge { limit: STREAM_HEAD_MAX as u64 });
            }
            Ok(size.saturating_sub(head.len()))
        }
        other => Err(RpcRefusal::malformed(format!("frame kind {other}"))),
    }
}

/// A request as it came from the stream.
pub(super) enum Incoming {
    Unary(Bytes),
    Streamed { head: Bytes, body: BodyStream },
}

/// Reads one request; gives the version that its answer is to have.
pub(super) async fn read_request(recv: RecvStream, role: Role) -> (u8, Result<Incoming, RpcRefusal>) {
    let mut version = protocol_version();
    let request = read_parts(recv, role, &mut version).await;
    (version, request)
}

async fn read_parts(mut recv: RecvStream, role: Role, version: &mut u8) -> Result<Incoming, RpcRefusal> {
    let (mut before, mut progress) = (Vec::new(), Progress::start(REQUEST_READ_DEADLINE));
    loop {
        let missing = missing_before_body(&before, version)?;
        if missing == 0 {
            break;
        }
        let read = before.len();
        before.resize(read + missing, 0);
        let filled =
            progress.wait(recv.read_exact(&mut before[read..])).await.map_err(|Stalled| RpcRefusal::TooSlow)?;
        filled.map_err(|error| broken_header(&error))?;
        progress.count(missing);
    }
    if before.len() > HEADER_LEN {
        let head = Bytes::from(before).slice(HEADER_LEN + HEAD_SIZE_LEN..);
        return Ok(Incoming::Streamed { head, body: BodyStream { recv, remaining: 0, progress } });
    }
    match read_rest(&mut recv, role.frame_max(), &mut progress).await {
        Ok(body) => Ok(Incoming::Unary(body.into())),
        Err(ReadFailure::TooLong) => Err(RpcRefusal::TooLarge { limit: role.frame_max() as u64 }),
        Err(ReadFailure::Stalled) => Err(RpcRefusal::TooSlow),
        Err(ReadFailure::Lost(_)) => Err(broken_off()),
    }
}

/// Why a stream was not read to its end.
pub(super) enum ReadFailure {
    TooLong,
    Stalled,
    Lost(ReadError),
}

/// Reads a stream, whose beginning was read already, to its end.
///
/// In order, as the beginning was: bytes that were sent again may wait in the stream twice, and a change to reading out
/// of order (as [`RecvStream::read_to_end`] does it) then gives the beginning a second time and never comes to the end.
pub(super) async fn read_rest(
    recv: &mut RecvStream,
    limit: usize,
    progress: &mut Progress,
) -> Result<Vec<u8>, ReadFailure> {
    let mut rest = Vec::new();
    loop {
        let chunk = progress.wait(recv.read_chunk(STREAM_CHUNK, true)).await.map_err(|Stalled| ReadFailure::Stalled)?;
        let Some(chunk) = chunk.map_err(ReadFailure::Lost)? else { return Ok(rest) };
        if chunk.bytes.len() > limit - rest.len() {
            return Err(ReadFailure::TooLong);
        }
        progress.count(chunk.bytes.len());
        rest.extend_from_slice(&chunk.bytes);
    }
}

/// Returns the refusal for an interrupted request, which may have been valid: the client cancelled it, or the link
/// failed.
fn broken_off() -> RpcRefusal {
    RpcRefusal::failed("the stream was interrupted")
}

fn broken_header(error: &ReadExactError) -> RpcRefusal {
    match error {
        ReadExactError::FinishedEarly(read) => {
            RpcRefusal::malformed(format!("the stream ended after {read} bytes of a fixed-size field"))
        }
        ReadExactError::ReadError(_) => broken_off(),
    }
}
