//! `warifu setup reply`, `sign` and `install`: an invited party's part of a founding.

use std::io::{self, IsTerminal as _};
use std::os::unix::process::CommandExt as _;
use std::path::{Path, PathBuf};
use std::process::Command;

use serde_json::json;
use warifu_client::error::chain;
use warifu_client::files;
use warifu_client::keys::OfficerKeyFile;
use warifu_node::disk::config::NodeConfig;
use warifu_pages::{Detail, Language, Text, text};
use warifu_protocol::description::terms;
use warifu_protocol::{ClusterId, Name, OfficerRole};
use warifu_setup::{Answer, CRLS, Duty, Invitation, InvitationError, Layout, Machine, Person, Proposal, Setup};
use warifu_trial::cluster::NODE_COMMAND;

use super::invite::language_or_locale;
use super::keys::Home;
use crate::args::PassphraseArgs;
use crate::commands::genesis::{LanguageArg, describe};
use crate::console::{Console, table};
use crate::error::CommandError;

#[derive(clap::Args, Debug)]
pub(super) struct PartyArgs {
    /// The file that the organiser sent
    file: PathBuf,
    /// Your name in the set-up file; a site is site-ID
    #[arg(long = "as", value_name = "NAME")]
    name: Name,
    /// Keep a daemon's keys and data in the working directory, and start nothing (NOT for production)
    #[arg(long)]
    rehearsal: bool,
    /// Language of the messages [default: that of the locale]
    #[arg(long, value_enum)]
    lang: Option<LanguageArg>,
}

#[derive(clap::Args, Debug)]
pub(super) struct ReplyArgs {
    #[command(flatten)]
    pub(super) party: PartyArgs,
    /// Keep an officer's key on a token that this PKCS#11 module reaches; the token's PIN replaces the passphrase
    #[arg(long, value_name = "PATH")]
    pkcs11_module: Option<PathBuf>,
    /// Select the token by label [default: the only token present]
    #[arg(long, value_name = "LABEL", requires = "pkcs11_module")]
    token_label: Option<String>,
    #[command(flatten)]
    passphrase: PassphraseArgs,
}

#[derive(clap::Args, Debug)]
pub(super) struct SignArgs {
    #[command(flatten)]
    pub(super) party: PartyArgs,
    /// The cluster ID that the other officers have read aloud, instead of a prompt
    #[arg(long, value_name = "ID")]
    cluster: Option<ClusterId>,
    /// The parties whose fingerprints their owners have read aloud, separated by commas, instead of a prompt for each
    #[arg(long, value_name = "NAME", value_delimiter = ',')]
    claimed: Vec<Name>,
    #[command(flatten)]
    passphrase: PassphraseArgs,
}

#[derive(clap::Args, Debug)]
pub(super) struct InstallArgs {
    #[command(flatten)]
    pub(super) party: PartyArgs,
    /// The cluster ID that the officers have read aloud, instead of a prompt
    #[arg(long, value_name = "ID")]
    cluster: Option<ClusterId>,
    /// Only write the files; a repetition without this option founds the store and starts the daemon
    #[arg(long)]
    files_only: bool,
}

impl PartyArgs {
    pub(super) fn language(&self) -> Language {
        language_or_locale(self.lang)
    }

    fn home<'a>(&self, invitation: &'a Invitation) -> Result<Home<'a>, InvitationError> {
        let layout = if self.rehearsal { Layout::Directory } else { Layout::Package };
        Home::of(&invitation.setup, invitation.party(&self.name)?, layout)
    }

    /// Shows the genesis, its warnings, and the fingerprint of every party.
    fn show(&self, setup: &Setup, proposal: &Proposal<'_>, console: Console) {
        let language = self.language();
        console.print_lines(describe(proposal.document, language));
        let rows = proposal.parties().into_iter().map(|(party, fingerprint)| {
            let mark = if party.name == self.name { language.pick("このマシンの鍵", "YOUR KEYS") } else { "" };
            [party.name.to_string(), duty(setup, &party).get(language).into(), fingerprint.into(), mark.into()]
        });
        let header = language.pick(["参加者", "役割", "フィンガープリント", ""], ["party", "duty", "fingerprint", ""]);
        console.print_lines(table(header, rows));
        let id = proposal.document.genesis.cluster();
        console.print(text!("クラスター ID {id}", "cluster {id}").get(language));
        setup.warnings().iter().for_each(|warning| console.warn(warning.get(language)));
    }

    /// Compares the cluster id with the one given, or has the user compare it.
    fn compare_id(&self, proposal: &Proposal<'_>, id: Option<ClusterId>, console: Console) -> Result<(), CommandError> {
        let question = text!(
            "このクラスター ID は、通話で担当者が読み上げたものと、すべての桁が一致しますか。",
            "Is this cluster id, in every digit, the one that the officers read aloud in the call?"
        );
        match id {
            Some(id) => Ok(proposal.check_id(id)?),
            None => self.ask(&question, "--cluster", console),
        }
    }

    fn ask(&self, question: &Text, option: &str, console: Console) -> Result<(), CommandError> {
        if io::stdin().is_terminal() {
            return Ok(console.confirm(question.get(self.language()), false)?);
        }
        let problem = text!(
            "標準入力が端末ではないため、質問できません。通話で確認した内容を `{option}` で指定してください。",
            "standard input is not a terminal; pass what you heard in the call with `{option}`"
        );
        Err(CommandError::Usage(problem.get(self.language()).to_owned()))
    }
}

impl ReplyArgs {
    pub(super) fn run(&self, console: Console) -> Result<(), CommandError> {
        let (invitation, language) = (Invitation::read(&self.party.file)?, self.party.language());
        let home = self.party.home(&invitation)?;
        files::check_place(Path::new("reply"))?;
        match home.party.duty {
            Duty::Officer(role) => self.generate_officer_key(&home, role)?,
            _ if self.pkcs11_module.is_some() => {
                return Err(CommandError::Usage("`--pkcs11-module` is for officers' keys".to_owned()));
            }
            _ => {}
        }
        home.generate()?;
        if home.is_on_data_disk() {
            let warning = text!(
                "鍵がデータ用のディスクにあります。インストールの前に、/etc/warifu/node の内容を専用のボリュームに移してください。",
                "the keys are on the data disk; before you install, move the contents of /etc/warifu/node to a volume \
                 that is mounted there"
            );
            console.warn(warning.get(language));
        }
        let reply = invitation.reply(&home.party, home.public_keys()?);
        let (name, fingerprint) = (reply.party.clone(), reply.fingerprint.clone());
        let path = Answer::Reply { reply }.save(Path::new(""))?;
        let (cluster, file, duty) = (&invitation.setup.name, path.display(), duty(&invitation.setup, &home.party));
        let duty = duty.get(language);
        let said = text!(
            "クラスター {cluster} の {name}（{duty}）\nフィンガープリント {fingerprint}\n\
             次の手順: {file} を取りまとめ役に送ります。フィンガープリントは、参加者全員の通話で読み上げるので控えてください。",
            "{name} ({duty}) of the cluster {cluster}\nfingerprint {fingerprint}\n\
             Next: send {file} to the organiser. Note the fingerprint: you will read it aloud in the call of all parties."
        );
        console.data(&json!({ "party": name, "fingerprint": fingerprint, "file": path }), || said.get(language).into());
        Ok(())
    }

    fn generate_officer_key(&self, home: &Home<'_>, role: OfficerRole) -> Result<(), CommandError> {
        let (file, id) = (home.officer_key(), home.party.name.clone());
        if file.exists() {
            return Ok(());
        }
        if let Some(module) = self.pkcs11_module.clone() {
            let pin = self.passphrase.existing(&format!("Token PIN of officer {id}"))?;
            OfficerKeyFile::create_on_token(&file, id, role, module, self.token_label.as_deref(), None, &pin)?;
        } else {
            let passphrase = self.passphrase.for_new_key(&format!("the new key of officer {id}"))?;
            OfficerKeyFile::create(&file, id, role, &passphrase)?;
        }
        Ok(())
    }
}

impl SignArgs {
    pub(super) fn run(&self, console: Console) -> Result<(), CommandError> {
        let (invitation, language) = (Invitation::read(&self.party.file)?, self.party.language());
        if !matches!(invitation.party(&self.party.name)?.duty, Duty::Officer(_)) {
            return Err(InvitationError::NoOfficer { party: self.party.name.clone() }.into());
        }
        let home = self.party.home(&invitation)?;
        let proposal = invitation.proposal(&invitation.reply(&home.party, home.public_keys()?))?;
        self.party.show(&invitation.setup, &proposal, console);
        self.party.compare_id(&proposal, self.cluster, console)?;
        let claimed = if self.claimed.is_empty() { &self.ask_for_claims(&proposal, console)? } else { &self.claimed };
        proposal.check_claims(claimed)?;

        let genesis = &proposal.document.genesis;
        let signature = self.passphrase.open_key(&home.officer_key())?.sign_genesis(genesis)?;
        let path = Answer::Signature { cluster: genesis.cluster(), signature }.save(Path::new(""))?;
        let file = path.display();
        let said = text!(
            "署名しました。次の手順: {file} を取りまとめ役に送ります。",
            "Signed. Next: send {file} to the organiser."
        );
        console.data(&json!({ "cluster": genesis.cluster(), "file": path }), || said.get(language).into());
        Ok(())
    }

    fn ask_for_claims(&self, proposal: &Proposal<'_>, console: Console) -> Result<Vec<Name>, CommandError> {
        let mut claimed = Vec::new();
        for (Person { name, .. }, fingerprint) in proposal.parties() {
            if name == self.party.name {
                continue;
            }
            let question = text!(
                "{name} の本人だと分かる人が、{fingerprint} を読み上げましたか。",
                "Has somebody whom you know to be {name} read {fingerprint} aloud?"
            );
            match self.party.ask(&question, "--claimed", console) {
                Ok(()) => claimed.push(name),
                Err(CommandError::Confirm(_)) => {}
                Err(error) => return Err(error),
            }
        }
        Ok(claimed)
    }
}

impl InstallArgs {
    pub(super) fn run(&self, console: Console) -> Result<(), CommandError> {
        let (invitation, language) = (Invitation::read(&self.party.file)?, self.party.language());
        let home = self.party.home(&invitation)?;
        let proposal = invitation.proposal(&invitation.reply(&home.party, home.public_keys()?))?;
        proposal.check_signed()?;
        self.party.show(&invitation.setup, &proposal, console);
        self.party.compare_id(&proposal, self.cluster, console)?;

        let (written, warnings) = proposal.install(&home.party, home.layout, &home.files)?;
        warnings.iter().for_each(|warning| console.warn(warning.get(language)));
        let is_registrar = invitation.setup.registrar_of(&home.party).is_some();
        if is_registrar {
            // Root's umask may have closed the directory to the registrar.
            home.give_to_daemon(&home.files.join(CRLS))?;
        }
        let written = Vec::from_iter(written.iter().map(|file| home.files.join(file)));
        let mut lines = Vec::from_iter(
            written.iter().map(|file| file.display()).map(|file| text!("{file} を書き込みました。", "wrote {file}")),
        );
        lines.push(match home.party.duty {
            Duty::Site(..) | Duty::Coordinator(_) if self.files_only => text!(
                "次の手順: 設定を編集してから、`--files-only` を付けずにこのコマンドを実行します。",
                "Next: edit the configuration, and run this command without `--files-only`."
            ),
            Duty::Site(..) => found(&home).and_then(|()| start(&home, "node"))?,
            Duty::Coordinator(_) => start(&home, "coordinator")?,
            _ if is_registrar => text!(
                "次の手順: 登録局のガイドに従って registrar.toml を仕上げ、登録局を起動します。",
                "Next: complete registrar.toml and start the registrar, as its guide says."
            ),
            Duty::Officer(_) | Duty::Client(_) => text!(
                "次の手順: 全拠点の稼働後に `warifu status --connection connection.toml` で確認します。",
                "Next: once all sites run, check them with `warifu status --connection connection.toml`."
            ),
        });
        let result = json!({ "cluster": proposal.document.genesis.cluster(), "written": written });
        console.data(&result, || Vec::from_iter(lines.iter().map(|line| line.get(language))).join("\n"));
        Ok(())
    }
}

/// Has the node's own command create the store, as the node's user. That command refuses a node that has lost its store.
fn found(home: &Home<'_>) -> Result<(), InvitationError> {
    const SHOWN: &str = "warifu-node found";
    let file = home.files.join("node.toml");
    if NodeConfig::load(&file).map_err(|error| failed(SHOWN, chain(&error)))?.local_store().exists() {
        return Ok(());
    }
    let mut command = Command::new(std::env::current_exe().map_err(|error| failed(SHOWN, error.to_string()))?);
    command.args([NODE_COMMAND, "found", "--config"]).arg(file);
    if let Some((user, group)) = home.owner {
        command.uid(user).gid(group).current_dir("/");
    }
    succeed(SHOWN, &mut command)
}

/// Starts `warifu-DAEMON`, and returns what to tell its administrator.
fn start(home: &Home<'_>, daemon: &str) -> Result<Text, InvitationError> {
    let unit = format!("warifu-{daemon}");
    if home.layout == Layout::Directory {
        return Ok(text!(
            "これはリハーサルです。次の手順: `{unit} --config {daemon}.toml` で起動します。",
            "This is a REHEARSAL. Next: start the daemon with `{unit} --config {daemon}.toml`."
        ));
    }
    succeed(&format!("systemctl enable --now {unit}"), Command::new("systemctl").args(["enable", "--now", &unit]))?;
    Ok(text!(
        "{unit} を起動しました。すでに稼働していた場合は、再読み込みするまで設定の変更は反映されません。",
        "{unit} is started. If it was running before, it takes changed files when you reload it."
    ))
}

fn succeed(shown: &str, command: &mut Command) -> Result<(), InvitationError> {
    let output = command.output().map_err(|error| failed(shown, error.to_string()))?;
    if output.status.success() {
        return Ok(());
    }
    Err(failed(shown, String::from_utf8_lossy(&output.stderr).trim().to_owned()))
}

fn failed(command: &str, reason: String) -> InvitationError {
    InvitationError::StepFailed { command: command.to_owned(), detail: Detail(reason) }
}

/// Says what a party will be able to do.
fn duty(setup: &Setup, party: &Person<'_>) -> Text {
    if let Some(address) = setup.registrar_of(party) {
        return text!("登録局 {address}", "registrar at {address}");
    }
    match party.duty {
        Duty::Site(_, Machine { address, .. }) => text!("拠点 {address}", "site at {address}"),
        Duty::Coordinator(Machine { address, .. }) => {
            text!("コーディネーター {address}", "coordinator at {address}")
        }
        Duty::Officer(role) => Text::new(terms::role(Language::Japanese, role), terms::role(Language::English, role)),
        Duty::Client(client) => {
            let facilities = client.facilities.iter().map(Name::as_str);
            let rights = Vec::from_iter([client.role.word()].into_iter().chain(facilities)).join(" ");
            text!("クライアント: {rights}", "client: {rights}")
        }
    }
}
