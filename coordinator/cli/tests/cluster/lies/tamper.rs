//! Lies about any JSON answer. They are derived from the exchanges of an honest run for another holder, so a new call or
//! field gets its lies without a change here.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::Duration;

use serde_json::Value;

use super::relay::{Answer, Exchange, Forward, Relay, Request};

/// Calls of one route in one run that get lies. Further ones only poll.
const CALLS_MAX: usize = 4;
/// A dealer waits for minutes for a dealing that never began. A command that is ended has claimed nothing.
pub(super) const LIE_DEADLINE: Duration = Duration::from_secs(45);

/// A false answer. A field is a JSON pointer in which `*` stands for every element of an array.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) enum Lie {
    /// The request is carried out, and its answer is lost.
    Drop,
    /// The request is not carried out, and gets the recorded answer.
    Replay,
    /// The request is carried out, and gets the recorded answer.
    Swap,
    /// The field is changed a little; an array loses its elements.
    Alter(String),
    /// The field gets its value from the recorded answer.
    SwapField(String),
}

/// One lie about one call of a run.
#[derive(Clone)]
pub(crate) struct Trick {
    /// As [`Request::route`] returns it.
    pub(crate) route: String,
    /// The number of earlier calls of that route.
    pub(crate) call: usize,
    pub(crate) lie: Lie,
    recorded: Arc<Answer>,
}

/// Shows whether a trick has changed anything. Its call may never come, or its field may be absent or equal.
pub(crate) struct Told(Arc<AtomicBool>);

impl Told {
    pub(crate) fn is_told(&self) -> bool {
        self.0.load(Ordering::SeqCst)
    }
}

/// Returns the tricks for a run like the recorded one, for at most `fields_max` evenly spread fields of each answer.
pub(crate) fn tricks(recorded: &[Exchange], fields_max: usize) -> Vec<Trick> {
    let (mut all, mut calls) = (Vec::new(), BTreeMap::new());
    for Exchange { request, answer } in recorded {
        let route = request.route();
        let call = *calls.entry(route.clone()).and_modify(|count| *count += 1).or_insert(0);
        let Some(recorded) = answer.clone().filter(|_| call < CALLS_MAX).map(Arc::new) else { continue };
        let (mut fields, mut lies) = (BTreeSet::new(), vec![Lie::Drop, Lie::Replay, Lie::Swap]);
        list_fields(&recorded.body, "", &mut fields);
        // The start moves, so that answers of one form have different fields chosen.
        let step = fields.len().div_ceil(fields_max.max(1)).max(1);
        for field in fields.into_iter().skip(all.len() % step).step_by(step).take(fields_max) {
            if !first_at(&recorded.body, &field).is_some_and(Value::is_object) {
                lies.push(Lie::Alter(field.clone()));
            }
            lies.push(Lie::SwapField(field));
        }
        all.extend(lies.into_iter().map(|lie| Trick {
            route: route.clone(),
            call,
            lie,
            recorded: Arc::clone(&recorded),
        }));
    }
    all
}

impl Trick {
    /// Has the relay tell this lie once, and be honest otherwise. Calls are counted from now.
    pub(crate) fn play(&self, relay: &Relay) -> Told {
        let (trick, calls, is_told) = (self.clone(), AtomicUsize::new(0), Arc::new(AtomicBool::new(false)));
        let told = Told(Arc::clone(&is_told));
        relay.behave(move |request, forward| {
            if request.route() != trick.route || calls.fetch_add(1, Ordering::SeqCst) != trick.call {
                return forward(request);
            }
            let (answer, is_false) = trick.answer(request, forward);
            is_told.store(is_false, Ordering::SeqCst);
            answer
        });
        told
    }

    fn answer(&self, request: &Request, forward: Forward<'_>) -> (Option<Answer>, bool) {
        let truth = if self.lie == Lie::Replay { None } else { forward(request) };
        let edited = |field: &str, edit: &dyn Fn(&mut Value)| {
            let mut answer = truth.clone()?;
            edit_at(&mut answer.body, field, edit);
            Some(answer)
        };
        let answer = match &self.lie {
            Lie::Drop => None,
            Lie::Replay | Lie::Swap => Some(Answer::clone(&self.recorded)),
            Lie::Alter(field) => edited(field, &alter),
            Lie::SwapField(field) => {
                edited(field, &|value| *value = first_at(&self.recorded.body, field).cloned().unwrap_or_default())
            }
        };
        let is_false = answer != truth;
        (answer, is_false)
    }
}

impl fmt::Display for Trick {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:?} in call {} of {}", self.lie, self.call, self.route)
    }
}

fn list_fields(value: &Value, at: &str, fields: &mut BTreeSet<String>) {
    if !at.is_empty() && !value.is_null() {
        fields.insert(at.to_owned());
    }
    match value {
        Value::Array(all) => all.iter().for_each(|one| list_fields(one, &format!("{at}/*"), fields)),
        Value::Object(all) => all.iter().for_each(|(name, one)| list_fields(one, &format!("{at}/{name}"), fields)),
        _ => {}
    }
}

fn first_at<'a>(value: &'a Value, field: &str) -> Option<&'a Value> {
    match field.split_once("/*") {
        Some((array, rest)) => value.pointer(array)?.as_array()?.iter().find_map(|one| first_at(one, rest)),
        None => value.pointer(field),
    }
}

/// Edits every value of a field.
pub(crate) fn edit_at(value: &mut Value, field: &str, edit: &dyn Fn(&mut Value)) {
    match field.split_once("/*") {
        Some((array, rest)) => {
            let all = value.pointer_mut(array).and_then(Value::as_array_mut);
            all.into_iter().flatten().for_each(|one| edit_at(one, rest, edit));
        }
        None => value.pointer_mut(field).into_iter().for_each(edit),
    }
}

/// Keeps names, hexadecimal and base64 well formed, so that the lie gets past the parser.
fn alter(value: &mut Value) {
    match value {
        Value::Bool(is_so) => *is_so = !*is_so,
        Value::Number(number) => *number = number.as_u64().unwrap_or_default().wrapping_add(1).into(),
        Value::String(text) => {
            let mut letters: Vec<char> = text.chars().collect();
            // The last characters of base64 are not free.
            let place = if text.ends_with('=') { letters.len() / 2 } else { letters.len().saturating_sub(1) };
            if let Some(letter) = letters.get_mut(place) {
                *letter = match *letter {
                    '1' => '2',
                    '0'..='9' => '1',
                    'a' => 'b',
                    _ => 'a',
                };
            }
            *text = letters.into_iter().collect();
        }
        Value::Array(all) => all.clear(),
        Value::Null | Value::Object(_) => {}
    }
}
