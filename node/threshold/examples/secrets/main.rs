//! The program that `.ci/trials/secrets` runs under Valgrind's Memcheck.
//!
//! Every random byte is marked as undefined, so Memcheck treats all that is computed from one as undefined too. That
//! is what "secret" means here. A value becomes public only when the protocol sends it unsealed.
//!
//! Memcheck reports each branch and address that depends on a secret, and `probe.c` reports each freed block that
//! holds one. `time.supp` and `wiping.supp` list the expected reports.

mod controls;
mod extremes;
mod probe;
mod protocols;

use std::error::Error;

use crate::probe::Probe;

type Outcome<T = ()> = Result<T, Box<dyn Error>>;

fn main() -> Outcome {
    match std::env::args().nth(1).as_deref() {
        Some("record") => protocols::run(&Probe::Recording),
        Some("protocols") => protocols::run(&Probe::open()?),
        Some("controls") => controls::run(&Probe::open()?),
        Some("extremes") => extremes::run(),
        _ => Err("run this program through .ci/trials/secrets".into()),
    }
}
