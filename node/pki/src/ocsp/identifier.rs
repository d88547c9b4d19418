//! The hashes by which OCSP names a certificate and a responder. They only name, so SHA-1 is accepted here.

use aws_lc_rs::digest::{self, Algorithm};
use const_oid::db::rfc5912;
use der::Any;
use der::asn1::OctetString;
use spki::AlgorithmIdentifierOwned;
use x509_cert::serial_number::SerialNumber;
use x509_ocsp::{CertId, ResponderId};

use crate::{Certificate, CertificateSerial, DistinguishedName, Profile, serial};

/// Names a certificate by SHA-1, which every responder understands (RFC 5019 section 2.1.1).
pub(super) fn certificate_id(issuer: &Certificate, serial: &CertificateSerial) -> CertId {
    let sha1 = &digest::SHA1_FOR_LEGACY_USE_ONLY;
    // The library counts the sign byte, and so would refuse half of the longest serials.
    let integer = der::Encode::to_der(&der::asn1::UintRef::new(serial.as_bytes()).expect("a serial is short"));
    let serial_number: SerialNumber =
        der::Decode::from_der(&integer.expect("an integer encodes")).expect("21 bytes fit");
    CertId {
        hash_algorithm: AlgorithmIdentifierOwned { oid: rfc5912::ID_SHA_1, parameters: Some(Any::null()) },
        issuer_name_hash: hash(sha1, issuer.subject().der()),
        issuer_key_hash: hash(sha1, issuer.key().bits()),
        serial_number,
    }
}

/// Returns true if the id has the hashes of this CA's name and of its key. Generations of a CA share the name.
pub(super) fn is_of_issuer(id: &CertId, issuer: &Certificate) -> bool {
    let algorithm = match id.hash_algorithm.oid {
        rfc5912::ID_SHA_1 => &digest::SHA1_FOR_LEGACY_USE_ONLY,
        rfc5912::ID_SHA_256 => &digest::SHA256,
        rfc5912::ID_SHA_384 => &digest::SHA384,
        rfc5912::ID_SHA_512 => &digest::SHA512,
        _ => return false,
    };
    id.issuer_name_hash == hash(algorithm, issuer.subject().der())
        && id.issuer_key_hash == hash(algorithm, issuer.key().bits())
}

pub(super) fn serial_in(id: &CertId) -> Option<CertificateSerial> {
    serial::from_integer(id.serial_number.as_bytes()).ok()
}

pub(super) fn responder_id(responder: &Certificate) -> ResponderId {
    ResponderId::ByKey(hash(&digest::SHA1_FOR_LEGACY_USE_ONLY, responder.key().bits()))
}

pub(super) fn names_responder(id: &ResponderId, responder: &Certificate) -> bool {
    match id {
        ResponderId::ByKey(_) => *id == responder_id(responder),
        ResponderId::ByName(name) => {
            DistinguishedName::from_name(name, Profile::Current).is_ok_and(|name| name == *responder.subject())
        }
    }
}

fn hash(algorithm: &'static Algorithm, bytes: &[u8]) -> OctetString {
    OctetString::new(digest::digest(algorithm, bytes).as_ref()).expect("a hash is short")
}
