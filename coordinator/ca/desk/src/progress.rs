//! Reports of a running step to its user interface.

/// Receives what a long step has to report before it returns. The texts hold users' input, so an implementation escapes
/// them for its medium.
pub trait Progress: Sync {
    /// Reports a fact that belongs in the record of the run.
    fn note(&self, text: &str);

    /// Reports a problem that does not stop the run.
    fn warn(&self, text: &str);

    /// Names the current activity, in place of the previous one. `None` ends it.
    fn activity(&self, text: Option<&str>);

    /// Reports how many items of the current activity are finished. The activity's text has the same numbers.
    fn count(&self, _done: usize, _total: usize) {}
}

/// Discards all reports.
#[derive(Clone, Copy, Debug)]
pub struct Silent;

impl Progress for Silent {
    fn note(&self, _: &str) {}

    fn warn(&self, _: &str) {}

    fn activity(&self, _: Option<&str>) {}
}

/// An activity that ends when it is dropped, so also on an early return.
pub(crate) struct Activity<'a>(&'a dyn Progress);

impl<'a> Activity<'a> {
    pub(crate) fn start(progress: &'a dyn Progress, text: &str) -> Self {
        progress.activity(Some(text));
        Self(progress)
    }

    pub(crate) fn update(&self, text: &str) {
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
    what: &'static str,
    done: usize,
    total: usize,
}

impl<'a> Counter<'a> {
    pub(crate) fn start(progress: &'a dyn Progress, what: &'static str, total: usize) -> Self {
        let mut counter = Self { progress, activity: Activity::start(progress, what), what, done: 0, total };
        counter.add(0);
        counter
    }

    pub(crate) fn add(&mut self, items: usize) {
        self.done += items;
        self.activity.update(&format!("{} of {} {}", self.done, self.total, self.what));
        self.progress.count(self.done, self.total);
    }
}
