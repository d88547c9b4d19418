//! Automatic destruction after a revocation, when the policy asks for it.

use warifu_core::registry::{DESTROYED_PER_ENTRY_MAX, Registry};
use warifu_protocol::wire::CredentialState;
use warifu_protocol::{CredentialChange, CredentialId, OrderCommand};
use warifu_testkit::{HOUR, Holder, World, name};

use crate::generation::{holder, id};
use crate::order_descriptions::words;
use crate::support::{Steps as _, policy};

/// A world in which revoked credentials are destroyed after this many milliseconds, and a physician who may sign in it.
fn with_delay(delay: Option<u64>) -> (World, Holder) {
    let (mut world, [physician, _]) = World::ready();
    set_delay(&mut world, delay);
    (world, physician)
}

fn set_delay(world: &mut World, delay: Option<u64>) {
    world.must_order(policy(|policy| policy.destroy_after_revocation_millis = delay));
}

fn destroyed(world: &World) -> Vec<CredentialId> {
    world.store.destroyed_after(0, 1000).unwrap().into_iter().map(|(_, id)| id).collect()
}

#[test]
fn a_revocation_destroys_at_once_later_or_never_as_the_policy_says() {
    for (delay, waits) in [(None, [0, 400 * 24 * HOUR]), (Some(0), [0, 0]), (Some(2 * HOUR), [2 * HOUR - 1, 1])] {
        let (mut world, physician) = with_delay(delay);
        let credential = physician.credential;
        let session = world.must_open(credential, &physician.card);
        let revoked_at = world.now;
        world.must_order(OrderCommand::Revoke { credential });
        assert!(world.session(session).closed, "{delay:?}");
        let after = |world: &World| (world.credential(credential).state, destroyed(world).len());
        let gone = (CredentialState::Destroyed, 1);
        if delay == Some(0) {
            assert_eq!(after(&world), gone);
            assert_eq!(
                world.store.history(credential).unwrap().last().unwrap().officers,
                [name("op-1"), name("op-2")],
                "who revoked it destroyed it"
            );
            continue;
        }
        let at = delay.map(|delay| revoked_at.plus(delay));
        assert_eq!((after(&world), world.credential(credential).destroy_at), ((CredentialState::Revoked, 0), at));
        assert_eq!(world.store.pending_destructions(9).unwrap(), usize::from(delay.is_some()));
        assert_eq!(world.store.pending_bindings(9).unwrap(), 0);
        world.pass_to(world.now.plus(waits[0]));
        assert_eq!(after(&world).0, CredentialState::Revoked, "{delay:?}: not before its time");
        world.pass_to(world.now.plus(waits[1]));
        if delay.is_none() {
            assert_eq!(after(&world), (CredentialState::Revoked, 0), "only by order");
            continue;
        }
        assert_eq!(after(&world), gone);
        let record = world.credential(credential);
        assert!(record.share_nodes.is_empty() && record.authenticators.is_empty() && record.destroy_at.is_none());
        assert_eq!(world.store.credential_of(&record.holder).unwrap(), None, "the holder may have another key");
        assert_eq!(world.store.pending_destructions(9).unwrap(), 0);
        let last = world.store.history(credential).unwrap().pop().unwrap();
        let state = CredentialChange::State { state: CredentialState::Destroyed };
        assert_eq!((last.change, last.order, last.officers.len()), (state, None, 0), "by itself");
    }
}

#[test]
fn destruction_delay_is_fixed_at_revocation() {
    let (mut world, physician) = with_delay(Some(2 * HOUR));
    let credential = physician.credential;
    world.must_order(OrderCommand::Revoke { credential });
    set_delay(&mut world, None);
    world.must_order(OrderCommand::Revoke { credential });
    world.pass_to(world.now.plus(2 * HOUR));
    assert_eq!(world.credential(credential).state, CredentialState::Destroyed, "a later policy takes nothing back");

    let (mut world, physician) = with_delay(None);
    let credential = physician.credential;
    world.must_order(OrderCommand::Revoke { credential });
    set_delay(&mut world, Some(0));
    world.must_order(OrderCommand::Revoke { credential });
    world.pass_to(world.now.plus(HOUR));
    assert_eq!(
        world.credential(credential).state,
        CredentialState::Revoked,
        "nor does it reach back: that takes an order"
    );
    world.must_order(OrderCommand::Destroy { credential });

    let (mut world, physician) = with_delay(Some(2 * HOUR));
    let credential = physician.credential;
    world.must_order(OrderCommand::Revoke { credential });
    world.must_order(OrderCommand::Destroy { credential });
    assert_eq!(world.store.pending_destructions(9).unwrap(), 0, "nothing is left to come due");
    world.pass_to(world.now.plus(3 * HOUR));
    assert_eq!(destroyed(&world), [credential], "once is enough");
}

#[test]
fn crl_suspends_without_destroying() {
    let (mut world, physician) = with_delay(Some(0));
    world.must_load_signing_list(7, &[physician.serial]);
    world.pass_to(world.now.plus(HOUR));
    assert_eq!(world.credential(physician.credential).state, CredentialState::Suspended);
    assert_eq!(destroyed(&world), []);
}

#[test]
fn due_keys_are_all_destroyed_in_bounded_steps() {
    const HOLDERS: usize = 150;
    let (mut world, _) = with_delay(Some(HOUR));
    let ids = Vec::from_iter((0..HOLDERS as u64).map(id));
    let ceremony = world.must_begin(OrderCommand::Enrol { enrolments: (0..HOLDERS as u64).map(holder).collect() });
    world.run_ceremony(ceremony);
    for credential in &ids {
        world.must_order(OrderCommand::Revoke { credential: *credential });
    }
    world.now = world.now.plus(HOUR);
    let mut counts = Vec::new();
    while destroyed(&world).len() < HOLDERS {
        let before = destroyed(&world).len();
        world.pass_to(world.now.plus(1));
        counts.push(destroyed(&world).len() - before);
    }
    assert!(counts.len() > 2 && counts.iter().all(|count| *count < DESTROYED_PER_ENTRY_MAX), "{counts:?}");

    // Whoever goes on from the last index of a page sees every one of them, wherever the page ends.
    for limit in DESTROYED_PER_ENTRY_MAX..DESTROYED_PER_ENTRY_MAX + 5 {
        let (mut through, mut seen) = (0, Vec::new());
        loop {
            let page = world.store.destroyed_after(through, limit).unwrap();
            let Some((last, _)) = page.last() else { break };
            through = *last;
            seen.extend(page.into_iter().map(|(_, id)| id));
        }
        seen.sort();
        assert_eq!(seen, ids, "pages of {limit}");
    }
}

#[test]
fn an_officer_who_may_only_revoke_is_told_what_the_policy_makes_of_it() {
    let mut world = World::founded();
    let with = |delay| policy(|policy| policy.destroy_after_revocation_millis = delay);
    for (delay, says) in [
        (None, "none: a revoked key is destroyed only by a separate order".to_owned()),
        (Some(0), "0: ANYONE WHO MAY REVOKE CAN DESTROY".to_owned()),
        (Some(HOUR), format!("{HOUR}: ANYONE WHO MAY REVOKE CAN DESTROY")),
    ] {
        let text = words(&mut world, with(delay));
        assert!(text.contains(&format!("destroy_after_revocation_millis {says}")), "{text}");
    }
    world.refuses_order("more than a year", "policy-refused", with(Some(367 * 24 * HOUR)));
}
