//! Reports of a running step to its user interface.

use warifu_pages::{Text, text};

/// Receives what a long step has to report before it returns. The texts hold users' input, so an implementation escapes
/// them for its medium.
pub trait Progress: Sync {
    /// Reports a fact that belongs in the record of the run.
    fn note(&self, text: &Text);

    /// Reports a problem that does not stop the run.
    fn warn(&self, text: &Text);

    /// Names the current activity, in place of the previous one. `None` ends it.
    fn activity(&self, text: Option<&Text>);

    /// Reports how many items of the current activity are finished. The activity's text has the same numbers.
    fn count(&self, _done: usize, _total: usize) {}
}

/// Discards all reports.
#[derive(Clone, Copy, Debug)]
pub struct Silent;

impl Progress for Silent {
    fn note(&self, _: &Text) {}

    fn warn(&self, _: &Text) {}

    fn activity(&self, _: Option<&Text>) {}
}

/// An activity that ends when it is dropped, so also on an early return.
pub(crate) struct Activity<'a>(&'a dyn Progress);

impl<'a> Activity<'a> {
    pub(crate) fn start(progress: &'a dyn Progress, text: &Text) -> Self {
        progress.activity(Some(text));
        Self(progress)
    }

    pub(crate) fn update(&self, text: &Text) {
        self.0.activity(Some(text));
    }
}

impl Drop for Activity<'_> {
    fn drop(&mut self) {
        self.0.activity(None);
    }
}

/// An activity that counts its items.
pub(crate) struct Counter<'a> {
    progress: &'a dyn Progress,
    activity: Activity<'a>,
    what: Text,
    done: usize,
    total: usize,
}

impl<'a> Counter<'a> {
    pub(crate) fn start(progress: &'a dyn Progress, what: Text, total: usize) -> Self {
        let mut counter = Self { progress, activity: Activity(progress), what, done: 0, total };
        counter.add(0);
        counter
    }

    pub(crate) fn add(&mut self, items: usize) {
        self.done += items;
        let Self { done, total, what: Text { ja, en }, .. } = &*self;
        self.activity.update(&text!("{total} 件中 {done} 件の{ja}", "{done} of {total} {en}"));
        self.progress.count(self.done, self.total);
    }
}

/// Collects the English warnings.
#[cfg(test)]
#[derive(Default)]
pub(crate) struct Warnings(pub(crate) std::sync::Mutex<String>);

#[cfg(test)]
impl Progress for Warnings {
    fn note(&self, _: &Text) {}

    fn warn(&self, text: &Text) {
        self.0.lock().expect("no panic").extend([text.en.as_str(), "\n"]);
    }

    fn activity(&self, _: Option<&Text>) {}
}
