//! The progress of a key that the sites generate. Its search is the only work whose length is random.

use std::io::{self, IsTerminal as _, Write as _};

use parking_lot::Mutex;
use warifu_desk::Progress;
use warifu_pages::Text;

use crate::console::{Console, without_spinner};

/// Shows the search on standard error: in the spinner at a terminal, and elsewhere as a line for each change.
pub(super) struct KeyProgress {
    shown: Mutex<String>,
}

impl KeyProgress {
    pub(super) fn start() -> Self {
        tell("The search for the doctor's RSA key takes about 8 batches of candidates, and sometimes over 20.");
        tell("The last batch takes longest, because the nodes then test and finish the key.");
        Self { shown: Mutex::default() }
    }

    pub(super) fn again() -> Self {
        tell("The sites now search for the dentist's key in the same way.");
        Self { shown: Mutex::default() }
    }
}

impl Progress for KeyProgress {
    /// The activity says the same.
    fn note(&self, _: &Text) {}

    fn warn(&self, text: &Text) {
        tell(&text.en);
    }

    fn activity(&self, text: Option<&Text>) {
        let Some(text) = text else { return };
        if io::stderr().is_terminal() {
            Console::spin(Some(&text.en));
        } else if std::mem::replace(&mut *self.shown.lock(), text.en.clone()) != text.en {
            tell(&text.en);
        }
    }
}

fn tell(line: &str) {
    // A closed pipe must not end the run.
    let _ = without_spinner(|| writeln!(io::stderr(), "{line}"));
}
