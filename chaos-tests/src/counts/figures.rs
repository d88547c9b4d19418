//! The stored figures, and their comparison with those of a run.

use std::collections::BTreeMap;
use std::fmt::{self, Write as _};
use std::path::Path;

use anyhow::{Context as _, ensure};
use serde::Serialize;

use crate::command::Outcome;

const GROWTH_PERCENT_MAX: f64 = 5.0;
const HEADER: &str = "# Written by `chaos counts --update` from a release build. See \"Counts\" in README.md.\n";

/// What one operation costs one daemon, by unit.
pub(super) type Counts = BTreeMap<String, f64>;
/// By the daemon's role.
pub(super) type Roles = BTreeMap<String, Counts>;
/// By operation.
pub(super) type Figures = BTreeMap<String, Roles>;

/// Reads the stored figures. For an update the file may be new, but its directory must be writable.
pub(super) fn load(file: &Path, for_update: bool) -> anyhow::Result<Figures> {
    let cannot = |verb| format!("cannot {verb} {}; run from the repository's root, or pass --figures", file.display());
    if for_update {
        warifu_client::files::check_place(file).with_context(|| cannot("write"))?;
    }
    if !file.exists() {
        ensure!(for_update, cannot("find"));
        return Ok(Figures::new());
    }
    let read = || anyhow::Ok(toml::from_str::<Figures>(&std::fs::read_to_string(file)?)?);
    read().with_context(|| format!("cannot read {}", file.display()))
}

pub(super) fn store(file: &Path, figures: &Figures) -> anyhow::Result<()> {
    let mut text = HEADER.to_owned();
    for (operation, roles) in figures {
        writeln!(text, "\n[{operation}]")?;
        for (role, counts) in roles {
            let fields = Vec::from_iter(counts.iter().map(|(unit, count)| format!("{unit} = {count}")));
            writeln!(text, "{role} = {{ {} }}", fields.join(", "))?;
        }
    }
    Ok(warifu_client::files::replace(file, text.as_bytes(), 0o644)?)
}

/// Each figure that is stored or was measured, by its full name.
#[derive(Debug, Serialize)]
pub(crate) struct Report {
    figures: BTreeMap<String, Compared>,
    /// The operations that were neither counted nor compared.
    left_out: Vec<String>,
    /// Whether the measured figures have since replaced the stored ones.
    pub(super) updated: bool,
}

#[derive(Debug, Default, Serialize)]
struct Compared {
    stored: Option<f64>,
    measured: Option<f64>,
}

fn named(figures: &Figures) -> Vec<(String, f64)> {
    let mut all = Vec::new();
    for (operation, roles) in figures {
        for (role, counts) in roles {
            all.extend(counts.iter().map(|(unit, count)| (format!("{operation}.{role}.{unit}"), *count)));
        }
    }
    all
}

impl Report {
    pub(super) fn new(mut stored: Figures, measured: &Figures, left_out: Vec<String>) -> Self {
        stored.retain(|operation, _| !left_out.contains(operation));
        let mut figures = BTreeMap::<String, Compared>::new();
        for (name, count) in named(&stored) {
            figures.entry(name).or_default().stored = Some(count);
        }
        for (name, count) in named(measured) {
            figures.entry(name).or_default().measured = Some(count);
        }
        Self { figures, left_out, updated: false }
    }
}

impl Compared {
    fn fault(&self) -> Option<&'static str> {
        let Some(stored) = self.stored.filter(|stored| stored.is_finite()) else { return Some("NOT STORED") };
        let Some(measured) = self.measured else { return Some("NOT MEASURED") };
        if 100.0 * measured <= (100.0 + GROWTH_PERCENT_MAX) * stored { None } else { Some("GROWN") }
    }
}

impl Outcome for Report {
    fn passes(&self) -> bool {
        self.updated || (!self.figures.is_empty() && self.figures.values().all(|figure| figure.fault().is_none()))
    }
}

impl fmt::Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let shown = |count: Option<f64>| count.map_or_else(|| "-".to_owned(), |count| count.to_string());
        writeln!(f, "{:<42}{:>13}{:>13}", "counts", "measured", "stored")?;
        for (name, figure) in &self.figures {
            write!(f, "  {name:<40}{:>13}{:>13}", shown(figure.measured), shown(figure.stored))?;
            if let Some((measured, stored)) = figure.measured.zip(figure.stored.filter(|stored| *stored > 0.0)) {
                write!(f, "{:>+8.1} %", 100.0 * (measured / stored - 1.0))?;
            }
            figure.fault().iter().try_for_each(|fault| write!(f, "  {fault}"))?;
            writeln!(f)?;
        }
        if !self.left_out.is_empty() {
            writeln!(f, "Not counted: {}", self.left_out.join(", "))?;
        }
        if self.updated {
            write!(f, "UPDATED: the measured figures have replaced the stored ones")
        } else if self.passes() {
            write!(f, "PASS: no counted figure has grown by more than {GROWTH_PERCENT_MAX} %")
        } else {
            write!(f, "FAIL: every figure must be measured, and at most {GROWTH_PERCENT_MAX} % above a stored one. ")?;
            write!(f, "Find a cause with --profiles, or accept a change with --update.")
        }
    }
}

#[cfg(test)]
mod tests {
    use clap::Parser as _;

    use super::*;
    use crate::counts::Options;

    fn figures(counts: &str) -> Figures {
        toml::from_str(&format!("login.leader = {{ {counts} }}")).expect("figures")
    }

    fn passes(stored: &str, measured: &str) -> bool {
        Report::new(figures(stored), &figures(measured), Vec::new()).passes()
    }

    #[test]
    fn only_an_operation_that_was_left_out_may_go_unmeasured() {
        let stored: Figures = toml::from_str("login.leader.bytes = 1\ncandidates.node.bytes = 1").expect("figures");
        for (arguments, expected) in
            [("", false), ("--only login,candidates", false), ("--only login", true), ("--program old", true)]
        {
            let options = Options::parse_from(format!("counts {arguments}").split_whitespace());
            let report = Report::new(stored.clone(), &figures("bytes = 1"), options.left_out());
            assert_eq!(report.passes(), expected, "{arguments}");
        }
    }

    #[test]
    fn each_figure_may_fall_or_grow_by_a_twentieth() {
        let stored = "bytes = 1000, flushes = 0";
        assert!(passes(stored, "bytes = 1050, flushes = 0"));
        assert!(passes(stored, "bytes = 10, flushes = 0"));
        assert!(!passes(stored, "bytes = 1051, flushes = 0"));
        assert!(!passes(stored, "bytes = 10, flushes = 0.01"));
    }

    #[test]
    fn a_figure_that_either_side_lacks_is_no_pass() {
        assert!(!passes("bytes = 1, flushes = 0", "bytes = 1"));
        assert!(!passes("bytes = 1", "bytes = 1, flushes = 0"));
        assert!(!passes("bytes = 1", "bytes = nan"));
        assert!(!passes("bytes = inf", "bytes = 1"));
        assert!(!passes("", ""));
    }

    #[test]
    fn stored_figures_are_read_back() {
        let directory = tempfile::tempdir().expect("a directory");
        let file = directory.path().join("counts.toml");
        assert!(load(&file, true).expect("no file").is_empty());
        let written = figures("instructions = 12345678901, flushes = 0.031");
        store(&file, &written).expect("written");
        assert_eq!(load(&file, false).expect("read"), written);
    }
}
