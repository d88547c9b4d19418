//! Directories whose genesis has a format that is only read.

use warifu_protocol::GenesisBody;
use warifu_protocol::genesis::{FORMAT_LEGACY, FORMAT_STRICT};

use super::*;

impl Organiser {
    /// Changes the unsigned genesis.
    fn amend(&self, change: impl FnOnce(&mut GenesisBody)) {
        let mut document = GenesisDocument::from_toml(&self.read("out/genesis.toml")).expect("a genesis");
        change(&mut document.genesis);
        self.write("out/genesis.toml", document.to_toml());
    }

    /// Returns an organiser with the unsigned genesis of a legacy cluster, and with only the entries that it had.
    fn with_legacy_draft() -> Self {
        let organiser = Self::with_entries(&EXAMPLE.replace(between("[cas.applicants]", "# The settings"), ""));
        organiser.run().expect("the second run");
        organiser.amend(make_legacy);
        for entry in OFFICERS.map(|name| format!("{name}.tls")).into_iter().chain(["https-ca".to_owned()]) {
            fs::remove_file(organiser.path(format!("out/entries/{entry}.pem"))).expect("an entry");
        }
        organiser
    }
}

fn make_legacy(genesis: &mut GenesisBody) {
    (genesis.format, genesis.key_rules) = (FORMAT_LEGACY, None);
    genesis.policy.approvals.clear();
    genesis.anchors.retain(|anchor| !anchor.kind.is_for_applicants());
}

#[test]
fn legacy_genesis_is_preserved() {
    let organiser = Organiser::with_legacy_draft();
    organiser.sign(&OFFICERS);
    let (file, genesis) = (organiser.read("setup.toml"), organiser.read("out/genesis.toml"));
    for line in ["", "replacements_need_consent = true"] {
        organiser.write("setup.toml", format!("{line}\n{file}"));
        let report = organiser.run().expect("a run");
        assert_eq!((report.stage, report.strict, report.missing_entries.len()), (Stage::Signed, false, 0));
        assert!(matches!(&report.warnings[..], [warning] if warning.contains("roster make-strict")), "{report:?}");
        assert_eq!([organiser.read("out/genesis.toml"), organiser.read("out/site-1/genesis.toml")], [&*genesis; 2]);
        assert!(!organiser.read("out/site-1/node.toml").contains("consent"));
        assert!(!organiser.read("out/so-1/connection.toml").contains(".tls."), "the officer has no such certificate");
    }
    for (line, field) in [("strict = true", "`strict`"), ("key_rules.imports = true", "`key_rules`")] {
        organiser.write("setup.toml", format!("{line}\n{file}"));
        let error = organiser.refusal();
        assert!(error.contains(&format!("entries in {field}")), "{error}");
    }
}

#[test]
fn a_legacy_trial_lacks_the_ca_of_applicants() {
    let setup = Setup::parse(Path::new("trial.toml"), TRIAL_EXAMPLE.to_owned(), strict::trial_mode()).expect("valid");
    let mut document = crate::founding::draft(&setup, crate::entries::Entries::placeholders(&setup)).expect("a draft");
    make_legacy(&mut document.genesis);
    assert_eq!(setup.for_genesis(Some(&document)).anchors, document.genesis.anchors);
}

#[test]
fn a_legacy_draft_gives_way_to_a_strict_one() {
    let organiser = Organiser::with_legacy_draft();
    organiser.sign(&OFFICERS[1..]);
    let error = organiser.refusal();
    assert!(error.contains("is the draft of a legacy cluster") && error.contains("remove it"), "{error}");

    fs::remove_file(organiser.path("out/genesis.toml")).expect("the organiser starts over");
    assert!(organiser.run().expect("a new draft").strict);
    assert!(GenesisDocument::from_toml(&organiser.read("out/genesis.toml")).expect("a genesis").genesis.is_strict());
}

#[test]
fn file_without_a_key_size_founds_with_3072_bits_and_preserves_a_format_2_genesis() {
    let file = EXAMPLE.replace("rsa_bits = 3072", "");
    let organiser = Organiser::with_entries(&file);
    organiser.run().expect("the second run");
    assert!(organiser.read("out/genesis.toml").contains("rsa_bits = 3072"));
    organiser.amend(|genesis| genesis.format = FORMAT_STRICT);
    assert!(organiser.refusal().contains("only a genesis of format 3"));

    organiser.amend(|genesis| genesis.key_rules = Some(warifu_protocol::KeyRules::default()));
    organiser.sign(&OFFICERS);
    let genesis = organiser.read("out/genesis.toml");
    for line in ["strict = true", ""] {
        organiser.write("setup.toml", format!("{line}\n{file}"));
        let report = organiser.run().expect("a run");
        assert_eq!((report.stage, report.strict, report.warnings.len()), (Stage::Signed, true, 0));
        assert_eq!([organiser.read("out/genesis.toml"), organiser.read("out/site-1/genesis.toml")], [&*genesis; 2]);
    }
    organiser.write("setup.toml", EXAMPLE);
    assert!(organiser.refusal().contains("in `key_rules`"));
}
