//! Ceremonies: the protocols by which nodes obtain key shares without assembling the private key.
//!
//! | module | `rsa` | `ed25519` |
//! |---|---|---|
//! | `generation`: a key that is never whole | [`RsaGenerations`] | [`Dkg`] |
//! | `dealing`: the shares of a key that existed before | [`Dealings`] | [`Imports`] |
//! | `repair`: the shares that one node lacks | [`RsaRepairs`] | [`Repairs`], [`Backlog`] |
//! | `refresh`: new shares of the same key | [`RsaRefreshes`] | [`DueRefreshes`], then [`Dkg`] |
//!
//! The other modules serve both suites. The replicated state is in `registry/ceremony`.

mod binding;
mod ed25519;
mod effect;
mod retry;
mod rsa;
mod shares;
mod start_quota;
pub mod terms;
mod walk;

pub use binding::bind;
pub(crate) use binding::{malformed_secret, reject_binding};
pub use ed25519::dealing::Imports;
pub use ed25519::generation::{ATTEMPTS_MAX, CEREMONIES_BEGUN_MAX, DEADLINE_GRACE_MILLIS, Dkg, transcript};
pub use ed25519::refresh::DueRefreshes;
pub use ed25519::repair::{Backlog, REPAIR_GRACE_MILLIS, Repairs};
pub use effect::{CeremonyEffect, CeremonyError};
pub use retry::{PROPOSE_RETRY_MILLIS, SEND_RETRY_MILLIS};
pub use rsa::dealing::{Dealings, OneTimeKeys, SystemKeys};
pub use rsa::generation::{GenerationEffect, GenerationInputs, RsaGenerations};
pub use rsa::refresh::{DueRsaRefreshes, RsaRefreshProgress, RsaRefreshes};
pub use rsa::repair::RsaRepairs;
pub use shares::OpenShare;
pub(crate) use walk::rests;
pub use walk::{PAGE, REST_BUSY_MILLIS, REST_IDLE_MILLIS};
