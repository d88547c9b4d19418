//! Signing latency through a clinic's agent, as the clinic's software sees it.

use std::fmt;
use std::fs::File;
use std::io::Write as _;
use std::path::Path;
use std::time::{Duration, Instant};

use anyhow::Context as _;
use serde::Serialize;
use warifu_agent::{AgentClient, DocumentRequest, start};
use warifu_document::sample;
use warifu_measure::{Latencies, Spread};
use warifu_protocol::{Blob, DocumentKind};

use super::end_to_end;
use super::report::line;
use crate::fixture::Fixture;

/// Documents signed before those that are measured.
const WARM_UP: u32 = 40;
/// As many bytes as the disk writes at least.
const PAGE: [u8; 4096] = [0x5a; 4096];
/// The most that a document through the agent may take, as a multiple of a coordinator's own call and one durable write.
const RATIO_MAX: f64 = 1.2;

/// Single documents, one after the other, from the prescription's data to the signed document. In turn with each, the
/// same document goes to the coordinator directly, and a page to the disk, so that what else the machine does falls on
/// all three.
#[derive(Debug, Clone, Serialize)]
pub struct ByAgent {
    pub call: Spread,
    /// A coordinator's own call.
    pub direct: Spread,
    pub write: Spread,
    /// The call over the other two, at the median.
    pub ratio: f64,
}

impl ByAgent {
    /// Whether a clinic's software waits little longer than a client of the coordinator.
    #[must_use]
    pub fn is_quick(&self) -> bool {
        self.ratio <= RATIO_MAX
    }
}

/// Starts an agent and has it sign.
pub(super) async fn by_agent(fixture: &mut Fixture, directory: &Path, count: u32) -> anyhow::Result<ByAgent> {
    std::fs::create_dir_all(directory)?;
    let mut session = fixture.log_in().await?;
    let first = session.file.take_seqs(WARM_UP + count, warifu_client::clock::now())?;
    let holder = fixture.physician("agent-doctor").await?;
    let config = fixture.cluster.agent_config(directory, &holder.terminal_file, vec![holder.at_agent("dr-1", None)]);
    let serving = start(config.clone()).await?;
    let name = "dr-1".parse()?;
    serving.agent.log_in(&name, 10, None).await?;
    let file = directory.join("agent.toml");
    std::fs::write(&file, toml::to_string(&warifu_agent::AgentConfig { listen: serving.address, ..config })?)?;
    let caller = AgentClient::new(&file, None)?;
    let mut disk = File::create_new(directory.join("durable-writes"))?;
    let mut write = || {
        let started = Instant::now();
        disk.write_all(&PAGE).and_then(|()| disk.sync_data()).map(|()| started.elapsed())
    };
    let (mut calls, mut directs, mut writes) = (Latencies::default(), Latencies::default(), Latencies::default());
    for round in 0..WARM_UP + count {
        let document = DocumentRequest {
            holder: name.clone(),
            kind: DocumentKind::Prescription,
            id: Some(format!("visit-{round}").parse()?),
            csv: Some(Blob::from(sample::prescription_data().as_bytes())),
            xml: None,
            prescription: None,
            accept_unverified_prescription: false,
            waive: warifu_client::verify::Waivers::default(),
        };
        let started = Instant::now();
        caller.sign(&document).await.with_context(|| format!("document {round}"))?;
        let call = started.elapsed();
        let direct = end_to_end::sign(&session, first + round, 1).await?.time;
        let times: [(&mut Latencies, Duration); 3] =
            [(&mut calls, call), (&mut directs, direct), (&mut writes, tokio::task::block_in_place(&mut write)?)];
        if round >= WARM_UP {
            times.into_iter().for_each(|(latencies, time)| latencies.record(time));
        }
    }
    let [call, direct, write] = [calls, directs, writes].map(|latencies| latencies.spread());
    Ok(ByAgent { ratio: call.p50_us / (direct.p50_us + write.p50_us), call, direct, write })
}

impl fmt::Display for ByAgent {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(
            f,
            "  through a clinic's agent, from the prescription's data, alternating with direct requests to the coordinator"
        )?;
        line(f, "call", self.call)?;
        line(f, "coordinator's own", self.direct)?;
        line(f, "one durable write", self.write)?;
        let verdict = if self.is_quick() { "goal met" } else { "TOO SLOW" };
        writeln!(f, "    ratio to both: {:.2}, at most {RATIO_MAX}: {verdict}", self.ratio)
    }
}
