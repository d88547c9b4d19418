//! Problem documents, RFC 9457.

use serde::de::Error as _;
use serde::{Deserialize, Deserializer, Serialize};
use serde_json::{Map, Value};
use utoipa::ToSchema;
use warifu_protocol::Fault;

use crate::ProblemCode;

/// Media type of a problem document.
pub const PROBLEM_CONTENT_TYPE: &str = "application/problem+json";
/// The prefix of the code in [`Problem::kind`].
pub const PROBLEM_TYPE_PREFIX: &str = "urn:warifu:problem:";

/// The reason why a request failed, for programs ([`Problem::code`], `fault`) and for people (`title`, `detail`).
#[derive(Clone, PartialEq, Eq, Debug, Serialize, ToSchema, thiserror::Error)]
#[error("{detail} ({})", self.code())]
pub struct Problem {
    /// `urn:warifu:problem:` and a stable code.
    #[serde(rename = "type")]
    pub kind: String,
    /// The code in readable form.
    pub title: String,
    /// The HTTP status.
    pub status: u16,
    /// The cause of this failure, and what to do about it.
    pub detail: String,
    /// The party that must act.
    pub fault: Fault,
    /// Seconds to wait before a retry, if a retry may help.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub retry_after_seconds: Option<u32>,
    /// Id of the request, as in the response's `x-request-id` header and in the coordinator's log.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub instance: Option<String>,
}

impl Problem {
    /// Creates a problem with this status and stable kebab-case code.
    #[must_use]
    pub fn new(status: u16, code: &str, fault: Fault, detail: impl Into<String>) -> Self {
        let mut title = code.replace('-', " ");
        if let Some(first) = title.get_mut(..1) {
            first.make_ascii_uppercase();
        }
        Self {
            kind: format!("{PROBLEM_TYPE_PREFIX}{code}"),
            title,
            status,
            detail: detail.into(),
            fault,
            retry_after_seconds: None,
            instance: None,
        }
    }

    /// Creates a problem with a code that this version knows.
    #[must_use]
    pub fn of(status: u16, code: ProblemCode, fault: Fault, detail: impl Into<String>) -> Self {
        Self::new(status, code.as_str(), fault, detail)
    }

    /// Adds the time to wait before a retry.
    #[must_use]
    pub const fn retry_after(mut self, seconds: u32) -> Self {
        self.retry_after_seconds = Some(seconds);
        self
    }

    /// The stable code.
    #[must_use]
    pub fn code(&self) -> &str {
        self.kind.strip_prefix(PROBLEM_TYPE_PREFIX).unwrap_or(&self.kind)
    }

    /// Returns the code, if this version knows it.
    #[must_use]
    pub fn known_code(&self) -> Option<ProblemCode> {
        ProblemCode::parse(self.code())
    }

    /// Returns true if another coordinator, or the same one later, may succeed.
    #[must_use]
    pub const fn is_transient(&self) -> bool {
        self.status >= 500 || self.status == 429
    }

    /// Returns true if the problem has this code.
    #[must_use]
    pub fn is(&self, code: ProblemCode) -> bool {
        self.code() == code.as_str()
    }
}

impl<'de> Deserialize<'de> for Problem {
    /// Reads a problem document from any server or proxy, as RFC 9457 sections 3.1 and 3.2 require: unknown members and
    /// members of the wrong type are ignored, and any member may be missing. An object with none of the members is not
    /// a problem document.
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        let members = Map::<String, Value>::deserialize(from)?;
        let text = |name: &str| members.get(name).and_then(Value::as_str).map(str::to_owned);
        let number = |name: &str| members.get(name).and_then(Value::as_u64);
        let (kind, title, detail, status) = (text("type"), text("title"), text("detail"), number("status"));
        if kind.is_none() && title.is_none() && detail.is_none() && status.is_none() {
            return Err(D::Error::custom("no problem document"));
        }
        let status = status.and_then(|status| u16::try_from(status).ok()).unwrap_or(500);
        let fault = members.get("fault").and_then(|fault| Fault::deserialize(fault).ok());
        Ok(Self {
            detail: detail.or_else(|| title.clone()).unwrap_or_else(|| format!("status {status} without a reason")),
            title: title.unwrap_or_default(),
            kind: kind.unwrap_or_else(|| "about:blank".to_owned()),
            fault: fault.unwrap_or(if status < 500 { Fault::Request } else { Fault::Cluster }),
            retry_after_seconds: number("retry_after_seconds").and_then(|seconds| u32::try_from(seconds).ok()),
            instance: text("instance"),
            status,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_problem_is_read_whoever_wrote_it() {
        let read = |json: Value| serde_json::from_value::<Problem>(json);
        let known = Problem::new(409, "seq-used", Fault::Request, "used").retry_after(2);
        let mut newer = serde_json::to_value(&known).expect("serializes");
        newer["help"] = "https://example.invalid/seq-used".into();
        newer["instance"] = serde_json::json!({ "not": "a text" });
        assert_eq!(read(newer.clone()).expect("a problem"), known);
        newer["fault"] = "weather".into();
        assert_eq!(read(newer).expect("a problem"), known, "whose move it is follows from the status");

        let gateway = read(serde_json::json!({ "title": "Bad Gateway", "status": 502 })).expect("a problem");
        assert_eq!(
            (gateway.code(), gateway.fault, gateway.to_string().as_str()),
            ("about:blank", Fault::Cluster, "Bad Gateway (about:blank)")
        );
        for other in [
            serde_json::json!({}),
            serde_json::json!({ "message": "no" }),
            serde_json::json!("no"),
            serde_json::json!([]),
        ] {
            assert!(read(other.clone()).is_err(), "{other} is no problem");
        }
    }

    #[test]
    fn a_problem_is_written_as_rfc_9457_says() {
        let problem = Problem::new(409, "seq-used", Fault::Request, "used").retry_after(2);
        let json = serde_json::to_value(&problem).expect("serializes");
        assert_eq!(
            json,
            serde_json::json!({
                "type": "urn:warifu:problem:seq-used", "title": "Seq used", "status": 409, "detail": "used", "fault": "request",
                "retry_after_seconds": 2
            })
        );
        assert_eq!(serde_json::from_value::<Problem>(json).expect("reads back"), problem);
        assert_eq!(problem.code(), "seq-used");
    }
}
