//! The report of `crl-lists`.

use std::fmt;

use serde::Serialize;
use warifu_measure::{LoadAverage, Spread, write_load_averages};

use crate::command::Outcome;

/// A login with many lists may take this many times as long as with two, at the median.
pub const LOGIN_RATIO_MAX: f64 = 1.2;
/// A site may have this many times the memory.
pub const MEMORY_RATIO_MAX: f64 = 1.5;
/// Time for a day's lists.
pub const SECONDS_MAX: f64 = 300.0;

/// Logins and memory with so many lists.
#[derive(Debug, Clone, Serialize)]
pub struct Logins {
    pub lists: usize,
    /// From the opening to its answer, at the client.
    pub login: Spread,
    /// Resident memory of the site that has most.
    pub memory_bytes: u64,
}

/// One order with a list for each distribution point.
#[derive(Debug, Clone, Serialize)]
pub struct Day {
    /// From the order to the last list that became active.
    pub seconds: f64,
    pub bytes: usize,
    /// Documents that were signed meanwhile, one after the other.
    pub documents: Spread,
}

#[derive(Debug, Clone, Serialize)]
pub struct Report {
    /// Load of the machine before and after.
    pub load_average: [Option<LoadAverage>; 2],
    /// With a list of each CA.
    pub few: Logins,
    /// The first day, when every revoked card is new, and the next.
    pub days: [Day; 2],
    /// With all lists.
    pub many: Logins,
}

impl Report {
    fn login_ratio(&self) -> f64 {
        self.many.login.p50_us / self.few.login.p50_us
    }

    fn memory_ratio(&self) -> f64 {
        self.many.memory_bytes as f64 / self.few.memory_bytes as f64
    }
}

impl Outcome for Report {
    /// A document that is not signed, or a list that is refused, ends the run with an error.
    fn passes(&self) -> bool {
        let in_time = self.days.iter().all(|day| day.seconds <= SECONDS_MAX);
        self.login_ratio() <= LOGIN_RATIO_MAX && self.memory_ratio() <= MEMORY_RATIO_MAX && in_time
    }
}

impl fmt::Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "crl-lists: two clusters of five nodes and a coordinator, on one machine")?;
        write_load_averages(f, &self.load_average)?;
        for Logins { lists, login, memory_bytes } in [&self.few, &self.many] {
            writeln!(f, "  {lists:>5} CRLs: login {login}, largest node {:.0} MB", *memory_bytes as f64 / 1e6)?;
        }
        for (what, Day { seconds, bytes, documents }) in ["first day", "next day"].iter().zip(&self.days) {
            writeln!(f, "  {what}: {:.1} MB of CRLs in {seconds:.1} s by one order", *bytes as f64 / 1e6)?;
            writeln!(f, "    documents meanwhile {documents}  ({})", documents.count)?;
        }
        let verdict = if self.passes() { "PASS" } else { "FAIL" };
        write!(
            f,
            "{verdict}: login {:.2} times (at most {LOGIN_RATIO_MAX}), memory {:.2} times (at most \
             {MEMORY_RATIO_MAX}), a day's CRLs within {SECONDS_MAX} s",
            self.login_ratio(),
            self.memory_ratio()
        )
    }
}
