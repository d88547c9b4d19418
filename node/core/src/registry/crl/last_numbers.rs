//! The last CRL numbers of revoked intermediate CAs. Their CRLs are dropped, but such a CA returns if its hold is
//! released or its key is certified again. An older CRL must not undo its revocations then.

use warifu_pki::{Crl, CrlNumber};
use warifu_protocol::wire::CrlPlace;
use warifu_protocol::{Refusal, Sha256, SpkiHash};

use super::lookup::{all_of, crl_number};
use crate::registry::context::ApplyAbort;
use crate::registry::old_rules::Rule;
use crate::registry::reader::{encode, key, read, table};
use crate::registry::recovery::CRL_TO_RELOAD;
use crate::registry::store::{Overlay, StateStore, StateStoreError};

/// Records the number and hash of each active CRL of this CA.
pub(super) fn record<S: StateStore>(state: &mut Overlay<'_, S>, issuer: SpkiHash) -> Result<(), StateStoreError> {
    if Rule::LastCrlNumbers.holds(state)? {
        for (series, crl) in all_of(state, issuer)? {
            let number = crl_number(state, series, &crl)?;
            state.put(record_key((issuer, series)), encode(&(number, crl.hash)));
        }
    }
    Ok(())
}

/// Refuses a CRL unless it is the dropped one or has a higher number.
pub(super) fn check<S: StateStore>(state: &S, place: CrlPlace, crl: &Crl) -> Result<(), ApplyAbort> {
    let Some((number, hash)) = read::<_, (CrlNumber, Sha256)>(state, &record_key(place))? else { return Ok(()) };
    let is_same = crl.number() == number && (hash == crl.hash() || hash == CRL_TO_RELOAD);
    if is_same || crl.number() > number { Ok(()) } else { Err(Refusal::CrlOlder.into()) }
}

fn record_key((issuer, series): CrlPlace) -> Vec<u8> {
    key(table::CRL_LAST_NUMBER, &[issuer.as_ref(), series.as_ref()])
}
