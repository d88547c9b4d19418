//! Receipts for stops: a stop is validated, enforced in memory, written to disk, and then acknowledged. Holds are
//! released once applied state makes them unnecessary.

use warifu_protocol::limits::HOLDS_UNKNOWN_MAX;
use warifu_protocol::wire::StopAnswer;
use warifu_protocol::{Receipt, Refusal, StopCommand, StopId, StoreId, UnixMillis};

use super::gate::Gate;
use super::hold_record::{HoldEnd, HoldRecord};
use super::holds::Holds;
use crate::identity::NodeIdentity;
use crate::registry::{
    Registry as _, StateStore, StateStoreError, StopStatus, check_stop, is_stop_logged, is_stop_misnamed,
    is_stop_object_known, is_stopped, lacks_mark,
};
use crate::signer::MonotonicMillis;

/// The parts of the node that every stop is checked against.
#[derive(Clone, Copy)]
pub struct ReceiptIssuer<'a> {
    /// Who signs receipts.
    pub identity: &'a NodeIdentity,
    /// The id of the store that records the holds. Each receipt names it.
    pub store: StoreId,
    /// The gate, which must be [sound](Gate::is_sound) for a receipt.
    pub gate: &'a Gate,
    /// The stops that this node enforces.
    pub holds: &'a Holds,
}

impl ReceiptIssuer<'_> {
    /// Validates a stop and enforces it in memory. Returns the record that must be on disk before the caller sends
    /// [`HoldRecord::into_answer`].
    ///
    /// `kept` is the stored record of the same stop, if any. `open` returns a view of applied state with the index of
    /// its last entry.
    ///
    /// # Errors
    /// The error is an answer that needs no write: an earlier receipt, or the reason why there is none.
    #[expect(clippy::result_large_err, reason = "the record that is expected is larger still")]
    pub fn obey<S: StateStore>(
        &self,
        stop: &StopCommand,
        kept: Option<HoldRecord>,
        open: impl FnOnce() -> Result<(S, u64), String>,
        now: impl Fn() -> UnixMillis,
        boot_now: MonotonicMillis,
    ) -> Result<HoldRecord, StopAnswer> {
        let (object, kind) = stop.target().ok_or(StopAnswer::Refused(Refusal::NotStopping))?;
        let boot = self.gate.boot();
        let (given, ended_before) = kept.map_or((None, None), |record| (record.receipt, record.ended));
        if let (Some(receipt), None) = (&given, ended_before) {
            return Err(StopAnswer::Obeyed(receipt.clone()));
        }
        let (state, applied) = open().map_err(|reason| StopAnswer::Failed { reason })?;
        let checked =
            check_stop(&state, now(), stop).map_err(|error| StopAnswer::Failed { reason: error.to_string() })?;
        let status = checked.map_err(StopAnswer::Refused)?;
        let (known, ended) = match (status, given, ended_before) {
            (StopStatus::Applied, Some(receipt), Some(HoldEnd::Logged(_))) => {
                return Err(StopAnswer::Obeyed(receipt));
            }
            // An unconfirmed state may be forged, so it does not prove that the stop was applied.
            (StopStatus::Applied, ..) if !self.gate.is_sound() => return Err(StopAnswer::Unconfirmed),
            (StopStatus::Applied, ..) => {
                self.holds.note(object, boot_now);
                (true, Some(HoldEnd::Logged(applied)))
            }
            // The state bounds the holds on known objects. Unknown ones can be invented, so they need a limit.
            (StopStatus::Hold { known: false } | StopStatus::HolderUnknown, ..)
                if self.holds.counts().1 >= HOLDS_UNKNOWN_MAX =>
            {
                return Err(StopAnswer::Refused(Refusal::HoldsTooMany { limit: HOLDS_UNKNOWN_MAX as u64 }));
            }
            (StopStatus::Hold { .. } | StopStatus::HolderUnknown, ..) => {
                let known = status == StopStatus::Hold { known: true };
                // The hold begins before `held_since` is read and before the write, so the receipt never claims too
                // early a time.
                self.holds.hold(stop.clone(), known, boot_now);
                (known, None)
            }
        };
        let held_since = now();
        // The node signs a receipt only if it is confirmed under the boot id that it had before it read the state.
        let is_confirmed = self.gate.is_sound() && self.gate.boot() == boot;
        let receipt = (is_confirmed && status != StopStatus::HolderUnknown).then(|| Receipt {
            stop: stop.id(),
            object,
            kind,
            held_since,
            store: self.store,
            boot,
        });
        let receipt = receipt.map(|receipt| self.identity.sign(receipt));
        Ok(HoldRecord { stop: stop.clone(), held_since, known, receipt, ended })
    }

    /// Ends the holds that confirmed state has made unnecessary, and returns them for the caller to record. `applied`
    /// is the index of the state's last entry.
    ///
    /// # Errors
    /// When the store fails.
    pub fn settle<S: StateStore>(
        &self,
        stops: &[(StopId, StopCommand)],
        (state, applied): (&S, u64),
        boot_now: MonotonicMillis,
    ) -> Result<Vec<(StopId, HoldEnd)>, StateStoreError> {
        let mut ended = Vec::new();
        // An unconfirmed state may be forged, so it never ends a hold.
        if !self.gate.is_sound() {
            return Ok(ended);
        }
        let time = state.time()?;
        let cluster = state.cluster()?;
        for (id, stop) in stops {
            if is_stop_logged(state, stop)? {
                ended.push((*id, HoldEnd::Logged(applied)));
                continue;
            }
            let StopCommand::Order(order) = stop else { continue };
            if is_stop_misnamed(state, order)? {
                ended.push((*id, HoldEnd::Refused(applied)));
                continue;
            }
            if self.holds.check_stranded(*id, order, &cluster)
                && let Some((object, kind)) = stop.target()
                && is_stopped(state, object, kind)?
                && !lacks_mark(state, order)?
            {
                ended.push((*id, HoldEnd::Logged(applied)));
                continue;
            }
            let known =
                order.body.command.stops().map(|(object, _)| is_stop_object_known(state, object)).transpose()?;
            if known == Some(false) && order.body.not_after < time {
                ended.push((*id, HoldEnd::Expired));
            }
        }
        self.holds.end(ended.iter().map(|(stop, _)| *stop), boot_now);
        Ok(ended)
    }
}
