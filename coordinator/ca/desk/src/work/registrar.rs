//! The rows of what the registrar cannot finish by itself: requests to the CA, and notices.

use warifu_application::{CaRequest, CaTask, UnsentNotice};
use warifu_pages::{Text, text};
use warifu_protocol::{ClusterRecord, CommandClass};

use super::applications::deciders;
use super::row::{Party, Row, Step, Target, Urgency};
use super::topic::Topic;

/// Returns no row while a request goes on by itself, because the holder's duty has one.
pub(super) fn request_row(request: &CaRequest, cluster: &ClusterRecord) -> Option<Row> {
    let installers = || Party::approving(cluster, &[CommandClass::InstallCertificate]);
    let (step, owed, by) = match (&request.task, &request.problem) {
        (CaTask::Certificate { issued: Some(_), .. }, _) => {
            (Step::Installation, text!("届いた証明書の登録", "Install the issued certificate"), installers())
        }
        (CaTask::Unused { .. }, _) => {
            (Step::Revocation, text!("使われなかった証明書の失効", "Revoke the unused certificate"), Party::Ca)
        }
        (CaTask::Certificate { .. }, Some(_)) => {
            (Step::Generation, text!("発行されない証明書の確認", "Look into the missing certificate"), installers())
        }
        (CaTask::Revocation { .. }, Some(_)) => (
            Step::Revocation,
            text!("認証局に届かない失効の確認", "Look into the revocation that has not reached the CA"),
            Party::approving(cluster, &[CommandClass::Revoke]),
        ),
        (_, None) => return None,
    };
    Some(Row {
        topic: Topic::CaRequests,
        target: Target::Holder(request.credential, step),
        person: Some((request.holder.clone(), request.name.clone())),
        owed,
        details: vec![request.text()],
        by,
        since: Some(request.since),
        due: None,
        is_ready: false,
        urgency: if matches!(request.task, CaTask::Unused { .. }) { Urgency::Other } else { Urgency::Holder },
        caution: None,
    })
}

pub(super) fn notice_row(notice: &UnsentNotice, cluster: &ClusterRecord) -> Row {
    let problem = &notice.problem;
    let cause = text!(
        "通知のコマンドが失敗したため、再試行しています。続く場合は運用担当者に連絡してください。",
        "the command for notices failed, and is tried again: {problem}"
    );
    let contact = notice.contact.as_ref().map(|contact| Text::alike(contact.to_string()));
    Row {
        topic: Topic::Notices,
        target: Target::Notice,
        person: notice.holder.clone().map(|holder| (holder.clone(), holder.to_string())),
        owed: text!("送れなかった通知の連絡", "Pass on a notice that was not sent"),
        details: [notice.text()].into_iter().chain(contact).chain([cause]).collect(),
        by: deciders(cluster),
        since: Some(notice.queued_at),
        due: Some(notice.given_up_at),
        is_ready: false,
        urgency: Urgency::Other,
        caution: None,
    }
}
