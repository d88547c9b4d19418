//! Bringing approved orders to the cluster.

use std::time::{Duration, Instant};

use warifu_api::{ApiClient, ApiError, OrderAnswer};
use warifu_protocol::canonical::sha256;
use warifu_protocol::limits::CRL_CHUNK_BYTES;
use warifu_protocol::wire::Applied;
use warifu_protocol::{CeremonyId, ClusterRecord, ImportPacket, OrderCommand, OrderId, Sha256, StopCommand};

use super::crl_set::submit_set;
use super::dealing::submit_dealing;
use super::file::{OrderError, OrderFile};
use super::import::submit_import;
use super::stop::{StopArgs, follow};
use crate::console::Console;
use crate::credential::KeyStore;

/// What became of an order.
pub type Submitted = OrderAnswer;

/// Submits an order and, when it announces a CRL or several, their bytes after it. May be repeated when the outcome is
/// unknown: a CRL whose order was applied goes on where it was interrupted.
///
/// # Errors
/// [`OrderError::Api`] for a refusal or an unknown outcome, [`OrderError::Unfit`] when the CRL is missing or not asked
/// for.
pub async fn submit(client: &ApiClient, file: &OrderFile, crl: Option<&[u8]>) -> Result<Submitted, OrderError> {
    let order = &file.0;
    match (&order.body.command, crl) {
        (OrderCommand::UpdateCrl { hash, .. }, Some(der)) => {
            // An announced CRL that does not come keeps others waiting.
            if *hash != Sha256::new(sha256(der)) {
                return Err(other_crls());
            }
            submit_again(client, file).await?;
            Ok(upload_crl(client, order.body.id, der).await?)
        }
        (OrderCommand::UpdateCrls { .. }, Some(der)) => submit_set(client, file, der).await,
        (OrderCommand::UpdateCrl { .. } | OrderCommand::UpdateCrls { .. }, None) => {
            Err(OrderError::Unfit { reason: "the order announces a CRL: give its file with `--crl`".to_owned() })
        }
        (OrderCommand::Import { .. }, _) => Err(OrderError::Unfit {
            reason: "the order imports a key: give its sealed packets with `--packets`".to_owned(),
        }),
        (OrderCommand::DealKeys { .. }, _) => Err(OrderError::Unfit {
            reason: "the order deals keys: give their files with `--rsa-key`, and the cluster's with `--genesis`"
                .to_owned(),
        }),
        (_, Some(_)) => Err(OrderError::Unfit { reason: "the order announces no CRL: leave `--crl` away".to_owned() }),
        (_, None) => Ok(client.order(order).await?),
    }
}

/// Uploads an announced CRL. One of several pieces is sent again when the outcome is unknown, and goes on where the log
/// is: on slow links the leader may change on the way.
async fn upload_crl(client: &ApiClient, order: OrderId, der: &[u8]) -> Result<Submitted, ApiError> {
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
pub(super) async fn submit_again(client: &ApiClient, order: &OrderFile) -> Result<Submitted, OrderError> {
    match client.order(&order.0).await {
        Err(ApiError::Problem(problem)) if problem.code() == REPLAYED => Ok(applied_before(order)),
        answer => Ok(answer?),
    }
}

/// What goes to the cluster with an order.
#[derive(Clone, Copy, Debug)]
pub enum Enclosed<'a> {
    /// Nothing.
    Nothing,
    /// The CRL that it announces, or all of them, one after the other.
    Crl(&'a [u8]),
    /// The packets of the key that it imports.
    Packets(&'a [ImportPacket]),
    /// The files of the keys that it deals, and the cluster whose sites get them.
    Keys(&'a KeyStore, &'a ClusterRecord),
}

/// Submits an order with what belongs to it. May be repeated when the outcome is unknown.
///
/// # Errors
/// As [`submit`] and [`submit_import`].
pub async fn submit_enclosed(
    client: &ApiClient,
    order: &OrderFile,
    enclosed: Enclosed<'_>,
    console: Console,
) -> Result<Submitted, OrderError> {
    match enclosed {
        Enclosed::Nothing => submit(client, order, None).await,
        Enclosed::Crl(der) => submit(client, order, Some(der)).await,
        Enclosed::Packets(packets) => submit_import(client, order, packets, console).await,
        Enclosed::Keys(store, cluster) => {
            submit_dealing(client, order, &store.load(order.keys_to_deal())?, cluster, console).await
        }
    }
}

/// Submits orders one after the other, each with what belongs to it, and waits until what they stop is over. An order
/// that makes keys waits for the keys of the one before: ceremonies that wait for each other run out of time.
///
/// # Errors
/// As [`submit_enclosed`] and [`follow`], and [`OrderError::KeysNotMade`]. The orders before the one that failed were
/// applied, and the console says how many they are.
pub async fn submit_all(
    client: &ApiClient,
    orders: &[OrderFile],
    enclosed: Enclosed<'_>,
    stop: &StopArgs,
    console: Console,
) -> Result<Vec<Submitted>, OrderError> {
    let belongs_to_one = matches!(enclosed, Enclosed::Crl(_) | Enclosed::Packets(_));
    if orders.len() > 1 && (stop.receipts.is_some() || belongs_to_one) {
        return Err(OrderError::Unfit {
            reason: "--receipts, --crl and --packets belong to one order: submit it alone".to_owned(),
        });
    }
    let mut answers: Vec<Submitted> = Vec::new();
    for order in orders {
        let submitted = async {
            if let (Some(OrderAnswer { applied: Applied::CeremonyStarted(ceremony), .. }), Enclosed::Nothing) =
                (answers.last(), enclosed)
            {
                await_keys(client, *ceremony, console).await?;
            }
            let mut submitted = submit_enclosed(client, order, enclosed, console).await?;
            follow(client, StopCommand::Order(order.0.clone()), &mut submitted, stop, console).await?;
            Ok::<_, OrderError>(submitted)
        };
        match submitted.await {
            Ok(submitted) => answers.push(submitted),
            // Whoever sends orders again after a failure sends those that were applied with them. Of a stop the log
            // says itself whether it still holds: one that was lifted since is refused.
            Err(OrderError::Api(ApiError::Problem(problem)))
                if problem.code() == REPLAYED && !order.0.body.command.is_stopping() =>
            {
                console.say(format!("order {} was applied before", order.0.body.id));
                answers.push(applied_before(order));
            }
            Err(error) => {
                if orders.len() > 1 {
                    console.say(format!(
                        "{} of {} orders were applied; order {} was not, and those after it were not sent",
                        answers.len(),
                        orders.len(),
                        order.0.body.id
                    ));
                }
                return Err(error);
            }
        }
    }
    Ok(answers)
}

/// What the log answered to an order when it was applied, as far as that follows from the order.
fn applied_before(OrderFile(order): &OrderFile) -> Submitted {
    let applied = match order.body.command {
        OrderCommand::Enrol { .. } | OrderCommand::Import { .. } | OrderCommand::DealKeys { .. } => {
            Applied::CeremonyStarted(CeremonyId::new(*order.body.id.as_bytes()))
        }
        _ => Applied::Done,
    };
    OrderAnswer { index: None, applied, stop: None }
}

/// Waits until a ceremony has ended. That it cannot be looked at for a while does not matter.
async fn await_keys(client: &ApiClient, ceremony: CeremonyId, console: Console) -> Result<(), OrderError> {
    let spinner = console.spinner("the sites make the keys of the last order");
    let until = Instant::now() + KEYS_DEADLINE;
    loop {
        match client.ceremony(ceremony).await {
            Ok(view) if view.failed => return Err(OrderError::KeysNotMade { ceremony }),
            Ok(view) if view.done => break,
            Err(error) if Instant::now() >= until => return Err(error.into()),
            Ok(_) | Err(_) => tokio::time::sleep(KEYS_PAUSE).await,
        }
    }
    spinner.finish_and_clear();
    Ok(())
}

/// How often the upload of a CRL is repeated. Each try outlasts an election.
const CRL_REPEATS_MAX: u32 = 3;
/// The log's refusal of an order that was applied before.
const REPLAYED: &str = "order-replayed";
/// Longer than an election and a restart take. A ceremony itself ends in any case: the cluster gives it up after some
/// attempts.
const KEYS_DEADLINE: Duration = Duration::from_secs(120);
const KEYS_PAUSE: Duration = Duration::from_millis(500);
