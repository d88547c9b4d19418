//! Reports of strict, converted and legacy clusters.

use warifu_protocol::cluster::revisions;
use warifu_protocol::{
    AnchorEntry, AnchorKind, ApprovalRule, CommandClass, Consent, Conversion, Genesis, KeyRules, OfficerEntry,
    OfficerRole, OrderBody, OrderCommand, RosterChain, Sha256, StoreId,
};
use warifu_testkit::{DAY, NOW, Officers, identity, make_legacy, node, node_entry_of, order_body};

use super::fixture::{PERIOD, facts, officer, sign};
use crate::facts::{Anchor, Facts, RosterFacts, StrictRoster, cluster_changes};
use crate::{Check, Criterion, Outcome, Party, ReportVerdict, SignedReport, Status, verify};

pub(super) struct History {
    pub(super) genesis: Genesis,
    pub(super) chain: RosterChain,
}

impl History {
    fn legacy() -> Self {
        Self::of(Officers::default().found(make_legacy))
    }

    fn strict() -> Self {
        Self::of(Officers::default().found(|body| body.make_strict(KeyRules::default())))
    }

    pub(super) fn of(genesis: Genesis) -> Self {
        Self { chain: RosterChain::founded(&genesis), genesis }
    }

    pub(super) fn then(self, command: OrderCommand, sites: &[u8]) -> Self {
        let cluster = self.chain.cluster();
        let object_version = cluster.version_for(&command).expect("a change of the cluster");
        let body = OrderBody {
            object_version,
            ..order_body(cluster.cluster, cluster.revision() as u8, NOW.plus(DAY), command)
        };
        let mut consents = self.chain.consents().to_vec();
        consents.extend(sites.iter().map(|site| identity(body.cluster, *site).sign(Consent { order: body.digest() })));
        let orders = [self.chain.orders(), &[Officers::default().approve(body, sites)]].concat();
        Self { chain: RosterChain::verify(&self.genesis, orders, &consents).expect("a valid chain"), ..self }
    }

    fn replaced(self, number: u8, sites: &[u8]) -> Self {
        let node = node_entry_of(node(number), 0x70 + number);
        self.then(OrderCommand::ReplaceStore { node, store: StoreId::new([number; 16]) }, sites)
    }

    fn converted(self) -> Self {
        let conversion = Conversion {
            chain: self.chain.hash(),
            unconsented: self.chain.unconsented().to_vec(),
            applicant_cas: vec![AnchorEntry {
                kind: AnchorKind::ApplicantJpki,
                ..self.genesis.body().anchors[0].clone()
            }],
            administrators: Vec::new(),
        };
        self.then(OrderCommand::MakeStrict(conversion), &[1, 2, 3])
    }

    pub(super) fn facts(&self, pin: Option<Sha256>) -> Facts {
        let records = revisions(&self.genesis, self.chain.orders()).expect("a valid chain");
        let times = vec![Some(NOW); self.chain.orders().len()];
        let mut facts = Facts {
            cluster: self.chain.cluster().clone(),
            anchors: Anchor::all_of(self.chain.cluster()),
            roster: RosterFacts::of(&self.chain, &times, pin),
            changes: cluster_changes(&records, &self.chain, &times, PERIOD),
            ..facts()
        };
        let supplement = facts.supplement.as_mut().expect("a supplement");
        supplement.strict = StrictRoster::of(&self.chain);
        supplement.status_sources.clone_from(&self.chain.cluster().status_sources);
        supplement.names.clone_from(&self.chain.cluster().names);
        supplement.renewals.get_or_insert_default();
        facts
    }

    pub(super) fn signed(&self, facts: Facts) -> SignedReport {
        let mut signed = SignedReport::new(facts, self.chain.orders().to_vec());
        sign(&mut signed, Party::Custodian, "security-1");
        sign(&mut signed, Party::Ca, "security-2");
        signed
    }
}

pub(super) fn judged(facts: &Facts, id: &str) -> Criterion {
    crate::criteria::judge(facts).into_iter().find(|criterion| criterion.id == id).expect("a criterion")
}

/// Returns the outcomes of the findings that have these words.
pub(super) fn saying(criterion: &Criterion, words: &str) -> Vec<Outcome> {
    criterion.findings.iter().filter(|one| one.text.en.contains(words)).map(|one| one.outcome).collect()
}

#[test]
fn a_replacement_without_consent_fails_k4_until_a_pin_accepts_it() {
    let taken = || History::legacy().replaced(5, &[1, 2]);
    for history in [taken(), taken().converted()] {
        for (pin, status, outcome) in
            [(None, Status::NotMet, Outcome::Failed), (Some(history.chain.hash()), Status::Met, Outcome::Note)]
        {
            let storage = judged(&history.facts(pin), "K4");
            assert_eq!((storage.status, saying(&storage, "replaced the store of site 5")), (status, vec![outcome]));
        }
    }
}

#[test]
fn each_replacement_names_its_consenting_sites() {
    let facts = History::legacy().replaced(5, &[1, 2, 4]).replaced(4, &[1, 2, 3]).facts(None);
    let named = Vec::from_iter(facts.changes.iter().map(|change| change.consents.clone()));
    assert_eq!(named, [[1, 2, 4].map(node), [1, 2, 3].map(node)]);
    assert_eq!(saying(&judged(&facts, "K4"), "verified: 1, 2, 4."), [Outcome::Passed]);
}

#[test]
fn one_line_says_whether_the_cluster_is_strict() {
    for (history, line) in [
        (History::legacy(), "legacy cluster: "),
        (History::strict(), "strict since its genesis"),
        (History::legacy().converted(), "strict since 2026-01-01 09:00:00 (revision 1)"),
    ] {
        assert_eq!(saying(&judged(&history.facts(None), "K4"), line), [Outcome::Note], "{line}");
    }
}

#[test]
fn each_rule_that_is_weaker_than_the_strict_default_is_listed() {
    use CommandClass::{Enrol, Policy, Revoke, Suspend, UpdateCrl};
    use OfficerRole::{Administrator, Operator, SecurityOfficer};

    let weaker = |facts: &Facts| saying(&judged(facts, "A1"), "Weaker than").len();
    let mut sound = History::strict().facts(None);
    assert_eq!(weaker(&sound), 1, "it has no administrator");
    sound.cluster.officers.push(OfficerEntry { role: Administrator, ..officer("crl-loader").0 });
    assert_eq!(saying(&judged(&sound, "A1"), "strict default"), [Outcome::Passed]);
    for (class, role, count) in [
        (Revoke, Operator, 1),
        (Suspend, Operator, 2),
        (Enrol, Administrator, 1),
        (UpdateCrl, SecurityOfficer, 1),
        (Policy, Operator, 2),
    ] {
        let mut facts = sound.clone();
        facts.cluster.policy.approvals.insert(class, ApprovalRule { role, count });
        assert_eq!(weaker(&facts), 1, "{class:?}");
    }
    sound.cluster.strict.as_mut().expect("strict").key_rules = KeyRules::ALLOW_ALL;
    assert_eq!(weaker(&sound), 2);
    assert_eq!(weaker(&History::legacy().facts(None)), 4);
}

#[test]
fn changes_include_conversion_or_new_key_rules() {
    let rules = KeyRules { imports: false, ..KeyRules::default() };
    let changes =
        History::legacy().converted().then(OrderCommand::SetKeyRules { rules }, &[1, 2, 3]).facts(None).changes;
    let told = |place: usize| Vec::from_iter(changes[place].differences.iter().map(|text| text.en.as_str())).join("\n");
    for part in ["Cluster made strict", "key rule dealers", "Pinned CAs changed", "revoke: 1 × operator → 2 × operator"]
    {
        assert!(told(0).contains(part), "{part}: {}", told(0));
    }
    assert_eq!(told(1), "key rule imports: importing existing keys is forbidden");
}

#[test]
fn report_with_a_change_of_the_key_size_has_a_format_that_release_0_5_calls_newer() {
    let rules = KeyRules { rsa_bits: warifu_protocol::RsaBits::Rsa3072, ..KeyRules::default() };
    let history = History::strict().then(OrderCommand::SetKeyRules { rules }, &[1, 2, 3]);
    let mut facts = history.facts(None);
    facts.supplement.as_mut().expect("a supplement").addendum.get_or_insert_default();
    let signed = history.signed(facts);
    for file in [signed.to_html(), signed.to_json()] {
        assert!(file.contains("warifu-report-v4") && file.contains("have 3072 bits by default"));
        assert_eq!(verify(file.as_bytes(), &history.genesis).verdict, ReportVerdict::Proved);
    }
}

#[test]
fn the_cas_of_applicants_are_shown_but_not_counted_for_cards() {
    let history = History::legacy().converted();
    let page = history.signed(history.facts(None)).to_html();
    assert!(page.contains("Applicants") && page.contains("pinned for cards (1,"));
}

#[test]
fn v3_report_verifies_from_genesis_for_each_history() {
    for (history, warnings) in [
        (History::strict(), 0),
        (History::strict().replaced(5, &[1, 2, 3]), 0),
        (History::legacy().replaced(5, &[]).converted().replaced(4, &[1, 2, 3]), 1),
        (History::legacy().replaced(5, &[]), 1),
    ] {
        let signed = history.signed(history.facts(None));
        for file in [signed.to_html(), signed.to_json()] {
            assert!(file.split('"').find(|quoted| quoted.starts_with("warifu-report-v")) == Some("warifu-report-v3"));
            let verification = verify(file.as_bytes(), &history.genesis);
            let lines = verification.lines().join("\n");
            assert_eq!(verification.verdict, ReportVerdict::Proved, "{lines}");
            assert_eq!(lines.matches("WARNING consent").count(), warnings, "{lines}");
            assert!(lines.contains(&format!("revision {},", history.chain.orders().len())), "{lines}");
            assert_eq!(SignedReport::read(file.as_bytes()).expect("a report").0, signed);
        }
    }
}

#[test]
fn strict_report_needs_consents_under_matching_rules() {
    let edits: [fn(StrictRoster) -> Option<StrictRoster>; 3] = [
        |strict| Some(StrictRoster { consents: strict.consents[..2].to_vec(), ..strict }),
        |mut strict| {
            strict.strictness.key_rules.imports = false;
            Some(strict)
        },
        |_| None,
    ];
    for history in [History::strict(), History::legacy().converted()].map(|one| one.replaced(5, &[1, 2, 3])) {
        for edit in edits {
            let mut facts = history.facts(None);
            let more = facts.supplement.as_mut().expect("a supplement");
            more.strict = more.strict.take().and_then(edit);
            let mut verification = verify(history.signed(facts).to_json().as_bytes(), &history.genesis);
            let Check { name, verdict, .. } = verification.checks.pop().expect("a check");
            assert_eq!((name.as_str(), verdict), ("roster", ReportVerdict::Refuted));
        }
    }
}
