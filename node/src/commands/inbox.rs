//! `warifu-node admin inbox`: the administrator reads the orders that wait for this site, and consents or declines.

use std::path::Path;

use anyhow::Context as _;
use warifu_protocol::{Note, Reference};

use super::consent::confirm;
use crate::daemon::admin::{self, AdminReply, AdminRequest};
use crate::services::site_inbox::{InboxRequest, SiteItem};

#[derive(clap::Subcommand, Debug)]
pub(crate) enum InboxAction {
    /// Show an order and give this site's consent. The last consent or approval submits the order.
    Consent {
        /// The order's reference. Without it, every order that waits for this site is shown in turn.
        reference: Option<Reference>,
        /// Consent without asking for confirmation.
        #[arg(long, requires = "reference")]
        yes: bool,
    },
    /// Tell the officers why this site does not consent. Other sites can still consent.
    Decline {
        /// The order's reference.
        reference: Reference,
        /// The reason, in one line.
        #[arg(long, value_name = "TEXT")]
        reason: Note,
    },
}

/// Carries out the action, and returns the orders that it was about. Without one it returns all that are open.
///
/// # Errors
/// When the node refuses, the reference is unknown, or the administrator does not agree.
pub(crate) async fn run(socket: &Path, action: Option<InboxAction>) -> anyhow::Result<Vec<SiteItem>> {
    let open = ask(socket, InboxRequest::List).await?;
    let named = |reference: Reference| {
        open.iter().find(|item| item.reference == reference).with_context(|| {
            format!("no open order that needs consent has the reference {reference}; `admin inbox` lists them")
        })
    };
    match action {
        None => Ok(open),
        Some(InboxAction::Decline { reference, reason }) => {
            ask(socket, InboxRequest::Decline { order: named(reference)?.digest, reason }).await
        }
        Some(InboxAction::Consent { reference, yes }) => {
            let chosen: Vec<&SiteItem> = match reference {
                Some(reference) => vec![named(reference)?],
                None => open.iter().filter(|item| item.waits_for_this_site).collect(),
            };
            let mut consented = Vec::new();
            for item in chosen {
                confirm(&item.description, yes)?;
                consented.extend(ask(socket, InboxRequest::Consent { order: item.digest }).await?);
            }
            Ok(consented)
        }
    }
}

async fn ask(socket: &Path, request: InboxRequest) -> anyhow::Result<Vec<SiteItem>> {
    match admin::exchange(socket, &AdminRequest::Inbox(request)).await? {
        AdminReply::Inbox(items) => Ok(items),
        _ => anyhow::bail!("the node sent an unexpected response instead of the inbox"),
    }
}
