//! The upload of a set of CRLs.

use warifu_api::{CrlPieceAnswer, paths};
use warifu_protocol::{Command, CrlSet};
use warifu_testkit::{MockTls, World};

use super::coordinator::{Coordinator, Lie, connection};
use crate::orders::crl_set::submit_set;

#[tokio::test]
async fn a_repeated_last_piece_succeeds_only_if_the_crls_are_active() {
    let (tls, mut world) = (MockTls::default(), World::present());
    let der = world.card_ca.crl(2, world.now, &Vec::from_iter(1..2_000));
    let set = CrlSet::pack([der.as_slice()]);
    let [_, last] = set.pieces() else { panic!("the set has two pieces") };
    let order = world.order(set.announce(Vec::new()));
    let last = Command::CrlChunk { order: order.body.id, index: 1, bytes: last.as_slice().into() };
    for succeeds in [true, false] {
        let one = Coordinator::of(&world, &tls);
        let (cluster, last) = (one.cluster(), last.clone());
        // The last piece reaches the log before the desk sends it, as when its answer was lost.
        let overtake = move |_: &mut CrlPieceAnswer| {
            cluster.change(|world| {
                world.must(last.clone());
                if !succeeds {
                    world.now = world.now.plus(1_000);
                    world.renew_lists(3);
                }
            });
        };
        one.lie(paths::CRL_PIECE, Lie::edits(overtake));
        let client = connection(&tls, &[&one]).client().expect("a client");
        let outcome = submit_set(&client, &order.clone().into(), &der).await;
        assert_eq!(outcome.is_ok(), succeeds, "{outcome:?}");
    }
}
