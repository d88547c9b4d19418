//! Messages for causes that share an error code but need a different remedy than its default message gives.

warifu_pages::messages! {
    pub(crate) enum Message {
        FormSpent => "このページは送信済みか古いため、今回は何も行っていません。現在の状態と残りの入力回数を確認してください。",
            "This page was sent before or is too old, so nothing was done this time. Check the present state and the tries left.";
        FormOutdated => "このパソコンで直前に入力された暗証番号が違っていたため、今回の入力はカードに送っていません。残りの入力回数を確認して、もう一度入力してください。",
            "A wrong PIN was entered on this computer meanwhile, so this one was held back. Check the tries left, and type it again.";
        /// It stands before the first answer.
        FormRepeated => "同じページが再度送信されたため、最初の送信の結果を表示します。",
            "This page was sent more than once, and only the first time counted. Its answer was: ";
        CardChanged => "カードが入れ替わったため、暗証番号は送信されていません。",
            "The card was changed, so the PIN was not sent to it.";
        SessionUsedUp => "1回のログインで署名できる件数に達しました。カードを置いて、もう一度ログインしてください。",
            "This login has no signatures left. Put the card on the reader and log in again.";
        CardOfAnother => "このカードは別の方のものです。暗証番号は送信されていません。この加入者のカードを置いてください。",
            "This card belongs to someone else. The PIN was not sent to it. Put this signer's own card on the reader.";
        GatewayClock => "ゲートウェイの時計が合っていません。管理者に連絡してください。",
            "The gateway's clock is wrong. Contact your administrator.";
        Disk => "このパソコンのディスクに書き込めません。管理者に連絡し、復旧までは紙での運用に切り替えてください。",
            "This computer cannot write to its disk. Contact your administrator, and work on paper meanwhile.";
        GatewayDisk => "ゲートウェイのディスクに書き込めません。別のゲートウェイを使うか、紙での運用に切り替えてください。",
            "The gateway cannot write to its disk. Use the other gateway, or work on paper.";
        LogoutUnfinished => "ディスクの障害のため、ログアウトを完了できません。もう一度ログアウトし、管理者に連絡してください。",
            "The logout is unfinished, because the disk has failed. Log out again, and contact your administrator.";
        Outage => "署名サービスは現在利用できません。紙での運用に切り替えてください。",
            "The signing service cannot sign at present. Work on paper instead.";
        TerminalRefused => "この施設の端末は、署名サービスに正しく登録されていません。管理者に連絡し、紙での運用に切り替えてください。",
            "This facility is not set up at the signing service. Contact your administrator, and work on paper.";
        HolderStopped => "この方の署名用の鍵は、現在利用できません。認証局に連絡し、紙での運用に切り替えてください。",
            "This signer's key cannot be used at present. Contact the certification authority, and work on paper.";
        CaUnknown => "この方の証明書を発行した認証局を、この端末では確認できません。管理者に連絡し、紙での運用に切り替えてください。",
            "This terminal does not know the CA of this signer's certificate. Contact your administrator, and work on paper.";
        CardStopped => "このカードは、現在利用できません。別の登録済みカードを使うか、認証局に連絡してください。",
            "This card cannot be used at present. Use another registered card, or contact the certification authority.";
        CardStatusUnknown => "カードが失効していないことを、現在確認できません。もう一度ログインしてください。それでも確認できない場合は、別の登録済みカードを使うか、紙での運用に切り替えてください。",
            "It cannot be checked at present that the card is not revoked. Log in once more. If that fails too, use another registered card, or work on paper.";
        /// It follows the time from which the card can be used.
        CardPending => "それまでは、別の登録済みカードを使うか、紙での運用に切り替えてください。",
            "Until then, use another registered card, or work on paper.";
        CardUnknown => "このカードではログインできません。登録済みのカードを使ってください。更新したカードは、申請して承認されると使えます。",
            "This card cannot log in. Use a card that is registered for the signer. A renewed card works once you have applied with it and the CA has approved.";
        LogInFirst => "先に、このカードで業務ソフトからログインしてください。その後、もう一度お試しください。",
            "Log in with this card from your application first. Then try again.";
        HandoverUnconfirmed => "引き継ぎの状態を確認できません。以前のコードが使えるかどうかも不明です。カードを更新する前に、もう一度お試しください。",
            "The handover could not be confirmed, and an earlier code may or may not work. Try again before you renew your card.";
        HandoverRefused => "現在、引き継ぎの手続きができません。続く場合は、カードを更新する前に、認証局の窓口へご相談ください。",
            "The handover cannot be changed at present. If this lasts, ask the CA's desk before you renew your card.";
        NotCancelled => "カードを取り消せたことを確認できません。すぐに認証局の窓口へ連絡してください。",
            "It is not confirmed that the card is cancelled. Call the CA's desk at once.";
        NoCardSoftware => "カード用のソフトウェア（PKCS#11モジュール）を読み込めません。インストールされているか確認してください。",
            "The card's software (its PKCS#11 module) cannot be loaded. Check that it is installed.";
        CardFailed => "カードまたはカード用のソフトウェアでエラーが発生しました。カードを置き直してください。",
            "The card or its software failed. Take the card off the reader and put it back.";
        SeveralCards => "カードが複数見つかりました。使うカードだけを置いてください。",
            "Several cards were found. Remove all but the one that you want to use.";
        CardRemoved => "カードが途中で外れました。カードを置き直してください。",
            "The card was removed too early. Put it back on the reader.";
        CardBusy => "カードを他のプログラムが使用中です。少し待ってから、もう一度お試しください。",
            "Another program is using the card. Try again in a moment.";
        PinCancelled => "暗証番号の入力が取り消されました。", "The PIN entry was cancelled.";
        PinNotReady => "カードの暗証番号の設定または変更が必要です。発行元に連絡してください。",
            "The card's PIN must be set or changed first. Contact the card's issuer.";
    }
}
