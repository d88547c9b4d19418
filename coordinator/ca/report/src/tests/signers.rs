//! The organizations of a report's signers, and an outside assessor among them.

use warifu_protocol::{OfficerEntry, OfficerName, OfficerRole, OrderCommand, RosterNames};
use warifu_testkit::{NOW, Officers, name};

use super::fixture::{confirming, officer, sign};
use super::strict::History;
use crate::{Answers, ChainError, Party, ReportVerdict, SignedReport, verify};

const ORGANIZATION: &str = "<b>Example</b> Assessors";

/// Returns a report that the custodian has signed, and an assessor who has a name in its roster.
fn awaiting_the_ca() -> (History, SignedReport, OfficerEntry) {
    let assessor = OfficerEntry { role: OfficerRole::Assessor, ..officer("assessor-9").0 };
    let founded = History::of(Officers::default().found(|_| ()));
    let cluster = founded.chain.cluster().clone();
    let officers = [cluster.officers, vec![assessor.clone()]].concat();
    let text = |text: &str| text.parse().expect("a note");
    let named = OfficerName { id: name("assessor-9"), name: text("佐藤 花子"), organization: text(ORGANIZATION) };
    let names = RosterNames { officers: vec![named], sites: Vec::new() };
    let history = founded
        .then(
            OrderCommand::UpdateRoster { nodes: cluster.nodes, coordinators: cluster.coordinators, officers },
            &[1, 2, 3],
        )
        .then(OrderCommand::SetRosterNames { names }, &[1, 2, 3]);
    let mut facts = history.facts(None);
    facts.supplement.as_mut().expect("a supplement").addendum.get_or_insert_default();
    let mut signed = SignedReport::new(facts, history.chain.orders().to_vec());
    sign(&mut signed, Party::Custodian, "security-1");
    (history, signed, assessor)
}

#[test]
fn an_assessor_signs_for_her_organization_in_the_roster() {
    let (history, mut signed, assessor) = awaiting_the_ca();
    let answers = Answers { organization: String::new(), ..confirming(&signed, Party::Ca) };
    let body = signed.draft(Party::Ca, &assessor, answers, NOW).expect("a valid draft");
    assert_eq!(body.answers.organization, ORGANIZATION);
    let signature = officer("assessor-9").1.sign(&body.message());
    signed.add(body, signature).expect("a valid attestation");

    let page = signed.to_html();
    for words in
        ["Organization, by the roster", "Organization, as stated", "佐藤 花子 (assessor-9)", "&lt;b&gt;Example"]
    {
        assert!(page.contains(words), "{words}");
    }
    let verification = verify(page.as_bytes(), &history.genesis);
    assert_ne!(verification.verdict, ReportVerdict::Refuted, "{:#?}", verification.lines());
}

#[test]
fn a_signer_cannot_claim_another_organization() {
    let (_, mut signed, assessor) = awaiting_the_ca();
    let typed = confirming(&signed, Party::Ca);
    let refusal = signed.draft(Party::Ca, &assessor, typed.clone(), NOW).expect_err("another organization");
    assert!(matches!(refusal, ChainError::OtherOrganization { .. }), "{refusal}");

    // Her own program need not make that check.
    let honest = Answers { organization: String::new(), ..typed.clone() };
    let mut body = signed.draft(Party::Ca, &assessor, honest, NOW).expect("a valid draft");
    body.answers = typed;
    let signature = officer("assessor-9").1.sign(&body.message());
    assert_eq!(signed.add(body, signature), Err(refusal));
}
