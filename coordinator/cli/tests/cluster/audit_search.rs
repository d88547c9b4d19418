//! `warifu audit search` by an officer, by a holder, and in a copy of an archive.

use std::collections::BTreeMap;
use std::os::unix::fs::PermissionsExt as _;
use std::time::Duration;

use anyhow::{Context as _, ensure};
use serde_json::Value;
use warifu_api::AuditBody;
use warifu_client::clock::now;
use warifu_client::cluster::Trust;
use warifu_client::keys::{KeyKind, LocalKey};
use warifu_desk::Silent;
use warifu_desk::audit::Auditor;
use warifu_document::sample;
use warifu_node::daemon::admin::{self, AdminReply, AdminRequest};
use warifu_protocol::audit_query::{
    Asker, AuditCall, AuditRefusal, AuditReply, CallBody, Filter, Grant, Record, Records, SignedCall, SignedGrant,
};
use warifu_protocol::canonical::sha256;
use warifu_protocol::{AuditEvent, Blob, Challenge, DocumentKind, NodeId};
use warifu_testkit::{ensure_eq, ensure_lacks, ensure_matches, node};
use warifu_trial::cluster::{Holder, LocalCluster, document_id};

use crate::cluster::commands::Ended;
use crate::cluster::{READY, Running};
use crate::support::command::{Ends as _, must_contain};

const CALL: Duration = Duration::from_secs(15);
/// A site that lags behind the log answers "not yet" and logs that, so a search by document may find this kind too.
const DEFERRED: &str = "signature-deferred";
/// A name that a spreadsheet would evaluate.
pub(crate) const NAME: &str = "=SUM(1) <b>";

#[tokio::test(flavor = "multi_thread")]
async fn signature_search_reports_unheard_sites() -> anyhow::Result<()> {
    let mut run = crate::cluster::running().await?;
    let (doctor, other) = (rsa_doctor(&run).await?, run.holder("suzuki", "Medical Doctor").await?);
    for (holder, count) in [(&other, 1), (&doctor, 2)] {
        let mut session = run.log_in(holder, &format!("{}.json", holder.credential), 5).await?;
        for number in 0..count {
            let end = format!("{}</PrescriptionDocument>", " ".repeat(number + count));
            let xml = sample::prescription(document_id().as_str()).replacen("</PrescriptionDocument>", &end, 1);
            let signed = session.sign(xml, DocumentKind::Prescription).await?;
            run.write("signed.xml", signed.xml)?;
        }
    }
    let search = |run: &Running, code, options: &str| run.audit(code, &format!("search {options}"));

    let table = search(&run, 0, "--holder sato --from yesterday --to today")?.out;
    must_contain(&table, &[NAME, "dealing-ordered", "authenticator-bound", "approved by operator-1"])?;
    must_contain(&table, &["; serial ", "; card ", "session-opened", "signature"])?;
    ensure_lacks!(table, "suzuki");
    let csv = search(&run, 0, "--facility 1310000001 --kind signature --csv")?.out;
    ensure!(csv.lines().count() == 4 && csv.matches(",signature,").count() == 3, "{csv}");
    ensure!(csv.matches(&format!("'{NAME}")).count() == 2, "{csv}");
    let cut = search(&run, 3, "--kind signature --limit 2 --json")?;
    // The limit applies to each log too, where a site that served a second signer set has one signature twice.
    let rows = signatures(&cut, &[])?;
    let sources = rows.first().and_then(|row| row["sources"].as_array()).context("no sources")?;
    let fills_a_log = sources.iter().any(|one| sources.iter().any(|other| other != one && other["log"] == one["log"]));
    ensure!(rows.len() == 2 || (rows.len() == 1 && fills_a_log), "{}", cut.out);
    ensure!(cut.json()?["complete"] == false && cut.err.contains("limit"), "{}", cut.err);
    run.audit_by(0, 1, "search --kind signature")?.err_has("needs the role auditor or security officer")?;

    let own = signatures(&by_card(&run, &doctor, &[])?, &[])?;
    ensure!(own.len() == 2 && own.iter().all(|row| row["holder"] == "sato"), "{own:?}");
    let refused = by_card(&run, &doctor, &["--credential", &other.credential.to_string()])?;
    ensure!(refused.code == Some(1) && refused.err.contains("not bound"), "{}", refused.err);

    evidence_and_counts_are_served(&run).await?;
    a_call_is_answered_once(&mut run).await?;

    run.ends(0, "credential destroy sato --no-wait +2 +3")?;
    let person = warifu_testkit::eventually(async || {
        let person = run.json("credential show sato")?["person"].take();
        ensure_eq!(person["retirement"]["stage"], "awaits-ca");
        anyhow::Ok(person)
    })
    .await?;
    let serial = person["credentials"][0]["certificates"][0]["serial"].as_str().context("no serial")?;
    for known_by in ["1", "=SUM(1)<b>", serial] {
        let found = search(&run, 0, &format!("--holder {known_by} --kind signature --json"))?;
        ensure_eq!(signatures(&found, &[])?.len(), 2, "a retired holder is found");
    }
    search(&run, 2, "--holder SU")?.err_has("several holders")?;
    search(&run, 2, "--holder sum")?.err_has("if you mean her")?;
    search(&run, 3, "--holder 987654")?.err_has("may be missing")?;

    let mut archives = "audit search --document signed.xml --json".to_owned();
    for site in [1, 2] {
        run.admin(site, "archive close")?;
        archives += &format!(" --archive cluster/node-{site}/data/archive");
    }

    run.cluster.stop_node(node(3));
    // One of the two other sites may be dishonest.
    let enough = search(&run, 3, "--document signed.xml --json")?;
    ensure!(signatures(&enough, &[DEFERRED])?.len() == 1, "{}", enough.out);
    ensure!(enough.err.contains("node 3 was not heard"), "{}", enough.err);
    run.cluster.stop_node(node(2));
    let too_few = search(&run, 3, "--kind call-refused,queried")?;
    ensure!(too_few.err.contains("signatures may be missing"), "{}", too_few.err);
    too_few.out_has("officer security-1: search for holder sato")?;
    too_few.out_has("answered this call before")?;

    run.cluster.stop_node(node(1));
    let short = run.ends(3, &archives)?;
    ensure!(short.json()?["complete"] == false && short.err.contains("--waive coverage"), "{}", short.err);
    let copied = run.ends(0, &format!("{archives} --waive coverage"))?;
    ensure!(copied.json()?["complete"] == false && copied.json()?["waived"] == "coverage", "{}", copied.out);
    run.ends(3, "audit search --archive cluster/node-1/data/archive --limit 1 --waive coverage")?;
    let mut check = run.warifu("audit check cluster/node-1/data/archive");
    check.env_remove("WARIFU_GENESIS").ends(3)?.out_has("UNVERIFIED")?;
    ensure_eq!(std::fs::metadata(run.cluster.node_directory(node(1)).join("data"))?.permissions().mode() & 0o077, 0);
    let found = signatures(&copied, &[DEFERRED])?;
    ensure!(found.len() == 1 && found[0]["name"] == NAME && found[0]["facility"] == LocalCluster::CLINIC, "{found:?}");
    ensure!(copied.err.contains("its copy ends at") && !copied.err.contains("no cosigned"), "{}", copied.err);
    Ok(())
}

pub(crate) async fn rsa_doctor(run: &Running) -> anyhow::Result<Holder> {
    let credential = run.enrolled("sato", NAME, "1").await?;
    run.cluster.certify(credential, &["Medical Doctor"]).await?;
    run.with_card("sato", credential).await
}

/// Returns the signatures that a search found, and fails if any other row is not of an `allowed` kind.
fn signatures(ended: &Ended, allowed: &[&str]) -> anyhow::Result<Vec<Value>> {
    let rows = ended.json().context(ended.err.clone())?["rows"].as_array().cloned().context("no rows")?;
    let (signatures, others): (Vec<_>, Vec<_>) = rows.into_iter().partition(|row| row["kind"] == "signature");
    ensure!(others.iter().all(|row| allowed.iter().any(|kind| row["kind"] == *kind)), "unexpected rows: {others:?}");
    Ok(signatures)
}

/// Searches for signatures at the holder's terminal, with its platform's certificate.
pub(crate) fn by_card(run: &Running, holder: &Holder, more: &[&str]) -> anyhow::Result<Ended> {
    let mut command = run.warifu_at(holder.client, "audit search --kind signature --json");
    Ended::of(command.arg("--card").arg(&holder.card_file).arg("--pin-file").arg(&holder.pin_file).args(more))
}

/// Returns the first thousand events of a node's audit log.
pub(super) async fn events_at(run: &Running, id: NodeId) -> anyhow::Result<Vec<AuditEvent>> {
    let reply = admin::ask(&run.cluster.admin_socket(id), &AdminRequest::Audit { from: 0, limit: 1000 }).await?;
    let AdminReply::Audit(entries) = reply else { anyhow::bail!("no entries: {reply:?}") };
    Ok(entries.into_iter().map(|(_, entry)| entry.event).collect())
}

/// Returns the partial signatures logged so far, divided by t. This exceeds the number of documents if a slow or
/// deferring node made the coordinator ask further signer sets.
pub(super) async fn signatures_at_most(run: &Running) -> anyhow::Result<u64> {
    let mut shares = 0_u64;
    for id in run.cluster.running() {
        let is_share = |event: &&AuditEvent| matches!(event, AuditEvent::DocumentShare { .. });
        shares += events_at(run, id).await?.iter().filter(is_share).count() as u64;
    }
    Ok(shares.div_ceil(crate::cluster::THRESHOLD.0.into()))
}

async fn evidence_and_counts_are_served(run: &Running) -> anyhow::Result<()> {
    let (genesis, client) = (run.cluster.genesis(), run.cluster.client(LocalCluster::CLIENT_OPERATIONS, CALL)?);
    let auditor = Auditor::of_officer(&Trust::founded(genesis.clone()), client, &run.cluster.officers.keys[2]).await?;
    let logins = Filter { kinds: vec!["session-opened".to_owned(), "login".to_owned()], ..Filter::default() };
    let found = auditor.entries(&logins, Records::Include, 2, &Silent).await?.entries;
    let opening = found.iter().find(|found| matches!(found.record, Record::Kept(_))).context("no opening")?;
    let proofs = auditor.prove(opening.log, &[opening.position]).await?;
    let cosigned = warifu_core::audit::open_cosigned(&proofs.note, auditor.cluster())?.checkpoint;
    let (size, root) = (cosigned.size, cosigned.root);
    warifu_core::audit::verify_inclusion(&proofs.proofs[0], size, root, opening.position, opening.bytes.as_slice())?;
    let crl = found.iter().find_map(|found| match &found.entry.event {
        AuditEvent::Login(login) => login.crls.first().copied(),
        _ => None,
    });
    let hash = crl.context("no login names a CRL")?;
    ensure!(auditor.crl_or_answer(hash).await?.is_some_and(|der| sha256(&der) == *hash.as_bytes()));
    let counted = auditor.counts(now().minus(3_600_000), now(), 7_200_000).await?.signatures();
    let most = signatures_at_most(run).await?;
    ensure!(matches!(counted[..], [(_, count)] if (3..=most).contains(&count)), "{counted:?}, at most {most}");
    ensure!(auditor.facts().await?.heard.len() == 3);
    Ok(())
}

/// Sends node 1 the same signed call again, before and after its restart.
async fn a_call_is_answered_once(run: &mut Running) -> anyhow::Result<()> {
    let (officer, key) = (&run.cluster.officers.keys[2], LocalKey::generate(KeyKind::Ed25519)?);
    let (cluster, asker) = (run.cluster.genesis().cluster(), Asker::Officer(officer.officer().id.clone()));
    let grant = Grant { cluster, asker, key: key.public(), not_before: now(), not_after: now().plus(600_000) };
    let grant = SignedGrant { signature: officer.sign_grant(&grant)?, grant, certificates: Vec::new() };
    let sign = |challenges| -> anyhow::Result<SignedCall> {
        let body = CallBody { at: now(), nonce: Challenge::new([1; 32]), challenges, call: AuditCall::Facts }.encode();
        Ok(SignedCall { signature: key.sign(&SignedCall::message(&grant.grant, &body))?, grant: grant.clone(), body })
    };
    let client = run.cluster.client(LocalCluster::CLIENT_OPERATIONS, CALL)?;
    let ask = async |call: &SignedCall| -> anyhow::Result<Result<AuditReply, AuditRefusal>> {
        let relayed = client.audit(&AuditBody { call: call.clone(), nodes: vec![node(1)] }).await?;
        relayed.answers.first().and_then(|answer| answer.body.decode()).with_context(|| format!("{relayed:?}"))
    };
    let Err(AuditRefusal::ChallengeNeeded { challenge }) = ask(&sign(BTreeMap::new())?).await? else {
        anyhow::bail!("no challenge");
    };
    let call = sign([(node(1), challenge)].into())?;
    let unsigned = SignedCall { grant: SignedGrant { signature: Blob::default(), ..grant.clone() }, ..call.clone() };
    ensure_matches!(ask(&unsigned).await?, Err(AuditRefusal::Refused(_)));
    ensure_matches!(ask(&call).await?, Ok(_));
    ensure_eq!(ask(&call).await?, Err(AuditRefusal::Replayed));
    run.cluster.stop_node(node(1));
    run.cluster.revive(READY).await?;
    ensure_matches!(ask(&call).await?, Err(AuditRefusal::ChallengeNeeded { .. } | AuditRefusal::Expired { .. }));
    Ok(())
}
