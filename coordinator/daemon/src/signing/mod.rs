//! The path from a document and its request to a signed document.

mod documents;
mod gather;
mod problems;
mod views;

pub(crate) use documents::{csr, next_csr, sign_document};
pub(crate) use gather::gather;
pub(crate) use problems::sign_problem;
pub(crate) use views::Views;
