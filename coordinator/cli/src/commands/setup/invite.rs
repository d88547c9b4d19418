//! `warifu setup invite`: the organiser's part of a founding by invitation.

use std::path::{Path, PathBuf};

use warifu_pages::{Language, text};
use warifu_protocol::Name;
use warifu_setup::{INVITATION_FILE, Mode, REPLIES, Report, Setup, Stage, TO_INSTALL_FILE, TO_SIGN_FILE};

use crate::commands::genesis::LanguageArg;
use crate::console::Console;
use crate::error::CommandError;

#[derive(clap::Args, Debug)]
pub(super) struct InviteArgs {
    /// Set-up file
    file: PathBuf,
    /// Write the files to this directory
    #[arg(long, value_name = "DIR")]
    out: PathBuf,
    /// Language of the messages [default: that of the locale]
    #[arg(long, value_enum)]
    lang: Option<LanguageArg>,
}

impl InviteArgs {
    pub(super) fn language(&self) -> Language {
        language_or_locale(self.lang)
    }
}

pub(super) fn language_or_locale(given: Option<LanguageArg>) -> Language {
    let variables = ["LC_ALL", "LC_MESSAGES", "LANG"].into_iter().filter_map(|name| std::env::var(name).ok());
    let is_japanese = variables.into_iter().find(|value| !value.is_empty()).is_some_and(|one| one.starts_with("ja"));
    given.map_or(if is_japanese { Language::Japanese } else { Language::English }, Language::from)
}

pub(super) fn run(args: &InviteArgs, console: Console) -> Result<(), CommandError> {
    let report = warifu_setup::invite(&Setup::read(&args.file, Mode::Real)?, &args.out, args.language())?;
    print(&report, &args.out, args.language(), console);
    Ok(())
}

pub(super) fn print(report: &Report, out: &Path, language: Language, console: Console) {
    let list = |names: &[Name]| (!names.is_empty()).then(|| Vec::from_iter(names.iter().map(Name::as_str)).join(", "));
    let [replies, invitation, to_sign, to_install] =
        [REPLIES, INVITATION_FILE, TO_SIGN_FILE, TO_INSTALL_FILE].map(|name| out.join(name).display().to_string());
    let mut lines = Vec::from_iter(report.cluster.map(|id| text!("クラスター ID {id}", "cluster {id}")));
    let missing = list(report.missing_replies.as_deref().unwrap_or_default());
    lines.extend(missing.map(|names| text!("返信待ち: {names}", "still to reply: {names}")));
    lines.extend(list(&report.missing_signatures).map(|names| text!("署名待ち: {names}", "still to sign: {names}")));
    lines.push(match report.stage {
        Stage::AwaitingEntries => text!(
            "次の手順: {invitation} を参加者全員に送り、届いた返信を {replies} に置いて、このコマンドをもう一度実行します。",
            "Next: send {invitation} to every party, put their replies into {replies}, and run this command again."
        ),
        Stage::AwaitingSignatures => text!(
            "次の手順: {to_sign} を担当者に送ります。参加者全員が通話でフィンガープリントとクラスター ID を照合し、担当者が\
             署名します。届いた署名を {replies} に置いて、このコマンドをもう一度実行します。",
            "Next: send {to_sign} to the officers. All parties compare the fingerprints and the cluster id in a call, \
             and the officers sign. Put their signatures into {replies}, and run this command again."
        ),
        Stage::Signed => text!(
            "担当者全員が署名しました。次の手順: {to_install} を参加者全員に送ります。\n\
             Warifu の鍵は、国のサービスではまだ試されていません。稼働後は、まず医師 1 名で処方箋を 1 件登録してください。",
            "Every officer has signed. Next: send {to_install} to every party.\n\
             No key of Warifu's has been tried at the national service. Once the cluster runs, enrol one doctor and \
             register one prescription before you enrol the others."
        ),
    });
    report.warnings.iter().for_each(|warning| console.warn(warning));
    console.data(report, || Vec::from_iter(lines.iter().map(|line| line.get(language))).join("\n"));
}
