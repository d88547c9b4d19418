//! The log entries of a key generation, without its protocol. The key is a dealt one, which only all nodes together
//! can pass off as generated.

use rand_chacha::ChaCha20Rng;
use rand_core::SeedableRng as _;
use warifu_core::origin::parameters;
use warifu_core::registry::{GenerationReads as _, KeyReads as _, Registry as _, StateStore};
use warifu_pki::CertificateKey;
use warifu_protocol::generation::{GenerationStep, OriginProof, RsaGeneration};
use warifu_protocol::renewal::{KeyHandle, NextKeyOrder};
use warifu_protocol::{Blob, Command, CredentialId, Enrolment, Epoch, Order, OrderBody, OrderCommand, OrderId};
use warifu_threshold::rsa::Dealt;

use crate::{Ca, World, identity, trial_key};

impl World {
    /// An approved order for keys that the current roster generates.
    pub fn generation_order(&mut self, enrolments: Vec<Enrolment>, bits: u16) -> Order {
        self.order_for_roster(OrderCommand::GenerateRsaKeys { enrolments, bits })
    }

    /// An approved order for next keys, each given by its credential and its handle.
    pub fn next_key_order(&mut self, keys: &[(CredentialId, KeyHandle)], bits: u16) -> Order {
        let keys = keys
            .iter()
            .map(|&(credential, key)| NextKeyOrder { credential, holder: self.credential(credential).holder, key })
            .collect();
        self.order_for_roster(OrderCommand::GenerateNextKeys { keys, bits })
    }

    /// An approved order whose identifier names the current roster.
    pub fn order_for_roster(&mut self, command: OrderCommand) -> Order {
        let id = OrderId::of_dealing(self.store.cluster().unwrap().roster_version, self.fresh().to_be_bytes());
        let body = OrderBody { id, ..self.order_body(command) };
        self.officers.approve(body, &[])
    }

    /// A node's step in the latest attempt, or the start of the next.
    pub fn generation_step(&self, node: u8, step: GenerationStep) -> Command {
        let epoch = Epoch(self.store.dealing_epoch().unwrap().0 + u32::from(step == GenerationStep::Start));
        self.generation_step_in(epoch, node, step)
    }

    /// A node's step in the attempt with this epoch.
    pub fn generation_step_in(&self, epoch: Epoch, node: u8, step: GenerationStep) -> Command {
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

    /// A confirmation of a trial key in the latest attempt.
    pub fn confirmation_of(&self, key: usize) -> GenerationStep {
        trial_confirmation(&self.store, key)
    }

    /// Enrols a holder with a trial key as if the nodes had generated it, and returns its proof.
    pub fn generate_as_if(&mut self, enrolment: Enrolment, key: usize) -> OriginProof {
        let order = self.generation_order(vec![enrolment], 2048);
        self.must(Command::Order(order));
        self.generate_queued(key)
    }

    /// Gives a credential a trial key as its next key, as if the nodes had generated it.
    pub fn next_key_as_if(&mut self, credential: CredentialId, handle: KeyHandle, key: usize) -> OriginProof {
        let order = self.next_key_order(&[(credential, handle)], 2048);
        self.must(Command::Order(order));
        self.generate_queued(key)
    }

    /// The switch to a credential's generated next key, with a certificate for the same licence.
    pub fn switch_command(&mut self, credential: CredentialId) -> OrderCommand {
        let serial = 900_000 + self.fresh();
        self.signing_ca.switch_command(&self.store, credential, serial)
    }

    /// As [`Self::next_key_as_if`], followed by the switch.
    pub fn switch_as_if(&mut self, credential: CredentialId, handle: KeyHandle, key: usize) -> OriginProof {
        let proof = self.next_key_as_if(credential, handle, key);
        let switch = self.switch_command(credential);
        self.must_order(switch);
        proof
    }

    /// Makes a trial key the result for the first key of the queue.
    pub fn generate_queued(&mut self, key: usize) -> OriginProof {
        self.begin_generation();
        let dealt = deal(&self.store, key);
        self.all_nodes_log(&confirmation(&self.store, &dealt));
        let proofs = self.store.latest_origin_proofs().unwrap();
        let proof = proofs.into_iter().max_by_key(|proof| proof.epoch).unwrap();
        self.generated.push((proof.clone(), dealt.into()));
        proof
    }
}

impl Ca {
    /// Certifies a credential's generated next key, and returns the switch to it.
    pub fn switch_command(&self, state: &impl StateStore, credential: CredentialId, serial: u64) -> OrderCommand {
        let record = state.credential(credential).unwrap().unwrap();
        let key = state.credential_keys(credential).unwrap().next.unwrap().handle;
        let public = state.key_record(key).unwrap().unwrap().key.unwrap().public_key();
        let CertificateKey::Rsa { pkcs1, .. } = public else { panic!("a next key is an RSA key") };
        let role = &record.certificate.as_ref().unwrap().roles[0];
        let certificate = self.certify(serial, &pkcs1, &record.subject, role, |_| {});
        OrderCommand::SwitchKey { credential, key, certificate, intermediates: Vec::new() }
    }
}

/// Returns the step with which every node confirms a trial key in the latest attempt.
pub fn trial_confirmation(state: &impl StateStore, key: usize) -> GenerationStep {
    confirmation(state, &deal(state, key))
}

fn deal(state: &impl StateStore, key: usize) -> Dealt {
    let members = parameters(&state.cluster().unwrap(), 2048).unwrap().members();
    trial_key(key).deal(members, &mut ChaCha20Rng::seed_from_u64(1))
}

fn confirmation(state: &impl StateStore, dealt: &Dealt) -> GenerationStep {
    let key = Blob(dealt.order.encode());
    GenerationStep::Confirm { context: state.generation().unwrap().attempts.last().unwrap().context, key }
}
