//! A registrar that goes on with a CA or a dealer that the cluster has dropped.

use anyhow::Context as _;
use serde_json::{Value, json};
use warifu_client::error::chain;
use warifu_desk::applications::hold_back_unverified;
use warifu_protocol::canonical::sha256;
use warifu_protocol::{InboxState, Sha256};
use warifu_testkit::{ensure_contains, ensure_matches};

use super::office::{Office, Step};
use crate::cluster::applications::NAME;

#[tokio::test(flavor = "multi_thread")]
async fn officer_signs_only_what_the_applied_roster_allows() -> anyhow::Result<()> {
    let office = Office::open().await?;
    let accepted = office.apply(&[Step::Accept]).await?;
    let waiting = office.apply(&[]).await?;
    let refusal = async || office.prepare(Step::Accept, &waiting).await.err().context("the officer would sign");

    let hash = Sha256::new(sha256(office.files.issuer.anchor().certificate.as_slice()));
    office.run.change("drop", &format!("anchors update --remove {hash}"))?;
    let late = office.sign(office.fill_in(None)?, &office.files.issuer, NAME)?;
    let refused = office.true_registrar.submit(&late.submission).await.err().context("the registrar takes it")?;
    ensure_contains!(chain(&refused), "does not pin");
    let held = office.true_registrar.check(&[office.dossier(&waiting).await?]).await?;
    ensure_contains!(json!(held[0].findings.hold).to_string(), "does not pin");

    office.desk_to_registrar.edit(|_, body| hide_holds(body));
    ensure_contains!(refusal().await?.to_string(), "do not vouch");
    // This inbox was opened while the CA was pinned.
    let mut items = office.open_orders(&accepted).await?;
    hold_back_unverified(&office.true_inbox, Some(&office.registrar), &mut items).await?;
    ensure_matches!(items[0].state, InboxState::Blocked { reason } if reason.contains("do not vouch"));

    office.run.change("forbid", "policy keys --forbid dealers")?;
    ensure_contains!(refusal().await?.to_string(), "key rule `dealers`");
    Ok(())
}

fn hide_holds(value: &mut Value) {
    match value {
        Value::Object(fields) => {
            fields.remove("hold");
            fields.values_mut().for_each(hide_holds);
        }
        Value::Array(values) => values.iter_mut().for_each(hide_holds),
        _ => {}
    }
}
