//! A support bundle of daemons that have served a holder names neither her nor any secret.

use std::collections::BTreeMap;
use std::fs;
use std::os::unix::fs::MetadataExt as _;

use warifu_client::card::Card as _;
use warifu_testkit::{must_signal, node};

use super::hospital::{CLINIC, Hospital, contents, wrong_pin};
use super::*;

const HOLDER: &str = "yamada-hanako";
const DOCUMENT: &str = "visit-20270106";
const PROXY_PASSWORD: &str = "proxy-password-4711";
const CONFIGS: &str = "cluster/node-1/config.toml cluster/node-2/config.toml hospital/gateway.toml";

/// Texts that no bundle may have, by what they are.
type Secrets = BTreeMap<&'static str, String>;

#[tokio::test(flavor = "multi_thread")]
async fn anonymous_bundle_is_written_while_daemons_are_down() -> anyhow::Result<()> {
    let mut run = crate::cluster::running_under(patient()).await?;
    let holder = run.holder(HOLDER, "Medical Doctor").await?;
    let hospital = Hospital::of(&run)?;
    let metrics = warifu_trial::cluster::free_addresses(1)?[0];
    hospital.edit(|settings| {
        settings["metrics"] = json!(metrics);
        settings["facilities"][0]["holders"] = json!([{ "name": HOLDER, "credential": holder.credential }]);
        // The gateway has no CRL to fetch, so it never connects to this proxy.
        settings["trust"] = json!({ "proxy": format!("http://user:{PROXY_PASSWORD}@{metrics}") });
    })?;
    let _served = (hospital.start_gateway()?, hospital.start_machine()?);
    let secrets = serve_and_suspend(&run, &hospital, &holder).await?;

    let coordinator = run.coordinator_file("config.toml");
    let command = |out| format!("support-bundle --config {CONFIGS} --config {} --out {out}", coordinator.display());
    run.ends(0, &command("whole.zip"))?;
    ensure_eq!(fs::metadata(run.path("whole.zip"))?.mode() & 0o777, 0o600);
    let files = unpack(&run.path("whole.zip"))?;
    for (file, text) in [
        ("status.json", "\"signers_ready\""),
        ("1-node/settings.toml", "[listen]"),
        ("1-node/readyz.txt", "ready"),
        ("1-node/log.jsonl", "confirmed: this node may sign"),
        ("3-gateway/settings.toml", CLINIC),
        ("3-gateway/metrics.txt", "warifu_gateway_documents_total"),
        ("3-gateway/log.jsonl", "\"message\":\"signed\""),
        ("3-gateway/log.jsonl", "a document was not signed"),
        ("4-coordinator/log.jsonl", "\"route\":\"/v1/"),
    ] {
        ensure_contains!(files.get(file).context(file)?, text);
    }
    ensure_eq!(found_in(&files.into_values().collect::<String>(), &secrets), Vec::<&str>::new());

    // The control has the machines' own settings, logs, keys and state, and what her browser and her card sent.
    let shown = run.json(&format!("credential show {HOLDER}"))?.to_string();
    let mut control = contents(run.directory.path()) + &shown;
    control += &format!("pin={}", secrets["PIN"]);
    control += &document(HOLDER, DOCUMENT).to_string();
    control += &secrets["card serial"];
    ensure_eq!(found_in(&control, &secrets), Vec::from_iter(secrets.keys().copied()));
    let in_log = found_in(&hospital.log(), &secrets);
    ensure!(["holder", "document"].iter().all(|what| in_log.contains(what)), "the raw log has {in_log:?}");

    run.ends(1, &command("whole.zip"))?.err_has("whole.zip")?;
    run.cluster.kill_node(node(1));
    let hanging = run.cluster.node_process(node(2)).context("it runs")?;
    must_signal("STOP", hanging);
    let ended = run.ends(3, &command("partial.zip"));
    must_signal("CONT", hanging);
    ended?.err_has("the bundle lacks 2-node/metrics.txt")?;
    let files = unpack(&run.path("partial.zip"))?;
    let missing = serde_json::from_str::<Value>(&files["summary.json"])?["missing"].take();
    ensure_contains!(missing["1-node/readyz.txt"].to_string(), "cannot read");
    ensure_contains!(missing["2-node/log.jsonl"].to_string(), "may hang");
    for file in ["2-node/settings.toml", "4-coordinator/readyz.txt", "3-gateway/log.jsonl"] {
        ensure!(files.contains_key(file), "{file}: {missing}");
    }
    ensure_eq!(found_in(&files.into_values().collect::<String>(), &secrets), Vec::<&str>::new());
    Ok(())
}

/// She mistypes her PIN, logs in, signs, is suspended, and is then refused a document and a login.
async fn serve_and_suspend(run: &Running, hospital: &Hospital, holder: &Holder) -> anyhow::Result<Secrets> {
    let (pin, (mut browser, page)) = (hospital.insert(holder)?, hospital.pin_page(HOLDER)?);
    browser.submit(&page, wrong_pin(&pin))?.must_say("2 tries are left.")?;
    hospital.log_in(HOLDER, holder)?;
    signed(&hospital.sign("ehr", HOLDER, DOCUMENT)?)?;
    let client = run.cluster.client(LocalCluster::CLIENT_CLINIC, READY)?;
    let session = warifu_testkit::until_some("the session is listed", async || {
        Ok(client.open_sessions(holder.credential).await?.pop().map(|open| open.statement.session()))
    })
    .await?;
    let card = run.shown(HOLDER)?["authenticators"][0]["card"].take();
    run.json(&format!("credential suspend {HOLDER} --no-wait +0"))?;
    ensure!(signed(&hospital.sign("ehr", HOLDER, &format!("{DOCUMENT}-2"))?).is_err());
    ensure!(hospital.log_in(HOLDER, holder).is_err());

    let key_line = |path: &Path| anyhow::Ok(fs::read_to_string(path)?.lines().nth(1).context("a key")?.to_owned());
    Ok(Secrets::from([
        ("holder", HOLDER.to_owned()),
        ("credential", holder.credential.to_string()),
        ("session", session.to_string()),
        ("card", card.as_str().context("a card")?.to_owned()),
        ("card serial", hex::encode(Certificate::parse(&holder.card()?.certificate()?)?.serial().as_bytes())),
        ("document", DOCUMENT.to_owned()),
        ("patient", BASE64.encode(sample::prescription_data())),
        ("PIN", pin.trim().to_owned()),
        ("passphrase", fs::read_to_string(&run.cluster.officers.passphrase_file)?.trim().to_owned()),
        ("proxy password", PROXY_PASSWORD.to_owned()),
        ("token", hospital.token("ehr")?.trim().to_owned()),
        ("HTTPS key", key_line(&hospital.directory.join("https.key"))?),
        ("client key", key_line(&run.cluster.identity(LocalCluster::CLIENT_CA).files.key)?),
    ]))
}

fn found_in(text: &str, secrets: &Secrets) -> Vec<&'static str> {
    let has = |what: &str, secret: &str| match what {
        // Four digits occur by chance in any count or time, so they are searched for as a text or after the word.
        "PIN" => [format!("\"{secret}\""), format!("pin={secret}")].iter().any(|form| text.contains(form)),
        _ => text.contains(secret),
    };
    secrets.iter().filter(|(what, secret)| has(what, secret)).map(|(what, _)| *what).collect()
}

fn unpack(path: &Path) -> anyhow::Result<BTreeMap<String, String>> {
    let (mut archive, mut files) = (zip::ZipArchive::new(File::open(path)?)?, BTreeMap::new());
    for place in 0..archive.len() {
        let file = archive.by_index(place)?;
        let name = file.enclosed_name().context("a name")?.display().to_string();
        files.insert(name, std::io::read_to_string(file)?);
    }
    Ok(files)
}
