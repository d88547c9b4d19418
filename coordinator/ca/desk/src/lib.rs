//! The CA's desk, without a user interface: the command line, the trial cluster and any console call the same code.
//!
//! Every change to a cluster is an order, which takes these steps:
//!
//! 1. [`Desk::plan`] turns a [`Request`] into a [`OrderPlan`]. A batch is a longer plan; a dry run stops here.
//! 2. [`Desk::approve`] adds one officer's approval, after the officer has read [`Desk::review`].
//! 3. [`OrderPlan::submit`] sends the orders, and returns an [`Outcome`] for each. Orders that lack approvals wait in the
//!    [`inbox`] instead. A batch sends several orders at once, and reports on each.
//!
//! ```no_run
//! # use warifu_desk::{Desk, Request, Silent, StopWait};
//! # async fn example(
//! #     desk: Desk,
//! #     credential: warifu_protocol::CredentialId,
//! #     operator: warifu_client::keys::OfficerKey,
//! # ) -> Result<(), Box<dyn std::error::Error>> {
//! let mut plan = desk.plan(Request::order(warifu_protocol::OrderCommand::Suspend { credential }), &Silent).await?;
//! desk.approve(&mut plan, &operator)?;
//! let outcomes = plan.submit(desk.sites()?, StopWait::UntilDone, &Silent).await?;
//! # Ok(())
//! # }
//! ```
//!
//! Results are returned as values, and a long step reports through [`Progress`]. The other modules prepare requests:
//! [`credential`], [`crl`] and [`roster`], from the files that [`warifu_sheet`] and [`rsa_keys`] read.
//! [`directory`] finds holders, and [`batch`] makes one change for each line of a list. All of them act on
//! [`facts`], and not on what a coordinator says.

pub mod applications;
pub mod audit;
pub mod batch;
pub mod credential;
pub mod crl;
pub mod crl_block;
pub mod directory;
pub mod generation;
pub mod genesis;
pub mod inbox;
pub mod new_ca;
pub mod orders;
pub mod person;
mod progress;
pub mod receipts;
mod remedy;
pub mod renewal;
pub mod roster;
pub mod rsa_keys;
#[cfg(test)]
mod tests;
pub mod work;

pub use orders::{Desk, OrderPlan, Outcome, Request, StopWait};
pub use progress::{Progress, Silent};
pub use remedy::Remedy;
pub use warifu_facts as facts;
