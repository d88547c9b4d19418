//! Documents of a card that a handover has bound.

use warifu_core::registry::{encode, table};
use warifu_protocol::handover::{Handover, HandoverState, Handovers};
use warifu_protocol::{CertificateHash, StopObject};
use warifu_testkit::NOW;

use super::steps::{CREDENTIAL, check_at, ready, session};

#[test]
fn a_held_stop_of_the_old_card_holds_for_its_successor() {
    let (mut all, item) = ready();
    let session = all.world.session(session());
    let used = Handover {
        card: CertificateHash::new([9; 32]),
        card_ends: NOW,
        is_superseded: true,
        key: session.statement.session_key,
        made_at: NOW,
        not_after: NOW,
        state: HandoverState::Used { card: session.card, at: NOW },
    };
    let handovers = Handovers { stated_at: Some(NOW), handovers: vec![used] };
    all.world.put(table::HANDOVERS, CREDENTIAL.as_ref(), encode(&handovers));
    let objects = check_at(&all, 1, &item).unwrap().objects();
    assert!(objects.contains(&StopObject::Card { credential: CREDENTIAL, card: used.card }), "{objects:?}");
}
