//! The secret tokens of forms.

use std::time::{Duration, Instant};

use parking_lot::Mutex;
use warifu_protocol::canonical::sha256;

/// Tokens of forms that were issued and not yet submitted. Each is valid once, so that a reload or a double click does
/// not use another PIN try.
#[derive(Debug, Default)]
pub struct Forms(Mutex<Vec<(String, Instant)>>);

impl Forms {
    /// Returns the token for a new form.
    pub fn issue(&self) -> String {
        let form = secret();
        let mut forms = self.0.lock();
        forms.retain(|(_, since)| since.elapsed() < FORM_LIFE);
        if forms.len() == FORMS_MAX {
            forms.remove(0);
        }
        forms.push((form.clone(), Instant::now()));
        form
    }

    /// Uses up a token, and returns true if it was valid.
    pub fn take(&self, form: &str) -> bool {
        let mut forms = self.0.lock();
        let index = forms.iter().position(|(given, since)| is_same_secret(given, form) && since.elapsed() < FORM_LIFE);
        index.map(|index| forms.remove(index)).is_some()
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
    fn a_form_is_good_once() {
        let forms = Forms::default();
        let (one, two) = (forms.issue(), forms.issue());
        assert!(forms.take(&one) && !forms.take(&one) && !forms.take("") && forms.take(&two));
        let first = forms.issue();
        (0..FORMS_MAX).for_each(|_| drop(forms.issue()));
        assert!(!forms.take(&first) && forms.0.lock().len() == FORMS_MAX);
    }
}
