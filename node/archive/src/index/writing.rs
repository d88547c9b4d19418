//! Adds entries to the index, and removes those that retention has ended.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use rusqlite::params;
use warifu_core::registry::{KeyReads as _, Registry as _, StateStore};
use warifu_protocol::audit_query::{BUCKET_MILLIS_MIN, Cursor, kind_of, refusal_of};
use warifu_protocol::limits::SESSION_MILLIS_MAX;
use warifu_protocol::{
    AuditEntry, AuditEvent, Command, CredentialId, Name, Refusal, SessionId, Statement, TerminalId, UnixMillis,
};

use super::database::{Index, IndexError};
use super::subjects::Subjects;
use super::term::{Field, signed, split};
use crate::AuditLog;

/// Entries that are read from the log at a time.
const READ_MAX: u64 = 1_024;
/// A session's entries lie within this time of its login, whatever the difference between the nodes' clocks.
const SESSION_SPAN_MILLIS: u64 = SESSION_MILLIS_MAX + 60 * 60 * 1000;

/// The place at which a session was opened.
pub(super) struct SessionPlace {
    pub(super) credential: CredentialId,
    pub(super) facility: Name,
    pub(super) terminal: TerminalId,
}

impl From<&Statement> for SessionPlace {
    fn from(statement: &Statement) -> Self {
        Self { credential: statement.credential, facility: statement.facility.clone(), terminal: statement.terminal }
    }
}

/// One transaction.
struct Writer<'a> {
    index: &'a Index,
    log: &'a dyn AuditLog,
    /// The registry, for the holders and sessions whose records the log lacks.
    state: &'a dyn StateStore,
    counts: BTreeMap<(u64, String, String), u64>,
    names: BTreeSet<String>,
}

impl Index {
    /// Indexes up to `limit` further entries in one transaction, and returns whether that was all. Entries that cannot
    /// be read are noted as holes, and tried again at each call that has nothing else to do.
    pub(crate) fn extend(&self, log: &dyn AuditLog, state: &dyn StateStore, limit: u64) -> Result<bool, IndexError> {
        let reach = self.reach()?;
        // Reading past its end makes a copy list its segments again, of which more may have been restored.
        let _ = log.read(reach.end, 1);
        let positions = log.positions()?;
        let transaction = self.connection.unchecked_transaction()?;
        let mut writer = Writer { index: self, log, state, counts: BTreeMap::new(), names: BTreeSet::new() };
        if positions.start > reach.start {
            writer.remove_before(positions.start)?;
        }
        let from = reach.end.max(positions.start);
        let next = writer.add_range(from..positions.end, limit)?;
        let is_done = next >= positions.end && !writer.fill_hole(limit)?;
        // A copy may have got its earlier segments back.
        if positions.start < reach.start {
            writer.add_hole(positions.start..reach.start, "they are not indexed yet")?;
        }
        if (positions.start, next) != (reach.start, reach.end) {
            self.execute("UPDATE reach SET first = ?, next = ?", [signed(positions.start), signed(next)])?;
        }
        writer.finish()?;
        transaction.commit()?;
        if positions.start > reach.start {
            // The erased rows stay in the file and its write-ahead log until then.
            self.connection.execute_batch("PRAGMA wal_checkpoint(TRUNCATE)")?;
        }
        Ok(is_done && positions.start >= reach.start)
    }

    pub(super) fn add_term(&self, term: i64, place: Cursor) -> Result<(), IndexError> {
        let (hour, millis) = split(place.at);
        let row = [hour, term, millis, signed(place.position)];
        self.execute("INSERT OR IGNORE INTO terms VALUES (?, ?, ?, ?)", row).map(drop)
    }
}

impl Writer<'_> {
    /// Adds up to `limit` entries of a range, and returns the first position that is left.
    fn add_range(&mut self, range: Range<u64>, limit: u64) -> Result<u64, IndexError> {
        let (mut next, end) = (range.start, range.end.min(range.start.saturating_add(limit)));
        while next < end {
            // One damaged entry fails a whole batch, and a hole must begin at that entry.
            match self.log.read(next, (end - next).min(READ_MAX) as usize).or_else(|_| self.log.read(next, 1)) {
                Ok(entries) if entries.is_empty() => break,
                Ok(entries) => {
                    for logged in entries {
                        next = logged.position + 1;
                        match logged.decode() {
                            Ok(entry) => self.add(logged.position, &entry)?,
                            Err(error) => self.add_hole(logged.position..next, &error.to_string())?,
                        }
                    }
                }
                Err(error) => {
                    let hole = next..self.end_of_hole(next..range.end);
                    next = hole.end;
                    self.add_hole(hole, &error.to_string())?;
                }
            }
        }
        Ok(next)
    }

    /// Finds a readable position that follows an unreadable one, in steps that double and then halve.
    fn end_of_hole(&self, range: Range<u64>) -> u64 {
        let is_readable = |position: u64| position >= range.end || self.log.read(position, 1).is_ok();
        let (mut bad, mut step) = (range.start, 1);
        while !is_readable(bad + step) {
            (bad, step) = (bad + step, step * 2);
        }
        while step > 1 {
            step /= 2;
            if !is_readable(bad + step) {
                bad += step;
            }
        }
        bad + 1
    }

    fn add_hole(&self, hole: Range<u64>, reason: &str) -> Result<(), IndexError> {
        let row = params![signed(hole.start), signed(hole.end), reason];
        self.index.execute("INSERT OR REPLACE INTO holes VALUES (?, ?, ?)", row).map(drop)
    }

    /// Indexes the start of a hole that has become readable. Returns whether there was one.
    fn fill_hole(&mut self, limit: u64) -> Result<bool, IndexError> {
        let is_readable = |position| self.log.entry(position).and_then(|entry| entry.decode()).is_ok();
        let Some((hole, reason)) = self.index.holes()?.into_iter().find(|(hole, _)| is_readable(hole.start)) else {
            return Ok(false);
        };
        self.index.execute("DELETE FROM holes WHERE first = ?", [signed(hole.start)])?;
        let next = self.add_range(hole.clone(), limit)?;
        if next < hole.end {
            self.add_hole(next..hole.end, &reason)?;
        }
        Ok(true)
    }

    fn add(&mut self, position: u64, entry: &AuditEntry) -> Result<(), IndexError> {
        let (place, kind) = (Cursor { at: entry.at, position }, kind_of(&entry.event));
        let mut subjects = Subjects::of(self.log, position, &entry.event);
        self.learn(place, &entry.event, &subjects)?;
        // A store knows a share only by its key's handle.
        if let AuditEvent::ShareDamaged { credential: handle, .. } = entry.event {
            subjects.credentials.push(self.state.owner_of_key(handle)?);
        }
        if let Some(session) = subjects.session
            && subjects.facility.is_none()
            && let Some(opened) = self.session(session, entry.at)?
        {
            subjects.facility = Some(opened.facility);
            if subjects.credentials.is_empty() {
                subjects.credentials.push(opened.credential);
            }
        }
        let is_signature = matches!(entry.event, AuditEvent::DocumentShare { .. });
        for credential in &subjects.credentials {
            self.find_holder(*credential, is_signature)?;
            let sql = "UPDATE credentials SET last_position = max(ifnull(last_position, 0), ?1),
                last_signature = ifnull(max(ifnull(last_signature, 0), ?2), last_signature) WHERE credential = ?3";
            self.index.execute(
                sql,
                params![signed(position), is_signature.then(|| signed(entry.at.0)), credential.as_bytes()],
            )?;
        }
        if subjects.lacks_record || (is_signature && subjects.facility.is_none()) {
            let (hour, millis) = split(entry.at);
            let row = params![is_signature, hour, millis, signed(position)];
            self.index.execute("INSERT OR IGNORE INTO unattributed VALUES (?, ?, ?, ?)", row)?;
        }
        let request = subjects.request.as_ref().map(|signed| &signed.request);
        let terms = [
            Some(Field::Any.term("")),
            Some(Field::Kind.term(kind)),
            subjects.facility.as_ref().map(|facility| Field::Facility.term(facility.as_str())),
            subjects.terminal.map(|terminal| Field::Terminal.term(terminal)),
            subjects.session.map(|session| Field::Session.term(session)),
            subjects.order.map(|order| Field::Order.term(order)),
            request.map(|request| Field::Digest.term(request.digest)),
            request.map(|request| Field::DocumentId.term(request.document_id.as_str())),
        ];
        let credentials = subjects.credentials.iter().map(|credential| Field::Credential.term(credential));
        for term in terms.into_iter().flatten().chain(credentials) {
            self.index.add_term(term, place)?;
        }
        self.names.insert(format!("kind {kind}"));
        self.names.extend(subjects.facility.map(|facility| format!("facility {facility}")));
        // Earlier releases gave a recovered record the time of its recovery, which would distort the counts.
        let is_on_time = subjects.recorded_at.is_some_and(|at| at.distance(entry.at) < BUCKET_MILLIS_MIN);
        if is_on_time || !matches!(entry.event, AuditEvent::RecordRecovered { .. }) {
            let refusal = refusal_of(&entry.event).map(Refusal::code).unwrap_or_default();
            *self.counts.entry((entry.at.0 / BUCKET_MILLIS_MIN, kind.to_owned(), refusal)).or_default() += 1;
        }
        Ok(())
    }

    /// Notes the sessions, holders, CRLs and OCSP answers that an entry introduces.
    fn learn(&self, place: Cursor, event: &AuditEvent, subjects: &Subjects) -> Result<(), IndexError> {
        for enrolment in subjects.enrolments() {
            self.add_holder(enrolment.credential, &enrolment.holder)?;
        }
        if let Some(command) = subjects.order_command() {
            self.index.add_names_of_order(command, subjects.recorded_at.unwrap_or(place.at))?;
        }
        match (event, &subjects.command) {
            (AuditEvent::Login(login), _) => {
                let (credential, facility, terminal) = (login.credential, login.facility.clone(), login.terminal);
                self.add_session(login.session, &SessionPlace { credential, facility, terminal }, login.at)
            }
            (_, Some(Command::SessionOpened(opening))) => {
                opening.ocsp.iter().try_for_each(|answer| self.index.add_answer(place, answer.as_slice()))?;
                let statement = &opening.statement;
                self.add_session(statement.session(), &statement.into(), statement.not_before)
            }
            (_, Some(Command::CardStatus(card))) => self.index.add_answer(place, card.answer.as_slice()),
            (_, Some(Command::CrlChunk { order, index, bytes })) => {
                self.index.add_crl_piece(self.log, place, *order, *index, bytes.as_slice())
            }
            _ => Ok(()),
        }
    }

    fn session(&self, session: SessionId, at: UnixMillis) -> Result<Option<SessionPlace>, IndexError> {
        if let Some(opened) = self.index.session(session)? {
            return Ok(Some(opened));
        }
        let Some(record) = self.state.session(session)? else { return Ok(None) };
        let opened = SessionPlace::from(&record.statement);
        self.add_session(session, &opened, at.min(record.statement.not_before))?;
        Ok(Some(opened))
    }

    /// Notes a session, and attributes the entries that came before its login: a node may sign before it has recorded
    /// the login, and recovers the logins that it has missed much later.
    fn add_session(&self, session: SessionId, opened: &SessionPlace, at: UnixMillis) -> Result<(), IndexError> {
        let SessionPlace { credential, facility, terminal } = opened;
        let row =
            params![session.as_bytes(), credential.as_bytes(), facility.as_str(), terminal.as_bytes(), split(at).0];
        if self.index.execute("INSERT OR IGNORE INTO sessions VALUES (?, ?, ?, ?, ?)", row)? == 0 {
            return Ok(());
        }
        let mut hour = split(at).0 - 1;
        let last = split(at.plus(SESSION_SPAN_MILLIS)).0;
        while let Some(found) = self.index.next_hour(hour)?.filter(|found| *found <= last) {
            for place in self.index.places(found, Field::Session.term(session), (0, 0), i64::MAX)? {
                self.index.add_term(Field::Facility.term(facility.as_str()), place)?;
                self.index.add_term(Field::Credential.term(credential), place)?;
                self.index.execute(
                    "DELETE FROM unattributed WHERE is_signature = 1 AND hour = ? AND millis = ? AND position = ?",
                    [found, split(place.at).1, signed(place.position)],
                )?;
            }
            hour = found + 1;
        }
        Ok(())
    }

    fn find_holder(&self, credential: CredentialId, has_signed: bool) -> Result<(), IndexError> {
        let id = [credential.as_bytes()];
        if self.index.exists("SELECT 1 FROM credentials WHERE credential = ? AND holder IS NOT NULL", id)? {
            return Ok(());
        }
        match self.state.credential(credential)? {
            Some(record) => {
                self.index.add_names_of_registry(self.state, credential, &record)?;
                self.add_holder(credential, &record.holder)
            }
            None if has_signed => {
                self.index.execute("INSERT OR IGNORE INTO credentials (credential) VALUES (?)", id).map(drop)
            }
            None => Ok(()),
        }
    }

    fn add_holder(&self, credential: CredentialId, holder: &Name) -> Result<(), IndexError> {
        let sql = "INSERT INTO credentials (credential, holder) VALUES (?1, ?2)
            ON CONFLICT DO UPDATE SET holder = ?2 WHERE holder IS NULL";
        self.index.execute(sql, params![credential.as_bytes(), holder.as_str()]).map(drop)
    }

    fn remove_before(&self, first: u64) -> Result<(), IndexError> {
        // If the first entry cannot be read, the rows stay; searches skip them by their position.
        let Ok(entry) = self.log.entry(first).and_then(|entry| entry.decode()) else { return Ok(()) };
        let first = signed(first);
        self.index.execute("DELETE FROM terms WHERE position < ?", [first])?;
        self.index.execute("DELETE FROM credentials WHERE last_position < ?", [first])?;
        self.index
            .execute("DELETE FROM holder_names WHERE credential NOT IN (SELECT credential FROM credentials)", [])?;
        self.index.execute("DELETE FROM unattributed WHERE position < ?", [first])?;
        self.index.execute("DELETE FROM crl_pieces WHERE position < ?", [first])?;
        self.index.execute("DELETE FROM holes WHERE next <= ?", [first])?;
        self.index.execute("DELETE FROM counts WHERE minute < ?", [signed(entry.at.0 / BUCKET_MILLIS_MIN)])?;
        self.index.execute("DELETE FROM sessions WHERE hour < ?", [split(entry.at.minus(SESSION_SPAN_MILLIS)).0])?;
        Ok(())
    }

    fn finish(self) -> Result<(), IndexError> {
        for ((minute, kind, refusal), count) in &self.counts {
            let sql = "INSERT INTO counts VALUES (?1, ?2, ?3, ?4) ON CONFLICT DO UPDATE SET count = count + ?4";
            self.index.execute(sql, params![signed(*minute), kind, refusal, signed(*count)])?;
        }
        for name in &self.names {
            self.index.execute("INSERT OR IGNORE INTO names VALUES (?)", [name])?;
        }
        Ok(())
    }
}
