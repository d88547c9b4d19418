//! An officer's key: in a passphrase-protected file, or on a PKCS#11 token that such a file points to.

use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};
use warifu_protocol::canonical::TAG_ATTESTATION;
use warifu_protocol::{
    Approval, Blob, ClusterId, Declining, GenesisBody, GenesisSignature, Name, Note, OfficerEntry, OfficerRole,
    OfficerSignature, OrderBody, Posting, Sha256,
};

use super::local::{KeyKind, LocalKey, LocalKeyError};
use super::passphrase::{Passphrase, PassphraseError};
use crate::card::{CardError, TokenKey, TokenKeyLocation};
use crate::error::chain;
use crate::files::{self, FileError, MODE_SECRET};
use crate::kdf::{Kdf, Sealed};

/// An officer's key file. The officer's entry can be read without the passphrase.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct OfficerKeyFile {
    /// The officer's entry, as the genesis has it.
    pub officer: OfficerEntry,
    secret: Secret,
}

#[derive(Clone, PartialEq, Eq, Debug)]
enum Secret {
    Sealed(Sealed),
    OnToken(TokenKeyLocation),
}

/// The JSON of a key file.
#[derive(Serialize, Deserialize)]
#[serde(tag = "format", deny_unknown_fields)]
enum Stored {
    #[serde(rename = "warifu-officer-key-v1")]
    Sealed { officer: OfficerEntry, kdf: Kdf, salt: Blob, nonce: Blob, sealed_key: Blob },
    #[serde(rename = "warifu-officer-token-v1")]
    OnToken { officer: OfficerEntry, token: TokenKeyLocation },
}

/// An officer's unlocked key, which approves orders and signs a genesis.
#[derive(Debug)]
pub struct OfficerKey {
    officer: OfficerEntry,
    key: OfficerSigner,
}

#[derive(Debug)]
enum OfficerSigner {
    Local(LocalKey),
    Token(Box<TokenKey>),
}

impl OfficerSigner {
    fn sign(&self, message: &[u8]) -> Result<Blob, LocalKeyError> {
        match self {
            Self::Local(key) => key.sign(message),
            Self::Token(key) => key.sign(message).map_err(|error| LocalKeyError::Token { reason: chain(&error) }),
        }
    }
}

/// An officer's key cannot be created, read or used.
#[derive(Debug, thiserror::Error)]
pub enum OfficerKeyError {
    #[error(transparent)]
    File(#[from] FileError),
    /// The passphrase is wrong, or the file was changed.
    #[error("the passphrase does not open the key of officer {officer}: it is wrong, or the key file was modified")]
    Passphrase { officer: Name },
    #[error(transparent)]
    Key(#[from] LocalKeyError),
    /// The passphrase of a new key file is too short.
    #[error(transparent)]
    Weak(#[from] PassphraseError),
    /// The token is absent, or it refused the PIN.
    #[error("the token of officer {officer} cannot be used")]
    Token {
        officer: Name,
        #[source]
        source: Box<CardError>,
    },
}

impl OfficerKeyFile {
    /// Generates an Ed25519 key, writes its file (mode 0600), and returns the decrypted key. An existing file is never
    /// overwritten.
    pub fn create(
        path: &Path,
        id: Name,
        role: OfficerRole,
        passphrase: &Passphrase,
    ) -> Result<OfficerKey, OfficerKeyError> {
        Self::create_with(Kdf::Full, path, id, role, passphrase)
    }

    /// As [`Self::create`], with this cost for each guess of the passphrase.
    pub fn create_with(
        kdf: Kdf,
        path: &Path,
        id: Name,
        role: OfficerRole,
        passphrase: &Passphrase,
    ) -> Result<OfficerKey, OfficerKeyError> {
        passphrase.check_length()?;
        let key = LocalKey::generate(KeyKind::Ed25519)?;
        let officer = OfficerEntry { id, role, key: key.public() };
        let sealed = Sealed::new(kdf, &key.secret(), passphrase.as_bytes(), &bound(&officer));
        let Sealed { kdf, salt, nonce, key: sealed_key } =
            sealed.ok_or(LocalKeyError::Crypto { doing: "encrypting the key" })?;
        let stored = Stored::Sealed { officer: officer.clone(), kdf, salt, nonce, sealed_key };
        files::write_new(path, &files::json_bytes(&stored), MODE_SECRET)?;
        Ok(OfficerKey { officer, key: OfficerSigner::Local(key) })
    }

    /// Writes a file that points to a key on a token, as [`TokenKey::find_or_generate`] finds or generates it. The
    /// key's label defaults to `warifu-officer-` and the officer's id. An existing file is never overwritten.
    pub fn create_on_token(
        path: &Path,
        id: Name,
        role: OfficerRole,
        module: PathBuf,
        token_label: Option<&str>,
        key_label: Option<&str>,
        pin: &Passphrase,
    ) -> Result<OfficerKey, OfficerKeyError> {
        if path.exists() {
            return Err(files::exists(path).into());
        }
        // A bare name is for the system's loader to find.
        let module = std::path::absolute(&module).ok().filter(|path| path.exists()).unwrap_or(module);
        let key_label = key_label.map_or_else(|| format!("warifu-officer-{id}"), str::to_owned);
        let key = pin.to_pin().and_then(|pin| TokenKey::find_or_generate(module, token_label, &key_label, pin));
        let key = key.map_err(|source| OfficerKeyError::Token { officer: id.clone(), source: Box::new(source) })?;
        let officer = OfficerEntry { id, role, key: key.public() };
        let stored = Stored::OnToken { officer: officer.clone(), token: key.location().clone() };
        files::write_new(path, &files::json_bytes(&stored), MODE_SECRET)?;
        Ok(OfficerKey { officer, key: OfficerSigner::Token(Box::new(key)) })
    }

    /// Reads the file.
    pub fn read(path: &Path) -> Result<Self, OfficerKeyError> {
        match files::read_secret_json(path, WHAT, KEY_FILE_BYTES_MAX)? {
            Stored::Sealed { officer, kdf, salt, nonce, sealed_key } => {
                let sealed = Sealed { kdf, salt, nonce, key: sealed_key };
                sealed.check_lengths().map_err(|reason| files::malformed(path, WHAT, reason))?;
                Ok(Self { officer, secret: Secret::Sealed(sealed) })
            }
            Stored::OnToken { officer, token } => Ok(Self { officer, secret: Secret::OnToken(token) }),
        }
    }

    /// Returns true if the key is on a token, whose PIN takes the place of the passphrase.
    #[must_use]
    pub const fn is_on_token(&self) -> bool {
        matches!(self.secret, Secret::OnToken(_))
    }

    /// Unlocks the key. For a key in the file this takes about a third of a second, as every guess of the passphrase
    /// does. On a token, a wrong PIN costs one try.
    pub fn open(&self, passphrase: &Passphrase) -> Result<OfficerKey, OfficerKeyError> {
        let (officer, id) = (self.officer.clone(), self.officer.id.clone());
        let key = match &self.secret {
            Secret::Sealed(sealed) => {
                let open = |passphrase: &Passphrase| sealed.open(passphrase.as_bytes(), &bound(&officer));
                let secret = open(passphrase).or_else(|| open(&passphrase.as_written()?));
                let key = secret.and_then(|secret| LocalKey::from_secret(KeyKind::Ed25519, &secret).ok());
                let key = key.filter(|key| key.public() == officer.key);
                OfficerSigner::Local(key.ok_or(OfficerKeyError::Passphrase { officer: id })?)
            }
            Secret::OnToken(location) => {
                let key = passphrase.to_pin().and_then(|pin| TokenKey::open(location, officer.key, pin));
                let key = key.map_err(|source| OfficerKeyError::Token { officer: id, source: Box::new(source) })?;
                OfficerSigner::Token(Box::new(key))
            }
        };
        Ok(OfficerKey { officer, key })
    }
}

/// Binds name, role and public key to the private key, so that editing the file does not make another officer. The tag
/// separates this encryption from every other.
const fn bound(officer: &OfficerEntry) -> (&str, &OfficerEntry) {
    ("warifu-officer-key-v1", officer)
}

impl OfficerKey {
    /// Returns the officer's entry.
    #[must_use]
    pub const fn officer(&self) -> &OfficerEntry {
        &self.officer
    }

    /// Approves an order. The officer must have been shown [`OrderBody::describe`] first.
    pub fn approve(&self, body: &OrderBody) -> Result<Approval, LocalKeyError> {
        Ok(Approval { officer: self.officer.id.clone(), signature: self.key.sign(&body.message())? })
    }

    /// Signs a decision on an application. The officer must have been shown it first.
    pub fn sign_decision(&self, decision: &impl Serialize) -> Result<Blob, LocalKeyError> {
        self.key.sign(&decision_message(decision))
    }

    /// Signs the posting of an order to the inbox. This does not approve the order.
    pub fn sign_posting(&self, order: Sha256, batch: Sha256) -> Result<OfficerSignature, LocalKeyError> {
        let signature = self.key.sign(&Posting::message(order, batch))?;
        Ok(OfficerSignature { officer: self.officer.id.clone(), signature })
    }

    /// Signs the refusal of orders in the inbox.
    pub fn sign_declining(
        &self,
        cluster: ClusterId,
        orders: &[Sha256],
        reason: &Note,
    ) -> Result<OfficerSignature, LocalKeyError> {
        let signature = self.key.sign(&Declining::message(cluster, orders, reason))?;
        Ok(OfficerSignature { officer: self.officer.id.clone(), signature })
    }

    /// Lets a temporary key query the audit logs in the officer's name.
    pub fn sign_grant(&self, grant: &warifu_protocol::audit_query::Grant) -> Result<Blob, LocalKeyError> {
        self.key.sign(&grant.message())
    }

    /// Signs the digest of an attestation of an assessment report. The officer must have been shown it first.
    pub fn sign_attestation(&self, digest: Sha256) -> Result<Blob, LocalKeyError> {
        self.key.sign(&warifu_protocol::canonical::json_message(TAG_ATTESTATION, &digest))
    }

    /// Signs a genesis. The officer must have been shown it first.
    pub fn sign_genesis(&self, body: &GenesisBody) -> Result<GenesisSignature, LocalKeyError> {
        Ok(GenesisSignature { officer: self.officer.id.clone(), signature: self.key.sign(&body.message())? })
    }
}

/// Returns the bytes that [`OfficerKey::sign_decision`] signs. Their tag keeps them from passing for an order.
#[must_use]
pub fn decision_message(decision: &impl Serialize) -> Vec<u8> {
    warifu_protocol::canonical::json_message("warifu-application-decision-v1", decision)
}

/// The name of the file's content in messages.
const WHAT: &str = "officer's key file";

/// Largest key file read; real ones have under 1 KiB.
const KEY_FILE_BYTES_MAX: usize = 16 * 1024;

#[cfg(test)]
mod tests {
    use super::*;

    fn must_passphrase(text: &str) -> Passphrase {
        Passphrase::new(text.to_owned()).expect("long enough")
    }

    #[test]
    fn wrong_passphrase_or_modified_file_is_refused() {
        let directory = tempfile::tempdir().expect("a temporary directory");
        let path = directory.path().join("o1.key");
        let right = must_passphrase("correct horse");
        let id: Name = "o1".parse().expect("a name");
        OfficerKeyFile::create(&path, id, OfficerRole::Operator, &right).expect("makes a key");
        assert!(std::fs::read_to_string(&path).expect("a file").contains("pbkdf2-hmac-sha256-600000"));
        let file = OfficerKeyFile::read(&path).expect("reads");
        let key = file.open(&right).expect("opens");
        assert_eq!(key.officer(), &file.officer);
        assert!(matches!(file.open(&must_passphrase("wrong horse")), Err(OfficerKeyError::Passphrase { .. })));

        // As people save a passphrase, and as the first release made keys with such files.
        let marked: Vec<u8> = "\u{feff}correct horse\r\n".encode_utf16().flat_map(u16::to_le_bytes).collect();
        for bytes in [&b"correct horse \r\n\r\n"[..], &marked] {
            assert!(file.open(&Passphrase::from_file(bytes).expect("a line")).is_ok(), "{bytes:?}");
        }
        assert!(Passphrase::from_file(b"correct horse\nwrong horse\n").is_err(), "which of them?");
        let (path, spaced) = (directory.path().join("o3.key"), must_passphrase("\u{feff}correct horse "));
        let id: Name = "o3".parse().expect("a name");
        OfficerKeyFile::create(&path, id, OfficerRole::Operator, &spaced).expect("makes a key");
        let earlier = OfficerKeyFile::read(&path).expect("reads");
        let same_file = Passphrase::from_file("\u{feff}correct horse \n".as_bytes()).expect("a line");
        assert!(earlier.open(&same_file).is_ok());

        let promoted = OfficerKeyFile {
            officer: OfficerEntry { role: OfficerRole::SecurityOfficer, ..file.officer.clone() },
            ..file
        };
        assert!(
            matches!(promoted.open(&right), Err(OfficerKeyError::Passphrase { .. })),
            "the role is bound to the key"
        );
        assert!(matches!(
            OfficerKeyFile::create(&path, "o2".parse().expect("a name"), OfficerRole::Auditor, &right),
            Err(OfficerKeyError::File(_))
        ));
    }
}
