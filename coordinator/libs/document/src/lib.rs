//! The XML of the e-prescription service: safe parsing, finding the signed element, and embedding a signature.
//!
//! A signature covers exactly one element, found by its place and not only by its id, so that no document can be
//! arranged to show one element and have another one signed.

pub mod sample;
pub mod signature;

mod canonical;
mod data;
mod embed;
mod error;
mod finding;
mod layout;
mod mismatch;
mod place;
mod prescriber;
mod records;
mod text;
mod wrapper;
mod xml;

pub use canonical::{CanonicalForm, Canonicalization, canonical_digest};
pub use data::{CheckedData, check_data, check_data_inside, dispensing_of_data, prescription_of_data};
pub use embed::{Embedding, Gap, embed};
pub use error::DocumentError;
pub use finding::{Cause, Finding};
pub use layout::DATA_BYTES_MAX;
pub use mismatch::Mismatch;
pub use place::{SignaturePlace, document_id};
pub use prescriber::{Party, Prescriber, day_of_dispensing};
pub use text::{DOCUMENT_BYTES_MAX, DOCUMENT_FILE_BYTES_MAX, to_utf8};
pub use wrapper::is_dispensable;
pub use xml::{ATTRIBUTES_MAX, DEPTH_MAX, ELEMENT_ATTRIBUTES_MAX, MARKUP_MAX, NAMESPACES_MAX, XmlDocument};
