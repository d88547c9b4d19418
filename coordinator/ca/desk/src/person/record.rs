//! The credentials of one holder, as the sites have signed them.

use std::time::Duration;

use serde::Serialize;
use tokio::time::timeout;
use warifu_client::clock::now;
use warifu_pages::{Text, text};
use warifu_protocol::credential_history::{CertificateRow, CredentialHistory, CrlListing, FormerName, NameKind};
use warifu_protocol::renewal::KeyHandle;
use warifu_protocol::{CredentialId, Name, Sha256, UnixMillis};

use super::retirement::Retirement;
use crate::crl_block::CrlBlock;
use crate::facts::{Fact, Sites};

/// After this time the rest of a page is shown without the record.
const RECORD_DEADLINE: Duration = Duration::from_secs(5);

/// All credentials of one holder's identifier.
#[derive(Clone, Debug, Serialize)]
pub struct PersonRecord {
    /// The oldest first.
    pub credentials: Vec<CredentialHistory>,
    /// Absent while she has a credential that has not ended.
    pub retirement: Option<Retirement>,
}

warifu_pages::messages! {
    /// What has become of a certificate. No state says that it is valid, because a CRL may be stale.
    pub enum CertificateState {
        Revoked => "失効済み", "revoked";
        Expired => "期限切れ", "expired";
        Owed => "認証局での失効が必要", "THE CA MUST REVOKE IT";
        Held => "認証局が保留中", "on hold at the CA";
        Installed => "現在の証明書", "installed";
        Replaced => "更新済み", "replaced";
    }
}

impl PersonRecord {
    /// Returns `None` if the sites are away, so that the record is unknown.
    pub async fn ask(sites: &Sites, holder: &Name) -> Option<Self> {
        let found = timeout(RECORD_DEADLINE, sites.person(holder)).await.ok()?.ok()?;
        Self::of(found.into_iter().map(Fact::into_inner).collect(), now())
    }

    /// Returns `None` without a credential.
    #[must_use]
    pub fn of(credentials: Vec<CredentialHistory>, now: UnixMillis) -> Option<Self> {
        (!credentials.is_empty()).then(|| Self { retirement: Retirement::of(&credentials, now), credentials })
    }

    pub(super) fn history_of(&self, credential: CredentialId) -> Option<&CredentialHistory> {
        self.credentials.iter().find(|history| history.keys.holder.credential == credential)
    }

    /// Lists her certificates, the latest first.
    #[must_use]
    pub fn certificates(&self, now: UnixMillis) -> Vec<(&CertificateRow, CertificateState)> {
        let is_installed = |hash| self.credentials.iter().any(|history| history.keys.holder.certificate == Some(hash));
        let state = |certificate: &CertificateRow| match certificate.listing {
            CrlListing::Revoked => CertificateState::Revoked,
            _ if certificate.not_after < now => CertificateState::Expired,
            _ if certificate.is_revocation_owed(now) => CertificateState::Owed,
            CrlListing::Held => CertificateState::Held,
            CrlListing::Unlisted if is_installed(certificate.hash) => CertificateState::Installed,
            CrlListing::Unlisted => CertificateState::Replaced,
        };
        self.credentials.iter().flat_map(|history| &history.certificates).rev().map(|one| (one, state(one))).collect()
    }

    /// Returns the identifier by which pages and searches know a key, if it was generated.
    #[must_use]
    pub fn key_id(&self, handle: KeyHandle) -> Option<Sha256> {
        self.credentials.iter().find_map(|history| {
            let keys = &history.keys.keys;
            let former = keys.former.iter().map(|one| (one.handle, Some(one.key)));
            let unused =
                keys.next.iter().chain(&keys.cancelled).map(|one| (one.handle, one.generated.map(|made| made.key)));
            former.chain(unused).chain([(keys.in_use, history.keys.holder.key)]).find(|one| one.0 == handle)?.1
        })
    }

    /// Explains a CRL that stops her latest credential.
    #[must_use]
    pub fn crl_block(&self, now: UnixMillis) -> Option<CrlBlock> {
        CrlBlock::of(self.credentials.last()?, false, now)
    }

    /// Warns if her credentials have different numbers, because a CA can give an identifier to somebody else.
    #[must_use]
    pub fn doubt(&self) -> Option<Text> {
        let numbers =
            Vec::from_iter(self.credentials.iter().map(|history| history.keys.holder.subject.serial_number()));
        numbers.windows(2).any(|pair| pair[0] != pair[1]).then(|| {
            text!(
                "この ID は、以前は別の登録番号で使われていました。以前の氏名や証明書は、別人のものかもしれません。",
                "This identifier was once enrolled with another number. Former names and certificates may be another person's."
            )
        })
    }

    /// Lists the names and numbers that she no longer has, the oldest first. Some end with a credential.
    #[must_use]
    pub fn former_names(&self) -> Vec<FormerName> {
        let mut all = Vec::new();
        for (place, history) in self.credentials.iter().enumerate() {
            all.extend_from_slice(&history.former_names);
            let Some(next) = self.credentials.get(place + 1) else { break };
            let until = history.ended_at.or(next.enrolled_at).unwrap_or_default();
            for (kind, name) in names(history) {
                let goes_on = names(next).any(|other| other == (kind, name))
                    || next.former_names.iter().any(|other| other.name == name);
                all.extend((!goes_on).then(|| FormerName { kind, name: name.to_owned(), until }));
            }
        }
        all
    }
}

fn names(history: &CredentialHistory) -> impl Iterator<Item = (NameKind, &str)> {
    let row = &history.keys.holder;
    let all = [
        (NameKind::Kanji, row.kanji.as_deref()),
        (NameKind::Kana, row.kana.as_deref()),
        (NameKind::Latin, Some(row.subject.common_name())),
        (NameKind::Number, Some(row.subject.serial_number())),
    ];
    all.into_iter().filter_map(|(kind, name)| Some((kind, name?)))
}
