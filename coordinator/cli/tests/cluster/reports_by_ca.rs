//! Two CAs at one custodian: each one's report against a ledger of what was done, and its way through the signers.
//!
//! The two CAs have the same name, so only their keys tell them apart.

use std::fs;

use anyhow::{Context as _, ensure};
use serde_json::{Value, json};
use warifu_client::card::Card as _;
use warifu_client::clock::now;
use warifu_console::ConsoleConfig;
use warifu_desk::credential::{bind_command, card_of, with_notice};
use warifu_desk::{Request, Silent, StopWait};
use warifu_pki::Certificate;
use warifu_protocol::stop_reason::{CredentialStop, LeakedKey, OrderedReason};
use warifu_protocol::{
    AuthenticatorKind, Blob, CredentialId, DocumentKind, Note, OrderCommand, Policy, Sha256, UnixMillis,
};
use warifu_report::facts::Holder;
use warifu_report::{Part, Party, SignedReport};
use warifu_testkit::{ensure_contains, ensure_eq, ensure_lacks, eventually, until};
use warifu_threshold::rsa::KeySize;
use warifu_trial::cluster::{LocalCluster, LocalClusterOptions};
use warifu_trial::pki::{RevocationReason, Revoked, TrialHpki, list_times, signing_validity};

use crate::cluster::browser::{Browser, after};
use crate::cluster::commands::until_all_applied;
use crate::cluster::{DOCTOR, NODES, READY, Running, THRESHOLD, prescription};

const FIRST_CARD: Sha256 = Sha256::new([0xa1; 32]);
const CANCELLED_CARD: Sha256 = Sha256::new([0xa2; 32]);
const WITHOUT_CARD: Sha256 = Sha256::new([0xa3; 32]);
const OF_SECOND_CA: Sha256 = Sha256::new([0xb1; 32]);

/// A holder, with every text that would give her away.
struct Doctor {
    credential: CredentialId,
    /// The latest one.
    certificate: Option<Certificate>,
    traces: Vec<String>,
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs a release run"]
async fn each_cas_report_matches_its_ledger() -> anyhow::Result<()> {
    let second = TrialHpki::new(now())?;
    let run = cluster_with(&second).await?;
    let [aoki, abe, baba, bando, chiba] = make_history(&run, &second).await?;

    // The counts of signatures and logins, and the sample, are those of the whole cluster.
    let of_cluster = json!({ "logins": 2, "sampled documents": 3, "changes": 1, "incidents": 0, "faulty keys": 0 });
    let first_ledger = json!({
        "keys": [["imported", "suspended", 1], ["imported", "destroyed", 1]],
        "cards": 2,
        "cancelled keys": [1, [["abe", true]]],
        "bindings": [["aoki", FIRST_CARD], ["abe", null], ["aoki", null]],
        "announced cards": [["aoki", CANCELLED_CARD]],
        "endings": [["abe", "revocation", true], ["abe", "destruction", true]],
        "listings": [],
        // The first CA must still revoke the certificate that it once gave to a holder who has moved.
        "owed revocations": ["abe", "aoki", "bando"],
        "stops": [["leak", 1, 0, 0], ["retired", 0, 1, 0], ["other", 0, 0, 1]],
        "leaks": [["aoki", "order"]],
        "unscheduled destructions, listed keys": [0, 0],
        "CRLs": 2,
        "left out": [1, 2],
        "cluster": of_cluster,
    });
    let second_ledger = json!({
        "keys": [["imported", "suspended", 1], ["imported", "revoked", 1]],
        "cards": 1,
        "cancelled keys": [0, []],
        "bindings": [["baba", OF_SECOND_CA]],
        "announced cards": [],
        "endings": [["bando", "revocation", true]],
        "listings": [["baba", 0]],
        "owed revocations": ["bando"],
        "stops": [["licence", 0, 1, 0], ["leave", 1, 0, 0]],
        "leaks": [["baba", "crl"]],
        "unscheduled destructions, listed keys": [1, 1],
        "CRLs": 2,
        "left out": [1, 2],
        "cluster": of_cluster,
    });
    let first_findings = [
        "1 generated jointly by the sites, 0 generated and dealt by the CA's tool, 2 imported",
        "Of 1 RSA keys that are recorded as generated, 1 have",
        "Cards bound in the period: 3.",
        "signed for that card: 1.",
        "Cancelled next keys that were to be destroyed in the period: 1.",
    ];
    let second_findings = [
        "0 generated jointly by the sites, 0 generated and dealt by the CA's tool, 2 imported",
        "Keys that are not destroyed: 2.",
        "Cards bound in the period: 1.",
        "signed for that card: 1.",
        "Certificates revoked by a CRL in the period: 1.",
    ];
    let everybody = [&aoki, &abe, &baba, &bando, &chiba];
    for (ca, ledger, findings, own, others) in [
        ("first", first_ledger, first_findings, [&aoki, &abe], vec![&baba, &chiba]),
        ("second", second_ledger, second_findings, [&baba, &bando], vec![&aoki, &abe, &chiba]),
    ] {
        // The destruction receipts come in their own time.
        let (signed, files) = eventually(async || {
            let written = report(&run, ca, &format!("--issuer {ca}.pem"))?;
            ensure_eq!(figures(&written.0)?, ledger);
            anyhow::Ok(written)
        })
        .await?;
        for doctor in own {
            for trace in &doctor.traces[..3] {
                ensure_contains!(files, trace);
            }
        }
        for trace in others.iter().flat_map(|doctor| &doctor.traces) {
            ensure!(!files.contains(trace), "the report of the {ca} CA has {trace}");
        }

        let (nameless, nameless_files) = report(&run, "nameless", &format!("--issuer {ca}.pem --without-names"))?;
        for trace in everybody.iter().flat_map(|doctor| &doctor.traces) {
            ensure!(!nameless_files.contains(trace), "the {ca} CA's form without names has {trace}");
        }
        for finding in findings {
            ensure!(files.contains(finding) && nameless_files.contains(finding), "{ca}: {finding}");
        }
        check_counts(&nameless, &signed)?;
    }

    let (whole, files) = report(&run, "whole", "")?;
    ensure_eq!((whole.report.facts.bindings.len(), whole.report.facts.endings.len()), (4, 3));
    ensure_contains!(files, "1 generated jointly by the sites, 0 generated and dealt by the CA's tool, 5 imported");
    run.write("root.der", second.root_der().context("a root")?)?;
    run.audit(2, "report --from today --to now --issuer root.der")?.err_has("not that of its root")?;
    run.admin(1, "archive close")?;
    let of_copy = "audit report --from today --to now --issuer first.pem --archive cluster/node-1/data/archive";
    run.ends(3, of_copy)?.err_has("needs the registry")?;

    the_ca_attests_in_the_console(&run).await
}

async fn cluster_with(second: &TrialHpki) -> anyhow::Result<Running> {
    let (directory, options) = Running::options(NODES, THRESHOLD.0)?;
    let policy = Policy { binding_delay_millis: 1000, ..Policy::default() };
    let mut cluster = LocalCluster::found(&LocalClusterOptions { policy, ..options })?;
    cluster.amend_genesis(|genesis| genesis.anchors.push(second.anchor()))?;
    let run = Running::start(cluster, directory).await?;
    publish_crl(&run, second, 1, &[]).await?;
    for (file, ca) in [("first.pem", &run.cluster.hpki), ("second.pem", second)] {
        run.write(file, pem::encode(&pem::Pem::new("CERTIFICATE", ca.certificate_der())))?;
    }
    Ok(run)
}

async fn publish_crl(run: &Running, ca: &TrialHpki, number: u64, revoked: &[Revoked]) -> anyhow::Result<()> {
    let (from, until) = list_times(now());
    let from = revoked.iter().map(|one| one.since).fold(from, UnixMillis::max);
    run.load_crl(&ca.authority().dated_crl(None, number, revoked, from, until)?).await
}

/// Aoki and Abe are the first CA's holders, and Baba is the second's. Bando moves from the first to the second, and
/// Chiba has no certificate.
async fn make_history(run: &Running, second: &TrialHpki) -> anyhow::Result<[Doctor; 5]> {
    let (cluster, first) = (&run.cluster, &run.cluster.hpki);
    let mut aoki = Doctor::enrol(run, "aoki", "青木 一子", &[first]).await?;
    let mut abe = Doctor::enrol(run, "abe", "阿部 二郎", &[first]).await?;
    let mut baba = Doctor::enrol(run, "baba", "馬場 三子", &[second]).await?;
    let bando = Doctor::enrol(run, "bando", "坂東 四郎", &[first, second]).await?;
    let chiba = Doctor::enrol(run, "chiba", "千葉 五子", &[]).await?;

    for (doctor, card, application, documents) in
        [(&mut aoki, "aoki", FIRST_CARD, 1..3), (&mut baba, "baba", OF_SECOND_CA, 3..4)]
    {
        let (holder, binding) = doctor.card(run, card)?;
        doctor.apply(run, application, Some(binding)).await?;
        let mut session = run.log_in(&holder, &format!("{card}.session"), 5).await?;
        doctor.traces.push(session.session().to_string());
        for number in documents {
            session.sign(prescription(number), DocumentKind::Prescription).await?;
        }
    }
    cluster.order(abe.card(run, "abe")?.1, None).await?;
    abe.apply(run, WITHOUT_CARD, None).await?;

    cluster.order(with_notice(aoki.card(run, "aoki-2")?.1), None).await?;
    until("her second card takes effect", async || Ok(run.shown("aoki")?["pending"] == json!([]))).await?;
    let next = cluster.next_key(abe.credential, KeySize::Rsa2048).await?;
    cluster.order(OrderCommand::CancelNextKey { credential: abe.credential, key: next.key }, None).await?;
    abe.traces.push(next.key.to_string());
    run.write("policy.toml", "binding_delay_millis = 86400000\n")?;
    run.json("policy set policy.toml --order-out policy.order")?;
    run.submit_with_consents("policy.order", 0)?;
    let binding = with_notice(aoki.card(run, "aoki-3")?.1);
    aoki.apply(run, CANCELLED_CARD, Some(binding)).await?;

    for (doctor, stop, reason) in [
        // This also cancels her third card.
        (&aoki, CredentialStop::Suspend, Some(OrderedReason::Leak(LeakedKey::InUseAt(now())))),
        (&abe, CredentialStop::Revoke, Some(OrderedReason::Retired)),
        (&abe, CredentialStop::Destroy, None),
        (&baba, CredentialStop::Suspend, Some(OrderedReason::Leave)),
        (&bando, CredentialStop::Revoke, Some(OrderedReason::Licence)),
    ] {
        cluster.order(stop.order(doctor.credential, reason), None).await?;
    }
    let serial = *baba.certificate.as_ref().context("a certificate")?.serial();
    publish_crl(run, second, 2, &[Revoked { serial, since: now(), reason: RevocationReason::KeyCompromise }]).await?;
    until_all_applied(cluster).await?;
    Ok([aoki, abe, baba, bando, chiba])
}

impl Doctor {
    /// Imports her key, and has each of these CAs certify it in turn.
    async fn enrol(run: &Running, id: &str, kanji: &str, cas: &[&TrialHpki]) -> anyhow::Result<Self> {
        let latin = format!("Doctor {}", id.to_uppercase());
        let number = format!("7{}", Vec::from_iter(id.bytes().map(|byte| byte.to_string())).concat());
        let credential = run.enrolled(id, &latin, &number).await?;
        run.record_name(credential, kanji).await?;
        let key = run.cluster.keys_of(credential).await?.holder.key.context("a key")?;
        // Some of the identifiers are also hexadecimal digits, so they are sought as the JSON has them.
        let traces = vec![kanji.to_owned(), credential.to_string(), format!("\"{id}\""), latin, key.to_string()];
        let mut doctor = Self { credential, certificate: None, traces };
        for ca in cas {
            let csr = run.cluster.desk(READY).sites()?.csr_of(credential).await?.der;
            let der = ca.issue_signing_certificate(csr.as_slice(), &[DOCTOR], signing_validity(now()))?;
            let certificate = Certificate::parse(&der)?;
            run.cluster.install(credential, Blob(der), Vec::new()).await?;
            doctor.traces.extend([certificate.hash().to_string(), hex::encode(certificate.serial().as_bytes())]);
            doctor.certificate = Some(certificate);
        }
        Ok(doctor)
    }

    /// Gives her a new card, and returns the order that binds it.
    fn card(&mut self, run: &Running, name: &str) -> anyhow::Result<(warifu_trial::cluster::Holder, OrderCommand)> {
        let (holder, kind) = (run.equip(name, self.credential)?, AuthenticatorKind::MyNumberCard);
        let (cluster, mut card) = (run.cluster.genesis().cluster(), holder.card()?);
        self.traces.push(card_of(&card.certificate()?)?.to_string());
        let command = bind_command(cluster, self.credential, kind, Vec::new(), &mut card, &holder.pin()?)?;
        Ok((holder, command))
    }

    /// Writes an application's note together with its binding, as the desk does, and then carries both out.
    async fn apply(&mut self, run: &Running, application: Sha256, binding: Option<OrderCommand>) -> anyhow::Result<()> {
        let (credential, desk) = (self.credential, run.cluster.desk(READY));
        self.traces.push(application.to_string());
        let note = Note::try_from(format!("application {application} (jpki signature; licence: register)"))?;
        until_all_applied(&run.cluster).await?;
        let version = Some(run.cluster.keys_of(credential).await?.holder.version);
        let mut plans = Vec::new();
        for command in [OrderCommand::Annotate { credential, note }].into_iter().chain(binding) {
            plans.push((command.class(), desk.plan(Request::Order { command, version }, &Silent).await?));
        }
        for (class, mut plan) in plans {
            for officer in run.cluster.officers.approvers(&desk.cluster, class) {
                desk.approve(&mut plan, officer)?;
            }
            plan.submit(desk.sites()?, StopWait::No, &Silent).await?;
        }
        Ok(())
    }
}

/// Writes `NAME.html`. Returns the report, and its page, JSON and annex as one text.
fn report(run: &Running, name: &str, options: &str) -> anyhow::Result<(SignedReport, String)> {
    let [page, annex] = ["html", "csv"].map(|ending| format!("{name}.{ending}"));
    for file in [&page, &annex].into_iter().map(|file| run.path(file)).filter(|path| path.exists()) {
        fs::remove_file(file)?;
    }
    let json =
        run.audit(0, &format!("report --from yesterday --to now --out {page} --annex {annex} --json {options}"))?.out;
    let page = run.read(page)?;
    Ok((SignedReport::read(page.as_bytes())?.0, [page, json, run.read(annex)?].concat()))
}

/// Returns a report's figures in the form of the ledger.
fn figures(signed: &SignedReport) -> anyhow::Result<Value> {
    fn rows<T>(all: &[T], row: impl Fn(&T) -> Value) -> Value {
        all.iter().map(row).collect()
    }
    let facts = &signed.report.facts;
    let (keys, more) = (facts.keys.as_ref().context("keys")?, facts.supplement.as_ref().context("a supplement")?);
    let (renewals, addendum) = (more.renewals.as_ref().context("renewals")?, facts.addendum().context("an addendum")?);
    let id = |holder: &Holder| holder.id.clone();
    let mut owed = Vec::from_iter(renewals.owed_revocations.iter().map(|one| id(&one.holder)));
    owed.sort_unstable();
    let faults = [
        keys.without_dual_control,
        keys.repeated_holders,
        keys.repeated_keys,
        keys.unreadable_certificates,
        keys.expired,
    ];
    Ok(json!({
        "keys": rows(&keys.groups, |group| json!([group.origin, group.state, group.keys])),
        "cards": keys.cards,
        "cancelled keys": [addendum.cancelled_keys, rows(&addendum.cancellations, |one| json!([id(&one.holder), one.is_attested()]))],
        "bindings": rows(&facts.bindings, |one| json!([id(&one.holder), one.application])),
        "announced cards": rows(&addendum.announced_cards, |one| json!([id(&one.holder), one.application])),
        "endings": rows(&facts.endings, |one| json!([id(&one.holder), one.kind, one.took_millis().is_some()])),
        "listings": rows(more.listings.as_deref().context("listings")?, |one| json!([id(&one.holder), one.later_documents])),
        "owed revocations": owed,
        "stops": rows(&addendum.stops.counts, |one| json!([one.reason, one.suspensions, one.revocations, one.destructions])),
        "leaks": rows(addendum.stops.leaks.as_deref().context("leaks")?, |one| json!([id(&one.holder), one.source])),
        "unscheduled destructions, listed keys": [keys.destruction_unscheduled, more.listed_keys],
        "CRLs": facts.crls.context("CRLs")?.active,
        "left out": [addendum.scope.uncertified, addendum.scope.under_other_keys],
        "cluster": {
            "logins": facts.activity.logins.iter().sum::<u64>(),
            "sampled documents": facts.sample.documents,
            "changes": facts.changes.len(),
            "incidents": facts.incidents.len(),
            "faulty keys": faults.iter().sum::<u64>(),
        },
    }))
}

/// The form without names counts the rows of the one with names, and has its statuses.
fn check_counts(nameless: &SignedReport, named: &SignedReport) -> anyhow::Result<()> {
    let (ledger, counted) = (figures(named)?, figures(nameless)?);
    for figure in ["keys", "cards", "stops", "CRLs", "left out", "cluster"] {
        ensure_eq!(counted[figure], ledger[figure]);
    }
    let length = |rows: &Value| rows.as_array().map(|rows| rows.len() as u64);
    let withheld = nameless.report.facts.addendum().and_then(|more| more.withheld).context("no counts")?;
    for (count, rows) in [
        (Some(withheld.bindings), &ledger["bindings"]),
        (Some(withheld.announced_cards), &ledger["announced cards"]),
        (Some(withheld.revocations + withheld.destructions), &ledger["endings"]),
        (withheld.listings, &ledger["listings"]),
        (withheld.cancellations, &ledger["cancelled keys"][1]),
        (withheld.owed_revocations, &ledger["owed revocations"]),
        (length(&counted["leaks"]), &ledger["leaks"]),
    ] {
        ensure_eq!(count, length(rows));
    }
    // The state of the sites may change between two reports.
    let statuses = |signed: &SignedReport| {
        Vec::from_iter(signed.report.criteria.iter().filter(|one| one.part != Part::Both).map(|one| one.status))
    };
    ensure_eq!(statuses(nameless), statuses(named));
    Ok(())
}

/// A director prepares her CA's form without names, the custodian signs it by command, and she signs it in her console.
async fn the_ca_attests_in_the_console(run: &Running) -> anyhow::Result<()> {
    let officers = &run.cluster.officers;
    let passphrase = fs::read_to_string(&officers.passphrase_file)?;
    let (desk, officer_key) = (run.cluster.desk(READY), officers.files[3].clone());
    let mut browser = Browser::enter(ConsoleConfig { port: 0, desk, officer_key, registrar: None }).await?;
    browser.open("/audit/report")?;
    let review = browser.submit("/audit/unlock", &[])?;
    browser.open(&review)?;
    browser.press("/review/", passphrase.trim()).await?;
    let fields = [("from", "yesterday"), ("to", "today"), ("without-names", "on")];
    upload(&mut browser, "/audit/report", &fields, ("issuer", &run.read("first.pem")?)).await?;
    ensure_contains!(browser.page, "未充足");
    ensure_lacks!(browser.page, "適合");
    run.write("meeting.html", saved_report(&mut browser)?)?;

    upload(&mut browser, "/audit/attest", &[("party", "ca")], ("report", &run.read("meeting.html")?)).await?;
    ensure_contains!(browser.page, "認証局より先に、鍵預かり事業者が署名");
    run.ends(0, "audit attest meeting.html --as custodian --write-answers answers.toml")?;
    let answers = run.read("answers.toml")?.replace("answer = \"\"", "answer = \"confirmed\"");
    run.write("answers.toml", answers.replace("= \"\"", "= \"<i>custodian\""))?;
    run.audit(0, "attest meeting.html --as custodian --answers answers.toml --yes")?;
    let file = run.read("meeting.html")?;
    let edited = file.replacen("✗ Not met", "✓ Met", 1);
    upload(&mut browser, "/audit/attest", &[("party", "ca")], ("report", &edited)).await?;
    ensure_contains!(browser.page, "報告書として読み取れません");
    upload(&mut browser, "/audit/attest", &[("party", "ca")], ("report", &file)).await?;
    ensure_contains!(browser.page, "&lt;i&gt;custodian");

    let asked = SignedReport::read(file.as_bytes())?.0.report;
    let mut typed = vec![("organization".to_owned(), "First-CA"), ("accepted-by-K5".to_owned(), "Director")];
    for id in asked.questions_for(Party::Ca).map(|criterion| criterion.id.as_str()).chain(["review"]) {
        typed.extend([(format!("answer-{id}"), "confirmed"), (format!("statement-{id}"), "Examined")]);
    }
    let mut typed = Vec::from_iter(typed.iter().map(|(name, value)| (name.as_str(), *value)));
    // A deviation without its reason brings the form back, with all that she wrote.
    let action = format!("/audit/attest/{}", after(&browser.page, "action=\"/audit/attest/")?);
    browser.page = post(&browser, &action, &typed, None)?;
    ensure_contains!(browser.page, "氏名と理由の両方が必要です");
    ensure_contains!(browser.page, ">Examined</textarea>");
    typed.push(("reason-K5", "Split-keys"));
    let review = browser.submit("/audit/attest/", &typed)?;
    browser.open(&review)?;
    ensure_contains!(browser.page, "Split-keys");
    browser.press("/review/", passphrase.trim()).await?;
    run.write("meeting.html", saved_report(&mut browser)?)?;

    let verified = run.ends(0, "audit verify meeting.html")?;
    verified.out_has("confirms the custodian's part; Director accepts the deviation from K5")?;
    verified.out_has("), without names; criteria")?;
    run.write("answers.toml", "organization = \"Meeting\"\n[review]\nanswer = \"confirmed\"\nstatement = \"Read\"\n")?;
    run.audit(1, "attest meeting.html --as meeting --answers answers.toml --yes")?
        .err_has("must sign for the expert meeting")
}

/// Posts a form of the report's page with one file, and waits for its job.
async fn upload(
    browser: &mut Browser,
    action: &str,
    fields: &[(&str, &str)],
    file: (&str, &str),
) -> anyhow::Result<()> {
    browser.open("/audit/report")?;
    ensure_contains!(browser.page, &format!("action=\"{action}\""));
    let job = after(&post(browser, action, fields, Some(file))?, "location: ")?.to_owned();
    eventually(async || {
        browser.open(&job)?;
        ensure_lacks!(browser.page, "id=\"running\"");
        anyhow::Ok(())
    })
    .await
}

fn post(
    browser: &Browser,
    action: &str,
    fields: &[(&str, &str)],
    file: Option<(&str, &str)>,
) -> anyhow::Result<String> {
    let token = ("token", after(&browser.page, "name=\"token\" value=\"")?);
    let parts = fields.iter().chain([&token]).map(|(name, value)| (name, "", value));
    let parts = parts.chain(file.iter().map(|(name, content)| (name, "; filename=\"file\"", content)));
    let body: String = parts
        .map(|(name, file, value)| {
            format!("--PART\r\ncontent-disposition: form-data; name=\"{name}\"{file}\r\n\r\n{value}\r\n")
        })
        .collect();
    browser.send_with(
        &format!("POST {action}"),
        &["content-type: multipart/form-data; boundary=PART"],
        &(body + "--PART--\r\n"),
    )
}

fn saved_report(browser: &mut Browser) -> anyhow::Result<String> {
    let (before, _) = browser.page.split_once("/report.html\" download").with_context(|| browser.page.clone())?;
    let job = before.rsplit('"').next().context("an address")?.to_owned();
    browser.open(&format!("{job}/report.html"))?;
    Ok(browser.page.split_once("\r\n\r\n").context("a body")?.1.to_owned())
}
