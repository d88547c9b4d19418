//! Warnings for an order that takes a node or its store away, or holds up the generation of keys.

use std::collections::BTreeSet;

use warifu_pages::Text;
use warifu_protocol::wire::ObjectRef;
use warifu_protocol::{ClusterRecord, DepartureWarning, NodeId, OrderCommand};

use super::desk::Desk;

/// The nodes according to a coordinator. The leader checks again which of them answer.
pub(super) struct NodesNow {
    cluster: ClusterRecord,
    running: BTreeSet<NodeId>,
    queued_keys: u32,
}

impl NodesNow {
    pub(super) async fn ask(desk: &Desk) -> Option<Self> {
        let status = desk.sites().ok()?.client().status().await.ok()?;
        let running = status.nodes.iter().filter(|one| one.status.is_some()).map(|one| one.node).collect();
        let waiting = desk.sites().ok()?.waiting_keys().await;
        let queued = desk.sites().ok()?.client().generation().await.ok().flatten().map_or(0, |queue| queue.queued);
        let queued_keys = queued.saturating_add(waiting.map_or(0, |keys| keys.count));
        let cluster = desk.refreshed().await.ok()?.cluster;
        Some(Self { cluster, running, queued_keys })
    }
}

pub(super) fn departures(now: Option<&NodesNow>, local: &ClusterRecord, command: &OrderCommand) -> Vec<Text> {
    let cluster = now.map_or(local, |now| &now.cluster);
    let queued = now.map_or(0, |now| now.queued_keys);
    let mut warnings = cluster.departure_warnings(command, queued, |id| Some(now?.running.contains(&id)));
    warnings.extend(warifu_core::origin::warning_after(cluster, command));
    warnings.iter().map(|warning| Text::new(japanese(warning), warning.describe("approve"))).collect()
}

fn japanese(warning: &DepartureWarning) -> String {
    match warning {
        DepartureWarning::Running(id) => {
            format!("ノード {id} は稼働中です。そのストアは永久に使えなくなります。番号を確認してください。")
        }
        DepartureWarning::Unchecked(id) => {
            format!("ノード {id} が稼働中かどうかは未確認です。承認の前に拠点へ確認してください。")
        }
        DepartureWarning::Moves { id, from, to } => format!("ノード {id} のアドレスが {from} から {to} に変わります。"),
        DepartureWarning::NewStore(id) => {
            format!("新しいストアは全加入者のシェアを受け取ります。その鍵を拠点 {id} の管理者と照合してください。")
        }
        DepartureWarning::QueueWaits(queued) => {
            format!("生成待ちの RSA 鍵 {queued} 本は、変更のあと、承認箱でもう一度承認する必要があります。")
        }
        DepartureWarning::CannotGenerate { threshold, nodes } => format!(
            "{nodes} 拠点・しきい値 {threshold} の構成情報では、拠点で RSA 鍵を生成できません。ディスクを失った拠点は、削除せずにストアを交換してください。"
        ),
    }
}

/// Returns true if the warnings for this order need [`NodesNow`].
pub(super) fn concerns_nodes(command: &OrderCommand) -> bool {
    command.versioned_object() == Some(ObjectRef::Roster)
}

#[cfg(test)]
mod tests {
    use warifu_protocol::{ClusterId, NodeEntry, StoreId};

    use super::*;

    #[test]
    fn the_warnings_about_a_store_depend_on_whether_its_node_runs() {
        let cluster = warifu_testkit::cluster_record(ClusterId::new([1; 32]));
        let node = NodeEntry { address: "elsewhere:1".to_owned(), ..cluster.nodes[0].clone() };
        let now = |running| Some(NodesNow { cluster: cluster.clone(), running, queued_keys: 1 });
        let command = OrderCommand::ReplaceStore { node: node.clone(), store: StoreId::new([1; StoreId::LEN]) };
        for (now, warnings) in [(None, 3), (now(BTreeSet::new()), 3), (now(BTreeSet::from([node.id])), 4)] {
            assert_eq!(departures(now.as_ref(), &cluster, &command).len(), warnings);
        }
    }
}
