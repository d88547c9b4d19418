//! Fetching CRLs from their CAs.

mod fetch;
mod web;

pub use fetch::{FetchError, fetch_crls, host_of};
pub use web::Web;
