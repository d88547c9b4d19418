//! The record that makes a cluster strict, and the checks of a conversion.
//!
//! The log's version and the consent rule are derived from this record, so no state can be strict without them.

use warifu_protocol::card_status::StatusSource;
use warifu_protocol::{
    ClusterRecord, Conversion, OrderCommand, Refusal, RosterNames, Strictness, UnconsentedReplacement, chain_hash,
};

use super::reader::{Registry as _, encode, key, read, table};
use super::replacements::roster_consents;
use super::store::{Changes, StateStore, StateStoreError};

fn strictness_key() -> Vec<u8> {
    key(table::CLUSTER, &[b"strict"])
}

pub(super) fn strictness<S: StateStore + ?Sized>(state: &S) -> Result<Option<Strictness>, StateStoreError> {
    read(state, &strictness_key())
}

fn sources_key() -> Vec<u8> {
    key(table::CLUSTER, &[b"sources"])
}

pub(crate) fn status_sources<S: StateStore + ?Sized>(state: &S) -> Result<Vec<StatusSource>, StateStoreError> {
    Ok(read(state, &sources_key())?.unwrap_or_default())
}

fn names_key() -> Vec<u8> {
    key(table::CLUSTER, &[b"names"])
}

pub(super) fn roster_names<S: StateStore + ?Sized>(state: &S) -> Result<RosterNames, StateStoreError> {
    Ok(read(state, &names_key())?.unwrap_or_default())
}

/// Returns the records that store a cluster.
#[must_use]
pub fn cluster_records(cluster: &ClusterRecord) -> Changes {
    let mut records = Changes::from([(key(table::CLUSTER, &[]), Some(encode(cluster)))]);
    records.extend(cluster.strict.map(|strict| (strictness_key(), Some(encode(&strict)))));
    // Without sources or names there is no record, so that a stored log comes to the same state root.
    records.insert(sources_key(), (!cluster.status_sources.is_empty()).then(|| encode(&cluster.status_sources)));
    records.insert(names_key(), (!cluster.names.is_empty()).then(|| encode(&cluster.names)));
    records
}

/// Refuses a conversion that misstates the applied roster chain, since officers and sites decide by what it says.
///
/// # Errors
/// When the store fails.
pub fn check_conversion<S: StateStore>(
    state: &S,
    conversion: &Conversion,
) -> Result<Result<(), Refusal>, StateStoreError> {
    let cluster = state.cluster()?;
    let orders = state.roster_orders(0, usize::MAX)?;
    let logged = roster_consents(state, 0, usize::MAX)?;
    let mut unconsented = Vec::new();
    for (order, revision) in orders.iter().zip(1..) {
        let OrderCommand::ReplaceStore { node, .. } = &order.body.command else { continue };
        let consents = logged.iter().find(|(of, _)| *of == revision).map_or(0, |(_, given)| given.len() as u8);
        if consents < cluster.threshold.0 {
            let address = node.address.clone();
            unconsented.push(UnconsentedReplacement {
                revision,
                order: order.body.id,
                node: node.id,
                address,
                consents,
            });
        }
    }
    let reason = if conversion.chain != chain_hash(cluster.cluster, &orders) {
        "the conversion names another roster chain than the applied one; write the order again"
    } else if conversion.unconsented != unconsented {
        "the conversion misstates which stores were replaced without consent; write the order again"
    } else {
        return Ok(Ok(()));
    };
    Ok(Err(Refusal::RosterRefused { reason: reason.to_owned() }))
}
