//! Whether a cluster is strict and recoverable, as far as this machine can verify. The status and the console show it.

use std::time::Duration;

use warifu_client::error::chain;
use warifu_pages::{Text, text};
use warifu_protocol::ClusterId;
use warifu_protocol::facts::{ConversionStage, Question};
use warifu_protocol::generation::WaitingKeys;
use warifu_protocol::recovery_status::RecoveryStatus;

use crate::error::FactsError;
use crate::sites::Sites;

/// The time for the roster and its facts. The status is most wanted during an outage, and then does without them.
const ASSESSMENT_DEADLINE: Duration = Duration::from_secs(5);

/// What this machine has verified of a cluster's roster and backups.
#[derive(Clone, Default, PartialEq, Eq, Debug)]
pub struct Assessment {
    /// Absent if it could not be verified.
    pub is_strict: Option<bool>,
    /// Absent unless the nodes have signed it.
    pub conversion: Option<ConversionStage>,
    /// The number of coordinators in the served roster; absent if none verifies.
    pub coordinators: Option<usize>,
    /// The reason why the coordinator's roster is not believed.
    pub refusal: Option<String>,
    /// True if that reason is a recovery, which has retired the coordinator's nodes.
    pub is_retired: bool,
    /// The reason why the roster was not compared with the pin and the memory.
    pub unchecked: Option<String>,
    pub recovery: RecoveryStatus,
    /// Absent if the nodes have not signed it.
    pub waiting_keys: Option<WaitingKeys>,
    /// See [`Sites::is_generation_upgraded`].
    pub is_generation_upgraded: Option<bool>,
}

impl Assessment {
    /// Returns the one line on the kind of cluster.
    #[must_use]
    pub fn line(&self) -> Text {
        match self.is_strict {
            Some(true) => text!("厳格クラスター", "strict cluster"),
            Some(false) => text!(
                "従来型クラスター：厳格クラスターへ移行するまで、新しい鍵と申請を受け付けません。",
                "legacy cluster: it takes no new key and no application until it is made strict (runbooks/upgrade.md)"
            ),
            None => text!(
                "厳格クラスターかどうかは、検証できていません。",
                "NOT VERIFIED whether the cluster is strict or legacy: that needs its genesis and a roster that verifies"
            ),
        }
    }

    /// Returns the steps that are missing until the cluster is strict, and stays so through a recovery.
    #[must_use]
    pub fn conversion_steps(&self) -> Vec<Text> {
        let steps = [
            text!("全拠点がノードを更新して起動します。", "every site upgrades its node and starts it"),
            text!(
                "各拠点が、データ用ディスクとは別のストレージにバックアップを取ります。",
                "the sites take a complete backup point, on other storage than their data disks (runbooks/restore.md)"
            ),
            text!(
                "セキュリティ責任者 2 名が移行を指示し（warifu roster make-strict）、しきい値以上の拠点が同意します。",
                "two security officers run `warifu roster make-strict`, and t sites consent"
            ),
            text!("移行のあと、全拠点がバックアップを取ります。", "every site backs up after the conversion"),
        ];
        let done = match self.conversion {
            Some(ConversionStage::NeedsUpgrade) => 0,
            Some(ConversionStage::NeedsBackup) => 1,
            Some(ConversionStage::Possible) => 2,
            Some(ConversionStage::Applied) => 3,
            Some(ConversionStage::Done) | None => steps.len(),
        };
        steps.into_iter().skip(done).collect()
    }
}

impl Sites {
    /// Verifies the roster and the backups of the cluster that a coordinator reports on.
    pub async fn assess(&self, reported: ClusterId) -> Assessment {
        let (found, conversion, recovery, waiting_keys, is_generation_upgraded) = tokio::join!(
            self.assess_roster(reported),
            self.stage(),
            self.recovery_status(),
            self.waiting_keys(),
            self.is_generation_upgraded(),
        );
        if found.refusal.is_some() {
            found
        } else {
            Assessment { conversion, recovery, waiting_keys, is_generation_upgraded, ..found }
        }
    }

    async fn stage(&self) -> Option<ConversionStage> {
        if self.trust()?.genesis.body().is_strict() {
            return Some(ConversionStage::Done);
        }
        self.ask_briefly(Question::Conversion).await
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
            // A conversion or a recovery that was only shown may never be applied.
            self.applied_roster().await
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
