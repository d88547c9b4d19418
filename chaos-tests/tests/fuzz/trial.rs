//! A [`World`] whose genesis and identifiers are those of the kept inputs, and which remembers its states.

use std::collections::BTreeMap;

use anyhow::{Context as _, bail};
use curve25519_dalek::{EdwardsPoint, Scalar};
use frost_ed25519::keys::repairable::repair_share_part1;
use frost_ed25519::keys::{IdentifierList, KeyPackage, SecretShare, dkg, split};
use frost_ed25519::{Ed25519Sha512, Identifier};
use rand_chacha::ChaCha20Rng;
use rand_core::{RngCore as _, SeedableRng as _};
use warifu_core::identity::NodeIdentity;
use warifu_core::registry::{CeremonyRecord, MemoryStore, Registry as _, RepairRecord};
use warifu_protocol::wire::Applied;
use warifu_protocol::{
    AnchorEntry, Blob, CeremonyConfirm, CeremonyId, Command, Consent, NodeId, NodeSigned, NodeStatement, OrderBody,
    OrderCommand, OrderId, RepairCommitments, Round1, Round2Hashes, Sha256,
};
use warifu_testkit::{HOUR, Officers, World, hashes_for, identity, make_legacy};
use warifu_threshold::ed25519::identifier;
use warifu_trial::pki::{TrialHpki, TrialJpki, Validity};

use super::cluster::NOW;
use super::corpus::{is_written_anew, kept};

const SITES: u8 = 5;
pub(crate) const THRESHOLD: u8 = 3;
/// Added to a site's number for the seed of the keys of its second store.
pub(crate) const SECOND_KEYS: u8 = 0xb0;

pub(crate) type Shares = BTreeMap<Identifier, SecretShare>;

/// An entry of the log, and what it was applied to.
pub(crate) struct Moment {
    pub(crate) index: u64,
    pub(crate) entry: Vec<u8>,
    pub(crate) before: MemoryStore,
}

pub(crate) struct Trial {
    pub(crate) world: World,
    /// In the order of their numbers.
    pub(crate) sites: Vec<NodeIdentity>,
    /// The latest entry of each kind.
    pub(crate) latest: BTreeMap<&'static str, Moment>,
    pub(crate) hpki: TrialHpki,
    pub(crate) jpki: TrialJpki,
    /// What identifiers and shares are drawn from: the same ones in every run.
    pub(crate) rng: ChaCha20Rng,
}

/// The CAs that the genesis pins: those of the run that wrote the corpus, whose certificates are kept, so that the
/// cluster is the one that kept inputs are for. They issue nothing any more: an RSA key cannot be drawn from a seed
/// here, and none is kept.
fn pinned(own: [AnchorEntry; 2]) -> anyhow::Result<Vec<AnchorEntry>> {
    if is_written_anew() {
        return Ok(own.into());
    }
    let kept_of = |(anchor, place): (AnchorEntry, usize)| {
        // They come first among the seeds.
        let path = kept("certificate").join(format!("seed-{place:02}"));
        let certificate = std::fs::read(&path).with_context(|| format!("cannot read {}", path.display()))?;
        Ok(AnchorEntry { certificate: Blob(certificate), ..anchor })
    };
    own.into_iter().zip(0..).map(kept_of).collect()
}

impl Trial {
    /// With nothing in its log, and new trial CAs that are still to be pinned. The cluster is the same in every run.
    pub(crate) fn found() -> anyhow::Result<Self> {
        let (hpki, jpki) = (TrialHpki::new(NOW)?, TrialJpki::new(NOW)?);
        let (mut world, anchors) = (World::founded(), pinned([hpki.anchor(), jpki.anchor()])?);
        world.officers = Officers::default();
        world.found_again(world.officers.found(|body| {
            make_legacy(body);
            body.anchors = anchors;
        }));
        let sites = (1..=SITES).map(|number| identity(world.cluster(), number)).collect();
        Ok(Self { world, sites, latest: BTreeMap::new(), hpki, jpki, rng: ChaCha20Rng::seed_from_u64(0) })
    }

    pub(crate) fn site_ids(&self) -> Vec<NodeId> {
        self.sites.iter().map(NodeIdentity::node).collect()
    }

    /// For certificates.
    pub(crate) const fn validity(&self) -> Validity {
        Validity { not_before: self.world.now.minus(HOUR), not_after: self.world.now.plus(1000 * HOUR) }
    }

    /// Brings a command into the log, which must take it.
    pub(crate) fn say(&mut self, command: Command) -> anyhow::Result<Applied> {
        let (kind, index) = (kind_of(&command), self.world.entries.len() as u64 + 1);
        let entry = self.world.entry(command);
        self.latest.insert(kind, Moment { index, entry: entry.clone(), before: self.world.store.clone() });
        self.world.apply_bytes(entry).verdict.outcome.with_context(|| format!("{kind} is refused"))
    }

    pub(crate) fn signed<T: NodeStatement>(&self, site: NodeId, body: T) -> anyhow::Result<NodeSigned<T>> {
        Ok(self.sites.iter().find(|identity| identity.node() == site).context("no such site")?.sign(body))
    }

    /// A site says something.
    pub(crate) fn testify<T: NodeStatement>(
        &mut self,
        site: NodeId,
        body: T,
        command: fn(NodeSigned<T>) -> Command,
    ) -> anyhow::Result<Applied> {
        let signed = self.signed(site, body)?;
        self.say(command(signed))
    }

    /// Officers order something, with the approvals and consents that it needs.
    pub(crate) fn order(&mut self, order: OrderCommand) -> anyhow::Result<Applied> {
        let mut id = [0; OrderId::LEN];
        self.rng.fill_bytes(&mut id);
        let body = OrderBody { id: OrderId::new(id), ..self.world.order_body(order) };
        if body.command.replaces_store() {
            for site in self.site_ids().into_iter().take(THRESHOLD.into()) {
                self.testify(site, Consent { order: body.digest() }, Command::ReplacementConsented)?;
            }
        }
        self.say(Command::Order(self.world.officers.approve(body, &[1, 2, 3])))
    }

    /// An order that begins a ceremony.
    pub(crate) fn begin(&mut self, order: OrderCommand) -> anyhow::Result<CeremonyId> {
        ceremony_of(self.order(order)?)
    }

    /// Round 1 of a ceremony of one credential.
    pub(crate) fn broadcast(&mut self, ceremony: CeremonyId) -> anyhow::Result<CeremonyRecord> {
        let record = self.world.store.ceremony(ceremony)?.context("a ceremony")?;
        let count = u16::try_from(record.participants.len())?;
        for site in &record.participants {
            let (_, package) = dkg::part1(identifier(*site), count, THRESHOLD.into(), &mut self.rng)?;
            let packages = vec![Blob(package.serialize()?)];
            self.testify(*site, Round1 { ceremony, attempt: record.attempt, packages }, Command::CeremonyRound1)?;
        }
        Ok(record)
    }

    /// Takes a ceremony to its end. The shares are a dealer's, which the registry cannot tell from those of a real run.
    pub(crate) fn finish(&mut self, ceremony: CeremonyId, key: &frost_ed25519::SigningKey) -> anyhow::Result<Shares> {
        let CeremonyRecord { attempt, participants, .. } = self.broadcast(ceremony)?;
        for site in &participants {
            let hashes = hashes_for(&participants, *site);
            self.testify(*site, Round2Hashes { ceremony, attempt, hashes }, Command::CeremonyRound2Hash)?;
        }
        let identifiers: Vec<Identifier> = participants.iter().map(|site| identifier(*site)).collect();
        let count = u16::try_from(participants.len())?;
        let (shares, package) =
            split(key, count, THRESHOLD.into(), IdentifierList::Custom(&identifiers), &mut self.rng)?;
        let public_key_packages = vec![Blob(package.serialize()?)];
        let confirm = CeremonyConfirm { ceremony, attempt, transcript: Sha256::new([0x7a; 32]), public_key_packages };
        for site in participants {
            self.testify(site, confirm.clone(), Command::CeremonyConfirm)?;
        }
        Ok(shares)
    }

    /// All helpers of a repair commit to their parts.
    pub(crate) fn help(&mut self, ceremony: CeremonyId, shares: &Shares) -> anyhow::Result<RepairRecord> {
        let record = self.world.store.repair(ceremony)?.context("a repair")?;
        let helpers: Vec<Identifier> = record.helpers.iter().map(|helper| identifier(*helper)).collect();
        for helper in &record.helpers {
            let share = KeyPackage::try_from(shares.get(&identifier(*helper)).context("a share")?.clone())?;
            let deltas =
                repair_share_part1::<Ed25519Sha512, _>(&helpers, &share, &mut self.rng, identifier(record.receiver))?;
            let points = helpers.iter().map(|to| {
                let delta =
                    deltas.get(to).and_then(|delta| <[u8; 32]>::try_from(delta.serialize()).ok()).context("a delta")?;
                Ok(EdwardsPoint::mul_base(&Scalar::from_bytes_mod_order(delta)).compress().0)
            });
            let commitments = vec![points.collect::<anyhow::Result<_>>()?];
            let said = RepairCommitments { ceremony, attempt: record.attempt, commitments };
            self.testify(*helper, said, Command::RepairCommitted)?;
        }
        Ok(record)
    }
}

pub(crate) fn ceremony_of(applied: Applied) -> anyhow::Result<CeremonyId> {
    match applied {
        Applied::CeremonyStarted(id) => Ok(id),
        other => bail!("no ceremony but {other:?}"),
    }
}

/// A stop with a reason has the kind of one without, and must not take its place among the seeds.
pub(crate) fn kind_of(command: &Command) -> &'static str {
    let has_reason = matches!(command, Command::Order(order) if order.body.command.stop_reason().is_some());
    if has_reason { "stop-with-reason" } else { command.kind() }
}
