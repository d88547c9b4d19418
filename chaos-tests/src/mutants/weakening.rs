//! The definition of a weakening, and of the seeds or tests that must detect it.

use std::path::{Path, PathBuf};

use anyhow::{Context as _, ensure};
use clap::ValueEnum as _;
use serde::Deserialize;

use warifu_simulator::Focus;

/// Environment variable by which a process of the weakened copy is told which weakening is on.
pub(super) const VARIABLE: &str = "WARIFU_MUTANT";

/// What stands in a replacement for "this weakening is on".
const SWITCH: &str = "WEAKENED";

#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Weakening {
    /// Name of its file.
    #[serde(skip)]
    pub(super) name: String,
    pub(super) about: String,
    /// Tests that must fail.
    pub(super) tests: Vec<Test>,
    /// Seeds of the simulator that must notice it too.
    pub(super) seeds: Option<BySeeds>,
    #[serde(rename = "change")]
    pub(super) changes: Vec<Change>,
}

#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Change {
    /// Path in the workspace.
    pub(super) file: PathBuf,
    /// What stands there, once.
    pub(super) find: String,
    /// What stands there instead; `WEAKENED` says whether the weakening is on.
    pub(super) replace: String,
}

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct BySeeds {
    pub(super) focus: SeedFocus,
    /// The invariant that breaks: nothing else that breaks counts. Any, where that is to be found out.
    pub(super) invariant: Option<String>,
}

/// [`Focus`], as the simulator's command line has it.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Deserialize)]
#[serde(try_from = "String")]
pub(super) struct SeedFocus(pub(super) Focus);

impl TryFrom<String> for SeedFocus {
    type Error = String;

    fn try_from(name: String) -> Result<Self, String> {
        Focus::from_str(&name, false).map(Self)
    }
}

/// One test: its program, and its name with the modules that it is in.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug, Deserialize)]
#[serde(try_from = "String")]
pub(super) struct Test {
    pub(super) program: TestProgram,
    pub(super) name: String,
}

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(super) enum TestProgram {
    /// Those inside a library: the package.
    Library(String),
    /// Those beside it: the package's directory and the target.
    Beside(String, String),
}

impl TryFrom<String> for Test {
    type Error = String;

    fn try_from(text: String) -> Result<Self, String> {
        let (program, name) =
            text.split_once(' ').ok_or_else(|| format!("{text}: a test must be given as a program and a name"))?;
        let program = match program.split_once("/tests/") {
            Some((directory, target)) => TestProgram::Beside(directory.to_owned(), target.to_owned()),
            None => TestProgram::Library(program.to_owned()),
        };
        Ok(Self { program, name: name.to_owned() })
    }
}

impl Test {
    pub(super) fn describe(&self) -> String {
        match &self.program {
            TestProgram::Library(package) => format!("{package} {}", self.name),
            TestProgram::Beside(directory, target) => format!("{directory}/tests/{target} {}", self.name),
        }
    }
}

impl Change {
    /// The replacement, as source that compiles anywhere: it needs nothing but the standard library.
    pub(super) fn source(&self, weakening: &str) -> String {
        let switch = format!(
            "std::convert::identity({{ static ON: std::sync::OnceLock<bool> = std::sync::OnceLock::new(); \
             *ON.get_or_init(|| std::env::var(\"{VARIABLE}\").is_ok_and(|on| on == \"{weakening}\")) }})"
        );
        self.replace.replace(SWITCH, &switch)
    }
}

/// The workspace that this program was built in.
pub(super) fn workspace() -> &'static Path {
    Path::new(env!("CARGO_MANIFEST_DIR")).parent().expect("this package is in the workspace's directory")
}

fn read(path: &Path) -> anyhow::Result<Weakening> {
    let text = std::fs::read_to_string(path).with_context(|| format!("cannot read {}", path.display()))?;
    let mut weakening: Weakening =
        toml::from_str(&text).with_context(|| format!("{} is not a valid weakening", path.display()))?;
    weakening.name = path.file_stem().and_then(|name| name.to_str()).context("a name in UTF-8")?.to_owned();
    let has_switch = weakening.changes.iter().all(|change| change.replace.contains(SWITCH));
    ensure!(
        has_switch && !weakening.changes.is_empty(),
        "{}: a replacement without {SWITCH} is always on",
        weakening.name
    );
    Ok(weakening)
}

/// Reads the change of `.ci/trials/unsettled`, under which tests must pass.
pub(super) fn read_unsettled() -> anyhow::Result<Weakening> {
    read(&workspace().join("chaos-tests/unsettled.toml"))
}

pub(super) fn read_all() -> anyhow::Result<Vec<Weakening>> {
    let directory = workspace().join("chaos-tests/weakenings");
    let mut all = Vec::new();
    for entry in std::fs::read_dir(&directory).with_context(|| format!("cannot read {}", directory.display()))? {
        let weakening = read(&entry?.path())?;
        ensure!(
            weakening.seeds.is_some() || !weakening.tests.is_empty(),
            "no seeds or tests are named to detect {}",
            weakening.name
        );
        all.push(weakening);
    }
    all.sort_by(|one, other| one.name.cmp(&other.name));
    Ok(all)
}

#[cfg(test)]
mod tests {
    use super::*;
    use warifu_simulator::invariants::Invariants;

    #[test]
    fn what_is_to_notice_a_weakening_is_a_test_that_there_is_or_an_invariant() {
        let all = read_all().expect("weakenings");
        assert!(all.len() > 60, "{} weakenings", all.len());
        let tests = tests_in(workspace());
        for weakening in &all {
            for test in &weakening.tests {
                let name = test.name.rsplit("::").next().unwrap_or_default();
                assert!(
                    tests.contains(&format!("fn {name}(")),
                    "{}: there is no test {}",
                    weakening.name,
                    test.describe()
                );
            }
        }
        let invariants: Vec<&str> = all.iter().filter_map(|one| one.seeds.as_ref()?.invariant.as_deref()).collect();
        assert!(
            !invariants.is_empty() && invariants.iter().all(|invariant| Invariants::names().contains(invariant)),
            "{invariants:?}"
        );
    }

    /// The sources that have tests, as one text.
    fn tests_in(directory: &Path) -> String {
        let mut text = String::new();
        for entry in std::fs::read_dir(directory).expect("a directory").flatten() {
            let (path, name) = (entry.path(), entry.file_name());
            if path.is_dir() && name != "target" && !name.to_string_lossy().starts_with('.') {
                text.push_str(&tests_in(&path));
            } else if path.extension().is_some_and(|extension| extension == "rs") {
                text.push_str(&std::fs::read_to_string(&path).expect("a source"));
            }
        }
        text
    }

    #[test]
    fn test_reference_parses_into_program_with_name() {
        let test = |text: &str| Test::try_from(text.to_owned());
        let library = test("warifu-core signer::tests::one").expect("a test");
        assert_eq!(library.program, TestProgram::Library("warifu-core".to_owned()));
        let beside = test("node/core/tests/registry orders::one").expect("a test");
        assert_eq!(beside.program, TestProgram::Beside("node/core".to_owned(), "registry".to_owned()));
        assert_eq!(beside.describe(), "node/core/tests/registry orders::one");
        assert!(test("no-name").is_err());
    }
}
