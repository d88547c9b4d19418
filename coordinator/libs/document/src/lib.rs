//! The XML of the e-prescription service: safe parsing, finding the signed element, and embedding a signature.
//!
//! A signature covers exactly one element, found by its place and not only by its id, so that no document can be
//! arranged to show one element and have another one signed.

pub mod sample;
pub mod signature;

mod canonical;
mod cut_off;
mod data;
mod embed;
mod error;
mod mismatch;
mod place;
mod prescriber;
mod records;
mod text;
mod wrapper;
mod xml;

pub use canonical::{CanonicalForm, Canonicalization, canonical_digest};
pub use cut_off::check_not_cut_off;
pub use data::{check_data, dispensing_of_data, prescription_of_data};
pub use embed::{Embedding, Gap, embed};
pub use error::{DATA_BYTES_MAX, DataError, DocumentError};
pub use mismatch::Mismatch;
pub use place::{SignaturePlace, document_id};
pub use prescriber::{Party, Prescriber};
pub use text::{DOCUMENT_BYTES_MAX, DOCUMENT_FILE_BYTES_MAX, to_utf8};
pub use wrapper::is_dispensable;
pub use xml::{ATTRIBUTES_MAX, DEPTH_MAX, ELEMENT_ATTRIBUTES_MAX, MARKUP_MAX, NAMESPACES_MAX, XmlDocument};
