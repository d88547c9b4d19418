//! The names of officers and sites, and the role of an outside assessor.

use warifu_core::registry::Registry as _;
use warifu_protocol::{
    ApprovalRule, Command, CommandClass, OfficerEntry, OfficerName, OfficerRole, OrderCommand, RosterNames, SiteName,
    verify_roster_chain,
};
use warifu_testkit::{World, name, node};

use crate::inbox::post;
use crate::support::policy;

fn naming(officers: &[&str], sites: &[u8]) -> OrderCommand {
    let text = |text: &str| text.parse().unwrap();
    let officer =
        |id: &&str| OfficerName { id: name(id), name: text("佐藤 花子"), organization: text("Example CA") };
    let sites = sites.iter().map(|id| SiteName { id: node(*id), name: text("Osaka") }).collect();
    OrderCommand::SetRosterNames { names: RosterNames { officers: officers.iter().map(officer).collect(), sites } }
}

fn with_officers(world: &World, edit: impl FnOnce(&mut Vec<OfficerEntry>)) -> OrderCommand {
    let mut cluster = world.store.cluster().unwrap();
    edit(&mut cluster.officers);
    OrderCommand::UpdateRoster { nodes: cluster.nodes, coordinators: cluster.coordinators, officers: cluster.officers }
}

#[test]
fn names_follow_from_the_chain_and_end_with_their_member() {
    let mut world = World::founded();
    let founded = world.store.cluster().unwrap();
    for (officers, sites) in [(&["op-9"][..], &[][..]), (&["op-1", "op-1"], &[]), (&[], &[9]), (&[], &[2, 2])] {
        world.refuses_order("not each member once", "roster-refused", naming(officers, sites));
    }
    let mut unconsented = world.order(naming(&["op-3"], &[2]));
    unconsented.consents.clear();
    world.refuses("officers alone", "consents-missing", Command::Order(unconsented));

    world.must_order(naming(&["op-3"], &[2]));
    let named = world.store.cluster().unwrap();
    assert_eq!(
        [named.names.officer_label(&name("op-3")), named.names.site_label(node(2))],
        ["佐藤 花子 (op-3)", "Osaka (2)"]
    );
    assert_eq!(named.roster_version, founded.roster_version, "orders for keys stay valid");

    world.must_order(with_officers(&world, |officers| officers.retain(|officer| officer.id != name("op-3"))));
    let cluster = world.store.cluster().unwrap();
    assert_eq!((cluster.names.officers.len(), cluster.names.sites.len()), (0, 1));
    assert_eq!(verify_roster_chain(&world.genesis, &world.store.roster_orders(0, 10).unwrap()).unwrap(), cluster);
}

#[test]
fn assessor_approves_and_posts_nothing() {
    let mut world = World::founded();
    let appointment = with_officers(&world, |officers| officers[2].role = OfficerRole::Assessor);
    assert_eq!(appointment.since(), 6);
    world.must_order(appointment);

    let body = world.order_body(OrderCommand::EnrolFacility { facility: name("clinic-9") });
    world.refuses("an approval", "officer-role", Command::Order(world.approve(body.clone(), &["op-3"])));
    world.refuses("a posting", "inbox-refused", post(&world, &world.approve(body, &[]), "op-3"));
    let rule = ApprovalRule { role: OfficerRole::Assessor, count: 1 };
    let row = policy(|policy| _ = policy.approvals.insert(CommandClass::Facility, rule));
    world.refuses_order("a row of the policy", "policy-refused", row);
}
