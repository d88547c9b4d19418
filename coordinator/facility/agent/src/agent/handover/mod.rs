//! The page on which a holder makes or ends the handover of her card.

mod page;
mod steps;

pub(crate) use page::routes;
