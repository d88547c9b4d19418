//! Parsing and refusal of external keys.

use std::sync::OnceLock;

use aws_lc_rs::encoding::AsDer as _;
use aws_lc_rs::rsa::{KeyPair, KeySize as LibraryKeySize};
use crypto_bigint::{BoxedUint, ConcatenatingMul as _, Limb, NonZero, Resize as _};
use crypto_primes::{Flavor, is_prime};
use pkcs1::der::Encode as _;
use pkcs1::der::asn1::OctetStringRef;
use pkcs1::{OtherPrimeInfo, RsaPrivateKey, UintRef};
use warifu_threshold::rsa::{KeySize, SecretKey, SecretKeyError};

use crate::cluster::{Cluster, members, random, set};

/// Two primes of 1024 bits, and nothing else about them.
fn primes() -> [BoxedUint; 2] {
    static PRIMES: OnceLock<[BoxedUint; 2]> = OnceLock::new();
    PRIMES.get_or_init(|| [40, 41].map(|seed| near(&number(&mut random(seed)), 2))).clone()
}

fn number(rng: &mut impl rand_core::RngCore) -> BoxedUint {
    let mut bytes = [0; 128];
    rng.fill_bytes(&mut bytes);
    bytes[0] |= 0xc0;
    bytes[127] |= 1;
    BoxedUint::from_be_slice(&bytes, 1024).unwrap()
}

/// Most numbers have a small factor, which shows quickly.
fn is_prime_number(number: &BoxedUint) -> bool {
    (3..500).step_by(2).all(|factor| rest(number, factor) != 0) && is_prime(Flavor::Any, number)
}

fn rest(number: &BoxedUint, modulus: u64) -> u64 {
    number.rem_limb(NonZero::new(Limb(modulus)).unwrap()).0
}

/// The first prime after `start` in steps of `step`.
fn near(start: &BoxedUint, step: u64) -> BoxedUint {
    let step = BoxedUint::from(step);
    let odd = start.bitor(&BoxedUint::one_with_precision(start.bits_precision()));
    let numbers = std::iter::successors(Some(odd), |number| Some(number.wrapping_add(&step)));
    numbers.skip(1).find(is_prime_number).unwrap()
}

fn refusal(p: &BoxedUint, q: &BoxedUint) -> Option<SecretKeyError> {
    SecretKey::from_primes(&p.to_be_bytes(), &q.to_be_bytes()).err()
}

#[test]
fn key_of_another_library_signs_after_dealing() {
    let theirs = KeyPair::generate(LibraryKeySize::Rsa2048).unwrap();
    let key = SecretKey::from_der(theirs.as_der().unwrap().as_ref()).unwrap();
    let cluster = Cluster::import(&key, members(2, 3), 1);
    let mut signature = vec![0; 256];
    theirs
        .sign(&aws_lc_rs::signature::RSA_PKCS1_SHA256, &aws_lc_rs::rand::SystemRandom::new(), b"m", &mut signature)
        .unwrap();
    assert_eq!(cluster.sign(set(&[2, 3]), b"m").unwrap(), signature);
}

#[test]
fn a_new_key_has_the_length_that_was_asked_for() {
    let made = |seed| SecretKey::generate(KeySize::Rsa2048, &mut random(seed)).public_key().modulus();
    assert!(made(41) == made(41) && made(41) != made(42) && made(42).len() == 256 && made(42)[0] >= 0x80);
}

#[test]
fn weak_keys_are_refused_with_the_reason() {
    let [p, q] = primes();
    assert_eq!(refusal(&p, &q), None);
    assert_eq!(refusal(&p, &p), Some(SecretKeyError::SamePrime));
    assert_eq!(refusal(&p, &q.wrapping_add(BoxedUint::from(2_u8))), Some(SecretKeyError::NotPrime));
    assert_eq!(refusal(&p, &near(&p, 2)), Some(SecretKeyError::NearPrimes));
    // A little longer, and as much shorter.
    let (longer, shorter) = (near(&p.clone().resize_unchecked(1088).shl(2), 2), near(&q.shr(3), 2));
    assert_eq!(refusal(&longer, &shorter), Some(SecretKeyError::UnequalPrimes));
    assert_eq!(refusal(&p.shr(512), &q.shr(512)), Some(SecretKeyError::Length(1024)));
    // Each with half the bits of a key, but too small for a product with all of them.
    let least = BoxedUint::one_with_precision(1024).shl(1023);
    let small = near(&least, 2);
    assert_eq!(refusal(&small, &near(&least.wrapping_add(least.shr(2)), 2)), Some(SecretKeyError::Length(2047)));
}

#[test]
fn a_prime_of_the_public_exponent_s_form_is_refused() {
    let [p, q] = primes();
    let step = 2 * 65537;
    // One more than a multiple of 2 * 65537.
    let start = p.wrapping_sub(BoxedUint::from(rest(&p, step))).wrapping_add(BoxedUint::one());
    assert_eq!(refusal(&near(&start, step), &q), Some(SecretKeyError::NoInverse));
}

#[test]
fn a_prime_of_the_infineon_library_is_refused() {
    let [p, q] = primes();
    // k * M + 65537^a mod M, M the product of the first 39 primes.
    let small = (2..=167_u64).filter(|number| (2..*number).all(|divisor| number % divisor != 0));
    let product =
        small.fold(BoxedUint::one_with_precision(1024), |product, prime| product.wrapping_mul(BoxedUint::from(prime)));
    let modulus = product.to_nz().unwrap();
    let power = (0..1000).fold(BoxedUint::one_with_precision(1024), |power, _| {
        power.wrapping_mul(BoxedUint::from(65537_u32)).rem(&modulus)
    });
    let mut candidate = p.wrapping_sub(p.rem(&modulus)).wrapping_add(&power);
    while !is_prime_number(&candidate) {
        candidate = candidate.wrapping_sub(&product);
    }
    assert_eq!(refusal(&candidate, &q), Some(SecretKeyError::Roca));
}

#[test]
fn shared_prime_is_found_among_many_keys() {
    let [p, q] = primes();
    let key = SecretKey::from_primes(&p.to_be_bytes(), &q.to_be_bytes()).unwrap();
    let own = key.public_key().modulus();
    let mut rng = random(43);
    let mut others: Vec<Vec<u8>> =
        (0..50).map(|_| number(&mut rng).concatenating_mul(number(&mut rng)).to_be_bytes().into_vec()).collect();
    others.extend([own, vec![], vec![0], vec![0xff; 512]]);
    assert_eq!(key.shares_prime_with(&others), None);
    others.insert(20, q.concatenating_mul(number(&mut rng)).to_be_bytes().into_vec());
    assert_eq!(key.shares_prime_with(&others), Some(20));
}

/// A file with these numbers; the others are not read.
fn file(p: &BoxedUint, q: &BoxedUint, modulus: &[u8], exponent: &[u8], more: bool) -> Vec<u8> {
    let (p, q) = (p.to_be_bytes(), q.to_be_bytes());
    let number = |bytes| UintRef::new(bytes).unwrap();
    let ignored = number(&[5]);
    let other = OtherPrimeInfo { prime: ignored, exponent: ignored, coefficient: ignored };
    let key = RsaPrivateKey {
        modulus: number(modulus),
        public_exponent: number(exponent),
        private_exponent: ignored,
        prime1: number(&p),
        prime2: number(&q),
        exponent1: ignored,
        exponent2: ignored,
        coefficient: ignored,
        other_prime_infos: more.then(|| vec![other]),
    };
    key.to_der().unwrap()
}

#[test]
fn key_file_must_agree_with_its_primes() {
    let [p, q] = primes();
    let product = p.concatenating_mul(&q).to_be_bytes();
    let read =
        |exponent: &[u8], modulus: &[u8], more| SecretKey::from_der(&file(&p, &q, modulus, exponent, more)).err();
    assert_eq!(read(&[1, 0, 1], &product, false), None);
    assert_eq!(read(&[3], &product, false), Some(SecretKeyError::Exponent));
    assert_eq!(read(&[1, 0, 1], &product, true), Some(SecretKeyError::MorePrimes));
    assert_eq!(read(&[1, 0, 1], &product[1..], false), Some(SecretKeyError::Contradiction));
    // An elliptic curve's key in the same kind of file.
    let other = pkcs8::PrivateKeyInfo::new(
        pkcs8::AlgorithmIdentifierRef {
            oid: pkcs8::ObjectIdentifier::new_unwrap("1.2.840.10045.2.1"),
            parameters: None,
        },
        OctetStringRef::new(&[1; 32]).unwrap().as_bytes(),
    );
    assert_eq!(SecretKey::from_der(&other.to_der().unwrap()).err(), Some(SecretKeyError::Unreadable));
}
