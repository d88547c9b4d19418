//! Reads request bodies with bounded memory.

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use axum::body::{Body, HttpBody as _};
use http_body_util::BodyExt as _;
use serde::de::{DeserializeOwned, IgnoredAny, SeqAccess, Visitor};
use serde::{Deserialize, Deserializer};
use serde_json::value::RawValue;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use warifu_protocol::limits::SIGN_BATCH_MAX;
use warifu_protocol::text;

use crate::shared::error_body::{Code, ErrorBody};
use crate::shared::messages::DocumentRequest;

/// Receives bodies. Only a few large ones are in memory at once, and the others wait unread.
#[derive(Debug)]
pub(crate) struct Bodies(Arc<Semaphore>);

/// A request body. A large one holds a permit until it is dropped.
pub(crate) struct Received {
    bytes: Vec<u8>,
    permit: Option<OwnedSemaphorePermit>,
}

impl Bodies {
    pub(crate) fn new() -> Self {
        Self(Arc::new(Semaphore::new(LARGE_BODIES_MAX)))
    }

    /// Reads a body of at most `limit` bytes. A longer one is drained and discarded, because most clients read no
    /// response until they have sent everything.
    pub(crate) async fn receive(&self, mut body: Body, limit: usize) -> Result<Received, ErrorBody> {
        let declared = usize::try_from(body.size_hint().lower()).unwrap_or(usize::MAX);
        let (mut received, mut length) = (Received { bytes: Vec::new(), permit: None }, 0);
        while length <= DROPPED_BYTES_MAX {
            let frame = match tokio::time::timeout(PAUSE_MAX, body.frame()).await {
                Ok(None) => break,
                Ok(Some(Ok(frame))) => frame,
                _ if length.max(declared) > limit => break,
                _ => return Err(ErrorBody::with_detail(Code::Malformed, "the request body is incomplete")),
            };
            let data = frame.into_data().unwrap_or_default();
            length += data.len();
            if length.max(declared) > limit {
                received = Received { bytes: Vec::new(), permit: None };
                continue;
            }
            if length > SMALL_BYTES_MAX && received.permit.is_none() {
                received.permit = Arc::clone(&self.0).acquire_owned().await.ok();
                received.bytes.reserve_exact(declared.saturating_sub(received.bytes.len()));
            }
            received.bytes.extend_from_slice(&data);
        }
        if length.max(declared) > limit {
            return Err(ErrorBody::with_detail(
                Code::TooLarge,
                format!("the request body may have at most {limit} bytes"),
            ));
        }
        Ok(received)
    }
}

impl Received {
    pub(crate) const fn is_large(&self) -> bool {
        self.permit.is_some()
    }

    /// Parses the body as JSON, whatever its content type.
    pub(crate) fn json<T: DeserializeOwned>(&mut self) -> Result<T, ErrorBody> {
        let bytes = std::mem::take(&mut self.bytes);
        parse("", &decode(&bytes)?)
    }

    /// Reads the documents of a batch, each by itself, so that a bad one fails alone.
    pub(crate) fn batch(&mut self) -> Result<Vec<Result<DocumentRequest, ErrorBody>>, ErrorBody> {
        let bytes = std::mem::take(&mut self.bytes);
        let text = decode(&bytes)?;
        let batch: Batch<'_> = parse("", &text)?;
        let read = |(index, document): (usize, &RawValue)| parse(&format!("documents[{index}]: "), document.get());
        Ok(batch.documents.ok_or_else(ErrorBody::too_many_documents)?.into_iter().enumerate().map(read).collect())
    }
}

/// .NET and PowerShell put a byte order mark before JSON.
fn decode(bytes: &[u8]) -> Result<std::borrow::Cow<'_, str>, ErrorBody> {
    text::decode(bytes).ok_or_else(|| ErrorBody::with_detail(Code::Malformed, "the request body is not JSON in UTF-8"))
}

fn parse<'a, T: Deserialize<'a>>(prefix: &str, text: &'a str) -> Result<T, ErrorBody> {
    // Serde would take an array as the fields in their order.
    if text.trim_start().starts_with('[') {
        return Err(ErrorBody::with_detail(Code::Malformed, format!("{prefix}expected a JSON object, not an array")));
    }
    serde_json::from_str(text).map_err(|error| malformed(prefix, &error))
}

fn malformed(prefix: &str, error: &serde_json::Error) -> ErrorBody {
    // The parser quotes what it did not expect, however long that is.
    let reason: String = error.to_string().chars().take(REASON_CHARACTERS_MAX).collect();
    ErrorBody::with_detail(Code::Malformed, format!("{prefix}{reason}"))
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Batch<'a> {
    /// `None` if there are too many.
    #[serde(borrow, deserialize_with = "bounded")]
    documents: Option<Vec<&'a RawValue>>,
}

fn bounded<'de, D: Deserializer<'de>>(from: D) -> Result<Option<Vec<&'de RawValue>>, D::Error> {
    struct Bounded;
    impl<'de> Visitor<'de> for Bounded {
        type Value = Option<Vec<&'de RawValue>>;

        fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
            f.write_str("an array of documents")
        }

        fn visit_seq<A: SeqAccess<'de>>(self, mut array: A) -> Result<Self::Value, A::Error> {
            let mut documents = Vec::new();
            while let Some(document) = array.next_element()? {
                if documents.len() == SIGN_BATCH_MAX {
                    return IgnoredAny.visit_seq(array).map(|_| None);
                }
                documents.push(document);
            }
            Ok(Some(documents))
        }
    }
    from.deserialize_seq(Bounded)
}

/// Large enough for 128 of the longest prescriptions, and for an oversized document to get its specific error.
pub(crate) const BODY_BYTES_MAX: usize = 48 * 1024 * 1024;
/// A body up to this size does not wait; a batch of ordinary prescriptions has less.
pub(crate) const SMALL_BYTES_MAX: usize = 512 * 1024;
/// Larger bodies that are worked on at once. Signing one takes several times its size.
const LARGE_BODIES_MAX: usize = 2;
/// After draining this many bytes, the agent responds and closes the connection.
const DROPPED_BYTES_MAX: usize = 1024 * 1024 * 1024;
/// A client that sends nothing for this long has stalled.
const PAUSE_MAX: Duration = Duration::from_secs(30);
/// Enough for the list of a request's fields.
const REASON_CHARACTERS_MAX: usize = 300;

#[cfg(test)]
mod tests {
    use futures::FutureExt as _;
    use warifu_protocol::DocumentKind;

    use super::*;
    use crate::shared::messages::NewSession;

    fn received(text: impl Into<Vec<u8>>) -> Received {
        Received { bytes: text.into(), permit: None }
    }

    #[test]
    fn a_request_is_read_as_ordinary_clients_write_it() {
        let plain = r#"{"holder":"dr-1","csv":"U0oxCjEsMgo="}"#;
        let expected: DocumentRequest = received(plain).json().expect("a call");
        assert_eq!((expected.kind, expected.csv.as_ref().map(|csv| csv.len())), (DocumentKind::Prescription, Some(8)));
        let nulls = r#""kind":null,"id":null,"xml":null,"prescription":null,"accept_unverified_prescription":null,"#;
        let forms: [Vec<u8>; 5] = [
            plain.replace("CjEsMgo=", r"\r\nCjEs\r\nMgo=\r\n").into(),
            plain.replace("CjEs", r"\n    CjEs").into(),
            plain.replacen('{', &format!("{{{nulls}"), 1).into(),
            format!("\u{feff}{plain}").into(),
            format!("\u{feff}{plain}").encode_utf16().flat_map(u16::to_le_bytes).collect(),
        ];
        for form in forms {
            assert_eq!(received(form).json(), Ok(expected.clone()));
        }
        assert!(received(r#" ["dr-1"]"#).json::<DocumentRequest>().is_err_and(|failure| failure.is(Code::Malformed)));
        // A space is what URL decoding makes of a plus sign, and missing padding what a cut leaves.
        for damaged in ["U0ox CjEsMgo=", "U0oxCjEsMg"] {
            let failure =
                received(plain.replace("U0oxCjEsMgo=", damaged)).json::<DocumentRequest>().expect_err(damaged);
            assert!(failure.is(Code::Malformed) && failure.to_string().contains("base64"), "{failure}");
        }
    }

    #[test]
    fn hours_are_a_whole_number_in_any_notation() {
        let rows = [("10", Some(10)), ("10.0", Some(10)), ("1e30", Some(u64::MAX)), ("0.5", None), ("-1", None)];
        for (text, hours) in rows {
            let request = received(format!(r#"{{"holder":"dr-1","hours":{text}}}"#)).json::<NewSession>();
            assert_eq!(request.ok().map(|request| request.hours), hours.map(Some), "{text}");
        }
    }

    #[test]
    fn bad_document_does_not_fail_its_batch() {
        let batch = |documents: &[&str]| received(format!(r#"{{"documents":[{}]}}"#, documents.join(","))).batch();
        let (good, long) = (r#"{"holder":"dr-1"}"#, format!(r#"{{"{}":1}}"#, "x".repeat(100_000)));
        let read = batch(&[good, r#"{"holder":"dr-1","id":"外来-2"}"#, "null", &long, good]).expect("a batch");
        assert_eq!(read.iter().map(Result::is_ok).collect::<Vec<_>>(), [true, false, false, false, true]);
        let message = |index: usize| read[index].as_ref().expect_err("bad").to_string();
        assert!(message(1).contains("documents[1]: a document id") && message(3).len() < 500, "{}", message(1));
        assert_eq!(batch(&[good; SIGN_BATCH_MAX]).expect("a full batch").len(), SIGN_BATCH_MAX);
        for count in [SIGN_BATCH_MAX + 1, 10_000] {
            assert_eq!(batch(&vec![good; count]).expect_err("too many").status(), 413);
        }
    }

    #[tokio::test]
    async fn only_large_bodies_queue() {
        let bodies = Bodies::new();
        let receive = |bytes| bodies.receive(Body::from(vec![b' '; bytes]), 2 * SMALL_BYTES_MAX).now_or_never();
        let held: Vec<_> = (0..LARGE_BODIES_MAX).map(|_| receive(SMALL_BYTES_MAX + 1)).collect();
        assert!(held.iter().all(|body| matches!(body, Some(Ok(_)))) && receive(SMALL_BYTES_MAX + 1).is_none());
        assert!(matches!(receive(SMALL_BYTES_MAX), Some(Ok(_))));
        assert!(matches!(receive(2 * SMALL_BYTES_MAX + 1), Some(Err(failure)) if failure.is(Code::TooLarge)));
        drop(held);
        assert!(matches!(receive(SMALL_BYTES_MAX + 1), Some(Ok(_))));
    }
}
