//! The errors of RSA key files.

use std::fmt;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use const_oid::ObjectIdentifier;
use const_oid::db::DB;
use serde::ser::{Serialize, SerializeStruct as _, Serializer};
use warifu_client::error::chain;
use warifu_client::files::FileError;
use warifu_protocol::der_or_pem::ReadError;
use warifu_protocol::printable;
use warifu_sheet::ListError;
use warifu_threshold::rsa::SecretKeyError;

use super::files::FILES_MAX;
use super::passphrase::KeyPassphraseError;
use super::reason::KeyReason;
use crate::Remedy;

/// An error that prevents the import of RSA keys.
#[derive(Debug, thiserror::Error)]
pub enum RsaKeyError {
    /// Faults in the key files, in the holder list, or between them.
    #[error("{} fault(s) in the keys or the holder list, so no key is imported:\n  {}", faults.len(), in_lines(faults))]
    Refused { faults: Vec<KeyFault> },
    /// A directory or the holder list cannot be read.
    #[error(transparent)]
    File(#[from] FileError),
    #[error("the holder list `{}` is refused", path.display())]
    List {
        path: PathBuf,
        #[source]
        source: ListError,
    },
    #[error(
        "no RSA key was found: provide key files, or a directory that contains them directly (its subdirectories \
         and pipes are not read)"
    )]
    NoKeys,
    /// A holder or subject was specified for several keys, or together with a holder list.
    #[error(
        "a holder or subject can be specified only for a single key without a holder list, but {keys} keys were \
         found{}. The holder list or the file name identifies the holder of each key",
        if *has_list { " together with a holder list" } else { "" }
    )]
    OneHolder {
        /// The number of keys that were found.
        keys: usize,
        has_list: bool,
    },
    /// More files than are read at once.
    #[error("there are more than {FILES_MAX} files: split them into several directories and import each separately")]
    TooManyFiles,
}

/// A fault in a key file or in a line of the holder list.
#[derive(Clone, Debug)]
pub struct KeyFault {
    pub place: Place,
    pub reason: KeyReason,
    pub remedy: Option<Remedy>,
}

/// A file, or a line of the holder list.
#[derive(Clone, Debug)]
pub struct Place {
    pub path: PathBuf,
    pub line: Option<usize>,
}

/// An error in one key file. Messages put the file name before it.
#[derive(Debug, thiserror::Error)]
pub enum KeyFileError {
    #[error(transparent)]
    File(#[from] FileError),
    #[error(
        "others can read the key (mode {mode:04o}): run `chmod 600` on the file, and replace the key if somebody \
         may have read it"
    )]
    Exposed { mode: u32 },
    #[error(
        "no key or certificate was found in it; the supported formats are PKCS#1, PKCS#8, PKCS#12 and X.509, in PEM \
         or DER"
    )]
    Nothing,
    #[error("its PEM block `{label}` is truncated: copy the file again")]
    CutOff { label: String },
    #[error("{}", ReadError::Utf16)]
    Utf16,
    #[error("its {what} is damaged: copy the file again, or use a backup")]
    Damaged { what: FilePart },
    #[error("it holds {kind}, which cannot be imported as an RSA signing key")]
    OtherKey { kind: OtherKey },
    #[error("it holds an Ed25519 key, not an RSA key: import it as a seed")]
    Ed25519Key,
    #[error("it holds {count} keys: put each key in a separate file")]
    SeveralKeys { count: usize },
    #[error(
        "it is a legacy Java keystore (JKS): convert it with `keytool -importkeystore -srckeystore OLD \
         -destkeystore NEW.p12 -deststoretype pkcs12`"
    )]
    JavaKeystore,
    #[error(
        "it is protected by {algorithm}, which is not supported: convert a key with `openssl pkcs8 -topk8 -in OLD \
         -out NEW`, or a PKCS#12 file with `openssl pkcs12 -legacy -in OLD -out NEW.pem`"
    )]
    Cipher { algorithm: CipherName },
    #[error("its key derivation is too expensive: encrypt the key again with fewer rounds or less memory")]
    TooSlow,
    #[error(
        "the passphrase does not open it: provide this file's passphrase, directly or in a `passphrase` column of \
         the holder list"
    )]
    WrongPassphrase,
    #[error("it is encrypted")]
    Encrypted,
    #[error("there is no passphrase for it: {}", chain(reason))]
    NoPassphrase { reason: Arc<KeyPassphraseError> },
    #[error(transparent)]
    Key(#[from] SecretKeyError),
}

/// The part of a key file that is damaged.
#[derive(Debug, thiserror::Error)]
pub enum FilePart {
    #[error("PEM block `{label}`")]
    PemBlock { label: String },
    /// A structure by its standard name, such as PKCS#12.
    #[error("{0}")]
    Structure(&'static str),
    #[error("encryption")]
    Encryption,
}

/// A key that is not an RSA signing key.
#[derive(Debug, thiserror::Error)]
pub enum OtherKey {
    #[error("an elliptic-curve key")]
    EllipticCurve,
    #[error("an RSA key that is restricted to PSS signatures")]
    RsaPss,
    #[error("a DSA key")]
    Dsa,
    #[error("a key of the algorithm {0}")]
    Algorithm(ObjectIdentifier),
    #[error("`{label}`")]
    PemBlock { label: String },
}

/// An algorithm that protects a key file.
#[derive(Debug, thiserror::Error)]
pub enum CipherName {
    #[error("`{0}`")]
    Named(String),
    #[error("the algorithm {0}")]
    Unknown(ObjectIdentifier),
}

impl From<ReadError> for KeyFileError {
    fn from(error: ReadError) -> Self {
        match error {
            ReadError::CutOff { label } => Self::CutOff { label },
            ReadError::Damaged { label } => Self::Damaged { what: FilePart::PemBlock { label } },
            ReadError::Utf16 => Self::Utf16,
            ReadError::JavaKeyStore => Self::JavaKeystore,
            ReadError::TooMany | ReadError::WebPage | ReadError::Unknown => Self::Nothing,
        }
    }
}

impl KeyFault {
    pub(crate) fn file(path: &Path, reason: KeyReason) -> Self {
        Self { place: Place { path: path.to_owned(), line: None }, reason, remedy: None }
    }

    pub(super) fn line(list: &Path, line: usize, reason: KeyReason) -> Self {
        Self { place: Place { path: list.to_owned(), line: Some(line) }, reason, remedy: None }
    }

    pub(super) fn unreadable(path: &Path, error: KeyFileError) -> Self {
        let remedy = match error {
            KeyFileError::Ed25519Key => Some(Remedy::ImportAsSeed),
            KeyFileError::WrongPassphrase => Some(Remedy::ProvidePassphrase),
            _ => None,
        };
        Self::file(path, KeyReason::Unreadable(Arc::new(error))).with(remedy)
    }

    pub(crate) fn with(self, remedy: Option<Remedy>) -> Self {
        Self { remedy, ..self }
    }

    /// Returns the file at fault, or `None` for a line of the list.
    pub(crate) fn faulty_file(&self) -> Option<PathBuf> {
        self.place.line.is_none().then(|| self.place.path.clone())
    }

    /// A reason may quote a file's name or content.
    fn printable_reason(&self) -> String {
        printable::line(&self.reason.to_string())
    }
}

impl fmt::Display for KeyFault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", self.place, self.printable_reason())
    }
}

impl Serialize for KeyFault {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let mut fields = serializer.serialize_struct("KeyFault", 2)?;
        fields.serialize_field("place", &self.place.to_string())?;
        fields.serialize_field("reason", &self.printable_reason())?;
        fields.end()
    }
}

impl fmt::Display for Place {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "`{}`", printable::line(&self.path.to_string_lossy()))?;
        self.line.map_or(Ok(()), |line| write!(f, " line {line}"))
    }
}

impl KeyFileError {
    pub(super) fn cipher(oid: ObjectIdentifier) -> Self {
        Self::Cipher {
            algorithm: DB.by_oid(&oid).map_or(CipherName::Unknown(oid), |name| CipherName::Named(name.to_owned())),
        }
    }
}

/// Formats one line for each reason, with the places that it applies to.
fn in_lines(faults: &[KeyFault]) -> String {
    let mut reasons: Vec<(String, Vec<String>)> = Vec::new();
    let mut places = std::collections::HashMap::new();
    for fault in faults {
        let index = *places.entry(fault.printable_reason()).or_insert_with_key(|reason| {
            reasons.push((reason.clone(), Vec::new()));
            reasons.len() - 1
        });
        reasons[index].1.push(fault.place.to_string());
    }
    let line = |(reason, places): &(String, Vec<String>)| {
        let more = places.len().saturating_sub(PLACES_MAX);
        let more = if more == 0 { String::new() } else { format!(" and {more} more") };
        format!("{}{more}: {reason}", places[..places.len().min(PLACES_MAX)].join(", "))
    };
    reasons.iter().map(line).collect::<Vec<_>>().join("\n  ")
}

/// The maximum number of places shown for one reason. A missing `chmod` can affect thousands of files.
const PLACES_MAX: usize = 50;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn places_with_the_same_fault_are_named_together() {
        let fault = |place: &str, reason: &KeyReason| KeyFault::file(Path::new(place), reason.clone());
        let (a, b) = (KeyReason::LinesDiffer, KeyReason::NoCertificate);
        assert_eq!(in_lines(&[fault("1", &a), fault("2", &b), fault("3", &a)]), format!("`1`, `3`: {a}\n  `2`: {b}"));
        let many = vec![fault("1", &a); PLACES_MAX + 2];
        assert!(in_lines(&many).ends_with(&format!("`1`, `1` and 2 more: {a}")));
    }

    #[test]
    fn a_fault_is_written_as_two_printable_texts() {
        let fault = KeyFault::line(Path::new("list"), 2, KeyReason::OtherUnreadable { other: "a\nb".into() });
        let reason = printable::line("`a\nb` may belong to it, but cannot be read");
        assert_eq!(serde_json::json!(fault), serde_json::json!({ "place": "`list` line 2", "reason": reason }));
        assert_eq!(fault.to_string(), format!("`list` line 2: {reason}"));
    }
}
