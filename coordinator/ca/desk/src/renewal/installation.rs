//! The order that installs a certificate.

use warifu_pages::messages;
use warifu_pki::Certificate;
use warifu_protocol::key_directory::KeysRow;
use warifu_protocol::{Blob, Name, OrderCommand};

use crate::facts::key_id;

messages! {
    /// The reason why a step of a change of key is refused.
    pub enum RenewalFault {
        FormerKey { holder: Name } =>
            "加入者 {holder} の以前の鍵の証明書です。その鍵は二度と使いません。このファイルを除いてください。",
            "the certificate is for a former key of holder {holder}, which never signs again: leave the file out";
        CancelledKey { holder: Name } =>
            "加入者 {holder} の、取り消された次の鍵の証明書です。認証局で失効させ、新しい CSR から発行し直してください。",
            "the certificate is for a next key of holder {holder} that was cancelled: have the CA revoke it, and issue one for a new CSR";
        OtherKey { holder: Name } =>
            "加入者 {holder} の現在の鍵の証明書でも、次の鍵の証明書でもありません。本人の CSR から発行してください。",
            "the certificate is for neither the present nor the next key of holder {holder}: have the CA issue one for \
             her CSR";
        Ended { holder: Name, count: usize } =>
            "加入者 {holder} など {count} 名の次の鍵は取り消されました。現在の鍵は変わりません。必要なら起案し直してください。",
            "the next key of {count} holder(s), the first of whom is {holder}, was cancelled or abandoned; their present \
             keys are unchanged, so order it again if it is still needed";
    }
}

/// Returns the order for a certificate: a switch if it is for the next key.
pub fn installation(
    row: &KeysRow,
    certificate: &Certificate,
    intermediates: Vec<Blob>,
) -> Result<OrderCommand, RenewalFault> {
    let credential = row.holder.credential;
    let holder = row.holder.holder.clone();
    let Some(key) = key_id(certificate.key()) else { return Err(RenewalFault::OtherKey { holder }) };
    let certificate = Blob::from(certificate.der());
    if row.holder.key == Some(key) {
        Ok(OrderCommand::InstallCertificate { credential, certificate, intermediates })
    } else if let Some(next) = row.keys.next.filter(|next| next.generated.is_some_and(|made| made.key == key)) {
        Ok(OrderCommand::SwitchKey { credential, key: next.handle, certificate, intermediates })
    } else if row.keys.former.iter().any(|former| former.key == key) {
        Err(RenewalFault::FormerKey { holder })
    } else if row.keys.cancelled.iter().filter_map(|next| next.generated).any(|cancelled| cancelled.key == key) {
        Err(RenewalFault::CancelledKey { holder })
    } else {
        Err(RenewalFault::OtherKey { holder })
    }
}
