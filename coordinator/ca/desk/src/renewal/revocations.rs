//! The certificates of ended keys that the CA has still to revoke.

use serde::Serialize;
use warifu_client::clock::now;
use warifu_pages::{Explain as _, Text, messages, text};
use warifu_protocol::credential_history::{CertificateRow, CredentialHistory, DueRow, Duty};
use warifu_protocol::directory::{HolderRow, Person};
use warifu_protocol::stop_reason::StopRecord;
use warifu_protocol::wire::CredentialState;
use warifu_protocol::{CertificateHash, UnixMillis};
use warifu_report::facts::REVOCATION_MILLIS_MAX;
use warifu_report::japan_time;

use crate::directory::Tabular;
use crate::facts::{FactsError, Sites};

/// A certificate that the CA has still to revoke.
#[derive(Clone, PartialEq, Eq, Debug, Serialize)]
pub struct OwedRevocation {
    pub person: Person,
    pub certificate: CertificateHash,
    pub issuer: String,
    /// The certificate's serial number, in hexadecimal digits.
    pub serial: String,
    pub ends: UnixMillis,
    pub due: UnixMillis,
    pub cause: KeyEnd,
}

messages! {
    /// The way in which a certificate's key ended.
    #[derive(Serialize)]
    #[serde(rename_all = "kebab-case")]
    pub enum KeyEnd {
        Switched => "以前の鍵", "former key";
        Revoked => "永久停止した鍵", "revoked key";
        Destroyed => "廃棄した鍵", "destroyed key";
        Leaked => "漏えいした鍵、失効理由は keyCompromise", "leaked key: keyCompromise";
    }
}

impl OwedRevocation {
    /// Lists all of them, the most urgent first.
    pub async fn all(sites: &Sites) -> Result<Vec<Self>, FactsError> {
        let now = now();
        let rows = sites.all_due(Duty::Revocation, now, now).await?;
        let credential = |row: &DueRow| row.history.keys.holder.credential;
        let stops = sites.stops(&Vec::from_iter(rows.iter().map(|row| credential(row)))).await?;
        let of = |row: &DueRow| Self::of(&row.history, stops.get(&credential(row)).map(|stops| &**stops), now);
        let mut all = Vec::from_iter(rows.iter().flat_map(|row| of(row)));
        all.sort_by_key(|one| one.due);
        Ok(all)
    }

    /// The certificates of a leaked key are due at once.
    pub(crate) fn of(history: &CredentialHistory, stops: Option<&StopRecord>, now: UnixMillis) -> Vec<Self> {
        let HolderRow { credential, holder, subject, kanji, state, .. } = history.keys.holder.clone();
        let person = Person { credential, holder, common_name: subject.common_name().to_owned(), kanji };
        let leaked_at = |certificate: &CertificateRow| {
            let former = history.keys.keys.former.iter().find(|former| former.handle == certificate.key);
            stops?.marked_since(former.map(|former| former.key).or(history.keys.holder.key))
        };
        let owed = |certificate: &CertificateRow| Self {
            person: person.clone(),
            certificate: certificate.hash,
            issuer: certificate.issuer.clone(),
            serial: certificate.serial.clone(),
            ends: certificate.not_after,
            due: leaked_at(certificate)
                .unwrap_or_else(|| certificate.revocation_due_since.unwrap_or_default().plus(REVOCATION_MILLIS_MAX)),
            cause: match state {
                _ if leaked_at(certificate).is_some() => KeyEnd::Leaked,
                _ if certificate.key != history.keys.keys.in_use => KeyEnd::Switched,
                CredentialState::Destroyed => KeyEnd::Destroyed,
                _ => KeyEnd::Revoked,
            },
        };
        history.owed_revocations(now).map(owed).collect()
    }

    pub(crate) fn text(&self) -> Text {
        let (serial, Text { ja, en }) = (&self.serial, self.cause.text());
        text!("シリアル番号 {serial}（{ja}）", "serial number {serial} ({en})")
    }
}

impl Tabular for OwedRevocation {
    const HEADER: &'static [&'static str] = &[
        "holder",
        "kanji",
        "common_name",
        "issuer",
        "certificate_serial",
        "ends_jst",
        "due_jst",
        "cause",
        "revoke_as",
    ];

    fn cells(&self) -> Vec<String> {
        let reason = match self.cause {
            KeyEnd::Switched => "superseded, unless leaked",
            KeyEnd::Leaked => "keyCompromise",
            KeyEnd::Revoked | KeyEnd::Destroyed => {
                "cessationOfOperation (superseded if she has a new key), unless leaked"
            }
        };
        vec![
            self.person.holder.to_string(),
            self.person.kanji.clone().unwrap_or_default(),
            self.person.common_name.clone(),
            self.issuer.clone(),
            self.serial.clone(),
            japan_time(self.ends),
            japan_time(self.due),
            self.cause.to_string(),
            reason.to_owned(),
        ]
    }
}
