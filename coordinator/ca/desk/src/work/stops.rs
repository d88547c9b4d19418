//! The rows of stops that are owed: of a holder without a licence, and at a site that was away.

use warifu_application::{LicenceFinding, LicenceRow};
use warifu_pages::text;
use warifu_protocol::{ClusterRecord, CommandClass, NodeId};

use super::row::{Party, Row, Step, Target, Urgency};
use super::topic::Topic;

pub(super) fn licence_row(LicenceRow { holder, finding, .. }: &LicenceRow, cluster: &ClusterRecord) -> Row {
    let (owed, detail) = if *finding == LicenceFinding::Withdrawn {
        (
            text!("資格を失った加入者の一時停止", "Suspend her: the licence is withdrawn"),
            text!(
                "資格名簿で取消か停止になっていますが、担当者はまだ停止していません。",
                "the register has withdrawn or suspended her licence, and no officer has stopped her"
            ),
        )
    } else {
        (
            text!("資格の確認と一時停止", "Check her licence, and suspend her if it is withdrawn"),
            text!(
                "同じ登録番号の資格が取消か停止になっていますが、別人の可能性があります。",
                "a licence with her number is withdrawn, but may be another person's"
            ),
        )
    };
    Row {
        topic: Topic::Licences,
        target: Target::Holder(holder.credential, Step::Suspension),
        person: Some((holder.holder.clone(), holder.name().to_owned())),
        owed,
        details: vec![detail],
        by: Party::approving(cluster, &[CommandClass::Suspend]),
        since: None,
        due: None,
        is_ready: false,
        urgency: Urgency::Stop,
        caution: None,
    }
}

pub(super) fn site_row(node: NodeId, stops: u64) -> Row {
    Row {
        topic: Topic::Stops,
        target: Target::Site(node),
        person: None,
        owed: text!("ノード {node} への停止の反映", "Bring the stops to node {node}"),
        details: vec![text!(
            "応答がないか遅れているため、停止 {stops} 件が届いたことを確認できません。ノードが追いつくと、この行は消えます。",
            "it is away or behind, and has not confirmed {stops} stop(s); the row ends once it has caught up"
        )],
        by: Party::Administrators,
        since: None,
        due: None,
        is_ready: false,
        urgency: Urgency::Stop,
        caution: None,
    }
}
