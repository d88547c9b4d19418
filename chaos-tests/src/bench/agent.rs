//! Signing through a clinic's agent, as the clinic's software sees it.

use std::fs::{self, File};
use std::io::Write as _;

use warifu_agent::{AgentClient, AgentConfig, DocumentRequest};
use warifu_client::verify::Waivers;
use warifu_document::sample;
use warifu_protocol::{Blob, DocumentKind};

use super::Bench;
use super::measuring::{medians, millis};
use super::signing::WARM_UP;
use crate::load::request;
use crate::report::Goal::AtMost;
use crate::report::Report;

/// As many bytes as the disk writes at least.
const PAGE: [u8; 4096] = [0x5a; 4096];
/// The most that a document through the agent may take, as a multiple of a direct request and one durable write.
const RATIO_MAX: f64 = 1.2;

pub(super) async fn run(bench: &Bench, report: &mut Report) -> anyhow::Result<()> {
    let mut fixture = bench.start("cluster").await?;
    let (mut session, holder) = (fixture.log_in().await?, fixture.physician("agent-doctor").await?);
    let directory = bench.directory.path().join("agent");
    fs::create_dir(&directory)?;
    let config = fixture.cluster.agent_config(&directory, &holder.terminal_file, vec![holder.at_agent("dr-1", None)]);
    let (serving, name) = (warifu_agent::start(config.clone()).await?, "dr-1".parse()?);
    serving.agent.log_in(&name, 10, None).await?;
    let file = directory.join("agent.toml");
    fs::write(&file, toml::to_string(&AgentConfig { listen: serving.address, ..config })?)?;
    let (software, mut disk) = (AgentClient::new(&file, None)?, File::create_new(directory.join("durable-writes"))?);

    report.section("single documents, from the prescription's data");
    let round = async |number| {
        let document = DocumentRequest {
            holder: name.clone(),
            kind: DocumentKind::Prescription,
            id: Some(format!("visit-{number}").parse()?),
            csv: Some(Blob::from(sample::prescription_data().as_bytes())),
            xml: None,
            prescription: None,
            accept_unverified_prescription: false,
            waive: Waivers::default(),
        };
        let write = async { disk.write_all(&PAGE).and_then(|()| disk.sync_data()) };
        Ok([millis(software.sign(&document)).await?, request::time_one(&mut session).await?, millis(write).await?])
    };
    let [by_agent, direct, write] = medians(WARM_UP, bench.sizes.samples, round).await?;
    report.note("a direct request", direct, "ms");
    report.note("one durable write", write, "ms");
    report.require(
        "a document through the agent, relative to both",
        by_agent / (direct + write),
        "times",
        AtMost(RATIO_MAX),
    );
    Ok(fixture.cluster.check_processes()?)
}
