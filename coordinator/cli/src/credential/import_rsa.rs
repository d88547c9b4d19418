//! Import of RSA keys that exist already: one, or a directory of them, dealt in orders of many keys each.
//!
//! Every file is judged before any officer approves. The same command goes on after a run that ended early: whoever has
//! the key already is left out.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use serde::Serialize;
use warifu_api::ApiClient;
use warifu_client::clock::now;
use warifu_client::error::chain;
use warifu_protocol::limits::DEALING_MILLIS_MAX;
use warifu_protocol::{
    AnchorKind, CredentialId, Enrolment, KeyMaking, KeyToDeal, Name, Sha256, SubjectFields, verify_roster_chain,
};

use super::error::CredentialError;
use super::import_checks::{Known, check_certificate, check_revocation};
use super::import_report::{ImportedFile, report_import};
use super::rsa_keys::{KeyBatch, KeyFault, KeyToImport, RsaKeyArgs, RsaKeyError};
use crate::console::Console;
use crate::orders::{OrderArgs, OrderContext, key_to_deal};

/// What happens to a batch of key files
#[derive(clap::Args, Clone, Copy, Debug)]
pub(super) struct BatchArgs {
    /// With --rsa-key: judge every file and name every fault, but write no order; exit code 1 if there is a fault
    #[arg(long, requires = "rsa_key", conflicts_with_all = ["seed", "packets_out"])]
    dry_run: bool,
    /// With --rsa-key: import the files that have no fault, and name the others
    #[arg(long, requires = "rsa_key", conflicts_with_all = ["seed", "packets_out"])]
    skip_bad: bool,
}

/// What a dry run says in JSON.
#[derive(Serialize)]
struct Preview<'a> {
    to_import: Vec<PreviewLine<'a>>,
    imported_before: Vec<PreviewLine<'a>>,
    faults: &'a [KeyFault],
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
    (holder, subject): (Option<&Name>, Option<&SubjectFields>),
    order: &OrderArgs,
    console: Console,
) -> Result<(), CredentialError> {
    let context = order.context(console)?;
    let deals = order.submits() && !mode.dry_run;
    let (client, mut known) = match survey(order, console).await {
        Ok((client, known)) => (Some(client), known),
        Err(error) if deals => return Err(error),
        Err(error) => {
            console.warn(format!("NOT CHECKED against the cluster's credentials and CRLs: {}", chain(&error)));
            (None, Known::default())
        }
    };
    let KeyBatch { mut keys, mut faults, store } = files.read(holder, subject, &known.moduli, console)?;
    faults.extend(keys.iter().filter_map(|key| known.shared_prime(key)));
    if let Some(client) = client.as_ref().filter(|_| deals) {
        await_earlier_run(client, &mut known, &keys, console).await?;
    }
    faults.extend(keys.iter().flat_map(|key| known.conflicts(key)));
    let to_certify: Vec<&KeyToImport> = keys.iter().filter(|key| !known.has_certified(key)).collect();
    // An order that is written without a coordinator may be for CAs that were pinned after the genesis.
    let knows_anchors = client.is_some() || order.roster.is_some() || mode.dry_run;
    faults.extend(certificate_faults(&to_certify, client.as_ref(), &context, knows_anchors).await);

    let at_fault: BTreeSet<&str> = faults.iter().map(|fault| fault.place.as_str()).collect();
    keys.retain(|key| !at_fault.contains(KeyFault::place_of(&key.source).as_str()));
    let (before, new): (Vec<&KeyToImport>, Vec<&KeyToImport>) = keys.iter().partition(|key| known.has(key));
    if mode.dry_run {
        preview(&new, &before, &faults, console);
    }
    if !faults.is_empty() && (!mode.skip_bad || keys.is_empty()) {
        if !new.is_empty() {
            console.say(format!("--skip-bad imports the {} key(s) without a fault", new.len()));
        }
        return Err(RsaKeyError::Refused { faults }.into());
    }
    faults.iter().for_each(|fault| console.warn(format!("skipping {}: {}", fault.place, fault.reason)));
    for (key, from) in keys.iter().filter_map(|key| Some((key, key.renewal?))) {
        console.warn(format!(
            "`{}` comes with a renewed certificate, which is not imported: keep it, and install it from {from}",
            key.source.display()
        ));
    }
    if mode.dry_run {
        return Ok(());
    }

    if !before.is_empty() {
        console.say(format!("left out, being in the cluster already: {} of {} keys", before.len(), keys.len()));
    }
    let dealing = if new.is_empty() {
        let is_in_use = faults.is_empty() && before.iter().all(|key| known.is_in_use(key));
        let text = if is_in_use { "all of these keys are in use already" } else { "no key is left to import" };
        console.data(&[(); 0], || text.to_owned());
        Ok(())
    } else {
        let to_deal: Vec<KeyToDeal> = new.iter().map(|key| enrol(key, console)).collect();
        order.dispatch_dealings(&context, &to_deal, &store).await
    };
    let Some(client) = client.filter(|_| deals || new.is_empty()) else {
        dealing?;
        console.say("KEEP every key file: `warifu officer submit` needs them, and says which are safe to destroy");
        return Ok(());
    };
    let imported = keys.iter().map(|key| ImportedFile {
        path: key.source.clone(),
        holder: key.holder.clone(),
        key: Sha256::new(key.key.id().0),
        has_certificate: key.certificate.is_some(),
    });
    // Lines of the list are no files.
    let skipped: Vec<&str> = at_fault.into_iter().filter(|place| place.ends_with('`')).collect();
    Ok(report_import(dealing, &client, (&imported.collect::<Vec<_>>(), &skipped), console).await?)
}

async fn survey(order: &OrderArgs, console: Console) -> Result<(ApiClient, Known), CredentialError> {
    let client = order.connection.client()?;
    let spinner = console.spinner("looking who has a credential already");
    let known = Known::fetch(&client).await;
    spinner.finish_and_clear();
    Ok((client, known?))
}

/// Waits until the cluster has given up the keys of these holders that an earlier run left unfinished.
async fn await_earlier_run(
    client: &ApiClient,
    known: &mut Known,
    keys: &[KeyToImport],
    console: Console,
) -> Result<(), CredentialError> {
    let spinner =
        console.spinner("waiting until the cluster has given up the keys that an earlier run left unfinished");
    let until = Instant::now() + GIVEN_UP_WITHIN;
    while keys.iter().any(|key| known.is_pending(key)) && Instant::now() < until {
        tokio::time::sleep(PAUSE).await;
        *known = Known::fetch(client).await?;
    }
    spinner.finish_and_clear();
    Ok(())
}

/// Judges certificates by the CAs that are pinned now and by the cluster's CRLs, as far as a coordinator tells them.
async fn certificate_faults(
    keys: &[&KeyToImport],
    client: Option<&ApiClient>,
    context: &OrderContext,
    knows_anchors: bool,
) -> Vec<KeyFault> {
    let orders = match client {
        Some(client) => client.roster().await.ok(),
        None => None,
    };
    let current = orders.and_then(|orders| verify_roster_chain(&context.genesis, &orders).ok());
    let pinned = current.as_ref().unwrap_or(&context.cluster).anchors.iter();
    let signing = pinned.filter(|entry| entry.kind == AnchorKind::HpkiSigning);
    let anchors: Vec<_> = signing.filter_map(|entry| warifu_pki::TrustAnchor::from_entry(entry).ok()).collect();
    let (mut faults, mut lookups) = (Vec::new(), Vec::new());
    for &key in keys {
        let mut check = check_certificate(key, &anchors, now());
        match check.foreign {
            Some(reason) if !knows_anchors => context.console.warn(format!("`{}`: {reason}", key.source.display())),
            foreign => check.faults.extend(foreign),
        }
        faults.extend(check.faults.iter().map(|reason| KeyFault::file(&key.source, reason)));
        lookups.extend(check.to_look_up.into_iter().map(|(what, query)| (key, what, query)));
    }
    if let Some(client) = client {
        match check_revocation(client, &lookups, now()).await {
            Ok(found) => faults.extend(found),
            // Earlier releases cannot answer. The sites install no revoked certificate, and the report says so.
            Err(error) => context.console.warn(format!("NOT CHECKED against the cluster's CRLs: {}", chain(&error))),
        }
    }
    faults
}

fn enrol(key: &KeyToImport, console: Console) -> KeyToDeal {
    let credential = CredentialId::new(rand::random());
    console.say(format!("holder {} gets credential {credential} with the imported key", key.holder));
    let enrolment = Enrolment { credential, holder: key.holder.clone(), subject: key.subject.clone() };
    let (certificate, intermediates) = (key.certificate.clone(), key.intermediates.clone());
    KeyToDeal { certificate, intermediates, ..key_to_deal(enrolment, &key.key, KeyMaking::Imported) }
}

fn preview(new: &[&KeyToImport], before: &[&KeyToImport], faults: &[KeyFault], console: Console) {
    fn lines<'a>(keys: &[&'a KeyToImport]) -> Vec<PreviewLine<'a>> {
        let line = |key: &&'a KeyToImport| PreviewLine {
            file: key.source.display().to_string(),
            holder: &key.holder,
            subject: &key.subject,
            has_certificate: key.certificate.is_some(),
        };
        keys.iter().map(line).collect()
    }
    let preview = Preview { to_import: lines(new), imported_before: lines(before), faults };
    for PreviewLine { file, holder, subject, has_certificate } in &preview.to_import {
        let without = if *has_certificate { "" } else { ", WITHOUT A CERTIFICATE" };
        console.say(format!("would import `{file}`: holder {holder}, {subject}{without}"));
    }
    console.data(&preview, || {
        let (new, before, faults) = (new.len(), before.len(), faults.len());
        format!(
            "{new} key(s) can be imported, {before} are in the cluster already, {faults} fault(s); nothing was written"
        )
    });
}

/// Longer than the cluster waits for a dealing, with an election.
const GIVEN_UP_WITHIN: Duration = Duration::from_millis(DEALING_MILLIS_MAX + 60_000);
const PAUSE: Duration = Duration::from_secs(2);
