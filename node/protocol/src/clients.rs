//! Clients that orders admit to the coordinators and the registrar, and terminals that ask to be enrolled.
//!
//! The registry keeps every applied change in sequence. A service reads on from its place, so an old answer can delay a
//! change, but cannot undo one.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::description::OrderKind;
use crate::language::{Text, text};
use crate::{CommandClass, Name, PublicKey, SpkiHash, TerminalId, UnixMillis};

/// The log version that brought these orders.
pub const CLIENTS_SINCE: u16 = 6;
/// Facilities in one order. A longer list takes several.
pub const ORDER_FACILITIES_MAX: usize = 1_000;
/// Requests of one platform's terminals that a node keeps. A further one replaces that platform's oldest.
pub const TERMINAL_REQUESTS_MAX: usize = 1_024;

/// The role that an order gives a client.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(utoipa::ToSchema))]
#[serde(rename_all = "kebab-case")]
pub enum OrderedRole {
    /// Has documents signed for its facilities.
    Platform,
    /// Hands applications to the registrar.
    Portal,
    /// Does both with one key, as an agent that takes applications does.
    PlatformAndPortal,
    /// Relays orders and reads the registry.
    Ca,
    /// As `ca`, and also reads applications at the registrar.
    Desk,
    /// Reads the registry.
    Operations,
    /// Reads the registry.
    Auditor,
}

impl OrderedRole {
    pub const ALL: [Self; 7] =
        [Self::Platform, Self::Portal, Self::PlatformAndPortal, Self::Ca, Self::Desk, Self::Operations, Self::Auditor];

    /// Returns the role's name in orders and commands.
    #[must_use]
    pub const fn word(self) -> &'static str {
        match self {
            Self::Platform => "platform",
            Self::Portal => "portal",
            Self::PlatformAndPortal => "platform-and-portal",
            Self::Ca => "ca",
            Self::Desk => "desk",
            Self::Operations => "operations",
            Self::Auditor => "auditor",
        }
    }

    /// Says what a client with this role can do.
    #[must_use]
    pub fn text(self) -> Text {
        match self {
            Self::Platform => {
                text!("プラットフォーム（担当施設の署名）", "platform: has documents signed for its facilities")
            }
            Self::Portal => text!("ポータル（申請の提出）", "portal: hands applications in"),
            Self::PlatformAndPortal => text!(
                "プラットフォーム兼ポータル（担当施設の署名と申請の提出）",
                "platform and portal: has documents signed for its facilities, and hands applications in"
            ),
            Self::Ca => text!("認証局（指示の提出と全加入者の閲覧）", "ca: submits orders, and reads all holders"),
            Self::Desk => text!(
                "窓口（指示の提出と、全加入者と申請の閲覧）",
                "desk: submits orders, and reads all holders and applications"
            ),
            Self::Operations => text!("運用（全加入者の閲覧）", "operations: reads all holders"),
            Self::Auditor => text!("監査（全加入者の閲覧）", "auditor: reads all holders"),
        }
    }

    #[must_use]
    pub const fn has_facilities(self) -> bool {
        matches!(self, Self::Platform | Self::PlatformAndPortal)
    }

    /// Returns the row of the approval table for an admission. The table has no room for further rows.
    #[must_use]
    pub const fn admission_class(self) -> CommandClass {
        if self.reads_all_holders() { CommandClass::Destroy } else { CommandClass::BindFirst }
    }

    /// Returns the row for a removal. One operator must not be able to shut the other officers out.
    #[must_use]
    pub const fn removal_class(self) -> CommandClass {
        if self.reads_all_holders() { CommandClass::Destroy } else { CommandClass::Facility }
    }

    #[must_use]
    pub const fn reads_all_holders(self) -> bool {
        !matches!(self, Self::Platform | Self::Portal | Self::PlatformAndPortal)
    }
}

/// A change to one client.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub struct ClientChange {
    pub client: Name,
    pub action: ClientAction,
}

/// What an order does to a client. A list has at most 1,000 facilities.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(utoipa::ToSchema))]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub enum ClientAction {
    /// Admits a client, or one that was removed.
    Admit {
        role: OrderedRole,
        /// SHA-256 of the SubjectPublicKeyInfo of its TLS certificate. It stays with this name for good.
        key: SpkiHash,
        facilities: Vec<Name>,
    },
    /// Lets a platform act for further facilities.
    AddFacilities { facilities: Vec<Name> },
    /// Takes facilities away from a platform.
    WithdrawFacilities { facilities: Vec<Name> },
    /// Removes a client.
    Remove {
        /// Its role, which decides who must approve.
        role: OrderedRole,
    },
}

impl ClientAction {
    #[must_use]
    pub fn facilities(&self) -> &[Name] {
        match self {
            Self::Admit { facilities, .. }
            | Self::AddFacilities { facilities }
            | Self::WithdrawFacilities { facilities } => facilities,
            Self::Remove { .. } => &[],
        }
    }

    /// Returns true if it takes something away.
    #[must_use]
    pub const fn restricts(&self) -> bool {
        matches!(self, Self::WithdrawFacilities { .. } | Self::Remove { .. })
    }

    pub(crate) const fn kind_and_class(&self) -> (OrderKind, CommandClass) {
        match self {
            Self::Admit { role, .. } => (OrderKind::ClientAdmitted, role.admission_class()),
            Self::AddFacilities { .. } => (OrderKind::ClientFacilitiesAdded, OrderedRole::Platform.admission_class()),
            Self::WithdrawFacilities { .. } => {
                (OrderKind::ClientFacilitiesWithdrawn, OrderedRole::Platform.removal_class())
            }
            Self::Remove { role } => (OrderKind::ClientRemoved, role.removal_class()),
        }
    }
}

/// One page of the applied changes.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(utoipa::ToSchema))]
pub struct ClientChanges {
    /// The time of the latest recovery. Places from before it are void.
    pub recovered_at: Option<UnixMillis>,
    pub changes: Vec<ClientChange>,
    pub has_more: bool,
}

/// A client that an order has admitted.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct OrderedClient {
    pub name: Name,
    pub role: OrderedRole,
    pub is_removed: bool,
    pub removals: Removals,
    /// True for a facility that was added, and false for one that was withdrawn.
    pub facilities: BTreeMap<Name, bool>,
}

/// The roles in which a key was ever removed. A later admission, which fewer officers may have approved, undoes none.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Removals(Vec<OrderedRole>);

impl Removals {
    /// Returns true if a configuration file no longer admits the key. A removal needs the approvals of the file's role:
    /// operators could otherwise admit a desk's key as a platform, and then remove it.
    #[must_use]
    pub fn override_file(&self, file_reads_all_holders: bool) -> bool {
        self.0.iter().any(|role| role.reads_all_holders() || !file_reads_all_holders)
    }
}

/// The clients that the changes so far lead to.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct OrderedClients {
    pub by_key: BTreeMap<SpkiHash, OrderedClient>,
    /// The latest key of each name.
    keys: BTreeMap<Name, SpkiHash>,
    recovered_at: Option<UnixMillis>,
    read: u64,
}

impl OrderedClients {
    /// Returns the number of changes that were taken, which is the place of the next page.
    #[must_use]
    pub const fn place(&self) -> u64 {
        self.read
    }

    /// Returns a value that differs whenever the clients may.
    #[must_use]
    pub const fn revision(&self) -> (Option<UnixMillis>, u64) {
        (self.recovered_at, self.read)
    }

    /// Returns the client with this name, unless it was removed.
    #[must_use]
    pub fn named(&self, name: &Name) -> Option<&OrderedClient> {
        self.by_key.get(self.keys.get(name)?).filter(|client| !client.is_removed)
    }

    /// Takes the page at [`Self::place`]. Returns true if nothing is left to read. After a recovery it starts again.
    pub fn take(&mut self, page: ClientChanges) -> bool {
        if page.recovered_at != self.recovered_at {
            let had_read = self.read > 0;
            *self = Self { recovered_at: page.recovered_at, ..Self::default() };
            if had_read {
                return false;
            }
        }
        self.read += page.changes.len() as u64;
        page.changes.into_iter().for_each(|change| self.apply(change));
        !page.has_more
    }

    fn apply(&mut self, ClientChange { client: name, action }: ClientChange) {
        if let ClientAction::Admit { role, key, .. } = action {
            let removals = self.by_key.remove(&key).map(|earlier| earlier.removals).unwrap_or_default();
            let client =
                OrderedClient { name: name.clone(), role, is_removed: false, removals, facilities: BTreeMap::new() };
            self.by_key.insert(key, client);
            self.keys.insert(name.clone(), key);
        }
        let Some(client) = self.keys.get(&name).and_then(|key| self.by_key.get_mut(key)) else { return };
        if let ClientAction::Remove { role } = action {
            client.is_removed = true;
            client.removals.0.push(role);
        }
        client.facilities.extend(action.facilities().iter().map(|facility| (facility.clone(), !action.restricts())));
    }
}

/// A terminal as its own settings describe it.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub struct TerminalShown {
    /// Its facility.
    pub facility: Name,
    /// Its identifier.
    pub terminal: TerminalId,
    /// Its public key.
    pub key: PublicKey,
}
