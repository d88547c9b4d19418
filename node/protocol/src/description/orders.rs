//! The words of each kind of order: its title, and its description.

use super::fact::Fact;
use super::holders::{UNCHECKED, enrolment, people};
use super::sources::Sources;
use super::{Change, Description, cluster, holders, terms};
use crate::canonical::sha256;
use crate::directory::Naming;
use crate::language::{Language, Text, text};
use crate::{Binding, Blob, KeyImport, KeyMaking, KeyToDeal, OrderCommand, RetentionOrder, RetentionRule, Sha256};

/// Declares [`OrderKind`] from one row for each kind: its name, and its title in Japanese and English.
macro_rules! order_kinds {
    ($($kind:ident = $name:literal, $japanese:literal, $english:literal;)*) => {
        /// A kind of order.
        #[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
        pub enum OrderKind {
            $(#[doc = $english] $kind,)*
        }

        impl OrderKind {
            pub const ALL: &[Self] = &[$(Self::$kind),*];

            /// Returns the name that audit entries, the inbox and metrics have.
            #[must_use]
            pub const fn name(self) -> &'static str {
                match self {
                    $(Self::$kind => $name,)*
                }
            }

            #[must_use]
            pub fn title(self) -> Text {
                match self {
                    $(Self::$kind => Text::new($japanese, $english),)*
                }
            }
        }
    };
}

order_kinds! {
    SessionClosedByOrder = "session-closed-by-order", "セッションの終了", "Close session";
    EnrolAtSites = "enrol-at-sites", "加入者の登録（拠点で RSA 鍵を生成）", "Enrol with RSA keys generated at the sites";
    NewKeysOrdered = "new-keys-ordered", "加入者の登録（新しい RSA 鍵）", "Enrol with new RSA keys";
    NewKeysDealt = "new-keys-dealt", "新しい RSA 鍵の配布", "Deal new RSA keys";
    DealingOrdered = "dealing-ordered", "RSA 鍵の配布", "Deal RSA keys";
    Enrol = "enrol", "加入者の登録（Ed25519 鍵）", "Enrol with Ed25519 keys";
    ImportOrdered = "import-ordered", "鍵のインポート", "Import key";
    CertificateInstalled = "certificate-installed", "証明書の登録", "Install certificate";
    NextKeysOrdered = "next-keys-ordered", "次の鍵の生成", "Generate next keys";
    NextKeyCancelled = "next-key-cancelled", "次の鍵の取り消し", "Cancel next key";
    KeySwitched = "key-switched", "次の鍵への切り替え", "Switch to next key";
    AuthenticatorBound = "authenticator-bound", "カードのひも付け", "Bind card";
    AuthenticatorPending = "authenticator-pending", "カードのひも付け（予告付き）", "Bind card with notice";
    AuthenticatorHandedOver = "authenticator-handed-over", "カードのひも付け（引き継ぎ）", "Bind card by handover";
    AuthenticatorUnbound = "authenticator-unbound", "カードのひも付け解除", "Unbind card";
    AuthenticatorSuspended = "authenticator-suspended", "カードの一時停止", "Suspend card";
    AuthenticatorResumed = "authenticator-resumed", "カードの再開", "Resume card";
    CredentialSuspended = "credential-suspended", "一時停止", "Suspend";
    CredentialResumed = "credential-resumed", "再開", "Resume";
    CredentialRevoked = "credential-revoked", "永久停止", "Revoke";
    CredentialDestroyed = "credential-destroyed", "鍵の廃棄", "Destroy key";
    MarkWithdrawn = "mark-withdrawn", "漏えいの記録の撤回", "Withdraw the mark of a leak";
    CredentialRenamed = "credential-renamed", "氏名の変更", "Rename";
    CredentialAnnotated = "credential-annotated", "メモの追加", "Add note";
    FacilityEnrolled = "facility-enrolled", "施設の登録", "Enrol facility";
    CredentialsAnnotated = "credentials-annotated", "理由の記録", "Record reasons";
    NamesRecorded = "names-recorded", "名前の記録", "Record names";
    FacilityEnded = "facility-ended", "施設の廃止", "End facility";
    TerminalEnrolled = "terminal-enrolled", "端末の登録", "Enrol terminal";
    TerminalRetired = "terminal-retired", "端末の廃止", "Retire terminal";
    ClientAdmitted = "client-admitted", "クライアントの接続許可", "Admit client";
    ClientFacilitiesAdded = "client-facilities-added", "担当施設の追加", "Add a platform's facilities";
    ClientFacilitiesWithdrawn = "client-facilities-withdrawn", "担当施設の解除", "Withdraw a platform's facilities";
    ClientRemoved = "client-removed", "クライアントの削除", "Remove client";
    CrlAnnounced = "crl-announced", "CRL の更新", "Update CRL";
    CrlSetAnnounced = "crl-set-announced", "複数の CRL の更新", "Update CRLs";
    RefreshOrdered = "refresh-ordered", "シェアの更新", "Refresh shares";
    RefreshOfAllOrdered = "refresh-of-all-ordered", "全シェアの更新", "Refresh all shares";
    RosterUpdated = "roster-updated", "構成情報の変更", "Change roster";
    PolicyUpdated = "policy-updated", "ポリシーの変更", "Change policy";
    AnchorsUpdated = "anchors-updated", "信頼する認証局の変更", "Change pinned CAs";
    MinorityThresholdSet = "minority-threshold-set", "しきい値の条件の変更", "Change threshold rule";
    StoreReplaced = "store-replaced", "ノードのストアの交換", "Replace a node's store";
    MadeStrict = "made-strict", "厳格クラスターへの移行", "Make the cluster strict";
    KeyRulesSet = "key-rules-set", "鍵の規則の変更", "Change key rules";
    StatusSourcesSet = "status-sources-set", "失効情報の取得方法の変更", "Change the sources of status";
    RosterNamesSet = "roster-names-set", "担当者と拠点の名前の変更", "Change the names of officers and sites";
    AnswersAccepted = "answers-accepted", "復旧前の OCSP 応答の受け入れ", "Accept OCSP answers from before the recovery";
    RetentionSet = "retention-set", "保存規則の変更", "Change retention rule";
    CardsErased = "cards-erased", "カード証明書の消去", "Erase cards' certificates";
    LogErased = "log-erased", "監査ログの消去", "Erase audit log";
}

/// An officer must be able to decide from either language alone.
pub(super) fn describe(command: &OrderCommand, sources: &dyn Sources) -> Description {
    match command {
        OrderCommand::GenerateRsaKeys { enrolments, bits } => {
            let people = people(enrolments);
            let count = enrolments.len();
            Description::new(text!(
                "{people}を登録し、全拠点が共同で RSA-{bits} 鍵を生成します。完全な鍵はどこにも存在しません。",
                "ENROL {count} holder(s) with RSA-{bits} KEYS THAT THE SITES GENERATE TOGETHER",
            ))
            .english_only("no machine ever has a complete key; every site must take part")
            .facts(enrolments.iter().map(enrolment))
        }
        OrderCommand::NewRsaKeys { enrolments, bits, dealer } => {
            let people = people(enrolments);
            let count = enrolments.len();
            Description::new(text!(
                "{people}を登録します。承認後に {dealer} が RSA-{bits} 鍵を生成して配布します。",
                "ENROL {count} holder(s) with NEW RSA-{bits} KEYS, dealt by officer {dealer}",
            ))
            .fact(whole_keys(vec![
                format!(
                    "after the last approval, the machine of officer {dealer} generates each complete key, splits it \
                     and forgets it"
                ),
                "whoever controls that machine then could keep a key and sign as its holder".to_owned(),
            ]))
            .facts(enrolments.iter().map(enrolment))
        }
        OrderCommand::DealKeys { keys } => deal_keys(keys),
        OrderCommand::DealNewKeys { order, keys } => {
            deal_keys(keys).english_only(format!("as allowed by the order with SHA-256 {order}"))
        }
        OrderCommand::Enrol { enrolments } => {
            let people = people(enrolments);
            let count = enrolments.len();
            Description::new(text!(
                "{people}を登録し、各ノードが共同で Ed25519 鍵を生成します。",
                "ENROL {count} credential(s) and generate their keys",
            ))
            .facts(enrolments.iter().map(enrolment))
        }
        OrderCommand::Import { import } => import_key(import),
        OrderCommand::GenerateNextKeys { keys, bits } => super::renewal::next_keys(keys, *bits),
        OrderCommand::CancelNextKey { credential, key } => super::renewal::cancellation(*credential, *key),
        OrderCommand::SwitchKey { credential, key, certificate, .. } => {
            super::renewal::switch(*credential, *key, certificate)
        }
        OrderCommand::InstallCertificate { credential, certificate, .. } => Description::new(text!(
            "この加入者の証明書を登録します。登録済みの証明書は置き換えます。",
            "INSTALL A CERTIFICATE for credential {credential}",
        ))
        .english_only(format!("SHA-256 of the certificate {}", hash(certificate))),
        OrderCommand::BindAuthenticator { binding: Binding { credential, kind, card, .. }, bound_card, .. } => {
            let japanese = terms::card(Language::Japanese, *kind);
            let english = terms::card(Language::English, *kind);
            let bound = bound_card.as_ref().map(|approval| hash(&approval.certificate));
            let Text { ja: basis, en: english_basis } = match bound {
                Some(bound) => text!("ひも付け済みのカードの承認を得て", "approved by the bound card {bound}"),
                None => text!("最初のカードとして", "as the credential's first card"),
            };
            Description::new(text!(
                "{basis}、{japanese}をこの加入者にひも付けます。",
                "BIND A CARD ({english}) to credential {credential}",
            ))
            .fact(holders::card(*card))
            .english_only(english_basis)
            .english_only("anyone who has this card and its PIN can sign as the holder")
            .caution(card_caution())
        }
        OrderCommand::BindWithNotice { binding: Binding { credential, kind, card, .. }, .. } => {
            let japanese = terms::card(Language::Japanese, *kind);
            let english = terms::card(Language::English, *kind);
            Description::new(text!(
                "予告期間の後に、{japanese}をこの加入者にひも付けます。\
                 既存のカードの承認はないため、本人の依頼か確認してください。",
                "BIND A CARD ({english}) to credential {credential} WITH NOTICE",
            ))
            .fact(holders::card(*card))
            .english_only("no bound card has approved this: make sure that the holder asked for it")
            .english_only(
                "it takes effect automatically after the policy's delay; until then one operator can cancel it",
            )
            .english_only("anyone who has this card and its PIN can sign as the holder")
            .caution(card_caution())
        }
        OrderCommand::BindByHandover { binding: Binding { credential, card, .. }, old_card, .. } => {
            let Text { ja: japanese, en: english } = holders::card(*old_card);
            Description::new(text!(
                "引き継ぎコードの承認を得て、更新後のマイナンバーカードをこの加入者にひも付けます。",
                "BIND A RENEWED CARD (My Number Card) to credential {credential} BY HANDOVER",
            ))
            .fact(holders::card(*card))
            .fact(text!("ひも付けを解除する更新前の{japanese}", "the old card is unbound: {english}"))
            .fact(text!(
                "予告期間はありません。コードは他人も使えるため、申請者が本人であることを確認してください。",
                "there is no notice period, and anyone can use a code: make sure that the applicant is the holder",
            ))
            .caution(card_caution())
        }
        OrderCommand::UnbindAuthenticator { credential, card } => Description::new(text!(
            "カード 1 枚のひも付けを解除し、そのセッションを終了します。",
            "UNBIND the card {card} from credential {credential}; its sessions end",
        ))
        .fact(Fact::japanese_only(holders::card(*card).ja)),
        OrderCommand::SuspendBinding { credential, card } => Description::new(text!(
            "カード 1 枚を一時停止し、そのセッションを終了します。ほかのカードは使えます。",
            "SUSPEND THE CARD {card} of credential {credential}; its sessions end, and the holder's other cards keep \
             working",
        ))
        .fact(Fact::japanese_only(holders::card(*card).ja)),
        OrderCommand::ResumeBinding { credential, card } => Description::new(text!(
            "一時停止中のカード 1 枚を、再び使えるようにします。",
            "RESUME THE CARD {card} of credential {credential}",
        ))
        .fact(Fact::japanese_only(holders::card(*card).ja))
        .english_only("anyone who has this card and its PIN can sign as the holder again")
        .caution(card_caution()),
        OrderCommand::Suspend { credential } => Description::new(text!(
            "この加入者の署名を再開まで止め、セッションを終了します。",
            "SUSPEND credential {credential}; its sessions end",
        )),
        OrderCommand::Resume { credential } => {
            Description::new(text!("この加入者の一時停止を解除します。", "RESUME credential {credential}"))
        }
        OrderCommand::Revoke { credential } => Description::new(text!(
            "この加入者の署名を永久に止め、セッションを終了します。",
            "REVOKE credential {credential} permanently; its sessions end",
        ))
        .caution(text!("永久停止は取り消せません。", "A revocation cannot be undone.")),
        OrderCommand::Destroy { credential } => Description::new(text!(
            "この加入者の鍵を全ノードで廃棄し、セッションとカードのひも付けを終了します。",
            "DESTROY THE KEY of credential {credential} on every node",
        ))
        .english_only(
            "the key cannot be recovered, even from a backup; its sessions and card bindings end, and the holder can \
             be enrolled again",
        )
        .caution(text!(
            "廃棄した鍵は、バックアップからも復元できません。",
            "A destroyed key cannot be recovered, even from a backup.",
        )),
        OrderCommand::StopWithReason { credential, stop, reason } => {
            super::reasons::with_reason(describe(&stop.order(*credential, None), sources), *reason)
        }
        OrderCommand::WithdrawMark { credential, key, entries } => {
            super::reasons::withdrawal(*credential, *key, entries)
        }
        OrderCommand::Rename { credential, subject } => Description::new(text!(
            "この加入者の名義を {subject} に変更します。同一人物であることを確認してください。",
            "RENAME the holder of credential {credential}",
        ))
        .english_only(format!("new subject: {subject}"))
        .english_only(
            "the key does not change; the certificate with the old name stays in use until one with the new name is \
             installed",
        )
        .english_only("make sure that this is the same person: the key's holder will sign under the new name"),
        OrderCommand::Annotate { credential, note } => {
            let translated = sources.japanese_note(note);
            Description::new(text!(
                "この加入者の履歴にメモ「{translated}」を残します。",
                "ADD A NOTE to the history of credential {credential}",
            ))
            .english_only(note.to_string())
            .english_only("everyone who may read the credential sees the note with your name, and it cannot be removed")
            .caution(note_caution())
        }
        OrderCommand::AnnotateAll { notes } => {
            let count = notes.len();
            Description::new(text!(
                "加入者の履歴にメモを {count} 件残します。",
                "ADD {count} NOTE(S) to the histories of credentials; they cannot be removed",
            ))
            .facts(notes.iter().map(|note| holders::annotation(note, sources)))
            .caution(note_caution())
        }
        OrderCommand::RecordNames { names, .. } => {
            let count = names.len();
            let are_holders = names.iter().all(|name| matches!(name, Naming::Holder { .. }));
            let what = if are_holders { "加入者の氏名" } else { "名前" };
            Description::new(text!(
                "検索と一覧に使う{what}を {count} 件記録します。証明書は変わりません。",
                "RECORD {count} NAME(S) for searches and lists; certificates do not change",
            ))
            .facts(names.iter().map(|name| holders::naming(name, sources)))
        }
        OrderCommand::CloseSession { session } => Description::new(text!(
            "セッション 1 件を終了します。加入者は再びログインできます。",
            "CLOSE SESSION {session}",
        ))
        .fact(holders::session(*session, sources)),
        OrderCommand::EnrolFacility { facility } => {
            Description::new(text!("施設 {facility} を登録します。", "ENROL FACILITY {facility}"))
        }
        OrderCommand::EndFacility { facility } => Description::new(text!(
            "施設 {facility} を廃止します。その端末ではログインも署名もできなくなります。",
            "END FACILITY {facility}; its terminals cannot open sessions, and its open sessions cannot sign",
        ))
        .english_only("if the facility is enrolled again, its terminals work again unless they were retired"),
        OrderCommand::EnrolTerminal { terminal, facility, key } => Description::new(text!(
            "端末 {terminal} を施設 {facility} に登録します。",
            "ENROL TERMINAL {terminal} at facility {facility}",
        ))
        .fact(text!("公開鍵：{key}", "with the key {key}")),
        OrderCommand::RetireTerminal { terminal } => Description::new(text!(
            "端末 {terminal} を廃止します。この端末ではログインできなくなります。",
            "RETIRE TERMINAL {terminal}; no session can be opened at it",
        ))
        .fact(Fact::japanese_only(format!("端末の施設{UNCHECKED}"))),
        OrderCommand::UpdateCrl { hash, number, size, .. } => Description::new(text!(
            "CRL（番号 {number}）を登録します。",
            "UPDATE A CRL: number {number}, {size} bytes, SHA-256 {hash}",
        )),
        OrderCommand::UpdateCrls { lists, size, issuers, .. } => {
            let issuers = issuers.iter().map(hash).map(|hash| {
                format!("CRLs of the CA with certificate {hash} are accepted if a pinned CA issued that certificate")
            });
            Description::new(text!("CRL を {lists} 件登録します。", "UPDATE {lists} CRL(s): {size} bytes"))
                .english_only("each CRL is accepted only if its CA signed it and it is newer than the active one")
                .facts(issuers.map(Fact::english_only))
        }
        OrderCommand::Refresh { credentials } => {
            let count = credentials.len();
            Description::new(text!(
                "鍵 {count} 本のシェアを更新します。公開鍵は変わりません。",
                "REFRESH the shares of {count} credential(s); keys and certificates do not change",
            ))
            .facts(credentials.iter().map(|credential| holders::credential(*credential, sources)))
        }
        OrderCommand::RefreshAll { held_by } => Description::new(match held_by {
            Some(node) => text!(
                "ノード {node} がシェアを持つすべての鍵のシェアを更新します。",
                "REFRESH THE SHARES of every key of which node {node} received shares",
            ),
            None => text!("すべての鍵のシェアを更新します。公開鍵は変わりません。", "REFRESH THE SHARES of every key"),
        })
        .english_only(
            "keys and certificates do not change, and signing continues; the refresh runs in the background and may \
             take hours",
        ),
        OrderCommand::UpdatePolicy { policy } => {
            let policy = &sources.cluster().map_or_else(|| policy.clone(), |old| old.effective_policy(policy));
            Description::new(text!("ポリシー全体を置き換えます。", "UPDATE THE POLICY; the complete new policy is:"))
                .fact(cluster::english_listing(&cluster::policy(policy, sources)))
                .change(sources, |old| cluster::policy_change(&old.policy, policy, sources))
                .caution(cluster_caution())
        }
        OrderCommand::UpdateAnchors { anchors } => {
            let count = anchors.len();
            let new = cluster::anchors(anchors, sources);
            Description::new(text!(
                "信頼する認証局を、この {count} 件に置き換えます。誰を加入者と認めるかは、これらの認証局が決めます。",
                "UPDATE THE PINNED CAs; these {count} replace all current ones:",
            ))
            .english_only("anyone who has the key of one of these CAs decides who is accepted as a holder")
            .fact(cluster::english_listing(&new))
            .change(sources, |old| Change::new(cluster::anchors(&old.anchors, sources), new))
            .caution(cluster_caution())
        }
        OrderCommand::SetStatusSources { sources: new } => {
            super::status_sources::order(new, sources).caution(cluster_caution())
        }
        OrderCommand::AcceptAnswers { since, roster } => super::status_sources::accepted_answers(*since, *roster),
        OrderCommand::UpdateRoster { nodes, coordinators, officers } => {
            let counts =
                format!("{} nodes, {} coordinators and {} officers", nodes.len(), coordinators.len(), officers.len());
            let new = cluster::members(nodes, coordinators, officers);
            Description::new(text!(
                "構成情報を置き換えます。",
                "UPDATE THE ROSTER; these {counts} replace the current roster:"
            ))
            .fact(cluster::english_listing(&new))
            .change(sources, |old| Change::new(cluster::members(&old.nodes, &old.coordinators, &old.officers), new))
            .caution(text!(
                "新しい公開鍵は、電話や対面で本人に確認してください。",
                "Confirm each new public key with its owner, by telephone or in person.",
            ))
        }
        OrderCommand::ReplaceStore { node, store } => {
            let id = node.id;
            let new = vec![cluster::node(node)];
            Description::new(text!(
                "ノード {id} の失われたストアを交換します。以後、古いディスクと鍵は拒否されます。",
                "REPLACE THE LOST STORE of node {id}",
            ))
            .fact(text!("新しいストア：{store}", "new store {store}"))
            .fact(cluster::english_listing(&new))
            .english_only("its old disk and its old keys are refused from then on; its shares must be repaired")
            .english_only("Ed25519 keys: repaired and then refreshed in the background")
            .english_only("RSA keys: repaired and refreshed too; the refresh needs ALL nodes running")
            .fact(text!(
                "古いディスクのシェアは、すべての鍵のシェアの更新が終わるまで有効です。",
                "the shares on the old disk stay valid until these refreshes finish",
            ))
            .change(sources, |old| Change::new(Vec::from_iter(old.node(id).map(cluster::node)), new))
            .caution(cluster_caution())
        }
        OrderCommand::SetMinorityThreshold { allowed } => {
            let new = cluster::minority_threshold(*allowed);
            minority_threshold(*allowed)
                .change(sources, |old| Change::new(cluster::minority_threshold(old.minority_threshold), new))
                .caution(cluster_caution())
        }
        OrderCommand::SetRosterNames { names } => Description::new(text!(
            "担当者と拠点の名前を置き換えます。評価報告書には、署名者の所属としてこの組織名が載ります。",
            "REPLACE THE NAMES OF OFFICERS AND SITES; reports state their signers' organizations by these:",
        ))
        .facts(cluster::names(names))
        .change(sources, |old| Change::new(cluster::names(&old.names), cluster::names(names))),
        OrderCommand::ChangeClient(change) => super::clients::change(change),
        OrderCommand::MakeStrict(conversion) => super::strict::conversion(conversion, sources),
        OrderCommand::SetKeyRules { rules } => super::strict::key_rules(*rules, sources).caution(cluster_caution()),
        OrderCommand::Retention(RetentionOrder::Set { rule }) => retention_rule(*rule),
        OrderCommand::Retention(RetentionOrder::EraseCards { through }) => Description::new(text!(
            "{through} までのカードの証明書を消去します。該当する署名の証拠は不完全になります。",
            "ERASE CARDS' CERTIFICATES through {through}: every node destroys these archive keys",
        ))
        .english_only("this cannot be undone; evidence for the signatures concerned becomes incomplete")
        .caution(erasure_caution()),
        OrderCommand::Retention(RetentionOrder::EraseLog { through }) => Description::new(text!(
            "{through} までの監査ログを消去します。該当する署名は検索も証明もできなくなります。",
            "ERASE THE AUDIT LOG through {through}: every node deletes these segments",
        ))
        .english_only("this cannot be undone; the signatures concerned can no longer be found or proved")
        .caution(erasure_caution()),
    }
}

fn deal_keys(keys: &[KeyToDeal]) -> Description {
    let people = people(keys.iter().map(|key| &key.enrolment));
    let count = keys.len();
    let imported = keys.iter().filter(|key| key.made == KeyMaking::Imported).count();
    let generated = count - imported;
    let mut headline = text!(
        "{people}の RSA 鍵を分割して、全ノードに配布します。",
        "SPLIT {count} RSA KEY(S) INTO SHARES for all nodes",
    );
    let mut risks = Vec::new();
    if imported > 0 {
        headline.ja += &format!("うち {imported} 本は既存の鍵で、その写しを持つ人はクラスターなしで署名できます。");
        risks.push(format!(
            "{imported} EXISTED AS COMPLETE PRIVATE KEYS: anyone who has had one, or a copy of it, can sign as its \
             holder without the cluster"
        ));
        risks.push(String::from(
            "destroying a key here does not destroy copies elsewhere; destroy the key files and their backups once \
             the keys are in use",
        ));
    }
    if generated > 0 {
        risks.push(format!(
            "{generated} generated by the officers' tool, which briefly holds each complete private key"
        ));
    }
    Description::new(headline).fact(whole_keys(risks)).facts(keys.iter().map(holders::key_to_deal))
}

fn whole_keys(english: Vec<String>) -> Fact {
    let japanese =
        "配布するパソコンは、完全な鍵を一時的に持ちます。それを操れる人は、鍵を残して加入者として署名できます。";
    Fact { japanese: vec![japanese.to_owned()], english, is_warning: true }
}

fn import_key(import: &KeyImport) -> Description {
    let people = people([&import.enrolment]);
    let Text { ja, en } = enrolment(&import.enrolment);
    let nodes = Vec::from_iter(import.packets.iter().map(|(node, _)| node.to_string())).join(" ");
    let threshold = import.commitment.len();
    Description::new(text!(
        "{people}の既存の鍵を取り込みます。その写しを持つ人はクラスターなしで署名できます。",
        "IMPORT A KEY THAT HAS EXISTED AS A COMPLETE PRIVATE KEY",
    ))
    .fact(text!("{ja}", "as credential {en}"))
    .fact(match import.group_key() {
        Some(key) => text!("公開鍵：{key}", "public key ed25519:{key}"),
        None => text!("公開鍵：", "public key NONE: every node will refuse this"),
    })
    .english_only(format!("split among nodes {nodes}, of which {threshold} are needed to sign"))
    .english_only(
        "anyone who has had its seed, or a copy of it, can sign as the holder without the cluster for as long as the \
         key is valid",
    )
    .english_only(
        "destroying the key here does not destroy copies elsewhere: prefer a generated key if the certificate can be \
         replaced",
    )
    .english_only("the credential is permanently marked `imported`, with your names")
}

fn minority_threshold(allowed: bool) -> Description {
    if !allowed {
        return Description::new(text!(
            "過半数に満たないしきい値を禁止します。",
            "REQUIRE A THRESHOLD that is a majority of the nodes",
        ));
    }
    Description::new(text!(
        "過半数に満たないしきい値を許可します。",
        "ALLOW A THRESHOLD that is not a majority of the nodes: two groups of nodes that cannot reach each other can \
         both sign",
    ))
    .fact(Fact::japanese_only("互いに通信できない 2 つのグループが、どちらも署名できるようになります。"))
}

fn retention_rule(RetentionRule { log_years, card_years }: RetentionRule) -> Description {
    let Text { ja, en: cards } = match card_years {
        0 => text!(
            "監査ログを {log_years} 年保存し、カードの証明書は保存しません。以後の署名の証拠は不完全になります。",
            "DO NOT KEEP cards' certificates: evidence for later signatures is incomplete",
        ),
        _ => text!(
            "監査ログを {log_years} 年、カードの証明書を {card_years} 年保存する規則にします。",
            "keep cards' certificates for {card_years} year(s)",
        ),
    };
    Description::new(text!("{ja}", "SET THE RETENTION RULE: keep the audit log for {log_years} year(s)"))
        .english_only(cards)
}

fn card_caution() -> Text {
    text!(
        "このカードと PIN を持つ人は誰でも、加入者として署名できます。本人のカードであることを確認してください。",
        "Anyone with this card and its PIN can sign as the holder. Make sure that it is the holder's own.",
    )
}

fn cluster_caution() -> Text {
    text!(
        "クラスター全体の安全性に関わる変更です。変更点をすべて確認してください。",
        "This order affects the security of the whole cluster. Check every change.",
    )
}

fn erasure_caution() -> Text {
    text!("消去は取り消せません。", "An erasure cannot be undone.")
}

fn note_caution() -> Text {
    text!("メモは後から削除できません。", "A note cannot be removed.")
}

fn hash(der: &Blob) -> Sha256 {
    Sha256::new(sha256(der.as_slice()))
}
