//! The CA's work list: the certificates of former keys that may exist outside the cluster.

use serde::Serialize;
use warifu_client::clock::now;
use warifu_pages::{Text, text};
use warifu_pki::Certificate;
use warifu_protocol::directory::{DirectoryAnswer, DirectoryQuery, HolderRow, Person, Search};
use warifu_protocol::key_directory::{KEY_ROWS_MAX, KeyFilter, KeysRow};
use warifu_protocol::renewal::FormerKey;
use warifu_protocol::{CertificateHash, Origin, UnixMillis};
use warifu_report::japan_time;

use super::notes::origin_name;
use crate::directory::{Listing, Tabular};

/// A certificate that the CA has still to revoke.
#[derive(Clone, PartialEq, Eq, Debug, Serialize)]
pub struct OwedRevocation {
    pub person: Person,
    pub certificate: CertificateHash,
    pub issuer: String,
    /// The certificate's serial number, in hexadecimal digits.
    pub serial: String,
    pub ends: UnixMillis,
    pub switched_at: UnixMillis,
    pub origin: Origin,
}

impl OwedRevocation {
    /// The list of all of them, the oldest switch first.
    #[must_use]
    pub fn listing() -> Listing<Self> {
        Listing::new(
            |after| {
                let filter = KeyFilter { owes_revocation: true, ..KeyFilter::default() };
                DirectoryQuery::Keys { search: Search::default(), filter, after, limit: KEY_ROWS_MAX }
            },
            |answer| {
                let DirectoryAnswer::Keys(page) = answer else { return None };
                Some((page.rows.iter().flat_map(Self::all_of).collect(), page.next))
            },
            |one: &Self, other: &Self| one.switched_at.cmp(&other.switched_at),
        )
    }

    fn all_of(row: &KeysRow) -> Vec<Self> {
        let HolderRow { credential, holder, subject, kanji, .. } = row.holder.clone();
        let person = Person { credential, holder, common_name: subject.common_name().to_owned(), kanji };
        let owed = |former: &FormerKey| {
            let (issuer, serial) = issuer_and_serial(former);
            Self {
                person: person.clone(),
                certificate: former.certificate_hash,
                issuer,
                serial,
                ends: former.not_after,
                switched_at: former.switched_at,
                origin: former.origin.clone(),
            }
        };
        row.keys.former.iter().filter(|former| former.is_revocation_owed(now())).map(owed).collect()
    }

    /// Says why the certificate may not simply expire.
    #[must_use]
    pub fn cause(&self) -> Text {
        match &self.origin {
            Origin::Generated => text!("一時停止中の切り替え", "switched while suspended"),
            other => origin_name(other),
        }
    }
}

impl Tabular for OwedRevocation {
    const HEADER: &'static [&'static str] = &[
        "holder",
        "kanji",
        "common_name",
        "issuer",
        "certificate_serial",
        "ends_jst",
        "switched_jst",
        "cause",
        "revoke_as",
    ];

    fn cells(&self) -> Vec<String> {
        vec![
            self.person.holder.to_string(),
            self.person.kanji.clone().unwrap_or_default(),
            self.person.common_name.clone(),
            self.issuer.clone(),
            self.serial.clone(),
            japan_time(self.ends),
            japan_time(self.switched_at),
            self.cause().en,
            "superseded, unless leaked".to_owned(),
        ]
    }
}

pub(super) fn issuer_and_serial(former: &FormerKey) -> (String, String) {
    match Certificate::parse(former.certificate.as_slice()) {
        Ok(certificate) => (certificate.issuer().to_string(), hex::encode(certificate.serial().as_bytes())),
        Err(_) => ("?".to_owned(), "?".to_owned()),
    }
}
