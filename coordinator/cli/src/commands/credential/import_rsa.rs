//! `warifu credential import --rsa-key`: one key, or a directory of them.

use serde::Serialize;
use warifu_desk::Request;
use warifu_desk::batch::name_requests;
use warifu_desk::credential::{ClusterCheck, CredentialError, Examination, ImportedFile, examine};
use warifu_desk::orders::RsaKeys;
use warifu_desk::rsa_keys::{KeyFault, KeyToImport, RsaKeyError};
use warifu_protocol::{Enrolment, KeyRule, KeyToDeal, Name, SubjectFields};

use super::import_report::{report_import, report_line};
use crate::args::{OrderArgs, RsaKeyArgs};
use crate::console::Console;
use crate::error::CommandError;

/// Options for a batch of key files.
#[derive(clap::Args, Clone, Copy, Debug)]
pub(super) struct BatchArgs {
    /// With --rsa-key: check every file and report all problems, without creating an order; exit with code 1 if there
    /// are any that --skip-bad does not skip. If no CRL was checked, the JSON has `crls_not_checked`
    #[arg(long, requires = "rsa_key", conflicts_with_all = ["seed", "packets_out"])]
    dry_run: bool,
    /// With --rsa-key: import the valid files, and report and skip the others
    #[arg(long, requires = "rsa_key", conflicts_with_all = ["seed", "packets_out"])]
    skip_bad: bool,
}

/// The JSON output of a dry run.
#[derive(Serialize)]
struct Preview<'a> {
    to_import: Vec<PreviewLine<'a>>,
    imported_before: Vec<PreviewLine<'a>>,
    faults: &'a [KeyFault],
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    crls_not_checked: bool,
}

#[derive(Serialize)]
struct PreviewLine<'a> {
    file: String,
    holder: &'a Name,
    subject: &'a SubjectFields,
    has_certificate: bool,
}

pub(super) async fn import_rsa(
    files: &RsaKeyArgs,
    mode: BatchArgs,
    owner: (Option<&Name>, Option<&SubjectFields>),
    order: &OrderArgs,
    console: Console,
) -> Result<(), CommandError> {
    let desk = order.current_desk().await?;
    desk.check_key_rule(KeyRule::Imports)?;
    let deals = !order.may_wait() && !mode.dry_run;
    // An order that is written without a coordinator may be for CAs that were pinned after the genesis.
    let optional = ClusterCheck::Optional { roster_is_current: order.roster.is_some() };
    let check = match (deals, mode.dry_run) {
        (true, _) => ClusterCheck::Required,
        (false, true) => ClusterCheck::DryRun,
        (false, false) => optional,
    };
    let Examination { new, imported: before, unused, faults, faulty_files, store, is_online, has_checked_crls } =
        examine(&desk, &files.files(), owner, check, &console).await?;
    let keys: Vec<&KeyToImport> = before.iter().chain(&new).collect();
    if mode.dry_run {
        unused.iter().for_each(|(file, status)| console.print(report_line(file, status)));
        preview(&new, is_online.then_some(&before), &faults, has_checked_crls, console);
    }
    if !faults.is_empty() && (!mode.skip_bad || keys.is_empty()) {
        if !new.is_empty() {
            console.print(format!("pass --skip-bad to import the {} valid key(s)", new.len()));
        }
        return Err(CredentialError::from(RsaKeyError::Refused { faults }).into());
    }
    faults.iter().for_each(|fault| console.warn(format!("skipping {fault}")));
    for (key, from) in keys.iter().filter_map(|key| Some((key, key.renewal?))) {
        console.warn(format!(
            "`{}` comes with a renewed certificate, which is not imported: keep it, and install it from {from}",
            key.source.display()
        ));
    }
    if is_online && !new.is_empty() && (deals || mode.dry_run) {
        desk.check_all_present().await?;
    }
    if mode.dry_run {
        return if has_checked_crls { Ok(()) } else { Err(CommandError::KeysUnchecked) };
    }

    let uncertified = new.iter().filter(|key| key.certificate.is_none()).count();
    if uncertified > 0 {
        console.warn(format!(
            "{uncertified} key(s) come WITHOUT A CERTIFICATE, so no CRL is checked for them: --dry-run names them"
        ));
    }
    if !before.is_empty() {
        console.print(format!("skipped {} of {} keys that are already in the cluster", before.len(), keys.len()));
    }
    let dealing = if new.is_empty() {
        let is_in_use = faults.is_empty() && unused.is_empty();
        let text = if is_in_use { "all of these keys are in use already" } else { "no key is left to import" };
        console.data(&[(); 0], || text.to_owned());
        Ok(())
    } else {
        let to_deal: Vec<KeyToDeal> = new.iter().map(KeyToImport::enrol).collect();
        for Enrolment { holder, credential, .. } in to_deal.iter().map(|key| &key.enrolment) {
            console.print(format!("holder {holder} gets credential {credential} with the imported key"));
        }
        let names =
            new.iter().zip(&to_deal).filter_map(|(key, one)| Some((one.enrolment.credential, key.names.clone()?)));
        let mut requests = name_requests(names, true);
        // Further orders would change the name of the import's file, and what a later command submits.
        if !deals && !std::mem::take(&mut requests).is_empty() {
            console.warn("the names in kanji and kana are not recorded (run `warifu credential names` afterwards)");
        }
        requests.insert(0, Request::ImportRsa { keys: to_deal, source: RsaKeys::Files(store) });
        Box::pin(order.run_all(&desk, requests, console)).await
    };
    if !(is_online && (deals || new.is_empty())) {
        dealing?;
        console.print("KEEP every key file: `warifu officer submit` needs them, and reports which are safe to destroy");
        return Ok(());
    }
    let imported: Vec<ImportedFile> = keys.into_iter().map(ImportedFile::from).collect();
    report_import(dealing, &desk, &imported, &faulty_files, console).await
}

/// Prints the result of a dry run. `before` is `None` if the cluster was not asked.
fn preview(
    new: &[KeyToImport],
    before: Option<&[KeyToImport]>,
    faults: &[KeyFault],
    has_checked_crls: bool,
    console: Console,
) {
    fn lines<'a>(keys: &'a [KeyToImport]) -> Vec<PreviewLine<'a>> {
        let line = |key: &'a KeyToImport| PreviewLine {
            file: key.source.display().to_string(),
            holder: &key.holder,
            subject: &key.subject,
            has_certificate: key.certificate.is_some(),
        };
        keys.iter().map(line).collect()
    }
    let preview = Preview {
        to_import: lines(new),
        imported_before: lines(before.unwrap_or_default()),
        faults,
        crls_not_checked: !has_checked_crls,
    };
    for PreviewLine { file, holder, subject, has_certificate } in &preview.to_import {
        let without = if *has_certificate { "" } else { ", WITHOUT A CERTIFICATE" };
        console.print(format!("would import `{file}`: holder {holder}, {subject}{without}"));
    }
    console.data(&preview, || {
        let (new, faults) = (new.len(), faults.len());
        let before = before.map_or_else(|| "an unknown number".to_owned(), |keys| keys.len().to_string());
        let (verdict, unchecked) =
            if has_checked_crls { ("can be imported", "") } else { ("were read", "; revocation is NOT CHECKED") };
        format!(
            "{new} key(s) {verdict}, {before} already in the cluster, {faults} problem(s){unchecked}; nothing \
             was written"
        )
    });
}
