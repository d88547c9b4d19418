//! Stored RSA-2048 keys. Generating one takes longer than most tests.

use std::sync::LazyLock;

use pem::Pem;
use rcgen::KeyPair;
use warifu_threshold::rsa::SecretKey;

static KEYS: LazyLock<Vec<Pem>> = LazyLock::new(|| pem::parse_many(include_str!("trial-keys.pem")).unwrap());

/// Returns one of the keys as PKCS#8. The kit's cards have key 0.
///
/// The simulator's runs depend on keys 12 to 14, and the holders of a [`World`](crate::World) have keys 15 and 16, so new
/// keys go at the end of the file.
pub fn trial_key_der(number: usize) -> &'static [u8] {
    KEYS.get(number).expect("trial-keys.pem needs more keys").contents()
}

/// Returns the key of [`trial_key_der`] in the form that signs certificates and documents.
pub fn trial_key_pair(number: usize) -> KeyPair {
    KeyPair::try_from(trial_key_der(number)).unwrap()
}

/// Returns the keys for the four trial CAs of a cluster of processes.
pub fn trial_ca_keys() -> Vec<&'static [u8]> {
    (17..21).map(trial_key_der).collect()
}

/// Returns a key for a holder. A cluster takes each key only once.
pub fn trial_key(number: usize) -> SecretKey {
    SecretKey::from_der(trial_key_der(number + 1)).unwrap()
}

/// Makes the tests `NAME::rsa` and `NAME::ed25519` of an async function that takes a `KeyAlgorithm`. It is for behaviour
/// in which the algorithms differ; other tests use RSA alone.
#[macro_export]
macro_rules! for_both_algorithms {
    ($name:ident) => {
        mod $name {
            #[tokio::test(flavor = "multi_thread")]
            async fn rsa() -> anyhow::Result<()> {
                super::$name(super::KeyAlgorithm::Rsa).await
            }

            #[tokio::test(flavor = "multi_thread")]
            async fn ed25519() -> anyhow::Result<()> {
                super::$name(super::KeyAlgorithm::Ed25519).await
            }
        }
    };
}
