//! How far an order in the inbox has come.

use std::fmt;

use warifu_protocol::{ApprovalRule, InboxState};

/// The state of an order, with what it still needs. Its text says who must act.
#[derive(Clone, Debug)]
pub struct OrderStatus {
    pub state: InboxState,
    pub missing: Vec<ApprovalRule>,
    pub consents_missing: u8,
}

impl fmt::Display for OrderStatus {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let text = match &self.state {
            InboxState::Waiting => {
                let approvals =
                    self.missing.iter().map(|rule| format!("{} approval(s) (role: {})", rule.count, rule.role));
                let consents =
                    (self.consents_missing > 0).then(|| format!("the consent of {} site(s)", self.consents_missing));
                let missing: Vec<String> = approvals.chain(consents).collect();
                if missing.is_empty() {
                    "complete under the current policy: an officer must submit it".to_owned()
                } else {
                    format!("waits for {}", missing.join(" and "))
                }
            }
            InboxState::Submitting => "approved: the nodes are applying it".to_owned(),
            InboxState::NeedsFiles => "approved: whoever has its files must submit it".to_owned(),
            InboxState::Dealing { dealer, left, in_progress } => {
                format!("approved: officer {dealer} must deal {} key(s)", left.len() + *in_progress as usize)
            }
            InboxState::Blocked { reason } => format!("blocked: {reason}"),
            InboxState::Outdated { written, current } => format!(
                "outdated: its object has changed from version {written} to {current}; decline it and write a new order"
            ),
            InboxState::Done { at } => format!("done at {at}"),
            InboxState::Declined { by, reason } => format!("declined by {by}: {reason}"),
            InboxState::Expired => "expired: write a new order".to_owned(),
        };
        f.write_str(&text)
    }
}
