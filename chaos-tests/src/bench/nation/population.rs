//! Many holders and facilities, written into the stores of stopped nodes.
//!
//! Each holder has the key, certificate, history and shares of one of the imported originals, under an identifier and names
//! of her own. All have the same card, and all terminals have the same key. No node caches by any of these.

use std::collections::BTreeMap;
use std::fs;

use anyhow::{Context as _, ensure};
use ed25519_dalek::SigningKey;
use rand_core::OsRng;
use tokio::task::block_in_place;
use warifu_client::clock::now;
use warifu_core::registry::{
    CredentialRecord, FacilityRecord, Registry as _, StateStore as _, TerminalRecord, encode, key, table,
};
use warifu_node::disk::config::RaftSection;
use warifu_node::replicated::state::StateView;
use warifu_pki::CertificateSerial;
use warifu_protocol::canonical::sha256;
use warifu_protocol::limits::SESSION_SIGNATURES_MAX;
use warifu_protocol::wire::CredentialState;
use warifu_protocol::{
    ClusterId, CredentialId, Name, NodeId, ObjectVersion, SessionOpening, Statement, SubjectFields, TerminalId,
};
use warifu_testkit::{Card, DAY, TestSigner, name, statement};
use warifu_trial::cluster::LocalCluster;
use warifu_trial::pki::Validity;

use super::names::names;
use super::sites;
use crate::bench::copies::{Pairs, add_pairs, open_local};
use crate::bench::{Bench, PROGRESS};
use crate::fixture::{Fixture, new_holder};
use crate::nodes::founders;
use crate::site::import_rsa_keys;

/// Japan has 800,000 holders and 200,000 facilities.
const HOLDERS_PER_FACILITY: u32 = 4;
const SHARES_PER_WRITE: usize = 16_384;

type Vary = fn(u32, &mut CredentialRecord);
type Originals = Vec<(CredentialId, CredentialRecord)>;

pub(super) struct Population {
    pub(super) holders: u32,
    cluster: ClusterId,
    card: Card,
    terminal_key: TestSigner,
}

impl Population {
    /// Founds a cluster with so many holders, and leaves its nodes stopped. `vary` may change each holder's record.
    pub(super) async fn found(bench: &Bench, name: &str, holders: u32, vary: Vary) -> anyhow::Result<(Fixture, Self)> {
        // The nodes purge the beginning of their log, so that a new store needs a snapshot: no entry has the copies.
        let mut fixture = bench.start_with(name, |config| config.raft.snapshot_entries = 4).await?;
        fixture.cluster.kill_all_nodes();
        let usual = RaftSection::default().snapshot_entries;
        fixture.cluster.configure_nodes(|config| config.raft.snapshot_entries = usual)?;
        sites::start_all(&mut fixture.cluster).await?;
        PROGRESS.tell("importing the originals")?;
        import_rsa_keys(&fixture.cluster, "original", bench.sizes.keys).await?;
        let population = Self::copy(&mut fixture, holders, vary).await?;
        Ok((fixture, population))
    }

    async fn copy(fixture: &mut Fixture, holders: u32, vary: Vary) -> anyhow::Result<Self> {
        PROGRESS.tell("copying the keys")?;
        let cluster = &fixture.cluster;
        let (validity, serial) = (
            Validity { not_before: now().minus(DAY), not_after: now().plus(365 * DAY) },
            CertificateSerial::new(&[1])?,
        );
        let card = Card::rsa_from(1, |spki| cluster.jpki.issue_card_certificate(spki, &serial, validity))?;
        let this = Self { holders, cluster: cluster.genesis().cluster(), card, terminal_key: TestSigner::ed25519(1) };
        let bound = cluster.enrol(&[new_holder("card")?]).await?[0];
        cluster.certify(bound, &["Medical Doctor"]).await?;
        cluster.order(this.card.binding(this.cluster, bound, None), None).await?;

        let mut originals = Originals::new();
        add_pairs(fixture, |state| {
            let cards = state.credential(bound)?.context("the card's credential")?.authenticators;
            let mut pairs = this.facilities();
            for (id, mut record) in state.credentials(None, usize::MAX)? {
                // A refresh refuses an attempt that has one key twice.
                let revoked = CredentialRecord { state: CredentialState::Revoked, ..record.clone() };
                pairs.push((key(table::CREDENTIAL, &[id.as_ref()]), encode(&revoked)));
                record.authenticators.clone_from(&cards);
                record.settle();
                originals.extend(record.is_rsa().then_some((id, record)));
            }
            this.add_holders(state, &originals, vary, &mut pairs)?;
            Ok(pairs)
        })
        .await?;
        for site in founders(&fixture.cluster) {
            this.copy_shares(&fixture.cluster, site, &originals).await?;
            // The node makes a snapshot with the copies when it starts.
            fs::remove_dir_all(fixture.cluster.node_directory(site).join("data/raft/snapshots"))?;
        }
        this.list_facilities(&mut fixture.cluster)?;
        Ok(this)
    }

    /// Returns a holder's login at her facility, and the key of its session.
    pub(super) fn opening(&self, holder: u32) -> (SessionOpening, TestSigner) {
        let (key, (facility, terminal)) =
            (TestSigner::Ed25519(SigningKey::generate(&mut OsRng)), facility(holder / HOLDERS_PER_FACILITY));
        let usual = statement(self.cluster, self.id(holder), key.public(), now());
        let statement = Statement { facility, terminal, max_signatures: SESSION_SIGNATURES_MAX, ..usual };
        (self.card.opening(statement, &self.terminal_key, &key), key)
    }

    /// The identifiers ascend, so that neighbours in a refresh have different keys.
    pub(super) fn id(&self, holder: u32) -> CredentialId {
        CredentialId::new((u128::MAX / u128::from(self.holders + 1) * u128::from(holder + 1)).to_be_bytes())
    }

    fn all_facilities(&self) -> impl Iterator<Item = (Name, TerminalId)> {
        (0..self.holders.div_ceil(HOLDERS_PER_FACILITY)).map(facility)
    }

    fn facilities(&self) -> Pairs {
        let (version, public) = (ObjectVersion(1), self.terminal_key.public());
        let pairs = self.all_facilities().flat_map(|(facility, terminal)| {
            [
                (key(table::FACILITY, &[facility.as_str().as_bytes()]), encode(&FacilityRecord { version })),
                (
                    key(table::TERMINAL, &[terminal.as_ref()]),
                    encode(&TerminalRecord { version, facility, key: public, retired: false }),
                ),
            ]
        });
        pairs.collect()
    }

    fn add_holders(
        &self,
        state: &StateView,
        originals: &Originals,
        vary: Vary,
        pairs: &mut Pairs,
    ) -> anyhow::Result<()> {
        // The pairs that an original has beside its record: those whose keys end with its identifier, and its indexes.
        let mut others = BTreeMap::from_iter(originals.iter().map(|(id, _)| (id.as_ref(), Pairs::new())));
        for (key, value) in state.scan(&[table::HOLDER + 1], &[u8::MAX], usize::MAX)? {
            let named = if [table::SERIAL, table::GROUP_KEY].contains(&key[0]) { &value } else { &key };
            if let Some(own) = named.last_chunk::<{ CredentialId::LEN }>().and_then(|id| others.get_mut(id.as_slice()))
            {
                own.push((key, value));
            }
        }
        for (holder, (original, record)) in (0..self.holders).zip(originals.iter().cycle()) {
            let (id, (latin, names)) = (self.id(holder), names(holder));
            let subject = SubjectFields::new("JP", None, latin, (100_000 + holder).to_string())?;
            let mut record = CredentialRecord { holder: format!("dr-{holder:06}").parse()?, subject, ..record.clone() };
            vary(holder, &mut record);
            pairs.extend([
                (key(table::CREDENTIAL, &[id.as_ref()]), encode(&record)),
                (key(table::HOLDER, &[record.holder.as_str().as_bytes()]), encode(&id)),
                (key(table::HOLDER_NAMES, &[id.as_ref()]), encode(&names)),
            ]);
            for (old, value) in &others[original.as_ref()] {
                let new = match old.strip_suffix(original.as_ref()).filter(|_| old[0] != table::DEALING_KEY) {
                    Some(head) => [head, id.as_ref()].concat(),
                    None => key(old[0], &[&sha256(&[old, id.as_ref()].concat())]),
                };
                pairs.push((new, value.clone()));
            }
        }
        Ok(())
    }

    async fn copy_shares(&self, cluster: &LocalCluster, site: NodeId, originals: &Originals) -> anyhow::Result<()> {
        let local = block_in_place(|| open_local(cluster, site))?;
        let shares =
            originals.iter().map(|(id, record)| local.share_record(*id, record.epoch)?.context("a share is missing"));
        let shares = shares.collect::<anyhow::Result<Vec<_>>>()?;
        for holders in Vec::from_iter(0..self.holders).chunks(SHARES_PER_WRITE) {
            let copies = holders.iter().map(|holder| {
                let mut share = shares[*holder as usize % shares.len()].clone();
                share.credential = self.id(*holder);
                share
            });
            local.store_shares(&Vec::from_iter(copies)).await?;
        }
        Ok(())
    }

    /// Gives all facilities to the clinic's client, which sends the load, and each also to a client of its own.
    fn list_facilities(&self, cluster: &mut LocalCluster) -> anyhow::Result<()> {
        let path = cluster.coordinator_directory(0).context("a coordinator")?.join("config.toml");
        let (config, clinic) = (fs::read_to_string(&path)?, format!("\"{}\"", LocalCluster::CLINIC));
        ensure!(config.contains(&clinic), "{} does not list the clinic", path.display());
        let codes = Vec::from_iter(self.all_facilities().map(|(code, _)| format!("'{code}'")));
        let mut config = config.replace(&clinic, &format!("{clinic},{}", codes.join(",")));
        config.extend(codes.iter().zip(1..).map(|(code, number)| {
            format!("\n[[clients]]\nname = {code}\nrole = 'platform'\nspki = '{number:064}'\nfacilities = [{code}]\n")
        }));
        fs::write(path, config)?;
        cluster.kill_coordinator(0);
        Ok(cluster.start_coordinator(0)?)
    }
}

fn facility(number: u32) -> (Name, TerminalId) {
    (
        name(&format!("271{number:07}")),
        TerminalId::new(*sha256(&number.to_be_bytes()).first_chunk().expect("a hash is longer")),
    )
}
