//! Forbidden requests of platforms and holders are refused with the right code, while valid requests succeed.

use warifu_client::keys::{KeyKind, LocalKey};
use warifu_client::terminal::Prepared;
use warifu_document::sample;
use warifu_protocol::DocumentKind;
use warifu_protocol::limits::HOUR_MILLIS;
use warifu_trial::cluster::{LocalCluster, OpenSession};

use crate::cluster::coordinators::code;
use crate::cluster::{Running, prescription, running_under};

#[tokio::test(flavor = "multi_thread")]
async fn session_signs_only_within_its_scope() -> anyhow::Result<()> {
    // All documents have the signing time of the first.
    let run = running_under(crate::cluster::patient()).await?;
    let doctor = run.holder("doctor", "Medical Doctor").await?;
    let pharmacist = run.holder("pharmacist", "Pharmacist").await?;
    let mut session = doctor.log_in(&run.cluster, &run.path("doctor.json"), KeyKind::P256, 5).await?;
    let other = run.log_in(&pharmacist, "pharmacist.json", 5).await?;
    let (id, now) = (session.session(), warifu_client::clock::now());
    let kind = DocumentKind::Prescription;
    let anchors = session.anchors.clone();

    let signed = session.sign(prescription(1), kind).await?;
    let key = &session.file.secret.key;
    let same = Prepared::new(prescription(2), kind, id, 2, key, now)?;
    assert_eq!(code(&same, &session.client, &anchors).await, "signed");
    assert_eq!(code(&same, &session.client, &anchors).await, "signed", "the same request again is the same document");

    let prepared = Prepared::new;
    let stranger = LocalKey::generate(KeyKind::P256)?;
    let dispensing = sample::dispensing(&signed.xml, "2439e0c5-7c1d-4512-861d-263de48417bf")?;
    let mut moved_digest = prepared(prescription(3), kind, id, 3, key, now)?;
    // Another byte of the signed element, the same id.
    moved_digest.xml = moved_digest.xml.replace("U0ox", "U0oy");
    let rows = [
        ("seq-used", prepared(prescription(5), kind, id, 2, key, now)?),
        ("seq-out-of-range", prepared(prescription(5), kind, id, 6, key, now)?),
        ("seq-out-of-range", prepared(prescription(5), kind, id, 0, key, now)?),
        ("request-signature-invalid", prepared(prescription(5), kind, id, 3, &stranger, now)?),
        ("request-signature-invalid", prepared(prescription(5), kind, id, 3, &other.file.secret.key, now)?),
        ("signing-time-skew", prepared(prescription(5), kind, id, 3, key, now.minus(HOUR_MILLIS))?),
        ("signing-time-skew", prepared(prescription(5), kind, id, 3, key, now.plus(HOUR_MILLIS))?),
        ("role-missing", prepared(dispensing, DocumentKind::Dispensing, id, 3, key, now)?),
        ("digest-mismatch", moved_digest),
    ];
    for (expected, request) in rows {
        assert_eq!(code(&request, &session.client, &anchors).await, expected, "{:?}", request.request.request);
    }
    let pharmacists = prepared(prescription(6), kind, other.session(), 1, &other.file.secret.key, now)?;
    assert_eq!(code(&pharmacists, &other.client, &anchors).await, "role-missing", "a pharmacist's prescription");
    let foreign = prepared(prescription(7), kind, id, 3, key, now)?;
    let refused = code(&foreign, &other.client, &anchors).await;
    assert_ne!(refused, "signed", "another platform's session is not there");
    assert_eq!(code(&foreign, &session.client, &anchors).await, "signed", "none of this disturbed the session");

    let after = prepared(prescription(8), kind, id, 4, key, now)?;
    let client = run.cluster.client(doctor.client, std::time::Duration::from_secs(15))?;
    session.log_out().await?;
    assert_eq!(code(&after, &client, &anchors).await, "session-closed");
    assert_eq!(code(&same, &client, &anchors).await, "session-closed", "not even what was signed before");
    repeated_close_is_not_logged(&run, &other).await
}

async fn repeated_close_is_not_logged(run: &Running, session: &OpenSession) -> anyhow::Result<()> {
    const AGAIN: u64 = 300;
    let closing = warifu_client::terminal::close(session.session(), &session.file.secret.key)?;
    session.client.close_session(&closing).await?;
    let client = run.cluster.client(LocalCluster::CLIENT_OPERATIONS, std::time::Duration::from_secs(15))?;
    let last = async || -> anyhow::Result<u64> {
        let nodes = client.status().await?.nodes.into_iter().filter_map(|node| node.status);
        Ok(nodes.map(|node| node.last_log).max().unwrap_or(0))
    };
    let before = last().await?;
    for _ in 0..AGAIN {
        session.client.close_session(&closing).await?;
    }
    // Nodes log things of their own, and what other tests want.
    let logged = last().await? - before;
    assert!(logged < AGAIN / 3, "{logged} entries for {AGAIN} closings of a closed session");
    Ok(())
}
