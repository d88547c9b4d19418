//! The errors of RSA key files.

use std::fmt;
use std::path::{Path, PathBuf};

use const_oid::ObjectIdentifier;
use const_oid::db::DB;
use warifu_client::files::FileError;
use warifu_client::files::pem::PemFault;
use warifu_protocol::printable;
use warifu_sheet::ListError;
use warifu_threshold::rsa::SecretKeyError;

use super::files::FILES_MAX;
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
        "no RSA key was found: provide key files, or a directory that contains them directly (subdirectories are \
         not searched)"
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
#[derive(Clone, PartialEq, Eq, Debug, serde::Serialize)]
pub struct KeyFault {
    /// The file, or the line of the list.
    pub place: String,
    /// The cause and the remedy.
    pub reason: String,
    /// The file at fault; `None` for a line of the list.
    #[serde(skip)]
    pub file: Option<PathBuf>,
    #[serde(skip)]
    pub remedy: Option<Remedy>,
}

/// An error in one key file. Messages put the file name before it.
#[derive(Debug, thiserror::Error)]
pub(super) enum KeyFileError {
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
    #[error("its {what} is damaged: copy the file again, or use a backup")]
    Damaged { what: String },
    #[error("it holds {kind}, which cannot be imported as an RSA signing key")]
    OtherKey { kind: String },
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
    Cipher { algorithm: String },
    #[error("its key derivation is too expensive: encrypt the key again with fewer rounds or less memory")]
    TooSlow,
    #[error(
        "the passphrase does not open it: provide this file's passphrase, directly or in a `passphrase` column of \
         the holder list"
    )]
    WrongPassphrase,
    #[error("it is encrypted")]
    Encrypted,
    #[error("there is no passphrase for it: {reason}")]
    NoPassphrase { reason: String },
    #[error(transparent)]
    Key(#[from] SecretKeyError),
}

impl From<PemFault> for KeyFileError {
    fn from(fault: PemFault) -> Self {
        match fault {
            PemFault::CutOff { label } => Self::CutOff { label },
            PemFault::Damaged { label } => Self::Damaged { what: format!("PEM block `{label}`") },
        }
    }
}

impl KeyFault {
    pub(crate) fn file(path: &Path, reason: impl fmt::Display) -> Self {
        let reason = printable::line(&reason.to_string());
        Self { place: Self::place_of(path), reason, file: Some(path.to_owned()), remedy: None }
    }

    pub(super) fn unreadable(path: &Path, error: &KeyFileError) -> Self {
        Self::file(path, error).with(match error {
            KeyFileError::Ed25519Key => Some(Remedy::ImportAsSeed),
            KeyFileError::WrongPassphrase => Some(Remedy::ProvidePassphrase),
            _ => None,
        })
    }

    pub(crate) fn with(self, remedy: Option<Remedy>) -> Self {
        Self { remedy, ..self }
    }

    /// Formats a path for a fault.
    pub(crate) fn place_of(path: &Path) -> String {
        format!("`{}`", printable::line(&path.to_string_lossy()))
    }

    pub(super) fn line(list: &Path, line: usize, reason: impl fmt::Display) -> Self {
        Self {
            place: format!("{} line {line}", Self::place_of(list)),
            reason: printable::line(&reason.to_string()),
            file: None,
            remedy: None,
        }
    }
}

impl KeyFileError {
    pub(super) fn cipher(oid: ObjectIdentifier) -> Self {
        Self::Cipher {
            algorithm: DB.by_oid(&oid).map_or_else(|| format!("the algorithm {oid}"), |name| format!("`{name}`")),
        }
    }
}

/// Formats one line for each reason, with the places that it applies to.
fn in_lines(faults: &[KeyFault]) -> String {
    let mut reasons: Vec<(&str, Vec<&str>)> = Vec::new();
    let mut places = std::collections::HashMap::new();
    for KeyFault { place, reason, .. } in faults {
        let index = *places.entry(reason.as_str()).or_insert_with(|| {
            reasons.push((reason, Vec::new()));
            reasons.len() - 1
        });
        reasons[index].1.push(place);
    }
    let line = |(reason, places): &(&str, Vec<&str>)| {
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
        let fault = |place: &str, reason: &str| KeyFault {
            file: None,
            remedy: None,
            place: place.to_owned(),
            reason: reason.to_owned(),
        };
        assert_eq!(in_lines(&[fault("1", "a"), fault("2", "b"), fault("3", "a")]), "1, 3: a\n  2: b");
        let many = vec![fault("1", "a"); PLACES_MAX + 2];
        assert!(in_lines(&many).ends_with("1, 1 and 2 more: a"));
    }
}
