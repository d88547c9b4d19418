//! Repair: t nodes that hold shares give another node its share, without revealing the key or their own shares.
//!
//! The scheme is frost-core's `keys::repairable`, run for many credentials at once. It trusts its participants; here
//! everything that is sent is checked against commitments in the log, so that whoever lies is named and left out.
//!
//! A credential's record says which node was given a share, and under which store number. A replaced store raises
//! its node's number, so its shares count as missing without a change to any credential.
//!
//! 1. `RepairStarted`, logged by the node that lacks the shares. Every node checks that it runs on the store that
//!    the state names, that each share is missing, and that no other ceremony has the credential. The t helpers
//!    follow from the state, by lot among those that hold shares.
//! 2. Each helper draws its deltas and logs commitments to them (δ·B). Every node checks that these add up to the
//!    helper's verifying share (Σ δ·B = λ·Y). A helper that fails is expelled. *A helper that restarts now has lost
//!    its deltas and logs `RepairAborted`.*
//! 3. Helpers send each other their deltas, each checked against its commitment, and their sums to the receiver.
//!    Whoever gets a scalar that does not fit logs `RepairAccused` with it, under the liar's signature over its
//!    hash. A scalar whose sender saw other commitments is dropped instead: it may be an honest helper's secret.
//! 4. The receiver compares each share with its verifying share, which is interpolated if it was away in the key
//!    generation. It seals and stores the share and then logs `RepairConfirmed`. *A crash before the store: a new
//!    attempt. After it: as before, or confirmed.*
//!
//! An attempt past its deadline begins anew. Whoever was waited for is then chosen last, and so is whoever said so.
//! After eight attempts the repair is forgotten and the receiver asks again. Nothing of one attempt is used in
//! another.

mod backlog;
mod helper;
mod receiver;
mod repairs;
mod view;

pub use backlog::Backlog;
pub use repairs::{REPAIR_GRACE_MILLIS, Repairs};
