//! Brings the nodes OCSP answers about cards. The nodes verify each answer again, so nothing here authorizes a card.
//!
//! Read in this order: `asking` (one question), `requests` (what a client's request needs), `upkeep` (the questions that
//! no request causes). A question tells the responder's operator that a person uses the service, so only cards that are
//! bound or being bound are asked about.

mod asking;
mod requests;
mod upkeep;

pub(crate) use asking::Ocsp;
pub(crate) use requests::Lack;
