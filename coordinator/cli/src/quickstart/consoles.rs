//! The consoles that `quickstart --keep` runs for the trial officers.

use std::time::Duration;

use warifu_application::RegistrarClient;
use warifu_console::{ConsoleConfig, ConsoleError, Serving, start};
use warifu_protocol::OfficerRole;
use warifu_trial::cluster::LocalCluster;

/// Starts one console for each officer, so that one person can try both sides of an approval.
pub(super) async fn start_consoles(
    cluster: &LocalCluster,
    registrar: &RegistrarClient,
) -> Result<Vec<Serving>, ConsoleError> {
    let mut consoles = Vec::new();
    for (officer_key, key) in cluster.officers.files.iter().cloned().zip(&cluster.officers.keys) {
        // That key loads CRLs unattended, and belongs to no person.
        if key.officer().role == OfficerRole::Administrator {
            continue;
        }
        let mut desk = cluster.desk(TIMEOUT);
        desk.order_life_millis = ORDER_LIFE_MILLIS;
        consoles.push(start(ConsoleConfig { port: 0, desk, officer_key, registrar: Some(registrar.clone()) }).await?);
    }
    Ok(consoles)
}

/// As long as a command waits for a coordinator.
const TIMEOUT: Duration = Duration::from_secs(15);
const ORDER_LIFE_MILLIS: u64 = 24 * 60 * 60 * 1000;
