//! Lies about next keys and handovers by application.

use anyhow::{Context as _, ensure};
use serde_json::json;
use warifu_application::{Application, OfficerVerdict, SignedDecision};
use warifu_client::clock::now;
use warifu_client::handover::HandoverCode;
use warifu_desk::applications::{ApprovalBatch, Choice, hold_back_unverified};
use warifu_desk::{Request, Silent};
use warifu_pki::Certificate;
use warifu_protocol::renewal::NextKeyOrder;
use warifu_protocol::{CredentialId, InboxState};
use warifu_testkit::{ensure_contains, ensure_eq, ensure_matches, until};
use warifu_threshold::rsa::KeySize;
use warifu_trial::cluster::Holder;

use super::{Believed, NAME, Office, Signed, Step, edit_at, invent, show};
use crate::cluster::applications::applicants;

const COURSE: [Step; 4] = [Step::Accept, Step::Deal, Step::Install, Step::Bind];

/// Returns the first application of a holder with a trial card.
async fn holder_with_card(office: &Office) -> anyhow::Result<(Holder, Signed)> {
    let holder = office.run.equip("holder", CredentialId::new([5; 16]))?;
    let first = office.hand_in(fill_in(office, &holder)?).await?;
    for step in COURSE {
        office.complete(step, &first).await?;
    }
    Ok((holder, first))
}

fn fill_in(office: &Office, holder: &Holder) -> anyhow::Result<Application> {
    applicants::fill_in(&office.run.cluster, 50, Some(holder.credential), &mut holder.card()?, &holder.pin()?)
}

#[tokio::test(flavor = "multi_thread")]
async fn each_operator_verifies_handover_with_sites() -> anyhow::Result<()> {
    let office = Office::open().await?;
    let cluster = &office.run.cluster;
    let issuer = &office.files.issuer;
    let mut believed = Believed::default();
    let (holder, first) = holder_with_card(&office).await?;
    let renewed = office.fill_in(Some(&first.application))?;
    let with = |code: &HandoverCode| Application { handover: Some(code.approve(&renewed.binding)), ..renewed.clone() };
    let code = holder.make_handover(cluster).await?;
    let real = office.hand_in(with(&code)).await?;
    let guessed = office.sign(with(&HandoverCode::generate()), issuer, NAME)?;
    invent(&office, &real, &guessed, "further-card").await?;
    believed.unless(office.prepare(Step::Accept, &guessed).await, "no valid handover");

    office.desk_to_registrar.be_honest();
    office.carry_out(Step::Accept, &real).await?;
    show(&office, &real, &real, &[("/standing/outlook", json!("now"))]).await?;
    believed.unless(office.prepare(Step::Install, &real).await, "waits until the old card is reported as renewed");
    office.desk_to_registrar.be_honest();

    let serial = *Certificate::parse(first.application.card_certificate.as_slice())?.serial();
    office.run.load_crl(&office.run.superseding_crl(serial)?).await?;
    until("the binding is posted", async || Ok(!office.carry_out(Step::Install, &real).await?.is_empty())).await?;

    let items = office.open_orders(&real).await?;
    let from_the_list = async |application| {
        let choice = Choice { batches: [items[0].batch].into(), applications: [application].into() };
        let (inbox, officer) = (office.true_inbox.clone(), office.officer(Step::Bind).officer());
        anyhow::Ok(ApprovalBatch::of_rows(inbox, Some(office.registrar.clone()), &choice, officer).await?)
    };
    // A thief has the code, and the first operator and the registrar are on his side. He states his own name, or hers.
    for stated in ["別人三郎", NAME] {
        let thief = office.sign(Application { name: stated.parse()?, ..with(&code) }, issuer, "別人三郎")?;
        let verdict = OfficerVerdict::Accept { checked: None };
        let accepted = SignedDecision::new(renewed.cluster, thief.id, verdict, office.officer(Step::Install), now())?;
        let changes = [
            ("/application", json!(thief.application)),
            ("/standing/id", json!(thief.id)),
            ("/licence/name", json!(stated)),
            ("/decisions", json!([accepted])),
        ];
        show(&office, &real, &thief, &changes).await?;
        believed.unless(office.prepare(Step::Bind, &thief).await, "accept it by its identifier");
        believed.unless(from_the_list(thief.id).await, "accept it by its identifier");
    }
    // The registrar hides the application, is away, or is not named.
    office.desk_to_registrar.edit(|_, body| *body = json!({ "applications": [], "next": null }));
    ensure!(from_the_list(real.id).await?.is_empty());
    let is_held_back = async |client| {
        let mut items = items.clone();
        let _ = hold_back_unverified(&office.true_inbox, client, &mut items).await;
        ensure_matches!(items[0].state, InboxState::Blocked { reason } if reason.contains("compares the names"));
        anyhow::Ok(())
    };
    is_held_back(Some(&office.registrar)).await?;
    office.desk_to_registrar.behave(|_, _| Some(super::not_found()));
    is_held_back(Some(&office.registrar)).await?;
    is_held_back(None).await?;
    let in_a_file = office.desk.check_orders(items[0].order.as_slice(), &Silent).await.err();
    ensure_matches!(in_a_file, Some(error) if error.to_string().contains("compares the names"));
    office.desk_to_registrar.be_honest();
    ensure_eq!(from_the_list(real.id).await?.orders().len(), 1);
    believed.none()
}

#[tokio::test(flavor = "multi_thread")]
async fn an_officer_approves_only_the_next_key_that_the_terms_ask_for() -> anyhow::Result<()> {
    let office = Office::open().await?;
    let (holder, _) = holder_with_card(&office).await?;
    let renewal = office.hand_in(fill_in(&office, &holder)?).await?;
    office.desk_to_registrar.edit(|request, body| {
        if request.path == "/v1/key-terms" {
            body["next_keys"] = true.into();
        }
        edit_at(body, "/applications/*/findings", &|findings| findings["key"] = json!("next"));
    });
    let order = office.prepare(Step::Accept, &renewal).await?.orders().pop().context("an order")?;
    let keys: Vec<NextKeyOrder> = order.0.body.command.next_keys().to_vec();
    let larger = office.true_inbox.desk().plan(Request::NextKeys { keys, size: KeySize::Rsa3072 }, &Silent).await?;
    office.true_inbox.post(larger.orders(), office.officer(Step::Deal), &Silent).await?;
    let approval_batch = office.prepare(Step::Accept, &renewal).await?;
    ensure_eq!(approval_batch.orders().len(), 0);
    ensure_contains!(approval_batch.waiting()[0].en, "another order for her next key");

    // The registrar has the present key certified, and calls it a next key.
    approval_batch.run(office.officer(Step::Accept), &Silent).await?;
    until("the CA has issued", async || Ok(office.dossier(&renewal).await?.issued.is_some())).await?;
    let grounds = office.prepare(Step::Install, &renewal).await?.grounds();
    ensure!(matches!(&grounds[..], [line] if !line.en.contains("next key")), "{grounds:?}");
    Ok(())
}
