//! CRLs on their way from their CAs into the cluster.

mod fetch;
mod web;

pub use fetch::{FetchError, FetchedCrl, fetch_crls};
pub use web::Web;
