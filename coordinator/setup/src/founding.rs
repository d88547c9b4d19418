//! The genesis of a set-up. It is written once; later runs only compare it with the set-up file and the entries.

use std::path::Path;

use warifu_client::clock::now;
use warifu_client::files;
use warifu_desk::genesis::FoundingError;
use warifu_protocol::genesis::{FORMAT, GENESIS_BYTES_MAX};
use warifu_protocol::{Genesis, GenesisBody, GenesisDocument, GenesisError, Name, Policy, Threshold};

use crate::entries::Entries;
use crate::error::SetupError;
use crate::file::Setup;

/// Creates the unsigned genesis of a strict cluster.
pub(crate) fn draft(setup: &Setup, entries: Entries) -> Result<GenesisDocument, SetupError> {
    let genesis = GenesisBody {
        format: FORMAT,
        name: setup.name.clone(),
        created: now(),
        threshold: Threshold(setup.threshold),
        liars: setup.liars(),
        minority_threshold: setup.minority_threshold,
        policy: with_interval(&setup.policy.effective(true)),
        nodes: entries.nodes,
        coordinators: entries.coordinators,
        officers: entries.officers,
        anchors: setup.anchors.clone(),
        key_rules: Some(setup.key_rules()),
        status_sources: setup.sources.clone(),
        names: setup.names.clone(),
    };
    genesis.check().map_err(|error| setup.explain(&error))?;
    Ok(GenesisDocument { genesis, signatures: Vec::new() })
}

/// Spells the interval of refreshes out, so that the officers read it.
fn with_interval(policy: &Policy) -> Policy {
    Policy { refresh_after_millis: policy.refresh_interval_millis(), ..policy.clone() }
}

/// Reads the genesis of an earlier run, if there is one. It may have any format.
///
/// # Errors
/// [`SetupError::Genesis`] if it is malformed, or is a legacy genesis that not every officer has signed.
pub(crate) fn read(file: &Path) -> Result<Option<GenesisDocument>, SetupError> {
    if !file.exists() {
        return Ok(None);
    }
    let document = GenesisDocument::from_toml(&files::read_text(file, "genesis", GENESIS_BYTES_MAX)?)
        .map_err(|source| FoundingError::Refused { path: file.to_owned(), source })?;
    if !document.genesis.is_strict() && !unsigned(&document).is_empty() {
        return Err(FoundingError::LegacyDraft { path: file.to_owned() }.into());
    }
    Ok(Some(document))
}

/// Checks the genesis of an earlier run, which has since passed through the officers' hands.
///
/// # Errors
/// [`SetupError::GenesisDiffers`], or [`SetupError::Genesis`] if it breaks a rule or has an invalid signature.
pub(crate) fn check(
    file: &Path,
    document: &GenesisDocument,
    setup: &Setup,
    entries: &Entries,
) -> Result<(), SetupError> {
    if let Some(field) = difference(&document.genesis, setup, entries) {
        return Err(SetupError::GenesisDiffers { file: file.to_owned(), field });
    }
    match Genesis::new(document.clone()) {
        Ok(_) | Err(GenesisError::Unsigned { .. }) => Ok(()),
        Err(source) => Err(FoundingError::Refused { path: file.to_owned(), source }.into()),
    }
}

/// Lists the officers who have not signed.
pub(crate) fn unsigned(document: &GenesisDocument) -> Vec<Name> {
    let has_signed = |id: &Name| document.signatures.iter().any(|signature| signature.officer == *id);
    document.genesis.officers.iter().map(|officer| officer.id.clone()).filter(|id| !has_signed(id)).collect()
}

/// Returns the first field of the set-up file that `found` contradicts. That file has no keys, so keys are compared
/// with `entries`.
fn difference(found: &GenesisBody, setup: &Setup, entries: &Entries) -> Option<&'static str> {
    fn agree<T: PartialEq, K: PartialEq>(found: &[T], planned: &[T], entries: &[T], shape: impl Fn(&T) -> K) -> bool {
        found.iter().map(&shape).eq(planned.iter().map(&shape)) && entries.iter().all(|entry| found.contains(entry))
    }
    let planned = Entries::placeholders(setup);
    let agreements = [
        ("strict", found.is_strict() || setup.strict.is_none()),
        (
            "key_rules",
            found.key_rules.map_or_else(
                || setup.key_rules.is_none(),
                |rules| rules == setup.key_rules_or(rules.rsa_bits, rules.approvers),
            ),
        ),
        ("name", found.name == setup.name),
        ("sites", agree(&found.nodes, &planned.nodes, &entries.nodes, |node| (node.id, node.address.clone()))),
        ("threshold", found.threshold.0 == setup.threshold),
        ("liars", found.liars == setup.liars()),
        ("minority_threshold", found.minority_threshold == setup.minority_threshold),
        (
            "coordinators",
            agree(&found.coordinators, &planned.coordinators, &entries.coordinators, |one| one.id.clone()),
        ),
        ("officers", agree(&found.officers, &planned.officers, &entries.officers, |one| (one.id.clone(), one.role))),
        ("names", found.names == setup.names),
        ("cas", found.anchors == setup.anchors && found.status_sources == setup.sources),
        ("policy", with_interval(&found.policy) == with_interval(&setup.policy.effective(found.is_strict()))),
    ];
    agreements.into_iter().find(|(_, agrees)| !agrees).map(|(field, _)| field)
}
