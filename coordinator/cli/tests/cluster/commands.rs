//! The commands that people type, as processes against real daemons.

use std::path::PathBuf;
use std::process::Command;

use anyhow::{Context as _, ensure};
use serde_json::Value;
use warifu_protocol::NodeId;
use warifu_testkit::{ensure_eq, eventually, until};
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

    /// Runs a command at a site's admin socket.
    pub(crate) fn admin_ends(&self, site: u8, code: i32, line: &str) -> anyhow::Result<Ended> {
        self.desk().types(code, &format!("{NODE_COMMAND} admin --socket cluster/node-{site}/data/admin.sock {line}"))
    }

    pub(crate) fn admin(&self, site: u8, line: &str) -> anyhow::Result<Value> {
        self.admin_ends(site, 0, line)?.json()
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

    /// As [`Self::ends`], for a line in which no argument has a space.
    pub(crate) fn types(&self, code: i32, line: &str) -> anyhow::Result<Ended> {
        self.ends(code, &words(line))
    }

    /// Runs a command with `--json` that must succeed.
    pub(crate) fn json(&self, arguments: &[&str]) -> anyhow::Result<Value> {
        self.ends(0, &[arguments, &["--json"]].concat())?.json()
    }

    /// As [`Self::json`], approved at once by the first operators.
    pub(crate) fn approved(&self, operators: usize, arguments: &[&str]) -> anyhow::Result<Value> {
        self.json(&[arguments, &["+0", "+1"][..operators]].concat())
    }

    /// Approves the order in a file by the officers at these places.
    pub(crate) fn approve(&self, order: &str, officers: &[usize]) -> anyhow::Result<()> {
        let approve = |place| self.json(&["officer", "approve", "--yes", "--order", order, &format!("@{place}")]);
        officers.iter().try_for_each(|place| approve(place).map(drop))
    }

    /// Consents to the order in a file at these sites' own nodes.
    pub(crate) fn consent(&self, order: &str, sites: &[u8]) -> anyhow::Result<()> {
        let line = format!("consent --order {order} --yes");
        sites.iter().try_for_each(|site| self.run.admin_ends(*site, 0, &line).map(drop))
    }

    /// Submits the order in a file, once both security officers have approved it and sites 1 and 2 have consented.
    pub(crate) fn submit_with_consents(&self, order: &str, code: i32) -> anyhow::Result<Ended> {
        self.approve(order, &[2, 3])?;
        self.consent(order, &[1, 2])?;
        self.ends(code, &["officer", "submit", "--order", order, "--json"])
    }

    /// Returns the row of `credential list` for this holder.
    pub(crate) fn credential_of(&self, holder: &str) -> anyhow::Result<Value> {
        let page = self.json(&words("credential list"))?;
        let found = page["credentials"].as_array().into_iter().flatten().find(|view| view["holder"] == holder);
        found.cloned().with_context(|| format!("{holder} is not in {page}"))
    }

    /// Waits until `credential show` gives this state.
    pub(crate) async fn until_state(&self, holder: &str, state: &str) -> anyhow::Result<()> {
        until(state, async || Ok(self.json(&["credential", "show", holder])?["credential"]["state"] == state)).await
    }

    /// An order that changes the cluster, from its file to the roster that it makes.
    pub(crate) fn change(&self, name: &str, arguments: &[&str]) -> anyhow::Result<Value> {
        let order = format!("{name}.json");
        self.json(&[arguments, &["--order-out", &order]].concat())?;
        let refused = self.ends(1, &["officer", "submit", "--order", &order])?;
        ensure!(refused.err.contains("approval"), "without approvals: {}", refused.err);
        self.approve(&order, &[2, 3])?;
        let refused = self.ends(1, &["officer", "submit", "--order", &order])?;
        ensure!(refused.err.contains("consent"), "without consents: {}", refused.err);
        self.consent(&order, &[1, 2, 3])?;
        self.json(&["officer", "submit", "--order", &order])?;
        let again = self.ends(0, &["officer", "submit", "--order", &order])?;
        ensure!(again.out.contains("was applied before"), "an order is applied once: {}", again.out);
        self.json(&["roster", "export", "--out", "roster.json"])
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
    line.split(' ').collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn ended_key_is_verifiable_offline() -> anyhow::Result<()> {
    let run = crate::cluster::running().await?;
    let doctor = run.holder("doctor", "Medical Doctor").await?;
    let session = run.log_in(&doctor, "session.json", 5).await?;
    let desk = Desk { run: &run };
    let (credential, session) = (doctor.credential.to_string(), session.session().to_string());

    super::desk_reads::an_officer_sees_the_holder_before_stopping_a_key(&desk, &credential, &session)?;
    desk.approved(1, &["session", "close", &session, "--no-wait"])?;
    let suspended = desk.approved(1, &["credential", "suspend", &credential, "--no-wait"])?;
    ensure!(suspended["submitted"]["stop"]["state"] == "draining", "{suspended}");
    ensure_eq!(desk.json(&["credential", "show", &credential])?["credential"]["state"], "suspended");
    let refused = desk.ends(1, &["credential", "resume", &credential, "+0"])?;
    ensure!(refused.err.contains("approval"), "one operator resumes nothing: {}", refused.err);
    desk.approved(2, &["credential", "resume", &credential])?;

    let revoked = desk.approved(2, &["credential", "revoke", &credential, "--receipts", "revoked.json"])?;
    ensure!(revoked["submitted"]["stop"]["state"] == "done", "it waits until nothing can be completed: {revoked}");
    let proof = desk.json(&["receipts", "verify", "revoked.json"])?;
    ensure!(proof["level"] == "cannot-sign" && proof["revision"] == 0, "{proof}");
    let updated = desk.json(&["receipts", "update", "revoked.json"])?;
    ensure!(updated["receipts"].as_array().is_some_and(|receipts| receipts.len() == 3), "{updated}");

    let mut few: Value = serde_json::from_slice(&std::fs::read(desk.path("revoked.json"))?)?;
    few["receipts"].as_array_mut().context("receipts")?.truncate(1);
    std::fs::write(desk.path("few.json"), few.to_string())?;
    let unproved = desk.ends(1, &["receipts", "verify", "few.json", "--json"])?;
    ensure!(unproved.json()?["level"] == "nothing", "{}", unproved.out);
    few["receipts"][0]["body"]["held_since"] = Value::from(1);
    std::fs::write(desk.path("tampered.json"), few.to_string())?;
    desk.ends(1, &["receipts", "verify", "tampered.json"])?.err_has("not signed by that node")?;
    desk.ends(2, &["receipts", "verify"])?;
    desk.ends(2, &["receipts", "verify", "revoked.json", "--revision", "1"])?;
    desk.ends(1, &["receipts", "verify", "nowhere.json"])?;

    desk.json(&["credential", "destroy", &credential, "--order-out", "destroy.json"])?;
    desk.approve("destroy.json", &[2])?;
    let refused = desk.ends(1, &["officer", "submit", "--order", "destroy.json", "--no-wait"])?;
    ensure!(refused.err.contains("approval"), "one security officer destroys nothing: {}", refused.err);
    desk.approve("destroy.json", &[3])?;
    desk.json(&["officer", "submit", "--order", "destroy.json", "--receipts", "destroyed.json"])?;
    eventually(async || {
        desk.json(&["receipts", "update", "destroyed.json"])?;
        let proof = desk.json(&["receipts", "verify", "destroyed.json"])?;
        ensure!(proof["level"] == "gone", "a KEK in files cannot prove more: {proof}");
        Ok(())
    })
    .await?;
    let details = desk.json(&["credential", "show", &credential])?;
    ensure!(details["credential"]["state"] == "destroyed" && details["history"][5].is_object(), "{details}");

    let silent = std::net::TcpListener::bind("127.0.0.1:0")?;
    let mut lost = desk.command(&["credential", "show", &credential, "--timeout", "2"]);
    lost.env("WARIFU_API", format!("https://{}", silent.local_addr()?)).ends(3).map(drop)
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs a release run"]
async fn terminals_follow_cluster_configuration_changes() -> anyhow::Result<()> {
    // Of four sites, so that three are still a majority of five.
    let (directory, options) = Running::options(4, 3)?;
    let mut run = Running::start(LocalCluster::found(&options)?, directory).await?;
    let desk = Desk { run: &run };

    let policy = desk.ends(0, &["policy", "show"])?.out;
    let changed = |line: &&str| {
        ["session_signatures_max", "clock_skew_millis_max", "destroy_after"].iter().any(|field| line.starts_with(field))
    };
    let kept: String = policy.lines().filter(|line| !changed(line)).map(|line| format!("{line}\n")).collect();
    let new = format!(
        "session_signatures_max = 77\nclock_skew_millis_max = {}\ndestroy_after_revocation_millis = 0\n",
        crate::cluster::PATIENT_SKEW_MILLIS
    );
    std::fs::write(desk.path("policy.toml"), format!("{new}{kept}"))?;
    let cluster = desk.change("policy", &["policy", "set", "policy.toml"])?;
    ensure!(cluster["policy"]["session_signatures_max"] == 77, "{cluster}");
    let shown = desk.json(&["policy", "show", "--roster", "roster.json"])?;
    ensure!(shown["session_signatures_max"] == 77 && shown["destroy_after_revocation_millis"] == 0, "{shown}");
    ensure_eq!(desk.json(&["policy", "show"])?, shown, "the desk needs no file");
    let mut offline = desk.command(&words("policy show --json"));
    offline.env_remove("WARIFU_API").env("XDG_STATE_HOME", desk.path("no-memory"));
    ensure_eq!(Ended::of(&mut offline)?.json()?["session_signatures_max"], 2000, "the genesis alone says what it said");

    let ca = warifu_trial::pki::TrialHpki::new(warifu_client::clock::now())?;
    std::fs::write(desk.path("new-ca.pem"), pem::encode(&pem::Pem::new("CERTIFICATE", ca.certificate_der())))?;
    let policy_oid = ca.anchor().policies.first().cloned().context("a policy")?;
    desk.ends(0, &["trial-ca", "new", "--kind", "hpki-authentication", "--dir", "card-ca"])?;
    let card_ca = warifu_trial::pki::TrialHpkiAuthentication::load(&desk.path("card-ca"))?;
    let card_policy_oid = card_ca.anchor().policies.first().cloned().context("a policy")?;
    let (new, new_card) = (
        format!("hpki-signing:{policy_oid}:new-ca.pem"),
        format!("hpki-authentication:{card_policy_oid}:card-ca/ca.crt"),
    );
    let cluster = desk.change("anchors", &["anchors", "update", "--add", &new, "--add", &new_card])?;
    ensure!(cluster["anchors"].as_array().is_some_and(|anchors| anchors.len() == 5), "{cluster}");
    run.cluster.hpki = ca;
    run.cluster.publish_crls(2).await?;
    let (from, until) = warifu_trial::pki::list_times(warifu_client::clock::now());
    run.load_crl(&card_ca.crl(1, &[], from, until)?).await?;
    crate::cluster::terminal::follows_policy_and_anchors(&run).await?;
    let desk = Desk { run: &run };

    let made = desk.types(0, &format!("{NODE_COMMAND} init --dir keys-5 --id 5 --address 127.0.0.1:19999"))?;
    std::fs::write(desk.path("n5.toml"), made.out)?;
    desk.ends(1, &["roster", "add-node", "policy.toml", "--order-out", "no.json"])?.err_has("node entry")?;
    let cluster = desk.change("add", &["roster", "add-node", "n5.toml"])?;
    ensure!(cluster["nodes"].as_array().is_some_and(|nodes| nodes.len() == 5), "{cluster}");
    let shown = desk.json(&["roster", "show", "--roster", "roster.json"])?;
    ensure!(shown == cluster, "what is exported is what is shown: {cluster} and {shown}");
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn unapproved_card_needs_four_officers_plus_delay() -> anyhow::Result<()> {
    let run = crate::cluster::running().await?;
    let doctor = run.holder("doctor", "Medical Doctor").await?;
    let desk = Desk { run: &run };
    let credential = doctor.credential.to_string();
    write_secret(&desk.path("pin-2"), "4711")?;
    desk.types(0, "card new-trial --kind mnc --p384 --out card-2.json --pin-file pin-2 --trial-ca cluster/trial-jpki")?;
    let bind = format!("credential bind {credential} --kind mnc --card card-2.json --pin-file pin-2 --with-notice");
    desk.json(&words(&format!("{bind} --order-out bind.json")))?;
    desk.approve("bind.json", &[0, 1, 2])?;
    let refused = desk.ends(1, &["officer", "submit", "--order", "bind.json"])?;
    ensure!(refused.err.contains("approval"), "three of four: {}", refused.err);
    desk.approve("bind.json", &[3])?;
    desk.json(&["officer", "submit", "--order", "bind.json"])?;
    let shown = desk.json(&["credential", "show", &credential])?;
    let pending = shown["credential"]["pending"].as_array().context("pending cards")?;
    let bound = shown["credential"]["authenticators"].as_array().context("bound cards")?;
    ensure!(pending.len() == 1 && bound.len() == 1, "{shown}");
    let card = pending[0]["card"].as_str().context("its hash")?.to_owned();
    desk.approved(1, &["credential", "suspend-card", &credential, "--bound", &card, "--no-wait"])?;
    let shown = desk.json(&["credential", "show", &credential])?;
    ensure!(shown["credential"]["pending"].as_array().is_some_and(Vec::is_empty), "one operator ends it: {shown}");
    Ok(())
}
