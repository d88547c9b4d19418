//! The names of formats: a released name never gets content that its verifier cannot read.

use serde::de::DeserializeOwned;
use serde_json::json;
use warifu_protocol::audit_query::{ExaminedLog, KnownKey, Presence, Sought, Testimony};
use warifu_protocol::wire::ObjectRef;
use warifu_protocol::{Command, LogEntry, Origin};
use warifu_testkit::{NOW, World, golden};

use super::super::file::{FIRST_FORMAT, FORMAT, SECOND_FORMAT};
use super::super::{Absence, Evidence, LogExcerpt, ProvedEntry, ReportVerdict, verify_either};
use super::story::{Story, recorded};
use super::verified;
use crate::receipts::ReceiptsFile;

const ADVICE: &str = "release 0.5.0 cannot read this: give files that have it a new format name, then adapt this test";

#[test]
fn only_a_newer_format_is_unsupported() {
    let story = Story::new();
    for (format, verdict) in [
        ("warifu-evidence-v4", ReportVerdict::Unsupported),
        ("warifu-evidence-v10", ReportVerdict::Unsupported),
        ("warifu-absence-v4", ReportVerdict::Unsupported),
        ("warifu-absence-v3", ReportVerdict::Refuted),
        ("warifu-absence-v2", ReportVerdict::Refuted),
        ("warifu-evidence-v3", ReportVerdict::Refuted),
        ("warifu-absence-v1", ReportVerdict::Refuted),
        ("warifu-evidence-vx", ReportVerdict::Refuted),
        ("another-v3", ReportVerdict::Refuted),
    ] {
        let file = json!({ "more": 1, "format": format }).to_string();
        let verification = verify_either(file.as_bytes(), &story.document(), &story.world.genesis, None);
        assert_eq!(verification.verdict, verdict, "{format}");
    }
}

#[test]
fn each_record_version_is_proved_in_its_format() {
    for (world, version, format, has_consents) in [
        (World::founded(), 6, FORMAT, true),
        (World::unconverted(), 6, FORMAT, true),
        (World::strict_at_5(), 5, SECOND_FORMAT, true),
        (World::legacy(), 5, SECOND_FORMAT, false),
        (World::legacy(), 4, FIRST_FORMAT, false),
    ] {
        let mut story = Story::of(world);
        let mut evidence = Evidence { format: format.to_owned(), ..story.evidence() };
        let record = LogEntry::new(NOW, Command::Order(story.terminal.clone())).in_version(version);
        evidence.logs[1] = story.excerpt(3, vec![recorded(10, &record), (story.share(), None)]);
        let consents = evidence.consents.take();
        for (consents, is_right) in [(consents, has_consents), (None, !has_consents)] {
            let verdict = verified(&story, &Evidence { consents, ..evidence.clone() }).verdict;
            assert_eq!(
                verdict,
                if is_right { ReportVerdict::Proved } else { ReportVerdict::Refuted },
                "{version} in {format}"
            );
        }
    }
}

/// Returns a type's fields or variants, which serde lists when it meets another one.
fn members<T: DeserializeOwned>() -> String {
    let error = serde_json::from_value::<T>(json!({ "surprise": null })).err().unwrap().to_string();
    Vec::from_iter(error.split('`').skip(3).step_by(2)).join(" ")
}

#[test]
fn released_formats_gain_no_field_or_value() {
    for (found, released) in [
        // The first format lacks `consents`.
        (members::<Evidence>(), "format cluster cluster_orders consents logs crls origin"),
        (members::<LogExcerpt>(), "checkpoint entries"),
        (members::<ProvedEntry>(), "position entry proof record"),
        (members::<Absence>(), "format cluster cluster_orders consents testimonies"),
        (members::<Testimony>(), "chain at margin_millis sought keys logs"),
        (members::<Sought>(), "rendered signed_at digest key"),
        (members::<KnownKey>(), "credential holder origin since"),
        (members::<Origin>(), "generated imported dealt"),
        (members::<ExaminedLog>(), "log checkpoint erased findings"),
        (members::<Presence>(), "logged absent too-early unread unconfirmed unwitnessed damaged erased copy-ends"),
        (members::<ReceiptsFile>(), "stop receipts gone"),
    ] {
        assert_eq!(found, released, "{ADVICE}");
    }
}

/// Proofs of absence and reports quote every order that has changed the cluster. Each version of those needs its format.
#[test]
fn proof_of_absence_with_a_newer_cluster_order_has_a_newer_format() {
    let cluster = warifu_core::registry::Registry::cluster(&World::founded().store).unwrap();
    let orders = golden().into_iter().filter_map(|entry: LogEntry| match entry.command {
        Command::Order(order) => Some(order),
        _ => None,
    });
    let mut versions = std::collections::BTreeMap::new();
    for order in orders {
        let command = &order.body.command;
        if matches!(command.versioned_object(), Some(ObjectRef::Roster | ObjectRef::Policy | ObjectRef::Anchors)) {
            versions.insert(command.since().max(5), Absence::format_for(&cluster, &[order]));
        }
    }
    assert_eq!(Vec::from_iter(versions), [(5, "warifu-absence-v2"), (6, "warifu-absence-v3")], "{ADVICE}");
}
