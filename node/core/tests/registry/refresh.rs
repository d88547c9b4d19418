//! Orders to refresh shares, and the credentials that they may name.

use warifu_core::registry::Registry;
use warifu_protocol::wire::Applied;
use warifu_protocol::{CredentialId, OrderCommand};
use warifu_testkit::World;

use crate::support::two_keys;

fn refresh(credentials: &[CredentialId]) -> OrderCommand {
    OrderCommand::Refresh { credentials: credentials.to_vec() }
}

#[test]
fn refresh_accepts_only_eligible_credentials() {
    let (mut world, [first, second]) = two_keys();
    world.refuses_order("none", "too-large", refresh(&[]));
    world.refuses_order("descending", "too-large", refresh(&[second, first]));
    world.refuses_order("twice", "too-large", refresh(&[first, first]));
    world.refuses_order("too many", "too-large", refresh(&[first; 257]));
    world.refuses_order("unknown", "credential-unknown", refresh(&[CredentialId::new([0xff; 16])]));
    let whole = world.credential(second);
    let put = |world: &mut World, count: usize| {
        world.edit_credential(second, |record| record.share_nodes = whole.share_nodes[..count].to_vec());
    };
    put(&mut world, 3);
    world.refuses_order("held by t nodes only", "holders-too-few", refresh(&[second]));
    put(&mut world, 4);
    world.refuses_order("held by different nodes", "holders-too-few", refresh(&[first, second]));
    put(&mut world, 5);
    assert!(matches!(world.must_order(refresh(&[first])), Applied::CeremonyStarted(_)));
    world.refuses_order("in another refresh", "credential-in-ceremony", refresh(&[first, second]));
    world.must_order(OrderCommand::Revoke { credential: second });
    world.refuses_order("revoked", "credential-state", refresh(&[second]));
    assert!(world.store.ceremony_of(second).expect("a sound store").is_none());
}
