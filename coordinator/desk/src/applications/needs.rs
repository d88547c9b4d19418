//! The next step of an accepted application, according to the cluster.

use warifu_api::{ApiClient, ApiError};
use warifu_application::{Dossier, Stage, Task};
use warifu_protocol::wire::CredentialState;
use warifu_protocol::{CertificateHash, CredentialChange};

use crate::directory::{DirectoryError, HolderRow, Lookup, look_up};

/// The step that an application needs next.
#[derive(Clone, Debug)]
pub enum Need {
    /// An order for its key.
    Key,
    /// The end of the key's generation or dealing.
    Generation,
    /// A certificate from the CA.
    Certificate,
    /// These orders, and the note that names it unless [`is_noted`].
    Orders { install: bool, bind: bool, row: HolderRow },
    /// A person, for this reason.
    Blocked(String),
}

/// Returns the need of each application, in sequence.
pub async fn needs(client: &ApiClient, dossiers: &[Dossier]) -> Result<Vec<Need>, DirectoryError> {
    let keys =
        |dossier: &Dossier| [Lookup::Credential(dossier.standing.credential), Lookup::Holder(dossier.holder.clone())];
    let found = look_up(client, &dossiers.iter().flat_map(keys).collect::<Vec<_>>()).await?;
    Ok(dossiers
        .iter()
        .zip(found.chunks_exact(2))
        .map(|(dossier, rows)| need(dossier, rows[0].first(), &rows[1]))
        .collect())
}

fn need(dossier: &Dossier, named: Option<&HolderRow>, of_holder: &[HolderRow]) -> Need {
    let blocked = |reason: &str| Need::Blocked(format!("{reason}; refuse the application"));
    let Some(row) = named else {
        let is_free = dossier.task == Task::New && of_holder.iter().all(|row| row.state == CredentialState::Destroyed);
        return if is_free { Need::Key } else { blocked("the holder has got another credential meanwhile") };
    };
    if row.holder != dossier.holder {
        return blocked("another holder has got its credential identifier meanwhile");
    }
    if row.state == CredentialState::Generating {
        return Need::Generation;
    }
    if matches!(row.state, CredentialState::Revoked | CredentialState::Destroyed) {
        return blocked("its credential has been revoked or destroyed");
    }
    let install = match dossier.task {
        Task::New => row.certificate.is_none(),
        Task::Renewal { replaces } => row.certificate == replaces,
        Task::FurtherCard => false,
    };
    let bind = !has_card(row, dossier.application.binding.card);
    if install && dossier.issued.is_none() {
        Need::Certificate
    } else if bind && dossier.standing.stage == Stage::Notice {
        blocked("the card's binding was cancelled during its notice period")
    } else {
        Need::Orders { install, bind, row: row.clone() }
    }
}

/// Returns true if the card is bound, suspended or waiting for the end of its notice period.
#[must_use]
pub fn has_card(row: &HolderRow, card: CertificateHash) -> bool {
    [&row.cards, &row.suspended_cards, &row.pending_cards].iter().any(|cards| cards.contains(&card))
}

/// Returns true if the credential's history names the application.
pub async fn is_noted(client: &ApiClient, dossier: &Dossier) -> Result<bool, ApiError> {
    let noted = CredentialChange::Annotated { note: dossier.note() };
    Ok(client.history(dossier.standing.credential).await?.iter().any(|event| event.change == noted))
}
