//! How a cluster becomes strict, and what then holds for its log and its roster.

use warifu_core::registry::{Registry as _, consent_rule, log_version};
use warifu_protocol::cluster::revisions;
use warifu_protocol::genesis::{FORMAT, FORMAT_LEGACY, FORMAT_STRICT, GenesisError};
use warifu_protocol::{
    AnchorEntry, AnchorKind, Blob, Command, Conversion, Genesis, GenesisBody, KeyRules, LOG_ENTRY_VERSION, LogEntry,
    OrderCommand, Refusal, RosterChain, RosterFile, Sha256, verify_roster_chain,
};
use warifu_testkit::{Ca, Officers, World, make_legacy, name};

use crate::replacements::{clusters, consent_all};
use crate::roster::{replacement, roster};
use crate::support::{Steps as _, policy};
use crate::versions::started;

/// Returns clusters of both sizes that became strict in both ways, with their thresholds.
fn strict_clusters() -> impl Iterator<Item = (World, u8)> {
    let mut converted = clusters(make_legacy);
    converted.iter_mut().for_each(|(world, _)| world.convert());
    clusters(|_| {}).into_iter().chain(converted)
}

fn applicants_ca() -> AnchorEntry {
    Ca::new(AnchorKind::ApplicantJpki, "Applicants").anchor()
}

#[test]
fn a_genesis_is_wholly_strict_or_not_at_all() {
    let officers = Officers::default();
    let mut legacy = officers.genesis_body();
    make_legacy(&mut legacy);
    let strict = officers.found(|body| body.make_strict(KeyRules::default()));
    assert_eq!(Genesis::from_toml(&strict.document().to_toml()).as_ref(), Ok(&strict));
    for (format, body) in [(FORMAT_STRICT, &legacy), (FORMAT_LEGACY, strict.body()), (FORMAT, &legacy)] {
        assert_eq!(GenesisBody { format, ..body.clone() }.check(), Err(GenesisError::PartlyStrict));
    }
    let mut weakened = strict.document().clone();
    weakened.genesis.key_rules = Some(KeyRules::ALLOW_ALL);
    assert_ne!(weakened.genesis.cluster(), strict.cluster());
    assert!(matches!(Genesis::new(weakened), Err(GenesisError::BadSignature { .. })));
}

#[test]
fn a_legacy_cluster_takes_neither_applicants_cas_nor_key_rules() {
    let mut world = World::unconverted();
    let mut body = world.genesis.body().clone();
    body.anchors.push(applicants_ca());
    assert_eq!(body.check(), Err(GenesisError::ApplicantCaInLegacy));
    world.refuses_order("by order", "anchors-refused", OrderCommand::UpdateAnchors { anchors: body.anchors });
    world.refuses_order("rules", "policy-refused", OrderCommand::SetKeyRules { rules: KeyRules::default() });
}

#[test]
fn whichever_site_is_late_a_replacement_needs_t_consents() {
    for (founded, threshold) in clusters(|_| {}) {
        let nodes = founded.genesis.body().nodes.len() as u8;
        for late in 1..=nodes {
            let mut world = founded.clone();
            let present = Vec::from_iter((1..=nodes).filter(|site| *site != late));
            for site in &present {
                world.must_start(*site);
                for victim in 1..=nodes {
                    world.refuses_order("officers alone", "consents-missing", replacement(victim, 1));
                }
            }
            world.open_point(present[0]);
            let order = world.order(replacement(late, 1));
            for site in present.into_iter().take(threshold.into()) {
                world.refuses("too few", "consents-missing", Command::Order(order.clone()));
                consent_all(&mut world, &order, [site]);
            }
            world.must(Command::Order(order));
        }
    }
}

#[test]
fn no_node_lowers_a_strict_logs_version() {
    for (mut world, _) in strict_clusters() {
        assert!(consent_rule(&world.store).unwrap().holds);
        for version in 1..LOG_ENTRY_VERSION {
            world.refuses("an old program", "program-outdated", started(&world, 1, 1, version));
        }
        world.must(started(&world, 1, 1, LOG_ENTRY_VERSION));
        assert_eq!(log_version(&world.store).unwrap(), LOG_ENTRY_VERSION);
    }
}

#[test]
fn strict_chain_verifies_only_with_its_consents() {
    for (mut world, threshold) in strict_clusters() {
        let order = world.order(replacement(3, 1));
        consent_all(&mut world, &order, 1..=threshold);
        world.must(Command::Order(order));
        let mut file = RosterFile::of(&world.roster_chain());
        let text = serde_json::to_string(&file).unwrap();
        assert_eq!(RosterFile::follow(&text, &world.genesis).unwrap(), world.store.cluster().unwrap());

        file.consents[0] = file.consents[1].clone();
        let error = RosterChain::verify(&world.genesis, file.orders, &file.consents).unwrap_err();
        assert_eq!(error.refusal, Refusal::ConsentsMissing { needed: threshold, present: threshold - 1 });
    }
}

#[test]
fn conversion_needs_version_5_with_full_approval() {
    for (mut world, threshold) in clusters(make_legacy) {
        let command = OrderCommand::MakeStrict(world.conversion());
        let mut order = world.order(command.clone());
        let early = LogEntry::for_log(world.now, Command::Order(order.clone()), 5);
        world.refuses_bytes("before the upgrade", "log-version-unused", early.encode().unwrap(), false);
        assert!(early.in_version(4).encode().is_err());
        world.upgrade();
        world.refuses_approvals("one officer", "approvals-missing", command, &["so-1"]);
        order.consents.truncate(usize::from(threshold) - 1);
        world.refuses("one site short", "consents-missing", Command::Order(order.clone()));
        world.must(Command::Order(world.consent(order, &[threshold])));
        let cluster = world.store.cluster().unwrap();
        assert_eq!((cluster.is_converted(), cluster.revision(), cluster.key_rules()), (true, 1, KeyRules::default()));
    }
}

#[test]
fn a_strict_cluster_is_not_converted_again() {
    for (mut world, _) in strict_clusters() {
        world.refuses_order("again", "roster-refused", OrderCommand::MakeStrict(world.conversion()));
    }
}

#[test]
fn a_conversion_names_each_unconsented_replacement() {
    let mut world = World::legacy_at(5);
    for (site, consenting) in [(5, 2), (4, 3)] {
        let order = world.order(replacement(site, consenting));
        consent_all(&mut world, &order, 1..=consenting);
        world.must(Command::Order(order));
        world.reach_plan();
    }
    let honest = world.conversion();
    assert_eq!(Vec::from_iter(honest.unconsented.iter().map(|one| (one.node.get(), one.consents))), [(5, 2)]);
    let mut moved = honest.unconsented.clone();
    moved[0].address = "elsewhere:1".to_owned();
    for unconsented in [Vec::new(), moved] {
        let lie = Conversion { unconsented, ..honest.clone() };
        world.refuses_order("misstated", "roster-refused", OrderCommand::MakeStrict(lie));
    }
    world.must_order(OrderCommand::MakeStrict(honest));
}

#[test]
fn a_conversion_for_another_chain_is_not_applied() {
    let mut world = World::unconverted();
    let outdated = OrderCommand::MakeStrict(world.conversion());
    world.must_order(policy(|_| {}));
    world.refuses_order("the policy has changed", "roster-refused", outdated);
}

#[test]
fn a_conversion_grafted_onto_another_chain_does_not_verify() {
    let mut world = World::unconverted();
    let grafted = Conversion { chain: Sha256::new([1; 32]), ..world.conversion() };
    let orders = vec![world.order(OrderCommand::MakeStrict(grafted))];
    assert!(verify_roster_chain(&world.genesis, &orders).is_err());
    assert!(revisions(&world.genesis, &orders).is_err());
    assert!(RosterChain::verify(&world.genesis, orders, &[]).is_err());
}

#[test]
fn a_conversion_pins_only_applicants_cas() {
    let mut world = World::unconverted();
    let with =
        |world: &World, ca| OrderCommand::MakeStrict(Conversion { applicant_cas: vec![ca], ..world.conversion() });
    let of_cards = AnchorEntry { kind: AnchorKind::JpkiUserAuthentication, ..applicants_ca() };
    let unreadable = AnchorEntry { certificate: Blob(vec![1]), ..applicants_ca() };
    for ca in [of_cards, unreadable] {
        world.refuses_order("no applicants' CA", "anchors-refused", with(&world, ca));
    }
    world.must_order(with(&world, applicants_ca()));
    assert_eq!(world.store.cluster().unwrap().anchors.len(), 4);
}

#[test]
fn conversion_demotes_only_operators_leaving_two() {
    let mut world = World::unconverted();
    for named in [&["so-1"][..], &["nobody"], &["op-3", "op-3"], &["op-2", "op-3"]] {
        let conversion = Conversion { administrators: named.iter().copied().map(name).collect(), ..world.conversion() };
        world.refuses_order(named[0], "roster-refused", OrderCommand::MakeStrict(conversion));
    }
}

#[test]
fn no_order_that_was_kept_back_undoes_a_conversion() {
    let mut world = World::unconverted();
    let anchors = OrderCommand::UpdateAnchors { anchors: world.genesis.body().anchors.clone() };
    let commands = [policy(|_| {}), anchors, roster(&world, |_| {})];
    let kept_back = commands.clone().map(|command| world.order(command));
    world.convert();
    for order in kept_back {
        world.refuses("kept back", "object-version-moved", Command::Order(order));
    }
    for command in commands {
        world.must_order(command);
    }
    let cluster = world.store.cluster().unwrap();
    assert_eq!((cluster.is_strict(), cluster.revision()), (true, 4));
    assert_eq!(*world.roster_chain().cluster(), cluster);
}
