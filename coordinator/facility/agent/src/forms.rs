//! Single-use tokens for the forms on the agent's pages.

use parking_lot::Mutex;
use tokio::time::Instant;

use crate::login_requests::FORM_LIFE;

/// Tokens of forms that were issued and not yet submitted. Each is valid once, so that a reload or a double click does
/// not use another PIN try.
#[derive(Debug, Default)]
pub(crate) struct Forms(Mutex<Vec<(String, Instant)>>);

impl Forms {
    pub(crate) fn issue(&self) -> String {
        let form = hex::encode(rand::random::<[u8; 16]>());
        let mut forms = self.0.lock();
        forms.retain(|(_, since)| since.elapsed() < FORM_LIFE);
        if forms.len() == FORMS_MAX {
            forms.remove(0);
        }
        forms.push((form.clone(), Instant::now()));
        form
    }

    pub(crate) fn take(&self, form: &str) -> bool {
        let mut forms = self.0.lock();
        let index = forms.iter().position(|(given, since)| given == form && since.elapsed() < FORM_LIFE);
        index.map(|index| forms.remove(index)).is_some()
    }
}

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
