//! Frames between coordinators and nodes, and between nodes. Each RPC is one postcard request and one postcard reply.

mod ceremony;
mod order;
mod secret;
mod sign;
mod views;

pub use ceremony::*;
pub use order::*;
pub use secret::*;
pub use sign::*;
pub use views::*;
