//! What the set-up of a strict cluster adds, and what it no longer asks of anybody.

use warifu_protocol::{KeyRules, OfficerRole};

use super::*;
use crate::entries::Entries;
use crate::{ClientRole, founding};

fn trial_mode() -> Mode {
    let kinds = [AnchorKind::HpkiSigning, AnchorKind::JpkiUserAuthentication, AnchorKind::ApplicantJpki];
    Mode::Trial(kinds.map(|kind| Ca::new(kind, &format!("{kind:?}")).anchor()).into())
}

#[test]
fn every_shipped_set_up_file_founds_a_strict_cluster_with_a_key_for_crls() {
    let containers = include_str!("../../../../deploy/compose/setup.toml");
    assert!(include_str!("../../../../deploy/helm/trial").contains("/../compose/setup.toml"), "the chart's file");
    for (text, is_strict) in
        [(EXAMPLE, true), (containers, true), (&*trial_example(true), true), (&*trial_example(false), false)]
    {
        let text = text.replace(between("[cas.hpki]", "[key_rules]"), "");
        let setup = Setup::parse(Path::new("setup.toml"), text, trial_mode()).expect("a valid file");
        let genesis = founding::draft(&setup, Entries::placeholders(&setup)).expect("a genesis").genesis;
        assert_eq!(genesis.key_rules, is_strict.then(KeyRules::default));
        assert_eq!(genesis.anchors.iter().any(|anchor| anchor.kind.is_for_applicants()), is_strict);
        assert_eq!(genesis.officers.iter().any(|officer| officer.role == OfficerRole::Administrator), is_strict);
    }
}

#[test]
fn nobody_in_a_strict_set_up_handles_a_pin_an_anchor_or_a_roster() {
    let organiser = Organiser::signed(&format!("replacements_need_consent = true\n{EXAMPLE}"));
    let report = organiser.run().expect("a run");
    assert_eq!((report.strict, report.roster_pin, report.warnings), (true, None, Vec::new()));
    for (path, content) in snapshot(&organiser.path("out")) {
        let text = String::from_utf8(content.unwrap_or_default()).expect("text").to_lowercase();
        assert!(!path.ends_with("roster-pin.txt") && !text.contains("need_consent"), "{path:?}");
        if path.ends_with("checklist.md") || path.ends_with("connection.toml") {
            assert!(["pin", "anchor", "roster"].iter().all(|word| !text.contains(word)), "{text}");
        }
    }
}

#[test]
fn each_officer_is_a_client_and_only_desks_reach_the_registrar() {
    let file = EXAMPLE.replacen("#registrar", "registrar", 1);
    let organiser = Organiser::signed(&file);
    let config = Config::from_toml(&organiser.read("out/coordinator-1/coordinator.toml")).expect("a configuration");
    for (officer, is_desk) in [("so-1", true), ("crl-loader", false)] {
        let spki = client_key(&organiser.path(format!("out/entries/{officer}.tls.pem"))).expect("a certificate");
        assert!(config.clients.iter().any(|client| (client.spki, client.role) == (spki, ClientRole::Ca)), "{officer}");
        assert_eq!(organiser.read("out/registrar-clients.toml").contains(&spki.to_string()), is_desk);
        let connection = organiser.read(&format!("out/{officer}/connection.toml"));
        assert_eq!(connection.contains("registrar = \"https://registrar.example:8444\""), is_desk);
        assert!(organiser.read(&format!("out/{officer}/https-ca.pem")).contains("BEGIN CERTIFICATE"));
    }

    fs::remove_file(organiser.path("out/entries/so-1.tls.pem")).expect("the officer has left");
    assert_eq!(organiser.run().expect("a run").stage, Stage::Signed);
    assert!(!organiser.read("out/coordinator-1/coordinator.toml").contains("so-1"));
}

#[test]
fn a_registrar_without_a_ca_of_applicants_gets_a_warning() {
    let organiser = Organiser::new();
    organiser.edit("setup.toml", "#registrar", "registrar");
    organiser.edit("setup.toml", between("[cas.applicants]", "[key_rules]"), "");
    assert!(organiser.run().expect("a run").warnings.concat().contains("no CA of applicants is pinned"));
}

#[test]
fn a_legacy_set_up_refuses_what_only_a_strict_one_has() {
    let organiser = Organiser::new();
    for (text, words) in [
        (legacy_file() + "[key_rules]\nimports = false", "field `key_rules`: only a strict cluster"),
        (
            legacy_file() + between("[cas.applicants]", "[key_rules]"),
            "field `cas.applicants.kind`: only a strict cluster",
        ),
        (legacy_file().replace("role = \"ca\"", "role = \"auditor\""), "field `clients`: no client can submit orders"),
    ] {
        organiser.write("setup.toml", text);
        let error = organiser.refusal();
        assert!(error.contains(words), "{error}");
    }
}

#[test]
fn a_set_up_file_cannot_call_a_legacy_genesis_strict_or_the_reverse() {
    let legacy = legacy_file();
    let strict = format!("strict = true\n{legacy}");
    for (first, second) in [(&legacy, &strict), (&strict, &legacy)] {
        let organiser = Organiser::signed(first);
        organiser.write("setup.toml", second);
        let error = organiser.refusal();
        assert!(error.contains("in `strict`") && error.contains("legacy-cluster.md"), "{error}");
    }
}

#[test]
fn asking_for_a_strict_trial_never_gives_a_legacy_one() {
    let organiser = Organiser::new();
    for (line, is_accepted) in [("", true), ("strict = true", true), ("strict = false", false)] {
        organiser.write("setup.toml", format!("{line}\n{}", trial_example(false)));
        let setup = Setup::read_as_strict(&organiser.path("setup.toml"), trial_mode());
        assert_eq!(setup.ok().map(|setup| setup.strict), is_accepted.then_some(true), "{line}");
    }
}
