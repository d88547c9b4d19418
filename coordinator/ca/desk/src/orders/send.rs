//! Sending one order, in a way that may be repeated when the outcome is unknown.

use warifu_api::retry::{patiently, until_known};
use warifu_api::{ApiClient, ApiError, OrderAnswer, ProblemCode};
use warifu_protocol::canonical::sha256;
use warifu_protocol::limits::CRL_CHUNK_BYTES;
use warifu_protocol::wire::Applied;
use warifu_protocol::{CeremonyId, OrderCommand, OrderId, Sha256, StopCommand};

use super::error::OrderError;
use super::faults::RequestFault;
use super::file::OrderFile;

/// Submits an order that announces one CRL with this hash, and then the CRL.
pub(super) async fn submit_crl(
    client: &ApiClient,
    order: &OrderFile,
    hash: Sha256,
    der: &[u8],
) -> Result<OrderAnswer, OrderError> {
    // An announced CRL that never arrives blocks other uploads.
    if hash != Sha256::new(sha256(der)) {
        return Err(RequestFault::OtherCrls.into());
    }
    send_order(client, order).await?;
    Ok(upload_crl(client, order.0.body.id, der).await?)
}

/// Uploads an announced CRL. If it has several chunks and the outcome is unknown, the upload is repeated and resumes
/// where the log is: on a slow link the leader may change during the upload.
async fn upload_crl(client: &ApiClient, order: OrderId, der: &[u8]) -> Result<OrderAnswer, ApiError> {
    let has_code = |answer: &Result<_, ApiError>, code| answer.as_ref().is_err_and(|error| error.is(code));
    let mut answer = client.upload_crl(order, der.to_vec()).await;
    for _ in 0..CRL_REPEATS_MAX {
        if der.len() <= CRL_CHUNK_BYTES || !has_code(&answer, ProblemCode::OutcomeUnknown) {
            break;
        }
        let again = client.upload_crl(order, der.to_vec()).await;
        // The last piece may be the one that was applied without a response; the outcome is then still unknown.
        if has_code(&again, ProblemCode::CrlChunkUnexpected) {
            break;
        }
        answer = again;
    }
    answer
}

/// Sends an order until its outcome is known. An order that was applied before counts as applied, and has no index. A
/// replayed stop stays an error: the log refuses it only if the stop has been lifted since.
pub(super) async fn send_order(client: &ApiClient, order: &OrderFile) -> Result<OrderAnswer, ApiError> {
    match until_known(|| client.order(&order.0)).await {
        Err(error) if error.is(ProblemCode::OrderReplayed) && !order.0.body.command.is_stopping() => {
            Ok(applied_before(order))
        }
        answer => answer,
    }
}

/// Sends a stop for a credential that is stopped already. The log refuses it if the credential has ended, but the nodes
/// give receipts.
pub(super) async fn repeat_stop(client: &ApiClient, order: &OrderFile) -> Result<OrderAnswer, ApiError> {
    match send_order(client, order).await {
        Err(error) if error.is(ProblemCode::CredentialState) => {
            let stop = StopCommand::Order(order.0.clone()).id();
            match patiently(|| client.stop(stop)).await {
                Ok(report) if !report.receipts.is_empty() => {
                    Ok(OrderAnswer { stop: Some(report), ..applied_before(order) })
                }
                Ok(_) | Err(_) => Err(error),
            }
        }
        answer => answer,
    }
}

/// Reconstructs the response to an order that was applied before, as far as the order determines it.
fn applied_before(OrderFile(order, _): &OrderFile) -> OrderAnswer {
    let applied = match order.body.command {
        OrderCommand::Enrol { .. } | OrderCommand::Import { .. } | OrderCommand::DealKeys { .. } => {
            Applied::CeremonyStarted(CeremonyId::new(*order.body.id.as_bytes()))
        }
        _ => Applied::Done,
    };
    OrderAnswer { index: None, applied, stop: None }
}

/// The maximum number of retries of a CRL upload. Each attempt outlasts an election.
const CRL_REPEATS_MAX: u32 = 3;
