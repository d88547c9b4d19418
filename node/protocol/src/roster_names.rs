//! The names of a cluster's officers and sites. They authorize nothing, but a report states its signers' organizations by
//! them.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use crate::{ClusterRecord, Name, NodeEntry, NodeId, Note, OfficerEntry};

/// The names of some or all members, each member once.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(utoipa::ToSchema))]
#[serde(default, deny_unknown_fields)]
pub struct RosterNames {
    pub officers: Vec<OfficerName>,
    pub sites: Vec<SiteName>,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub struct OfficerName {
    pub id: Name,
    pub name: Note,
    /// The organization for which the officer signs reports.
    pub organization: Note,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub struct SiteName {
    pub id: NodeId,
    pub name: Note,
}

/// Names that do not fit the roster.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum RosterNamesError {
    #[error("{member} has a name, but is not in the roster")]
    Unknown { member: String },
    #[error("{member} is named twice")]
    Repeated { member: String },
}

impl RosterNames {
    #[must_use]
    pub const fn is_empty(&self) -> bool {
        self.officers.is_empty() && self.sites.is_empty()
    }

    #[must_use]
    pub fn officer(&self, id: &Name) -> Option<&OfficerName> {
        self.officers.iter().find(|officer| officer.id == *id)
    }

    #[must_use]
    pub fn site(&self, id: NodeId) -> Option<&Note> {
        self.sites.iter().find(|site| site.id == id).map(|site| &site.name)
    }

    /// Returns an officer's name with her identifier, which alone is unique.
    #[must_use]
    pub fn officer_label(&self, id: &Name) -> String {
        self.officer(id).map_or_else(|| id.to_string(), |officer| format!("{} ({id})", officer.name))
    }

    /// Returns a site's name with its number.
    #[must_use]
    pub fn site_label(&self, id: NodeId) -> String {
        self.site(id).map_or_else(|| id.to_string(), |name| format!("{name} ({id})"))
    }

    pub(crate) fn check(&self, nodes: &[NodeEntry], officers: &[OfficerEntry]) -> Result<(), RosterNamesError> {
        let of_officers = self
            .officers
            .iter()
            .map(|named| (format!("officer {}", named.id), officers.iter().any(|entry| entry.id == named.id)));
        let of_sites = self
            .sites
            .iter()
            .map(|named| (format!("site {}", named.id), nodes.iter().any(|entry| entry.id == named.id)));
        let mut seen = BTreeSet::new();
        for (member, is_known) in of_officers.chain(of_sites) {
            if !is_known {
                return Err(RosterNamesError::Unknown { member });
            }
            if !seen.insert(member.clone()) {
                return Err(RosterNamesError::Repeated { member });
            }
        }
        Ok(())
    }
}

impl ClusterRecord {
    /// Drops the names of members who have left, so that no successor under the same identifier inherits one.
    pub(crate) fn forget_former_names(&mut self) {
        self.names.officers.retain(|named| self.officers.iter().any(|entry| entry.id == named.id));
        self.names.sites.retain(|named| self.nodes.iter().any(|entry| entry.id == named.id));
    }
}
