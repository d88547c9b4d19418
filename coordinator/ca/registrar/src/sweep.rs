//! The licence register against the cluster's holders.

use futures::future::join_all;
use warifu_application::{
    CHECKS_MAX, Dossier, Licence, LicenceFinding, LicencePage, LicenceRow, LicenceVerdict, Listed, name_forms,
};
use warifu_core::directory::fold;
use warifu_facts::Fact;
use warifu_facts::applications::has_licence;
use warifu_facts::directory::{CredentialRef, HolderRow, Search, find};
use warifu_protocol::Blob;
use warifu_protocol::directory::PAGE_ROWS_MAX;
use warifu_protocol::wire::CredentialState::{Active, Certified, Suspended};

use crate::error::Failure;
use crate::register::{Entry, Register};
use crate::service::Registrar;

/// A finding with its line of the register file, or `None` for a confirmed licence.
type Found = Option<(LicenceFinding, Option<u32>)>;

/// Compares one page of the certified holders whom officers have not stopped.
pub(crate) async fn page(registrar: &Registrar, after: Option<Blob>, listed: Listed) -> Result<LicencePage, Failure> {
    let (judged, next) = compare_page(registrar, after, listed).await?;
    let mut page = LicencePage { next: next.map(|next| hex::encode(next.as_slice())), ..LicencePage::default() };
    for (holder, found) in judged.into_iter().filter(|(row, _)| is_unstopped(row)) {
        page.compared += 1;
        match found {
            Some((finding, line)) if listed.has(finding) => page.rows.push(LicenceRow { holder, finding, line }),
            Some((LicenceFinding::Unchecked, _)) => page.unlisted_unchecked += 1,
            Some(_) => page.unlisted_absent += 1,
            None => {}
        }
    }
    Ok(page)
}

pub(crate) const fn is_unstopped(row: &HolderRow) -> bool {
    !row.suspended_by_order && matches!(row.state, Certified | Active | Suspended)
}

/// Compares the holders of one page, and returns them with the next page. The sites have signed each row whose finding is
/// `listed`. The others are a coordinator's word: a false one can only hide a holder, as leaving her out does.
pub(crate) async fn compare_page(
    registrar: &Registrar,
    after: Option<Blob>,
    listed: Listed,
) -> Result<(Vec<(HolderRow, Found)>, Option<Blob>), Failure> {
    let register = registrar.licences.register().map_err(Failure::Unavailable)?;
    let search = Search { states: vec![Certified, Active, Suspended], ..Search::default() };
    let limit = if register.is_some() { PAGE_ROWS_MAX } else { CHECKS_MAX as u16 };
    let page = find(registrar.sites.client(), &search, after, limit).await?;
    let mut judged = compare_each(registrar, register.as_deref(), page.holders).await?;
    // The coordinator could give a withdrawn doctor's credential another holder's name, or show her as stopped.
    let is_listed = |found: &Found| found.is_some_and(|(finding, _)| listed.has(finding));
    let wanted = Vec::from_iter(judged.iter().filter(|(_, found)| is_listed(found)).map(|(row, _)| row.credential));
    if wanted.is_empty() {
        // In an outage, the page may come from a single site that is far behind. It cannot show that nobody is withdrawn.
        registrar.sites.applied_roster().await?;
    }
    let (mut signed, mut corrected) = (registrar.sites.by_id(&wanted).await?, Vec::new());
    judged.retain(|(row, found)| {
        if !is_listed(found) {
            return true;
        }
        let true_row = signed.remove(&row.credential).map(Fact::into_inner);
        let is_true = true_row.as_ref() == Some(row);
        corrected.extend(true_row.filter(|_| !is_true));
        is_true
    });
    judged.extend(compare_each(registrar, register.as_deref(), corrected).await?);
    Ok((judged, page.next))
}

async fn compare_each(
    registrar: &Registrar,
    register: Option<&Register>,
    rows: Vec<HolderRow>,
) -> Result<Vec<(HolderRow, Found)>, Failure> {
    let latest_applications = registrar.store(|store| {
        let latest = |row: &HolderRow| Ok(store.done_for(row.credential)?.into_iter().next().map(Box::new));
        rows.iter().map(latest).collect::<Result<Vec<_>, Failure>>()
    })?;
    let mut findings = Vec::with_capacity(rows.len());
    for (rows, applications) in rows.chunks(CHECKS_MAX).zip(latest_applications.chunks(CHECKS_MAX)) {
        let compared =
            rows.iter().zip(applications).map(|(row, done)| compare(registrar, register, row, done.as_deref()));
        for found in join_all(compared).await {
            findings.push(found?);
        }
    }
    Ok(rows.into_iter().zip(findings).collect())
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
        None => row.kanji.as_ref().map(|name| {
            let listed = name_forms(&fold(&entry.name));
            name_forms(&fold(name)).iter().any(|form| listed.contains(form))
        }),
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
