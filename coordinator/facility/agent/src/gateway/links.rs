//! The links in `login_url`. They are authenticated and not stored, so that asking for one costs no memory and
//! invalidates no other.

use aws_lc_rs::hmac;
use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD as BASE64;
use serde::{Deserialize, Serialize};
use warifu_protocol::{Challenge, Name, UnixMillis};

/// The login that an application asked for.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub(super) struct Link {
    pub(super) application: Name,
    pub(super) facility: Name,
    pub(super) holder: Name,
    pub(super) hours: u64,
    pub(super) issued: UnixMillis,
    /// Makes each link different.
    pub(super) nonce: Challenge,
}

/// The key of this process's links. Another gateway, or this one after a restart, accepts none of them.
pub(super) struct LinkKey(hmac::Key);

impl LinkKey {
    pub(super) fn generate() -> Self {
        Self(hmac::Key::new(hmac::HMAC_SHA256, &rand::random::<[u8; 32]>()))
    }

    pub(super) fn seal(&self, link: &Link) -> String {
        let json = serde_json::to_vec(link).expect("a link serializes to JSON");
        BASE64.encode([hmac::sign(&self.0, &json).as_ref(), &json].concat())
    }

    pub(super) fn open(&self, text: &str) -> Option<Link> {
        let bytes = BASE64.decode(text).ok()?;
        let (tag, json) = bytes.split_at_checked(TAG_BYTES)?;
        hmac::verify(&self.0, json, tag).ok()?;
        serde_json::from_slice(json).ok()
    }
}

const TAG_BYTES: usize = 32;

#[cfg(test)]
pub(super) mod tests {
    use super::*;

    pub(in crate::gateway) fn link(facility: &str, holder: &str) -> Link {
        let [application, facility, holder] = ["ehr", facility, holder].map(|name| name.parse().expect("a name"));
        Link { application, facility, holder, hours: 10, issued: UnixMillis(0), nonce: Challenge::new(rand::random()) }
    }

    #[test]
    fn link_opens_only_unchanged_at_own_gateway() {
        let (key, link) = (LinkKey::generate(), link("1", "dr-1"));
        let text = key.seal(&link);
        assert_eq!((key.open(&text), LinkKey::generate().open(&text)), (Some(link), None));
        let bytes = BASE64.decode(&text).expect("base64");
        for index in 0..bytes.len() {
            let mut changed = bytes.clone();
            changed[index] ^= 1;
            assert_eq!((key.open(&BASE64.encode(changed)), key.open(&text[..index])), (None, None));
        }
    }
}
