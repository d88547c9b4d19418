//! The latest events of the log, for a support bundle. They have only what is known to name no holder, card or patient.

use std::collections::{BTreeMap, VecDeque};
use std::fmt;
use std::sync::{Mutex, PoisonError};

use serde::Serialize;
use tracing::field::{Field, Visit};
use tracing::{Event, Level, Subscriber, span};
use tracing_subscriber::Layer;
use tracing_subscriber::fmt::format::Writer;
use tracing_subscriber::fmt::time::{FormatTime as _, SystemTime};
use tracing_subscriber::layer::Context;
use tracing_subscriber::registry::LookupSpan;

use super::literals;

/// The number of warnings and errors that are kept, and that of other events.
const EVENTS_MAX: usize = 1_000;
/// The fields whose text is kept, if it is one word. Of all others, only numbers and booleans are.
const WORD_FIELDS: [&str; 10] =
    ["code", "coordinator", "disk", "leader", "node", "peer", "problem", "request_id", "route", "status"];
const WORD_BYTES_MAX: usize = 128;

/// The events of this process.
pub(crate) static RECENT: Recent = Recent::new();

/// Warnings have a ring of their own, so that the routine of a busy daemon does not push them out.
pub(crate) struct Recent {
    warnings: Ring,
    routine: Ring,
}

struct Ring(Mutex<VecDeque<KeptEvent>>);

#[derive(Clone, Debug, Serialize)]
pub(crate) struct KeptEvent {
    time: String,
    level: &'static str,
    target: &'static str,
    /// The line in the source, which identifies an event whose message is left out.
    line: Option<u32>,
    message: String,
    fields: BTreeMap<&'static str, Value>,
}

#[derive(Clone, PartialEq, Debug, Serialize)]
#[serde(untagged)]
enum Value {
    Flag(bool),
    Unsigned(u64),
    Signed(i64),
    Fraction(f64),
    Word(String),
}

impl Recent {
    const fn new() -> Self {
        Self { warnings: Ring::new(), routine: Ring::new() }
    }

    /// Returns the events, the oldest first.
    pub(crate) fn events(&self) -> Vec<KeptEvent> {
        let mut events = [self.warnings.copy(), self.routine.copy()].concat();
        events.sort_by(|one, other| one.time.cmp(&other.time));
        events
    }
}

impl Ring {
    const fn new() -> Self {
        Self(Mutex::new(VecDeque::new()))
    }

    fn push(&self, event: KeptEvent) {
        let mut events = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if events.len() == EVENTS_MAX {
            events.pop_front();
        }
        events.push_back(event);
    }

    fn copy(&self) -> Vec<KeptEvent> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).iter().cloned().collect()
    }
}

/// Feeds the rings. An event also gets the fields of its spans, such as the id of its request.
pub(super) struct Keeper(pub(super) &'static Recent);

impl<S: Subscriber + for<'a> LookupSpan<'a>> Layer<S> for Keeper {
    fn on_new_span(&self, attributes: &span::Attributes<'_>, id: &span::Id, context: Context<'_, S>) {
        let Some(span) = context.span(id) else { return };
        let mut allowed = Allowed::default();
        attributes.record(&mut allowed);
        span.extensions_mut().insert(allowed);
    }

    fn on_record(&self, id: &span::Id, values: &span::Record<'_>, context: Context<'_, S>) {
        let Some(span) = context.span(id) else { return };
        if let Some(allowed) = span.extensions_mut().get_mut::<Allowed>() {
            values.record(allowed);
        }
    }

    fn on_event(&self, event: &Event<'_>, context: Context<'_, S>) {
        let metadata = event.metadata();
        let ring = match *metadata.level() {
            Level::ERROR | Level::WARN => &self.0.warnings,
            Level::INFO => &self.0.routine,
            _ => return,
        };
        let mut allowed = Allowed::default();
        for span in context.event_scope(event).into_iter().flat_map(|scope| scope.from_root()) {
            if let Some(of_span) = span.extensions().get::<Allowed>() {
                allowed.fields.extend(of_span.fields.clone());
            }
        }
        event.record(&mut allowed);
        let mut time = String::new();
        // Writing to a string does not fail.
        let _ = SystemTime.format_time(&mut Writer::new(&mut time));
        ring.push(KeptEvent {
            time,
            level: metadata.level().as_str(),
            target: metadata.target(),
            line: metadata.line(),
            message: allowed.message,
            fields: allowed.fields,
        });
    }
}

/// The parts of an event or a span that may be kept.
#[derive(Default)]
struct Allowed {
    message: String,
    fields: BTreeMap<&'static str, Value>,
}

impl Visit for Allowed {
    fn record_bool(&mut self, field: &Field, value: bool) {
        self.fields.insert(field.name(), Value::Flag(value));
    }

    fn record_u64(&mut self, field: &Field, value: u64) {
        self.fields.insert(field.name(), Value::Unsigned(value));
    }

    fn record_i64(&mut self, field: &Field, value: i64) {
        self.fields.insert(field.name(), Value::Signed(value));
    }

    fn record_f64(&mut self, field: &Field, value: f64) {
        self.fields.insert(field.name(), Value::Fraction(value));
    }

    fn record_str(&mut self, field: &Field, value: &str) {
        self.record_debug(field, &format_args!("{value}"));
    }

    fn record_debug(&mut self, field: &Field, value: &dyn fmt::Debug) {
        if field.name() == "message" {
            self.message = literals::beginning(value);
        } else if WORD_FIELDS.contains(&field.name()) {
            let text = format!("{value:?}");
            if is_word(&text) {
                self.fields.insert(field.name(), Value::Word(text));
            }
        }
    }
}

/// Returns true for a code, an id, a route or a URL without a password, and false for a sentence.
fn is_word(text: &str) -> bool {
    text.len() <= WORD_BYTES_MAX && text.chars().all(|one| one.is_ascii_alphanumeric() || "-_.:/{}[]".contains(one))
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use tracing_subscriber::layer::SubscriberExt as _;

    use super::*;

    fn kept(log: impl FnOnce()) -> Vec<KeptEvent> {
        let recent = Box::leak(Box::new(Recent::new()));
        tracing::subscriber::with_default(tracing_subscriber::registry().with(Keeper(recent)), log);
        recent.events()
    }

    #[test]
    fn a_recent_message_ends_where_text_is_interpolated() {
        let holder = "yamada".to_owned();
        let mut messages = Vec::from_iter(
            kept(|| {
                tracing::info!("logged in");
                tracing::warn!("cannot log in {holder} today");
                tracing::error!("{holder}");
                tracing::debug!("a detail");
            })
            .into_iter()
            .map(|event| event.message),
        );
        messages.sort();
        assert_eq!(messages, ["cannot log in …", "logged in", "…"]);
    }

    #[test]
    fn events_keep_only_allowed_fields() {
        let events = kept(|| {
            let span = tracing::info_span!("request", request_id = tracing::field::Empty, session = "5e55");
            span.record("request_id", "r-1");
            let _entered = span.enter();
            let coordinator = "https://user:password@host";
            tracing::warn!(
                holder = "yamada",
                code = "pin-wrong",
                problem = "yamada is away",
                coordinator,
                tries = 2_u64
            );
        });
        let word = |text: &str| Value::Word(text.to_owned());
        let expected = [("code", word("pin-wrong")), ("request_id", word("r-1")), ("tries", Value::Unsigned(2))];
        assert_eq!(events[0].fields, BTreeMap::from(expected));
    }

    #[test]
    fn routine_events_do_not_evict_warnings() {
        let events = kept(|| {
            tracing::warn!("a disk is slow");
            (0..2 * EVENTS_MAX).for_each(|_| tracing::info!("signed"));
        });
        assert_eq!(events.len(), EVENTS_MAX + 1);
        assert!(events.iter().any(|event| event.message == "a disk is slow"));
    }
}
