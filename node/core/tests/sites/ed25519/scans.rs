//! The scans for keys that are due for a refresh, and for shares that a node lacks.

use warifu_core::ceremony::{Backlog, DueRefreshes, REST_BUSY_MILLIS, REST_IDLE_MILLIS};
use warifu_core::registry::table;
use warifu_protocol::{Command, CredentialId, Epoch, OrderCommand};
use warifu_testkit::sites::Sites;
use warifu_testkit::{NOW, node};

use super::steps::{CREDENTIALS, ask_for_repair, assert_signs, generated, records_in};
use crate::support::replace_store;

const REFRESH_ALL: OrderCommand = OrderCommand::RefreshAll { held_by: None };

fn named(command: &Command) -> &[CredentialId] {
    let Command::RefreshStarted(start) = command else { panic!("{command:?}") };
    &start.body.credentials
}

#[test]
fn due_refreshes_continue_across_leader_change() {
    let mut all = generated();
    let mut queues = [1, 2].map(|number| DueRefreshes::new(all.site(number).identity.clone()));
    let mut now = all.world.now;
    let mut look = |queues: &mut [DueRefreshes; 2], all: &Sites, leader: usize| {
        now = now.plus(REST_IDLE_MILLIS);
        let opened = [0, 1].map(|place| queues[place].next(now, &all.world.store, (place == leader).then_some(1)));
        opened.into_iter().find_map(Result::unwrap)
    };
    assert_eq!(look(&mut queues, &all, 0), None, "nothing is due");
    all.world.must_order(REFRESH_ALL);
    assert_eq!(look(&mut queues, &all, 0), None, "it is counted first");
    assert_eq!([queues[0].due(), queues[1].due()], [2, 2]);
    let first = look(&mut queues, &all, 0).unwrap();
    assert_eq!(named(&first), [CREDENTIALS[0]]);
    all.world.must(first);
    // Another leads now, and goes on with what is left.
    let second = (0..10).find_map(|_| look(&mut queues, &all, 1)).unwrap();
    assert_eq!(named(&second), [CREDENTIALS[1]]);
    all.world.must(second);
    all.run_until(|all| {
        let records = CREDENTIALS.map(|id| all.world.credential(id));
        records.iter().all(|record| record.epoch == Epoch(2) && record.previous.is_none())
    });
    for _ in 0..3 {
        assert_eq!(look(&mut queues, &all, 1), None);
    }
    assert_eq!([queues[0].due(), queues[1].due()], [0, 0]);
    assert_eq!(records_in(&all, table::CEREMONY), 1, "only the key generation's record is kept");
    assert_signs(&all, [1, 3, 5]);
}

#[test]
fn at_rest_it_looks_at_nothing() {
    let mut all = generated();
    let mut queue = DueRefreshes::new(all.site(1).identity.clone());
    assert_eq!(queue.due(), 1, "nothing is known yet");
    let mut due_after = |all: &Sites, millis, limit| {
        assert_eq!(queue.next(all.world.now.plus(millis), &all.world.store, limit).unwrap(), None);
        queue.due()
    };
    assert_eq!(due_after(&all, 0, Some(2)), 0);
    all.world.must_order(REFRESH_ALL);
    assert_eq!(due_after(&all, 1, None), 2, "an order ends the rest");
    all.world.edit_credential(CREDENTIALS[0], |record| record.epoch_made.index = u64::MAX);
    assert_eq!(due_after(&all, REST_BUSY_MILLIS, None), 2, "it rests");
    assert_eq!(due_after(&all, 2 * REST_IDLE_MILLIS, None), 1);
}

#[test]
fn missing_shares_are_counted_then_batched() {
    let mut all = generated();
    let mut backlog = Backlog::new(node(2));
    assert_eq!(backlog.missing(), 1, "nothing is known yet");
    let mut now = NOW;
    let mut look = |all: &Sites, limit| {
        now = now.plus(REST_BUSY_MILLIS);
        (backlog.next(now, &all.world.store, limit).unwrap(), backlog.missing())
    };
    assert_eq!(look(&all, 8), (vec![], 0));
    replace_store(&mut all, 2);
    assert_eq!(look(&all, 8), (vec![], 0), "it rests");
    for _ in 0..REST_IDLE_MILLIS / REST_BUSY_MILLIS - 2 {
        look(&all, 8);
    }
    assert_eq!(look(&all, 8), (vec![], 2), "it counts");
    assert_eq!(look(&all, 1), (vec![CREDENTIALS[0]], 2));
    assert_eq!(look(&all, 1), (vec![CREDENTIALS[1]], 2));
    assert_eq!(look(&all, 1), (vec![], 2));
    ask_for_repair(&mut all, 2, &CREDENTIALS[..1]);
    look(&all, 8);
    assert_eq!(look(&all, 8), (vec![CREDENTIALS[1]], 2), "the other is under way");
}
