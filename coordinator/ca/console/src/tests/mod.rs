//! The console through its router, with a real key file and the cluster in memory.

mod approval;
mod fixture;
mod guards;
mod japanese;
mod long_lists;
mod order_texts;

pub(crate) use japanese::japanese_text;
