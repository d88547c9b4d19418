//! Warnings about the agents and gateways that cannot sign under a new CA.

use warifu_pages::{Text, text};
use warifu_pki::{Certificate, TrustAnchor, verify_path};
use warifu_protocol::{AnchorEntry, AnchorKind, Genesis, RosterChain, UnixMillis};

/// Returns the warning before a holder's certificate is installed. There is none if a CA of the genesis issued it.
#[must_use]
pub fn before_installing(
    genesis: &Genesis,
    roster: &RosterChain,
    certificate: &Certificate,
    intermediates: &[Certificate],
    now: UnixMillis,
) -> Option<Text> {
    let warning = before_pinning(roster)?;
    let chains = |pinned: &[AnchorEntry]| {
        verify_path(certificate, intermediates, &TrustAnchor::usable(pinned), AnchorKind::HpkiSigning, now).is_ok()
    };
    // The nodes refuse a certificate without a path, and say why.
    (!chains(&genesis.body().anchors) && chains(&roster.cluster().anchors)).then_some(warning)
}

/// Returns the warning before a signing CA is pinned. Agents follow the roster only as far as the sites consented.
#[must_use]
pub fn before_pinning(roster: &RosterChain) -> Option<Text> {
    let replacement = roster.unconsented().last()?;
    let node = replacement.node;
    let revision = replacement.revision;
    Some(text!(
        "ノード {node} のストアは拠点の同意なしに交換されています。すべてのエージェントとゲートウェイに、第 {revision} 版以降の構成情報ファイルが必要です。",
        "the store of node {node} was replaced without the sites' consents, so ALL agents and gateways need a roster file of \
         revision {revision} or later; a gateway without one is not ready once the CA is pinned"
    ))
}

#[cfg(test)]
mod tests {
    use warifu_protocol::{OrderCommand, StoreId, SubjectFields};
    use warifu_testkit::{Ca, NOW, Officers, node, node_entry_of, order_body};

    use super::*;

    #[test]
    fn a_certificate_of_a_new_ca_names_the_agents_that_need_a_roster_file() {
        let [old, new] = ["Old", "New"].map(|name| Ca::new(AnchorKind::HpkiSigning, name));
        let genesis = Officers::default().found(|body| {
            warifu_testkit::make_legacy(body);
            body.anchors[0] = old.anchor();
        });
        let with = |roster: &RosterChain, command| {
            let mut body = order_body(genesis.cluster(), roster.orders().len() as u8, NOW, command);
            body.object_version = roster.cluster().version_for(&body.command).expect("a chained order");
            let orders = [roster.orders(), &[Officers::default().approve(body, &[1, 2, 3])]].concat();
            RosterChain::verify(&genesis, orders, &[]).expect("a chain")
        };
        let anchors = [genesis.body().anchors.clone(), vec![new.anchor()]].concat();
        let pinned = with(&RosterChain::founded(&genesis), OrderCommand::UpdateAnchors { anchors });
        let replaced = with(
            &pinned,
            OrderCommand::ReplaceStore { node: node_entry_of(node(5), 0x55), store: StoreId::new([5; 16]) },
        );
        let subject = SubjectFields::new("JP", None, "TRIAL Ishi", "1").expect("a subject");
        let warning = |roster, ca: &Ca| {
            let [own, above] = [ca.certify(3, &[9; 32], &subject, "Dentist", |_| {}), ca.der.clone()]
                .map(|der| Certificate::parse(der.as_slice()).expect("a certificate"));
            before_installing(&genesis, roster, &own, &[above], NOW)
        };
        assert_eq!(warning(&replaced, &old), None);
        assert_eq!(warning(&replaced, &old.under(2, "Below", |_| {})), None);
        assert_eq!(warning(&pinned, &new), None);
        assert!(warning(&replaced, &new).is_some_and(|text| text.en.contains("ALL agents")));
    }
}
