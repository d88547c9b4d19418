//! Decoders with arbitrary input.

use rand_core::RngCore as _;
use warifu_threshold::rsa::{
    KeyOrder, KeyState, Packet, PartialSignature, Proof, PublicKey, PublicKeyError, RepairShare, SecretKey, Shares,
};

use crate::cluster::{Cluster, key, members, random, set};

/// Reads bytes and writes what it understood.
type Decoder<'a> = (Vec<u8>, Box<dyn Fn(&[u8]) -> Option<Vec<u8>> + 'a>);

fn decoders(cluster: &Cluster) -> Vec<Decoder<'_>> {
    let (own, signers) = (cluster.state.key(), set(&[1, 2]));
    let shares = &cluster.shares[&2];
    let dealt = key(0).deal(members(2, 3), &mut random(1));
    let part = shares.part(&cluster.state, signers, b"m").unwrap();
    let proof = shares.proof(&cluster.state, signers, b"m", &mut random(2)).unwrap();
    let repair = shares.for_repair(&cluster.state, set(&[1]), 1, signers).unwrap();
    vec![
        (own.modulus(), Box::new(|bytes| Some(PublicKey::from_modulus(bytes).ok()?.modulus()))),
        (dealt.order.encode(), Box::new(|bytes| Some(KeyOrder::decode(bytes).ok()?.encode()))),
        (cluster.state.encode(), Box::new(|bytes| Some(KeyState::decode(bytes).ok()?.encode()))),
        (dealt.packets[&1].encode().to_vec(), Box::new(|bytes| Some(Packet::decode(bytes).ok()?.encode().to_vec()))),
        (shares.encode().to_vec(), Box::new(|bytes| Some(Shares::decode(bytes).ok()?.encode().to_vec()))),
        (repair.encode().to_vec(), Box::new(|bytes| Some(RepairShare::decode(bytes).ok()?.encode().to_vec()))),
        (part.encode(), Box::new(|bytes| Some(PartialSignature::decode(own, bytes).ok()?.encode()))),
        (proof.encode(), Box::new(|bytes| Some(Proof::decode(own, bytes).ok()?.encode()))),
    ]
}

#[test]
fn decoders_accept_only_the_exact_length() {
    let cluster = Cluster::import(key(0), members(2, 3), 1);
    for (place, (right, decode)) in decoders(&cluster).into_iter().enumerate() {
        assert_eq!(decode(&right).as_ref(), Some(&right), "decoder {place}");
        let longer = [&right[..], &[0]].concat();
        for wrong in [&[][..], &right[..right.len() - 1], &right[..1], &longer, &vec![0xff; 200_000]] {
            assert_eq!(decode(wrong), None, "decoder {place}, {} bytes", wrong.len());
        }
    }
}

#[test]
fn decoders_accept_one_encoding_per_value() {
    let cluster = Cluster::import(key(0), members(2, 3), 1);
    let mut rng = random(6);
    for (place, (right, decode)) in decoders(&cluster).into_iter().enumerate() {
        let (tries, mut refused) = (400, 0);
        for _ in 0..tries {
            let mut bytes = right.clone();
            let at = rng.next_u32() as usize % bytes.len();
            match rng.next_u32() % 4 {
                0 => bytes.truncate(at),
                1 => bytes[at..].iter_mut().take(8).for_each(|byte| *byte = rng.next_u32() as u8),
                // The beginning is where lengths and versions are.
                2 => bytes[at % 16] = rng.next_u32() as u8,
                _ => bytes[at] ^= 1 << (rng.next_u32() % 8),
            }
            match decode(&bytes) {
                Some(again) => assert_eq!(again, bytes, "decoder {place}"),
                None => refused += 1,
            }
        }
        assert!(refused > 0 && refused < tries, "decoder {place} refused {refused}");
    }
}

#[test]
fn garbage_is_no_secret_key() {
    let mut rng = random(7);
    for length in (0..600).step_by(7) {
        let mut bytes = vec![0; length];
        rng.fill_bytes(&mut bytes);
        assert!(SecretKey::from_der(&bytes).is_err());
        let (p, q) = bytes.split_at(length / 2);
        assert!(SecretKey::from_primes(p, q).is_err());
    }
}

#[test]
fn unsupported_modulus_is_refused_by_length() {
    let right = key(0).public_key().modulus();
    assert_eq!(PublicKey::from_modulus(&[&[0], &right[..]].concat()).unwrap().id(), key(0).public_key().id());
    assert_eq!(PublicKey::from_modulus(&right[1..]).err(), Some(PublicKeyError::Length(bits(&right[1..]))));
    assert_eq!(PublicKey::from_modulus(&[0x80; 128]).err(), Some(PublicKeyError::Length(1024)));
    assert_eq!(PublicKey::from_modulus(&[0x80; 256]).err(), Some(PublicKeyError::Even));
}

fn bits(bytes: &[u8]) -> usize {
    let zeros = bytes.iter().take_while(|byte| **byte == 0).count();
    8 * (bytes.len() - zeros) - bytes[zeros].leading_zeros() as usize
}
