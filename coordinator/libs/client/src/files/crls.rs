//! CRL files: one or many CRLs in a file, or a directory of such files.

use std::path::{Path, PathBuf};

use warifu_protocol::CrlSet;
use warifu_protocol::limits::CRL_SET_BYTES_MAX;

use super::{FileError, files_in, malformed, pem, read};

/// Reads every CRL of a file, in DER or PEM, or of the files in a directory whose names end in `.crl` or `.crls`.
/// Returns at least one. The CRLs are not parsed.
///
/// # Errors
/// As [`read`], and [`FileError::Malformed`], which says what the file holds instead.
pub fn read_crls(path: &Path) -> Result<Vec<Vec<u8>>, FileError> {
    if !path.is_dir() {
        return crls_in(&read(path, WHAT, FILE_BYTES_MAX)?).map_err(|reason| malformed(path, WHAT, &reason));
    }
    let files = files_in(path, &["crl", "crls"])?;
    if files.is_empty() {
        return Err(malformed(path, WHAT, "no file in it has a name that ends in .crl or .crls"));
    }
    let mut found = Vec::new();
    for file in files {
        found.extend(read_crls(&file)?);
    }
    Ok(found)
}

/// Returns the files of a directory that may hold CRLs, or else the path itself. Certificates may lie beside them.
#[must_use]
pub fn crl_files(path: &Path) -> Vec<PathBuf> {
    let mut all = files_in(path, &["crl", "crls", "der", "pem"]).unwrap_or_default();
    all.retain(|file| {
        super::read_certificates(file).is_err()
            || read_crls(file).is_ok_and(|found| warifu_pki::Crl::parse(&found[0]).is_ok())
    });
    if all.is_empty() { vec![path.to_owned()] } else { all }
}

/// Returns the DER of each CRL in these bytes, or a description of what they hold instead.
pub fn crls_in(bytes: &[u8]) -> Result<Vec<Vec<u8>>, String> {
    if bytes.first() == Some(&super::DER_SEQUENCE) {
        let several = CrlSet::objects(bytes).map(|found| found.into_iter().map(<[u8]>::to_vec).collect());
        return Ok(several.unwrap_or_else(|| vec![bytes.to_vec()]));
    }
    let blocks = pem::blocks(bytes).map_err(|_| "its PEM is damaged".to_owned())?;
    let found: Vec<Vec<u8>> =
        blocks.iter().filter(|block| block.label == PEM_LABEL).map(|block| block.der.to_vec()).collect();
    match (found.is_empty(), blocks.first()) {
        (false, _) => Ok(found),
        (true, Some(other)) => Err(format!("it holds a PEM {}", other.label)),
        (true, None) => match pem::bare(bytes) {
            Some(der) => crls_in(&der),
            None if pem::is_web_page(bytes) => Err("it is a web page".to_owned()),
            None => Err("it is neither DER nor PEM".to_owned()),
        },
    }
}

const WHAT: &str = "CRL";
pub const PEM_LABEL: &str = "X509 CRL";
/// The largest set as PEM.
const FILE_BYTES_MAX: usize = 2 * CRL_SET_BYTES_MAX as usize;

#[cfg(test)]
mod tests {
    use std::fs;

    use base64::Engine as _;

    use super::*;

    #[test]
    fn one_or_many_crls_are_read_from_files_and_directories_and_other_content_is_named() {
        let place = tempfile::tempdir().expect("a temporary directory");
        let put = |name: &str, content: &[u8]| {
            let path = place.path().join(name);
            fs::write(&path, content).expect("writes");
            path
        };
        let [one, other] = [vec![0x30, 1, 5], vec![0x30, 2, 5, 0]];
        let pem = |der: &[u8]| ::pem::encode(&::pem::Pem::new(PEM_LABEL, der));
        let both = vec![one.clone(), other.clone()];
        assert_eq!(read_crls(&put("b.crls", &both.concat())).expect("two in DER"), both);
        assert_eq!(read_crls(&put("a.CRL", (pem(&one) + &pem(&other)).as_bytes())).expect("two in PEM"), both);
        let bare = base64::engine::general_purpose::STANDARD.encode(both.concat());
        assert_eq!(read_crls(&put("bare.txt", bare.as_bytes())).expect("two in base64"), both);
        assert_eq!(read_crls(&put("cut.der", &[0x30, 9, 5])).expect("for the parser to refuse"), [[0x30, 9, 5]]);
        put("readme.txt", b"hello");
        put("._a.CRL", b"\0\x05\x16\x07");
        assert_eq!(read_crls(place.path()).expect("a directory"), [both.clone(), both].concat());
        let empty = place.path().join("empty");
        fs::create_dir(&empty).expect("creates");
        let rows = [
            (place.path().join("readme.txt"), "neither DER nor PEM"),
            (put("saved.html", b"\r\n<!DOCTYPE html><HTML>"), "it is a web page"),
            (put("key.pem", ::pem::encode(&::pem::Pem::new("PRIVATE KEY", vec![1])).as_bytes()), "PEM PRIVATE KEY"),
            (empty, "ends in .crl"),
        ];
        for (path, expected) in rows {
            let said = read_crls(&path).expect_err(expected).to_string();
            assert!(said.contains(expected), "{said}");
        }
    }
}
