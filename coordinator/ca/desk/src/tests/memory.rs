//! A desk demands consents, and never goes back to an older roster.

use std::fs;

use warifu_api::paths;
use warifu_client::cluster::{ChainMemory, ClusterFileError, Trust};
use warifu_client::error::chain;
use warifu_client::files::json_bytes;
use warifu_coordinator_testkit::Fault;
use warifu_protocol::{Conversion, CredentialId, KeyRules, Order, OrderCommand, RosterChain, RosterFile, chain_hash};
use warifu_testkit::{DAY, MockTls, World, make_legacy};

use super::coordinator::{Coordinator, Lie, Lying as _, connection};
use super::origins::{certify, holder};
use super::results::with_approvals;
use super::rosters::{consents, must_refuse, replaced, replacements};
use crate::facts::{Asker, Memory, Sites};
use crate::{Desk, Request, Silent, StopWait};

/// One machine, on which each command is a new process with only the genesis.
pub(super) struct Machine {
    pub(super) world: World,
    pub(super) tls: MockTls,
    pub(super) state: tempfile::TempDir,
}

impl Machine {
    fn of(world: World) -> Self {
        Self { world, tls: MockTls::default(), state: tempfile::tempdir().expect("a directory") }
    }

    /// Its cluster has holder 1, whom tests stop.
    pub(super) fn strict() -> Self {
        let mut world = World::present_with(|body| body.make_strict(KeyRules::default()));
        world.generate_as_if(holder(1), 1);
        certify(&mut world, 1);
        Self::of(world)
    }

    /// The same with a legacy cluster.
    pub(super) fn legacy() -> Self {
        let mut sites = warifu_testkit::sites::Sites::of(World::present_with(make_legacy));
        sites.generate_ed25519_as_if(holder(1));
        certify(&mut sites.world, 1);
        sites.world.upgrade();
        Self::of(sites.world)
    }

    fn desk(&self, one: &Coordinator) -> Desk {
        let asker = Asker { memory: Some(Memory(self.state.path().to_owned())), warn: |_| {} };
        Desk::new(Trust::founded(self.world.genesis.clone()), connection(&self.tls, &[one]), asker, DAY)
    }

    pub(super) fn sites(&self, one: &Coordinator) -> Sites {
        self.desk(one).sites().expect("a client").clone()
    }

    pub(super) fn memory(&self) -> ChainMemory {
        ChainMemory::new(self.state.path(), self.world.cluster())
    }

    fn remembered(&self) -> usize {
        self.memory().load(&self.world.genesis).expect("a memory").map_or(0, |roster| roster.orders().len())
    }

    pub(super) fn chain(&self, orders: &[Order]) -> RosterChain {
        RosterChain::verify(&self.world.genesis, orders.to_vec(), &consents(&self.world, orders)).expect("a chain")
    }

    pub(super) fn applied(&self, orders: &[Order]) -> Coordinator {
        replaced(&self.world, &self.tls, orders, &consents(&self.world, orders))
    }

    fn conversion(&mut self) -> Vec<Order> {
        vec![self.world.order(OrderCommand::MakeStrict(Conversion {
            chain: chain_hash(self.world.cluster(), &[]),
            unconsented: Vec::new(),
            applicant_cas: Vec::new(),
            administrators: Vec::new(),
        }))]
    }

    pub(super) async fn current(&self, one: &Coordinator) -> Result<u64, String> {
        self.desk(one).current().await.map(|desk| desk.cluster.revision()).map_err(|error| chain(&error))
    }

    pub(super) async fn stop(&self, one: &Coordinator) -> Result<(), String> {
        let desk = self.desk(one).for_stop().await;
        let command = OrderCommand::Suspend { credential: CredentialId::new([1; 16]) };
        let request = Request::StopOfHolder { command, holder: holder(1).holder };
        let plan = with_approvals(&self.world, &desk.plan(request, &Silent).await.expect("a plan"));
        let sent = plan.submit(desk.sites().expect("a client"), StopWait::No, &Silent).await;
        assert_eq!(one.calls(paths::ORDERS), 1, "the stop is sent");
        sent.map(drop).map_err(|failure| chain(&failure.error))
    }
}

#[tokio::test]
async fn genesis_alone_refuses_a_forged_chain_but_sends_the_stop() {
    let mut machine = Machine::strict();
    let orders = replacements(&mut machine.world, 3);
    let forged = replaced(&machine.world, &machine.tls, &orders, &[]);
    let error = machine.current(&forged).await.expect_err("no site has consented");
    assert!(error.contains(&forged.url) && error.contains("consent"), "{error}");
    assert!(machine.stop(&forged).await.expect_err("forged receipts").contains(&forged.url));
    assert_eq!(machine.remembered(), 0);
}

#[tokio::test]
async fn shorter_or_diverging_chain_is_refused_until_the_machine_forgets() {
    let mut machine = Machine::strict();
    let orders = replacements(&mut machine.world, 2);
    let fork = replacements(&mut machine.world, 1);
    let retired = machine.applied(&[]);
    let console = machine.sites(&retired);
    assert_eq!(machine.current(&machine.applied(&orders)).await, Ok(2));
    for (one, word) in [(&retired, "shorter"), (&machine.applied(&fork), "diverges")] {
        let error = machine.current(one).await.expect_err(word);
        assert!([word, &one.url, "roster-"].iter().all(|part| error.contains(part)), "{error}");
    }
    must_refuse(&console, &["shorter"]).await;
    let error = machine.stop(&retired).await.expect_err("two of the receipts are by retired keys");
    assert!(error.contains("NOT PROVED") && error.contains(&retired.url), "{error}");

    assert!(machine.memory().forget().expect("a directory"));
    assert_eq!(machine.current(&retired).await, Ok(0));
}

#[tokio::test]
async fn receipts_vouch_only_for_the_chain_that_brought_in_their_keys() {
    let mut machine = Machine::strict();
    let orders = replacements(&mut machine.world, 2);
    let one =
        machine.applied(&orders[..1]).serving(machine.world.with_chain(&orders, &consents(&machine.world, &orders)));
    // The coordinator relays only the first t facts, and the served chain has retired the key of site 2.
    one.cluster().fault(2, Some(Fault::Down));
    assert_eq!(machine.desk(&one).for_stop().await.cluster.revision(), 2);
    assert_eq!(machine.remembered(), 0, "it was only shown");
    assert_eq!((machine.stop(&one).await, machine.remembered()), (Ok(()), 1));
    assert_eq!(machine.current(&one).await, Ok(1));
}

#[tokio::test]
async fn damaged_memory_is_reported_as_error() {
    let machine = Machine::strict();
    let one = machine.applied(&[]);
    fs::write(machine.memory().path(), "{").expect("a file");
    for error in [machine.current(&one).await.map(drop), machine.stop(&one).await] {
        assert!(error.as_ref().is_err_and(|text| text.contains("remembers in")), "{error:?}");
    }
}

#[tokio::test]
async fn no_cluster_is_believed_without_facts() {
    for machine in [Machine::strict(), Machine::legacy()] {
        let one = machine.applied(&[]).lying(paths::FACTS, Lie::Unknown);
        assert!(machine.sites(&one).by_id(&[CredentialId::new([1; 16])]).await.is_err());
        assert_eq!(one.calls(paths::DIRECTORY), 0);
    }
}

#[tokio::test]
async fn conversion_counts_once_it_is_applied() {
    let mut machine = Machine::legacy();
    let orders = machine.conversion();
    let cluster = machine.world.cluster();
    let one = machine.applied(&[]).serving(machine.world.with_chain(&orders, &[]));
    assert_eq!(machine.sites(&one).assess(cluster).await.is_strict, Some(false));
    one.lead_to(&Coordinator::of(&machine.world.with_chain(&orders, &[]), &machine.tls));
    assert_eq!(machine.sites(&one).assess(cluster).await.is_strict, Some(true));
    assert!(machine.desk(&one).cluster.is_strict(), "offline too");
}

#[test]
fn each_unconsented_replacement_after_the_pin_is_a_warning() {
    let mut world = World::legacy();
    let orders = replacements(&mut world, 2);
    let roster = RosterChain::verify(&world.genesis, orders.clone(), &[]).expect("a legacy chain");
    let count = |at: usize| {
        let pin = chain_hash(world.cluster(), &orders[..at]);
        Trust { pin, ..Trust::founded(world.genesis.clone()) }.warnings(&roster).len()
    };
    assert_eq!([0, 1, 2].map(count), [2, 1, 0]);
}

#[test]
fn one_roster_file_carries_the_consents() {
    let mut machine = Machine::strict();
    let orders = replacements(&mut machine.world, 1);
    let path = machine.state.path().join("roster.json");
    let pin_with = |file: RosterFile| {
        fs::write(&path, json_bytes(&file)).expect("a file");
        Trust::of(machine.world.genesis.clone(), Some(&path), None).ok().map(|trust| trust.pin)
    };
    assert_eq!(pin_with(RosterFile::of(&machine.chain(&orders))), Some(machine.chain(&[]).hash()));
    assert_eq!(pin_with(RosterFile { orders, consents: Vec::new() }), None);
}

#[test]
fn memory_only_advances_whoever_writes_last() {
    let mut machine = Machine::strict();
    let orders = replacements(&mut machine.world, 2);
    let fork = replacements(&mut machine.world, 1);
    let (memory, genesis) = (&machine.memory(), &machine.world.genesis);
    std::thread::scope(|scope| {
        for roster in [1, 2, 1, 0, 1].map(|count| machine.chain(&orders[..count])) {
            scope.spawn(move || memory.advance(genesis, &roster).expect("one chain"));
        }
    });
    assert!(matches!(memory.advance(genesis, &machine.chain(&fork)), Err(ClusterFileError::MemoryDiverges { .. })));
    assert_eq!(machine.remembered(), 2);
}
