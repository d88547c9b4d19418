//! Nodes that hold RSA shares are shown a state that no log leads to, as a forged snapshot would.

use warifu_core::ceremony::{CeremonyEffect, RsaRepairs, SystemKeys, bind};
use warifu_core::identity::site_set;
use warifu_core::registry::{
    Registry as _, RsaRefreshReads as _, RsaRefreshRecord, RsaRefreshStep, VoidCause, encode, table,
};
use warifu_core::signer::ShareRecord;
use warifu_protocol::wire::{CeremonyCall, CeremonyReply, CeremonySecret, PacketAnswer, SecretBinding};
use warifu_protocol::{
    Blob, Command, DealtKey, Epoch, KeyMaking, KeyPacket, ObjectVersion, OrderBody, OrderCommand, OrderId, Sha256,
    seal_packet,
};
use warifu_testkit::sites::Sites;
use warifu_testkit::{name, node};
use warifu_threshold::rsa::{KeyState, Members, Shares};

use crate::rsa_sites::{DEALT, KEYS, Refreshes as _, nodes};
use crate::support::{Steps as _, enrolment, key_to_deal};

/// Shows the first credential with this key, shared as `threshold` of `members`.
fn forge_key(all: &mut Sites, key: usize, threshold: u8, members: &[u8]) {
    let dealt = KEYS[key].deal(Members::new(threshold, site_set(&nodes(members))).unwrap(), &mut all.rng);
    let mut record = all.world.credential(all.keys[0]);
    record.key.as_mut().unwrap().public_key_package = Blob(dealt.order.check(DEALT.0).unwrap().encode());
    all.world.put_credential(all.keys[0], &record);
}

fn forge_attempt(all: &mut Sites, change: impl FnOnce(&mut RsaRefreshRecord)) {
    let mut record = all.open().unwrap();
    change(&mut record);
    all.world.put(table::RSA_REFRESH, &[], encode(&record));
}

/// A refresh has started, with the dealers 1, 2 and 3, and no node has seen it.
fn started() -> Sites {
    let mut all = Sites::due();
    all.run_to(|step| step == RsaRefreshStep::Keys);
    all
}

#[test]
fn node_refuses_to_deal_for_forged_parameters() {
    let roster = &[1, 2, 3, 4, 5][..];
    for (what, threshold, old, dealers, new, deals) in [
        ("the truth", 3, roster, &[1, 2, 3][..], roster, true),
        // Nodes 1 and 2 would get all seeds of node 3, whose exponent is the one share that they lack.
        ("2 of 4, for three", 2, &[1, 3, 4, 5], &[1, 3], &[1, 2, 3], false),
        ("2 of 4, for all", 2, &[1, 3, 4, 5], &[1, 3], roster, false),
        ("4 of 6", 4, &[1, 2, 3, 4, 5, 6], &[1, 2, 4, 5], roster, false),
        ("fewer new members", 3, roster, &[1, 2, 3], &[1, 2, 3, 4], false),
        ("other old members", 3, &[1, 2, 3, 4, 6], &[1, 2, 4], roster, false),
    ] {
        let mut all = started();
        forge_key(&mut all, 0, threshold, old);
        forge_attempt(&mut all, |record| {
            (record.dealers, record.members, record.awaited) = (nodes(dealers), nodes(new), nodes(new));
        });
        all.step(3);
        assert_eq!(all.world.store.member_keys(node(3)).is_ok(), deals, "{what}");
    }
}

#[test]
fn a_dealer_sends_no_seeds_after_the_attempt_has_changed() {
    let mut all = started();
    all.run_to(|step| step == RsaRefreshStep::Pieces);
    forge_attempt(&mut all, |record| record.dealers = nodes(&[2, 3, 4]));
    all.step(3);
    assert!(all.site(3).keys.seen.lock().packets.is_empty());
}

#[test]
fn seeds_for_other_dealer_set_are_dropped_without_blame() {
    let mut all = started();
    // Node 3 deals for {1, 3, 4}, and the others take it for one of {1, 2, 3}.
    for _ in 0..3 {
        forge_attempt(&mut all, |record| record.dealers = nodes(&[1, 3, 4]));
        all.step(3);
        forge_attempt(&mut all, |record| record.dealers = nodes(&[1, 2, 3]));
        [1, 2, 4, 5].into_iter().for_each(|number| all.step(number));
    }
    let open = all.open().unwrap();
    assert_eq!((open.step, open.awaited), (RsaRefreshStep::Pieces, nodes(&[1, 2, 3])));
    all.site(3).is_up = false;
    assert_eq!(all.run_to_failure().cause, VoidCause::Overdue);
}

#[test]
fn secret_must_be_bound_to_recipient_in_roster() {
    let mut all = started();
    all.step(5);
    let secret = CeremonySecret::Seeds { epoch: Epoch(2), sealed: Blob(vec![1; 1_400]) };
    let bare = CeremonyCall::Seeds { epoch: Epoch(2), sealed: Blob(vec![1; 1_400]) };
    assert!(matches!(all.call(1, 5, bare), CeremonyReply::Refused(_)));
    let call = bind(&all.sites[&1].identity, &all.world.store, node(5), secret, Sha256::new([1; 32])).unwrap();
    let CeremonyCall::Bound(bound) = call else { panic!("the secret has no terms") };
    let is_taken = |signer: u8, change: fn(&mut SecretBinding)| {
        let mut bound = bound.clone();
        change(&mut bound.binding.body);
        bound.binding.signature = all.sites[&signer].identity.sign(bound.binding.body.clone()).signature;
        all.call(1, 5, CeremonyCall::Bound(bound)) == CeremonyReply::Taken
    };
    assert!(!is_taken(2, |_| {}));
    assert!(!is_taken(1, |binding| binding.to = node(4)));
    assert!(!is_taken(1, |binding| binding.roster.0 += 1));
    assert!(!is_taken(1, |binding| binding.secret = Sha256::new([2; 32])));
    assert!(is_taken(1, |_| {}));
}

/// Nodes of different releases must compute the same hash.
#[test]
fn the_terms_of_version_4_are_frozen() {
    let mut all = started();
    all.mischief = Box::new(|_, effect| {
        if let CeremonyEffect::SendSeeds { terms, .. } = &effect {
            assert_eq!(&terms.to_string()[..16], "29590d2299f59e42");
        }
        Some(effect)
    });
    all.run_to(|step| matches!(step, RsaRefreshStep::Confirm { .. }));
}

/// The log says that node 4 lacks its shares.
fn lacking() -> Sites {
    let mut all = Sites::with_keys(1);
    all.world.edit_credential(all.keys[0], |record| record.share_nodes.retain(|held| held.node != node(4)));
    all
}

#[test]
fn no_share_is_given_or_replaced_for_another_key_or_sharing() {
    for (key, threshold, members) in [(1, 3, &[1, 2, 3, 4, 5][..]), (0, 2, &[1, 3, 4, 5]), (0, 3, &[1, 2, 3, 4, 6])] {
        let mut all = lacking();
        forge_key(&mut all, key, threshold, members);
        let mut repairs = RsaRepairs::new(all.sites[&4].identity.clone(), SystemKeys);
        assert_eq!(
            repairs.step(all.world.now, &all.world.store, &all.sites[&4].disk, true),
            Ok(Vec::new()),
            "{members:?}"
        );
        let ask = CeremonyCall::Shares { keys: vec![(all.keys[0], DEALT)], sealing: Blob::default() };
        assert_eq!(all.call(4, 1, ask), CeremonyReply::Shares(vec![Vec::new()]), "{members:?}");
    }
}

#[test]
fn a_repaired_share_opens_only_under_its_senders_terms() {
    for (roster_ahead, is_repaired) in [(0, true), (1, false)] {
        let mut all = lacking();
        all.site(4).disk.0.clear();
        let (view, mut cluster) = (all.world.store.clone(), all.world.store.cluster().unwrap());
        cluster.roster_version.0 += roster_ahead;
        all.world.put(table::CLUSTER, &[], encode(&cluster));
        let (mut repairs, mut stored) = (RsaRepairs::new(all.sites[&4].identity.clone(), SystemKeys), false);
        for _ in 0..5 {
            for effect in repairs.step(all.world.now, &view, &all.sites[&4].disk, true).unwrap() {
                stored |= matches!(effect, CeremonyEffect::StorePending { .. });
                if let CeremonyEffect::AskShares { of, keys, sealing } = effect
                    && let CeremonyReply::Shares(shares) = all.call(4, of.get(), CeremonyCall::Shares { keys, sealing })
                {
                    repairs.answered(of, &shares, &view).unwrap();
                }
            }
        }
        assert_eq!(stored, is_repaired, "roster ahead by {roster_ahead}");
    }
}

#[test]
fn dealt_key_must_match_order_for_whole_roster() {
    let mut all = Sites::with_keys(0);
    let mut deal = |key: usize, threshold, sites: &[u8]| {
        KEYS[key].deal(Members::new(threshold, site_set(&nodes(sites))).unwrap(), &mut all.rng)
    };
    let roster = [1, 2, 3, 4, 5];
    let (dealt, forgeries) =
        (deal(0, 3, &roster), [deal(1, 3, &roster), deal(0, 2, &roster), deal(0, 3, &roster[..4])]);
    let (enrolment, id) = (enrolment(1, "doctor-1"), OrderId::of_dealing(ObjectVersion(1), [1; 8]));
    let (credential, enrolments) = (enrolment.credential, vec![enrolment.clone()]);
    let mandate = all.world.applied_order(OrderCommand::NewRsaKeys { enrolments, bits: 2048, dealer: name("op-1") });
    let keys = vec![key_to_deal(enrolment, Sha256::new(dealt.order.key().id().0), KeyMaking::Dealt)];
    let body =
        OrderBody { id, ..all.world.order_body(OrderCommand::DealNewKeys { order: mandate.body.digest(), keys }) };
    all.world.must(Command::Order(all.world.approve(body.clone(), &["op-1"])));
    all.step(1);
    all.world.must(Command::KeyDealt(DealtKey { order: id, credential, dealing: Blob(dealt.order.encode()) }));

    let (truth, record) = (all.world.store.clone(), all.world.store.dealing(id).unwrap().unwrap());
    let takes = |all: &mut Sites, seeds: &[u8]| {
        let context = KeyPacket::context(all.world.cluster(), id, credential, node(1));
        let sealed = seal_packet(record.one_time_keys[0].body.public.as_slice(), &context, seeds).unwrap();
        let (site, packet) = (&all.sites[&1], KeyPacket { order: id, credential, node: node(1), sealed });
        let shown = std::mem::replace(&mut all.world.store, truth.clone());
        site.ceremonies.take_key_packet(&site.gate, &packet, &shown) == Ok(PacketAnswer::Taken)
    };
    let show = |all: &mut Sites, state: &KeyState| {
        let mut key = truth.dealing_key(id, credential).unwrap().unwrap();
        key.state = Some(Blob(state.encode()));
        all.world.put(table::DEALING_KEY, &[id.as_ref(), credential.as_ref()].concat(), encode(&key));
    };
    for (number, forged) in forgeries.iter().enumerate() {
        show(&mut all, &forged.order.check(record.epoch.0).unwrap());
        assert!(!takes(&mut all, &forged.packets[&1].encode()), "forgery {number}");
    }
    let seeds = dealt.packets[&1].encode();
    for (place, order) in [(0, all.world.approve(body, &["op-2"])), (1, all.world.approve(mandate.body, &["so-1"]))] {
        all.world.put(table::CEREMONY_ORDER, &[id.as_ref(), &[place]].concat(), encode(&order));
        assert!(!takes(&mut all, &seeds), "order {place}");
    }
    assert!(takes(&mut all, &seeds));

    let is_ready = |all: &mut Sites| {
        all.step(1);
        !all.world.store.dealing_key(id, credential).unwrap().unwrap().ready.is_empty()
    };
    assert!(!is_ready(&mut all), "the shares are only stored");
    let other = KEYS[0].deal(dealt.order.members(), &mut all.rng);
    let other_state = other.order.check(record.epoch.0).unwrap();
    let shares = Shares::from_packet(&other_state, 1, &other.packets[&1]).unwrap();
    all.site(1).disk.0.insert((credential, record.epoch), ShareRecord::of_rsa(credential, &shares));
    assert!(!is_ready(&mut all), "the disk gave back other shares");
    show(&mut all, &other_state);
    assert!(!is_ready(&mut all), "the state has other marks than the shares were checked against");
    all.world.store = truth;
    assert!(is_ready(&mut all));
}

#[test]
fn repaired_shares_are_reported_only_while_consistent() {
    type Change = fn(&mut Sites);
    let changes: [(Change, bool); 3] = [
        (|_| {}, true),
        (|all| all.site(4).disk.0 = all.sites[&3].disk.0.clone(), false),
        (|all| forge_key(all, 0, 3, &[1, 2, 3, 4, 5]), false),
    ];
    for (number, (change, is_reported)) in changes.into_iter().enumerate() {
        let mut all = lacking();
        all.site(4).disk.0.clear();
        all.run_until(|all| !all.sites[&4].disk.0.is_empty());
        change(&mut all);
        all.step(4);
        assert_eq!(all.world.credential(all.keys[0]).share_nodes.len() == 5, is_reported, "change {number}");
    }
}
