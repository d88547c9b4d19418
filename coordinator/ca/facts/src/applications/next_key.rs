//! The key that a renewal certifies: a next key, or else the present one again.

use warifu_application::{Dossier, RenewedKey, Task};
use warifu_pki::Certificate;
use warifu_protocol::canonical::sha256;
use warifu_protocol::directory::HolderRow;
use warifu_protocol::key_directory::KeysRow;
use warifu_protocol::renewal::{KeyHandle, NextKey};
use warifu_protocol::{Sha256, UnixMillis};

use super::observed::Observed;
use crate::key_id;

/// A certificate that ends within 14 days is renewed for the present key, unless a next key is ready. That leaves time for
/// a CA that is served by hand, and for the operator's approval.
const FALLBACK_MILLIS: u64 = 14 * 24 * 60 * 60 * 1000;
/// The first half of a handle names its application. The second is random, because a recovery bars the handles that it lost.
const MARK_BYTES: usize = 8;

/// Draws a handle for this application's next key.
#[must_use]
pub fn new_handle(dossier: &Dossier) -> KeyHandle {
    let mut bytes: [u8; 16] = rand::random();
    bytes[..MARK_BYTES].copy_from_slice(&sha256(dossier.id().as_bytes())[..MARK_BYTES]);
    KeyHandle::new(bytes)
}

/// Returns true if [`new_handle`] drew the handle for this application.
#[must_use]
pub fn is_handle_of(handle: KeyHandle, dossier: &Dossier) -> bool {
    handle.as_bytes().starts_with(&sha256(dossier.id().as_bytes())[..MARK_BYTES])
}

/// Returns what all handles of one application have in common.
#[must_use]
pub fn mark_of(handle: KeyHandle) -> KeyHandle {
    let mut bytes = [0; 16];
    bytes[..MARK_BYTES].copy_from_slice(&handle.as_bytes()[..MARK_BYTES]);
    KeyHandle::new(bytes)
}

/// Returns true if the application replaces the certificate that the credential has.
pub(super) fn is_renewing(dossier: &Dossier, row: &HolderRow) -> bool {
    row.certificate.is_some() && dossier.task == Task::Renewal { replaces: row.certificate }
}

pub(super) fn is_near_end(row: &HolderRow, now: UnixMillis) -> bool {
    row.certificate_ends < Some(now.plus(FALLBACK_MILLIS))
}

/// Chooses the key of a renewal that has no certificate yet. A fallback is final, since its CSR may be at the CA.
pub(super) fn choose(dossier: &Dossier, row: &HolderRow, keys: Option<&KeysRow>, now: UnixMillis) -> RenewedKey {
    let is_ready = |all: &KeysRow| {
        all.keys.next.is_some_and(|next| next.generated.is_some()) && all.is_next_backed_up != Some(false)
    };
    let is_spent = |all: &KeysRow| all.keys.next.is_none() && all.keys.handles().any(|one| is_handle_of(one, dossier));
    match &dossier.findings.key {
        Some(chosen) if chosen.is_fallback() => chosen.clone(),
        _ if keys.is_some_and(is_spent) => RenewedKey::PresentAfterCancellation,
        _ if is_near_end(row, now) && !keys.is_some_and(is_ready) => RenewedKey::PresentNearEnd,
        _ => RenewedKey::Next,
    }
}

/// Returns the next key, if the issued certificate is for it.
pub(super) fn certified(dossier: &Dossier, keys: &KeysRow) -> Option<NextKey> {
    let issued = issued_key(dossier)?;
    keys.keys.next.filter(|next| is_key(next, issued))
}

/// Returns true if the issued certificate is for a next key that was cancelled since, or lost in a recovery.
pub(super) fn has_lost_certified_key(dossier: &Dossier, observed: &Observed) -> bool {
    let (Some(issued), Some(row), Some(all)) = (issued_key(dossier), &observed.row, &observed.keys) else {
        return false;
    };
    let is_cancelled = all.keys.cancelled.iter().any(|next| is_key(next, issued));
    let is_lost = observed.was_recovered && dossier.findings.key == Some(RenewedKey::Next) && all.keys.next.is_none();
    is_renewing(dossier, row) && (is_cancelled || is_lost)
}

fn issued_key(dossier: &Dossier) -> Option<Sha256> {
    key_id(Certificate::parse(dossier.issued.as_ref()?.certificate.as_slice()).ok()?.key())
}

fn is_key(next: &NextKey, key: Sha256) -> bool {
    next.generated.is_some_and(|generated| generated.key == key)
}
