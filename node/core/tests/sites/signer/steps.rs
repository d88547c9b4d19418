//! Five sites with one physician's Ed25519 key and open session, and the items that they are asked to sign.

use std::sync::LazyLock;

use warifu_core::signer::{CheckContext, CheckError, CheckedWork, MonotonicMillis, check};
use warifu_protocol::wire::{FreshCommitments, SignAnswer, SignItem, SignWork, SignerCommitments};
use warifu_protocol::{
    CredentialId, DocumentDigest, DocumentKind, Epoch, Request, SessionId, SignedRequest, SubjectFields,
};
use warifu_testkit::sites::Sites;
use warifu_testkit::{Card, Holder, NOW, World, node, session_key};

pub(super) const MONOTONIC: MonotonicMillis = MonotonicMillis(77);
pub(super) const CREDENTIAL: CredentialId = CredentialId::new([0xcd; 16]);

static READY: LazyLock<(Sites, SessionId)> = LazyLock::new(|| {
    let mut all = Sites::of(World::equipped());
    let subject = SubjectFields::new("JP", None, "Taro Shinryo", "HPKI-1").unwrap();
    let card = Card::p384(&all.world.card_ca, 1001, |_| {});
    let holder = Holder { credential: CREDENTIAL, subject, role: "Medical Doctor", card, serial: 2001 };
    all.generate_ed25519_as_if(holder.enrolment());
    all.world.must_order(all.world.installation(&holder, |_| {}));
    all.world.must_order(holder.card.binding(all.world.cluster(), CREDENTIAL, None));
    let session = all.world.must_open(CREDENTIAL, &holder.card);
    (all, session)
});

/// The sites, and an item that they would sign.
pub(super) fn ready() -> (Sites, SignItem) {
    let all = READY.0.copy();
    let item = item(&all, request(|_| {}));
    (all, item)
}

pub(super) fn session() -> SessionId {
    READY.1
}

pub(super) fn request(change: impl FnOnce(&mut Request)) -> SignedRequest {
    let mut request = Request {
        session: session(),
        seq: 1,
        kind: DocumentKind::Prescription,
        document_id: "doc-1".parse().unwrap(),
        digest: DocumentDigest::new([0xdd; 32]),
        signing_time: NOW,
    };
    change(&mut request);
    SignedRequest { signature: session_key().sign(&request.message()), request }
}

/// Fresh commitments of these nodes.
pub(super) fn signers(all: &Sites, numbers: &[u8]) -> Vec<SignerCommitments> {
    let commit = |number: &u8| {
        let FreshCommitments { nonce, commitments } = all.sites[number].commitments(1, MONOTONIC).remove(0);
        SignerCommitments { node: node(*number), nonce, commitments }
    };
    numbers.iter().map(commit).collect()
}

/// An item for nodes 1, 3 and 4.
pub(super) fn item(all: &Sites, request: SignedRequest) -> SignItem {
    let certificate = all.world.credential(CREDENTIAL).certificate.unwrap().hash;
    SignItem { work: SignWork::Document { request, certificate }, epoch: Epoch(1), signers: signers(all, &[1, 3, 4]) }
}

pub(super) fn check_at(all: &Sites, number: u8, item: &SignItem) -> Result<CheckedWork, CheckError> {
    check(&all.world.store, &CheckContext::read(&all.world.store, node(number), NOW)?, item)
}

pub(super) fn share(all: &Sites, number: u8, item: &SignItem) -> SignAnswer {
    all.sign(number, vec![item.clone()], NOW, MONOTONIC).remove(0)
}
