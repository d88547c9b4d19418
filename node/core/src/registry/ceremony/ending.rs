//! Ends open ceremonies before their time, for a recovery or a new rule on keys.

use warifu_protocol::{CeremonyId, Order};

use super::orders::Kept;
use super::{ed25519, rsa};
use crate::registry::context::ApplyAbort;
use crate::registry::{Overlay, Registry as _, StateStore};

/// Fails the Ed25519 ceremonies, imports and dealings that `must_end` picks by their order, if the state keeps one.
/// Their unfinished credentials are deleted, so the holders can be enrolled again.
pub(in crate::registry) fn end_open<S: StateStore>(
    state: &mut Overlay<'_, S>,
    must_end: impl Fn(Option<Order>) -> bool,
) -> Result<(), ApplyAbort> {
    let ends = |state: &Overlay<'_, S>, id: CeremonyId| Kept::Opening.read(state, id).map(&must_end);
    for (id, record) in state.open_ceremonies(usize::MAX)? {
        if ends(state, id)? {
            ed25519::generation::fail(state, id, record)?;
        }
    }
    for (id, record) in state.open_imports(usize::MAX)? {
        if ends(state, id)? {
            ed25519::dealing::fail(state, id, record)?;
        }
    }
    for (id, record) in state.open_dealings(usize::MAX)? {
        if ends(state, id.into())? {
            rsa::dealing::give_up(state, id, record)?;
        }
    }
    Ok(())
}
