//! The allowed imports between the modules of a crate.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use super::architecture::{CRATES, product_code};

/// The layers of `node/src`, from the lowest.
const NODE_LAYERS: [&str; 7] = ["base", "disk", "replicated", "services", "background", "daemon", "commands"];

/// Each module with the modules that it imports.
type Imports = BTreeMap<String, BTreeSet<String>>;

#[test]
fn node_layers_import_only_lower_layers() {
    let imports = imports_among("../node", &[]);
    let place = |module: &str| NODE_LAYERS.iter().position(|layer| *layer == module);
    for (module, imported) in &imports {
        assert!(place(module).is_some(), "node/src/{module} belongs in one of {NODE_LAYERS:?}");
        for other in imported {
            assert!(place(other) < place(module), "node/src/{module} imports the higher layer {other}");
        }
    }
    assert!(imports["commands"].contains("base"), "{imports:#?}");
}

#[test]
fn modules_have_no_import_cycle() {
    let crates = CRATES.iter().chain(&["../node/core"]).map(|directory| (*directory, None));
    let layers = NODE_LAYERS.map(|layer| ("../node", Some(layer)));
    let agent = ["shared", "agent"].map(|folder| ("facility/agent", Some(folder)));
    for (directory, folder) in crates.chain(layers).chain(agent) {
        let mut imports = imports_among(directory, folder.as_slice());
        // Modules that import none of the remaining ones are removed, so only cycles stay.
        while let Some(lowest) = imports
            .iter()
            .find(|(_, names)| names.iter().all(|name| !imports.contains_key(name)))
            .map(|(module, _)| module.clone())
        {
            imports.remove(&lowest);
        }
        assert!(imports.is_empty(), "coordinator/{directory} has an import cycle in {folder:?}: {imports:#?}");
    }
}

#[test]
fn facility_programs_use_only_shared_modules() {
    for (module, imported) in imports_among("facility/agent", &[]) {
        assert!(!imported.contains("agent") && !imported.contains("gateway"), "{module} uses {imported:?}");
    }
}

/// Returns the imports among the modules directly below `parent`, each with all its submodules.
fn imports_among(directory: &str, parent: &[&str]) -> Imports {
    let child = |path: &[&str]| Some((*path.strip_prefix(parent)?.first()?).to_owned());
    let mut imports = Imports::new();
    for (file, code) in product_code(directory) {
        let own = module_path(&file);
        let Some(module) = child(&own) else { continue };
        let imported = named_paths(&code, &own).into_iter().filter_map(|path| child(&path));
        imports.entry(module.clone()).or_default().extend(imported.filter(|other| *other != module));
    }
    imports
}

fn module_path(file: &Path) -> Vec<&str> {
    let names = file.iter().filter_map(|part| Path::new(part).file_stem()?.to_str());
    names.filter(|name| !["mod", "lib", "main"].contains(name)).collect()
}

/// Returns the paths that begin with `crate::` or `super::` in the module `own`, from the crate's root.
fn named_paths<'a>(code: &'a str, own: &[&'a str]) -> Vec<Vec<&'a str>> {
    let is_in_path = |letter: char| letter.is_alphanumeric() || matches!(letter, '_' | ':');
    let path_at = |text: &'a str| text.trim_start().split(|letter| !is_in_path(letter)).next().unwrap_or_default();
    let mut paths = Vec::new();
    for (start, _) in code.match_indices("crate::").chain(code.match_indices("super::")) {
        if code[..start].ends_with(is_in_path) {
            continue;
        }
        let (written, mut path) = (path_at(&code[start..]), own.to_vec());
        for name in written.split_terminator("::") {
            match name {
                "crate" => path.clear(),
                "super" => drop(path.pop()),
                _ => path.push(name),
            }
        }
        match code[start + written.len()..].strip_prefix('{').and_then(|rest| rest.split(';').next()) {
            Some(group) => {
                let member = |member| path.iter().copied().chain(path_at(member).split("::")).collect();
                paths.extend(group.split(',').map(member));
            }
            None => paths.push(path),
        }
    }
    paths
}
