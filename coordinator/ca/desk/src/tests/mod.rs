//! The desk against coordinators that serve the cluster in memory, truly or not.

mod clients;
mod coordinator;
mod crl_sets;
mod delivery;
mod imports;
mod key_facts;
mod key_queue;
mod memory;
mod next_keys;
mod origins;
mod plans;
mod results;
mod revocations;
mod rosters;
mod strict_orders;
