//! Recovery plans, and the state that follows from them.

use serde_json::{Value, json};
use warifu_core::identity::NodeIdentity;
use warifu_core::recovery::{
    JournalEntry, JournalLine, Journals, OfferedPoint, PlanBody, PlanFile, PointSummary, RecoveryError, RecoveryOffer,
    RecoveryPlan, Restriction,
};
use warifu_core::recovery_reads::{CrlNumbers, ready_keys};
use warifu_core::registry::{self, Carried, GenerationReads as _, MemoryStore, Registry as _, state_root};
use warifu_protocol::wire::CredentialState;
use warifu_protocol::{
    ClusterId, Command, CredentialId, Enrolment, KeyRules, LOG_ENTRY_VERSION, NodeEntry, Order, OrderCommand, Refusal,
    Sha256, StopCommand, TerminalId, UnixMillis, chain_hash,
};
use warifu_testkit::{DAY, DESK, Holder, World, identity, name, node, node_entry_of, node_key, rebuilt_root};

use crate::roster::{replacement, staff};
use crate::support::Steps as _;

/// A cluster after its last backup point. Sites 2 and 3 journal its orders, and site 1 hides them.
pub(crate) struct Disaster {
    pub(crate) world: World,
    pub(crate) point: MemoryStore,
    pub(crate) journal: Vec<JournalEntry>,
}

pub(crate) fn lines(entries: &[JournalEntry]) -> Vec<Option<JournalLine>> {
    entries
        .iter()
        .cloned()
        .zip(1..)
        .map(|(entry, number)| Some(JournalLine { number, at: UnixMillis(1), entry }))
        .collect()
}

pub(crate) fn read(lines: Vec<Option<JournalLine>>) -> Journals {
    let mut journals = Journals::default();
    journals.read(lines);
    journals
}

/// A site on a new store, whose identity key has the number `seed` + `site`.
pub(crate) fn successor(world: &World, site: u8, seed: u8) -> NodeIdentity {
    NodeIdentity::new(node(site), world.cluster(), node_key(seed + site))
}

/// The roster's entry for it, whose other keys have the number `seed` + its own.
pub(crate) fn entry_of(site: &NodeIdentity, seed: u8) -> NodeEntry {
    NodeEntry { identity: site.public_key(), ..node_entry_of(site.node(), seed + site.node().get()) }
}

/// An offer's claim that the log had this order at `index`, or that the site held it.
pub(crate) fn claim(order: &Order, index: Option<u64>) -> Restriction {
    Restriction { order: order.clone(), index, summary: String::new() }
}

impl Disaster {
    pub(crate) fn after(mut world: World) -> Self {
        world.open_point(1);
        Self { point: world.store.clone(), world, journal: Vec::new() }
    }

    pub(crate) fn order(&mut self, command: OrderCommand) -> Order {
        let order = self.world.applied_order(command);
        self.note(&order, Some(self.world.entries.len() as u64));
        order
    }

    /// Journals an order that the world's log has not applied, as held or as applied at `index`.
    pub(crate) fn note_new(&mut self, command: OrderCommand, index: Option<u64>) -> Order {
        let order = self.world.order(command);
        self.note(&order, index);
        order
    }

    pub(crate) fn switch(&mut self, credential: CredentialId) -> Order {
        let command = self.world.switch_command(credential);
        self.order(command)
    }

    pub(crate) fn note(&mut self, order: &Order, index: Option<u64>) {
        self.journal.push(if JournalEntry::records(&order.body.command) {
            JournalEntry::of_order(&self.world.store, order.clone(), index).unwrap()
        } else {
            let earlier = self.journal.iter().filter(|entry| matches!(entry, JournalEntry::Roster { .. })).count();
            JournalEntry::Roster { revision: earlier as u64 + 1, order: order.clone(), consents: Vec::new() }
        });
    }

    pub(crate) fn successor(&self, site: u8) -> NodeIdentity {
        successor(&self.world, site, 20)
    }

    /// `edit` changes the offer of site 1.
    pub(crate) fn body(&self, edit: impl Fn(&mut RecoveryOffer)) -> PlanBody {
        let (cluster, point) = (self.world.cluster(), PointSummary::of(&self.point).unwrap());
        let offer = |site| {
            let successor = Some(entry_of(&self.successor(site), 90));
            let mut journal = read(lines(if site == 1 { &[] } else { &self.journal })).into_extract();
            journal.add_next_keys(ready_keys(&self.point).unwrap(), point.index);
            let points = vec![OfferedPoint { shares: point.keys, point: point.clone(), is_journalled: true }];
            let mut offer = RecoveryOffer { cluster, made_at: self.world.now, successor, points, journal };
            if site == 1 {
                edit(&mut offer);
            }
            identity(cluster, site).sign(offer)
        };
        PlanBody::new(self.world.now.plus(1), (1..=3).map(offer).collect())
    }

    pub(crate) fn plan(&self, body: PlanBody) -> Result<RecoveryPlan, RecoveryError> {
        RecoveryPlan::of(&self.world.genesis, body)
    }

    pub(crate) fn signed(&self, body: PlanBody) -> (RecoveryPlan, PlanFile) {
        let plan = self.plan(body.clone()).unwrap();
        let orders = Vec::from_iter(plan.replacements().map(|order| self.world.officers.approve(order.clone(), &[])));
        let approvals =
            (0..2).map(|officer| orders.iter().map(|order| order.approvals[officer].clone()).collect()).collect();
        let file = PlanFile { plan: body, approvals, consents: Vec::new() };
        let consents = (1..=3)
            .flat_map(|site| plan.consent(&file, &identity(self.world.cluster(), site), &self.successor(site)))
            .collect();
        (plan, PlanFile { consents, ..file })
    }

    /// Turns `store` into the recovered state, unless it is not the plan's point.
    fn derive_in(&self, store: &mut MemoryStore, (plan, file): &(RecoveryPlan, PlanFile)) -> Option<Vec<Carried>> {
        let chain = plan.signed_chain(&self.world.genesis, file).unwrap();
        chain.check_pin(chain_hash(self.world.cluster(), &[])).unwrap();
        let write = |store: &mut MemoryStore, changes: &_| {
            store.write(changes);
            Ok(())
        };
        registry::recover(store, write, plan, &chain).ok()
    }

    pub(crate) fn derive(&self, signed: &(RecoveryPlan, PlanFile)) -> (MemoryStore, Vec<Carried>) {
        let mut store = self.point.clone();
        let carried = self.derive_in(&mut store, signed).unwrap();
        (store, carried)
    }

    pub(crate) fn state_after(&self, body: PlanBody) -> MemoryStore {
        self.derive(&self.signed(body)).0
    }

    pub(crate) fn recover_by(mut self, body: PlanBody) -> World {
        self.world.store = self.state_after(body);
        assert_eq!(state_root::root(&self.world.store).unwrap(), rebuilt_root(&self.world.store));
        self.world.now = self.world.now.plus(1);
        self.world
    }

    pub(crate) fn recover(self) -> World {
        let body = self.body(|_| {});
        self.recover_by(body)
    }
}

#[test]
fn later_restrictions_hold_though_one_site_hides_them() {
    use CredentialState::{Certified, Destroyed, Revoked, Suspended};
    for case in 0..5 {
        let (world, [Holder { credential, .. }, other]) = World::ready();
        let card = world.credential(credential).authenticators[0].card;
        let (command, state) = [
            (OrderCommand::Revoke { credential }, Revoked),
            (OrderCommand::Destroy { credential }, Destroyed),
            (OrderCommand::Suspend { credential }, Suspended),
            (OrderCommand::UnbindAuthenticator { credential, card }, Certified),
            (OrderCommand::SuspendBinding { credential, card }, Certified),
        ][case]
            .clone();
        let mut disaster = Disaster::after(world);
        // Its officer is removed afterwards.
        let removed = disaster.order(command).approvals[0].officer.clone();
        disaster.order(staff(&disaster.world, |all| all.retain(|officer| officer.id != removed || state == Destroyed)));
        let officers = disaster.world.store.cluster().unwrap().officers;
        let world = disaster.recover();
        assert_eq!((world.credential(credential).state, world.store.cluster().unwrap().officers), (state, officers));
        let holders = world.store.store_numbers().unwrap().share_nodes(&world.credential(other.credential).share_nodes);
        assert_eq!(holders, [1, 2, 3].map(node));
    }
}

#[test]
fn refused_or_undone_orders_do_not_return() {
    let (mut world, [Holder { credential, .. }, _]) = World::ready();
    let expired = world.order(OrderCommand::Suspend { credential });
    let [destruction, no_stop] =
        [OrderCommand::Destroy { credential }, OrderCommand::RetireTerminal { terminal: DESK }]
            .map(|command| world.order(command));
    world.now = world.now.plus(DAY);
    let undone = world.applied_order(OrderCommand::Suspend { credential });
    world.must_order(OrderCommand::Resume { credential });
    let [refused, mut forged, mut foreign] = [(); 3].map(|()| world.order(OrderCommand::Revoke { credential }));
    forged.approvals[0].signature.0[0] ^= 1;
    foreign.body.cluster = ClusterId::new([9; 32]);
    let foreign = world.officers.approve(foreign.body, &[]);
    let grant = world.order(OrderCommand::EnrolFacility { facility: name("late") });
    let mut disaster = Disaster::after(world);
    disaster.note(&expired, Some(u64::MAX));
    [&undone, &refused, &forged, &foreign, &grant, &no_stop].into_iter().for_each(|order| disaster.note(order, None));
    disaster.journal.push(JournalEntry::HoldEnded { stop: StopCommand::Order(refused).id(), applied: None });
    let held = claim(&destruction, None);
    let (plan, _) = disaster.signed(disaster.body(|offer| offer.journal.restrictions.push(held.clone())));
    assert_eq!((plan.restrictions.certain.len(), plan.restrictions.doubtful), (1, vec![held]));
    let world = disaster.recover();
    assert_eq!(world.credential(credential).state, CredentialState::Active);
    assert_eq!(world.store.facility(&name("late")).unwrap(), None);
}

#[test]
fn nothing_of_the_lost_log_can_be_used_again() {
    let (mut world, [holder, other]) = World::ready();
    let session = world.must_open(holder.credential, &holder.card);
    world.must_order(OrderCommand::Suspend { credential: other.credential });
    let queued = Enrolment { credential: CredentialId::new([7; 16]), holder: name("queued"), ..holder.enrolment() };
    let order = world.generation_order(vec![queued.clone()], 2048);
    world.must(Command::Order(order));
    let mut disaster = Disaster::after(world);
    let resumption = disaster.world.order(OrderCommand::Resume { credential: other.credential });
    let login = disaster.world.login(holder.credential, &holder.card);
    let facility = disaster.order(OrderCommand::EnrolFacility { facility: name("late") });
    let (terminal, desk) = (TerminalId::new([7; 16]), disaster.point.terminal(DESK).unwrap().unwrap());
    let enrol_terminal = OrderCommand::EnrolTerminal { terminal, facility: desk.facility, key: desk.key };
    disaster.order(enrol_terminal.clone());
    disaster.order(OrderCommand::RetireTerminal { terminal });
    disaster.note_new(OrderCommand::Revoke { credential: queued.credential }, None);
    let signed = disaster.signed(disaster.body(|_| {}));
    assert!(disaster.derive_in(&mut disaster.world.store.clone(), &signed).is_none(), "that is another registry");

    let mut world = disaster.recover();
    assert!(world.session(session).closed && world.store.generation().unwrap().queued == 0);
    assert_eq!(world.store.dealing_epoch().unwrap().0, 1 << 24);
    world.refuses("an order that no journal has", "object-version-moved", Command::Order(resumption));
    world.refuses("a lost order", "order-lost", Command::Order(facility));
    world.refuses_order("a retired terminal", "terminal-exists", enrol_terminal);
    world.refuses_order("a revoked credential", "credential-exists", OrderCommand::Enrol { enrolments: vec![queued] });
    world.refuses_login("before the CRLs", "crl-stale", holder.credential, &holder.card);
    world.renew_lists(1);
    world.refuses("an old statement", "statement-times", Command::SessionOpened(login));
    world.must_open(holder.credential, &holder.card);
}

#[test]
fn offers_that_do_not_fit_together_give_no_plan() {
    let mut disaster = Disaster::after(World::ready_from(World::generated_in(World::unconverted())).0);
    let [fourth, fifth] = [4, 5].map(|site| disaster.world.order(replacement(site, 1)));
    disaster.note(&fifth, None);
    let changed = |change: &dyn Fn(&mut PlanBody)| {
        let mut body = disaster.body(|_| {});
        change(&mut body);
        body
    };
    for (body, text) in [
        (changed(&|body| body.offers.truncate(2)), "needs 3"),
        (changed(&|body| body.offers[1] = body.offers[0].clone()), "two offers"),
        (changed(&|body| body.offers[1].body.journal.roster.clear()), "site 2 was changed"),
        (changed(&|body| body.is_drill = true), "not for a drill"),
        (changed(&|body| body.added.push(fourth.clone())), "cannot be added"),
        (disaster.body(|offer| offer.successor = None), "is for a drill"),
        (disaster.body(|offer| offer.cluster = ClusterId::new([9; 32])), "another cluster"),
        (disaster.body(|offer| offer.made_at = offer.made_at.plus(DAY)), "correct the clocks"),
        (disaster.body(|offer| offer.points[0].is_journalled = false), "only 2 of 3 journals"),
        (disaster.body(|offer| offer.points[0].shares = 1), "with 1 of 2 keys"),
        (disaster.body(|offer| offer.points[0].point.root = Sha256::new([1; 32])), "no backup point"),
        (disaster.body(|offer| offer.journal.roster = vec![fourth.clone()]), "contradict"),
    ] {
        let error = disaster.plan(body).map(drop).expect_err(text).to_string();
        assert!(error.contains(text), "{text}: {error}");
    }
}

#[test]
fn plan_needs_full_authorization_with_every_journal() {
    let mut disaster = Disaster::after(World::ready_from(World::generated_in(World::unconverted())).0);
    let (_, other) = disaster.signed(PlanBody { replaces: vec![Sha256::new([1; 32])], ..disaster.body(|_| {}) });
    let ((plan, file), genesis) = (disaster.signed(disaster.body(|_| {})), disaster.world.genesis.clone());
    for (approvals, consents, text) in [
        (&file.approvals[..1], &file.consents[..], "approvals"),
        (&other.approvals, &file.consents, "approvals"),
        (&[file.approvals[0].clone(), file.approvals[1].clone(), Vec::new()], &file.consents, "approvals"),
        (&file.approvals, &other.consents, "consent of site 1"),
        (&file.approvals, &file.consents[1..], "consent of site 1"),
        (&file.approvals, &file.consents[..12], "consent of site 3"),
        (&[file.approvals[1].clone(), file.approvals[0].clone()], &file.consents, "consent of site 1"),
    ] {
        let file = PlanFile { approvals: approvals.to_vec(), consents: consents.to_vec(), ..file.clone() };
        assert!(plan.signed_chain(&genesis, &file).unwrap_err().to_string().contains(text), "{text}");
    }
    assert_eq!(file.clone().merge(other), Err(RecoveryError::OtherPlan));
    disaster.world.now = disaster.world.now.plus(2);
    disaster.world.refuses("in a live log", "order-expired", Command::Order(plan.approved(&file).unwrap().remove(0)));

    // Officers sign a replacement that they never submit.
    disaster.note_new(replacement(5, 1), None);
    let grown = read(lines(&disaster.journal)).into_extract();
    assert_eq!(plan.check_journal(node(2), &grown), Err(RecoveryError::JournalChanged));
    let (plan, _) = disaster.signed(disaster.body(|offer| offer.journal.has_consent_rule = false));
    let checked = plan.check_journal(node(1), &plan.offer(node(1)).unwrap().journal);
    assert!(checked.is_err(), "a site takes no replacement without consent, whatever its journal says of the rule");
}

#[test]
fn a_journal_covers_a_point_unless_a_later_line_is_missing() {
    use JournalEntry::{Begin, ConsentRule as Any, Covers};
    let whole = lines(&[Begin, Any, Any, Any, Covers { point: 7, line: 3 }, Any, Any]);
    for place in 0..whole.len() {
        let (mut damaged, mut retried) = (whole.clone(), whole.clone());
        damaged[place] = None;
        assert_eq!(read(damaged).covers(7), place < 2, "{place}");
        retried.splice(place..place, [whole[place].clone(), None]);
        assert!(read(retried).covers(7), "{place}");
    }
    assert!(!read(lines(&[Begin, Covers { point: 7, line: 1 }, Begin])).covers(7));
}

#[test]
fn card_or_facility_ended_after_point_stays_stopped() {
    let (mut world, [Holder { credential, card, .. }, _]) = World::certified();
    let (binding, facility) = (world.binding(credential, &card, None), name("late"));
    let mut disaster = Disaster::after(world);
    disaster.order(binding.clone());
    disaster.order(OrderCommand::SuspendBinding { credential, card: card.hash() });
    disaster.order(OrderCommand::EnrolFacility { facility: facility.clone() });
    disaster.order(OrderCommand::EndFacility { facility: facility.clone() });
    let mut world = disaster.recover();
    world.renew_lists(2);
    world.must_order(binding);
    assert_eq!(world.credential(credential).state, CredentialState::Certified);
    assert!(registry::facility_ended_at(&world.store, &facility).unwrap().is_some());
}

#[test]
fn crl_superseded_after_point_is_refused() {
    let mut disaster = Disaster::after(World::ready().0);
    let [older, newest] = [2, 3].map(|number| disaster.world.card_ca.crl(number, disaster.world.now, &[]));
    disaster.world.must_load_list(&newest, 3);
    let mut numbers = CrlNumbers::default();
    disaster.journal = numbers.update(&disaster.world.store).unwrap();
    assert_eq!(numbers.update(&disaster.world.store).unwrap(), []);
    let honest = read(lines(&disaster.journal)).into_extract().crls;
    let lie = Vec::from_iter(honest.iter().map(|(place, _)| (*place, 99.into()))).repeat(2);

    let body = disaster.body(|offer| offer.journal.crls.clone_from(&lie));
    let mut world = disaster.recover_by(body);
    assert_eq!(world.load_list(&older, 2).outcome, Err(Refusal::CrlOlder));
    world.must_load_list(&newest, 3);
}

#[test]
fn a_point_from_before_the_conversion_recovers_a_strict_cluster() {
    let (world, [Holder { credential, .. }, _]) = World::ready_from(World::generated_in(World::legacy_at(4)));
    let mut disaster = Disaster::after(world);
    disaster.world.upgrade();
    disaster.order(OrderCommand::Revoke { credential });
    disaster.order(OrderCommand::MakeStrict(disaster.world.conversion()));
    let rules = KeyRules { imports: false, ..KeyRules::default() };
    disaster.order(OrderCommand::SetKeyRules { rules });

    let mut world = disaster.recover();
    let cluster = world.store.cluster().unwrap();
    assert_eq!((cluster.key_rules(), registry::log_version(&world.store).unwrap()), (rules, LOG_ENTRY_VERSION));
    assert_eq!(*world.roster_chain().cluster(), cluster);
    assert_eq!(world.credential(credential).state, CredentialState::Revoked);
    world.refuses_order("officers alone", "consents-missing", replacement(5, 1));
}

#[test]
fn a_strict_plan_takes_no_offer_with_an_unconsented_replacement() {
    let mut disaster = Disaster::after(World::strict(KeyRules::default()));
    let forged = disaster.world.order(replacement(5, 1));
    let body = disaster.body(|offer| offer.journal.roster = vec![forged.clone()]);
    assert!(matches!(disaster.plan(body), Err(RecoveryError::Roster { .. })));
    assert!(disaster.recover().roster_chain().cluster().is_strict());
}

/// Returns a converted cluster whose sites still held one operator's revocation at the point.
fn with_overtaken_revocation() -> (Disaster, Order, CredentialId) {
    let (mut world, [Holder { credential, .. }, _]) = World::ready_from(World::generated_in(World::unconverted()));
    let revocation = world.approved(OrderCommand::Revoke { credential }, &["op-1"]);
    world.convert();
    let chain = world.roster_chain();
    let mut disaster = Disaster::after(world);
    disaster.note(&chain.orders()[0], None);
    disaster.note(&revocation, None);
    (disaster, revocation, credential)
}

#[test]
fn a_held_revocation_that_the_conversion_overtook_suspends() {
    let (disaster, _, credential) = with_overtaken_revocation();
    assert_eq!(disaster.recover().credential(credential).state, CredentialState::Suspended);
}

#[test]
fn a_held_revocation_that_got_its_second_approval_holds() {
    let (mut disaster, held, credential) = with_overtaken_revocation();
    let completed = disaster.world.approve(held.body, &["op-1", "op-2"]);
    disaster.note(&completed, Some(1_000));
    assert_eq!(disaster.recover().credential(credential).state, CredentialState::Revoked);
}

/// Returns the JSON pointers of all values.
fn pointers(value: &Value, own: &str) -> Vec<String> {
    let children: Vec<_> = match value {
        Value::Array(items) => items.iter().enumerate().map(|(place, item)| (place.to_string(), item)).collect(),
        Value::Object(fields) => fields.iter().map(|(name, field)| (name.clone(), field)).collect(),
        _ => Vec::new(),
    };
    let below = children.into_iter().flat_map(|(name, child)| pointers(child, &format!("{own}/{name}")));
    below.chain([own.to_owned()]).collect()
}

#[test]
fn single_site_offer_cannot_undo_revocation() {
    let (world, [Holder { credential, .. }, other]) = World::ready();
    let mut disaster = Disaster::after(world);
    disaster.order(OrderCommand::Revoke { credential });
    disaster.order(OrderCommand::EnrolFacility { facility: name("late") });
    let journal = read(lines(&disaster.journal)).into_extract();
    let honest = json!(disaster.body(|offer| offer.journal = journal.clone()).offers[0].body);
    let mut recovered = 0;
    for pointer in pointers(&honest, "") {
        let twice = honest.pointer(&pointer).and_then(Value::as_array).map(|items| [&items[..], items].concat());
        for value in [json!(0), json!(u64::MAX), json!(true), json!(false), json!(""), json!([]), json!(twice)] {
            let mut changed = honest.clone();
            *changed.pointer_mut(&pointer).unwrap() = value;
            let Ok(lie) = serde_json::from_value::<RecoveryOffer>(changed) else { continue };
            let body = disaster.body(|offer| *offer = lie.clone());
            if disaster.plan(body.clone()).is_ok_and(|plan| !plan.describe().is_empty()) {
                let store = disaster.state_after(body);
                let states = [credential, other.credential].map(|id| store.credential(id).unwrap().unwrap().state);
                assert_eq!(states, [CredentialState::Revoked, CredentialState::Active], "{pointer}");
                recovered += 1;
            }
        }
    }
    assert!(recovered > 20, "{recovered}");
}
