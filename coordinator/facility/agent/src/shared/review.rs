//! The checks of a document's content before it is signed.

use tokio::task::block_in_place;
use warifu_client::clock::now;
use warifu_client::terminal::Draft;
use warifu_client::verify::{Concern, Decision, Objection, Overrides, Report, Signatory, Waivers, Warning};
use warifu_document::Prescriber;
use warifu_protocol::DocumentKind;

use crate::shared::error_body::{Code, ErrorBody};
use crate::shared::holder_state::HolderState;
use crate::shared::sessions::Agent;

/// A document as its request has it.
pub(crate) struct Submitted {
    pub(crate) draft: Draft,
    /// Present for a prescription.
    pub(crate) prescriber: Option<Prescriber>,
    /// False if the agent has wrapped the data itself, so that the XML can raise no concern.
    pub(crate) came_as_xml: bool,
    pub(crate) waive: Waivers,
}

impl Agent {
    /// Returns the verdict on a document.
    pub(crate) async fn verify(&self, xml: &[u8]) -> Report {
        let verifier = &self.trust.authorities().verifier;
        let mut report = block_in_place(|| verifier.verify(xml, now()));
        self.trust.judge(verifier, &self.coordinators, std::slice::from_mut(&mut report)).await;
        report
    }

    /// Decides whether each document of one holder may be signed.
    pub(crate) async fn review(&self, state: &HolderState, documents: &[&Submitted]) -> Vec<Decision> {
        let (verifier, name) = (&self.trust.authorities().verifier, state.signer.details().name);
        let signatory = Signatory { name: name.as_deref(), facility: self.config.facility.as_str() };
        let (mut reports, concerns): (Vec<Report>, Vec<Vec<Concern>>) = documents
            .iter()
            .filter(|document| document.draft.kind == DocumentKind::Dispensing)
            .map(|document| block_in_place(|| verifier.verify_draft(document.draft.xml.as_bytes(), signatory, now())))
            .unzip();
        if !reports.is_empty() {
            self.trust.judge(verifier, &self.coordinators, &mut reports).await;
        }
        let mut dispensings = reports.iter().zip(concerns);
        let decide = |document: &&Submitted| {
            let Submitted { draft, prescriber, came_as_xml, waive } = document;
            let (report, concerns) = match prescriber {
                Some(named) => (None, signatory.concerns_of_prescription(named, came_as_xml.then_some(&draft.xml))),
                None => {
                    dispensings.next().map(|(report, concerns)| (Some(report), concerns)).expect("a report for each")
                }
            };
            let named = waive.accepting_unverified(draft.accept_unverified_prescription);
            Decision::of(concerns, report, Overrides { named, allow_mismatch: !self.config.refuse_mismatch })
        };
        documents.iter().map(decide).collect()
    }
}

impl From<Objection> for ErrorBody {
    fn from(objection: Objection) -> Self {
        let (Warning { ja, en, .. }, Objection { verdict, detail, waive, .. }) = (objection.message(), objection);
        let code = if verdict.is_some() { Code::PrescriptionUnverified } else { Code::DocumentRefused };
        Self { ja, en, detail: detail.map(Into::into), verdict, waive, ..Self::new(code) }
    }
}
