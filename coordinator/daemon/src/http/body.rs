//! Request bodies, read within limits on size, time and memory.

use std::error::Error;
use std::io;
use std::sync::Arc;

use axum::body::Body;
use axum::extract::{FromRequest, Request};
use bytes::{Bytes, BytesMut};
use futures::StreamExt;
use http::header::{CONTENT_LENGTH, CONTENT_TYPE};
use serde::de::DeserializeOwned;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::timeout;
use warifu_api::limits::BODY_BYTES_MAX;
use warifu_api::{Problem, ProblemCode};
use warifu_protocol::Fault;

use super::app::App;
use super::clients::Client;
use super::problem_response::ProblemResponse;
use crate::config::ClientRole;
use crate::limits::{BODY_PART_BYTES, CLIENT_BODY_DEADLINE, PARTS_PER_BODY};

/// A request whose body is read only after the client is authorized.
pub(crate) struct UnreadBody(Request);

/// A body that was read. It counts as memory in use until its permits are dropped.
pub(crate) struct Received<T> {
    pub(crate) value: T,
    pub(super) permits: [OwnedSemaphorePermit; 2],
}

impl FromRequest<Arc<App>> for UnreadBody {
    type Rejection = ProblemResponse;

    async fn from_request(request: Request, _: &Arc<App>) -> Result<Self, Self::Rejection> {
        Ok(Self(request))
    }
}

impl UnreadBody {
    /// JSON with a closed set of fields.
    pub(crate) async fn json<T: DeserializeOwned>(self, app: &App, client: &Client) -> Result<Received<T>, Problem> {
        let Received { value, permits } = self.bytes(app, client, "application/json").await?;
        let value = serde_json::from_slice(&value).or_else(|_| serde_json::from_slice(&with_plain_numbers(&value)));
        let value = value.map_err(|error| {
            Problem::of(400, ProblemCode::Malformed, Fault::Request, format!("the request body is invalid: {error}"))
        })?;
        Ok(Received { value, permits })
    }

    /// Bytes of this media type.
    pub(crate) async fn bytes(
        self,
        app: &App,
        client: &Client,
        media_type: &'static str,
    ) -> Result<Received<Bytes>, Problem> {
        let Self(request) = self;
        let given = request.headers().get(CONTENT_TYPE).and_then(|value| value.to_str().ok()).unwrap_or_default();
        let is_wanted = given.split(';').next().is_some_and(|essence| essence.trim().eq_ignore_ascii_case(media_type));
        if !is_wanted {
            let detail =
                format!("the request body must be {media_type}, and the `content-type` header must declare it");
            return Err(Problem::of(415, ProblemCode::MediaType, Fault::Request, detail));
        }
        let announced =
            request.headers().get(CONTENT_LENGTH).and_then(|value| value.to_str().ok()?.parse::<usize>().ok());
        if announced.is_some_and(|size| size > BODY_BYTES_MAX) {
            return Err(too_large());
        }
        let bytes_max = announced.unwrap_or(BODY_BYTES_MAX);
        let receive = async {
            // Compute the body's weight only after it has a permit, since the window may have shrunk meanwhile.
            let mut own = permit(&client.bodies, PARTS_PER_BODY).await;
            let parts = parts_of(announced).max(client.window.parts_min());
            drop(own.split(PARTS_PER_BODY - parts));
            let (all, reserved) = match client.role {
                ClientRole::Ca => (&app.desk_bodies, Some(permit(&app.desk_bodies, parts).await)),
                _ => (&app.bodies, None),
            };
            let room = Room { all, parts, reserved, arriving: &app.arriving_bytes };
            let (value, reserved) = read(request.into_body(), bytes_max, room).await?;
            Ok(Received { value, permits: [own, reserved] })
        };
        timeout(CLIENT_BODY_DEADLINE, receive).await.unwrap_or_else(|_| {
            let detail = format!(
                "the request body did not arrive within {CLIENT_BODY_DEADLINE:?}; send it again, in smaller requests \
                 if the link is slow"
            );
            Err(Problem::of(408, ProblemCode::BodyTooSlow, Fault::Request, detail))
        })
    }
}

/// Writes whole numbers without a fraction: in JSON, `5.0` is 5, and some languages write it so.
fn with_plain_numbers(json: &[u8]) -> Vec<u8> {
    let mut plain = Vec::with_capacity(json.len());
    let (mut is_text, mut rest) = (false, json);
    while let Some((byte, after)) = rest.split_first() {
        rest = after;
        match byte {
            b'"' => is_text = !is_text,
            // An escaped character does not end the string.
            b'\\' if is_text => {
                plain.push(*byte);
                let Some((escaped, after)) = rest.split_first() else { break };
                plain.push(*escaped);
                rest = after;
                continue;
            }
            b'.' if !is_text && plain.last().is_some_and(u8::is_ascii_digit) => {
                let zeros = rest.iter().take_while(|digit| **digit == b'0').count();
                let goes_on = |next: &u8| next.is_ascii_digit() || b"eE".contains(next);
                if zeros > 0 && !rest.get(zeros).is_some_and(goes_on) {
                    rest = &rest[zeros..];
                    continue;
                }
            }
            _ => {}
        }
        plain.push(*byte);
    }
    plain
}

/// Returns a body's weight. A body of unknown size counts as the largest.
fn parts_of(announced: Option<usize>) -> usize {
    announced.unwrap_or(BODY_BYTES_MAX).div_ceil(BODY_PART_BYTES).clamp(1, PARTS_PER_BODY)
}

async fn permit(semaphore: &Arc<Semaphore>, parts: usize) -> OwnedSemaphorePermit {
    let parts = u32::try_from(parts).expect("a body has few parts");
    Arc::clone(semaphore).acquire_many_owned(parts).await.expect("the semaphore is never closed")
}

/// A body's place among those of all clients.
struct Room<'a> {
    all: &'a Arc<Semaphore>,
    parts: usize,
    reserved: Option<OwnedSemaphorePermit>,
    /// One permit for each byte of the bodies that have no place yet.
    arriving: &'a Semaphore,
}

/// Reads at most so many bytes. The body takes its place only when it is whole, so that a stalled upload holds up no other
/// client. If too many bytes are arriving, it waits for its place first.
async fn read(body: Body, bytes_max: usize, mut room: Room<'_>) -> Result<(Bytes, OwnedSemaphorePermit), Problem> {
    let mut stream = body.into_data_stream();
    let mut kept = BytesMut::new();
    let mut arrived = room.arriving.try_acquire_many(0).expect("the semaphore is never closed");
    while let Some(chunk) = stream.next().await {
        let chunk = chunk.map_err(|error| {
            let (status, code) =
                if is_stalled(&error) { (408, ProblemCode::BodyTooSlow) } else { (400, ProblemCode::Malformed) };
            Problem::of(status, code, Fault::Request, format!("the request body is incomplete: {error}"))
        })?;
        if kept.len() + chunk.len() > bytes_max {
            return Err(too_large());
        }
        if room.reserved.is_none() {
            match room.arriving.try_acquire_many(u32::try_from(chunk.len()).unwrap_or(u32::MAX)) {
                Ok(more) => arrived.merge(more),
                Err(_) => room.reserved = Some(permit(room.all, room.parts).await),
            }
        }
        kept.extend_from_slice(&chunk);
    }
    let reserved = match room.reserved {
        Some(reserved) => reserved,
        None => permit(room.all, room.parts).await,
    };
    Ok((kept.freeze(), reserved))
}

fn is_stalled(error: &axum::Error) -> bool {
    let mut causes = std::iter::successors(Some(error as &dyn Error), |error| (*error).source());
    causes.any(|cause| cause.downcast_ref::<io::Error>().is_some_and(|error| error.kind() == io::ErrorKind::TimedOut))
}

fn too_large() -> Problem {
    Problem::of(
        413,
        ProblemCode::BodyTooLarge,
        Fault::Request,
        format!("the request body exceeds {BODY_BYTES_MAX} bytes; send fewer documents in one request"),
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn body_is_limited_to_announced_size() {
        let announced = [Some(0), Some(4_096), Some(4_097), Some(128 * 1024), Some(BODY_BYTES_MAX), None];
        assert_eq!(announced.map(parts_of), [1, 1, 2, 32, 32, 32]);
        let (all, arriving) = (Arc::new(Semaphore::new(1)), Semaphore::new(9));
        let room = || Room { all: &all, parts: 1, reserved: None, arriving: &arriving };
        assert!(read(Body::from("four"), 4, room()).await.is_ok());
        assert_eq!(read(Body::from("four"), 3, room()).await.err(), Some(too_large()));
    }

    #[tokio::test]
    async fn a_stalled_upload_takes_a_place_only_when_too_many_bytes_are_arriving() {
        let (all, arriving) = (Arc::new(Semaphore::new(2)), Semaphore::new(6));
        let stalled = || {
            let chunks = futures::stream::iter([io::Result::Ok("four")]).chain(futures::stream::pending());
            Box::pin(read(
                Body::from_stream(chunks),
                9,
                Room { all: &all, parts: 1, reserved: None, arriving: &arriving },
            ))
        };
        let (mut first, mut second) = (stalled(), stalled());
        assert!(futures::poll!(&mut first).is_pending());
        assert_eq!((all.available_permits(), arriving.available_permits()), (2, 2));
        assert!(futures::poll!(&mut second).is_pending());
        assert_eq!((all.available_permits(), arriving.available_permits()), (1, 2));
        drop((first, second));
        assert_eq!((all.available_permits(), arriving.available_permits()), (2, 6));
    }

    #[test]
    fn a_whole_number_may_have_a_fraction_of_zeros() {
        let table = [
            (r#"{"at":5.0,"all":[10.00 , -1.0]}"#, r#"{"at":5,"all":[10 , -1]}"#),
            (r#"{"a\"1.0":"1.0\\","b":2.0}"#, r#"{"a\"1.0":"1.0\\","b":2}"#),
        ];
        for (json, expected) in table {
            assert_eq!(with_plain_numbers(json.as_bytes()), expected.as_bytes());
        }
        for same in ["5.01", "5.0e1", "[.0]", "[1 .0]", "5.", "\"\\"] {
            assert_eq!(with_plain_numbers(same.as_bytes()), same.as_bytes());
        }
    }
}
