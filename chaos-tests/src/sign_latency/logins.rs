//! Login throughput, as in the morning when all physicians log in at once.

use std::fmt;
use std::time::Duration;

use ed25519_dalek::SigningKey;
use futures::future::try_join_all;
use rand_core::OsRng;
use serde::Serialize;
use tokio::time::Instant;
use warifu_client::clock::now;
use warifu_measure::{Latencies, Spread};
use warifu_pki::CertificateSerial;
use warifu_protocol::{CredentialId, OrderCommand, SessionOpening, Statement, TerminalId};
use warifu_testkit::{Card, DAY, TestSigner, name, statement};
use warifu_trial::cluster::LocalCluster;
use warifu_trial::pki::Validity;

use crate::fixture::{Fixture, new_holder};
use crate::open_loop::{Load, Phase};

/// Physicians who log in beside each other: enough that what sites write to their disks serves several at once, as it
/// does on a morning when they come by the thousand.
const PHYSICIANS: u32 = 128;
/// Documents a second that are signed meanwhile.
const DOCUMENTS: u32 = 50;

#[derive(Debug, Clone, Serialize)]
pub struct Logins {
    pub per_second: f64,
    /// From a statement that the card has signed to the open session.
    pub login: Spread,
    pub documents: Phase,
}

/// Has several physicians log in `each` times, one time after the other, while documents are signed.
pub(super) async fn logins(fixture: &mut Fixture, each: u32) -> anyhow::Result<Logins> {
    let cluster = &fixture.cluster;
    let physicians = Physician::enrol(cluster, PHYSICIANS).await?;
    let mut openings = Vec::new();
    for physician in &physicians {
        let own: Vec<_> = (0..each).map(|_| physician.opening(cluster)).collect();
        openings.push((cluster.client(LocalCluster::CLIENT_CLINIC, DEADLINE)?, own));
    }
    let load = Load::start(fixture.log_in_often(1).await?, DOCUMENTS)?;
    let start = Instant::now();
    let physicians = openings.into_iter().map(async |(client, openings)| {
        let mut times = Latencies::default();
        for opening in openings {
            let since = Instant::now();
            client.open_session(&opening).await?;
            times.record(since.elapsed());
        }
        anyhow::Ok(times)
    });
    let times = try_join_all(physicians).await?;
    let end = Instant::now();
    let mut all = Latencies::default();
    times.iter().for_each(|times| all.add(times));
    let login = all.spread();
    let per_second = login.count as f64 / (end - start).as_secs_f64();
    Ok(Logins { per_second, login, documents: load.stop().await?.between(start, end) })
}

/// With an RSA-2048 card that has no PIN: a trial card takes a tenth of a second for each.
pub(crate) struct Physician {
    credential: CredentialId,
    card: Card,
    terminal: TerminalId,
    terminal_key: TestSigner,
}

impl Physician {
    pub(crate) async fn enrol(cluster: &LocalCluster, count: u32) -> anyhow::Result<Vec<Self>> {
        let holders: Vec<_> =
            (0..count).map(|number| new_holder(&format!("early-{number}"))).collect::<Result<_, _>>()?;
        let mut physicians = Vec::new();
        for (credential, serial) in cluster.enrol(&holders).await?.into_iter().zip(1..) {
            physicians.push(Self::equip(cluster, credential, serial).await?);
        }
        Ok(physicians)
    }

    async fn equip(cluster: &LocalCluster, credential: CredentialId, number: u8) -> anyhow::Result<Self> {
        let (terminal, terminal_key) = (TerminalId::new(rand::random()), TestSigner::ed25519(number));
        let (facility, key) = (name(LocalCluster::CLINIC), terminal_key.public());
        cluster.order(OrderCommand::EnrolTerminal { terminal, facility, key }, None).await?;
        cluster.certify(credential, &["Medical Doctor"]).await?;
        let validity = Validity { not_before: now().minus(DAY), not_after: now().plus(DAY) };
        let serial = CertificateSerial::new(&[number])?;
        let card = Card::rsa_from(number.into(), |spki| cluster.jpki.issue_card_certificate(spki, &serial, validity))?;
        cluster.order(card.binding(cluster.genesis().cluster(), credential, None), None).await?;
        Ok(Self { credential, card, terminal, terminal_key })
    }

    pub(crate) fn opening(&self, cluster: &LocalCluster) -> SessionOpening {
        let key = TestSigner::Ed25519(SigningKey::generate(&mut OsRng));
        let usual = statement(cluster.genesis().cluster(), self.credential, key.public(), now());
        let statement = Statement { facility: name(LocalCluster::CLINIC), terminal: self.terminal, ..usual };
        self.card.opening(statement, &self.terminal_key, &key)
    }
}

const DEADLINE: Duration = Duration::from_secs(15);

impl fmt::Display for Logins {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "{:.0} a second: {}  ({})", self.per_second, self.login, self.login.count)?;
        write!(f, "    documents meanwhile: {}", self.documents)
    }
}
