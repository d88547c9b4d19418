//! The source of the AES-GCM nonce in a token: the caller, or the token itself.
//!
//! In FIPS mode some tokens take no nonce from outside. AWS CloudHSM refuses any but zeros, and writes its own in their
//! place; Luna appends its own to what it gives. What is stored begins with the nonce that counts, whoever made it.

use super::provider::{RECORD_KEY_LEN, WrappedKey};
use super::sealer::NONCE_LEN;

/// Length of a tag in bytes.
const TAG_LEN: usize = 16;
/// An encrypted record key and its tag.
const SEALED_LEN: usize = RECORD_KEY_LEN + TAG_LEN;

/// Has a record key encrypted under a nonce that is random. `encrypt` gives the token this buffer as the nonce.
///
/// # Errors
/// What `encrypt` said of the random nonce, if the token makes none of its own either.
pub(super) fn wrap<E>(
    mut nonce: [u8; NONCE_LEN],
    mut encrypt: impl FnMut(&mut [u8]) -> Result<Vec<u8>, E>,
) -> Result<WrappedKey, E> {
    match encrypt(&mut nonce) {
        Ok(sealed) => Ok(join(&nonce, &sealed)),
        Err(refused) => {
            nonce = [0; NONCE_LEN];
            // If the zeros are still there, the token has used them as the nonce. GCM must never repeat one, so that
            // result is dropped.
            let sealed = encrypt(&mut nonce).ok().map(|sealed| join(&nonce, &sealed));
            sealed.filter(|wrapped| !wrapped.0.starts_with(&[0; NONCE_LEN])).ok_or(refused)
        }
    }
}

fn join(given: &[u8], sealed: &[u8]) -> WrappedKey {
    let (sealed, appended) = sealed.split_at_checked(SEALED_LEN).unwrap_or((sealed, &[]));
    let nonce = if appended.is_empty() { given } else { appended };
    WrappedKey([nonce, sealed].concat())
}

/// The nonce, and what is sealed under it; `None` for what is no wrapped key.
pub(super) fn split(WrappedKey(bytes): &WrappedKey) -> Option<(&[u8], &[u8])> {
    let nonce_len = bytes.len().checked_sub(SEALED_LEN).filter(|length| *length >= NONCE_LEN)?;
    bytes.split_at_checked(nonce_len)
}

#[cfg(test)]
mod tests {
    use super::*;

    const RANDOM: [u8; NONCE_LEN] = [7; NONCE_LEN];
    const OWN: [u8; NONCE_LEN] = [9; NONCE_LEN];

    #[test]
    fn the_nonce_that_the_token_went_by_is_kept() {
        type Token = fn(&mut [u8]) -> Result<Vec<u8>, &'static str>;
        let sealed = vec![1; SEALED_LEN];
        let tokens: [(&str, Token, &[u8]); 4] = [
            ("takes the caller's", |_| Ok(vec![1; SEALED_LEN]), &RANDOM),
            (
                "writes its own over it",
                |nonce| {
                    nonce.copy_from_slice(&OWN);
                    Ok(vec![1; SEALED_LEN])
                },
                &OWN,
            ),
            (
                "refuses any but zeros, and writes its own over them",
                |nonce| {
                    if nonce.iter().any(|byte| *byte != 0) {
                        return Err("expected zeros");
                    }
                    nonce.copy_from_slice(&OWN);
                    Ok(vec![1; SEALED_LEN])
                },
                &OWN,
            ),
            ("appends its own", |_| Ok([[1; SEALED_LEN].as_slice(), &[5; 16]].concat()), &[5; 16]),
        ];
        for (how, encrypt, nonce) in tokens {
            let wrapped = wrap(RANDOM, encrypt).expect(how);
            assert_eq!(split(&wrapped), Some((nonce, sealed.as_slice())), "{how}");
        }
    }

    #[test]
    fn nothing_is_kept_that_was_sealed_under_zeros() {
        let mut calls = 0;
        let outcome = wrap(RANDOM, |_| {
            calls += 1;
            if calls == 1 { Err("the line was cut") } else { Ok(vec![1; SEALED_LEN]) }
        });
        assert_eq!((outcome, calls), (Err("the line was cut"), 2));
    }
}
