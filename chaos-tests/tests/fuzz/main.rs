//! Fuzz tests of everything that reads bytes from outside a process.
//!
//! Each target says whether it took its input; it must never panic, and what it takes must mean the same when it is
//! written and read again. Every run replays the inputs that are kept under `__fuzz__` and draws some at random.
//!
//! `WARIFU_FUZZ_INPUTS=100000` draws more inputs near valid ones. `WARIFU_SEED_CORPUS=1` writes valid inputs of today's
//! formats anew. `cargo bolero test -p warifu-chaos --test fuzz corpus::document` searches one target by coverage.

mod ceremony;
mod cluster;
mod corpus;
mod dealing;
mod files;
mod inbox;
mod kernel;
mod kinds;
mod life;
mod neighbours;
mod next_key;
mod ocsp;
mod seeds;
mod targets;
mod trial;
