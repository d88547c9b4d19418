//! The assessment report, without I/O, and the plots and times that other pages share.
//!
//! 1. The desk reads [`facts`] from the sites.
//! 2. [`SignedReport::new`] judges the criteria from them.
//! 3. The preparer, the custodian, the CA and the meeting sign in turn: [`SignedReport::draft`], then [`SignedReport::add`].
//! 4. [`SignedReport::to_html`] and [`SignedReport::to_json`] write the file, and [`verify`] checks it.
//!
//! # Compatibility
//! Signatures cover the JSON of a report, and [`verify`] renders that again to compare it with the page. So a release
//! freezes the serialized types (also those of other crates among them), the rules for attestations, and the page
//! in `page`; changing any of them takes a new format beside this one. The reports in `fixtures` enforce this.
//!
//! The criteria, the wording of findings and the program's version are data in the file, and may change freely. So may
//! [`plot`] and [`japan_time`], which the page does not use.

mod annex;
mod answers;
mod attestation;
mod criteria;
pub mod facts;
mod file;
mod page;
mod party;
pub mod plot;
mod questions;
mod report;
#[cfg(test)]
mod tests;
mod time;
mod verdict_page;
mod verification;

pub use annex::ANNEX_HEADER;
pub use answers::{
    ANSWERS_BYTES_MAX, Answer, Answers, AnswersError, Deviation, NAME_CHARACTERS_MAX, Opinion, STATEMENT_CHARACTERS_MAX,
};
pub use attestation::{Attestation, AttestationBody, ChainError};
pub use criteria::{Criterion, Finding, Outcome, Part, Status};
pub use file::{Form, REPORT_BYTES_MAX, ReadError, is_newer_format, is_report};
pub use party::Party;
pub use questions::answers_template;
pub use report::{Report, SignedReport, Tally};
pub use time::{Period, PeriodError, duration, japan_time};
pub use verification::{Check, ReportVerdict, Verification, verify, verify_with_roster};
