//! The secret tokens of forms.

use std::time::{Duration, Instant};

use parking_lot::Mutex;
use warifu_protocol::canonical::sha256;

/// The forms that were issued, each with its token and its state.
#[derive(Debug)]
pub struct Forms<T>(Mutex<Vec<(String, Instant, T)>>);

impl<T> Default for Forms<T> {
    fn default() -> Self {
        Self(Mutex::default())
    }
}

impl<T: Clone> Forms<T> {
    /// Returns the token for a new form.
    pub fn issue(&self, state: T) -> String {
        let token = secret();
        let mut forms = self.0.lock();
        forms.retain(|(_, since, _)| since.elapsed() < FORM_LIFE);
        if forms.len() == FORMS_MAX {
            forms.remove(0);
        }
        forms.push((token.clone(), Instant::now(), state));
        token
    }

    /// Returns the state of the form with this token, unless the form is unknown or too old.
    pub fn find(&self, token: &str) -> Option<T> {
        let forms = self.0.lock();
        let found = forms.iter().find(|(own, since, _)| is_same_secret(own, token) && since.elapsed() < FORM_LIFE);
        found.map(|(.., state)| state.clone())
    }
}

/// Compares hashes, so that the timing reveals nothing.
pub fn is_same_secret(expected: &str, given: &str) -> bool {
    sha256(expected.as_bytes()) == sha256(given.as_bytes())
}

/// Returns 128 random bits as text.
pub fn secret() -> String {
    hex::encode(rand::random::<[u8; 16]>())
}

/// Lifetime of a form.
pub const FORM_LIFE: Duration = Duration::from_secs(60 * 60);
/// Forms that may be open at once. Issuing one more invalidates the oldest.
const FORMS_MAX: usize = 256;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_newest_forms_are_found() {
        let forms = Forms::default();
        let tokens = Vec::from_iter((0..=FORMS_MAX).map(|number| forms.issue(number)));
        assert_eq!([0, 1, FORMS_MAX].map(|number| forms.find(&tokens[number])), [None, Some(1), Some(FORMS_MAX)]);
        assert_eq!(forms.find(""), None);
    }
}
