//! The orders that no officer approves in passing.

use warifu_pages::{Text, text};
use warifu_pki::Certificate;
use warifu_protocol::canonical::sha256;
use warifu_protocol::clients::{ClientAction, ClientChange};
use warifu_protocol::stop_reason::CredentialStop;
use warifu_protocol::{AnchorEntry, ClusterRecord, OrderCommand, Sha256};

/// Returns a warning if the order destroys a key, pins a CA, admits a client that reads all holders, or changes the cluster itself.
#[must_use]
pub fn danger_of(command: &OrderCommand, cluster: &ClusterRecord) -> Option<Text> {
    let is_destroyed_later = cluster.policy.destroy_after_revocation_millis.is_some();
    if command.is_stop(CredentialStop::Destroy) || matches!(command, OrderCommand::CancelNextKey { .. }) {
        return Some(text!("鍵を廃棄します。元に戻せません。", "It destroys a key for good."));
    }
    if command.is_stop(CredentialStop::Revoke) && is_destroyed_later {
        return Some(text!(
            "永久停止の後、ポリシーが鍵を廃棄します。",
            "The policy destroys the key once it is revoked."
        ));
    }
    if let OrderCommand::UpdateAnchors { anchors } = command {
        let new =
            Vec::from_iter(anchors.iter().filter(|anchor| !cluster.anchors.contains(anchor)).map(name_of)).join("; ");
        if !new.is_empty() {
            return Some(text!(
                "認証局を信頼します。フィンガープリントを認証局に確認してください：{new}",
                "It pins a CA. Confirm the fingerprint with that CA: {new}"
            ));
        }
    }
    if let OrderCommand::ChangeClient(ClientChange { action: ClientAction::Admit { role, key, .. }, .. }) = command
        && role.reads_all_holders()
    {
        return Some(text!(
            "全加入者を閲覧できるクライアントです。鍵のハッシュを持ち主に確認してください：{key}",
            "It lets a client read all holders. Confirm the key's hash with its owner: {key}"
        ));
    }
    command
        .class()
        .needs_consent()
        .then(|| text!("クラスター全体の設定を変更します。", "It changes the whole cluster."))
}

/// The keys of one CA share its name, so only the fingerprint tells them apart.
fn name_of(AnchorEntry { certificate, .. }: &AnchorEntry) -> String {
    let subject =
        Certificate::parse(certificate.as_slice()).map_or_else(|_| "?".to_owned(), |one| one.subject().to_string());
    format!("{subject:?}, SHA-256 {}", Sha256::new(sha256(certificate.as_slice())))
}
