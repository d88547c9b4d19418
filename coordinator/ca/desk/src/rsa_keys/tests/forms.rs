//! Unencrypted keys in every common format, and files that cannot be imported.

use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt as _;

use der::Encode as _;
use der::asn1::UintRef;
use pkcs1::RsaPrivateKey;
use rcgen::{KeyPair, PKCS_ECDSA_P256_SHA256, PKCS_ED25519};
use warifu_threshold::rsa::SecretKey;

use super::super::content::Content;
use super::*;

#[test]
fn a_key_is_read_from_every_plain_form() {
    let (desk, key) = (Desk::new(), &KEYS[0]);
    let (pkcs8, pkcs1) = (pem("PRIVATE KEY", &key.pkcs8), pem("RSA PRIVATE KEY", key.pkcs1()));
    let attributes = format!(
        "Bag Attributes\n    friendlyName: 医師\nKey Attributes: <No Attributes>\n{pkcs8}\n-- \nsent by the CA\n"
    );
    let forms: [(&str, Vec<u8>); 10] = [
        ("PKCS#8", key.pkcs8.clone()),
        ("PKCS#1", key.pkcs1().to_vec()),
        ("DER with a line end", [key.pkcs1(), b"\r\n"].concat()),
        ("PEM of PKCS#8", pkcs8.clone().into()),
        ("PEM of PKCS#1", pkcs1.into()),
        ("PKCS#8 under the name of PKCS#1", pem("RSA PRIVATE KEY", &key.pkcs8).into()),
        ("a text around it", attributes.into()),
        ("from Windows' editor", format!("\u{feff}{}", pkcs8.replace('\n', "\r\n")).into()),
        ("in UTF-16", format!("\u{feff}{pkcs8}").encode_utf16().flat_map(u16::to_le_bytes).collect()),
        ("with its public key", format!("{}{pkcs8}", pem("PUBLIC KEY", &[0x30, 0])).into()),
    ];
    for (form, bytes) in forms {
        let read = desk.one(&desk.put("Dr-0.key", bytes));
        assert!(key.is(&read), "{form}");
        assert_eq!((read.holder.as_str(), read.certificate, read.subject), ("dr-0", None, subject(0)), "{form}");
    }
}

#[test]
fn certificates_in_the_same_text_are_taken_in_any_order() {
    let (desk, key) = (Desk::new(), &KEYS[0]);
    let own = pem("CERTIFICATE", &key.certificate);
    let [issuer, root] = [CA.der.as_slice(), ROOT.der.as_slice()].map(|der| pem("CERTIFICATE", der));
    let secret = pem("PRIVATE KEY", &key.pkcs8);
    for text in [format!("{secret}{own}{issuer}{root}"), format!("{root}{issuer}{own}{secret}")] {
        let read = desk.one(&desk.put("dr-0.pem", text));
        assert!(key.is(&read) && is_certified(&read, key));
    }
}

#[test]
fn what_is_no_key_to_import_is_refused_by_its_name() {
    let (desk, key) = (Desk::new(), &KEYS[0]);
    let other = |algorithm| KeyPair::generate_for(algorithm).expect("a key").serialize_pem();
    let pkcs8 = pem("PRIVATE KEY", &key.pkcs8);
    let changed = |change: fn(&mut RsaPrivateKey<'_>)| {
        let mut read = RsaPrivateKey::try_from(key.pkcs1()).expect("PKCS#1");
        change(&mut read);
        read.to_der().expect("DER")
    };
    let cases: [(&str, Vec<u8>, &str); 13] = [
        ("empty", Vec::new(), "no key or certificate"),
        ("a text", "dr-0,Hanako Iryo,1\n".into(), "no key or certificate"),
        ("a certificate alone", key.certificate.clone(), "no RSA key was found"),
        ("Ed25519", other(&PKCS_ED25519).into(), "import it as a seed"),
        ("P-256", other(&PKCS_ECDSA_P256_SHA256).into(), "elliptic-curve"),
        ("P-256 in SEC 1", [&[0x30, 0x25, 2, 1, 1, 4, 0x20][..], &[7; 32]].concat(), "elliptic-curve"),
        ("cut off", pkcs8[..900].into(), "is truncated"),
        ("DER that is cut off", key.pkcs8[..900].into(), "its DER is damaged"),
        ("two keys", format!("{pkcs8}{}", pem("PRIVATE KEY", &KEYS[1].pkcs8)).into(), "2 keys"),
        ("of OpenSSH", pem("OPENSSH PRIVATE KEY", b"openssh-key-v1\0").into(), "`OPENSSH PRIVATE KEY`"),
        ("of Java", [0xfe, 0xed, 0xfe, 0xed, 0, 0, 0, 2].into(), "keytool -importkeystore"),
        ("another exponent", changed(|key| key.public_exponent = UintRef::new(&[3]).expect("a number")), "65537"),
        ("one prime twice", changed(|key| key.prime2 = key.prime1), "replace this key immediately"),
    ];
    for (form, bytes, says) in cases {
        desk.put("dr-0.key", bytes);
        let refusal = desk.refusal("dr-0.key");
        assert!(refusal.contains(says), "{form}: {refusal}");
    }
    assert!(desk.refusal("dr-9.key").contains("cannot read `dr-9.key`"));
}

#[test]
fn world_readable_key_is_refused_unlike_certificate() {
    let (desk, key) = (Desk::new(), &KEYS[0]);
    let (secret, certificate) = (desk.put("dr-0.key", &key.pkcs8), desk.put("dr-0.crt", &key.certificate));
    let permit = |path: &Path, mode| fs::set_permissions(path, Permissions::from_mode(mode)).expect("changes the mode");
    permit(&certificate, 0o644);
    assert!(key.is(&desk.read("./").unwrap_or_else(|error| panic!("{error}"))[0]));
    permit(&secret, 0o640);
    let refusal = desk.refusal("./");
    assert!(
        refusal.contains("`dr-0.key`: others can read the key (mode 0640)") && !refusal.contains("dr-0.crt"),
        "{refusal}"
    );
}

/// Files in which a byte was changed, lost or doubled, or that were cut off: always the same ones.
fn damaged(file: &[u8]) -> impl Iterator<Item = Vec<u8>> {
    (0..DAMAGED_FILES).map(|number| {
        let drawn = warifu_protocol::canonical::sha256(&number.to_le_bytes());
        let place = usize::from(u16::from_le_bytes([drawn[0], drawn[1]])) % file.len();
        let mut damaged = file.to_vec();
        match drawn[2] % 4 {
            0 => damaged[place] ^= drawn[3].max(1),
            1 => drop(damaged.remove(place)),
            2 => damaged.insert(place, file[place]),
            _ => damaged.truncate(place),
        }
        damaged
    })
}

#[test]
fn a_damaged_file_gives_the_key_that_was_in_it_or_none() {
    let key = &KEYS[0];
    let own = SecretKey::from_der(&key.pkcs8).expect("a key").public_key().id();
    for file in [pem("PRIVATE KEY", &key.pkcs8).into_bytes(), key.pkcs8.clone(), key.pkcs1().to_vec()] {
        let (mut read, mut refused) = (0, 0);
        for damaged in damaged(&file) {
            match Content::read(&damaged, None) {
                Ok(found) => {
                    assert!(found.keys.iter().all(|key| key.secret.public_key().id() == own), "another key was read");
                    read += 1;
                }
                Err(_) => refused += 1,
            }
        }
        assert!(refused > read, "{refused} of {DAMAGED_FILES} are refused");
    }
}

const DAMAGED_FILES: u32 = 150;
