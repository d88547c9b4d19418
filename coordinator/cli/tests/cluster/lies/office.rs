//! A cluster, a registrar and a desk, with a relay on each line between them.

use std::fs;
use std::path::PathBuf;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use anyhow::{Context as _, ensure};
use warifu_application::{Application, Dossier, RegistrarClient, Stage, Submission};
use warifu_client::card::Pin;
use warifu_client::connection::Connection;
use warifu_client::keys::OfficerKey;
use warifu_desk::applications::ApprovalBatch;
use warifu_desk::directory::{HolderRow, Lookup};
use warifu_desk::facts::{Asker, Fact};
use warifu_desk::inbox::{Inbox, Item, Scope};
use warifu_desk::{Desk, Silent};
use warifu_protocol::canonical::sha256;
use warifu_protocol::{CredentialId, OfficerRole, OrderCommand, Sha256};
use warifu_registrar::{Config, Serving};
use warifu_testkit::eventually;
use warifu_trial::cluster::{LocalCluster, TrialRegistrar};
use warifu_trial::pki::TrialJpkiSignature;

use super::relay::Relay;
use crate::cluster::applications::applicants::{self, SharedCard};
use crate::cluster::applications::{NAME, dealing_registrar};
use crate::cluster::{Running, running};

const DENTISTS: usize = 1_000;
const TIMEOUT: Duration = Duration::from_secs(15);

pub(super) struct Office {
    _serving: Serving,
    pub(super) run: Running,
    pub(super) files: TrialRegistrar,
    pub(super) desk_to_registrar: Relay,
    pub(super) desk_to_coordinator: Relay,
    pub(super) registrar_to_coordinator: Relay,
    /// The registrar as officers reach it, through the relay.
    pub(super) registrar: RegistrarClient,
    pub(super) desk: Desk,
    /// The registrar and the cluster without a relay.
    pub(super) true_registrar: RegistrarClient,
    pub(super) true_inbox: Inbox,
    numbers: AtomicUsize,
}

/// An application as its applicant signed it.
#[derive(Clone)]
pub(super) struct Signed {
    pub(super) id: Sha256,
    pub(super) application: Application,
    pub(super) submission: Submission,
}

/// One officer's approval batch.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(super) enum Step {
    Accept,
    Deal,
    Install,
    Bind,
    Refuse,
}

impl Signed {
    pub(super) const fn credential(&self) -> CredentialId {
        self.application.binding.credential
    }
}

impl Office {
    pub(super) async fn open() -> anyhow::Result<Self> {
        let run = running().await?;
        let cluster = &run.cluster;
        let files = dealing_registrar(cluster, DENTISTS)?;
        let (desk_to_coordinator, registrar_to_coordinator) =
            (Relay::of_coordinator(cluster)?, Relay::of_coordinator(cluster)?);
        let desk_to_registrar = Relay::of_registrar(cluster, &files)?;
        let keeping = r#"command = ["sh", "-c", 'cat "$0" >> {application}.seen && exec "$@"', "{csr}", "#;
        let config = fs::read_to_string(&files.config_file)?.replace(&cluster.url(), &registrar_to_coordinator.url());
        fs::write(&files.config_file, config.replace("command = [", keeping))?;
        let through = |relay: &Relay, direct: &Connection| Connection { url: Some(relay.url()), ..direct.clone() };
        let (desk, direct) = (cluster.desk(TIMEOUT), files.connection(cluster, LocalCluster::CLIENT_CA));
        let relayed = through(&desk_to_coordinator, &desk.connection);
        Ok(Self {
            _serving: warifu_registrar::start(Config::load(&files.config_file)?)?,
            registrar: RegistrarClient::new(&through(&desk_to_registrar, &direct))?,
            desk: Desk::new(desk.trust.clone(), relayed, Asker::default(), desk.order_life_millis),
            true_registrar: RegistrarClient::new(&direct)?,
            true_inbox: Inbox::open(&desk).await?,
            numbers: AtomicUsize::new(1),
            run,
            files,
            desk_to_registrar,
            desk_to_coordinator,
            registrar_to_coordinator,
        })
    }

    /// Fills in the application of a new dentist, or of the one who wrote `earlier`, for a new card.
    pub(super) fn fill_in(&self, earlier: Option<&Application>) -> anyhow::Result<Application> {
        let (cluster, next) = (&self.run.cluster, self.numbers.fetch_add(1, Ordering::Relaxed));
        let number = earlier.map_or_else(|| next.to_string(), |earlier| earlier.registration_number.to_string());
        let credential = earlier.map(|earlier| earlier.binding.credential);
        applicants::fill_in(cluster, number, credential, &mut SharedCard::new(cluster, next)?, &Pin::on_reader())
    }

    /// Signs with a certificate that this CA issues for this name.
    pub(super) fn sign(&self, application: Application, ca: &TrialJpkiSignature, name: &str) -> anyhow::Result<Signed> {
        let submission = applicants::sign(&application, ca, name)?;
        Ok(Signed { id: Sha256::new(sha256(&application.to_bytes())), application, submission })
    }

    pub(super) async fn hand_in(&self, application: Application) -> anyhow::Result<Signed> {
        let signed = self.sign(application, &self.files.issuer, NAME)?;
        eventually(async || Ok(self.true_registrar.submit(&signed.submission).await?)).await?;
        Ok(signed)
    }

    /// Hands in a new dentist's application, and completes these steps.
    pub(super) async fn apply(&self, steps: &[Step]) -> anyhow::Result<Signed> {
        let signed = self.hand_in(self.fill_in(None)?).await?;
        for step in steps {
            self.complete(*step, &signed).await?;
        }
        Ok(signed)
    }

    pub(super) fn officer(&self, step: Step) -> &OfficerKey {
        let (role, count) = match step {
            Step::Accept => (OfficerRole::SecurityOfficer, 1),
            Step::Deal | Step::Refuse => (OfficerRole::SecurityOfficer, 2),
            Step::Install => (OfficerRole::Operator, 1),
            Step::Bind => (OfficerRole::Operator, 2),
        };
        self.run.cluster.officers.of_role(role, count).last().expect("a trial has two officers of each role")
    }

    /// Prepares an approval batch through the relays, as the command and the console do.
    pub(super) async fn prepare(&self, step: Step, signed: &Signed) -> anyhow::Result<ApprovalBatch> {
        let (inbox, registrar) = (Inbox::open(&self.desk).await?, self.registrar.clone());
        let officer = self.officer(step).officer();
        let named = async || anyhow::Ok(vec![self.registrar.dossier(&signed.id.to_string()).await?]);
        Ok(match step {
            Step::Accept => ApprovalBatch::accept(inbox, registrar, named().await?, None, officer).await?,
            Step::Refuse => {
                ApprovalBatch::refuse(inbox, registrar, named().await?, &"not hers".parse()?, officer).await?
            }
            Step::Deal | Step::Install | Step::Bind => {
                ApprovalBatch::resume(inbox, registrar, &[], officer, &Silent).await?
            }
        })
    }

    pub(super) async fn carry_out(&self, step: Step, signed: &Signed) -> anyhow::Result<Vec<Item>> {
        Ok(self.prepare(step, signed).await?.run(self.officer(step), &Silent).await?.items)
    }

    /// Repeats a step until it has its result, and waits until the registrar has followed.
    pub(super) async fn complete(&self, step: Step, signed: &Signed) -> anyhow::Result<()> {
        let repeat = async || {
            if !self.has_result(step, signed).await? {
                self.carry_out(step, signed).await?;
                ensure!(self.has_result(step, signed).await?, "{step:?} has no result");
            }
            Ok(())
        };
        eventually(repeat).await?;
        let stage = match step {
            Step::Accept => Stage::Key,
            Step::Deal | Step::Install => Stage::Installation,
            Step::Bind => Stage::Done,
            Step::Refuse => Stage::Refused,
        };
        eventually(async || {
            let Dossier { status, problem, .. } = self.dossier(signed).await?;
            ensure!(status.stage == stage, "after {step:?}: {:?}, {problem:?}", status.stage);
            Ok(())
        })
        .await
    }

    pub(super) async fn has_result(&self, step: Step, signed: &Signed) -> anyhow::Result<bool> {
        let (row, waits) = (self.row(signed).await?, !self.open_orders(signed).await?.is_empty());
        Ok(match step {
            Step::Accept => waits,
            Step::Deal => row.is_some_and(|row| row.key.is_some()),
            Step::Install => waits && row.is_some_and(|row| row.certificate.is_some()),
            Step::Bind => row.is_some_and(|row| !row.cards.is_empty()),
            Step::Refuse => !waits && self.dossier(signed).await?.status.stage == Stage::Refused,
        })
    }

    pub(super) async fn dossier(&self, signed: &Signed) -> anyhow::Result<Dossier> {
        Ok(self.true_registrar.dossier(&signed.id.to_string()).await?)
    }

    /// Returns the applicant's credential, as the nodes sign it.
    pub(super) async fn row(&self, signed: &Signed) -> anyhow::Result<Option<HolderRow>> {
        let keys = [Lookup::Credential(signed.credential())];
        let mut found = eventually(async || Ok(self.true_inbox.sites().look_up(&keys).await?)).await?;
        Ok(found.pop().context("an answer")?.pop().map(Fact::into_inner))
    }

    pub(super) async fn open_orders(&self, signed: &Signed) -> anyhow::Result<Vec<Item>> {
        let mut items = eventually(async || Ok(self.true_inbox.list(Scope::Open).await?)).await?;
        items.retain(|item| match item.order.as_ref().map(|order| &order.0.body.command) {
            Some(OrderCommand::NewRsaKeys { enrolments, .. }) => enrolments[0].credential == signed.credential(),
            _ => item.credential == Some(signed.credential()),
        });
        Ok(items)
    }

    /// Returns the DER of each CSR that the CA's command got for an application.
    pub(super) fn seen_by_ca(&self, signed: &Signed) -> anyhow::Result<Vec<Vec<u8>>> {
        let text = fs::read(self.files.directory.join(format!("{}.seen", signed.id))).unwrap_or_default();
        Ok(pem::parse_many(text)?.into_iter().map(pem::Pem::into_contents).collect())
    }

    pub(super) fn csr_file(&self, signed: &Signed) -> PathBuf {
        self.files.directory.join(format!("exchange/{}-{:.12}.csr", signed.application.holder(), signed.id.to_string()))
    }
}
