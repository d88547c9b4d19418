//! Sending one order, in a way that may be repeated when the outcome is unknown.

use warifu_api::{ApiClient, ApiError, OrderAnswer};
use warifu_protocol::canonical::sha256;
use warifu_protocol::limits::CRL_CHUNK_BYTES;
use warifu_protocol::wire::Applied;
use warifu_protocol::{CeremonyId, OrderCommand, OrderId, Sha256};

use super::error::OrderError;
use super::file::OrderFile;

/// Submits an order that announces one CRL with this hash, and then the CRL.
pub(super) async fn submit_crl(
    client: &ApiClient,
    order: &OrderFile,
    hash: Sha256,
    der: &[u8],
) -> Result<OrderAnswer, OrderError> {
    // An announced CRL that does not come keeps others waiting.
    if hash != Sha256::new(sha256(der)) {
        return Err(other_crls());
    }
    submit_again(client, order).await?;
    Ok(upload_crl(client, order.0.body.id, der).await?)
}

/// Uploads an announced CRL. One of several pieces is sent again when the outcome is unknown, and goes on where the log
/// is: on slow links the leader may change on the way.
async fn upload_crl(client: &ApiClient, order: OrderId, der: &[u8]) -> Result<OrderAnswer, ApiError> {
    let has_code = |answer: &Result<_, ApiError>, code: &str| matches!(answer, Err(ApiError::Problem(problem)) if problem.code() == code);
    let mut answer = client.upload_crl(order, der.to_vec()).await;
    for _ in 0..CRL_REPEATS_MAX {
        if der.len() <= CRL_CHUNK_BYTES || !has_code(&answer, "outcome-unknown") {
            break;
        }
        let again = client.upload_crl(order, der.to_vec()).await;
        // The last piece may be the one that was applied without an answer; the outcome is then still unknown.
        if has_code(&again, "crl-chunk-unexpected") {
            break;
        }
        answer = again;
    }
    answer
}

/// Other CRLs than the order announces.
pub(super) fn other_crls() -> OrderError {
    let reason = "this is not what the order announces: give the same files as when it was written";
    OrderError::Unfit { reason: reason.to_owned() }
}

/// Submits an order that may have been applied before, since something is to follow it.
pub(super) async fn submit_again(client: &ApiClient, order: &OrderFile) -> Result<OrderAnswer, OrderError> {
    match client.order(&order.0).await {
        Err(ApiError::Problem(problem)) if problem.code() == REPLAYED => Ok(applied_before(order)),
        answer => Ok(answer?),
    }
}

/// What the log answered to an order when it was applied, as far as that follows from the order.
pub(super) fn applied_before(OrderFile(order): &OrderFile) -> OrderAnswer {
    let applied = match order.body.command {
        OrderCommand::Enrol { .. } | OrderCommand::Import { .. } | OrderCommand::DealKeys { .. } => {
            Applied::CeremonyStarted(CeremonyId::new(*order.body.id.as_bytes()))
        }
        _ => Applied::Done,
    };
    OrderAnswer { index: None, applied, stop: None }
}

/// How often the upload of a CRL is repeated. Each try outlasts an election.
const CRL_REPEATS_MAX: u32 = 3;
/// The log's refusal of an order that was applied before.
pub(super) const REPLAYED: &str = "order-replayed";
