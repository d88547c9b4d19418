//! The CAs whose CRLs a cluster needs, and the CRLs that count. A CA may change its key and keep its name, as JPKI does.
//! Each key then has CRLs of its own, so whatever reports on CRLs counts them by key, and takes them from here.

use std::collections::{BTreeMap, BTreeSet};

use warifu_protocol::crl_status::{KnownCrl, PinnedCa};
use warifu_protocol::limits::CRL_ABANDONED_MILLIS;
use warifu_protocol::{AnchorEntry, AnchorKind, ClusterRecord, SpkiHash, UnixMillis};

use crate::{Profile, parse_authority};

/// The digits of a key's hash that tell the generations of one CA apart.
const FINGERPRINT_DIGITS: usize = 8;

/// The keys that need CRLs, each with its CRLs.
///
/// A key needs none if it is pinned only for cards that go by OCSP. Nor does a superseded key, whose name a valid key
/// carries on: that of a cards' CA that has expired, or an unpinned one whose CRLs all ended long ago. A CRL that ended
/// long ago does not count while its key has a fresh one. But the last two rules never drop a CRL that a card needs.
#[derive(Debug, Default)]
pub struct CrlIssuers {
    names: BTreeMap<SpkiHash, String>,
    keys: BTreeMap<SpkiHash, KeyCrls>,
    /// A signature needs a fresh CRL of one key in each set: the signing CAs, and the cards' CAs unless one goes by OCSP.
    required: Vec<BTreeSet<SpkiHash>>,
}

/// The CRLs that count for one key.
#[derive(Debug)]
pub struct KeyCrls {
    /// The key's [name](CrlIssuers::name).
    pub name: String,
    /// Empty if the key is pinned and its CRL is missing.
    pub lists: Vec<CountedCrl>,
}

/// A CRL that counts.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct CountedCrl {
    /// Its position among the CRLs that [`CrlIssuers::new`] was given.
    pub position: usize,
    /// The time until which it may be relied on.
    pub fresh_until: UnixMillis,
}

/// What is known of one key of a CA.
#[derive(Default)]
struct Generation<'a> {
    subject: &'a str,
    pins: Vec<&'a PinnedCa>,
    crls: Vec<(usize, KnownCrl<'a>)>,
}

/// Returns the CAs that the nodes check certificates against.
#[must_use]
pub fn pinned_cas(cluster: &ClusterRecord) -> Vec<PinnedCa> {
    let pinned = |anchor: &AnchorEntry| {
        // Every node has parsed it before it was pinned.
        let certificate = parse_authority(Profile::Current, anchor.certificate.as_slice()).ok()?;
        let (key, signing) = (certificate.spki_hash(), anchor.kind == AnchorKind::HpkiSigning);
        Some(PinnedCa {
            key,
            subject: certificate.subject().to_string(),
            not_before: certificate.not_before(),
            not_after: certificate.not_after(),
            signing,
            ocsp: !signing && cluster.ocsp_responders(key).is_some(),
        })
    };
    cluster.node_anchors().filter_map(pinned).collect()
}

impl CrlIssuers {
    /// Takes the [pinned CAs](pinned_cas) and all active CRLs.
    pub fn new<'a>(pinned: &'a [PinnedCa], crls: impl IntoIterator<Item = KnownCrl<'a>>, now: UnixMillis) -> Self {
        let mut found = BTreeMap::<SpkiHash, Generation<'a>>::new();
        let named = |subject| Generation { subject, ..Generation::default() };
        for pin in pinned {
            found.entry(pin.key).or_insert_with(|| named(&pin.subject)).pins.push(pin);
        }
        for (position, crl) in crls.into_iter().enumerate() {
            found.entry(crl.key).or_insert_with(|| named(crl.issuer)).crls.push((position, crl));
        }
        let mut by_subject = BTreeMap::<&str, Vec<_>>::new();
        found.iter().for_each(|(key, one)| by_subject.entry(one.subject).or_default().push((*key, one)));

        let mut issuers = Self::default();
        let [mut signing, mut cards] = <[BTreeSet<SpkiHash>; 2]>::default();
        for generations in by_subject.values() {
            let is_carried_on = generations.iter().any(|(_, one)| one.is_in_use(now));
            for &(key, one) in generations {
                let name = if generations.len() == 1 { one.subject.to_owned() } else { one.full_name(key) };
                issuers.names.insert(key, name.clone());
                if !one.pins.is_empty() && one.pins.iter().all(|pin| pin.ocsp) {
                    continue;
                }
                let is_superseded = is_carried_on && one.has_ended(now);
                let lists = one.counted(is_superseded, now);
                if !is_superseded {
                    for pin in one.pins.iter().filter(|pin| !pin.ocsp) {
                        if pin.signing { &mut signing } else { &mut cards }.insert(key);
                    }
                }
                if !is_superseded || !lists.is_empty() {
                    issuers.keys.insert(key, KeyCrls { name, lists });
                }
            }
        }
        issuers.required.push(signing);
        if !pinned.iter().any(|pin| pin.ocsp && is_valid(pin, now)) {
            issuers.required.push(cards);
        }
        issuers
    }

    /// Returns the CA's subject. If several keys share that, it adds this key's fingerprint and dates.
    ///
    /// # Panics
    /// If the key is neither pinned nor that of one of the CRLs.
    #[must_use]
    pub fn name(&self, key: SpkiHash) -> &str {
        &self.names[&key]
    }

    /// Returns the keys that need CRLs.
    pub fn keys(&self) -> impl Iterator<Item = (SpkiHash, &KeyCrls)> {
        self.keys.iter().map(|(key, crls)| (*key, crls))
    }

    /// Returns the CRLs that count, key by key.
    pub fn lists(&self) -> impl Iterator<Item = &CountedCrl> {
        self.keys.values().flat_map(|crls| &crls.lists)
    }

    /// Returns the positions of the stale CRLs that count.
    pub fn stale(&self, now: UnixMillis) -> impl Iterator<Item = usize> {
        self.lists().filter(move |list| list.fresh_until < now).map(|list| list.position)
    }

    /// Returns true if this key has no fresh CRL, and no other pinned key can serve anybody in its place.
    #[must_use]
    pub fn stops_all(&self, key: SpkiHash, now: UnixMillis) -> bool {
        let has_none_fresh = |key| self.keys[key].stale(now) == self.keys[key].lists.len();
        self.required.iter().any(|keys| keys.contains(&key) && keys.iter().all(has_none_fresh))
    }
}

impl KeyCrls {
    /// Counts the stale CRLs.
    #[must_use]
    pub fn stale(&self, now: UnixMillis) -> usize {
        self.lists.iter().filter(|list| list.fresh_until < now).count()
    }

    /// Returns the CRL that goes stale first.
    #[must_use]
    pub fn first_to_end(&self) -> Option<CountedCrl> {
        self.lists.iter().copied().min_by_key(|list| list.fresh_until)
    }
}

impl Generation<'_> {
    fn is_in_use(&self, now: UnixMillis) -> bool {
        if self.pins.is_empty() { !self.has_ended(now) } else { self.pins.iter().any(|pin| is_valid(pin, now)) }
    }

    fn has_ended(&self, now: UnixMillis) -> bool {
        if self.pins.is_empty() {
            return self.crls.iter().all(|(_, crl)| ended_long_ago(crl, now));
        }
        // A holder's certificate may outlast that of her CA.
        self.pins.iter().all(|pin| !pin.signing && pin.not_after < now)
    }

    fn counted(&self, is_superseded: bool, now: UnixMillis) -> Vec<CountedCrl> {
        let is_renewing = self.crls.iter().any(|(_, crl)| now <= crl.fresh_until);
        let is_given_up = |crl| is_superseded || (is_renewing && ended_long_ago(crl, now));
        let counted = self.crls.iter().filter(|(_, crl)| crl.is_needed || !is_given_up(crl));
        counted.map(|(position, crl)| CountedCrl { position: *position, fresh_until: crl.fresh_until }).collect()
    }

    fn full_name(&self, key: SpkiHash) -> String {
        let latest = self.pins.iter().max_by_key(|pin| pin.not_after);
        let dates = latest.map(|pin| format!(", valid from {} to {}", pin.not_before, pin.not_after));
        format!("{} (key {:.FINGERPRINT_DIGITS$}{})", self.subject, key.to_string(), dates.unwrap_or_default())
    }
}

fn is_valid(pin: &PinnedCa, now: UnixMillis) -> bool {
    (pin.not_before..=pin.not_after).contains(&now)
}

fn ended_long_ago(crl: &KnownCrl<'_>, now: UnixMillis) -> bool {
    crl.fresh_until.plus(CRL_ABANDONED_MILLIS) < now
}
