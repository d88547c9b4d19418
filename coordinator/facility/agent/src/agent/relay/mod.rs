//! The agent's side of a gateway: pages on which the card of this machine opens and ends sessions there.

mod gateways;
mod handover;
mod login;
mod logout;
mod routes;

pub(crate) use gateways::Relay;
pub(crate) use logout::logout_link;
pub(crate) use routes::{home, routes};
