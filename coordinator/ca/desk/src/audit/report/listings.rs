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
use super::scope::Members;
use crate::audit::{AuditError, FoundEntry};

/// A certificate's issuer and serial number.
type Serial = (String, CertificateSerial);

fn serial_of(certificate: &Certificate) -> Serial {
    (certificate.issuer().to_string(), *certificate.serial())
}

/// What an active CRL says of a certificate.
#[derive(Clone, Copy)]
pub(super) struct Revoked {
    since: UnixMillis,
    is_compromised: bool,
}

/// The certificates that the registry has.
#[derive(Default)]
pub(super) struct Registered {
    /// Those of the keys in use.
    installed: BTreeMap<CredentialId, (CertificateHash, Serial)>,
    /// The listed ones of former keys, with the times of their switches.
    former: BTreeMap<CertificateHash, (Serial, UnixMillis)>,
    /// Each issuer's name as text, which costs as much to write as a certificate does to parse.
    issuers: BTreeMap<Vec<u8>, String>,
}

impl Registered {
    /// Adds a credential's certificates.
    pub(super) fn add(&mut self, view: &CredentialView, in_use: Option<&Certificate>, keys: &CredentialKeys) {
        for former in keys.former.iter().filter(|former| former.listed_at.is_some()) {
            if let Ok(certificate) = Certificate::parse(former.certificate.as_slice()) {
                self.former.insert(certificate.hash(), (serial_of(&certificate), former.switched_at));
            }
        }
        let Some(certificate) = in_use else { return };
        let issuer = certificate.issuer();
        let name = self.issuers.entry(issuer.der().to_vec()).or_insert_with(|| issuer.to_string());
        self.installed.insert(view.credential, (certificate.hash(), (name.clone(), *certificate.serial())));
    }
}

/// Returns the dates of revocation in the active CRLs of holders' CAs, and takes what those revoke out of `owed`.
pub(super) async fn dates(
    reader: &Reader<'_>,
    Registered { installed, former, .. }: &Registered,
    crls: &[CrlDetails],
    owed: &mut Vec<OwedRevocation>,
) -> Result<BTreeMap<Serial, Revoked>, AuditError> {
    let mut dates = BTreeMap::new();
    let mut issuers = BTreeSet::from_iter(installed.values().map(|(_, (issuer, _))| issuer));
    issuers.extend(former.values().map(|((issuer, _), _)| issuer));
    for CrlDetails { hash, view, .. } in crls.iter().filter(|crl| issuers.contains(&crl.view.issuer)) {
        let Some(crl) = reader.auditor.crl_or_answer(*hash).await?.and_then(|der| Crl::parse(&der).ok()) else {
            reader.note(None, text!("認証局の CRL を読み取れなかった。", "no site has returned a CA's active CRL"));
            continue;
        };
        for entry in crl.revoked() {
            let revoked = Revoked { since: entry.since, is_compromised: entry.effect == RevocationEffect::Compromise };
            dates.insert((view.issuer.clone(), entry.serial), revoked);
        }
        let lasting = crl.revoked().filter(|entry| entry.effect != RevocationEffect::Hold);
        let revoked = BTreeSet::from_iter(lasting.map(|entry| hex::encode(entry.serial.as_bytes())));
        owed.retain(|one| one.issuer != view.issuer || !revoked.contains(&one.serial));
    }
    Ok(dates)
}

pub(super) async fn read(
    reader: &Reader<'_>,
    members: &Members<'_>,
    histories: Vec<&KeyHistory>,
    Registered { installed, former, .. }: &Registered,
    dates: &BTreeMap<Serial, Revoked>,
) -> Result<Vec<Listing>, AuditError> {
    let (mut listings, mut compromised) = (Vec::new(), BTreeSet::new());
    for KeyHistory { credential, holder, name, listed, .. } in histories {
        let holder = Holder { credential: Some(*credential), id: Some(holder.clone()), name: Some(name.clone()) };
        let mut hers = Vec::new();
        let mut add = |certificate, at, revoked: Option<Revoked>| {
            compromised.extend(revoked.filter(|revoked| revoked.is_compromised).map(|_| certificate));
            let revoked_at = revoked.map(|revoked| revoked.since);
            hers.push(Listing { holder: holder.clone(), certificate, at, revoked_at, later_documents: 0 })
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
            && reader.period.contains(date.since)
            && listed.iter().all(|(hash, _)| *hash != certificate)
        {
            add(certificate, None, Some(date));
        }
        for listing in hers {
            if members.has_certificate(reader, *credential, listing.certificate).await? {
                listings.push(listing);
            }
        }
    }
    listings.sort_by_key(|listing| listing.revoked_at);
    let first = listings.iter().rev().filter_map(|listing| listing.holder.credential.zip(listing.revoked_at)).collect();
    let signed = signatures_since(reader, &first).await?;
    for listing in &mut listings {
        let Some((credential, from)) = listing.holder.credential.zip(listing.revoked_at) else { continue };
        let Some(found) = signed.get(&credential) else { continue };
        let mut under = BTreeSet::from([listing.certificate]);
        if compromised.contains(&listing.certificate) {
            under.extend(of_same_key(&certificates(reader, credential).await?, listing.certificate));
        }
        listing.later_documents = documents(found, &under, from);
    }
    Ok(listings)
}

/// A compromise is the key's, so a later certificate for that key excuses no signature.
fn of_same_key(all: &BTreeMap<CertificateHash, Certificate>, listed: CertificateHash) -> Vec<CertificateHash> {
    let key = all.get(&listed).map(Certificate::spki_hash);
    all.iter().filter(|(_, other)| Some(other.spki_hash()) == key).map(|(hash, _)| *hash).collect()
}

fn documents(found: &[FoundEntry], under: &BTreeSet<CertificateHash>, from: UnixMillis) -> u64 {
    let rendered = found.iter().filter(|found| found.entry.at >= from).filter_map(|found| match found.entry.event {
        AuditEvent::DocumentShare { certificate, rendered, .. } if under.contains(&certificate) => Some(rendered),
        _ => None,
    });
    BTreeSet::from_iter(rendered).len() as u64
}

#[cfg(test)]
mod tests {
    use warifu_protocol::{AnchorKind, SubjectFields};
    use warifu_testkit::Ca;

    use super::*;

    #[test]
    fn compromise_covers_exactly_certificates_of_its_key() {
        let ca = Ca::new(AnchorKind::HpkiSigning, "CA");
        let subject = SubjectFields::new("JP", None, "Hanako Iryo", "1").expect("a subject");
        let certificates = [(1, 1), (2, 1), (3, 2)].map(|(serial, key)| {
            let key = warifu_testkit::trial_key_pair(key);
            let der = ca.certify(serial, rcgen::PublicKeyData::der_bytes(&key), &subject, "Medical Doctor", |_| {});
            Certificate::parse(der.as_slice()).expect("a certificate")
        });
        let [listed, again, _] = certificates.each_ref().map(Certificate::hash);
        let all = BTreeMap::from(certificates.map(|certificate| (certificate.hash(), certificate)));
        assert_eq!(BTreeSet::from_iter(of_same_key(&all, listed)), [listed, again].into());
    }
}
