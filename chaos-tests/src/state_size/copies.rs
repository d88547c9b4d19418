//! Fast generation of many credentials, by copying the records of one ceremony under other keys.

use std::collections::BTreeMap;
use std::io::Write;

use warifu_core::registry::{Pairs, table};
use warifu_node::state::PairWriter;
use warifu_protocol::CredentialId;
use warifu_protocol::canonical::sha256;

use super::generator::{CEREMONY, credential_id};

/// Writes a snapshot with the credentials `0..end`, from the registry before and after those of the first ceremony.
pub(super) fn write_snapshot([before, after]: [&Pairs; 2], end: u64, file: impl Write) -> std::io::Result<()> {
    let numbers = BTreeMap::from_iter((0..CEREMONY).map(|number| (credential_id(number), number)));
    let mut pairs = Vec::new();
    for (key, value) in after {
        pairs.push((key.clone(), value));
        if before.binary_search_by_key(&key, |(known, _)| known).is_err() {
            pairs.extend((1..end / CEREMONY).map(|copy| (copied_key(key, copy, &numbers), value)));
        }
    }
    pairs.sort_unstable();
    let mut out = PairWriter::new(file)?;
    pairs.iter().try_for_each(|(key, value)| out.pair(key, value))?;
    out.finish()
}

/// Keys that end with a credential's id get its copy's, others are scattered as digests are.
fn copied_key(key: &[u8], copy: u64, numbers: &BTreeMap<CredentialId, u64>) -> Vec<u8> {
    if let Some((head, id)) = key.split_last_chunk()
        && let Some(number) = numbers.get(&CredentialId::new(*id))
    {
        return [head, credential_id(copy * CEREMONY + number).as_ref()].concat();
    }
    let kept = if key[0] == table::ORDER_EXPIRY { 1 + size_of::<u64>() } else { 1 };
    let scattered = sha256(&[key, &copy.to_be_bytes()].concat());
    key[..kept].iter().chain(&scattered).take(key.len()).copied().collect()
}
