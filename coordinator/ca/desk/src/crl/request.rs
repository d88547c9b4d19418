//! The orders that announce CRLs.

use warifu_pki::{Certificate, Crl, CrlError};
use warifu_protocol::{Blob, ClusterRecord, CrlSet, OrderCommand};

use crate::orders::Request;

/// A CRL that every node would refuse to read.
#[derive(Debug, thiserror::Error)]
#[error("the CRL is refused")]
pub struct UnreadableCrl(#[from] CrlError);

/// The command that announces one CRL; `issuer` is the certificate of its CA if that is not pinned.
pub fn crl_command(der: &[u8], issuer: Option<Blob>) -> Result<OrderCommand, UnreadableCrl> {
    Ok(match Crl::parse(der)?.number().to_u64() {
        Some(number) => OrderCommand::update_crl(der, number, issuer),
        // That order has no room for a longer CRL number.
        None => CrlSet::pack([der]).announce(issuer.into_iter().collect()),
    })
}

/// The request for one CRL, in an order that nodes of every version accept.
pub fn one_crl(der: &[u8], issuer: Option<&Certificate>) -> Result<Request, UnreadableCrl> {
    Ok(Request::Crls { command: crl_command(der, issuer.map(|issuer| Blob::from(issuer.der())))?, der: der.to_vec() })
}

/// Finds the CA that signed a CRL, or else the one that it names, so that the nodes report its bad signature.
#[must_use]
pub fn issuer_of<'a>(crl: &Crl, issuers: &'a [Certificate]) -> Option<&'a Certificate> {
    let named = || issuers.iter().find(|issuer| crl.names_issuer(issuer));
    issuers.iter().find(|issuer| crl.verify(issuer).is_ok()).or_else(named)
}

/// The request for many CRLs in one order. It carries those `issuers` that one of them names and that are not pinned.
pub fn crl_set(cluster: &ClusterRecord, ders: &[Vec<u8>], issuers: &[Certificate]) -> Result<Request, UnreadableCrl> {
    let crls = ders.iter().map(|der| Crl::parse(der)).collect::<Result<Vec<_>, _>>()?;
    let is_pinned =
        |issuer: &Certificate| cluster.node_anchors().any(|anchor| anchor.certificate.as_slice() == issuer.der());
    let is_named = |issuer: &&Certificate| crls.iter().any(|crl| crl.names_issuer(issuer));
    let needed = issuers.iter().filter(|issuer| !is_pinned(issuer)).filter(is_named);
    let command =
        CrlSet::pack(ders.iter().map(Vec::as_slice)).announce(needed.map(|issuer| Blob::from(issuer.der())).collect());
    Ok(Request::Crls { command, der: ders.concat() })
}

#[cfg(test)]
mod tests {
    use warifu_core::registry::Registry as _;
    use warifu_testkit::World;

    use super::*;

    #[test]
    fn the_order_for_a_crl_with_a_bad_signature_carries_its_ca() {
        let world = World::founded();
        let cas = [1, 2].map(|serial| world.signing_ca.under(serial, &format!("CA {serial}"), |_| {}));
        let issuers = cas.each_ref().map(|ca| Certificate::parse(ca.der.as_slice()).expect("a CA"));
        let mut der = cas[1].crl(1, world.now, &[]);
        *der.last_mut().expect("a signature") ^= 1;

        let found = issuer_of(&Crl::parse(&der).expect("a CRL"), &issuers);
        assert_eq!(found.map(Certificate::der), Some(issuers[1].der()));
        let request = crl_set(&world.store.cluster().expect("a cluster"), &[der], &issuers).expect("a CRL");
        let Request::Crls { command: OrderCommand::UpdateCrls { issuers, .. }, .. } = request else { panic!("a set") };
        assert_eq!(issuers, [cas[1].der.clone()]);
    }
}
