//! One holder's next and former keys, as `credential show` and her page present them.

use std::time::Duration;

use futures::future::join_all;
use serde::Serialize;
use tokio::time::timeout;
use warifu_client::clock::now;
use warifu_pages::{Text, text};
use warifu_pki::Certificate;
use warifu_protocol::key_directory::{KeysRow, runs_past_2030};
use warifu_protocol::renewal::{FormerKey, NextKey};
use warifu_protocol::stop_reason::StopRecord;
use warifu_protocol::wire::CredentialState;
use warifu_protocol::{CredentialId, NodeId};
use warifu_report::japan_time;

use super::notes::{KeyNote, origin_name, suite_name};
use crate::facts::{Fact, Sites};

/// The time for the stops, and again for the receipts. The summary then says that the keys are unknown.
const SUMMARY_DEADLINE: Duration = Duration::from_secs(5);

/// The keys of a credential beside the one in use.
#[derive(Clone, Debug, Default, Serialize)]
pub struct KeySummary {
    /// False if the sites have not signed for the keys. The other fields are then empty.
    pub is_known: bool,
    pub next: Option<NextKey>,
    /// Absent if there is no next key, or the cluster makes no backups.
    pub is_next_backed_up: Option<bool>,
    /// The oldest first.
    pub former: Vec<FormerSummary>,
    /// The reasons for its stops, and the marks of its leaked keys.
    pub stops: StopRecord,
    #[serde(skip)]
    pub notes: Vec<KeyNote>,
}

/// A former key, with what has become of it.
#[derive(Clone, Debug, Serialize)]
pub struct FormerSummary {
    #[serde(flatten)]
    pub key: FormerKey,
    pub is_revocation_owed: bool,
    /// The nodes whose verified receipts attest that their shares are gone.
    pub attested_by: Vec<NodeId>,
}

impl KeySummary {
    /// Completes the row that the sites have signed for a credential. A failure is part of the summary, so that the rest of a
    /// page is still shown.
    pub(crate) async fn of(sites: &Sites, credential: CredentialId, row: Option<&KeysRow>) -> Self {
        let stops = async { Some((row?, timeout(SUMMARY_DEADLINE, sites.stops(&[credential])).await.ok()?.ok()?)) };
        let Some((row, mut stops)) = stops.await else {
            return Self { notes: vec![KeyNote::Unchecked { credential }], ..Self::default() };
        };
        let stops = stops.remove(&credential).map(Fact::into_inner).unwrap_or_default();
        let calls =
            Vec::from_iter(row.keys.former.iter().map(|key| FormerSummary::ask(sites, credential, key.clone())));
        Self {
            former: join_all(calls).await,
            is_known: true,
            next: row.keys.next,
            is_next_backed_up: row.is_next_backed_up,
            notes: notes(row, &stops),
            stops,
        }
    }
}

fn notes(row: &KeysRow, stops: &StopRecord) -> Vec<KeyNote> {
    let mut notes = KeyNote::of_stops(&row.holder, stops);
    notes.extend(KeyNote::of_next_key(row));
    if row.is_next_backed_up == Some(false) && row.keys.next.is_some_and(|next| next.generated.is_some()) {
        notes.push(KeyNote::NotBackedUp);
    }
    let mut sound = row.keys.former.iter().filter(|former| stops.marked_since(Some(former.key)).is_none());
    if sound.any(|former| former.is_revocation_owed(now())) {
        notes.push(KeyNote::OwesRevocation);
    }
    if !matches!(row.holder.state, CredentialState::Revoked | CredentialState::Destroyed)
        && row
            .holder
            .suite
            .as_ref()
            .zip(row.holder.certificate_ends)
            .is_some_and(|(suite, ends)| runs_past_2030(suite, ends))
    {
        notes.push(KeyNote::Past2030);
    }
    notes
}

impl FormerSummary {
    async fn ask(sites: &Sites, credential: CredentialId, key: FormerKey) -> Self {
        let mut attested_by = Vec::new();
        if key.destroyed_at.is_some()
            && let Ok(Ok(receipts)) = timeout(SUMMARY_DEADLINE, sites.key_receipts(credential, key.handle)).await
        {
            attested_by.extend(receipts.iter().map(|one| one.node));
        }
        Self { is_revocation_owed: key.is_revocation_owed(now()), key, attested_by }
    }

    /// Describes the key, its certificate and its shares.
    #[must_use]
    pub fn lines(&self) -> [Text; 3] {
        let suite = suite_name(self.key.bits);
        let Text { ja, en } = origin_name(&self.key.origin);
        let at = japan_time(self.key.switched_at);
        let key = text!("{suite}（{ja}）、{at} に切り替え", "{suite}, {en}; switched at {at} JST");
        [key, self.certificate(), self.shares()]
    }

    fn certificate(&self) -> Text {
        let serial = Certificate::parse(self.key.certificate.as_slice())
            .map_or_else(|_| "?".to_owned(), |certificate| hex::encode(certificate.serial().as_bytes()));
        let ends = japan_time(self.key.not_after);
        let Text { ja, en } = match self.key.listed_at {
            Some(_) => text!("失効済み", "revoked"),
            None if self.is_revocation_owed => text!("認証局での失効が必要", "THE CA MUST REVOKE IT"),
            None => text!("失効は不要", "it needs no revocation"),
        };
        text!("証明書 {serial}（{ends} まで）：{ja}", "certificate {serial} until {ends} JST: {en}")
    }

    fn shares(&self) -> Text {
        let nodes = Vec::from_iter(self.attested_by.iter().map(ToString::to_string)).join(", ");
        match self.key.destroyed_at {
            None => text!("切り替えのバックアップ後に廃棄します", "it will be destroyed once the switch is backed up"),
            Some(_) if nodes.is_empty() => {
                text!(
                    "廃棄を開始しました（受領証はまだありません）",
                    "it has ended, but no receipt attests its destruction yet"
                )
            }
            Some(_) => text!("ノード {nodes} が廃棄を証明しています", "nodes {nodes} attest its destruction"),
        }
    }
}
