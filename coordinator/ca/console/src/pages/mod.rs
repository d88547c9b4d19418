//! The pages. A handler reads plain data from the desk, and a view turns that data into markup.

mod acts;
mod application;
mod applications;
mod approval_batch;
mod attestation;
mod audit;
mod batch_lines;
mod batches;
mod clients;
mod done;
mod evidence;
mod holder;
mod holder_actions;
mod holder_record;
mod holders;
mod inbox;
mod jobs;
mod keys;
mod lists;
mod officers;
mod overview;
mod person;
mod problems;
mod reasons;
mod report;
mod review;
mod router;
mod runbooks;
mod search;
#[cfg(test)]
mod tests;
mod work;
mod work_rows;

pub(crate) use router::router;

#[cfg(test)]
pub(crate) use tests::{page as sample_page, row as sample_row};
