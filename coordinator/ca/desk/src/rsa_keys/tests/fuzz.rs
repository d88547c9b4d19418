//! Fuzz targets for the parsers of BER and PKCS#12. Each run draws some inputs at random; `cargo bolero test -p
//! warifu-desk rsa_keys::tests::fuzz::container` searches by coverage.

use der::asn1::AnyRef;
use der::{Decode as _, Encode as _};
use warifu_client::files::ber;
use zeroize::Zeroizing;

use super::super::content::Content;
use super::super::passphrase::Passphrase;
use super::KEPT;

/// A file with some bytes overwritten: each edit is a place and a value. Random bytes alone end at the first header.
fn edited(file: &[u8], edits: &[(u16, u8)]) -> Vec<u8> {
    let mut file = file.to_vec();
    for (place, value) in edits.iter().take(EDITS_MAX) {
        // Headers and parameters stand at both ends; the middle is ciphertext.
        let (offset, length) = (usize::from(place / 2) % EDGE_BYTES, file.len());
        file[if place % 2 == 0 { offset } else { length - 1 - offset }] = *value;
    }
    file
}

const EDITS_MAX: usize = 3;
const EDGE_BYTES: usize = 200;

#[test]
fn ber() {
    bolero::check!().with_type::<(Vec<u8>, Vec<(u16, u8)>)>().for_each(|(bytes, edits)| {
        for input in
            [bytes.clone(), [&[0x30, 0x80, 0x24, 0x80], &bytes[..], &[0; 4]].concat(), edited(KEPT[0].0, edits)]
        {
            if let Some(der) = ber::to_der(&input) {
                assert!(AnyRef::from_der(&der).is_ok(), "the result is one DER element");
                assert_eq!(ber::to_der(&der), Some(der), "DER stays as it is");
            }
        }
    });
}

#[test]
fn container() {
    let read = |file: &[u8], passphrase: &str| {
        let content = Content::read(file, Some(&Passphrase(Zeroizing::new(passphrase.to_owned()))));
        content.ok().and_then(|content| Some(content.keys.first()?.secret.public_key().id()))
    };
    // Without its MAC, a changed container reaches the parsers of bags and ciphers.
    let without_mac =
        |file| Vec::<AnyRef<'_>>::from_der(file).and_then(|parts| parts[..2].to_vec().to_der()).expect("DER");
    let files =
        KEPT.into_iter().flat_map(|(file, passphrase)| [(file.to_vec(), passphrase), (without_mac(file), passphrase)]);
    let seeds: Vec<_> =
        files.map(|(file, passphrase)| (read(&file, passphrase).expect("a key"), file, passphrase)).collect();
    bolero::check!().with_type::<(u8, Vec<(u16, u8)>)>().for_each(|(which, edits)| {
        let (key, file, passphrase) = &seeds[usize::from(*which) % seeds.len()];
        assert!(read(&edited(file, edits), passphrase).is_none_or(|found| found == *key), "another key was read");
    });
}
