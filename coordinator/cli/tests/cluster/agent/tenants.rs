//! Facilities, holders and tokens that change while a gateway runs.

use std::fs;
use std::sync::atomic::{AtomicBool, Ordering};

use parking_lot::RwLock;
use rustix::process::Signal;
use warifu_client::keys::{KeyKind, TerminalKey};
use warifu_testkit::{ensure_contains, until};

use super::hospital::{CLINIC, Hospital, PHARMACY, Served, has_secrets};
use super::*;

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs a release run"]
async fn tenants_change_without_restart() -> anyhow::Result<()> {
    let run = crate::cluster::running_under(patient()).await?;
    let doctors = [run.holder("dr-1", "Medical Doctor").await?, run.holder("dr-2", "Medical Doctor").await?];
    let hospital = Hospital::of(&run)?;
    let (file, state) = (hospital.directory.join("gateway.toml"), hospital.directory.join("state"));
    let (_machine, original) = (hospital.start_machine()?, fs::read(&file)?);
    let mut gateway = hospital.start_gateway()?;
    hospital.log_in("dr-1", &doctors[0])?;
    the_500th_facility_and_a_new_token_fail_nothing(&hospital, &gateway, &doctors[1])?;
    fs::write(&file, &original)?;

    hospital.reload(&gateway, |all| {
        all["facilities"][0]["allowed_holders"] = json!([]);
        all["facilities"][1]["terminal_key"] = json!("absent.key");
    })?;
    gateway.shows("/metrics", 200, "warifu_gateway_reload_failed 1")?;
    signed(&hospital.sign("ehr", "dr-1", "after-a-wrong-file")?)?;

    fs::write(&file, &original)?;
    let other = concat!(env!("CARGO_MANIFEST_DIR"), "/../ca/desk/evidence-samples/genesis.toml");
    hospital.reload(&gateway, |all| all["genesis"] = json!(other))?;
    ensure_contains!(hospital.log(), "another cluster");
    fs::write(&file, &original)?;
    a_name_follows_its_credential(&hospital, &gateway, &doctors)?;

    let without_her = |all: &mut Value| all["facilities"][0]["allowed_holders"] = json!(["dr-2"]);
    let without_the_clinic = |all: &mut Value| {
        (all["facilities"], all["applications"]) = (json!([all["facilities"][1]]), json!([all["applications"][1]]));
    };
    let client = run.cluster.client(LocalCluster::CLIENT_CLINIC, READY)?;
    for (edit, restarts) in
        [without_her as fn(&mut Value), without_the_clinic].into_iter().flat_map(|edit| [(edit, false), (edit, true)])
    {
        ensure!(has_secrets(&state));
        leave_draft(&state)?;
        fs::write(&file, &original)?;
        if restarts {
            hospital.edit(edit)?;
            drop(gateway);
            gateway = hospital.start_gateway()?;
        } else {
            hospital.reload(&gateway, edit)?;
        }
        let is_gone = !has_secrets(&state) && hospital.sign("ehr", "dr-1", "refused")?.1["retry"] == "no";
        ensure!(is_gone, "restart: {restarts}");
        until("the sites close it", async || Ok(client.open_sessions(doctors[0].credential).await?.is_empty())).await?;
        fs::write(&file, &original)?;
        hospital.reload(&gateway, |_| {})?;
        hospital.log_in("dr-1", &doctors[0])?;
        signed(&hospital.sign("ehr", "dr-1", "again")?)?;
    }

    drop(gateway);
    let (draft, gateway) = (leave_draft(&state)?, hospital.start_gateway()?);
    ensure!(!draft.exists(), "a copy of a key outlives a restart");
    leave_draft(&state)?;
    hospital.ask("DELETE /v1/sessions/dr-1", &Value::Null)?;
    ensure!(!draft.exists(), "a copy of a key outlives a logout");
    hospital.log_in("dr-1", &doctors[0])?;

    let (pin, (mut browser, page)) = (hospital.insert(&doctors[1])?, hospital.pin_page("dr-2")?);
    hospital.reload(&gateway, |all| all["applications"][0]["facilities"] = json!([PHARMACY]))?;
    browser.finish_login(&page, &pin)?.must_refuse("facility-refused")?;
    readiness_follows_the_disk(&hospital, &gateway)?;
    a_stop_ends_the_waits(&hospital, &gateway)
}

/// Leaves a copy of a session's key, as a crash in the middle of a write does.
fn leave_draft(state: &Path) -> anyhow::Result<PathBuf> {
    let path = state.join(format!("facilities/of-{CLINIC}/sessions/of-dr-1/.tmpAbC123"));
    fs::write(&path, "warifu-session-v1")?;
    Ok(path)
}

fn the_500th_facility_and_a_new_token_fail_nothing(
    hospital: &Hospital,
    gateway: &Served,
    other: &Holder,
) -> anyhow::Result<()> {
    let add = |numbers: std::ops::RangeInclusive<u32>| {
        for number in numbers.clone() {
            TerminalKey::generate(KeyKind::Ed25519)?.save(&hospital.directory.join(format!("{number}.key")))?;
        }
        let new = numbers
            .map(|id| json!({ "id": id.to_string(), "terminal_key": format!("{id}.key"), "holders_by_card": true }));
        hospital.reload(gateway, |all| all["facilities"].as_array_mut().expect("a list").extend(new))
    };
    add(3..=499)?;
    let (old, new, file) =
        (hospital.token("desktop")?, "n".repeat(40), hospital.directory.join("state/tokens/desktop.token"));
    let (token, is_over) = (RwLock::new(old.clone()), AtomicBool::new(false));
    let sign = |token: &str, id: usize| {
        hospital.send(&hospital.url, token, "POST /v1/sign", &[], &document("dr-1", &id.to_string()))
    };
    let repeat = |step: &dyn Fn(usize) -> anyhow::Result<()>| {
        (0..1000)
            .take_while(|_| !is_over.load(Ordering::SeqCst))
            .try_fold(0, |_, number| step(number).map(|()| number + 1))
    };
    let (pin, (mut browser, page)) = (hospital.insert(other)?, hospital.pin_page("dr-2")?);
    let log_out = || hospital.ask("DELETE /v1/sessions/dr-2", &Value::Null).map(drop);
    std::thread::scope(|scope| {
        let documents = scope.spawn(|| repeat(&|id| sign(&token.read(), id)?.must_say("\"xml\"")));
        let logins = scope.spawn(|| repeat(&|_| hospital.log_in("dr-2", other).and_then(|()| log_out())));
        let change = || {
            gateway.shows("/readyz/500", 404, "no such facility")?;
            fs::write(&file, format!("{old}\n{new}\n"))?;
            add(500..=500)?;
            gateway.shows("/readyz/500", 503, "does not list facility 500")?;
            gateway.shows(&format!("/readyz/{CLINIC}"), 200, "ready")?;
            token.write().clone_from(&new);
            gateway.shows("/metrics", 200, r#"requests_total{application="desktop",token="2"}"#)?;
            fs::write(&file, &new)?;
            hospital.reload(gateway, |_| {})?;
            sign(&old, 0)?.must_say("application-unknown")
        };
        let changed = change();
        is_over.store(true, Ordering::SeqCst);
        let (documents, logins) =
            (documents.join().ok().context("a thread")??, logins.join().ok().context("a thread")??);
        writeln!(std::io::stderr(), "{documents} documents and {logins} logins, of which none failed")?;
        ensure!(documents > 0);
        ensure!(logins > 0);
        changed
    })?;
    browser.finish_login(&page, &pin)?.must_say("You are logged in.")?;
    log_out()
}

fn a_name_follows_its_credential(hospital: &Hospital, gateway: &Served, doctors: &[Holder; 2]) -> anyhow::Result<()> {
    let (pin, (mut browser, page)) = (hospital.insert(&doctors[1])?, hospital.pin_page("dr-2")?);
    let both = ["dr-1", "dr-2"].map(|name| json!({ "name": name, "credential": doctors[0].credential }));
    hospital.reload(gateway, |all| all["facilities"][0]["holders"] = json!(both))?;
    signed(&hospital.sign("ehr", "dr-1", "still-logged-in")?)?;
    let finish = browser.submit(&page, &pin)?.next()?;
    browser.get(&finish)?.must_refuse("card-refused")?;
    browser.get(&finish)?.must_refuse("ticket-refused")?;

    let damaged = hospital.directory.join(format!("state/facilities/of-{CLINIC}/holders/of-a.json"));
    fs::write(&damaged, "{")?;
    let new = ["a", "b"].map(|name| json!({ "name": name, "credential": doctors[1].credential }));
    hospital.reload(gateway, |all| all["facilities"][0]["holders"] = json!(new))?;
    must_fail_with(&hospital.sign("ehr", "a", "damaged")?, "holder-unknown", "no")?;
    hospital.pin_page("b")?.1.must_say("name=\"pin\"")?;
    Ok(fs::remove_file(damaged)?)
}

/// A directory in the place of a file makes each write of it fail.
fn readiness_follows_the_disk(hospital: &Hospital, gateway: &Served) -> anyhow::Result<()> {
    for directory in ["state".to_owned(), format!("state/facilities/of-{CLINIC}")] {
        let obstacle = hospital.directory.join(&directory).join(".probe");
        wait_for("the name is free", || fs::create_dir(&obstacle).ok())?;
        if directory != "state" {
            let link = hospital.login_url("desktop", "dr-2")?;
            hospital.fresh.clone().open(&link, &[])?.must_refuse("gateway-unreachable")?;
        }
        gateway.shows("/metrics", 200, "warifu_gateway_ready 0")?;
        fs::remove_dir(obstacle)?;
        gateway.shows("/readyz", 200, "ready")?;
    }
    Ok(())
}

fn a_stop_ends_the_waits(hospital: &Hospital, gateway: &Served) -> anyhow::Result<()> {
    std::thread::scope(|scope| {
        let waiting = scope.spawn(|| {
            hospital.call("pharmacy", "POST /v1/sessions", &[], &json!({ "holder": "sato", "wait_seconds": 600 }))
        });
        gateway.shows("/metrics", 200, r#"requests_total{application="pharmacy""#)?;
        gateway.signal(Signal::TERM)?;
        must_fail_with(&waiting.join().ok().context("a thread")??, "gateway-unreachable", "same")
    })
}
