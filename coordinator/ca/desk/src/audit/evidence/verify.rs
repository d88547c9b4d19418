//! Offline verification of evidence.

use warifu_protocol::Genesis;
use warifu_report::{Check, Verdict, Verification};

use super::checks::Case;
use super::document::SignedDocument;
use super::file::Evidence;
use super::flaw::{Finding, Flaw, require, short, time};
use super::logs::VerifiedLog;
use crate::audit::revisions::Revisions;

/// Verifies the content of an evidence file for a signed document. It trusts only the genesis and reads no clock.
///
/// Every input gets a verdict. If the file, the document or the logs fail their check, the later checks are left out.
#[must_use]
pub fn verify(evidence: &[u8], document: &[u8], genesis: &Genesis) -> Verification {
    let mut checks = Vec::new();
    if let Err((name, flaw)) = run(evidence, document, genesis, &mut checks) {
        checks.push(check(name, Err(flaw)));
    }
    let verdict = checks.iter().map(|check| check.verdict).max().unwrap_or(Verdict::Refuted);
    Verification { verdict, checks }
}

fn run(
    evidence: &[u8],
    document: &[u8],
    genesis: &Genesis,
    checks: &mut Vec<Check>,
) -> Result<(), (&'static str, Flaw)> {
    let evidence = Evidence::parse(evidence).map_err(|reason| ("file", Flaw::False(reason)))?;
    let revisions = follow(&evidence, genesis).map_err(|flaw| ("cluster", flaw))?;
    let cluster = revisions.latest();
    let (id, threshold, nodes) = (short(cluster.cluster), cluster.threshold.0, cluster.nodes.len());
    let changes = cluster.revision();
    checks.push(check(
        "cluster",
        Ok(format!("{id}, in which {threshold} of {nodes} nodes sign; changes since the genesis: {changes}")),
    ));

    let document = SignedDocument::read(document).map_err(|reason| ("document", Flaw::False(reason)))?;
    let SignedDocument { kind, digest, algorithm, signed_at, .. } = &document;
    let (digest, signed_at) = (short(digest), time(*signed_at));
    checks.push(check("document", Ok(format!("{kind} {digest} has a valid {algorithm} signature of {signed_at}"))));

    let logs = evidence.logs.iter().map(|excerpt| VerifiedLog::of(excerpt, cluster));
    let logs: Vec<VerifiedLog> = logs.collect::<Result<_, _>>().map_err(|flaw| ("sites", flaw))?;
    let case = Case::open(&revisions, &document, &logs, &evidence.crls).map_err(|flaw| ("sites", flaw))?;
    let may_have_been_whole = document.rsa_key().is_some() && evidence.origin.is_none();
    let remark = if may_have_been_whole {
        "; the key has no proof of origin here, so it counts as dealt or imported"
    } else {
        ""
    };
    checks.extend([
        check("signer", case.signer().map(|story| story + remark)),
        check("request", case.request()),
        check("card", case.card()),
        check("revocation", case.revocation()),
        check("login", case.login()),
        check("binding", case.binding()),
        check("sites", Ok(case.sites())),
    ]);
    checks.extend(evidence.origin.as_ref().map(|proof| check("origin", case.origin(proof))));
    Ok(())
}

fn follow(evidence: &Evidence, genesis: &Genesis) -> Result<Revisions, Flaw> {
    let (named, given) = (evidence.cluster, genesis.cluster());
    require(named == given, &format!("the evidence is of cluster {named}, but the genesis is of cluster {given}"))?;
    Revisions::follow(genesis, evidence.cluster_orders.clone()).map_err(|error| Flaw::False(format!("cluster {error}")))
}

fn check(name: &str, finding: Finding) -> Check {
    let (verdict, reason) = match finding {
        Ok(story) => (Verdict::Proved, story),
        Err(Flaw::Missing(reason)) => (Verdict::Incomplete, reason),
        Err(Flaw::False(reason)) => (Verdict::Refuted, reason),
    };
    Check { name: name.to_owned(), verdict, reason }
}
