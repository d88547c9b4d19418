//! Why keys are not imported.

use std::fmt;
use std::path::{Path, PathBuf};

use const_oid::ObjectIdentifier;
use const_oid::db::DB;
use warifu_client::files::FileError;
use warifu_client::files::pem::PemFault;
use warifu_core::printable;
use warifu_threshold::rsa::SecretKeyError;

use super::files::FILES_MAX;
use crate::holders::ListError;

/// Why there are no keys to import.
#[derive(Debug, thiserror::Error)]
pub enum RsaKeyError {
    /// Files, lines of the list, or what they say together.
    #[error("{} fault(s) in the keys or their list, and none is imported:\n  {}", faults.len(), in_lines(faults))]
    Refused {
        /// All of them.
        faults: Vec<KeyFault>,
    },
    /// A directory or the list.
    #[error(transparent)]
    File(#[from] FileError),
    /// The list as a whole.
    #[error("the list `{}` is refused", path.display())]
    List {
        path: PathBuf,
        #[source]
        source: ListError,
    },
    /// Nothing in the directory.
    #[error(
        "no RSA key was found: give files with keys, or a directory that has them itself, not in further directories"
    )]
    NoKeys,
    /// One holder for several keys.
    #[error(
        "`--holder` and the name of a holder are for one key without a list, and {keys} keys were found{}: leave them \
         out. The list says whose a key is, or the name of its file",
        if *has_list { " beside a list" } else { "" }
    )]
    OneHolder {
        /// How many there are.
        keys: usize,
        /// Whether a list says whose they are.
        has_list: bool,
    },
    /// More files than are read at once.
    #[error("there are more than {FILES_MAX} files: import them in parts, each with a directory of its own")]
    TooManyFiles,
}

/// One thing that is wrong.
#[derive(Clone, PartialEq, Eq, Debug, serde::Serialize)]
pub struct KeyFault {
    /// The file, or the line of the list.
    pub place: String,
    /// What is wrong, and what to do.
    pub reason: String,
    /// The file at fault; `None` for a line of the list.
    #[serde(skip)]
    pub file: Option<PathBuf>,
}

/// Why one file is refused. Its name stands before it.
#[derive(Debug, thiserror::Error)]
pub(super) enum KeyFileError {
    #[error(transparent)]
    File(#[from] FileError),
    #[error(
        "others can read the key (mode {mode:04o}): `chmod 600` it, and have it replaced if somebody may have read it"
    )]
    Exposed { mode: u32 },
    #[error("no key or certificate is found in it; PKCS#1, PKCS#8, PKCS#12 and X.509 are read, as PEM or DER")]
    Nothing,
    #[error("its part `{label}` has no end: the file was cut off, so copy it again")]
    CutOff { label: String },
    #[error("its {what} is damaged: copy the file again, or use a backup")]
    Damaged { what: String },
    #[error("it holds {kind}, and only RSA keys are imported with `--rsa-key`")]
    OtherKey { kind: String },
    #[error("it holds {count} keys: write each into a file of its own")]
    SeveralKeys { count: usize },
    #[error(
        "it is a keystore of Java's old kind: `keytool -importkeystore -srckeystore OLD -destkeystore NEW.p12 \
         -deststoretype pkcs12` writes it in one that is read here"
    )]
    JavaKeystore,
    #[error(
        "it is protected by {algorithm}, which is not read here: `openssl pkcs8 -topk8 -in OLD -out NEW` writes a key anew, and \
         `openssl pkcs12 -legacy -in OLD -out NEW.pem` a PKCS#12"
    )]
    Cipher { algorithm: String },
    #[error("its passphrase would take too long to try: encrypt it anew with fewer rounds, or less memory")]
    TooSlow,
    #[error(
        "the passphrase does not open it: give that of this file, by `--key-passphrase-file` or in a column `passphrase` of `--key-list`"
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
            PemFault::Damaged { label } => Self::Damaged { what: format!("part `{label}`") },
        }
    }
}

impl KeyFault {
    pub(crate) fn file(path: &Path, reason: impl fmt::Display) -> Self {
        Self { place: Self::place_of(path), reason: printable::line(&reason.to_string()), file: Some(path.to_owned()) }
    }

    /// A file as faults name it.
    pub(crate) fn place_of(path: &Path) -> String {
        format!("`{}`", printable::line(&path.to_string_lossy()))
    }

    pub(super) fn line(list: &Path, line: usize, reason: impl fmt::Display) -> Self {
        Self {
            place: format!("{} line {line}", Self::place_of(list)),
            reason: printable::line(&reason.to_string()),
            file: None,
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

/// One line of text for each reason, with the places that it is for.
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

/// Places that are named for one reason: whoever forgot a `chmod` forgot it for thousands of files.
const PLACES_MAX: usize = 50;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn places_with_the_same_fault_are_named_together() {
        let fault =
            |place: &str, reason: &str| KeyFault { file: None, place: place.to_owned(), reason: reason.to_owned() };
        assert_eq!(in_lines(&[fault("1", "a"), fault("2", "b"), fault("3", "a")]), "1, 3: a\n  2: b");
        let many = vec![fault("1", "a"); PLACES_MAX + 2];
        assert!(in_lines(&many).ends_with("1, 1 and 2 more: a"));
    }
}
