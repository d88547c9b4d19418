//! Conversion of signing errors to problem documents.

use warifu_api::{Problem, ProblemCode};
use warifu_coordinator_core::{JobError, SignFailure};
use warifu_document::DocumentError;
use warifu_document::signature::PrescriptionProblem;
use warifu_protocol::Fault;

/// Callers may try again after this; the coordinator has tried for its whole deadline by then.
const RETRY_AFTER_SECONDS: u32 = 1;

pub(crate) fn sign_problem(failure: &SignFailure) -> Problem {
    match failure {
        SignFailure::Refused { refusal, .. } => Problem::from(refusal),
        SignFailure::ViewStale => Problem::of(503, ProblemCode::CredentialMoved, Fault::Cluster, failure.to_string())
            .retry_after(RETRY_AFTER_SECONDS),
        SignFailure::Unavailable { .. } => {
            Problem::of(503, ProblemCode::SignersUnavailable, Fault::Cluster, failure.to_string())
                .retry_after(RETRY_AFTER_SECONDS)
        }
    }
}

pub(super) fn document_problem(error: &DocumentError) -> Problem {
    let code = match error {
        DocumentError::TooLarge { .. } => ProblemCode::DocumentTooLarge,
        DocumentError::WrongKind { .. } => ProblemCode::DocumentKind,
        DocumentError::AlreadySigned { .. } => ProblemCode::DocumentSigned,
        _ => ProblemCode::DocumentRefused,
    };
    Problem::of(400, code, Fault::Request, causes(error))
}

pub(super) fn job_problem(error: &JobError) -> Problem {
    Problem::of(400, ProblemCode::Malformed, Fault::Request, causes(error))
}

pub(super) fn prescription_problem(error: &PrescriptionProblem) -> Problem {
    let mut detail = format!("{}. Ask for the prescription exactly as it was signed", causes(error));
    if error.can_be_waived() {
        detail +=
            ". A pharmacist who takes responsibility for it can sign anyway with `accept_unverified_prescription`";
    }
    Problem::of(400, ProblemCode::PrescriptionUnverified, Fault::Request, detail)
}

fn causes(error: &(dyn std::error::Error + 'static)) -> String {
    let all = std::iter::successors(Some(error), |error| error.source());
    all.map(ToString::to_string).collect::<Vec<_>>().join(": ")
}
