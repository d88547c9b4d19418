//! A retirement: officers end the key, and then the CA revokes its certificates. Nothing stores its progress.

use serde::Serialize;
use warifu_pages::{Text, text};
use warifu_protocol::UnixMillis;
use warifu_protocol::credential_history::CredentialHistory;
use warifu_protocol::wire::CredentialState;
use warifu_report::facts::REVOCATION_MILLIS_MAX;
use warifu_report::japan_time;

/// The progress of a holder whose credentials have all ended.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize)]
#[serde(tag = "stage", rename_all = "kebab-case")]
pub enum Retirement {
    /// No CRL revokes one of her certificates yet.
    AwaitsCa {
        due: UnixMillis,
    },
    /// The CA may have issued a certificate that the cluster cannot look for in CRLs.
    Unconfirmed,
    Done,
}

impl Retirement {
    pub(super) fn of(credentials: &[CredentialHistory], now: UnixMillis) -> Option<Self> {
        let has_ended = |history: &CredentialHistory| {
            matches!(history.keys.holder.state, CredentialState::Revoked | CredentialState::Destroyed)
        };
        let may_have_more = |history: &CredentialHistory| {
            !history.unrecorded_certificates.is_empty()
                || (history.certificates.is_empty() && history.keys.holder.key.is_some())
                || history.keys.keys.cancelled.iter().any(|next| next.generated.is_some())
        };
        let owed = credentials.iter().flat_map(|history| history.owed_revocations(now));
        let stage = match owed.filter_map(|certificate| certificate.revocation_due_since).min() {
            Some(since) => Self::AwaitsCa { due: since.plus(REVOCATION_MILLIS_MAX) },
            None if credentials.iter().any(may_have_more) => Self::Unconfirmed,
            None => Self::Done,
        };
        credentials.iter().all(has_ended).then_some(stage)
    }

    /// Says how far it is, and who must act.
    #[must_use]
    pub fn text(self) -> Text {
        match self {
            Self::AwaitsCa { due } => {
                let due = japan_time(due);
                text!(
                    "利用終了は未完了です。認証局で、{due} までに証明書を失効させてください。CRL に掲載されると完了します。",
                    "The retirement is NOT COMPLETE. The CA must revoke the holder's certificates by {due} JST, and \
                     publish its CRL."
                )
            }
            Self::Unconfirmed => text!(
                "利用終了の完了は未確認です。ここに記録のない証明書が有効なまま残っていないか、認証局の台帳で確認してください。",
                "The retirement is NOT CONFIRMED. Check the CA's records for valid certificates that the cluster lacks."
            ),
            Self::Done => text!(
                "利用終了は完了しました。認証局での失効が必要な証明書は残っていません。",
                "The retirement is complete. No certificate is left for the CA to revoke."
            ),
        }
    }

    /// Tells an officer who ends a key what remains to be done.
    #[must_use]
    pub fn notice() -> Text {
        text!(
            "鍵を止めても、証明書は有効なままです。まだ失効していなければ、認証局で失効させてください。CRL に掲載されるまで、作業一覧に残ります。",
            "Ending a key leaves its certificate valid, so the CA must revoke that, unless it has already. It stays in \
             the work list until a CRL lists it."
        )
    }
}
