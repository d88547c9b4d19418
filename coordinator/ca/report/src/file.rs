//! The two forms of a report file. The page embeds the JSON form, and must be exactly its rendering.

use serde_json::Value;
use warifu_protocol::text;

use crate::page::{v1, v2, v3, v4};
use crate::report::SignedReport;

/// The largest file that is read. It has room for a year with 1,600,000 bindings and 160,000 revoked and destroyed keys.
pub const REPORT_BYTES_MAX: usize = 2 * 1024 * 1024 * 1024;

/// Both forms name their format within this many bytes, also in UTF-16.
const HEAD_BYTES: usize = 1024;

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Form {
    Html,
    Json,
}

/// A file is not an intact report.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ReadError {
    #[error("the file has more than {REPORT_BYTES_MAX} bytes, so it is not a report")]
    TooLarge,
    #[error("the file is not an assessment report; use the HTML or JSON file that was written, not a PDF of it")]
    NotAReport,
    #[error("the report has the format `{format}`, which this program does not know; upgrade it")]
    UnknownFormat { format: String },
    #[error("the report is incomplete or damaged: {reason}")]
    Malformed { reason: String },
    #[error("the report has fields that no signature covers")]
    ForeignFields,
    #[error(
        "line {line} of the page is not what the report's data say: the file was edited, or saved again by a browser; \
         get the original file"
    )]
    PageDiffers { line: usize },
}

/// Returns true if a file claims to be a report.
#[must_use]
pub fn is_report(bytes: &[u8]) -> bool {
    claimed_format(bytes).is_some()
}

/// Returns true if `found` names a later version of the format `newest`, as `warifu-report-v3` does of
/// `warifu-report-v2`.
#[must_use]
pub fn is_newer_format(found: &str, newest: &str) -> bool {
    fn split(name: &str) -> Option<(&str, u32)> {
        let (family, version) = name.rsplit_once("-v")?;
        Some((family, version.parse().ok()?))
    }
    split(found).zip(split(newest)).is_some_and(|(found, newest)| found.0 == newest.0 && found.1 > newest.1)
}

fn claimed_format(bytes: &[u8]) -> Option<String> {
    let head: Vec<u8> = bytes.iter().take(HEAD_BYTES).copied().filter(|byte| *byte != 0).collect();
    let head = String::from_utf8_lossy(&head);
    head.split('"').skip(1).find(|quoted| quoted.starts_with("warifu-report-v")).map(str::to_owned)
}

impl SignedReport {
    /// Renders one self-contained page, in both languages.
    #[must_use]
    pub fn to_html(&self) -> String {
        let edition = if self.report.format() == v2::FORMAT { v2::EDITION } else { v3::EDITION };
        match (&self.report.facts.supplement, self.report.facts.addendum()) {
            (Some(more), Some(addendum)) => v4::render(self, more, addendum),
            (Some(more), None) => v2::render(self, more, &edition),
            (None, _) => v1::render(self),
        }
    }

    /// Returns the JSON form.
    ///
    /// # Panics
    /// Never: a report has no map whose keys are not text.
    #[must_use]
    pub fn to_json(&self) -> String {
        serde_json::to_string_pretty(self).expect("a report serializes to JSON") + "\n"
    }

    /// Reads either form, with any line endings. It checks that a page shows its data, but checks no signature.
    pub fn read(bytes: &[u8]) -> Result<(Self, Form), ReadError> {
        if bytes.len() > REPORT_BYTES_MAX {
            return Err(ReadError::TooLarge);
        }
        // A newer page may keep its data in another place, so only its head is read.
        let format = claimed_format(bytes).ok_or(ReadError::NotAReport)?;
        if is_newer_format(&format, v4::FORMAT) {
            return Err(ReadError::UnknownFormat { format });
        }
        let text = text::decode(bytes).ok_or_else(|| malformed(text::NO_TEXT))?;
        if text.trim_start().starts_with('{') {
            return Ok((Self::from_json(&text)?, Form::Json));
        }
        let data = text.split_once(v1::DATA_START).and_then(|(_, rest)| rest.split_once(v1::DATA_END));
        let signed = Self::from_json(data.ok_or_else(|| malformed("the page has no data"))?.0)?;
        let expected = signed.to_html();
        let (mut found, mut expected) = (text.trim_end().lines(), expected.trim_end().lines());
        for line in 1.. {
            match (found.next(), expected.next()) {
                (None, None) => break,
                (found, expected) if found == expected => {}
                _ => return Err(ReadError::PageDiffers { line }),
            }
        }
        Ok((signed, Form::Html))
    }

    fn from_json(json: &str) -> Result<Self, ReadError> {
        let found: Value = serde_json::from_str(json).map_err(malformed)?;
        let format = found["format"].as_str().ok_or(ReadError::NotAReport)?;
        if ![v1::FORMAT, v2::FORMAT, v3::FORMAT, v4::FORMAT].contains(&format) {
            return Err(malformed(format!("its data claim the format `{format:.64}`")));
        }
        // Parsing the text again refuses a field that occurs twice, of which a `Value` keeps one.
        let mut signed: Self = serde_json::from_str(json).map_err(malformed)?;
        if format != signed.report.format() || serde_json::to_value(&signed).map_err(malformed)? != found {
            return Err(ReadError::ForeignFields);
        }
        signed.report.facts.cluster.strict = signed.report.facts.strict_roster().map(|strict| strict.strictness);
        signed.report.facts.cluster.status_sources = signed.report.facts.status_sources().to_vec();
        signed.report.facts.cluster.names =
            signed.report.facts.supplement.as_ref().map(|more| more.names.clone()).unwrap_or_default();
        Ok(signed)
    }
}

fn malformed(reason: impl ToString) -> ReadError {
    ReadError::Malformed { reason: reason.to_string() }
}
