//! Snapshots of every `--help` page. `UPDATE_EXPECT=1 cargo test -p warifu help` rewrites them.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::Path;
use std::process::Command;

use expect_test::expect_file;

/// The daemons, which `warifu` embeds as hidden commands.
const DAEMONS: [&str; 2] = ["__node", "__coordinator"];
/// The snapshot of the groups of options that several commands have.
const SHARED: &str = "shared-options.txt";

#[test]
fn every_help_page_matches_its_snapshot() {
    let directory = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/help");
    let top = page(&[]);
    let mut snapshots = vec![("warifu.txt".to_owned(), top.clone())];
    for noun in subcommands(&top).chain(DAEMONS) {
        snapshots.push((format!("{}.txt", noun.trim_start_matches('_')), pages(&[noun])));
    }
    let shared = take_shared_groups(&mut snapshots);
    snapshots.push((SHARED.to_owned(), shared));
    for (name, text) in &snapshots {
        expect_file![directory.join(name)].assert_eq(text);
    }
    let files = fs::read_dir(&directory).expect("the snapshots' directory");
    let files: BTreeSet<_> = files.map(|file| file.expect("an entry").file_name()).collect();
    assert_eq!(files, snapshots.into_iter().map(|(name, _)| name.into()).collect(), "a snapshot has no command");
}

#[test]
fn every_command_is_in_one_group() {
    let program = warifu::command();
    let visible = program.get_subcommands().filter(|command| !command.is_hide_set());
    let mut names = Vec::from_iter(visible.map(|command| command.get_name()));
    let top = page(&[]);
    let mut listed = Vec::from_iter(subcommands(&top));
    names.sort_unstable();
    listed.sort_unstable();
    assert_eq!(listed, names, "the groups are in src/help.rs");
}

/// Replaces each group of options that several pages show alike by a reference, and returns those groups. A change to such
/// an option is then reviewed once.
fn take_shared_groups(snapshots: &mut [(String, String)]) -> String {
    let is_group = |part: &&str| {
        part.lines().next().is_some_and(|heading| heading.ends_with(" options:") || heading.starts_with("Options for "))
    };
    let mut counts = BTreeMap::<String, usize>::new();
    for group in snapshots.iter().flat_map(|(_, text)| text.split("\n\n")).filter(is_group) {
        *counts.entry(group.to_owned()).or_default() += 1;
    }
    let (mut shared, mut variants) = (String::new(), BTreeMap::<&str, usize>::new());
    for (group, _) in counts.iter().filter(|(_, count)| **count > 1) {
        let (heading, options) = group.split_once('\n').expect("a group has options");
        let variant = variants.entry(heading).and_modify(|number| *number += 1).or_insert(1);
        shared += &format!("{heading} [{variant}]\n{options}\n\n");
        for (_, text) in snapshots.iter_mut() {
            *text = text.replace(&format!("\n{group}\n\n"), &format!("\n{heading} [{variant}] in {SHARED}\n\n"));
        }
    }
    shared
}

/// The pages of a command and of all commands under it.
fn pages(command: &[&str]) -> String {
    let own = page(command);
    let below: String = subcommands(&own).map(|name| pages(&[command, &[name]].concat())).collect();
    own + &below
}

fn page(command: &[&str]) -> String {
    // Help shows the values of environment variables.
    let output = Command::new(env!("CARGO_BIN_EXE_warifu")).args(command).arg("--help").env_clear().output();
    let text = String::from_utf8(output.expect("warifu runs").stdout).expect("help is UTF-8");
    assert!(text.contains("Usage:"), "{command:?} has no help");
    let lines: String = text.lines().map(|line| format!("{}\n", line.trim_end())).collect();
    format!("$ {}\n{lines}\n", [&["warifu"], command, &["--help"]].concat().join(" "))
}

fn subcommands(page: &str) -> impl Iterator<Item = &str> {
    let lists = page.split("\n\n").filter(|part| part.starts_with("Commands:") || part.starts_with("Commands for "));
    let lines = lists.flat_map(str::lines);
    lines.filter_map(|line| line.strip_prefix("  ")?.split(' ').next()).filter(|name| !["", "help"].contains(name))
}
