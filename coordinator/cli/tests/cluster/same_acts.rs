//! An officer's act has the same orders and the same outcome through the command line and through the console.

use std::fs;

use anyhow::{Context as _, ensure};
use serde_json::{Value, json};
use warifu_console::ConsoleConfig;
use warifu_testkit::{ensure_contains, ensure_eq, eventually};

use crate::cluster::browser::Browser;
use crate::cluster::commands::{Desk, words};
use crate::cluster::{READY, running};

/// One act. `HOLDER` and `CARD` stand for the holder's identifier and her card.
struct Act {
    officer: &'static str,
    /// The arguments of `warifu credential`, and its exit code.
    command: (&'static str, i32),
    /// The form on her page, and what the officer types into it.
    form: (&'static str, &'static [(&'static str, &'static str)]),
    /// Her state afterwards, and the number of her orders that wait in the inbox.
    outcome: (&'static str, usize),
}

const fn act(
    officer: &'static str,
    command: (&'static str, i32),
    form: (&'static str, &'static [(&'static str, &'static str)]),
    outcome: (&'static str, usize),
) -> Act {
    Act { officer, command, form, outcome }
}

const LEAVE: &[(&str, &str)] = &[("reason-kind", "leave")];
const NEW_NAME: &[(&str, &str)] = &[("common_name", "Ｙａｋｕｚａｉ")];

/// A second officer who asks for the same completes the first one's order, and posts no other.
const ACTS: [Act; 13] = [
    act("operator-1", ("note HOLDER ticket-4711", 0), ("note", &[("note", "ticket-4711")]), ("active", 0)),
    act("operator-1", ("suspend-card HOLDER --bound CARD", 0), ("suspend-card", &[]), ("certified", 0)),
    act("operator-1", ("resume-card HOLDER --bound CARD", 0), ("resume-card", &[]), ("certified", 1)),
    act("operator-2", ("resume-card HOLDER --bound CARD", 0), ("resume-card", &[]), ("active", 0)),
    act("operator-1", ("suspend HOLDER --reason leave", 0), ("suspend?", LEAVE), ("suspended", 0)),
    act("operator-1", ("resume HOLDER", 0), ("resume?", &[]), ("suspended", 1)),
    act("operator-2", ("resume HOLDER", 0), ("resume?", &[]), ("active", 0)),
    act("operator-1", ("rename HOLDER --common-name Ｙａｋｕｚａｉ", 0), ("rename", NEW_NAME), ("active", 1)),
    act("operator-2", ("rename HOLDER --common-name Ｙａｋｕｚａｉ", 0), ("rename", NEW_NAME), ("active", 0)),
    act("operator-1", ("revoke HOLDER", 1), ("revoke", &[]), ("suspended", 1)),
    act("operator-2", ("revoke HOLDER", 0), ("revoke", &[]), ("revoked", 0)),
    act("security-1", ("destroy HOLDER --reason leave", 0), ("destroy", LEAVE), ("revoked", 1)),
    act("security-2", ("destroy HOLDER --reason leave", 0), ("destroy", LEAVE), ("destroyed", 0)),
];

/// The identifiers of one holder.
struct Subject {
    holder: &'static str,
    credential: String,
    card: String,
}

impl Subject {
    async fn enrol(desk: &Desk<'_>, holder: &'static str) -> anyhow::Result<Self> {
        let credential = desk.run.holder(holder, "Medical Doctor").await?.credential.to_string();
        let card = desk.json(&["credential", "show", holder])?["credential"]["authenticators"][0]["card"].take();
        Ok(Self { holder, credential, card: card.as_str().context("a card")?.to_owned() })
    }

    /// Returns her state, her history after its first `known` events, and her orders in the inbox, without her identifiers.
    fn record(&self, desk: &Desk<'_>, known: usize) -> anyhow::Result<Value> {
        let shown = desk.json(&["credential", "show", &self.credential])?;
        // An order's identifier begins with a mark if the order names its holder. The rest differs.
        let events = shown["history"].as_array().context("a history")?[known..]
            .iter()
            .map(|event| json!([event["change"], event["officers"], event["order"].as_str().map(names_holder)]));
        let inbox = desk.json(&words("officer inbox"))?;
        let orders = inbox["orders"].as_array().context("orders")?.iter();
        let orders = orders.filter(|order| order["credential"] == self.credential).map(|order| {
            json!([
                order["title"],
                order["posted_by"],
                order["approved_by"],
                order["status"],
                order["id"].as_str().map(names_holder)
            ])
        });
        let record = json!({ "state": shown["credential"]["state"], "history": Vec::from_iter(events), "inbox": Vec::from_iter(orders) });
        let text = record.to_string().replace(&self.credential, "CREDENTIAL").replace(&self.card, "CARD");
        Ok(serde_json::from_str(&text.replace(self.holder, "HOLDER"))?)
    }
}

fn names_holder(order: &str) -> bool {
    order.starts_with(&hex::encode("who4"))
}

impl Desk<'_> {
    async fn console_of(&self, officer: &str, page: &str) -> anyhow::Result<Browser> {
        let (mut desk, officer_key) = (self.run.cluster.desk(READY), self.key_of(officer).into());
        // An order that expires soon is not joined.
        desk.order_life_millis = warifu_testkit::DAY;
        let mut browser = Browser::enter(ConsoleConfig { port: 0, desk, officer_key, registrar: None }).await?;
        browser.open(page)?;
        Ok(browser)
    }

    /// Signs what the page shows. It does not wait for the job, which after a stop waits for signatures to expire.
    fn signs(&self, browser: &mut Browser) -> anyhow::Result<()> {
        let passphrase = fs::read_to_string(&self.run.cluster.officers.passphrase_file)?;
        browser.submit("/review/", &[("passphrase", passphrase.trim())]).map(drop)
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn acts_on_a_holder_agree() -> anyhow::Result<()> {
    let run = running().await?;
    let desk = Desk { run: &run };
    let (typed, clicked) = (Subject::enrol(&desk, "typed").await?, Subject::enrol(&desk, "clicked").await?);
    let known = typed.record(&desk, 0)?["history"].as_array().context("a history")?.len();
    let (mut before, mut consoles) = (Value::Null, Vec::new());
    for Act { officer, command: (command, code), form: (form, fields), outcome: (state, waiting) } in ACTS {
        let line = command.replace("HOLDER", typed.holder).replace("CARD", &typed.card);
        desk.by(officer, code, &format!("credential {line} --inbox --no-wait --yes --approve-with"))?;
        let page = format!("/holders/{}", clicked.credential);
        let mut browser = desk.console_of(officer, &page).await?;
        browser.fill_in(&format!("{page}/{form}"), fields).await?;
        desk.signs(&mut browser)?;
        consoles.push(browser);
        before = eventually(async || {
            let record = typed.record(&desk, known)?;
            ensure_eq!((&record["state"], record["inbox"].as_array().map(Vec::len)), (&json!(state), Some(waiting)));
            ensure!(record != before, "nothing has changed");
            ensure_eq!(clicked.record(&desk, known)?, record);
            Ok(record)
        })
        .await
        .with_context(|| format!("{officer}: {command}"))?;
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn enrolments_agree() -> anyhow::Result<()> {
    let run = running().await?;
    let desk = Desk { run: &run };
    run.certified("known", "Medical Doctor").await?;
    let enrol = async |holder: &str, code| {
        fs::write(desk.path("list.csv"), format!("holder,common_name,serial_number,kanji\n{holder},Iryo,7,医療\n"))?;
        let mut browser = desk.console_of("operator-1", "/enrol?lang=en").await?;
        let typed = [
            ("holder", holder),
            ("common_name", "Iryo"),
            ("serial_number", "7"),
            ("kanji", "医療"),
            ("suite", "rsa-2048"),
        ];
        browser.fill_in("/enrol", &typed).await?;
        // The console has planned before the command posts, so it joins none of its orders.
        let ended = desk.by("operator-1", code, "credential enrol --csv list.csv --inbox --yes --approve-with")?;
        anyhow::Ok((ended, browser))
    };

    let (ended, browser) = enrol("known", 1).await?;
    ended.err_has("holder known has credential")?;
    ensure_contains!(browser.page, "holder known has credential");

    let (_, mut browser) = enrol("new", 0).await?;
    desk.signs(&mut browser)?;
    eventually(async || {
        let inbox = desk.json(&words("officer inbox"))?;
        let orders = inbox["orders"].as_array().context("orders")?.iter();
        let orders = Vec::from_iter(orders.map(|order| [&order["kind"], &order["title"], &order["status"]]));
        ensure!(orders.len() == 4 && orders[..2] == orders[2..], "{orders:?}");
        ensure_eq!([orders[0][0], orders[1][0]], ["enrol-at-sites", "names-recorded"]);
        Ok(())
    })
    .await
}
