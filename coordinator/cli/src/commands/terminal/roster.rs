//! The roster of a terminal without an agent.

use std::path::Path;

use warifu_api::ApiClient;
use warifu_client::cluster::user_state_directory;
use warifu_client::error::chain;
use warifu_client::terminal::FollowedRoster;
use warifu_protocol::{ClusterRecord, Genesis, RosterChain, Sha256};

use crate::console::Console;
use crate::error::CommandError;

/// A desk takes chains by other rules, so a terminal does not share its memory.
const MEMORY_DIRECTORY: &str = "terminal";
/// The time for the roster of a coordinator that is not in use. The command then goes on without it.
const OTHER_COORDINATOR_DEADLINE: std::time::Duration = std::time::Duration::from_secs(2);

pub(crate) fn open(genesis: Genesis, file: Option<&Path>) -> Result<FollowedRoster, CommandError> {
    let state = user_state_directory().map(|state| state.join(MEMORY_DIRECTORY));
    Ok(FollowedRoster::open(genesis, file, state.as_deref())?)
}

/// Takes a newer roster. A failure only warns, because the known CAs may well be enough.
pub(crate) async fn catch_up(roster: &FollowedRoster, client: &ApiClient, console: Console) {
    // The first coordinator may still have retired stores behind it, which a new machine cannot tell.
    if roster.chain().orders().is_empty() {
        for other in client.each().into_iter().skip(1) {
            let _ = tokio::time::timeout(OTHER_COORDINATOR_DEADLINE, roster.catch_up(&other)).await;
        }
    }
    if let Err(error) = roster.catch_up(client).await {
        console.warn(chain(&error));
    }
    if let Err(error) = roster.remember() {
        console.warn(format!("this machine cannot remember the roster: {}", chain(&error)));
    }
}

/// Returns the roster only if the nodes have signed for it just now. The remembered one may be older than that of a
/// session's login, and must not bring a dropped CA back.
pub(super) async fn proved(
    genesis: Genesis,
    file: Option<&Path>,
    client: &ApiClient,
    console: Console,
) -> Result<Option<ClusterRecord>, CommandError> {
    let remembered = open(genesis.clone(), file)?.chain().hash();
    let fresh = FollowedRoster::open(genesis, file, None)?;
    catch_up(&fresh, client, console).await;
    let served = fresh.chain();
    Ok(is_proved(&served, fresh.configured(), remembered).then(|| served.cluster().clone()))
}

/// The configured roster needs no node's word, so only a longer chain shows that they have answered.
fn is_proved(served: &RosterChain, configured: &ClusterRecord, remembered: Sha256) -> bool {
    served.cluster().revision() > configured.revision() && served.goes_through(remembered)
}

#[cfg(test)]
mod tests {
    use warifu_protocol::OrderCommand;
    use warifu_testkit::World;

    use super::*;

    #[test]
    fn session_cas_change_only_by_chain_extending_remembered_one() {
        let mut world = World::founded();
        let founded = RosterChain::founded(&world.genesis);
        let [one, other] = [(); 2].map(|()| {
            let order = world.order(OrderCommand::UpdateAnchors { anchors: founded.cluster().anchors.clone() });
            RosterChain::verify(&world.genesis, vec![order], &[]).expect("a chain")
        });
        assert!(is_proved(&one, founded.cluster(), founded.hash()));
        assert!(!is_proved(&founded, founded.cluster(), founded.hash()), "the roster is withheld");
        assert!(!is_proved(&one, founded.cluster(), other.hash()), "it lacks a remembered order");
    }
}
