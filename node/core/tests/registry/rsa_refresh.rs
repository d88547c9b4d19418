//! Refreshes of RSA keys: their triggers and their results.

use warifu_core::describe;
use warifu_core::registry::{Registry as _, RsaRefreshStep, VoidCause, encode, table};
use warifu_core::site::ShredWatch;
use warifu_protocol::{
    Blob, ClusterRecord, Command, CredentialId, Epoch, OrderCommand, RefreshStart, RsaRefresh, RsaRefreshFault,
    RsaRefreshMessage as Message, Sha256,
};
use warifu_testkit::sites::{Sites, honest};
use warifu_testkit::{HOUR, World, identity, node};

use crate::roster::{new_keys, with_node};
use crate::rsa_sites::{DEALT, Refreshes as _, in_messages, nodes};
use crate::support::{Steps as _, policy};

fn waits_for(all: &Sites) -> Vec<(u8, &'static str)> {
    let progress = all.sites[&2].ceremonies.rsa_refresh(all.world.now, &all.world.store).unwrap();
    progress.waits_for.into_iter().map(|(site, cause)| (site.get(), cause)).collect()
}

#[test]
fn keys_sign_throughout_roster_changes() {
    let mut all = Sites::with_keys(2);
    all.run_for(15_000);
    assert_eq!(all.world.store.dealing_epoch().unwrap(), DEALT, "nothing is due");

    all.add(6);
    all.run_for(15_000);
    assert_eq!((all.open(), waits_for(&all)), (None, vec![(6, "not-started")]));
    all.start_new(6);
    let (key, mut entries, mut both) = (all.keys[0], 0, 0);
    all.run_until(|all| {
        if std::mem::replace(&mut entries, all.world.entries.len()) != entries {
            let record = all.world.credential(key);
            all.assert_signs(key, record.epoch, &[3, 4, 5]);
            if let Some(previous) = record.previous {
                all.assert_signs(key, previous.epoch, &[1, 2, 5]);
                both += 1;
            }
        }
        all.is_refreshed(DEALT)
    });
    assert!(both > 0);
    let joined = all.must_refresh(DEALT);

    all.remove(1);
    let left = all.must_refresh(joined);
    all.replace(2);
    all.replace(5);
    all.must_refresh(left);
    all.assert_signs(key, all.world.credential(key).epoch, &[2, 5, 6]);
    assert_eq!(all.world.credential(key).epoch_made.given, nodes(&[2, 3, 4, 5, 6]));
    all.run_for(15_000);
    assert!(
        all.sites.values().all(|site| site.ceremonies.rsa_refresh(all.world.now, &all.world.store).unwrap().due == 0)
    );
    assert_eq!(all.world.records_in(table::RSA_REFRESH), 0);
}

#[test]
fn a_key_that_rests_on_t_sites_is_refreshed() {
    let mut all = Sites::with_keys(1);
    for (new, old) in [(6, 1), (7, 2)] {
        all.add(new);
        all.start_new(new);
        all.remove(old);
    }
    all.run_to(|step| step == RsaRefreshStep::Keys);
    assert_eq!(all.open().unwrap().dealers, nodes(&[3, 4, 5]));
    all.must_refresh(DEALT);
}

#[test]
fn order_or_age_makes_keys_due() {
    let mut all = Sites::with_keys(2);
    let [first, second] = all.keys[..] else { panic!("two keys") };
    let epochs = |all: &Sites| [first, second].map(|id| all.world.credential(id).epoch.0);
    all.order(OrderCommand::Refresh { credentials: vec![second] });
    all.run_to(|step| step == RsaRefreshStep::Pieces);
    all.order(OrderCommand::Refresh { credentials: vec![second] });
    all.run_for(40_000);
    assert_eq!(epochs(&all), [1, 3]);

    all.refresh_all();
    all.run_to(|step| step == RsaRefreshStep::Pieces);
    all.refresh_all();
    all.run_for(40_000);
    assert_eq!(epochs(&all), [5, 5]);

    all.order(policy(|policy| policy.refresh_after_millis = HOUR));
    all.run_for(15_000);
    assert_eq!(epochs(&all), [5, 5]);
    all.world.pass_to(all.world.now.plus(HOUR));
    assert_eq!(all.must_refresh(Epoch(5)), Epoch(6));
}

#[test]
fn out_of_place_entries_change_nothing() {
    let mut all = Sites::with_keys(2);
    let [first, second] = all.keys[..] else { panic!("two keys") };
    let refuses = |all: &mut Sites, case, code, site, message| {
        all.world.refuses(case, code, all.message(site, message));
    };
    let start = |credentials: &[CredentialId]| Message::Start { credentials: credentials.to_vec() };
    refuses(&mut all, "without a cause", "refresh-not-due", 1, start(&[first]));
    all.refresh_all();
    refuses(&mut all, "no keys", "too-large", 1, start(&[]));
    refuses(&mut all, "a key twice", "too-large", 1, start(&[first, first]));
    refuses(&mut all, "descending", "too-large", 1, start(&[second, first]));
    refuses(&mut all, "unknown", "credential-unknown", 1, start(&[CredentialId::new([0xff; 16])]));
    refuses(&mut all, "before a start", "ceremony-step", 1, Message::Overdue);
    let as_ed25519 = all.sites[&1].identity.sign(RefreshStart { credentials: vec![first] });
    all.world.refuses("as an Ed25519 key", "refresh-not-due", Command::RefreshStarted(as_ed25519));
    let whole = all.world.credential(second);
    all.world.edit_credential(second, |record| record.share_nodes.truncate(2));
    refuses(&mut all, "too few share nodes", "holders-too-few", 1, start(&[first, second]));
    all.world.put_credential(second, &whole);

    let started = all.message(4, start(&[first]));
    all.world.must(started.clone());
    let keys = |bytes: usize, hashes: usize| Message::Keys {
        one_time_key: Blob(vec![1; bytes]),
        seed_hashes: Blob(vec![1; 32 * hashes]),
    };
    let another = all.sites[&1].identity.sign(RsaRefresh { epoch: Epoch(3), message: start(&[second]) });
    all.world.refuses("a second attempt", "too-large", Command::RsaRefresh(another));
    let stranger = identity(all.world.cluster(), 9).sign(RsaRefresh { epoch: Epoch(2), message: keys(32, 0) });
    all.world.refuses("of no site", "node-unknown", Command::RsaRefresh(stranger));
    refuses(&mut all, "a dealer without hashes", "malformed", 1, keys(32, 0));
    refuses(&mut all, "hashes of no dealer", "malformed", 4, keys(32, 10));
    refuses(&mut all, "a long key", "malformed", 4, keys(2_000, 0));
    refuses(&mut all, "pieces before the keys", "ceremony-step", 1, Message::Pieces(Vec::new()));
    refuses(&mut all, "a receipt before the switch", "ceremony-step", 1, Message::Receipt);
    refuses(&mut all, "overdue in time", "ceremony-not-overdue", 1, Message::Overdue);
    refuses(&mut all, "a key wrong without pieces", "ceremony-step", 1, Message::Abort(RsaRefreshFault::Key(first)));
    refuses(&mut all, "a stranger accused", "ceremony-participant", 1, Message::Abort(RsaRefreshFault::Site(node(9))));
    all.step(4);
    refuses(&mut all, "a second key", "ceremony-duplicate", 4, keys(32, 0));

    all.run_to(|step| step == RsaRefreshStep::Pieces);
    refuses(&mut all, "pieces of no dealer", "ceremony-participant", 4, Message::Pieces(vec![Blob::default()]));
    refuses(&mut all, "no piece", "ceremony-packages", 1, Message::Pieces(Vec::new()));
    refuses(&mut all, "a short piece", "malformed", 1, Message::Pieces(vec![Blob(vec![1; 148])]));
    all.run_to(|step| matches!(step, RsaRefreshStep::Confirm { .. }));
    refuses(&mut all, "another outcome", "malformed", 1, Message::Confirm { outcome: Sha256::new([1; 32]) });
    refuses(&mut all, "a key of no attempt", "credential-unknown", 1, Message::Abort(RsaRefreshFault::Key(second)));
    all.run_to(|step| step == RsaRefreshStep::Switch);
    refuses(&mut all, "an abort after the switch", "ceremony-step", 1, Message::Abort(RsaRefreshFault::Own));
    all.run_until(|all| all.open().is_none());
    all.refresh_all();
    all.world.refuses("a start once more", "ceremony-step", started);
}

#[test]
fn dealer_sets_rotate_before_pause() {
    let mut all = Sites::due();
    all.site(5).is_up = false;
    let mut turns = Vec::new();
    for count in 1..=10 {
        all.run_until(|all| all.open().is_some_and(|open| open.awaited == [node(5)]));
        turns.push(all.open().unwrap().dealers);
        all.world.now = all.open().unwrap().deadline;
        all.run_until(|all| all.failures().is_some_and(|failures| failures.count == count));
    }
    assert!(turns.is_sorted_by(|one, next| one < next) && turns[0] == nodes(&[1, 2, 3]), "{turns:?}");
    assert_eq!(waits_for(&all), [(5, "overdue")]);
    let early = all.message(1, Message::Start { credentials: all.keys.clone() });
    all.world.refuses("in the pause", "ceremony-not-overdue", early);
    let paused_at = all.world.now;
    all.run_to(|step| step == RsaRefreshStep::Keys);
    assert!(all.world.now >= paused_at.plus(60_000));
    assert_eq!(all.open().unwrap().dealers, turns[0]);

    all.remove(5);
    assert_eq!((all.open(), all.failures()), (None, None));
    all.must_refresh(DEALT);
}

#[test]
fn faulty_key_is_retried_alone() {
    let mut all = Sites::with_keys(2);
    let [bad, good] = all.keys[..] else { panic!("two keys") };
    all.mischief = in_messages(1, |mut message| {
        if let Message::Pieces(pieces) = &mut message {
            pieces[0].0[147] ^= 1;
        }
        Some(message)
    });
    all.refresh_all();
    assert_eq!(all.run_to_failure().cause, VoidCause::WrongShares);
    let together = all.message(1, Message::Start { credentials: vec![bad, good] });
    all.world.refuses("with another key", "too-large", together);
    all.mischief = honest();
    all.must_refresh(DEALT);
    assert_ne!(all.world.credential(bad).epoch, all.world.credential(good).epoch);
    assert_eq!(all.world.records_in(table::RSA_REFRESH_ALONE), 0);
}

#[test]
fn lost_store_or_destroyed_key_voids_attempt() {
    let mut all = Sites::with_keys(2);
    all.refresh_all();
    all.run_until(|all| all.sites[&1].disk.0.len() == 4);
    all.replace(4);
    assert_eq!((all.open(), all.world.credential(all.keys[0]).epoch), (None, DEALT));
    all.run_to(|step| step == RsaRefreshStep::Pieces);
    let credential = all.keys.pop().unwrap();
    all.order(OrderCommand::Destroy { credential });
    assert_eq!(all.open(), None);
    all.sites.values_mut().for_each(|site| site.disk.0.retain(|(id, _), _| *id != credential));

    all.mischief = in_messages(5, |message| (message != Message::Receipt).then_some(message));
    all.run_until(|all| all.open().is_some_and(|open| open.step == RsaRefreshStep::Switch && open.awaited.len() == 1));
    let switched = all.open().unwrap().epoch;
    all.run_for(61_000);
    assert_eq!(waits_for(&all), [(5, "no-receipt")]);
    all.mischief = honest();
    all.replace(5);
    let record = all.world.credential(all.keys[0]);
    assert_eq!((all.open(), record.epoch, record.previous), (None, switched, None));
    all.must_refresh(switched);
}

#[test]
fn a_roster_that_rsa_keys_do_not_fit_is_refused_while_there_are_any() {
    let mut all = Sites::with_keys(1);
    let mut cluster = all.world.store.cluster().unwrap();
    cluster.threshold.0 = 5;
    cluster.nodes.extend((6..=10).map(|number| new_keys(number, 1)));
    all.world.put(table::CLUSTER, &[], encode(&cluster));
    let mut plans = all.world.store.membership_plans().unwrap();
    plans.current.voters.extend(cluster.node_ids());
    all.world.put(table::MEMBERSHIP_PLAN, &[], encode(&plans));
    let order = all.approved(with_node(&all.world, 11));
    let refusal = all.world.refuses("5 of 11", "roster-refused", order.clone());
    assert!(refusal.to_string().contains("330 shares"), "{refusal}");

    all.order(OrderCommand::Destroy { credential: all.keys[0] });
    all.world.must(order);
}

#[test]
fn unrepairable_key_does_not_block_later_repairs() {
    let mut all = Sites::with_keys(2);
    let [hopeless, other] = all.keys[..] else { panic!("two keys") };
    let holds = |all: &Sites, id| {
        all.world.credential(id).is_share_held(DEALT, node(4), &all.world.store.store_numbers().unwrap())
    };
    // Nobody else has the share of sites 3, 4 and 5 any more.
    let lost = [3, 4, 5].map(|number| all.site(number).disk.0.remove(&(hopeless, DEALT)).unwrap());
    all.run_for(30_000);
    all.site(4).disk.0.clear();
    all.run_until(|all| !holds(all, other));
    all.run_until(|all| holds(all, other));
    assert_eq!((holds(&all, hopeless), all.sites[&4].ceremonies.missing_and_due().0), (false, 1));

    all.site(3).disk.0.insert((hopeless, DEALT), lost[0].clone());
    all.run_until(|all| holds(all, hopeless) && all.sites[&4].ceremonies.missing_and_due().0 == 0);
}

#[test]
fn kek_rotation_is_due_after_departure_or_full_refresh() {
    let mut all = Sites::with_keys(2);
    let (mut watch, mut shredded) = (ShredWatch::default(), 0);
    all.order(OrderCommand::Refresh { credentials: all.keys.clone() });
    all.add(6);
    all.start_new(6);
    let mut epoch = all.must_refresh(DEALT);
    assert_eq!(watch.look(&all.world.store, shredded), Ok(None), "neither is worth the loss of all backups");
    let events: [fn(&mut Sites); 3] = [|all| all.remove(1), |all| all.replace(2), Sites::refresh_all];
    for event in events {
        event(&mut all);
        all.run_until(|all| watch.look(&all.world.store, shredded).unwrap().is_some());
        let has_ended = |id| all.world.credential(id).epoch > epoch && all.world.credential(id).previous.is_none();
        assert!(all.keys.iter().copied().all(has_ended));
        shredded = watch.look(&all.world.store, shredded).unwrap().unwrap();
        epoch = all.must_refresh(epoch);
        assert_eq!(watch.look(&all.world.store, shredded), Ok(None));
    }
}

#[test]
fn roster_change_describes_its_effect_on_each_suite() {
    let mut world = World::founded_with(|body| body.minority_threshold = true);
    let mut cluster = world.store.cluster().unwrap();
    let mut says = |cluster: &ClusterRecord, nodes| {
        let (coordinators, officers) = (cluster.coordinators.clone(), cluster.officers.clone());
        let body = world.order_body(OrderCommand::UpdateRoster { nodes, coordinators, officers });
        describe::change(cluster, &body).join("\n")
    };
    let removal = says(&cluster, cluster.nodes[1..].to_vec());
    for part in [
        "3 of 4 nodes are needed to sign, and 1 may fail",
        "RSA keys: all are refreshed",
        "ALL 4 nodes",
        "Ed25519 keys: all",
        "stay valid",
    ] {
        assert!(removal.contains(part), "{part}: {removal}");
    }
    assert_eq!(says(&cluster, cluster.nodes.clone()), "nothing changes");
    let with = |cluster: &ClusterRecord, number| [cluster.nodes.clone(), vec![new_keys(number, 1)]].concat();
    let addition = says(&cluster, with(&cluster, 6));
    assert!(
        addition.contains("ALL 6 nodes")
            && addition.contains("a new node receives")
            && !addition.contains("stay valid")
    );
    cluster.threshold.0 = 5;
    cluster.nodes.extend((6..=10).map(|number| new_keys(number, 1)));
    assert!(says(&cluster, with(&cluster, 11)).contains("THE NODES REFUSE THIS ORDER"));
}
