//! Keys that a dealer cuts into shares, in the trial cluster.

use anyhow::Context as _;
use rand_chacha::ChaCha20Rng;
use rand_core::SeedableRng as _;
use warifu_core::registry::{Registry as _, RsaRefreshReads as _};
use warifu_protocol::limits::DEALING_MILLIS_MAX;
use warifu_protocol::{
    Blob, Command, CredentialId, DealingOverdue, DealtKey, Epoch, KeyMaking, KeyToDeal, KeysReady, NodeId, OneTimeKey,
    OrderCommand, OrderId, RsaRefresh, RsaRefreshFault, RsaRefreshMessage, Sha256, TestedKey,
};
use warifu_threshold::rsa::refresh::{Dealing, Seeds};
use warifu_threshold::rsa::{Dealt, Gathering, KeySize, KeyState, Members, SecretKey, Shares, SiteSet};

use super::life::enrolment;
use super::trial::{THRESHOLD, Trial};

/// The first signature of a key, by the first t sites.
fn first_signature(state: &KeyState, dealt: &Dealt) -> anyhow::Result<Blob> {
    let sites: Vec<u8> = dealt.packets.keys().copied().take(THRESHOLD.into()).collect();
    let (signers, line) = (SiteSet::new(&sites)?, state.test_line());
    let mut gathering = Gathering::new(state, signers, line.as_bytes())?;
    for site in sites {
        let shares = Shares::from_packet(state, site, dealt.packets.get(&site).context("a packet")?)?;
        gathering.take(site, shares.part(state, signers, line.as_bytes())?)?;
    }
    Ok(Blob(gathering.signature()?))
}

/// A refresh of the key comes as far as the dealers' pieces, and is aborted.
fn begin_refresh(trial: &mut Trial, state: &KeyState, dealt: &Dealt, credential: CredentialId) -> anyhow::Result<()> {
    let (sites, epoch) = (trial.site_ids(), Epoch(state.epoch() + 1));
    let say =
        |trial: &mut Trial, site, message| trial.testify(site, RsaRefresh { epoch, message }, Command::RsaRefresh);
    trial.order(OrderCommand::Refresh { credentials: vec![credential] })?;
    say(trial, sites[0], RsaRefreshMessage::Start { credentials: vec![credential] })?;
    let record = trial.world.store.rsa_refresh()?.context("an attempt")?;
    let (attempt, mut dealings) = (record.attempt()?, Vec::new());
    for site in &sites {
        let mut seed_hashes = Blob::default();
        if record.dealers.contains(site) {
            let shares = Shares::from_packet(state, site.get(), dealt.packets.get(&site.get()).context("a packet")?)?;
            let dealing = Dealing::new(attempt, site.get(), [(state, &shares)], &mut trial.rng)?;
            seed_hashes = Blob(dealing.hashes().encode());
            dealings.push((*site, dealing, Seeds::new(attempt, site.get())?));
        }
        say(trial, *site, RsaRefreshMessage::Keys { one_time_key: Blob(vec![site.get(); 1216]), seed_hashes })?;
    }
    for (from, to) in (0..dealings.len()).flat_map(|from| (0..usize::from(THRESHOLD)).map(move |to| (from, to))) {
        let (dealer, dealing, _) = &dealings[from];
        let (dealer, hashes, packet) = (dealer.get(), dealing.hashes(), dealing.seeds_for(dealings[to].0.get())?);
        dealings[to].2.take(dealer, &hashes, packet)?;
    }
    for (site, dealing, seeds) in dealings {
        let pieces = dealing.into_pieces(&seeds)?.iter().map(|piece| Blob(piece.encode())).collect();
        say(trial, site, RsaRefreshMessage::Pieces(pieces))?;
    }
    say(trial, sites[0], RsaRefreshMessage::Abort(RsaRefreshFault::Key(credential)))?;
    Ok(())
}

/// Two keys are dealt. One comes into use; the other is given up, and being dealt again: that one is returned.
pub(crate) fn deal(trial: &mut Trial) -> anyhow::Result<(CredentialId, Epoch)> {
    let mut rng = ChaCha20Rng::seed_from_u64(1);
    let (used, left) =
        (SecretKey::generate(KeySize::Rsa2048, &mut rng), SecretKey::generate(KeySize::Rsa2048, &mut rng));
    let to_deal = |(key, number, made): (&SecretKey, u8, KeyMaking)| {
        let id = Sha256::new(key.public_key().id().0);
        let enrolment = enrolment(number)?;
        anyhow::Ok(KeyToDeal { enrolment, key: id, bits: 2048, made, certificate: None, intermediates: Vec::new() })
    };
    let keys = [(&used, 0x51, KeyMaking::Imported), (&left, 0x52, KeyMaking::Dealt)].into_iter().map(to_deal);
    let keys = keys.collect::<anyhow::Result<Vec<_>>>()?;
    let (credential, again) = (keys[0].enrolment.credential, keys[1].clone());
    let order = OrderId::new(*trial.begin(OrderCommand::DealKeys { keys })?.as_bytes());
    let record = trial.world.store.dealing(order)?.context("a dealing")?;
    let sites: Vec<NodeId> = record.nodes();
    for site in &sites {
        trial.testify(
            *site,
            OneTimeKey { order: record.digest, public: Blob(vec![site.get(); 1216]) },
            Command::OneTimeKey,
        )?;
    }
    let numbers: Vec<u8> = sites.iter().map(|site| site.get()).collect();
    let members = Members::new(THRESHOLD, SiteSet::new(&numbers)?)?;
    let dealt = used.deal(members, &mut rng);
    let state = dealt.order.check(record.epoch.0)?;
    trial.say(Command::KeyDealt(DealtKey { order, credential, dealing: Blob(dealt.order.encode()) }))?;
    for site in &sites {
        trial.testify(*site, KeysReady { order, credentials: vec![credential] }, Command::KeysReady)?;
    }
    trial.say(Command::KeyTested(TestedKey { order, credential, signature: first_signature(&state, &dealt)? }))?;
    begin_refresh(trial, &state, &dealt, credential)?;
    trial.world.now = trial.world.now.plus(DEALING_MILLIS_MAX);
    trial.testify(sites[0], DealingOverdue { order }, Command::DealingOverdue)?;
    let credential = again.enrolment.credential;
    let order = OrderId::new(*trial.begin(OrderCommand::DealKeys { keys: vec![again] })?.as_bytes());
    let dealing = Blob(left.deal(members, &mut rng).order.encode());
    trial.say(Command::KeyDealt(DealtKey { order, credential, dealing }))?;
    Ok((credential, trial.world.store.dealing(order)?.context("a dealing")?.epoch))
}
