//! The adapter's TLS certificate. Its CA is limited to the adapter's name, and the CA's key is never stored.

use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use rcgen::{
    BasicConstraints, CertificateParams, CidrSubnet, DistinguishedName, DnType, ExtendedKeyUsagePurpose,
    GeneralSubtree, IsCa, Issuer, KeyPair, KeyUsagePurpose, NameConstraints,
};
use rustls::ServerConfig;
use rustls::pki_types::PrivateKeyDer;
use rustls::pki_types::pem::PemObject as _;
use warifu_client::files;
use zeroize::Zeroizing;

use super::HOST;
use crate::shared::config::{PEM_BYTES_MAX, inconsistent};
use crate::shared::error::AgentError;

pub(super) const CERTIFICATE_FILE: &str = "adapter.pem";
pub(super) const KEY_FILE: &str = "adapter.key";
pub(super) const CA_FILE: &str = "adapter-ca.pem";
/// Windows finds the CA in its store by this name.
pub(super) const CA_NAME: &str = "Warifu adapter of this machine";

const DAY: Duration = Duration::from_hours(24);
/// Longer than a clinic keeps a machine, so that no renewal can be forgotten.
const LIFE_DAYS: u32 = 10 * 365;

/// The PEM of each file.
pub(super) struct Identity {
    pub(super) ca: String,
    pub(super) certificate: String,
    pub(super) key: Zeroizing<String>,
}

impl Identity {
    pub(super) fn generate() -> Result<Self, rcgen::Error> {
        let mut ca = params(CA_NAME, &[])?;
        (ca.is_ca, ca.key_usages) = (IsCa::Ca(BasicConstraints::Constrained(0)), vec![KeyUsagePurpose::KeyCertSign]);
        let every_address = [CidrSubnet::V4([0; 4], [0; 4]), CidrSubnet::V6([0; 16], [0; 16])];
        ca.name_constraints = Some(NameConstraints {
            permitted_subtrees: vec![GeneralSubtree::DnsName(HOST.to_owned())],
            excluded_subtrees: every_address.map(GeneralSubtree::IpAddress).into(),
        });
        let mut own = params(HOST, &[HOST.to_owned()])?;
        (own.is_ca, own.key_usages) = (IsCa::ExplicitNoCa, vec![KeyUsagePurpose::DigitalSignature]);
        // Strict verifiers, such as Python's, refuse a certificate without it.
        own.use_authority_key_identifier_extension = true;
        let (ca_key, key) = (KeyPair::generate()?, KeyPair::generate()?);
        Ok(Self {
            ca: ca.self_signed(&ca_key)?.pem(),
            certificate: own.signed_by(&key, &Issuer::new(ca, ca_key))?.pem(),
            key: Zeroizing::new(key.serialize_pem()),
        })
    }
}

fn params(name: &str, hosts: &[String]) -> Result<CertificateParams, rcgen::Error> {
    let (mut params, now) = (CertificateParams::new(hosts)?, SystemTime::now());
    params.distinguished_name = DistinguishedName::new();
    params.distinguished_name.push(DnType::CommonName, name);
    params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ServerAuth];
    (params.not_before, params.not_after) = ((now - DAY).into(), (now + LIFE_DAYS * DAY).into());
    Ok(params)
}

/// Reads the certificate and its key from the directory of the settings.
pub(crate) fn server_tls(directory: &Path) -> Result<ServerConfig, AgentError> {
    let unusable = |cause: &dyn std::fmt::Display| {
        inconsistent(format!(
            "has [adapter], but `{CERTIFICATE_FILE}` and `{KEY_FILE}` cannot be used ({cause}); an administrator must run \
             `warifu terminal prepare-adapter`"
        ))
    };
    let unread = |error: files::FileError| unusable(&warifu_client::error::chain(&error));
    let certificate = files::read_der(&directory.join(CERTIFICATE_FILE), "certificate", "CERTIFICATE", PEM_BYTES_MAX);
    let certificate = certificate.map_err(unread)?;
    let key = files::read_secret(&directory.join(KEY_FILE), "TLS key", PEM_BYTES_MAX).map_err(unread)?;
    let key = PrivateKeyDer::from_pem_slice(&key).map_err(|_| unusable(&"the key is damaged"))?;
    ServerConfig::builder_with_provider(Arc::new(rustls::crypto::aws_lc_rs::default_provider()))
        .with_safe_default_protocol_versions()
        .and_then(|builder| builder.with_no_client_auth().with_single_cert(vec![certificate.into()], key))
        .map_err(|error| unusable(&error))
}
