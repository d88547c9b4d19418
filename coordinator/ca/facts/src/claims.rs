//! Confirming what a coordinator reports as done.

use std::fmt;
use std::time::{Duration, Instant};

use warifu_client::error::ErrorKind;
use warifu_pki::Crl;
use warifu_protocol::directory::{Annotation, Lookup};
use warifu_protocol::facts::{Answer, CrlIssue, Question};
use warifu_protocol::renewal::KeyHandle;
use warifu_protocol::{CredentialId, Name, Reference, Sha256};

use crate::error::FactsError;
use crate::sites::Sites;

/// The first pause while nodes are behind. It doubles each time.
const PAUSE_MIN: Duration = Duration::from_millis(50);

/// Something that is said to have happened. Orders are named by their digests.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Claim {
    Applied(Sha256),
    /// The inbox has the order with these officers' approvals, or it was applied.
    Posted {
        order: Sha256,
        approved_by: Vec<Name>,
    },
    Declined(Sha256),
    /// The nodes have stored their shares of the credential's key, which is `key` if that is given. For a dealt RSA key
    /// they have also verified its test signature.
    HasKey {
        credential: CredentialId,
        key: Option<Sha256>,
    },
    Noted(Annotation),
    /// The sites have generated the next key with this handle. It may be in use by now.
    NextKeyReady {
        credential: CredentialId,
        key: KeyHandle,
    },
    /// The key with this handle is in use.
    Switched {
        credential: CredentialId,
        key: KeyHandle,
    },
    /// This CRL, or a later one of its series, is active.
    CrlReached {
        series: Sha256,
        issue: CrlIssue,
    },
    /// Exactly this CRL is active.
    CrlActive {
        series: Sha256,
        issue: CrlIssue,
    },
}

impl Claim {
    pub fn crl_reached(crl: &Crl) -> Self {
        Self::CrlReached { series: crl.series(), issue: issue_of(crl) }
    }

    pub fn crl_active(crl: &Crl) -> Self {
        Self::CrlActive { series: crl.series(), issue: issue_of(crl) }
    }

    const fn order(&self) -> Option<Sha256> {
        match self {
            Self::Applied(order) | Self::Posted { order, .. } | Self::Declined(order) => Some(*order),
            Self::NextKeyReady { .. }
            | Self::Switched { .. }
            | Self::HasKey { .. }
            | Self::Noted(_)
            | Self::CrlReached { .. }
            | Self::CrlActive { .. } => None,
        }
    }

    fn question(&self) -> Question {
        match self {
            Self::Applied(order) | Self::Posted { order, .. } | Self::Declined(order) => Question::Order(*order),
            Self::HasKey { credential, .. } => Question::Credentials(Lookup::Credential(*credential)),
            Self::NextKeyReady { credential, .. } | Self::Switched { credential, .. } => Question::Keys(*credential),
            Self::Noted(note) => Question::Note(note.clone()),
            Self::CrlReached { series, .. } | Self::CrlActive { series, .. } => Question::Crls(*series),
        }
    }

    pub(crate) fn is_shown_by(&self, answer: &Answer) -> bool {
        match (self, answer) {
            (Self::Applied(_), Answer::Order(order)) => order.is_applied,
            (Self::Posted { approved_by, .. }, Answer::Order(order)) => {
                order.is_applied
                    || (order.is_in_inbox
                        && !order.is_declined
                        && approved_by.iter().all(|by| order.approved_by.contains(by)))
            }
            (Self::Declined(_), Answer::Order(order)) => order.is_declined,
            (Self::HasKey { key, .. }, Answer::Credentials(rows)) => {
                rows.iter().any(|row| row.key.is_some() && (key.is_none() || row.key == *key))
            }
            (Self::NextKeyReady { key, .. }, Answer::Keys(Some(row))) => {
                row.keys.in_use == *key
                    || row.keys.next.is_some_and(|next| next.handle == *key && next.generated.is_some())
            }
            (Self::Switched { key, .. }, Answer::Keys(Some(row))) => row.keys.in_use == *key,
            (Self::Noted(_), Answer::Note(is_noted)) => *is_noted,
            (Self::CrlActive { issue, .. }, Answer::Crls(active)) => active.contains(issue),
            // Each key of a CA numbers its CRLs by itself, so the number alone could be that of another key's CRL.
            (Self::CrlReached { issue, .. }, Answer::Crls(active)) => active.iter().any(|other| {
                (other.number.len(), &other.number) >= (issue.number.len(), &issue.number)
                    && other.this_update >= issue.this_update
            }),
            _ => false,
        }
    }
}

fn issue_of(crl: &Crl) -> CrlIssue {
    CrlIssue { number: crl.number().to_string(), this_update: crl.this_update() }
}

impl fmt::Display for Claim {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Applied(order) => write!(f, "the nodes took order {}", Reference::of(*order)),
            Self::Posted { order, .. } => write!(f, "the inbox has order {} with its approvals", Reference::of(*order)),
            Self::Declined(order) => write!(f, "order {} has ended", Reference::of(*order)),
            Self::HasKey { credential, .. } => write!(f, "the nodes hold the key of credential {credential}"),
            Self::NextKeyReady { credential, .. } => {
                write!(f, "the nodes hold the next key of credential {credential}")
            }
            Self::Switched { credential, .. } => write!(f, "credential {credential} has switched to its next key"),
            Self::Noted(note) => write!(f, "credential {} has the note", note.credential),
            Self::CrlReached { issue, .. } | Self::CrlActive { issue, .. } => {
                write!(f, "the nodes took CRL number {}", issue.number)
            }
        }
    }
}

impl Sites {
    /// Returns for each claim whether t nodes show it now.
    pub async fn check(&self, claims: &[Claim]) -> Result<Vec<bool>, FactsError> {
        let questions: Vec<Question> = claims.iter().map(Claim::question).collect();
        let answers = self.ask(&questions).await?;
        Ok(claims.iter().zip(answers).map(|(claim, one)| claim.is_shown_by(&one)).collect())
    }

    /// Waits until t nodes show all claims.
    ///
    /// # Errors
    /// [`FactsError::Unconfirmed`] for the first that they do not show within the connection's timeout.
    pub async fn confirm(&self, claims: &[Claim]) -> Result<(), FactsError> {
        self.unconfirmed(claims).await.into_iter().next().map_or(Ok(()), |(_, error)| Err(error))
    }

    /// As [`Self::confirm`], but returns the place of each claim that is not shown, with its error.
    pub async fn unconfirmed(&self, claims: &[Claim]) -> Vec<(usize, FactsError)> {
        let (url, until) = (self.client().url().to_owned(), Instant::now() + self.timeout);
        let (mut open, mut pause) = (Vec::from_iter(0..claims.len()), PAUSE_MIN);
        let mut failure = loop {
            let asked: Vec<Claim> = open.iter().map(|place| claims[*place].clone()).collect();
            match self.check(&asked).await {
                Ok(shown) => open = open.into_iter().zip(shown).filter(|one| !one.1).map(|one| one.0).collect(),
                Err(error) if Instant::now() + pause >= until || error.kind() != ErrorKind::Unknown => {
                    break Some(Box::new(error));
                }
                Err(_) => {}
            }
            if open.is_empty() || Instant::now() + pause >= until {
                break None;
            }
            // This coordinator may relay only the answers of nodes that are cut off.
            if let Some(next) = self.client().each().get(1) {
                self.client().prefer(next);
            }
            tokio::time::sleep(pause).await;
            pause *= 2;
        };
        let denied =
            Vec::from_iter(open.iter().filter(|_| failure.is_none()).filter_map(|place| claims[*place].order()));
        let lost = self.lost_orders(&denied).await;
        let error = |place: usize| {
            if let Some(order) = claims[place].order().filter(|order| lost.contains(order)) {
                return (place, FactsError::OrderLost { order: Reference::of(order) });
            }
            let (url, what) = (url.clone(), claims[place].to_string());
            (place, FactsError::Unconfirmed { url, what, source: failure.take() })
        };
        open.into_iter().map(error).collect()
    }
}

#[cfg(test)]
mod tests {
    use warifu_protocol::UnixMillis;

    use super::*;

    #[test]
    fn crl_is_reached_by_itself_or_a_later_one() {
        let issue = |number: &str, at| CrlIssue { number: number.to_owned(), this_update: UnixMillis(at) };
        let claim = Claim::CrlReached { series: Sha256::new([1; 32]), issue: issue("10", 5) };
        let active = [issue("10", 5), issue("100", 6), issue("9", 6), issue("11", 4)];
        assert_eq!(active.map(|one| claim.is_shown_by(&Answer::Crls(vec![one]))), [true, true, false, false]);
    }
}
