//! The errors of a set-up. All but a failure to write occur before anything is written.

use std::path::PathBuf;

use warifu_client::files::FileError;
use warifu_desk::genesis::FoundingError;
use warifu_pages::{Detail, Explain, messages};
use warifu_protocol::Name;

/// A set-up cannot continue.
#[derive(Debug, thiserror::Error)]
pub enum SetupError {
    #[error(transparent)]
    File(#[from] FileError),
    /// The set-up file is not TOML.
    #[error("`{}`, line {line}: {problem}; correct this line", file.display())]
    Syntax { file: PathBuf, line: usize, problem: String },
    /// A value of the set-up file is missing, unknown or contradictory.
    #[error("`{}`, field `{field}`: {problem}; {remedy}", file.display())]
    Field {
        file: PathBuf,
        /// The field's dotted path, such as `sites.3.address`.
        field: String,
        problem: String,
        remedy: String,
    },
    /// A public entry is unreadable, or is not the one that the set-up file expects.
    #[error("the entry `{}` is refused: {problem}; {remedy}", file.display())]
    Entry { file: PathBuf, problem: String, remedy: String },
    /// The set-up file or an entry differs from the genesis that was written earlier.
    #[error(
        "`{}` differs from the set-up file or the entries in `{field}`. If no node has been founded with it, remove it \
         and run again; every officer must then sign the new one. Otherwise undo the change, and make it by order: see \
         runbooks/{}.md",
        file.display(),
        if *field == "strict" { "upgrade" } else { "change-roster" }
    )]
    GenesisDiffers { file: PathBuf, field: &'static str },
    #[error(transparent)]
    Genesis(#[from] FoundingError),
    #[error(transparent)]
    Invitation(#[from] InvitationError),
    /// A trial and a real set-up would share a directory.
    #[error("`{}` holds a {found} set-up, and trial keys must not mix with real ones; choose another directory", directory.display())]
    OtherMode { directory: PathBuf, found: &'static str },
}

impl Explain for SetupError {
    fn japanese(&self) -> String {
        match self {
            Self::File(error) | Self::Genesis(FoundingError::File(error)) => error.japanese(),
            Self::Invitation(error) => error.japanese(),
            Self::Syntax { file, line, .. } => {
                format!(
                    "「{}」の {line} 行目を読めません。全角の空白や引用符がないか確認してください。",
                    file.display()
                )
            }
            Self::Field { file, field, .. } => {
                format!(
                    "「{}」の項目「{field}」は、このままでは使えません。取りまとめ役が修正してください。",
                    file.display()
                )
            }
            Self::Entry { file, .. } => {
                format!("「{}」は受け付けられません。送り主に正しいファイルを依頼してください。", file.display())
            }
            Self::GenesisDiffers { file, field } => format!(
                "「{}」の「{field}」が、セットアップファイルか返信と異なります。ストアを作った拠点がなければ、取りまとめ役が\
                 ジェネシスを削除してやり直します。あれば変更を戻し、指示で変更してください。",
                file.display()
            ),
            Self::Genesis(_) => "ジェネシスか鍵を使えません。取りまとめ役に連絡してください。".to_owned(),
            Self::OtherMode { directory, .. } => {
                format!(
                    "試用と本番は「{}」を共用できません。別のディレクトリーを指定してください。",
                    directory.display()
                )
            }
        }
    }
}

messages! {
    /// A file of a founding by invitation is refused, or a party's machine is not fit for the step.
    pub enum InvitationError {
        NoInvitation { file: String, detail: Detail } =>
            "「{file}」は取りまとめ役が送るファイルではないか、壊れています。送り直しを依頼してください。{detail}",
            "`{file}` is damaged, or is not a file that the organiser sends ({detail}); ask the organiser for it again";
        NoAnswer { file: String } =>
            "「{file}」は返信でも署名でもないか、壊れています。削除してください。返信か署名のはずであれば、送り主に送り直しを依頼します。",
            "`{file}` is damaged, or is neither a reply nor a signature; remove it, and if it was meant as one, ask its sender for it again";
        Secret { file: String } =>
            "「{file}」には秘密鍵が入っています。削除して、送り主に鍵の作り直しを依頼してください。",
            "`{file}` holds a private key; delete it, and ask its sender to generate a new key";
        Changed { file: String, party: Name } =>
            "「{file}」にある {party} の返信は、作成後に書き換えられています。本人に送り直しを依頼してください。",
            "the reply of {party} in `{file}` was changed after it was made; ask that party to send it again";
        Foreign { file: String, party: Name } =>
            "「{file}」にある {party} の返信は、別の招待状に対するものです。この招待状に返信してもらってください。",
            "the reply of {party} in `{file}` answers another invitation; have that party reply to this one";
        Uninvited { file: String, party: Name } =>
            "「{file}」は {party} の返信ですが、セットアップファイルにその名前はありません。返信を削除するか、名前を追加してください。",
            "`{file}` has a reply of {party}, whom the set-up file does not name; remove the reply, or add that party";
        Repeated { file: String, other: String, party: Name } =>
            "{party} からのファイルが重複しています（「{other}」と「{file}」）。一方を削除してください。内容が異なる場合は、どちらが正しいかを本人に確認します。",
            "{party} has answered twice, in `{other}` and in `{file}`; remove one, and if they differ, ask that party which is right";
        Misfit { file: String, party: Name } =>
            "「{file}」にある {party} の返信は、役割かアドレスがセットアップファイルと異なります。この返信を削除してコマンドを繰り返し、書き直された招待状に返信し直してもらってください。",
            "the reply of {party} in `{file}` has another role or address than the set-up file; remove it, repeat the command, and have that party reply to the invitation that it then writes";
        SameKey { file: String, party: Name, other: Name } =>
            "「{file}」にある {party} の鍵は、{other} の鍵と同じです。自分の鍵を作って返信し直してもらってください。",
            "the reply of {party} in `{file}` has a key of {other}; have each party generate keys of its own";
        NotInGenesis { file: String, party: Name } =>
            "「{file}」にある {party} の鍵は、ジェネシスの鍵と異なります。元の返信に戻してください。ストアを作った拠点がなければ、取りまとめ役がジェネシスと署名を削除してやり直せます。",
            "the reply of {party} in `{file}` has other keys than the genesis; put the earlier reply back. While no site has a store, the organiser can instead remove the genesis and the signatures, and start again";
        ForeignSignature { file: String, party: Name } =>
            "「{file}」にある {party} の署名は、別のジェネシスに対するものです。削除して、現在のジェネシスに署名してもらってください。",
            "the signature of {party} in `{file}` is for another genesis; remove it, and have that officer sign the current one";
        BadSignature { file: String, party: Name } =>
            "「{file}」にある {party} の署名を検証できません。本人に送り直しを依頼してください。",
            "the signature of {party} in `{file}` does not verify; ask that officer to send it again";
        BegunWithEntries { directory: String } =>
            "「{directory}」には、招待状を使わずに作ったジェネシスがあります。別のディレクトリーを指定してください。",
            "`{directory}` has a genesis that was made without an invitation; choose another directory";
        UnknownParty { party: Name, parties: String } =>
            "招待状に {party} という名前はありません。参加者は {parties} です。",
            "the invitation does not name {party}; its parties are {parties}";
        NoGenesis { file: String } =>
            "「{file}」には、まだジェネシスがありません。取りまとめ役から次のファイルが届くのを待ってください。",
            "`{file}` has no genesis yet; wait for the organiser's next file";
        NotOwnKeys { file: String, party: Name } =>
            "「{file}」には、このマシンにある {party} の鍵が入っていません。先に進まず、参加者全員に知らせてください。",
            "`{file}` does not have the keys of {party} that are on this machine; stop, and tell all parties";
        WithoutReply { file: String, party: Name } =>
            "「{file}」のジェネシスには、返信のない {party} が入っています。先に進まず、参加者全員に知らせてください。",
            "the genesis in `{file}` has the member {party} without a reply; stop, and tell all parties";
        Unsigned { file: String, officers: String } =>
            "「{file}」には {officers} の署名がありません。取りまとめ役から次のファイルが届くのを待ってください。",
            "`{file}` lacks the signatures of {officers}; wait for the organiser's next file";
        OtherId { file: String, found: String } =>
            "「{file}」のクラスター ID は {found} で、指定された ID と異なります。先に進まず、参加者全員に知らせてください。",
            "`{file}` has the cluster id {found}, and not the one that you gave; stop, and tell all parties";
        Unclaimed { parties: String } =>
            "{parties} については、名乗り出た人がいません。取りまとめ役が勝手に加えたおそれがあるため、署名しません。",
            "nobody has claimed {parties}, so nothing was signed: the organiser could have added them";
        NoOfficer { party: Name } =>
            "ジェネシスに署名するのは担当者だけで、{party} は担当者ではありません。",
            "only officers sign the genesis, and {party} is none";
        OtherCluster { file: String } =>
            "「{file}」は別のクラスターのジェネシスです。そのクラスターを一度も動かしていない場合に限り、削除してやり直してください。",
            "`{file}` is the genesis of another cluster; remove it only if that cluster has never run";
        NoKeys { party: Name, directory: String } =>
            "「{directory}」に {party} の鍵がありません。返信を作ったときと同じマシン、ディレクトリー、オプションで実行してください。",
            "`{directory}` has no keys of {party}; use the machine, the directory and the options with which you replied";
        OtherOfficer { file: String, party: Name } =>
            "「{file}」は、招待状にある {party} とは名前か役割が異なる鍵です。別のディレクトリーで実行してください。",
            "`{file}` is a key with another name or role than the invitation has for {party}; work in another directory";
        OtherHost { file: String, host: String } =>
            "「{file}」は {host} の証明書ではありません。このファイルを削除して、やり直してください。鍵は残ります。",
            "`{file}` is not a certificate for {host}; remove it, and run again. The key is kept";
        NoIssuer { file: String, issuer: String } =>
            "「{file}」がすでにあります。その発行元の証明書を「{issuer}」に置くか、このファイルを削除してください。",
            "`{file}` exists already; put its CA's certificate at `{issuer}`, or remove it";
        NotPrepared { directory: String, user: String } =>
            "「{directory}」を使えません。パッケージをインストールし、所有者を {user} にして、root 権限で実行してください。",
            "cannot use `{directory}`: install the package, give that directory to the user {user}, and run this command as root";
        Keys { directory: String, detail: Detail } =>
            "「{directory}」の鍵を作成できないか、読めません。場所と権限を確認してください。{detail}",
            "cannot generate or read the keys in `{directory}`: {detail}";
        StepFailed { command: String, detail: Detail } =>
            "ファイルは配置しましたが、「{command}」が失敗しました。原因を取り除いて、やり直してください。{detail}",
            "the files are installed, but `{command}` failed: {detail}; mend that, and run this command again";
    }
}
