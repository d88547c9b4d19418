//! Checks with verdicts, and the offline check of a report file.

use serde::Serialize;
use warifu_protocol::printable::{self, error_chain};
use warifu_protocol::{ClusterRecord, Genesis, RosterChain, UnconsentedReplacement};

use crate::answers::Opinion;
use crate::attestation::AttestationBody;
use crate::file::{Form, ReadError};
use crate::party::Party;
use crate::report::SignedReport;
use crate::time::japan_time;

/// The result of a check, or of all checks: the worst one decides.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum ReportVerdict {
    Proved,
    /// The sites have shown that they did not make the signature.
    Absent,
    /// Something is missing, and nothing is wrong.
    Incomplete,
    /// The file has a newer format than this program reads, so nothing was checked.
    Unsupported,
    /// Something is wrong.
    Refuted,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize)]
pub struct Check {
    pub name: String,
    pub verdict: ReportVerdict,
    pub reason: String,
    /// The reason in Japanese, if it has a translation.
    #[serde(skip)]
    pub japanese: Option<String>,
}

impl Check {
    const CONSENT: &str = "consent";

    /// Returns a warning for each replacement whose consents a file does not show.
    /// They leave the verdict as it is, because the files of a legacy cluster have no room for consents.
    pub fn consent_warnings(chain: &RosterChain) -> impl Iterator<Item = Self> {
        let threshold = chain.cluster().threshold.0;
        chain.unconsented().iter().map(move |UnconsentedReplacement { order, node, .. }| Self {
            name: Self::CONSENT.to_owned(),
            verdict: ReportVerdict::Proved,
            reason: format!(
                "order {order} replaced the store of node {node}, and the consent of {threshold} sites is not shown; \
                 without a roster pin, this result also trusts the security officers who approved it"
            ),
            japanese: Some(format!(
                "ノード {node} のストアの交換（指示 {order}）について、{threshold} 拠点の同意を確認できません。構成情報のピンで確かめない限り、この結果は、交換を承認したセキュリティ責任者も信頼しています。"
            )),
        })
    }

    /// Returns true for one of the [`Self::consent_warnings`], which a roster pin lifts.
    #[must_use]
    pub fn is_warning(&self) -> bool {
        self.name == Self::CONSENT
    }
}

/// The checks of a file.
#[derive(Clone, PartialEq, Eq, Debug, Serialize)]
pub struct Verification {
    pub verdict: ReportVerdict,
    pub checks: Vec<Check>,
}

/// Checks a report file against the genesis of its cluster, up to the first check that refutes it. *Proved* means that
/// the custodian and the CA signed exactly this report, whatever it says about the criteria. The report supplies its
/// own roster, so officers who were removed can still sign one; [`verify_with_roster`] notices that.
#[must_use]
pub fn verify(bytes: &[u8], genesis: &Genesis) -> Verification {
    verify_with_roster(bytes, genesis, None)
}

/// As [`verify`], but the report is *incomplete* if a signer is not in the `current` roster: nothing then shows that
/// the signature was made while the officer was in office.
#[must_use]
pub fn verify_with_roster(bytes: &[u8], genesis: &Genesis, current: Option<&ClusterRecord>) -> Verification {
    let read = SignedReport::read(bytes);
    if let Err(ReadError::UnknownFormat { format }) = &read {
        return Verification::unsupported(format);
    }
    let mut verification = Verification { verdict: ReportVerdict::Proved, checks: Vec::new() };
    if let Err((name, reason)) = verification.run(read, genesis, current) {
        verification.add(&name, ReportVerdict::Refuted, reason);
    }
    verification
}

impl Verification {
    /// Returns the result for a file of a [newer format](crate::is_newer_format).
    #[must_use]
    pub fn unsupported(format: &str) -> Self {
        let check = Check {
            name: "file".to_owned(),
            verdict: ReportVerdict::Unsupported,
            reason: format!(
                "its format {format:.40} is newer than this program; verify it with a newer version of Warifu"
            ),
            japanese: Some(format!(
                "形式 {format:.40} は、このプログラムより新しいものです。新しいバージョンの Warifu で検証してください。"
            )),
        };
        Self { verdict: check.verdict, checks: vec![check] }
    }

    /// Returns the result for a terminal, one check on each line.
    #[must_use]
    pub fn lines(&self) -> Vec<String> {
        let mut lines = Vec::new();
        for check @ Check { name, verdict, reason, .. } in &self.checks {
            let mark = match verdict {
                _ if check.is_warning() => "WARNING",
                ReportVerdict::Proved | ReportVerdict::Absent => "ok",
                ReportVerdict::Incomplete => "MISSING",
                ReportVerdict::Unsupported => "UNREAD",
                ReportVerdict::Refuted => "FAILED",
            };
            lines.push(printable::line(&format!("{mark:<8}{name}: {reason}")));
        }
        lines.push(String::from(match self.verdict {
            ReportVerdict::Proved => "Verdict: PROVED",
            ReportVerdict::Absent => "Verdict: ABSENT (this cluster did not make the signature)",
            ReportVerdict::Incomplete => "Verdict: INCOMPLETE",
            ReportVerdict::Unsupported => "Verdict: UNSUPPORTED (nothing was checked)",
            ReportVerdict::Refuted => "Verdict: REFUTED",
        }));
        lines
    }

    fn run(
        &mut self,
        read: Result<(SignedReport, Form), ReadError>,
        genesis: &Genesis,
        current: Option<&ClusterRecord>,
    ) -> Result<(), (String, String)> {
        let (signed, form) = read.map_err(|error| ("file".to_owned(), error_chain(&error)))?;
        let report = &signed.report;
        let digest = report.digest();
        self.add(
            "file",
            ReportVerdict::Proved,
            match form {
                Form::Html => format!("the page shows exactly the data of report {digest}"),
                Form::Json => format!("it has the data of report {digest}"),
            },
        );
        let chain = report.check_roster(genesis).map_err(|error| ("roster".to_owned(), error_chain(&error)))?;
        let (verdict, reason) = judge_roster(&signed, current);
        self.add("roster", verdict, reason);
        for (place, attestation) in signed.attestations.iter().enumerate() {
            let party = attestation.body.party.to_string();
            signed.check_attestation(place).map_err(|error| (party.clone(), error_chain(&error)))?;
            self.add(&party, ReportVerdict::Proved, describe(&attestation.body));
        }
        for party in [Party::Custodian, Party::Ca].into_iter().filter(|party| signed.signed_by(*party).is_none()) {
            self.add(&party.to_string(), ReportVerdict::Incomplete, format!("the {party} has not signed"));
        }
        let (from, to) = (japan_time(report.facts.period.from), japan_time(report.facts.period.to));
        let scope = report.facts.addendum().map(|more| more.scope.described()).unwrap_or_default();
        let content = format!("from {from} to {to} JST{scope}; criteria: {}; no conformity is claimed", report.tally());
        self.add("content", ReportVerdict::Proved, content);
        self.checks.extend(Check::consent_warnings(&chain));
        Ok(())
    }

    /// Appends a check, which may worsen the verdict.
    pub fn add(&mut self, name: &str, verdict: ReportVerdict, reason: String) {
        self.verdict = self.verdict.max(verdict);
        self.checks.push(Check { name: name.to_owned(), verdict, reason, japanese: None });
    }
}

/// Says which roster the signers are judged by, and compares them with the current one.
fn judge_roster(signed: &SignedReport, current: Option<&ClusterRecord>) -> (ReportVerdict, String) {
    let facts = &signed.report.facts;
    let own = format!(
        "revision {}, which the report gives as current at {} JST, follows from the genesis",
        facts.cluster.revision(),
        japan_time(facts.prepared_at)
    );
    let Some(current) = current else {
        return (
            ReportVerdict::Proved,
            format!("{own}; no current roster was given, so a signer may have been removed"),
        );
    };
    let given = format!("the given roster (revision {})", current.revision());
    let mut signers = signed.attestations.iter().map(|attestation| &attestation.body.officer);
    match signers.find(|officer| current.officer(officer) != facts.cluster.officer(officer)) {
        Some(officer) => (
            ReportVerdict::Incomplete,
            format!(
                "{own}, but {given} lacks officer {officer} with that key and role, who may have signed out of office"
            ),
        ),
        None => (ReportVerdict::Proved, format!("{own}, and every signer is in {given}")),
    }
}

fn describe(body: &AttestationBody) -> String {
    let mut text = format!("officer {} signed at {} JST", body.officer, japan_time(body.at));
    if body.party != Party::Preparer {
        text += &format!(" for {}", body.answers.organization);
    }
    for (opinion, word) in [(Opinion::Confirmed, "confirms"), (Opinion::Denied, "DENIES")] {
        let given = body.answers.criteria.iter().filter(|(_, given)| given.answer == opinion);
        let ids: Vec<&str> = given.map(|(id, _)| id.as_str()).collect();
        if !ids.is_empty() {
            text += &format!("; {word} {}", ids.join(", "));
        }
    }
    if let Some(review) = &body.answers.review {
        let word = if review.answer == Opinion::Confirmed { "confirms" } else { "DENIES" };
        let subject = if body.party == Party::Ca { "the custodian's part" } else { "the CA's report" };
        text += &format!("; {word} {subject}");
    }
    for (id, deviation) in &body.answers.deviations {
        text += &format!("; {} accepts the deviation from {id}", deviation.accepted_by);
    }
    text
}
