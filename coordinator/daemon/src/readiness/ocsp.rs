//! Judges the OCSP responders. One that fails refuses only some holders, because the nodes' stored answers serve for days.

use std::collections::BTreeMap;

use warifu_pki::Certificate;
use warifu_protocol::{AnchorKind, ClusterRecord, SpkiHash, UnixMillis};

use super::decide::Readiness;

/// The reason why this coordinator gets no answers about the cards of one CA.
#[derive(Clone, Debug)]
pub(crate) struct ResponderFault {
    pub(crate) cause: String,
    pub(crate) since: UnixMillis,
}

pub(super) fn judge(
    cluster: &ClusterRecord,
    faults: &BTreeMap<SpkiHash, ResponderFault>,
    now: UnixMillis,
    readiness: &mut Readiness,
) {
    if cluster.status_sources.is_empty() {
        return;
    }
    let of_cards = cluster.node_anchors().filter(|anchor| anchor.kind != AnchorKind::HpkiSigning);
    // No card of an expired CA logs in, so nobody needs its responder.
    let names: BTreeMap<SpkiHash, String> = of_cards
        .filter_map(|anchor| Certificate::parse(anchor.certificate.as_slice()).ok())
        .filter(|ca| now <= ca.not_after())
        .map(|ca| (ca.spki_hash(), format!("{} (key {:.8})", ca.subject(), ca.spki_hash().to_string())))
        .collect();
    let has_outlasted_answers =
        |ca| faults.get(ca).is_some_and(|fault| fault.since.plus(cluster.policy.crl_age_millis_max) < now);
    let (list, effect) = match names.keys().all(has_outlasted_answers) {
        true => (&mut readiness.no_login, "the stored answers have run out"),
        false => (&mut readiness.refused_to_some, "only cards with a stored answer can log in"),
    };
    for (ca, name) in names.iter().filter(|(ca, _)| cluster.ocsp_responders(**ca).is_some()) {
        readiness.responders_failing.insert(name.clone(), faults.contains_key(ca));
        list.extend(faults.get(ca).map(|ResponderFault { cause, since }| {
            format!(
                "there has been no OCSP answer about the cards of {name} since {since}, because {cause}; {effect}: follow \
                 runbooks/ocsp-down.md"
            )
        }));
    }
}

#[cfg(test)]
mod tests {
    use warifu_protocol::ClusterId;
    use warifu_testkit::{Ca, NOW, cluster_record};

    use super::*;

    #[test]
    fn logins_end_only_when_no_ca_and_no_stored_answer_is_left() {
        let [first, second] = ["First", "Second"].map(|name| Ca::new(AnchorKind::JpkiUserAuthentication, name));
        let said = |cas: &[&Ca], beyond_age: u64| {
            let (anchors, status_sources) = (cas.iter().map(|ca| ca.anchor()).collect(), vec![first.ocsp_source()]);
            let cluster = ClusterRecord { anchors, status_sources, ..cluster_record(ClusterId::new([1; 32])) };
            let since = NOW.minus(cluster.policy.crl_age_millis_max + beyond_age);
            let faults = BTreeMap::from([(first.spki(), ResponderFault { cause: "it is silent".to_owned(), since })]);
            let mut readiness = Readiness::default();
            judge(&cluster, &faults, NOW, &mut readiness);
            (readiness.no_login.len(), readiness.refused_to_some.len())
        };
        assert_eq!(said(&[&first], 0), (0, 1));
        assert_eq!(said(&[&first], 1), (1, 0));
        assert_eq!(said(&[&first, &second], 1), (0, 1));
    }
}
