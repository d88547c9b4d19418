//! The log entries of a key generation, without its protocol. The key is a dealt one, which only all nodes together
//! can pass off as generated.

use rand_chacha::ChaCha20Rng;
use rand_core::SeedableRng as _;
use warifu_core::origin::parameters;
use warifu_core::registry::{GenerationReads as _, Registry as _};
use warifu_protocol::generation::{GenerationStep, OriginProof, RsaGeneration};
use warifu_protocol::{Blob, Command, Enrolment, Epoch, Order, OrderBody, OrderCommand, OrderId};

use crate::{World, identity, trial_key};

impl World {
    /// An approved order for keys that the current roster generates.
    pub fn generation_order(&mut self, enrolments: Vec<Enrolment>, bits: u16) -> Order {
        let id = OrderId::of_dealing(self.store.cluster().unwrap().roster_version, self.fresh().to_be_bytes());
        let body = OrderBody { id, ..self.order_body(OrderCommand::GenerateRsaKeys { enrolments, bits }) };
        self.officers.approve(body, &[])
    }

    /// A node's step in the latest attempt, or the start of the next.
    pub fn generation_step(&self, node: u8, step: GenerationStep) -> Command {
        let epoch = Epoch(self.store.dealing_epoch().unwrap().0 + u32::from(step == GenerationStep::Start));
        Command::RsaGeneration(identity(self.cluster(), node).sign(RsaGeneration { epoch, step }))
    }

    /// Logs a step of every node.
    pub fn all_nodes_log(&mut self, step: &GenerationStep) {
        for node in self.store.cluster().unwrap().node_ids() {
            self.must(self.generation_step(node.get(), step.clone()));
        }
    }

    /// Starts an attempt, which all nodes join.
    pub fn begin_generation(&mut self) {
        self.must(self.generation_step(1, GenerationStep::Start));
        self.all_nodes_log(&GenerationStep::Join);
    }

    /// A confirmation of a trial key in the open attempt.
    pub fn confirmation_of(&self, key: usize) -> GenerationStep {
        let members = parameters(&self.store.cluster().unwrap(), 2048).unwrap().members();
        let key = Blob(trial_key(key).deal(members, &mut ChaCha20Rng::seed_from_u64(1)).order.encode());
        GenerationStep::Confirm { context: self.store.generation().unwrap().attempt.unwrap().context, key }
    }

    /// Enrols a holder with a trial key as if the nodes had generated it, and returns its proof.
    pub fn generate_as_if(&mut self, enrolment: Enrolment, key: usize) -> OriginProof {
        let order = self.generation_order(vec![enrolment], 2048);
        self.must(Command::Order(order));
        self.begin_generation();
        self.all_nodes_log(&self.confirmation_of(key));
        self.store.latest_origin_proof().unwrap().unwrap()
    }
}
