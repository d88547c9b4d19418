//! Recoveries from a log whose time is in the future.

use warifu_core::recovery::{
    Extract, JournalEntry, JournalLine, Journals, LostOrder, OfferedPoint, PlanBody, PointSummary, RecoveryError,
    RecoveryOffer, RecoveryPlan, accepted_future, journal_start,
};
use warifu_core::registry::{
    GenerationReads as _, GenerationRecord, MemoryStore, Registry as _, crls_after, encode, handovers, table,
};
use warifu_protocol::generation::AbandonedKeys;
use warifu_protocol::wire::CredentialState::{Active, Destroyed, Revoked, Suspended};
use warifu_protocol::{Command, CredentialId, Order, OrderCommand, UnixMillis};
use warifu_testkit::{Card, DAY, DESK, HOUR, NOW, TestSigner, World, identity, name, node};

use crate::recovery::{Disaster, entry_of, successor};
use crate::recovery_orders::{fact, revocation_of};
use crate::support::{Steps as _, policy};

/// The time to which the clocks jump.
const FUTURE: UnixMillis = NOW.plus(30 * DAY);
/// The true time of the plan.
const TODAY: UnixMillis = NOW.plus(HOUR / 2);

/// A cluster whose clocks jump. Sites 1 to 3 have all its points, and journal each order at the time of their clocks.
struct Jump {
    world: World,
    points: Vec<MemoryStore>,
    lines: Vec<JournalLine>,
}

impl Jump {
    const fn of(world: World) -> Self {
        Self { world, points: Vec::new(), lines: Vec::new() }
    }

    fn back_up(&mut self) {
        self.world.open_point(self.points.len() as u8 + 1);
        self.points.push(self.world.store.clone());
    }

    /// Makes a point at the true time if one is to survive, and lets the clocks jump.
    fn jump(&mut self, keeps_earlier_point: bool) {
        if keeps_earlier_point {
            self.back_up();
        }
        self.world.now = FUTURE;
    }

    fn order(&mut self, command: OrderCommand) -> Order {
        let order = self.world.applied_order(command);
        self.note(&order, Some(self.world.entries.len() as u64));
        order
    }

    fn note(&mut self, order: &Order, index: Option<u64>) {
        let entry = JournalEntry::of_order(&self.world.store, order.clone(), index).unwrap();
        self.lines.push(JournalLine { number: self.lines.len() as u64 + 1, at: self.world.now, entry });
    }

    /// Corrects the clocks, and returns the sites' offers in a plan that accepts their times. `edit` changes each offer.
    fn body_with(&mut self, edit: impl Fn(u8, &mut RecoveryOffer)) -> PlanBody {
        self.world.now = TODAY;
        let offered = |store: &MemoryStore| {
            let point = PointSummary::of(store).unwrap();
            OfferedPoint { shares: point.keys, point, is_journalled: true }
        };
        let points = Vec::from_iter(self.points.iter().map(offered));
        let mut journals = Journals::since(journal_start(&points[0].point, &[], TODAY));
        journals.read(self.lines.iter().cloned().map(Some));
        let (cluster, journal) = (self.world.cluster(), journals.into_extract());
        let offer = |site| {
            let successor = Some(entry_of(&successor(&self.world, site, 20), 90));
            let mut offer =
                RecoveryOffer { cluster, made_at: TODAY, successor, points: points.clone(), journal: journal.clone() };
            edit(site, &mut offer);
            identity(cluster, site).sign(offer)
        };
        PlanBody {
            accepts_future_time: [1, 2, 3].map(node).into(),
            ..PlanBody::new(TODAY, (1..=3).map(offer).collect())
        }
    }

    fn body(&mut self) -> PlanBody {
        self.body_with(|_, _| {})
    }

    fn plan(&self, body: PlanBody) -> Result<RecoveryPlan, RecoveryError> {
        RecoveryPlan::of(&self.world.genesis, body)
    }

    fn disaster(self, body: &PlanBody) -> Disaster {
        let chosen = self.plan(body.clone()).unwrap().point;
        let point = self.points.into_iter().find(|store| PointSummary::of(store).unwrap() == chosen).unwrap();
        Disaster { world: self.world, point, journal: Vec::new() }
    }

    fn recover_by(self, body: PlanBody) -> World {
        self.disaster(&body).recover_by(body)
    }

    fn recover(mut self) -> World {
        let body = self.body();
        self.recover_by(body)
    }
}

/// Returns a cluster with a point in the future, and a holder's credential and card.
fn jumped(keeps_earlier_point: bool) -> (Jump, CredentialId, Card) {
    let (world, [holder, _]) = World::ready();
    let mut jump = Jump::of(world);
    jump.jump(keeps_earlier_point);
    jump.order(OrderCommand::EnrolFacility { facility: name("ahead") });
    jump.back_up();
    (jump, holder.credential, holder.card)
}

#[test]
fn plan_skips_or_sets_back_future_point() {
    for has_earlier in [true, false] {
        let (mut jump, credential, card) = jumped(has_earlier);
        let body = jump.body();
        let plan = jump.plan(body).unwrap();
        let text = plan.describe().join("\n");
        assert_eq!(plan.point.at, if has_earlier { NOW } else { FUTURE });
        assert_eq!((text.contains("SKIPPED"), text.contains("TIMES ARE SET BACK")), (has_earlier, !has_earlier));
        assert!(!text.contains("Too few sites") && text.contains("handovers of cards become void"), "{text}");
        let mut world = jump.recover();
        assert_eq!(world.store.time().unwrap(), TODAY);
        assert_eq!(world.store.facility(&name("ahead")).unwrap().is_none(), has_earlier);
        world.refuses_login("before any CRL", "crl-stale", credential, &card);
        world.renew_lists(1);
        world.must_open(credential, &card);
    }
}

#[test]
fn incomplete_earlier_point_is_not_chosen() {
    let (mut jump, ..) = jumped(true);
    let body = jump.body_with(|site, offer| offer.points[0].shares -= u64::from(site == 1));
    assert!(jump.plan(body).unwrap().sets_times_back());

    let skew = jump.world.store.cluster().unwrap().policy.clock_skew_millis_max;
    for (at, expected) in [(FUTURE.minus(skew), FUTURE), (FUTURE.minus(skew + 1), NOW)] {
        let body = PlanBody { at, ..jump.body() };
        let plan = jump.plan(body).unwrap();
        assert_eq!((plan.point.at, plan.sets_times_back()), (expected, false));
    }
}

#[test]
fn officers_must_accept_each_future_time_by_name() {
    let (mut jump, ..) = jumped(true);
    // Site 1 has the future only in a point, site 2 only in its journal, and site 3 not at all.
    let body = jump.body_with(|site, offer| {
        offer.points.truncate(if site == 1 { 2 } else { 1 });
        offer.journal.end = if site == 2 { FUTURE.plus(DAY) } else { NOW };
    });
    let accepting =
        |sites: &[u8]| PlanBody { accepts_future_time: sites.iter().copied().map(node).collect(), ..body.clone() };
    for sites in [&[][..], &[1], &[2, 3]] {
        let error = jump.plan(accepting(sites)).unwrap_err().to_string();
        let found = format!("site 1 has {FUTURE}, site 2 has {}.", FUTURE.plus(DAY));
        assert!(error.contains(&found) && error.contains("`--accept-future-time 1 2`"), "{error}");
    }
    let plan = jump.plan(accepting(&[1, 2])).unwrap();
    assert_eq!(plan.future_time(), Some(FUTURE.plus(DAY)));
    let text = plan.describe().join("\n");
    assert_eq!(text.matches("IN THE FUTURE").count(), 2);
    assert!(
        text.contains(&format!("its latest time is {NOW}\n")) && text.contains(&format!("Orders after {NOW} ")),
        "{text}"
    );
}

#[test]
fn a_plan_quotes_no_future_time_as_the_end_of_the_journals() {
    let (mut jump, ..) = jumped(false);
    let body = jump.body();
    let text = jump.plan(body).unwrap().describe().join("\n");
    assert!(!text.contains("Orders after") && text.contains("No offered journal shows when it truly ends"), "{text}");
}

#[test]
fn roster_chain_records_accepted_future_time() {
    let (mut jump, ..) = jumped(true);
    let body = jump.body();
    let disaster = jump.disaster(&body);
    let (plan, file) = disaster.signed(body);
    let chain = plan.signed_chain(&disaster.world.genesis, &file).unwrap();
    let times = [0, 1, 2, 3, 4, 5].map(|place| accepted_future(chain.orders(), place));
    assert_eq!(times, [Some(FUTURE), None, None, None, None, None]);
    assert!(chain.orders().iter().all(|order| order.body.not_after == TODAY));
}

#[test]
fn a_stored_plan_knows_no_future() {
    for log_version in [None, Some(5)] {
        let (mut jump, ..) = jumped(true);
        let mut body = PlanBody { log_version, ..jump.body() };
        assert_eq!(jump.plan(body.clone()).err(), Some(RecoveryError::PlanOutdated));
        body.accepts_future_time.clear();
        assert_eq!(jump.recover_by(body).store.time().unwrap(), FUTURE);
    }
}

#[test]
fn a_site_refuses_a_plan_that_its_own_clock_or_journal_contradicts() {
    let (mut jump, ..) = jumped(true);
    let body = jump.body();
    let plan = jump.plan(body.clone()).unwrap();
    assert_eq!([TODAY, TODAY.plus(7 * DAY)].map(|now| plan.check_date(now)), [Ok(()), Ok(())]);
    assert_eq!(plan.check_date(NOW), Err(RecoveryError::PlanAhead { at: TODAY }));
    assert_eq!(plan.check_date(TODAY.plus(8 * DAY)), Err(RecoveryError::PlanTooOld { at: TODAY, days: 7 }));
    let early = jump.plan(PlanBody { at: FUTURE.minus(DAY), ..body }).unwrap();
    assert_eq!(early.check_date(FUTURE), Err(RecoveryError::FuturePassed { at: early.body.at, point: FUTURE }));

    let offered = &plan.offer(node(1)).unwrap().journal;
    assert_eq!(plan.check_journal(node(1), offered), Ok(()));
    let longer = Extract { end: FUTURE.plus(1), ..offered.clone() };
    assert_eq!(plan.check_journal(node(1), &longer), Err(RecoveryError::JournalChanged));
}

#[test]
fn a_stop_holds_whether_it_came_before_during_or_after_the_jump() {
    const WHEN: [&str; 6] = ["before", "held before", "during", "after the point", "held after", "added after"];
    for (has_earlier, when) in [true, false].into_iter().flat_map(|has| WHEN.map(|when| (has, when))) {
        let (world, [holder, _]) = World::ready();
        let (mut jump, credential) = (Jump::of(world), holder.credential);
        let apply = |jump: &mut Jump, at: &str| {
            if when == at {
                jump.order(OrderCommand::Revoke { credential });
            } else if when == format!("held {at}") {
                let held = revocation_of(&mut jump.world, credential);
                jump.note(&held, None);
            }
        };
        if has_earlier {
            jump.back_up();
        }
        apply(&mut jump, "before");
        jump.world.now = FUTURE;
        apply(&mut jump, "during");
        jump.back_up();
        apply(&mut jump, "after the point");
        jump.world.now = TODAY.minus(1);
        apply(&mut jump, "after");
        let mut body = jump.body();
        body.added.extend((when == "added after").then(|| revocation_of(&mut jump.world, credential)));
        let world = jump.recover_by(body);
        assert_eq!(world.credential(credential).state, Revoked, "{when}, {has_earlier}");
        let history = world.store.history(credential).unwrap();
        assert!(history.iter().all(|event| event.at <= TODAY), "{when}, {has_earlier}: {history:?}");
    }
}

#[test]
fn second_recovery_from_future_point_keeps_true_stops() {
    for second_at in [TODAY.plus(10 * DAY), FUTURE.plus(DAY)] {
        let (mut jump, ..) = jumped(false);
        let first = jump.body();
        let sites = [1, 2, 3].map(|site| (successor(&jump.world, site, 20), successor(&jump.world, site, 40)));
        let mut disaster = jump.disaster(&first);
        let (plan, file) = disaster.signed(first.clone());
        let chain = plan.signed_chain(&disaster.world.genesis, &file).unwrap();
        let stop = disaster.world.order(OrderCommand::RetireTerminal { terminal: DESK });
        let entry = JournalEntry::of_order(&disaster.point, stop.clone(), Some(plan.index() + 9)).unwrap();
        let mut journals = Journals::since(journal_start(&plan.point, chain.orders(), second_at));
        journals.read(plan.journal_lines(&chain).into_iter().map(Some));
        journals.read([Some(JournalLine { number: 1, at: TODAY.plus(5), entry })]);
        let journal = journals.into_extract();
        let offers = sites.iter().zip(&first.offers).map(|((old, new), offer)| {
            old.sign(RecoveryOffer {
                successor: Some(entry_of(new, 70)),
                journal: journal.clone(),
                ..offer.body.clone()
            })
        });
        let body = PlanBody { at: second_at, offers: offers.collect(), ..first.clone() };
        let second = disaster.plan(body).unwrap();
        assert_eq!(Vec::from_iter(second.restrictions.certain.iter().map(|one| &one.order)), [&stop]);
        assert_eq!(second.time_of(&stop), TODAY.plus(5));
    }
}

#[test]
fn orders_of_a_future_log_cannot_be_replayed() {
    let (world, [holder, _]) = World::ready();
    let (mut jump, credential) = (Jump::of(world), holder.credential);
    let undone = jump.order(OrderCommand::Suspend { credential });
    jump.order(OrderCommand::Resume { credential });
    let unseen = jump.world.order(OrderCommand::EnrolFacility { facility: name("unseen") });
    jump.jump(false);
    // Each order clears a few expired ones away.
    let ahead = ["a", "b", "c", "d", "e"].map(|id| jump.order(OrderCommand::EnrolFacility { facility: name(id) }));
    jump.back_up();
    assert_eq!(fact(&jump.world.store, &undone), "unknown");
    let lost = jump.order(OrderCommand::EnrolFacility { facility: name("lost") });
    let lie = LostOrder { digest: unseen.body.digest(), not_after: TODAY, index: 1, summary: String::new() };
    let body = jump.body_with(|site, offer| offer.journal.others.extend((site == 1).then(|| lie.clone())));
    let mut world = jump.recover_by(body);
    assert_eq!((world.credential(credential).state, fact(&world.store, &unseen)), (Active, "lost"));
    world.refuses("forgotten", "order-replayed", Command::Order(undone));
    world.pass_to(FUTURE);
    world.refuses("applied in the future", "order-replayed", Command::Order(ahead[0].clone()));
    world.refuses("after the point", "order-lost", Command::Order(lost));
}

#[test]
fn future_logins_or_handovers_cannot_be_replayed() {
    let (world, [holder, _]) = World::ready();
    let (mut jump, credential) = (Jump::of(world), holder.credential);
    let earlier = jump.world.login(credential, &holder.card);
    jump.jump(false);
    jump.world.renew_lists(2);
    let login = Command::SessionOpened(jump.world.login(credential, &holder.card));
    let code = TestSigner::ed25519(0xc0);
    let making = jump.world.handover(credential, &holder.card, Some(&code));
    jump.world.must(login.clone());
    jump.world.must(making.clone());
    jump.world.must(jump.world.handover(credential, &holder.card, None));
    jump.back_up();

    let mut world = jump.recover();
    assert!(
        crls_after(&world.store, None, 9).unwrap().iter().all(|(_, crl)| crl.this_update.max(crl.next_update) <= TODAY)
    );
    assert_eq!(world.store.workplaces(credential).unwrap()[0].last_login, TODAY);
    world.now = TODAY.plus(HOUR);
    world.renew_lists(3);
    world.refuses("from before the jump", "statement-times", Command::SessionOpened(earlier));
    world.must_open(credential, &holder.card);
    world.must(world.handover(credential, &holder.card, Some(&code)));
    assert_eq!(handovers(&world.store, credential).unwrap().stated_at, Some(world.now));
    world.now = FUTURE;
    world.renew_lists(4);
    world.refuses("the login", "statement-used", login);
    world.refuses("the ended handover", "statement-times", making);
}

#[test]
fn prematurely_expired_certificate_is_valid_again() {
    let (world, [holder, stopped]) = World::ready();
    let mut jump = Jump::of(world);
    jump.order(OrderCommand::Suspend { credential: stopped.credential });
    jump.world.now = NOW.plus(400 * DAY);
    jump.back_up();
    assert_eq!(jump.world.credential(holder.credential).state, Suspended);
    let mut world = jump.recover();
    assert_eq!([&holder, &stopped].map(|one| world.credential(one.credential).state), [Active, Suspended]);
    world.pass_to(NOW.plus(366 * DAY));
    assert_eq!(world.credential(holder.credential).state, Suspended, "it still ends at its true time");
}

#[test]
fn a_card_whose_notice_the_jump_has_cut_short_is_unbound() {
    let (world, [holder, _]) = World::ready();
    let mut jump = Jump::of(world);
    let binding = jump.world.binding_with_notice(holder.credential, &Card::p384(&jump.world.card_ca, 85, |_| {}));
    jump.order(binding);
    jump.jump(false);
    jump.back_up();
    assert_eq!(jump.world.credential(holder.credential).authenticators.len(), 2);
    let bound = jump.recover().credential(holder.credential).authenticators;
    assert_eq!(Vec::from_iter(bound.iter().map(|one| one.card)), [holder.card.hash()]);
}

#[test]
fn timers_count_from_true_time() {
    let (mut world, [before, during]) = World::ready();
    world.must_order(policy(|policy| policy.destroy_after_revocation_millis = Some(40 * DAY)));
    world.must_order(OrderCommand::Revoke { credential: before.credential });
    world.now = FUTURE;
    world.edit_credential(during.credential, |record| record.epoch_made.at = FUTURE);
    let abandoned = Some(AbandonedKeys { count: 1, at: FUTURE });
    world.put(table::GENERATION, &[], encode(&GenerationRecord { abandoned, ..world.store.generation().unwrap() }));
    world.must_order(OrderCommand::Revoke { credential: during.credential });
    let roster = world.store.roster_orders(0, usize::MAX).unwrap();
    let mut jump = Jump::of(world);
    jump.back_up();
    let body = jump.body_with(|_, offer| offer.journal.roster.clone_from(&roster));
    let mut world = jump.recover_by(body);
    assert_eq!(world.credential(before.credential).destroy_at, Some(NOW.plus(40 * DAY)));
    assert_eq!(world.credential(during.credential).epoch_made.at, TODAY);
    assert_eq!(world.store.generation().unwrap().abandoned.unwrap().at, TODAY);
    for (at, state) in [(TODAY.plus(40 * DAY - 1), Revoked), (TODAY.plus(40 * DAY), Destroyed)] {
        world.pass_to(at);
        assert_eq!(world.credential(during.credential).state, state);
    }
}
