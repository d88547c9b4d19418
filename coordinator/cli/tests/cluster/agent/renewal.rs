//! Holders who sign all the time go from imported keys to generated ones, and notice nothing.

use std::collections::BTreeSet;
use std::fs;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::thread::{self, JoinHandle};
use std::time::Instant;

use warifu_client::clock::now;
use warifu_client::cluster::Trust;
use warifu_desk::Silent;
use warifu_desk::audit::Auditor;
use warifu_desk::audit::evidence::{ReportVerdict, prove_either};
use warifu_protocol::{Blob, NodeId, OrderCommand, Policy};
use warifu_testkit::{eventually, until_some};
use warifu_threshold::rsa::KeySize;
use warifu_trial::pki::signing_validity;

use super::new_ca::under_a_new_root;
use super::*;
use crate::cluster::ALONE;
use crate::cluster::commands::until_all_applied;

/// The time for which the queue may show no change. A key has no deadline, because its search takes a random time.
const STANDSTILL_MAX: Duration = Duration::from_secs(7 * 60);
/// The pause between two documents, whoever signs them.
const PAUSE: Duration = Duration::from_millis(200);
/// The pause while the sites search for keys. Each document takes their time, and is proved afterwards.
const SEARCH_PAUSE: Duration = Duration::from_secs(5);

struct Scenario {
    /// The size of each holder's next key.
    keys: Vec<KeySize>,
    /// Each step meets a refresh, the loss of the leader's site, and an election.
    is_disturbed: bool,
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs a release run"]
async fn signing_continues_across_key_renewal_under_new_ca() -> anyhow::Result<()> {
    Scenario { keys: vec![KeySize::Rsa2048], is_disturbed: false }.run().await
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs some minutes"]
async fn twenty_holders_sign_on_through_renewals() -> anyhow::Result<()> {
    let keys = [vec![KeySize::Rsa2048; 19], vec![KeySize::Rsa3072]].concat();
    Scenario { keys, is_disturbed: true }.run().await
}

impl Scenario {
    async fn run(&self) -> anyhow::Result<()> {
        let _alone = ALONE.lock().await;
        let (directory, mut options) = Running::options(3, 2)?;
        options.policy = Policy { session_signatures_max: 10_000, ceremony_millis_max: 60_000, ..Policy::default() };
        options.pins_root = true;
        let cluster = LocalCluster::found(&options)?;
        cluster.share_the_machine()?;
        let mut run = Running::start(cluster, directory).await?;
        let mut holders = Vec::new();
        for place in 0..self.keys.len() {
            holders.push(run.holder(&name(place), DOCTOR).await?);
        }
        let mut clinic = Clinic::open(&run, &holders)?;
        clinic.until_all_have_signed().await?;
        let certificates = Box::pin(self.change_keys(&mut run, &holders, &mut clinic)).await?;
        let documents = clinic.close()?;

        let last_round = documents.iter().enumerate().rev().take(holders.len());
        for (place, document) in last_round.map(|(number, document)| (number % holders.len(), document)) {
            let der = certificates[place].as_slice();
            ensure_contains!(String::from_utf8_lossy(document), &BASE64.encode(der), "her last document");
            ensure_eq!(Certificate::parse(der)?.key().suite(), Some(warifu_threshold::Suite::Rsa(self.keys[place])));
        }
        ensure_lacks!(fs::read_to_string(run.coordinator_file("log"))?, "temporarily excluded");
        Box::pin(all_are_proved(&run, &documents)).await
    }

    /// Returns the new certificates, once the old keys are destroyed.
    async fn change_keys(
        &self,
        run: &mut Running,
        holders: &[Holder],
        clinic: &mut Clinic,
    ) -> anyhow::Result<Vec<Blob>> {
        let new_ca = under_a_new_root(run).await?;

        let lost = self.lose_the_leader(run).await?;
        let mut orders = Vec::new();
        for (holder, size) in holders.iter().zip(&self.keys) {
            orders.push(run.cluster.order_next_key(holder.credential, *size).await?);
        }
        bring_back(run, lost, clinic).await?;

        // The sites are generating now.
        let lost = self.lose_the_leader(run).await?;
        bring_back(run, lost, clinic).await?;
        clinic.is_slow.store(true, Ordering::Relaxed);
        until_the_queue_is_empty(&run.cluster, clinic).await?;
        for order in &orders {
            run.cluster.await_next_key(order).await?;
        }
        clinic.is_slow.store(false, Ordering::Relaxed);
        clinic.until_all_have_signed().await?;

        let lost = self.lose_the_leader(run).await?;
        let mut certificates = Vec::new();
        for holder in holders {
            let csr = run.cluster.next_csr(holder.credential).await?;
            let validity = signing_validity(now());
            certificates.push(Blob(new_ca.issue_production_certificate(csr.as_slice(), &[DOCTOR], validity)?));
        }
        bring_back(run, lost, clinic).await?;

        let lost = self.lose_the_leader(run).await?;
        for (holder, certificate) in holders.iter().zip(&certificates) {
            let intermediates = vec![Blob::from(new_ca.certificate_der())];
            run.cluster.install(holder.credential, certificate.clone(), intermediates).await?;
        }
        bring_back(run, lost, clinic).await?;

        // The site that missed the switches must sign with the new keys, while it destroys the old ones.
        let lost = self.lose_the_leader(run).await?;
        bring_back(run, lost, clinic).await?;
        let desk = run.cluster.desk(READY);
        for Holder { credential, .. } in holders {
            eventually(async || {
                let receipts = desk.sites()?.key_receipts(*credential, *credential).await?;
                ensure_eq!(receipts.len(), 3, "the receipts for her old key");
                Ok(())
            })
            .await?;
        }
        until_all_applied(&run.cluster).await?;
        clinic.until_all_have_signed().await?;
        Ok(certificates)
    }

    /// Starts a refresh of every key, kills the leader, and waits for the next one.
    async fn lose_the_leader(&self, run: &mut Running) -> anyhow::Result<Option<NodeId>> {
        if !self.is_disturbed {
            return Ok(None);
        }
        run.cluster.order(OrderCommand::RefreshAll { held_by: None }, None).await?;
        let lost = leader(&run.cluster).await?;
        run.cluster.kill_node(lost);
        leader(&run.cluster).await?;
        Ok(Some(lost))
    }
}

async fn until_the_queue_is_empty(cluster: &LocalCluster, clinic: &mut Clinic) -> anyhow::Result<()> {
    let client = cluster.client(LocalCluster::CLIENT_CA, READY)?;
    let mut seen = BTreeSet::new();
    let mut advanced = Instant::now();
    loop {
        clinic.check()?;
        let status = client.generation().await;
        if let Ok(Some(status)) = &status {
            if status.queued == 0 {
                return Ok(());
            }
            if seen.insert((status.queued, status.void.as_ref().map(|void| void.count), status.batches)) {
                advanced = Instant::now();
                let batch = status.batches.unwrap_or(0);
                writeln!(std::io::stderr(), "{} keys are queued, at batch {batch}", status.queued)?;
            }
        }
        ensure!(advanced.elapsed() < STANDSTILL_MAX, "the generation stands still: {status:?}");
        tokio::time::sleep(SEARCH_PAUSE).await;
    }
}

async fn leader(cluster: &LocalCluster) -> anyhow::Result<NodeId> {
    until_some("a leader", async || {
        for id in cluster.running() {
            if cluster.node_status(id).await.is_some_and(|status| status.leader == Some(id)) {
                return Ok(Some(id));
            }
        }
        Ok(None)
    })
    .await
}

/// Starts a lost site again, after everybody has signed without it.
async fn bring_back(run: &mut Running, lost: Option<NodeId>, clinic: &mut Clinic) -> anyhow::Result<()> {
    clinic.until_all_have_signed().await?;
    if let Some(id) = lost {
        run.cluster.start_node(id)?;
        run.cluster.wait_ready(READY).await?;
    }
    Ok(())
}

async fn all_are_proved(run: &Running, documents: &[Vec<u8>]) -> anyhow::Result<()> {
    fs::create_dir(run.path("signed"))?;
    for (number, document) in documents.iter().enumerate() {
        run.write(format!("signed/{number}.xml"), document)?;
    }
    // The sites testify to their newest entries some seconds later. Until then a signature is unknown, but never absent.
    let reconciled =
        until_some("the sites testify to every signature", async || match run.audit(0, "reconcile signed --json") {
            Err(error) if error.to_string().contains("ends with Some(3)") => Ok(None),
            ended => ended.map(Some),
        });
    let counts = reconciled.await?.json()?["counts"].take();
    ensure_eq!(counts, json!({ "logged": documents.len() }));
    let trust = Trust::founded(run.cluster.genesis().clone());
    // A new grant for each few documents never runs out.
    for some in documents.chunks(50) {
        let client = run.cluster.client(LocalCluster::CLIENT_CA, READY)?;
        let auditor = Auditor::of_officer(&trust, client, &run.cluster.officers.keys[2]).await?;
        for document in some {
            let verification =
                auditor.verify_evidence(&prove_either(&auditor, document, None, &Silent).await?, document);
            ensure!(verification.verdict == ReportVerdict::Proved, "{verification:#?}");
        }
    }
    writeln!(std::io::stderr(), "{} documents were signed and proved", documents.len())?;
    Ok(())
}

fn name(place: usize) -> String {
    format!("dr-{}", place + 1)
}

/// An agent that does not know the PINs, at which the holders log in once and then sign in turn.
struct Clinic {
    holders: usize,
    /// The number of signed documents. The thread ends when it is the last owner.
    count: Arc<AtomicUsize>,
    is_slow: Arc<AtomicBool>,
    thread: Option<JoinHandle<anyhow::Result<Vec<Vec<u8>>>>>,
}

impl Clinic {
    fn open(run: &Running, holders: &[Holder]) -> anyhow::Result<Self> {
        let config = configure(run, "clinic", &Vec::from_iter(holders.iter().map(|holder| (holder, false))))?;
        let agent = Agent::start(&config, None)?;
        for (place, holder) in holders.iter().enumerate() {
            let page = agent.type_pin(&name(place), &fs::read_to_string(&holder.pin_file)?)?;
            ensure!(page.status < 400, "{page:?}");
        }
        let holders = holders.len();
        let count = Arc::new(AtomicUsize::new(0));
        let counted = Arc::clone(&count);
        let is_slow = Arc::new(AtomicBool::new(false));
        let slowed = Arc::clone(&is_slow);
        let thread = thread::spawn(move || {
            let mut documents = Vec::new();
            while Arc::strong_count(&counted) > 1 {
                let number = documents.len();
                documents.push(signed(&agent.sign(&name(number % holders), &format!("visit-{number}"))?)?);
                counted.fetch_add(1, Ordering::Relaxed);
                thread::sleep(if slowed.load(Ordering::Relaxed) { SEARCH_PAUSE } else { PAUSE });
            }
            let used =
                (0..holders).map(|place| Ok(agent.next_number(&name(place))? - 1)).sum::<anyhow::Result<u64>>()?;
            ensure_eq!(used, documents.len() as u64, "each document counts once");
            Ok(documents)
        });
        Ok(Self { holders, count, is_slow, thread: Some(thread) })
    }

    /// Fails if a document has.
    fn check(&mut self) -> anyhow::Result<()> {
        if self.thread.as_ref().is_some_and(JoinHandle::is_finished) { self.close().map(drop) } else { Ok(()) }
    }

    /// Waits until each holder has signed a document that began after this call.
    async fn until_all_have_signed(&mut self) -> anyhow::Result<()> {
        let before = self.count.load(Ordering::Relaxed);
        while self.count.load(Ordering::Relaxed) <= before + self.holders {
            self.check()?;
            tokio::time::sleep(PAUSE).await;
        }
        Ok(())
    }

    /// Stops the agent, and returns the signed documents in their order.
    fn close(&mut self) -> anyhow::Result<Vec<Vec<u8>>> {
        self.count = Arc::default();
        self.thread.take().and_then(|thread| thread.join().ok()).context("the clinic has ended")?
    }
}

impl Drop for Clinic {
    fn drop(&mut self) {
        let _ = self.close();
    }
}
