//! The signing gate: the node may sign only if it has been confirmed since its start and has no alarm.

use std::collections::BTreeMap;

use parking_lot::RwLock;
use warifu_protocol::versions::LOG_ENTRY_VERSION_SERVED;
use warifu_protocol::{BootId, NodeId};

use crate::registry::ProgramOutdated;

/// The node's permission to sign. It is checked for every signature share.
#[derive(Debug)]
pub struct Gate {
    inner: RwLock<Inner>,
}

#[derive(Debug)]
struct Inner {
    boot: BootId,
    confirmed: Option<Confirmed>,
    was_confirmed: bool,
    /// Why the confirmation waits for the journal, while it does.
    missing_journal: Option<String>,
    /// Why the node has stopped for good, once it knows that a recovery has replaced its store.
    stopped_for_good: Option<String>,
    alarm: Option<String>,
    /// Why the shares cannot be opened, while they cannot.
    locked: Option<String>,
    /// The reason why the node has left the cluster, once an order has removed it.
    retired: Option<String>,
    /// Set once the log uses a version that this program cannot read.
    outdated: Option<ProgramOutdated>,
    /// The version of the applied log, while that is too old to serve from.
    waiting_at: Option<u16>,
    /// The peers that refused this node's connection at its start.
    shut_out_by: Vec<NodeId>,
    /// The peers whose addresses responded with an unexpected TLS key at this node's start.
    other_keys: Vec<NodeId>,
    /// The jump of the clock, while the node doubts it.
    clock_doubt: Option<String>,
    drain: Drain,
    is_shutting_down: bool,
}

/// How far the administrator has drained the node.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Drain {
    Off,
    /// The node still signs while it asks its peers. Those that are being drained too no longer count on it.
    Asked,
    Done,
}

/// By whom and where the node was confirmed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Confirmed {
    /// Index of its `NodeStarted`.
    pub index: u64,
    /// Nodes that signed the same state root.
    pub by: Vec<NodeId>,
}

impl Inner {
    fn is_sound(&self) -> bool {
        let is_log_unfit = self.outdated.is_some() || self.waiting_at.is_some();
        let is_leaving = self.retired.is_some() || self.is_shutting_down;
        let is_troubled = self.alarm.is_some() || self.locked.is_some() || self.clock_doubt.is_some();
        self.confirmed.is_some() && !(is_troubled || is_log_unfit || is_leaving)
    }
}

impl Gate {
    /// Creates a closed gate for this boot id.
    #[must_use]
    pub const fn new(boot: BootId) -> Self {
        let inner = Inner {
            boot,
            confirmed: None,
            was_confirmed: false,
            missing_journal: None,
            stopped_for_good: None,
            alarm: None,
            locked: None,
            retired: None,
            outdated: None,
            waiting_at: None,
            shut_out_by: Vec::new(),
            other_keys: Vec::new(),
            clock_doubt: None,
            drain: Drain::Off,
            is_shutting_down: false,
        };
        Self { inner: RwLock::new(inner) }
    }

    /// The boot id that the node is, or wants to be, confirmed under.
    #[must_use]
    pub fn boot(&self) -> BootId {
        self.inner.read().boot
    }

    /// Whether shares may leave.
    #[must_use]
    pub fn is_open(&self) -> bool {
        let inner = self.inner.read();
        inner.is_sound() && inner.drain != Drain::Done
    }

    /// Whether the node may attest its state, as in a receipt. A drained node still may, because a drain only withholds
    /// shares.
    #[must_use]
    pub fn is_sound(&self) -> bool {
        self.inner.read().is_sound()
    }

    /// Opens, if the boot id is still the current one and the node has not stopped for good.
    pub fn confirm(&self, boot: BootId, confirmed: Confirmed) -> bool {
        let mut inner = self.inner.write();
        // A snapshot may have replaced the state while the peers answered. Their roots then confirm nothing.
        let current = inner.boot == boot && inner.stopped_for_good.is_none();
        if current {
            inner.confirmed = Some(confirmed);
            inner.was_confirmed = true;
            inner.missing_journal = None;
        }
        current
    }

    /// Closes until the node is confirmed again under a new boot id.
    pub fn unconfirm(&self, boot: BootId) {
        let mut inner = self.inner.write();
        inner.boot = boot;
        inner.confirmed = None;
        inner.missing_journal = None;
    }

    /// Whether this process has been confirmed, under this boot id or an earlier one.
    #[must_use]
    pub fn was_confirmed(&self) -> bool {
        self.inner.read().was_confirmed
    }

    /// Notes why the confirmation waits for the journal.
    pub fn note_missing_journal(&self, reason: String) {
        let mut inner = self.inner.write();
        if inner.missing_journal.as_ref() != Some(&reason) {
            tracing::warn!(reason, "this node is not confirmed; see runbooks/node-unconfirmed.md");
        }
        inner.missing_journal = Some(reason);
    }

    /// Why the confirmation waits for the journal, if it does.
    #[must_use]
    pub fn missing_journal(&self) -> Option<String> {
        self.inner.read().missing_journal.clone()
    }

    /// Closes with an alarm, because a recovery has replaced this store. The node no longer helps other nodes either.
    pub fn stop_for_good(&self, text: String) {
        let mut inner = self.inner.write();
        inner.alarm.get_or_insert_with(|| text.clone());
        inner.stopped_for_good.get_or_insert(text);
    }

    /// Why the node has stopped for good, if it has.
    #[must_use]
    pub fn stopped_for_good(&self) -> Option<String> {
        self.inner.read().stopped_for_good.clone()
    }

    /// Closes until the process ends, because a guarantee appears to be broken. Only the first alarm's text is kept.
    pub fn raise_alarm(&self, text: String) {
        let mut inner = self.inner.write();
        inner.alarm.get_or_insert(text);
    }

    /// Closes while the key-encryption key is unavailable.
    pub fn lock(&self, reason: String) {
        self.inner.write().locked = Some(reason);
    }

    /// Undoes [`Self::lock`]. The gate may stay closed for other reasons.
    pub fn unlock(&self) {
        self.inner.write().locked = None;
    }

    /// Closes for good: an order took the node out of the roster.
    pub fn retire(&self, text: String) {
        let mut inner = self.inner.write();
        if inner.retired.is_none() {
            tracing::warn!(text, "this node has stopped issuing signature shares");
        }
        inner.retired = Some(text);
    }

    /// Closes until the process ends, because this program cannot read the log's new entries.
    pub fn outdate(&self, outdated: ProgramOutdated) {
        let mut inner = self.inner.write();
        if inner.outdated.replace(outdated).is_none() {
            tracing::error!(%outdated, "this node has stopped applying the log and issues no signature shares");
        }
    }

    /// Closes while the applied log is below [`LOG_ENTRY_VERSION_SERVED`]. The node then only waits: it takes part in Raft,
    /// reports its start, and helps its peers to start and to catch up.
    pub fn follow_log(&self, log_version: u16) {
        self.inner.write().waiting_at = (log_version < LOG_ENTRY_VERSION_SERVED).then_some(log_version);
    }

    /// Why the node only waits, if it does.
    #[must_use]
    pub fn waiting(&self) -> Option<String> {
        self.inner.read().waiting_at.map(why_waiting)
    }

    /// Records the peers that refused this node's connection at its start. They are reported as the likely cause while
    /// the node is unconfirmed.
    pub fn note_shut_out(&self, by: &[NodeId]) {
        if !by.is_empty() {
            tracing::warn!(?by, "other nodes do not admit this node");
        }
        self.inner.write().shut_out_by = by.to_vec();
    }

    /// Notes that a node's address responded with another key when this node started.
    pub fn note_other_key(&self, node: NodeId) {
        tracing::warn!(%node, "a node's address responds with another TLS key than this store's roster has");
        self.inner.write().other_keys.push(node);
    }

    /// Closes while the node doubts its clock.
    pub fn doubt_clock(&self, reason: Option<String>) {
        self.inner.write().clock_doubt = reason;
    }

    /// Closes while the drain is [`Drain::Done`].
    pub fn set_drain(&self, drain: Drain) {
        self.inner.write().drain = drain;
    }

    #[must_use]
    pub fn drain(&self) -> Drain {
        self.inner.read().drain
    }

    /// Closes for shutdown.
    pub fn shut_down(&self) {
        self.inner.write().is_shutting_down = true;
    }

    /// Why it is closed; empty when it is open.
    #[must_use]
    pub fn reasons(&self) -> Vec<String> {
        let inner = self.inner.read();
        let mut reasons = BTreeMap::new();
        if inner.confirmed.is_none() {
            let why = match &inner.missing_journal {
                Some(reason) => format!("{reason}: see runbooks/node-unconfirmed.md"),
                None => "its state has not been compared with other nodes yet".to_owned(),
            };
            reasons.insert("unconfirmed", format!("this node is not confirmed since it started: {why}"));
        }
        if inner.confirmed.is_none() && !inner.shut_out_by.is_empty() {
            let nodes = inner.shut_out_by.iter().map(ToString::to_string).collect::<Vec<_>>().join(", ");
            reasons.insert(
                "shut out",
                format!(
                    "nodes {nodes} do not admit this node: its keys do not match their roster. If the node was replaced or removed by order, stop it and erase its disk and keys: see runbooks/lost-disk.md"
                ),
            );
        }
        if inner.confirmed.is_none() && !inner.other_keys.is_empty() {
            let nodes = inner.other_keys.iter().map(ToString::to_string).collect::<Vec<_>>().join(", ");
            reasons.insert("other keys", format!("nodes {nodes} respond with other keys than this store's roster has. Check their addresses, and ask the desk whether a recovery has replaced this store: see runbooks/recover.md"));
        }
        if let Some(alarm) = &inner.alarm {
            reasons.insert("alarm", format!("ALARM: {alarm}"));
        }
        if let Some(locked) = &inner.locked {
            reasons.insert("locked", format!("the shares are locked: {locked}"));
        }
        if let Some(retired) = &inner.retired {
            reasons.insert("retired", retired.clone());
        }
        if let Some(outdated) = inner.outdated {
            reasons.insert("outdated", format!("{outdated}: see runbooks/upgrade.md"));
        }
        if let Some(version) = inner.waiting_at {
            reasons.insert("log version", why_waiting(version));
        }
        if let Some(doubt) = &inner.clock_doubt {
            reasons.insert("clock", doubt.clone());
        }
        let drain = match inner.drain {
            Drain::Off => None,
            Drain::Asked => Some("this node is asking its peers whether it may be drained"),
            Drain::Done => Some("this node is drained, until a restart or `admin drain --cancel`"),
        };
        reasons.extend(drain.map(|text| ("drain", text.to_owned())));
        if inner.is_shutting_down {
            reasons.insert("shutdown", "shutting down".to_owned());
        }
        reasons.into_values().collect()
    }

    /// The alarm, if one was raised.
    #[must_use]
    pub fn alarm(&self) -> Option<String> {
        self.inner.read().alarm.clone()
    }
}

fn why_waiting(log_version: u16) -> String {
    format!(
        "this node only waits, because its log has version {log_version}: upgrade and start every site, as \
         runbooks/upgrade.md describes; a new or lagging store then catches up by itself"
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_confirmed_node_only_waits_while_its_log_is_below_version_5() {
        let boot = BootId::new([1; 16]);
        let gate = Gate::new(boot);
        gate.follow_log(4);
        assert!(gate.confirm(boot, Confirmed { index: 7, by: vec![] }) && !gate.is_open());
        assert_eq!(gate.reasons(), [why_waiting(4)]);
        gate.follow_log(5);
        assert!(gate.is_open() && gate.waiting().is_none());
    }

    #[test]
    fn gate_opens_only_for_current_boot_without_alarm() {
        let (first, second) = (BootId::new([1; 16]), BootId::new([2; 16]));
        let confirmed = Confirmed { index: 7, by: vec![] };
        let gate = Gate::new(first);
        assert!(!gate.is_open());
        gate.note_shut_out(&[NodeId::new(2).expect("a node id")]);
        assert!(gate.reasons().iter().any(|reason| reason.contains("do not admit this node")), "{:?}", gate.reasons());
        assert!(gate.confirm(first, confirmed.clone()) && gate.is_open());
        assert_eq!(gate.reasons(), Vec::<String>::new(), "it was let in after all");
        gate.unconfirm(second);
        assert!(!gate.is_open());
        assert!(!gate.confirm(first, confirmed.clone()) && !gate.is_open(), "a late confirmation of an older start");
        assert!(gate.confirm(second, confirmed.clone()) && gate.is_open());
        gate.lock("no token".to_owned());
        assert!(!gate.is_open() && gate.reasons().iter().any(|reason| reason.contains("no token")));
        gate.unlock();
        assert!(gate.is_open());
        gate.raise_alarm("roots differ".to_owned());
        assert!(gate.confirm(second, confirmed) && !gate.is_open());
        assert_eq!(gate.reasons().len(), 1);
    }

    #[test]
    fn unreadable_log_version_stops_signing() {
        let boot = BootId::new([1; 16]);
        let gate = Gate::new(boot);
        assert!(gate.confirm(boot, Confirmed { index: 7, by: vec![] }) && gate.is_open());
        gate.outdate(ProgramOutdated { needs: 9, knows: 4 });
        assert!(!gate.is_open());
        let reasons = gate.reasons();
        let [reason] = reasons.as_slice() else { panic!("{reasons:?}") };
        assert!(
            reason.contains("uses log version 9")
                && reason.contains("up to 4")
                && reason.contains("install the version"),
            "{reason}"
        );
    }

    #[test]
    fn a_node_that_has_stopped_for_good_is_not_confirmed() {
        let boot = BootId::new([1; 16]);
        let gate = Gate::new(boot);
        gate.stop_for_good("retired".to_owned());
        assert!(!gate.confirm(boot, Confirmed { index: 7, by: vec![] }) && !gate.was_confirmed());
    }
}
