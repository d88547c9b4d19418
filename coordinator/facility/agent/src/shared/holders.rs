//! The holders of a terminal: those in its configuration, and those who are known by their card.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use parking_lot::Mutex;
use warifu_client::files::{self, FileError};
use warifu_protocol::{ClusterRecord, Name};

use crate::shared::config::{AgentConfig, HolderConfig};
use crate::shared::holder_state::{HolderState, SESSIONS_DIRECTORY, SIGNERS_DIRECTORY, Stores};
use crate::shared::session_state::{erase_drafts, erase_session, read_sessions};

/// The states of a terminal's holders.
#[derive(Debug, Default)]
pub(crate) struct Holders(Mutex<Table>);

#[derive(Debug, Default)]
struct Table {
    states: BTreeMap<Name, Arc<HolderState>>,
    /// Names that were added since unused ones were last removed.
    added: usize,
}

impl Holders {
    /// Resumes the holders whom the configuration admits, and ends the sessions of all others. It runs at the start and at
    /// each reload.
    pub(crate) fn apply(
        &self,
        config: &AgentConfig,
        cluster: &ClusterRecord,
        stores: &Stores,
    ) -> Result<(), FileError> {
        let listed = BTreeMap::from_iter(config.holders.iter().map(|holder| (&holder.name, holder)));
        let stays = |state: &HolderState| {
            let (name, signer) = (&state.config.name, state.signer.current());
            let is_same_person = match listed.get(name) {
                Some(holder) => holder.credential == signer.map(|signer| signer.credential),
                None => config.admits_by_card(name) && signer.is_none_or(|signer| signer.holder.as_ref() == Some(name)),
            };
            if is_same_person {
                state.set_by_card(!listed.contains_key(name));
            }
            is_same_person
        };
        let states = &mut self.0.lock().states;
        for (holder, state) in states.extract_if(.., |_, state| !stays(state)) {
            tracing::info!(%holder, "logging out a holder whose settings have changed");
            state.end(stores);
        }
        files::make_directory(&config.state.join(SIGNERS_DIRECTORY))?;
        let known = directories_of(&config.state.join(SESSIONS_DIRECTORY))?;
        let others = known
            .keys()
            .filter(|name| !listed.contains_key(name))
            .map(|name| (HolderConfig::without_card(name.clone(), None), true));
        // One holder's damaged file must not keep the others out.
        let mut outcome = Ok(());
        for (holder, by_card) in config.holders.iter().map(|holder| (holder.clone(), false)).chain(others) {
            if by_card && !config.admits_by_card(&holder.name) {
                outcome = dismiss(&holder.name, &known[&holder.name], cluster, stores).and(outcome);
            } else if !states.contains_key(&holder.name) {
                let state = HolderState::open(holder, by_card, &config.state, cluster, stores);
                outcome =
                    state.map(|state| drop(states.insert(state.config.name.clone(), Arc::new(state)))).and(outcome);
            }
        }
        stores.disk.erase_leftovers().and(outcome)
    }

    pub(crate) fn find(&self, name: &Name) -> Option<Arc<HolderState>> {
        self.0.lock().states.get(name).cloned()
    }

    /// Returns the state of a name that may log in by card. Anybody can ask for any name, so those under which nobody
    /// has logged in are forgotten from time to time.
    pub(crate) fn add(&self, name: &Name, state: &Path) -> Arc<HolderState> {
        let mut table = self.0.lock();
        table.added += 1;
        if table.added > UNUSED_NAMES_MAX {
            table
                .states
                .retain(|_, one| !one.by_card() || one.signer.current().is_some() || Arc::strong_count(one) > 1);
            table.added = 1;
        }
        let new = || Arc::new(HolderState::new(HolderConfig::without_card(name.clone(), None), state));
        Arc::clone(table.states.entry(name.clone()).or_insert_with(new))
    }

    /// Returns the listed holders, and the others who have a session.
    pub(crate) fn present(&self) -> Vec<Arc<HolderState>> {
        let mut states: Vec<_> = self.0.lock().states.values().cloned().collect();
        states.retain(|state| !state.by_card() || !state.core.lock().sessions().is_empty());
        states
    }
}

/// Ends the stored sessions of a holder who is no longer admitted, and erases her documents.
pub(crate) fn dismiss(
    holder: &Name,
    directory: &Path,
    cluster: &ClusterRecord,
    stores: &Stores,
) -> Result<(), FileError> {
    let (sessions, unusable) = read_sessions(directory, cluster)?;
    for session in sessions {
        tracing::info!(%holder, "logging out a holder who is no longer in the settings");
        stores.closings.end(&session, &stores.disk);
    }
    unusable.iter().for_each(|path| erase_session(path, &stores.disk));
    erase_drafts(directory, &stores.disk);
    stores.results.remove_except(holder, &[]);
    Ok(())
}

/// Returns the entries `of-NAME` of a directory, which need not exist.
pub(crate) fn directories_of(directory: &Path) -> Result<BTreeMap<Name, PathBuf>, FileError> {
    let entries = match std::fs::read_dir(directory).and_then(Iterator::collect::<Result<Vec<_>, _>>) {
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => Vec::new(),
        entries => entries.map_err(|source| files::system("list", directory, source))?,
    };
    let named =
        |entry: std::fs::DirEntry| Some((entry.file_name().to_str()?.strip_prefix("of-")?.parse().ok()?, entry.path()));
    Ok(entries.into_iter().filter_map(named).collect())
}

/// Names without a login that stay in memory. Forgetting one loses only the hours that an application asked for.
const UNUSED_NAMES_MAX: usize = 1024;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_under_which_nobody_logs_in_do_not_accumulate() {
        let (holders, state) = (Holders::default(), Path::new("nowhere"));
        let name = |number: usize| format!("dr-{number}").parse::<Name>().expect("a name");
        let in_use = holders.add(&name(0), state);
        (1..3 * UNUSED_NAMES_MAX).for_each(|number| drop(holders.add(&name(number), state)));
        assert!(holders.0.lock().states.len() <= UNUSED_NAMES_MAX + 1 && holders.present().is_empty());
        assert!(holders.find(&name(0)).is_some_and(|found| Arc::ptr_eq(&found, &in_use)));
    }
}
