//! The desk against coordinators that serve a real registry, truly or not.

mod coordinator;
mod origins;
mod results;
mod rosters;
