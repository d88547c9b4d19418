//! Orders that say whom they mean.
//!
//! An order names a credential by its identifier, which the desk may have from a coordinator. So the order's own
//! identifier commits to the holder, and every node compares that with its record of the credential. The commitment is
//! not a field, because stored orders have none and a stored type does not grow.

use std::fmt;

use serde::{Deserialize, Serialize};

use crate::canonical::{TAG_NAMED_HOLDER, postcard_message, sha256};
use crate::{Approval, Consent, Name, NodeSigned, Order, OrderBody, OrderId, SubjectFields};

/// Begins the identifier of an order that names its holder. A random identifier has it once in 2^32.
const NAMES_HOLDER: [u8; 4] = *b"who4";

/// The holder whom an order means.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub struct NamedHolder {
    /// The CA's identifier of the holder.
    pub holder: Name,
    /// The subject of the credential. A stop has none, because it must not lose to a change of name.
    pub subject: Option<SubjectFields>,
}

impl OrderBody {
    /// Returns the order with an identifier that commits to this holder.
    #[must_use]
    pub fn naming(self, holder: &NamedHolder) -> Self {
        Self { id: self.id_for(holder), ..self }
    }

    /// Returns true if the order commits to some holder.
    #[must_use]
    pub fn names_holder(&self) -> bool {
        self.id.as_bytes().starts_with(&NAMES_HOLDER) && self.command.credential().is_some()
    }

    /// Returns true if the order commits to this holder.
    #[must_use]
    pub fn names(&self, holder: &NamedHolder) -> bool {
        self.names_holder() && self.id == self.id_for(holder)
    }

    /// Describes the holder of a credential as this order has to name them.
    #[must_use]
    pub fn holder_to_name(&self, holder: &Name, subject: &SubjectFields) -> NamedHolder {
        NamedHolder { holder: holder.clone(), subject: (!self.command.is_stopping()).then(|| subject.clone()) }
    }

    /// The expiry keeps the identifiers of equal orders apart. The rest of the command is left out, because a bound card
    /// adds its approval to a binding later.
    fn id_for(&self, holder: &NamedHolder) -> OrderId {
        let named = (self.not_after, self.command.kind(), self.command.credential(), holder);
        let hash = sha256(&postcard_message(TAG_NAMED_HOLDER, &named));
        OrderId::new(std::array::from_fn(|place| NAMES_HOLDER.get(place).copied().unwrap_or(hash[place])))
    }
}

impl fmt::Display for NamedHolder {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "holder {}", self.holder)?;
        self.subject.as_ref().map_or(Ok(()), |subject| write!(f, ", {subject}"))
    }
}

/// An order as its file has it.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct OrderDocument {
    pub body: OrderBody,
    pub approvals: Vec<Approval>,
    #[serde(default)]
    pub consents: Vec<NodeSigned<Consent>>,
    /// The holder that the order's identifier commits to, for an officer without a network.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub holder: Option<NamedHolder>,
}

impl OrderDocument {
    /// Separates the order from the holder, whom the caller must compare with it.
    #[must_use]
    pub fn into_parts(self) -> (Order, Option<NamedHolder>) {
        let Self { body, approvals, consents, holder } = self;
        (Order { body, approvals, consents }, holder)
    }
}
