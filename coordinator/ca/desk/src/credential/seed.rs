//! Import of an Ed25519 key: its seed is split here, and leaves this process only in sealed packets.

use rand_core::OsRng;
use warifu_core::import::{ImportSeed, prepare};
use warifu_protocol::{ClusterRecord, Enrolment, ImportPacket, KeyImport, OrderId, seal_packet, text};
use zeroize::Zeroizing;

use super::error::CredentialError;

/// A key whose shares are sealed for the nodes.
#[derive(Debug)]
pub struct SplitKey {
    /// The identifier of the order under which the shares are sealed.
    pub id: OrderId,
    pub import: KeyImport,
    pub packets: Vec<ImportPacket>,
}

/// Splits a seed, given as raw bytes, hexadecimal digits or unencrypted PKCS#8.
pub fn split_seed(
    cluster: &ClusterRecord,
    enrolment: Enrolment,
    seed: Zeroizing<Vec<u8>>,
) -> Result<SplitKey, CredentialError> {
    let seed = ImportSeed::parse(&plain(seed)).map_err(CredentialError::Seed)?;
    let id = OrderId::new(rand::random());
    let (import, packets) = prepare(cluster, id, enrolment, &seed, &mut OsRng, seal_packet)?;
    Ok(SplitKey { id, import, packets })
}

/// Strips a byte order mark from text, and separators from hexadecimal digits. Input that may be a raw seed is returned
/// unchanged.
fn plain(bytes: Zeroizing<Vec<u8>>) -> Zeroizing<Vec<u8>> {
    if bytes.len() == SEED_BYTES {
        return bytes;
    }
    let Some(text) = text::decode(&bytes).map(|text| Zeroizing::new(text.into_owned().into_bytes())) else {
        return bytes;
    };
    let mut digits = Zeroizing::new(Vec::with_capacity(text.len()));
    digits.extend(text.iter().filter(|byte| !byte.is_ascii_whitespace() && **byte != b':'));
    let is_seed = digits.len() == 2 * SEED_BYTES && digits.iter().all(u8::is_ascii_hexdigit);
    if is_seed { digits } else { text }
}

/// Length of a seed.
const SEED_BYTES: usize = 32;
/// Largest file with a seed: PKCS#8 with a public key is under 200 bytes of PEM.
pub const SEED_FILE_BYTES_MAX: usize = 4096;

#[cfg(test)]
mod tests {
    use warifu_protocol::canonical::sha256;

    use super::*;

    #[test]
    fn seed_is_read_in_any_text_encoding() {
        let mut raw = sha256(b"warifu import");
        // As UTF-16 begins.
        raw[..2].copy_from_slice(&[0xff, 0xfe]);
        let key = |bytes: &[u8]| {
            ImportSeed::parse(&plain(Zeroizing::new(bytes.to_vec()))).map(|seed| seed.public_key()).expect("a seed")
        };
        let digits = hex::encode(raw);
        let pairs: Vec<String> = raw.iter().map(|byte| format!("{byte:02X}")).collect();
        let pem = ::pem::encode(&::pem::Pem::new("PRIVATE KEY", [PKCS8, &raw].concat()));
        let utf16 =
            |text: &str| format!("\u{feff}{text}").encode_utf16().flat_map(u16::to_le_bytes).collect::<Vec<_>>();
        for form in [
            digits.clone().into_bytes(),
            format!("\u{feff}{digits}\r\n").into(),
            utf16(&digits),
            pairs.join(" ").into(),
            pairs.join(":").into(),
            format!("\u{feff}{pem}").into(),
            utf16(&pem),
            [PKCS8, &raw].concat(),
        ] {
            assert_eq!(key(&form), key(&raw), "{form:x?}");
        }
    }

    /// The bytes that precede the seed in PKCS#8.
    const PKCS8: &[u8] = b"\x30\x2e\x02\x01\x00\x30\x05\x06\x03\x2b\x65\x70\x04\x22\x04\x20";
}
