//! The reasons why an application cannot advance without a person.

use warifu_pages::{Detail, Text, messages};
use warifu_pki::{CertificateError, SigningCertificateError};
use warifu_protocol::Name;

messages! {
    /// The reason why an application is blocked.
    pub enum Obstacle {
        OtherCredential =>
            "この加入者には、その後に別の鍵が登録されました。申請を却下してください。",
            "the holder has got another credential meanwhile; refuse the application";
        OtherHolder =>
            "申請書の鍵の ID が、別の加入者に使われました。申請を却下してください。",
            "another holder has got its credential identifier meanwhile; refuse the application";
        OtherSubject { holder: Name, subject: String } =>
            "この鍵は別の名義（{holder}、{subject}）で登録されています。申請を却下してください。",
            "its credential was enrolled for another subject ({holder}, {subject}); refuse the application";
        CredentialEnded =>
            "鍵が永久停止または廃棄されています。申請を却下してください。",
            "its credential has been revoked or destroyed; refuse the application";
        KeyLeaked =>
            "発行された証明書の鍵は、漏えいした鍵として記録されています。申請を却下し、認証局で keyCompromise として失効させて、申請し直してもらってください。",
            "the issued certificate is for a key that has leaked; refuse the application, have the CA revoke that \
             certificate with keyCompromise, and have her apply again";
        KeyLost =>
            "鍵がクラスターの復旧で失われました。申請を却下して、申請し直してもらってください。",
            "its key was lost in the recovery; refuse the application, and have her apply again";
        OtherSuite { suite: String } =>
            "この鍵は {suite} 以外の種類で登録されています。申請を却下してください。",
            "its credential was enrolled with another suite than {suite}; refuse the application";
        OtherName { name: String } =>
            "この鍵の氏名は {name} です。氏名を変更するか、申請を却下してください。",
            "its credential has the name {name}; rename it, or refuse the application";
        OtherLicence =>
            "この鍵の証明書は、別の資格のものです。申請を却下してください。",
            "its credential is certified for another licence; refuse the application";
        Certificate { reason: Detail } =>
            "発行された証明書は、申請と合わないか無効なため、登録できません{reason}。申請を却下してください。",
            "the registrar's certificate cannot be installed: {reason}; refuse the application";
        BindingCancelled =>
            "カードのひも付けが、予告期間中に取り消されたか、クラスターの復旧で失われました。申請を却下してください。",
            "the card's binding was cancelled during its notice period, or lost in a recovery; refuse the application";
        CardUnbound =>
            "更新の途中で、申請のカードのひも付けがなくなりました。申請を却下して、申請し直してもらってください。",
            "its card has lost its binding during the renewal; refuse the application, and have her apply again";
        CardSuspended =>
            "この申請は、紛失の届け出などで一時停止されたカードによるものです。新しいカードで申請できるよう、却下してください。",
            "IT WAS MADE WITH A CARD THAT IS NOW SUSPENDED, as after a loss; refuse it, so that she can apply with a new card";
        BindingVoid =>
            "この申請は以前に却下され、ひも付けが無効になっています。もう一度却下してください。",
            "its binding is void after an earlier refusal; repeat the refusal";
        CarriedOut =>
            "この申請は実行済みで、その後カードのひも付けが解除された可能性があります。履歴を確認して却下するか、申請を指定して進めてください。",
            "it was carried out before, and its card may have been unbound since; read the credential's history, then \
             refuse the application, or name it to order again";
        TooManyCards =>
            "加入者のカードが上限に達しています。不要なカードのひも付けを解除してください。",
            "the holder has too many cards; unbind one";
        ApproverEnded =>
            "追加を承認したカードが使えなくなりました。申請を却下して、申請し直してもらってください。",
            "the card that approved the new one is no longer usable; refuse the application, and have her apply again";
        Suspended =>
            "加入者が一時停止中のため、カードをひも付けられません。再開するか、申請を却下してください。",
            "the credential is suspended, so no card can be bound; resume it, or refuse the application";
        HandoverEnded =>
            "この申請に使える引き継ぎがありません（無効、期限切れ、または使用済み）。申請を却下して、コードなしで申請し直してもらってください。",
            "the sites show no valid handover for it; refuse the application, and have her apply without a code";
        NoNextKeys =>
            "拠点の署名で、この加入者の鍵を確認できません。もう一度実行してください。",
            "the sites do not show the holder's keys; try again";
        SmallNextKey =>
            "この加入者には、条件より短い次の鍵があります。セキュリティ責任者がそれを取り消してください。",
            "the holder has a next key that is too small; security officers must cancel it";
        Held { reason: Text } => "{reason}", "{reason}";
        Unconverted =>
            "従来型クラスターは、新しい鍵と申請を受け付けません。セキュリティ責任者に、厳格クラスターへの移行（warifu roster make-strict）を依頼してください。",
            "a legacy cluster takes no new key and no application until its officers run `warifu roster make-strict`";
        SignerUntrusted { reason: Text } =>
            "クラスターに登録された認証局では署名者を確認できません（{reason}）。認証局の登録漏れでなければ、却下してください。",
            "the cluster's anchors do not vouch for its signer ({reason}); refuse it, unless they lack a genuine CA";
        RefusalIgnored { officer: Name } =>
            "{officer} が却下しましたが、登録局では処理中です。もう一度却下してください。",
            "{officer} has refused it, but the registrar shows it as open; repeat the refusal";
        CheckNeeded { doubts: Text } => "人の確認が必要です（{doubts}）。", "a person must check it: {doubts}";
        CardInEffect =>
            "却下された申請のカードが、ひも付けられています。その後の別の申請によるものでなければ、ただちに申請を指定して進めてください。",
            "IT IS REFUSED, BUT ITS CARD IS BOUND; unless a later application has bound that, continue it at once by its identifier";
        NotRefused =>
            "現在の担当者による却下の署名がありません。確認のうえ、もう一度却下してください。",
            "no current officer has signed its refusal; check it, and repeat the refusal";
        NotAccepted =>
            "現在の担当者による受理の署名がありません。確認のうえ、申請を指定して受理してください。",
            "no current officer has signed its acceptance; check it, and accept it by its identifier";
    }
}

/// The reason why the certificate that the CA issued for an application is refused.
#[derive(Clone, Debug, thiserror::Error)]
pub(super) enum IssuedFault {
    #[error(transparent)]
    Malformed(#[from] CertificateError),
    #[error(transparent)]
    Refused(#[from] SigningCertificateError),
    #[error("it is for another key")]
    OtherKey,
    #[error("it is for another licence")]
    OtherLicence,
    #[error("it does not have the new name in Japanese")]
    OtherName,
    #[error("it begins before the application and ends before the installed one")]
    Superseded,
}
