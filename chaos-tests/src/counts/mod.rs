//! `counts`: what operations cost in instructions, flushes and bytes, which do not depend on the machine's speed.

mod callgrind;
mod candidates;
mod figures;
mod options;
mod probe;
mod run;
mod search;
mod stepped;

pub(crate) use candidates::{BATCH_COMMAND, replay_batch};
pub(crate) use options::Options;
pub(crate) use run::run;
