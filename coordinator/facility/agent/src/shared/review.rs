//! The checks of a document's content before it is signed.

use tokio::task::block_in_place;
use warifu_client::clock::now;
use warifu_client::terminal::Draft;
use warifu_client::verify::{Concern, Objection, Report};
use warifu_document::{Prescriber, SignaturePlace, XmlDocument};
use warifu_pki::folding::is_same_name;
use warifu_protocol::DocumentKind;

use crate::shared::error_body::{Code, ErrorBody};
use crate::shared::holder_state::HolderState;
use crate::shared::sessions::Agent;

/// The findings on one document.
#[derive(Default)]
pub(crate) struct Review {
    pub(crate) concerns: Vec<Concern>,
    pub(crate) refusal: Option<ErrorBody>,
}

impl Agent {
    /// Returns the verdict on a document.
    pub(crate) async fn verify(&self, xml: &[u8]) -> Report {
        let verifier = &self.trust.authorities().verifier;
        let mut report = block_in_place(|| verifier.verify(xml, now()));
        verifier.check_revocation_at(&self.coordinators, std::slice::from_mut(&mut report), now()).await;
        report
    }

    /// Reviews the documents of one holder. A prescription that the agent has wrapped itself comes with its prescriber,
    /// and its XML can raise no concern.
    pub(crate) async fn review(&self, state: &HolderState, drafts: &[(&Draft, Option<&Prescriber>)]) -> Vec<Review> {
        let verifier = &self.trust.authorities().verifier;
        let (mut reports, concerns): (Vec<Report>, Vec<Vec<Concern>>) = drafts
            .iter()
            .filter(|(draft, _)| draft.kind == DocumentKind::Dispensing)
            .map(|(draft, _)| block_in_place(|| verifier.verify_draft(draft.xml.as_bytes(), now())))
            .unzip();
        verifier.check_revocation_at(&self.coordinators, &mut reports, now()).await;
        let mut dispensings = reports.iter().zip(concerns);
        let name = state.signer.particulars().name;
        let review = |&(draft, prescriber): &(&Draft, Option<&Prescriber>)| match draft.kind {
            DocumentKind::Prescription => match prescriber {
                Some(prescriber) => self.review_prescriber(prescriber, name.as_deref(), Vec::new()),
                None => self.review_prescription(draft, name.as_deref()),
            },
            DocumentKind::Dispensing => {
                let (report, own) = dispensings.next().expect("a report for each");
                self.review_dispensing(draft, report, own)
            }
        };
        drafts.iter().map(review).collect()
    }

    fn review_prescription(&self, draft: &Draft, name: Option<&str>) -> Review {
        // Signing refuses a malformed document, and names its fault.
        let Ok(document) = XmlDocument::parse(draft.xml.as_bytes()) else { return Review::default() };
        let prescriber = Prescriber::at(&document, SignaturePlace::Prescription);
        self.review_prescriber(&prescriber, name, Concern::before_signing(&document))
    }

    fn review_prescriber(&self, prescriber: &Prescriber, name: Option<&str>, of_xml: Vec<Concern>) -> Review {
        let Prescriber { facilities, names, .. } = prescriber;
        let code = Some(self.config.facility.as_str())
            .filter(|id| id.len() == 10 && id.bytes().all(|byte| byte.is_ascii_digit()));
        let is_compared = code.is_some() && name.is_some() && !facilities.is_empty() && !names.is_empty();
        let found = [
            (Concern::SignerDiffers, name.is_some_and(|own| !names.iter().all(|name| is_same_name(own, name)))),
            (Concern::FacilityDiffers, code.is_some_and(|own| prescriber.names_other_facility(own))),
            (Concern::NotCompared, self.config.refuse_mismatch && !is_compared),
        ];
        self.refuse_mismatch(
            Code::DocumentRefused,
            found.into_iter().filter_map(|(one, is_so)| is_so.then_some(one)).chain(of_xml).collect(),
        )
    }

    fn review_dispensing(&self, draft: &Draft, report: &Report, own: Vec<Concern>) -> Review {
        let mut review = match report.before_dispensing(self.config.trust.is_some()) {
            Ok(concerns) => self.refuse_mismatch(Code::PrescriptionUnverified, concerns),
            Err(Objection { concern, detail }) => {
                let has = |other: &Concern| {
                    *other != concern && report.signatures.first().is_some_and(|one| one.has_concern(*other))
                };
                let others = [Concern::TestPolicy, Concern::SignerDiffers].into_iter().filter(has);
                // A test card fails the required policy, which tells a pharmacist less than its cause.
                let is_test_card = concern == Concern::Unverified && has(&Concern::TestPolicy);
                let cause = if is_test_card { Concern::TestPolicy } else { concern };
                Review {
                    concerns: [concern].into_iter().chain(others).collect(),
                    refusal: Some(refusal(Code::PrescriptionUnverified, cause, detail)),
                }
            }
        };
        // Signing refuses what is no dispensing record, and names its fault.
        review.refusal.take_if(|_| draft.accept_unverified_prescription || report.kind != Some(draft.kind));
        review.concerns.extend(own);
        review
    }

    fn refuse_mismatch(&self, code: Code, concerns: Vec<Concern>) -> Review {
        let mismatch = concerns.iter().find(|one| matches!(one, Concern::SignerDiffers | Concern::FacilityDiffers));
        let refuse = |concern: &Concern| refusal(code, *concern, "the setting `refuse_mismatch` is on".to_owned());
        Review { refusal: mismatch.filter(|_| self.config.refuse_mismatch).map(refuse), concerns }
    }
}

fn refusal(code: Code, concern: Concern, detail: String) -> ErrorBody {
    let [_, ja, en] = concern.texts();
    ErrorBody::with_detail(code, detail).with_message((ja, en))
}
