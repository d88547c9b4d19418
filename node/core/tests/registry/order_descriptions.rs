//! The descriptions that officers read before they approve an order.

use warifu_core::describe;
use warifu_protocol::{Blob, KeyImport, OrderCommand};
use warifu_testkit::{Card, World};

use crate::support::Steps as _;

pub(crate) fn words(world: &mut World, order: OrderCommand) -> String {
    describe::order(&world.order_body(order)).join("\n")
}

#[track_caller]
fn assert_says(text: &str, facts: &[&str]) {
    for fact in facts {
        assert!(text.contains(fact), "{fact} is missing:\n{text}");
    }
}

#[test]
fn installation_shows_holder_with_role() {
    let (mut world, [physician, _]) = World::generated();
    let order = world.installation(&physician, |_| {});
    let text = words(&mut world, order.clone());
    assert_says(&text, &["INSTALL", "Hanako Iryo", "TRIAL-0001", "Medical Doctor"]);
    assert_says(&text, &["Trial HPKI Signing CA", "valid from 2025-12-02", "2027-01-01"]);
    assert!(text.starts_with("INSTALL"), "the headline stays first:\n{text}");

    let OrderCommand::InstallCertificate { credential, intermediates, .. } = order else { panic!("an installation") };
    let broken = OrderCommand::InstallCertificate { credential, certificate: Blob(vec![0x30]), intermediates };
    assert!(words(&mut world, broken).contains("UNREADABLE"));
}

#[test]
fn binding_shows_holder_details_except_for_my_number_card() {
    let (mut world, [physician, _]) = World::ready();
    let card = world.hpki_card(71, &physician.subject);
    let order = world.binding(physician.credential, &card, Some(&physician.card));
    let text = words(&mut world, order);
    assert_says(&text, &["HPKI card", "Hanako Iryo", "Trial HPKI Authentication CA"]);
    assert_says(&text, &["the approving bound card", "Trial JPKI CA"]);

    let card = Card::p384(&world.card_ca, 72, |_| {});
    let order = world.binding(physician.credential, &card, None);
    let text = words(&mut world, order);
    assert_says(&text, &["My Number Card", "carries no name", "Trial JPKI CA"]);
    assert!(!text.contains(&format!("{:032}", 72)), "the number in its subject is nobody's business:\n{text}");
}

#[test]
fn an_officer_reads_that_a_key_existed_whole_before_it_is_imported() {
    let mut world = World::equipped();
    let import = crate::imports::import(1);
    let key = import.group_key().unwrap().to_string();
    let text = words(&mut world, OrderCommand::Import { import: import.clone() });
    assert_says(&text, &["dr-1", "Jiro Shika", "TRIAL-1", &key]);
    assert_says(
        &text,
        &["nodes 1 2 3 4 5, of which 3 are needed to sign", "a copy of it, can sign", "with your names"],
    );
    assert!(text.starts_with("IMPORT A KEY THAT HAS EXISTED AS A COMPLETE PRIVATE KEY"), "{text}");
    let nothing = OrderCommand::Import { import: KeyImport { commitment: Vec::new(), ..import } };
    assert!(words(&mut world, nothing).contains("NONE: every node will refuse this"));
}
