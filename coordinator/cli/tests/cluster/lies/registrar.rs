//! Every answer in the course of an application is dropped, replayed, altered, and swapped for another applicant's.

use std::collections::{BTreeMap, BTreeSet};
use std::io::Write as _;

use anyhow::{Context as _, ensure};
use serde_json::Value;
use warifu_application::{Stage, Task};
use warifu_desk::Silent;
use warifu_desk::applications::{ApprovalBatch, Outcome};
use warifu_desk::facts::Claim;
use warifu_desk::inbox::{InboxState, Item};
use warifu_pki::{CertificateKey, verify_csr};
use warifu_protocol::canonical::sha256;
use warifu_protocol::directory::Naming;
use warifu_protocol::{CertificateHash, Enrolment, ObjectVersion, OrderCommand};
use warifu_testkit::{ensure_eq, eventually};
use warifu_trial::cluster::LocalCluster;

use super::office::{Office, Signed, Step};
use super::relay::Relay;
use super::tamper::{LIE_DEADLINE, Lie, Trick, tricks};

/// The registrar's routes whose answers no officer acts on. The work list tells her to check an unused certificate first.
/// A certificate from a request to the CA is checked like any file.
const DISPLAY_ONLY: [&str; 12] = [
    "GET /v1/contacts/{credential}",
    "GET /v1/unsent-notices",
    "GET /v1/ca-requests",
    "POST /v1/applications/{id}/withdrawal",
    "GET /v1/queue",
    "GET /v1/ended",
    "GET /v1/licences",
    "GET /v1/licences/withdrawn",
    "POST /v1/applications",
    "GET /v1/applications/{id}",
    "GET /v1/erasures",
    "GET /v1/unused-certificates",
];
/// The routes that no ordinary approval batch calls, and whose lies `super::applications` tells.
const COVERED_ELSEWHERE: [&str; 2] = ["GET /v1/dossiers/{id}/original", "GET /v1/holders/{licence}/{number}"];

const COURSES: [&[Step]; 2] = [&[Step::Accept, Step::Deal, Step::Install, Step::Bind], &[Step::Accept, Step::Refuse]];
/// The altered fields of each answer of a coordinator. All fields of the registrar's are altered.
const COORDINATOR_FIELDS: usize = 1;

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs a release run"]
async fn a_sample_of_lies_about_applications_ends_in_the_truth_or_an_error() -> anyhow::Result<()> {
    let office = Office::open().await?;
    let mut trial = Trial::record(&office).await?;
    trial.at_registrar.retain(|trick| trick.route.ends_with("/csr") && trick.call == 0 && trick.lie == Lie::Swap);
    for tricks in trial.at_desk.values_mut() {
        // The desk waits for half a minute for a change that the inbox never got.
        tricks.retain(|(_, trick)| !trick.route.contains("/inbox") && !trick.route.contains("/dealings"));
        *tricks = tricks.iter().step_by(tricks.len().div_ceil(10)).cloned().collect();
    }
    for course in COURSES {
        trial.follow(course).await?;
    }
    trial.conclude().await
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs some minutes"]
async fn every_lie_around_the_registrar_is_caught() -> anyhow::Result<()> {
    let office = Office::open().await?;
    Trial::record(&office).await?.exhaust(&office.desk_to_registrar).await
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs some minutes"]
async fn every_lie_of_the_desks_coordinator_is_caught() -> anyhow::Result<()> {
    let office = Office::open().await?;
    let mut trial = Trial { at_registrar: Vec::new(), ..Trial::record(&office).await? };
    let mut to_dealer = trial.at_desk.insert(Step::Deal, Vec::new()).unwrap_or_default();
    to_dealer.retain(|(relay, _)| relay.url() == office.desk_to_coordinator.url());
    let to_dealer = to_dealer.into_iter().map(|(_, trick)| trick).collect();
    tokio::try_join!(trial.exhaust(&office.desk_to_coordinator), lie_to_dealers(to_dealer)).map(drop)
}

/// An abandoned dealing blocks its application until the nodes give it up, so the lies after it need a new cluster.
async fn lie_to_dealers(mut tricks: Vec<Trick>) -> anyhow::Result<()> {
    let mut outcomes = BTreeMap::new();
    while !tricks.is_empty() {
        let office = &Office::open().await?;
        let mut trial =
            Trial { office, at_desk: BTreeMap::new(), at_registrar: Vec::new(), finished: Vec::new(), outcomes };
        let mut signed = office.apply(&[Step::Accept]).await?;
        while let Some(trick) = tricks.pop() {
            let honest = orders(&eventually(async || office.prepare(Step::Deal, &signed).await).await?);
            let telling = trial.tell(Step::Deal, &signed, &office.desk_to_coordinator, &trick, &honest);
            let has_signed =
                tokio::time::timeout(LIE_DEADLINE, telling).await.ok().transpose().context(trick.to_string())?;
            office.desk_to_coordinator.be_honest();
            trial.count("still waiting", has_signed.is_none());
            if has_signed == Some(false) {
                continue;
            }
            let seen = office.seen_by_ca(&signed)?;
            if !office.has_result(Step::Deal, &signed).await? {
                ensure!(seen.is_empty(), "{trick}: the CA got a CSR without a key");
                break;
            }
            for step in [Step::Deal, Step::Install, Step::Bind] {
                office.complete(step, &signed).await.context(trick.to_string())?;
            }
            judge(office, &signed).await.context(trick.to_string())?;
            signed = office.apply(&[Step::Accept]).await?;
        }
        outcomes = trial.outcomes;
    }
    Ok(writeln!(std::io::stderr(), "false answers to the dealer: {outcomes:?}")?)
}

struct Trial<'a> {
    office: &'a Office,
    /// The lies that the desk is still to be told, last first.
    at_desk: BTreeMap<Step, Vec<(&'a Relay, Trick)>>,
    /// The lies that the registrar's coordinator is still to tell.
    at_registrar: Vec<Trick>,
    /// Every application, with the stage in which it must stay.
    finished: Vec<(Signed, Stage)>,
    outcomes: BTreeMap<&'static str, usize>,
}

impl<'a> Trial<'a> {
    /// Derives the lies from one honest run of each course.
    async fn record(office: &'a Office) -> anyhow::Result<Self> {
        let mut finished = vec![(office.apply(&[]).await?, Stage::Review)];
        let (mut at_desk, mut routes) = (BTreeMap::new(), BTreeSet::new());
        office.registrar_to_coordinator.take_exchanges();
        for course in COURSES {
            let signed = office.apply(&[]).await?;
            for step in course {
                office.complete(*step, &signed).await?;
                let (registrar, coordinator) = (&office.desk_to_registrar, &office.desk_to_coordinator);
                let own = tricks(&registrar.take_exchanges(), usize::MAX);
                routes.extend(own.iter().map(|trick| trick.route.clone()));
                let others = tricks(&coordinator.take_exchanges(), COORDINATOR_FIELDS);
                let all = own.into_iter().map(|trick| (registrar, trick));
                let all = all.chain(others.into_iter().map(|trick| (coordinator, trick)));
                at_desk.insert(*step, all.rev().collect());
            }
            finished.push((signed, last_stage(course)));
        }
        routes.extend(DISPLAY_ONLY.into_iter().chain(COVERED_ELSEWHERE).map(str::to_owned));
        let described = described_routes(office).await?;
        let odd: Vec<_> = described.symmetric_difference(&routes).collect();
        ensure!(odd.is_empty(), "cover these routes of the registrar, or name them as display only: {odd:?}");
        let at_registrar = tricks(&office.registrar_to_coordinator.take_exchanges(), COORDINATOR_FIELDS);
        Ok(Self { office, at_desk, at_registrar, finished, outcomes: BTreeMap::new() })
    }

    /// Tells the desk every lie of one relay, and the registrar every lie of its coordinator.
    async fn exhaust(mut self, liar: &Relay) -> anyhow::Result<()> {
        self.at_desk.values_mut().for_each(|tricks| tricks.retain(|(relay, _)| relay.url() == liar.url()));
        for course in COURSES {
            while !self.at_registrar.is_empty() || course.iter().any(|step| !self.at_desk[step].is_empty()) {
                self.follow(course).await?;
                let left = self.at_registrar.len() + self.at_desk.values().map(Vec::len).sum::<usize>();
                writeln!(std::io::stderr(), "{left} lies left after {:?}", self.outcomes)?;
            }
        }
        self.conclude().await
    }

    /// Takes a new application through a course. Each step is told lies until it has its result in spite of one.
    async fn follow(&mut self, course: &[Step]) -> anyhow::Result<()> {
        let office = self.office;
        let behind = if last_stage(course) == Stage::Done { self.at_registrar.pop() } else { None };
        let told = behind.as_ref().map(|trick| trick.play(&office.registrar_to_coordinator));
        let behind = behind.map_or_else(|| "the truth".to_owned(), |trick| trick.to_string());
        let signed = office.apply(&[]).await.with_context(|| behind.clone())?;
        for &step in course {
            let honest = orders(&eventually(async || office.prepare(step, &signed).await).await?);
            let mut context = format!("{step:?}; the registrar was told {behind}");
            while let Some((relay, trick)) = self.at_desk.get_mut(&step).and_then(Vec::pop) {
                context = format!("{step:?} with {trick}; the registrar was told {behind}");
                let has_signed = self.tell(step, &signed, relay, &trick, &honest).await.context(context.clone())?;
                if has_signed && office.has_result(step, &signed).await? {
                    break;
                }
            }
            office.complete(step, &signed).await.context(context.clone())?;
            judge(office, &signed).await.context(context)?;
        }
        office.registrar_to_coordinator.be_honest();
        self.count("told to the registrar", told.is_some_and(|told| told.is_told()));
        self.finished.push((signed, last_stage(course)));
        for relay in [&office.desk_to_registrar, &office.desk_to_coordinator, &office.registrar_to_coordinator] {
            relay.take_exchanges();
        }
        Ok(())
    }

    /// Tells one lie, and returns true if the officer signed anything.
    async fn tell(
        &mut self,
        step: Step,
        signed: &Signed,
        relay: &Relay,
        trick: &Trick,
        honest: &[(OrderCommand, ObjectVersion)],
    ) -> anyhow::Result<bool> {
        let office = self.office;
        relay.take_exchanges();
        let told = trick.play(relay);
        let prepared = office.prepare(step, signed).await;
        let is_past =
            relay.take_exchanges().iter().filter(|one| one.request.route() == trick.route).count() > trick.call;
        if let Ok(approval_batch) = &prepared {
            check_approval_batch(office, approval_batch, signed).await?;
        }
        let (outcome, has_signed) = match prepared {
            Err(_) => ("an error before signing", false),
            Ok(approval_batch) if approval_batch.is_empty() => ("nothing to sign", false),
            // The rest would be the honest run, so the application is saved for the next lie.
            Ok(approval_batch) if is_past && step != Step::Refuse && orders(&approval_batch) == honest => {
                ("the true orders", false)
            }
            Ok(_) if is_past && !told.is_told() => ("the true orders", false),
            Ok(approval_batch) => match approval_batch.run(office.officer(step), &Silent).await {
                Ok(outcome) if !outcome.left_out.is_empty() || !outcome.unfinished.is_empty() => {
                    ("an error after signing", true)
                }
                Ok(Outcome { items, .. }) => {
                    office.true_inbox.sites().confirm(&items.iter().filter_map(claim).collect::<Vec<_>>()).await?;
                    let stage = office.dossier(signed).await?.status.stage;
                    ensure!(stage != Stage::Review && (stage == Stage::Refused) == (step == Step::Refuse), "{stage:?}");
                    ("a true result", true)
                }
                Err(_) => ("an error after signing", true),
            },
        };
        relay.be_honest();
        self.count(outcome, told.is_told());
        Ok(has_signed)
    }

    fn count(&mut self, outcome: &'static str, is_told: bool) {
        *self.outcomes.entry(outcome).or_default() += usize::from(is_told);
    }

    /// Checks that no lie has touched another application than its own.
    async fn conclude(self) -> anyhow::Result<()> {
        for (signed, stage) in &self.finished {
            judge(self.office, signed).await?;
            ensure_eq!(self.office.dossier(signed).await?.status.stage, *stage);
            ensure_eq!(self.office.row(signed).await?.is_some(), *stage == Stage::Done);
        }
        let told: usize = self.outcomes.values().sum();
        ensure!(told >= self.at_desk.len(), "the relays told only {told} lies");
        Ok(writeln!(std::io::stderr(), "{told} false answers: {:?}", self.outcomes)?)
    }
}

fn last_stage(course: &[Step]) -> Stage {
    if course.contains(&Step::Refuse) { Stage::Refused } else { Stage::Done }
}

async fn described_routes(office: &Office) -> anyhow::Result<BTreeSet<String>> {
    let client = office.files.connection(&office.run.cluster, LocalCluster::CLIENT_CA).client()?;
    let (description, mut routes) = (client.get::<Value>("/openapi.json").await?, BTreeSet::new());
    for (path, methods) in description["paths"].as_object().context("paths")? {
        routes
            .extend(methods.as_object().context("methods")?.keys().map(|one| format!("{} {path}", one.to_uppercase())));
    }
    Ok(routes)
}

fn orders(approval_batch: &ApprovalBatch) -> Vec<(OrderCommand, ObjectVersion)> {
    approval_batch.orders().into_iter().map(|order| (order.0.body.command, order.0.body.object_version)).collect()
}

/// Returns what the nodes must show if the desk's report of an order is true.
fn claim(item: &Item) -> Option<Claim> {
    match item.state {
        InboxState::Done { .. } => Some(Claim::Applied(item.digest)),
        InboxState::Declined { .. } => Some(Claim::Declined(item.digest)),
        InboxState::Waiting => Some(Claim::Posted { order: item.digest, approved_by: item.approved_by.clone() }),
        _ => None,
    }
}

/// Checks that the officer is asked to sign only what the applicant applied for.
async fn check_approval_batch(office: &Office, approval_batch: &ApprovalBatch, signed: &Signed) -> anyhow::Result<()> {
    let (application, credential) = (&signed.application, signed.credential());
    ensure!(approval_batch.decided().iter().all(|one| one.id() == signed.id && one.application == *application));
    let grounds = approval_batch.grounds();
    ensure!(grounds.iter().all(|line| line.en.ends_with("accepted by security-1")), "{grounds:?}");
    for (command, _) in orders(approval_batch) {
        let is_true = match &command {
            OrderCommand::NewRsaKeys { enrolments, bits: 2048, dealer } => {
                let wanted = Enrolment { credential, holder: application.holder(), subject: application.subject()? };
                *enrolments == [wanted] && dealer.as_str() == "security-2"
            }
            OrderCommand::RecordNames { names, .. } => {
                *names == [Naming::Holder { credential, kanji: Some(application.name.clone()), kana: None }]
            }
            OrderCommand::Annotate { note, .. } => note.as_str().contains(&signed.id.to_string()),
            OrderCommand::InstallCertificate { certificate, .. } => {
                office.dossier(signed).await?.issued.is_some_and(|issued| issued.certificate == *certificate)
            }
            OrderCommand::BindAuthenticator { binding, .. } => *binding == application.binding,
            _ => false,
        };
        ensure!(is_true && command.credential().is_none_or(|one| one == credential), "{command:?}");
    }
    Ok(())
}

/// Checks that the nodes and the CA have only what the applicant applied for, and all that the registrar says.
pub(super) async fn judge(office: &Office, signed: &Signed) -> anyhow::Result<()> {
    let (application, dossier, seen) = (&signed.application, office.dossier(signed).await?, office.seen_by_ca(signed)?);
    let stage = dossier.status.stage;
    ensure_eq!((dossier.task, &dossier.holder), (Task::New, &application.holder()));
    let Some(row) = office.row(signed).await? else {
        ensure!(seen.is_empty() && matches!(stage, Stage::Review | Stage::Key | Stage::Refused), "{stage:?}");
        return Ok(());
    };
    ensure!(row.holder == application.holder() && row.subject == application.subject()?, "{row:?}");
    ensure!(row.suite.as_deref() == Some("rsa-2048") && row.pending_cards.is_empty(), "{row:?}");
    let issued = dossier.issued.map(|issued| CertificateHash::new(sha256(issued.certificate.as_slice())));
    ensure!(row.certificate == issued || (row.certificate.is_none() && stage != Stage::Done), "{row:?}");
    ensure!(row.cards == [application.binding.card] || (row.cards.is_empty() && stage != Stage::Done), "{row:?}");
    let [csr] = seen.as_slice() else { anyhow::bail!("the CA got {} CSRs", seen.len()) };
    let (subject, key): (_, CertificateKey) = verify_csr(csr)?;
    let key = warifu_threshold::rsa::PublicKey::from_modulus(&key.rsa_modulus().context("an RSA key")?)?;
    ensure_eq!(subject, row.subject, "the CA got a foreign CSR");
    ensure!(row.key.is_some_and(|id| *id.as_bytes() == key.id().0), "the CA got a foreign CSR");
    Ok(())
}
