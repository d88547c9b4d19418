//! A compromised coordinator, which withholds commitments and signature shares and aggregates them later.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context as _, bail};
use aws_lc_rs::signature::{RSA_PKCS1_2048_8192_SHA256, RsaPublicKeyComponents};
use frost_ed25519::keys::PublicKeyPackage;
use frost_ed25519::round1::SigningCommitments;
use frost_ed25519::{Identifier, SigningPackage, round2};
use warifu_api::CredentialView;
use warifu_prescription::{SignatureFields, render_with};
use warifu_protocol::canonical::sha256;
use warifu_protocol::transport::{PeerClient, PeerEntry, PeerId, PeerRoster, Role, TlsIdentity};
use warifu_protocol::wire::{
    NodeStatus, OrderCall, OrderReply, SignAnswer, SignCall, SignItem, SignReply, SignWork, SignerCommitments,
};
use warifu_protocol::{Blob, CertificateHash, NodeId, NonceId, SignedRequest};
use warifu_threshold::GroupKey;
use warifu_threshold::ed25519::Commitments;
use warifu_threshold::rsa::{Gathering, KeyState, PartialSignature, SiteSet};
use warifu_trial::cluster::LocalCluster;

/// Time for one call: a node that is not cut off answers in a fraction of it.
const CALL: Duration = Duration::from_secs(5);

/// The identity of a real coordinator in the wrong hands. It calls nodes at their own addresses.
pub(crate) struct RogueCoordinator {
    client: PeerClient,
    /// The public half of the key.
    material: Vec<u8>,
    rsa: Option<KeyState>,
    certificate: Vec<u8>,
    view: CredentialView,
}

/// One signature begun: what its signers were asked, and what came of it.
pub(crate) struct Begun {
    item: SignItem,
    message: Vec<u8>,
    shares: BTreeMap<NodeId, Vec<u8>>,
    /// The last response of each signer that returned no share.
    pub(crate) said: BTreeMap<NodeId, SignAnswer>,
}

impl RogueCoordinator {
    /// Takes the identity of the coordinator at this place, to have documents of this credential signed.
    pub(crate) fn take_over(cluster: &LocalCluster, coordinator: usize, view: CredentialView) -> anyhow::Result<Self> {
        let directory = cluster.coordinator_directory(coordinator).context("a coordinator")?;
        let tls = TlsIdentity::load(&directory.join("identity.pem"), &directory.join("identity.key"))?;
        let entries = cluster.genesis().body().nodes.iter();
        let entries = entries
            .map(|node| (PeerId::Node(node.id), PeerEntry { spki: node.tls_spki, address: node.address.clone() }));
        let client = PeerClient::new(&tls, Arc::new(PeerRoster::new(cluster.genesis().cluster(), entries.collect())))?;
        let material = view.public_key_package.clone().context("a key")?.0;
        let certificate = view.certificate.as_ref().context("a certificate")?.as_slice().to_vec();
        Ok(Self { client, rsa: KeyState::decode(&material).ok(), material, certificate, view })
    }

    /// Has these nodes make nonces for one document, and asks nobody for a share yet.
    pub(crate) async fn begin(&self, request: &SignedRequest, signers: &[NodeId]) -> anyhow::Result<Begun> {
        let mut all = Vec::new();
        for node in signers {
            if self.rsa.is_some() {
                all.push(SignerCommitments {
                    node: *node,
                    nonce: NonceId::new([0; 16]),
                    commitments: Blob(Vec::new()),
                });
                continue;
            }
            let reply = self.call(*node, &SignCall::Commitments { count: 1 }).await?;
            let fresh = reply.commitments.into_iter().next().context("no commitments")?;
            all.push(SignerCommitments { node: *node, nonce: fresh.nonce, commitments: fresh.commitments });
        }
        let asked = &request.request;
        let fields = SignatureFields {
            kind: asked.kind,
            request: asked.hash(),
            document: asked.digest,
            signing_time: asked.signing_time,
            certificate: &self.certificate,
        };
        let work = SignWork::Document {
            request: request.clone(),
            certificate: CertificateHash::new(sha256(&self.certificate)),
        };
        let item = SignItem { work, epoch: self.view.epoch, signers: all };
        let suite = GroupKey::decode(&self.material)?.suite();
        let message = render_with(&fields, suite)?.signed_info;
        Ok(Begun { item, message, shares: BTreeMap::new(), said: BTreeMap::new() })
    }

    /// Asks those of the signers for their shares that have not given one.
    pub(crate) async fn ask(&self, begun: &mut Begun, nodes: &[NodeId]) {
        for node in nodes.iter().filter(|node| begun.item.signers.iter().any(|signer| signer.node == **node)) {
            if begun.shares.contains_key(node) {
                continue;
            }
            let reply = self.call(*node, &SignCall::SignBatch { items: vec![begun.item.clone()], refill: 0 }).await;
            match reply.ok().and_then(|reply| reply.answers.into_iter().next()) {
                Some(SignAnswer::CommittedShare { share, .. }) => {
                    begun.said.remove(node);
                    begun.shares.insert(*node, share.to_vec());
                }
                Some(SignAnswer::Part(part)) => {
                    begun.said.remove(node);
                    begun.shares.insert(*node, part.0);
                }
                Some(other) => {
                    begun.said.insert(*node, other);
                }
                None => {}
            }
        }
    }

    /// The signature, if every signer has given its share. Whether it verifies is checked by another library than made
    /// it.
    pub(crate) fn finish(&self, begun: &Begun) -> anyhow::Result<Option<Vec<u8>>> {
        let signers: BTreeSet<NodeId> = begun.item.signers.iter().map(|signer| signer.node).collect();
        if !signers.iter().all(|node| begun.shares.contains_key(node)) {
            return Ok(None);
        }
        if let Some(state) = &self.rsa {
            let sites = signers.iter().fold(SiteSet::EMPTY, |set, node| set.with(node.get()));
            let mut gathering = Gathering::new(state, sites, &begun.message)?;
            for (node, part) in &begun.shares {
                gathering.take(node.get(), PartialSignature::decode(state.key(), part)?)?;
            }
            let (signature, key) =
                (gathering.signature()?, RsaPublicKeyComponents { n: state.key().modulus(), e: vec![1, 0, 1] });
            key.verify(&RSA_PKCS1_2048_8192_SHA256, &begun.message, &signature)?;
            return Ok(Some(signature));
        }
        let package = PublicKeyPackage::deserialize(&self.material)?;
        let identifier = |node: NodeId| Identifier::try_from(u16::from(node.get()));
        let (mut commitments, mut shares) = (BTreeMap::new(), BTreeMap::new());
        for signer in &begun.item.signers {
            commitments.insert(
                identifier(signer.node)?,
                SigningCommitments::deserialize(Commitments::without_witnesses(signer.commitments.as_slice()))?,
            );
            shares.insert(identifier(signer.node)?, round2::SignatureShare::deserialize(&begun.shares[&signer.node])?);
        }
        let signature = frost_ed25519::aggregate(&SigningPackage::new(commitments, &begun.message), &shares, &package)?;
        let signature: [u8; 64] = signature.serialize()?.try_into().map_err(|_| anyhow::anyhow!("64 bytes"))?;
        let key: [u8; 32] = package.verifying_key().serialize()?.try_into().map_err(|_| anyhow::anyhow!("32 bytes"))?;
        ed25519_dalek::VerifyingKey::from_bytes(&key)?
            .verify_strict(&begun.message, &ed25519_dalek::Signature::from_bytes(&signature))
            .context("shares of honest nodes make a signature")?;
        Ok(Some(signature.to_vec()))
    }

    /// Returns a node's status.
    pub(crate) async fn status(&self, node: NodeId) -> anyhow::Result<NodeStatus> {
        let reply = self.client.call(node, Role::Order, &postcard::to_vec(&OrderCall::Status)?, CALL).await?;
        match postcard::from_bytes(&reply)? {
            OrderReply::Status(status) => Ok(*status),
            other => bail!("not a status: {other:?}"),
        }
    }

    async fn call(&self, node: NodeId, call: &SignCall) -> anyhow::Result<SignReply> {
        let reply = self.client.call(node, Role::Sign, &postcard::to_vec(call)?, CALL).await?;
        Ok(postcard::from_bytes(&reply)?)
    }
}
