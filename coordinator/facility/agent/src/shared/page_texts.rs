//! The texts of the agent's pages that are long or stand in several places, in Japanese and English.

warifu_pages::messages! {
    pub(crate) enum PageText {
        Title => "電子処方箋の署名", "E-prescription signing";
        AllWell => "正常です。署名できます。", "All is well: documents can be signed.";
        Nobody => "署名サービスは正常です。署名するには、ログインしてください。",
            "The signing service is working. Log in to sign documents.";
        Unreachable => "署名サービスに接続できません。紙での運用に切り替えてください。",
            "The signing service cannot be reached. Work on paper instead.";
        ClusterProblem => "署名サービスに問題があります。署名できない処方箋は、紙で発行してください。",
            "The signing service has a problem. Issue prescriptions on paper if they cannot be signed.";
        ForSupport => "詳細（サポート担当者向け）", "Details for support";
        LoggedInUntil { time: String } => "ログイン中（{time}まで）", "logged in until {time}";
        LogIn => "ログイン", "Log in";
        LogOut => "ログアウト", "Log out";
        Time => "時刻", "Time";
        Document => "文書", "Document";
        Signer => "署名者", "Signer";
        Reference => "番号", "Reference";
        InAll { count: usize } => "全{count}件", "{count} in total";
        PinHelp => "カードをリーダーに置いて、暗証番号を入力してください。",
            "Put the card on the reader and type its PIN.";
        /// A My Number Card has four secrets.
        PinHelpMnc => "マイナンバーカードをリーダーに置いて、利用者証明用の暗証番号（数字4桁）を入力してください。",
            "Put the My Number Card on the reader and type its 4-digit user authentication PIN.";
        PinOnReader => "カードをリーダーに置き、ボタンを押してから、リーダーで暗証番号を入力してください。",
            "Put the card on the reader, press the button, and type the PIN on the reader.";
        /// A card may stay unlocked while it lies on the reader.
        TakeCard => "終わったら、カードをリーダーから外してください。置いたままだと、他のプログラムが暗証番号なしで使えることがあります。",
            "When you are done, take the card off the reader. Until then, other programs may use it without its PIN.";
        LastTry => "あと1回間違えるとカードがロックされます。", "One more wrong PIN locks the card.";
        OtherCard => "別のカードでログイン", "Log in with another card";
        LoggedIn => "ログインしました。", "You are logged in.";
        GoBack => "戻る", "Go back";
        CertificateOf => "署名に使う証明書: ", "Signs with the certificate of ";
        LoginHours { hours: String } => "ログインは{hours}時間有効です。", "The login lasts {hours} h.";
        FewLeft { count: usize } => "このログインで署名できるのは、あと{count}件です。ログインを延長してください。",
            "This login can sign only {count} more. Renew it.";
        /// Before the path.
        FolderUnusable => "このフォルダーを使用できないため、中のファイルは署名されません: ",
            "This folder cannot be used, so its files are not signed: ";
        Waiting => "署名待ちのファイル", "Waiting files";
        Reason => "理由", "Reason";
        NotLoggedOut => "このページは古いため、ログアウトしていません。戻って、もう一度ログアウトしてください。",
            "This page was out of date, and you are still logged in. Go back and log out again.";
    }
}
