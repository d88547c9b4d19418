//! The certificates that their CA revoked by a CRL in the period.

use std::collections::{BTreeMap, BTreeSet};

use warifu_pages::text;
use warifu_pki::{Certificate, CertificateSerial, Crl};
use warifu_protocol::audit_query::KeyHistory;
use warifu_protocol::wire::CrlDetails;
use warifu_protocol::{AuditEvent, CertificateHash, CredentialId, UnixMillis};
use warifu_report::facts::{Holder, Listing};

use super::endings::signatures_since;
use super::reader::Reader;
use super::sample::certificates;
use crate::audit::{AuditError, FoundEntry};

/// A certificate's issuer and serial number.
type Serial = (String, CertificateSerial);

pub(super) fn serial_of(certificate: &Certificate) -> Serial {
    (certificate.issuer().to_string(), *certificate.serial())
}

/// `installed` has each key's latest certificate.
pub(super) async fn read(
    reader: &Reader<'_>,
    histories: Vec<&KeyHistory>,
    installed: &BTreeMap<CredentialId, (CertificateHash, Serial)>,
    crls: &[CrlDetails],
) -> Result<Vec<Listing>, AuditError> {
    let (mut listings, mut dates) = (Vec::new(), BTreeMap::new());
    let issuers = BTreeSet::from_iter(installed.values().map(|(_, (issuer, _))| issuer));
    for CrlDetails { hash, view, .. } in crls.iter().filter(|crl| issuers.contains(&crl.view.issuer)) {
        match reader.auditor.crl(*hash).await?.and_then(|der| Crl::parse(&der).ok()) {
            Some(crl) => dates.extend(crl.revoked().map(|entry| ((view.issuer.clone(), entry.serial), entry.since))),
            None => {
                reader.note(None, text!("認証局の CRL を読み取れなかった。", "no site has returned a CA's active CRL"))
            }
        }
    }
    for KeyHistory { credential, holder, name, listed, .. } in histories {
        let holder = Holder { credential: Some(*credential), id: Some(holder.clone()), name: Some(name.clone()) };
        let mut add = |certificate, at, revoked_at| {
            listings.push(Listing { holder: holder.clone(), certificate, at, revoked_at, later_documents: 0 })
        };
        let latest = installed.get(credential).map(|(hash, serial)| (*hash, dates.get(serial).copied()));
        for (certificate, at) in listed.clone() {
            let revoked_at = match latest {
                Some((hash, revoked_at)) if hash == certificate => revoked_at,
                _ if at < reader.period.from => continue,
                _ => {
                    let all = BTreeMap::from_iter(certificates(reader, *credential).await?);
                    all.get(&certificate).and_then(|one| dates.get(&serial_of(one)).copied())
                }
            };
            if reader.period.contains(at) {
                add(certificate, Some(at), revoked_at);
            }
        }
        // The history has nothing about a CRL that came after the order which ended the key.
        if let Some((certificate, Some(date))) = latest
            && reader.period.contains(date)
            && listed.iter().all(|(hash, _)| *hash != certificate)
        {
            add(certificate, None, Some(date));
        }
    }
    listings.sort_by_key(|listing| listing.revoked_at);
    let first = listings.iter().rev().filter_map(|listing| listing.holder.credential.zip(listing.revoked_at)).collect();
    let signed = signatures_since(reader, &first).await?;
    for listing in &mut listings {
        let found = listing.holder.credential.and_then(|credential| signed.get(&credential));
        listing.later_documents =
            found.zip(listing.revoked_at).map_or(0, |(found, from)| documents(found, listing.certificate, from));
    }
    Ok(listings)
}

fn documents(found: &[FoundEntry], under: CertificateHash, from: UnixMillis) -> u64 {
    let rendered = found.iter().filter_map(|found| match found.entry.event {
        AuditEvent::DocumentShare { certificate, rendered, .. } if certificate == under && found.entry.at >= from => {
            Some(rendered)
        }
        _ => None,
    });
    BTreeSet::from_iter(rendered).len() as u64
}
