//! Officers and sites who never meet and carry no file: every order goes through the inbox.

use std::time::Duration;

use anyhow::{Context as _, ensure};
use serde_json::{Value, json};
use warifu_protocol::OrderCommand;
use warifu_testkit::{Wait, ensure_eq, eventually, node, until};
use warifu_trial::cluster::NODE_COMMAND;

use crate::cluster::commands::{Desk, Ended, until_all_applied, words};
use crate::cluster::{READY, running};

/// The operator who replaces operator-2.
const SUCCESSOR: &str = "operator-3";
const ENROL_QUEUED: &str = "credential enrol --holder queued --common-name Iryo --serial-number 9";

impl Desk<'_> {
    pub(super) fn key_of(&self, officer: &str) -> String {
        self.run.cluster.officers.passphrase_file.with_file_name(format!("{officer}.key")).display().to_string()
    }

    /// Runs a line that ends with the option for an officer's key.
    pub(super) fn by(&self, officer: &str, code: i32, line: &str) -> anyhow::Result<Ended> {
        let (key, passphrase) = (self.key_of(officer), self.run.cluster.officers.passphrase_file.display().to_string());
        self.ends(code, &[words(line), vec![&key, "--passphrase-file", &passphrase, "--json"]].concat())
    }

    /// Runs an order command with the inbox, and returns the reference.
    pub(super) fn posts(&self, officer: &str, line: &str) -> anyhow::Result<String> {
        text(&self.by(officer, 0, &format!("{line} --inbox --yes --approve-with"))?.json()?["reference"])
    }

    pub(super) fn approves(&self, officer: &str, reference: &str) -> anyhow::Result<Value> {
        self.by(officer, 0, &format!("officer inbox approve {reference} --no-wait --yes --key"))?.json()
    }

    fn at_site(&self, site: u8, line: &str) -> anyhow::Result<Value> {
        Ok(self.run.admin(site, line)?["inbox"].take())
    }

    /// Waits until the order is in this state, and returns it.
    fn reaches(&self, reference: &str, state: &str) -> anyhow::Result<Value> {
        let wait = Wait::at_most(READY).every(Duration::from_millis(100));
        loop {
            let order = self.json(&["officer", "inbox", "show", reference])?["orders"][0].take();
            if is_in(&order, state) {
                return Ok(order);
            }
            wait.block().with_context(|| format!("not {state}: {order}"))?;
        }
    }
}

fn text(value: &Value) -> anyhow::Result<String> {
    Ok(value.as_str().with_context(|| format!("{value} is no text"))?.to_owned())
}

fn is_in(order: &Value, state: &str) -> bool {
    order["state"] == state || order["state"].get(state).is_some()
}

#[tokio::test(flavor = "multi_thread")]
async fn inbox_orders_need_no_file_exchange() -> anyhow::Result<()> {
    let run = running().await?;
    let desk = Desk { run: &run };
    replace_an_officer(&desk).await?;
    let credential = make_rsa_keys(&desk)?;
    // The CSR is signed with the key's shares.
    run.cluster.certify(credential.parse()?, &["Medical Doctor"]).await?;
    import_a_key(&desk)?;
    let files =
        std::fs::read_dir(run.directory.path())?.map(|file| Ok(file?.path())).collect::<anyhow::Result<Vec<_>>>()?;
    ensure!(files.iter().all(|file| file.extension().is_none_or(|ending| ending != "json")), "{files:?}");
    outdate_decline_and_destroy(&desk, &credential)?;
    approve_a_batch(&desk)
}

#[tokio::test(flavor = "multi_thread")]
async fn replacement_waits_for_consents() -> anyhow::Result<()> {
    let mut run = running().await?;
    run.certified("doctor", "Medical Doctor").await?;
    Desk { run: &run }.approved(1, &words("credential suspend doctor --no-wait --receipts r.json"))?;
    let all_receipts = async |desk: &Desk<'_>| {
        until("three receipts", async || Ok(desk.json(&words("receipts update r.json"))?["receipts"][2].is_object()))
            .await
    };
    all_receipts(&Desk { run: &run }).await?;
    run.cluster.kill_node(node(3));

    let (desk, address) = (Desk { run: &run }, &run.cluster.genesis().body().nodes[2].address);
    ["keys", "data"].iter().try_for_each(|name| std::fs::remove_dir_all(run.path("cluster/node-3").join(name)))?;
    let init = format!(
        "{NODE_COMMAND} init --replace cluster/node-3/data --dir cluster/node-3/keys --genesis cluster/genesis.toml \
         --id 3 --address {address}"
    );
    std::fs::write(desk.path("new.toml"), desk.ends(0, &words(&init))?.out)?;
    let replace = "roster replace-store new.toml";
    desk.approves("security-2", &desk.posts("security-1", ENROL_QUEUED)?)?;
    until("the key is queued", async || Ok(desk.json(&["status"])?["generation"]["queued"] == 1)).await?;
    let drafted = desk.ends(0, &words(replace))?;
    ensure!(drafted.err.contains("the 1 RSA key(s) in the queue then wait"), "{}", drafted.err);
    drafted.out_has("consent --order")?;
    desk.by("security-1", 1, &format!("{replace} --yes --approve-with {}", desk.key_of("security-2")))?
        .err_has("the approved order was saved")?;
    let reference = desk.posts("security-1", replace)?;
    desk.approves("security-2", &reference)?;
    for site in [1, 2] {
        let is_counted = async || Ok(desk.reaches(&reference, "waiting")?["consents_missing"] == 3 - site);
        until("consents are counted", is_counted).await?;
        desk.at_site(site, &format!("inbox consent {reference} --yes"))?;
    }
    desk.reaches(&reference, "done")?;
    until_all_applied(&run.cluster).await?;
    approve_the_queue_again(&desk).await?;
    desk.json(&words("roster export --out cluster/roster.json"))?;
    let pin = text(&run.admin(1, "roster-pin")?["roster-pin"])?.parse()?;
    run.cluster.configure_node(node(3), |config| {
        (config.node.roster, config.node.roster_pin) = (Some("../roster.json".into()), Some(pin))
    })?;
    run.cluster.start_node(node(3))?;
    run.cluster.wait_ready(READY).await?;

    let (desk, verify) = (Desk { run: &run }, words("receipts verify r.json --roster cluster/roster.json"));
    desk.ends(1, &verify)?.err_has("--revision")?;
    all_receipts(&desk).await?;
    desk.ends(0, &verify)?.out_has("UNLESS RESUMED")?;
    desk.json(&words("receipts verify r.before-revision-1.json --roster cluster/roster.json --revision 0")).map(drop)
}

/// Follows the status's advice, and then ends the key, whose generation would be dear.
async fn approve_the_queue_again(desk: &Desk<'_>) -> anyhow::Result<()> {
    let reference = eventually(async || {
        let said = desk.ends(0, &["status"])?.out;
        let (_, advice) = said.split_once("because the nodes changed: approve ").with_context(|| said.clone())?;
        Ok(advice.split(' ').next().context("a reference")?.to_owned())
    })
    .await?;
    desk.ends(0, &words("officer inbox"))?.out_has("written again by the sites")?;
    desk.approves("security-1", &reference)?;
    desk.approves("security-2", &reference)?;
    until("the key is queued again", async || Ok(desk.json(&["status"])?["generation"]["queued"] == 1)).await?;
    let credential =
        serde_json::from_value(desk.json(&words("credential show queued"))?["credential"]["credential"].take())?;
    desk.run.cluster.order(OrderCommand::Destroy { credential }, None).await?;
    Ok(())
}

async fn replace_an_officer(desk: &Desk<'_>) -> anyhow::Result<()> {
    let entry = desk.by(SUCCESSOR, 0, &format!("officer new-key --id {SUCCESSOR} --role operator --out"))?.json()?;
    let line = format!("roster replace-officer operator-2 --id {SUCCESSOR} --public-key {}", text(&entry["key"])?);
    desk.by("security-1", 2, &format!("{line} --yes --approve-with"))?.err_has("--inbox")?;
    let reference = desk.posts("security-1", &line)?;

    let listed = |officer| desk.ends(0, &["officer", "inbox", "--key", &desk.key_of(officer)]).map(|ended| ended.out);
    let said = listed("security-2")?;
    let expected =
        format!("{reference}  FOR YOU: waits for 1 approval(s) (role: security officer) and the consent of 2");
    ensure!(
        said.contains(&expected) && said.contains("approved by security-1") && said.contains("valid until"),
        "{said}"
    );
    let said = listed("security-1")?;
    ensure!(!said.contains("FOR YOU"), "{said}");
    desk.by("security-2", 2, "officer inbox approve --yes --key")?.err_has("pass each REFERENCE")?;
    desk.approves("security-2", &reference)?;

    // Each site lists its own state.
    until_all_applied(&desk.run.cluster).await?;
    let waiting = desk.at_site(1, "inbox")?;
    ensure!(waiting[0]["reference"] == reference && waiting[0]["waits_for_this_site"] == true, "{waiting}");
    ensure!(waiting[0]["description"].to_string().contains(SUCCESSOR), "{waiting}");
    desk.at_site(3, &format!("inbox decline {reference} --reason unannounced"))?;
    for site in [1, 2] {
        desk.at_site(site, &format!("inbox consent {reference} --yes"))?;
    }
    // No officer is connected: the nodes submit it.
    let done = desk.reaches(&reference, "done")?;
    ensure!(done["consented_by"] == json!([1, 2]) && done["objections"][0]["reason"] == "unannounced", "{done}");
    desk.by("operator-2", 1, "facility enrol 1310000009 --inbox --yes --approve-with")?
        .err_has("does not list officer operator-2")
}

/// A security officer asks for keys, and deals them after the other's approval. Returns one of the credentials.
fn make_rsa_keys(desk: &Desk<'_>) -> anyhow::Result<String> {
    std::fs::write(desk.path("holders.csv"), "dr-1,TRIAL One,1\ndr-2,TRIAL Two,2\n")?;
    let enrol = "credential enrol --csv holders.csv --deal";
    desk.by(SUCCESSOR, 2, &format!("{enrol} --inbox --yes --approve-with"))?.err_has("cannot deal keys")?;
    let reference = desk.posts("security-1", enrol)?;
    let deals = |officer| desk.by(officer, 0, "officer inbox deal --yes --key")?.json();
    desk.approves("security-2", &reference)?;
    let approved = desk.reaches(&reference, "dealing")?;
    ensure!(approved["approved_by"].as_array().is_some_and(|names| names.len() == 2), "{approved}");
    ensure_eq!(deals("security-2")?["orders"], json!([]));
    ensure!(desk.credential_of("dr-1").is_err());
    let dealt = deals("security-1")?;
    ensure!(is_in(&dealt["orders"][0], "done"), "{dealt}");
    let view = desk.credential_of("dr-2")?;
    ensure!(view["state"] == "generated" && view["origin"]["dealt"]["officers"][0] == "security-1", "{view}");
    text(&view["credential"])
}

fn import_a_key(desk: &Desk<'_>) -> anyhow::Result<()> {
    std::fs::create_dir(desk.path("keys"))?;
    desk.run.cluster.deposit_second_key(&desk.path("keys"), "dr-3")?;
    let reference = desk.posts("security-1", "credential import --rsa-key keys")?;
    let submit = ["officer", "submit", "--inbox", &reference, "--rsa-key", "keys"];
    desk.ends(1, &submit)?.err_has("waits for 1 approval")?;
    let approved = desk.approves("security-2", &reference)?;
    ensure!(is_in(&approved["orders"][0], "needs-files"), "{approved}");
    desk.ends(0, &submit)?.out_has("1 of 1 files hold a key that is in use")
}

fn outdate_decline_and_destroy(desk: &Desk<'_>, credential: &str) -> anyhow::Result<()> {
    let rename = format!("credential rename {credential} --common-name Renamed --serial-number 2");
    let reference = desk.posts("operator-1", &rename)?;
    let destruction = desk.posts("security-1", &format!("credential destroy {credential}"))?;
    let destroyed = desk.approves("security-2", &destruction)?;
    ensure!(is_in(&destroyed["orders"][0], "done"), "{destroyed}");
    desk.json(&words(&format!("officer submit --inbox {destruction} --no-wait --receipts receipts.json")))?;
    ensure!(desk.path("receipts.json").exists());

    desk.by(SUCCESSOR, 1, &format!("officer inbox approve {reference} --yes --key"))?
        .err_has("its object has changed")?;
    let declined =
        desk.by(SUCCESSOR, 0, &format!("officer inbox decline {reference} --reason <b>gone --key"))?.json()?;
    ensure!(declined["orders"][0]["status"] == "declined by operator-3: <b>gone", "{declined}");
    desk.ends(1, &["officer", "inbox", "show", &"0".repeat(32)])?.err_has("no order or batch")
}

fn approve_a_batch(desk: &Desk<'_>) -> anyhow::Result<()> {
    for number in [7, 8] {
        desk.json(&words(&format!("facility enrol 131000000{number} --order-out {number}.json")))?;
    }
    let posted = desk.by("security-1", 0, "officer inbox post --order 7.json 8.json --yes --key")?.json()?;
    let approved = desk.approves("operator-1", &text(&posted["reference"])?)?;
    ensure!([0, 1].iter().all(|place| is_in(&approved["orders"][place], "done")), "{approved}");
    let left = desk.json(&words("officer inbox"))?;
    ensure!(left["orders"] == json!([]), "{left}");
    Ok(())
}
