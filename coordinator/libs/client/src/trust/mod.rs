//! The loader of trusted CAs and CRLs. It uses what is usable, and names the rest.

mod loaded;
mod sources;
mod stored;
#[cfg(test)]
mod tests;

pub use const_oid::ObjectIdentifier;
pub use loaded::{LoadError, Loaded, describe};
pub(crate) use sources::crls_in;
pub use sources::{FetchedCrl, TRUST_ANCHORS_MAX, load_anchors, load_crls, load_timestamp_anchors, parse_policy};
pub use stored::store_crls;
