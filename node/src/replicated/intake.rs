//! What a node refuses to log, although applying it would succeed.
//!
//! Stored logs have such entries, so the registry must go on applying them. The proposer checks because its leader may run
//! the release before, and the leader because its proposer may.

use warifu_core::registry::{Registry as _, StateStore, StateStoreError, consent_rule, replacement_consents};
use warifu_protocol::{ClusterRecord, Command, InboxCommand, Order, Refusal};

use super::context::NodeContext;

/// Returns the refusal of a command that must not be logged.
pub(crate) fn refusal(context: &NodeContext, command: &Command) -> Option<Refusal> {
    match command {
        Command::Order(order) => refusal_of_order(context, order),
        Command::Inbox(InboxCommand::Post(postings)) => {
            let cluster = context.current.cluster();
            postings.iter().find_map(|posting| unconverted(&cluster, &posting.order))
        }
        _ => None,
    }
}

pub(crate) fn refusal_of_order(context: &NodeContext, order: &Order) -> Option<Refusal> {
    let cluster = context.current.cluster();
    if cluster.is_strict() || !order.body.command.replaces_store() {
        return unconverted(&cluster, order);
    }
    let checked = context.state.view().ok().and_then(|state| unconsented(&state, order).ok());
    // A state that cannot be read shows no consent.
    checked.unwrap_or(Some(Refusal::ConsentsMissing { needed: cluster.threshold.0, present: 0 }))
}

fn unconverted(cluster: &ClusterRecord, order: &Order) -> Option<Refusal> {
    cluster.check_converted_for(&order.body.command).err().map(Refusal::from)
}

/// Demands the consents to a replacement where the registry does not: in a legacy cluster whose log is still at version 5.
fn unconsented(state: &impl StateStore, order: &Order) -> Result<Option<Refusal>, StateStoreError> {
    if consent_rule(state)?.holds {
        return Ok(None);
    }
    let cluster = state.cluster()?;
    let (present, needed) =
        (replacement_consents(state, &cluster, order.body.digest())?.len() as u8, cluster.threshold.0);
    Ok((present < needed).then_some(Refusal::ConsentsMissing { needed, present }))
}

#[cfg(test)]
mod tests {
    use warifu_protocol::{Consent, OrderCommand, StoreId};
    use warifu_testkit::{World, identity, node, node_entry_of};

    use super::*;

    #[test]
    fn replacement_always_needs_t_consents() {
        let mut world = World::legacy_at(5);
        let store = StoreId::new([9; 16]);
        let order = world.order(OrderCommand::ReplaceStore { node: node_entry_of(node(5), 99), store });
        for present in 0..3 {
            let refusal = unconsented(&world.store, &order).expect("a state");
            assert_eq!(refusal, Some(Refusal::ConsentsMissing { needed: 3, present }));
            let consent = identity(world.cluster(), present + 1).sign(Consent { order: order.body.digest() });
            world.must(Command::ReplacementConsented(consent));
        }
        assert_eq!(unconsented(&world.store, &order).expect("a state"), None);
    }
}
