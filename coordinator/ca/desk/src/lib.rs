//! The CA's desk, without a user interface. The command line and the console only ask, show and open keys.
//!
//! Every change to a cluster is an order, which takes one road:
//!
//! 1. [`Desk::propose`] turns [`Request`]s into an [`OrderPlan`]. [`Desk::plan_batch`] does so for a list, line by line. A
//!    dry run stops here.
//! 2. The officers read [`Desk::review`].
//! 3. [`Desk::deliver`] adds their approvals, and sends the orders to the nodes or lets them wait in the [`inbox`].
//!    [`batch::Batch::run`] does the same, and reports on each line.
//!
//! ```no_run
//! # use warifu_desk::{Approvers, Desk, IfIncomplete, Request, Silent, StopWait};
//! # async fn example(
//! #     desk: Desk,
//! #     credential: warifu_protocol::CredentialId,
//! #     operator: warifu_client::keys::OfficerKey,
//! # ) -> Result<(), Box<dyn std::error::Error>> {
//! let request = Request::order(warifu_protocol::OrderCommand::Revoke { credential });
//! let plan = desk.propose(vec![request], (1, IfIncomplete::Post), &Silent).await?;
//! let approvers = Approvers { keys: vec![operator], if_incomplete: IfIncomplete::Post };
//! let delivered = desk.deliver(plan, approvers, StopWait::UntilDone, &Silent).await?;
//! # Ok(())
//! # }
//! ```
//!
//! Orders in files take the same steps one by one: [`Desk::plan`], [`Desk::approve`] and [`OrderPlan::submit`].
//!
//! Results are returned as values, and a long step reports through [`Progress`]. The other modules prepare requests:
//! [`credential`], [`crl`] and [`roster`], from the files that [`warifu_sheet`] and [`rsa_keys`] read. All of them act on
//! [`facts`], and not on what a coordinator says. [`directory`] finds holders, and [`person`] reads one.

pub mod applications;
pub mod audit;
pub mod batch;
pub mod clients;
pub mod credential;
pub mod crl;
pub mod crl_block;
mod delivery;
pub mod directory;
pub mod generation;
pub mod genesis;
pub mod inbox;
mod lists;
pub mod new_ca;
pub mod orders;
pub mod person;
mod progress;
pub mod receipts;
mod remedy;
pub mod renewal;
pub mod roster;
pub mod rsa_keys;
pub mod status_sources;
#[cfg(test)]
mod test_support;
#[cfg(all(test, unix))]
mod tests;
pub mod work;

pub use delivery::{Approvers, Delivered, IfIncomplete};
pub use orders::{Desk, NewKeys, OrderPlan, Outcome, Request, StopWait};
pub use progress::{Progress, Silent};
pub use remedy::Remedy;
pub use warifu_facts as facts;
