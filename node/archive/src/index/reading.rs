//! Searches and counts in the index.

use std::ops::Range;

use rusqlite::params;
use warifu_protocol::audit_query::{BUCKET_MILLIS_MIN, Count, Cursor, Filter, Gap, Labels};
use warifu_protocol::{Command, CredentialId, Name, SessionId, TerminalId, UnixMillis};

use super::database::{Index, IndexError, unsigned};
use super::subjects::Subjects;
use super::term::{Field, join, signed, split};
use super::writing::SessionPlace;

/// Candidates that are fetched at a time for one term.
const CANDIDATES: usize = 256;
/// Lookups for one page: a fraction of a second. A search that needs more continues on the next page.
const LOOKUPS_MAX: usize = 50_000;

impl Index {
    /// Returns the positions that the index covers, holes included.
    pub(crate) fn reach(&self) -> Result<Range<u64>, IndexError> {
        let reach = self.first("SELECT first, next FROM reach", [], |row| Ok(unsigned(row, 0)?..unsigned(row, 1)?))?;
        Ok(reach.unwrap_or(0..0))
    }

    /// Returns the positions that could not be read, each with the reason.
    pub(crate) fn holes(&self) -> Result<Vec<(Range<u64>, String)>, IndexError> {
        let sql = "SELECT first, next, reason FROM holes ORDER BY first";
        self.all(sql, [], |row| Ok((unsigned(row, 0)?..unsigned(row, 1)?, row.get(2)?)))
    }

    /// Returns up to `limit` matching entries from `after` on, and the place to continue at.
    pub(crate) fn find(
        &self,
        filter: &Filter,
        after: Cursor,
        limit: usize,
    ) -> Result<(Vec<Cursor>, Option<Cursor>), IndexError> {
        let mut conditions = self.conditions(filter)?;
        let leading = conditions.remove(0);
        let mut next = after.max(Cursor { at: filter.from.unwrap_or_default(), position: 0 });
        let is_past = |at: UnixMillis| filter.to.is_some_and(|to| at >= to);
        let (mut found, mut lookups) = (Vec::new(), 0);
        while lookups < LOOKUPS_MAX {
            let Some(hour) = self.next_hour(split(next.at).0)? else { return Ok((found, None)) };
            next = next.max(Cursor { at: join(hour, 0), position: 0 });
            if is_past(next.at) || leading.is_empty() {
                return Ok((found, None));
            }
            let mut candidates = Vec::new();
            for term in &leading {
                let start = (split(next.at).1, signed(next.position));
                candidates.extend(self.places(hour, *term, start, CANDIDATES as i64)?);
            }
            candidates.sort_unstable();
            candidates.dedup();
            candidates.truncate(CANDIDATES);
            lookups += 1 + leading.len() + candidates.len() * conditions.iter().map(Vec::len).sum::<usize>();
            next = match candidates.last() {
                Some(last) if candidates.len() == CANDIDATES => Cursor { at: last.at, position: last.position + 1 },
                Some(_) | None => Cursor { at: join(hour + 1, 0), position: 0 },
            };
            for place in candidates {
                if is_past(place.at) {
                    return Ok((found, None));
                }
                if self.meets(&conditions, place)? {
                    if found.len() == limit {
                        return Ok((found, Some(place)));
                    }
                    found.push(place);
                }
            }
        }
        Ok((found, Some(next)))
    }

    /// Returns the filter's conditions, the most selective first. An entry needs one term of each.
    fn conditions(&self, filter: &Filter) -> Result<Vec<Vec<i64>>, IndexError> {
        let of_holder = filter.holder.as_ref().map(|holder| self.credentials_of(holder)).transpose()?;
        let conditions = [
            filter.digest.map(|digest| vec![Field::Digest.term(digest)]),
            filter.crl.map(|crl| vec![Field::Crl.term(crl)]),
            filter.order.map(|order| vec![Field::Order.term(order)]),
            filter.document_id.as_ref().map(|id| vec![Field::DocumentId.term(id.as_str())]),
            filter.session.map(|session| vec![Field::Session.term(session)]),
            filter.terminal.map(|terminal| vec![Field::Terminal.term(terminal)]),
            filter.credential.map(|credential| vec![Field::Credential.term(credential)]),
            of_holder.map(|all| all.iter().map(|credential| Field::Credential.term(credential)).collect()),
            filter.facility.as_ref().map(|facility| vec![Field::Facility.term(facility.as_str())]),
            (!filter.kinds.is_empty()).then(|| filter.kinds.iter().map(|kind| Field::Kind.term(kind)).collect()),
        ];
        let conditions: Vec<Vec<i64>> = conditions.into_iter().flatten().collect();
        Ok(if conditions.is_empty() { vec![vec![Field::Any.term("")]] } else { conditions })
    }

    fn meets(&self, conditions: &[Vec<i64>], place: Cursor) -> Result<bool, IndexError> {
        let sql = "SELECT 1 FROM terms WHERE hour = ? AND term = ? AND millis = ? AND position = ?";
        let (hour, millis) = split(place.at);
        'conditions: for terms in conditions {
            for term in terms {
                if self.exists(sql, [hour, *term, millis, signed(place.position)])? {
                    continue 'conditions;
                }
            }
            return Ok(false);
        }
        Ok(true)
    }

    /// Returns the first hour from `hour` on that has entries.
    pub(super) fn next_hour(&self, hour: i64) -> Result<Option<i64>, IndexError> {
        self.first("SELECT hour FROM terms WHERE hour >= ? ORDER BY hour LIMIT 1", [hour], |row| row.get(0))
    }

    /// Returns the entries of an hour that have a term, from the millisecond and position `start` on.
    pub(super) fn places(
        &self,
        hour: i64,
        term: i64,
        start: (i64, i64),
        limit: i64,
    ) -> Result<Vec<Cursor>, IndexError> {
        // A bound LIMIT would make SQLite prepare the statement again for each call.
        let sql = "SELECT millis, position FROM terms WHERE hour = ? AND term = ? AND (millis, position) >= (?, ?)
            ORDER BY millis, position LIMIT ? + 0";
        let read = |row: &rusqlite::Row<'_>| Ok(Cursor { at: join(hour, row.get(0)?), position: unsigned(row, 1)? });
        self.all(sql, [hour, term, start.0, start.1, limit], read)
    }

    /// Returns the times of the earliest and the latest entry.
    pub(crate) fn span(&self) -> Result<Option<(UnixMillis, UnixMillis)>, IndexError> {
        let time = |sql| self.first(sql, [Field::Any.term("")], |row| Ok(join(row.get(0)?, row.get(1)?)));
        let first = time(
            "SELECT hour, millis FROM terms WHERE hour = (SELECT min(hour) FROM terms) AND term = ?
            ORDER BY millis LIMIT 1",
        )?;
        let last = time(
            "SELECT hour, millis FROM terms WHERE hour = (SELECT max(hour) FROM terms) AND term = ?
            ORDER BY millis DESC LIMIT 1",
        )?;
        Ok(first.zip(last))
    }

    /// Returns the gaps that come from entries which the filter cannot attribute.
    pub(crate) fn attribution_gaps(&self, filter: &Filter) -> Result<Vec<Gap>, IndexError> {
        let (from, to) = (split(filter.from.unwrap_or_default()), split(filter.to.unwrap_or(UnixMillis(u64::MAX))));
        let has_unattributed = |is_signature: bool| {
            let sql = "SELECT 1 FROM unattributed WHERE is_signature = ? AND (hour, millis) >= (?, ?)
                AND (hour, millis) < (?, ?)";
            self.exists(sql, params![is_signature, from.0, from.1, to.0, to.1])
        };
        let by_subject = filter.holder.is_some() || filter.credential.is_some() || filter.facility.is_some();
        let only_signatures = !filter.kinds.is_empty() && filter.kinds.iter().all(|kind| kind.starts_with("signature"));
        let mut gaps = Vec::new();
        if filter.facility.is_some() && has_unattributed(true)? {
            gaps.push(Gap::FacilityUnknown);
        }
        if filter.holder.is_some() && self.exists("SELECT 1 FROM credentials WHERE holder IS NULL", [])? {
            gaps.push(Gap::HolderUnknown);
        }
        if by_subject && !only_signatures && has_unattributed(false)? {
            gaps.push(Gap::RecordsMissing);
        }
        Ok(gaps)
    }

    /// Returns the holder, facility and kinds of a filter that no entry has.
    pub(crate) fn unknown(&self, filter: &Filter) -> Result<Vec<String>, IndexError> {
        let mut unknown = Vec::new();
        if let Some(holder) = &filter.holder
            && self.credentials_of(holder)?.is_empty()
        {
            unknown.push(format!("holder {holder}"));
        }
        let facility = filter.facility.iter().map(|facility| format!("facility {facility}"));
        for name in facility.chain(filter.kinds.iter().map(|kind| format!("kind {kind}"))) {
            if !self.exists("SELECT 1 FROM names WHERE name = ?", [&name])? {
                unknown.push(name);
            }
        }
        Ok(unknown)
    }

    /// Resolves an entry's subjects. Of an order for several credentials, only the one that the filter names is shown.
    pub(crate) fn labels(&self, mut subjects: Subjects, at: UnixMillis, filter: &Filter) -> Result<Labels, IndexError> {
        if let Some(opened) = subjects.session.map(|session| self.session(session)).transpose()?.flatten() {
            subjects.facility.get_or_insert(opened.facility);
            subjects.terminal.get_or_insert(opened.terminal);
            if subjects.credentials.is_empty() {
                subjects.credentials.push(opened.credential);
            }
        }
        let credential = match (subjects.credentials.as_slice(), &filter.holder) {
            ([one], _) => Some(*one),
            (all, Some(holder)) => self.credentials_of(holder)?.into_iter().find(|own| all.contains(own)),
            (all, None) => filter.credential.filter(|asked| all.contains(asked)),
        };
        let sql = "SELECT holder FROM credentials WHERE credential = ? AND holder IS NOT NULL";
        let holder =
            self.first(sql, [credential.as_ref().map(CredentialId::as_bytes)], |row| row.get::<_, String>(0))?;
        let at = subjects.recorded_at.unwrap_or(at);
        let name = credential.map(|id| self.name_at(id, subjects.certificate, at)).transpose()?.flatten();
        let officers = match subjects.command {
            Some(Command::Order(order)) => order.approvals.into_iter().map(|approval| approval.officer).collect(),
            Some(_) | None => Vec::new(),
        };
        Ok(Labels {
            credential,
            holder: holder.and_then(|holder| holder.parse().ok()),
            name,
            facility: subjects.facility,
            terminal: subjects.terminal,
            session: subjects.session,
            order: subjects.order,
            officers,
            credentials: u32::try_from(subjects.credentials.len()).unwrap_or(u32::MAX),
        })
    }

    /// Counts entries by bucket, kind and refusal. The times and the bucket are whole minutes.
    pub(crate) fn counts(&self, times: Range<UnixMillis>, bucket_millis: u64) -> Result<Vec<Count>, IndexError> {
        let sql = "SELECT (minute - ?1) / ?3 AS bucket, kind, refusal, sum(count) FROM counts
            WHERE minute >= ?1 AND minute < ?2 GROUP BY bucket, kind, refusal ORDER BY bucket, kind, refusal";
        let minutes = [times.start.0, times.end.0, bucket_millis].map(|millis| signed(millis / BUCKET_MILLIS_MIN));
        self.all(sql, minutes, |row| {
            Ok(Count {
                at: times.start.plus(unsigned(row, 0)?.saturating_mul(bucket_millis)),
                kind: row.get(1)?,
                refusal: Some(row.get::<_, String>(2)?).filter(|code| !code.is_empty()),
                count: unsigned(row, 3)?,
            })
        })
    }

    /// Returns the time of a credential's latest partial signature.
    pub(crate) fn last_signature(&self, credential: CredentialId) -> Result<Option<UnixMillis>, IndexError> {
        let sql = "SELECT last_signature FROM credentials WHERE credential = ? AND last_signature IS NOT NULL";
        self.first(sql, [credential.as_bytes()], |row| unsigned(row, 0).map(UnixMillis))
    }

    pub(super) fn session(&self, session: SessionId) -> Result<Option<SessionPlace>, IndexError> {
        let sql = "SELECT credential, facility, terminal FROM sessions WHERE session = ?";
        let found = self.first(sql, [session.as_bytes()], |row| {
            let (credential, terminal) = (CredentialId::new(row.get(0)?), TerminalId::new(row.get(2)?));
            let facility = row.get::<_, String>(1)?.parse().ok();
            Ok(facility.map(|facility| SessionPlace { credential, facility, terminal }))
        })?;
        Ok(found.flatten())
    }

    fn credentials_of(&self, holder: &Name) -> Result<Vec<CredentialId>, IndexError> {
        let sql = "SELECT credential FROM credentials WHERE holder = ?";
        self.all(sql, [holder.as_str()], |row| Ok(CredentialId::new(row.get(0)?)))
    }
}
