//! What a source of CAs or CRLs has given, and what it has not.

use warifu_protocol::printable;

use crate::error::chain;
use crate::files::FileError;

/// Further files and objects are only counted, so that a wrong directory does not flood the log.
pub(super) const NAMED_MAX: usize = 20;

/// The content of a file, a directory or a response.
#[derive(Debug)]
pub struct Loaded<T> {
    /// Each object, after the name of its place.
    pub(super) usable: Vec<(String, T)>,
    /// What is damaged or refused, and so may hide a CA or a revocation.
    pub unusable: Vec<LoadError>,
    /// Files with other names, and objects of other kinds.
    pub skipped: Vec<LoadError>,
}

/// The reason why a source, or a part of it, is not used.
#[derive(Debug, thiserror::Error)]
pub enum LoadError {
    #[error(transparent)]
    File(#[from] FileError),
    #[error("{place} is not used: {reason}")]
    Unused { place: String, reason: String },
    #[error("`{source_name}` has nothing usable; correct it, or name another source: {}", reasons.join("; "))]
    Nothing { source_name: String, reasons: Vec<String> },
    #[error("more than {limit} trusted certificates were given; list only the CAs that you need")]
    TooMany { limit: usize },
    #[error("`{text}` is not a certificate policy; write its OID, such as 1.2.392.100495.1.5.1.1.3.1")]
    Policy { text: String },
}

impl<T> Default for Loaded<T> {
    fn default() -> Self {
        Self { usable: Vec::new(), unusable: Vec::new(), skipped: Vec::new() }
    }
}

impl<T> Loaded<T> {
    /// Returns the name of the place of the first usable object that matches.
    pub fn place_of(&self, matches: impl Fn(&T) -> bool) -> Option<&str> {
        self.usable.iter().find(|(_, object)| matches(object)).map(|(place, _)| place.as_str())
    }

    /// Converts each usable object. One that `convert` refuses becomes unusable.
    pub fn refine<U>(self, mut convert: impl FnMut(T) -> Result<U, String>) -> Loaded<U> {
        let mut refined = Loaded { usable: Vec::new(), unusable: self.unusable, skipped: self.skipped };
        for (place, object) in self.usable {
            match convert(object) {
                Ok(object) => refined.usable.push((place, object)),
                Err(reason) => refined.unusable.push(LoadError::Unused { place, reason }),
            }
        }
        refined
    }

    /// Refuses a source that has nothing usable, since whoever named it expects it to count.
    pub fn required(mut self, source_name: &str) -> Result<Self, LoadError> {
        if !self.usable.is_empty() {
            return Ok(self);
        }
        self.unusable.append(&mut self.skipped);
        let reasons = match self.unusable.len() {
            0 => vec!["it is empty".to_owned()],
            1 => return Err(self.unusable.remove(0)),
            _ => describe(&self.unusable),
        };
        Err(LoadError::Nothing { source_name: source_name.to_owned(), reasons })
    }

    /// Returns the usable objects.
    pub fn usable(&self) -> impl Iterator<Item = &T> {
        self.usable.iter().map(|(_, object)| object)
    }

    /// Moves the usable objects out.
    pub fn take_usable(&mut self) -> Vec<T> {
        self.usable.drain(..).map(|(_, object)| object).collect()
    }

    /// Names everything that is not used.
    #[must_use]
    pub fn unused(&self) -> Vec<String> {
        [describe(&self.unusable), describe(&self.skipped)].concat()
    }

    pub(super) fn append(&mut self, other: Self) {
        self.usable.extend(other.usable);
        self.unusable.extend(other.unusable);
        self.skipped.extend(other.skipped);
    }
}

/// Returns a line for each of the first errors, and one that counts the others.
#[must_use]
pub fn describe(errors: &[LoadError]) -> Vec<String> {
    let (named, others) = errors.split_at(errors.len().min(NAMED_MAX));
    let count = (!others.is_empty()).then(|| format!("{} more files or objects are not used", others.len()));
    named.iter().map(|error| printable::line(&chain(error))).chain(count).collect()
}
