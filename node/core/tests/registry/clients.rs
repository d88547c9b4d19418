//! Orders admit clients, and services follow them.

use warifu_core::registry::encode;
use warifu_core::site::TerminalRequests;
use warifu_protocol::clients::{
    ClientAction, ClientChange, ORDER_FACILITIES_MAX, OrderedClients, OrderedRole, TERMINAL_REQUESTS_MAX, TerminalShown,
};
use warifu_protocol::facts::{Answer, Question};
use warifu_protocol::{Command, Name, OrderCommand};
use warifu_testkit::{World, bytes16, name, session_key};

use crate::recovery::Disaster;
use crate::support::{Steps as _, fact_of};

fn change(client: &str, action: ClientAction) -> OrderCommand {
    OrderCommand::ChangeClient(ClientChange { client: name(client), action })
}

fn names(texts: &[&str]) -> Vec<Name> {
    texts.iter().map(|text| name(text)).collect()
}

fn admit(client: &str, role: OrderedRole, key: u8, facilities: &[&str]) -> OrderCommand {
    change(client, ClientAction::Admit { role, key: [key; 32].into(), facilities: names(facilities) })
}

fn add(client: &str, facilities: &[&str]) -> OrderCommand {
    change(client, ClientAction::AddFacilities { facilities: names(facilities) })
}

fn withdraw(client: &str, facilities: &[&str]) -> OrderCommand {
    change(client, ClientAction::WithdrawFacilities { facilities: names(facilities) })
}

fn remove(client: &str, role: OrderedRole) -> OrderCommand {
    change(client, ClientAction::Remove { role })
}

/// A cluster with the facilities `a`, `b` and `c`, of which the platform `ehr` has the first.
fn with_platform() -> World {
    let mut world = World::founded();
    for facility in names(&["a", "b", "c"]) {
        world.must_order(OrderCommand::EnrolFacility { facility });
    }
    world.must_order(admit("ehr", OrderedRole::Platform, 1, &["a"]));
    world
}

/// Reads on as a service does, and returns the number of pages.
fn follow(world: &World, clients: &mut OrderedClients) -> usize {
    let mut is_last = || match fact_of(world, Question::ClientChanges(clients.place())) {
        Answer::ClientChanges(page) => {
            assert!(encode(&page).len() < 256 * 1024);
            clients.take(page)
        }
        other => panic!("{other:?}"),
    };
    (1..100).find(|_| is_last()).unwrap()
}

fn facilities(clients: &OrderedClients, client: &str) -> Option<String> {
    let all = clients.named(&name(client))?.facilities.iter();
    Some(all.filter(|(_, is_added)| **is_added).map(|(facility, _)| facility.as_str()).collect())
}

#[test]
fn operators_decide_on_platforms_and_portals_and_security_officers_on_the_rest() {
    for (role, key) in OrderedRole::ALL.into_iter().zip(2..) {
        let mut world = with_platform();
        let (admitters, removers, others): (&[&str], &[&str], &[&str]) = match role {
            OrderedRole::Platform | OrderedRole::Portal | OrderedRole::PlatformAndPortal => {
                (&["op-1", "op-2"], &["op-1"], &["so-1", "so-2"])
            }
            _ => (&["so-1", "so-2"], &["so-1", "so-2"], &["op-1", "op-2"]),
        };
        for (command, needed) in [(admit("new", role, key, &[]), admitters), (remove("new", role), removers)] {
            let [too_few, wrong, right] =
                [&needed[1..], others, needed].map(|by| Command::Order(world.approved(command.clone(), by)));
            world.refuses(role.word(), "approvals-missing", too_few);
            world.refuses(role.word(), "officer-role", wrong);
            world.must(right);
        }
    }
}

#[test]
fn two_operators_add_a_facility_and_one_withdraws_it() {
    let mut world = with_platform();
    let alone = world.approved(add("ehr", &["b"]), &["op-1"]);
    world.refuses("one operator", "approvals-missing", Command::Order(alone));
    // Neither outdates the other.
    let waiting = ["b", "c"].map(|facility| world.approved(add("ehr", &[facility]), &["op-1", "op-2"]));
    for order in waiting {
        world.must(Command::Order(order));
    }
    let withdrawal = world.approved(withdraw("ehr", &["a"]), &["op-1"]);
    world.must(Command::Order(withdrawal));
    let mut clients = OrderedClients::default();
    follow(&world, &mut clients);
    assert_eq!(facilities(&clients, "ehr").as_deref(), Some("bc"));
}

#[test]
fn an_order_that_does_not_fit_the_clients_is_refused() {
    let mut world = with_platform();
    world.must_order(admit("desk", OrderedRole::Desk, 2, &[]));
    for (case, code, command) in [
        ("a name in use", "client-exists", admit("desk", OrderedRole::Platform, 3, &[])),
        ("a key in use", "client-key-used", admit("other", OrderedRole::Platform, 2, &[])),
        ("a desk called a platform", "client-unknown", remove("desk", OrderedRole::Platform)),
        ("a stranger", "client-unknown", remove("nobody", OrderedRole::Platform)),
        ("a desk's facility", "client-unknown", add("desk", &["a"])),
        ("a portal's facility", "client-unknown", admit("portal", OrderedRole::Portal, 3, &["a"])),
        ("a mistyped facility", "facility-unknown", add("ehr", &["b", "x"])),
        ("a mistyped first facility", "facility-unknown", admit("other", OrderedRole::Platform, 3, &["x"])),
        ("no facility", "too-large", add("ehr", &[])),
        ("too many", "too-large", withdraw("ehr", &["a"; ORDER_FACILITIES_MAX + 1])),
    ] {
        world.refuses_order(case, code, command);
    }
}

#[test]
fn an_order_that_was_held_back_undoes_no_restriction() {
    let mut world = with_platform();
    let addition = world.order(add("ehr", &["a"]));
    world.must_order(withdraw("ehr", &["a"]));
    world.refuses("an earlier addition", "object-version-moved", Command::Order(addition));

    let [same, renamed] = ["ehr", "alias"].map(|client| world.order(admit(client, OrderedRole::Platform, 1, &[])));
    world.must_order(remove("ehr", OrderedRole::Platform));
    world.refuses("an earlier admission", "object-version-moved", Command::Order(same));
    world.refuses("under another name", "client-key-used", Command::Order(renamed));

    world.must_order(admit("ehr", OrderedRole::Platform, 9, &["c"]));
    let mut clients = OrderedClients::default();
    follow(&world, &mut clients);
    assert_eq!(Vec::from_iter(clients.by_key.values().map(|client| client.is_removed)), [true, false]);
    assert_eq!(facilities(&clients, "ehr").as_deref(), Some("c"));
}

#[test]
fn many_changes_are_read_in_pages_and_once() {
    let (mut world, mut clients) = (with_platform(), OrderedClients::default());
    for order in 0..30 {
        let facilities = (0..ORDER_FACILITIES_MAX).map(|number| name(&format!("13{order:04}{number:04}"))).collect();
        world.must_order(change("ehr", ClientAction::WithdrawFacilities { facilities }));
    }
    assert_eq!([follow(&world, &mut clients), follow(&world, &mut clients)], [3, 1]);
    assert_eq!(clients.named(&name("ehr")).unwrap().facilities.len(), 30_001);
}

#[test]
fn a_recovery_keeps_restrictions_and_services_read_again() {
    let mut world = with_platform();
    world.must_order(admit("portal", OrderedRole::Portal, 2, &[]));
    let held_back = world.order(add("portal", &["a"]));
    let mut disaster = Disaster::after(world);
    for command in [
        add("ehr", &["b"]),
        withdraw("ehr", &["a"]),
        remove("portal", OrderedRole::Portal),
        admit("late", OrderedRole::Platform, 3, &[]),
        remove("late", OrderedRole::Platform),
    ] {
        disaster.order(command);
    }
    let mut clients = OrderedClients::default();
    follow(&disaster.world, &mut clients);
    assert_eq!(facilities(&clients, "ehr").as_deref(), Some("b"));

    let mut world = disaster.recover();
    follow(&world, &mut clients);
    assert_eq!(["ehr", "portal", "late"].map(|client| facilities(&clients, client)), [Some(String::new()), None, None]);
    world.refuses_order("the lost admission", "client-exists", admit("late", OrderedRole::Platform, 3, &[]));
    let Err(warifu_protocol::Refusal::ObjectVersionMoved { current, .. }) =
        world.apply(Command::Order(held_back)).outcome
    else {
        panic!("an order from before the recovery fits");
    };
    assert_eq!(current.0, 1 << 32);
}

#[test]
fn a_platform_displaces_only_its_own_terminal_requests() {
    let key = session_key().public();
    let terminal = |facility: &str, number: usize| TerminalShown {
        facility: name(facility),
        terminal: bytes16(number as u64).into(),
        key,
    };
    let mut requests = TerminalRequests::default();
    requests.keep(name("quiet"), terminal("a", 0));
    requests.keep(name("quiet"), terminal("a", 0));
    requests.keep(name("loud"), terminal("c", 0));
    (0..TERMINAL_REQUESTS_MAX).for_each(|number| requests.keep(name("loud"), terminal("b", number)));
    assert_eq!(requests.of(&name("a")), [terminal("a", 0)]);
    assert_eq!(["b", "c"].map(|facility| requests.of(&name(facility)).len()), [TERMINAL_REQUESTS_MAX, 0]);
}
