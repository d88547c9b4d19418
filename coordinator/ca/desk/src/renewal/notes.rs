//! What an officer reads about a holder's keys, before an approval and on the holder's page.

use std::collections::BTreeMap;

use warifu_pages::{Explain as _, Text, messages, text};
use warifu_pki::Certificate;
use warifu_protocol::key_directory::{KeysRow, runs_past_2030};
use warifu_protocol::renewal::NextKeyOrder;
use warifu_protocol::stop_reason::{CredentialStop, KeyMark, StopRecord};
use warifu_protocol::wire::CredentialState;
use warifu_protocol::{CredentialId, Name, OrderCommand, Origin};
use warifu_report::japan_time;

use super::installation::installation;
use crate::directory::HolderRow;
use crate::facts::Fact;

messages! {
    /// A statement about a holder's keys.
    pub enum KeyNote {
        Present { holder: Name, name: String, suite: String, origin: Text } =>
            "加入者 {holder}（{name}）の現在の鍵：{suite}（{origin}）",
            "the present key of holder {holder} ({name}) is {suite}, {origin}";
        Ordered { suite: String } =>
            "次の鍵（{suite}）は生成待ちです。",
            "the next key ({suite}) is in the queue";
        Generated { suite: String } =>
            "次の鍵（{suite}）は生成済みで、証明書の登録を待っています。",
            "the next key ({suite}) is generated, and waits for its certificate";
        NotBackedUp =>
            "次の鍵はまだバックアップされていません。切り替えは、拠点のバックアップを待ちます。",
            "the next key is not backed up yet, and a switch waits for that";
        Unchecked { credential: CredentialId } =>
            "クレデンシャル {credential} の鍵は、拠点の署名で確認できていません。",
            "NOT CHECKED: the sites have not signed which keys credential {credential} has";
        OtherHolder { named: Name, holder: Name } =>
            "指示は {named} を指名していますが、鍵は {holder} のものです。承認しないでください。",
            "DO NOT APPROVE: the order names holder {named}, but the credential is that of holder {holder}";
        NotTheNextKey { holder: Name } =>
            "指示の鍵は、加入者 {holder} の次の鍵ではありません。承認しないでください。",
            "DO NOT APPROVE: the order's key is not the next key of holder {holder}";
        WrongCertificate { reason: Text } =>
            "承認しないでください。{reason}",
            "DO NOT APPROVE: {reason}";
        KeepsPresentKey =>
            "この加入者には次の鍵がありますが、この操作の対象は現在の鍵です。",
            "this is for the present key, although the holder has a next key";
        SameKeyWhileSuspended =>
            "一時停止中の加入者の、同じ鍵の証明書です。鍵が漏えいした場合（失効理由 keyCompromise）は承認せず、次の鍵に切り替えてください。",
            "she is suspended, and this certifies the SAME KEY again: if it has leaked (keyCompromise), do not approve, \
             but switch to a next key";
        StoppedFor { stop: Text, reason: Text } =>
            "{stop}の理由：{reason}",
            "the reason for the {stop}: {reason}";
        Leaked { source: Text } =>
            "現在の鍵は、漏えいした鍵として記録されています（{source}）。この鍵では、再開も、発行要求も、証明書の登録もできません。\
             次の鍵に切り替え、認証局でこの鍵の証明書を keyCompromise として失効させてください。",
            "THE PRESENT KEY HAS LEAKED ({source}), and gets no resumption, CSR or certificate: she needs a next key, and \
             the CA must revoke this key's certificates with keyCompromise";
        FormerLeaked { key: String, source: Text } =>
            "以前の鍵 {key} は、漏えいした鍵として記録されています（{source}）。その証明書の失効理由は keyCompromise です。",
            "the former key {key} has leaked ({source}): the reason for revoking its certificates is keyCompromise";
        UnknownKeyLeaked { serial: String } =>
            "CRL が以前の証明書（シリアル番号 {serial}）を keyCompromise として失効させましたが、どの鍵のものか分かりません。\
             認証局で確認し、現在の鍵であれば理由「鍵の漏えい」で一時停止を、そうでなければ再開をしてください。",
            "a CRL revokes her earlier certificate {serial} for keyCompromise, and its key is unknown: ask the CA, then \
             suspend her with the reason leak if it is the present key, or else resume her";
        MarkWithdrawn { key: String, at: String, officers: String } =>
            "鍵 {key} の漏えいの記録は、{at} に {officers} が誤りとして撤回しました。",
            "the mark of key {key} as leaked was withdrawn as mistaken by {officers} at {at} JST";
        StaysSuspended =>
            "切り替えの後も、再開するまでは一時停止のままです。",
            "the credential stays suspended until officers resume it";
        WillOweRevocation =>
            "切り替えの後、認証局で古い証明書を失効させてください。理由は、鍵が漏えいした場合を除き superseded です。",
            "after the switch, the CA must revoke the old certificate: as superseded, unless its key has leaked";
        OwesRevocation =>
            "認証局で以前の鍵の証明書を失効させてください。理由は、鍵が漏えいした場合を除き superseded です。\
             keyCompromise では、未調剤の処方箋も無効になります。",
            "the CA must revoke the former key's certificate: as superseded, unless the key has leaked, because \
             keyCompromise voids the holder's open prescriptions";
        Past2030 =>
            "この RSA-2048 の証明書は、CRYPTREC が署名の期限とする 2030 年末より後まで有効です。\
             それまでに RSA-3072 の次の鍵へ切り替えてください。",
            "this RSA-2048 certificate runs past 2030, when CRYPTREC ends such signatures: switch to a next key of \
             rsa-3072 before then";
        Still2048 =>
            "現在の証明書は 2030 年末より後まで有効ですが、次の鍵は RSA-2048 です。RSA-3072 にしないと、それまでにもう一度切り替えが必要です。",
            "her certificate runs past 2030, and the next key is RSA-2048: unless it is rsa-3072, she needs \
             another switch before then";
    }
}

impl KeyNote {
    /// Returns true if a person should look into it.
    #[must_use]
    pub const fn is_warning(&self) -> bool {
        !matches!(
            self,
            Self::Present { .. }
                | Self::Ordered { .. }
                | Self::Generated { .. }
                | Self::NotBackedUp
                | Self::StoppedFor { .. }
        )
    }

    /// Describes the next key, if there is one.
    #[must_use]
    pub fn of_next_key(row: &KeysRow) -> Option<Self> {
        let next = row.keys.next?;
        let suite = suite_name(Some(next.bits));
        Some(if next.generated.is_some() { Self::Generated { suite } } else { Self::Ordered { suite } })
    }

    /// Warns if a next key of this length would have to be replaced again by the end of 2030.
    pub(crate) fn of_next_size(row: &KeysRow, bits: u16) -> Option<Self> {
        runs_past_2030(&suite_name(Some(bits)), row.holder.certificate_ends?).then_some(Self::Still2048)
    }

    /// Says why officers have stopped a credential, and which of its keys have leaked.
    #[must_use]
    pub fn of_stops(row: &HolderRow, stops: &StopRecord) -> Vec<Self> {
        let present = match row.state {
            CredentialState::Revoked => Some(CredentialStop::Revoke),
            // The policy destroys a revoked key without an order of its own.
            CredentialState::Destroyed => {
                let mut ends = stops.reasons.iter().map(|given| given.stop);
                ends.rfind(|stop| *stop != CredentialStop::Suspend).or(Some(CredentialStop::Destroy))
            }
            _ => row.suspended_by_order.then_some(CredentialStop::Suspend),
        };
        let unknown = stops.open_entries().map(|entry| Self::UnknownKeyLeaked { serial: entry.serial_digits() });
        let mut notes = Vec::from_iter(unknown);
        let has_ended = matches!(row.state, CredentialState::Revoked | CredentialState::Destroyed);
        for mark in &stops.marks {
            let (key, source) = (mark.key, source(mark));
            notes.push(match &mark.withdrawal {
                Some(withdrawal) => {
                    let officers = Vec::from_iter(withdrawal.officers.iter().map(Name::as_str)).join(", ");
                    Self::MarkWithdrawn { key: key.to_string(), at: japan_time(withdrawal.at), officers }
                }
                None if stops.marks_of(key).next() != Some(mark) => continue,
                None if row.key == Some(key) && !has_ended => Self::Leaked { source },
                None => Self::FormerLeaked { key: key.to_string(), source },
            });
        }
        notes.dedup();
        let reason =
            |stop: CredentialStop| Self::StoppedFor { stop: stop.text(), reason: stops.reason_for(stop).text() };
        present.map(reason).into_iter().chain(notes).collect()
    }

    /// Warns of a certificate for the key of a suspended holder, which may have leaked without being marked.
    pub(crate) fn of_same_key<'a>(
        command: &OrderCommand,
        row_of: impl FnOnce(&CredentialId) -> Option<&'a HolderRow>,
    ) -> Option<Self> {
        let OrderCommand::InstallCertificate { credential, .. } = command else { return None };
        (row_of(credential)?.state == CredentialState::Suspended).then_some(Self::SameKeyWhileSuspended)
    }

    /// Returns the credentials whose keys an order changes.
    pub(crate) fn credentials_of(command: &OrderCommand) -> Vec<CredentialId> {
        match command {
            OrderCommand::SwitchKey { credential, .. } | OrderCommand::CancelNextKey { credential, .. } => {
                vec![*credential]
            }
            other => other.next_keys().iter().map(|one| one.credential).collect(),
        }
    }

    /// Compares an order with the keys that the sites have signed for, and names its consequences.
    pub(crate) fn of_order(command: &OrderCommand, rows: &BTreeMap<CredentialId, Fact<KeysRow>>) -> Vec<Self> {
        let certificate = match command {
            OrderCommand::SwitchKey { certificate, .. } | OrderCommand::InstallCertificate { certificate, .. } => {
                Certificate::parse(certificate.as_slice()).ok()
            }
            _ => None,
        };
        let mut notes = Vec::new();
        for credential in Self::credentials_of(command) {
            match rows.get(&credential) {
                Some(row) => notes.extend(Self::of_change(command, certificate.as_ref(), row)),
                None => notes.push(Self::Unchecked { credential }),
            }
        }
        let is_too_long = |certificate: &Certificate| {
            let bits = certificate.key().rsa_modulus().and_then(|modulus| u16::try_from(8 * modulus.len()).ok());
            runs_past_2030(&suite_name(bits), certificate.not_after())
        };
        notes.extend(certificate.filter(is_too_long).map(|_| Self::Past2030));
        notes
    }

    fn of_change(command: &OrderCommand, certificate: Option<&Certificate>, row: &KeysRow) -> Vec<Self> {
        let holder = &row.holder.holder;
        let mut notes = vec![Self::Present {
            holder: holder.clone(),
            name: format!("{}, {}", row.holder.subject.common_name(), row.holder.subject.serial_number()),
            suite: row.holder.suite.clone().unwrap_or_else(|| "-".to_owned()),
            origin: origin_name(&row.origin),
        }];
        notes.extend(Self::of_next_key(row));
        let is_next = |key: &CredentialId| row.keys.next.is_some_and(|next| next.handle == *key);
        match command {
            // The inbox also shows orders that were applied.
            OrderCommand::SwitchKey { key, .. } if *key == row.keys.in_use => {}
            OrderCommand::CancelNextKey { key, .. } if row.keys.cancelled.iter().any(|one| one.handle == *key) => {}
            OrderCommand::SwitchKey { key, .. } | OrderCommand::CancelNextKey { key, .. } if !is_next(key) => {
                notes.push(Self::NotTheNextKey { holder: holder.clone() });
            }
            OrderCommand::SwitchKey { .. } => match certificate.map(|one| installation(row, one, Vec::new())) {
                Some(Ok(OrderCommand::SwitchKey { .. })) => {
                    let is_suspended = row.holder.suspended_by_order;
                    notes.extend((row.is_next_backed_up == Some(false)).then_some(Self::NotBackedUp));
                    notes.extend(is_suspended.then_some(Self::StaysSuspended));
                    notes.extend((is_suspended || row.origin != Origin::Generated).then_some(Self::WillOweRevocation));
                }
                Some(Err(fault)) => notes.push(Self::WrongCertificate { reason: fault.text() }),
                Some(Ok(_)) | None => notes.push(Self::NotTheNextKey { holder: holder.clone() }),
            },
            other => {
                let is_false = |one: &&NextKeyOrder| one.credential == row.holder.credential && one.holder != *holder;
                let named = other.next_keys().iter().filter(is_false).map(|one| one.holder.clone());
                notes.extend(named.map(|named| Self::OtherHolder { named, holder: holder.clone() }));
                notes.extend(other.generated_bits().and_then(|bits| Self::of_next_size(row, bits)));
            }
        }
        notes
    }
}

fn source(mark: &KeyMark) -> Text {
    let at = japan_time(mark.at);
    match mark.entry().map(|entry| entry.serial_digits()) {
        Some(serial) => text!(
            "{at}、CRL がシリアル番号 {serial} を keyCompromise として失効",
            "a CRL revoked serial number {serial} for keyCompromise, at {at} JST"
        ),
        None => text!("{at}、担当者の指示", "marked by an order at {at} JST"),
    }
}

/// Names the suite of an RSA key of this length, or else of an Ed25519 key.
#[must_use]
pub fn suite_name(bits: Option<u16>) -> String {
    bits.map_or_else(|| "ed25519".to_owned(), |bits| format!("rsa-{bits}"))
}

pub(super) fn origin_name(origin: &Origin) -> Text {
    match origin {
        Origin::Generated => text!("拠点で生成", "generated"),
        Origin::Imported { .. } => text!("インポート", "imported"),
        Origin::Dealt { .. } => text!("配布", "dealt"),
    }
}
