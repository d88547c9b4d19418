//! A founding by invitation, and the files that its organiser and its parties refuse.

use proptest::prelude::*;
use warifu_pages::{Explain as _, Language};
use warifu_protocol::ClusterId;

use super::*;
use crate::invitation::Contents;
use crate::{Answer, Invitation, Layout, PublicKeys, Reply, SetupError, invite};

const SIGNERS: [&str; 4] = ["op-1", "op-2", "so-1", "so-2"];

/// Returns the sample with the fewest officers, and a registrar.
fn fewest() -> String {
    let file = EXAMPLE.replace("#registrar", "registrar");
    ["op-3 =", "so-3 =", "crl-loader ="].iter().fold(file, |file, line| file.replace(&format!("\n{line}"), "\n#"))
}

fn der() -> Blob {
    Blob::from(rcgen::generate_simple_self_signed(["client".to_owned()]).expect("a certificate").cert.der().as_ref())
}

impl Organiser {
    /// Returns an organiser who has every party's reply.
    fn with_replies() -> Self {
        let organiser = Self::new();
        organiser.write("setup.toml", fewest());
        let setup = Setup::read(&organiser.path("setup.toml"), Mode::Real).expect("a valid file");
        let report = invite(&setup, &organiser.path("out"), Language::English).expect("an invitation");
        assert_eq!(report.missing_replies.expect("a list").len(), 13);
        for person in setup.people() {
            let mut keys = PublicKeys::default();
            match person.duty {
                Duty::Site(id, machine) => {
                    keys.node = Some(NodeEntry { address: machine.address.to_string(), ..node_entry(id.get()) });
                }
                Duty::Coordinator(_) => {
                    keys.coordinator =
                        Some(coordinator_entry(if person.name == name("coordinator-1") { 1 } else { 2 }));
                }
                Duty::Officer(role) => {
                    let key = key(person.name.as_str()).public();
                    keys.officer = Some(OfficerEntry { id: person.name.clone(), role, key });
                }
                Duty::Client(_) => {}
            }
            keys.client_certificate = setup.client_role(&person).map(|_| der());
            keys.https_host = setup.https_host(&person).map(str::to_owned);
            keys.https_issuers.extend(keys.https_host.as_ref().map(|_| der()));
            organiser.receive(&Answer::Reply { reply: organiser.reply(person.name.as_str(), keys) });
        }
        organiser
    }

    fn drafted() -> (Self, ClusterId) {
        let organiser = Self::with_replies();
        let cluster = organiser.run().expect("the second run").cluster.expect("a genesis");
        (organiser, cluster)
    }

    fn founded() -> Self {
        let (organiser, _) = Self::drafted();
        for officer in SIGNERS {
            organiser.receive(&organiser.signature(officer, officer));
        }
        assert_eq!(organiser.run().expect("the third run").stage, Stage::Signed);
        organiser
    }

    fn reply(&self, party: &str, keys: PublicKeys) -> Reply {
        let invitation = Invitation::read(&self.path("out/invitation.toml")).expect("an invitation");
        invitation.reply(&invitation.party(&name(party)).expect("a party"), keys)
    }

    fn reply_of(&self, party: &str) -> Reply {
        match toml::from_str(&self.read(&format!("out/replies/{party}.reply.toml"))).expect("an answer") {
            Answer::Reply { reply } => reply,
            Answer::Signature { .. } => panic!("a signature"),
        }
    }

    fn signature(&self, officer: &str, signer: &str) -> Answer {
        let genesis = GenesisDocument::from_toml(&self.read("out/genesis.toml")).expect("a genesis").genesis;
        let signature = GenesisSignature { officer: name(officer), signature: key(signer).sign(&genesis.message()) };
        Answer::Signature { cluster: genesis.cluster(), signature }
    }

    fn receive(&self, answer: &Answer) {
        answer.save(&self.path("out/replies")).expect("the answer is written");
    }

    /// Installs `to-install.toml` in a party's directory, and returns the warnings.
    fn install(&self, party: &str, directory: &Path) -> Result<Vec<String>, SetupError> {
        let invitation = Invitation::read(&self.path("out/to-install.toml"))?;
        let proposal = invitation.proposal(&self.reply_of(party))?;
        let (_, warnings) = proposal.install(&invitation.party(&name(party))?, Layout::Package, directory)?;
        Ok(warnings.into_iter().map(|warning| warning.en).collect())
    }
}

#[test]
fn two_security_officers_found_by_invitation_with_a_warning() {
    let (organiser, cluster) = Organiser::drafted();
    assert!(organiser.path("out/to-sign.toml").exists() && !organiser.path("out/site-1").exists());
    organiser.receive(&organiser.signature("so-2", "so-2"));
    assert_eq!(organiser.run().expect("a run").missing_signatures, ["op-1", "op-2", "so-1"].map(name));
    assert!(!organiser.path("out/to-install.toml").exists());

    for officer in SIGNERS {
        organiser.receive(&organiser.signature(officer, officer));
    }
    let report = organiser.run().expect("a run");
    assert_eq!((report.stage, report.cluster), (Stage::Signed, Some(cluster)));
    assert!(report.warnings.concat().contains("security officer has no reserve"), "{report:?}");
    assert!(!organiser.path("out/to-sign.toml").exists());
    assert!(organiser.run().expect("a repetition").written.is_empty());
}

#[test]
fn changed_repeated_or_foreign_reply_is_refused_by_name() {
    let (organiser, other) = (Organiser::with_replies(), Organiser::with_replies());
    let text = |party: &str| organiser.read(&format!("out/replies/{party}.reply.toml"));
    let remade = |party, change: &dyn Fn(&mut PublicKeys)| {
        let mut keys = organiser.reply_of(party).keys;
        change(&mut keys);
        toml(&Answer::Reply { reply: organiser.reply(party, keys) })
    };
    let (own, foreign) = (key("op-2").public().to_string(), key("op-3").public().to_string());
    let certificate = organiser.reply_of("op-1").keys.client_certificate;
    let rows = [
        ("op-2", text("op-2").replace(&own, &foreign), "the reply of op-2 in `FILE` was changed"),
        ("site-2", other.read("out/replies/site-2.reply.toml"), "the reply of site-2 in `FILE` answers another"),
        ("site-2", text("site-1"), "site-1 has answered twice"),
        ("op-2", remade("op-2", &|keys| keys.client_certificate.clone_from(&certificate)), "has a key of op-1"),
        ("op-2", remade("op-2", &|keys| keys.client_certificate = None), "op-2 in `FILE` has another role"),
        ("op-2", remade("op-2", &|keys| keys.officer = None), "op-2 in `FILE` has another role"),
        ("site-2", remade("site-2", &|keys| keys.node = Some(node_entry(2))), "site-2 in `FILE` has another role"),
        ("clinic", remade("clinic", &|keys| keys.https_issuers = vec![der()]), "clinic in `FILE` has another role"),
        ("registrar", remade("registrar", &|keys| keys.https_host = Some("a".into())), "registrar in `FILE` has"),
        ("op-2", "{\"sealed_key\": \"secret\"}".to_owned(), "`FILE` holds a private key"),
        ("op-2", "secret".to_owned(), "`FILE` is damaged"),
    ];
    for (party, wrong, words) in rows {
        let (file, right) = (format!("out/replies/{party}.reply.toml"), text(party));
        organiser.write(&file, wrong);
        let (error, path) = (organiser.refusal(), organiser.path(&file).display().to_string());
        assert!(error.contains(&words.replace("FILE", &path)) && error.contains(&path), "{words}: {error}");
        assert!(!error.contains("secret"), "{error}");
        organiser.write(&file, right);
    }
    organiser.write("out/replies/op-1.reply.toml", format!("\u{feff}{}", text("op-1").replace('\n', "\r\n")));
    organiser.run().expect("a mail program may change the line ends");

    organiser.write(
        "out/replies/op-2.reply.toml",
        remade("op-2", &|keys| {
            keys.officer.as_mut().expect("an officer").key = key("op-3").public();
        }),
    );
    assert!(organiser.refusal().contains("op-2.reply.toml` has other keys than the genesis"));
    organiser.edit("setup.toml", "\nclinic =", "\n#");
    assert!(organiser.refusal().contains("a reply of clinic, whom the set-up file does not name"));
}

#[test]
fn forged_repeated_or_foreign_signature_is_refused_by_name() {
    let ((organiser, _), (other, _)) = (Organiser::drafted(), Organiser::drafted());
    organiser.receive(&organiser.signature("op-1", "op-2"));
    assert!(organiser.refusal().contains("op-1.signature.toml` does not verify"));
    organiser.receive(&other.signature("op-1", "op-1"));
    assert!(organiser.refusal().contains("op-1.signature.toml` is for another genesis"));
    organiser.receive(&organiser.signature("op-1", "op-1"));
    organiser.write("out/replies/copy", organiser.read("out/replies/op-1.signature.toml"));
    assert!(organiser.refusal().contains("op-1 has answered twice"));
}

#[test]
fn party_refuses_a_genesis_that_the_organiser_has_changed() {
    let (organiser, _) = Organiser::drafted();
    let drop_reply = |contents: &mut Contents, party| contents.replies.retain(|reply| reply.party != name(party));
    let genesis = |contents: &mut Contents, change: fn(&mut warifu_protocol::GenesisBody)| {
        change(&mut contents.founding.as_mut().expect("a genesis").genesis);
    };
    type Change<'a> = &'a dyn Fn(&mut Contents);
    let rows: [(Change<'_>, &str); 8] = [
        (&|contents| contents.founding = None, "has no genesis yet"),
        (&|contents| drop_reply(contents, "op-1"), "does not have the keys of op-1"),
        (&|contents| drop_reply(contents, "so-2"), "the member so-2 without a reply"),
        (&|contents| genesis(contents, |body| body.officers[0].key = key("op-3").public()), "other keys than the"),
        (&|contents| genesis(contents, |body| body.nodes.push(node_entry(6))), "in `sites`"),
        (&|contents| genesis(contents, |body| body.liars = 0), "in `liars`"),
        (&|contents| contents.anchors[0].certificate = der(), "field `cas`"),
        (
            &|contents| {
                contents.setup = contents.setup.replace("threshold = 3", "threshold = 4");
                genesis(contents, |body| body.threshold.0 = 4);
            },
            "4 of 5 sites cannot generate RSA keys",
        ),
    ];
    for (change, words) in rows {
        let mut contents: Contents = toml::from_str(&organiser.read("out/to-sign.toml")).expect("an invitation");
        change(&mut contents);
        organiser.write("changed.toml", toml(&contents));
        let read = Invitation::read(&organiser.path("changed.toml"));
        let error = read.and_then(|one| one.proposal(&organiser.reply_of("op-1")).map(drop)).expect_err(words);
        assert!(chain(&error).contains(words) && error.japanese().contains("changed.toml"), "{words}: {error}");
    }
}

#[test]
fn every_other_party_must_be_claimed_under_the_compared_id() {
    let (organiser, cluster) = Organiser::drafted();
    let invitation = Invitation::read(&organiser.path("out/to-sign.toml")).expect("an invitation");
    let proposal = invitation.proposal(&organiser.reply_of("op-1")).expect("a genesis");
    proposal.check_id(cluster).expect("the same id");
    assert!(proposal.check_id(ClusterId::new([0; 32])).is_err() && proposal.check_signed().is_err());
    let mut claimed = Vec::from_iter(proposal.parties().into_iter().map(|(party, _)| party.name));
    claimed.retain(|party| *party != name("op-1"));
    proposal.check_claims(&claimed).expect("she need not claim herself");
    claimed.retain(|party| *party != name("site-4"));
    assert!(proposal.check_claims(&claimed).expect_err("unclaimed").to_string().contains("has claimed site-4, so"));
}

#[test]
fn installation_sets_the_sample_aside_and_keeps_edits_and_other_clusters() {
    let (organiser, etc) = (Organiser::founded(), tempfile::tempdir().expect("a directory"));
    let read = |file: &str| fs::read_to_string(etc.path().join(file)).expect(file);
    fs::write(etc.path().join("node.toml"), "sample").expect("written");
    assert!(organiser.install("site-1", etc.path()).expect("installed")[0].contains("node.toml.before-setup"));
    assert_eq!(organiser.install("coordinator-1", etc.path()).expect("installed beside the node"), [""; 0]);
    for (party, file) in [("site-1", "node.toml"), ("site-1", "genesis.toml"), ("coordinator-1", "coordinator.toml")] {
        assert_eq!(read(file), organiser.read(&format!("out/{party}/{file}")));
    }

    fs::write(etc.path().join("node.toml"), "edited").expect("written");
    organiser.install("site-1", etc.path()).expect("a repetition");
    assert_eq!([read("node.toml"), read("node.toml.before-setup")], ["edited", "sample"]);
    let before = snapshot(etc.path());
    let error = Organiser::founded().install("site-2", etc.path()).expect_err("another cluster");
    assert!(error.to_string().contains("is the genesis of another cluster") && snapshot(etc.path()) == before);
}

#[test]
fn clients_join_and_leave_after_the_founding() {
    let organiser = Organiser::founded();
    organiser.edit("setup.toml", "#sre", "sre");
    assert_eq!(organiser.run().expect("a run").missing_replies, Some(vec![name("sre")]));
    let keys = PublicKeys { client_certificate: Some(der()), ..PublicKeys::default() };
    organiser.receive(&Answer::Reply { reply: organiser.reply("sre", keys) });
    fs::remove_file(organiser.path("out/replies/so-1.reply.toml")).expect("the officer has left");
    assert_eq!(organiser.run().expect("a run").stage, Stage::Signed);

    let etc = tempfile::tempdir().expect("a directory");
    for (party, file, joins) in [("coordinator-1", "coordinator.toml", true), ("registrar", "registrar.toml", false)] {
        organiser.install(party, etc.path()).expect("installed");
        let config = fs::read_to_string(etc.path().join(file)).expect(file);
        let listed = ["sre", "so-1", "so-2", "clinic"].map(|client| config.contains(&format!("name = \"{client}\"")));
        assert_eq!(listed, [joins, false, true, true], "{config}");
    }
}

#[test]
fn invitation_is_refused_beside_a_genesis_from_entries() {
    let organiser = Organiser::signed(EXAMPLE);
    let setup = Setup::read(&organiser.path("setup.toml"), Mode::Real).expect("a valid file");
    let error = invite(&setup, &organiser.path("out"), Language::English).expect_err("refused");
    assert!(error.to_string().contains("made without an invitation"), "{error}");
}

#[test]
fn reply_with_any_changed_character_is_refused_or_the_same() {
    let organiser = Organiser::with_replies();
    let (text, reply) = (organiser.read("out/replies/coordinator-1.reply.toml"), organiser.reply_of("coordinator-1"));
    let id = organiser.read("out/.warifu-invitation.json").trim().trim_matches('"').parse().expect("an id");
    proptest!(|(place in 0..text.len(), letter in "[ -~]?")| {
        let mut changed = text.clone();
        changed.replace_range(place..=place, &letter);
        if let Ok(Answer::Reply { reply: read }) = toml::from_str(&changed) {
            let is_taken = crate::reply::Answers::new(id).add(String::new(), read.clone()).is_ok();
            prop_assert_eq!(is_taken, read == reply);
        }
    });
}
