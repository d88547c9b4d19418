//! Signing, and identification of a faulty signer.

use std::collections::BTreeMap;

use crypto_bigint::BoxedUint;
use warifu_threshold::rsa::{
    Blame, CombineError, Gathering, KeySize, PartError, PartialSignature, PendingPart, Proof, PublicFactor, SecretKey,
    SignError, SiteSet,
};

use crate::cluster::{Cluster, key, members, random, set, signer_sets};

#[test]
fn any_t_sites_give_the_same_signature() {
    for (threshold, count) in [(2, 3), (2, 4), (3, 4), (3, 5), (4, 6)] {
        let cluster = Cluster::import(key(0), members(threshold, count), 1);
        let message = format!("{threshold} of {count}");
        let mut signatures = Vec::new();
        for signers in signer_sets(cluster.state.members()) {
            signatures.push(cluster.sign(signers, message.as_bytes()).unwrap());
        }
        assert!(signatures.len() > 2 && signatures.iter().all(|signature| *signature == signatures[0]));
        assert!(cluster.verifies(message.as_bytes(), &signatures[0]) && !cluster.verifies(b"another", &signatures[0]));
        cluster.state.key().verify(message.as_bytes(), &signatures[0]).unwrap();
    }
}

#[test]
fn keys_of_each_length_sign() {
    let clusters = [KeySize::Rsa3072, KeySize::Rsa4096].map(|size| {
        let cluster = Cluster::import(&SecretKey::generate(size, &mut random(3)), members(2, 3), 1);
        let signature = cluster.sign(set(&[1, 3]), b"long").unwrap();
        assert_eq!(signature.len(), size.bytes());
        assert!(cluster.verifies(b"long", &signature));
        cluster
    });
    let mut gathering = Gathering::new(&clusters[0].state, set(&[1, 3]), b"long").unwrap();
    let others = clusters[1].parts(set(&[1, 3]), b"long");
    assert_eq!(gathering.take(3, others[&3].clone()), Err(PartError::OtherKey(3)));
}

#[test]
fn signature_fails_for_another_message_or_key() {
    let cluster = Cluster::import(key(0), members(2, 3), 1);
    let own = cluster.state.key();
    let right = cluster.sign(set(&[1, 2]), b"m").unwrap();
    own.verify(b"m", &right).unwrap();
    let mut wrong = right.clone();
    wrong[200] ^= 1;
    assert!(own.verify(b"n", &right).is_err() && own.verify(b"m", &wrong).is_err());
    assert!(key(1).public_key().verify(b"m", &right).is_err());
    // The same number in another form is another signature.
    assert!(own.verify(b"m", &right[1..]).is_err() && own.verify(b"m", &[&[0], &right[..]].concat()).is_err());
    assert!(own.verify(b"m", &own.modulus()).is_err() && own.verify(b"m", &[]).is_err());
    let (message, larger) = (0..200_u8)
        .find_map(|number| {
            let signature = cluster.sign(set(&[1, 2]), &[number]).unwrap();
            Some(([number], sum(&signature, &own.modulus())?))
        })
        .unwrap();
    assert!(own.verify(&message, &larger).is_err());
}

/// Big-endian, if it has no more bytes.
fn sum(left: &[u8], right: &[u8]) -> Option<Vec<u8>> {
    let (sum, overflow) =
        BoxedUint::from_be_slice_vartime(left).overflowing_add(BoxedUint::from_be_slice_vartime(right));
    (!overflow.to_bool()).then(|| sum.to_be_bytes().into_vec())
}

#[test]
fn site_signs_only_among_t_members() {
    let cluster = Cluster::import(key(0), members(3, 4), 1);
    for signers in [&[][..], &[1], &[1, 2], &[1, 2, 3, 4], &[1, 2, 5]] {
        assert!(matches!(cluster.shares[&1].part(&cluster.state, set(signers), b"m"), Err(SignError::Signers(_))));
        assert!(Gathering::new(&cluster.state, set(signers), b"m").is_err());
    }
    let others = set(&[2, 3, 4]);
    assert_eq!(
        cluster.shares[&1].part(&cluster.state, others, b"m"),
        Err(SignError::NotSigning { site: 1, signers: others })
    );
}

#[test]
fn gathering_awaits_first_part_of_each_signer() {
    let cluster = Cluster::import(key(0), members(2, 3), 1);
    let (signers, parts) = (set(&[1, 3]), cluster.parts(set(&[1, 3]), b"m"));
    let mut gathering = Gathering::new(&cluster.state, signers, b"m").unwrap();
    assert_eq!(gathering.take(2, parts[&1].clone()), Err(PartError::NotSigning(2)));
    gathering.take(3, parts[&3].clone()).unwrap();
    assert_eq!(gathering.take(3, parts[&1].clone()), Err(PartError::Again(3)));
    assert_eq!(gathering.signature(), Err(CombineError::Missing(set(&[1]))));
    gathering.take(1, parts[&1].clone()).unwrap();
    assert_eq!(gathering.signature(), cluster.sign(set(&[2, 3]), b"m"));
}

#[test]
fn public_factor_serves_every_set_of_signers() {
    let cluster = Cluster::import(key(0), members(2, 3), 1);
    let public = PublicFactor::compute_all(&[(&cluster.state, b"m")]).remove(0);
    for signers in signer_sets(cluster.state.members()) {
        let mut gathering = public.gathering(signers).unwrap();
        assert_eq!(gathering.missing(), signers);
        cluster.parts(signers, b"m").into_iter().for_each(|(site, part)| gathering.take(site, part).unwrap());
        assert!(cluster.verifies(b"m", &gathering.signature().unwrap()));
    }
}

#[test]
fn powers_of_mixed_keys_and_sizes_are_the_same_together_as_alone() {
    let longer = SecretKey::generate(KeySize::Rsa3072, &mut random(3));
    let clusters = [key(0), &longer, key(1)].map(|key| Cluster::import(key, members(2, 3), 1));
    let signers = set(&[1, 3]);
    // Enough to fill eight lanes with the shorter keys and four with the longer one, and to leave some over.
    let documents = Vec::from_iter(clusters.iter().cycle().zip((0..14_u8).map(|number| [number])));
    let messages = Vec::from_iter(documents.iter().map(|(cluster, message)| (&cluster.state, &message[..])));
    let factors = PublicFactor::compute_all(&messages);
    let pending = documents
        .iter()
        .map(|(cluster, message)| cluster.shares[&1].pending_part(&cluster.state, signers, message).unwrap());
    let parts = PendingPart::compute_all(pending.collect());
    assert_eq!((factors.len(), parts.len()), (documents.len(), documents.len()));
    for (((cluster, message), public), part) in documents.iter().zip(factors).zip(parts) {
        let alone = cluster.parts(signers, message);
        assert_eq!(part, alone[&1]);
        let mut gathering = public.gathering(signers).unwrap();
        alone.into_iter().for_each(|(site, part)| gathering.take(site, part).unwrap());
        assert!(cluster.verifies(message, &gathering.signature().unwrap()));
    }
}

struct Dispute {
    cluster: Cluster,
    signers: SiteSet,
    parts: BTreeMap<u8, PartialSignature>,
    proofs: BTreeMap<u8, Proof>,
}

impl Dispute {
    fn new() -> Self {
        let (cluster, signers) = (Cluster::import(key(0), members(3, 5), 1), set(&[1, 2, 4]));
        let proof =
            |site| cluster.shares[&site].proof(&cluster.state, signers, b"m", &mut random(u64::from(site))).unwrap();
        let (parts, proofs) = (cluster.parts(signers, b"m"), signers.iter().map(|site| (site, proof(site))).collect());
        Self { cluster, signers, parts, proofs }
    }

    fn blame(&self, refused: &[u8]) -> Blame {
        self.cluster.gather(self.signers, b"m", self.parts.clone()).blame(&self.proofs, set(refused))
    }
}

#[test]
fn a_signer_whose_part_is_wrong_is_named() {
    let mut dispute = Dispute::new();
    let other = dispute.cluster.parts(dispute.signers, b"other");
    dispute.parts.insert(2, other[&2].clone());
    assert_eq!(
        dispute.cluster.gather(dispute.signers, b"m", dispute.parts.clone()).signature(),
        Err(CombineError::WrongPart)
    );
    assert_eq!(dispute.blame(&[]), Blame::Signers(set(&[2])));
    // A proof that fits the wrong part is about another message, and shows nothing of this one.
    let proof =
        dispute.cluster.shares[&2].proof(&dispute.cluster.state, dispute.signers, b"other", &mut random(9)).unwrap();
    dispute.proofs.insert(2, proof);
    assert_eq!(dispute.blame(&[]), Blame::Signers(set(&[2])));
}

#[test]
fn missing_proof_is_blamed_unlike_a_refusal() {
    let mut dispute = Dispute::new();
    assert_eq!(dispute.blame(&[]), Blame::Key);
    dispute.proofs.remove(&4);
    assert_eq!(dispute.blame(&[]), Blame::Signers(set(&[4])));
    assert_eq!(dispute.blame(&[4, 5]), Blame::Refused(set(&[4])));
    let others = dispute.proofs[&1].clone();
    dispute.proofs.insert(2, others);
    assert_eq!(dispute.blame(&[4]), Blame::Signers(set(&[2])));
}

#[test]
fn proof_for_other_shares_is_blamed() {
    let mut dispute = Dispute::new();
    // Another dealing of the same key: all is consistent but for the marks.
    let dealt = key(0).deal(members(3, 5), &mut random(77));
    let state = dealt.order.check(1).unwrap();
    let shares = warifu_threshold::rsa::Shares::from_packet(&state, 2, &dealt.packets[&2]).unwrap();
    dispute.parts.insert(2, shares.part(&state, dispute.signers, b"m").unwrap());
    dispute.proofs.insert(2, shares.proof(&state, dispute.signers, b"m", &mut random(1)).unwrap());
    assert_eq!(dispute.blame(&[]), Blame::Signers(set(&[2])));
}

#[test]
fn part_has_one_encoding_despite_its_negative() {
    let cluster = Cluster::import(key(0), members(2, 3), 1);
    let own = cluster.state.key();
    let part = cluster.shares[&1].part(&cluster.state, set(&[1, 2]), b"m").unwrap().encode();
    let [modulus, value] = [own.modulus(), part].map(|bytes| BoxedUint::from_be_slice_vartime(&bytes));
    assert!(PartialSignature::decode(own, &value.to_be_bytes()).is_ok());
    assert!(PartialSignature::decode(own, &modulus.wrapping_sub(&value).to_be_bytes()).is_err());
    assert!(
        PartialSignature::decode(own, &modulus.to_be_bytes()).is_err()
            && PartialSignature::decode(own, &[0; 256]).is_err()
    );
}

#[test]
fn encodings_round_trip() {
    let dispute = Dispute::new();
    let own = dispute.cluster.state.key();
    for (site, part) in &dispute.parts {
        let proof = &dispute.proofs[site];
        assert_eq!(PartialSignature::decode(own, &part.encode()).as_ref(), Ok(part));
        assert_eq!(Proof::decode(own, &proof.encode()).as_ref(), Ok(proof));
        let mut long = proof.encode();
        let answer = long.len() - 180;
        long[answer] = 0xff;
        assert!(Proof::decode(own, &long).is_err());
    }
}
