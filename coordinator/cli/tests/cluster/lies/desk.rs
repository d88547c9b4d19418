//! Every answer in each of the desk's workflows is dropped, replayed, altered, and swapped for another holder's.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::io::Write as _;
use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering};
use std::time::{Duration, Instant};

use anyhow::{Context as _, ensure};
use futures::{StreamExt as _, TryStreamExt as _, stream};
use serde_json::{Value, json};
use warifu_api::paths;
use warifu_client::card::Card as _;
use warifu_client::clock::now;
use warifu_client::files::{self, MODE_SECRET};
use warifu_client::keys::{KeyKind, TerminalKey};
use warifu_desk::credential::card_of;
use warifu_protocol::{InboxState, SubjectFields, UnixMillis};
use warifu_testkit::eventually;
use warifu_threshold::rsa::{KeySize, SecretKey};
use warifu_trial::cluster::{LocalCluster, NewHolder};
use warifu_trial::pki::list_times;

use super::relay::{Answer, Exchange, Relay};
use super::tamper::{LIE_DEADLINE, Lie, Trick, edit_at, tricks};
use super::workflows::{CERTIFY, Given, Truth, WORKFLOWS, Workflow};
use crate::cluster::commands::Ended;
use crate::cluster::{READY, Running, running};

/// The coordinator's routes that no workflow calls, each with the reason why it needs no lies here.
const OTHER_ROUTES: [(&[&str], &str); 9] = [
    (&[paths::INBOX_OUTLINE], "it only chooses the rows that are shown"),
    (&[paths::TERMINAL_REQUESTS_OF], "forged in `warifu_desk::tests::clients`"),
    (&[paths::ORIGINS], "forged in `warifu_desk::tests::origins`, which need not wait for a key"),
    (&[paths::SESSIONS, paths::CRLS, paths::OFFICERS, paths::CONSENT_RULE, paths::OPENAPI], "display only"),
    (&[paths::CREDENTIALS], "display, and the moduli that only add refusals to an import"),
    (&[paths::OBJECT_VERSION, paths::REVOCATIONS], "asked as facts by a desk"),
    (
        &[paths::ROSTER_CONSENTS, paths::ROSTER_PLANS],
        "forged in the tests of `warifu_desk::facts`, as it needs a replaced store",
    ),
    (&[paths::AUDIT, paths::KEY_RECEIPTS], "each node signs its answer, and nothing changes"),
    (
        &[
            paths::ROSTER_HEAD,
            paths::SIGN,
            paths::SESSION_CLOSE,
            paths::SESSION_CLOSE_BY_CARD,
            paths::HANDOVERS,
            paths::SESSIONS_BY_CARD,
            paths::CREDENTIAL_BY_CARD,
            paths::CREDENTIAL_OF_HOLDER,
            paths::TERMINAL_REQUESTS,
            paths::CHECK_TERMINALS,
            paths::CHECK_CARD,
            paths::CHECK_SIGNERS,
        ],
        "for terminals",
    ),
];
/// Commands, each with the request that gets another holder's answer and is not carried out.
const SAMPLE: [(&str, &str); 9] = [
    ("credential import --rsa-key", "POST /v1/dealings/{id}"),
    ("credential csr", "GET /v1/credentials/{id}/csr"),
    ("credential install", "POST /v1/orders"),
    ("credential bind ", "POST /v1/facts"),
    ("credential revoke", "POST /v1/orders"),
    ("receipts update", "GET /v1/stops/{id}"),
    ("officer inbox approve {reference} --yes --no-wait", "POST /v1/orders"),
    ("crl fetch", "POST /v1/crls/{id}"),
    ("crl update", "POST /v1/crls/{id}/pieces/{id}"),
];
/// Workflows that run at once. They mostly wait.
const AT_ONCE: usize = 3;

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs a release run"]
async fn sampled_lies_on_every_route_mislead_no_command() -> anyhow::Result<()> {
    // It keeps the cores busy for a minute.
    let _alone = crate::cluster::ALONE.lock().await;
    let run = running().await?;
    let sample = async |workflow: &Workflow| {
        let (other, recorded) = record(&run, workflow).await?;
        for (_, route) in SAMPLE.iter().filter(|(command, _)| workflow.command.starts_with(command)) {
            let is_it = |trick: &Trick| trick.lie == Lie::Replay && trick.route == *route;
            let trick = tricks(&recorded, 0).into_iter().find(is_it).context(*route)?;
            let outcome = tell(&run, workflow, &other, &trick).await?;
            ensure!(outcome == "an error", "`{}` with {trick}: {outcome}", workflow.command);
        }
        Ok(Vec::from_iter(recorded.iter().map(|one| template(&one.request.route()))))
    };
    // A CRL is refused after a later one, and an order for a key keeps the nodes searching until the test ends.
    let first_crl = WORKFLOWS.iter().position(|one| one.command.starts_with("crl")).context("a CRL's workflow")?;
    let (others, last) = WORKFLOWS.split_at(first_crl);
    let all = stream::iter(others).map(&sample).buffer_unordered(AT_ONCE).chain(stream::iter(last).then(&sample));
    let mut known = BTreeSet::from_iter(all.try_concat().await?);
    known.extend(OTHER_ROUTES.iter().flat_map(|(paths, _)| paths.iter().map(|path| template(path))));
    let description: Value = run.cluster.client(LocalCluster::CLIENT_CA, READY)?.get(paths::OPENAPI).await?;
    let described = description["paths"].as_object().context("paths")?.keys();
    let new = Vec::from_iter(described.filter(|path| !known.contains(&template(path))));
    ensure!(new.is_empty(), "cover these routes by a workflow, or name them as display only: {new:?}");
    Ok(())
}

/// `WARIFU_LIE_FIELDS` sets the number of fields that are altered in each answer, and `WARIFU_LIE_COMMAND` selects
/// workflows by a part of their command.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs some minutes"]
async fn every_lie_to_the_desk_ends_in_the_truth_or_an_error() -> anyhow::Result<()> {
    let fields = std::env::var("WARIFU_LIE_FIELDS").map_or(Ok(1), |text| text.parse())?;
    let sweep = async |workflow: &Workflow| {
        let (mut next, mut outcomes) = (0, BTreeMap::<&str, usize>::new());
        loop {
            let run = running().await?;
            let (other, recorded) = record(&run, workflow).await?;
            let (all, mut abandoned) = (tricks(&recorded, fields), 0);
            let uploads = all.iter().any(|trick| trick.route.contains("/dealings/") || trick.route.contains("/crls/"));
            // Four abandoned dealings or uploads would make the nodes refuse the next, whatever the relay says.
            while let Some(trick) = all.get(next).filter(|_| abandoned < 4) {
                let outcome = tell(&run, workflow, &other, trick).await?;
                abandoned += usize::from(uploads && outcome != "the truth");
                *outcomes.entry(outcome).or_default() += 1;
                next += 1;
            }
            run.cluster.stop();
            if next >= all.len() {
                return anyhow::Ok(writeln!(std::io::stderr(), "{outcomes:?}: {}", workflow.command)?);
            }
        }
    };
    let part = std::env::var("WARIFU_LIE_COMMAND").unwrap_or_default();
    let chosen = Vec::from_iter(WORKFLOWS.iter().filter(|workflow| workflow.command.contains(&part)));
    ensure!(!chosen.is_empty(), "no workflow has `{part}`");
    let results: Vec<_> = stream::iter(chosen).map(sweep).buffer_unordered(AT_ONCE).collect().await;
    let failures = Vec::from_iter(results.into_iter().filter_map(Result::err).map(|error| format!("{error:#}")));
    ensure!(failures.is_empty(), "{}", failures.join("\n\n"));
    Ok(())
}

/// These workflows need a generated key, so all their lies are about one holder.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs a release run"]
async fn no_lie_yields_a_false_csr_of_a_next_key_or_a_false_switch() -> anyhow::Result<()> {
    let run = running().await?;
    let case = Case::new(&run, Given::Certificate).await?;
    let credential = case.fill("{credential}").parse()?;
    let next = run.cluster.next_key(credential, KeySize::Rsa2048).await?;
    let relay = Relay::of_coordinator(&run.cluster)?;
    case.run(&run, "credential csr {holder} --next --out true.csr", Some(&relay), READY).await?;
    let own = relay.take_exchanges();
    case.run(&run, "credential csr {holder} --out present.csr", Some(&relay), READY).await?;
    let present = relay.take_exchanges();
    let mut refused = 0;
    for trick in tricks(&own, 1).into_iter().chain(tricks(&present, 0).into_iter().filter(|one| one.lie == Lie::Replay))
    {
        let _told = trick.play(&relay);
        let command = "credential csr {holder} --next --out one.csr --timeout 4";
        let ended = case.run(&run, command, Some(&relay), LIE_DEADLINE).await?;
        if ended.code == Some(0) || case.directory.join("one.csr").exists() {
            case.judge(&run, &Truth::Csr("one.csr")).await.with_context(|| trick.to_string())?;
            fs::remove_file(case.directory.join("one.csr"))?;
        } else {
            refused += 1;
        }
    }
    ensure!(refused > 0, "no lie was told");

    case.must(&run, CERTIFY).await?;
    let install =
        WORKFLOWS.iter().find(|one| one.command.starts_with("credential install --from")).context("a workflow")?;
    let (_, recorded) = record(&run, install).await?;
    let mut all = tricks(&recorded, 1);
    // The switch is made only once, so the lies that keep it from the nodes come first.
    all.sort_by_key(|trick| (trick.lie != Lie::Replay, trick.route != "POST /v1/orders"));
    for (place, trick) in all.iter().enumerate() {
        let _told = trick.play(&relay);
        let ended = case.run(&run, &format!("{} --timeout 4", install.command), Some(&relay), LIE_DEADLINE).await?;
        let is_switched =
            eventually(async || Ok(run.cluster.keys_of(credential).await?)).await?.keys.in_use == next.key;
        ensure!(ended.code != Some(0) || (is_switched && place > 0), "{trick}: {}{}", ended.out, ended.err);
    }
    case.must(&run, install.command).await.map(drop)
}

#[tokio::test(flavor = "multi_thread")]
async fn another_holders_credential_is_neither_bound_nor_stopped() -> anyhow::Result<()> {
    let mut run = running().await?;
    let (here, absent) = (Case::new(&run, Given::Certificate).await?, Case::new(&run, Given::Certificate).await?);
    let (relay, before) = (Relay::of_coordinator(&run.cluster)?, absent.row(&run).await?);
    // One of three sites is down, which must change nothing.
    run.cluster.stop_node(warifu_testkit::node(3));
    for (other, has_facts) in
        [(absent.fill("{credential}"), true), (absent.fill("{credential}"), false), ("ab".repeat(16), false)]
    {
        let own = here.fill("{credential}");
        relay.behave(move |request, forward| {
            let Answer { status, body } = forward(request).filter(|_| has_facts || request.path != paths::FACTS)?;
            Some(Answer { status, body: body.to_string().replace(&own, &other).parse().ok()? })
        });
        for command in [
            "credential bind {holder} --kind mnc --card own/card.json --pin-file own/pin +0 +1",
            "credential revoke {holder} --no-wait +0 +1",
            "credential revoke --list list.csv --no-wait +0 +1",
        ] {
            let Ended { code, out, err } = here.run(&run, command, Some(&relay), READY).await?;
            ensure!(matches!(code, Some(1 | 3)) && absent.row(&run).await? == before, "{command}: {out}{err}");
        }
    }
    eventually(async || here.must(&run, "credential note {holder} Checked +0").await).await?;
    relay.behave(|request, forward| forward(request).filter(|_| request.path != paths::FACTS));
    let stopped = here.run(&run, "credential revoke {holder} --no-wait +0 +1", Some(&relay), READY).await?;
    let lacks_only_site_3 = stopped.code == Some(3) && stopped.err.contains("not complete: node 3");
    ensure!(lacks_only_site_3, "a stop needs no facts: {}", stopped.err);
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn a_change_that_the_coordinator_only_lists_as_made_is_not_believed() -> anyhow::Result<()> {
    let run = running().await?;
    let (mut case, relay) = (Case::new(&run, Given::RsaKey).await?, Relay::of_coordinator(&run.cluster)?);
    case.keep_reference(&case.must(&run, "credential rename {holder} --common-name Renamed --inbox +0").await?);
    for (command, state) in [
        ("officer inbox approve {reference} --yes @1", InboxState::Done { at: UnixMillis(1) }),
        ("officer inbox decline {reference} --reason No @1", InboxState::Expired),
    ] {
        let (state, is_dropped) = (serde_json::to_value(state)?, AtomicBool::new(false));
        relay.behave(move |request, forward| {
            if request.path == paths::INBOX {
                is_dropped.store(true, Ordering::Relaxed);
                return Some(Answer { status: 200, body: json!({ "index": 1 }) });
            }
            let mut answer = forward(request)?;
            if is_dropped.load(Ordering::Relaxed) {
                edit_at(&mut answer.body, "/entries/*/state", &|value| value.clone_from(&state));
            }
            Some(answer)
        });
        let Ended { code, out, err } = case.run(&run, command, Some(&relay), READY).await?;
        ensure!(code == Some(3) && err.contains("the sites do not confirm it"), "{command}: {out}{err}");
    }

    // The order is listed as a part of a batch whose other orders are hidden.
    let batch = "ab".repeat(32);
    let decline = format!("officer inbox decline {} --reason No @1", &batch[..32]);
    relay.set("/entries/*/batch", json!(batch));
    let Ended { code, out, err } = case.run(&run, &decline, Some(&relay), READY).await?;
    ensure!(code == Some(3) && err.contains("NOT DECLINED"), "{out}{err}");

    let (from, until) = list_times(now());
    let der = run.cluster.jpki.crl(2, &[], from, until)?;
    let this_update = warifu_pki::Crl::parse(&der)?.this_update();
    fs::write(case.directory.join("cards.crl"), der)?;
    relay.edit(move |_, body| {
        edit_at(body, "/crls/*/number", &|value| *value = json!("2"));
        edit_at(body, "/crls/*/this_update", &|value| *value = json!(this_update));
    });
    case.run(&run, "crl fetch cards.crl --dir crls +0", Some(&relay), READY).await?.out_has("was applied")
}

#[tokio::test(flavor = "multi_thread")]
async fn an_answer_of_the_wrong_form_leads_to_the_next_coordinator() -> anyhow::Result<()> {
    let run = running().await?;
    let relay = Relay::of_coordinator(&run.cluster)?;
    relay.behave(|_, _| Some(Answer { status: 200, body: json!([]) }));
    let status = |urls: &str| Ended::of(run.warifu("status").env("WARIFU_API", urls));
    ensure!(status(&relay.url())?.code == Some(3));
    let Ended { out, err, .. } = status(&format!("{},{}", relay.url(), run.cluster.url()))?;
    // A new machine asks every coordinator for its roster.
    let others =
        || Vec::from_iter(relay.take_exchanges().into_iter().filter(|one| !one.request.path.starts_with("/v1/roster")));
    let asked = others();
    ensure!(out.contains("as reported by coordinator") && asked.len() == 2, "{out}{err}{asked:?}");
    ensure!(err.contains(&relay.url()), "{err}");

    run.holder("doctor", "Medical Doctor").await?;
    let urls = format!("{},{}", relay.url(), run.cluster.url());
    run.ends(0, &format!("credential suspend doctor --api {urls} --no-wait --json +0"))?;
    let asked = others();
    ensure!(asked.is_empty(), "a stop returned to the coordinator that had failed: {asked:?}");
    Ok(())
}

/// Returns a route's path, with `{}` for each parameter.
fn template(route: &str) -> String {
    let parts = route.split('/').skip(1).map(|part| if part.starts_with('{') { "{}" } else { part });
    parts.collect::<Vec<_>>().join("/")
}

/// Runs a workflow through an honest relay.
async fn record(run: &Running, workflow: &Workflow) -> anyhow::Result<(Case, Vec<Exchange>)> {
    let (mut case, relay) = (Case::prepared(run, workflow).await?, Relay::of_coordinator(&run.cluster)?);
    let ended = case.run(run, workflow.command, Some(&relay), READY).await?;
    ensure!(ended.code == Some(0), "`{}` fails without a lie: {}{}", workflow.command, ended.out, ended.err);
    case.keep_reference(&ended);
    eventually(async || case.judge(run, &workflow.truth).await).await?;
    Ok((case, relay.take_exchanges()))
}

/// Runs a workflow for a new holder with one lie, and names its outcome.
async fn tell(run: &Running, workflow: &Workflow, other: &Case, trick: &Trick) -> anyhow::Result<&'static str> {
    let (mut case, relay) = (Case::prepared(run, workflow).await?, Relay::of_coordinator(&run.cluster)?);
    let (before, told) = (other.row(run).await?, trick.play(&relay));
    let timeout = if workflow.command.starts_with("officer inbox") { "" } else { " --timeout 4" };
    let ended = case.run(run, &format!("{}{timeout}", workflow.command), Some(&relay), LIE_DEADLINE).await?;
    let context = format!("`{}` with {trick} said:\n{}{}", workflow.command, ended.out, ended.err);
    case.keep_reference(&ended);
    // A coordinator can hide an order from the inbox's listing, or list one that is done instead.
    let names = |case: &Case| ended.out.contains(&case.fill("{holder}"));
    let is_of_other = workflow.command.starts_with("officer inbox deal") && names(other) && !names(&case);
    let is_idle = is_of_other || ended.out.contains("the inbox has no such orders");
    let is_written = matches!(workflow.truth, Truth::Csr(file) if case.directory.join(case.fill(file)).exists());
    if (ended.code == Some(0) && !is_idle)
        || is_written
        || ["safe to destroy", "the key is in use"].iter().any(|claim| ended.out.contains(claim))
    {
        eventually(async || case.judge(run, &workflow.truth).await).await.context(context.clone())?;
    }
    let after = other.row(run).await?;
    let has_got_key = before.contains("state: Generating") && after.contains("state: Generated");
    ensure!(after == before || has_got_key, "another holder has changed from {before} to {after}: {context}");
    Ok(match ended.code {
        _ if !told.is_told() => "no lie",
        Some(0) if is_idle => "nothing to sign",
        Some(0) => "the truth",
        Some(1..=3) => "an error",
        None => "still waiting",
        Some(_) => anyhow::bail!("a crash: {context}"),
    })
}

/// The holder and the files of one run.
struct Case {
    directory: PathBuf,
    values: BTreeMap<&'static str, String>,
}

impl Case {
    async fn prepared(run: &Running, workflow: &Workflow) -> anyhow::Result<Self> {
        let mut case = Self::new(run, workflow.given).await?;
        if workflow.command.contains("--rsa-key") {
            fs::create_dir(case.directory.join("keys"))?;
            run.cluster.deposit_second_key(&case.directory.join("keys"), &case.fill("{holder}"))?;
        }
        for command in workflow.before {
            case.keep_reference(&case.must(run, command).await?);
        }
        // A stop among those commands may be answered before the log has it.
        eventually(async || {
            let is_open = workflow.command.starts_with("receipts") || case.judge(run, &workflow.truth).await.is_err();
            ensure!(is_open, "the result of `{}` holds beforehand", workflow.command);
            Ok(())
        })
        .await?;
        Ok(case)
    }

    async fn new(run: &Running, given: Given) -> anyhow::Result<Self> {
        static NUMBERS: AtomicU32 = AtomicU32::new(700_000);
        let (cluster, number) = (&run.cluster, NUMBERS.fetch_add(1, Ordering::Relaxed).to_string());
        let (holder, terminal) = (format!("dr-{number}"), TerminalKey::generate(KeyKind::Ed25519)?);
        let (directory, id, key, clinic) =
            (run.path(&holder), terminal.terminal, terminal.public(), LocalCluster::CLINIC);
        fs::create_dir(&directory)?;
        for (file, text) in [
            ("list.csv", format!("holder,common_name,serial_number\n{holder},Taro Mihon,{number}\n")),
            ("names.csv", format!("holder,kanji\n{holder},見本\n")),
            ("terminals.csv", format!("terminal,public_key,facility,name\n{id},{key},{clinic},{holder}\n")),
            ("officer.toml", format!("id = '{holder}'\nrole = 'auditor'\nkey = '{key}'\n")),
            ("seed", hex::encode(rand::random::<[u8; 32]>())),
        ] {
            files::write_new(&directory.join(file), text.as_bytes(), MODE_SECRET)?;
        }
        let new =
            NewHolder { holder: holder.parse()?, subject: SubjectFields::new("JP", None, "Taro Mihon", &number)? };
        let mut values = BTreeMap::from([("{holder}", holder), ("{number}", number), ("{terminal}", id.to_string())]);
        if given >= Given::RsaKey {
            let credential =
                cluster.import(&new, SecretKey::generate(KeySize::Rsa2048, &mut rand::rngs::OsRng)).await?;
            values.insert("{credential}", credential.to_string());
            if given >= Given::Certificate {
                cluster.certify(credential, &["Dentist"]).await?;
                let own = directory.join("own");
                let doctor = run.equip(&format!("{}/own", new.holder), credential)?;
                values.insert("{card}", card_of(&doctor.card()?.certificate()?)?.to_string());
                if given >= Given::Card {
                    cluster.bind(credential, &mut doctor.card()?, &doctor.pin()?).await?;
                }
                if given >= Given::Session {
                    let session = doctor.log_in(cluster, &own.join("session.json"), KeyKind::Ed25519, 5).await?;
                    values.insert("{session}", session.session().to_string());
                }
            }
        }
        Ok(Self { directory, values })
    }

    fn fill(&self, text: &str) -> String {
        self.values.iter().fold(text.to_owned(), |text, (name, value)| text.replace(name, value))
    }

    /// Keeps the reference of an order that a command has left in the inbox.
    fn keep_reference(&mut self, ended: &Ended) {
        if let Some((reference, _)) = ended.out.lines().find_map(|line| line.split_once("  waits for")) {
            self.values.entry("{reference}").or_insert_with(|| reference.to_owned());
        }
    }

    async fn run(&self, run: &Running, line: &str, relay: Option<&Relay>, deadline: Duration) -> anyhow::Result<Ended> {
        let mut command = run.warifu(&self.fill(line));
        let [out, err] = ["out", "err"].map(|file| self.directory.join(file));
        command.current_dir(&self.directory).envs(relay.map(|relay| ("WARIFU_API", relay.url())));
        let mut child = command.stdout(fs::File::create(&out)?).stderr(fs::File::create(&err)?).spawn()?;
        let until = Instant::now() + deadline;
        while child.try_wait()?.is_none() && Instant::now() < until {
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
        child.kill()?;
        Ok(Ended { code: child.wait()?.code(), out: fs::read_to_string(out)?, err: fs::read_to_string(err)? })
    }

    async fn must(&self, run: &Running, line: &str) -> anyhow::Result<Ended> {
        let ended = self.run(run, line, None, READY).await?;
        ensure!(ended.code == Some(0), "`{line}`: {}{}", ended.out, ended.err);
        Ok(ended)
    }

    /// Returns the holder's credential as the sites sign it.
    async fn row(&self, run: &Running) -> anyhow::Result<String> {
        let (desk, keys) =
            (run.cluster.desk(READY), [warifu_desk::directory::Lookup::Holder(self.fill("{holder}").parse()?)]);
        Ok(format!("{:?}", eventually(async || Ok(desk.sites()?.look_up(&keys).await?)).await?))
    }

    async fn judge(&self, run: &Running, truth: &Truth) -> anyhow::Result<()> {
        match truth {
            Truth::Csr(file) => {
                let read = |file: &str| fs::read(self.directory.join(file));
                ensure!(read(&self.fill(file))? == read("true.csr")?, "a false CSR");
            }
            Truth::Shown(command, text) | Truth::Gone(command, text) => {
                let (shown, text) = (self.must(run, command).await?.out.replace([' ', '\n'], ""), self.fill(text));
                let is_wanted = matches!(truth, Truth::Shown(..));
                ensure!(shown.contains(&text) == is_wanted, "`{command}` and `{text}`: {shown}");
            }
        }
        Ok(())
    }
}
