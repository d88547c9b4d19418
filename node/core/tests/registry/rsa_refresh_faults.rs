//! Refreshes of RSA keys with Byzantine and crashing nodes: no key is lost, and no secret leaks.

use std::collections::{BTreeMap, BTreeSet};

use warifu_core::ceremony::CeremonyEffect;
use warifu_core::registry::{Registry as _, RsaRefreshReads as _, RsaRefreshStep, VoidCause};
use warifu_core::signer::ShareRecord;
use warifu_protocol::wire::{CeremonyCall, CeremonyReply, CeremonySecret};
use warifu_protocol::{Blob, BootId, Epoch, RsaRefreshFault, RsaRefreshMessage as Message, SealingKey, Sha256};
use warifu_testkit::sites::{Mischief, Sites, honest};
use warifu_testkit::{HOUR, node};

use crate::rsa_sites::{DEALT, Refreshes as _, in_messages, nodes};
use crate::support::Steps as _;

/// Where a piece of a key of 2048 bits has its first image, and the length of one.
const IMAGES: usize = 148;
const IMAGE: usize = 256;

/// The attempt is void and names these sites. The old epoch signs, and a later attempt succeeds.
#[track_caller]
fn must_be_void(mut all: Sites, case: &str, cause: VoidCause, named: &[u8]) {
    let failures = all.run_to_failure();
    assert_eq!((failures.cause, failures.named), (cause, nodes(named)), "{case}");
    all.assert_signs(all.keys[0], DEALT, &[1, 3, 5]);
    all.mischief = honest();
    all.sites.values().for_each(|site| site.keys.seen.lock().lies = false);
    assert_eq!(all.must_refresh(DEALT), Epoch(3), "{case}");
}

#[track_caller]
fn must_notice(case: &str, mischief: Mischief, cause: VoidCause, named: &[u8]) {
    must_be_void(Sites { mischief, ..Sites::due() }, case, cause, named);
}

/// A dealer changes its piece, and keeps quiet about what it then finds.
fn in_piece(liar: u8, edit: fn(&mut [u8])) -> Mischief {
    in_messages(liar, move |mut message| {
        if let Message::Pieces(pieces) = &mut message {
            edit(&mut pieces[0].0);
        }
        (!matches!(message, Message::Abort(_))).then_some(message)
    })
}

/// A dealer changes or drops its packet for site 5.
fn in_seeds(liar: u8, edit: fn(Blob) -> Option<Blob>) -> Mischief {
    Box::new(move |identity, effect| match effect {
        CeremonyEffect::SendSeeds { to, epoch, sealed, terms } if (identity.node(), to) == (node(liar), node(5)) => {
            Some(CeremonyEffect::SendSeeds { to, epoch, sealed: edit(sealed)?, terms })
        }
        other => Some(other),
    })
}

fn in_confirmation(liar: u8, instead: Message) -> Mischief {
    in_messages(liar, move |message| {
        Some(if matches!(message, Message::Confirm { .. }) { instead.clone() } else { message })
    })
}

#[test]
fn lying_dealer_is_blamed_for_void_attempt() {
    for liar in 1..=3 {
        let mut all = Sites::due();
        all.sites[&liar].keys.seen.lock().lies = true;
        let named: Vec<u8> = all.run_to_failure().named.iter().map(|site| site.get()).collect();
        assert!(named.len() == 2 && named.contains(&liar), "{named:?}");
        must_be_void(all, "other seeds than it logged", VoidCause::Disputed, &named);

        must_notice("no seeds", in_seeds(liar, |_| None), VoidCause::Disputed, &[liar, 5]);
        must_notice("no packet", in_seeds(liar, |_| Some(Blob(vec![1; 1_400]))), VoidCause::Disputed, &[liar, 5]);
        let shifted = in_piece(liar, |piece| piece[IMAGES - 1] ^= 1);
        must_notice("a shifted remainder", shifted, VoidCause::WrongShares, &[1, 2, 3]);
        must_notice("a wide remainder", in_piece(liar, |piece| piece[0] = 0xff), VoidCause::WrongShares, &[1, 2, 3]);
        let silent = in_messages(liar, |message| (!matches!(message, Message::Pieces(_))).then_some(message));
        must_notice("no pieces", silent, VoidCause::Overdue, &[liar]);
    }
}

#[test]
fn member_confirms_only_verified_stored_shares() {
    // The product still holds. Dealer 2 has the images of {2, 3, 4} and {2, 3, 5} first.
    let swapped = in_piece(2, |piece| piece[IMAGES..IMAGES + 2 * IMAGE].rotate_left(IMAGE));
    let mut all = Sites { mischief: swapped, ..Sites::due() };
    let accuser = all.run_to_failure().named[1].get();
    must_be_void(all, "two images swapped", VoidCause::Disputed, &[2, accuser]);

    let on_disk = |edit: fn(&ShareRecord) -> Option<ShareRecord>| -> Mischief {
        Box::new(move |identity, effect| match effect {
            CeremonyEffect::StorePending { ceremony, attempt, shares } if identity.node() == node(4) => {
                Some(CeremonyEffect::StorePending { ceremony, attempt, shares: vec![edit(&shares[0])?] })
            }
            other => Some(other),
        })
    };
    must_notice("a disk that stores nothing", on_disk(|_| None), VoidCause::Overdue, &[4]);
    let flipped = on_disk(|record| {
        let mut bytes = record.encode();
        *bytes.last_mut()? ^= 1;
        ShareRecord::decode(&bytes).ok()
    });
    must_notice("a disk that changes a bit", flipped, VoidCause::Aborted, &[4]);
}

#[test]
fn lying_member_is_blamed_for_void_attempt() {
    let key = Sites::due().keys[0];
    for liar in [2, 5] {
        let silent = in_messages(liar, |message| (!matches!(message, Message::Keys { .. })).then_some(message));
        must_notice("no one-time key", silent, VoidCause::Overdue, &[liar]);
        let other = in_confirmation(liar, Message::Confirm { outcome: Sha256::new([1; 32]) });
        must_notice("another outcome", other, VoidCause::Overdue, &[liar]);
        let accuses = |fault| in_confirmation(liar, Message::Abort(fault));
        must_notice("a right key", accuses(RsaRefreshFault::Key(key)), VoidCause::FalseAccusation, &[liar]);
        must_notice("an honest dealer", accuses(RsaRefreshFault::Site(node(1))), VoidCause::Disputed, &[1, liar]);
    }
    let with_key = |keeps_quiet: bool| {
        in_messages(4, move |mut message| {
            if let Message::Keys { one_time_key, .. } = &mut message {
                one_time_key.0[..32].fill(if keeps_quiet { 0 } else { 9 });
            }
            (!keeps_quiet || !matches!(message, Message::Abort(_))).then_some(message)
        })
    };
    must_notice("a key that a thief made", with_key(false), VoidCause::ForeignKey, &[4]);
    let mut all = Sites { mischief: with_key(true), ..Sites::due() };
    let dealer = all.run_to_failure().named[0].get();
    must_be_void(all, "a key that nothing can be sealed to", VoidCause::Disputed, &[dealer, 4]);

    let mut all = Sites::due();
    all.run_to(|step| step == RsaRefreshStep::Keys);
    all.site(3).disk.0.clear();
    let failures = all.run_to_failure();
    assert_eq!((failures.cause, failures.named), (VoidCause::Aborted, nodes(&[3])));
    all.must_refresh(DEALT);
}

#[test]
fn a_crash_after_any_entry_leaves_the_old_epoch_or_the_new_one() {
    let mut whole = Sites::due();
    let before = whole.world.entries.len();
    whole.must_refresh(DEALT);
    let entries = whole.world.entries.len() - before;
    assert_eq!(entries, 1 + 5 + 3 + 5 + 5);
    for after in 1..=entries {
        // A dealer, another member, or all sites.
        let crashed: &[u8] = [&[2][..], &[4], &[1, 2, 3, 4, 5]][after % 3];
        let mut all = Sites::due();
        all.run_until(|all| all.world.entries.len() >= before + after);
        crashed.iter().for_each(|number| all.restart(*number));
        all.assert_signs(all.keys[0], all.world.credential(all.keys[0]).epoch, &[2, 4, 5]);
        all.must_refresh(DEALT);
    }
}

#[test]
fn each_step_has_a_deadline_of_its_own() {
    let mut all = Sites::due();
    let slow = |number: u8, all: &mut Sites| {
        all.site(number).is_up = false;
        let late = all.open().unwrap().deadline.minus(2_000);
        all.run_until(|all| all.world.now >= late);
        all.site(number).is_up = true;
    };
    all.run_to(|step| step == RsaRefreshStep::Keys);
    slow(5, &mut all);
    all.run_until(|all| all.open().is_some_and(|open| open.step == RsaRefreshStep::Pieces && open.awaited.len() == 1));
    slow(all.open().unwrap().awaited[0].get(), &mut all);
    all.run_to(|step| matches!(step, RsaRefreshStep::Confirm { .. }));
    slow(4, &mut all);
    assert_eq!(all.must_refresh(DEALT), Epoch(2));
}

#[test]
fn seed_is_sealed_only_to_nodes_of_its_share() {
    // The first attempt ends in a dispute, which is when a member has a reason to show a seed.
    let mut all = Sites::due();
    all.sites[&1].keys.seen.lock().lies = true;
    let mut owners = BTreeMap::new();
    for _ in 0..2 {
        all.run_to(|step| step == RsaRefreshStep::Pieces);
        let logged = |number| (all.world.store.member_keys(node(number)).unwrap().one_time_key.0, number);
        owners.extend((1..=5).map(logged));
        all.run_until(|all| all.open().is_none());
        all.sites[&1].keys.seen.lock().lies = false;
    }
    assert_eq!((owners.len(), all.must_refresh(DEALT)), (10, Epoch(3)), "each attempt has new keys");

    let (log, mut recipients) = (all.world.entries.concat(), BTreeMap::<Vec<u8>, BTreeSet<u8>>::new());
    for (recipient, seeds) in all.sites.values().flat_map(|site| site.keys.seen.lock().packets.clone()) {
        let member = *owners.get(&recipient).expect("it is sealed to a one-time key from the log");
        assert_eq!(seeds.len(), 6 * 32, "a member holds six of the ten shares");
        for seed in seeds.chunks(32) {
            recipients.entry(seed.to_vec()).or_default().insert(member);
        }
    }
    assert!(recipients.len() >= 40, "{} seeds of two attempts", recipients.len());
    assert!(recipients.values().all(|members| members.len() <= 3), "a seed went to more sites than hold its share");
    let in_log: BTreeSet<&[u8]> = log.windows(32).collect();
    assert!(!recipients.keys().any(|seed| in_log.contains(seed.as_slice())), "a seed is in the log");
}

#[test]
fn repair_gives_member_only_its_missing_shares() {
    let mut all = Sites::with_keys(1);
    let (keys, sealing) = (vec![(all.keys[0], DEALT)], SealingKey::generate().unwrap().public().clone());
    let given = |all: &Sites| {
        all.call(4, 1, CeremonyCall::Shares { keys: keys.clone(), sealing: sealing.clone() });
        std::mem::take(&mut all.sites[&1].keys.seen.lock().packets).len()
    };
    assert_eq!(given(&all), 0);
    all.world.edit_credential(keys[0].0, |record| record.share_nodes.retain(|held| held.node != node(4)));
    assert_eq!(given(&all), 3, "sites 1 and 4 have three shares in common");
}

#[test]
fn seeds_are_taken_from_a_dealer_of_the_open_attempt_only() {
    let mut all = Sites::due();
    let terms = Sha256::new([1; 32]);
    let seeds = |epoch| CeremonySecret::Seeds { epoch: Epoch(epoch), sealed: Blob(vec![1; 1_400]) };
    assert_eq!(all.send(1, 5, seeds(2), terms), CeremonyReply::NotYet);
    all.run_to(|step| step == RsaRefreshStep::Pieces);
    assert_eq!(all.send(1, 5, seeds(1), terms), CeremonyReply::NotYet);
    assert!(matches!(all.send(4, 5, seeds(2), terms), CeremonyReply::Refused(_)));
    let huge = CeremonySecret::Seeds { epoch: Epoch(2), sealed: Blob(vec![1; 20_000]) };
    assert!(matches!(all.send(1, 5, huge, terms), CeremonyReply::Refused(_)));
    assert_eq!(all.must_refresh(DEALT), Epoch(2), "none of them has spoiled the attempt");
}

#[test]
fn nothing_of_an_attempt_outlives_it() {
    let mut all = Sites::due();
    all.site(5).is_up = false;
    all.run_until(|all| all.open().is_some_and(|open| open.awaited == [node(5)]));
    assert!((1..=4).all(|number| all.sites[&number].one_time_keys() == 1));
    all.sites[&4].gate.unconfirm(BootId::new([9; 16]));
    all.step(4);
    assert_eq!(all.sites[&4].one_time_keys(), 0, "a site that does not follow the log cannot see the end");
    all.restart(4);
    all.world.must(all.message(1, Message::Abort(RsaRefreshFault::Own)));
    all.mischief = in_messages(1, |_| None);
    (1..=4).for_each(|number| all.step(number));
    assert!(all.sites.values().all(|site| site.one_time_keys() == 0));

    // The next attempt deals for its own dealers and epoch, and is void after the shares are stored.
    all.site(5).is_up = true;
    all.mischief = in_messages(5, |message| (!matches!(message, Message::Confirm { .. })).then_some(message));
    all.run_until(|all| all.sites.values().all(|site| site.disk.0.len() == 2));
    all.world.must(all.message(5, Message::Abort(RsaRefreshFault::Own)));
    (1..=5).for_each(|number| all.step(number));
    assert!(all.sites.values().all(|site| site.disk.0.keys().eq([&(all.keys[0], DEALT)])));
}

#[test]
fn no_share_that_the_state_has_is_erased_whatever_the_clock_says() {
    let mut all = Sites::due();
    let (key, before) = (all.keys[0], all.world.store.clone());
    // Site 5 stores its shares and restarts. Its confirmation is still on its way when it asks to abort.
    all.mischief = in_messages(5, |message| matches!(message, Message::Keys { .. }).then_some(message));
    all.run_until(|all| all.open().is_some_and(|open| open.awaited == [node(5)]) && all.sites[&5].disk.0.len() == 2);
    all.restart(5);
    all.step(5);
    let RsaRefreshStep::Confirm { outcome } = all.open().unwrap().step else { panic!("it waits for a confirmation") };
    all.world.must(all.message(5, Message::Confirm { outcome }));
    all.assert_signs(key, Epoch(2), &[3, 4, 5]);
    let stale = before.credential(key).unwrap().unwrap();
    assert!(!before.is_epoch_over(&stale, Epoch(2)).unwrap(), "a view from before the start");

    // It gives no receipt, for hours.
    all.world.pass_to(all.world.now.plus(10 * HOUR));
    all.run_for(10_000);
    all.world.refuses("after the switch", "ceremony-step", all.message(1, Message::Overdue));
    (1..=5).for_each(|number| all.restart(number));
    all.run_for(2_000);
    all.assert_signs(key, DEALT, &[1, 2, 5]);
    all.mischief = honest();
    assert_eq!(all.must_refresh(DEALT), Epoch(2));
}
