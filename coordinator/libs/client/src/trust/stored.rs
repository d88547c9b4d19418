//! Copies of CRLs, so that a restart forgets no revocation.
//!
//! Each series has one file. It holds the latest CRL by date, followed by earlier ones with revocations that the later
//! ones lack, as when a CA was restored from a backup.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::path::Path;

use warifu_pki::{Crl, Profile, RevocationEffect};

use super::sources::{CRL_FILE_BYTES_MAX, FetchedCrl, load_crls};
use crate::files::{self, FileError, MODE_SECRET};

/// The most earlier CRLs of a series. Beyond it, the one whose own revocations are the oldest goes, because a CA also
/// drops the certificates that have expired.
pub(super) const EARLIER_MAX: usize = 7;
const _: () = assert!((EARLIER_MAX + 1) * Crl::DER_LEN_MAX <= CRL_FILE_BYTES_MAX);

/// Merges verified CRLs with the authentic ones in a directory, which [`load_crls`] can read.
pub fn store_crls<'a>(
    directory: &Path,
    crls: impl IntoIterator<Item = &'a FetchedCrl>,
    is_authentic: impl Fn(&Crl) -> bool,
) -> Result<(), FileError> {
    let mut by_series = BTreeMap::<_, Vec<_>>::new();
    for one in crls {
        by_series.entry(one.crl.series()).or_default().push(one);
    }
    for (series, new) in by_series {
        let path = directory.join(format!("{series}.crl"));
        let stored = load_crls(&path, Profile::RelyingParty).unwrap_or_default();
        let mut all = Vec::from_iter(stored.usable().filter(|one| is_authentic(&one.crl)));
        all.extend(&new);
        let content = worth_keeping(all).concat();
        if !std::fs::read(&path).is_ok_and(|old| old == content) {
            files::make_directory(directory)?;
            files::replace(&path, &content, MODE_SECRET)?;
        }
    }
    Ok(())
}

fn worth_keeping(mut all: Vec<&FetchedCrl>) -> Vec<&[u8]> {
    all.sort_by_key(|FetchedCrl { crl, .. }| Reverse((crl.is_complete(), crl.this_update(), crl.number(), crl.hash())));
    let Some((latest, others)) = all.split_first() else { return Vec::new() };
    let mut known = BTreeMap::from_iter(latest.crl.revoked().map(|entry| (entry.serial, entry)));
    let mut earlier = Vec::new();
    for one in others {
        let keeps_holds = one.crl.this_update() >= latest.crl.this_update() || !latest.crl.is_complete();
        let lasting = one.crl.revoked().filter(|entry| keeps_holds || entry.effect != RevocationEffect::Hold);
        let own = lasting.filter(|entry| known.insert(entry.serial, *entry) != Some(*entry));
        earlier.extend(own.map(|entry| entry.since).max().map(|newest| (newest, one.der.as_slice())));
    }
    earlier.sort_by_key(|(newest, _)| Reverse(*newest));
    earlier.truncate(EARLIER_MAX);
    [latest.der.as_slice()].into_iter().chain(earlier.into_iter().map(|(_, der)| der)).collect()
}
