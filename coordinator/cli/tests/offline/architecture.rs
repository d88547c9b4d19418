//! The allowed dependencies between crates, so that a new edge is a decision.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use cargo_metadata::{Dependency, DependencyKind, Metadata, MetadataCommand, Package};
use walkdir::WalkDir;

/// The directories of the crates under `coordinator`.
pub(super) const CRATES: &[&str] = &[
    "daemon",
    "core",
    "api",
    "libs/https",
    "libs/document",
    "libs/x509",
    "libs/client",
    "ca/report",
    "ca/desk",
    "facility/core",
    "facility/agent",
    "libs/application",
    "ca/registrar",
    "ca/console",
    "libs/sheet",
    "ca/facts",
    "libs/pages",
    "setup",
    "trial",
    "cli",
];

/// For this machine's platform only: crates of others are not fetched by a build, and a test does not use the network.
pub(super) fn metadata() -> Metadata {
    let options = ["--locked", "--offline", "--filter-platform", &host()].map(str::to_owned);
    MetadataCommand::new().other_options(options).exec().expect("cargo metadata runs in this workspace")
}

fn host() -> String {
    let printed = Command::new(env!("CARGO")).arg("-vV").output().expect("cargo prints its version").stdout;
    let printed = String::from_utf8(printed).expect("cargo prints text");
    printed.lines().find_map(|line| line.strip_prefix("host: ")).expect("cargo names its host").to_owned()
}

fn package<'a>(metadata: &'a Metadata, name: &str) -> &'a Package {
    metadata.packages.iter().find(|package| package.name.as_str() == name).expect("the crate exists")
}

/// Names of the packages that a package builds with, directly or not; build and test dependencies of others are left
/// out.
fn closure(metadata: &Metadata, root: &str) -> BTreeSet<String> {
    let resolve = metadata.resolve.as_ref().expect("metadata has a resolution");
    let (mut waiting, mut seen) = (vec![&package(metadata, root).id], BTreeSet::new());
    while let Some(id) = waiting.pop() {
        let normal =
            resolve[id].deps.iter().filter(|dep| dep.dep_kinds.iter().any(|one| one.kind == DependencyKind::Normal));
        waiting.extend(normal.map(|dep| &dep.pkg).filter(|id| seen.insert(*id)));
    }
    seen.into_iter().map(|id| metadata[id].name.to_string()).collect()
}

/// The dependencies that a package's own manifest names for its product.
fn linked_by(package: &Package) -> impl Iterator<Item = &Dependency> {
    package.dependencies.iter().filter(|dep| dep.kind == DependencyKind::Normal)
}

#[test]
fn dependencies_point_downward_only() {
    let metadata = metadata();
    let order = [
        "warifu-protocol",
        "warifu-modexp",
        "warifu-threshold",
        "warifu-prescription",
        "warifu-pki",
        "warifu-core",
        "warifu-archive",
        "warifu-daemon",
        "warifu-metrics",
        "warifu-node",
        "warifu-coordinator-core",
        "warifu-agent-core",
        "warifu-api",
        "warifu-https",
        "warifu-pages",
        "warifu-document",
        "warifu-coordinator",
        "warifu-x509",
        "warifu-client",
        "warifu-sheet",
        "warifu-application",
        "warifu-facts",
        "warifu-agent",
        "warifu-report",
        "warifu-desk",
        "warifu-registrar",
        "warifu-console",
        "warifu-setup",
        "warifu-trial",
        "warifu",
        // After the product, so that none of it links keys that everybody knows.
        "warifu-testkit",
        "warifu-coordinator-testkit",
        "warifu-measure",
        "warifu-simulator",
        "warifu-chaos",
    ];
    assert_eq!(metadata.workspace_members.len(), order.len(), "every crate has its place");
    for (place, name) in order.iter().enumerate() {
        let ours: Vec<String> = closure(&metadata, name).into_iter().filter(|dep| dep.starts_with("warifu")).collect();
        for dependency in ours {
            let at = order.iter().position(|other| *other == dependency).expect("a crate of the workspace");
            assert!(at < place, "{name} must not depend on {dependency}");
        }
    }
}

#[test]
fn only_cli_or_test_clusters_link_node() {
    let metadata = metadata();
    for package in metadata.workspace_packages() {
        let name = package.name.as_str();
        let links = linked_by(package).any(|dep| dep.name == "warifu-node");
        assert!(!links || ["warifu-trial", "warifu", "warifu-chaos"].contains(&name), "{name} links warifu-node");
    }
    let command_line = package(&metadata, "warifu");
    let node = command_line.dependencies.iter().find(|dep| dep.name == "warifu-node").expect("linked for quickstart");
    assert!(node.optional, "the node is behind the feature `embedded`");
}

/// Whatever depends on the signature suite is in one crate. Ed25519 keys of machines and people are another matter.
#[test]
fn only_the_threshold_crate_knows_a_suites_arithmetic() {
    let banned = ["frost-core", "frost-ed25519", "curve25519-dalek", "crypto-bigint", "crypto-primes"];
    for package in metadata().workspace_packages() {
        let is_free = ["warifu-modexp", "warifu-threshold", "warifu-testkit", "warifu-simulator", "warifu-chaos"]
            .contains(&package.name.as_str());
        let found = linked_by(package).find(|dep| !is_free && banned.contains(&dep.name.as_str()));
        assert!(found.is_none(), "{} depends on {}", package.name, found.map_or("", |dep| &dep.name));
    }
}

/// The workspace's lints forbid unsafe code in every crate that takes them.
#[test]
fn only_the_bindings_to_aws_lc_may_use_unsafe_code() {
    let metadata = metadata();
    let manifest = |path| fs::read_to_string(path).expect("a manifest is text");
    assert!(manifest(metadata.workspace_root.join("Cargo.toml")).contains("\nunsafe_code = \"forbid\"\n"));
    for package in metadata.workspace_packages() {
        let takes_lints = manifest(package.manifest_path.clone()).contains("\n[lints]\nworkspace = true\n");
        assert_eq!(takes_lints, !["warifu-modexp", "warifu-x509"].contains(&package.name.as_str()), "{}", package.name);
    }
}

#[test]
fn nodes_have_no_xml_parser() {
    let found = closure(&metadata(), "warifu-node");
    let is_xml = |name: &&String| name.contains("xml") || ["uppsala", "bergshamra-c14n"].contains(&name.as_str());
    let xml = Vec::from_iter(found.iter().filter(is_xml));
    assert!(xml.is_empty(), "{xml:?}");
}

/// The feature `transport` of the protocol crate is turned on by the shells, so resolution shows its dependencies
/// everywhere; what each core's manifest asks for is what counts.
#[test]
fn cores_have_no_io() {
    let metadata = metadata();
    let banned = ["tokio", "mio", "quinn", "openraft", "rustls", "redb", "axum", "hyper"];
    for core in [
        "warifu-threshold",
        "warifu-pki",
        "warifu-core",
        "warifu-coordinator-core",
        "warifu-agent-core",
        "warifu-prescription",
        "warifu-document",
    ] {
        for dependency in linked_by(package(&metadata, core)) {
            assert!(!banned.contains(&dependency.name.as_str()), "{core} depends on {}", dependency.name);
            let with_transport = dependency.name == "warifu-protocol"
                && dependency.features.iter().any(|feature| feature == "transport");
            assert!(!with_transport, "{core} turns on the transport");
        }
    }
    let protocol = package(&metadata, "warifu-protocol");
    for dependency in protocol.dependencies.iter().filter(|dep| banned.contains(&dep.name.as_str())) {
        assert!(dependency.optional, "warifu-protocol takes {} without its feature", dependency.name);
    }
}

/// A web console or a service must be able to use these libraries.
#[test]
fn libraries_do_not_use_command_line_or_terminal() {
    let metadata = metadata();
    for library in ["warifu-client", "warifu-desk", "warifu-agent", "warifu-console"] {
        let found = closure(&metadata, library);
        for banned in ["clap", "indicatif", "rpassword", "comfy-table"] {
            assert!(!found.contains(banned), "{library} depends on {banned}");
        }
    }
    assert!(!closure(&metadata, "warifu-agent").contains("warifu-desk"), "the agent stands on the client alone");
}

/// The registrar faces portals, so it must not contain the code that opens and deals private keys.
#[test]
fn the_registrar_does_not_link_the_desk() {
    assert!(!closure(&metadata(), "warifu-registrar").contains("warifu-desk"));
}

#[test]
fn client_side_libraries_mention_no_cli_option() {
    for (path, code) in ["libs/client", "libs/sheet", "ca/facts", "ca/desk"].into_iter().flat_map(product_code) {
        let names_option = |line: &&str| {
            line.split("--").skip(1).any(|rest| rest.starts_with(|first: char| first.is_ascii_lowercase()))
        };
        assert_eq!(code.lines().find(names_option), None, "{}: options belong in cli/src/hints", path.display());
    }
}

#[test]
fn japanese_texts_use_the_glossary() {
    // A released page is frozen, and lists may name their columns as they like.
    let is_exempt = |path: &Path| {
        ["page/v1", "columns.rs", "batch/columns.rs", "glossary.rs"].iter().any(|start| path.starts_with(start))
    };
    for (path, code) in bilingual_code().filter(|(path, _)| !is_exempt(path)) {
        assert_eq!(warifu_pages::glossary::misused(&code), None, "{}", path.display());
    }
}

/// The compiler demands two texts, but not that the first one is Japanese.
#[test]
fn no_english_stands_in_the_place_of_japanese() {
    let mut checked = 0;
    for (path, code) in bilingual_code() {
        let pairs = ["text!(", "Text::new(", ".t(", ".pick("].into_iter().flat_map(|call| code.split(call).skip(1));
        let enums = code.split("messages! {").skip(1).filter_map(|rest| rest.split("\n}").next());
        for rest in pairs.chain(enums.flat_map(|variants| variants.split("=>").skip(1))) {
            let Some(rest) = rest.trim_start().trim_start_matches("format!(").strip_prefix('"') else { continue };
            let text = rest.split('"').next().unwrap_or_default();
            let words = text.split(' ').filter(|word| word.starts_with(|first: char| first.is_ascii_alphabetic()));
            assert!(!text.is_ascii() || words.count() < 2, "{}: `{text}` needs a translation", path.display());
            checked += 1;
        }
    }
    assert!(checked > 500, "only {checked} texts were found");
}

/// The sources that may have Japanese texts. Those of orders are in the protocol crate.
fn bilingual_code() -> impl Iterator<Item = (PathBuf, String)> {
    CRATES.iter().copied().chain(["../node/protocol"]).flat_map(product_code)
}

/// The source files of a crate under `coordinator`, without tests and comments; paths are relative to its `src`.
pub(super) fn product_code(directory: &str) -> Vec<(PathBuf, String)> {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("..").join(directory).join("src");
    let entries =
        WalkDir::new(&root).into_iter().filter_entry(|entry| entry.path().file_stem() != Some("tests".as_ref()));
    let mut found = Vec::new();
    for path in entries.map(|entry| entry.expect("an entry").into_path()) {
        if path.extension().is_some_and(|extension| extension == "rs") {
            let text = fs::read_to_string(&path).expect("source text");
            let code =
                text.lines().take_while(|line| *line != "mod tests {").filter(|line| !line.trim().starts_with("//"));
            found.push((path.strip_prefix(&root).expect("under src").to_owned(), code.collect::<Vec<_>>().join("\n")));
        }
    }
    assert!(!found.is_empty(), "{} has no sources", root.display());
    found
}
