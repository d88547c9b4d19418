use std::collections::BTreeMap;
use std::sync::{Arc, LazyLock};

use warifu_api::ActiveCrl;
use warifu_coordinator_core::NodeView;
use warifu_coordinator_core::readiness::{Findings, Report};
use warifu_https::Validity;
use warifu_protocol::canonical::sha256;
use warifu_protocol::card_status::{Source, StatusSource};
use warifu_protocol::health::{Cause, KeyAlgorithm, KeyGroup, LAG_MILLIS_MAX, NodeHealth, Reason};
use warifu_protocol::limits::DAY_MILLIS;
use warifu_protocol::wire::{CrlDetails, CrlView, NodeStatus};
use warifu_protocol::{
    AnchorEntry, AnchorKind, ClusterId, ClusterRecord, CredentialId, NodeId, Policy, Sha256, SpkiHash, UnixMillis,
};
use warifu_testkit::{Ca, HOUR, NOW, cluster_record, node, node_status, set_validity};

use super::crls::NAMED_MAX;
use super::*;

const ALL: &[u8] = &[1, 2, 3, 4, 5];

/// The pinned CAs, with their names and keys.
static CAS: LazyLock<[(&str, SpkiHash, AnchorEntry); 3]> = LazyLock::new(|| {
    let kinds = [
        (AnchorKind::HpkiSigning, "Doctors"),
        (AnchorKind::HpkiAuthentication, "Old cards"),
        (AnchorKind::JpkiUserAuthentication, "Cards"),
    ];
    kinds.map(|(kind, name)| {
        let ca = Ca::named(kind, name);
        (name, ca.spki(), ca.anchor())
    })
});

fn cluster() -> ClusterRecord {
    let anchors = CAS.iter().map(|(_, _, anchor)| anchor.clone()).collect();
    ClusterRecord { anchors, ..cluster_record(ClusterId::new([1; 32])) }
}

fn status(number: u8) -> NodeStatus {
    NodeStatus { leader: Some(node(2)), ..node_status(node(number)) }
}

fn crl(issuer: &str, next_update: UnixMillis) -> ActiveCrl {
    let pinned = CAS.iter().find(|(name, ..)| *name == issuer);
    let key = pinned.map_or_else(|| SpkiHash::new(sha256(issuer.as_bytes())), |(_, key, _)| *key);
    let (issuer, hash) = (format!("CN={issuer}"), Sha256::new([0; 32]));
    let view = CrlView { issuer, number: "1".to_owned(), this_update: NOW.minus(HOUR), next_update, revoked: 0 };
    ActiveCrl::new(CrlDetails { place: (key, hash), view, hash, points: Vec::new() }, false)
}

/// Five nodes, three of which sign and one of which may lie.
struct Scenario {
    cluster: ClusterRecord,
    /// A node without a report does not respond.
    reports: BTreeMap<NodeId, Report>,
    views: BTreeMap<NodeId, NodeView>,
    crls: Vec<ActiveCrl>,
    faulty_keys: Vec<CredentialId>,
    terminal_offset: i64,
    local: Local,
}

impl Scenario {
    fn edit(&mut self, numbers: &[u8], change: impl Fn(&mut Report)) {
        self.reports
            .iter_mut()
            .filter(|(node, _)| numbers.contains(&node.get()))
            .for_each(|(_, report)| change(report));
    }

    fn stop(&mut self, numbers: &[u8]) {
        self.reports.retain(|node, _| !numbers.contains(&node.get()));
    }

    fn set_clocks(&mut self, numbers: &[u8], seconds: i64) {
        self.edit(numbers, |report| {
            report.clock_offset_millis = seconds * 1000;
            report.health.status.now = UnixMillis(NOW.0.saturating_add_signed(seconds * 1000));
        });
    }

    /// These nodes give this reason.
    fn say(&mut self, numbers: &[u8], cause: Cause, text: &str) {
        self.edit(numbers, |report| report.health.reasons = vec![Reason { cause, text: text.to_owned() }]);
    }

    /// These nodes count ten keys for each set of holders.
    fn count(&mut self, numbers: &[u8], rsa: &[&[u8]], ed25519: &[&[u8]]) {
        let group = |algorithm, holders: &[u8]| KeyGroup {
            algorithm,
            holders: holders.iter().copied().map(node).collect(),
            keys: 10,
        };
        let rsa = rsa.iter().map(|holders| group(KeyAlgorithm::Rsa, holders));
        let groups = Vec::from_iter(rsa.chain(ed25519.iter().map(|holders| group(KeyAlgorithm::Ed25519, holders))));
        self.edit(numbers, |report| report.health.keys = Some(groups.clone()));
    }
}

/// The readiness of a cluster that is well, with keys of both suites, but for what `change` does.
fn readiness(change: impl FnOnce(&mut Scenario)) -> Readiness {
    let view = NodeView {
        answering: true,
        may_sign: true,
        usable: true,
        excluded: false,
        commitments: 16,
        latency_micros: None,
    };
    let report = |number| Report {
        health: NodeHealth { status: status(number), reasons: Vec::new(), keys: None, refresh: None },
        clock_offset_millis: 0,
        lag_millis: 0,
        stalled_millis: 0,
    };
    let mut scenario = Scenario {
        cluster: cluster(),
        reports: (1..=5).map(|number| (node(number), report(number))).collect(),
        views: (1..=5).map(|number| (node(number), view.clone())).collect(),
        crls: ["Doctors", "Old cards", "Cards"].map(|issuer| crl(issuer, NOW.plus(HOUR))).to_vec(),
        faulty_keys: Vec::new(),
        terminal_offset: 0,
        local: Local::default(),
    };
    scenario.count(ALL, &[ALL], &[ALL]);
    change(&mut scenario);
    let Scenario { cluster, mut reports, views, crls, faulty_keys, terminal_offset, local } = scenario;
    let mut probe = |node| {
        reports.remove(&node).map(Arc::new).map_or_else(|| Probe::Failed("timed out".to_owned()), Probe::Answered)
    };
    let probes = cluster.node_ids().into_iter().map(|node| (node, probe(node))).collect();
    Readiness::of(&Inputs {
        nodes: Findings {
            cluster: &cluster,
            probes: &probes,
            views: &views,
            failing_probes: &[],
            clocks: &Clocks::of(&probes, terminal_offset, cluster.policy.clock_skew_millis_max),
        },
        crls: Some(&crls),
        cut_off: None,
        faulty_keys: &faulty_keys,
        local: &local,
        now: NOW,
    })
}

/// The numbers of reasons against signatures, against logins, and against some holders.
fn counts(readiness: &Readiness) -> (usize, usize, usize) {
    (readiness.no_signature.len(), readiness.no_login.len(), readiness.refused_to_some.len())
}

/// The reserves of RSA and Ed25519; `None` for a suite that cannot sign.
fn reserves(readiness: &Readiness) -> [Option<u64>; 2] {
    [0, 1]
        .map(|place| Some(&readiness.suites[place]).filter(|suite| suite.reasons.is_empty()).map(|suite| suite.reserve))
}

#[track_caller]
fn assert_says(texts: &[String], wanted: &str) {
    assert!(texts.iter().any(|text| text.contains(wanted)), "`{wanted}` is not in {texts:?}");
}

#[test]
fn five_healthy_nodes_are_ready_with_reserve_of_two() {
    let well = readiness(|_| {});
    assert_eq!((counts(&well), reserves(&well), well.signers.len()), ((0, 0, 0), [Some(2); 2], 5), "{well:?}");
    assert_eq!(well.warnings, Vec::<String>::new());
}

#[test]
fn signing_ends_below_threshold_with_reason_per_node() {
    type Change = fn(&mut Scenario);
    let table: [(Change, &str); 6] = [
        (|it| it.stop(&[1, 2, 3]), "2 of 5 nodes are ready to sign; a signature needs 3: node 1 does not respond"),
        (|it| it.edit(&[1, 2, 3], |report| report.health.status.confirmed = false), "node 2 is not confirmed"),
        (
            |it| it.say(&[1, 2, 3], Cause::LocalStoreFailed, "the local store has failed (full)"),
            "node 2 reports: the local store has failed (full)",
        ),
        (
            |it| it.say(&[1, 2, 3], Cause::ClockBehindLog, "this machine's clock is behind the log"),
            "node 2 reports: this machine's clock",
        ),
        (|it| it.views.values_mut().for_each(|view| view.may_sign = false), "node 2 does not accept signing requests"),
        (
            |it| it.views.values_mut().for_each(|view| view.excluded = true),
            "node 2 returned an invalid signature share",
        ),
    ];
    for (change, wanted) in table {
        let stopped = readiness(change);
        assert_says(&stopped.no_signature, wanted);
        assert_eq!((stopped.no_signature.len(), reserves(&stopped)), (1, [None; 2]), "{stopped:?}");
    }
}

#[test]
fn each_suite_goes_by_the_sites_that_hold_its_keys() {
    const OLD: &[u8] = &[1, 2, 3];
    type Case = (&'static [&'static [u8]], &'static [&'static [u8]], &'static [u8]);
    // The holders of RSA and of Ed25519 keys, and the nodes that are down.
    let table: [(Case, _, _); 8] = [
        ((&[OLD], &[ALL], &[]), [Some(0), Some(2)], (0, 0, 0)),
        ((&[OLD], &[ALL], &[4, 5]), [Some(0), Some(0)], (0, 0, 0)),
        ((&[OLD], &[ALL], &[3]), [None, Some(1)], (1, 0, 0)),
        ((&[OLD, ALL], &[ALL], &[3]), [Some(0), Some(1)], (0, 0, 1)),
        ((&[&[1, 2, 3, 4], &[2, 3, 4, 5]], &[], &[]), [Some(1), Some(2)], (0, 0, 0)),
        ((&[ALL], &[OLD], &[3]), [Some(1), None], (0, 0, 1)),
        ((&[], &[OLD], &[3]), [Some(1), None], (1, 0, 0)),
        ((&[], &[], &[3]), [Some(1), Some(1)], (0, 0, 0)),
    ];
    let judged = |(rsa, ed25519, down): Case| {
        readiness(|it| {
            it.count(ALL, rsa, ed25519);
            it.stop(down);
        })
    };
    for (case, reserve, reasons) in table {
        let found = judged(case);
        assert_eq!((reserves(&found), counts(&found)), (reserve, reasons), "{case:?}: {found:?}");
    }
    assert_eq!(
        judged((&[OLD], &[ALL], &[3])).no_signature,
        [
            "RSA keys cannot sign: 2 of 5 nodes are ready to sign; a signature needs 3: node 3 does not respond, node 4 holds \
          no share, node 5 holds no share"
        ]
    );
    let some = judged((&[OLD, ALL], &[ALL], &[3]));
    assert_says(&some.refused_to_some, "10 of 20 RSA keys cannot sign");
    assert_eq!(some.suites[0].keys_unable, 10);
}

#[test]
fn rsa_needs_no_commitments() {
    let found = readiness(|it| it.views.values_mut().for_each(|view| view.usable = false));
    assert_eq!((reserves(&found), counts(&found)), ([Some(2), None], (0, 0, 1)), "{found:?}");
    assert_says(&found.refused_to_some, "node 2 has provided no nonce commitments");
}

#[test]
fn one_liar_can_neither_invent_trouble_with_keys_nor_hide_it() {
    let invented = readiness(|it| it.count(&[4], &[&[]], &[]));
    assert_eq!((reserves(&invented), invented.suites[0].keys), ([Some(2); 2], Some(10)));
    let hidden = readiness(|it| {
        it.count(&[1, 2, 5], &[&[1, 2, 3]], &[]);
        it.stop(&[3]);
    });
    assert_eq!(reserves(&hidden)[0], None);
}

#[test]
fn while_the_nodes_count_their_keys_a_suite_stops_only_for_lack_of_nodes() {
    let judged = |down: &[u8]| {
        reserves(&readiness(|it| {
            it.edit(ALL, |report| report.health.keys = None);
            it.stop(down);
        }))
    };
    assert_eq!([judged(&[5]), judged(&[3, 4, 5])], [[Some(1); 2], [None; 2]]);
}

#[test]
fn node_with_full_disk_does_not_count_as_signer() {
    for (cause, would_sign) in [(Cause::LogStopped, true), (Cause::LocalStoreFailed, false)] {
        let found = readiness(|it| it.say(&[1, 2, 3], cause, "no space left"));
        assert_eq!(found.signers, [4, 5].map(node).into(), "{cause:?}");
        assert_eq!(found.no_signature.is_empty(), would_sign, "{cause:?}: {found:?}");
    }
}

#[test]
fn leaderless_majority_ends_logins_but_not_signing() {
    let without_leader =
        |numbers| counts(&readiness(|it| it.edit(numbers, |report| report.health.status.leader = None)));
    assert_eq!((without_leader(&[1, 4, 5]), without_leader(&[4, 5])), ((0, 1, 0), (0, 0, 0)));
}

#[test]
fn a_node_that_lags_counts_neither_for_logins_nor_as_a_reserve() {
    let lagging = |millis, down: &[u8]| {
        readiness(|it| {
            it.edit(&[5], |report| report.lag_millis = millis);
            it.stop(down);
        })
    };
    assert_eq!(counts(&lagging(LAG_MILLIS_MAX - 1, &[3, 4])), (0, 0, 0));
    let alone = lagging(LAG_MILLIS_MAX, &[]);
    assert_eq!((counts(&alone), reserves(&alone), alone.signers.len()), ((0, 0, 0), [Some(1); 2], 4));
    let needed = lagging(LAG_MILLIS_MAX, &[3, 4]);
    assert_says(&needed.no_login, "node 5 lags 5 s behind the log");
    assert_says(&needed.refused_to_some, "RSA keys may fail, at least in new sessions");
    let stalled = |number| readiness(|it| it.edit(&[number], |report| report.stalled_millis = LAG_MILLIS_MAX)).no_login;
    assert_says(&stalled(2), "a log entry has waited 5 s at the leader, node 2");
    assert_eq!(stalled(3), Vec::<String>::new());
}

#[test]
fn each_suite_goes_by_its_own_window_for_clocks() {
    let table: [(&[u8], i64, _, _); 8] = [
        (&[1, 2, 3], 120, [None, None], (1, 1, 0)),
        (&[1, 2, 3], -120, [None, None], (1, 1, 0)),
        (&[1, 2, 3], 18, [Some(2), Some(2)], (0, 0, 0)),
        (&[1, 2, 3], 19, [None, Some(2)], (1, 0, 0)),
        (&[1, 2, 3], -10, [Some(2), Some(2)], (0, 0, 0)),
        (&[1, 2, 3], -11, [None, Some(2)], (1, 0, 0)),
        (&[2], 7_200, [Some(1), Some(1)], (0, 0, 0)),
        (ALL, 120, [None, None], (1, 1, 0)),
    ];
    for (numbers, seconds, reserve, reasons) in table {
        let found = readiness(|it| it.set_clocks(numbers, seconds));
        assert_eq!((reserves(&found), counts(&found)), (reserve, reasons), "{numbers:?} by {seconds}: {found:?}");
    }
    let ahead = readiness(|it| it.set_clocks(&[1, 2, 3], 120));
    assert_says(&ahead.no_signature, "node 3 has a clock 120 s ahead of this coordinator's");
    assert_eq!(ahead.wrong_clocks, [1, 2, 3].map(node).into());
}

#[test]
fn coordinator_with_wrong_clock_goes_by_sites() {
    let judged = |numbers| {
        counts(&readiness(|it| {
            it.set_clocks(numbers, 120);
            it.terminal_offset = 118_000;
        }))
    };
    assert_eq!((judged(ALL), judged(&[1, 2, 3])), ((0, 0, 0), (1, 1, 0)));
}

#[test]
fn a_faulty_key_is_named() {
    let credential = CredentialId::new([7; 16]);
    let found = readiness(|it| it.faulty_keys.push(credential));
    assert_says(&found.refused_to_some, &format!("ALARM: the key shares of credential {credential}"));
}

/// A CA whose certificate is valid between these days from now.
fn ca(issuer: Option<&Ca>, name: &str, from: i64, to: i64) -> Ca {
    let day = |days: i64| UnixMillis(NOW.0.saturating_add_signed(days * DAY_MILLIS.cast_signed()));
    let edit = |params: &mut rcgen::CertificateParams| {
        params.distinguished_name.remove(rcgen::DnType::CountryName);
        set_validity(params, day(from), day(to));
    };
    issuer
        .map_or_else(|| Ca::with(AnchorKind::JpkiUserAuthentication, name, edit), |issuer| issuer.under(1, name, edit))
}

#[test]
fn https_certificate_chain_must_be_valid() {
    let root = ca(None, "Root", -99, -1);
    let [issuer, ended_issuer] = [99, -1].map(|to| ca(Some(&root), "Issuer", -99, to));
    let server = |from, to| ca(Some(&issuer), "Server", from, to);
    let (good, ended, early, ending) = (server(-1, 22), server(-9, -1), server(1, 99), server(-1, 20));
    let table: [(&[&Ca], &str, usize); 7] = [
        (&[&good, &issuer, &root], "", 0),
        (&[&good, &ended, &ended_issuer, &issuer], "", 0),
        (&[&ending], "", 1),
        (&[&ended, &issuer], "the HTTPS certificate expired at", 0),
        (&[&early], "the HTTPS certificate is not valid before", 0),
        (&[&good, &ended_issuer], "the HTTPS certificate's issuer CN=Issuer expired at", 0),
        (&[&root], "the HTTPS certificate expired at", 0),
    ];
    for (chain, reason, warnings) in table {
        let chain = Vec::from_iter(chain.iter().map(|ca| ca.anchor().certificate));
        let https = Validity::of_chain(chain.iter().map(|der| der.as_slice())).expect("certificates");
        let found = readiness(|it| it.local.https = https);
        let stops = usize::from(!reason.is_empty());
        assert_eq!((counts(&found), found.warnings.len()), ((stops, stops, 0), warnings), "{found:?}");
        assert!(found.no_signature.iter().all(|text| text.starts_with(reason)), "{found:?}");
    }
}

#[test]
fn an_expired_ca_of_cards_stops_its_logins_unless_its_renewal_is_pinned() {
    let judged = |cas: &[(&str, i64)]| {
        let found = readiness(|it| {
            it.cluster.anchors.truncate(1);
            for (name, to) in cas {
                let (pinned, mut list) = (ca(None, name, -99, *to), crl(name, NOW.plus(HOUR)));
                list.issuer_key = pinned.spki();
                // A CA stops publishing for an expired key that it has replaced.
                it.crls.extend((*to > 0 || !cas.contains(&(name, 99))).then_some(list));
                it.cluster.anchors.push(pinned.anchor());
            }
        });
        (counts(&found), found.warnings.len())
    };
    assert_eq!(judged(&[("Cards", -1)]), ((0, 1, 0), 0));
    assert_eq!(judged(&[("Cards", 20), ("Old cards", -1)]), ((0, 0, 1), 1));
    assert_eq!(judged(&[("Cards", 99), ("Cards", -1)]), ((0, 0, 0), 0));
}

#[test]
fn applicant_ca_neither_needs_crl_nor_replaces_card_ca() {
    let mut applicants = ca(None, "Applicants", -99, 99).anchor();
    applicants.kind = AnchorKind::ApplicantJpki;
    assert_eq!(counts(&readiness(|it| it.cluster.anchors.push(applicants.clone()))), (0, 0, 0));
    let found = readiness(|it| {
        it.cluster.anchors.truncate(1);
        let expired = ca(None, "Cards", -99, -1);
        it.cluster.anchors.extend([expired.anchor(), applicants.clone()]);
        it.crls[2].issuer_key = expired.spki();
    });
    assert_eq!(counts(&found), (0, 1, 0));
}

#[test]
fn stale_or_missing_crl_of_only_ca_stops_everybody() {
    let table = [
        ("Doctors", Some(NOW.minus(1)), (1, 1, 0)),
        ("Doctors", None, (1, 1, 0)),
        ("Doctors", Some(NOW), (0, 0, 0)),
        ("Cards", Some(NOW.minus(1)), (0, 0, 1)),
        ("Cards", None, (0, 0, 1)),
    ];
    for (issuer, next_update, reasons) in table {
        let found = readiness(|Scenario { crls, .. }| {
            crls.retain(|crl| crl.issuer != format!("CN={issuer}"));
            crls.extend(next_update.map(|at| crl(issuer, at)));
        });
        assert_eq!(counts(&found), reasons, "{issuer} until {next_update:?}: {found:?}");
        let texts = [found.no_signature, found.refused_to_some].concat();
        assert!(texts.iter().all(|text| text.contains(&format!("CN={issuer}"))), "{texts:?}");
    }
    let by_age =
        readiness(|Scenario { crls, .. }| crls[0].this_update = NOW.minus(Policy::default().crl_age_millis_max + 1));
    assert!(by_age.no_signature[0].contains("CN=Doctors has been stale since"), "{by_age:?}");
}

#[test]
fn fresh_crl_of_one_generation_does_not_cover_another() {
    let older = Ca::named(AnchorKind::JpkiUserAuthentication, "Cards");
    for next_update in [None, Some(NOW.minus(35 * DAY_MILLIS))] {
        let found = readiness(|it| {
            it.cluster.anchors.push(older.anchor());
            let of_older = |crl: ActiveCrl| ActiveCrl { issuer_key: older.spki(), ..crl };
            it.crls.extend(next_update.map(|at| of_older(crl("Cards", at))));
        });
        assert_eq!(counts(&found), (0, 0, 1), "{found:?}");
        assert!(found.refused_to_some[0].contains(&format!("(key {:.8}, ", older.spki().to_string())), "{found:?}");
    }
}

#[test]
fn ca_that_goes_by_ocsp_needs_no_crl() {
    for (of_other, reasons) in [(NOW, (0, 0, 0)), (NOW.minus(1), (0, 0, 1))] {
        for of_its_own in [None, Some(NOW.minus(1))] {
            let found = readiness(|it| {
                let source = Source::Ocsp { responders: Vec::new() };
                it.cluster.status_sources = vec![StatusSource { ca: CAS[2].1, source }];
                it.crls = vec![crl("Doctors", NOW), crl("Old cards", of_other)];
                it.crls.extend(of_its_own.map(|at| crl("Cards", at)));
            });
            assert_eq!(counts(&found), reasons, "{found:?}");
            assert!(found.refused_to_some.iter().all(|text| text.contains("CN=Old cards")), "{found:?}");
        }
    }
}

#[test]
fn discontinued_crl_is_reported_while_a_card_needs_it() {
    for needed in [false, true] {
        let found = readiness(|it| it.crls.push(ActiveCrl { needed, ..crl("Cards", NOW.minus(35 * DAY_MILLIS)) }));
        assert_eq!(counts(&found), (0, 0, usize::from(needed)), "{found:?}");
    }
}

#[test]
fn many_stale_crls_are_summarized() {
    let some = readiness(|Scenario { crls, .. }| {
        crls.extend((0..1_740).map(|number| crl("Cards", if number < 30 { NOW.minus(1) } else { NOW.plus(1) })))
    });
    assert_eq!((some.no_signature.len(), some.refused_to_some.len()), (0, 1), "{some:?}");
    assert!(some.refused_to_some[0].starts_with("30 of 1741 CRLs of CN=Cards"), "{some:?}");
    let below = readiness(|Scenario { crls, .. }| {
        crls.extend((0..40).map(|number| crl(&format!("Below {number}"), NOW.minus(1))))
    });
    assert_eq!((below.no_signature.len(), below.refused_to_some.len()), (0, NAMED_MAX + 1), "{below:?}");
    assert!(below.refused_to_some[NAMED_MAX].contains("36 more"), "{below:?}");
}

#[test]
fn a_list_is_fresh_while_as_many_nodes_as_sign_say_so_by_their_clocks() {
    let signs = |fast| {
        let found = readiness(|it| {
            it.crls[0].next_update = NOW.plus(1_000);
            it.set_clocks(fast, 5);
        });
        found.no_signature.is_empty()
    };
    assert_eq!((signs(&[1, 2]), signs(&[1, 2, 3])), (true, false));
}
