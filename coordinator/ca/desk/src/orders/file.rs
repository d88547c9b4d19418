//! An order in a file.

use std::path::Path;

use warifu_client::files::{self, FileError, MODE_PERSONAL, MODE_PUBLIC};
use warifu_client::keys::OfficerKey;
use warifu_protocol::directory::HolderRow;
use warifu_protocol::stop_reason::CredentialStop;
use warifu_protocol::wire::CredentialState;
use warifu_protocol::{
    ClusterId, ClusterRecord, CredentialId, KeyToDeal, Name, NamedHolder, ObjectVersion, Order, OrderBody,
    OrderCommand, OrderDocument, OrderId, UnixMillis, limits,
};

use super::error::OrderError;

/// An order that can be stored in a file and approved, with the holder that its identifier commits to if that is known.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct OrderFile(pub Order, pub Option<NamedHolder>);

impl From<Order> for OrderFile {
    fn from(order: Order) -> Self {
        Self(order, None)
    }
}

impl OrderFile {
    /// Creates an order without approvals, valid for `life_millis` from `now`.
    #[must_use]
    pub fn draft(
        cluster: ClusterId,
        command: OrderCommand,
        object_version: ObjectVersion,
        now: UnixMillis,
        life_millis: u64,
    ) -> Self {
        Self::draft_as(OrderId::new(rand::random()), cluster, command, object_version, now, life_millis)
    }

    /// As [`Self::draft`], with an identifier that the caller chose.
    #[must_use]
    pub fn draft_as(
        id: OrderId,
        cluster: ClusterId,
        command: OrderCommand,
        object_version: ObjectVersion,
        now: UnixMillis,
        life_millis: u64,
    ) -> Self {
        let body = OrderBody { cluster, id, not_after: now.plus(life_millis), object_version, command };
        Order { body, approvals: Vec::new(), consents: Vec::new() }.into()
    }

    /// Commits a draft to this holder, whom every node then compares with the credential.
    #[must_use]
    pub fn naming(self, holder: NamedHolder) -> Self {
        Self(Order { body: self.0.body.naming(&holder), ..self.0 }, Some(holder))
    }

    /// Commits a draft to the holder of this credential. A destroyed one is left unnamed, because nodes refuse an order
    /// that names a holder who has a newer credential.
    #[must_use]
    pub fn for_row(self, row: &HolderRow) -> Self {
        let holder = self.0.body.holder_to_name(&row.holder, &row.subject);
        if row.state == CredentialState::Destroyed { self } else { self.naming(holder) }
    }

    /// As [`Self::draft`], for an order whose keys the nodes of this roster generate or receive.
    pub(crate) fn draft_for_roster(
        cluster: &ClusterRecord,
        command: OrderCommand,
        now: UnixMillis,
        life_millis: u64,
    ) -> Self {
        let id = OrderId::of_dealing(cluster.roster_version, rand::random());
        Self::draft_as(id, cluster.cluster, command, UNVERSIONED, now, life_millis)
    }

    /// Returns the keys that the order deals; none for other kinds of order.
    #[must_use]
    pub fn keys_to_deal(&self) -> &[KeyToDeal] {
        if let OrderCommand::DealKeys { keys } = &self.0.body.command { keys } else { &[] }
    }

    /// Returns the credential that the order switches to its next key, if it does.
    pub(crate) const fn switched(&self) -> Option<CredentialId> {
        if let OrderCommand::SwitchKey { credential, .. } = self.0.body.command { Some(credential) } else { None }
    }

    pub(crate) fn is_revocation(&self) -> bool {
        self.0.body.command.is_stop(CredentialStop::Revoke)
    }

    /// Returns true if the order names this officer as the dealer of its keys.
    #[must_use]
    pub fn is_dealt_by(&self, officer: &Name) -> bool {
        matches!(&self.0.body.command, OrderCommand::NewRsaKeys { dealer, .. } if dealer == officer)
    }

    /// Refuses an order for another cluster.
    pub(super) fn check_cluster(&self, cluster: &ClusterRecord) -> Result<(), OrderError> {
        let (found, expected) = (self.0.body.cluster, cluster.cluster);
        if found == expected { Ok(()) } else { Err(OrderError::WrongCluster { found, expected }) }
    }

    /// Reads an order.
    pub fn load(path: &Path) -> Result<Self, FileError> {
        let document = files::read_json(path, "order", ORDER_FILE_BYTES_MAX)?;
        Self::of_document(document).map_err(|reason| files::malformed(path, "order", &reason))
    }

    /// Reads the content of an order's file.
    pub(crate) fn parse(bytes: &[u8]) -> Result<Self, String> {
        Self::of_document(files::from_json(bytes)?)
    }

    fn of_document(document: OrderDocument) -> Result<Self, String> {
        match document.into_parts() {
            (order, Some(holder)) if !order.body.names(&holder) => {
                Err("it was edited: its order was not written for the holder that it shows".to_owned())
            }
            (order, holder) => Ok(Self(order, holder)),
        }
    }

    fn document(&self) -> OrderDocument {
        let Self(Order { body, approvals, consents }, holder) = self.clone();
        OrderDocument { body, approvals, consents, holder }
    }

    /// An order for the sites' consent names no holder, and their nodes read it as another user.
    fn mode(&self) -> u32 {
        if self.0.body.command.class().needs_consent() { MODE_PUBLIC } else { MODE_PERSONAL }
    }

    /// Writes a new file.
    ///
    /// # Errors
    /// [`FileError::System`], also when the file exists.
    pub fn save_new(&self, path: &Path) -> Result<(), FileError> {
        files::write_new(path, &files::json_bytes(&self.document()), self.mode())
    }

    /// Replaces the file that the order was read from.
    ///
    /// # Errors
    /// [`FileError::System`].
    pub fn save(&self, path: &Path) -> Result<(), FileError> {
        files::update(path, &files::json_bytes(&self.document()), self.mode())
    }

    /// Adds an officer's approval. The caller must first show the officer the order's description.
    ///
    /// # Errors
    /// [`OrderError::ApprovedAlready`], [`OrderError::Expired`] or [`OrderError::Key`].
    pub fn approve(&mut self, officer: &OfficerKey, now: UnixMillis) -> Result<(), OrderError> {
        let id = &officer.officer().id;
        if self.0.approvals.iter().any(|approval| approval.officer == *id) {
            return Err(OrderError::ApprovedAlready { officer: id.clone() });
        }
        if self.0.body.not_after < now {
            return Err(OrderError::Expired { not_after: self.0.body.not_after });
        }
        self.0.approvals.push(officer.approve(&self.0.body)?);
        Ok(())
    }
}

/// The version in an order that changes no existing object.
pub(crate) const UNVERSIONED: ObjectVersion = ObjectVersion(0);
/// Largest order file: the largest log entry in base64, and room for indentation.
const ORDER_FILE_BYTES_MAX: usize = 2 * limits::LOG_ENTRY_BYTES_MAX;

#[cfg(test)]
mod tests {
    use super::*;
    use crate::test_support::operator;

    #[test]
    fn order_file_takes_each_officer_once_before_expiry() {
        let directory = tempfile::tempdir().expect("a temporary directory");
        let key = operator("o1");
        let command = OrderCommand::EnrolFacility { facility: "1310000001".parse().expect("a name") };
        let now = UnixMillis(1_000_000);
        let mut order = OrderFile::draft(ClusterId::new([1; 32]), command, ObjectVersion(0), now, 1000);
        let path = directory.path().join("order.json");
        order.save_new(&path).expect("writes");
        assert!(order.save_new(&path).is_err(), "nothing is overwritten");
        assert!(matches!(order.approve(&key, now.plus(1001)), Err(OrderError::Expired { .. })));
        order.approve(&key, now).expect("approves");
        assert!(matches!(order.approve(&key, now), Err(OrderError::ApprovedAlready { .. })));
        order.save(&path).expect("replaces");
        let back = OrderFile::load(&path).expect("reads");
        assert_eq!(back, order);
        let approval = back.0.approvals.first().expect("one approval");
        key.officer().key.verify(&back.0.body.message(), approval.signature.as_slice()).expect("holds");
    }
}
