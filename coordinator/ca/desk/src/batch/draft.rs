//! The orders of a batch, while its lines are checked.

use warifu_pages::{Explain as _, text};
use warifu_protocol::directory::{Annotation, Naming, ORDER_ENTRIES_MAX};
use warifu_protocol::{Note, NoteError, ObjectVersion, OrderCommand};

use super::line::{Line, Status};
use super::reason::Reason;
use crate::Desk;
use crate::facts::Sites;
use crate::lists::Reading;
use crate::orders::{OrderFile, UNVERSIONED};

/// The lines and orders so far.
pub(super) struct Draft<'a> {
    pub(super) desk: &'a Desk,
    pub(super) reading: Option<Reading>,
    pub(super) repeats: Vec<Repeat>,
    lines: Vec<Line>,
    orders: Vec<OrderFile>,
    /// Names and notes with the index of their line. Many share one order.
    names: Vec<(usize, Naming)>,
    notes: Vec<(usize, Annotation)>,
}

/// A line whose stop the coordinator reports as made before. The stop is sent again, because only receipts prove it.
#[derive(Debug)]
pub(super) struct Repeat {
    /// The index of the line, whose first order is the stop.
    pub(super) line: usize,
    /// The reason, if the coordinator reports that as recorded too.
    pub(super) recorded: Option<Annotation>,
}

/// The changes that one valid line needs. A line that needs none is done already.
#[derive(Default)]
pub(super) struct Changes {
    pub(super) order: Option<OrderFile>,
    pub(super) name: Option<Naming>,
    pub(super) note: Option<Annotation>,
}

impl<'a> Draft<'a> {
    pub(super) const fn new(desk: &'a Desk) -> Self {
        Self {
            desk,
            reading: None,
            repeats: Vec::new(),
            lines: Vec::new(),
            orders: Vec::new(),
            names: Vec::new(),
            notes: Vec::new(),
        }
    }

    /// Adds a line with its changes, or with the reason why it is invalid.
    pub(super) fn add(&mut self, mut line: Line, changes: Result<Changes, Reason>) {
        let place = self.lines.len();
        match changes {
            Err(reason) => line.refuse(&reason),
            Ok(Changes { order: None, name: None, note: None }) => line.status = Status::AlreadyDone,
            Ok(Changes { order, name, note }) => {
                self.names.extend(name.map(|name| (place, name)));
                self.notes.extend(note.map(|note| (place, note)));
                return self.add_order(line, order);
            }
        }
        self.lines.push(line);
    }

    /// Adds a line with its order. Without one, its status must be settled.
    pub(super) fn add_order(&mut self, mut line: Line, order: Option<OrderFile>) {
        line.orders.extend(order.iter().map(|order| order.0.body.id));
        self.orders.extend(order);
        self.lines.push(line);
    }

    /// Leaves out the notes that the sites have recorded already.
    pub(super) async fn omit_recorded_notes(&mut self, sites: &Sites) {
        let notes = Vec::from_iter(self.notes.iter().map(|(_, note)| note.clone()));
        let mut recorded = sites.have_notes_at_once(&notes).await.into_iter().flatten();
        self.notes.retain(|_| recorded.next() != Some(true));
    }

    /// Returns the lines and their orders. Names and notes come last, because a stop must not wait for a leader.
    pub(super) fn finish(mut self) -> (Vec<Line>, Vec<OrderFile>) {
        let (names, notes) = (std::mem::take(&mut self.names), std::mem::take(&mut self.notes));
        self.share(&names, ORDER_ENTRIES_MAX, UNVERSIONED, |names| OrderCommand::RecordNames {
            names,
            with_keys: false,
        });
        self.share(&notes, ORDER_ENTRIES_MAX, UNVERSIONED, |notes| OrderCommand::AnnotateAll { notes });
        (self.lines, self.orders)
    }

    /// Returns the index that the next line gets.
    pub(super) const fn next_place(&self) -> usize {
        self.lines.len()
    }

    /// Adds orders that several lines share. Each entry has the index of its line.
    pub(super) fn share<T: Clone>(
        &mut self,
        entries: &[(usize, T)],
        per_order: usize,
        version: ObjectVersion,
        command: impl Fn(Vec<T>) -> OrderCommand,
    ) {
        for part in entries.chunks(per_order) {
            let order = self.desk.draft(command(part.iter().map(|(_, entry)| entry.clone()).collect()), version);
            part.iter().for_each(|(place, _)| self.lines[*place].orders.push(order.0.body.id));
            self.orders.push(order);
        }
    }
}

/// Reads an optional cell with a name.
pub(super) fn optional_name(cell: &str) -> Result<Option<Note>, Reason> {
    let name = (!cell.is_empty()).then(|| cell.parse::<Note>()).transpose();
    name.map_err(|error| refused_name(&error))
}

pub(super) fn refused_name(error: &NoteError) -> Reason {
    Reason::Text { what: text!("名前", "name"), rule: error.text() }
}
