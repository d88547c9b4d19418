//! Activation of a dealt key: logs its public part, delivers its packets to the nodes, and logs its test signature.

use std::sync::Arc;

use futures::future::join_all;
use tokio::time::Instant;
use warifu_api::{DealKeyBody, Problem, ProblemCode};
use warifu_coordinator_core::{GroupKey, Job};
use warifu_protocol::wire::{OrderCall, Read};
use warifu_protocol::{
    Blob, Command, CredentialId, DealingKeyView, DealingView, DealtKey, Fault, KeyPacket, OrderId, Refusal, TestedKey,
};
use warifu_threshold::rsa::KeyState;

use crate::limits::DEALT_KEY_DEADLINE;
use crate::nodes::Nodes;
use crate::signing::{gather, sign_problem};

impl Nodes {
    /// Returns the progress of a dealing.
    pub(crate) async fn dealing(self: &Arc<Self>, order: OrderId) -> Result<DealingView, Problem> {
        match self.read_changing::<Box<DealingView>>(Read::Dealing(order)).await? {
            Some(view) if view.order == order => Ok(*view),
            Some(_) | None => {
                let detail = "no node knows this dealing yet; a dealing has the identifier of its order";
                Err(Problem::of(404, ProblemCode::DealingUnknown, Fault::Request, detail).retry_after(1))
            }
        }
    }

    /// Deals one key. Completed steps are skipped, so that a request whose response was lost can be repeated.
    pub(crate) async fn deal_key(self: &Arc<Self>, order: OrderId, body: DealKeyBody) -> Result<(), Problem> {
        let DealKeyBody { credential, dealing, packets } = body;
        let until = Instant::now() + DEALT_KEY_DEADLINE;
        let known = self.key_of(order, credential).await?;
        if known.in_use {
            return Ok(());
        }
        if known.state.is_none() {
            // Another call may have been quicker, with the same dealing or another; the nodes judge the packets by what
            // the log has.
            self.log_once(Command::KeyDealt(DealtKey { order, credential, dealing })).await?;
        }
        let bring = |packet: KeyPacket| self.bring_packet(packet.node, OrderCall::KeyPacket(Box::new(packet)), until);
        if let Some(problem) =
            join_all(packets.into_iter().map(bring)).await.into_iter().find_map(|delivery| delivery.problem)
        {
            return Err(problem);
        }
        let (epoch, state) = loop {
            let view = self.dealing_reads.next(order, self.dealing(order)).await;
            if let Ok(view) = &view
                && let Some(key) = view.keys.iter().find(|key| key.credential == credential)
            {
                if key.in_use {
                    return Ok(());
                }
                if let Some(state) = key.state.clone().filter(|_| key.ready == view.nodes) {
                    break (view.epoch, state);
                }
            }
            if Instant::now() >= until {
                let missing = view.map(|view| waited_for(&view, credential))?;
                let detail = format!(
                    "nodes {missing} have not confirmed that they hold their shares; check these nodes, and send the \
                     same request again"
                );
                return Err(Problem::of(503, ProblemCode::PacketPending, Fault::Node, detail).retry_after(1));
            }
        };
        let signature = self.test_key(credential, epoch, &state).await?;
        self.log_once(Command::KeyTested(TestedKey { order, credential, signature })).await
    }

    async fn key_of(self: &Arc<Self>, order: OrderId, credential: CredentialId) -> Result<DealingKeyView, Problem> {
        let view = self.dealing_reads.next(order, self.dealing(order)).await?;
        let key = view.keys.iter().find(|key| key.credential == credential).cloned();
        let key = key.ok_or_else(|| Problem::from(&Refusal::CredentialUnknown { credential }))?;
        if view.ended && !key.in_use {
            let detail =
                "the dealing was abandoned before this key came into use; create a new order and deal the key again";
            return Err(Problem::of(409, ProblemCode::DealingOver, Fault::Order, detail));
        }
        Ok(key)
    }

    /// Has the nodes sign the test message, which shows that the shares combine to the key.
    async fn test_key(
        self: &Arc<Self>,
        credential: CredentialId,
        epoch: warifu_protocol::Epoch,
        state: &Blob,
    ) -> Result<Blob, Problem> {
        let unusable = |error: &dyn std::error::Error| {
            Problem::of(503, ProblemCode::KeyUnusable, Fault::Cluster, error.to_string()).retry_after(1)
        };
        let key = GroupKey::parse(state.as_slice(), self.facts.threshold).map_err(|error| unusable(&error))?;
        let line = KeyState::decode(state.as_slice()).map_err(|error| unusable(&error))?.test_line().into_bytes();
        let signed =
            gather(self, credential, Job::key_test(credential, line, epoch, Arc::new(key)), std::future::pending())
                .await;
        signed.map(|signed| Blob(signed.signature)).map_err(|failure| sign_problem(&failure))
    }

    /// Brings a command into the log that may be there already.
    async fn log_once(self: &Arc<Self>, command: Command) -> Result<(), Problem> {
        match self.log(command).await?.outcome {
            Ok(_) | Err(Refusal::CeremonyStep) => Ok(()),
            Err(refusal) => Err(Problem::from(&refusal)),
        }
    }
}

fn waited_for(view: &DealingView, credential: CredentialId) -> String {
    let ready =
        view.keys.iter().find(|key| key.credential == credential).map(|key| key.ready.as_slice()).unwrap_or_default();
    let missing = view.nodes.iter().filter(|node| !ready.contains(node));
    missing.map(ToString::to_string).collect::<Vec<_>>().join(" ")
}
