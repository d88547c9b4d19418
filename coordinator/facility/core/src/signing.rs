//! The state machine for one call of an application, from its documents to their outcomes.
//!
//! Four rules keep one id at one signature:
//!
//! 1. One call has an id at a time, and gets the stored document if there is one.
//! 2. A request is on disk before it is sent, and is repeated for as long as the cluster accepts it.
//! 3. A signed document is on disk before it is handed out.
//! 4. A login sends the requests without an outcome once more, before it ends their session.

use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use warifu_protocol::request_id::RequestId;
use warifu_protocol::{DocumentDigest, Request, SessionId, SignedRequest, UnixMillis};

use crate::delivery::{DELIVERY_TIME, Delivery};
use crate::failover::Severity;
use crate::holder::Holder;
use crate::messages::{Answer, Call, Cause, Context, Document, Metadata, Numbered, Outcome, Report, Signed, Step};
use crate::numbers::signing_time;
use crate::queue::{Place, Purpose, Stage};

/// The signing of some documents of one holder, or the work before her login.
#[derive(Debug)]
pub struct Signing<B, E> {
    place: Place,
    purpose: Purpose,
    entries: Vec<Entry<B, E>>,
    /// The most bytes of documents that one call may have.
    call_bytes_max: usize,
    /// The time at which a call that has not got its turn gives up.
    busy_at: Option<Duration>,
    /// The beginning of its turn.
    begins_at: Option<Duration>,
    /// The running delivery, and the positions of its documents.
    delivery: Option<(Delivery<E>, Range<usize>)>,
    /// Rounds that have ended. A call of an earlier one no longer counts.
    round: u32,
    write_failure: Option<E>,
    denied: Option<SessionId>,
}

#[derive(Debug)]
struct Entry<B, E> {
    document: Document<E>,
    request: Option<RequestId>,
    state: State<B, E>,
}

#[derive(Debug)]
enum State<B, E> {
    New,
    /// It has the id and the content of the document at this position.
    Duplicate(usize),
    Read(DocumentDigest, B),
    /// `is_repeat` is true if an earlier call made its request.
    Open {
        numbered: Numbered<B>,
        is_repeat: bool,
    },
    Over(Outcome<E>),
}

impl<B: Clone, E: Clone> Signing<B, E> {
    /// Takes a place in the holder's queue. A login brings no documents, and holds nobody up before its first step.
    pub fn new<F>(
        holder: &mut Holder<F, B>,
        purpose: Purpose,
        documents: Vec<Document<E>>,
        call_bytes_max: usize,
    ) -> Self {
        let place = holder.queue.join(purpose, documents.iter().map(|document| document.reference.clone()).collect());
        let mut entries: Vec<Entry<B, E>> = Vec::new();
        for document in documents {
            let state = match entries.iter().enumerate().find(|(_, one)| one.document.reference == document.reference) {
                Some((position, first)) if first.document.content == document.content => State::Duplicate(position),
                Some(_) => State::Over(Outcome::IdInUse),
                None => State::New,
            };
            entries.push(Entry { document, request: None, state });
        }
        let (busy_at, begins_at, delivery, write_failure, denied) = Default::default();
        Self { place, purpose, entries, call_bytes_max, busy_at, begins_at, delivery, round: 0, write_failure, denied }
    }

    pub const fn place(&self) -> Place {
        self.place
    }

    /// Returns the next step.
    pub fn poll<F>(&mut self, holder: &mut Holder<F, B>, context: &Context<'_>) -> Step<B, E> {
        let Some(stage) = holder.queue.stage(self.place) else {
            return Step::Done(Report { outcomes: vec![(Outcome::LoggedOut, None); self.entries.len()], denied: None });
        };
        if self.write_failure.is_none()
            && let Some(documents) = holder.to_store()
        {
            return Step::Store(documents);
        }
        if stage == Stage::Queued && !holder.queue.advance(self.place) {
            return Step::Wait(None);
        }
        if stage != Stage::Sending
            && let Some(step) = self.take_turn(holder, context)
        {
            return step;
        }
        if self.begins_at.is_some_and(|at| context.uptime < at) {
            return Step::Wait(self.begins_at);
        }
        let new = self.entries.iter().enumerate().filter(|(_, entry)| matches!(entry.state, State::New));
        let unread = Vec::from_iter(new.map(|(position, _)| position));
        if !unread.is_empty() {
            return Step::Read(unread);
        }
        if self.delivery.is_none()
            && let Some(step) = self.choose_numbers(holder, context.now)
        {
            return step;
        }
        self.deliver(context).unwrap_or_else(|| self.finish(holder, context.uptime))
    }

    /// Settles the documents that need no cluster, and waits until the others may be sent. Returns `None` once they may.
    fn take_turn<F>(&mut self, holder: &mut Holder<F, B>, context: &Context<'_>) -> Option<Step<B, E>> {
        let mut needs_turn = self.purpose == Purpose::LogIn;
        // This is done again after a wait, because a login may have completed one of the documents.
        for Entry { document, state, .. } in self.entries.iter_mut().filter(|entry| matches!(entry.state, State::New)) {
            match ((context.stored)(&document.reference), self.write_failure.as_ref().or(document.objection.as_ref())) {
                (Some(stored), _) if stored.content == document.content => {
                    *state = State::Over(Outcome::Stored(stored))
                }
                (Some(_), _) => *state = State::Over(Outcome::IdInUse),
                (None, Some(failure)) => *state = State::Over(Outcome::Failed(failure.clone())),
                (None, None) => needs_turn = true,
            }
        }
        if !needs_turn {
            return Some(self.finish(holder, context.uptime));
        }
        if !holder.queue.advance(self.place) {
            if self.purpose == Purpose::SignInTurn
                && *self.busy_at.get_or_insert(context.uptime + DELIVERY_TIME) <= context.uptime
            {
                return Some(self.give_up(holder, &Outcome::Busy, context.uptime));
            }
            return Some(Step::Wait(self.busy_at));
        }
        if self.purpose == Purpose::LogIn {
            holder.drop_too_old(context.now);
            self.entries.extend(holder.unanswered.values().filter(|one| one.sends > 0).map(Entry::unanswered));
        } else if holder.session(context.now).is_none() {
            return Some(self.give_up(holder, &Outcome::NoSession, context.uptime));
        } else if self.purpose == Purpose::SignInTurn {
            self.begins_at = Some(context.uptime.max(holder.pause_ends));
        }
        None
    }

    /// Takes the digest and the body of a document, or the reason why it cannot be signed. That costs no number.
    pub fn handle_read(&mut self, position: usize, read: Result<(DocumentDigest, B), E>) {
        if let Some(entry) = self.entries.get_mut(position) {
            entry.state = match read {
                Ok((digest, body)) => State::Read(digest, body),
                Err(failure) => State::Over(Outcome::Failed(failure)),
            };
        }
    }

    /// Gives each document that was read its earlier request, and asks for new requests for the others.
    fn choose_numbers<F>(&mut self, holder: &mut Holder<F, B>, now: UnixMillis) -> Option<Step<B, E>> {
        let mut requests = Vec::new();
        for entry in &mut self.entries {
            let State::Read(digest, _) = entry.state else { continue };
            let Some(session) = holder.session(now) else {
                entry.state = State::Over(Outcome::NoSession);
                continue;
            };
            let (id, numbers, reference) = (session.id, &session.numbers, &entry.document.reference);
            let earlier = numbers.pending_under(reference.kind, &reference.id).next();
            let earlier = earlier.filter(|earlier| numbers.can_repeat(&earlier.request, now)).cloned();
            // The request of an earlier process may have been sent.
            let known = holder.unanswered.get(reference).filter(|one| Some(&one.request) == earlier.as_ref());
            let (sends, taken) = (known.map_or(1, |one| one.sends), requests.len() as u32);
            match earlier {
                Some(earlier) if earlier.request.digest == digest => entry.open(holder, earlier, Some(sends)),
                Some(_) if sends > 0 => entry.state = State::Over(Outcome::IdInUse),
                _ if session.remaining() <= taken => {
                    entry.state = State::Over(Outcome::SessionSpent(id, session.statement.max_signatures));
                }
                unsent => {
                    let (seq, kind, document_id) = (numbers.next_seq + taken, reference.kind, reference.id.clone());
                    requests.push(Request {
                        session: id,
                        seq,
                        kind,
                        document_id,
                        digest,
                        signing_time: signing_time(now),
                    });
                    unsent.into_iter().for_each(|unsent| holder.forget(id, unsent.request.seq));
                }
            }
        }
        Some(Step::Record(requests.first()?.session, requests))
    }

    /// Takes the signed requests, which are on disk now. After a failure their numbers stay free, since nothing was sent.
    pub fn handle_recorded<F>(&mut self, holder: &mut Holder<F, B>, recorded: Result<Vec<SignedRequest>, E>) {
        let read = self.entries.iter_mut().filter(|entry| matches!(entry.state, State::Read(..)));
        match recorded {
            Ok(requests) => read.zip(requests).for_each(|(entry, request)| entry.open(holder, request, None)),
            Err(failure) => read.for_each(|entry| entry.state = State::Over(Outcome::Failed(failure.clone()))),
        }
    }

    /// Goes on with the running delivery, or begins the next. Returns `None` if no document is open.
    fn deliver(&mut self, context: &Context<'_>) -> Option<Step<B, E>> {
        if self.delivery.is_none() {
            let start = self.entries.iter_mut().position(|entry| entry.numbered().is_some())?;
            let mut bytes = 0;
            let fitting = self.entries.iter_mut().skip(start).map(Entry::numbered).take_while(|numbered| {
                bytes += numbered.as_ref().map_or(0, |numbered| numbered.bytes);
                bytes <= self.call_bytes_max
            });
            let end = start + fitting.count().max(1);
            self.delivery = Some((Delivery::new(context.uptime), start..end));
        }
        let (delivery, positions) = self.delivery.as_mut()?;
        let open = Vec::from_iter(self.entries.get_mut(positions.clone())?.iter_mut().filter_map(Entry::numbered));
        let among = context.coordinators;
        Some(match delivery.next_call(among, open.iter().map(|one| one.bytes), context.uptime) {
            Ok((coordinator, reconnects)) => {
                let send = |one: &mut Numbered<B>| {
                    one.sends += 1;
                    one.clone()
                };
                let documents = open.into_iter().map(send).collect();
                Step::Send(Call { coordinator, reconnects, documents, among, round: self.round })
            }
            Err(until) => Step::Wait(until),
        })
    }

    /// Takes the end of a call. Returns the coordinator to ask first from now on, if this one has responded.
    pub fn handle_answer<F>(
        &mut self,
        holder: &mut Holder<F, B>,
        call: &Call<B>,
        answer: Answer<E>,
        uptime: Duration,
    ) -> Option<usize> {
        holder.queue.stage(self.place).filter(|_| call.round == self.round)?;
        let (delivery, positions) = self.delivery.as_mut()?;
        let entries = self.entries.get_mut(positions.clone())?.iter_mut();
        let mut open = Vec::from_iter(entries.filter(|entry| matches!(entry.state, State::Open { .. })));
        let (results, first) = match answer {
            Ok(results) => {
                delivery.responded(uptime);
                let has_failed = results.iter().any(|result| matches!(result, Err((Cause::Unknown, _))));
                (results, Some(call.among.first_after(call.coordinator, has_failed)))
            }
            Err(failure) => {
                let severity = failure.0;
                if severity == Severity::NeverSent {
                    open.iter_mut().filter_map(|entry| entry.numbered()).for_each(|one| one.sends -= 1);
                }
                let results = vec![Err(delivery.call_failed(failure, uptime)?); open.len()];
                (results, (severity == Severity::Refused).then_some(call.coordinator))
            }
        };
        self.round += 1;
        for (entry, result) in open.iter_mut().zip(results) {
            match result {
                Ok(xml) => {
                    entry.signed(holder, xml);
                    self.write_failure = None;
                }
                Err((cause, detail)) => {
                    let Some(cause) = delivery.final_cause(cause, uptime) else { continue };
                    if cause == Cause::SessionEnded {
                        self.denied = entry.numbered().map(|one| one.metadata.session);
                    }
                    entry.not_signed(holder, cause, detail);
                }
            }
        }
        if open.iter_mut().all(|entry| entry.numbered().is_none()) {
            self.delivery = None;
        }
        first
    }

    /// Takes the result of a [`Step::Store`]. While a signed document cannot be written, nothing new is signed.
    pub fn handle_stored<F>(&mut self, holder: &mut Holder<F, B>, stored: Result<(), E>) {
        match stored {
            Ok(()) => holder.stored(),
            Err(failure) => self.write_failure = Some(failure),
        }
    }

    fn give_up<F>(&mut self, holder: &mut Holder<F, B>, outcome: &Outcome<E>, uptime: Duration) -> Step<B, E> {
        let new = self.entries.iter_mut().filter(|entry| matches!(entry.state, State::New));
        new.for_each(|entry| entry.state = State::Over(outcome.clone()));
        self.finish(holder, uptime)
    }

    fn finish<F>(&mut self, holder: &mut Holder<F, B>, uptime: Duration) -> Step<B, E> {
        let is_unwritten = |signed: &Signed| holder.unwritten.iter().any(|one| one.metadata == signed.metadata);
        let mut outcomes: Vec<(Outcome<E>, Option<RequestId>)> = Vec::new();
        for Entry { request, state, .. } in self.entries.drain(..) {
            let outcome = match (state, &self.write_failure) {
                // A restart would forget this document, and its id would get a second signature.
                (State::Over(Outcome::Signed(signed)), Some(failure)) if is_unwritten(&signed) => {
                    Some((Outcome::Failed(failure.clone()), request))
                }
                (State::Over(outcome), _) => Some((outcome, request)),
                (State::Duplicate(position), _) => outcomes.get(position).cloned(),
                (State::New | State::Read(..) | State::Open { .. }, _) => None,
            };
            outcomes.push(outcome.expect("each document has an outcome by the end"));
        }
        if let Some(began) = self.begins_at
            && !outcomes.iter().any(|(outcome, _)| matches!(outcome, Outcome::Signed(_)))
        {
            let pause = uptime.saturating_sub(began) * REFUSAL_PAUSE_FACTOR;
            holder.pause_ends = uptime + pause.clamp(REFUSAL_PAUSE_MIN, REFUSAL_PAUSE_MAX);
        }
        // A session without numbers stays, so that the holder is told why she must log in.
        let denied = self.denied.filter(|id| holder.find(*id).is_some_and(|session| session.remaining() > 0));
        Step::Done(Report { outcomes, denied })
    }
}

impl<B: Clone, E> Entry<B, E> {
    fn unanswered(numbered: &Numbered<B>) -> Self {
        let Metadata { reference, content, .. } = numbered.metadata.clone();
        Self {
            document: Document { reference, content, bytes: numbered.bytes, objection: None },
            request: Some(RequestId::of_document(&numbered.request.request)),
            state: State::Open { numbered: numbered.clone(), is_repeat: false },
        }
    }

    const fn numbered(&mut self) -> Option<&mut Numbered<B>> {
        if let State::Open { numbered, .. } = &mut self.state { Some(numbered) } else { None }
    }

    /// Gives a document that was read its request: a new one, or one that has been sent so many times.
    fn open<F>(&mut self, holder: &mut Holder<F, B>, request: SignedRequest, earlier_sends: Option<u32>) {
        let (State::Read(_, body), Some(session)) = (&self.state, holder.find(request.request.session)) else { return };
        let metadata = Metadata {
            reference: self.document.reference.clone(),
            content: self.document.content.clone(),
            session: session.id,
            not_after: session.statement.not_after,
            signing_time: request.request.signing_time,
        };
        session.numbers.add(request.clone());
        self.request = Some(RequestId::of_document(&request.request));
        let sends = earlier_sends.unwrap_or(0);
        let numbered = Numbered { request, body: body.clone(), metadata, bytes: self.document.bytes, sends };
        // It counts as sent from now on, in case this call is cancelled.
        holder.unanswered.insert(self.document.reference.clone(), Numbered { sends: sends + 1, ..numbered.clone() });
        self.state = State::Open { numbered, is_repeat: earlier_sends.is_some() };
    }

    fn signed<F>(&mut self, holder: &mut Holder<F, B>, xml: Arc<str>) {
        let Some(numbered) = self.numbered() else { return };
        let signed = Signed { metadata: numbered.metadata.clone(), seq: numbered.request.request.seq, xml };
        holder.unanswered.remove(&self.document.reference);
        holder.unwritten.push(signed.clone());
        self.state = State::Over(Outcome::Signed(signed));
    }

    /// Ends a document's delivery without a signature, and decides whether it keeps its request.
    fn not_signed<F>(&mut self, holder: &mut Holder<F, B>, cause: Cause, detail: E) {
        let over = State::Over(Outcome::NotSigned(cause, detail));
        let State::Open { numbered, is_repeat } = std::mem::replace(&mut self.state, over) else { return };
        let keeps_request = match cause {
            Cause::Unreachable | Cause::Unknown | Cause::UnknownCa => true,
            // A refusal says nothing of what an earlier call with the same request did.
            Cause::Refused | Cause::SessionEnded => numbered.sends > 1,
            Cause::SigningTime => false,
        };
        if keeps_request {
            holder.unanswered.insert(self.document.reference.clone(), numbered);
            return;
        }
        let Request { session, seq, digest, .. } = numbered.request.request;
        holder.unanswered.remove(&self.document.reference);
        holder.forget(session, seq);
        // For some keys, the nodes accept a request for a shorter time than the policy allows.
        if cause == Cause::SigningTime && is_repeat {
            self.state = State::Read(digest, numbered.body);
        }
    }
}

/// After a turn in which nothing was signed, the holder's next one waits this many times as long as it took. Refused
/// documents then keep the gateway and the cluster busy for a twentieth of the time.
const REFUSAL_PAUSE_FACTOR: u32 = 19;
/// Keeps one holder's refused requests to a twentieth of a coordinator's default rate limit.
const REFUSAL_PAUSE_MIN: Duration = Duration::from_millis(100);
/// The holder's corrected document must not wait long.
const REFUSAL_PAUSE_MAX: Duration = Duration::from_secs(3);
