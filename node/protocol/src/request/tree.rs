//! One signature of a session's key for several requests.
//!
//! The key signs the head of the requests' Merkle tree (RFC 6962 section 2.1), and each request carries that signature
//! with the proof that it is in the tree. So each is evidence by itself, and a site that is asked for the documents of
//! one call verifies one signature.
//!
//! As bytes: the signature, the number of requests and the root, which are the same for all; then the request's index
//! from 0 and its inclusion proof. Numbers have two bytes, the most significant one first.

use std::sync::{Mutex, PoisonError};

use serde::Serialize;
use tlog_tiles::tlog::{self, Hash, HashReader, check_record, prove_record, record_hash, stored_hashes, tree_hash};

use super::{Request, SignedRequest};
use crate::canonical::{TAG_REQUESTS, json_message};
use crate::limits::SIGNATURE_BYTES_MAX;
use crate::{Blob, PublicKey, Sha256, SignatureInvalid};

const NUMBER_BYTES: usize = 2;
const HASH_BYTES: usize = 32;

/// The tree head that the session key signs.
#[derive(Serialize)]
struct TreeHead {
    /// How many there are.
    requests: u16,
    root: Sha256,
}

/// Tree heads whose signatures hold, so that each is verified once for all requests of a call.
#[derive(Default, Debug)]
pub struct VerifiedHeads(Mutex<Vec<(PublicKey, Box<[u8]>)>>);

impl SignedRequest {
    /// Signs requests: several together, one by itself. `sign` signs bytes with the session's key.
    ///
    /// # Errors
    /// What `sign` says.
    ///
    /// # Panics
    /// With more than 65,535 requests.
    pub fn sign_all<E>(requests: Vec<Request>, sign: impl FnOnce(&[u8]) -> Result<Blob, E>) -> Result<Vec<Self>, E> {
        if let [request] = requests.as_slice() {
            let signature = sign(&request.message())?;
            return Ok(requests.into_iter().map(|request| Self { request, signature: signature.clone() }).collect());
        }
        let tree = Tree::of(&requests);
        let count = u16::try_from(requests.len()).expect("a call has few requests");
        let root = tree_hash(count.into(), &tree).expect("all hashes are there");
        let head = TreeHead { requests: count, root: Sha256::new(root.0) };
        let mut common = sign(&json_message(TAG_REQUESTS, &head))?.0;
        common.extend(count.to_be_bytes());
        common.extend(root.0);
        let signed = (0..count).zip(requests).map(|(index, request)| {
            let path = prove_record(count.into(), index.into(), &tree).expect("all hashes are there");
            let mut signature = common.clone();
            signature.extend(index.to_be_bytes());
            path.iter().for_each(|hash| signature.extend(hash.0));
            Self { request, signature: Blob(signature) }
        });
        Ok(signed.collect())
    }

    /// Checks that the session's key signed the request, alone or with others. `message` is its [`Request::message`].
    ///
    /// # Errors
    /// When it did not.
    pub fn verify(&self, message: &[u8], key: &PublicKey, heads: &VerifiedHeads) -> Result<(), SignatureInvalid> {
        let bytes = self.signature.as_slice();
        if bytes.len() <= key.signature_bytes() {
            return key.verify(message, bytes);
        }
        let invalid = || SignatureInvalid { key: *key };
        if bytes.len() > SIGNATURE_BYTES_MAX {
            return Err(invalid());
        }
        let common_bytes = key.signature_bytes() + NUMBER_BYTES + HASH_BYTES;
        let (common, own) = bytes.split_at_checked(common_bytes).ok_or_else(invalid)?;
        let (signature, head) = common.split_at(key.signature_bytes());
        let (count, root) = head.split_first_chunk::<NUMBER_BYTES>().ok_or_else(invalid)?;
        let (index, path) = own.split_first_chunk::<NUMBER_BYTES>().ok_or_else(invalid)?;
        let (path, rest) = path.as_chunks::<HASH_BYTES>();
        let (count, index) = (u16::from_be_bytes(*count), u16::from_be_bytes(*index));
        let root: [u8; HASH_BYTES] = root.try_into().map_err(|_| invalid())?;
        let path = path.iter().copied().map(Hash).collect();
        let is_in_tree = rest.is_empty()
            && index < count
            && check_record(&path, count.into(), Hash(root), index.into(), record_hash(message)).is_ok();
        // Only the head's signature is cached. Each request must prove for itself that it is under that head.
        if !is_in_tree {
            return Err(invalid());
        }
        heads.verify(key, common, || {
            let head = TreeHead { requests: count, root: Sha256::new(root) };
            key.verify(&json_message(TAG_REQUESTS, &head), signature)
        })
    }
}

impl VerifiedHeads {
    /// Two threads may verify the same one: neither waits for the other's arithmetic.
    fn verify(
        &self,
        key: &PublicKey,
        signed: &[u8],
        verify: impl FnOnce() -> Result<(), SignatureInvalid>,
    ) -> Result<(), SignatureInvalid> {
        let lock = || self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if lock().iter().any(|(of, known)| (of, &**known) == (key, signed)) {
            return Ok(());
        }
        verify()?;
        lock().push((*key, signed.into()));
        Ok(())
    }
}

/// The hashes of a tree, in the order in which logs store them.
struct Tree(Vec<Hash>);

impl Tree {
    fn of(requests: &[Request]) -> Self {
        let mut tree = Self(Vec::with_capacity(2 * requests.len()));
        for (number, request) in (0..).zip(requests) {
            let hashes = stored_hashes(number, &request.message(), &tree).expect("all hashes are there");
            tree.0.extend(hashes);
        }
        tree
    }
}

impl HashReader for Tree {
    fn read_hashes(&self, indexes: &[u64]) -> Result<Vec<Hash>, tlog::Error> {
        let at = |index: &u64| usize::try_from(*index).ok().and_then(|index| self.0.get(index).copied());
        indexes.iter().map(|index| at(index).ok_or(tlog::Error::IndexesNotInTree)).collect()
    }
}

#[cfg(test)]
mod tests {
    #![expect(clippy::unwrap_used, reason = "tests")]

    use std::convert::Infallible;

    use ed25519_dalek::{Signer as _, SigningKey};

    use super::*;
    use crate::limits::SIGN_BATCH_MAX;
    use crate::{DocumentDigest, DocumentKind, SessionId, UnixMillis};

    fn request(seq: u32) -> Request {
        Request {
            session: SessionId::new([7; 32]),
            seq,
            kind: DocumentKind::Prescription,
            document_id: format!("rx-{seq}").parse().unwrap(),
            digest: DocumentDigest::new([9; 32]),
            signing_time: UnixMillis(1_767_225_600_000),
        }
    }

    fn signed(count: u32) -> (PublicKey, Vec<SignedRequest>) {
        let key = SigningKey::from_bytes(&[3; 32]);
        let sign = |message: &[u8]| Ok::<_, Infallible>(Blob(key.sign(message).to_bytes().to_vec()));
        let signed = SignedRequest::sign_all((1..=count).map(request).collect(), sign).unwrap();
        (PublicKey::ed25519(key.verifying_key().to_bytes()).unwrap(), signed)
    }

    fn is_valid(key: &PublicKey, signed: &SignedRequest) -> bool {
        signed.verify(&signed.request.message(), key, &VerifiedHeads::default()).is_ok()
    }

    fn with_signature(signed: &SignedRequest, signature: Vec<u8>) -> SignedRequest {
        SignedRequest { signature: Blob(signature), ..signed.clone() }
    }

    #[test]
    fn requests_that_are_signed_together_hold_each_by_itself() {
        for count in [1, 2, 3, 5, 32, u32::try_from(SIGN_BATCH_MAX).unwrap()] {
            let (key, signed) = signed(count);
            assert_eq!(signed.len(), count as usize);
            assert!(signed.iter().all(|one| is_valid(&key, one) && one.signature.len() <= SIGNATURE_BYTES_MAX));
        }
        let (key, one) = signed(1);
        assert!(key.verify(&one[0].request.message(), one[0].signature.as_slice()).is_ok(), "one is signed as ever");
    }

    #[test]
    fn nothing_may_be_changed_in_a_request_its_head_or_its_proof() {
        let (key, signed) = signed(5);
        let bytes = signed[2].signature.as_slice();
        for place in 0..bytes.len() {
            let mut changed = bytes.to_vec();
            changed[place] ^= 1;
            assert!(!is_valid(&key, &with_signature(&signed[2], changed)), "byte {place}");
            assert!(!is_valid(&key, &with_signature(&signed[2], bytes[..place].to_vec())), "cut to {place} bytes");
        }
        assert!(!is_valid(&key, &with_signature(&signed[2], [bytes, &[0; HASH_BYTES]].concat())), "a hash too many");
        for other in [1, 9] {
            assert!(
                !is_valid(&key, &SignedRequest { request: request(other), ..signed[2].clone() }),
                "request {other}"
            );
        }
    }

    #[test]
    fn a_head_that_was_verified_lets_in_no_other_request_key_or_head() {
        let (key, signed) = signed(4);
        let heads = VerifiedHeads::default();
        let verify = |one: &SignedRequest, key| one.verify(&one.request.message(), key, &heads).is_ok();
        assert!(signed.iter().all(|one| verify(one, &key)));
        assert_eq!(heads.0.lock().unwrap().len(), 1, "once for all");
        assert!(!verify(&SignedRequest { request: request(9), ..signed[0].clone() }, &key));
        let other = PublicKey::ed25519(SigningKey::from_bytes(&[4; 32]).verifying_key().to_bytes()).unwrap();
        assert!(!verify(&signed[0], &other));
        let mut changed = signed[0].signature.0.clone();
        changed[0] ^= 1;
        assert!(!verify(&with_signature(&signed[0], changed), &key));
    }
}
