//! A real set-up from its first run to its last, and the mistakes that its organiser can make.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};

use serde::Serialize;
use warifu_client::clock::now;
use warifu_client::error::chain;
use warifu_coordinator::config::Config;
use warifu_node::disk::config::NodeConfig;
use warifu_protocol::{AnchorKind, Blob, GenesisDocument, GenesisSignature, NodeEntry, OfficerEntry, UnixMillis};
use warifu_testkit::{Ca, TestSigner, coordinator_entry, name, node_entry};

use crate::{Duty, EXAMPLE, Mode, Report, Setup, Stage, TRIAL_EXAMPLE, client_key, run};

mod invitation;
mod sources;
mod stored;
mod strict;

/// The organiser's directory, with the sample set-up file and its CAs. The output goes to `out` in it.
struct Organiser(tempfile::TempDir);

impl Organiser {
    fn new() -> Self {
        let organiser = Self(tempfile::tempdir().expect("a temporary directory"));
        for (file, kind) in [
            ("hpki-sign-ca.pem", AnchorKind::HpkiSigning),
            ("jpki-auth-ca.pem", AnchorKind::JpkiUserAuthentication),
            ("jpki-sign-ca.pem", AnchorKind::ApplicantJpki),
        ] {
            organiser.write(file, Ca::at(kind, file, now()).der.as_slice());
        }
        organiser.write("setup.toml", EXAMPLE);
        organiser
    }

    /// Returns an organiser who has received every entry since the first run.
    fn with_entries(file: &str) -> Self {
        let organiser = Self::new();
        organiser.write("setup.toml", file);
        organiser.run().expect("the first run");
        let setup = Setup::read(&organiser.path("setup.toml"), Mode::Real).expect("a valid file");
        for person in setup.people() {
            let text = match person.duty {
                Duty::Site(id, machine) => {
                    toml(&NodeEntry { address: machine.address.to_string(), ..node_entry(id.get()) })
                }
                Duty::Coordinator(_) => {
                    toml(&coordinator_entry(if person.name == name("coordinator-1") { 1 } else { 2 }))
                }
                Duty::Officer(role) => {
                    toml(&OfficerEntry { id: person.name.clone(), role, key: key(person.name.as_str()).public() })
                }
                Duty::Client(_) => certificate(),
            };
            organiser.write(Path::new("out").join(person.entry()), text);
        }
        for entry in
            setup.people().iter().filter_map(|person| setup.certificate_entry(person)).chain(setup.https_ca_entry())
        {
            organiser.write(Path::new("out").join(entry), certificate());
        }
        organiser
    }

    fn signed(file: &str) -> Self {
        let organiser = Self::with_entries(file);
        organiser.run().expect("the second run");
        organiser.sign(&OFFICERS);
        assert_eq!(organiser.run().expect("the third run").stage, Stage::Signed);
        organiser
    }

    fn run(&self) -> Result<Report, String> {
        let setup = Setup::read(&self.path("setup.toml"), Mode::Real);
        setup.and_then(|setup| run(&setup, &self.path("out"))).map_err(|error| chain(&error))
    }

    /// Returns the error of a run, which must have changed nothing.
    fn refusal(&self) -> String {
        let before = snapshot(self.0.path());
        let error = self.run().expect_err("the run is refused");
        assert!(snapshot(self.0.path()) == before, "something was written before: {error}");
        error
    }

    fn sign(&self, officers: &[&str]) {
        let mut document = GenesisDocument::from_toml(&self.read("out/genesis.toml")).expect("a genesis");
        for officer in officers {
            let signature = key(officer).sign(&document.genesis.message());
            document.signatures.push(GenesisSignature { officer: name(officer), signature });
        }
        self.write("out/genesis.toml", document.to_toml());
    }

    fn path(&self, file: impl AsRef<Path>) -> PathBuf {
        self.0.path().join(file)
    }

    fn read(&self, file: &str) -> String {
        fs::read_to_string(self.path(file)).expect(file)
    }

    fn write(&self, file: impl AsRef<Path>, content: impl AsRef<[u8]>) {
        fs::write(self.path(file), content).expect("the file is written");
    }

    fn edit(&self, file: &str, old: &str, new: &str) {
        let text = self.read(file);
        assert!(text.contains(old), "{file} lacks `{old}`");
        self.write(file, text.replacen(old, new, 1));
    }
}

const OFFICERS: [&str; 7] = ["crl-loader", "op-1", "op-2", "op-3", "so-1", "so-2", "so-3"];

fn key(officer: &str) -> TestSigner {
    TestSigner::ed25519((1..).zip(OFFICERS).find(|(_, known)| *known == officer).expect("an officer").0)
}

fn toml(value: &impl Serialize) -> String {
    toml::to_string(value).expect("an entry is TOML")
}

fn certificate() -> String {
    rcgen::generate_simple_self_signed(["client".to_owned()]).expect("a certificate").cert.pem()
}

/// Returns every path below a directory, with the content of each file.
fn snapshot(directory: &Path) -> BTreeMap<PathBuf, Option<Vec<u8>>> {
    let mut all = BTreeMap::new();
    for path in fs::read_dir(directory).into_iter().flatten().map(|entry| entry.expect("an entry").path()) {
        all.extend(snapshot(&path));
        all.insert(path.clone(), fs::read(path).ok());
    }
    all
}

/// Returns the lines of the sample from `start` up to `end`.
fn between(start: &str, end: &str) -> &'static str {
    let rest = &EXAMPLE[EXAMPLE.find(start).expect(start)..];
    &rest[..rest.find(end).expect(end)]
}

#[test]
fn first_run_writes_deployment_files() {
    let organiser = Organiser::new();
    let report = organiser.run().expect("the sample is valid");
    assert_eq!((report.stage, report.cluster, report.missing_entries.len()), (Stage::AwaitingEntries, None, 23));
    assert_eq!(report.warnings, [""; 0]);
    let node = NodeConfig::from_toml(&organiser.read("out/site-4/node.toml")).expect("a node accepts it");
    assert_eq!((node.node.id.get(), node.listen.quic.to_string()), (4, "0.0.0.0:7400".to_owned()));
    Config::from_toml(&organiser.read("out/coordinator-1/coordinator.toml")).expect("a coordinator accepts it");
    for (job, place, target, label, value) in [
        ("node", 4, "site-5.example:7500", "site", "5"),
        ("coordinator", 0, "coordinator-1.example:9400", "coordinator", "coordinator-1"),
    ] {
        let groups: serde_json::Value =
            organiser.read(&format!("out/prometheus/warifu-{job}.json")).parse().expect("JSON");
        assert_eq!(groups[place], serde_json::json!({ "targets": [target], "labels": { label: value } }));
    }
    assert!(organiser.read("out/site-4/checklist.md").contains("--id 4 --address site-4.example:7400 > site-4.toml"));
    let peers = "`coordinator-2.example`, `site-1.example`, `site-2.example`, `site-3.example`, `site-5.example`.";
    assert!(organiser.read("out/site-4/checklist.md").contains(peers), "the firewall's hosts");
    assert!(organiser.read("out/coordinator-2/checklist.md").contains("Back up `/etc/warifu`"));
    assert!(organiser.read("out/so-2/checklist.md").contains("--id so-2 --role security-officer"));
    assert!(organiser.run().expect("a repetition").written.is_empty());
}

#[test]
fn metrics_are_served_only_at_the_ip_address_that_the_file_names() {
    let text = EXAMPLE
        .replace("site-1.example:7500", "10.0.0.1:7500")
        .replace(r#""site-2.example:7500""#, r#""192.0.2.2:7500", metrics_listen = "10.0.0.2:7501""#)
        .replace("coordinator-1.example:9400", "10.0.1.1:9400");
    let organiser = Organiser::with_entries(&text);
    organiser.run().expect("valid");
    for (file, line) in [
        ("site-1/node.toml", r#"http = "10.0.0.1:7500""#),
        ("site-2/node.toml", r#"http = "10.0.0.2:7501""#),
        ("coordinator-1/coordinator.toml", r#"metrics = "10.0.1.1:9400""#),
    ] {
        let config = organiser.read(&format!("out/{file}"));
        assert!(config.contains(line) && !config.contains("allow_"), "{config}");
    }
    assert!(organiser.read("out/genesis.toml").contains("refresh_after_millis = 7776000000"));
}

#[test]
fn genesis_is_distributed_once_all_officers_sign() {
    let organiser = Organiser::with_entries(EXAMPLE);
    let drafted = organiser.run().expect("the second run");
    assert_eq!((drafted.stage, drafted.missing_signatures), (Stage::AwaitingSignatures, OFFICERS.map(name).into()));
    let config = Config::from_toml(&organiser.read("out/coordinator-1/coordinator.toml")).expect("a configuration");
    let clinic = client_key(&organiser.path("out/entries/clinic.pem")).expect("a certificate");
    assert_eq!((config.clients.len(), config.clients[7].spki, config.clients[7].facilities.len()), (8, clinic, 2));

    organiser.sign(&OFFICERS[1..]);
    assert_eq!(organiser.run().expect("a run").missing_signatures, [name("crl-loader")]);
    assert!(!organiser.path("out/site-1/genesis.toml").exists());
    organiser.sign(&["crl-loader"]);
    let signed = organiser.run().expect("the third run");
    assert_eq!((signed.stage, signed.cluster), (Stage::Signed, drafted.cluster));
    assert_eq!(organiser.read("out/site-1/genesis.toml"), organiser.read("out/genesis.toml"));

    fs::remove_file(organiser.path("out/genesis.toml")).expect("the organiser starts over");
    assert!(organiser.run().expect("a new genesis").warnings[0].contains("is now a different cluster"));
    assert!(!organiser.path("out/site-1/genesis.toml").exists(), "a site could found the abandoned cluster");
}

#[test]
fn invalid_setup_file_is_refused_before_writing() {
    let (sites, operators) = (between("3 = {", "\n# Clients"), between("op-2 =", "so-1"));
    let (coordinator, jpki) = (between("coordinator-1 = ", "\n\n"), between("[cas.jpki]", "# The settings"));
    let rows = [
        ("threshold = 3\n", "", "threshold", "it is missing; add it"),
        (", metrics = \"site-2.example:7500\"", "", "sites.2.metrics", "it is missing; add it"),
        ("threshold = 3", "treshold = 3", "treshold", "correct its name, or remove it"),
        ("2 = { address", "2 = { adress", "sites.2.adress", "correct its name, or remove it"),
        ("threshold = 3", "threshold = \"3 of 5\"", "threshold", "a small whole number without quotes; correct it"),
        ("threshold = 3", "threshold = 5", "threshold", "not 5; choose a threshold from 3 to 4"),
        ("threshold = 3", "threshold = 1", "threshold", "not 1; choose a threshold from 3 to 4"),
        ("threshold = 3", "threshold = 2", "threshold", "or set `minority_threshold = true`"),
        ("#liars = 1", "liars = 3", "liars", "lower it"),
        (sites, "", "sites", "at least 3 sites, not 2; add sites"),
        ("5 = {", "16 = {", "sites", "`16` is not a node id"),
        ("5 = {", "01 = {", "sites", "`01` is not a node id"),
        ("site-4.example:7400", "SITE-2.example:7400", "sites.4.address", "`sites.2.address` has the same address"),
        ("coordinator-1.example:9400", "site-1.example:7500", "coordinators.coordinator-1.metrics", "its own host"),
        ("coordinator-1.example:9400", "inner.example:8443", "coordinators.coordinator-1.metrics", "another port"),
        (
            coordinator,
            "c = { address = 'localhost:1', metrics = '127.0.0.1:1' }",
            "coordinators.c.metrics",
            "same address",
        ),
        ("site-4.example:7400", "site-4.example", "sites.4.address", "is not a host and a port"),
        ("site-4.example:7400", "127.0.0.1:7400", "sites.4.address", "site 1 cannot reach a loopback address"),
        (coordinator, "", "coordinators", "no coordinator is named; add one"),
        (operators, "", "officers", "need 2 officers with the role operator, and the file names 1; name 3"),
        (between("op-1 =", "so-1"), "", "officers", "and the file names 0; name 3"),
        ("op-3 = \"operator\"", "op-3 = \"boss\"", "officers.op-3", "expected one of `security-officer`"),
        ("op-3 =", "site-3 =", "officers.site-3", "`sites.3` has the same name"),
        ("op-3 =", "\"..\" =", "officers...", "choose another name"),
        ("op-3 =", "entries =", "officers.entries", "reserved"),
        ("op-3 =", "\"$(id)\" =", "officers.$(id)", "a name must be"),
        ("#liars = 1", "strict = 'yes'", "strict", "expected a boolean"),
        ("#liars = 1", "strict = false", "strict", "can no longer be founded; remove this line"),
        ("dealers = false", "dealer = false", "key_rules.dealer", "correct its name"),
        ("jpki-sign-ca.pem", "hpki-sign-ca.pem", "cas.applicants.certificate", "`cas.hpki` has the same certificate"),
        ("role = \"platform\"", "role = \"ca\"", "clients.clinic.facilities", "only a platform has facilities"),
        ("\"1310000001\", \"1310000002\"", "", "clients.clinic.facilities", "list the facilities"),
        (jpki, "", "cas", "no JPKI user-authentication CA is named; add one"),
        ("\"hpki-sign-ca.pem\"", "\"absent.pem\"", "cas.hpki.certificate", "name the certificate of the issuing CA"),
        ("jpki-auth-ca.pem", "hpki-sign-ca.pem", "cas.jpki.certificate", "`cas.hpki` has the same certificate"),
        ("\"1.2.392.200149.8.5.1.3.30\"", "\"any\"", "cas.jpki.policies", "is not a policy OID"),
        ("\"1.2.392.200149.8.5.1.3.30\"", "", "cas.jpki.policies", "no policy is named"),
        (
            "#session_signatures_max = 500",
            "session_signatures_max = 0",
            "policy.session_signatures_max",
            "must be 1 to",
        ),
    ];
    let organiser = Organiser::new();
    for (old, new, field, words) in rows {
        organiser.write("setup.toml", EXAMPLE);
        organiser.edit("setup.toml", old, new);
        let error = organiser.refusal();
        assert!(error.contains(&format!("setup.toml`, field `{field}`: ")) && error.contains(words), "{new}: {error}");
    }
    for (text, words) in [
        ("name = \"a\"\n[sites]\n1 = 1\n1 = 2\n", "line 4: the field `1` appears twice"),
        ("# 設定\nname =\u{3000}\"a\"\n", "its character U+3000 is not ASCII"),
        ("\n-----BEGIN secret", "line 2: "),
        ("", "field `name`: it is missing"),
    ] {
        organiser.write("setup.toml", text);
        let error = organiser.refusal();
        assert!(error.contains(words) && !error.contains("secret"), "{error}");
    }
}

#[test]
fn unsafe_cluster_setup_is_refused() {
    for (old, new, words) in [
        ("jpki-auth-ca.pem", "old.pem", "it expired at "),
        ("so-3 = \"security-officer\"", "", "security officer has no reserve"),
        ("site-2.example:7400", "site-1.example:7401", "sites 1 and 2 share a host"),
    ] {
        let organiser = Organiser::new();
        let expired = Ca::at(AnchorKind::JpkiUserAuthentication, "old", UnixMillis(1_000_000_000_000));
        organiser.write("old.pem", expired.der.as_slice());
        organiser.edit("setup.toml", old, new);
        let refusal = organiser.run().expect_err(new);
        assert!(refusal.contains(words), "{refusal}");
    }
}

#[test]
fn doubtful_choices_get_a_warning() {
    for (old, new, words) in [
        ("jpki-auth-ca.pem", "other.pem", "`cas.jpki.policies` has none of the certificate's own policies"),
        ("op-3 = \"operator\"", "", "operator has no reserve"),
        ("coordinator-2 =", "#coordinator-2 =", "only one coordinator"),
        ("dealers = false", "dealers = true", "were whole on an officer's machine"),
        ("ed25519 = false", "ed25519 = true", "the national service refuses"),
        ("crl-loader =", "#crl-loader =", "no officer is an administrator"),
        (":8443", ":443", "cannot listen on the port of coordinator-1.example:443"),
    ] {
        let organiser = Organiser::new();
        let root = Ca::new(AnchorKind::HpkiSigning, "root");
        let other = root.under(2, "other", |params| params.not_after = rcgen::date_time_ymd(2200, 1, 1));
        organiser.write("other.pem", other.der.as_slice());
        organiser.edit("setup.toml", old, new);
        let warnings = organiser.run().expect(new).warnings;
        assert!(matches!(&warnings[..], [warning] if warning.contains(words)), "{warnings:?}");
    }
}

#[test]
fn the_optional_lines_of_the_sample_are_valid_in_a_file_saved_on_windows() {
    let organiser = Organiser::new();
    let lines =
        EXAMPLE.lines().map(|line| line.strip_prefix('#').filter(|rest| !rest.starts_with(' ')).unwrap_or(line));
    organiser.write("setup.toml", format!("\u{feff}{}", lines.collect::<Vec<_>>().join("\r\n")));
    assert_eq!(organiser.run().expect("a valid file").missing_entries.len(), 28);
}

#[test]
fn a_wrong_entry_is_refused_before_anything_is_written() {
    let organiser = Organiser::with_entries(EXAMPLE);
    let entry = |name: &str| organiser.read(&format!("out/entries/{name}"));
    let site: NodeEntry = toml::from_str(&entry("site-2.toml")).expect("an entry");
    let rows = [
        ("site-2.toml", toml(&NodeEntry { sealing_key: Blob(vec![2; 1159]), ..site }), "`sealing_key` has 1159 bytes"),
        ("site-2.toml", entry("site-1.toml"), "its id is 1, but `sites.2` in the set-up file has 2"),
        ("site-2.toml", entry("site-2.toml").replace(":7400", ":7401"), "its address is site-2.example:7401"),
        ("site-2.toml", entry("op-1.toml"), "it is another kind of file"),
        ("site-2.toml", "warifu-identity-key-v1\nsecret".to_owned(), "it holds a private key"),
        ("site-2.toml", String::new(), "it is empty"),
        ("coordinator-1.toml", toml(&coordinator_entry(2)), "its id is coordinator-2"),
        ("op-2.toml", entry("op-1.toml"), "its id is op-1"),
        ("op-2.toml", entry("op-1.toml").replace("op-1", "op-2"), "op-1 has the same key"),
        ("op-2.toml", entry("op-2.toml").replace("operator", "auditor"), "its role is auditor"),
        ("op-2.toml", "{\"sealed_key\": \"secret\"}".to_owned(), "it holds a private key"),
        ("clinic.pem", entry("op-1.tls.pem"), "op-1 has the same key"),
        ("op-2.tls.pem", entry("op-1.tls.pem"), "op-1 has the same key"),
        ("op-2.tls.pem", certificate() + "-----BEGIN PRIVATE KEY-----\nsecret", "it holds a private key"),
        ("https-ca.pem", certificate() + "-----BEGIN PRIVATE KEY-----\nsecret", "it holds a private key"),
        ("https-ca.pem", entry("op-1.toml"), "ask a coordinator's administrator"),
        ("clinic.pem", entry("clinic.pem") + "-----BEGIN PRIVATE KEY-----\nsecret", "it holds a private key"),
        ("clinic.pem", certificate() + &entry("clinic.pem"), "it has 2 certificates"),
        ("clinic.pem", entry("op-1.toml"), "ask clinic for the file"),
    ];
    for (name, text, words) in rows {
        let (file, right) = (format!("out/entries/{name}"), entry(name));
        organiser.write(&file, text);
        let error = organiser.refusal();
        assert!(error.contains(&file) && error.contains(words) && !error.contains("secret"), "{error}");
        organiser.write(&file, right);
    }
    fs::rename(organiser.path("out/entries/op-1.toml"), organiser.path("out/entries/op-1.toml.txt")).expect("renamed");
    let report = organiser.run().expect("a misnamed entry is a missing one");
    assert_eq!((report.stage, report.cluster), (Stage::AwaitingEntries, None));
    assert!(matches!(&report.warnings[..], [warning] if warning.contains("op-1.toml.txt` is ignored")));
    organiser.write("out/entries/op-1.key", "{\"sealed_key\": \"secret\"}");
    assert!(organiser.run().expect("a run").warnings[0].contains("op-1.key` holds a private key"));
}

#[test]
fn a_genesis_that_differs_from_the_set_up_file_or_the_entries_is_refused() {
    let organiser = Organiser::signed(EXAMPLE);
    let (own, other) = (key("op-1").public().to_string(), TestSigner::ed25519(99).public().to_string());
    let (spki, coordinators) = (node_entry(3).tls_spki.to_string(), coordinator_entry(1).tls_spki.to_string());
    let rows = [
        ("setup.toml", "name = \"hpki\"", "name = \"other\"", "in `name`"),
        ("setup.toml", "threshold = 3", "threshold = 4", "in `threshold`"),
        ("setup.toml", "imports = true", "imports = false", "in `key_rules`"),
        ("out/genesis.toml", "dealers = false", "dealers = true", "in `key_rules`"),
        ("setup.toml", "#liars = 1", "liars = 0", "in `liars`"),
        ("setup.toml", "#minority_threshold", "minority_threshold", "in `minority_threshold`"),
        ("setup.toml", "5 = {", "6 = {", "in `sites`"),
        ("setup.toml", "coordinator-2 =", "#coordinator-2 =", "in `coordinators`"),
        ("setup.toml", "#auditor-1", "auditor-1", "in `officers`"),
        ("setup.toml", "8.5.1.3.30", "8.5.1.3.31", "in `cas`"),
        ("setup.toml", "#session_signatures_max", "session_signatures_max", "in `policy`"),
        ("out/genesis.toml", &own, &other, "in `officers`"),
        ("out/genesis.toml", &spki, &"ab".repeat(32), "in `sites`"),
        ("out/genesis.toml", &coordinators, &"ab".repeat(32), "in `coordinators`"),
        ("out/genesis.toml", "officer = \"op-1\"", "officer = \"op-2\"", "does not verify"),
    ];
    for (file, old, new, words) in rows {
        let right = organiser.read(file);
        organiser.edit(file, old, new);
        let error = organiser.refusal();
        assert!(error.contains("genesis.toml") && error.contains(words), "{new}: {error}");
        organiser.write(file, right);
    }
}

#[test]
fn an_edited_file_is_never_replaced_or_removed() {
    const CONFIG: &str = "out/coordinator-1/coordinator.toml";
    const PROPOSAL: &str = "out/coordinator-1/coordinator.toml.new";
    let organiser = Organiser::signed(EXAMPLE);
    let warnings = || organiser.run().expect("a run").warnings.join("\n");
    organiser.edit(CONFIG, "[identity]", "shutdown_deadline = \"1s\"\n[identity]");
    let edited = organiser.read(CONFIG);
    assert_eq!((warnings(), organiser.path(PROPOSAL).exists()), (String::new(), false));

    organiser.edit("setup.toml", "#sre", "sre");
    organiser.write("out/entries/sre.pem", certificate());
    for _ in 0..2 {
        assert!(warnings().contains("coordinator.toml.new` into it"));
        assert!(organiser.read(PROPOSAL).contains("name = \"sre\""));
    }
    organiser.write(PROPOSAL, "half merged");
    organiser.write("out/sre/checklist.md", "notes");
    organiser.edit("setup.toml", "\nsre", "\n#sre");
    assert!(warnings().contains("were edited and are outdated"));
    assert_eq!([organiser.read(PROPOSAL), organiser.read("out/sre/checklist.md")], ["half merged", "notes"]);
    fs::remove_file(organiser.path(PROPOSAL)).expect("removed");
    assert!(warnings().contains("coordinator.toml.new` into it"));
    fs::remove_file(organiser.path(PROPOSAL)).expect("merged");
    assert!(!warnings().contains("edited"));
    assert_eq!(organiser.read(CONFIG), edited);
}

#[test]
fn files_that_no_run_wrote_are_kept() {
    let organiser = Organiser::new();
    fs::create_dir(organiser.path("out")).expect("a directory");
    organiser.write("out/checklist.md", "mine");
    organiser.run().expect("a run");
    assert_eq!(organiser.read("out/checklist.md"), "mine");

    organiser.write("outside.json", organiser.read("out/prometheus/warifu-node.json"));
    organiser.edit("out/.warifu-setup.json", "prometheus/warifu-node.json", "../outside.json");
    organiser.run().expect("a run");
    assert!(organiser.path("outside.json").exists());
}

#[test]
fn a_trial_is_refused_in_the_directory_of_a_real_set_up() {
    let organiser = Organiser::new();
    organiser.run().expect("a run");
    let anchors =
        [AnchorKind::HpkiSigning, AnchorKind::JpkiUserAuthentication].map(|kind| Ca::new(kind, "CA").anchor());
    let trial = Setup::parse(Path::new("trial.toml"), TRIAL_EXAMPLE.to_owned(), Mode::Trial(anchors.into()));
    let error = run(&trial.expect("the trial's file is valid"), &organiser.path("out")).expect_err("refused");
    assert!(error.to_string().contains("holds a real set-up"), "{error}");
}
