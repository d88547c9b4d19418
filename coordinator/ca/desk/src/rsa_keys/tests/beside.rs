//! The files beside a key file that is named alone.

use super::*;
use crate::progress::Warnings;
use crate::rsa_keys::KeyStore;

impl Warnings {
    fn without_directory(self, desk: &Desk) -> String {
        self.0.into_inner().expect("no panic").replace(&format!("{}/", desk.0.path().display()), "")
    }
}

fn desk_with_key() -> Desk {
    let desk = Desk::new();
    desk.put("dr-0.key", &KEYS[0].pkcs8);
    desk
}

/// Reads the first key, which must be accepted. Returns whether it has its certificate, and the warnings.
fn accepted(desk: &Desk, files: &KeyFiles) -> (bool, String) {
    let warnings = Warnings::default();
    let read = files.read(None, Some(&subject(0)), &[], &warnings).and_then(faultless);
    let read = read.unwrap_or_else(|error| panic!("{error}"));
    assert!(read.len() == 1 && KEYS[0].is(&read[0]));
    (read[0].certificate.is_some(), warnings.without_directory(desk))
}

fn named(desk: &Desk) -> KeyFiles {
    desk.files(vec![desk.path("dr-0.key")])
}

#[test]
fn the_certificate_is_found_under_any_extension_as_in_a_directory() {
    for name in ["dr-0.crt", "DR-0.CER", "dr-0.der", "dr-0.txt"] {
        let desk = desk_with_key();
        desk.put(name, &KEYS[0].certificate);
        desk.put("dr-0.pem", CA.der.as_slice());
        desk.put("dr-1.crt", "");
        assert!(is_certified(&desk.read("dr-0.key").unwrap_or_else(|error| panic!("{name}: {error}"))[0], &KEYS[0]));
    }
}

#[test]
fn neighbouring_file_supplies_certificate_not_other_key() {
    let desk = desk_with_key();
    desk.put("dr-0.crt", CA.der.as_slice());
    desk.put("dr-0.pem", pem("PRIVATE KEY", &KEYS[1].pkcs8) + &pem("CERTIFICATE", &KEYS[0].certificate));
    for names in [&["dr-0.key"][..], &["dr-0.key", "dr-0.crt"]] {
        let (is_certified, warnings) = accepted(&desk, &desk.files(names.iter().map(|name| desk.path(name)).collect()));
        assert!(is_certified && warnings.starts_with("`dr-0.pem` has another private key"), "{warnings}");
    }
}

#[test]
fn key_copy_is_reported_at_each_step() {
    let desk = desk_with_key();
    // As on FAT, where both names open the same file.
    std::fs::hard_link(desk.path("dr-0.key"), desk.path("DR-0.KEY")).expect("links");
    assert_eq!(accepted(&desk, &named(&desk)).1, "");

    desk.put("dr-0.p8", &KEYS[0].pkcs8);
    let (files, at_submission) = (named(&desk), Warnings::default());
    KeyStore::find(&files.keys, None, files.passphrase.clone(), &[], &at_submission).expect("reads");
    for warnings in [accepted(&desk, &files).1, at_submission.without_directory(&desk)] {
        assert!(warnings.starts_with("`dr-0.p8` has a copy of the key in `dr-0.key`"), "{warnings}");
    }

    // Without the named key, nobody can tell a copy from another key.
    desk.put("dr-0.key", &KEYS[0].pkcs8[..99]);
    let warnings = Warnings::default();
    assert!(files.read(None, None, &[], &warnings).and_then(faultless).is_err());
    assert_eq!(warnings.without_directory(&desk), "");
}

#[test]
fn damage_is_a_fault_only_if_it_may_hide_the_certificate() {
    let whole = pem("CERTIFICATE", &KEYS[0].certificate);
    for (name, content) in [("dr-0.pem", &whole[..200]), ("dr-0.cer", &whole[28..]), ("dr-0.crt", "")] {
        let desk = desk_with_key();
        desk.put("holders.csv", "dr-0,Hanako Iryo 0,123450\n");
        desk.put("dr-0.der", CA.der.as_slice());
        desk.put(name, content);
        let refusal = desk.refusal("dr-0.key holders.csv");
        assert!(refusal.contains(&format!("`dr-0.key`: `{name}` may belong to it")), "{refusal}");

        let certificates = vec![desk.put("renewed.crt", &whole)];
        let with_given = accepted(&desk, &KeyFiles { certificates, ..named(&desk) });
        desk.put("dr-0.txt", &whole);
        for (is_certified, warnings) in [with_given, accepted(&desk, &named(&desk))] {
            assert!(is_certified && warnings.starts_with(&format!("`{name}` is not used: check")), "{warnings}");
        }
    }
}

#[test]
fn neighbouring_csr_or_encrypted_file_is_ignored() {
    let desk = desk_with_key();
    desk.put("dr-0.pem", pem("CERTIFICATE REQUEST", b"request"));
    desk.put("dr-0.p12", KEPT[0].0);
    let passphrase = KeyPassphrase::Prompt(|| panic!("the import asks for a passphrase"));
    let (is_certified, warnings) = accepted(&desk, &KeyFiles { passphrase, ..named(&desk) });
    assert!(!is_certified && warnings.starts_with("`dr-0.p12` is not used"), "{warnings}");
    assert!(warnings.contains("provide a passphrase file") && !warnings.contains("dr-0.pem"), "{warnings}");
}
