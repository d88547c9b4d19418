//! `Id` attributes of one signature.

use warifu_protocol::canonical::sha256;
use warifu_protocol::{DocumentKind, RequestHash};

/// The `Id` of every part of one signature, each derived from the kind of document and the hash of the request.
///
/// Derived ids let every site render the same bytes without being told them, and keep the two signatures of a
/// dispensing apart.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PartIds {
    /// Of `SignedInfo`.
    pub signed_info: String,
    /// Of the Reference to the document's element.
    pub document_reference: String,
    /// Of the Reference to `KeyInfo`.
    pub key_info_reference: String,
    /// Of the Reference to `SignedProperties`.
    pub signed_properties_reference: String,
    /// Of `SignatureValue`.
    pub signature_value: String,
    /// Of `KeyInfo`.
    pub key_info: String,
    /// Of `QualifyingProperties`.
    pub qualifying_properties: String,
    /// Of `SignedProperties`.
    pub signed_properties: String,
}

impl PartIds {
    /// Derives the ids of the signature that `request` asks for.
    #[must_use]
    pub fn derive(kind: DocumentKind, request: RequestHash) -> Self {
        let id = |suffix: &str| derive_id(kind, request, suffix);
        Self {
            signed_info: id("SignedInfo"),
            document_reference: id("Reference1-Detached"),
            key_info_reference: id("Reference2-KeyInfo"),
            signed_properties_reference: id("Reference3-SignedProperties"),
            signature_value: id("SignatureValue"),
            key_info: id("KeyInfo"),
            qualifying_properties: id("QualifyingProperties"),
            signed_properties: id("SignedProperties"),
        }
    }

    /// Returns false if nothing in `text` has the form of such an id. That is much faster than to derive them.
    #[must_use]
    pub fn may_occur_in(text: &str) -> bool {
        let mut digits = text.match_indices('-').filter_map(|(dash, _)| dash.checked_sub(2 * ID_HASH_BYTES));
        digits.any(|start| text.as_bytes()[..start].ends_with(b"id"))
    }

    /// All of them.
    #[must_use]
    pub const fn all(&self) -> [&String; 8] {
        let Self {
            signed_info,
            document_reference,
            key_info_reference,
            signed_properties_reference,
            signature_value,
            key_info,
            qualifying_properties,
            signed_properties,
        } = self;
        [
            signed_info,
            document_reference,
            key_info_reference,
            signed_properties_reference,
            signature_value,
            key_info,
            qualifying_properties,
            signed_properties,
        ]
    }
}

fn derive_id(kind: DocumentKind, request: RequestHash, suffix: &str) -> String {
    let digest =
        sha256(&[ID_TAG, kind.signature_id().as_bytes(), &[0], request.as_bytes(), suffix.as_bytes()].concat());
    let mut digits = [0; 2 * ID_HASH_BYTES];
    hex::encode_to_slice(&digest[..ID_HASH_BYTES], &mut digits).expect("two digits for each byte");
    ["id", str::from_utf8(&digits).expect("digits are text"), "-", suffix].concat()
}

const ID_TAG: &[u8] = b"warifu-signature-part-id-v1\0";

/// A dispensing holds the prescription's signature beside its own, and equal ids would make it unsignable. Eight bytes
/// keep that from happening at the rate of a whole country (4 bytes, as some signers use, would collide every few
/// months).
const ID_HASH_BYTES: usize = 8;
