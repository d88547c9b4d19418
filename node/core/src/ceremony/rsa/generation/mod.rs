//! This node's part in the generation of RSA keys. `node/threshold/README.md` describes the protocol.
//!
//! The log only opens and ends an attempt. The rounds go from node to node, and are bound to a context that each node
//! derives from an order that it has verified itself. *A crash at any point before its confirmation is logged: the node
//! finds the epoch recorded, and aborts.*

mod driver;
mod mailbox;
mod member;
mod participant;

pub use driver::{GenerationEffect, GenerationInputs, RsaGenerations};
