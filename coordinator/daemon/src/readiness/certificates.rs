//! Judges the validity periods of the HTTPS certificate and of the pinned CAs.
//!
//! The dates of clients' and nodes' TLS certificates do not matter: those are known by their keys.

use std::collections::BTreeMap;

use warifu_https::Validity;
use warifu_pki::Certificate;
use warifu_protocol::{AnchorKind, ClusterRecord, UnixMillis};

use super::decide::Readiness;

/// Time before its expiry at which a certificate causes a warning, as in the alert. 90-day certificates are usually
/// renewed 30 days before they expire.
const NOTICE_MILLIS: u64 = 21 * 24 * 60 * 60 * 1000;

fn ends_soon(validity: &Validity, now: UnixMillis) -> bool {
    now.plus(NOTICE_MILLIS) > validity.not_after
}

pub(super) fn judge_https(chain: &[Validity], now: UnixMillis, readiness: &mut Readiness) {
    const REMEDY: &str = "replace the file and send SIGHUP to the coordinator";
    for (place, validity) in chain.iter().enumerate() {
        let what = match place {
            0 => "the HTTPS certificate".to_owned(),
            _ => format!("the HTTPS certificate's issuer {}", validity.subject),
        };
        readiness.expiries.insert(("https", validity.subject.clone()), validity.not_after);
        if let Some(why) = validity.why_invalid(now) {
            readiness.no_signature.push(format!("{what} {why}, so no client can connect: {REMEDY}"));
        } else if ends_soon(validity, now) {
            readiness.warnings.push(format!("{what} expires at {}: {REMEDY}", validity.not_after));
        }
    }
}

/// A login checks the card's CA. A document does not check the CA of the holder's certificate, but its verifiers do.
pub(super) fn judge_anchors(cluster: &ClusterRecord, now: UnixMillis, readiness: &mut Readiness) {
    // A renewed certificate of a CA stands in for the old one.
    let mut best = BTreeMap::<(bool, String), Validity>::new();
    for anchor in cluster.node_anchors() {
        // Every node has parsed it before it was pinned.
        let Ok(certificate) = Certificate::parse(anchor.certificate.as_slice()) else { continue };
        let (subject, not_after) = (certificate.subject().to_string(), certificate.not_after());
        let validity = Validity { subject: subject.clone(), not_before: certificate.not_before(), not_after };
        let rank = |validity: &Validity| (validity.why_invalid(now).is_none(), validity.not_after);
        let end = readiness.expiries.entry(("pinned-ca", subject.clone())).or_default();
        *end = not_after.max(*end);
        let known = best.entry((anchor.kind != AnchorKind::HpkiSigning, subject)).or_insert_with(|| validity.clone());
        if rank(&validity) > rank(known) {
            *known = validity;
        }
    }
    let is_any_card_taken = best.iter().any(|((of_cards, _), ca)| *of_cards && ca.why_invalid(now).is_none());
    for ((of_cards, subject), ca) in &best {
        let what = format!("the certificate of the pinned CA {subject}");
        match (ca.why_invalid(now), of_cards) {
            (Some(why), true) => {
                let list = if is_any_card_taken { &mut readiness.refused_to_some } else { &mut readiness.no_login };
                list.push(format!("{what} {why}: logins with its cards are refused"));
            }
            (Some(why), false) => {
                readiness.refused_to_some.push(format!("{what} {why}: verifiers reject its holders' signatures"));
            }
            (None, _) if ends_soon(ca, now) => readiness.warnings.push(format!("{what} expires at {}", ca.not_after)),
            (None, _) => {}
        }
    }
}
