//! The result of an approval batch.

use serde::Serialize;
use warifu_application::{Dossier, ReceiptNumber};
use warifu_client::error::ErrorKind;
use warifu_pages::{Text, text};
use warifu_protocol::{InboxState, Reference, Sha256};

use crate::inbox::Item;
use crate::orders::{OrderStatus, runs_by_itself};

/// What an approval batch has done, and what it has not.
#[derive(Debug, Default)]
pub struct Outcome {
    /// The applications whose decisions the registrar has recorded.
    pub decided: Vec<Sha256>,
    /// The orders, as the inbox shows them afterwards.
    pub items: Vec<Item>,
    pub left_out: Vec<LeftOut>,
    /// One line for each refusal that is unfinished, with who must act. An approval batch for rows has only those that
    /// she signed for.
    pub unfinished: Vec<Text>,
    /// The result of each application and batch, the worst first.
    pub rows: Vec<Row>,
}

/// The result of one application, or of one batch of the inbox.
#[derive(Clone, Debug)]
pub struct Row {
    pub id: Sha256,
    pub is_batch: bool,
    /// The application's receipt number, or the batch's reference.
    pub reference: String,
    /// The person, if it is known and only one.
    pub name: Option<String>,
    pub state: RowState,
    /// The decision, and the reasons why it has failed or waits.
    pub notes: Vec<Text>,
    /// The kinds of the orders that the officer has signed, and how far they have come.
    pub orders: Vec<(String, OrderStatus)>,
}

/// What has become of an officer's part of a row. A row with several results has the first of them.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum RowState {
    Failed,
    /// The registrar or the sites did not answer.
    Unknown,
    /// She has signed for a stop or a refusal that is not yet in full effect, or for an order that is blocked.
    Unfinished,
    Signed,
    /// She has signed nothing for it.
    Waiting,
}

impl RowState {
    #[must_use]
    pub fn text(self) -> Text {
        match self {
            Self::Failed => text!("処理できません", "failed"),
            Self::Unknown => text!("未確認", "unknown"),
            Self::Unfinished => text!("未完了", "unfinished"),
            Self::Signed => text!("署名済み", "signed"),
            Self::Waiting => text!("署名なし", "not signed"),
        }
    }
}

impl Row {
    pub(super) fn of_application(id: Sha256, name: Option<String>) -> Self {
        Self { is_batch: false, reference: ReceiptNumber::of(id).to_string(), ..Self::of_batch(id, name) }
    }

    pub(super) fn of_dossier(dossier: &Dossier) -> Self {
        Self::of_application(dossier.id(), Some(dossier.application.name.to_string()))
    }

    pub(super) fn of_batch(id: Sha256, name: Option<String>) -> Self {
        let reference = Reference::of(id).to_string();
        Self { id, is_batch: true, reference, name, state: RowState::Waiting, notes: Vec::new(), orders: Vec::new() }
    }

    pub(super) fn note(&mut self, state: RowState, text: Text) {
        self.state = self.state.min(state);
        if !self.notes.contains(&text) {
            self.notes.push(text);
        }
    }

    pub(super) fn fail(&mut self, kind: ErrorKind, text: Text) {
        self.note(if kind == ErrorKind::Unknown { RowState::Unknown } else { RowState::Failed }, text);
    }

    /// Adds an order that the officer has approved or posted, or else `declined`.
    pub(super) fn add(&mut self, item: &Item, declined: bool) {
        let is_stop = item.command().is_some_and(|command| command.is_stopping());
        self.state = self.state.min(match &item.state {
            state if declined || runs_by_itself(state) => RowState::Signed,
            // The nodes still apply it if its obstacle goes.
            InboxState::Blocked { .. } => RowState::Unfinished,
            InboxState::Outdated { .. } | InboxState::Declined { .. } | InboxState::Expired => RowState::Failed,
            state if item.caveat.is_some() || (is_stop && state.is_open()) => RowState::Unfinished,
            _ => RowState::Signed,
        });
        if is_stop && item.state.is_open() && item.caveat.is_none() {
            self.note(
                RowState::Unfinished,
                text!("この指示による停止は、まだ有効ではありません。", "THIS STOP IS NOT IN EFFECT YET"),
            );
        }
        let status = item.order_status();
        // The Japanese text has no time, so a long batch gets one line for all orders that are done.
        if !self.orders.iter().any(|(kind, other)| *kind == item.kind && other.text().ja == status.text().ja) {
            self.orders.push((item.kind.clone(), status));
        }
    }
}

/// An application for which nothing is ordered, because its state has changed since the officer read it.
#[derive(Clone, Debug)]
pub struct LeftOut {
    pub id: Sha256,
    /// The applicant and the reason.
    pub text: Text,
    pub kind: ErrorKind,
    pub(super) row: Row,
}

impl LeftOut {
    pub(super) fn new(dossier: &Dossier, reason: Text, kind: ErrorKind) -> Self {
        let mut row = Row::of_dossier(dossier);
        row.fail(kind, reason.clone());
        Self { id: dossier.id(), text: about(dossier, reason), kind, row }
    }
}

/// Puts the application and its applicant before a text.
pub(super) fn about(dossier: &Dossier, Text { ja, en }: Text) -> Text {
    let (id, name) = (dossier.short_id(), &dossier.application.name);
    let receipt = dossier.receipt_number();
    text!("申請 {receipt}（{name}）：{ja}", "application {id} ({name}): {en}")
}
