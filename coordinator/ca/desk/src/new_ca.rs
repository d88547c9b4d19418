//! Warnings about the agents and gateways that cannot sign under a new CA.

use warifu_pages::{Text, text};
use warifu_pki::{Certificate, TrustAnchor, verify_path};
use warifu_protocol::{AnchorEntry, AnchorKind, Genesis, RosterChain, UnixMillis};

/// Returns the warnings before a holder's certificate is installed. There are none if a CA of the genesis issued it.
#[must_use]
pub fn before_installing(
    genesis: &Genesis,
    roster: &RosterChain,
    certificate: &Certificate,
    intermediates: &[Certificate],
    now: UnixMillis,
) -> Vec<Text> {
    let chains = |pinned: &[AnchorEntry], through: &[Certificate]| {
        verify_path(certificate, through, &TrustAnchor::usable(pinned), AnchorKind::HpkiSigning, now).is_ok()
    };
    let founding = &genesis.body().anchors;
    let current = &roster.cluster().anchors;
    // No agent up to 0.4.0 reads a strict genesis, and all later ones get intermediates from the coordinators.
    let known_to_all = if genesis.body().is_strict() { intermediates } else { &[] };
    // The nodes refuse a certificate without a path, and say why.
    if chains(founding, known_to_all) || !chains(current, intermediates) {
        return Vec::new();
    }
    let released = if chains(current, &[]) {
        of_released_agents(roster)
    } else {
        text!(
            "この証明書の発行者は中間認証局です。0.4.0 までのエージェントとゲートウェイでは署名できないため、先に更新してください。",
            "an intermediate CA issued this certificate: agents and gateways up to 0.4.0 cannot sign under it, so upgrade them first"
        )
    };
    [released].into_iter().chain(of_all_agents(roster).filter(|_| !chains(founding, intermediates))).collect()
}

/// Returns the warnings before a signing CA is pinned.
#[must_use]
pub fn before_pinning(roster: &RosterChain) -> Vec<Text> {
    [of_released_agents(roster)].into_iter().chain(of_all_agents(roster)).collect()
}

fn of_released_agents(roster: &RosterChain) -> Text {
    if roster.cluster().is_strict() {
        text!(
            "新しい認証局です。0.4.0 までのエージェントとゲートウェイは、このクラスターの構成情報ファイルを読めません。残っていれば、先に更新してください。",
            "the CA is new: agents and gateways up to 0.4.0 cannot read a strict cluster's roster file, so upgrade any that are left"
        )
    } else {
        text!(
            "新しい認証局です。0.4.0 までのエージェントとゲートウェイには、この認証局を含む構成情報ファイルが必要です。",
            "the CA is new: agents and gateways up to 0.4.0 need a roster file that has it"
        )
    }
}

fn of_all_agents(roster: &RosterChain) -> Option<Text> {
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
    use warifu_protocol::{KeyRules, OrderCommand, StoreId, SubjectFields};
    use warifu_testkit::{Ca, NOW, Officers, node, node_entry_of, order_body};

    use super::*;

    #[test]
    fn a_certificate_of_a_new_ca_names_the_agents_that_need_a_roster_file() {
        let [old, new] = ["Old", "New"].map(|name| Ca::new(AnchorKind::HpkiSigning, name));
        let genesis = Officers::default().found(|body| body.anchors[0] = old.anchor());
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
        let warns = |roster, ca: &Ca, expected: &[&str]| {
            let [own, above] = [ca.certify(3, &[9; 32], &subject, "Dentist", |_| {}), ca.der.clone()]
                .map(|der| Certificate::parse(der.as_slice()).expect("a certificate"));
            let warnings = before_installing(&genesis, roster, &own, &[above], NOW);
            assert_eq!(warnings.len(), expected.len(), "{warnings:?}");
            assert!(warnings.iter().zip(expected).all(|(text, part)| text.en.contains(part)), "{warnings:?}");
        };
        warns(&replaced, &old, &[]);
        warns(&pinned, &new, &["0.4.0 need a roster file"]);
        warns(&replaced, &new, &["0.4.0 need a roster file", "ALL agents"]);
        warns(&replaced, &old.under(2, "Below", |_| {}), &["intermediate"]);

        let strict = Officers::default().found(|body| {
            body.anchors[0] = old.anchor();
            body.make_strict(KeyRules::ALLOW_ALL);
        });
        let below = old.under(2, "Below", |_| {});
        let [own, above] = [below.certify(3, &[9; 32], &subject, "Dentist", |_| {}), below.der]
            .map(|der| Certificate::parse(der.as_slice()).expect("a certificate"));
        assert!(before_installing(&strict, &RosterChain::founded(&strict), &own, &[above], NOW).is_empty());
    }
}
