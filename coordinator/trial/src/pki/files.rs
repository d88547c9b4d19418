//! A trial CA in a directory: its key, readable by the owner only, and its certificates.

use std::fs::File;
use std::io::{self, Read};
use std::path::Path;

use pem::Pem;
use rcgen::{CertificateParams, KeyPair, PKCS_RSA_SHA256, PublicKeyData};
use warifu_client::files::{self, FileError, MODE_PUBLIC, MODE_SECRET, owner_only};
use warifu_pki::{Certificate, CertificateKey, Crl};
use warifu_protocol::UnixMillis;
use zeroize::Zeroizing;

use super::authority::{Authority, Root};
use super::error::TrialPkiError;

/// The stem of the file names of the CA's key and certificate.
pub(super) const CA_FILES: &str = "ca";
/// The same for its root, for the two-tier kinds.
const ROOT_FILES: &str = "root";
/// Largest file that is read. An RSA-2048 key has 1.7 KiB, a certificate of at most 8 KiB has 11 KiB as PEM.
const FILE_BYTES_MAX: u64 = 16 * 1024;

/// Writes a CA into `directory`, which is made when it is absent. Files that exist are never overwritten.
pub(super) fn save(authority: &Authority, directory: &Path) -> Result<(), TrialPkiError> {
    files::make_directory(directory).map_err(|error| failed("create the directory", directory, error))?;
    save_pair(&authority.key, &authority.certificate, directory, CA_FILES)?;
    match &authority.root {
        Some(Root { certificate, key: Some(key) }) => save_pair(key, certificate, directory, ROOT_FILES),
        Some(Root { certificate, key: None }) => save_certificate(certificate, directory, ROOT_FILES),
        None => Ok(()),
    }
}

/// Reads a CA that [`save`] wrote, and checks that it is of this kind and that key and certificate belong together.
pub(super) fn load(has_root: bool, params: CertificateParams, directory: &Path) -> Result<Authority, TrialPkiError> {
    let (key, certificate) = load_pair(directory, CA_FILES)?;
    let root = has_root.then(|| load_root(directory)).transpose()?;
    let authority = Authority { key, certificate: certificate.der().to_vec(), root, params };
    // A CRL that it signs must verify under the certificate that was read. That compares name and key identifier, and
    // therefore the kind.
    let list = authority.dated_crl(None, 0, &[], UnixMillis(0), UnixMillis(1000))?;
    if !Crl::parse(&list).is_ok_and(|list| list.verify(&certificate).is_ok()) {
        return Err(TrialPkiError::Content {
            path: directory.join(format!("{CA_FILES}.crt")),
            expected: "certificate",
        });
    }
    Ok(authority)
}

fn load_root(directory: &Path) -> Result<Root, TrialPkiError> {
    let (key, certificate) = if directory.join(format!("{ROOT_FILES}.key")).exists() {
        load_pair(directory, ROOT_FILES).map(|(key, certificate)| (Some(key), certificate))?
    } else {
        (None, read_certificate(&directory.join(format!("{ROOT_FILES}.crt")))?)
    };
    Ok(Root { certificate: certificate.der().to_vec(), key })
}

/// Writes a key as `STEM.key` (PKCS#8, mode 0600) and its certificate as `STEM.crt`, both in PEM.
pub(super) fn save_pair(key: &KeyPair, certificate: &[u8], directory: &Path, stem: &str) -> Result<(), TrialPkiError> {
    write_new(&directory.join(format!("{stem}.key")), Zeroizing::new(key.serialize_pem()).as_bytes(), MODE_SECRET)?;
    save_certificate(certificate, directory, stem)
}

fn save_certificate(certificate: &[u8], directory: &Path, stem: &str) -> Result<(), TrialPkiError> {
    let text = pem::encode(&Pem::new(CERTIFICATE_LABEL, certificate));
    write_new(&directory.join(format!("{stem}.crt")), text.as_bytes(), MODE_PUBLIC)
}

/// Reads what [`save_pair`] wrote.
pub(super) fn load_pair(directory: &Path, stem: &str) -> Result<(KeyPair, Certificate), TrialPkiError> {
    let key = read_key(&directory.join(format!("{stem}.key")))?;
    let certificate = read_certificate(&directory.join(format!("{stem}.crt")))?;
    let same_key = matches!(certificate.key(), CertificateKey::Rsa { pkcs1, .. } if pkcs1 == key.der_bytes());
    if !same_key {
        return Err(TrialPkiError::KeyMismatch { directory: directory.to_owned() });
    }
    Ok((key, certificate))
}

pub(super) fn write_new(path: &Path, content: &[u8], mode: u32) -> Result<(), TrialPkiError> {
    files::write_new(path, content, mode).map_err(|error| failed("write", path, error))
}

pub(super) fn failed(action: &'static str, path: &Path, error: FileError) -> TrialPkiError {
    let source = match error {
        FileError::System { source, .. } => source,
        error => io::Error::other(error),
    };
    TrialPkiError::File { action, path: path.to_owned(), source }
}

fn read_key(path: &Path) -> Result<KeyPair, TrialPkiError> {
    let failed = |source| TrialPkiError::File { action: "read", path: path.to_owned(), source };
    if File::open(path).and_then(|file| owner_only::exposed(&file)).map_err(failed)?.is_some() {
        return Err(TrialPkiError::KeyExposed { path: path.to_owned() });
    }
    let text = read_bounded(path)?;
    KeyPair::from_pkcs8_pem_and_sign_algo(&text, &PKCS_RSA_SHA256)
        .map_err(|_| TrialPkiError::Content { path: path.to_owned(), expected: "private key" })
}

fn read_certificate(path: &Path) -> Result<Certificate, TrialPkiError> {
    let text = read_bounded(path)?;
    let pem = pem::parse(text.as_bytes()).ok().filter(|pem| pem.tag() == CERTIFICATE_LABEL);
    let pem = pem.ok_or_else(|| TrialPkiError::Content { path: path.to_owned(), expected: "certificate" })?;
    Certificate::parse(pem.contents()).map_err(|source| TrialPkiError::Certificate { path: path.to_owned(), source })
}

/// The text of a file of at most [`FILE_BYTES_MAX`] bytes; a longer one is cut and then does not parse.
fn read_bounded(path: &Path) -> Result<Zeroizing<String>, TrialPkiError> {
    let read = || -> io::Result<Zeroizing<String>> {
        let mut text = Zeroizing::new(String::new());
        File::open(path)?.take(FILE_BYTES_MAX).read_to_string(&mut text)?;
        Ok(text)
    };
    read().map_err(|source| TrialPkiError::File { action: "read", path: path.to_owned(), source })
}

const CERTIFICATE_LABEL: &str = "CERTIFICATE";
