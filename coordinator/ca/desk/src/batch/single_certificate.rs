//! The installation of one certificate for a credential that an officer has named. Unlike a batch, it can be written
//! without a coordinator.

use warifu_client::error::chain;
use warifu_pages::{Explain as _, Text};
use warifu_pki::Certificate;
use warifu_protocol::{Blob, CredentialId, ObjectVersion, OrderCommand};

use super::BatchError;
use crate::orders::OrderError;
use crate::renewal::{KeyNote, installation};
use crate::{Desk, Progress, Request};

/// One certificate to install.
pub struct NewCertificate {
    pub certificate: Certificate,
    pub intermediates: Vec<Blob>,
    /// Accepts another licence than that of the installed certificate.
    pub change_licence: bool,
}

impl Desk {
    /// Returns the request for a certificate. It is `None` if the certificate needs a batch, which lets a switch wait for its
    /// backup, and knows one that was made before.
    pub async fn request_installation(
        &self,
        credential: CredentialId,
        NewCertificate { certificate, intermediates, change_licence }: &NewCertificate,
        version: Option<ObjectVersion>,
        progress: &dyn Progress,
    ) -> Result<Option<Request>, BatchError> {
        let keys = match async { self.sites()?.keys(&[credential]).await }.await {
            Ok(mut rows) => rows.remove(&credential),
            Err(error) if version.is_some() => {
                progress.warn(&Text::new(
                    "次の鍵を確認できないため、現在の鍵の指示として作成します。",
                    format!("the order is for the present key, because a next one is unknown: {}", chain(&error)),
                ));
                None
            }
            Err(error) => return Err(OrderError::from(error).into()),
        };
        if let Some(row) = keys.filter(|row| row.keys.handles().count() > 1) {
            let command = installation(&row, certificate, Vec::new()).map_err(OrderError::from)?;
            if matches!(command, OrderCommand::SwitchKey { .. }) || row.holder.certificate == Some(certificate.hash()) {
                return Ok(None);
            }
            if row.keys.next.is_some() {
                progress.warn(&KeyNote::KeepsPresentKey.text());
            }
        }
        match self.licence_change(credential, certificate).await {
            None => {}
            Some(note) if *change_licence => progress.warn(&note.text()),
            Some(note) => return Err(BatchError::Licence(note)),
        }
        let (certificate, intermediates) = (certificate.der().into(), intermediates.clone());
        Ok(Some(Request::Order {
            command: OrderCommand::InstallCertificate { credential, certificate, intermediates },
            version,
        }))
    }
}
