//! The released enums and structs keep their shape, so that a caller's exhaustive `match` or struct literal compiles.
//!
//! cargo-semver-checks does not see the types of `warifu-protocol`, so this test reads the sources, as rustfmt lays them
//! out. It covers each type that this crate names, and each that their public fields lead to.

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;

const CRATE: &str = env!("CARGO_MANIFEST_DIR");

/// A caller sees a variant with this attribute only after asking for the feature.
const OPT_IN: &str = "#[cfg(feature = \"version-";

struct Definition {
    name: String,
    /// The variants or public fields, without attributes, module paths and white space.
    members: Vec<String>,
    /// A caller cannot list all members, so more may come.
    is_open: bool,
}

/// Returns the code below a path, without comments and unit tests.
fn code(path: &Path) -> String {
    // This crate does not enable the transport between nodes, whose types share names with others.
    if path.ends_with("protocol/src/transport") {
        return String::new();
    }
    if let Ok(entries) = fs::read_dir(path) {
        return entries.map(|entry| code(&entry.expect("an entry").path())).collect();
    }
    let text = fs::read_to_string(path).expect("a source file");
    let lines = text.lines().take_while(|line| *line != "mod tests {");
    lines.filter(|line| !line.trim_start().starts_with("//")).flat_map(|line| [line, "\n"]).collect()
}

fn words(text: &str) -> impl Iterator<Item = &str> {
    text.split(|character: char| !character.is_alphanumeric() && character != '_').filter(|word| !word.is_empty())
}

/// Joins the lines of a body, and puts a line break before each member. An opt-in member begins with `?`.
fn members<'a>(body: impl Iterator<Item = &'a str>) -> String {
    let mut joined = String::new();
    let mut is_attribute = false;
    let mut is_opt_in = false;
    for line in body {
        let text = line.trim_start();
        let is_outer = line.len() - text.len() == 4;
        if is_attribute || text.starts_with("#[") {
            is_attribute = !text.ends_with(']');
            is_opt_in |= is_outer && text.starts_with(OPT_IN);
            continue;
        }
        if is_outer && text.starts_with(char::is_alphabetic) {
            joined += if std::mem::take(&mut is_opt_in) { "\n?" } else { "\n" };
        }
        joined += text;
    }
    joined
}

fn normalize(member: &str) -> String {
    let is_of_module = |character: char| character.is_lowercase() || character == '_';
    let parts = member.split_inclusive("::");
    let text: String =
        parts.map(|part| part.strip_suffix("::").map_or(part, |path| path.trim_end_matches(is_of_module))).collect();
    text.replace("pub ", "").replace(' ', "").replace(",}", "}").replace(",)", ")").trim_end_matches(',').to_owned()
}

fn definitions(code: &str) -> Vec<Definition> {
    let lines = Vec::from_iter(code.lines());
    let mut found = Vec::new();
    for (place, line) in lines.iter().enumerate() {
        let Some(rest) = line.strip_prefix("pub enum ").or_else(|| line.strip_prefix("pub struct ")) else { continue };
        let name = words(rest).next().expect("a name").to_owned();
        let all = match line.ends_with('{') {
            true => members(lines[place + 1..].iter().copied().take_while(|line| *line != "}")),
            false => rest.split_once('(').map_or("", |(_, tuple)| tuple.trim_end_matches(");")).to_owned(),
        };
        let is_public = |member: &&str| line.starts_with("pub enum") || member.starts_with("pub ");
        let visible = all.lines().filter(|member| !member.is_empty() && !member.starts_with('?'));
        let (public, private): (Vec<_>, Vec<_>) = visible.partition(is_public);
        let mut attributes = lines[..place].iter().rev().take_while(|line| !line.is_empty());
        let is_open = !private.is_empty() || attributes.any(|line| *line == "#[non_exhaustive]");
        found.push(Definition { name, members: public.into_iter().map(normalize).collect(), is_open });
    }
    found
}

/// Returns a line for each closed type that a caller of `api` can meet.
fn closed_types(api: &str, protocol: &str) -> BTreeSet<String> {
    let mut reached = definitions(api);
    let mut others = definitions(protocol);
    let imports = api.split("warifu_protocol::").skip(1).filter_map(|rest| rest.split(';').next());
    let mut names = BTreeSet::from_iter(imports.flat_map(words).map(str::to_owned));
    while let Some(place) = others.iter().position(|other| names.contains(&other.name)) {
        let next = others.swap_remove(place);
        // The first word is the member's own name.
        names.extend(next.members.iter().flat_map(|member| words(member).skip(1)).map(str::to_owned));
        reached.push(next);
    }
    let closed = reached.into_iter().filter(|one| !one.is_open);
    closed.map(|one| [vec![one.name], one.members].concat().join(" ")).collect()
}

#[test]
fn released_types_keep_their_variants_and_fields() {
    let root = Path::new(CRATE);
    let current = closed_types(&code(&root.join("src")), &code(&root.join("../../node/protocol/src")));
    let list = root.join("tests/released_types.txt");
    let released = fs::read_to_string(&list).expect("the list");
    let changed =
        Vec::from_iter(released.lines().filter(|line| !current.contains(*line)).filter_map(|line| words(line).next()));
    assert!(changed.is_empty(), "the changes of {changed:?} break callers; see \"Compatibility\" in CONTRIBUTING.md");
    if std::env::var_os("WARIFU_FREEZE_API").is_some() {
        fs::write(list, String::from_iter(current.into_iter().map(|line| line + "\n"))).expect("the list");
    } else {
        assert!(released.contains("\nOrderCommand "), "the list lacks the types of warifu-protocol");
    }
}

#[test]
fn a_change_counts_exactly_if_a_caller_can_see_it() {
    let api = "pub use warifu_protocol::Order;";
    let protocol = "pub struct Order {\n    pub kind: Kind,\n}\n\n\
        pub enum Kind {\n    Old { id: Id },\n}\n\n\
        pub enum Internal {\n    One,\n}\n";
    for (old, new, breaks) in [
        ("Id },", "Id },\n    New,", true),
        ("Id },", "Id, more: u8 },", true),
        ("Id },", "u64 },", true),
        ("Kind,", "Kind,\n    pub more: u8,", true),
        ("Kind,", "Kind,\n    more: u8,", true),
        ("pub enum Kind", "#[non_exhaustive]\npub enum Kind", true),
        ("Id },", "Id },\n    #[cfg(feature = \"version-5\")]\n    New {\n        id: Id,\n    },", false),
        ("{ id: Id }", "{\n        #[serde(default)]\n        id: crate::Id,\n    }", false),
        ("One,", "One,\n    Two,", false),
    ] {
        assert_eq!(closed_types(api, &protocol.replace(old, new)) != closed_types(api, protocol), breaks, "{new}");
    }
}
