//! Approval batches from the work list.

use std::fs;
use std::sync::atomic::{AtomicBool, Ordering};

use anyhow::{Context as _, ensure};
use warifu_application::{Dossier, Stage};
use warifu_client::clock::now;
use warifu_client::keys::OfficerKey;
use warifu_console::ConsoleConfig;
use warifu_desk::applications::{ApprovalBatch, Choice, Outcome, RowState, hold_back_unverified};
use warifu_desk::inbox::{Item, Scope};
use warifu_desk::orders::OrderFile;
use warifu_desk::{NewKeys, Progress, Request, Silent};
use warifu_pages::Text;
use warifu_protocol::{Enrolment, ObjectVersion, OrderCommand, Reference, Sha256, SubjectFields};
use warifu_testkit::{HOUR, ensure_contains, ensure_eq, ensure_matches, eventually, until};

use super::{AT_SITES, DEALT, OPERATORS, Office, SECURITY_OFFICERS, by, hand_in_many};
use crate::cluster::browser::Browser;
use crate::support::command::Ends as _;

const FIRST: usize = SECURITY_OFFICERS[0];
const SECOND: usize = SECURITY_OFFICERS[1];

impl Office {
    async fn with_applications(count: usize) -> anyhow::Result<(Self, Vec<Dossier>)> {
        let office = Self::open(count).await?;
        hand_in_many(&office, count).await?;
        let dossiers = office.desk.dossiers(&[Stage::Review]).await?;
        Ok((office, dossiers))
    }

    fn key_of(&self, officer: usize) -> &OfficerKey {
        &self.run.cluster.officers.keys[officer]
    }

    async fn approval_batch(
        &self,
        officer: usize,
        dossiers: &[Dossier],
        batches: &[Sha256],
    ) -> anyhow::Result<ApprovalBatch> {
        let (inbox, registrar) = self.parts().await?;
        let choice = Choice {
            applications: dossiers.iter().map(Dossier::id).collect(),
            batches: batches.iter().copied().collect(),
        };
        Ok(ApprovalBatch::of_rows(inbox, Some(registrar), &choice, self.key_of(officer).officer()).await?)
    }

    /// Has an officer sign all that these applications need from her.
    async fn sign_for(&self, officer: usize, dossiers: &[Dossier]) -> anyhow::Result<Outcome> {
        Ok(self.approval_batch(officer, dossiers, &[]).await?.run(self.key_of(officer), &Silent).await?)
    }

    async fn has_at(&self, stage: Stage, count: usize) -> anyhow::Result<()> {
        // One wait for each application, so that a slow machine meets no deadline.
        for least in 1..=count {
            until(stage.word(), async || Ok(self.desk.dossiers(&[stage]).await?.len() >= least)).await?;
        }
        Ok(())
    }

    async fn open_items(&self, count: usize) -> anyhow::Result<Vec<Item>> {
        let (inbox, _) = self.parts().await?;
        eventually(async || {
            let items = inbox.list(Scope::Open).await?;
            ensure!(items.len() == count, "open orders: {:?}", Vec::from_iter(items.iter().map(|item| &item.title)));
            Ok(items)
        })
        .await
    }

    /// Posts an order for the key of somebody who has not applied, and returns its batch.
    async fn post_enrolment(&self, officer: usize, number: u8) -> anyhow::Result<Sha256> {
        let (inbox, _) = self.parts().await?;
        let subject = SubjectFields::new("JP", None, "Taro", format!("90{number}"))?;
        let enrolment = Enrolment { credential: [number; 16].into(), holder: format!("dr-{number}").parse()?, subject };
        let plan = inbox.desk().plan(Request::Enrol(vec![enrolment], NewKeys::Ed25519), &Silent).await?;
        Ok(inbox.post(plan.orders(), self.key_of(officer), &Silent).await?[0].batch)
    }

    fn work(&self, officer: usize, rows: &str, code: i32) -> anyhow::Result<String> {
        let ended = self.command(&format!("work do {rows} +{officer}")).ends(code)?;
        Ok(ended.out + &ended.err)
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs a release run"]
async fn twenty_applications_take_one_passphrase_with_four_clicks() -> anyhow::Result<()> {
    const COUNT: usize = 20;
    let (mut office, dossiers) = Office::with_applications(COUNT + 1).await?;
    // Twenty RSA keys would take minutes. One operator approves these, and with them an order of the inbox.
    office.change_setting(DEALT, "suite = 'ed25519'").await?;
    let officers = &office.run.cluster.officers;
    let passphrase = fs::read_to_string(&officers.passphrase_file)?;
    office.post_enrolment(FIRST, 1).await?;
    for (officer, signed, failed, stage) in [
        (FIRST, COUNT, 1, Stage::Key),
        (OPERATORS[1], COUNT + 1, 0, Stage::Installation),
        (OPERATORS[0], COUNT, 0, Stage::Installation),
        (OPERATORS[1], COUNT, 0, Stage::Done),
    ] {
        let (inbox, registrar) = office.parts().await?;
        let officer_key = officers.files[officer].clone();
        let config = ConsoleConfig { port: 0, desk: inbox.desk().clone(), officer_key, registrar: Some(registrar) };
        let mut browser = Browser::enter(config).await?;
        browser.open("/")?;
        browser.press("/sitting", "").await?;
        for dossier in &dossiers[..COUNT] {
            ensure_contains!(browser.page, &dossier.receipt_number().to_string());
        }
        // An applicant is one item, however many orders she needs.
        let items = browser.page.matches("<summary>指示の全文").count();
        ensure!(
            stage == Stage::Key || officer == OPERATORS[1] || items == COUNT,
            "officer {officer} reads {items} items"
        );
        // The last applicant loses her licence while the first officer reads.
        office.withdraw(COUNT + 1)?;
        browser.press("/review/", passphrase.trim()).await?;
        let results = [">署名済み<", ">処理できません<"].map(|badge| browser.page.matches(badge).count());
        ensure!(results == [signed, failed], "officer {officer}: {results:?} {}", browser.page);
        browser.follow("作業一覧へ")?;
        ensure_eq!((browser.clicks, browser.passphrases), (4, 1));
        office.has_at(stage, COUNT).await?;
    }
    office.open_items(0).await.map(drop)
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs a release run"]
async fn approval_batches_isolate_rows_without_duplicate_orders() -> anyhow::Result<()> {
    let (mut office, dossiers) = Office::with_applications(3).await?;
    two_officers_at_once(&office, &dossiers).await.context("two officers")?;
    let receipt = dossiers[0].receipt_number().to_string();
    ensure_eq!(office.json(&format!("registrar list {receipt}"))?[0]["receipt_number"], receipt.as_str());
    a_refusal_concerns_only_its_row(&office, &dossiers).await.context("a refusal")?;
    ensure_contains!(office.work(OPERATORS[1], &receipt, 0)?, "signed");
    office.has_at(Stage::Done, 1).await?;
    office.work(OPERATORS[1], "0000", 2)?;
    // Scripts read there every refusal that is unfinished, whoever has signed for it.
    let continued = office.json(&by(OPERATORS[1], "continue"))?;
    ensure_contains!(continued["unfinished"].to_string(), "the CA must revoke");

    let enrolment = office.post_enrolment(FIRST, 1).await?;
    ensure_contains!(office.work(OPERATORS[1], "", 2)?, "only if you name it");
    office.kill();
    let rows = office.approval_batch(OPERATORS[1], &dossiers[1..2], &[enrolment]).await?.rows();
    ensure_eq!(Vec::from_iter(rows.iter().map(|row| row.state)), [RowState::Unknown; 2]);
    let (inbox, _) = office.parts().await?;
    let stop = OrderCommand::Destroy { credential: dossiers[0].status.credential };
    let order = OrderFile::draft(inbox.desk().cluster.cluster, stop, ObjectVersion(0), now(), HOUR);
    let batch = inbox.post(&[order], office.key_of(OPERATORS[0]), &Silent).await?[0].batch;
    // It would exit with 3 if it had asked the registrar.
    ensure_contains!(office.work(SECOND, &Reference::of(batch).to_string(), 1)?, "waits for 1 approval");
    Ok(())
}

async fn two_officers_at_once(office: &Office, dossiers: &[Dossier]) -> anyhow::Result<()> {
    // The second officer reads an order for two keys, one of which the first officer orders meanwhile.
    let second = office.approval_batch(SECOND, &dossiers[..2], &[]).await?;
    let first = office.sign_for(FIRST, &dossiers[..1]).await?;
    let second = second.run(office.key_of(SECOND), &Silent).await?;
    ensure!(second.items[0].digest == first.items[0].digest, "the first order is not approved");
    ensure_eq!(office.open_items(1).await?[0].credentials(), [dossiers[1].status.credential]);
    office.sign_for(FIRST, &dossiers[1..2]).await?;

    let first = office.approval_batch(FIRST, &dossiers[2..], &[]).await?;
    let second = office.approval_batch(SECOND, &dossiers[2..], &[]).await?;
    tokio::try_join!(
        Box::pin(first.run(office.key_of(FIRST), &Silent)),
        Box::pin(second.run(office.key_of(SECOND), &Silent))
    )?;
    let (inbox, _) = office.parts().await?;
    // The second officer is the dealer, and may have been the first to approve.
    inbox.deal(&inbox.list(Scope::Open).await?, office.key_of(SECOND), &Silent).await?;
    office.open_items(0).await?;
    office.has_at(Stage::Installation, dossiers.len()).await
}

async fn a_refusal_concerns_only_its_row(office: &Office, dossiers: &[Dossier]) -> anyhow::Result<()> {
    let refused = &dossiers[2];
    office.refused(&by(FIRST, &format!("refuse {} --reason impostor", refused.receipt_number())), &["UNFINISHED"])?;
    ensure_matches!(office.sign_for(SECOND, &dossiers[2..]).await?.rows[0].state, RowState::Unfinished);

    // The note that voids its binding is moot, now that the key is gone.
    let note = office.open_items(1).await?.remove(0);
    let closing = office.approval_batch(OPERATORS[0], &[], &[note.batch]).await?;
    ensure!(closing.declined().count() == 1 && closing.orders().is_empty(), "a moot order is not closed");
    closing.run(office.key_of(OPERATORS[0]), &Silent).await?;
    office.open_items(0).await?;

    let done = office.sign_for(OPERATORS[0], dossiers).await?;
    let states = Vec::from_iter(done.rows.iter().map(|row| row.state));
    ensure_eq!(states, [RowState::Signed, RowState::Signed, RowState::Waiting]);
    ensure_contains!(done.rows[2].notes[0].en, "the CA must revoke");
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn an_unticked_applicant_gets_no_signature() -> anyhow::Result<()> {
    let (mut office, dossiers) = Office::with_applications(2).await?;
    let keys = |approval_batch: ApprovalBatch| {
        Vec::from_iter(approval_batch.orders().iter().map(|order| order.0.body.command.credentials()))
    };
    let [first, second] = [0, 1].map(|place| dossiers[place].status.credential);
    office.change_setting(DEALT, AT_SITES).await?;
    ensure_eq!(keys(office.approval_batch(FIRST, &dossiers, &[]).await?), [[first], [second]]);

    // This command writes one order for both.
    ensure_eq!(office.signs(FIRST, "accept --all")?, 1);
    let shared = office.open_items(1).await?[0].batch;
    ensure_eq!(keys(office.approval_batch(SECOND, &dossiers[..1], &[shared]).await?), [[first]]);
    ensure!(office.approval_batch(SECOND, &[], &[shared]).await?.is_empty());
    let listed = office.json("work")?;
    ensure_eq!(listed["total"].as_u64(), listed["rows"].as_array().map(|rows| rows.len() as u64));

    // The inbox refuses an order that the approval batch would not sign for her application.
    let (inbox, registrar) = office.parts().await?;
    let subject = SubjectFields::new("JP", None, "Saburo", "1")?;
    let enrolment = Enrolment { credential: first, holder: dossiers[0].application.holder(), subject };
    let keys = NewKeys::RsaAtSites(warifu_threshold::rsa::KeySize::Rsa2048);
    let plan = inbox.desk().plan(Request::Enrol(vec![enrolment], keys), &Silent).await?;
    inbox.post(plan.orders(), office.key_of(FIRST), &Silent).await?;
    let mut items = office.open_items(2).await?;
    hold_back_unverified(&inbox, Some(&registrar), &mut items).await?;
    ensure!(items[0].may_approve(office.key_of(SECOND).officer()), "{}", items[0].status());
    ensure_contains!(items[1].status(), "names another holder or subject");
    Ok(())
}

/// Notices a wait for keys.
#[derive(Default)]
struct KeyWatch(AtomicBool);

impl Progress for KeyWatch {
    fn note(&self, _: &Text) {}

    fn warn(&self, _: &Text) {}

    fn activity(&self, text: Option<&Text>) {
        self.0.fetch_or(text.is_some_and(|text| text.en.contains("key(s) from the sites")), Ordering::Relaxed);
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs a release run"]
async fn a_queued_key_does_not_hold_up_another_doctors_card() -> anyhow::Result<()> {
    let (mut office, dossiers) = Office::with_applications(2).await?;
    let [ready, queued] = [0, 1].map(|place| dossiers[place].receipt_number().to_string());
    SECURITY_OFFICERS.into_iter().try_for_each(|officer| office.work(officer, &ready, 0).map(drop))?;
    office.has_at(Stage::Installation, 1).await?;
    office.change_setting(DEALT, AT_SITES).await?;
    // The sites generate no key while one of them is away.
    let away = office.run.cluster.running().last().context("a node")?;
    office.run.cluster.kill_node(away);
    for officer in SECURITY_OFFICERS {
        eventually(async || office.work(officer, &queued, 0)).await?;
    }
    let (inbox, registrar) = office.parts().await?;
    let watch = KeyWatch::default();
    let key = office.key_of(OPERATORS[0]);
    let rows = ApprovalBatch::resume(inbox, registrar, &[], key.officer(), &watch).await?.run(key, &Silent).await?.rows;
    ensure!(!watch.0.into_inner(), "it has waited for the key");
    ensure_eq!(Vec::from_iter(rows.iter().map(|row| row.state)), [RowState::Signed, RowState::Waiting]);
    ensure_contains!(rows[1].notes[0].en, "generating the key");
    Ok(())
}
