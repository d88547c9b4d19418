//! What a site keeps of keys: shares on its disk, and one-time keys in its memory.

use std::collections::{BTreeMap, BTreeSet};
use std::convert::Infallible;
use std::sync::Arc;

use parking_lot::Mutex;
use warifu_core::ceremony::{OneTimeKeys, OpenShare, SystemKeys};
use warifu_core::import::OpenPacket;
use warifu_core::signer::{KeyShare, ShareRecord};
use warifu_core::site::OwnShares;
use warifu_protocol::{Blob, CredentialId, Epoch, PacketError, SealingKey};
use warifu_threshold::ed25519::KeyPackage;
use zeroize::Zeroizing;

/// A site's sealed shares.
#[derive(Clone, Default)]
pub struct Disk(pub BTreeMap<(CredentialId, Epoch), ShareRecord>);

impl Disk {
    pub fn store(&mut self, share: ShareRecord) {
        self.0.insert((share.credential, share.epoch), share);
    }
}

impl OpenShare for Disk {
    fn open_share(&self, credential: CredentialId, epoch: Epoch) -> Option<KeyPackage> {
        self.open_record(credential, epoch)?.key_package().ok()
    }

    fn open_record(&self, credential: CredentialId, epoch: Epoch) -> Option<ShareRecord> {
        self.0.get(&(credential, epoch)).cloned()
    }
}

impl OwnShares for Disk {
    type Error = Infallible;

    fn damaged(&self) -> Result<BTreeSet<(CredentialId, Epoch)>, Infallible> {
        Ok(BTreeSet::new())
    }

    fn find(&self, credential: CredentialId, epoch: Epoch) -> Result<Option<KeyShare>, Infallible> {
        Ok(self.open_record(credential, epoch).and_then(|record| record.open().ok()))
    }
}

/// Real one-time keys, watched.
#[derive(Clone, Default, Debug)]
pub struct WatchedKeys {
    /// Each key that is alive holds a reference.
    pub(super) alive: Arc<()>,
    pub seen: Arc<Mutex<Sealed>>,
}

#[derive(Default, Debug)]
pub struct Sealed {
    /// The recipient's key and the plaintext of each packet.
    pub packets: Vec<(Vec<u8>, Vec<u8>)>,
    /// Whether the plaintext is changed before it is sealed.
    pub lies: bool,
}

pub struct WatchedKey(SealingKey, #[expect(dead_code, reason = "it is counted")] Arc<()>);

impl OpenPacket for WatchedKey {
    fn open(&self, context: &[u8], packet: &[u8]) -> Result<Zeroizing<Vec<u8>>, PacketError> {
        self.0.open(context, packet)
    }
}

impl OneTimeKeys for WatchedKeys {
    type Key = WatchedKey;

    fn make(&mut self) -> Result<(WatchedKey, Blob), PacketError> {
        SystemKeys.make().map(|(key, public)| (WatchedKey(key, Arc::clone(&self.alive)), public))
    }

    fn seal(&self, recipient: &[u8], context: &[u8], plaintext: &[u8]) -> Result<Blob, PacketError> {
        let (mut seen, mut plaintext) = (self.seen.lock(), plaintext.to_vec());
        plaintext[0] ^= u8::from(seen.lies);
        seen.packets.push((recipient.to_vec(), plaintext.clone()));
        SystemKeys.seal(recipient, context, &plaintext)
    }
}
