//! Reports of a cluster whose CAs have other sources of status than their own CRLs.

use warifu_protocol::card_status::{Source, StatusSource};
use warifu_protocol::{AnchorKind, KeyRules, OrderCommand};
use warifu_testkit::{Ca, Officers};

use super::strict::{History, judged, saying};
use crate::facts::CaKey;
use crate::{Outcome, ReportVerdict, verify};

/// Founds a cluster with one more CA of cards, which may go by OCSP from the start.
fn founded(ca: &Ca, is_by_ocsp: bool) -> History {
    History::of(Officers::default().found(|body| {
        body.make_strict(KeyRules::default());
        body.anchors.push(ca.anchor());
        body.status_sources.extend(is_by_ocsp.then(|| ca.ocsp_source()));
    }))
}

fn card_ca() -> Ca {
    Ca::new(AnchorKind::JpkiUserAuthentication, "Answering CA")
}

#[test]
fn a_report_with_a_source_of_status_has_the_fourth_format_and_verifies() {
    let ca = card_ca();
    let ordered =
        founded(&ca, false).then(OrderCommand::SetStatusSources { sources: vec![ca.ocsp_source()] }, &[1, 2, 3]);
    for history in [founded(&ca, true), ordered] {
        let mut facts = history.facts(None);
        facts.supplement.as_mut().expect("a supplement").addendum.get_or_insert_default();
        let logins = judged(&facts, "R2");
        assert_eq!((saying(&logins, "go by OCSP"), saying(&logins, "pinned OCSP")), (vec![Outcome::Note], vec![]));
        let signed = history.signed(facts.clone());
        assert_eq!(signed.format, "warifu-report-v4");
        let page = signed.to_html();
        assert!(page.contains("Source of status:"));
        let verification = verify(page.as_bytes(), &history.genesis);
        assert_ne!(verification.verdict, ReportVerdict::Refuted, "{:#?}", verification.lines());

        facts.supplement.as_mut().expect("a supplement").status_sources.clear();
        let hiding = history.signed(facts).to_html();
        assert_eq!(verify(hiding.as_bytes(), &history.genesis).verdict, ReportVerdict::Refuted);
    }
}

#[test]
fn each_change_of_a_source_is_described_and_a_pinned_responder_is_attested() {
    let (ca, responder) = (card_ca(), Ca::new(AnchorKind::JpkiUserAuthentication, "Own responder"));
    let pinned = StatusSource { ca: ca.spki(), source: Source::Ocsp { responders: vec![responder.der] } };
    let history = founded(&ca, true).then(OrderCommand::SetStatusSources { sources: vec![pinned] }, &[1, 2, 3]);
    assert_eq!(saying(&judged(&history.facts(None), "R2"), "pinned OCSP responders"), [Outcome::ToAttest]);

    let history = history.then(OrderCommand::SetStatusSources { sources: Vec::new() }, &[1, 2, 3]);
    let facts = history.facts(None);
    let lines = Vec::from_iter(facts.changes.iter().flat_map(|change| &change.differences).map(|text| &text.en));
    assert_eq!(lines.len(), 2, "{lines:#?}");
    assert!(lines[0].contains("Answering CA") && lines[0].contains("OCSP → OCSP with pinned"), "{lines:#?}");
    assert!(lines[1].contains("Own responder") && lines[1].ends_with("→ its own CRLs"), "{lines:#?}");
    assert_eq!(saying(&judged(&facts, "R2"), "OCSP"), []);
    assert!(CaKey::of_cluster(history.chain.cluster()).iter().all(|one| one.source.is_none()));
}
