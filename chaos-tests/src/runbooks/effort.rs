//! Counts the commands that each person types to create a cluster, and those of a recovery.

use std::collections::BTreeMap;
use std::path::Path;

use anyhow::{Context as _, ensure};

use super::documents::commands;
use super::walk::Walk;

/// The directory, among the files that people carry, in which each person has a directory of their own.
pub(super) const DIRECTORIES: &str = "own";
/// The person who writes the checklists, and whose own checklist has no commands.
const ORGANISER: &str = "organiser";
const ADMINISTRATOR_COMMANDS_MAX: usize = 5;
const OFFICER_COMMANDS_MAX: usize = 3;
const RECOVERY_DOCUMENT: &str = "deploy/runbooks/recover.md";
/// Four at each of five sites, three at a coordinator, and six at the desk. The walk fails with more.
const RECOVERY_COMMANDS_MAX: usize = 29;

/// Each person's command lines, in order.
#[derive(Debug)]
pub(super) struct Effort(BTreeMap<String, Vec<String>>);

impl Effort {
    /// Collects the commands from the first step that names people to the last.
    ///
    /// # Errors
    /// Fails if a command among them is nobody's, or if somebody has too many.
    pub(super) fn of(walks: &[Walk]) -> anyhow::Result<Self> {
        let steps: Vec<_> = walks.iter().flat_map(|walk| &walk.steps).collect();
        let first = steps.iter().position(|(_, step)| step.by.is_some()).context("no step names people")?;
        let last = steps.iter().rposition(|(_, step)| step.by.is_some()).unwrap_or(first);
        let mut lines = BTreeMap::<String, Vec<String>>::new();
        for (written, step) in &steps[first..=last] {
            let Some(written) = written else { continue };
            let people = step.by.as_ref().with_context(|| format!("line {written} is counted for nobody"))?;
            for who in people.split(' ') {
                lines.entry(who.to_owned()).or_default().push(step.typed(written, who)?);
            }
        }
        for (who, lines) in &lines {
            let is_officer = lines.iter().any(|line| line.starts_with("warifu officer new-key"));
            let most = if is_officer { OFFICER_COMMANDS_MAX } else { ADMINISTRATOR_COMMANDS_MAX };
            ensure!(count(lines) <= most, "{who} types {} commands, and {most} are allowed", count(lines));
        }
        Ok(Self(lines))
    }

    pub(super) fn counts(&self) -> BTreeMap<String, usize> {
        self.0.iter().map(|(who, lines)| (who.clone(), count(lines))).collect()
    }

    /// Checks that each checklist has exactly the commands that its owner typed from the manual.
    pub(super) fn compare(&self, people: &Path) -> anyhow::Result<()> {
        for (who, typed) in self.0.iter().filter(|(who, _)| *who != ORGANISER) {
            let file = people.join(DIRECTORIES).join(who).join("checklist.md");
            let text = std::fs::read_to_string(file).with_context(|| format!("the checklist of {who}"))?;
            let listed: Vec<String> = commands(&text, &warifu::command()).into_iter().map(|one| one.text).collect();
            ensure!(listed == *typed, "the checklist of {who} has {listed:#?}, and the manual has {typed:#?}");
        }
        Ok(())
    }
}

/// Counts the commands of the first recovery, from the offers to `warifu status`, once for each machine that types them.
///
/// # Errors
/// Fails if they are too many, or if an instruction among them is only prose and so escapes the count.
pub(super) fn of_recovery(walks: &[Walk]) -> anyhow::Result<usize> {
    let walk = walks.iter().find(|walk| walk.document == RECOVERY_DOCUMENT).context("no steps recover the cluster")?;
    let steps = walk
        .steps
        .iter()
        .skip_while(|(written, _)| written.as_ref().is_none_or(|one| !one.text.contains("recover offer")));
    let mut total = 0;
    for (written, step) in steps {
        let written = written.as_ref().context("a step of the recovery has no command in the manual")?;
        let machines = step.at.as_ref().with_context(|| format!("line {written} is counted for no machine"))?;
        total += machines.split(' ').count() * count(std::slice::from_ref(&written.text));
        if written.text == "warifu status" {
            break;
        }
    }
    ensure!(
        total <= RECOVERY_COMMANDS_MAX,
        "a recovery takes {total} commands, and {RECOVERY_COMMANDS_MAX} are allowed"
    );
    Ok(total)
}

/// Commands that are chained on one line count separately.
fn count(lines: &[String]) -> usize {
    lines.iter().flat_map(|line| line.split(['&', '|', ';'])).filter(|part| !part.trim().is_empty()).count()
}

#[cfg(test)]
mod tests {
    use super::super::documents::Written;
    use super::super::walk::{REPOSITORY, Step, read};
    use super::*;

    #[test]
    fn manual_stays_within_command_budget_per_role() {
        let walks = read(Path::new(REPOSITORY)).expect("the documents match their steps");
        let counts = Effort::of(&walks).expect("few enough").counts();
        let people = ["organiser", "site-5", "coordinator-1", "so-3", "clinic"];
        assert_eq!(people.map(|who| counts[who]), [5, 5, 5, 3, 3], "the table in deploy/README.md has these numbers");
        assert_eq!(counts.values().sum::<usize>(), 64, "the total must not grow; an auditor adds three");
    }

    #[test]
    fn recovery_is_limited_to_29_commands() {
        let mut walks = read(Path::new(REPOSITORY)).expect("the documents match their steps");
        walks.retain(|walk| walk.document == RECOVERY_DOCUMENT);
        assert_eq!(of_recovery(&walks).expect("few enough"), 29);

        let place =
            walks[0].steps.iter().position(|(_, step)| step.command.as_deref() == Some("warifu recover finish"));
        let place = place.expect("the desk finishes the plan");
        let finish = walks[0].steps[place].clone();
        for (added, words) in [(finish, "takes 30 commands"), ((None, Step::default()), "has no command")] {
            walks[0].steps.insert(place, added);
            let error = of_recovery(&walks).expect_err(words).to_string();
            assert!(error.contains(words), "{error}");
        }
    }

    #[test]
    fn excess_or_uncounted_commands_are_reported() {
        type Line = (&'static str, Option<&'static str>);
        let rows: [(&[Line], &str); 3] = [
            (&[("a && b; c | d", Some("site-1")), ("e || f", Some("site-1"))], "site-1 types 6 commands"),
            (&[("warifu officer new-key; b; c; d", Some("op-1"))], "op-1 types 4 commands"),
            (&[("a", Some("op-1")), ("b", None), ("c", Some("op-1"))], "`b` is counted for nobody"),
        ];
        for (lines, words) in rows {
            let step = |&(text, by): &Line| {
                let written = Written { line: 1, text: text.to_owned(), in_block: true };
                (Some(written), Step { by: by.map(str::to_owned), ..Step::default() })
            };
            let walk = Walk { document: String::new(), steps: lines.iter().map(step).collect() };
            let error = Effort::of(&[walk]).expect_err(words).to_string();
            assert!(error.contains(words), "{error}");
        }
    }
}
