//! Programs of the weakened copy: tests that must fail, and the simulator. They are built once and run each in a
//! process of its own.

use std::collections::{BTreeMap, BTreeSet};
use std::io::BufReader;
use std::path::PathBuf;
use std::process::{Command, Stdio};
use std::time::Duration;

use anyhow::{Context as _, bail, ensure};
use cargo_metadata::{Message, TargetKind};
use warifu_testkit::Wait;

use super::tree::Tree;
use super::weakening::{Test, TestProgram, VARIABLE};

/// A test that takes longer hangs, as in .config/nextest.toml. A hang counts as detecting a weakening, so this must be
/// far more than any test needs on a busy machine.
const TEST_DEADLINE: Duration = Duration::from_secs(20 * 60);

/// The program that has the simulator, and tests with which cargo builds it.
const SIMULATOR: &str = "chaos";
const SIMULATOR_TESTS: &str = "fuzz";

#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) enum TestOutcome {
    Passed,
    /// What it printed.
    Failed(String),
    Hung,
}

pub(super) struct Programs {
    /// Each with the directory of its package.
    tests: BTreeMap<TestProgram, (PathBuf, PathBuf)>,
    simulator: Option<PathBuf>,
}

impl Programs {
    pub(super) fn build(tree: &Tree, wanted: &BTreeSet<TestProgram>, with_simulator: bool) -> anyhow::Result<Self> {
        let mut cargo = Command::new(std::env::var_os("CARGO").unwrap_or_else(|| "cargo".into()));
        cargo.current_dir(&tree.root).env("CARGO_TARGET_DIR", &tree.target).env("WARIFU_WEAKENED", "1");
        cargo.args(["test", "--profile=clusters", "--workspace", "--locked", "--no-default-features", "--no-run"]);
        cargo.arg("--message-format=json-render-diagnostics");
        if wanted.iter().any(|program| matches!(program, TestProgram::Library(_))) {
            cargo.arg("--lib");
        }
        let beside = wanted.iter().filter_map(|program| match program {
            TestProgram::Library(_) => None,
            TestProgram::Beside(_, target) => Some(target.as_str()),
        });
        let targets: BTreeSet<&str> = beside.chain(with_simulator.then_some(SIMULATOR_TESTS)).collect();
        cargo.args(targets.into_iter().flat_map(|target| ["--test", target]));
        let mut running = cargo.stdout(Stdio::piped()).spawn().context("cannot run cargo")?;
        let out = running.stdout.take().context("cargo has an output")?;
        let mut built = Self { tests: BTreeMap::new(), simulator: None };
        for message in Message::parse_stream(BufReader::new(out)) {
            let Message::CompilerArtifact(artifact) = message? else { continue };
            let Some(executable) = artifact.executable else { continue };
            let directory = artifact.manifest_path.parent().context("a manifest is in a directory")?;
            let (name, is_library) = (artifact.target.name.as_str(), artifact.target.is_kind(TargetKind::Lib));
            if !artifact.profile.test {
                if name == SIMULATOR {
                    built.simulator = Some(executable.into_std_path_buf());
                }
                continue;
            }
            let found = wanted.iter().find(|program| match program {
                TestProgram::Library(package) => is_library && name.replace('_', "-") == *package,
                TestProgram::Beside(package, target) => !is_library && name == target && directory.ends_with(package),
            });
            if let Some(program) = found {
                built.tests.insert(program.clone(), (executable.into(), directory.into()));
            }
        }
        ensure!(running.wait()?.success(), "the weakened copy cannot be built");
        if let Some(program) = wanted.iter().find(|program| !built.tests.contains_key(program)) {
            bail!("there is no test program {program:?}");
        }
        ensure!(!with_simulator || built.simulator.is_some(), "the simulator was not built");
        Ok(built)
    }

    /// Runs one test in a program that is weakened so, or not at all.
    pub(super) fn run(&self, test: &Test, weakening: Option<&str>) -> anyhow::Result<TestOutcome> {
        let (executable, directory) = self.tests.get(&test.program).context("every program that is named was built")?;
        let mut command = Command::new(executable);
        command
            .args([&test.name, "--exact", "--include-ignored"])
            .current_dir(directory)
            .env("CARGO_MANIFEST_DIR", directory);
        command.env_remove(VARIABLE).envs(weakening.map(|weakening| (VARIABLE, weakening)));
        let out = tempfile::NamedTempFile::new()?;
        let mut running = command.stdin(Stdio::null()).stdout(out.reopen()?).stderr(Stdio::null()).spawn()?;
        let wait = Wait::at_most(TEST_DEADLINE).every(Duration::from_millis(10));
        let Ok(status) = wait.block_until("the test", &mut || running.try_wait().transpose()) else {
            running.kill()?;
            running.wait()?;
            return Ok(TestOutcome::Hung);
        };
        let text = String::from_utf8_lossy(&std::fs::read(out.path())?).into_owned();
        ensure!(text.contains("running 1 test\n"), "there is no test {}", test.describe());
        Ok(if status?.success() { TestOutcome::Passed } else { TestOutcome::Failed(text) })
    }

    /// The simulator, weakened so or not at all.
    pub(super) fn simulator(&self, weakening: Option<&str>) -> anyhow::Result<Command> {
        let mut command = Command::new(self.simulator.as_ref().context("the simulator was built")?);
        command.arg("simulate");
        command.env_remove(VARIABLE).envs(weakening.map(|weakening| (VARIABLE, weakening)));
        Ok(command)
    }
}
