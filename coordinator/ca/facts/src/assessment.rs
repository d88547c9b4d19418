//! Whether a cluster is strict and recoverable, as far as this machine can verify. The status and the console show it.

use std::time::Duration;

use warifu_client::error::chain;
use warifu_core::recovery::count_recoveries;
use warifu_pages::{Text, text};
use warifu_protocol::description::legacy_notice;
use warifu_protocol::generation::WaitingKeys;
use warifu_protocol::recovery_light::RecoveryLight;
use warifu_protocol::{ClusterId, ConsentRule};

use crate::error::FactsError;
use crate::sites::Sites;

/// The time for the roster and its facts. The status is most wanted during an outage, and then does without them.
const ASSESSMENT_DEADLINE: Duration = Duration::from_secs(5);

/// What this machine has verified of a cluster's roster and backups.
#[derive(Clone, Default, PartialEq, Eq, Debug)]
pub struct Assessment {
    /// Absent if it could not be verified.
    pub is_strict: Option<bool>,
    /// The number of coordinators in the served roster; absent if none verifies.
    pub coordinators: Option<usize>,
    /// The reason why the coordinator's roster is not believed.
    pub refusal: Option<String>,
    /// True if that reason is a recovery, which has retired the coordinator's nodes.
    pub is_retired: bool,
    /// The reason why the roster was not compared with the pin and the memory.
    pub unchecked: Option<String>,
    /// See [`warifu_client::cluster::Trust::warnings`].
    pub warnings: Vec<Text>,
    pub recovery: RecoveryLight,
    /// Absent if the nodes have not signed it.
    pub waiting_keys: Option<WaitingKeys>,
}

impl Assessment {
    /// Returns the one line on the kind of cluster. The coordinator's `rule` can show a legacy cluster, but no strict one.
    #[must_use]
    pub fn line(&self, rule: Option<&ConsentRule>) -> Text {
        match (self.is_strict, rule.map(|rule| rule.holds)) {
            (Some(true), _) => text!("厳格クラスター", "strict cluster"),
            (Some(false), holds) | (None, holds @ Some(false)) => legacy_notice(holds == Some(true)),
            (None, _) => text!(
                "厳格クラスターかどうかは、検証できていません。",
                "NOT VERIFIED whether the cluster is strict or legacy: that needs its genesis and a roster that verifies"
            ),
        }
    }
}

impl Sites {
    /// Verifies the roster and the backups of the cluster that a coordinator reports on.
    pub async fn assess(&self, reported: ClusterId) -> Assessment {
        let (found, recovery, waiting_keys) =
            tokio::join!(self.assess_roster(reported), self.recovery_light(), self.waiting_keys());
        if found.refusal.is_some() { found } else { Assessment { recovery, waiting_keys, ..found } }
    }

    async fn assess_roster(&self, reported: ClusterId) -> Assessment {
        let mut found = Assessment::default();
        let Some(trust) = self.trust() else {
            let retired = self.refuse_retired(self.client().clone(), reported, &[]).await.err();
            found.is_retired = retired.is_some();
            found.refusal = retired.map(|failure| failure.describe(self.client().url()));
            return found;
        };
        if trust.genesis.cluster() != reported {
            let url = self.client().url();
            found.refusal =
                Some(format!("the coordinator at {url} reports on another cluster than this machine's genesis"));
            return found;
        }
        let verify = async {
            let served = self.served_roster().await?;
            found.coordinators = Some(served.cluster().coordinators.len());
            found.warnings = trust.warnings(&served);
            if served.cluster().is_strict() || count_recoveries(served.orders()) > 0 {
                // A conversion or a recovery that was only shown may never be applied.
                return self.applied_roster().await;
            }
            Ok::<_, FactsError>(served)
        };
        match tokio::time::timeout(ASSESSMENT_DEADLINE, verify).await {
            Ok(Ok(roster)) => found.is_strict = Some(roster.cluster().is_strict()),
            Ok(Err(error)) if error.is_refusal() => {
                found.is_retired = matches!(error, FactsError::Retired { .. });
                found.refusal = Some(chain(&error));
            }
            Ok(Err(error)) => found.unchecked = Some(chain(&error)),
            Err(_) => found.unchecked = Some("the sites did not answer in time".to_owned()),
        }
        // A cluster that was strict stays so.
        if found.unchecked.is_some() && self.trust().is_some_and(|known| known.is_strict()) {
            found.is_strict = Some(true);
        }
        found
    }
}
