//! The serial numbers of the cards that have an OCSP answer. Coordinators need them to ask again.
//!
//! They are restricted data, so they are sealed, and outside the registry and its snapshots. A node that has missed an entry
//! lacks that serial until the card's next answer, and the other nodes list the card meanwhile.

use redb::{ReadableTable as _, TableDefinition, WriteTransaction};
use warifu_core::registry::{self, Changes, Registry as _, StateStore, table};
use warifu_pki::{Certificate, CertificateSerial, serial_digest};
use warifu_protocol::card_status::{CardsQuery, CardsToAsk};
use warifu_protocol::{Blob, Command, LogEntry, Sha256, UnixMillis};

use super::{StateDatabase, corrupt};
use crate::disk::kek::Cipher;
use crate::disk::store::StoreError;

/// Sealed serials by the digest of issuer and serial.
pub(super) const CARD_SERIALS: TableDefinition<'static, &[u8], &[u8]> = TableDefinition::new("card_serials");

/// A digest has only one serial, so it serves as the nonce.
fn nonce(digest: &[u8; 32]) -> [u8; 12] {
    std::array::from_fn(|place| digest[place])
}

/// Keeps the serial of each card whose answer these entries have stored, and forgets those whose answer is deleted.
pub(super) fn follow<'a>(
    transaction: &WriteTransaction,
    cipher: &Cipher,
    entries: impl Iterator<Item = &'a [u8]>,
    after: &impl StateStore,
    changes: &Changes,
) -> Result<(), StoreError> {
    let mut changed = changes.range(vec![table::CARD_ANSWER]..vec![table::CARD_ANSWER + 1]).peekable();
    if changed.peek().is_none() {
        return Ok(());
    }
    let (mut serials, mut lacking) = (transaction.open_table(CARD_SERIALS)?, Vec::new());
    for (key, answer) in changed {
        let digest = &key[1..];
        if answer.is_none() {
            serials.remove(digest)?;
        } else if serials.get(digest)?.is_none() {
            lacking.push(digest);
        }
    }
    if lacking.is_empty() {
        return Ok(());
    }
    let sources = after.cluster().map_err(corrupt)?.status_sources;
    for serial in entries.filter_map(serial_in) {
        for digest in sources.iter().map(|source| serial_digest(source.ca, &serial)) {
            if lacking.contains(&digest.as_ref()) {
                let sealed = cipher.encrypt(nonce(digest.as_bytes()), digest.as_ref(), serial.as_bytes());
                serials.insert(
                    digest.as_ref(),
                    sealed.map_err(|error| StoreError::declined(error.to_string()))?.as_slice(),
                )?;
            }
        }
    }
    Ok(())
}

/// Returns the serial of the card about which an entry brings an answer.
fn serial_in(entry: &[u8]) -> Option<CertificateSerial> {
    match LogEntry::decode(entry).ok()?.command {
        Command::CardStatus(answer) => CertificateSerial::new(answer.card.serial.as_slice()).ok(),
        Command::SessionOpened(opening) if opening.ocsp.is_some() => {
            Some(*Certificate::parse(opening.card_certificate.as_slice()).ok()?.serial())
        }
        _ => None,
    }
}

impl StateDatabase {
    /// Keeps serials from now on, sealed with this cipher. A command that opens the store without serving keeps none.
    pub(crate) fn keep_serials(&mut self, cipher: Cipher) {
        self.serials_cipher = Some(cipher.into());
    }

    /// Returns a page of the cards that a coordinator is to ask about. Blocks.
    pub(crate) fn cards_to_ask(&self, query: &CardsQuery, now: UnixMillis) -> Result<CardsToAsk, StoreError> {
        let (view, serials) = (self.view()?, self.database.begin_read()?.open_table(CARD_SERIALS)?);
        let serial_of = |digest: Sha256| {
            let sealed = serials.get(digest.as_ref()).ok()??;
            let serial =
                self.serials_cipher.as_ref()?.decrypt(nonce(digest.as_bytes()), digest.as_ref(), sealed.value())?;
            Some(Blob(serial.to_vec()))
        };
        registry::cards_to_ask(&view, query, now, &serial_of).map_err(corrupt)
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use warifu_pki::ocsp::CertificateStatus;
    use warifu_protocol::OrderCommand;
    use warifu_testkit::{HOUR, World};

    use super::super::EntryBytes;
    use super::*;
    use crate::disk::store::DatabaseOptions;

    #[test]
    fn serial_is_kept_sealed_and_listed_when_its_answer_is_due() -> anyhow::Result<()> {
        let (mut world, [holder, _]) = World::ready();
        world.must_order(OrderCommand::SetStatusSources { sources: vec![world.card_ca.ocsp_source()] });
        let card = warifu_testkit::Card::p384(&world.card_ca, 0x7a5e_c2e7_5e21_a101, |_| {});
        let good = |card: &Blob| world.card_ca.answer(card, CertificateStatus::Good, world.now, None);
        let (old, new) = (good(&holder.card.der), good(&card.der));
        world.must(Command::CardStatus(old));
        world.must(Command::CardStatus(new.clone()));
        let binding = world.binding(holder.credential, &card, Some(&holder.card));
        world.must_order(binding);
        world.must_open(holder.credential, &card);

        let (directory, genesis) = (tempfile::tempdir()?, Arc::new(world.genesis.clone()));
        let path = directory.path().join("state.redb");
        let entry = |(index, bytes): (u64, &Vec<u8>)| EntryBytes {
            index,
            payload: Some(Arc::from(bytes.as_slice())),
            members: None,
            position: Vec::new(),
        };
        let mut state = StateDatabase::open(&path, DatabaseOptions::default(), genesis)?;
        state.keep_serials(Cipher::new(&[1; 32])?);
        let runtime = tokio::runtime::Builder::new_current_thread().build()?;
        runtime.block_on(state.apply((1..).zip(&world.entries).map(entry).collect()))?;
        let due =
            |state: &StateDatabase| state.cards_to_ask(&CardsQuery::Due { after: None }, world.now.plus(6 * HOUR));
        assert_eq!(due(&state)?.cards, std::slice::from_ref(&new.card));

        let stored = state.database.begin_read()?.open_table(CARD_SERIALS)?;
        for pair in stored.iter()? {
            assert!(pair?.1.value().windows(8).all(|bytes| bytes != new.card.serial.as_slice()));
        }
        state.keep_serials(Cipher::new(&[2; 32])?);
        assert_eq!(due(&state)?.cards, []);
        Ok(())
    }
}
