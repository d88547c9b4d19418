//! One module for each noun of the command line.

pub(crate) mod anchors;
pub(crate) mod apply;
pub(crate) mod audit;
pub(crate) mod card;
pub(crate) mod client;
pub(crate) mod completions;
pub(crate) mod console;
#[cfg(feature = "embedded")]
pub(crate) mod coordinator;
pub(crate) mod credential;
pub(crate) mod crl;
pub(crate) mod facility;
#[cfg(feature = "embedded")]
pub(crate) mod gateway;
pub(crate) mod genesis;
mod inbox;
pub(crate) mod manual;
pub(crate) mod officer;
pub(crate) mod policy;
pub(crate) mod receipts;
pub(crate) mod recover;
pub(crate) mod registrar;
pub(crate) mod roster;
pub(crate) mod session;
#[cfg(feature = "embedded")]
pub(crate) mod setup;
pub(crate) mod status;
pub(crate) mod support_bundle;
pub(crate) mod terminal;
pub(crate) mod trial_ca;
pub(crate) mod verify;
pub(crate) mod work;
