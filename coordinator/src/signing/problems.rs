//! Conversion of signing errors to problem documents.

use warifu_api::Problem;
use warifu_coordinator_core::{JobError, SignFailure};
use warifu_protocol::Fault;

use crate::nodes::ReadError;
use warifu_document::DocumentError;
use warifu_document::signature::PrescriptionProblem;

/// Callers may try again after this; the coordinator has tried for its whole deadline by then.
const RETRY_AFTER_SECONDS: u32 = 1;

pub(crate) fn sign_problem(failure: &SignFailure) -> Problem {
    match failure {
        SignFailure::Refused { refusal, .. } => Problem::from(refusal),
        SignFailure::ViewStale => {
            Problem::new(503, "credential-moved", Fault::Cluster, failure.to_string()).retry_after(RETRY_AFTER_SECONDS)
        }
        SignFailure::Unavailable { .. } => {
            Problem::new(503, "signers-unavailable", Fault::Cluster, failure.to_string())
                .retry_after(RETRY_AFTER_SECONDS)
        }
    }
}

pub(crate) fn read_problem(error: &ReadError) -> Problem {
    Problem::new(503, "nodes-disagree", Fault::Cluster, error.to_string()).retry_after(RETRY_AFTER_SECONDS)
}

pub(super) fn document_problem(error: &DocumentError) -> Problem {
    let code = match error {
        DocumentError::TooLarge { .. } => "document-too-large",
        DocumentError::WrongKind { .. } => "document-kind",
        DocumentError::AlreadySigned { .. } => "document-signed",
        _ => "document-refused",
    };
    Problem::new(400, code, Fault::Request, causes(error))
}

pub(super) fn job_problem(error: &JobError) -> Problem {
    Problem::new(400, "malformed", Fault::Request, causes(error))
}

pub(super) fn prescription_problem(error: &PrescriptionProblem) -> Problem {
    let detail = format!(
        "{}. Ask for the prescription exactly as it was signed. A pharmacist who takes responsibility for it can sign \
         anyway with `accept_unverified_prescription` (`warifu terminal sign --accept-unverified-prescription`)",
        causes(error)
    );
    Problem::new(400, "prescription-unverified", Fault::Request, detail)
}

fn causes(error: &(dyn std::error::Error + 'static)) -> String {
    let all = std::iter::successors(Some(error), |error| error.source());
    all.map(ToString::to_string).collect::<Vec<_>>().join(": ")
}
