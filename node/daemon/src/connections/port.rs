//! The slots of one port, and the count of the connections that it has closed.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, oneshot};

/// Time for a client to finish its TLS handshake, and for the head of a request to arrive. When three quarters of the
/// connections are taken, one that has no request for as long is closed.
pub const HEAD_DEADLINE: Duration = Duration::from_secs(10);
/// Further slots for the clients that must get through when all others are taken.
const RESERVED_SLOTS: usize = 32;
/// Even a port with few slots lets this many connections introduce themselves at once.
const ARRIVALS_MIN: usize = 256;
/// The shortest pause between two log lines about a full port.
const WARNING_PAUSE: Duration = Duration::from_secs(60);

/// The reason why a port has closed a connection.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Closed {
    /// No slot was free.
    Full,
    /// It sent no request, or did not finish its handshake.
    Silent,
    HalfRequest,
    StalledUpload,
}

impl Closed {
    /// Each reason, with its name in metrics.
    pub const LABELS: [(Self, &'static str); 4] = [
        (Self::Full, "full"),
        (Self::Silent, "silent"),
        (Self::HalfRequest, "half-request"),
        (Self::StalledUpload, "stalled-upload"),
    ];
}

/// The limits and counts of one port.
#[derive(Debug)]
pub struct Port {
    pub(super) head_deadline: Duration,
    slots: usize,
    free: Arc<Semaphore>,
    reserved: Arc<Semaphore>,
    /// The connections that have not introduced themselves yet, the oldest first. Dropping a sender closes one.
    arrivals: Mutex<BTreeMap<u64, oneshot::Sender<()>>>,
    arrived: AtomicU64,
    closed: [AtomicU64; Closed::LABELS.len()],
    warned: Mutex<Option<Instant>>,
}

/// A connection without a slot. The oldest makes room, so that silent ones keep nobody out.
pub(super) struct Arrival {
    port: Arc<Port>,
    number: u64,
    pub(super) pushed_out: oneshot::Receiver<()>,
}

impl Port {
    /// Creates a port with this many slots and the usual [`HEAD_DEADLINE`].
    #[must_use]
    pub fn new(slots: u32) -> Arc<Self> {
        Self::with_deadline(slots, HEAD_DEADLINE)
    }

    #[must_use]
    pub fn with_deadline(slots: u32, head_deadline: Duration) -> Arc<Self> {
        let slots = usize::try_from(slots).unwrap_or(Semaphore::MAX_PERMITS);
        Arc::new(Self {
            head_deadline,
            slots,
            free: Arc::new(Semaphore::new(slots)),
            reserved: Arc::new(Semaphore::new(RESERVED_SLOTS)),
            arrivals: Mutex::default(),
            arrived: AtomicU64::default(),
            closed: Default::default(),
            warned: Mutex::default(),
        })
    }

    #[must_use]
    pub fn used_percent(&self) -> usize {
        100 * (self.slots - self.free.available_permits()) / self.slots.max(1)
    }

    /// Returns the number of connections that were closed for this reason.
    #[must_use]
    pub fn closed(&self, reason: Closed) -> u64 {
        self.closed[reason as usize].load(Ordering::Relaxed)
    }

    pub(super) fn count(&self, reason: Closed) {
        self.closed[reason as usize].fetch_add(1, Ordering::Relaxed);
    }

    pub(super) fn is_crowded(&self) -> bool {
        self.free.available_permits() < self.slots.div_ceil(4)
    }

    /// A link that loses packets pauses for longer within a body than within a head.
    pub(super) fn upload_pause_max(&self) -> Duration {
        2 * self.head_deadline
    }

    pub(super) fn arrive(self: &Arc<Self>) -> Arrival {
        let (number, (sender, pushed_out)) = (self.arrived.fetch_add(1, Ordering::Relaxed), oneshot::channel());
        let mut arrivals = self.arrivals.lock();
        arrivals.insert(number, sender);
        if arrivals.len() > self.slots.max(ARRIVALS_MIN) {
            arrivals.pop_first();
            self.warn("too many connections have not finished their handshake or sent anything; closing the oldest");
        }
        Arrival { port: Arc::clone(self), number, pushed_out }
    }

    pub(super) fn take_slot(&self, is_favoured: impl FnOnce() -> bool) -> Option<OwnedSemaphorePermit> {
        let take = |slots: &Arc<Semaphore>| Arc::clone(slots).try_acquire_owned().ok();
        let slot = take(&self.free).or_else(|| is_favoured().then(|| take(&self.reserved))?);
        if slot.is_none() {
            self.count(Closed::Full);
            self.warn("all slots for connections are taken; closing new ones");
        }
        slot
    }

    fn warn(&self, text: &str) {
        let mut warned = self.warned.lock();
        if warned.is_none_or(|at| at.elapsed() >= WARNING_PAUSE) {
            *warned = Some(Instant::now());
            tracing::warn!(slots = self.slots, "{text}");
        }
    }
}

impl Drop for Arrival {
    fn drop(&mut self) {
        self.port.arrivals.lock().remove(&self.number);
    }
}
