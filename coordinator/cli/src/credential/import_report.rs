//! The report at the end of an import: which key files are safe to destroy, by what the cluster says it holds.

use std::path::PathBuf;
use std::time::{Duration, Instant};

use warifu_api::{ApiClient, CredentialView};
use warifu_protocol::wire::CredentialState;
use warifu_protocol::{Name, Sha256};
use warifu_threshold::rsa::PublicKey;

use super::enrol::find_enrolled;
use super::import_checks::{is_in_use, modulus_of};
use super::rsa_keys::KeyFault;
use crate::console::Console;
use crate::orders::OrderError;

/// A file whose key the cluster should have now.
pub(crate) struct ImportedFile {
    pub(crate) path: PathBuf,
    pub(crate) holder: Name,
    pub(crate) key: Sha256,
    /// Whether a certificate came with the key.
    pub(crate) has_certificate: bool,
}

#[derive(PartialEq, Eq, Debug)]
enum Standing {
    InUse,
    NotHeld,
    Uncertified,
    /// The credential is in this state, in which it does not sign.
    Stopped(String),
}

impl ImportedFile {
    fn standing(&self, view: Option<&CredentialView>) -> Standing {
        let id = |view| Some(PublicKey::from_modulus(&modulus_of(view)?).ok()?.id().0);
        match view.filter(|view| id(view) == Some(*self.key.as_bytes())) {
            None => Standing::NotHeld,
            Some(view) if is_in_use(view) => Standing::InUse,
            Some(view) if view.state == CredentialState::Generated => Standing::Uncertified,
            Some(view) => Standing::Stopped(view.state.to_string()),
        }
    }
}

/// Ends a run whose dealing had this outcome with the report; `skipped` are the places that were left out for a fault.
///
/// # Errors
/// The dealing's own, or [`OrderError::NotInUse`] if a key or the certificate that came with it is not in the cluster.
pub(crate) async fn report_import<T>(
    dealing: Result<T, OrderError>,
    client: &ApiClient,
    (files, skipped): (&[ImportedFile], &[&str]),
    console: Console,
) -> Result<T, OrderError> {
    use OrderError::{Api, KeysNotDealt, OneTimeKeysRefused, RosterOutdated, RsaKeys};
    // Any other failure comes before the first order is sent.
    if !matches!(
        dealing,
        Ok(_) | Err(Api(_) | KeysNotDealt { .. } | OneTimeKeysRefused { .. } | RosterOutdated { .. } | RsaKeys(_))
    ) {
        return dealing;
    }
    let until = Instant::now() + CATCH_UP;
    let standings = loop {
        let known = match find_enrolled(client, files.iter().map(|file| &file.holder)).await {
            Ok(known) => known,
            Err(error) => {
                console.say(
                    "KEEP every key file: the cluster does not say which keys are in use. Run the same command again",
                );
                return dealing.and_then(|_| Err(error.into()));
            }
        };
        let standings: Vec<Standing> = files.iter().map(|file| file.standing(known.get(&file.holder))).collect();
        if dealing.is_err() || !standings.contains(&Standing::NotHeld) || Instant::now() >= until {
            break standings;
        }
        tokio::time::sleep(PAUSE).await;
    };
    let (mut safe, mut failed) = (0, 0);
    for (file, standing) in files.iter().zip(standings) {
        let (place, holder) = (KeyFault::place_of(&file.path), &file.holder);
        safe += usize::from(standing == Standing::InUse);
        failed +=
            usize::from(standing == Standing::NotHeld || (standing == Standing::Uncertified && file.has_certificate));
        console.say(match standing {
            Standing::InUse => format!("safe to destroy: {place} (holder {holder})"),
            Standing::NotHeld => format!("KEEP {place}: the cluster does not have this key"),
            Standing::Uncertified => format!(
                "KEEP {place}: the cluster has the key, but its certificate is not installed; see `warifu credential install`"
            ),
            Standing::Stopped(state) => format!("KEEP {place}: the credential of holder {holder} is {state}"),
        });
    }
    skipped.iter().for_each(|place| console.say(format!("KEEP {place}: it was skipped")));
    let advice = if safe > 0 { ": destroy every copy of those, or whoever finds one signs as the holder" } else { "" };
    console.say(format!("{safe} of {} files hold a key that is in use{advice}", files.len() + skipped.len()));
    dealing.and_then(|value| if failed == 0 { Ok(value) } else { Err(OrderError::NotInUse { count: failed }) })
}

/// The sites that answer a read may be a moment behind the one that has applied the dealing.
const CATCH_UP: Duration = Duration::from_secs(10);
const PAUSE: Duration = Duration::from_millis(300);
