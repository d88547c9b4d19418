//! The plans that stop a node for good, and those that never do.

use warifu_core::identity::NodeIdentity;
use warifu_core::recovery::{PlanIgnored, finished_plans, judge_plan};
use warifu_protocol::{
    Consent, FinishedPlan, KeyRules, OrderBody, OrderCommand, PlanProof, RosterChain, Sha256, StoreId,
};
use warifu_testkit::{Recovery, World, identity, order_body};

use crate::recovery::{entry_of, successor};

fn founders(world: &World) -> [NodeIdentity; 5] {
    [1, 2, 3, 4, 5].map(|site| identity(world.cluster(), site))
}

/// Returns the verdict of founder 5, which has applied no order.
fn verdict(world: &World, plan: &FinishedPlan) -> Result<(), PlanIgnored> {
    judge(world, &RosterChain::founded(&world.genesis), &founders(world)[4], plan)
}

fn judge(world: &World, applied: &RosterChain, own: &NodeIdentity, plan: &FinishedPlan) -> Result<(), PlanIgnored> {
    judge_plan(&world.genesis, applied, &own.public_key(), plan)
}

/// Appends the ordinary replacement of a store, and returns the new identity.
fn replace(world: &World, chain: &mut RosterChain, site: u8, consenting: &[NodeIdentity]) -> NodeIdentity {
    let new = successor(world, site, 60);
    let command = OrderCommand::ReplaceStore { node: entry_of(&new, 60), store: StoreId::new([site; 16]) };
    let object_version = chain.cluster().roster_version;
    let body = OrderBody { object_version, ..order_body(world.cluster(), site, world.now, command) };
    let mut consents = chain.consents().to_vec();
    consents.extend(consenting.iter().map(|one| one.sign(Consent { order: body.digest() })));
    let orders = [chain.orders(), &[world.officers.approve(body, &[])]].concat();
    *chain = RosterChain::verify(&world.genesis, orders, &consents).unwrap();
    new
}

fn shown(chain: &RosterChain, proof: PlanProof) -> FinishedPlan {
    FinishedPlan { proof, orders: chain.orders().to_vec(), consents: chain.consents().to_vec() }
}

#[test]
fn a_plan_of_t_own_sites_stops_a_node_whose_roster_has_changed_since() {
    for world in [World::founded(), World::strict(KeyRules::default())] {
        let plan = Recovery::first(&world).finished;
        let old = founders(&world);
        assert_eq!(verdict(&world, &plan), Ok(()));
        let mut applied = world.roster_chain();
        let newcomer = replace(&world, &mut applied, 4, &old);
        assert_eq!(judge(&world, &applied, &old[0], &plan), Ok(()));
        assert_eq!(judge(&world, &applied, &newcomer, &plan), Ok(()));
        replace(&world, &mut applied, 3, &old);
        assert_eq!(judge(&world, &applied, &old[0], &plan), Err(PlanIgnored::Unvouched));
    }
}

#[test]
fn a_second_plan_stops_the_machines_of_both_earlier_clusters() {
    for world in [World::founded(), World::strict(KeyRules::default())] {
        let first = Recovery::first(&world);
        let second = first.second(&world);
        assert_eq!(verdict(&world, &second.finished), Ok(()));
        assert_eq!(judge(&world, &first.chain, &first.sites[0], &second.finished), Ok(()));
    }
}

#[test]
fn a_plan_of_the_officers_own_machines_stops_nobody() {
    let world = World::unconverted();
    let mut forged = world.roster_chain();
    // Two sites lie, which is one too few.
    let [first, second, ..] = founders(&world);
    let machine = replace(&world, &mut forged, 3, &[first.clone(), second.clone()]);
    let invented = Recovery::of(&world, &forged, &[first, second, machine], 40);
    assert_eq!(verdict(&world, &invented.finished), Err(PlanIgnored::Unvouched));
}

#[test]
fn consented_replacements_alone_stop_nobody() {
    let world = World::founded();
    let mut chain = world.roster_chain();
    let mut sites = founders(&world);
    for site in 1..=5 {
        sites[usize::from(site) - 1] = replace(&world, &mut chain, site, &sites);
    }
    let proof =
        PlanProof { plan: chain.orders()[0].body.digest(), revision: 0, consents: chain.consents()[..5].to_vec() };
    assert_eq!(verdict(&world, &shown(&chain, proof)), Err(PlanIgnored::Unfinished));
}

#[test]
fn a_replacement_behind_a_finished_plan_stops_nobody() {
    let world = World::founded();
    let Recovery { finished, chain, sites } = Recovery::first(&world);
    let mut longer = chain.clone();
    replace(&world, &mut longer, 1, &sites);
    assert_eq!(judge(&world, &chain, &sites[0], &shown(&longer, finished.proof)), Err(PlanIgnored::Unfinished));
}

#[test]
fn a_plan_that_lacks_any_consent_of_a_named_site_stops_nobody() {
    let world = World::founded();
    let plan = Recovery::of(&world, &world.roster_chain(), &founders(&world)[..4], 40).finished;
    assert_eq!(verdict(&world, &plan), Ok(()));
    let changes: [fn(&mut FinishedPlan); 7] = [
        |plan| plan.proof.consents.truncate(3),
        |plan| plan.proof.consents[3].signature.0[0] ^= 1,
        |plan| plan.proof.consents.extend_from_within(..),
        |plan| plan.consents.truncate(19),
        |plan| plan.proof.plan = Sha256::new([1; 32]),
        |plan| plan.proof.revision = u64::MAX,
        // A drill has no replacements.
        |plan| plan.orders.clear(),
    ];
    for (place, change) in changes.into_iter().enumerate() {
        let mut changed = plan.clone();
        change(&mut changed);
        assert_eq!(verdict(&world, &changed), Err(PlanIgnored::Unfinished), "{place}");
    }
}

#[test]
fn a_plan_of_another_cluster_with_the_same_keys_stops_nobody() {
    let foreign = Recovery::first(&World::strict(KeyRules::default())).finished;
    assert!(matches!(verdict(&World::founded(), &foreign), Err(PlanIgnored::Chain(_))));
}

#[test]
fn no_plan_stops_the_recovered_cluster_or_a_site_that_returns_to_it() {
    let world = World::founded();
    let Recovery { finished, mut chain, sites } = Recovery::first(&world);
    assert_eq!(judge(&world, &chain, &sites[0], &finished), Err(PlanIgnored::Applied));
    // A site offers the same new keys for a plan that is given up.
    let given_up = Recovery::of(&world, &world.roster_chain(), &founders(&world), 40).finished;
    assert_eq!(judge(&world, &chain, &sites[0], &given_up), Err(PlanIgnored::Unvouched));
    let empty_store = replace(&world, &mut chain, 5, &sites);
    assert_eq!(judge(&world, &world.roster_chain(), &empty_store, &finished), Err(PlanIgnored::Unvouched));
}

#[test]
fn a_false_proof_hides_no_true_one() {
    let world = World::founded();
    let first = Recovery::first(&world);
    let second = first.second(&world);
    let forged = PlanProof { plan: Sha256::new([1; 32]), ..first.finished.proof.clone() };
    let proofs =
        vec![forged, second.finished.proof.clone(), first.finished.proof.clone(), first.finished.proof.clone()];
    assert_eq!(finished_plans(&world.genesis, &second.chain, proofs), [first.finished, second.finished]);
}
