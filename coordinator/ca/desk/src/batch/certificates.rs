//! Certificates from the CA, matched to their credentials by key.

use std::collections::BTreeMap;

use warifu_client::clock::now;
use warifu_client::error::chain;
use warifu_client::files::parse_certificates;
use warifu_pages::{Detail, Explain as _, Text, text};
use warifu_pki::{Certificate, PathError, SigningCertificateError, TrustAnchor, check_signing_certificate};
use warifu_protocol::directory::{HolderRow, Lookup};
use warifu_protocol::key_directory::KeysRow;
use warifu_protocol::wire::CredentialState;
use warifu_protocol::{AnchorKind, Blob, CertificateHash, CredentialId, OrderCommand, Sha256};
use warifu_report::japan_time;

use super::draft::{Changes, Draft};
use super::error::BatchError;
use super::input::Input;
use super::licences::InstalledRoles;
use super::line::Line;
use super::reason::{Mention, Reason};
use crate::facts::{Sites, key_id};
use crate::renewal::{KeyNote, installation};

/// The CAs that a certificate may chain to.
pub(super) struct Issuers {
    pub(super) anchors: Vec<TrustAnchor>,
    pub(super) intermediates: Vec<Certificate>,
}

pub(super) async fn plan(
    draft: &mut Draft<'_>,
    sites: &Sites,
    files: &[Input],
    intermediates: &[Blob],
    change_licence: bool,
) -> Result<(), BatchError> {
    let mut authorities: Vec<Certificate> =
        intermediates.iter().filter_map(|der| Certificate::parse(der.as_slice()).ok()).collect();
    let mut found: Vec<(Line, Result<Certificate, Reason>)> = Vec::new();
    for Input { name, bytes } in files {
        match parse_certificates(bytes) {
            Err(reason) => found.push((Line::of(name), Err(Reason::NoCertificate { reason: Detail(reason) }))),
            Ok(all) => {
                let (of_cas, of_holders): (Vec<_>, Vec<_>) = all.into_iter().partition(Certificate::is_ca);
                authorities.extend(of_cas);
                found.extend(of_holders.into_iter().map(|certificate| (Line::of(name), Ok(certificate))));
            }
        }
    }
    if found.is_empty() {
        let name = files.first().map(|file| file.name.clone()).unwrap_or_default();
        return Err(BatchError::Empty { name, what: "certificate of a holder".to_owned() });
    }
    let pinned = draft.desk.cluster.anchors.iter().filter(|entry| entry.kind == AnchorKind::HpkiSigning);
    let anchors = TrustAnchor::usable(pinned);
    // Every file may carry the whole chain.
    authorities.retain(|authority| anchors.iter().all(|anchor| anchor.certificate != *authority));
    authorities.sort_by_key(Certificate::hash);
    authorities.dedup();
    let issuers = Issuers { anchors, intermediates: authorities };

    let ids: Vec<Option<Sha256>> = found.iter().map(|(_, one)| key_id(one.as_ref().ok()?.key())).collect();
    let keys: Vec<Lookup> = ids.iter().flatten().copied().map(Lookup::Key).collect();
    let rows = sites.look_up(&keys).await?;
    let renewing = rows.iter().zip(ids.iter().flatten()).filter_map(|(rows, id)| {
        rows.last().filter(|row| row.key.is_some_and(|in_use| in_use != *id)).map(|row| row.credential)
    });
    let renewing = Vec::from_iter(renewing);
    let other_keys = sites.keys(&renewing).await?;
    let hashes = found.iter().zip(&ids).filter_map(|((_, one), id)| id.and(one.as_ref().ok()).map(Certificate::hash));
    let replaced = Vec::from_iter(rows.iter().zip(hashes).filter_map(|(rows, new)| {
        rows.last().filter(|row| row.certificate.is_some_and(|old| old != new)).map(|row| row.credential)
    }));
    let installed = InstalledRoles::fetch(sites, &replaced).await;
    let renewed_keys = sites.keys(&replaced).await?;
    let has_next_key = |row: &HolderRow| renewed_keys.get(&row.credential).is_some_and(|one| one.keys.next.is_some());
    let mut rows = rows.into_iter();
    let mut first: BTreeMap<CredentialId, (Mention, CertificateHash)> = BTreeMap::new();
    for ((mut line, certificate), id) in found.into_iter().zip(ids) {
        let row = id.and_then(|_| rows.next()?.pop());
        let changes = certificate.and_then(|certificate| {
            let ends = japan_time(certificate.not_after());
            line.action = text!("証明書を登録（{ends} まで有効）", "install the certificate, valid until {ends} JST");
            line.name = certificate.subject().common_name().unwrap_or_default().to_owned();
            let row = row.ok_or(Reason::KeyUnknown)?;
            line.identify(&row);
            let changes = if row.key.is_none() || row.key == id {
                changes(draft, &certificate, &row, &issuers)?
            } else {
                let keys = other_keys.get(&row.credential).ok_or(Reason::KeyUnknown)?;
                let changes = switch(draft, &certificate, keys, &issuers)?;
                line.action = text!(
                    "次の鍵に切り替え（証明書は {ends} まで有効）",
                    "SWITCH to the next key, certified until {ends} JST"
                );
                changes
            };
            let Some(order) = &changes.order else { return Ok(changes) };
            match installed.change(&row, &certificate) {
                Some(note) if change_licence => line.warn(&note),
                Some(note) => return Err(Reason::Licence { refusal: note.refusal() }),
                None => {}
            }
            if row.key == id && has_next_key(&row) {
                line.warn(&KeyNote::KeepsPresentKey);
            }
            let command = &order.0.body.command;
            for note in
                KeyNote::of_order(command, &other_keys).into_iter().chain(KeyNote::of_same_key(command, |_| Some(&row)))
            {
                if note.is_warning() || note == KeyNote::NotBackedUp {
                    line.warn(&note);
                }
            }
            match first.get(&row.credential) {
                Some((earlier, hash)) if *hash == certificate.hash() => {
                    line.detail = Reason::Repeats { earlier: earlier.clone() }.text();
                    Ok(Changes::default())
                }
                Some((earlier, _)) => Err(Reason::SecondCertificate { earlier: earlier.clone() }),
                None => {
                    first.insert(row.credential, (line.mention(), certificate.hash()));
                    Ok(changes)
                }
            }
        });
        draft.add(line, changes);
    }
    Ok(())
}

pub(super) fn changes(
    draft: &Draft<'_>,
    certificate: &Certificate,
    row: &HolderRow,
    issuers: &Issuers,
) -> Result<Changes, Reason> {
    if row.certificate == Some(certificate.hash()) {
        return Ok(Changes::default());
    }
    if matches!(row.state, CredentialState::Generating | CredentialState::Revoked | CredentialState::Destroyed) {
        return Err(Reason::State { state: row.state });
    }
    // Running last year's directory again must not undo a renewal.
    if let Some(ends) = row.certificate_ends.filter(|ends| *ends > certificate.not_after()) {
        return Err(Reason::EndsSooner { ends: japan_time(ends) });
    }
    let command = OrderCommand::InstallCertificate {
        credential: row.credential,
        certificate: certificate.der().into(),
        intermediates: check_path(certificate, row, issuers)?,
    };
    Ok(Changes { order: Some(draft.desk.draft(command, row.version).for_row(row)), ..Changes::default() })
}

/// As [`changes`], for a certificate that is not for the key in use.
fn switch(draft: &Draft<'_>, certificate: &Certificate, keys: &KeysRow, issuers: &Issuers) -> Result<Changes, Reason> {
    let row = &keys.holder;
    if matches!(row.state, CredentialState::Revoked | CredentialState::Destroyed) {
        return Err(Reason::State { state: row.state });
    }
    let intermediates = check_path(certificate, row, issuers)?;
    let command = installation(keys, certificate, intermediates).map_err(|fault| Reason::Renewal { fault })?;
    Ok(Changes { order: Some(draft.desk.draft(command, row.version).for_row(row)), ..Changes::default() })
}

/// Checks a certificate as the nodes do, and returns the intermediate CAs of its path.
fn check_path(certificate: &Certificate, row: &HolderRow, issuers: &Issuers) -> Result<Vec<Blob>, Reason> {
    let is_issuer = |authority: &&Certificate| authority.subject() == certificate.issuer();
    let candidates: Vec<Certificate> = issuers.intermediates.iter().filter(is_issuer).cloned().collect();
    let checked =
        check_signing_certificate(certificate, certificate.key(), &row.subject, &candidates, &issuers.anchors, now());
    let checked = checked.map_err(|error| match error {
        SigningCertificateError::OtherSubject => {
            Reason::OtherSubject { named: certificate.subject().to_string(), owner: row.subject.to_string() }
        }
        SigningCertificateError::Path {
            source: PathError::NoAnchor { issuer, .. } | PathError::NoIssuer { issuer, .. },
        } => Reason::IssuerUnknown { issuer },
        error => Reason::Certificate { reason: Text::new(japanese(&error), chain(&error)) },
    })?;
    Ok(checked.path.intermediate().map(|authority| Blob::from(authority.der())).into_iter().collect())
}

const fn japanese(error: &SigningCertificateError) -> &'static str {
    use SigningCertificateError as Error;

    match error {
        Error::KeyKind { .. } | Error::OtherKey => "加入者の鍵と異なります",
        Error::Subject { .. } | Error::OtherSubject => "名義が正しくありません",
        Error::HcRole { .. } | Error::NoHcRole => "資格を示す hcRole が正しくありません",
        Error::Path { source: PathError::Expired { .. } } => "有効期限が過ぎています",
        Error::Path { source: PathError::NotYetValid { .. } } => "有効期間が始まっていません",
        Error::Path { .. } => "用途、ポリシー、発行者の署名のどれかが正しくありません",
    }
}
