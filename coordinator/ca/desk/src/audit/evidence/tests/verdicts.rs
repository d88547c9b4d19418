//! The verdicts on evidence that is whole, that lacks something, and that dishonest nodes have vouched for.

use warifu_protocol::{
    AnchorKind, AuditEvent, AuthenticatorKind, Blob, ClusterId, Command, CredentialId, Login, OrderCommand, Refusal,
};
use warifu_testkit::{Ca, Card, DAY, HOUR, NOW, TestSigner, World, name};

use super::super::{EVIDENCE_BYTES_MAX, Evidence, ReportVerdict, verify, verify_either};
use super::story::{CARD_SERIAL, CREDENTIAL, Story, applied};
use super::{named, verified};

type Edit<T> = fn(&mut T);

const OTHER_CREDENTIAL: CredentialId = CredentialId::new([0xee; 16]);

#[track_caller]
fn assert_refuted(story: &Story, evidence: &Evidence, check: &str, reason: &str) {
    let verification = verified(story, evidence);
    let found = verification.checks.iter().find(|found| found.name == check && found.verdict == ReportVerdict::Refuted);
    assert!(found.is_some_and(|found| found.reason.contains(reason)), "{check}, {reason}: {verification:#?}");
    assert_eq!(verification.verdict, ReportVerdict::Refuted);
}

fn bind_card(story: &mut Story, cluster: ClusterId) {
    story.binding = story.world.order(story.card.binding(cluster, CREDENTIAL, None));
}

fn bind_with_notice(story: &mut Story) {
    let command = story.world.binding_with_notice(CREDENTIAL, &story.card);
    story.binding = story.world.order(command);
}

/// Has the officers approve a binding that the card has not signed.
fn spoil_binding_signature(story: &mut Story) {
    let mut command = story.binding.body.command.clone();
    let OrderCommand::BindAuthenticator { card_signature, .. } = &mut command else { panic!("a binding") };
    card_signature.0[0] ^= 1;
    story.binding = story.world.order(command);
}

/// Gives the story a card from another CA, which is bound and logs in.
fn use_card_of(story: &mut Story, ca: &Ca) {
    story.card = Card::p384(ca, CARD_SERIAL, |_| {});
    bind_card(story, story.world.cluster());
    story.restate(|_| {});
}

#[test]
fn whole_evidence_tells_the_story_in_ten_lines() {
    let mut story = Story::new();
    let evidence = Evidence { cluster_orders: Vec::new(), consents: Some(Vec::new()), ..story.evidence() };
    let verification = verified(&story, &evidence);
    let lines = verification.lines();
    assert_eq!((verification.verdict, lines.len()), (ReportVerdict::Proved, 10), "{lines:#?}");
    for part in [
        "Hanako Iryo (Medical Doctor, TRIAL-0001)",
        "My Number Card",
        "2026-01-01 09:00:00 JST at facility clinic-1",
        "op-1 and op-2 bound the card",
        "CRL number 3",
        "nodes 1 and 3 logged a partial signature, under checkpoints cosigned by node 2; the entries also name node 4",
    ] {
        assert!(lines.concat().contains(part), "{part}: {lines:#?}");
    }
}

#[test]
fn one_log_is_enough_also_in_a_file_that_windows_has_saved_again() {
    let mut story = Story::new();
    let mut evidence = story.evidence();
    evidence.logs.truncate(1);
    let text = format!("\u{feff}{}", String::from_utf8(evidence.to_bytes()).unwrap().replace('\n', "\r\n"));
    for file in [text.encode_utf16().flat_map(u16::to_le_bytes).collect(), text.into_bytes()] {
        assert_eq!(verify(&file, &story.document(), &story.world.genesis).verdict, ReportVerdict::Proved);
    }
}

#[test]
fn incomplete_evidence_names_missing_part() {
    let mut story = Story::new();
    let whole = story.evidence();
    let rows: [(Edit<Evidence>, &[&str], &str); 8] = [
        (|it| it.logs[0].entries[0].record = None, &["login"], "enrolled the terminal is missing"),
        (|it| it.logs[0].entries[1].record = None, &["signer"], "certificate of Hanako Iryo"),
        (|it| it.logs[0].entries[2].record = None, &["binding"], "the order that bound card"),
        (|it| it.logs[0].entries[3].record = None, &["request", "card", "revocation", "login"], "was at clinic-1"),
        (|it| drop(it.logs[0].entries.remove(4)), &["revocation"], "versions 1 and 2"),
        (|it| it.crls.clear(), &["revocation"], "CRL"),
        (|it| drop(it.logs.remove(0)), &["signer", "request", "card", "revocation", "login", "binding"], "opening"),
        (|it| it.logs.clear(), &["sites"], "no node's record"),
    ];
    for (remove, checks, reason) in rows {
        let mut evidence = whole.clone();
        remove(&mut evidence);
        let verification = verified(&story, &evidence);
        assert_eq!(verification.verdict, ReportVerdict::Incomplete, "{verification:#?}");
        assert_eq!(named(&verification, ReportVerdict::Incomplete), checks);
        assert!(verification.lines().concat().contains(reason), "{reason}: {verification:#?}");
    }
}

#[test]
fn invalid_records_are_refuted_despite_cosigned_log() {
    let rows: [(Edit<Story>, &str, &str); 21] = [
        (|it| it.installation.approvals.clear(), "signer", "not approved"),
        (|it| it.installation.body.cluster = ClusterId::new([1; 32]), "signer", "another cluster"),
        (|it| it.request_key = TestSigner::ed25519(0x66), "request", "did not sign the request"),
        (|it| it.request.seq = 101, "request", "number is outside"),
        (|it| it.request.signing_time = NOW.plus(9 * HOUR), "request", "time is outside"),
        (|it| it.restate(|said| said.credential = OTHER_CREDENTIAL), "request", "another credential"),
        (|it| it.restate(|said| said.cluster = ClusterId::new([1; 32])), "request", "another cluster"),
        (|it| it.opening.card_signature = it.card.sign(b"another statement"), "card", "did not sign"),
        (|it| use_card_of(it, &Ca::new(AnchorKind::JpkiUserAuthentication, "Trial JPKI CA")), "card", "trust anchors"),
        (|it| it.crls = vec![it.world.card_ca.crl(4, NOW, &[CARD_SERIAL])], "revocation", "was revoked"),
        (|it| it.crls = vec![it.world.card_ca.crl(2, NOW.minus(5 * DAY), &[])], "revocation", "fresh"),
        (|it| it.crls = vec![it.world.signing_ca.crl(3, NOW, &[])], "revocation", "fresh"),
        (|it| *it.crls[0].last_mut().unwrap() ^= 1, "revocation", "not its issuer's"),
        (|it| it.opening.possession = Blob(vec![0; 64]), "login", "session key did not sign"),
        (|it| it.opening.terminal_signature = Blob(vec![0; 64]), "login", "terminal did not sign"),
        (|it| it.restate(|said| said.facility = name("pharmacy-1")), "login", "another facility"),
        (|it| it.terminal.approvals.clear(), "login", "not approved"),
        (|it| it.binding.approvals.truncate(1), "binding", "not approved"),
        (spoil_binding_signature, "binding", "did not sign the binding"),
        (|it| bind_card(it, ClusterId::new([1; 32])), "binding", "another cluster"),
        (bind_with_notice, "binding", "notice period"),
    ];
    for (spoil, check, reason) in rows {
        let mut story = Story::new();
        spoil(&mut story);
        let evidence = story.evidence();
        assert_refuted(&story, &evidence, check, reason);
    }
}

#[test]
fn mismatched_or_late_binding_does_not_count() {
    let mut story = Story::new();
    let mut evidence = story.evidence();
    evidence.logs[0].entries.remove(2);
    let foreign = story.world.order(story.card.binding(story.world.cluster(), OTHER_CREDENTIAL, None));
    let orders = vec![applied(30, Command::Order(foreign)), applied(50, Command::Order(story.binding.clone()))];
    evidence.logs.push(story.excerpt(4, orders));
    assert_eq!(named(&verified(&story, &evidence), ReportVerdict::Incomplete), ["binding"]);

    story.card.kind = AuthenticatorKind::HpkiCard;
    let cluster = story.world.cluster();
    bind_card(&mut story, cluster);
    let evidence = story.evidence();
    assert_refuted(&story, &evidence, "card", "trust anchors");
}

#[test]
fn a_card_of_an_intermediate_ca_needs_that_cas_status_too() {
    for (listed, verdict) in [(&[][..], ReportVerdict::Proved), (&[77], ReportVerdict::Refuted)] {
        let mut story = Story::new();
        let ca = story.world.card_ca.under(77, "Trial JPKI Sub CA", |_| {});
        use_card_of(&mut story, &ca);
        story.opening.intermediates = vec![ca.der.clone()];
        story.crls = vec![ca.crl(1, NOW, &[]), story.world.card_ca.crl(3, NOW, listed)];
        let evidence = story.evidence();
        assert_eq!(verified(&story, &evidence).verdict, verdict);
    }
}

#[test]
fn entries_that_contradict_the_rest_are_refuted() {
    let mut story = Story::new();
    let whole = story.evidence();
    let (mut other_request, mut other_credential) = (story.share(), story.share());
    if let AuditEvent::DocumentShare { request, .. } = &mut other_request {
        request.request.seq += 1;
    }
    if let AuditEvent::DocumentShare { credential, .. } = &mut other_credential {
        *credential = OTHER_CREDENTIAL;
    }
    let mut refused = applied(35, Command::Order(story.binding.clone()));
    if let AuditEvent::EntryApplied { refusal, .. } = &mut refused.0 {
        *refusal = Some(Refusal::BoundCardNeeded);
    }
    let elsewhere = AuditEvent::Login(Login { facility: name("pharmacy-1"), ..story.login() });
    for (entry, check, reason) in [
        ((other_request, None), "sites", "another document"),
        ((other_credential, None), "sites", "different credentials"),
        (refused, "sites", "accepted command"),
        ((elsewhere, None), "login", "contradicts"),
        ((AuditEvent::Login(Login { at: NOW.plus(HOUR), ..story.login() }), None), "login", "not at the time"),
    ] {
        let mut evidence = whole.clone();
        evidence.logs.insert(0, story.excerpt(4, vec![entry]));
        assert_refuted(&story, &evidence, check, reason);
    }
    let mut alone = whole;
    let note = &mut alone.logs[1].checkpoint;
    note.truncate(note.rfind('—').unwrap());
    assert_refuted(&story, &alone, "sites", "has 0 cosignatures");
}

#[test]
fn foreign_or_malformed_evidence_names_failed_check() {
    let mut story = Story::new();
    let mut evidence = story.evidence();
    let (file, document) = (evidence.to_bytes(), story.document());
    story.request.seq += 1;
    let (signed_again, other_genesis) = (story.document(), World::founded().genesis);
    let altered =
        String::from_utf8_lossy(&document).replacen("<PrescriptionDocument ", "<PrescriptionDocument a=\"\" ", 1);
    let genesis = &story.world.genesis;
    let refuted = |file: &[u8], document: &[u8], genesis, check: &str, reason: &str| {
        let verification = verify(file, document, genesis);
        assert_eq!(named(&verification, ReportVerdict::Refuted), [check], "{verification:#?}");
        assert!(verification.lines().concat().contains(reason), "{reason}: {verification:#?}");
    };
    refuted(&file, &signed_again, genesis, "sites", "another signature");
    refuted(&file, altered.as_bytes(), genesis, "document", "");
    refuted(&file, &file, genesis, "document", "");
    refuted(&file, &document, &other_genesis, "cluster", "but the genesis is of cluster");
    refuted(&document, &document, genesis, "file", "not evidence");
    refuted(br#"{"format":"warifu-evidence-v0","more":1}"#, &document, genesis, "file", "warifu-evidence-v0");
    refuted(&vec![0; EVIDENCE_BYTES_MAX + 1], &document, genesis, "file", "larger than 128 MiB");
    for length in (0..file.len() - 1).step_by(97) {
        refuted(&file[..length], &document, genesis, "file", "");
    }
    refuted(&file[..100], &document, genesis, "file", "cut off");
    evidence.logs = vec![evidence.logs[1].clone(); 65];
    refuted(&evidence.to_bytes(), &document, genesis, "file", "more than 64");
}

#[test]
fn the_samples_have_their_verdicts() {
    let read =
        |name| std::fs::read_to_string(format!("{}/evidence-samples/{name}", env!("CARGO_MANIFEST_DIR"))).unwrap();
    for (names, verdict) in [
        (["changed-cluster.json", "signed.xml", "genesis.toml"], ReportVerdict::Proved),
        (["absence.json", "outside.xml", "absence-genesis.toml"], ReportVerdict::Absent),
    ] {
        let [file, document, genesis] = names.map(read);
        let genesis = warifu_protocol::Genesis::from_toml(&genesis).unwrap();
        assert_eq!(verify_either(file.as_bytes(), document.as_bytes(), &genesis, None).verdict, verdict);
    }
}

#[test]
fn text_that_was_added_outside_the_signature_is_named() {
    let mut story = Story::new();
    let added = format!("<Drugs>{}</Drugs></Document>", "morphine ".repeat(10));
    let document = String::from_utf8(story.document()).unwrap().replace("</Document>", &added);
    let lines = verify(&story.evidence().to_bytes(), document.as_bytes(), &story.world.genesis).lines();
    assert!(lines[1].contains("Drugs (105 B)"), "{lines:#?}");
}
