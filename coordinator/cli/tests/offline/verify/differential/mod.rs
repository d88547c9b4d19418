//! In random hierarchies, the verdict is OpenSSL's but for the stated [`Rule`]s, whatever the order of the files.
//!
//! `PROPTEST_CASES` sets the number of seeds. With `--nocapture`, the test prints how often each class of case occurred.

mod hierarchy;
mod programs;
mod rules;

use std::collections::{BTreeMap, BTreeSet};

use anyhow::{Context as _, ensure};
use warifu_testkit::{Dice, SeedTree};

use self::hierarchy::Hierarchy;
use self::programs::Programs;
use self::rules::{EXPIRED, Findings, NO_CRL, NO_POLICY, PATH_TOO_LONG, REVOKED, Rule, STALE_CRL, Verdict};

const CASES: u64 = 10;
/// Seeds for the classes that the first cases lack. After a change of the generator, take them from a long run.
const RARE_SEEDS: [u64; 13] = [12, 19, 45, 49, 59, 73, 141, 145, 154, 184, 194, 378, 893];

#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Class {
    /// Both programs give this verdict.
    Agreed(Verdict),
    /// They agree, and this is OpenSSL's only error.
    AgreedOnError(u32),
    /// The verdict would be another without this rule.
    DecidedBy(Rule),
}

#[test]
#[ignore = "needs openssl"]
#[expect(clippy::print_stdout, reason = "a long run reports what it covered")]
fn random_hierarchies_differ_from_openssl_only_by_stated_rules() {
    let cases = std::env::var("PROPTEST_CASES").map_or(CASES, |cases| cases.parse().unwrap());
    let (mut seen, mut failed) = (BTreeMap::<Class, Vec<u64>>::new(), Vec::new());
    for seed in BTreeSet::from_iter((0..cases).chain(RARE_SEEDS)) {
        let mut dice = SeedTree::new(seed).rng("hierarchy", 0);
        let hierarchy = Hierarchy::random(&mut dice);
        match compare(&hierarchy, &mut dice) {
            Ok(classes) => classes.into_iter().for_each(|class| seen.entry(class).or_default().push(seed)),
            Err(error) => {
                println!("seed {seed}: {error}\n  CRLs {:?}, policy {}", hierarchy.crls, hierarchy.requires_policy);
                hierarchy.certificates.iter().for_each(|one| println!("  {one:?}"));
                failed.push(seed);
            }
        }
    }
    for (class, seeds) in &seen {
        println!("{:5} {class:?}, first with seed {}", seeds.len(), seeds[0]);
    }
    assert!(failed.is_empty(), "these seeds failed: {failed:?}");
    let rules = Rule::OF_SEARCH.into_iter().chain(Rule::OF_JUDGEMENT).map(Class::DecidedBy);
    let errors = [NO_CRL, STALE_CRL, EXPIRED, REVOKED, PATH_TOO_LONG, NO_POLICY].map(Class::AgreedOnError);
    for class in rules.chain(errors).chain([Class::Agreed(Verdict::Passed)]) {
        assert!(seen.contains_key(&class), "no case is {class:?}; add one to RARE_SEEDS");
    }
}

fn compare(hierarchy: &Hierarchy, dice: &mut Dice) -> anyhow::Result<Vec<Class>> {
    let programs = Programs::new(hierarchy);
    let (report, again) = (programs.warifu(dice), programs.warifu(dice));
    ensure!(report == again, "the order of the files matters:\n{report}\n{again}");
    let verdict = match report["verdict"].as_str().context("the report has no verdict")? {
        "valid" => Verdict::Passed,
        "unverified" => Verdict::NotChecked,
        _ => Verdict::Failed,
    };
    let findings = Findings::new(hierarchy, &programs);
    let (expected, errors) = (findings.verdict(&Rule::OF_JUDGEMENT), &findings.on_all);
    ensure!(verdict == expected, "{verdict:?} instead of {expected:?}; OpenSSL has {errors:?}: {}", report["problem"]);

    let without = |rule: &Rule| Vec::from_iter(Rule::OF_JUDGEMENT.into_iter().filter(|other| other != rule));
    let deciding = Rule::OF_JUDGEMENT.into_iter().filter(|rule| findings.verdict(&without(rule)) != verdict);
    let mut classes = Vec::from_iter(deciding.map(Class::DecidedBy));
    let (of_openssl, of_best_path) = (Verdict::of(errors), findings.verdict(&[]));
    if of_openssl == verdict {
        classes.push(Class::Agreed(verdict));
        classes.extend((errors.len() == 1).then(|| Class::AgreedOnError(errors[0].0)));
    } else if of_openssl != of_best_path {
        let rule = findings.rule_of_search();
        let rule = rule.with_context(|| format!("no rule leads from OpenSSL's {errors:?} to {of_best_path:?}"))?;
        classes.extend((of_best_path == verdict).then_some(Class::DecidedBy(rule)));
    }
    Ok(classes)
}
