//! The licence register against the cluster's holders.

use futures::future::join_all;
use warifu_application::{
    CHECKS_MAX, Dossier, Licence, LicenceFinding, LicencePage, LicenceRow, LicenceVerdict, name_forms,
};
use warifu_core::directory::fold;
use warifu_facts::Fact;
use warifu_facts::applications::has_licence;
use warifu_facts::directory::{CredentialRef, HolderRow, Search, find};
use warifu_protocol::Blob;
use warifu_protocol::wire::CredentialState::{Active, Certified, Suspended};

use crate::error::Failure;
use crate::register::{Entry, Register};
use crate::service::Registrar;

/// Holders of one page, with a register file.
const PAGE_HOLDERS: u16 = 500;

/// A finding with its line of the register file, or `None` for a confirmed licence.
type Found = Option<(LicenceFinding, Option<u32>)>;

/// Compares one page of the certified holders whom officers have not stopped.
pub(crate) async fn page(registrar: &Registrar, after: Option<Blob>) -> Result<LicencePage, Failure> {
    let (rows, compared, next) = compare_page(registrar, after, is_unstopped).await?;
    Ok(LicencePage { rows, compared, next: next.map(|next| hex::encode(next.as_slice())) })
}

pub(crate) const fn is_unstopped(row: &HolderRow) -> bool {
    !row.suspended_by_order && matches!(row.state, Certified | Active | Suspended)
}

/// Compares the chosen holders of one page. Returns the findings, the number of holders, and the next page.
pub(crate) async fn compare_page(
    registrar: &Registrar,
    after: Option<Blob>,
    is_chosen: fn(&HolderRow) -> bool,
) -> Result<(Vec<LicenceRow>, usize, Option<Blob>), Failure> {
    let register = registrar.licences.register().map_err(Failure::Unavailable)?;
    let search = Search { states: vec![Certified, Active, Suspended], ..Search::default() };
    let limit = if register.is_some() { PAGE_HOLDERS } else { CHECKS_MAX as u16 };
    let mut found = find(registrar.sites.client(), &search, after, limit).await?;
    // The coordinator could give a withdrawn doctor's credential another holder's name.
    let signed = registrar.sites.by_id(&Vec::from_iter(found.holders.iter().map(|row| row.credential))).await?;
    found.holders = signed.into_values().map(Fact::into_inner).collect();
    found.holders.retain(is_chosen);
    let latest_applications = registrar.store(|store| {
        let latest = |row: &HolderRow| Ok(store.done_for(row.credential)?.into_iter().next());
        found.holders.iter().map(latest).collect::<Result<Vec<_>, Failure>>()
    })?;
    let mut rows = Vec::new();
    for part in Vec::from_iter(found.holders.iter().zip(&latest_applications)).chunks(CHECKS_MAX) {
        let compared = part.iter().map(|(row, done)| compare(registrar, register.as_deref(), row, done.as_ref()));
        for (&(holder, _), found) in part.iter().zip(join_all(compared).await) {
            rows.extend(found?.map(|(finding, line)| LicenceRow { holder: holder.clone(), finding, line }));
        }
    }
    Ok((rows, found.holders.len(), found.next))
}

async fn compare(
    registrar: &Registrar,
    register: Option<&Register>,
    row: &HolderRow,
    done: Option<&Dossier>,
) -> Result<Found, Failure> {
    let Some(register) = register else {
        let Some(done) = done else { return Ok(Some((LicenceFinding::Unchecked, None))) };
        return Ok(match registrar.licences.ask(&done.application, done.birth_date()).await.verdict {
            LicenceVerdict::Match => None,
            LicenceVerdict::Withdrawn => Some((LicenceFinding::Withdrawn, None)),
            LicenceVerdict::Unknown | LicenceVerdict::AnotherPerson => Some((LicenceFinding::Absent, None)),
            LicenceVerdict::Unclear => Some((LicenceFinding::Unchecked, None)),
        });
    };
    let own = Licence::of_holder(&done.map_or_else(|| row.holder.clone(), |done| done.application.holder()));
    if let Some((licence, number)) = own {
        return Ok(judge(register.get(licence, &number).as_slice(), row, done));
    }
    let (number, mut entries) = (row.subject.serial_number().parse().ok(), Vec::new());
    for entry in Licence::ALL.map(|licence| register.get(licence, number.as_ref()?)).into_iter().flatten() {
        // Only her certificate tells which licence the desk enrolled her for. It is fetched where that matters.
        if entry.is_withdrawn {
            let row = registrar.sites.credential(&CredentialRef::Credential(row.credential)).await?;
            if has_licence(&registrar.sites, &row, entry.licence).await? == Some(false) {
                continue;
            }
        }
        entries.push(entry);
    }
    Ok(judge(&entries, row, None))
}

/// Judges the lines with a holder's number. A line is hers by the birth date in her application, or else by her name.
pub(crate) fn judge(entries: &[&Entry], row: &HolderRow, done: Option<&Dossier>) -> Found {
    let is_hers = |entry: &Entry| match done.and_then(Dossier::birth_date) {
        Some(born) => Some(born == entry.birth_date),
        None => row
            .kanji
            .as_ref()
            .map(|name| name_forms(&fold(name)).iter().any(|form| name_forms(&fold(&entry.name)).contains(form))),
    };
    if let Some(entry) = entries.iter().filter(|entry| entry.is_withdrawn).max_by_key(|entry| is_hers(entry)) {
        let finding =
            if is_hers(entry) == Some(true) { LicenceFinding::Withdrawn } else { LicenceFinding::NumberWithdrawn };
        return Some((finding, Some(entry.line)));
    }
    match entries.iter().map(|entry| is_hers(entry)).max() {
        Some(Some(true)) => None,
        Some(None) => Some((LicenceFinding::Unchecked, None)),
        Some(Some(false)) | None => Some((LicenceFinding::Absent, None)),
    }
}
