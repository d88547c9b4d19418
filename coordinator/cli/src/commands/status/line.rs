//! One statement of the status.

use std::fmt;

use super::runbooks;

/// A line with a runbook is a finding: somebody has to act.
#[derive(Debug, serde::Serialize)]
pub(super) struct Line {
    pub(super) text: String,
    /// The file's name in `runbooks`, without `.md`.
    pub(super) runbook: Option<String>,
}

impl Line {
    pub(super) fn plain(text: impl Into<String>) -> Self {
        Self { text: text.into(), runbook: None }
    }

    pub(super) fn finding(text: impl Into<String>, runbook: &str) -> Self {
        Self { text: text.into(), runbook: Some(runbook.to_owned()) }
    }

    pub(super) fn finding_if(is_finding: bool, text: impl Into<String>, runbook: &str) -> Self {
        if is_finding { Self::finding(text, runbook) } else { Self::plain(text) }
    }

    /// Returns the finding for a text that quotes a node or a coordinator.
    pub(super) fn of_reason(text: String) -> Self {
        let runbook = runbooks::for_reason(&text).to_owned();
        Self { text, runbook: Some(runbook) }
    }
}

impl fmt::Display for Line {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.runbook.as_deref() {
            Some(runbook) if runbooks::named_in(&self.text) != Some(runbook) => {
                write!(f, "{}; see runbooks/{runbook}.md", self.text.trim_end_matches('.'))
            }
            Some(_) | None => f.write_str(&self.text),
        }
    }
}
