//! Proofs of absence from sites that lie, are silent, or have lost a store.

use std::panic::AssertUnwindSafe;

use proptest::prelude::*;
use proptest::sample::Index;
use warifu_client::cluster::Trust;
use warifu_protocol::audit_query::{ExaminedLog, Presence, Testimony};
use warifu_protocol::{LogId, Order, chain_hash};
use warifu_testkit::{DAY, NOW, Recovery, World, identity, node};

use super::super::absence::{FORMAT, STRICT_FORMAT};
use super::super::document::SignedDocument;
use super::super::testimonies::Weighed;
use super::super::verify::follow;
use super::super::{Absence, ReportVerdict, verify_either};
use super::changes::{change, fields, verdict_after_change};
use super::story::Story;
use crate::audit::add_pin_check;
use crate::audit::revisions::Revisions;

/// Returns the testimonies of all sites but number 2, which cosigns. Site 1 signs an edited one.
pub(super) fn absence(story: &Story, orders: &[Order], edit: impl Fn(&mut Testimony)) -> Absence {
    let (cluster, sought) = (story.world.cluster(), SignedDocument::read(&story.document(), None).unwrap().sought());
    let testify = |number| {
        let checkpoint = Some(story.excerpt(number, vec![(story.share(), None)]).checkpoint);
        let mut testimony = Testimony {
            chain: chain_hash(cluster, orders),
            at: sought.signed_at.plus(DAY),
            margin_millis: story.world.genesis.body().policy.clock_skew_millis_max,
            sought: vec![sought],
            keys: vec![None],
            logs: vec![ExaminedLog {
                log: LogId { node: node(number), store: 0 },
                checkpoint,
                erased: 0,
                findings: vec![Presence::Absent],
            }],
        };
        if number == 1 {
            edit(&mut testimony);
        }
        identity(cluster, number).sign(testimony)
    };
    let testimonies = [1, 3, 4, 5].map(testify).into();
    let is_strict = story.world.genesis.body().is_strict();
    let consented = orders.iter().filter(|_| is_strict).map(|order| story.world.consent(order.clone(), &[1, 4, 5]));
    let consents = consented.flat_map(|order| order.consents).collect();
    let format = if is_strict { STRICT_FORMAT } else { FORMAT }.to_owned();
    Absence { format, cluster, cluster_orders: orders.to_vec(), consents, testimonies }
}

pub(super) fn verdict(story: &Story, file: &impl serde::Serialize) -> ReportVerdict {
    verify_either(&serde_json::to_vec(file).unwrap(), &story.document(), &story.world.genesis, None).verdict
}

#[test]
fn liar_with_withheld_answers_cannot_hide_signers() {
    let story = Story::new();
    let mut file = absence(&story, &[], |_| {});
    assert_eq!(verdict(&story, &file), ReportVerdict::Absent);
    file.testimonies.pop();
    assert_eq!(verdict(&story, &file), ReportVerdict::Incomplete);
    file.testimonies.push(file.testimonies[2].clone());
    assert_eq!(verdict(&story, &file), ReportVerdict::Refuted);

    // Four sites deny what the fifth has logged.
    let mut file = absence(&story, &[], |_| {});
    let mut own = file.testimonies[0].body.clone();
    (own.logs[0].log.node, own.logs[0].findings[0]) = (node(2), Presence::Logged);
    file.testimonies.insert(1, identity(file.cluster, 2).sign(own));
    assert_eq!(verdict(&story, &file), ReportVerdict::Incomplete);
}

#[test]
fn testimony_needs_whole_own_log_for_signature() {
    use Presence::{CopyEnds, Damaged, Erased, TooEarly, Unconfirmed, Unread, Unwitnessed};

    let story = Story::new();
    for finding in [CopyEnds, Damaged, Erased, TooEarly, Unconfirmed, Unread, Unwitnessed] {
        assert_eq!(
            verdict(&story, &absence(&story, &[], |one| one.logs[0].findings[0] = finding)),
            ReportVerdict::Incomplete
        );
    }
    let other = absence(&story, &[], |_| {}).testimonies.remove(1).body.logs.remove(0);
    let edits: [&dyn Fn(&mut Testimony); 8] = [
        &|one| one.chain = [1; 32].into(),
        &|one| one.margin_millis -= 1,
        &|one| one.sought[0].rendered = [1; 32].into(),
        &|one| one.keys.clear(),
        &|one| one.logs[0].findings.clear(),
        &|one| one.logs[0].checkpoint = None,
        &|one| one.logs[0].checkpoint.clone_from(&other.checkpoint),
        &|one| one.logs.push(other.clone()),
    ];
    for (place, edit) in edits.into_iter().enumerate() {
        assert_eq!(verdict(&story, &absence(&story, &[], edit)), ReportVerdict::Refuted, "{place}");
    }
}

#[test]
fn a_lost_store_counts_only_near_its_time() {
    let mut story = Story::new();
    let orders = [story.replacement(2)];
    assert_eq!(verdict(&story, &absence(&story, &orders, |_| {})), ReportVerdict::Incomplete);
    story.request.signing_time = NOW.plus(10 * DAY);
    assert_eq!(verdict(&story, &absence(&story, &orders, |_| {})), ReportVerdict::Absent);
}

#[test]
fn the_old_stores_count_until_the_future_time_that_a_recovery_accepted() {
    let (world, future) = (World::founded(), NOW.plus(30 * DAY));
    // Without testimonies, every store that counts is missing.
    let counted = |recovery: Recovery, at| {
        Weighed::of(&Revisions::of(&world.genesis, recovery.chain).unwrap(), &[], 0, at).missing.len()
    };
    assert_eq!(counted(Recovery::first(&world), future), 5);
    for (at, stores) in [(NOW.plus(10 * DAY), 10), (future, 10), (future.plus(2 * DAY), 5)] {
        assert_eq!(counted(Recovery::from_future(&world, future), at), stores, "{at}");
    }
}

#[test]
fn only_a_pin_that_holds_lifts_the_caveat_about_officers() {
    let mut story = Story::of(World::legacy());
    let orders = [story.replacement(2)];
    let file = serde_json::to_vec(&absence(&story, &orders, |_| {})).unwrap();
    let pin_after = |orders| chain_hash(story.world.cluster(), orders);
    for (pin, has_caveat) in [(pin_after(&[]), true), (pin_after(&orders), false)] {
        let trust = Trust { pin, ..Trust::founded(story.world.genesis.clone()) };
        let mut verification = verify_either(&file, &story.document(), &trust.genesis, None);
        add_pin_check(&mut verification, &file, &trust);
        let lines = verification.lines();
        assert_eq!(lines.concat().contains("without a roster pin"), has_caveat, "{lines:#?}");
    }
}

#[test]
fn a_key_that_a_newer_roster_has_retired_does_not_testify() {
    let mut story = Story::new();
    let (orders, file) = ([story.replacement(3)], serde_json::to_vec(&absence(&story, &[], |_| {})).unwrap());
    let revisions =
        follow(story.world.cluster(), &orders, &absence(&story, &orders, |_| {}).consents, &story.world.genesis)
            .ok()
            .unwrap();
    assert_eq!(
        verify_either(&file, &story.document(), &story.world.genesis, Some(revisions.latest())).verdict,
        ReportVerdict::Incomplete
    );
}

#[test]
fn a_proof_with_any_one_field_changed_is_refuted() {
    let story = Story::new();
    let whole = serde_json::to_value(absence(&story, &[], |_| {})).unwrap();
    proptest!(ProptestConfig::with_cases(2), |(place: Index, digit in 0..10_u8)| {
        for pointer in fields(&whole, "").iter().filter(|pointer| !pointer.contains("/keys/")) {
            let mut changed = whole.clone();
            change(changed.pointer_mut(pointer).unwrap(), place, digit);
            prop_assert_eq!(verdict(&story, &changed), verdict_after_change(&changed), "{}", pointer);
        }
    });
}

#[test]
fn fuzz() {
    let story = Story::new();
    let whole = absence(&story, &[], |_| {});
    let (file, document, genesis) =
        (serde_json::to_vec(&whole).unwrap(), story.document(), AssertUnwindSafe(&story.world.genesis));
    bolero::check!().with_type::<[(u16, u8); 2]>().for_each(|edits| {
        let (genesis, mut edited): (&AssertUnwindSafe<_>, _) = (&genesis, file.clone());
        for (place, value) in edits {
            edited[usize::from(*place) % file.len()] = value & 0x7f;
        }
        let is_absent = verify_either(&edited, &document, genesis, None).verdict == ReportVerdict::Absent;
        assert_eq!(is_absent, Absence::parse(&edited) == Some(Ok(whole.clone())));
    });
}
