//! Whether a new certificate keeps its holder's licence. The nodes accept any, and her next document would fail.

use std::collections::{BTreeMap, BTreeSet};

use futures::future::join_all;
use warifu_api::retry::patiently;
use warifu_application::Licence;
use warifu_pages::{Explain as _, Text, messages, text};
use warifu_pki::Certificate;
use warifu_protocol::directory::HolderRow;
use warifu_protocol::{CertificateHash, CredentialId};

use crate::Desk;
use crate::facts::Sites;
use crate::orders::AT_ONCE;

messages! {
    /// The reason why a certificate is installed only if a change of licence is asked for.
    pub enum LicenceNote {
        Changes { from: Text, to: Text } =>
            "この証明書で、資格が「{from}」から「{to}」に変わります。",
            "this certificate CHANGES the licence from {from} to {to}";
        Unknown =>
            "登録済みの証明書を取得できないため、資格が同じかどうかは未確認です。",
            "the licence is NOT COMPARED, because the coordinator does not show the installed certificate";
    }
}

impl LicenceNote {
    /// Adds what to do about it.
    pub(super) fn refusal(&self) -> Text {
        let Text { ja, en } = self.text();
        match self {
            Self::Changes { .. } => text!(
                "{ja}認証局に再発行を依頼してください。意図した変更なら、「資格の変更を認める」を選んでください。",
                "{en}: have the CA issue it again, or allow a change of licence"
            ),
            Self::Unknown => text!("{ja}もう一度実行してください。", "{en}: try again, or use another coordinator"),
        }
    }
}

type Roles = BTreeSet<String>;

/// The roles of installed certificates. A coordinator serves them, and the hash in a signed row selects one.
#[derive(Default)]
pub(super) struct InstalledRoles(BTreeMap<CertificateHash, Roles>);

impl InstalledRoles {
    pub(super) async fn fetch(sites: &Sites, credentials: &[CredentialId]) -> Self {
        let mut all = Self::default();
        for part in credentials.chunks(AT_ONCE) {
            let mut calls = Vec::new();
            for credential in part {
                calls.push(installed(sites, *credential));
            }
            let found = Vec::from_iter(join_all(calls).await.into_iter().flatten());
            // A long list must not wait out an outage line by line.
            if found.is_empty() {
                break;
            }
            all.0.extend(found.iter().map(|certificate| (certificate.hash(), roles(certificate))));
        }
        all
    }

    /// Returns nothing for a first certificate, and for one with the same roles.
    pub(super) fn change(&self, row: &HolderRow, new: &Certificate) -> Option<LicenceNote> {
        self.0.get(&row.certificate?).map_or(Some(LicenceNote::Unknown), |old| change(old, new))
    }
}

impl Desk {
    /// Compares a certificate's licence with that of the credential's installed one.
    pub(crate) async fn licence_change(&self, credential: CredentialId, new: &Certificate) -> Option<LicenceNote> {
        let Ok(sites) = self.sites() else { return Some(LicenceNote::Unknown) };
        let Ok(rows) = sites.by_id(&[credential]).await else { return Some(LicenceNote::Unknown) };
        let row = rows.get(&credential).filter(|row| row.certificate.is_some())?;
        InstalledRoles::fetch(sites, &[credential]).await.change(row, new)
    }
}

async fn installed(sites: &Sites, credential: CredentialId) -> Option<Certificate> {
    let view = patiently(|| sites.client().credential(credential)).await.ok()?;
    Certificate::parse(view.certificate?.as_slice()).ok()
}

fn roles(certificate: &Certificate) -> Roles {
    certificate.hc_roles().unwrap_or_default().into_iter().collect()
}

/// The nodes refuse a certificate without a role, and name its fault.
fn change(old: &Roles, new: &Certificate) -> Option<LicenceNote> {
    let new = roles(new);
    (!new.is_empty() && *old != new).then(|| LicenceNote::Changes { from: named(old), to: named(&new) })
}

fn named(roles: &Roles) -> Text {
    let japanese = roles.iter().map(|role| role.parse::<Licence>().map_or(role.as_str(), |licence| licence.texts().0));
    Text::new(Vec::from_iter(japanese).join("、"), Vec::from_iter(roles.iter().map(String::as_str)).join(", "))
}
