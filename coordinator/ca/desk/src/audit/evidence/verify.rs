//! Offline verification of evidence.

use warifu_pages::{Text, text};
use warifu_protocol::{
    AuditEntry, ClusterId, ClusterRecord, Consent, DocumentKind, Genesis, NodeId, NodeSigned, Order, RosterChain,
};
use warifu_report::{Check, ReportVerdict, Verification};

use super::checks::Case;
use super::document::SignedDocument;
use super::file::{Evidence, unsupported};
use super::flaw::{Finding, Flaw, require, short, time};
use super::logs::VerifiedLog;
use crate::audit::revisions::Revisions;

/// Verifies the content of an evidence file for a signed document. It trusts only the genesis and reads no clock.
///
/// Every input gets a verdict. If the file, the document or the logs fail their check, the later checks are left out.
#[must_use]
pub fn verify(evidence: &[u8], document: &[u8], genesis: &Genesis) -> Verification {
    unsupported(evidence).unwrap_or_else(|| conclude(|checks| run(evidence, document, genesis, checks)))
}

/// Runs checks, of which the last may end the run.
pub(super) fn conclude(run: impl FnOnce(&mut Vec<Check>) -> Result<(), (&'static str, Flaw)>) -> Verification {
    let mut checks = Vec::new();
    if let Err((name, flaw)) = run(&mut checks) {
        checks.push(check(name, Err(flaw)));
    }
    let verdict = checks.iter().map(|check| check.verdict).max().unwrap_or(ReportVerdict::Refuted);
    Verification { verdict, checks }
}

fn run(
    evidence: &[u8],
    document: &[u8],
    genesis: &Genesis,
    checks: &mut Vec<Check>,
) -> Result<(), (&'static str, Flaw)> {
    let evidence = Evidence::parse(evidence).map_err(|reason| ("file", Flaw::False(reason)))?;
    let consents = evidence.consents.as_deref().unwrap_or_default();
    let revisions =
        follow(evidence.cluster, &evidence.cluster_orders, consents, genesis).map_err(|flaw| ("cluster", flaw))?;
    let cluster = revisions.latest();
    require(evidence.is_in_form(cluster), "the file's format does not fit its cluster and its field `consents`")
        .map_err(|flaw| ("file", flaw))?;
    checks.push(of_cluster(cluster));
    let entries = evidence.logs.iter().flat_map(|log| &log.entries);
    let events =
        Vec::from_iter(entries.filter_map(|one| postcard::from_bytes::<AuditEntry>(one.entry.as_slice()).ok()));
    let document = SignedDocument::find(document, |one| events.iter().any(|entry| one.is_signed_by(&entry.event)));
    let document = document.map_err(|reason| ("document", Flaw::False(reason)))?;
    checks.push(of_document(&document));

    let logs = evidence.logs.iter().map(|excerpt| VerifiedLog::of(excerpt, cluster));
    let logs: Vec<VerifiedLog> = logs.collect::<Result<_, _>>().map_err(|flaw| ("sites", flaw))?;
    let case = Case::open(&revisions, &document, &logs, &evidence.crls).map_err(|flaw| ("sites", flaw))?;
    let may_have_been_whole = document.rsa_key().is_some() && evidence.origin.is_none();
    let remark = |Text { ja, en }| match may_have_been_whole {
        true => text!(
            "{ja}鍵の生成証明がないため、配布またはインポートされた鍵として扱います。",
            "{en}; the key has no proof of origin here, so it counts as dealt or imported"
        ),
        false => Text { ja, en },
    };
    checks.extend([
        check("signer", case.signer().map(remark)),
        check("request", case.request()),
        check("card", case.card()),
        check("revocation", case.revocation()),
        check("login", case.login()),
        check("binding", case.binding()),
    ]);
    checks.extend(case.handovers().into_iter().map(|finding| check("handover", finding)));
    checks.push(check("sites", Ok(case.sites())));
    checks.extend(evidence.origin.as_ref().map(|proof| check("origin", case.origin(proof))));
    checks.extend(Check::consent_warnings(&revisions.chain));
    Ok(())
}

pub(super) fn of_cluster(cluster: &ClusterRecord) -> Check {
    let (id, threshold, nodes, changes) =
        (short(cluster.cluster), cluster.threshold.0, cluster.nodes.len(), cluster.revision());
    check(
        "cluster",
        Ok(text!(
            "{id}。{nodes} 拠点のうち {threshold} 拠点で署名します。設立以来の構成の変更は {changes} 回です。",
            "{id}, in which {threshold} of {nodes} nodes sign; changes since the genesis: {changes}"
        )),
    )
}

pub(super) fn of_document(
    SignedDocument { kind, digest, algorithm, signed_at, unsigned, .. }: &SignedDocument,
) -> Check {
    /// The paths that fit a line.
    const NAMED_MAX: usize = 4;
    let (digest, signed_at, kind_ja) =
        (short(digest), time(*signed_at), if *kind == DocumentKind::Prescription { "処方箋" } else { "調剤情報" });
    let (count, parts) = (unsigned.len(), unsigned[..unsigned.len().min(NAMED_MAX)].join(", "));
    check(
        "document",
        Ok(text!(
            "{kind_ja} {digest} に、{signed_at} 付けの有効な署名（{algorithm}）があります。ファイルの {count} か所は署名の対象外です（大きい順に {parts}）。",
            "{kind} {digest} has a valid {algorithm} signature of {signed_at}; it does not cover {count} parts of the file, the largest being {parts}"
        )),
    )
}

pub(super) fn follow(
    named: ClusterId,
    orders: &[Order],
    consents: &[NodeSigned<Consent>],
    genesis: &Genesis,
) -> Result<Revisions, Flaw> {
    let given = genesis.cluster();
    require(named == given, &format!("the evidence is of cluster {named}, but the genesis is of cluster {given}"))?;
    let consents_max = orders.len() * usize::from(NodeId::MAX);
    require(consents.len() <= consents_max, "the file has more consents than sites can give to its orders")?;
    RosterChain::verify(genesis, orders.to_vec(), consents)
        .and_then(|chain| Revisions::of(genesis, chain))
        .map_err(|error| Flaw::False(format!("cluster {error}")))
}

pub(super) fn check(name: &str, finding: Finding) -> Check {
    let (verdict, Text { ja, en }) = match finding {
        Ok(story) => (ReportVerdict::Proved, story),
        Err(Flaw::Missing(reason)) => {
            (ReportVerdict::Incomplete, text!("この検査に必要な記録がありません（{reason}）。", "{reason}"))
        }
        Err(Flaw::False(reason)) => {
            (ReportVerdict::Refuted, text!("この検査に合格しませんでした（{reason}）。", "{reason}"))
        }
    };
    Check { name: name.to_owned(), verdict, reason: en, japanese: Some(ja) }
}
