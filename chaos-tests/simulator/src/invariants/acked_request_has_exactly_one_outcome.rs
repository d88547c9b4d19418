//! The clients' oracle: the request under each request number of each session, its response, and the outcomes that are
//! unknown.
//!
//! No signature is given out that no client asked for. A request that is repeated gets the signature of the same bytes,
//! or of those with the certificate that the credential has by then. Of two documents under one number at most one is
//! signed, as long as the two signer sets have an honest node on one store in common. Nobody is told that a number is
//! used by another document when there never was another. And each request whose outcome was unknown when faults ended
//! has one once all is well.

use std::collections::{BTreeMap, BTreeSet};

use warifu_protocol::wire::SignWork;
use warifu_protocol::{CertificateHash, NodeId, RequestHash, SessionId, StoreId};

use super::{Ground, Invariant};
use crate::fact::{AskedFor, Fact, Released, asked_for};

#[derive(Debug, Default)]
pub(super) struct Promise {
    numbers: BTreeMap<(SessionId, u32), Number>,
    /// Requests whose outcome a client does not know.
    unknown: BTreeSet<AskedFor>,
    /// The same when faults ended.
    left: BTreeSet<AskedFor>,
    /// What nodes gave for a request.
    given: BTreeMap<AskedFor, Given>,
}

/// Shares for one request.
#[derive(Debug, Default)]
struct Given {
    signers: Signers,
    /// Those that they are under: each belongs to other bytes.
    certificates: BTreeSet<CertificateHash>,
}

/// Honest nodes that gave a share, and on which store.
type Signers = BTreeSet<(NodeId, StoreId)>;

/// What is known of one number.
#[derive(Debug, Default)]
struct Number {
    /// What was asked for under it, and whether by a client.
    asked: BTreeMap<RequestHash, bool>,
    /// What was given out under it, and the honest nodes that signed.
    signed: BTreeMap<RequestHash, (BTreeSet<Vec<u8>>, Signers)>,
}

impl Invariant for Promise {
    fn check(&mut self, fact: &Fact, ground: &Ground<'_>) -> Result<(), String> {
        match fact {
            Fact::Asked { request: (session, seq, hash), by_client } => {
                *self.numbers.entry((*session, *seq)).or_default().asked.entry(*hash).or_default() |= by_client;
            }
            Fact::ShareGiven(given) => {
                if let SignWork::Document { request, certificate } = &given.item.work {
                    let all = self.given.entry(asked_for(&request.request)).or_default();
                    all.certificates.insert(*certificate);
                    if !ground.suspects.contains(&given.site) {
                        all.signers.insert((given.site, given.store));
                    }
                }
            }
            Fact::Unanswered { request } => {
                self.unknown.insert(*request);
            }
            Fact::Signed(released) => return self.released(released),
            Fact::NotSigned { request: Some((session, seq, hash)), is_number_used, .. } => {
                self.settled((*session, *seq, *hash));
                let asked = self.numbers.get(&(*session, *seq)).map_or(0, |number| number.asked.len());
                if *is_number_used && asked <= 1 {
                    return Err(format!(
                        "number {seq} of session {session} is reported as used, but no other document was requested \
                         under it"
                    ));
                }
            }
            Fact::FaultsOff => self.left = std::mem::take(&mut self.unknown),
            Fact::Healed { .. } => {
                if let Some((session, seq, _)) = self.left.first() {
                    return Err(format!(
                        "the outcome of number {seq} of session {session} was unknown when faults ended, and still is"
                    ));
                }
            }
            _ => {}
        }
        Ok(())
    }
}

impl Promise {
    fn settled(&mut self, request: AskedFor) {
        self.unknown.remove(&request);
        self.left.remove(&request);
    }

    fn released(&mut self, released: &Released) -> Result<(), String> {
        let Some(request) = released.request else { return Ok(()) };
        self.settled(request);
        let (session, seq, hash) = request;
        let Some(number) = self.numbers.get_mut(&(session, seq)) else {
            return Err(format!("session {session} asked for no number {seq}"));
        };
        if number.asked.get(&hash) != Some(&true) {
            return Err(format!("nobody asked for this document under number {seq} of session {session}"));
        }
        let given = self.given.entry(request).or_default();
        let signers: Signers =
            given.signers.iter().filter(|(site, _)| released.signers.contains(site)).copied().collect();
        let mut others = number.signed.iter().filter(|(other, _)| **other != hash);
        if let Some((site, _)) = others.find_map(|(_, (_, before))| before.intersection(&signers).next()) {
            return Err(format!(
                "two documents are signed under number {seq} of session {session}, both by node {site}"
            ));
        }
        let (messages, all) = number.signed.entry(hash).or_default();
        all.extend(signers);
        messages.insert(released.message.0.clone());
        if messages.len() > given.certificates.len().max(1) {
            return Err(format!("one request under number {seq} of session {session} has {} outcomes", messages.len()));
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::super::testing::*;
    use super::*;
    use warifu_protocol::{DocumentDigest, Request};

    const REQUEST: AskedFor = (SessionId::new([1; 32]), 1, RequestHash::new([1; 32]));
    const SECOND: AskedFor = (SessionId::new([1; 32]), 1, RequestHash::new([2; 32]));

    fn check(facts: &[Fact]) -> Result<(), String> {
        check_all::<Promise>(facts)
    }

    const fn asked(request: AskedFor, by_client: bool) -> Fact {
        Fact::Asked { request, by_client }
    }

    fn outcome(request: AskedFor, message: &[u8]) -> Fact {
        let Fact::Signed(mut released) = signed(&[1, 2, 3]) else { unreachable!("that is what it makes") };
        (released.request, released.message.0) = (Some(request), message.to_vec());
        Fact::Signed(released)
    }

    fn not_signed(request: AskedFor, is_number_used: bool) -> Fact {
        Fact::NotSigned { request: Some(request), reason: String::new(), is_number_used }
    }

    /// The document of a node's share, and the share.
    fn share(site: u8, digest: u8, store: u8) -> (AskedFor, Fact) {
        let request = Request { digest: DocumentDigest::new([digest; 32]), ..request().request };
        let asked = asked_for(&request);
        let fact = given(site, 1, |given| {
            given.store = StoreId::new([store; 16]);
            request_of(given).request = request;
        });
        (asked, fact)
    }

    #[test]
    fn repeated_request_signs_same_bytes() {
        let again = |then| check(&[asked(REQUEST, true), outcome(REQUEST, b"a"), asked(REQUEST, true), then]);
        assert_eq!(again(outcome(REQUEST, b"a")), Ok(()));
        assert!(again(outcome(REQUEST, b"b")).is_err());
        assert!(again(not_signed(REQUEST, true)).is_err(), "an acknowledged request is told that its number is used");
        assert_eq!(again(not_signed(REQUEST, false)), Ok(()), "its session may be over");
    }

    #[test]
    fn repeated_request_has_one_outcome_per_certificate() {
        let under = |certificate: u8| {
            given(1, certificate, |given| {
                let SignWork::Document { certificate: named, .. } = &mut given.item.work else { return };
                *named = CertificateHash::new([certificate; 32]);
            })
        };
        let (request, _) = share(1, 2, 1);
        let twice =
            |second| [asked(request, true), under(2), outcome(request, b"a"), under(second), outcome(request, b"b")];
        assert!(check(&twice(2)).is_err());
        assert_eq!(check(&twice(3)), Ok(()), "it was renewed meanwhile");
        assert!(check(&[&twice(3)[..], &[outcome(request, b"c")]].concat()).is_err());
    }

    #[test]
    fn what_no_client_asked_for_is_not_given_out() {
        assert!(check(&[outcome(REQUEST, b"a")]).is_err());
        assert!(check(&[asked(SECOND, true), outcome(REQUEST, b"a")]).is_err());
        assert!(check(&[asked(REQUEST, false), outcome(REQUEST, b"a")]).is_err(), "the adversary alone asked");
    }

    #[test]
    fn a_number_is_used_by_another_document_only_if_there_is_one() {
        assert!(check(&[asked(REQUEST, true), not_signed(REQUEST, true)]).is_err());
        let beside = |by_client| check(&[asked(REQUEST, true), asked(SECOND, by_client), not_signed(REQUEST, true)]);
        assert_eq!(beside(true), Ok(()));
        assert_eq!(beside(false), Ok(()), "a thief's counts");
    }

    #[test]
    fn two_documents_under_one_number_are_breach() {
        let both = |(first, its_share): (AskedFor, Fact), (second, other_share): (AskedFor, Fact)| {
            let (its_outcome, other_outcome) = (outcome(first, b"a"), outcome(second, b"b"));
            check(&[asked(first, true), asked(second, true), its_share, its_outcome, other_share, other_outcome])
        };
        assert!(both(share(1, 1, 1), share(1, 2, 1)).is_err());
        assert_eq!(both(share(1, 1, 1), share(2, 2, 2)), Ok(()), "no node signed both");
        assert_eq!(both(share(1, 1, 1), share(1, 2, 7)), Ok(()), "the node was replaced meanwhile");
        assert_eq!(both(share(SUSPECT, 1, 1), share(SUSPECT, 2, 1)), Ok(()), "a liar signs everything");
    }

    #[test]
    fn an_outcome_that_nobody_ever_learns_is_a_breach() {
        let lost = [asked(REQUEST, true), Fact::Unanswered { request: REQUEST }, Fact::FaultsOff];
        let healed = [Fact::Healed { open_holds: Vec::new(), stores: Vec::new() }];
        let meanwhile = |facts: &[Fact]| check(&[&lost[..], facts, &healed[..]].concat());
        assert!(meanwhile(&[]).is_err());
        assert!(meanwhile(&[asked(SECOND, true), outcome(SECOND, b"b")]).is_err(), "another one's");
        assert_eq!(meanwhile(&[not_signed(REQUEST, false)]), Ok(()));
        assert_eq!(meanwhile(&[outcome(REQUEST, b"a")]), Ok(()));
    }
}
