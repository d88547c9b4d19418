//! Human-readable descriptions of orders and their certificates, which an officer or a site's administrator reads
//! before approving.

use warifu_protocol::limits::INTERMEDIATES_MAX;
use warifu_protocol::{AuthenticatorKind, Blob, ClusterRecord, OrderBody, OrderCertificates, Refusal, printable};

use warifu_pki::{Certificate, CertificateError, DistinguishedName};

use crate::registry::rsa_misfit;

/// The order in words, one fact a line: [`OrderBody::describe`] with the names, dates and roles of the certificates
/// that it carries.
///
/// Nothing is verified here, and a certificate that cannot be read is said to be unreadable: every node judges it
/// again. Texts out of certificates are shown with control and direction characters escaped, so that none can rewrite
/// the lines around it.
#[must_use]
pub fn order(body: &OrderBody) -> Vec<String> {
    let mut lines = body.describe();
    let facts = match body.command.spec().certificates {
        OrderCertificates::None => Vec::new(),
        OrderCertificates::Holder { certificate, intermediates } => {
            let mut facts = holder_certificate(certificate);
            facts.extend(issuers(intermediates));
            facts
        }
        OrderCertificates::Card { kind, certificate, intermediates, bound_card } => {
            let mut facts = card_certificate("the card", Some(kind), certificate);
            facts.extend(issuers(intermediates));
            if let Some(approval) = bound_card {
                facts.extend(card_certificate("the approving bound card", None, &approval.certificate));
            }
            facts
        }
    };
    let after_headline = 1.min(lines.len());
    lines.splice(after_headline..after_headline, facts);
    lines
}

/// The cluster after an order that adds or removes nodes.
#[derive(Debug)]
pub struct NodeChange {
    pub sites: usize,
    pub threshold: usize,
    pub removes_node: bool,
    /// The reason why these nodes cannot hold RSA keys.
    pub rsa_misfit: Option<Refusal>,
}

impl NodeChange {
    /// Returns `None` for any other order.
    #[must_use]
    pub fn of(cluster: &ClusterRecord, body: &OrderBody) -> Option<Self> {
        let revised = cluster.revised(body).ok().filter(|revised| revised.node_ids() != cluster.node_ids())?;
        Some(Self {
            sites: revised.nodes.len(),
            threshold: usize::from(revised.threshold.0),
            removes_node: cluster.nodes.iter().any(|node| revised.node(node.id).is_none()),
            rsa_misfit: rsa_misfit(cluster, &revised),
        })
    }
}

/// Describes the order's changes to the current cluster and, if nodes are added or removed, the consequences for the
/// keys of each suite.
#[must_use]
pub fn change(cluster: &ClusterRecord, body: &OrderBody) -> Vec<String> {
    let mut lines = cluster.describe_change(&body.command);
    let Some(NodeChange { sites, threshold, removes_node, rsa_misfit }) = NodeChange::of(cluster, body) else {
        return lines;
    };
    lines.push(format!(
        "afterwards {threshold} of {sites} nodes are needed to sign, and {} may fail",
        sites.saturating_sub(threshold)
    ));
    lines.push(match rsa_misfit {
        Some(refusal) => format!("RSA keys: THE NODES REFUSE THIS ORDER WHILE ANY RSA KEY EXISTS: {refusal}"),
        None => format!(
            "RSA keys: all are refreshed in the background, which needs ALL {sites} nodes running version 0.3.0 or later; until then only the remaining old nodes sign with them"
        ),
    });
    lines.push(if removes_node {
        format!("Ed25519 keys: all are refreshed in the background, which needs {} nodes that hold them", threshold + 1)
    } else {
        format!("Ed25519 keys: a new node receives its shares in the background, from {threshold} nodes that hold them")
    });
    if removes_node {
        lines.push(
            "a removed node's shares stay valid until these refreshes finish: keep its disk safe, then destroy it"
                .to_owned(),
        );
    }
    lines
}

fn holder_certificate(der: &Blob) -> Vec<String> {
    let certificate = match Certificate::parse(der.as_slice()) {
        Ok(certificate) => certificate,
        Err(error) => return vec![unreadable("the certificate", &error)],
    };
    let roles = match certificate.hc_roles() {
        Ok(roles) if roles.is_empty() => "  NO hcRole: this certificate cannot be used to sign".to_owned(),
        Ok(roles) => format!("  hcRole: {}", printable::line(&roles.join(", "))),
        Err(error) => format!("  hcRole UNREADABLE: {error}"),
    };
    vec![format!("  of {}", name(certificate.subject())), roles, issued("the certificate", &certificate)]
}

/// A card of unknown kind is described without its subject: that of a My Number Card is a number that the law restricts
/// the use of.
fn card_certificate(what: &str, kind: Option<AuthenticatorKind>, der: &Blob) -> Vec<String> {
    let certificate = match Certificate::parse(der.as_slice()) {
        Ok(certificate) => certificate,
        Err(error) => return vec![unreadable(what, &error)],
    };
    let mut lines = Vec::new();
    match kind {
        Some(AuthenticatorKind::MyNumberCard) => lines.push(
            "  a My Number Card's authentication certificate carries no name: check the holder's signed application, or compare her with the photo on the card"
                .to_owned(),
        ),
        Some(AuthenticatorKind::HpkiCard) => {
            lines.push(format!("  of {}", name(certificate.subject())));
            lines.push("  every node compares this name with the credential's".to_owned());
        }
        None => {}
    }
    lines.push(issued(what, &certificate));
    lines
}

fn issued(what: &str, certificate: &Certificate) -> String {
    format!(
        "  {what} was issued by {}, valid from {} to {}",
        name(certificate.issuer()),
        certificate.not_before(),
        certificate.not_after()
    )
}

fn unreadable(what: &str, error: &CertificateError) -> String {
    format!("  {what} is UNREADABLE, every node will refuse it: {error}")
}

fn issuers(intermediates: &[Blob]) -> Vec<String> {
    let lines = intermediates.iter().take(INTERMEDIATES_MAX).map(|der| match Certificate::parse(der.as_slice()) {
        Ok(certificate) => {
            format!(
                "  with the CA certificate of {}, issued by {}",
                name(certificate.subject()),
                name(certificate.issuer())
            )
        }
        Err(error) => unreadable("a CA certificate", &error),
    });
    lines.collect()
}

fn name(name: &DistinguishedName) -> String {
    let text = printable::line(&name.to_string());
    if text.is_empty() { "(no name)".to_owned() } else { text }
}
