//! Founding by invitation, with the commands of its guide. Each party has its own directory, and sees only what is carried.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};

use anyhow::{Context as _, ensure};
use walkdir::WalkDir;
use warifu_agent::AgentConfig;
use warifu_testkit::{ensure_eq, until};
use warifu_trial::cluster::{COORDINATOR_COMMAND, EXIT_WITH_STDIN, NODE_COMMAND, Process, free_addresses};

use crate::support::command::{Ended, Ends as _, WARIFU, must_contain, warifu, write_secret};

const GUIDE: &str = include_str!("../../../../deploy/founding.md");
const COMMANDS_MAX: usize = 26;
const HAND_OVERS_IN_A_ROW_MAX: usize = 5;
const ORGANISER: &str = "organiser";
const SITES: [&str; 3] = ["site-1", "site-2", "site-3"];
const COORDINATORS: [&str; 2] = ["coordinator-1", "coordinator-2"];
const OFFICERS: [&str; 4] = ["op-1", "op-2", "so-1", "so-2"];

struct Founding<'a> {
    directory: &'a Path,
    clients: &'a [&'a str],
    commands: usize,
    /// The longest chain of hand-overs that each person has waited for.
    waits: BTreeMap<&'a str, usize>,
    /// The answers that the organiser has not collected yet.
    sent: Vec<(&'a str, String)>,
    /// What the parties read aloud in their call.
    fingerprints: Vec<String>,
    cluster: String,
}

impl<'a> Founding<'a> {
    /// Runs the guide up to the check of the cluster. `more` has the set-up file's lines for these clients.
    fn by_the_guide(directory: &'a Path, clients: &'a [&'a str], more: &str) -> anyhow::Result<Self> {
        let (waits, sent, fingerprints, cluster) = Default::default();
        let mut founding = Self { directory, clients, commands: 0, waits, sent, fingerprints, cluster };
        for person in founding.parties().into_iter().chain([ORGANISER]) {
            fs::create_dir(directory.join(person))?;
        }
        write_secret(&directory.join("passphrase"), "a long passphrase of an officer")?;
        let blocks = GUIDE.split("```").skip(1).step_by(2);
        let lines = Vec::from_iter(blocks.flat_map(str::lines).filter_map(|line| Some(line.split_once("warifu ")?.1)));
        let mut cas = Vec::new();
        for line in lines.iter().filter(|line| line.starts_with("trial-ca")) {
            let said = founding.run(ORGANISER, line, 0)?.out;
            cas.push(said.split_whitespace().last().context("a policy")?.to_owned());
        }
        for line in lines.into_iter().take_while(|line| !line.starts_with("status")) {
            match line.split_once(" --as ") {
                Some((line, "site-1")) => founding.by_parties(line, &SITES)?,
                Some((line, "coordinator-1")) => founding.by_parties(line, &COORDINATORS)?,
                Some((line, _)) if line.contains("setup sign") => founding.by_parties(line, &OFFICERS)?,
                Some((line, _)) => founding.by_parties(line, &[&OFFICERS, clients].concat())?,
                None => founding.by_organiser(line, &cas, more)?,
            }
        }
        Ok(founding)
    }

    fn parties(&self) -> Vec<&'a str> {
        [&SITES[..], &COORDINATORS, &OFFICERS, self.clients].concat()
    }

    fn path(&self, person: &str, file: &str) -> PathBuf {
        self.directory.join(person).join(file)
    }

    fn run(&self, person: &str, line: &str, code: i32) -> anyhow::Result<Ended> {
        let mut command = warifu(&self.directory.join(person), line);
        command.env("LC_ALL", "C").env("XDG_STATE_HOME", self.path(person, "state")).ends(code)
    }

    fn carry(&mut self, from: &'a str, file: &str, to: &'a str, place: &str) -> anyhow::Result<()> {
        let text = fs::read_to_string(self.path(from, file))?;
        ensure!(["PRIVATE KEY", "sealed_key", "-key-v1"].iter().all(|mark| !text.contains(mark)), "{file}");
        fs::write(self.path(to, place), text)?;
        let chain = self.waits.get(from).unwrap_or(&0) + 1;
        let waited = self.waits.entry(to).or_default();
        *waited = chain.max(*waited);
        Ok(())
    }

    fn by_organiser(&mut self, line: &str, policies: &[String], more: &str) -> anyhow::Result<()> {
        self.commands += 1;
        if let Some((line, file)) = line.split_once(" > ") {
            self.run(ORGANISER, line, 0)?.out_has("[officers]")?;
            return Ok(fs::write(self.path(ORGANISER, file), set_up_file(policies, more)?)?);
        }
        for (party, answer) in std::mem::take(&mut self.sent) {
            self.carry(party, &answer, ORGANISER, &format!("cluster/replies/{answer}"))?;
        }
        let report = self.run(ORGANISER, &format!("{line} --json"), 0)?.json()?;
        report["cluster"].as_str().unwrap_or_default().clone_into(&mut self.cluster);
        Ok(())
    }

    fn by_parties(&mut self, line: &str, parties: &[&'a str]) -> anyhow::Result<()> {
        let [_, step, file] = Vec::from_iter(line.split(' '))[..] else { anyhow::bail!("unexpected: {line}") };
        for &party in parties {
            self.carry(ORGANISER, &format!("cluster/{file}"), party, file)?;
            self.commands += 1;
            let ended = self.run(party, &format!("{} --json", self.line(step, file, party)), 0)?;
            let result = ended.json()?;
            self.fingerprints.extend(result["fingerprint"].as_str().map(str::to_owned));
            if step != "reply" {
                must_contain(&ended.err, &["n = 3, t = 2, f = 0", "YOUR KEYS", "security officer has no reserve"])?;
                must_contain(&ended.err, &Vec::from_iter(self.fingerprints.iter().map(String::as_str)))?;
            }
            self.sent.extend(result["file"].as_str().map(|answer| (party, answer.to_owned())));
        }
        Ok(())
    }

    /// Returns a party's command, with the options that stand for its terminal and its volumes.
    fn line(&self, step: &str, file: &str, party: &str) -> String {
        let mut line = format!("setup {step} {file} --as {party} --rehearsal");
        if step != "install" && OFFICERS.contains(&party) {
            line += " --passphrase-file ../passphrase";
        }
        if step != "reply" {
            line += &format!(" --cluster {}", self.cluster);
        }
        if step == "sign" {
            line += &format!(" --claimed {}", self.parties().join(","));
        }
        line
    }

    /// Returns every file of a party with its content.
    fn files(&self, party: &str) -> BTreeMap<PathBuf, Vec<u8>> {
        let paths = WalkDir::new(self.directory.join(party)).into_iter().flatten().map(walkdir::DirEntry::into_path);
        paths.filter_map(|path| Some((path.clone(), fs::read(path).ok()?))).collect()
    }

    /// Starts a daemon as its unit would.
    fn start(&self, party: &str, command: &str, config: &str) -> anyhow::Result<Process> {
        let (config, log) = (self.path(party, config), self.path(party, "log"));
        let arguments = [Path::new(command), Path::new("--config"), &config, Path::new(EXIT_WITH_STDIN)];
        Ok(Process::start(party.to_owned(), Path::new(WARIFU), &arguments, &log)?)
    }
}

fn set_up_file(policies: &[String], more: &str) -> anyhow::Result<String> {
    let mut lines = vec![
        format!("name = 'invited'\nthreshold = 2\n{more}"),
        "officers = { op-1 = 'operator', op-2 = 'operator', so-1 = 'security-officer', so-2 = 'security-officer' }"
            .into(),
    ];
    let machines = ["sites.1", "sites.2", "sites.3", "coordinators.coordinator-1", "coordinators.coordinator-2"];
    for (machine, pair) in machines.into_iter().zip(free_addresses(10)?.chunks(2)) {
        lines.push(format!("{machine} = {{ address = '{}', metrics = '{}' }}", pair[0], pair[1]));
    }
    let cas = [("hpki", "hpki-signing"), ("jpki", "jpki-user-authentication"), ("jpki-signature", "applicant-jpki")];
    for ((ca, kind), policy) in cas.into_iter().zip(policies) {
        lines.push(format!(
            "cas.{ca} = {{ kind = '{kind}', certificate = 'trial-{ca}/ca.crt', policies = ['{policy}'] }}"
        ));
    }
    Ok(lines.join("\n"))
}

#[tokio::test]
async fn guide_founds_a_confirmed_cluster_within_26_commands_and_5_hand_overs() -> anyhow::Result<()> {
    let directory = warifu_testkit::cluster_directory()?;
    let founding = Founding::by_the_guide(directory.path(), &[], "")?;
    ensure!(founding.commands <= COMMANDS_MAX, "{} commands", founding.commands);
    ensure_eq!(founding.waits.values().max(), Some(&HAND_OVERS_IN_A_ROW_MAX));

    for party in ["site-1", "coordinator-1", "op-1"] {
        let before = founding.files(party);
        founding.run(party, &founding.line("reply", "invitation.toml", party), 0)?;
        founding.run(party, &founding.line("install", "to-install.toml", party), 0)?;
        ensure!(founding.files(party) == before, "a repetition has changed a file of {party}");
    }

    let nodes = SITES.map(|site| founding.start(site, NODE_COMMAND, "node.toml"));
    let coordinators = COORDINATORS.map(|name| founding.start(name, COORDINATOR_COMMAND, "coordinator.toml"));
    let mut daemons = nodes.into_iter().chain(coordinators).collect::<anyhow::Result<Vec<_>>>()?;
    let connection: toml::Table = fs::read_to_string(founding.path("so-2", "connection.toml"))?.parse()?;
    let urls = connection["coordinators"].as_array().context("coordinators")?;
    ensure_eq!(urls.len(), COORDINATORS.len());
    for url in urls {
        let status = format!("status --connection connection.toml --api {}", url.as_str().context("a URL")?);
        let confirmed = || anyhow::Ok(founding.run("so-2", &status, 3)?.out.matches("┆ confirmed, ").count());
        until("all nodes are confirmed", async || Ok(confirmed()? == SITES.len())).await?;
    }
    Ok(daemons.iter_mut().try_for_each(Process::check)?)
}

#[test]
fn invited_services_get_their_files_and_parties_refuse_in_their_language() -> anyhow::Result<()> {
    let directory = warifu_testkit::cluster_directory()?;
    let more = "registrar = 'localhost:8444'\n\
                clients = { registrar = { role = 'ca' }, clinic = { role = 'platform', facilities = ['1310000001'] } }";
    let founding = Founding::by_the_guide(directory.path(), &["clinic", "registrar"], more)?;
    let crl = "trial-ca crl --kind jpki-signature --dir trial-jpki-signature --number 1 --out ../registrar/crls/a.crl";
    founding.run(ORGANISER, crl, 0)?;
    founding.run("registrar", "registrar serve --config registrar.toml --check", 0)?;
    let agent = AgentConfig::load(&founding.path("clinic", "agent-1310000001.toml"))?;
    let registrar = agent.registrar.context("the page for applications")?;
    let issuers = [fs::read_to_string(&registrar.ca)?, fs::read_to_string(&agent.coordinators.ca)?];
    ensure!(
        issuers[0].matches("BEGIN").count() == 1 && !issuers[1].contains(&issuers[0]),
        "neither vouches for the other"
    );
    let files = [agent.genesis, agent.coordinators.key, agent.coordinators.certificate, registrar.ca];
    ensure!(files.iter().all(|file| file.exists()), "{files:?}");

    let (sign, install) =
        (founding.line("sign", "to-sign.toml", "op-1"), founding.line("install", "to-install.toml", "site-1"));
    fs::remove_file(founding.path("op-1", "op-1.signature.toml"))?;
    fs::copy(founding.path("op-1", "to-sign.toml"), founding.path("site-1", "to-sign.toml"))?;
    let other_id = "0".repeat(64);
    for (party, line, japanese, english) in [
        ("op-1", sign.replace("so-2,", ""), "so-2 については、名乗り出た人がいません", "nobody has claimed so-2"),
        ("op-1", sign.replace(&founding.cluster, &other_id), "指定された ID と異なります", "not the one that you gave"),
        ("op-1", sign.replace("--as op-1", "--as op-2"), "op-2 の鍵がありません", "has no keys of op-2"),
        (
            "site-1",
            install.replace(&founding.cluster, &other_id),
            "指定された ID と異なります",
            "not the one that you gave",
        ),
        ("site-1", install.replace("to-install", "to-sign"), "の署名がありません", "lacks the signatures of op-1"),
        ("site-1", install.replace("site-1", "site-2"), "site-2 の鍵が入っていません", "not have the keys of site-2"),
        ("site-1", install.replace("site-1", "site-9"), "site-9 という名前はありません", "its parties are site-1"),
    ] {
        must_contain(&founding.run(party, &format!("{line} --lang ja"), 1)?.err, &[japanese, english])?;
    }
    let unasked = founding.run("op-1", "setup sign to-sign.toml --as op-1 --lang ja", 2)?;
    unasked.err_has("`--cluster`")?;
    let ca = warifu_client::files::read_authority(&founding.path(ORGANISER, "trial-hpki/ca.crt"))?;
    must_contain(&unasked.out, &["n = 3 拠点のうち t = 2", "f = 0", "このマシンの鍵", &ca.hash().to_string()])?;
    let unclaimed = format!("setup sign to-sign.toml --as op-1 --cluster {}", founding.cluster);
    founding.run("op-1", &unclaimed, 2)?.err_has("`--claimed`")?;
    ensure!(!founding.path("op-1", "op-1.signature.toml").exists());

    // A node that has run must never get a second store.
    fs::remove_dir_all(founding.path("site-1", "data"))?;
    founding.run("site-1", &install, 1)?.err_has("the node has run before")
}
