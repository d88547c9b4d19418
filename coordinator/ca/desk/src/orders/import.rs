//! Submitting an import: the order, then its packets until every node has confirmed.

use std::path::Path;
use std::time::{Duration, Instant};

use warifu_api::{ApiClient, OrderAnswer, PacketState};
use warifu_client::files::{self, FileError};
use warifu_pages::{Text, text};
use warifu_protocol::canonical::sha256;
use warifu_protocol::limits::IMPORT_PACKET_BYTES_MAX;
use warifu_protocol::wire::CeremonyView;
use warifu_protocol::{CeremonyId, ImportPacket, NodeId, OrderCommand, Sha256};

use super::error::{AttachmentKind, OrderError};
use super::faults::{MissingShare, RequestFault};
use super::file::OrderFile;
use super::send::send_order;
use crate::progress::{Activity, Progress};

/// Reads the packets of an import.
pub fn read_packets(path: &Path) -> Result<Vec<ImportPacket>, FileError> {
    let bytes = files::read_secret(path, "packets", PACKETS_FILE_BYTES_MAX)?;
    files::from_json(&bytes).map_err(|reason| files::malformed(path, "packets", &reason))
}

/// Submits the order, then delivers its packets until every node has confirmed that its share is on disk. The call can
/// always be repeated with the same files: an import that was applied resumes.
///
/// # Errors
/// [`OrderError::Unfit`] for packets of another order, [`OrderError::ImportFailed`] when the cluster has abandoned
/// the import, [`OrderError::ImportIncomplete`] when nodes are still missing, [`OrderError::Api`] for a refusal.
pub(super) async fn submit_import(
    client: &ApiClient,
    order: &OrderFile,
    packets: &[ImportPacket],
    progress: &dyn Progress,
) -> Result<OrderAnswer, OrderError> {
    check_packets(order, packets)?;
    let submitted = send_order(client, order).await?;
    let activity = Activity::start(progress, &text!("シェアを送っています", "sending the packets"));
    let report = |confirmed| {
        activity.update(&Text::new(
            format!("{confirmed} 拠点がシェアを受け取りました"),
            format!("{confirmed} of {} nodes have their share", packets.len()),
        ))
    };
    deliver(client, order, packets, report).await?;
    Ok(submitted)
}

async fn deliver(
    client: &ApiClient,
    order: &OrderFile,
    packets: &[ImportPacket],
    progress: impl Fn(usize),
) -> Result<(), OrderError> {
    let id = order.0.body.id;
    let until = Instant::now() + CONFIRM_DEADLINE;
    let mut missing: Vec<NodeId> = packets.iter().map(|packet| packet.node).collect();
    loop {
        let due: Vec<ImportPacket> = packets.iter().filter(|packet| missing.contains(&packet.node)).cloned().collect();
        let mut reasons = Vec::new();
        if !due.is_empty() {
            // A node loses its packet if it restarts, so the packet is sent again until the node confirms.
            for delivery in client.bring_packets(id, due).await?.deliveries {
                let is_refused = delivery.state == PacketState::Refused;
                reasons.push(MissingShare { node: delivery.node, is_refused, problem: delivery.problem });
            }
        }
        let view = client.ceremony(CeremonyId::new(*id.as_bytes())).await?;
        progress(view.confirmed.len());
        let CeremonyView { confirmed, done, failed, .. } = view;
        reasons.retain(|share| !confirmed.contains(&share.node));
        if done {
            return Ok(());
        }
        if failed {
            return Err(OrderError::ImportFailed { reasons });
        }
        if Instant::now() >= until {
            return Err(OrderError::ImportIncomplete { missing: reasons });
        }
        missing = reasons.iter().map(|share| share.node).collect();
        tokio::time::sleep(PAUSE).await;
    }
}

/// Checks that the packets are those that the order names. Every node would refuse others, and the import would time
/// out.
fn check_packets(order: &OrderFile, packets: &[ImportPacket]) -> Result<(), OrderError> {
    let OrderCommand::Import { import } = &order.0.body.command else {
        return Err(OrderError::AttachmentUnexpected(AttachmentKind::Packets));
    };
    let found = packets.iter().map(|packet| (packet.node, Sha256::new(sha256(packet.sealed.as_slice()))));
    let same_order = packets.iter().all(|packet| packet.order == order.0.body.id);
    if same_order && found.eq(import.packets.iter().copied()) { Ok(()) } else { Err(RequestFault::OtherPackets.into()) }
}

/// The time for all nodes to confirm. The cluster waits equally long under its default policy.
const CONFIRM_DEADLINE: Duration = Duration::from_secs(200);
/// Between two rounds.
const PAUSE: Duration = Duration::from_millis(500);
/// The largest packets for 15 nodes in base64, and room for indentation.
const PACKETS_FILE_BYTES_MAX: usize = 32 * IMPORT_PACKET_BYTES_MAX;
