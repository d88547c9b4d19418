//! The dealer's part of an order for new RSA keys. Keys are generated only after the last approval, a few at a time,
//! and exist only in this process's memory until they are dealt.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use warifu_client::clock::now;
use warifu_client::keys::OfficerKey;
use warifu_pages::{Text, text};
use warifu_protocol::limits::DEALING_MILLIS_MAX;
use warifu_protocol::{Enrolment, InboxState, OrderCommand, Reference};
use warifu_threshold::rsa::KeySize;

use super::changes::done_claims;
use super::item::{Item, false_entry};
use super::reads::Inbox;
use crate::orders::{
    Attachment, DealingFault, InboxFault, OrderError, OrderFile, OrderPlan, Pace, RequestFault, RsaKeys, StopWait,
    generate_keys,
};
use crate::progress::{Activity, Progress};

/// Keys that exist whole at one time. Each part costs a round of one-time keys, and an interruption loses one part.
const KEYS_AT_ONCE: usize = 16;
/// Longer than the cluster waits for an interrupted dealing, with an election.
const ABANDONED_WITHIN: Duration = Duration::from_millis(DEALING_MILLIS_MAX + 60_000);
const PAUSE: Duration = Duration::from_millis(300);

impl Inbox {
    /// Generates and deals the keys that wait for this officer, and returns the items as they are afterwards. Other
    /// items are returned unchanged. A repeated call continues with the holders who have no key yet.
    pub async fn deal(
        &self,
        items: &[Item],
        officer: &OfficerKey,
        progress: &dyn Progress,
    ) -> Result<Vec<Item>, OrderError> {
        self.check_member(officer)?;
        let (mut dealt, mut claims) = (items.to_vec(), Vec::new());
        for item in dealt.iter_mut().filter(|item| item.may_deal(officer.officer())) {
            let after = self.deal_all(item, officer, progress).await?;
            match after.state {
                InboxState::Done { .. } => claims.extend(done_claims(item.digest, item.order.as_ref())),
                InboxState::Waiting | InboxState::Submitting | InboxState::NeedsFiles => {
                    return Err(false_entry(InboxFault::WaitsAgain));
                }
                _ => {}
            }
            *item = after;
        }
        self.sites.confirm(&claims).await?;
        Ok(dealt)
    }

    async fn deal_all(&self, item: &Item, officer: &OfficerKey, progress: &dyn Progress) -> Result<Item, OrderError> {
        let not_ordered = || false_entry(InboxFault::KeysNotOrdered);
        let order = item.order.as_ref().ok_or_else(not_ordered)?;
        if !self.is_complete(order) {
            return Err(RequestFault::ApprovalsOutdated { reference: Reference::of(item.digest) }.into());
        }
        let OrderCommand::NewRsaKeys { enrolments, bits, dealer } = &order.0.body.command else {
            return Err(not_ordered());
        };
        self.desk.check_command(&order.0.body.command)?;
        self.desk.check_memory()?;
        let size = KeySize::from_bits((*bits).into()).filter(|_| *dealer == officer.officer().id);
        let size = size.ok_or_else(not_ordered)?;
        let (mut tried, mut until) = (BTreeSet::new(), Instant::now() + ABANDONED_WITHIN);
        let mut is_explained = false;
        loop {
            let found = self.find(&[item.digest]).await?.pop();
            let current = found.ok_or_else(|| OrderError::NotInInbox { reference: Reference::of(item.digest) })?;
            let InboxState::Dealing { left, .. } = &current.state else { return Ok(current) };
            let is_due = |one: &&Enrolment| left.contains(&one.credential) && !tried.contains(&one.credential);
            let part: Vec<Enrolment> = enrolments.iter().filter(is_due).take(KEYS_AT_ONCE).cloned().collect();
            if !part.is_empty() {
                tried.extend(part.iter().map(|one| one.credential));
                self.deal_part(item, part, size, officer, progress).await?;
                until = Instant::now() + ABANDONED_WITHIN;
            } else if Instant::now() < until {
                if tried.is_empty() && !std::mem::replace(&mut is_explained, true) {
                    let seconds = DEALING_MILLIS_MAX / 1000;
                    progress.note(&text!(
                        "前回の配布が残っています。開始の {seconds} 秒後に取り消されます",
                        "an earlier dealing is still open; the nodes give it up {seconds} s after it began"
                    ));
                }
                let _activity = Activity::start(
                    progress,
                    &text!(
                        "配布の完了か取り消しを待っています",
                        "waiting for the cluster to finish or abandon a dealing"
                    ),
                );
                tokio::time::sleep(PAUSE).await;
            } else {
                return Err(OrderError::KeysNotDealt {
                    done: tried.len(),
                    faults: vec![DealingFault::Stalled(current.order_status())],
                });
            }
        }
    }

    async fn deal_part(
        &self,
        item: &Item,
        enrolments: Vec<Enrolment>,
        size: KeySize,
        officer: &OfficerKey,
        progress: &dyn Progress,
    ) -> Result<(), OrderError> {
        let (cluster, count) = (&self.desk.cluster, enrolments.len());
        let (keys, secrets) = generate_keys(enrolments, size, progress).await;
        let command = OrderCommand::DealNewKeys { order: item.digest, keys };
        let life_millis = DEALING_MILLIS_MAX.min(cluster.policy.order_millis_max / 2);
        let mut dealing = OrderFile::draft_for_roster(cluster, command, now(), life_millis);
        dealing.approve(officer, now())?;
        let attachment = Attachment::RsaKeys { source: RsaKeys::InMemory(secrets), cluster: cluster.clone() };
        let plan = OrderPlan::new(vec![dealing], attachment);
        let sent = plan.send_each(&self.sites, Pace::InSequence, StopWait::No, progress).await;
        plan.outcomes(sent, progress).map_err(|failure| failure.error)?;
        progress.note(&Text::new(
            format!("新しい鍵を {count} 本配布しました"),
            format!("{count} new key(s) of order {} were dealt", item.id),
        ));
        Ok(())
    }
}
