//! Fixtures: keys, a CA, and files as a CA delivers them.

mod beside;
mod directory;
mod forms;
mod fuzz;
mod judging;
mod programs;

use std::path::{Path, PathBuf};
use std::sync::LazyLock;

use pem::Pem;
use pkcs8::PrivateKeyInfo;
use tempfile::TempDir;
use warifu_client::files::{MODE_SECRET, replace};
use warifu_pki::Certificate;
use warifu_protocol::{AnchorKind, SubjectFields};
use warifu_testkit::{Ca, signing_params, trial_key_pair};

use super::{KeyBatch, KeyFiles, KeyPassphrase, KeyToImport, RsaKeyError};
use crate::Silent;

/// It does not meet the rules for new passphrases.
const PASSPHRASE: &str = "é 1";

/// Containers of trial keys that the OpenSSL of today's systems cannot write, with their passphrases: one of version
/// 4.0 with PBMAC1, and one of version 1.0.2 with a Japanese passphrase.
const KEPT: [(&[u8], &str); 2] =
    [(include_bytes!("files/pbmac1.p12"), "Secret123"), (include_bytes!("files/openssl10-japanese.p12"), "秘密の鍵")];

/// One after the other: holders `dr-0`, `dr-1` and `dr-2`.
static KEYS: LazyLock<[Made; 3]> = LazyLock::new(|| [0, 1, 2].map(Made::new));
static ROOT: LazyLock<Ca> = LazyLock::new(|| Ca::new(AnchorKind::HpkiSigning, "Root"));
static CA: LazyLock<Ca> = LazyLock::new(|| ROOT.under(2, "Signing CA", |_| {}));

/// A key that a CA made.
struct Made {
    /// PKCS#8.
    pkcs8: Vec<u8>,
    certificate: Vec<u8>,
}

impl Made {
    fn new(number: usize) -> Self {
        let key = trial_key_pair(number);
        let certificate = CA.issue(&signing_params(&subject(number), "Medical Doctor", CA.policy()), &key);
        Self { pkcs8: key.serialize_der(), certificate: certificate.0 }
    }

    fn pkcs1(&self) -> &[u8] {
        PrivateKeyInfo::try_from(self.pkcs8.as_slice()).expect("PKCS#8").private_key
    }

    /// Returns the key and its certificate as one PEM text.
    fn with_certificate(&self) -> String {
        pem("PRIVATE KEY", &self.pkcs8) + &pem("CERTIFICATE", &self.certificate)
    }

    /// Returns true if this is the key that was read.
    fn is(&self, read: &KeyToImport) -> bool {
        let own = warifu_threshold::rsa::SecretKey::from_der(&self.pkcs8).expect("a key");
        *own.public_key() == read.key
    }
}

fn subject(number: usize) -> SubjectFields {
    SubjectFields::new("JP", None, format!("Hanako Iryo {number}"), format!("12345{number}")).expect("a subject")
}

fn pem(label: &str, der: &[u8]) -> String {
    pem::encode(&Pem::new(label, der))
}

/// A directory with a CA's files.
struct Desk(TempDir);

impl Desk {
    fn new() -> Self {
        let desk = Self(tempfile::tempdir().expect("a temporary directory"));
        desk.put(".passphrase", format!("{PASSPHRASE}\n"));
        desk
    }

    fn path(&self, name: &str) -> PathBuf {
        self.0.path().join(name)
    }

    fn put(&self, name: &str, content: impl AsRef<[u8]>) -> PathBuf {
        let path = self.path(name);
        replace(&path, content.as_ref(), MODE_SECRET).expect("writes");
        path
    }

    /// Reads the named files of the desk: keys, or `./` for all of them, and a holder list, whose name ends in `.csv`.
    fn read(&self, names: &str) -> Result<Vec<KeyToImport>, RsaKeyError> {
        self.batch(names, &[]).and_then(faultless)
    }

    fn batch(&self, names: &str, moduli: &[Vec<u8>]) -> Result<KeyBatch, RsaKeyError> {
        let (lists, keys): (Vec<&str>, Vec<&str>) = names.split(' ').partition(|name| name.ends_with(".csv"));
        let keys =
            keys.iter().map(|name| if *name == "./" { self.0.path().to_owned() } else { self.path(name) }).collect();
        KeyFiles { list: lists.first().map(|name| self.path(name)), ..self.files(keys) }
            .read(None, None, moduli, &Silent)
    }

    fn files(&self, keys: Vec<PathBuf>) -> KeyFiles {
        let passphrase = KeyPassphrase::File(self.path(".passphrase"));
        KeyFiles { keys, list: None, as_written: false, certificates: Vec::new(), passphrase }
    }

    /// Returns the error for refused arguments, with file names instead of paths.
    fn refusal(&self, arguments: &str) -> String {
        let error = self.read(arguments).err().unwrap_or_else(|| panic!("{arguments} was taken"));
        warifu_client::error::chain(&error).replace(&format!("{}/", self.0.path().display()), "")
    }

    /// Reads the one key of a file.
    fn one(&self, path: &Path) -> KeyToImport {
        let read = self.files(vec![path.to_owned()]);
        let mut read = read
            .read(None, Some(&subject(0)), &[], &Silent)
            .and_then(faultless)
            .unwrap_or_else(|error| panic!("{error}"));
        assert_eq!(read.len(), 1);
        read.remove(0)
    }
}

fn faultless(KeyBatch { keys, faults, .. }: KeyBatch) -> Result<Vec<KeyToImport>, RsaKeyError> {
    if faults.is_empty() { Ok(keys) } else { Err(RsaKeyError::Refused { faults }) }
}

/// Returns true if the import has this key's certificate and that of its CA.
fn is_certified(read: &KeyToImport, key: &Made) -> bool {
    let has_own = read.certificate.as_ref().is_some_and(|one| one.as_slice() == key.certificate);
    has_own && read.intermediates == std::slice::from_ref(&CA.der)
}
