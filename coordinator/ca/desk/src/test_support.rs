//! What the tests without a coordinator share.

use std::time::Duration;

use warifu_client::cluster::Trust;
use warifu_client::connection::Connection;
use warifu_client::keys::{Kdf, OfficerKey, OfficerKeyFile, Passphrase};
use warifu_core::registry::Registry as _;
use warifu_protocol::OfficerRole;
use warifu_testkit::{DAY, World, name};

use crate::Desk;
use crate::facts::Asker;

/// Returns a desk that knows this world's roster.
pub(crate) fn offline_desk(world: &World) -> Desk {
    let connection =
        Connection { url: None, ca: None, certificate: None, key: None, proxy: None, timeout: Duration::ZERO };
    let mut desk = Desk::new(Trust::founded(world.genesis.clone()), connection, Asker::default(), DAY);
    desk.cluster = world.store.cluster().expect("a cluster");
    desk
}

/// Returns the key of an operator whom no roster lists.
pub(crate) fn operator(id: &str) -> OfficerKey {
    let directory = tempfile::tempdir().expect("a temporary directory");
    let passphrase = Passphrase::new("correct horse".to_owned()).expect("long enough");
    OfficerKeyFile::create_with(Kdf::Cheap, &directory.path().join("key"), name(id), OfficerRole::Operator, &passphrase)
        .expect("a key")
}
