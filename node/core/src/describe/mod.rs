//! Adds to an order's [`Description`] what the protocol crate cannot work out: the contents of certificates, and whether
//! a roster can hold RSA keys.

mod recovery;

use warifu_pki::Certificate;
use warifu_protocol::description::{CertificateFacts, Description, Sources, node_change};
use warifu_protocol::language::Language;
use warifu_protocol::{Blob, ClusterRecord, OrderBody};

use crate::registry::rsa_misfit;

/// Returns [`OrderBody::describe`] with the names, dates and roles of the certificates that the order carries.
#[must_use]
pub fn order(body: &OrderBody) -> Vec<String> {
    body.describe_with(&Certificates)
}

/// Describes the order's changes to the current cluster, with their [`consequences`].
#[must_use]
pub fn change(cluster: &ClusterRecord, body: &OrderBody) -> Vec<String> {
    let mut lines = Description::of(&body.command, &InCluster(cluster)).changes(Language::English);
    lines.extend(consequences(cluster, body, Language::English));
    lines
}

/// Describes what an order that adds or removes a node means for the keys. The result is empty for any other order.
#[must_use]
pub fn consequences(cluster: &ClusterRecord, body: &OrderBody, language: Language) -> Vec<String> {
    match cluster.revised(body) {
        Ok(revised) if revised.node_ids() != cluster.node_ids() => {
            node_change(cluster, &revised, rsa_misfit(cluster, &revised), language)
        }
        Ok(_) | Err(_) => Vec::new(),
    }
}

/// The source that has the current cluster, and reads certificates.
struct InCluster<'a>(&'a ClusterRecord);

impl Sources for InCluster<'_> {
    fn cluster(&self) -> Option<&ClusterRecord> {
        Some(self.0)
    }

    fn certificate(&self, der: &Blob) -> Option<Result<CertificateFacts, String>> {
        Certificates.certificate(der)
    }
}

/// The source that reads certificates.
pub struct Certificates;

impl Sources for Certificates {
    fn certificate(&self, der: &Blob) -> Option<Result<CertificateFacts, String>> {
        let parsed = Certificate::parse(der.as_slice()).map_err(|error| error.to_string());
        Some(parsed.map(|certificate| CertificateFacts {
            subject: certificate.subject().to_string(),
            issuer: certificate.issuer().to_string(),
            not_before: certificate.not_before(),
            not_after: certificate.not_after(),
            roles: certificate.hc_roles().map_err(|error| error.to_string()),
        }))
    }
}
