//! Certificate signing requests (CSRs) for many holders. They need no officer.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::time::{Duration, Instant};

use futures::stream::{self, StreamExt as _};
use warifu_client::error::ErrorKind;
use warifu_pages::{Explain as _, Text, text};
use warifu_protocol::CredentialId;
use warifu_protocol::der_or_pem;
use warifu_protocol::directory::{HolderRow, LOOKUP_KEYS_MAX, Lookup};
use warifu_protocol::key_directory::KeysRow;
use warifu_protocol::wire::CredentialState;

use crate::facts::{CheckedKey, Fact, FactsError, Sites, is_csr_of, is_next_csr_of};

use super::error::BatchError;
use super::input::Input;
use super::line::{Line, Report, Status};
use super::reason::Reason;
use super::selection::{Holders, ONLY_HOLDER, Selected, Source};
use crate::Progress;
use crate::orders::AT_ONCE;
use crate::progress::Counter;
use crate::renewal::KeyNote;

/// The time for which a batch waits for keys that the nodes are still generating.
const KEYS_DEADLINE: Duration = Duration::from_secs(60);
const KEYS_PAUSE: Duration = Duration::from_millis(500);

/// Stores a file, or gives the reason why it cannot.
type Save<'a> = &'a (dyn Fn(Input) -> Result<(), String> + Sync);

/// Decides which holders need a CSR. `existing` has the files that an earlier run may have written.
pub async fn plan_csrs(sites: &Sites, holders: Holders, existing: &[Input]) -> Result<Vec<Line>, BatchError> {
    let (selected, _) = holders.select(sites, Source::Facts, ONLY_HOLDER).await?;
    let existing = by_name(existing);
    let certified = selected.iter().flat_map(|one| &one.row).filter(|row| row.certificate.is_some());
    let certified = Vec::from_iter(certified.map(|row| row.credential));
    // The keys only add a warning.
    let keys = sites.keys(&certified).await?;
    let plan = |Selected { mut line, row, .. }| {
        if let Some(row) = row {
            if keys.get(&row.credential).is_some_and(|row| row.keys.next.is_some()) {
                line.warn(&KeyNote::KeepsPresentKey);
            }
            plan_file(&mut line, &existing, |der| is_csr_of(der, &row));
            if matches!(row.state, CredentialState::Revoked | CredentialState::Destroyed) {
                line.refuse(&Reason::State { state: row.state });
            }
        }
        line
    };
    Ok(selected.into_iter().map(plan).collect())
}

/// As [`plan_csrs`], for the holders' next keys.
pub async fn plan_next_csrs(sites: &Sites, holders: Holders, existing: &[Input]) -> Result<Vec<Line>, BatchError> {
    let (selected, _) = holders.select_keys(sites).await?;
    let existing = by_name(existing);
    let mut lines = Vec::new();
    for (mut line, row) in selected {
        match row {
            Some(row) if row.keys.next.is_some() => plan_file(&mut line, &existing, |der| is_next_csr_of(der, &row)),
            Some(row) => {
                plan_file(&mut line, &existing, |der| is_csr_of(der, &row.holder));
                // The key of an earlier run's CSR may have become the key in use.
                if line.status != Status::AlreadyDone || row.keys.former.is_empty() {
                    line.refuse(&Reason::NoNextKey);
                }
            }
            None => {}
        }
        lines.push(line);
    }
    Ok(lines)
}

fn by_name(files: &[Input]) -> BTreeMap<String, &Input> {
    let name = |input: &Input| Path::new(&input.name).file_name().unwrap_or_default().to_string_lossy().into_owned();
    files.iter().map(|input| (name(input), input)).collect()
}

fn plan_file(line: &mut Line, existing: &BTreeMap<String, &Input>, is_wanted: impl Fn(&[u8]) -> bool) {
    let name = file_of(line);
    line.action = text!("{name} を書き出し", "write {name}");
    match existing.get(&name).map(|file| der_or_pem::read(&file.bytes).unwrap_or_default()).as_deref() {
        Some([block]) if is_wanted(&block.der) => line.status = Status::AlreadyDone,
        Some(_) => line.refuse(&Reason::OtherCsr { name }),
        None => {}
    }
}

/// Has the cluster sign the CSR of each planned line, and passes it to `save` as `<holder>.csr`, in PEM.
pub async fn fetch_csrs(
    sites: &Sites,
    mut lines: Vec<Line>,
    save: Save<'_>,
    progress: &dyn Progress,
) -> Result<Report, BatchError> {
    let (rows, waiting) = await_keys(sites, planned(&lines)).await?;
    let checked = sites.check_origins(&rows).await?;
    let (mut keys, mut calls) = (BTreeMap::from_iter(rows.iter().map(|row| row.credential).zip(checked)), Vec::new());
    for (place, line) in lines.iter_mut().enumerate().filter(|(_, line)| line.status == Status::Planned) {
        line.status = Status::NotSent;
        match line.credential {
            Some(credential) if waiting.contains(&credential) => line.detail = Reason::KeyNotReady.text(),
            other => calls.extend(other.map(|credential| fetch(sites, place, credential, keys.remove(&credential)))),
        }
    }
    Ok(save_all(lines, calls, save, progress).await)
}

/// As [`fetch_csrs`], for next keys. It does not wait for the queue, which can take days.
pub async fn fetch_next_csrs(
    sites: &Sites,
    mut lines: Vec<Line>,
    save: Save<'_>,
    progress: &dyn Progress,
) -> Result<Report, BatchError> {
    let mut rows = sites.keys(&planned(&lines)).await?;
    let mut calls = Vec::new();
    for (place, line) in lines.iter_mut().enumerate().filter(|(_, line)| line.status == Status::Planned) {
        line.status = Status::NotSent;
        match line.credential.and_then(|credential| rows.remove(&credential)) {
            Some(row) if row.keys.next.is_some_and(|next| next.generated.is_none()) => {
                line.detail = Reason::KeyNotReady.text();
            }
            row => calls.extend(row.map(|row| fetch_next(sites, place, row))),
        }
    }
    Ok(save_all(lines, calls, save, progress).await)
}

fn planned(lines: &[Line]) -> Vec<CredentialId> {
    lines.iter().filter(|line| line.status == Status::Planned).filter_map(|line| line.credential).collect()
}

async fn fetch_next(sites: &Sites, place: usize, row: Fact<KeysRow>) -> (usize, Result<String, FactsError>) {
    (place, sites.next_csr(&row).await.map(|answer| answer.pem))
}

/// Saves the CSR that each call returns with the index of its line.
async fn save_all(
    mut lines: Vec<Line>,
    calls: Vec<impl Future<Output = (usize, Result<String, FactsError>)>>,
    save: Save<'_>,
    progress: &dyn Progress,
) -> Report {
    let mut counter = Counter::start(progress, text!("CSR に署名しました", "CSRs signed"), calls.len());
    let mut answers = stream::iter(calls).buffer_unordered(AT_ONCE);
    while let Some((place, answer)) = answers.next().await {
        let line = &mut lines[place];
        let is_unreachable = answer.as_ref().is_err_and(FactsError::is_offline);
        (line.status, line.detail) = match answer.map(|pem| save(Input { name: file_of(line), bytes: pem.into() })) {
            Ok(Ok(())) => (Status::Done, line.detail.clone()),
            Ok(Err(reason)) => (Status::Failed, Text::new("ファイルを保存できません。", reason)),
            Err(error) if error.kind() == ErrorKind::Unknown => (Status::Unknown, error.text()),
            Err(error) => (Status::Failed, error.text()),
        };
        counter.add(1);
        if is_unreachable {
            break;
        }
    }
    Report::of(lines)
}

/// Returns the credentials whose keys are ready by the deadline, and those that still wait for theirs.
async fn await_keys(
    sites: &Sites,
    mut waiting: Vec<CredentialId>,
) -> Result<(Vec<Fact<HolderRow>>, BTreeSet<CredentialId>), FactsError> {
    let (until, mut ready) = (Instant::now() + KEYS_DEADLINE, Vec::new());
    loop {
        let keys: Vec<Lookup> = waiting.drain(..).map(Lookup::Credential).collect();
        for row in sites.look_up(&keys).await?.into_iter().flatten() {
            if row.state == CredentialState::Generating {
                waiting.push(row.credential);
            } else {
                ready.push(row);
            }
        }
        if waiting.is_empty() || Instant::now() >= until {
            return Ok((ready, BTreeSet::from_iter(waiting)));
        }
        // A long list is asked about less often.
        tokio::time::sleep((KEYS_PAUSE * waiting.len().div_ceil(LOOKUP_KEYS_MAX) as u32).min(KEYS_DEADLINE)).await;
    }
}

async fn fetch(
    sites: &Sites,
    place: usize,
    id: CredentialId,
    key: Option<Result<CheckedKey, FactsError>>,
) -> (usize, Result<String, FactsError>) {
    let answer = match key {
        Some(Ok(key)) => sites.csr_for(&key).await,
        Some(Err(error)) => Err(error),
        None => sites.csr_of(id).await,
    };
    (place, answer.map(|answer| answer.pem))
}

/// A holder's identifier has no path separator. A leading dot would hide the file from the next run.
fn file_of(line: &Line) -> String {
    if line.id.starts_with('.') { format!("_{}.csr", line.id) } else { format!("{}.csr", line.id) }
}
