//! The ways in which a CRL stops a holder's signing.

use warifu_protocol::UnixMillis;
use warifu_protocol::credential_history::{CredentialHistory, CrlListing};
use warifu_protocol::wire::CredentialState;

warifu_pages::messages! {
    /// The reason why she cannot sign, with its remedy.
    pub enum CrlBlock {
        Listed =>
            "証明書かその認証局が CRL に載ったため、署名できません。鍵が漏えいした場合は、次の鍵でのみ更新してください。更新しない場合は、利用を終了してください。",
            "a CRL has listed her certificate or its CA, so she cannot sign: renew it, only with a next key if her key has \
             leaked, or retire her";
        Held =>
            "認証局が証明書を保留したため、署名できません。新しい CRL から外れた後に、再開してください。",
            "the CA has put her certificate on hold, so she cannot sign; resume the credential once a newer CRL omits it";
        NoLongerListed =>
            "証明書は CRL から外れましたが、まだ署名できません。保留の解除であれば、再開してください。それ以外は、新しい証明書が必要です。",
            "her certificate is no longer in a CRL, but she cannot sign yet: if a hold was lifted, resume the credential; \
             otherwise she needs a new certificate";
        CaListed =>
            "中間認証局が CRL に載ったため、署名できません。保留の解除後は、ルート認証局と中間認証局の CRL を登録してください。それ以外は、別の認証局の証明書が必要です。",
            "a CRL has listed her intermediate CA, so she cannot sign: once a hold is lifted, load the CRLs of the root and \
             of that CA; otherwise she needs a certificate from another CA";
    }
}

impl CrlBlock {
    /// Returns `None` if no CRL stops this credential, or if its key has leaked or its certificate has expired anyway.
    /// An officers' suspension hides one by a former CRL, unless the caller knows that a CRL `has_listed` the certificate.
    pub(crate) fn of(history: &CredentialHistory, has_listed: bool, now: UnixMillis) -> Option<Self> {
        let holder = &history.keys.holder;
        let certificate = history
            .certificates
            .last()
            .filter(|installed| now <= installed.not_after && history.leaked_since().is_none())?;
        match (certificate.listing, holder.state) {
            (CrlListing::Revoked, CredentialState::Suspended) => Some(Self::Listed),
            (CrlListing::Held, CredentialState::Suspended) => Some(Self::Held),
            (CrlListing::Unlisted, CredentialState::Suspended) if has_listed || !holder.suspended_by_order => {
                Some(Self::NoLongerListed)
            }
            // A CRL that lists her own certificate would have suspended her.
            (CrlListing::Revoked, CredentialState::Certified | CredentialState::Active) => Some(Self::CaListed),
            _ => None,
        }
    }
}
