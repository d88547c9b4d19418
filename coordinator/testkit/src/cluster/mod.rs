//! The sites as a coordinator reaches them. This takes the place of `node/src`, and leaves each decision to the core.

mod faults;
mod orders;
mod reads;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::{Duration, Instant};

use futures::FutureExt as _;
use futures::future::BoxFuture;
use parking_lot::{MappedRwLockReadGuard, Mutex, RwLock, RwLockReadGuard};
use warifu_coordinator::{CallFailure, CallNode};
use warifu_core::signer::MonotonicMillis;
use warifu_core::site::gate::Confirmed;
use warifu_core::site::{HoldRecord, TerminalRequests};
use warifu_protocol::card_status::{CardsQuery, CardsToAsk};
use warifu_protocol::facts::{Answer, Question};
use warifu_protocol::transport::Role;
use warifu_protocol::wire::{OrderCall, SignAnswer, SignCall, SignReply};
use warifu_protocol::{ClusterRecord, NodeId, PlanProof, StopId, UnixMillis};
use warifu_testkit::sites::Sites;
use warifu_testkit::{World, now};

pub use self::faults::Fault;

/// Changes a site's answer to a question before the site signs it.
type FactEdit = Box<dyn Fn(u8, &Question, &mut Answer) + Send>;

/// Gives a site's list of cards to ask a responder about, in the place of its own.
type CardLists = Box<dyn Fn(u8, &CardsQuery) -> Option<CardsToAsk> + Send>;

/// The sites, what is wrong with them, and what they were asked.
pub struct Cluster {
    sites: RwLock<Sites>,
    /// Each site's records of stops.
    stops: Mutex<BTreeMap<(u8, StopId), HoldRecord>>,
    terminal_requests: Mutex<BTreeMap<u8, TerminalRequests>>,
    /// The proofs of the recoveries that the sites have made.
    pub plans: Mutex<Vec<PlanProof>>,
    /// The time that each call takes.
    pub delay: Mutex<Duration>,
    /// The trial keys with which the sites fill the queue of keys to generate. It waits while there are none.
    pub keys_to_generate: Mutex<Vec<usize>>,
    faults: Mutex<BTreeMap<u8, Fault>>,
    fact_edit: Mutex<FactEdit>,
    card_lists: Mutex<CardLists>,
    calls: Mutex<Vec<(u8, OrderCall)>>,
    items: AtomicUsize,
    shares: Mutex<BTreeMap<u8, usize>>,
    started: Instant,
}

impl Cluster {
    /// Starts the sites of the world's genesis. They go by the time of day, so a world that takes orders must be a
    /// [present](World::present) one.
    pub fn of(world: World) -> Arc<Self> {
        Arc::new(Self {
            sites: RwLock::new(Sites::of(world)),
            stops: Mutex::default(),
            terminal_requests: Mutex::default(),
            plans: Mutex::default(),
            delay: Mutex::default(),
            keys_to_generate: Mutex::default(),
            faults: Mutex::default(),
            fact_edit: Mutex::new(Box::new(|_, _, _| {})),
            card_lists: Mutex::new(Box::new(|_, _| None)),
            calls: Mutex::default(),
            items: AtomicUsize::new(0),
            shares: Mutex::default(),
            started: Instant::now(),
        })
    }

    /// The log and the state. No command is logged while the result lives, so keep it across no `await`.
    pub fn world(&self) -> MappedRwLockReadGuard<'_, World> {
        RwLockReadGuard::map(self.sites.read(), |sites| &sites.world)
    }

    /// Writes to the log or the state behind the coordinator's back.
    pub fn change<T>(&self, change: impl FnOnce(&mut World) -> T) -> T {
        self.change_sites(|sites| change(&mut sites.world))
    }

    /// As [`Self::change`], with the sites' keys and disks too.
    pub fn change_sites<T>(&self, change: impl FnOnce(&mut Sites) -> T) -> T {
        let mut sites = self.sites.write();
        sites.world.now = now();
        let result = change(&mut sites);
        self.end_holds(&sites);
        result
    }

    /// Gives the sites their shares of the keys that the world has generated. Only a test in which they sign needs that.
    pub fn hand_out_shares(&self) {
        self.change_sites(Sites::hand_out_generated);
    }

    pub fn fault(&self, number: u8, fault: Option<Fault>) {
        let before = match fault {
            Some(fault) => self.faults.lock().insert(number, fault),
            None => self.faults.lock().remove(&number),
        };
        let sites = self.sites.read();
        let gate = &sites.sites[&number].gate;
        if fault == Some(Fault::Unconfirmed) {
            gate.unconfirm(gate.boot());
        } else if before == Some(Fault::Unconfirmed) {
            gate.confirm(gate.boot(), Confirmed { index: 1, by: Vec::new() });
        }
    }

    pub fn faults(&self, numbers: impl IntoIterator<Item = u8>, fault: Option<Fault>) {
        numbers.into_iter().for_each(|number| self.fault(number, fault));
    }

    /// Has each site change its answers before it signs them as facts.
    pub fn edit_facts(&self, edit: impl Fn(u8, &Question, &mut Answer) + Send + 'static) {
        *self.fact_edit.lock() = Box::new(edit);
    }

    /// Has sites name other cards to ask a responder about. A site for which `lists` returns `None` names its own.
    pub fn name_cards(&self, lists: impl Fn(u8, &CardsQuery) -> Option<CardsToAsk> + Send + 'static) {
        *self.card_lists.lock() = Box::new(lists);
    }

    /// Counts the calls of some kind that sites have received, without those for signatures.
    pub fn calls(&self, counts: impl Fn(u8, &OrderCall) -> bool) -> usize {
        self.calls.lock().iter().filter(|(number, call)| counts(*number, call)).count()
    }

    /// The items that any site was asked to sign, answered or not.
    pub fn items(&self) -> usize {
        self.items.load(Ordering::Relaxed)
    }

    /// The signature shares that a site has given.
    pub fn shares(&self, number: u8) -> usize {
        self.shares.lock().get(&number).copied().unwrap_or(0)
    }

    pub fn all_shares(&self) -> usize {
        self.shares.lock().values().sum()
    }

    /// The stops of which a site has a record.
    pub fn stops(&self, number: u8) -> Vec<HoldRecord> {
        self.stops.lock().iter().filter(|((site, _), _)| *site == number).map(|(_, record)| record.clone()).collect()
    }

    fn fault_of(&self, number: u8) -> Option<Fault> {
        self.faults.lock().get(&number).copied()
    }

    fn clock(&self, number: u8) -> UnixMillis {
        now().plus(if self.fault_of(number) == Some(Fault::FastClock) { 120_000 } else { 0 })
    }

    fn boot_clock(&self) -> MonotonicMillis {
        MonotonicMillis(self.started.elapsed().as_millis().try_into().unwrap())
    }

    /// Takes a call to a site, as slowly as its faults and the delay make it.
    async fn reach(&self, number: u8) -> Result<(), CallFailure> {
        let (fault, delay) = (self.fault_of(number), *self.delay.lock());
        if fault == Some(Fault::Hang) {
            std::future::pending::<()>().await;
        }
        if !delay.is_zero() && fault != Some(Fault::HeardOfNoSession) {
            tokio::time::sleep(delay).await;
        }
        if self.fault_of(number) == Some(Fault::Down) || !self.sites.read().sites.contains_key(&number) {
            return Err(CallFailure { reason: format!("node {number} cannot be reached") });
        }
        Ok(())
    }

    async fn call(self: Arc<Self>, number: u8, role: Role, request: Vec<u8>) -> Result<Vec<u8>, CallFailure> {
        let reply = match role {
            Role::Sign => {
                let call = postcard::from_bytes(&request).unwrap();
                if let SignCall::SignBatch { items, .. } = &call {
                    self.items.fetch_add(items.len(), Ordering::Relaxed);
                }
                self.reach(number).await?;
                postcard::to_vec(&tokio::task::spawn_blocking(move || self.sign(number, call)).await.unwrap())
            }
            // These are answered on the caller's thread, so that a busy machine makes none of them late.
            Role::Order => {
                let call: OrderCall = postcard::from_bytes(&request).unwrap();
                self.reach(number).await?;
                self.calls.lock().push((number, call.clone()));
                let is_swallowed =
                    matches!(call, OrderCall::Propose(_)) && self.fault_of(number) == Some(Fault::SwallowsVerdicts);
                let reply = self.answer(number, call);
                if is_swallowed {
                    std::future::pending::<()>().await;
                }
                postcard::to_vec(&reply)
            }
            Role::Raft | Role::Ceremony => panic!("a coordinator may not call {role}"),
        };
        Ok(reply.unwrap())
    }

    fn sign(&self, number: u8, call: SignCall) -> SignReply {
        let mut reply = SignReply { answers: Vec::new(), commitments: Vec::new() };
        let is_probe = matches!(call, SignCall::Probe { .. });
        let wanted = match call {
            SignCall::Probe { .. } => 0,
            SignCall::Commitments { count } => count,
            SignCall::SignBatch { items, refill } => {
                reply.answers = self.sites.read().sign(number, items, self.clock(number), self.boot_clock());
                refill
            }
        };
        let is_share = |answer: &&SignAnswer| !matches!(answer, SignAnswer::Refused(_) | SignAnswer::NotYet { .. });
        *self.shares.lock().entry(number).or_default() += reply.answers.iter().filter(is_share).count();
        reply.commitments = self.sites.read().sites[&number].commitments(wanted.into(), self.boot_clock());
        if let Some(fault) = self.fault_of(number) {
            fault.spoil_signing(is_probe, &mut reply);
        }
        reply
    }
}

/// The way from a coordinator to the sites.
pub(crate) struct Link(pub(crate) Arc<Cluster>);

impl CallNode for Link {
    fn follow(&self, _: &ClusterRecord) {}

    fn call_node(
        &self,
        node: NodeId,
        role: Role,
        request: Vec<u8>,
        deadline: Duration,
    ) -> BoxFuture<'static, Result<Vec<u8>, CallFailure>> {
        let answer = tokio::time::timeout(deadline, Arc::clone(&self.0).call(node.get(), role, request));
        answer.map(|answer| answer.unwrap_or_else(|_| Err(CallFailure { reason: "no answer".to_owned() }))).boxed()
    }
}
