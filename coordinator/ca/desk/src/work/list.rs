//! The derivation of the list from what was read.

use std::collections::{BTreeMap, BTreeSet};

use warifu_application::{CaRequest, CaTask, Dossier, LicenceRow, UnsentNotice};
use warifu_facts::applications::carries_out;
use warifu_pages::Text;
use warifu_protocol::credential_history::{DueRow, Duty};
use warifu_protocol::stop_reason::StopRecord;
use warifu_protocol::{ClusterRecord, CommandClass, CredentialId, NodeId, Sha256, UnixMillis};

use super::applications::{Case, deciders, may_be_step, unused_row};
use super::count::Unread;
use super::orders::OtherBatches;
use super::row::{Party, Row, Urgency};
use super::topic::{Gap, Topic};
use super::{approvals, holders, registrar, stops};
use crate::directory::HolderRow;
use crate::facts::Fact;
use crate::inbox::Item;

/// What is owed. Only a list without gaps shows that nothing else is.
#[derive(Clone, Debug, Default)]
pub struct WorkList {
    /// The most urgent first.
    pub rows: Vec<Row>,
    pub gaps: Vec<Gap>,
    pub unread: Vec<Unread>,
}

/// What was read.
#[derive(Default)]
pub(super) struct Sources {
    pub(super) cases: Vec<Case>,
    /// The number of undecided applications that were not read.
    pub(super) other_undecided: u64,
    /// The credential of each decided one.
    pub(super) other_decided: Vec<CredentialId>,
    /// The holders whom the sites have counted, and not sent.
    pub(super) other_holders: Vec<Unread>,
    pub(super) other_withdrawn: u64,
    /// The row that asks for an officer.
    pub(super) shortage: Option<Row>,
    /// The applications with an unused certificate, open or not.
    pub(super) unused: Vec<Dossier>,
    /// The open orders and the latest that have ended, the oldest first.
    pub(super) items: Vec<Item>,
    pub(super) other_batches: OtherBatches,
    /// The holders whom those orders name first.
    pub(super) names: BTreeMap<CredentialId, HolderRow>,
    pub(super) duties: Vec<(Duty, DueRow)>,
    /// The reasons and marks of those who are suspended, or are owed a revocation.
    pub(super) reasons: BTreeMap<CredentialId, Fact<StopRecord>>,
    pub(super) withdrawn: Vec<LicenceRow>,
    pub(super) ca_requests: Vec<CaRequest>,
    pub(super) unsent: Vec<UnsentNotice>,
    /// The number of stops that each site may lack.
    pub(super) missed_stops: Vec<(NodeId, u64)>,
    pub(super) gaps: Vec<Gap>,
}

impl WorkList {
    /// One piece of work gets one row: an application stands for its orders, and both stand for the duties that they meet.
    pub(super) fn derive(mut sources: Sources, cluster: &ClusterRecord, now: UnixMillis) -> Self {
        let mut rows = Rows { unread: sources.other_decided.iter().copied().collect(), ..Rows::default() };
        rows.add_applications(&sources, cluster);
        rows.all.extend(sources.unused.iter().filter_map(unused_row));
        rows.add_approvals(&sources, cluster);
        rows.add_ca_requests(&sources, cluster);
        rows.add_duties(&sources, cluster, now);
        rows.all.extend(sources.unsent.iter().map(|notice| registrar::notice_row(notice, cluster)));
        rows.all.extend(sources.shortage);
        // A row that needs only a signature, or has no deadline, is for today.
        rows.all.sort_by_key(|row| {
            (row.urgency, row.due.filter(|due| *due < now || !row.is_ready).unwrap_or(now), row.since)
        });
        // Nobody has ordered these stops yet, or a site lacks them, so they come before the others.
        let licences = sources.withdrawn.iter().map(|found| stops::licence_row(found, cluster));
        rows.all.splice(
            ..0,
            licences.chain(sources.missed_stops.iter().map(|(node, count)| stops::site_row(*node, *count))),
        );
        let OtherBatches { count: other_batches, next } = sources.other_batches;
        if other_batches > 0 {
            let read = rows.all.iter().filter(|row| row.topic == Topic::Approvals).count() as u64;
            let total = Some(other_batches.saturating_add(read));
            sources.gaps.push(Gap::More { topic: Topic::Approvals, total, next });
        }
        let others = [
            (Topic::Approvals, other_batches, Party::Unknown),
            (Topic::Licences, sources.other_withdrawn, Party::approving(cluster, &[CommandClass::Suspend])),
            (Topic::Applications, sources.other_undecided, deciders(cluster)),
            (Topic::Applications, sources.other_decided.len() as u64, Party::Unknown),
        ];
        let others = others.map(|(topic, count, by)| Unread { topic, count, by });
        let unread = others.into_iter().chain(sources.other_holders).filter(|one| one.count > 0).collect();
        Self { rows: rows.all, gaps: sources.gaps, unread }
    }
}

#[derive(Default)]
struct Rows {
    all: Vec<Row>,
    /// The credentials of decided applications whose rows are on other pages.
    unread: BTreeSet<CredentialId>,
    /// The orders that an application's row stands for, with its credential.
    owned: BTreeSet<(Sha256, CredentialId)>,
    /// The place of the row that stands for a duty.
    meeting: BTreeMap<(CredentialId, Duty), usize>,
}

impl Rows {
    fn add_applications(&mut self, sources: &Sources, cluster: &ClusterRecord) {
        let mut by_credential = BTreeMap::<CredentialId, Vec<&Item>>::new();
        for item in &sources.items {
            for credential in item.credentials() {
                by_credential.entry(credential).or_default().push(item);
            }
        }
        for case in &sources.cases {
            let credential = case.dossier.status.credential;
            let items = by_credential.get(&credential).cloned().unwrap_or_default();
            let open = items.iter().filter(|item| item.state.is_open() && case.owns(item));
            let steps = open.filter(|item| item.command().is_some_and(|one| carries_out(one, &case.dossier)));
            self.owned.extend(steps.map(|item| (item.digest, credential)));
            self.next_row_meets(credential, case.duties());
            self.all.push(case.row(&items, cluster));
        }
    }

    fn add_approvals(&mut self, sources: &Sources, cluster: &ClusterRecord) {
        let mut batches = BTreeMap::<Sha256, Vec<&Item>>::new();
        for item in sources.items.iter().filter(|item| item.state.is_open()) {
            let named = item.credentials();
            let has_other_row = |credential: &CredentialId| {
                self.owned.contains(&(item.digest, *credential))
                    || (self.unread.contains(credential) && item.command().is_some_and(may_be_step))
            };
            let is_owned = !named.is_empty() && named.iter().all(has_other_row);
            if !is_owned || approvals::is_stuck(item) {
                batches.entry(item.batch).or_default().push(item);
            }
        }
        for batch in batches.values() {
            for item in batch {
                for credential in item.credentials() {
                    self.next_row_meets(credential, approvals::duties(item));
                }
            }
            self.all.push(approvals::row(batch, &sources.names, cluster));
        }
    }

    fn add_ca_requests(&mut self, sources: &Sources, cluster: &ClusterRecord) {
        for request in &sources.ca_requests {
            let Some(row) = registrar::request_row(request, cluster) else { continue };
            if request.to_install().is_some() {
                // An application or an order installs it already.
                if self.meeting.contains_key(&(request.credential, Duty::NextKey)) {
                    continue;
                }
                self.next_row_meets(request.credential, &[Duty::NextKey, Duty::CertificateEnd]);
            }
            self.all.push(row);
        }
    }

    fn add_duties(&mut self, sources: &Sources, cluster: &ClusterRecord, now: UnixMillis) {
        let mut targets = BTreeSet::new();
        let mut revocations = BTreeMap::<CredentialId, Vec<Text>>::new();
        for request in sources.ca_requests.iter().filter(|one| matches!(one.task, CaTask::Revocation { .. })) {
            revocations.entry(request.credential).or_default().push(request.text());
        }
        for (duty, found) in &sources.duties {
            // No card can be bound during a suspension, which has a row of its own.
            if *duty == Duty::NoCard && found.history.keys.holder.suspended_by_order {
                continue;
            }
            let reasons = sources.reasons.get(&found.history.keys.holder.credential);
            let mut row = holders::row(*duty, found, reasons.map(|reasons| &**reasons), cluster, now);
            if *duty == Duty::Revocation {
                row.details.extend(revocations.remove(&found.history.keys.holder.credential).unwrap_or_default());
            }
            if let Some(place) = self.meeting.get(&(found.history.keys.holder.credential, *duty)) {
                let other = &mut self.all[*place];
                other.due = other.due.into_iter().chain(row.due).min();
            } else if !self.is_met_elsewhere(*duty, found, &row) && targets.insert(row.target) {
                self.all.push(row);
            }
        }
    }

    /// Returns true if an application that was not read stands for the duty. None stands for what follows a stop or a leak.
    fn is_met_elsewhere(&self, duty: Duty, found: &DueRow, row: &Row) -> bool {
        self.unread.contains(&found.history.keys.holder.credential)
            && row.urgency == Urgency::Other
            && !matches!(duty, Duty::Revocation | Duty::Suspension | Duty::Destruction)
    }

    fn next_row_meets(&mut self, credential: CredentialId, duties: &[Duty]) {
        let place = self.all.len();
        self.meeting.extend(duties.iter().map(|duty| ((credential, *duty), place)));
    }
}
