//! The certificates that their CA revoked by a CRL in the period.

use std::collections::{BTreeMap, BTreeSet};

use warifu_pages::text;
use warifu_pki::{Certificate, CertificateSerial, Crl, RevocationEffect};
use warifu_protocol::audit_query::KeyHistory;
use warifu_protocol::renewal::CredentialKeys;
use warifu_protocol::wire::{CredentialView, CrlDetails};
use warifu_protocol::{AuditEvent, CertificateHash, CredentialId, UnixMillis};
use warifu_report::facts::{Holder, Listing, OwedRevocation};

use super::endings::signatures_since;
use super::reader::Reader;
use super::sample::certificates;
use crate::audit::{AuditError, FoundEntry};

/// A certificate's issuer and serial number.
type Serial = (String, CertificateSerial);

fn serial_of(certificate: &Certificate) -> Serial {
    (certificate.issuer().to_string(), *certificate.serial())
}

/// The certificates that the registry has.
#[derive(Default)]
pub(super) struct Registered {
    /// Those of the keys in use.
    installed: BTreeMap<CredentialId, (CertificateHash, Serial)>,
    /// The listed ones of former keys, with the times of their switches.
    former: BTreeMap<CertificateHash, (Serial, UnixMillis)>,
}

impl Registered {
    /// Adds a credential's certificates, and returns the hash of the one in use.
    pub(super) fn add(&mut self, view: &CredentialView, keys: &CredentialKeys) -> Option<CertificateHash> {
        for former in keys.former.iter().filter(|former| former.listed_at.is_some()) {
            if let Ok(certificate) = Certificate::parse(former.certificate.as_slice()) {
                self.former.insert(certificate.hash(), (serial_of(&certificate), former.switched_at));
            }
        }
        let certificate = Certificate::parse(view.certificate.as_ref()?.as_slice()).ok()?;
        self.installed.insert(view.credential, (certificate.hash(), serial_of(&certificate)));
        Some(certificate.hash())
    }
}

/// Returns the dates of revocation in the active CRLs of holders' CAs, and takes what those revoke out of `owed`.
pub(super) async fn dates(
    reader: &Reader<'_>,
    Registered { installed, former }: &Registered,
    crls: &[CrlDetails],
    owed: &mut Vec<OwedRevocation>,
) -> Result<BTreeMap<Serial, UnixMillis>, AuditError> {
    let mut dates = BTreeMap::new();
    let mut issuers = BTreeSet::from_iter(installed.values().map(|(_, (issuer, _))| issuer));
    issuers.extend(former.values().map(|((issuer, _), _)| issuer));
    for CrlDetails { hash, view, .. } in crls.iter().filter(|crl| issuers.contains(&crl.view.issuer)) {
        let Some(crl) = reader.auditor.crl(*hash).await?.and_then(|der| Crl::parse(&der).ok()) else {
            reader.note(None, text!("認証局の CRL を読み取れなかった。", "no site has returned a CA's active CRL"));
            continue;
        };
        dates.extend(crl.revoked().map(|entry| ((view.issuer.clone(), entry.serial), entry.since)));
        let lasting = crl.revoked().filter(|entry| entry.effect != RevocationEffect::Hold);
        let revoked = BTreeSet::from_iter(lasting.map(|entry| hex::encode(entry.serial.as_bytes())));
        owed.retain(|one| one.issuer != view.issuer || !revoked.contains(&one.serial));
    }
    Ok(dates)
}

pub(super) async fn read(
    reader: &Reader<'_>,
    histories: Vec<&KeyHistory>,
    Registered { installed, former }: &Registered,
    dates: &BTreeMap<Serial, UnixMillis>,
) -> Result<Vec<Listing>, AuditError> {
    let mut listings = Vec::new();
    for KeyHistory { credential, holder, name, listed, .. } in histories {
        let holder = Holder { credential: Some(*credential), id: Some(holder.clone()), name: Some(name.clone()) };
        let mut add = |certificate, at, revoked_at| {
            listings.push(Listing { holder: holder.clone(), certificate, at, revoked_at, later_documents: 0 })
        };
        let latest = installed.get(credential).map(|(hash, serial)| (*hash, dates.get(serial).copied()));
        for (certificate, at) in listed.clone() {
            let switched = former.get(&certificate);
            let revoked_at = match (latest, switched) {
                (Some((hash, revoked_at)), _) if hash == certificate => revoked_at,
                (_, Some((serial, _))) => dates.get(serial).copied(),
                _ if at < reader.period.from => continue,
                _ => {
                    let all = BTreeMap::from_iter(certificates(reader, *credential).await?);
                    all.get(&certificate).and_then(|one| dates.get(&serial_of(one)).copied())
                }
            };
            if reader.period.contains(at) {
                let has_stopped_key = switched.is_none_or(|(_, switched_at)| at < *switched_at);
                add(certificate, has_stopped_key.then_some(at), revoked_at);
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
