//! One row of the work list.

use std::collections::BTreeSet;

use warifu_pages::{Language, Text, glossary, text};
use warifu_protocol::{ClusterRecord, CommandClass, CredentialId, Name, NodeId, OfficerEntry, Sha256, UnixMillis};

use super::topic::Topic;

/// Something that is owed.
#[derive(Clone, Debug)]
pub struct Row {
    pub topic: Topic,
    pub target: Target,
    /// The person's identifier and name. A batch has its first person, or none.
    pub person: Option<(Name, String)>,
    pub owed: Text,
    pub details: Vec<Text>,
    pub by: Party,
    pub since: Option<UnixMillis>,
    pub due: Option<UnixMillis>,
    /// True if it needs only signatures, so that an approval batch can do it.
    pub is_ready: bool,
    pub urgency: Urgency,
    /// The reason why an officer must choose it herself, although it may need only signatures.
    pub caution: Option<Text>,
}

/// The groups of the list, in their order. Deadlines decide within a group.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Urgency {
    /// Somebody may be signing who must not.
    Stop,
    /// One lost key would freeze the roster for good.
    Roster,
    /// A holder who signs already waits for it.
    Holder,
    Other,
}

/// The thing on which a row is done.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Target {
    Application(Sha256),
    Batch(Sha256),
    Holder(CredentialId, Step),
    Site(NodeId),
    Roster,
    Notice,
}

/// The part of a holder's affairs that a row is about.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Step {
    Generation,
    Certificate,
    NextKey,
    /// The sites' administrators back up the next key.
    Backup,
    Switch,
    /// An officer installs the certificates that the registrar has got from the CA.
    Installation,
    Revocation,
    Destruction,
    Card,
    Binding,
    Suspension,
    Hold,
    Resumption,
    /// Officers revoke the credential.
    Retirement,
}

/// Those who must act.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Party {
    /// Any of these can take the next step.
    Officers(Vec<OfficerEntry>),
    Ca,
    Holder,
    /// The sites' administrators, who consent to an order or make a backup.
    Administrators,
    /// The nodes or the registrar go on by themselves.
    Nobody,
    Unknown,
}

impl Row {
    #[must_use]
    pub fn is_for(&self, officer: &Name) -> bool {
        self.by.officers().iter().any(|one| one.id == *officer)
    }

    /// Returns true if an approval batch may take it without her choosing it.
    #[must_use]
    pub fn is_routine_for(&self, officer: &Name) -> bool {
        self.is_ready && self.caution.is_none() && self.is_for(officer)
    }

    #[must_use]
    pub fn is_overdue(&self, now: UnixMillis) -> bool {
        self.due.is_some_and(|due| due < now)
    }
}

impl Party {
    /// Returns the officers who can act, if there are any.
    pub(super) fn among(cluster: &ClusterRecord, can_act: impl Fn(&OfficerEntry) -> bool) -> Option<Self> {
        let officers = Vec::from_iter(cluster.officers.iter().filter(|officer| can_act(officer)).cloned());
        (!officers.is_empty()).then_some(Self::Officers(officers))
    }

    /// Returns the officers who approve one of these classes of orders.
    pub(crate) fn approving(cluster: &ClusterRecord, classes: &[CommandClass]) -> Self {
        Self::among(cluster, |officer| classes.iter().any(|class| cluster.role_approves(officer.role, *class)))
            .unwrap_or(Self::Unknown)
    }

    #[must_use]
    pub fn officers(&self) -> &[OfficerEntry] {
        if let Self::Officers(officers) = self { officers } else { &[] }
    }

    /// Names a single officer, and several by their roles.
    #[must_use]
    pub fn text(&self) -> Text {
        match self {
            Self::Officers(officers) if officers.len() == 1 => Text::alike(officers[0].id.to_string()),
            Self::Officers(officers) => {
                let roles = BTreeSet::from_iter(officers.iter().map(|officer| officer.role));
                let names = |language| Vec::from_iter(roles.iter().map(|role| glossary::role(language, *role)));
                Text::new(names(Language::Japanese).join("、"), names(Language::English).join(", "))
            }
            Self::Ca => text!("認証局", "the CA"),
            Self::Holder => text!("本人", "the holder"),
            Self::Administrators => text!("各拠点", "the sites"),
            Self::Nobody => text!("自動", "automatic"),
            Self::Unknown => text!("未確認", "unknown"),
        }
    }
}
