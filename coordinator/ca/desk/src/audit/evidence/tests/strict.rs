//! Evidence and proofs of absence whose chain replaces a store, in each kind of cluster.

use warifu_client::cluster::Trust;
use warifu_protocol::{Command, Conversion, Order, OrderCommand, RosterChain, chain_hash};
use warifu_testkit::{DAY, NOW, World};

use super::super::absence::{FORMAT, STRICT_FORMAT};
use super::super::file::FIRST_FORMAT;
use super::super::{Absence, Check, Evidence, ReportVerdict, Verification};
use super::absence::{absence, verdict};
use super::story::Story;
use super::{named, verified};
use crate::audit::add_pin_check;

/// Returns the story with its chain. The operator who approved its orders has become an administrator since.
fn converted() -> (Story, Vec<Order>) {
    let mut story = Story::of(World::unconverted());
    let order = story.world.order(OrderCommand::MakeStrict(Conversion {
        chain: chain_hash(story.world.cluster(), &[]),
        unconsented: Vec::new(),
        applicant_cas: Vec::new(),
        administrators: vec![story.binding.approvals[0].officer.clone()],
    }));
    story.world.must(Command::Order(order.clone()));
    (story, vec![order])
}

fn consented(story: &mut Story, earlier: &[Order], sites: &[u8]) -> Evidence {
    let evidence = story.evidence();
    Evidence {
        consents: Some(story.world.consent(evidence.cluster_orders[0].clone(), sites).consents),
        cluster_orders: [earlier, &evidence.cluster_orders].concat(),
        ..evidence
    }
}

fn verified_with(story: &Story, evidence: &Evidence, trust: &Trust) -> Verification {
    let mut verification = verified(story, evidence);
    add_pin_check(&mut verification, &evidence.to_bytes(), trust);
    verification
}

#[test]
fn strict_evidence_needs_threshold_consents_but_no_pin() {
    for (mut story, earlier) in [(Story::new(), Vec::new()), converted()] {
        let evidence = consented(&mut story, &earlier, &[2, 3, 4]);
        let whole = verified_with(&story, &evidence, &Trust::founded(story.world.genesis.clone()));
        assert_eq!((whole.verdict, whole.lines().len()), (ReportVerdict::Proved, 10), "{whole:#?}");
        for sites in [&[][..], &[2, 3], &[2, 3, 3], &[2, 3, 6], &[2, 3, 4].repeat(11)] {
            let forged = consented(&mut story, &earlier, sites);
            assert_eq!(named(&verified(&story, &forged), ReportVerdict::Refuted), ["cluster"], "{sites:?}");
        }
    }
}

#[test]
fn strict_absence_proof_needs_consents_in_strict_format() {
    for (mut story, mut orders) in [(Story::new(), Vec::new()), converted()] {
        let order = story.replacement(2);
        let consents = story.world.consent(order.clone(), &[1, 3, 4]).consents;
        orders.push(order);
        story.request.signing_time = NOW.plus(10 * DAY);
        let mut file = Absence { consents, format: FORMAT.to_owned(), ..absence(&story, &orders, |_| {}) };
        assert_eq!(verdict(&story, &file), ReportVerdict::Refuted);
        STRICT_FORMAT.clone_into(&mut file.format);
        assert_eq!(verdict(&story, &file), ReportVerdict::Absent);
        file.consents.pop();
        assert_eq!(verdict(&story, &file), ReportVerdict::Refuted);
    }
}

#[test]
fn older_chain_is_proved_but_diverging_one_refuted() {
    let mut story = Story::new();
    let [later, diverging] = [(); 2].map(|()| consented(&mut story, &[], &[2, 3, 4]));
    let older = Evidence { cluster_orders: Vec::new(), consents: Some(Vec::new()), ..later.clone() };
    let genesis = story.world.genesis.clone();
    let roster = RosterChain::verify(&genesis, later.cluster_orders, &later.consents.unwrap()).unwrap();
    for pin in [chain_hash(genesis.cluster(), &[]), roster.hash()] {
        let trust = Trust { genesis: genesis.clone(), roster: roster.clone(), pin, is_pin_set: true };
        assert_eq!(verified_with(&story, &older, &trust).verdict, ReportVerdict::Proved);
        assert_eq!(named(&verified_with(&story, &diverging, &trust), ReportVerdict::Refuted), ["pin"]);
    }
}

#[test]
fn legacy_evidence_warns_of_a_replacement_until_a_pin_covers_it() {
    let mut story = Story::of(World::legacy());
    let written = Evidence { consents: Some(Vec::new()), ..story.evidence() };
    let stored = Evidence { format: FIRST_FORMAT.to_owned(), consents: None, ..written.clone() };
    for (evidence, covered) in [(&written, 0), (&written, 1), (&stored, 0), (&stored, 1)] {
        let pin = chain_hash(story.world.cluster(), &evidence.cluster_orders[..covered]);
        let found = verified_with(&story, evidence, &Trust { pin, ..Trust::founded(story.world.genesis.clone()) });
        assert_eq!((found.verdict, found.checks.iter().any(Check::is_warning)), (ReportVerdict::Proved, covered == 0));
    }
    // Whoever has set the genesis as her pin knows of no such replacement.
    let pinned = Trust { is_pin_set: true, ..Trust::founded(story.world.genesis.clone()) };
    assert_eq!(verified_with(&story, &stored, &pinned).verdict, ReportVerdict::Incomplete);
}
