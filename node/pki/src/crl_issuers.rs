//! The CAs whose CRLs a cluster needs. A CA may change its key and keep its name, as JPKI does. Each key then has CRLs of
//! its own, so whatever reports on CRLs counts them by key, and takes the key's name from here.

use std::collections::{BTreeMap, BTreeSet};

use warifu_protocol::limits::CRL_ABANDONED_MILLIS;
use warifu_protocol::{AnchorEntry, AnchorKind, SpkiHash, UnixMillis};

use crate::{Profile, parse_authority};

/// The digits of a key's hash that tell the generations of one CA apart.
const FINGERPRINT_DIGITS: usize = 8;

/// The pinned CAs that need CRLs, and the CAs of the active CRLs.
#[derive(Debug, Default)]
pub struct CrlIssuers {
    names: BTreeMap<SpkiHash, String>,
    /// The pinned keys of the signing CAs, and those of the cards' CAs. A signature needs one of each.
    pub pinned: [BTreeSet<SpkiHash>; 2],
    /// The keys whose name another key carries on, and whose CRLs no login needs: those of cards' CAs that have expired,
    /// and unpinned ones whose CRLs all ended long ago. They are not among [`Self::pinned`].
    pub superseded: BTreeSet<SpkiHash>,
}

/// What is known of one key of a CA.
struct Generation {
    subject: String,
    /// Those of its pinned certificate.
    dates: Option<(UnixMillis, UnixMillis)>,
    /// The time until which it counts as being in use.
    ends: UnixMillis,
}

impl CrlIssuers {
    /// Takes the pinned CAs, and the key, the issuer's name and the nextUpdate of each active CRL.
    pub fn new<'a>(
        anchors: &[AnchorEntry],
        crls: impl IntoIterator<Item = (SpkiHash, &'a str, UnixMillis)>,
        now: UnixMillis,
    ) -> Self {
        let [mut signing, mut cards] = <[BTreeSet<SpkiHash>; 2]>::default();
        let mut found = BTreeMap::<SpkiHash, Generation>::new();
        for anchor in anchors.iter().filter(|anchor| !anchor.kind.is_for_applicants()) {
            // Every node has parsed it before it was pinned.
            let Ok(certificate) = parse_authority(Profile::Current, anchor.certificate.as_slice()) else { continue };
            let (key, ends) = (certificate.spki_hash(), certificate.not_after());
            if anchor.kind == AnchorKind::HpkiSigning { &mut signing } else { &mut cards }.insert(key);
            if found.get(&key).is_none_or(|known| known.ends < ends) {
                let (subject, dates) = (certificate.subject().to_string(), Some((certificate.not_before(), ends)));
                found.insert(key, Generation { subject, dates, ends });
            }
        }
        for (key, subject, next_update) in crls {
            let ends = next_update.plus(CRL_ABANDONED_MILLIS);
            let known =
                found.entry(key).or_insert_with(|| Generation { subject: subject.to_owned(), dates: None, ends });
            if known.dates.is_none() {
                known.ends = known.ends.max(ends);
            }
        }

        let mut by_subject = BTreeMap::<&str, Vec<_>>::new();
        found.iter().for_each(|(key, one)| by_subject.entry(&one.subject).or_default().push((*key, one)));
        let (mut names, mut superseded) = (BTreeMap::new(), BTreeSet::new());
        for generations in by_subject.values() {
            let is_carried_on = generations.iter().any(|(_, one)| now <= one.ends);
            for (key, one) in generations {
                names.insert(*key, if generations.len() == 1 { one.subject.clone() } else { one.full_name(*key) });
                // A holder's certificate may outlast that of her CA.
                if is_carried_on && one.ends < now && !signing.contains(key) {
                    superseded.insert(*key);
                }
            }
        }
        Self { names, pinned: [signing, &cards - &superseded], superseded }
    }

    /// Returns the CA's subject. If several keys share that, it adds this key's fingerprint and dates.
    ///
    /// # Panics
    /// If the key is neither pinned nor that of one of the CRLs.
    #[must_use]
    pub fn name(&self, key: SpkiHash) -> &str {
        &self.names[&key]
    }
}

impl Generation {
    fn full_name(&self, key: SpkiHash) -> String {
        let dates = self.dates.map(|(from, to)| format!(", valid from {from} to {to}")).unwrap_or_default();
        format!("{} (key {:.FINGERPRINT_DIGITS$}{dates})", self.subject, key.to_string())
    }
}
