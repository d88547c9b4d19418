//! The consent of a site's administrator, given at this node's admin socket and nowhere else.

use std::sync::Arc;

use warifu_core::identity::NodeIdentity;
use warifu_core::registry::{GenerationReads as _, Registry as _, StateStore};
use warifu_core::{describe, officer_reserve, origin, registry};
use warifu_protocol::{
    AuditEvent, Command, Consent, NodeSigned, Order, OrderCommand, Refusal, Sha256, UnixMillis, chain_hash,
};

use super::order::OrderService;
use crate::base::blocking;
use crate::base::clock;
use crate::disk::local::LocalStoreError;
use crate::disk::store::StoreError;
use crate::replicated::context::NodeContext;

/// Checks an order as this site would apply it, records the consent, and signs it.
#[derive(Clone)]
pub struct ConsentService {
    pub(crate) context: NodeContext,
    pub(crate) orders: Arc<OrderService>,
}

/// A consent that was given.
pub(crate) enum Given {
    /// It must be added to the order.
    ForOrder(NodeSigned<Consent>),
    /// It is in the log, beside the order that replaces a store.
    Logged,
}

/// Why this site does not consent.
#[derive(Debug, thiserror::Error)]
pub enum ConsentError {
    /// The node would refuse the order.
    #[error("this node would refuse the order: {0}")]
    Refused(#[from] Refusal),
    /// Its consent is there already.
    #[error("this site has already consented to this order")]
    GivenAlready,
    /// The node does not know how the cluster stands.
    #[error(
        "this node is not confirmed, so its view of the cluster may be out of date; wait until /readyz reports ready"
    )]
    Unconfirmed,
    /// The state cannot be read.
    #[error("the state cannot be read")]
    State(#[from] StoreError),
    /// A record of the state cannot be read.
    #[error(transparent)]
    Registry(#[from] registry::StateStoreError),
    /// The consent cannot be recorded, so it is not given.
    #[error("the consent was not given because it cannot be recorded")]
    Audit(#[from] LocalStoreError),
}

impl ConsentService {
    /// The order in full words, with every difference to the cluster as this node knows it, if this site could consent
    /// to it now.
    ///
    /// # Errors
    /// [`ConsentError`].
    pub fn preview(&self, order: &Order) -> Result<Vec<String>, ConsentError> {
        if !self.context.gate.is_open() {
            return Err(ConsentError::Unconfirmed);
        }
        let view = self.context.state.view()?;
        check(&view, &self.context.identity, order, clock::now())?;
        let mut lines = describe::order(&order.body);
        lines.push("changes to the cluster, as this node knows it:".to_owned());
        lines.extend(describe::change(&view.cluster()?, &order.body).into_iter().map(|line| format!("  {line}")));
        let mut warnings = officer_reserve::warnings_after(&view.cluster()?, &order.body.command);
        let runs = |node| {
            if node == self.context.identity.node() { Some(true) } else { self.orders.peer_watch.has_answered(node) }
        };
        let queued = view.generation()?.queued + view.waiting_keys()?.count;
        let mut departures = view.cluster()?.departure_warnings(&order.body.command, queued, runs);
        departures.extend(origin::warning_after(&view.cluster()?, &order.body.command));
        warnings.extend(departures.iter().map(|warning| warning.describe("consent")));
        lines.extend(warnings.iter().map(|warning| format!("warning: {warning}")));
        if order.body.command.conversion().is_some() {
            lines.push(
                "back up once it is applied: the conversion is done when a complete backup point has it".to_owned(),
            );
        }
        lines.push(format!("approved so far by {}", approvers(order)));
        lines.push(format!("SHA-256 of the order: {}", order.body.digest()));
        Ok(lines)
    }

    /// Consents: checks the order again, records the consent durably, and only then signs it.
    ///
    /// # Errors
    /// [`ConsentError`], or the log does not take the consent to a replacement.
    pub(crate) async fn give(&self, order: &Order) -> anyhow::Result<Given> {
        let (service, asked) = (self.clone(), order.clone());
        blocking::run(move || service.preview(&asked).map(drop)).await.unwrap_or(Err(ConsentError::Unconfirmed))?;
        let digest = order.body.digest();
        let event = AuditEvent::Consented { order: order.body.id, digest, kind: order.body.command.kind().to_owned() };
        self.context.local.record_event(event).await.map_err(ConsentError::Audit)?;
        let consent = self.context.identity.sign(Consent { order: digest });
        // The registry refuses a replacement that carries its consents, so the log keeps them apart.
        if order.body.command.class().needs_consent() {
            return Ok(Given::ForOrder(consent));
        }
        self.orders.log_for_administrator(Command::ReplacementConsented(consent)).await?;
        Ok(Given::Logged)
    }

    /// Returns the hash of the applied roster chain.
    pub(crate) fn roster_pin(&self) -> anyhow::Result<Sha256> {
        anyhow::ensure!(self.context.gate.is_open(), ConsentError::Unconfirmed);
        let view = self.context.state.view()?;
        Ok(chain_hash(view.cluster()?.cluster, &view.roster_orders(0, usize::MAX)?))
    }
}

fn approvers(order: &Order) -> String {
    let names: Vec<_> = order.approvals.iter().map(|approval| approval.officer.as_str()).collect();
    if names.is_empty() { "nobody".to_owned() } else { names.join(", ") }
}

fn check<S: StateStore>(
    state: &S,
    identity: &NodeIdentity,
    order: &Order,
    now: UnixMillis,
) -> Result<(), ConsentError> {
    let (cluster, body) = (state.cluster()?, &order.body);
    if body.cluster != cluster.cluster {
        return Err(Refusal::WrongCluster { found: body.cluster }.into());
    }
    if body.not_after < now {
        return Err(Refusal::OrderExpired { not_after: body.not_after }.into());
    }
    cluster.check_key_rules(&body.command)?;
    let class = body.command.class();
    let logged = registry::logged_consents(state, order)?;
    if !class.needs_consent() && (logged.is_none() || !order.consents.is_empty()) {
        return Err(Refusal::ConsentUnneeded.into());
    }
    match cluster.check_approvals(order, class) {
        // The other officers may come after the sites.
        Ok(()) | Err(Refusal::ApprovalsMissing { .. }) => {}
        Err(refusal) => return Err(refusal.into()),
    }
    cluster.verify_consents(order)?;
    if let OrderCommand::Retention(retention) = body.command {
        registry::retention(state)?.apply(retention, 0, now)?;
    } else {
        registry::check_rsa_fits(state, &cluster.revised(body)?)??;
    }
    if let Some(conversion) = body.command.conversion() {
        registry::check_conversion(state, conversion)??;
    }
    if order.consents.iter().any(|consent| consent.node == identity.node())
        || logged.is_some_and(|logged| logged.sites.contains(&identity.node()))
    {
        return Err(ConsentError::GivenAlready);
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use warifu_protocol::{Conversion, StoreId};
    use warifu_testkit::{World, identity, node, node_entry_of};

    use super::*;

    fn answer(world: &mut World, command: OrderCommand) -> String {
        let order = warifu_testkit::unapproved(world.order_body(command));
        let checked = check(&world.store, &identity(world.cluster(), 1), &order, world.now);
        checked.map_or_else(|error| format!("{error:?}"), |()| "consents".to_owned())
    }

    #[test]
    fn a_site_consents_only_to_a_conversion_that_states_its_own_chain() {
        let mut world = World::legacy_at(5);
        world.must_order(OrderCommand::ReplaceStore { node: node_entry_of(node(5), 99), store: StoreId::new([9; 16]) });
        let honest = world.conversion();
        world.upgrade();
        for (conversion, words) in [
            (Conversion { unconsented: Vec::new(), ..honest.clone() }, "misstates"),
            (Conversion { chain: Sha256::new([1; 32]), ..honest.clone() }, "another roster chain"),
            (honest, "consents"),
        ] {
            let answer = answer(&mut world, OrderCommand::MakeStrict(conversion));
            assert!(answer.contains(words), "{answer}");
        }
        world.convert();
        assert!(answer(&mut world, OrderCommand::Enrol { enrolments: Vec::new() }).contains("KeyRuleForbids"));
    }
}
