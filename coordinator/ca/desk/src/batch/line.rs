//! The report of a batch, line by line.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use serde::Serialize;
use warifu_pages::{Explain, Text};
use warifu_protocol::directory::HolderRow;
use warifu_protocol::{CredentialId, OrderId};

use super::reason::Mention;
use crate::directory::Tabular;
use crate::lists::Reading;
use crate::receipts::ReceiptsFile;

/// One line of a list, or one file of a directory.
#[derive(Clone, PartialEq, Eq, Debug, Serialize)]
pub struct Line {
    /// The name of the file; empty if the line came from none.
    pub source: String,
    /// The row number in a list, as a spreadsheet shows it.
    pub line: Option<usize>,
    /// The identifier of the holder, terminal or facility.
    pub id: String,
    /// Its name.
    pub name: String,
    pub credential: Option<CredentialId>,
    /// The change that the line asks for.
    #[serde(serialize_with = "in_english")]
    pub action: Text,
    pub status: Status,
    /// The reason for the status, or a warning.
    #[serde(serialize_with = "in_english")]
    pub detail: Text,
    /// The orders that make the change. Several lines may share one.
    pub orders: Vec<OrderId>,
}

/// The state of a line. The states of a run are in ascending order of the attention that they need.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum Status {
    /// The change will be made.
    Planned,
    /// The change was made.
    Done,
    /// No change is needed.
    AlreadyDone,
    /// An approved switch waits in the inbox until its key is backed up.
    AwaitsBackup,
    /// An approved order waits in the inbox for a fresh CRL.
    AwaitsCrl,
    /// The change waits in the inbox for further approvals.
    InInbox,
    /// A revocation waits in the inbox, and its credential is suspended meanwhile.
    Suspended,
    /// The batch ended before this line.
    NotSent,
    /// The change may or may not have been made. Running the batch again is safe.
    Unknown,
    /// The nodes cannot apply the approved order now. It runs if that changes, unless an officer declines it.
    Blocked,
    /// The cluster refused the change.
    Failed,
    /// The line is wrong, and has no order.
    Invalid,
}

/// The result of a batch.
#[derive(Clone, PartialEq, Eq, Debug, Serialize)]
pub struct Report {
    pub lines: Vec<Line>,
    /// Absent if the batch has no list.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub columns: Option<Reading>,
    /// The nodes' receipts for each stop.
    #[serde(skip)]
    pub receipts: Vec<ReceiptsFile>,
}

impl Line {
    pub(super) fn of(source: &str) -> Self {
        Self {
            source: source.to_owned(),
            line: None,
            id: String::new(),
            name: String::new(),
            credential: None,
            action: Text::default(),
            status: Status::Planned,
            detail: Text::default(),
            orders: Vec::new(),
        }
    }

    /// Returns the row number or the file name.
    #[must_use]
    pub fn place(&self) -> String {
        self.line.map_or_else(|| self.source.clone(), |line| line.to_string())
    }

    /// Has the lines follow the orders that have taken the place of theirs.
    pub(super) fn replace_orders(lines: &mut [Self], replaced: &BTreeMap<OrderId, OrderId>) {
        for id in lines.iter_mut().flat_map(|line| &mut line.orders) {
            *id = replaced.get(id).copied().unwrap_or(*id);
        }
    }

    /// Names the line in the message of another.
    pub(super) fn mention(&self) -> Mention {
        match self.line {
            Some(line) => Mention::Line { line },
            None if self.source.is_empty() => Mention::Argument,
            None => Mention::File { name: self.source.clone() },
        }
    }

    pub(super) fn identify(&mut self, row: &HolderRow) {
        (self.id, self.name, self.credential) = (row.holder.to_string(), row.name().to_owned(), Some(row.credential));
    }

    /// Adds a warning to those that the line has.
    pub(super) fn warn(&mut self, reason: &impl Explain) {
        let (Text { ja, en }, separator) = (reason.text(), if self.detail.en.is_empty() { "" } else { "; " });
        self.detail = Text::new(format!("{}{ja}", self.detail.ja), format!("{}{separator}{en}", self.detail.en));
    }

    pub(super) fn refuse(&mut self, reason: &impl Explain) {
        (self.status, self.detail) = (Status::Invalid, reason.text());
    }

    pub(super) fn skip(&mut self, reason: &impl Explain) {
        (self.status, self.detail) = (Status::AlreadyDone, reason.text());
    }
}

fn in_english<S: serde::Serializer>(text: &Text, to: S) -> Result<S::Ok, S::Error> {
    text.en.serialize(to)
}

impl Tabular for Line {
    const HEADER: &'static [&'static str] = &["line", "id", "name", "action", "status", "detail"];

    fn cells(&self) -> Vec<String> {
        let Self { id, name, action, status, detail, .. } = self;
        vec![self.place(), id.clone(), name.clone(), action.en.clone(), status.to_string(), detail.en.clone()]
    }
}

impl fmt::Display for Status {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Planned => "planned",
            Self::Done => "done",
            Self::AlreadyDone => "already done",
            Self::AwaitsBackup => "waiting for a backup",
            Self::AwaitsCrl => "waiting for a CRL",
            Self::InInbox => "in the inbox",
            Self::Suspended => "suspended, not revoked",
            Self::NotSent => "NOT SENT",
            Self::Unknown => "UNKNOWN",
            Self::Blocked => "BLOCKED",
            Self::Failed => "FAILED",
            Self::Invalid => "INVALID",
        })
    }
}

impl Report {
    /// The report of lines without receipts, such as those of a dry run.
    #[must_use]
    pub const fn of(lines: Vec<Line>) -> Self {
        Self { lines, columns: None, receipts: Vec::new() }
    }

    /// Counts the lines with a status.
    #[must_use]
    pub fn count(&self, status: Status) -> usize {
        self.lines.iter().filter(|line| line.status == status).count()
    }

    /// Returns the number of lines with each status, such as `15 line(s): 14 done, 1 already done`.
    #[must_use]
    pub fn summary(&self) -> String {
        let present: BTreeSet<Status> = self.lines.iter().map(|line| line.status).collect();
        let counts: Vec<String> =
            present.into_iter().map(|status| format!("{} {status}", self.count(status))).collect();
        if counts.is_empty() {
            "0 lines".to_owned()
        } else {
            format!("{} line(s): {}", self.lines.len(), counts.join(", "))
        }
    }
}
