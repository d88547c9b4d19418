//! The reasons for the status of a line.

use warifu_pages::{Detail, Text, messages};
use warifu_protocol::wire::CredentialState;
use warifu_protocol::{CredentialId, Name};

use crate::renewal::RenewalFault;

messages! {
    /// A line, as the message of another names it.
    pub enum Mention {
        Line { line: usize } => "{line} 行目", "line {line}";
        File { name: String } => "「{name}」", "`{name}`";
        Argument => "前の指定", "an earlier argument";
    }
}

messages! {
    /// The reason why a line is invalid, needs no change, or needs a second look.
    pub enum Reason {
        Repeats { earlier: Mention } =>
            "{earlier}と同じ内容です。",
            "it repeats {earlier}";
        SameHolder { earlier: Mention } =>
            "{earlier}に同じ加入者があり、値が異なります。どちらかを削除してください。",
            "{earlier} has the same holder with other values: remove one";
        OtherPerson { value: String, holder: Name, name: String, number: String } =>
            "この行の「{value}」は、加入者 {holder}（{name}、{number}）と一致しません。ID かその値を直してください。",
            "the line has `{value}`, which does not fit holder {holder} ({name}, {number}): correct the identifier or that value";
        NameUncompared { value: String } =>
            "この行の「{value}」は、同じ表記の氏名が未登録のため照合できません。本人であることを確認してください。",
            "the line's `{value}` is NOT COMPARED, because no name in that script is recorded: check that it is this holder";
        ZerosLost { other: Name } =>
            "加入者 {other} もいます。先頭の 0 が消えたおそれがあるため、氏名か登録番号の列を追加してください。",
            "holder {other} exists too, and a spreadsheet may have dropped the zero: add a column with the name or number";
        ShortFacilityCode =>
            "医療機関コードは 10 桁です。先頭の 0 が消えていないか確認してください。",
            "an institution code has ten digits, so this one may have lost a leading zero: correct it, or accept it as written";
        SameIdentifier { earlier: Mention } =>
            "{earlier}に同じ ID があり、値が異なります。",
            "{earlier} has the same identifier with other values";
        State { state: CredentialState } =>
            "加入者の状態は「{state}」です。",
            "the credential is {state}";
        NotCertified =>
            "この加入者の鍵には、まだ証明書がありません。次の鍵は、証明書を登録した後に指示できます。",
            "her present key has no certificate yet: install one before you order a next key";
        NamesakesUnchecked { reason: Text } =>
            "氏名と番号が同じ加入者がいるかは、未確認です。{reason}",
            "duplicate names were not checked: {reason}";
        NameLeftOut { reason: Text } =>
            "漢字とかなの氏名は記録しません。登録の後に記録してください。{reason}",
            "the name in kanji and kana is not recorded, so record it after the enrolment: {reason}";
        Namesake { holder: Name, other: Name } =>
            "加入者 {holder} は、加入者 {other} と氏名と番号が同じです。別人であることを確認してください。",
            "holder {holder} has the same name and serial number as holder {other}: check that they are different people";
        EnrolmentWaits { reference: String } =>
            "承認箱の指示 {reference} が、この加入者を登録します。同じ内容ならその指示を使い、異なれば別の指示を起案します。",
            "order {reference} in the inbox enrols this holder already: the same request joins it, and any other is a second order";
        CredentialUnknown { credential: CredentialId } =>
            "{credential} は登録されていません。",
            "the cluster has no credential {credential}";
        SameCard { earlier: Mention } =>
            "{earlier}が、同じカードを別の加入者にひも付けます。",
            "{earlier} binds the same card to another holder";
        SecondCard { earlier: Mention } =>
            "{earlier}が、この加入者に別のカードをひも付けます。1 枚ずつ処理してください。",
            "{earlier} binds another card of this holder: bind one at a time";
        NoOrderFile { reason: Detail } =>
            "指示のファイルではありません{reason}。カードが署名したひも付けのファイルを選んでください。",
            "it is not an order file: {reason}";
        NoBinding =>
            "カードをひも付ける指示ではありません。",
            "the order does not bind a card";
        OtherCluster =>
            "別のクラスター向けのひも付けです。",
            "the binding is for another cluster";
        CardSignature =>
            "カードの署名が正しくありません。カードを読み取り直してください。",
            "the card's signature is invalid: collect the binding again";
        NotBindable { state: CredentialState } =>
            "加入者の状態が「{state}」のため、カードをひも付けられません。",
            "the credential is {state}; it must be certified or active";
        CardOfAnother { holder: Name } =>
            "加入者 {holder} のカードが、別の加入者へのひも付けに署名しています。カードを読み取り直してください。",
            "the card was collected from holder {holder}, but signed for another's credential: collect it again";
        CardTaken =>
            "このカードは、別の加入者にひも付いています。本人のカードを読み取り直してください。",
            "the card is bound to another credential: collect the binding again, with the holder's own card";
        BoundCardNeeded =>
            "この加入者にはカードがあります。追加するには、そのカードの署名が必要です。",
            "the holder has a card already, which must agree to this one";
        KeyUnknown =>
            "この証明書の鍵を持つ加入者がいません。加入者の CSR から発行してください。",
            "no credential has the key of this certificate: issue it for the holder's CSR";
        SecondCertificate { earlier: Mention } =>
            "{earlier}に、この加入者の別の証明書があります。どちらかを削除してください。",
            "{earlier} has another certificate for this holder: remove one";
        Licence { refusal: Text } => "{refusal}", "{refusal}";
        EndsSooner { ends: String } =>
            "登録済みの証明書のほうが長く（{ends} まで）有効です。このファイルを除くか、個別に登録してください。",
            "the installed certificate is valid for longer, until {ends} JST: remove the file, or install it separately";
        OtherSubject { named: String, owner: String } =>
            "証明書の名義は {named} ですが、その鍵は {owner} のものです。",
            "the certificate is for {named}, but its key belongs to {owner}";
        IssuerUnknown { issuer: String } =>
            "発行者「{issuer}」は、信頼する認証局にありません。中間認証局の証明書を追加するか、最新の構成情報を使ってください。",
            "its issuer `{issuer}` is not pinned: add the intermediate CA's certificate, or use the current roster";
        NoCertificate { reason: Detail } =>
            "証明書として読めません{reason}。認証局が発行した PEM、DER、PKCS#7 のファイルを選んでください。",
            "{reason}";
        Certificate { reason: Text } =>
            "この証明書は使用できません（{reason}）。発行元に確認してください。",
            "{reason}";
        OtherCsr { name: String } =>
            "{name} がすでにありますが、この加入者の現在の CSR ではありません。削除してください。",
            "{name} exists, and is not this holder's current CSR: remove it";
        NoName =>
            "漢字の氏名も、かなの氏名もありません。",
            "the line has no name in kanji or kana";
        Text { what: Text, rule: Text } =>
            "「{what}」の内容は登録できません。{rule}",
            "the {what} is refused: {rule}";
        Value { what: Text, value: String, rule: Detail } =>
            "{what}「{value}」は形式が正しくありません{rule}。元の値を半角のまま写してください。",
            "the {what} `{value}` is refused: {rule}";
        LooksLikeHeader =>
            "表題か見出しの行のようです。ID の列の名前を「facility」にしてください。",
            "the line looks like a title or a header: name the column of identifiers `facility`";
        EndedBefore =>
            "廃止された施設です。この行を削除するか、個別に登録してください。",
            "the facility has ended: remove the line, or enrol it separately";
        SameKey { earlier: Mention } =>
            "{earlier}と同じ鍵です。鍵は端末ごとに生成してください。",
            "{earlier} has the same key: each terminal generates its own";
        TerminalRetired =>
            "廃止された端末です。その端末で新しい鍵を生成してください。",
            "the terminal is retired: generate a new key at it";
        TerminalEnrolled { facility: Name, key: String } =>
            "この端末は、施設 {facility} に鍵 {key} で登録済みです。",
            "the terminal is enrolled already, at {facility} with the key {key}";
        FacilityNeeded { facility: Name } =>
            "施設 {facility} は登録されていません。ID を直すか、先に施設を登録してください。",
            "facility {facility} is not enrolled: correct it, or enrol it first";
        FacilityUnknown { facility: Name } =>
            "施設 {facility} は登録されていません。",
            "facility {facility} is not enrolled";
        FacilityEnded { facility: Name } =>
            "施設 {facility} は廃止されています。",
            "facility {facility} has ended";
        NoTerminalAsks { facility: Name } =>
            "施設 {facility} からの登録依頼はありません。医療機関コードを確認し、端末からもう一度依頼してもらってください。",
            "no terminal of facility {facility} asks to be enrolled: check the facility, and have the terminal ask again";
        CodeFitsNone { facility: Name } =>
            "このコードは、施設 {facility} のどの依頼とも一致しません。コードを施設に確認し、端末からもう一度依頼してもらってください。それでも一致しなければ、セキュリティ責任者に報告してください。",
            "the code fits no request of facility {facility}: have the terminal ask again and its code read out again; if \
             it still fails, tell a security officer, because a coordinator may have swapped the key";
        TerminalKey =>
            "端末の鍵は Ed25519 か P-256 にしてください。",
            "a terminal's key must be Ed25519 or P-256";
        OtherHolder { url: String, other: Name } =>
            "コーディネーター（{url}）が、別の加入者 {other} を返しました。セキュリティ責任者に報告し、別のコーディネーターを使ってください。",
            "the coordinator at {url} returns the credential of holder {other}: report it, and use another one";
        NameUnsigned =>
            "この氏名は、拠点の署名で確認できていません。",
            "the sites have not signed this name";
        StopRepeated { state: CredentialState } =>
            "すでに「{state}」と表示されています。受領証を得るために、もう一度停止を送ります。",
            "the credential is listed as {state}; the stop is repeated for its receipts";
        KeyNotReady =>
            "鍵を生成中です。数分後にもう一度実行してください。",
            "the key is not ready yet: try again in a few minutes";
        Renewal { fault: RenewalFault } => "{fault}", "{fault}";
        NoNextKey =>
            "この加入者に次の鍵はありません。",
            "the holder has no next key";
        NextKeyInUse { at: String } =>
            "次の鍵は {at} から使われているため、取り消せません。止めるには、利用を一時停止してください。",
            "her next key has been in use since {at}, and cannot be cancelled; to stop it, suspend her";
        OtherNextKey { bits: usize } =>
            "この加入者には、すでに次の鍵（rsa-{bits}）があります。その証明書を登録するか、先に取り消してください。",
            "the holder already has a next key (rsa-{bits}): install its certificate, or cancel it first";
        SwitchedLately { at: String } =>
            "{at} に次の鍵へ切り替え済みです。さらに新しい鍵が必要なら、この加入者を個別に指定してください。",
            "the holder switched to her next key at {at} JST; name her alone if she needs yet another";
        NotAsSearched =>
            "拠点の署名によると、この加入者は条件に合いません。やり直し、続く場合は別のコーディネーターを使ってください。",
            "the sites sign that the holder does not meet the conditions: try again, and then use another coordinator";
        SizeNotGenerated =>
            "この長さの鍵は拠点で生成できません。RSA-2048 か RSA-3072 を指定してください。",
            "the sites generate no keys of its length: choose rsa-2048 or rsa-3072";
        NothingToSuspend =>
            "証明書がないため署名できず、一時停止の対象になりません。",
            "the credential has no certificate, so it cannot sign and cannot be suspended";
        NotRecorded { reason: Text } =>
            "変更は完了しましたが、名前または理由がまだ記録されていません。{reason}",
            "the change was made, but its name or reason is not recorded yet: {reason}";
    }
}
