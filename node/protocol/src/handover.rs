//! Handovers: a My Number Card agrees in advance to its successor.
//!
//! The municipal office replaces the key on the card, so afterwards no bound card can approve the new one. The old card
//! therefore signs a public key, whose secret the holder keeps as a printed code. That key approves one binding, and
//! only after the old card has expired or is superseded.

use serde::{Deserialize, Serialize};

use crate::canonical::{TAG_HANDOVER, TAG_HANDOVER_TERMINAL, json_message};
use crate::language::{Text, text};
use crate::{
    Binding, Blob, CertificateHash, ClusterId, CredentialId, Name, PublicKey, Refusal, SignatureInvalid, TerminalId,
    UnixMillis,
};

/// The longest life of a handover. Nodes refuse a later end.
pub const HANDOVER_MILLIS_MAX: u64 = 120 * 24 * 60 * 60 * 1000;
/// Entries in one answer about recent handovers. An asker continues after the last one.
pub const HANDOVER_NEWS_MAX: usize = 128;

/// What a card says about the cards that follow it.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(utoipa::ToSchema))]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub enum HandoverAction {
    /// Makes the handover of the card that signs, in the place of its earlier one.
    Make {
        /// The key that may approve the renewed card.
        key: PublicKey,
        /// The end of the handover, at most 120 days after the statement.
        not_after: UnixMillis,
    },
    /// Ends every handover of the credential.
    End,
    /// Cancels a card whose binding waits for the end of its notice period. The card that signs must be able to log in.
    CancelCard {
        /// SHA-256 of the waiting card's certificate.
        card: CertificateHash,
    },
}

/// The statement that a card signs to make or end a handover, or to cancel a waiting card.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub struct HandoverStatement {
    pub cluster: ClusterId,
    pub credential: CredentialId,
    pub facility: Name,
    /// The terminal at which the card signs.
    pub terminal: TerminalId,
    /// The time of the statement. It must be later than that of the credential's previous one.
    pub at: UnixMillis,
    pub action: HandoverAction,
}

impl HandoverStatement {
    /// The bytes that the card signs.
    #[must_use]
    pub fn message(&self) -> Vec<u8> {
        json_message(TAG_HANDOVER, self)
    }

    /// The bytes that the terminal signs.
    #[must_use]
    pub fn terminal_message(&self) -> Vec<u8> {
        json_message(TAG_HANDOVER_TERMINAL, self)
    }

    /// Returns the kind by which audit entries and metrics show it.
    #[must_use]
    pub const fn kind(&self) -> &'static str {
        match self.action {
            HandoverAction::Make { .. } => "handover-made",
            HandoverAction::End => "handover-ended",
            HandoverAction::CancelCard { .. } => "waiting-card-cancelled",
        }
    }
}

/// A statement about handovers, with the signatures of card and terminal.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub struct SignedHandover {
    pub statement: HandoverStatement,
    /// DER of the card's certificate.
    pub card_certificate: Blob,
    /// DER of CA certificates between it and an anchor.
    pub intermediates: Vec<Blob>,
    /// The card's signature over [`HandoverStatement::message`], as in a login.
    pub card_signature: Blob,
    /// The terminal's signature over [`HandoverStatement::terminal_message`].
    pub terminal_signature: Blob,
}

/// A handover key's approval of a renewed card.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub struct HandoverApproval {
    /// The key that the old card has signed.
    pub key: PublicKey,
    /// Its signature over [`Binding::message`].
    pub signature: Blob,
}

impl HandoverApproval {
    /// Checks the signature, but not whether a handover has this key.
    pub fn verify(&self, binding: &Binding) -> Result<(), SignatureInvalid> {
        self.key.verify(&binding.message(), self.signature.as_slice())
    }
}

/// The cause for which a handover is void for good.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(utoipa::ToSchema))]
#[serde(rename_all = "kebab-case")]
pub enum HandoverVoid {
    /// The holder ended it.
    Ended,
    /// Another card was bound.
    CardBound,
    /// An order suspended or unbound its card.
    CardStopped,
    /// An order suspended, revoked or destroyed the credential.
    CredentialStopped,
    /// A CRL listed its card for another reason than a renewal.
    CardListed,
    /// The cluster was recovered from a backup.
    Recovery,
}

impl HandoverVoid {
    /// Returns the cause as a clause.
    #[must_use]
    pub fn text(self) -> Text {
        match self {
            Self::Ended => text!("本人が取り消しました", "the holder ended it"),
            Self::CardBound => text!("別のカードがひも付けられました", "another card was bound"),
            Self::CardStopped => text!("元のカードが一時停止または解除されました", "its card was suspended or unbound"),
            Self::CredentialStopped => text!("利用が一時停止または永久停止になりました", "the credential was stopped"),
            Self::CardListed => {
                text!("元のカードが更新以外の理由で失効しました", "its card was revoked, and not for a renewal")
            }
            Self::Recovery => {
                text!("クラスターがバックアップから復旧されました", "the cluster was recovered from a backup")
            }
        }
    }
}

/// What has become of a handover. Its expiry is not logged.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(utoipa::ToSchema))]
#[serde(rename_all = "kebab-case")]
pub enum HandoverState {
    /// It is neither used nor void.
    Open,
    /// It has bound this card.
    Used { card: CertificateHash, at: UnixMillis },
    /// It can never be used.
    Void(HandoverVoid),
}

/// A card's latest handover.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(utoipa::ToSchema))]
pub struct Handover {
    /// The card that made it.
    pub card: CertificateHash,
    /// The end of that card's certificate.
    pub card_ends: UnixMillis,
    /// True if a CRL lists that card as superseded.
    pub is_superseded: bool,
    pub key: PublicKey,
    /// The log's time at which it was made.
    pub made_at: UnixMillis,
    pub not_after: UnixMillis,
    pub state: HandoverState,
}

impl Handover {
    /// Returns true if it can be used now or later.
    #[must_use]
    pub fn holds_at(&self, now: UnixMillis) -> bool {
        self.state == HandoverState::Open && now <= self.not_after
    }

    /// Checks that it can approve a binding now.
    pub fn check_usable(&self, now: UnixMillis) -> Result<(), HandoverObstacle> {
        match self.state {
            HandoverState::Used { .. } => Err(HandoverObstacle::Used),
            HandoverState::Void(cause) => Err(HandoverObstacle::Void(cause)),
            HandoverState::Open if now > self.not_after => Err(HandoverObstacle::Expired),
            HandoverState::Open if self.is_superseded || now > self.card_ends => Ok(()),
            HandoverState::Open => Err(HandoverObstacle::CardStillValid),
        }
    }
}

/// The handovers of one credential.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(utoipa::ToSchema))]
pub struct Handovers {
    /// The time in the latest statement that the log has taken.
    pub stated_at: Option<UnixMillis>,
    /// At most one for each card, the oldest first.
    pub handovers: Vec<Handover>,
}

impl Handovers {
    /// Returns the handover that has this key, if it can approve a binding now.
    pub fn usable(&self, key: &PublicKey, now: UnixMillis) -> Result<&Handover, HandoverObstacle> {
        let handover = self.with_key(key).ok_or(HandoverObstacle::WrongCode)?;
        handover.check_usable(now).map(|()| handover)
    }

    /// Returns the latest handover that has this key.
    #[must_use]
    pub fn with_key(&self, key: &PublicKey) -> Option<&Handover> {
        self.handovers.iter().rfind(|handover| handover.key == *key)
    }
}

/// The latest time at which a credential's handover was made or used.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(utoipa::ToSchema))]
pub struct HandoverNews {
    pub at: UnixMillis,
    pub credential: CredentialId,
}

/// The reason why a handover cannot be made or used.
#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
pub enum HandoverObstacle {
    #[error("only a My Number Card can be handed over, and only to another one; let a bound card approve the new card")]
    CardKind,
    #[error("no handover has this code; the holder must apply with her latest code, or without one")]
    WrongCode,
    #[error("the handover was already used; the holder must apply without a code")]
    Used,
    #[error("the handover is void, because {}; the holder must apply without a code", .0.text().en)]
    Void(HandoverVoid),
    #[error("the handover has expired; the holder must apply without a code")]
    Expired,
    #[error("the old card has not expired, and no CRL lists it as superseded yet; try again after the next CRL")]
    CardStillValid,
}

impl From<HandoverObstacle> for Refusal {
    fn from(obstacle: HandoverObstacle) -> Self {
        Self::CardRefused { reason: obstacle.to_string() }
    }
}
