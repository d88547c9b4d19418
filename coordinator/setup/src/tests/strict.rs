//! Every new cluster is strict, and can generate its keys.

use warifu_protocol::RsaBits;
use warifu_protocol::genesis::FORMAT;
use warifu_protocol::{KeyRules, OfficerRole};

use super::*;
use crate::entries::Entries;
use crate::{ClientRole, founding};

pub(super) fn trial_mode() -> Mode {
    let kinds = [AnchorKind::HpkiSigning, AnchorKind::JpkiUserAuthentication, AnchorKind::ApplicantJpki];
    Mode::Trial(kinds.map(|kind| Ca::new(kind, &format!("{kind:?}")).anchor()).into())
}

#[test]
fn every_shipped_set_up_file_founds_a_strict_cluster_with_a_key_for_crls() {
    let containers = include_str!("../../../../deploy/compose/setup.toml");
    assert!(include_str!("../../../../deploy/helm/trial").contains("/../compose/setup.toml"), "the chart's file");
    for (text, rsa_bits) in
        [(EXAMPLE, RsaBits::Rsa3072), (containers, RsaBits::Rsa2048), (TRIAL_EXAMPLE, RsaBits::Rsa2048)]
    {
        let text = text.replace(between("[cas.hpki]", "[key_rules]"), "");
        let setup = Setup::parse(Path::new("setup.toml"), text, trial_mode()).expect("a valid file");
        let genesis = founding::draft(&setup, Entries::placeholders(&setup)).expect("a genesis").genesis;
        let rules = KeyRules { rsa_bits, approvers: warifu_protocol::KeyApprovers::Operators, ..KeyRules::default() };
        assert_eq!((genesis.format, genesis.key_rules), (FORMAT, Some(rules)));
        assert!(genesis.anchors.iter().any(|anchor| anchor.kind.is_for_applicants()));
        assert!(genesis.officers.iter().any(|officer| officer.role == OfficerRole::Administrator));
    }
}

#[test]
fn nobody_in_a_strict_set_up_handles_a_pin_an_anchor_or_a_roster() {
    let organiser = Organiser::signed(&format!("strict = true\nreplacements_need_consent = true\n{EXAMPLE}"));
    let report = organiser.run().expect("a run");
    assert_eq!((report.strict, report.warnings), (true, Vec::new()));
    for (path, content) in snapshot(&organiser.path("out")) {
        let text = String::from_utf8(content.unwrap_or_default()).expect("text").to_lowercase();
        assert!(!path.ends_with("roster-pin.txt") && !text.contains("need_consent"), "{path:?}");
        if path.ends_with("checklist.md") || path.ends_with("connection.toml") {
            assert!(["pin", "anchor", "roster"].iter().all(|word| !text.contains(word)), "{text}");
        }
    }
}

#[test]
fn only_desks_reach_registrar() {
    let file = EXAMPLE.replacen("#registrar", "registrar", 1);
    let organiser = Organiser::signed(&file.replacen("op-3 = \"operator\"", "op-3 = \"assessor\"", 1));
    let config = Config::from_toml(&organiser.read("out/coordinator-1/coordinator.toml")).expect("a configuration");
    for (officer, is_desk) in [("so-1", true), ("crl-loader", false)] {
        let spki = client_key(&organiser.path(format!("out/entries/{officer}.tls.pem"))).expect("a certificate");
        assert!(config.clients.iter().any(|client| (client.spki, client.role) == (spki, ClientRole::Ca)), "{officer}");
        assert_eq!(organiser.read("out/registrar-clients.toml").contains(&spki.to_string()), is_desk);
        let connection = organiser.read(&format!("out/{officer}/connection.toml"));
        assert_eq!(connection.contains("registrar = \"https://registrar.example:8444\""), is_desk);
        assert!(organiser.read(&format!("out/{officer}/https-ca.pem")).contains("BEGIN CERTIFICATE"));
    }
    assert!(config.clients.iter().all(|client| client.name.as_str() != "op-3"), "an assessor is no client");
    assert!(!organiser.read("out/op-3/connection.toml").contains("https://"));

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

/// Returns the sample for t of n sites.
fn sized(threshold: u8, sites: u8) -> String {
    let site = |id| format!("{id} = {{ address = 's{id}:7400', metrics = 's{id}:7500' }}\n");
    EXAMPLE
        .replace(between("1 = {", "\n# Clients"), &(1..=sites).map(site).collect::<String>())
        .replace("threshold = 3", &format!("threshold = {threshold}"))
        .replace("#minority", "minority")
}

#[test]
fn sites_that_cannot_generate_keys_are_refused_unless_the_file_says_so() {
    const LIMITS: &str = "n >= 2t - 1 and at most 64 shares";
    for (threshold, sites) in [(2, 3), (3, 5), (4, 7), (3, 11)] {
        let organiser = Organiser::new();
        organiser.write("setup.toml", sized(threshold, sites));
        assert_eq!(organiser.run().expect("these sites can generate").warnings, [""; 0]);
    }
    // A key of 6 of 11 sites has too many shares even for a dealer.
    for (threshold, sites, can_deal) in [(3, 4, true), (4, 5, true), (5, 9, true), (3, 12, true), (6, 11, false)] {
        let (organiser, file) = (Organiser::new(), sized(threshold, sites));
        organiser.write("setup.toml", &file);
        let error = organiser.refusal();
        assert!(error.contains(LIMITS) && error.contains("`allow_no_key_generation = true`"), "{error}");

        organiser.write("setup.toml", file.replace("dealers = false", "dealers = true"));
        assert_eq!(organiser.run().is_ok(), can_deal, "{threshold} of {sites}");
        organiser.write("setup.toml", file.replace("#allow_no", "allow_no"));
        let warnings = organiser.run().expect("the check is waived").warnings;
        assert!(warnings[0].contains(if can_deal { LIMITS } else { "cannot have RSA keys" }), "{warnings:?}");
    }
}

#[test]
fn key_generation_waiver_is_needed_until_fully_signed() {
    let organiser = Organiser::with_entries(&sized(3, 4).replace("#allow_no", "allow_no"));
    organiser.run().expect("the second run");
    organiser.write("setup.toml", sized(3, 4));
    organiser.sign(&OFFICERS[1..]);
    assert!(organiser.refusal().contains("3 of 4 sites cannot generate"));
    organiser.sign(&OFFICERS[..1]);
    assert_eq!(organiser.run().expect("the cluster may be running").stage, Stage::Signed);
}
