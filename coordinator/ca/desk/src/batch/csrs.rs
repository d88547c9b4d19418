//! Certificate signing requests (CSRs) for many holders. They need no officer.

use std::collections::BTreeMap;
use std::path::Path;
use std::time::{Duration, Instant};

use futures::future::{BoxFuture, FutureExt as _};
use futures::stream::{self, StreamExt as _};
use warifu_api::CsrAnswer;
use warifu_client::error::ErrorKind;
use warifu_pages::{Explain as _, Text, text};
use warifu_protocol::CredentialId;
use warifu_protocol::der_or_pem;
use warifu_protocol::directory::{LOOKUP_KEYS_MAX, Lookup};
use warifu_protocol::wire::CredentialState;

use super::error::BatchError;
use super::input::Input;
use super::line::{Line, Report, Status};
use super::reason::Reason;
use super::selection::Holders;
use crate::Progress;
use crate::facts::{FactsError, Sites, is_csr_of, is_next_csr_of};
use crate::orders::AT_ONCE;
use crate::progress::Counter;
use crate::renewal::KeyNote;

/// The time for which a batch waits for keys that the nodes are still generating.
const KEYS_DEADLINE: Duration = Duration::from_secs(60);
const KEYS_PAUSE: Duration = Duration::from_millis(500);

/// Stores a file, or gives the reason why it cannot.
type Save<'a> = &'a (dyn Fn(Input) -> Result<(), String> + Sync);

/// The calls for CSRs, which begin when they are awaited.
type Requests<'a> = BTreeMap<CredentialId, BoxFuture<'a, Result<CsrAnswer, FactsError>>>;

/// The key of a holder that a CSR is for.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum CsrKey {
    Present,
    Next,
}

/// Decides which holders need a CSR. `existing` has the files that an earlier run may have written.
pub async fn plan_csrs(
    sites: &Sites,
    holders: Holders,
    key: CsrKey,
    existing: &[Input],
) -> Result<Vec<Line>, BatchError> {
    let ((selected, _), existing) = (holders.select_keys(sites).await?, by_name(existing));
    let mut lines = Vec::new();
    for (mut line, row) in selected {
        match (row, key) {
            (None, _) => {}
            (Some(row), CsrKey::Present) => {
                if row.keys.next.is_some() {
                    line.warn(&KeyNote::KeepsPresentKey);
                }
                plan_file(&mut line, &existing, |der| is_csr_of(der, &row.holder));
                if let state @ (CredentialState::Revoked | CredentialState::Destroyed) = row.holder.state {
                    line.refuse(&Reason::State { state });
                }
            }
            (Some(row), CsrKey::Next) if row.keys.next.is_some() => {
                plan_file(&mut line, &existing, |der| is_next_csr_of(der, &row));
            }
            (Some(row), CsrKey::Next) => {
                plan_file(&mut line, &existing, |der| is_csr_of(der, &row.holder));
                // The key of an earlier run's CSR may have become the key in use.
                if line.status != Status::AlreadyDone || row.keys.former.is_empty() {
                    line.refuse(&Reason::NoNextKey);
                }
            }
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
    key: CsrKey,
    save: Save<'_>,
    progress: &dyn Progress,
) -> Result<Report, BatchError> {
    let planned =
        lines.iter().filter(|line| line.status == Status::Planned).filter_map(|line| line.credential).collect();
    let mut requests = match key {
        CsrKey::Present => present_requests(sites, planned).await?,
        CsrKey::Next => next_requests(sites, planned).await?,
    };
    let mut calls = Vec::new();
    for (place, line) in lines.iter_mut().enumerate().filter(|(_, line)| line.status == Status::Planned) {
        line.status = Status::NotSent;
        match line.credential.and_then(|credential| requests.remove(&credential)) {
            Some(request) => calls.push(request.map(move |answer| (place, answer.map(|answer| answer.pem)))),
            None => line.detail = Reason::KeyNotReady.text(),
        }
    }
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
    Ok(Report::of(lines))
}

/// Returns the requests for the keys that are ready by the deadline.
async fn present_requests(sites: &Sites, mut waiting: Vec<CredentialId>) -> Result<Requests<'_>, FactsError> {
    // A credential that the sites no longer show keeps this request, whose failure says so.
    let mut requests = Requests::from_iter(waiting.iter().map(|id| (*id, sites.csr_of(*id).boxed())));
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
            break;
        }
        // A long list is asked about less often.
        tokio::time::sleep((KEYS_PAUSE * waiting.len().div_ceil(LOOKUP_KEYS_MAX) as u32).min(KEYS_DEADLINE)).await;
    }
    for id in &waiting {
        requests.remove(id);
    }
    for (row, key) in ready.iter().zip(sites.check_origins(&ready).await?) {
        requests.insert(row.credential, async move { sites.csr_for(&key?).await }.boxed());
    }
    Ok(requests)
}

/// Returns the requests for the next keys that have left the queue. It does not wait for that, which can take days.
async fn next_requests(sites: &Sites, credentials: Vec<CredentialId>) -> Result<Requests<'_>, FactsError> {
    let mut rows = sites.keys(&credentials).await?;
    rows.retain(|_, row| row.keys.next.is_none_or(|next| next.generated.is_some()));
    Ok(rows.into_iter().map(|(id, row)| (id, async move { sites.next_csr(&row).await }.boxed())).collect())
}

/// A holder's identifier has no path separator. A leading dot would hide the file from the next run.
fn file_of(line: &Line) -> String {
    if line.id.starts_with('.') { format!("_{}.csr", line.id) } else { format!("{}.csr", line.id) }
}
