//! The result of a sitting.

use warifu_application::Dossier;
use warifu_client::error::ErrorKind;
use warifu_pages::{Text, text};
use warifu_protocol::Sha256;

use crate::inbox::Item;

/// What a sitting has done, and what it has not.
#[derive(Debug, Default)]
pub struct Outcome {
    /// The applications whose decisions the registrar has recorded.
    pub decided: Vec<Sha256>,
    /// The orders, as the inbox shows them afterwards.
    pub items: Vec<Item>,
    pub left_out: Vec<LeftOut>,
    /// One line for each refusal that is unfinished, with who must act.
    pub unfinished: Vec<Text>,
}

/// An application for which nothing is ordered, because its state has changed since the officer read it.
#[derive(Clone, Debug)]
pub struct LeftOut {
    pub id: Sha256,
    /// The applicant and the reason.
    pub text: Text,
    pub kind: ErrorKind,
}

impl LeftOut {
    pub(super) fn new(dossier: &Dossier, reason: Text, kind: ErrorKind) -> Self {
        Self { id: dossier.id(), text: about(dossier, reason), kind }
    }
}

/// Puts the application and its applicant before a text.
pub(super) fn about(dossier: &Dossier, Text { ja, en }: Text) -> Text {
    let (id, name) = (dossier.short_id(), &dossier.application.name);
    text!("申請 {id}（{name}）：{ja}", "application {id} ({name}): {en}")
}
