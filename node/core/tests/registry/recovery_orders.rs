//! What a recovery does with each order: who may give it, what the plan shows, and what the sites say of it afterwards.

use warifu_core::directory::{HolderIndex, answer_all};
use warifu_core::recovery::{
    Extract, JournalEntry, JournalLine, Journals, LostOrder, PlanBody, PlanFile, RecoveryError, RecoveryOffer,
    RecoveryPlan, is_carried,
};
use warifu_core::registry::{self, Carried, MemoryStore, Registry as _};
use warifu_protocol::facts::{Answer, Question};
use warifu_protocol::wire::CredentialState;
use warifu_protocol::{
    Command, CredentialId, KeyRules, LOG_ENTRY_VERSION, LogEntry, Order, OrderCommand, Period, RecoveryFate, Refusal,
    RetentionOrder, RetentionRule, StopCommand, UnixMillis,
};
use warifu_testkit::{Card, DAY, Holder, World, apply_to, assert_each_variant, golden, name, node};

use crate::inbox::{endorse, post};
use crate::new_keys::new_keys;
use crate::recovery::{Disaster, claim, entry_of, lines, read, successor};
use crate::roster::staff;
use crate::support::{Steps as _, enrolment, install, two_of_three};

/// A log index after every point of these tests.
const LATER: Option<u64> = Some(1_000);
const NO_CARDS: OrderCommand =
    OrderCommand::Retention(RetentionOrder::Set { rule: RetentionRule { log_years: 10, card_years: 0 } });

fn every_kind() -> Vec<OrderCommand> {
    let command =
        |entry: LogEntry| if let Command::Order(order) = entry.command { Some(order.body.command) } else { None };
    let mut commands = Vec::from_iter(golden::<LogEntry>().into_iter().filter_map(command));
    commands.sort_by_key(|command| (command.kind(), command.stop_reason().is_some()));
    commands.dedup_by_key(|command| (command.kind(), command.stop_reason().is_some()));
    assert_each_variant::<OrderCommand>(&commands, "");
    commands
}

fn legacy_and_strict() -> [Disaster; 2] {
    [World::unconverted(), World::strict(KeyRules::default())].map(Disaster::after)
}

/// Returns a strict cluster with one certified RSA key.
pub(crate) fn with_rsa_key() -> (World, CredentialId) {
    let mut world = World::strict(KeyRules::default());
    world.renew_lists(1);
    let holder = enrolment(70, "dentist");
    world.generate_as_if(holder.clone(), 0);
    renew(&mut world, holder.credential, 70);
    (world, holder.credential)
}

/// Installs a dentist's certificate for the key in use.
pub(crate) fn renew(world: &mut World, id: CredentialId, serial: u64) {
    let (key, subject) = (world.public_key(id), world.credential(id).subject);
    world.must_order(install(id, world.signing_ca.certify(serial, &key, &subject, "Dentist", |_| {})));
}

fn with_legacy_key() -> (World, CredentialId) {
    let (world, [holder, _]) = World::ready_from(World::generated_in(World::legacy_at(4)));
    (world, holder.credential)
}

pub(crate) fn revocation_of(world: &mut World, credential: CredentialId) -> Order {
    world.approved(OrderCommand::Revoke { credential }, &["op-1", "op-2"])
}

pub(crate) fn state_of(store: &MemoryStore, credential: CredentialId) -> CredentialState {
    store.credential(credential).unwrap().unwrap().state
}

fn plan(disaster: &Disaster, added: &[Order]) -> Result<RecoveryPlan, RecoveryError> {
    disaster.plan(PlanBody { added: added.to_vec(), ..disaster.body(|_| {}) })
}

pub(crate) fn text(disaster: &Disaster) -> String {
    plan(disaster, &[]).unwrap().describe().join("\n")
}

/// Returns what the sites sign of an order.
pub(crate) fn fact(store: &MemoryStore, order: &Order) -> &'static str {
    let questions = [Question::Order(order.body.digest()), Question::Lost(order.body.digest())];
    match answer_all(store, &HolderIndex::default(), &questions).unwrap().unwrap().as_slice() {
        [Answer::Order(progress), Answer::Lost(false)] if progress.is_applied => "applied",
        [Answer::Order(progress), Answer::Lost(true)] if !progress.is_applied => "lost",
        [_, Answer::Lost(false)] => "unknown",
        answers => panic!("{answers:?}"),
    }
}

fn refusal(world: &World, command: Command) -> Option<Refusal> {
    apply_to(&mut world.store.clone(), 2_000, &world.entry(command)).verdict.outcome.err()
}

/// Returns the order as it should be signed, and with each kind of wrong signers.
fn signings(world: &mut World, command: OrderCommand) -> Vec<Order> {
    let right = world.order(command);
    let by =
        |officers: &[&str]| Order { consents: right.consents.clone(), ..world.approve(right.body.clone(), officers) };
    let unconsented = Order { consents: Vec::new(), ..right.clone() };
    let mut forged = right.clone();
    forged.approvals[0].signature.0[0] ^= 1;
    vec![
        by(&["op-1"]),
        by(&["op-1", "op-2"]),
        by(&["so-1"]),
        world.consent(unconsented.clone(), &[1, 2]),
        unconsented,
        forged,
        right,
    ]
}

#[test]
fn plan_authorizes_orders_like_log() {
    const OF_AUTHORITY: [&str; 6] =
        ["approval", "consent", "officer-", "signature-invalid", "revocation-incomplete", "key-rule"];
    for mut disaster in [World::legacy_at(5), World::strict(KeyRules::default())].map(Disaster::after) {
        let mut orders =
            Vec::from_iter(every_kind().into_iter().flat_map(|command| signings(&mut disaster.world, command)));
        let version = registry::log_version(&disaster.world.store).unwrap();
        orders.retain(|order| Command::Order(order.clone()).since() <= version);
        let mut verdicts = Vec::new();
        let mut journal = Vec::new();
        for order in orders {
            let refused = refusal(&disaster.world, Command::Order(order.clone()));
            let is_allowed =
                refused.as_ref().is_none_or(|one| !OF_AUTHORITY.iter().any(|start| one.code().starts_with(start)));
            let case = format!("{}: {refused:?}", order.body.command.kind());
            let fate = order.body.command.spec().recovery;
            disaster.journal.clear();
            match fate {
                RecoveryFate::Applied => {
                    let may_be_added = is_allowed && !matches!(order.body.command, OrderCommand::Retention(_));
                    assert_eq!(plan(&disaster, std::slice::from_ref(&order)).is_ok(), may_be_added, "{case}");
                    disaster.note(&order, LATER);
                    let taken = plan(&disaster, &[]).unwrap().restrictions;
                    assert_eq!(taken.certain.len() + taken.failed_switches.len(), usize::from(is_allowed), "{case}");
                    verdicts.push(is_allowed);
                }
                RecoveryFate::Chained if !is_allowed || refused.is_none() => {
                    disaster.note(&order, LATER);
                    assert_eq!(
                        matches!(plan(&disaster, &[]), Err(RecoveryError::Roster { .. })),
                        !is_allowed,
                        "{case}"
                    );
                }
                RecoveryFate::Chained | RecoveryFate::Lost | RecoveryFate::Superseded => {
                    journal.push(claim(&order, LATER))
                }
            }
        }
        assert!(verdicts.contains(&true) && verdicts.contains(&false));
        // No other kind passes as a restriction, whoever has signed it.
        disaster.journal.clear();
        let (plan, _) = disaster.signed(disaster.body(|offer| offer.journal.restrictions.clone_from(&journal)));
        assert!(plan.restrictions.certain.is_empty() && plan.restrictions.doubtful.is_empty());
    }
}

#[test]
fn no_kind_of_order_that_a_recovery_undid_is_called_applied() {
    for mut disaster in legacy_and_strict() {
        let is_undone = |command: &OrderCommand| !JournalEntry::outlasts_recovery(command);
        let orders =
            Vec::from_iter(every_kind().into_iter().filter(is_undone).map(|command| disaster.world.order(command)));
        let (lost, superseded): (Vec<_>, Vec<_>) =
            orders.into_iter().partition(|order| JournalEntry::records(&order.body.command));
        lost.iter().for_each(|order| disaster.note(order, LATER));
        let world = disaster.recover();
        let expected = Refusal::OrderLost;
        for order in lost {
            assert_eq!(fact(&world.store, &order), "lost");
            for command in
                [post(&world, &order, "op-1"), endorse(&world, &order, &["op-1"], &[]), Command::Order(order)]
            {
                assert_eq!(refusal(&world, command).as_ref(), Some(&expected));
            }
        }
        for order in superseded {
            assert_eq!(fact(&world.store, &order), "unknown");
            assert_ne!(refusal(&world, Command::Order(order)), Some(Refusal::OrderReplayed));
        }
    }
}

#[test]
fn an_order_whose_work_was_unfinished_at_the_point_is_lost() {
    let (mut world, [holder, _]) = World::ready();
    let binding = world.binding_with_notice(holder.credential, &Card::p384(&world.card_ca, 85, |_| {}));
    let orders = [
        world.generation_order(vec![enrolment(71, "queued")], 2048),
        world.order(OrderCommand::Enrol { enrolments: vec![enrolment(72, "open")] }),
        world.order(new_keys(&[73], 2048, "op-1")),
        world.order(binding),
    ];
    for order in &orders {
        world.must(Command::Order(order.clone()));
    }
    let index = world.store.history(holder.credential).unwrap().pop().unwrap().index;
    let mut disaster = Disaster::after(world);
    disaster.note(&orders[3], Some(index));
    assert!(warifu_core::recovery::PointSummary::of(&disaster.point).unwrap().unfinished.contains(&name("open")));
    let world = disaster.recover();
    assert_eq!(
        orders.map(|order| fact(&world.store, &order)),
        ["applied", "lost", "lost", "lost"],
        "the queue keeps its keys"
    );
}

#[test]
fn one_site_cannot_have_an_order_that_holds_called_lost() {
    let (mut world, [holder, Holder { credential, .. }]) = World::ready();
    let earlier = world.applied_order(OrderCommand::EnrolFacility { facility: name("early") });
    world.must_bind_with_notice(holder.credential, &Card::p384(&world.card_ca, 85, |_| {}));
    let pending = world.store.history(holder.credential).unwrap().pop().unwrap().index;
    let mut disaster = Disaster::after(world);
    let orders = [
        earlier,
        disaster.order(OrderCommand::Suspend { credential }),
        disaster.order(OrderCommand::SetMinorityThreshold { allowed: true }),
        disaster.world.order(OrderCommand::Revoke { credential }),
    ];
    let lie = |order: &Order, index| LostOrder {
        digest: order.body.digest(),
        not_after: order.body.not_after,
        index,
        summary: String::new(),
    };
    let lies = Vec::from_iter(orders.iter().map(|order| lie(order, 1_000)).chain([lie(&orders[0], pending)]));
    let store = disaster.state_after(disaster.body(|offer| offer.journal.others.extend(lies.clone())));
    assert_eq!(orders.each_ref().map(|order| fact(&store, order)), ["applied", "applied", "applied", "lost"]);
    // The log would never take this stop, so it gets no receipt.
    let checked = registry::check_stop(&store, disaster.world.now, &StopCommand::Order(orders[3].clone()));
    assert_eq!(checked.unwrap(), Err(Refusal::OrderLost));
}

#[test]
fn an_erasure_that_the_recovered_rule_forbids_is_lost() {
    let mut disaster = Disaster::after(World::strict(KeyRules::default()));
    let through = Period::of(disaster.world.now);
    let erasure = disaster.note_new(OrderCommand::Retention(RetentionOrder::EraseCards { through }), LATER);
    let (store, carried) = disaster.derive(&disaster.signed(disaster.body(|_| {})));
    assert_eq!((fact(&store, &erasure), carried), ("lost", Vec::new()));
}

/// Returns a revocation that no log has seen, and whose officer is removed after the point.
fn with_removed_officer((world, credential): (World, CredentialId)) -> (Disaster, Order, CredentialId) {
    let mut disaster = Disaster::after(world);
    let revocation = revocation_of(&mut disaster.world, credential);
    let removed = &revocation.approvals[0].officer;
    disaster.order(staff(&disaster.world, |officers| officers.retain(|officer| officer.id != *removed)));
    (disaster, revocation, credential)
}

#[test]
fn removed_officers_unproven_revocation_only_suspends() {
    for way in ["added", "held", "claimed", "applied", "applied and added"] {
        let (mut disaster, order, credential) = with_removed_officer(with_rsa_key());
        let holds = way.starts_with("applied");
        if way != "added" {
            disaster.note(&order, LATER.filter(|_| holds));
        }
        let claimed = (way == "claimed").then(|| claim(&order, LATER));
        let mut body = disaster.body(|offer| offer.journal.restrictions.extend(claimed.clone()));
        body.added.extend(way.ends_with("added").then(|| order.clone()));
        let signed = disaster.signed(body);
        let text = signed.0.describe().join("\n");
        let is_named =
            text.split_once("ONLY SUSPEND").is_some_and(|(_, rest)| rest.contains(&order.body.id.to_string()));
        let (store, carried) = disaster.derive(&signed);
        let expected = if holds { CredentialState::Revoked } else { CredentialState::Suspended };
        assert_eq!((state_of(&store, credential), is_named), (expected, !holds), "{way}");
        assert_eq!(store.history(credential).unwrap().pop().unwrap().order, Some(order.body.id), "{way}");
        assert_eq!(matches!(carried[..], [Carried::Applied { .. }, Carried::Suspended { .. }]), !holds, "{way}");
    }
}

#[test]
fn expired_unproven_revocation_only_suspends() {
    let (mut world, credential) = with_rsa_key();
    let order = revocation_of(&mut world, credential);
    world.now = world.now.plus(DAY);
    let mut disaster = Disaster::after(world);
    for expected in [CredentialState::Suspended, CredentialState::Revoked] {
        let body = PlanBody { added: vec![order.clone()], ..disaster.body(|_| {}) };
        assert_eq!(state_of(&disaster.state_after(body.clone()), credential), expected);
        let again = second_plan(&disaster, body).0.restrictions.certain;
        assert_eq!(again.is_empty(), expected == CredentialState::Suspended, "a second recovery judges it otherwise");
        disaster.note(&order, None);
    }
}

#[test]
fn one_journal_makes_no_expired_destruction_final_even_if_f_is_0() {
    let mut world = World::founded_with(two_of_three);
    let order = world.order(OrderCommand::Destroy { credential: [71; 16].into() });
    world.now = order.body.not_after.plus(1);
    world.must_order(OrderCommand::EnrolFacility { facility: name("1310000009") });
    let mut disaster = Disaster::after(world);
    disaster.note(&order, None);
    let held = read(lines(&disaster.journal)).into_extract().restrictions;
    let is_final = |disaster: &Disaster, body| {
        let restrictions = disaster.plan(body).unwrap().restrictions;
        assert_eq!(restrictions.certain.len() + restrictions.doubtful.len(), 1);
        restrictions.doubtful.is_empty()
    };
    assert!(is_final(&disaster, disaster.body(|_| {})), "two journals have it");
    disaster.journal.clear();
    let alone = disaster.body(|offer| offer.journal.restrictions.clone_from(&held));
    assert!(!is_final(&disaster, alone.clone()));
    assert!(is_final(&disaster, PlanBody { log_version: None, ..alone }), "a stored plan is derived as it was");
}

#[test]
fn a_doubtful_revocation_keeps_a_lost_credential_from_coming_back() {
    let late = enrolment(71, "late");
    let (disaster, order, _) = with_removed_officer((World::strict(KeyRules::default()), late.credential));
    let body = PlanBody { added: vec![order], ..disaster.body(|_| {}) };
    let mut world = disaster.recover_by(body);
    let again = world.generation_order(vec![late], 2048);
    world.refuses("the same identifier", "credential-exists", Command::Order(again));
}

#[test]
fn false_copy_neither_redates_nor_hides_an_order() {
    let (world, credential) = with_rsa_key();
    let mut disaster = Disaster::after(world);
    let mut order = disaster.order(OrderCommand::Suspend { credential });
    order.approvals.clear();
    let entry = JournalEntry::of_order(&disaster.point, order.clone(), LATER).unwrap();
    let lie = read(vec![Some(JournalLine { number: 1, at: UnixMillis(u64::MAX), entry })]).into_extract();
    let body = disaster.body(|offer| offer.journal = lie.clone());
    let (plan, _) = disaster.signed(PlanBody { accepts_future_time: [node(1)].into(), ..body });
    assert_eq!((plan.time_of(&order), plan.restrictions.ignored.len()), (plan.point.at, 0));
}

#[test]
fn plan_shows_full_restrictions_with_roster_difference() {
    let (mut disaster, revocation, _) = with_removed_officer(with_rsa_key());
    disaster.order(NO_CARDS);
    let text = text(&disaster);
    let names_removed =
        |line: &str| line.trim_start().starts_with("- ") && line.contains(revocation.approvals[0].officer.as_str());
    assert!(text.lines().any(names_removed) && !text.contains("op-2"), "{text}");
    assert!(text.contains("DO NOT KEEP cards' certificates"), "{text}");
    assert!(
        text.contains(&format!("Orders after {} are in no offered journal", disaster.point.time().unwrap())),
        "{text}"
    );
    let added = plan(&disaster, &[revocation]).unwrap().describe().concat();
    assert!(added.contains("of an unknown time") && !text.contains("of an unknown time"), "{added}");
}

#[test]
fn carried_order_time_is_clamped_to_recovery_window() {
    let (world, credential) = with_rsa_key();
    let mut disaster = Disaster::after(world);
    let point = disaster.world.now;
    let order = disaster.order(OrderCommand::Suspend { credential });
    let entry = disaster.journal.remove(0);
    disaster.world.now = point.plus(99);
    for (at, expected) in [(point.plus(7), 7), (UnixMillis(0), 0), (UnixMillis(u64::MAX), 100)] {
        let journal = read(vec![Some(JournalLine { number: 1, at, entry: entry.clone() })]).into_extract();
        let mut body = disaster.body(|offer| offer.journal = journal.clone());
        body.accepts_future_time.insert(node(1));
        let (store, carried) = disaster.derive(&disaster.signed(body));
        let event = store.history(credential).unwrap().pop().unwrap();
        let entry = Box::new(LogEntry::new(point.plus(expected), Command::Order(order.clone())));
        assert!(event.at == entry.at && is_carried(event.index), "{event:?}");
        assert_eq!(carried, [Carried::Applied { index: event.index, entry }]);
    }
}

#[test]
fn only_a_stored_plan_of_a_legacy_cluster_follows_version_4() {
    for (mut disaster, stored) in legacy_and_strict().into_iter().zip(["applied", "lost"]) {
        let order = disaster.order(OrderCommand::EnrolFacility { facility: name("late") });
        let fact_after = |body| fact(&disaster.state_after(body), &order);
        assert_eq!(fact_after(of_version_4(&disaster)), stored);
        assert_eq!(fact_after(disaster.body(|offer| offer.journal.others.clear())), "lost");
    }
}

#[test]
fn version_4_plan_keeps_version_4_order_rules() {
    for is_added in [true, false] {
        let (mut world, credential) = with_legacy_key();
        let queued = world.generation_order(vec![enrolment(71, "queued")], 2048);
        world.must(Command::Order(queued.clone()));
        let (mut disaster, order, _) = with_removed_officer((world, credential));
        if !is_added {
            disaster.note(&order, None);
        }
        let mut body = of_version_4(&disaster);
        body.added.extend(is_added.then_some(order));
        let signed = disaster.signed(body);
        let (store, _) = disaster.derive(&signed);
        assert_eq!(state_of(&store, credential), CredentialState::Revoked);
        assert_eq!(store.history(credential).unwrap().pop().unwrap().at, signed.0.body.at);
        assert_eq!([fact(&store, &queued), fact(&store, &signed.0.chain.orders()[0])], ["applied", "unknown"]);
    }
}

#[test]
fn only_new_plan_starts_log_at_newest_version() {
    for (world, stored) in [(World::legacy_at(4), 4), (World::strict_at_5(), 5)] {
        let disaster = Disaster::after(world);
        let version_after = |body| registry::log_version(&disaster.state_after(body)).unwrap();
        assert_eq!(version_after(disaster.body(|_| {})), LOG_ENTRY_VERSION);
        assert_eq!(version_after(of_version_4(&disaster)), stored);
    }
}

#[test]
fn no_site_consents_to_a_plan_of_another_version() {
    let disaster = Disaster::after(World::founded());
    let checked = |log_version| {
        let plan = disaster.plan(PlanBody { log_version, ..disaster.body(|_| {}) })?;
        plan.check_journal(node(1), &Journals::default().into_extract())
    };
    assert_eq!(checked(Some(LOG_ENTRY_VERSION)), Ok(()));
    for earlier in [None, Some(5)] {
        assert_eq!(checked(earlier), Err(RecoveryError::PlanOutdated));
    }
    let version = LOG_ENTRY_VERSION + 1;
    assert_eq!(checked(Some(version)), Err(RecoveryError::PlanTooNew { version }));
}

/// Returns what a site reads after a recovery, if it has only the plan's own journal.
fn journals_after(disaster: &Disaster, body: PlanBody) -> Journals {
    let (plan, file) = disaster.signed(body);
    let chain = plan.signed_chain(&disaster.world.genesis, &file).unwrap();
    read(plan.journal_lines(&chain).into_iter().map(Some).collect())
}

/// Returns a second plan from the same point.
pub(crate) fn second_plan(disaster: &Disaster, first: PlanBody) -> (RecoveryPlan, PlanFile) {
    let journal = journals_after(disaster, first).into_extract();
    let third = |site: u8| successor(&disaster.world, site, 40);
    let mut body = disaster.body(|_| {});
    for (offer, site) in body.offers.iter_mut().zip(1..) {
        let successor = Some(entry_of(&third(site), 70));
        let journal = Extract { next_keys: offer.body.journal.next_keys.clone(), ..journal.clone() };
        *offer = disaster.successor(site).sign(RecoveryOffer { successor, journal, ..offer.body.clone() });
    }
    let (plan, file) = disaster.signed(body);
    let consents = (1..=3).flat_map(|site| plan.consent(&file, &disaster.successor(site), &third(site))).collect();
    (plan, PlanFile { consents, ..file })
}

#[test]
fn second_recovery_keeps_decisions_of_first() {
    let (mut disaster, revocation, credential) = with_removed_officer(with_rsa_key());
    let lost = disaster.note_new(OrderCommand::EnrolFacility { facility: name("lost-clinic") }, LATER);
    let second = second_plan(&disaster, PlanBody { added: vec![revocation], ..disaster.body(|_| {}) });
    let (store, _) = disaster.derive(&second);
    assert_eq!((fact(&store, &lost), state_of(&store, credential)), ("lost", CredentialState::Suspended));
    let text = second.0.describe();
    assert!(text.len() < 36 && !text.concat().contains("lost-clinic"), "{text:#?}");
}

#[test]
fn retention_rule_with_retired_consents_needs_t_journals() {
    let mut disaster = Disaster::after(World::strict(KeyRules::default()));
    disaster.order(NO_CARDS);
    let (second, _) = second_plan(&disaster, disaster.body(|_| {}));
    assert_eq!(second.restrictions.certain.len(), 1);
    let mut body = second.body;
    let mut without = body.offers[0].body.clone();
    without.journal.restrictions.clear();
    body.offers[0] = disaster.successor(1).sign(without);
    let restrictions = disaster.plan(body).unwrap().restrictions;
    assert_eq!((restrictions.certain.len(), restrictions.doubtful.len()), (0, 1));
}

#[test]
fn an_offer_that_knows_nothing_of_an_earlier_recovery_is_named_so() {
    let [_, disaster] = legacy_and_strict();
    let mut body = second_plan(&disaster, disaster.body(|_| {})).0.body;
    body.offers[0] = disaster.body(|_| {}).offers.remove(0);
    assert_eq!(disaster.plan(body).err(), Some(RecoveryError::RetiredStore { site: node(1) }));
}

#[test]
fn point_before_a_recovery_needs_the_whole_later_journal() {
    use JournalEntry::{Begin, Covers};
    let [_, disaster] = legacy_and_strict();
    let start = plan(&disaster, &[]).unwrap().index();
    assert_eq!([0, start + 1].map(JournalEntry::of_recovered_store), [None, None]);
    let file = [Begin, JournalEntry::of_recovered_store(start).unwrap(), Begin];
    // The file is missing, was begun again, is whole, or has a gap.
    for length in 0..=file.len() {
        let mut journals = journals_after(&disaster, disaster.body(|_| {}));
        journals.read(lines(&[Begin, Covers { point: 7, line: 1 }]));
        journals.read(lines(&file[..length]));
        assert_eq!((journals.covers(7), journals.reaches(start + 7)), (length == 2, true), "{length}");
    }
    assert!(!Journals::default().reaches(start + 7));
}

/// Returns a stored plan in which site 1 has offered as version 4 did.
fn of_version_4(disaster: &Disaster) -> PlanBody {
    PlanBody { log_version: None, ..disaster.body(|offer| offer.journal.others.clear()) }
}

#[test]
fn a_plan_of_version_4_calls_no_order_lost() {
    let (mut world, [holder, other]) = World::ready_from(World::generated_in(World::legacy_at(4)));
    let binding = world.binding_with_notice(holder.credential, &Card::p384(&world.card_ca, 85, |_| {}));
    let binding = world.applied_order(binding);
    let index = world.store.history(holder.credential).unwrap().pop().unwrap().index;
    // Version 4 reads an order that an earlier recovery has lost as applied.
    let lost = world.order(OrderCommand::Suspend { credential: other.credential });
    world.put(registry::table::ORDER, lost.body.digest().as_ref(), Vec::new());
    let erasure = world.order(OrderCommand::Retention(RetentionOrder::EraseCards { through: Period::of(world.now) }));
    let mut disaster = Disaster::after(world);
    disaster.note(&binding, Some(index));
    disaster.note(&erasure, LATER);
    disaster.note(&lost, LATER);
    let store = disaster.state_after(of_version_4(&disaster));
    assert_eq!([fact(&store, &binding), fact(&store, &erasure)], ["applied"; 2]);
    assert_eq!(state_of(&store, other.credential), CredentialState::Active);
}

#[test]
fn version_4_plan_does_not_record_doubtful_order() {
    let (disaster, order, credential) = with_removed_officer(with_legacy_key());
    let mut body = disaster.body(|offer| {
        offer.journal.others.clear();
        offer.journal.restrictions.push(claim(&order, LATER));
    });
    body.log_version = None;
    let store = disaster.state_after(body.clone());
    assert_eq!(state_of(&store, credential), CredentialState::Suspended);
    assert_ne!(store.history(credential).unwrap().pop().unwrap().order, Some(order.body.id));
    assert_eq!(journals_after(&disaster, body).into_extract().restrictions.len(), 0);
}

#[test]
fn version_4_plan_takes_retention_rule_from_fewer_journals() {
    let mut disaster = Disaster::after(with_legacy_key().0);
    disaster.order(NO_CARDS);
    let mut body = second_plan(&disaster, of_version_4(&disaster)).0.body;
    body.log_version = None;
    let mut without = body.offers[0].body.clone();
    without.journal.restrictions.clear();
    without.journal.others.clear();
    body.offers[0] = disaster.successor(1).sign(without);
    assert_eq!(disaster.plan(body).unwrap().restrictions.certain.len(), 1);
}
