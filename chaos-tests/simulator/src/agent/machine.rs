//! The agent's process, its disk and its calls. Each effect is one step, before which the process can die.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use warifu_agent_core::failover::{Coordinators, Severity};
use warifu_agent_core::{
    Answer, Call, Cause, Context, Document, Holder, Numbers, Outcome, Purpose, Reference, Report, Session, Signed,
    Signing, Step,
};
use warifu_core::registry::Registry as _;
use warifu_protocol::{Command, DocumentDigest, DocumentKind, Refusal, Request, SessionId, SignedRequest, Statement};

use super::judge::{DOCUMENTS_GET_SIGNED, History, ONE_SIGNATURE_PER_ID, Sent};
use super::script::{Act, Fate, Script};
use crate::coordinator::Wish;
use crate::fact::{Fact, asked_for};
use crate::invariants::Violation;
use crate::people::{policy, sign};
use crate::world::World;

const TICK_MILLIS: u64 = 10;
/// The deadline of the shell's HTTP client.
const CALL_MILLIS: u64 = 15_000;
/// By then every node has a login.
const LOGIN_MILLIS: u64 = 300;
/// A session that outlasts its script.
const SESSION_MILLIS: u64 = 600_000;
/// No call or login takes this long.
const SETTLE_MILLIS: u64 = 120_000;

struct Crash;

pub(super) struct Machine<'a> {
    world: &'a mut World,
    /// The disk: each session with the number of its key, and the signed documents.
    sessions: BTreeMap<SessionId, (Statement, Numbers, u64)>,
    documents: BTreeMap<Reference, Signed>,
    /// The memory.
    holder: Holder<(), ()>,
    works: Vec<Work>,
    first_coordinator: usize,
    /// The faults to come.
    steps_left: Option<u64>,
    fates: VecDeque<Fate>,
    failing_write: Option<(u64, bool)>,
    history: History,
}

/// A call of the application, or a login.
struct Work {
    act: Act,
    signing: Signing<(), ()>,
    exchanges: Vec<Exchange>,
    wake_at: Option<u64>,
    /// The session that a login waits for.
    opening: Option<SessionId>,
}

/// A call to a coordinator.
struct Exchange {
    call: Call<()>,
    fate: Option<Fate>,
    jobs: Vec<u64>,
    deadline: u64,
}

impl<'a> Machine<'a> {
    /// Plays a script on a new machine, with a crash after so many steps. Returns true if it came to that.
    pub(super) fn play(world: &'a mut World, script: &Script, steps: u64) -> bool {
        let (sessions, documents, works, fates, history) = Default::default();
        let holder = Holder::new(Vec::new());
        let (steps_left, failing_write) = (None, None);
        let mut machine = Self {
            world,
            sessions,
            documents,
            holder,
            works,
            first_coordinator: 0,
            steps_left,
            fates,
            failing_write,
            history,
        };
        machine.perform(&[Act::LogIn(SESSION_MILLIS), Act::Settle], 0);
        machine.steps_left = Some(steps);
        machine.perform(&[&script.acts[..], &[Act::Settle, Act::Wait(0)]].concat(), script.down_millis);
        let has_crashed = machine.steps_left.take().is_none();
        let verdicts = [
            (DOCUMENTS_GET_SIGNED, machine.ask_again()),
            (ONE_SIGNATURE_PER_ID, machine.history.judge(&machine.world.responses)),
        ];
        for (invariant, what) in verdicts.into_iter().filter_map(|(name, verdict)| Some((name, verdict.err()?))) {
            let what = format!("{what}; the agent was to crash after {steps} steps of {script:?}");
            machine.world.violations.push(Violation { invariant, what });
        }
        has_crashed
    }

    /// Ends the faults. Each id must then be signed, with one of its two contents.
    fn ask_again(&mut self) -> Result<(), String> {
        (self.fates, self.failing_write) = Default::default();
        let before = self.history.handed_out.len();
        for _ in 0..2 {
            self.perform(&[Act::Sign(&[(0, 0), (1, 0)]), Act::Sign(&[(0, 1), (1, 1)]), Act::Settle], 0);
            let is_signed = |id| self.history.handed_out[before..].iter().any(|(_, given, _)| *given == name_of(id));
            // A world in which another promise broke stands still.
            if self.works.is_empty() && is_signed(0) && is_signed(1) || !self.world.violations.is_empty() {
                return Ok(());
            }
            self.perform(&[Act::LogIn(SESSION_MILLIS), Act::Settle], 0);
        }
        Err("a document is not signed even after a new login".to_owned())
    }

    fn perform(&mut self, acts: &[Act], down_millis: u64) {
        let mut acts = VecDeque::from_iter(acts.iter().copied());
        while let Some(&act) = acts.front() {
            if self.act(act).is_ok() {
                acts.pop_front();
                continue;
            }
            // Whoever had no response asks again after the start.
            self.works.drain(..).rev().for_each(|work| acts.push_front(work.act));
            self.history.sent.iter_mut().for_each(|sent| sent.had_last_try = true);
            self.world.run_for(down_millis);
            let resume = |(statement, numbers, _): (Statement, Numbers, u64)| Session::new(statement, numbers, ());
            self.holder = Holder::new(self.sessions.values().cloned().map(resume).collect());
            self.first_coordinator = 0;
        }
    }

    fn step(&mut self) -> Result<(), Crash> {
        let Some(left) = self.steps_left else { return Ok(()) };
        self.steps_left = left.checked_sub(1);
        self.steps_left.map(drop).ok_or(Crash)
    }

    fn act(&mut self, act: Act) -> Result<(), Crash> {
        self.step()?;
        match act {
            Act::Sign(documents) => {
                let purpose = if self.world.plan.seed.is_multiple_of(2) { Purpose::SignInTurn } else { Purpose::Sign };
                self.begin(act, purpose, documents);
            }
            Act::LogIn(_) => self.begin(act, Purpose::LogIn, &[]),
            Act::LogOut => {
                let now = self.world.unix();
                self.history.sent.iter_mut().for_each(|sent| sent.binds_until = sent.binds_until.min(now));
                let ended = self.holder.log_out();
                self.erase(ended)?;
                self.step()?;
                self.documents.clear();
            }
            Act::Calls(fates) => self.fates.extend(fates),
            Act::FailWrite { after, lands } => self.failing_write = Some((after, lands)),
            Act::Wait(millis) => self.run(millis, false)?,
            Act::Settle => self.run(SETTLE_MILLIS, true)?,
        }
        Ok(())
    }

    fn begin(&mut self, act: Act, purpose: Purpose, documents: &[(u8, u8)]) {
        let document = |(id, content): &(u8, u8)| {
            let (holder, id) = ("holder-0".parse().expect("a name"), name_of(*id).parse().expect("an id"));
            let reference = Reference { holder, kind: DocumentKind::Prescription, id };
            Document { reference, content: content.to_string(), bytes: 1, objection: None }
        };
        // A call takes two documents, so a larger batch is split.
        let signing = Signing::new(&mut self.holder, purpose, documents.iter().map(document).collect(), 2);
        self.works.push(Work { act, signing, exchanges: Vec::new(), wake_at: Some(0), opening: None });
    }

    fn run(&mut self, millis: u64, until_settled: bool) -> Result<(), Crash> {
        let end = self.world.now + millis;
        while self.world.now < end && self.world.violations.is_empty() && !(until_settled && self.works.is_empty()) {
            let now = self.world.unix();
            self.documents.retain(|_, signed| now <= signed.metadata.not_after);
            let expired = self.holder.expire(now);
            self.erase(expired)?;
            for _ in 0..self.works.len() {
                let mut work = self.works.remove(0);
                let is_over = self.advance(&mut work);
                if matches!(is_over, Ok(true)) {
                    self.holder.leave(work.signing.place())
                } else {
                    self.works.push(work)
                }
                is_over?;
            }
            self.world.run_for(TICK_MILLIS);
        }
        Ok(())
    }

    /// Takes the steps that are due. Returns true at the end of the work.
    fn advance(&mut self, work: &mut Work) -> Result<bool, Crash> {
        let uptime = Duration::from_millis(self.world.now);
        let mut is_due = work.wake_at.is_some_and(|at| at <= self.world.now);
        if let Some(session) = work.opening {
            return if is_due { self.end_login(work, session).map(|()| true) } else { Ok(false) };
        }
        let ended = work.exchanges.iter().enumerate().find_map(|(at, exchange)| Some((at, self.answer_to(exchange)?)));
        if let Some((at, answer)) = ended {
            self.step()?;
            let first = work.signing.handle_answer(&mut self.holder, &work.exchanges.remove(at).call, answer, uptime);
            (self.first_coordinator, is_due) = (first.unwrap_or(self.first_coordinator), true);
        }
        if !is_due && self.holder.waiting().contains(&work.signing.place()) {
            return Ok(false);
        }
        loop {
            let coordinators = Coordinators { first: self.first_coordinator, count: self.world.coordinators.len() };
            let stored = &|reference: &Reference| self.documents.get(reference).map(|signed| signed.metadata.clone());
            let step =
                work.signing.poll(&mut self.holder, &Context { now: self.world.unix(), uptime, coordinators, stored });
            if !matches!(step, Step::Wait(_)) {
                self.step()?;
            }
            match (step, work.act) {
                (Step::Wait(until), _) => {
                    work.wake_at = until.map(|until| until.as_millis() as u64);
                    return Ok(false);
                }
                (Step::Read(positions), Act::Sign(documents)) => {
                    positions
                        .into_iter()
                        .for_each(|at| work.signing.handle_read(at, Ok((digest_of(documents[at].1), ()))));
                }
                (Step::Record(session, requests), _) => {
                    let recorded = self.record(session, requests);
                    work.signing.handle_recorded(&mut self.holder, recorded);
                }
                (Step::Store(documents), _) => {
                    let by_reference = documents.into_iter().map(|signed| (signed.metadata.reference.clone(), signed));
                    let stored = self.write(|machine| machine.documents.extend(by_reference));
                    work.signing.handle_stored(&mut self.holder, stored);
                }
                (Step::Send(call), act) => work.exchanges.push(self.send(call, matches!(act, Act::LogIn(_)))),
                (Step::Done(report), Act::Sign(documents)) => return self.respond(documents, report).map(|()| true),
                (Step::Done(_), Act::LogIn(millis)) => return self.open_session(work, millis).map(|()| false),
                (step, act) => unreachable!("{act:?} has no step {step:?}"),
            }
        }
    }

    fn write(&mut self, change: impl FnOnce(&mut Self)) -> Result<(), ()> {
        let failure = self.failing_write.take_if(|(after, _)| *after == 0);
        self.failing_write.iter_mut().for_each(|(after, _)| *after -= 1);
        self.world.counters.injected("agent's write failed", failure.is_some().into());
        if failure.is_none_or(|(_, lands)| lands) {
            change(self);
        }
        failure.map_or(Ok(()), |_| Err(()))
    }

    fn record(&mut self, session: SessionId, requests: Vec<Request>) -> Result<Vec<SignedRequest>, ()> {
        let key = self.world.people.session(self.sessions[&session].2);
        let sign_one = |request: Request| SignedRequest { signature: sign(&key, &request.message()), request };
        let signed = Vec::from_iter(requests.into_iter().map(sign_one));
        self.write(|machine| {
            let (_, numbers, _) = machine.sessions.get_mut(&session).expect("its key is there");
            signed.iter().for_each(|request| numbers.add(request.clone()));
        })?;
        Ok(signed)
    }

    fn erase(&mut self, sessions: impl IntoIterator<Item = Session<()>>) -> Result<(), Crash> {
        sessions.into_iter().try_for_each(|session| self.step().map(|()| _ = self.sessions.remove(&session.id)))
    }

    fn send(&mut self, call: Call<()>, is_last_try: bool) -> Exchange {
        let (world, mut jobs) = (&mut *self.world, Vec::new());
        let fate =
            if world.coordinators[call.coordinator].is_up { self.fates.pop_front() } else { Some(Fate::NoConnection) };
        world.counters.injected("agent's call failed", fate.is_some().into());
        let arrives = !matches!(fate, Some(Fate::NoConnection | Fate::RequestLost | Fate::TurnedAway));
        for signed in call.documents.iter().map(|document| &document.request) {
            let (job, request) = (world.workload.next(), signed.request.clone());
            let known = world.truth().session(request.session).ok().flatten();
            if let Some(session) = known.as_ref().filter(|_| arrives) {
                world.counters.requests += 1;
                world.responses.insert(job, None);
                world.tell(Fact::Asked { request: asked_for(&request), by_client: true });
                world.wish(call.coordinator, job, Wish::Document(session.statement.credential, signed.clone()));
                let binds_until = session.statement.not_after;
                self.history.sent.push(Sent { job, request, binds_until, had_last_try: false });
            } else if arrives {
                // The coordinator's shell reads the session before it asks for shares.
                world.responses.insert(job, Some(Err(Some(Refusal::SessionUnknown))));
            }
            let same = self.history.sent.iter_mut().filter(|sent| sent.request == signed.request);
            same.for_each(|sent| sent.had_last_try |= is_last_try);
            jobs.push(job);
        }
        if fate == Some(Fate::CoordinatorKilled) {
            world.crash_coordinator(call.coordinator);
        }
        Exchange { call, fate, jobs, deadline: world.now + CALL_MILLIS }
    }

    /// Returns the end of a call, once it has come.
    fn answer_to(&self, exchange: &Exchange) -> Option<Answer<()>> {
        let responses = exchange.jobs.iter().map(|job| self.world.responses.get(job)?.as_ref());
        let cause = |refusal: &Option<Refusal>| match refusal {
            Some(Refusal::SigningTimeSkew { .. }) => Cause::SigningTime,
            Some(Refusal::SessionUnknown | Refusal::SessionClosed | Refusal::SessionNotValid) => Cause::SessionEnded,
            Some(_) => Cause::Refused,
            None => Cause::Unknown,
        };
        let result = |response: &super::Response| match response {
            Ok(signature) => Ok(hex::encode(signature).into()),
            Err(refusal) => Err((cause(refusal), ())),
        };
        let lost = Err((Severity::Unknown, Cause::Unknown, ()));
        match (exchange.fate, responses.collect::<Option<Vec<_>>>()) {
            (Some(Fate::NoConnection), _) => Some(Err((Severity::NeverSent, Cause::Unreachable, ()))),
            (Some(Fate::TurnedAway), _) => Some(Err((Severity::Refused, Cause::Refused, ()))),
            (Some(Fate::CoordinatorKilled), _) | (Some(Fate::ResponseLost), Some(_)) => Some(lost),
            (None, Some(responses)) => Some(Ok(responses.into_iter().map(result).collect())),
            _ => (self.world.now >= exchange.deadline).then_some(lost),
        }
    }

    fn respond(&mut self, documents: &[(u8, u8)], report: Report<()>) -> Result<(), Crash> {
        for (&(id, content), (outcome, _)) in documents.iter().zip(report.outcomes) {
            let signed = match &outcome {
                Outcome::Signed(signed) => signed,
                Outcome::Stored(stored) if let Some(signed) = self.documents.get(&stored.reference) => signed,
                _ => continue,
            };
            self.history.handed_out.push((signed.xml.to_string(), name_of(id), digest_of(content)));
            self.world.counters.signed += 1;
            self.world.counters.signed_with_rsa += u64::from(signed.xml.len() >= RSA_SIGNATURE_DIGITS);
        }
        let denied = report.denied.and_then(|session| self.holder.discard(session));
        self.erase(denied)
    }

    /// Writes the new session's file, and then asks the cluster to open it.
    fn open_session(&mut self, work: &mut Work, millis: u64) -> Result<(), Crash> {
        let (key, holder) = (self.world.workload.next(), &self.world.workload.holders[0]);
        let (credential, card) = (holder.credential, holder.card.clone());
        self.world.workload.session_millis = Some(millis);
        let opening = self.world.login(credential, &card, 0, key);
        let (session, numbers) = (opening.statement.session(), Numbers::new(policy().clock_skew_millis_max));
        self.sessions.insert(session, (opening.statement.clone(), numbers, key));
        self.step()?;
        self.world.begin_errand(None, Command::SessionOpened(opening));
        (work.opening, work.wake_at) = (Some(session), Some(self.world.now + LOGIN_MILLIS));
        Ok(())
    }

    fn end_login(&mut self, work: &Work, session: SessionId) -> Result<(), Crash> {
        self.step()?;
        let (statement, numbers, _) = self.sessions[&session].clone();
        let is_confirmed = self.world.truth().session(session).is_ok_and(|record| record.is_some());
        let ended = self.holder.open(work.signing.place(), Session::new(statement, numbers, ()), is_confirmed);
        self.erase(ended.unwrap_or_else(|overtaken| vec![*overtaken]))
    }
}

/// A signature of RSA-2048 in hexadecimal.
const RSA_SIGNATURE_DIGITS: usize = 512;

fn name_of(id: u8) -> String {
    format!("visit-{id}")
}

const fn digest_of(content: u8) -> DocumentDigest {
    DocumentDigest::new([content; 32])
}
