//! Black-box tests of the registry: the changes that each command makes, and that a refused command changes nothing.
#![expect(clippy::unwrap_used, reason = "a test that cannot go on should stop where it is")]

mod audit_queries;
mod bindings;
mod ceremonies;
mod certificates;
mod crl_sets;
mod crls;
mod dealings;
mod destruction;
mod determinism;
mod enrolment;
mod imports;
mod inbox;
mod intermediates;
mod malformed;
mod new_keys;
mod nodes;
mod notes;
mod order_descriptions;
mod orders;
mod rebinding;
mod refresh;
mod refreshes_due;
mod renaming;
mod retention;
mod roster;
mod rsa_refresh;
mod rsa_refresh_faults;
mod rsa_sites;
mod sessions;
mod shares_lost;
mod states;
mod stops;
mod support;
mod versions;
mod witnessing;
