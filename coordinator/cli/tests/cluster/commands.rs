//! The commands that people type, as processes against real daemons.

use std::fmt::Display;
use std::path::PathBuf;
use std::process::Command;

use anyhow::{Context as _, ensure};
use serde_json::{Value, json};
use warifu_protocol::NodeId;
use warifu_testkit::{ensure_contains, ensure_eq, eventually, until};
use warifu_trial::cluster::{LocalCluster, NODE_COMMAND};

use crate::cluster::Running;
pub(crate) use crate::support::command::Ended;
use crate::support::command::{Ends as _, warifu, write_secret};

impl Running {
    pub(crate) const fn desk(&self) -> Desk<'_> {
        Desk { run: self }
    }

    /// Returns `warifu` with the words of a line, the genesis, and the connection of one of the cluster's clients.
    pub(crate) fn command(&self, client: &str, line: &str) -> Command {
        let (cluster, mut command) = (&self.cluster, warifu(self.directory.path(), line));
        let files = &cluster.identity(client).files;
        command
            .env("WARIFU_API", cluster.url())
            .env("WARIFU_CA", cluster.ca_file())
            .env("WARIFU_CERT", &files.certificate)
            .env("WARIFU_KEY", &files.key)
            .env("WARIFU_GENESIS", cluster.genesis_file())
            .env("XDG_STATE_HOME", self.path(format!("state-{client}")));
        command
    }

    /// Returns `warifu` as [`Desk::command`] does, for a line in which no argument has a space.
    pub(crate) fn warifu(&self, line: &str) -> Command {
        self.desk().command(&words(line))
    }

    /// As [`Self::warifu`], with another client's certificate.
    pub(crate) fn warifu_at(&self, client: &str, line: &str) -> Command {
        let (files, mut command) = (&self.cluster.identity(client).files, self.warifu(line));
        command.env("WARIFU_CERT", &files.certificate).env("WARIFU_KEY", &files.key);
        command
    }

    /// Runs a line at the desk, however it ends.
    pub(crate) fn output(&self, line: &str) -> anyhow::Result<Ended> {
        Ended::of(&mut self.warifu(line))
    }

    /// Runs a line at the desk that must end with this exit code.
    pub(crate) fn ends(&self, code: i32, line: &str) -> anyhow::Result<Ended> {
        self.warifu(line).ends(code)
    }

    /// Runs a line at the desk with `--json` that must succeed.
    pub(crate) fn json(&self, line: &str) -> anyhow::Result<Value> {
        self.desk().json(&words(line))
    }

    /// Runs `warifu audit` with the key of the first security officer.
    pub(crate) fn audit(&self, code: i32, line: &str) -> anyhow::Result<Ended> {
        self.audit_by(2, code, line)
    }

    /// Runs `warifu audit` with the key of the officer at this place.
    pub(crate) fn audit_by(&self, officer: usize, code: i32, line: &str) -> anyhow::Result<Ended> {
        let (officers, mut command) = (&self.cluster.officers, self.warifu(&format!("audit {line} --officer")));
        command.arg(&officers.files[officer]).arg("--passphrase-file").arg(&officers.passphrase_file).ends(code)
    }

    /// Runs a command at a site's admin socket.
    pub(crate) fn admin_ends(&self, site: u8, code: i32, line: &str) -> anyhow::Result<Ended> {
        self.ends(code, &format!("{NODE_COMMAND} admin --socket cluster/node-{site}/data/admin.sock {line}"))
    }

    pub(crate) fn admin(&self, site: u8, line: &str) -> anyhow::Result<Value> {
        self.admin_ends(site, 0, line)?.json()
    }

    /// Approves the order in a file by the officers at these places.
    pub(crate) fn approve(&self, order: &str, officers: &[usize]) -> anyhow::Result<()> {
        let approve = |place| self.json(&format!("officer approve --yes --order {order} @{place}"));
        officers.iter().try_for_each(|place| approve(place).map(drop))
    }

    /// Consents to the order in a file at these sites' own nodes.
    pub(crate) fn consent(&self, order: &str, sites: &[u8]) -> anyhow::Result<()> {
        let line = format!("consent --order {order} --yes");
        sites.iter().try_for_each(|site| self.admin_ends(*site, 0, &line).map(drop))
    }

    /// Submits the order in a file, once both security officers have approved it and sites 1 and 2 have consented.
    pub(crate) fn submit_with_consents(&self, order: &str, code: i32) -> anyhow::Result<Ended> {
        self.approve(order, &[2, 3])?;
        self.consent(order, &[1, 2])?;
        self.ends(code, &format!("officer submit --order {order} --json"))
    }

    /// Returns the credential that `credential show` gives.
    pub(crate) fn shown(&self, holder: impl Display) -> anyhow::Result<Value> {
        Ok(self.json(&format!("credential show {holder}"))?["credential"].take())
    }

    pub(crate) async fn until_state(&self, holder: &str, state: &str) -> anyhow::Result<()> {
        until(state, async || Ok(self.shown(holder)?["state"] == state)).await
    }

    /// An order that changes the cluster, from its file to the roster that it makes.
    pub(crate) fn change(&self, name: &str, line: &str) -> anyhow::Result<Value> {
        let (order, submit) = (format!("{name}.json"), format!("officer submit --order {name}.json"));
        self.json(&format!("{line} --order-out {order}"))?;
        ensure_contains!(self.ends(1, &submit)?.err, "approval", "without approvals");
        self.approve(&order, &[2, 3])?;
        ensure_contains!(self.ends(1, &submit)?.err, "consent", "without consents");
        self.consent(&order, &[1, 2, 3])?;
        self.json(&submit)?;
        ensure_contains!(self.ends(0, &submit)?.out, "was applied before", "an order is applied once");
        self.json("roster export --out roster.json")
    }
}

/// The CA's desk, with every officer's key.
pub(crate) struct Desk<'a> {
    pub(crate) run: &'a Running,
}

impl Desk<'_> {
    pub(crate) fn path(&self, file: &str) -> PathBuf {
        self.run.path(file)
    }

    /// Returns `warifu` with the desk's connection and these arguments.
    ///
    /// `+N` is the approval of the officer at place N, and `@N` gives her key as `--key`. Either brings her passphrase.
    /// The places 0 and 1 are operators, 2 and 3 security officers.
    pub(crate) fn command(&self, arguments: &[&str]) -> Command {
        let (officers, mut command) = (&self.run.cluster.officers, self.run.command(LocalCluster::CLIENT_CA, ""));
        let key = |word: &str, sign| Some(&officers.files[word.strip_prefix(sign)?.parse::<usize>().ok()?]);
        for word in arguments {
            match (key(word, '+'), key(word, '@')) {
                (Some(file), _) => command.arg("--approve-with").arg(file),
                (_, Some(file)) => command.arg("--key").arg(file),
                _ => command.arg(word),
            };
        }
        let has = |sign| arguments.iter().any(|word| key(word, sign).is_some());
        if has('+') || has('@') {
            command.arg("--passphrase-file").arg(&officers.passphrase_file).args(has('+').then_some("--yes"));
        }
        command.env("XDG_STATE_HOME", self.path("state"));
        command
    }

    /// Runs a command that must end with this exit code.
    pub(crate) fn ends(&self, code: i32, arguments: &[&str]) -> anyhow::Result<Ended> {
        self.command(arguments).ends(code)
    }

    /// Runs a command with `--json` that must succeed.
    pub(crate) fn json(&self, arguments: &[&str]) -> anyhow::Result<Value> {
        self.ends(0, &[arguments, &["--json"]].concat())?.json()
    }

    /// As [`Self::json`], approved at once by the first operators.
    pub(crate) fn approved(&self, operators: usize, arguments: &[&str]) -> anyhow::Result<Value> {
        self.json(&[arguments, &["+0", "+1"][..operators]].concat())
    }

    /// Returns the row of `credential list` for this holder.
    pub(crate) fn credential_of(&self, holder: &str) -> anyhow::Result<Value> {
        let page = self.json(&words("credential list"))?;
        let found = page["credentials"].as_array().into_iter().flatten().find(|view| view["holder"] == holder);
        found.cloned().with_context(|| format!("{holder} is not in {page}"))
    }
}

async fn applied(cluster: &LocalCluster, id: NodeId) -> anyhow::Result<u64> {
    Ok(cluster.node_status(id).await.with_context(|| format!("node {id} does not respond"))?.applied)
}

/// Returns the newest log index that any of these nodes has applied.
pub(crate) async fn newest_applied(
    cluster: &LocalCluster,
    nodes: impl IntoIterator<Item = NodeId>,
) -> anyhow::Result<u64> {
    let mut newest = 0_u64;
    for id in nodes {
        newest = newest.max(eventually(async || applied(cluster, id).await).await?);
    }
    Ok(newest)
}

/// Waits until every running node has applied what any has applied now. An acknowledgement does not promise that.
pub(crate) async fn until_all_applied(cluster: &LocalCluster) -> anyhow::Result<()> {
    let newest = newest_applied(cluster, cluster.running()).await?;
    for id in cluster.running() {
        eventually(async || {
            let index = applied(cluster, id).await?;
            ensure!(index >= newest, "node {id} has applied {index} of {newest} entries");
            Ok(())
        })
        .await?;
    }
    Ok(())
}

/// The arguments of a line in which none has a space.
pub(crate) fn words(line: &str) -> Vec<&str> {
    line.split_whitespace().collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn ended_key_is_verifiable_offline() -> anyhow::Result<()> {
    let run = crate::cluster::running().await?;
    let doctor = run.holder("doctor", "Medical Doctor").await?;
    let session = run.log_in(&doctor, "session.json", 5).await?;
    let (credential, session) = (doctor.credential.to_string(), session.session().to_string());

    super::desk_reads::an_officer_sees_the_holder_before_stopping_a_key(&run, &credential, &session)?;
    run.json(&format!("session close {session} --no-wait +0"))?;
    let suspended = run.json(&format!("credential suspend {credential} --no-wait +0"))?;
    ensure!(suspended["submitted"]["stop"]["state"] == "draining", "{suspended}");
    ensure_eq!(run.shown(&credential)?["state"], "suspended");
    let refused = run.ends(1, &format!("credential resume {credential} +0"))?;
    ensure_contains!(refused.err, "approval", "one operator resumes nothing");
    run.json(&format!("credential resume {credential} +0 +1"))?;

    let revoked = run.json(&format!("credential revoke {credential} --receipts revoked.json +0 +1"))?;
    ensure!(revoked["submitted"]["stop"]["state"] == "done", "it waits until nothing can be completed: {revoked}");
    let proof = run.json("receipts verify revoked.json")?;
    ensure!(proof["level"] == "cannot-sign" && proof["revision"] == 0, "{proof}");
    let updated = run.json("receipts update revoked.json")?;
    ensure!(updated["receipts"].as_array().is_some_and(|receipts| receipts.len() == 3), "{updated}");

    let mut few = run.read_json("revoked.json")?;
    few["receipts"].as_array_mut().context("receipts")?.truncate(1);
    run.write("few.json", few.to_string())?;
    ensure_eq!(run.ends(1, "receipts verify few.json --json")?.json()?["level"], "nothing");
    few["receipts"][0]["body"]["held_since"] = Value::from(1);
    run.write("tampered.json", few.to_string())?;
    run.ends(1, "receipts verify tampered.json")?.err_has("not signed by that node")?;
    run.ends(2, "receipts verify")?;
    run.ends(2, "receipts verify revoked.json --revision 1")?;
    run.ends(1, "receipts verify nowhere.json")?;

    run.json(&format!("credential destroy {credential} --order-out destroy.json"))?;
    run.approve("destroy.json", &[2])?;
    ensure_contains!(run.ends(1, "officer submit --order destroy.json --no-wait")?.err, "approval", "one of two");
    run.approve("destroy.json", &[3])?;
    run.json("officer submit --order destroy.json --receipts destroyed.json")?;
    eventually(async || {
        run.json("receipts update destroyed.json")?;
        ensure_eq!(run.json("receipts verify destroyed.json")?["level"], "gone", "a KEK in files cannot prove more");
        Ok(())
    })
    .await?;
    let details = run.json(&format!("credential show {credential}"))?;
    ensure!(details["credential"]["state"] == "destroyed" && details["history"][5].is_object(), "{details}");

    let silent = std::net::TcpListener::bind("127.0.0.1:0")?;
    let mut lost = run.warifu(&format!("credential show {credential} --timeout 2"));
    lost.env("WARIFU_API", format!("https://{}", silent.local_addr()?)).ends(3).map(drop)
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs a release run"]
async fn terminals_follow_cluster_configuration_changes() -> anyhow::Result<()> {
    // Of four sites, so that three are still a majority of five.
    let (directory, options) = Running::options(4, 3)?;
    let mut run = Running::start(LocalCluster::found(&options)?, directory).await?;

    let policy = run.ends(0, "policy show")?.out;
    let changed = |line: &&str| {
        ["session_signatures_max", "clock_skew_millis_max", "destroy_after"].iter().any(|field| line.starts_with(field))
    };
    let kept: String = policy.lines().filter(|line| !changed(line)).map(|line| format!("{line}\n")).collect();
    let new = format!(
        "session_signatures_max = 77\nclock_skew_millis_max = {}\ndestroy_after_revocation_millis = 0\n",
        crate::cluster::PATIENT_SKEW_MILLIS
    );
    run.write("policy.toml", format!("{new}{kept}"))?;
    ensure_eq!(run.change("policy", "policy set policy.toml")?["policy"]["session_signatures_max"], 77);
    let shown = run.json("policy show --roster roster.json")?;
    ensure!(shown["session_signatures_max"] == 77 && shown["destroy_after_revocation_millis"] == 0, "{shown}");
    ensure_eq!(run.json("policy show")?, shown, "the desk needs no file");
    let mut offline = run.warifu("policy show --json");
    offline.env_remove("WARIFU_API").env("XDG_STATE_HOME", run.path("no-memory"));
    ensure_eq!(Ended::of(&mut offline)?.json()?["session_signatures_max"], 2000, "the genesis alone says what it said");

    let ca = warifu_trial::pki::TrialHpki::new(warifu_client::clock::now())?;
    run.write("new-ca.pem", pem::encode(&pem::Pem::new("CERTIFICATE", ca.certificate_der())))?;
    let policy_oid = ca.anchor().policies.first().cloned().context("a policy")?;
    run.ends(0, "trial-ca new --kind hpki-authentication --dir card-ca")?;
    let card_ca = warifu_trial::pki::TrialHpkiAuthentication::load(&run.path("card-ca"))?;
    let card_policy_oid = card_ca.anchor().policies.first().cloned().context("a policy")?;
    let new = format!(
        "--add hpki-signing:{policy_oid}:new-ca.pem --add hpki-authentication:{card_policy_oid}:card-ca/ca.crt"
    );
    let cluster = run.change("anchors", &format!("anchors update {new}"))?;
    ensure!(cluster["anchors"].as_array().is_some_and(|anchors| anchors.len() == 5), "{cluster}");
    run.cluster.hpki = ca;
    run.cluster.publish_crls(2).await?;
    let (from, until) = warifu_trial::pki::list_times(warifu_client::clock::now());
    run.load_crl(&card_ca.crl(1, &[], from, until)?).await?;
    crate::cluster::terminal::follows_policy_and_anchors(&run).await?;

    let made = run.ends(0, &format!("{NODE_COMMAND} init --dir keys-5 --id 5 --address 127.0.0.1:19999"))?;
    run.write("n5.toml", made.out)?;
    run.ends(1, "roster add-node policy.toml --order-out no.json")?.err_has("node entry")?;
    let cluster = run.change("add", "roster add-node n5.toml")?;
    ensure!(cluster["nodes"].as_array().is_some_and(|nodes| nodes.len() == 5), "{cluster}");
    ensure_eq!(run.json("roster show --roster roster.json")?, cluster, "what is exported is what is shown");
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn unapproved_card_needs_four_officers_plus_delay() -> anyhow::Result<()> {
    let run = crate::cluster::running().await?;
    let doctor = run.holder("doctor", "Medical Doctor").await?;
    let credential = doctor.credential.to_string();
    write_secret(&run.path("pin-2"), "4711")?;
    run.ends(0, "card new-trial --kind mnc --p384 --out card-2.json --pin-file pin-2 --trial-ca cluster/trial-jpki")?;
    let bind = format!("credential bind {credential} --kind mnc --card card-2.json --pin-file pin-2 --with-notice");
    run.json(&format!("{bind} --order-out bind.json"))?;
    run.approve("bind.json", &[0, 1, 2])?;
    ensure_contains!(run.ends(1, "officer submit --order bind.json")?.err, "approval", "three of four");
    run.approve("bind.json", &[3])?;
    run.json("officer submit --order bind.json")?;
    let shown = run.shown(&credential)?;
    ensure_eq!(["pending", "authenticators"].map(|cards| shown[cards].as_array().map(Vec::len)), [Some(1); 2]);
    let card = shown["pending"][0]["card"].as_str().context("its hash")?;
    run.json(&format!("credential suspend-card {credential} --bound {card} --no-wait +0"))?;
    ensure_eq!(run.shown(&credential)?["pending"], json!([]), "one operator ends it");
    Ok(())
}
