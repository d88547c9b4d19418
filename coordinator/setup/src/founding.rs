//! The genesis of a set-up. It is written once; later runs only compare it with the set-up file and the entries.

use std::path::Path;

use warifu_client::clock::now;
use warifu_client::files;
use warifu_desk::genesis::{Draft, FoundingError, liars_default};
use warifu_protocol::genesis::GENESIS_BYTES_MAX;
use warifu_protocol::{Genesis, GenesisBody, GenesisDocument, GenesisError, Name, Threshold};

use crate::entries::Entries;
use crate::error::SetupError;
use crate::file::Setup;

/// Creates the unsigned genesis.
pub(crate) fn draft(setup: &Setup, entries: Entries) -> Result<GenesisDocument, FoundingError> {
    Draft {
        name: setup.name.clone(),
        created: now(),
        threshold: Threshold(setup.threshold),
        liars: setup.liars.unwrap_or_else(|| liars_default(setup.sites.len())),
        minority_threshold: setup.minority_threshold,
        policy: setup.policy.clone(),
        nodes: entries.nodes,
        coordinators: entries.coordinators,
        officers: entries.officers,
        anchors: setup.anchors.clone(),
        key_rules: setup.strict.then(|| setup.key_rules.unwrap_or_default()),
    }
    .into_document()
}

/// Reads the genesis of an earlier run, which has since passed through the officers' hands.
///
/// # Errors
/// [`SetupError::GenesisDiffers`], or [`SetupError::Genesis`] if it is malformed or has an invalid signature.
pub(crate) fn read(file: &Path, setup: &Setup, entries: &Entries) -> Result<GenesisDocument, SetupError> {
    let refused = |source| FoundingError::Refused { path: file.to_owned(), source };
    let document =
        GenesisDocument::from_toml(&files::read_text(file, "genesis", GENESIS_BYTES_MAX)?).map_err(refused)?;
    let planned = draft(setup, Entries::placeholders(setup))?;
    if let Some(field) = difference(&document.genesis, &planned.genesis, entries) {
        return Err(SetupError::GenesisDiffers { file: file.to_owned(), field });
    }
    match Genesis::new(document.clone()) {
        Ok(_) | Err(GenesisError::Unsigned { .. }) => Ok(document),
        Err(error) => Err(refused(error).into()),
    }
}

/// Lists the officers who have not signed.
pub(crate) fn unsigned(document: &GenesisDocument) -> Vec<Name> {
    let has_signed = |id: &Name| document.signatures.iter().any(|signature| signature.officer == *id);
    document.genesis.officers.iter().map(|officer| officer.id.clone()).filter(|id| !has_signed(id)).collect()
}

/// Returns the first field of the set-up file that `found` contradicts. The keys of `planned` are placeholders, so keys
/// are compared with `entries`.
fn difference(found: &GenesisBody, planned: &GenesisBody, entries: &Entries) -> Option<&'static str> {
    fn agree<T: PartialEq, K: PartialEq>(found: &[T], planned: &[T], entries: &[T], shape: impl Fn(&T) -> K) -> bool {
        found.iter().map(&shape).eq(planned.iter().map(&shape)) && entries.iter().all(|entry| found.contains(entry))
    }
    let GenesisBody { name, threshold, liars, minority_threshold, policy, anchors, .. } = planned;
    let agreements = [
        ("strict", found.is_strict() == planned.is_strict()),
        ("key_rules", found.key_rules == planned.key_rules),
        ("name", found.name == *name),
        ("sites", agree(&found.nodes, &planned.nodes, &entries.nodes, |node| (node.id, node.address.clone()))),
        ("threshold", found.threshold == *threshold),
        ("liars", found.liars == *liars),
        ("minority_threshold", found.minority_threshold == *minority_threshold),
        (
            "coordinators",
            agree(&found.coordinators, &planned.coordinators, &entries.coordinators, |one| one.id.clone()),
        ),
        ("officers", agree(&found.officers, &planned.officers, &entries.officers, |one| (one.id.clone(), one.role))),
        ("cas", found.anchors == *anchors),
        ("policy", found.policy == *policy),
    ];
    agreements.into_iter().find(|(_, agrees)| !agrees).map(|(field, _)| field)
}
