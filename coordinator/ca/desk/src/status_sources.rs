//! Changing where the status of a pinned CA's certificates comes from.

use warifu_pki::check_status_sources;
use warifu_protocol::card_status::{Source, StatusSource};
use warifu_protocol::printable::error_chain;
use warifu_protocol::{ClusterRecord, OrderCommand, Refusal, SpkiHash};
use warifu_report::facts::CaKey;

use crate::orders::{OrderError, RequestFault};

/// Returns the one pinned key whose SHA-256 begins with these digits.
///
/// # Errors
/// [`RequestFault::CaKey`] if there is none, or several.
pub fn pinned_key(cluster: &ClusterRecord, digits: &str) -> Result<SpkiHash, OrderError> {
    let digits = digits.to_ascii_lowercase();
    let keys = CaKey::of_cluster(cluster).into_iter().map(|one| one.key);
    match Vec::from_iter(keys.filter(|key| key.to_string().starts_with(&digits)))[..] {
        [key] => Ok(key),
        ref found => Err(RequestFault::CaKey { found: found.len(), digits }.into()),
    }
}

/// Returns the command that gives a pinned key this source, or its own CRLs. The other keys keep theirs, unless those
/// name a key that is no longer pinned.
///
/// # Errors
/// If the nodes would refuse the new list.
pub fn set_source(cluster: &ClusterRecord, ca: SpkiHash, source: Option<Source>) -> Result<OrderCommand, OrderError> {
    let pinned = Vec::from_iter(CaKey::of_cluster(cluster).into_iter().map(|one| one.key));
    let is_current = |one: &StatusSource| match one.source {
        Source::Crls { signer } => pinned.contains(&one.ca) && pinned.contains(&signer),
        Source::Ocsp { .. } => pinned.contains(&one.ca),
    };
    let mut sources = cluster.status_sources.clone();
    sources.retain(|one| one.ca != ca && is_current(one));
    sources.extend(source.map(|source| StatusSource { ca, source }));
    sources.sort_by_key(|one| one.ca);
    check_status_sources(&cluster.anchors, &sources)
        .map_err(|error| RequestFault::Refused(Refusal::AnchorsRefused { reason: error_chain(&error) }.into()))?;
    Ok(OrderCommand::SetStatusSources { sources })
}

#[cfg(test)]
mod tests {
    use warifu_protocol::{AnchorKind, RosterChain};
    use warifu_testkit::{Ca, World};

    use super::*;

    fn founded() -> (World, ClusterRecord) {
        let world = World::founded();
        let cluster = RosterChain::founded(&world.genesis).cluster().clone();
        (world, cluster)
    }

    #[test]
    fn digits_must_name_exactly_one_pinned_key() {
        let (world, cluster) = founded();
        let key = world.card_ca.spki();
        for digits in [key.to_string(), key.to_string()[..16].to_uppercase()] {
            assert_eq!(pinned_key(&cluster, &digits).expect("one key"), key);
        }
        for (digits, words) in [("", "3 pinned CAs"), (&"0".repeat(64)[..], "0 pinned CAs")] {
            let error = error_chain(&pinned_key(&cluster, digits).expect_err(words));
            assert!(error.contains(words), "{error}");
        }
    }

    #[test]
    fn a_new_list_keeps_other_sources_and_drops_those_of_unpinned_keys() {
        let (world, mut cluster) = founded();
        let gone = Ca::new(AnchorKind::JpkiUserAuthentication, "Trial JPKI CA");
        let by_gone = StatusSource { ca: world.card_ca.spki(), source: Source::Crls { signer: gone.spki() } };
        cluster.status_sources = vec![gone.ocsp_source(), by_gone, world.hpki_card_ca.ocsp_source()];
        let command = set_source(&cluster, world.signing_ca.spki(), None).expect("a valid list");
        assert_eq!(command, OrderCommand::SetStatusSources { sources: vec![world.hpki_card_ca.ocsp_source()] });
    }

    #[test]
    fn a_list_that_the_nodes_would_refuse_is_not_ordered() {
        let (world, cluster) = founded();
        for (ca, source) in [
            (world.signing_ca.spki(), Source::Ocsp { responders: Vec::new() }),
            (world.card_ca.spki(), Source::Crls { signer: world.hpki_card_ca.spki() }),
        ] {
            let refused = set_source(&cluster, ca, Some(source));
            assert!(matches!(refused, Err(OrderError::Unfit(RequestFault::Refused(_)))), "{refused:?}");
        }
    }
}
