//! A share fits the bytes that follow from the request and applied state, and no others. It is of the key that was
//! in use at that node, unless it is for the CSR of a next key.
//!
//! The bytes are rendered here once more. A signature share is checked against the node's public share, and a part of
//! an RSA signature is computed anew with the shares that the node has stored; proofs are given for nothing else than
//! parts.

use std::collections::{BTreeMap, VecDeque};

use frost_ed25519::keys::PublicKeyPackage;
use frost_ed25519::round1::SigningCommitments;
use frost_ed25519::round2::SignatureShare;
use frost_ed25519::{Ed25519Sha512, Identifier, SigningPackage};
use warifu_core::registry::{CredentialRecord, KeyReads as _, Registry as _};
use warifu_pki::render_csr;
use warifu_prescription::{SignatureFields, render_with};
use warifu_protocol::canonical::sha256;
use warifu_protocol::wire::{SignWork, SignerCommitments};
use warifu_protocol::{Blob, CertificateHash, Command, CredentialId, Epoch, NodeId, OrderCommand, Request};
use warifu_threshold::ed25519::{Commitments, identifier};
use warifu_threshold::rsa::{KeyState, Shares, SiteSet};

use super::{Ground, Invariant};
use crate::cost::{self, Of};
use crate::fact::{Contribution, Fact, ShareGiven, Unshown};

#[derive(Debug, Default)]
pub(super) struct Promise {
    /// The certificates of each credential, with the index of the entry that installed each, in order: a node may not
    /// have the latest yet.
    certificates: BTreeMap<CredentialId, Vec<(u64, Blob)>>,
    known: Known,
    /// What each node has stored of RSA keys.
    rsa: BTreeMap<(NodeId, CredentialId, Epoch), Vec<u8>>,
}

/// Sets of signers that are remembered: more than are asked at the same time.
const SETS_MAX: usize = 32;

/// Points that were read. t shares have their signers' commitments in common, and all of a credential its public
/// shares; reading them takes longer than the check of a share.
#[derive(Debug, Default)]
struct Known {
    keys: BTreeMap<CredentialId, (Blob, PublicKeyPackage)>,
    sets: VecDeque<(Vec<SignerCommitments>, BTreeMap<Identifier, SigningCommitments>)>,
}

impl Invariant for Promise {
    fn check(&mut self, fact: &Fact, ground: &Ground<'_>) -> Result<(), String> {
        if let Fact::Committed { index, refused: None, command: Unshown(Some(command)), .. } = fact {
            self.note_certificate(*index, command, ground);
        }
        if let Fact::Recovered(inherited) = fact {
            for (id, record) in ground.keys {
                let installed = record.certificate.iter().map(|certificate| (inherited.index, certificate.der.clone()));
                let credential = ground.truth.owner_of_key(*id).map_err(|error| error.to_string())?;
                self.certificates.entry(credential).or_default().extend(installed);
            }
        }
        if let Fact::RsaSharesStored { site, credential, epoch, record } = fact {
            self.rsa.insert((*site, *credential, *epoch), record.0.clone());
        }
        let Fact::ShareGiven(given) = fact else { return Ok(()) };
        if ground.suspects.contains(&given.site) {
            return Ok(());
        }
        let found = self.fits(given, ground);
        found.map_err(|reason| format!("node {} gave a share that it must not give: {reason}", given.site))
    }
}

impl Promise {
    /// Remembers the certificate that an entry installs: an order's, or the one that a dealt key comes into use with.
    fn note_certificate(&mut self, index: u64, command: &Command, ground: &Ground<'_>) {
        let installed = match command {
            Command::Order(order) => match &order.body.command {
                OrderCommand::InstallCertificate { credential, certificate, .. }
                | OrderCommand::SwitchKey { credential, certificate, .. } => Some((*credential, certificate.clone())),
                _ => None,
            },
            Command::KeyTested(tested) => {
                let record = ground.truth.credential(tested.credential).ok().flatten();
                record.and_then(|record| Some((tested.credential, record.certificate?.der)))
            }
            _ => None,
        };
        if let Some((credential, certificate)) = installed {
            self.certificates.entry(credential).or_default().push((index, certificate));
        }
    }

    fn fits(&mut self, given: &ShareGiven, ground: &Ground<'_>) -> Result<(), String> {
        let state = ground.truth;
        let unreadable = |error: warifu_core::registry::StateStoreError| error.to_string();
        let (credential, record, message): (CredentialId, CredentialRecord, Vec<u8>) = match &given.item.work {
            SignWork::Csr { credential }
            | SignWork::CsrAt { credential, .. }
            | SignWork::NextCsr { credential, .. } => {
                let handle = ground.key_for(given, *credential);
                let record = state.key_record(handle).map_err(unreadable)?.ok_or("of an unknown credential")?;
                let key = record.key.as_ref().ok_or("of a credential without a key")?.public_key();
                let message = render_csr(&record.subject, &key).info;
                (handle, record, message)
            }
            SignWork::KeyTest { credential } => {
                let in_use = state.key_record(*credential).map_err(unreadable)?.and_then(|record| record.key);
                let dealt = state.key_being_dealt(*credential).map_err(unreadable)?.map(|dealt| dealt.key());
                let key = in_use.or(dealt).and_then(|key| key.rsa()).ok_or("of a key that is not dealt")?;
                if key.epoch() > given.item.epoch.0 {
                    // The key was refreshed since, and its first public state is not kept.
                    return Ok(());
                }
                return self.fits_rsa(given, *credential, &key, key.test_line().as_bytes());
            }
            SignWork::Proof(_) => return Err("for the proof of a proof".to_owned()),
            SignWork::Document { request, certificate } => {
                let body = &request.request;
                let session = state.session(body.session).map_err(unreadable)?.ok_or("of an unknown session")?;
                let key = &session.statement.session_key;
                cost::of(Of::Signatures, || key.verify(&body.message(), request.signature.as_slice()))
                    .map_err(|_| "of a request that the session key has not signed")?;
                let credential = session.statement.credential;
                let handle = ground.key_for(given, credential);
                let record = state.key_record(handle).map_err(unreadable)?.ok_or("of an unknown credential")?;
                let is_named = |der: &&Blob| CertificateHash::new(sha256(der.as_slice())) == *certificate;
                let der = self.certificate_at(credential, given.checked.applied).filter(is_named);
                let der = der.ok_or("with another certificate")?;
                let suite = record.key.as_ref().ok_or("of a credential without a key")?.suite();
                let rendered = render_with(&fields(body, der), suite).map_err(|error| error.to_string())?;
                (handle, record, rendered.signed_info)
            }
        };
        if given.item.epoch != record.epoch {
            // Of the epoch before, whose public shares are not kept.
            return Ok(());
        }
        let package = record.key.as_ref().ok_or("of a credential without a key")?;
        if let Some(key) = package.rsa() {
            return self.fits_rsa(given, credential, &key, &message);
        }
        cost::of(Of::Threshold, || self.known.verify(given, credential, &package.public_key_package, &message))
    }

    /// Whether a part is the one that the node's shares give for this message.
    fn fits_rsa(
        &self,
        given: &ShareGiven,
        credential: CredentialId,
        key: &KeyState,
        message: &[u8],
    ) -> Result<(), String> {
        let part = match &given.share {
            Contribution::Part(part) => part,
            Contribution::Proof(_) => return Ok(()),
            Contribution::Share(_) => return Err("of another suite than the key".to_owned()),
        };
        let stored =
            self.rsa.get(&(given.site, credential, given.item.epoch)).ok_or("of a key of which it has no shares")?;
        let shares = Shares::decode(stored).map_err(|error| error.to_string())?;
        let signers: Vec<u8> = given.item.signers.iter().map(|signer| signer.node.get()).collect();
        let signers = SiteSet::new(&signers).map_err(|error| error.to_string())?;
        let due = cost::of(Of::Threshold, || shares.part(key, signers, message)).map_err(|error| error.to_string())?;
        if due.encode() == part.as_slice() {
            Ok(())
        } else {
            Err("for other bytes than those that follow from the request".to_owned())
        }
    }

    /// The certificate that who has applied so much knows of the credential.
    fn certificate_at(&self, credential: CredentialId, applied: u64) -> Option<&Blob> {
        let installed = self.certificates.get(&credential)?;
        installed.iter().rev().find(|(index, _)| *index <= applied).map(|(_, der)| der)
    }
}

/// What the bytes of a document's signature are rendered from.
fn fields<'a>(request: &Request, certificate: &'a Blob) -> SignatureFields<'a> {
    let Request { kind, digest: document, signing_time, .. } = *request;
    SignatureFields { kind, request: request.hash(), document, signing_time, certificate: certificate.as_slice() }
}

impl Known {
    /// Whether the share is one of the node for this message.
    fn verify(
        &mut self,
        given: &ShareGiven,
        credential: CredentialId,
        package: &Blob,
        message: &[u8],
    ) -> Result<(), String> {
        let commitments = self.commitments(&given.item.signers).map_err(|error| error.to_string())?;
        let package = self.key(credential, package).map_err(|error| error.to_string())?;
        let own = identifier(given.site);
        let verifying = package.verifying_shares().get(&own).ok_or("of a key of which it has no public share")?;
        let Contribution::Share(share) = &given.share else { return Err("of another suite than the key".to_owned()) };
        let share = SignatureShare::deserialize(share).map_err(|error| error.to_string())?;
        let signing = SigningPackage::new(commitments, message);
        frost_core::verify_signature_share::<Ed25519Sha512>(own, verifying, &share, &signing, package.verifying_key())
            .map_err(|_| "for other bytes than those that follow from the request".to_owned())
    }

    fn key(&mut self, credential: CredentialId, package: &Blob) -> Result<&PublicKeyPackage, frost_ed25519::Error> {
        if self.keys.get(&credential).is_none_or(|(bytes, _)| bytes != package) {
            let read = PublicKeyPackage::deserialize(package.as_slice())?;
            self.keys.insert(credential, (package.clone(), read));
        }
        Ok(&self.keys[&credential].1)
    }

    fn commitments(
        &mut self,
        signers: &[SignerCommitments],
    ) -> Result<BTreeMap<Identifier, SigningCommitments>, frost_ed25519::Error> {
        if let Some((_, read)) = self.sets.iter().find(|(known, _)| known == signers) {
            return Ok(read.clone());
        }
        let read = |signer: &SignerCommitments| {
            let bytes = Commitments::without_witnesses(signer.commitments.as_slice());
            Ok((identifier(signer.node), SigningCommitments::deserialize(bytes)?))
        };
        let read: BTreeMap<_, _> = signers.iter().map(read).collect::<Result<_, frost_ed25519::Error>>()?;
        if self.sets.len() == SETS_MAX {
            self.sets.pop_front();
        }
        self.sets.push_back((signers.to_vec(), read.clone()));
        Ok(read)
    }
}

#[cfg(test)]
mod tests {
    use super::super::testing::*;
    use super::super::testing_rsa::RsaDealt;
    use super::*;
    use warifu_core::registry::{MemoryStore, SessionRecord, encode, key, table};
    use warifu_prescription::render;

    fn check(truth: &MemoryStore, fact: &Fact) -> Result<(), String> {
        let installed = truth.credential(CREDENTIAL).expect("a map in memory").and_then(|record| record.certificate);
        let certificates = installed.map(|certificate| (CREDENTIAL, vec![(0, certificate.der)])).into_iter().collect();
        Promise { certificates, ..Default::default() }.check(fact, &ground(truth))
    }

    /// Of node 1, for a certificate request, when `message` was signed.
    fn csr_share(dealt: &Dealt, message: &[u8]) -> ShareGiven {
        let gathered = dealt.sign(message);
        let Fact::ShareGiven(share) = given(1, 1, |given| {
            given.item.work = SignWork::Csr { credential: CREDENTIAL };
            given.item.signers = gathered.signers;
            given.share = Contribution::Share(gathered.shares[&node(1)]);
        }) else {
            unreachable!("that is what it makes")
        };
        *share
    }

    fn fact(share: ShareGiven) -> Fact {
        Fact::ShareGiven(Box::new(share))
    }

    #[test]
    fn a_share_for_bytes_that_do_not_follow_from_the_state_is_a_breach() {
        assert!(check_all::<Promise>(&[given(1, 1, |_| {})]).is_err(), "the state knows no such credential");
        assert_eq!(check_all::<Promise>(&[given(SUSPECT, 1, |_| {})]), Ok(()), "a liar's is checked by others");
    }

    #[test]
    fn a_site_knows_the_certificate_of_the_entries_that_it_has_applied() {
        let (first, second) = (Blob(vec![1]), Blob(vec![2]));
        let certificates = BTreeMap::from([(CREDENTIAL, vec![(5, first.clone()), (8, second.clone())])]);
        let invariant = Promise { certificates, ..Default::default() };
        let known = [4, 5, 7, 8, 9].map(|applied| invariant.certificate_at(CREDENTIAL, applied));
        assert_eq!(known, [None, Some(&first), Some(&first), Some(&second), Some(&second)]);
    }

    #[test]
    fn share_over_unrendered_bytes_is_breach() {
        let dealt = Dealt::new();
        let truth = with_credential(|record| record.key = Some(dealt.key()));
        let record = truth.credential(CREDENTIAL).expect("a map in memory").expect("the credential");
        let mut message = render_csr(&record.subject, &dealt.key().public_key()).info;
        let good = csr_share(&dealt, &message);
        // One for all: what it has read of the first share must not pass for what another one is over.
        let mut invariant = Promise::default();
        let mut check = |truth: &MemoryStore, fact: &Fact| invariant.check(fact, &ground(truth));
        assert_eq!(check(&truth, &fact(good.clone())), Ok(()));
        let mut changed = good.clone();
        let Contribution::Share(share) = &mut changed.share else { unreachable!("that is what it makes") };
        share[0] ^= 1;
        assert!(check(&truth, &fact(changed)).is_err(), "a bit of the share");
        let mut of_another = good;
        of_another.share = Contribution::Share(dealt.sign(&message).shares[&node(2)]);
        assert!(check(&truth, &fact(of_another)).is_err(), "another node's");
        *message.last_mut().expect("bytes") ^= 1;
        assert!(check(&truth, &fact(csr_share(&dealt, &message))).is_err(), "a bit of the message");
        let another = Dealt::drawn(2);
        let truth = with_credential(|record| record.key = Some(another.key()));
        let message = render_csr(&record.subject, &another.key().public_key()).info;
        let share = fact(csr_share(&another, &message));
        assert_eq!(check(&truth, &share), Ok(()), "of the key that the credential has by now");
    }

    #[test]
    fn part_with_wrong_bytes_site_or_shares_is_breach() {
        let rsa = RsaDealt::get();
        let truth = with_credential(|record| record.key = Some(rsa.key()));
        let record = truth.credential(CREDENTIAL).expect("a map in memory").expect("the credential");
        let message = render_csr(&record.subject, &rsa.key().public_key()).info;
        let part = |site: u8, message: &[u8]| {
            given(1, 1, |given| {
                given.item.work = SignWork::Csr { credential: CREDENTIAL };
                given.item.signers = signers(&[1, 2, 3]);
                given.share = Contribution::Part(rsa.part(site, message).into());
            })
        };
        let stored = |site| rsa_stored(site, rsa.record(site));
        let check = |facts: &[Fact]| check_in::<Promise>(&truth, facts);
        assert_eq!(check(&[stored(1), part(1, &message)]), Ok(()));
        assert!(check(&[stored(1), part(1, MESSAGE)]).is_err());
        assert!(check(&[stored(1), part(2, &message)]).is_err());
        assert!(check(&[stored(2), part(1, &message)]).is_err());
    }

    #[test]
    fn a_share_of_a_document_is_good_for_the_bytes_of_its_own_request_alone() {
        let dealt = Dealt::new();
        let mut truth = with_session();
        let mut record = truth.credential(CREDENTIAL).expect("a map in memory").expect("the credential");
        record.key = Some(dealt.key());
        truth.0.insert(key(table::CREDENTIAL, &[CREDENTIAL.as_ref()]), encode(&record));
        let der = record.certificate.expect("it has one").der;
        let share = |change: &dyn Fn(&mut Vec<u8>)| {
            in_session(1, |given| {
                let SignWork::Document { request, certificate } = &mut given.item.work else { return };
                *certificate = CertificateHash::new(sha256(der.as_slice()));
                let mut message = render(&fields(&request.request, &der)).expect("it can be rendered").signed_info;
                change(&mut message);
                let gathered = dealt.sign(&message);
                given.item.signers = gathered.signers;
                given.share = Contribution::Share(gathered.shares[&node(1)]);
            })
        };
        let good = share(&|_| {});
        assert_eq!(check(&truth, &good), Ok(()));
        assert!(check(&truth, &share(&|message| message[0] ^= 1)).is_err(), "other bytes");
        let Fact::ShareGiven(mut unsigned) = good.clone() else { unreachable!("that is what it makes") };
        request_of(&mut unsigned).signature.0[0] ^= 1;
        assert!(check(&truth, &fact(*unsigned)).is_err(), "the session key has not signed the request");
        let session = truth.session(session_id()).expect("a map in memory").expect("the session");
        let (mut other, credential) = (session.statement.clone(), CredentialId::new([0xdd; 16]));
        other.credential = credential;
        let record = SessionRecord { statement: other, ..session };
        truth.0.insert(key(table::SESSION, &[session_id().as_ref()]), encode(&record));
        assert!(check(&truth, &good).is_err(), "another credential's session");
    }
}
