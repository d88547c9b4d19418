//! A desk carries finished recovery plans from the recovered cluster to the retired ones.

use std::fs;

use parking_lot::Mutex;
use warifu_api::{PlanShown, paths};
use warifu_client::clock::now;
use warifu_client::cluster::Trust;
use warifu_client::error::chain;
use warifu_coordinator_testkit::Fault;
use warifu_protocol::{CredentialId, FinishedPlan, ObjectVersion, OrderCommand, PlanProof, Sha256};
use warifu_testkit::{DAY, Recovery, identity};

use super::coordinator::{Coordinator, Lie, Lying as _, connection, of_roster_only};
use super::memory::Machine;
use super::results::with_approvals;
use super::rosters::{must_refuse, replacements, revision};
use crate::crl::{crl_set, one_crl};
use crate::facts::{Asker, Memory, Sites};
use crate::orders::{Attachment, OrderFile};
use crate::{Desk, OrderPlan, Silent, StopWait};

impl Machine {
    fn founded(&self) -> Coordinator {
        Coordinator::of(&self.world, &self.tls).overstating_stops()
    }

    fn recovered(&self, recoveries: &[&Recovery]) -> Coordinator {
        let last = recoveries[recoveries.len() - 1];
        let world = self.world.with_chain(last.chain.orders(), last.chain.consents());
        let new = Coordinator::of(&world, &self.tls).with_signers(last.sites.clone());
        *new.cluster().plans.lock() = recoveries.iter().map(|one| one.finished.proof.clone()).collect();
        new
    }

    /// Returns a machine that keeps a plan.
    fn with_plan() -> (Self, Recovery) {
        let machine = Self::strict();
        let recovery = Recovery::first(&machine.world);
        machine.memory().keep_plan(&recovery.finished).expect("a directory");
        (machine, recovery)
    }

    fn plans(&self) -> Vec<FinishedPlan> {
        self.memory().plans().expect("a memory")
    }

    /// Returns the sites as a command without a genesis has them.
    fn recall(&self, coordinators: &[&Coordinator]) -> Sites {
        let asker = Asker { memory: Some(Memory(self.state.path().to_owned())), warn: |_| {} };
        Sites::recall(&connection(&self.tls, coordinators), None, None, asker).expect("a client")
    }

    fn service(&self, coordinators: &[&Coordinator], warn: fn(&str)) -> Sites {
        let trust = Trust::founded(self.world.genesis.clone());
        let sites = Sites::new(&connection(&self.tls, coordinators), trust, Asker::default()).expect("a client");
        sites.of_service(self.memory(), warn)
    }

    /// Returns sites with a roster pin. Unlike a new machine's, they begin with the first coordinator.
    fn pinned_service(&self, coordinators: &[&Coordinator]) -> Sites {
        let mut trust = Trust::founded(self.world.genesis.clone());
        trust.is_pin_set = true;
        let sites = Sites::new(&connection(&self.tls, coordinators), trust, Asker::default()).expect("a client");
        sites.of_service(self.memory(), |_| {})
    }

    /// Submits a CRL alone and in a set, both of which must fail with this text.
    async fn must_withhold_crls(&self, sites: &Sites, text: &str) {
        let desk =
            Desk::new(Trust::founded(self.world.genesis.clone()), connection(&self.tls, &[]), Asker::default(), DAY);
        let der = self.world.card_ca.crl(2, self.world.now, &[]);
        for request in [one_crl(&der, None), crl_set(&desk.cluster, &[der], &[])] {
            let plan = desk.plan(request.expect("a CRL"), &Silent).await.expect("a plan");
            let sent = plan.submit(sites, StopWait::No, &Silent).await;
            let error = chain(&sent.map(drop).expect_err(text).error);
            assert!(error.contains(text), "{error}");
        }
    }
}

/// Submits this many suspensions.
async fn suspend(machine: &Machine, sites: &Sites, count: u8) -> Result<(), String> {
    let command = OrderCommand::Suspend { credential: CredentialId::new([1; 16]) };
    let order = |_| OrderFile::draft(machine.world.cluster(), command.clone(), ObjectVersion(0), now(), DAY);
    let plan = with_approvals(&machine.world, &OrderPlan::new((0..count).map(order).collect(), Attachment::None));
    plan.submit(sites, StopWait::No, &Silent).await.map(drop).map_err(|failure| chain(&failure.error))
}

/// Returns a machine that has followed the first cluster beyond its genesis, and that cluster's coordinator.
fn machine_at_first_cluster() -> (Machine, Coordinator) {
    let mut machine = Machine::strict();
    let orders = replacements(&mut machine.world, 1);
    machine.memory().advance(&machine.world.genesis, &machine.chain(&orders)).expect("a directory");
    let old = machine.applied(&orders);
    (machine, old)
}

/// Returns the plans that a coordinator was shown, and that its sites' chain lacks.
fn shown(one: &Coordinator) -> Vec<FinishedPlan> {
    let (mut plans, chain) = (one.bodies::<FinishedPlan>(paths::ROSTER_PLANS), one.cluster().world().roster_chain());
    plans.retain(|plan| !plan.is_in(chain.orders()));
    plans
}

/// Gives the first three sites a fault. After a recovery they are all sites.
fn with_fault(one: Coordinator, fault: Fault) -> Coordinator {
    one.cluster().faults(1..=3, Some(fault));
    one
}

#[tokio::test]
async fn desk_follows_two_recoveries() {
    for machine in [Machine::strict(), Machine::legacy()] {
        let first = Recovery::first(&machine.world);
        let second = first.second(&machine.world);
        let newest = machine.recovered(&[&first, &second]);
        for _ in 0..2 {
            assert_eq!((machine.current(&newest).await, newest.calls(paths::ROSTER_PLANS)), (Ok(10), 1));
        }
        let plans = [first.finished.clone(), second.finished];
        for (old, lacked) in [(machine.founded(), &plans[..]), (machine.recovered(&[&first]), &plans[1..])] {
            let old = with_fault(old, Fault::OutlivesPlans);
            let error = machine.current(&old).await.expect_err("it is retired");
            assert!(["RETIRED", &old.url, "node(s) 1, 2, 3"].iter().all(|part| error.contains(part)), "{error}");
            assert_eq!(shown(&old), lacked);
            assert!(machine.stop(&old).await.is_err_and(|error| error.contains("NOT PROVED")));
        }
    }
}

#[tokio::test]
async fn service_shows_its_plans_to_a_cluster_that_signs_no_facts() {
    let machine = Machine::strict();
    let recovery = Recovery::first(&machine.world);
    let one = machine.recovered(&[&recovery]);
    let registrar = machine.service(&[&one], |_| {});
    assert_eq!(revision(&registrar).await, Ok(5));
    one.lead_to(&with_fault(machine.founded(), Fault::Unconfirmed));
    must_refuse(&registrar, &["RETIRED"]).await;
    assert_eq!(shown(&one), [recovery.finished]);
}

#[tokio::test]
async fn retired_cluster_gets_no_crl() {
    let (machine, recovery) = Machine::with_plan();
    let old = machine.founded();
    machine.must_withhold_crls(&machine.recall(&[&old]), "no genesis").await;
    machine.must_withhold_crls(&machine.sites(&old), "RETIRED").await;
    assert_eq!(old.calls(paths::ORDERS), 0);
    let has_plan = Lie::says(PlanShown { has_plan: true, ..PlanShown::default() });
    let liar = machine
        .founded()
        .serving(machine.world.with_chain(&recovery.finished.orders, &[]))
        .lying(paths::ROSTER_PLANS, has_plan);
    machine.must_withhold_crls(&machine.sites(&liar), "RETIRED").await;
}

#[tokio::test]
async fn crls_go_only_to_the_recovered_one_of_two_coordinators() {
    static WARNINGS: Mutex<String> = Mutex::new(String::new());
    let (machine, recovery) = Machine::with_plan();
    let new = machine.recovered(&[&recovery]);
    for is_first in [true, false] {
        let old = machine.founded();
        let both = if is_first { [&old, &new] } else { [&new, &old] };
        let sites = machine.service(&both, |text| WARNINGS.lock().push_str(text));
        let client = sites.client_for_crls(machine.world.cluster()).await.expect("one is recovered");
        assert_eq!((client.url(), client.each().len()), (new.url.as_str(), 1));
        assert!(shown(&old).contains(&recovery.finished) && WARNINGS.lock().contains(&old.url));
    }
}

#[tokio::test]
async fn stop_reaches_recovered_cluster() {
    for (knows_plan, is_old_first) in [(false, true), (false, false), (true, true), (true, false)] {
        let machine = Machine::strict();
        // Three sites would give too few receipts.
        let sites = [1, 2, 3, 4, 5].map(|site| identity(machine.world.cluster(), site));
        let recovery = Recovery::of(&machine.world, &machine.world.roster_chain(), &sites, 40);
        let (old, new) = (machine.founded(), machine.recovered(&[&recovery]));
        if knows_plan {
            assert_eq!(machine.current(&new).await, Ok(5));
        }
        let both = if is_old_first { [&old, &new] } else { [&new, &old] };
        assert_eq!(suspend(&machine, &machine.pinned_service(&both), 1).await, Ok(()));
        assert!(new.calls(paths::ORDERS) > 0, "{knows_plan}, {is_old_first}");
        assert!(shown(&old).contains(&recovery.finished), "{knows_plan}, {is_old_first}");
    }
}

#[tokio::test]
async fn stop_at_a_retired_cluster_is_not_done_while_the_recovered_one_is_silent() {
    let machine = Machine::strict();
    let old = machine.founded();
    let new = with_fault(machine.recovered(&[&Recovery::first(&machine.world)]), Fault::Unconfirmed);
    let error = suspend(&machine, &machine.pinned_service(&[&old, &new]), 1).await.expect_err("no receipts count");
    assert!(error.contains("NOT PROVED"), "{error}");
    // No node has shown the recovery as applied, so the first cluster may be the one in use.
    assert_eq!((old.calls(paths::ORDERS), new.calls(paths::ORDERS), shown(&old)), (1, 1, Vec::new()));
}

#[tokio::test]
async fn stop_reaches_a_served_recovery_when_the_first_roster_cannot_be_compared() {
    let machine = Machine::strict();
    let recovery = Recovery::first(&machine.world);
    let broken = machine.founded().serving(machine.world.with_chain(&recovery.chain.orders()[1..], &[]));
    let new = with_fault(machine.recovered(&[&recovery]), Fault::Unconfirmed);
    let error = suspend(&machine, &machine.pinned_service(&[&broken, &new]), 1).await.expect_err("no receipts count");
    assert_eq!(new.calls(paths::ORDERS), 1, "{error}");
}

#[tokio::test]
async fn stop_is_not_done_at_a_retired_cluster_whose_roster_went_on() {
    let (machine, old) = machine_at_first_cluster();
    let new = machine.recovered(&[&Recovery::first(&machine.world)]);
    assert_eq!(suspend(&machine, &machine.service(&[&old], |_| {}), 1).await, Ok(()));
    let error = suspend(&machine, &machine.service(&[&old, &new], |_| {}), 1).await.expect_err("it is retired");
    assert!(error.contains("NOT PROVED") && new.calls(paths::ORDERS) == 1, "{error}");
}

#[tokio::test]
async fn many_stops_ask_the_other_coordinator_once() {
    let machine = Machine::strict();
    let (first, other) = (machine.founded(), machine.founded());
    assert_eq!(suspend(&machine, &machine.pinned_service(&[&first, &other]), 40).await, Ok(()));
    // A busy machine may begin with either. The one that gets the stops also serves the roster for their receipts.
    let sum = |path| first.calls(path) + other.calls(path);
    assert_eq!((sum(paths::ORDERS), sum(paths::ROSTER)), (40, 3));
}

#[tokio::test]
async fn silent_coordinator_holds_up_no_stop() {
    static WARNINGS: Mutex<String> = Mutex::new(String::new());
    let machine = Machine::strict();
    let (mut silent, working) = (machine.founded(), machine.founded());
    silent.url = machine.tls.serve_silently();
    for both in [[&silent, &working], [&working, &silent]] {
        let sites = machine.service(&both, |text| WARNINGS.lock().push_str(text));
        let half_a_timeout = connection(&machine.tls, &[]).timeout / 2;
        assert_eq!(tokio::time::timeout(half_a_timeout, suspend(&machine, &sites, 1)).await, Ok(Ok(())));
    }
    assert!(WARNINGS.lock().contains(&format!("NOT CHECKED whether the coordinator at {}", silent.url)));
}

#[tokio::test]
async fn status_without_a_genesis_shows_the_plans() {
    let (machine, recovery) = Machine::with_plan();
    let old = machine.founded();
    let found = machine.recall(&[&old]).assess(machine.world.cluster()).await;
    assert!(found.is_retired && found.refusal.is_some_and(|text| text.contains("RETIRED")));
    assert_eq!(shown(&old), [recovery.finished]);
    assert!(machine.sites(&old).assess(machine.world.cluster()).await.is_retired);
}

#[tokio::test]
async fn false_or_unapplied_plan_is_not_kept() {
    static WARNINGS: Mutex<String> = Mutex::new(String::new());
    let machine = Machine::strict();
    let first = Recovery::first(&machine.world);
    machine.memory().advance(&machine.world.genesis, &first.chain).expect("a directory");
    let second = first.second(&machine.world);
    let liar =
        machine.recovered(&[&first]).serving(machine.world.with_chain(second.chain.orders(), second.chain.consents()));
    let false_proof = PlanProof { plan: Sha256::new([1; 32]), ..first.finished.proof };
    *liar.cluster().plans.lock() = vec![false_proof, second.finished.proof];
    let sites = machine.service(&[&liar], |text| WARNINGS.lock().push_str(text));
    assert_eq!((revision(&sites).await, machine.plans()), (Ok(5), Vec::new()));
    sites.client_for_crls(machine.world.cluster()).await.expect("the recovered cluster needs its CRLs");
    assert!(WARNINGS.lock().contains("lacks the plan"));
    assert_eq!((revision(&sites).await, liar.calls(paths::ROSTER_PLANS)), (Ok(5), 1), "it pauses before it asks again");
}

#[tokio::test]
async fn status_of_a_legacy_cluster_keeps_the_plan() {
    let machine = Machine::legacy();
    let recovery = Recovery::first(&machine.world);
    let new = machine.recovered(&[&recovery]).lying(paths::FACTS, of_roster_only());
    let found = machine.sites(&new).assess(machine.world.cluster()).await;
    assert_eq!((found.refusal, machine.plans()), (None, vec![recovery.finished]));
}

#[tokio::test]
async fn legacy_desk_follows_no_recovery_without_consents() {
    let machine = Machine::legacy();
    let forged = with_fault(machine.recovered(&[&Recovery::first(&machine.world)]), Fault::HidesConsents);
    assert!(machine.current(&forged).await.is_err_and(|error| error.contains("consent")));
    assert_eq!(machine.plans(), []);
}

#[tokio::test]
async fn damaged_plans_hold_up_crls_until_the_machine_forgets() {
    let (machine, recovery) = Machine::with_plan();
    let new = machine.recovered(&[&recovery]);
    fs::write(&machine.memory().files()[0], "[").expect("a file");
    machine.must_withhold_crls(&machine.sites(&new), "plans.json").await;
    assert!(machine.memory().forget().expect("a directory"));
    assert_eq!((machine.current(&new).await, machine.plans()), (Ok(5), vec![recovery.finished]));
}

#[test]
fn finished_plan_replaces_the_one_that_was_given_up() {
    let (machine, _) = Machine::with_plan();
    let sites = [2, 3, 4].map(|site| identity(machine.world.cluster(), site));
    let successor = Recovery::of(&machine.world, &machine.world.roster_chain(), &sites, 40).finished;
    machine.memory().keep_plan(&successor).expect("a directory");
    assert_eq!(machine.plans(), [successor]);
}
