//! A month of a cluster in which nothing went wrong.

use std::collections::BTreeSet;

use warifu_protocol::health::RefreshProgress;
use warifu_protocol::wire::CredentialState;
use warifu_protocol::{
    AnchorKind, ClusterRecord, CredentialId, Genesis, ObjectVersion, OfficerEntry, OfficerRole, Order, OrderBody,
    OrderCommand, RosterChain, SessionId, Sha256, UnixMillis,
};
use warifu_testkit::{NOW, Officers, TestSigner, name, node, order_body};

use crate::facts::{
    Activity, Anchor, Binding, Crls, Ending, EndingKind, Erasure, EventCount, Facts, Holder, KeyGroup, KeyOrigin, Keys,
    RetentionYears, RosterFacts, Sample, Site, SiteReceipt, SiteStatus, Source, StrictRoster, Supplement,
    cluster_changes,
};
use crate::plot::Buckets;
use crate::time::{DAY, HOUR};
use crate::{Answer, Answers, Opinion, Party, Period, SignedReport};

/// January 2026 in Japan.
pub(super) const PERIOD: Period = Period { from: NOW.minus(9 * HOUR), to: NOW.plus(31 * DAY - 9 * HOUR) };

pub(super) fn genesis() -> Genesis {
    Officers::default().found(|_| ())
}

/// Returns an officer with the key. The auditors join by an order, not in the genesis.
pub(super) fn officer(id: &str) -> (OfficerEntry, TestSigner) {
    let founder = Officers::default().0.into_iter().find(|(founder, ..)| *founder == id);
    let (_, role, key) =
        founder.unwrap_or_else(|| ("", OfficerRole::Auditor, TestSigner::ed25519(id.bytes().last().expect("a name"))));
    (OfficerEntry { id: name(id), role, key: key.public() }, key)
}

/// Returns the cluster as founded, the order that adds two auditors, and the cluster after it.
pub(super) fn history() -> (ClusterRecord, Order, ClusterRecord) {
    let founded = ClusterRecord::founded(&genesis());
    let command = OrderCommand::UpdateRoster {
        nodes: founded.nodes.clone(),
        coordinators: founded.coordinators.clone(),
        officers: [founded.officers.clone(), vec![officer("auditor-1").0, officer("auditor-2").0]].concat(),
    };
    let body = OrderBody { object_version: ObjectVersion(1), ..order_body(founded.cluster, 1, NOW.plus(DAY), command) };
    let order = Officers::default().approve(body, &[1, 2, 3]);
    let current = founded.follow(&order).expect("a valid order");
    (founded, order, current)
}

pub(super) fn chain_of(order: Order) -> RosterChain {
    RosterChain::verify(&genesis(), vec![order], &[]).expect("a valid order")
}

pub(super) fn count(at: UnixMillis, kind: &str, refusal: Option<&str>, count: u64) -> EventCount {
    EventCount { at, kind: kind.to_owned(), refusal: refusal.map(str::to_owned), count }
}

pub(super) fn facts() -> Facts {
    let (founded, order, cluster) = history();
    let prepared_at = PERIOD.to.plus(10 * HOUR);
    let status = |number: u8| SiteStatus {
        version: "0.3.0".to_owned(),
        clock_offset_millis: 0,
        kek_in_token: true,
        alarm: None,
        entries: 412_000 + u64::from(number),
        cosigned: Some(412_000),
        accuses: Vec::new(),
        archive_problems: Vec::new(),
        segments: 744,
        archive_checked_at: Some(PERIOD.to),
        records_missing: 0,
        entries_before_records: 0,
        retention: RetentionYears { logs: 12, cards: 12 },
    };
    let group = |origin, state, keys| KeyGroup { origin, suite: Some("rsa-2048".to_owned()), state, keys };
    let anchor = |kind, name: &str| Anchor {
        kind,
        subject: format!("C=JP, CN={name}"),
        not_after: NOW.plus(3650 * DAY),
        source: None,
    };
    Facts {
        period: PERIOD,
        prepared_at,
        source: Source::Cluster,
        anchors: vec![
            anchor(AnchorKind::HpkiSigning, "Sample HPKI CA"),
            anchor(AnchorKind::JpkiUserAuthentication, "Sample JPKI CA"),
        ],
        sites: (1..=5).map(|number| Site { node: node(number), status: Some(status(number)) }).collect(),
        gaps: Vec::new(),
        refresh: Some(RefreshProgress::default()),
        replacements_need_consent: Some(true),
        backups: None,
        recovery_status: None,
        roster: RosterFacts::default(),
        keys: Some(Keys {
            groups: vec![
                group(KeyOrigin::Dealt, CredentialState::Active, 1_204),
                group(KeyOrigin::Dealt, CredentialState::Destroyed, 1),
            ],
            cards: 1_204,
            longest_certificate_millis: 1826 * DAY,
            ..Keys::default()
        }),
        crls: Some(Crls { active: 2, stale: 0, fresh_until: Some(prepared_at.plus(DAY)) }),
        bindings: vec![Binding {
            at: NOW.plus(5 * DAY),
            holder: holder(),
            officers: vec![name("operator-1"), name("operator-2")],
            application: Some(Sha256::new([0xa7; 32])),
        }],
        endings: vec![ending(EndingKind::Revocation), ending(EndingKind::Destruction)],
        changes: cluster_changes(&[founded, cluster.clone()], &chain_of(order.clone()), &[Some(NOW)], PERIOD),
        incidents: Vec::new(),
        activity: activity(&cluster),
        supplement: Some(Supplement {
            service: "TRIAL".to_owned(),
            listings: Some(Vec::new()),
            sites_max: 5,
            strict: StrictRoster::of(&chain_of(order)),
            ..Supplement::default()
        }),
        sample: Sample {
            sessions: vec![SessionId::new([0x5e; 32])],
            documents: 41,
            roles_checked: 41,
            ..Sample::default()
        },
        cluster,
    }
}

fn holder() -> Holder {
    let (credential, id) = (Some(CredentialId::new([0xc1; 16])), Some(name("holder-1")));
    Holder { credential, id, name: Some("Sample Physician".to_owned()) }
}

fn ending(kind: EndingKind) -> Ending {
    let is_destruction = kind == EndingKind::Destruction;
    let at = NOW.plus(if is_destruction { 21 * DAY } else { 20 * DAY });
    let receipt =
        |number: u8| SiteReceipt { node: node(number), at: at.plus(12 * u64::from(number - 1)), position: 270_114 };
    let erasure = |number: u8| Erasure {
        node: node(number),
        at: at.plus(5_000 + 100 * u64::from(number)),
        position: 283_009,
        proved: true,
    };
    let erased = (1..=5).filter(|_| is_destruction);
    Ending {
        kind,
        holder: holder(),
        at,
        officers: if is_destruction { vec![name("security-1"), name("security-2")] } else { vec![name("operator-1")] },
        stop: None,
        receipts: (1..=5).map(receipt).collect(),
        receipts_needed: 4,
        erasures: erased.clone().map(erasure).collect(),
        erasures_owed: erased.map(node).collect::<BTreeSet<_>>(),
        late_signatures: 0,
    }
}

fn activity(cluster: &ClusterRecord) -> Activity {
    let buckets = Buckets::covering(PERIOD.from, PERIOD.to);
    let days = (0..buckets.count).flat_map(|day| {
        let (at, load) = (buckets.start_of(day), [9, 10, 5, 1, 12, 10, 9][day % 7]);
        [
            count(at, "signature", None, 3_000 * load),
            count(at, "session-opened", None, 80 * load),
            count(at, "signature-refused", Some("session-closed"), load * day as u64 % 5),
        ]
    });
    Activity::of(buckets, cluster.threshold, &[vec![days.collect()]])
}

pub(super) fn unsigned(facts: Facts) -> SignedReport {
    SignedReport::new(facts, vec![history().1])
}

/// Confirms everything that a party must answer.
pub(super) fn confirming(signed: &SignedReport, party: Party) -> Answers {
    let open = signed.report.questions_for(party);
    let answer =
        Answer { answer: Opinion::Confirmed, statement: "記録を確認した。Records examined.".to_owned() };
    let organization = if party == Party::Preparer { String::new() } else { format!("Sample {party}") };
    let criteria = open.map(|own| (own.id.clone(), answer.clone())).collect();
    Answers { organization, criteria, review: signed.report.review_for(party).map(|_| answer), ..Answers::default() }
}

pub(super) fn sign(signed: &mut SignedReport, party: Party, id: &str) {
    let (entry, key) = officer(id);
    let at = signed.report.facts.prepared_at.plus(party as u64 * DAY);
    let body = signed.draft(party, &entry, confirming(signed, party), at).expect("a valid draft");
    let signature = key.sign(&body.message());
    signed.add(body, signature).expect("a valid attestation");
}

pub(super) fn fully_signed(facts: Facts) -> SignedReport {
    let mut signed = unsigned(facts);
    for (party, id) in [(Party::Preparer, "auditor-1"), (Party::Custodian, "auditor-1"), (Party::Ca, "auditor-2")] {
        sign(&mut signed, party, id);
    }
    signed
}
