//! The holders of a terminal: those in its configuration, and those who are known by their card.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use parking_lot::Mutex;
use warifu_client::files::{self, FileError};
use warifu_protocol::{ClusterRecord, Name};

use crate::shared::closings::Closings;
use crate::shared::config::{AgentConfig, HolderConfig};
use crate::shared::holder_state::{HolderState, SIGNERS_DIRECTORY};
use crate::shared::result_cache::ResultCache;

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
    /// Resumes the listed holders, and those who have logged in by their card and still may.
    pub(crate) fn open(
        config: &AgentConfig,
        cluster: &ClusterRecord,
        results: &ResultCache,
        closings: &Closings,
    ) -> Result<Self, FileError> {
        let signers = config.state.join(SIGNERS_DIRECTORY);
        files::make_directory(&signers)?;
        let name_of = |path: PathBuf| path.file_stem()?.to_str()?.strip_prefix("of-")?.parse::<Name>().ok();
        let known = files::files_in(&signers, &["json"])?.into_iter().filter_map(name_of);
        let by_card = known.filter(|name| config.admits_by_card(name)).map(|name| (unlisted(name), true));
        let mut states = BTreeMap::new();
        for (holder, by_card) in config.holders.iter().map(|holder| (holder.clone(), false)).chain(by_card) {
            if !states.contains_key(&holder.name) {
                let state = HolderState::open(holder, by_card, &config.state, cluster, results, closings)?;
                states.insert(state.config.name.clone(), Arc::new(state));
            }
        }
        Ok(Self(Mutex::new(Table { states, added: 0 })))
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
            table.states.retain(|_, one| !one.by_card || one.signer.current().is_some() || Arc::strong_count(one) > 1);
            table.added = 1;
        }
        let new = || Arc::new(HolderState::new(unlisted(name.clone()), state));
        Arc::clone(table.states.entry(name.clone()).or_insert_with(new))
    }

    /// Returns the listed holders, and the others who have a session.
    pub(crate) fn present(&self) -> Vec<Arc<HolderState>> {
        let mut states: Vec<_> = self.0.lock().states.values().cloned().collect();
        states.retain(|state| !state.by_card || !state.sessions.lock().is_empty());
        states
    }
}

fn unlisted(name: Name) -> HolderConfig {
    HolderConfig { name, label: None, credential: None, card: PathBuf::new(), trial_pin_file: None }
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
