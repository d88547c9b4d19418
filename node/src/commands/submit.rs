//! `warifu-node admin submit`: the running node submits an approved order, and the administrator learns how far it came.

use std::fs::File;
use std::io::{ErrorKind, Write as _};
use std::path::Path;

use anyhow::Context as _;
use warifu_protocol::{Order, StopCommand, printable};

use crate::daemon::admin::{self, AdminReply, AdminRequest};
use crate::services::submission::{LogOutcome, StopOutcome, SubmittedOrder};

/// The order may take effect, but is not known to have done so.
#[derive(Debug, thiserror::Error)]
#[error("the outcome is unknown, and it is safe to submit the same file again, here or at another site")]
pub(crate) struct OutcomeUnknown;

impl OutcomeUnknown {
    /// The exit code, which is that of `warifu`.
    pub(crate) const EXIT: u8 = 3;
}

/// Has the node submit an order.
pub(crate) async fn send(socket: &Path, order: &Order, receipts: Option<&Path>) -> anyhow::Result<SubmittedOrder> {
    anyhow::ensure!(
        receipts.is_none() || order.body.command.is_stopping(),
        "nothing was submitted: only a stop has receipts, so omit --receipts"
    );
    match admin::ask(socket, &AdminRequest::Submit { order: Box::new(order.clone()) }).await {
        Ok(AdminReply::Submitted(submission)) => Ok(*submission),
        Ok(AdminReply::Error(error)) => anyhow::bail!(error),
        Ok(_) => Err(OutcomeUnknown.into()),
        Err(error) => match error.kind() {
            // Only connecting fails in these ways.
            ErrorKind::NotFound
            | ErrorKind::NotADirectory
            | ErrorKind::InvalidInput
            | ErrorKind::PermissionDenied
            | ErrorKind::ConnectionRefused => Err(error).context("nothing was submitted"),
            _ => Err(error).context(OutcomeUnknown),
        },
    }
}

/// Says what is known, and fails unless the order is done. A stop that is done gets its file of `receipts`.
pub(crate) fn conclude(order: Order, submission: &SubmittedOrder, receipts: Option<&Path>) -> anyhow::Result<()> {
    for line in describe(submission)? {
        // The exit code must tell the outcome, also without a terminal.
        let _ = writeln!(std::io::stderr(), "{}", printable::line(&line));
    }
    anyhow::ensure!(is_done(submission), OutcomeUnknown);
    let Some((path, stop)) = receipts.zip(submission.stop.as_ref()) else { return Ok(()) };
    let file = serde_json::json!({ "stop": StopCommand::Order(order), "receipts": stop.receipts });
    // The runbook tells the administrator to repeat the command.
    let earlier = path.is_file().then(|| std::fs::read(path).ok()).flatten();
    let earlier = earlier.and_then(|bytes| serde_json::from_slice::<serde_json::Value>(&bytes).ok());
    if earlier.is_some_and(|earlier| earlier["stop"] == file["stop"]) {
        let _ =
            writeln!(std::io::stderr(), "the file of receipts is from an earlier submission of this stop, and is kept");
        return Ok(());
    }
    File::create_new(path).and_then(|mut out| writeln!(out, "{file:#}").and_then(|()| out.sync_all())).with_context(
        || {
            format!(
                "the stop holds, but its receipts are not in {}; submit it again with a new file name",
                path.display()
            )
        },
    )
}

fn is_done(submission: &SubmittedOrder) -> bool {
    let SubmittedOrder { log, needed, stop, journalled_by, .. } = submission;
    let is_journalled = journalled_by.as_ref().is_none_or(|nodes| nodes.len() >= *needed);
    *log == LogOutcome::Applied && stop.as_ref().is_none_or(|stop| stop.over_at.is_some() && is_journalled)
}

/// Returns the lines for the administrator, or the refusal as an error.
fn describe(
    SubmittedOrder { order, log, needed, stop, journalled_by }: &SubmittedOrder,
) -> anyhow::Result<Vec<String>> {
    let mut lines = vec![match log {
        LogOutcome::Applied => format!("order {order} was applied"),
        LogOutcome::Refused { code, reason } => anyhow::bail!("the cluster refuses the order ({code}): {reason}"),
        LogOutcome::Unknown { reason } => format!("NOT KNOWN whether the log takes order {order}: {reason}"),
    }];
    lines.extend(stop.iter().flat_map(|stop| describe_stop(stop, *needed)));
    lines.extend(journalled_by.as_ref().map(|nodes| match nodes.len() {
        count if count >= *needed => "journalled: a recovery from backups would not undo it".to_owned(),
        count => format!(
            "NOT KNOWN whether a recovery from backups would keep it: {count} of {needed} needed sites confirm that; \
             keep the order file, and have the sites check `admin backups`"
        ),
    }));
    Ok(lines)
}

fn describe_stop(StopOutcome { receipts, missing, over_at }: &StopOutcome, needed: usize) -> Vec<String> {
    let count = format!("{} node(s) gave a receipt and enforce the stop, and {needed} are needed", receipts.len());
    let verdict = match over_at {
        Some(at) => format!("STOPPED: {count}; no signature can start, and none can be completed after {at}"),
        None => format!("NOT PROVED that signing has stopped: {count}"),
    };
    let missing = missing.iter().map(|(node, reason)| format!("node {node} gave no receipt: {reason}"));
    [verdict].into_iter().chain(missing).collect()
}

#[cfg(test)]
mod tests {
    use tokio::io::{AsyncBufReadExt as _, AsyncWriteExt as _, BufReader};
    use tokio::net::UnixListener;
    use warifu_protocol::{OrderCommand, OrderId, UnixMillis};
    use warifu_testkit::{World, node};

    use super::*;

    #[tokio::test]
    async fn only_an_order_that_no_node_has_read_is_called_unsubmitted() -> anyhow::Result<()> {
        let directory = tempfile::tempdir()?;
        let socket = directory.path().join("socket");
        let order = World::founded().order(OrderCommand::SetMinorityThreshold { allowed: true });
        let failure = async |receipts| send(&socket, &order, receipts).await.expect_err("it fails").to_string();
        assert!(failure(Some(directory.path())).await.contains("omit --receipts"));
        assert_eq!(failure(None).await, "nothing was submitted");

        let listener = UnixListener::bind(&socket)?;
        let refusal = serde_json::to_string(&AdminReply::Error("the node only waits".to_owned()))?;
        for (reply, words) in [(refusal.as_str(), "only waits"), ("", "the outcome is unknown")] {
            let answer = async {
                let mut stream = BufReader::new(listener.accept().await?.0);
                stream.read_line(&mut String::new()).await?;
                stream.write_all(reply.as_bytes()).await
            };
            let (said, answered) = tokio::join!(failure(None), answer);
            answered?;
            assert!(said.contains(words), "{said}");
        }
        Ok(())
    }

    #[test]
    fn submitted_stop_completes_only_with_all_confirmations() {
        let unknown = LogOutcome::Unknown { reason: "no leader".to_owned() };
        for (log, over_at, journals, expected, words) in [
            (LogOutcome::Applied, Some(UnixMillis(1)), 2, true, "journalled:"),
            (LogOutcome::Applied, Some(UnixMillis(1)), 1, false, "NOT KNOWN whether a recovery"),
            (LogOutcome::Applied, None, 2, false, "NOT PROVED"),
            (unknown, Some(UnixMillis(1)), 2, false, "NOT KNOWN whether the log"),
        ] {
            let submission = SubmittedOrder {
                order: OrderId::new([1; OrderId::LEN]),
                log,
                needed: 2,
                stop: Some(StopOutcome { receipts: Vec::new(), missing: [(3, "down".to_owned())].into(), over_at }),
                journalled_by: Some((1..=journals).map(node).collect()),
            };
            let said = describe(&submission).expect("no refusal").join("\n");
            assert_eq!(is_done(&submission), expected, "{said}");
            assert!(said.contains(words) && said.contains("node 3 gave no receipt: down"), "{said}");
        }
    }
}
