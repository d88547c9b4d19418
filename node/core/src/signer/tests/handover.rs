//! Documents of a card that a handover has bound.

use warifu_protocol::handover::{Handover, HandoverState, Handovers};
use warifu_protocol::{CertificateHash, StopObject};

use super::fixture::{CREDENTIAL, Fixture, NOW};
use crate::registry::{Registry as _, encode, key, table};

#[test]
fn a_held_stop_of_the_old_card_holds_for_its_successor() {
    let mut fixture = Fixture::new();
    let session = fixture.store.session(fixture.session).unwrap().unwrap();
    let used = Handover {
        card: CertificateHash::new([9; 32]),
        card_ends: NOW,
        is_superseded: true,
        key: session.statement.session_key,
        made_at: NOW,
        not_after: NOW,
        state: HandoverState::Used { card: session.card, at: NOW },
    };
    let all = Handovers { stated_at: Some(NOW), handovers: vec![used] };
    fixture.store.0.insert(key(table::HANDOVERS, &[CREDENTIAL.as_ref()]), encode(&all));
    let item = fixture.good_item();
    let objects = fixture.check_at(1, NOW, &item).unwrap().objects();
    assert!(objects.contains(&StopObject::Card { credential: CREDENTIAL, card: used.card }), "{objects:?}");
}
