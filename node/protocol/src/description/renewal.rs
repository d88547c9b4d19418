//! The words of the orders that change a credential's key.

use super::{Description, holders};
use crate::canonical::sha256;
use crate::language::text;
use crate::renewal::{KeyHandle, NextKeyOrder};
use crate::{Blob, CredentialId, Sha256};

pub(super) fn next_keys(keys: &[NextKeyOrder], bits: u16) -> Description {
    let people = holders::counted(keys.iter().map(|one| &one.holder));
    let count = keys.len();
    Description::new(text!(
        "{people}の次の鍵（RSA-{bits}）を、全拠点が共同で生成します。",
        "GENERATE THE NEXT KEY (RSA-{bits}) of {count} holder(s) at the sites",
    ))
    .fact(text!(
        "次の鍵の証明書を登録するまでは、現在の鍵で署名します。その後、現在の鍵は追加の承認なしで廃棄されます。",
        "the present key signs until the next key's certificate is installed, and is then DESTROYED without a further \
         approval",
    ))
    .facts(keys.iter().map(|NextKeyOrder { credential, holder, key }| {
        text!("{holder}：次の鍵 {key}", "key {key} for credential {credential} of holder {holder}")
    }))
}

pub(super) fn cancellation(credential: CredentialId, key: KeyHandle) -> Description {
    Description::new(text!(
        "この加入者の次の鍵を取り消し、廃棄します。現在の鍵は引き続き使えます。",
        "CANCEL THE NEXT KEY of credential {credential}; the present key stays in use",
    ))
    .fact(text!("次の鍵：{key}", "key {key} is destroyed"))
}

pub(super) fn switch(credential: CredentialId, key: KeyHandle, certificate: &Blob) -> Description {
    let hash = Sha256::new(sha256(certificate.as_slice()));
    Description::new(text!(
        "この加入者の次の鍵の証明書を登録し、署名に使う鍵を切り替えます。",
        "SWITCH credential {credential} TO ITS NEXT KEY, and install that key's certificate",
    ))
    .fact(text!("次の鍵：{key}", "key {key}, SHA-256 of the certificate {hash}"))
    .fact(text!(
        "これまでの鍵は廃棄されます。切り替えは署名を止めないため、鍵が漏えいした場合は先に一時停止してください。",
        "the former key will be destroyed; a switch is no stop, so suspend first if that key has leaked",
    ))
}
