//! The facilities at which holders work. A login is signed by the holder's card and by a terminal of the facility, so
//! it shows who works where. A facility's platform can thereby find the credentials of its own holders, and no others.

use warifu_protocol::limits::WORKPLACES_MAX;
use warifu_protocol::wire::Workplace;
use warifu_protocol::{CredentialId, Statement};

use super::context::Context;
use super::reader::{Registry, encode, workplaces_key};
use super::store::{Overlay, StateStore, StateStoreError};

/// Remembers a login. Facilities where the last one is too long ago to count are forgotten.
pub(super) fn remember<S: StateStore>(
    state: &mut Overlay<'_, S>,
    context: &Context<'_>,
    statement: &Statement,
) -> Result<(), StateStoreError> {
    let Statement { credential, facility, .. } = statement;
    let mut workplaces = state.workplaces(*credential)?;
    workplaces.retain(|place| place.facility != *facility && place.counts_at(context.now));
    workplaces.insert(0, Workplace { facility: facility.clone(), last_login: context.now });
    workplaces.truncate(WORKPLACES_MAX);
    state.put(workplaces_key(*credential), encode(&workplaces));
    Ok(())
}

pub(super) fn forget<S: StateStore>(state: &mut Overlay<'_, S>, credential: CredentialId) {
    state.delete(workplaces_key(credential));
}
