//! The key and certificate that every trial CA is made of.

use std::fmt;
use std::time::Duration;

use rcgen::{
    CertificateParams, CertificateRevocationListParams, CrlIssuingDistributionPoint, Issuer, KeyIdMethod, KeyPair,
    PKCS_ECDSA_P384_SHA384, PKCS_ED25519, PKCS_RSA_SHA256, PublicKeyData, RevocationReason, RevokedCertParams,
    RsaKeySize, SerialNumber, SignatureAlgorithm,
};
use warifu_pki::{CertificateKey, CertificateSerial};
use warifu_protocol::{AnchorEntry, AnchorKind, Blob, UnixMillis};

use super::error::TrialPkiError;
use super::profile;

/// RSA keys in PKCS#8 that new CAs take before any is generated. Tests bring stored ones, which saves their time.
#[derive(Clone, Default)]
pub struct CaKeys(pub Vec<&'static [u8]>);

impl CaKeys {
    fn take(&mut self) -> Result<KeyPair, TrialPkiError> {
        self.0.pop().map_or_else(rsa_key, |stored| KeyPair::try_from(stored).map_err(not_certified))
    }
}

impl fmt::Debug for CaKeys {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} stored key(s)", self.0.len())
    }
}

/// An issuing CA, RSA-2048 with SHA-256 as the real ones.
pub struct Authority {
    pub(super) key: KeyPair,
    /// DER of its own certificate.
    pub(super) certificate: Vec<u8>,
    /// The root above it, for the two-tier kinds.
    pub(super) root: Option<Root>,
    /// Only their name, usages and key identifiers matter to what the CA issues.
    pub(super) params: CertificateParams,
}

/// The root above an HPKI CA.
pub(super) struct Root {
    pub(super) certificate: Vec<u8>,
    /// Directories of releases up to 0.4.0 have none.
    pub(super) key: Option<KeyPair>,
}

/// An entry of a CRL.
#[derive(Clone, Copy, Debug)]
pub struct Revoked {
    pub serial: CertificateSerial,
    pub since: UnixMillis,
    pub reason: RevocationReason,
}

impl Revoked {
    /// Returns an entry with cessationOfOperation, the usual reason in HPKI's CRLs.
    #[must_use]
    pub const fn ceased(serial: CertificateSerial, since: UnixMillis) -> Self {
        Self { serial, since, reason: RevocationReason::CessationOfOperation }
    }
}

impl Authority {
    /// Creates a CA: self-signed for JPKI, under a new root for HPKI.
    pub(super) fn new(kind: AnchorKind, now: UnixMillis, keys: &mut CaKeys) -> Result<Self, TrialPkiError> {
        let params = profile::authority(kind, now)?;
        if !profile::has_root(kind) {
            return Self::self_signed(params, keys.take()?);
        }
        Self::self_signed(profile::hpki_root(now)?, keys.take()?)?.certify_below(params, keys.take()?)
    }

    /// Creates a CA that has this one as its root.
    pub(super) fn certify_below(self, params: CertificateParams, key: KeyPair) -> Result<Self, TrialPkiError> {
        let certificate = self.issue(&params, &key)?;
        Ok(Self { key, certificate, root: Some(Root { certificate: self.certificate, key: Some(self.key) }), params })
    }

    /// Returns the root above this CA.
    pub fn root(&self) -> Result<Self, TrialPkiError> {
        let Some(Root { certificate, key: Some(key) }) = &self.root else { return Err(TrialPkiError::NoRootKey) };
        let key = KeyPair::try_from(key.serialized_der()).map_err(not_certified)?;
        Ok(Self { key, certificate: certificate.clone(), root: None, params: profile::hpki_root(UnixMillis(0))? })
    }

    pub(super) fn self_signed(params: CertificateParams, key: KeyPair) -> Result<Self, TrialPkiError> {
        let certificate = params.self_signed(&key).map_err(not_certified)?.der().to_vec();
        Ok(Self { key, certificate, root: None, params })
    }

    pub(super) fn anchor(&self, kind: AnchorKind) -> AnchorEntry {
        AnchorEntry {
            kind,
            certificate: Blob::from(self.certificate.as_slice()),
            policies: vec![profile::policy(kind).to_owned()],
        }
    }

    pub(super) fn issue(&self, params: &CertificateParams, key: &impl PublicKeyData) -> Result<Vec<u8>, TrialPkiError> {
        let certificate = params.signed_by(key, &self.issuer());
        certificate
            .map(|made| made.der().to_vec())
            .map_err(|source| TrialPkiError::Make { what: "certificate", source })
    }

    /// Issues a CRL, for one distribution point if it is given. Times are truncated to the second.
    pub fn dated_crl(
        &self,
        point: Option<&str>,
        number: u64,
        revoked: &[Revoked],
        this_update: UnixMillis,
        next_update: UnixMillis,
    ) -> Result<Vec<u8>, TrialPkiError> {
        let instant = |at: UnixMillis| rcgen::date_time_ymd(1970, 1, 1) + Duration::from_secs(at.as_secs());
        let entry = |Revoked { serial, since, reason }: &Revoked| RevokedCertParams {
            serial_number: SerialNumber::from_slice(serial.as_bytes()),
            revocation_time: instant(*since),
            reason_code: Some(*reason),
            invalidity_date: None,
        };
        let list = CertificateRevocationListParams {
            this_update: instant(this_update),
            next_update: instant(next_update),
            crl_number: SerialNumber::from(number),
            issuing_distribution_point: point
                .map(|point| CrlIssuingDistributionPoint { distribution_point: profile::point(point), scope: None }),
            revoked_certs: revoked.iter().map(entry).collect(),
            key_identifier_method: KeyIdMethod::Sha256,
        };
        let signed = list.signed_by(&self.issuer());
        signed.map(|made| made.der().to_vec()).map_err(|source| TrialPkiError::Make { what: "CRL", source })
    }

    fn issuer(&self) -> Issuer<'_, &KeyPair> {
        Issuer::from_params(&self.params, &self.key)
    }
}

impl fmt::Debug for Authority {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Authority(key <redacted>)")
    }
}

/// Defines the methods that the public CA types share.
macro_rules! authority_methods {
    ($name:ident, $kind:expr) => {
        impl $name {
            /// The kind of certificates that this CA issues.
            pub const KIND: warifu_protocol::AnchorKind = $kind;

            /// Creates the CA with new RSA-2048 keys. It is valid for ten years from a day before `now`.
            ///
            /// # Errors
            ///
            /// [`TrialPkiError`] when keys or certificates cannot be made.
            pub fn new(now: UnixMillis) -> Result<Self, TrialPkiError> {
                Authority::new(Self::KIND, now, &mut super::CaKeys::default()).map(Self)
            }

            /// Loads the CA if `directory` exists. Otherwise it creates one, which takes `keys` first, and saves nothing.
            pub fn load_or_create(directory: &Path, keys: &mut super::CaKeys) -> Result<Self, TrialPkiError> {
                if directory.exists() {
                    return Self::load(directory);
                }
                Authority::new(Self::KIND, warifu_client::clock::now(), keys).map(Self)
            }

            /// Writes key (mode 0600) and certificates into a directory, which is made when it is absent.
            ///
            /// # Errors
            ///
            /// [`TrialPkiError::File`] when a file exists already or cannot be written.
            pub fn save(&self, directory: &Path) -> Result<(), TrialPkiError> {
                files::save(&self.0, directory)
            }

            /// Reads what [`Self::save`] wrote.
            ///
            /// # Errors
            ///
            /// [`TrialPkiError`] when files are missing, exposed, or not those of such a CA.
            pub fn load(directory: &Path) -> Result<Self, TrialPkiError> {
                let params = profile::authority(Self::KIND, UnixMillis(0))?;
                files::load(profile::has_root(Self::KIND), params, directory).map(Self)
            }

            /// Returns the entry that a genesis pins: the CA's certificate and the policy under which it issues.
            #[must_use]
            pub fn anchor(&self) -> warifu_protocol::AnchorEntry {
                self.0.anchor(Self::KIND)
            }

            /// DER of the CA's certificate.
            #[must_use]
            pub fn certificate_der(&self) -> &[u8] {
                &self.0.certificate
            }

            /// DER of the root's certificate above it, for a CA of two tiers.
            #[must_use]
            pub fn root_der(&self) -> Option<&[u8]> {
                self.0.root.as_ref().map(|root| root.certificate.as_slice())
            }

            /// Creates the CA's next generation, which has the same name and root, and a new key.
            pub fn successor(&self, now: UnixMillis) -> Result<Self, TrialPkiError> {
                let key = super::authority::rsa_key()?;
                self.0.root()?.certify_below(profile::authority(Self::KIND, now)?, key).map(Self)
            }

            /// Returns the CA as an issuer of CRLs with dates and reasons.
            #[must_use]
            pub const fn authority(&self) -> &Authority {
                &self.0
            }

            /// Issues a CRL that lists these serials as revoked at `this_update`. Times are truncated to the second.
            ///
            /// # Errors
            ///
            /// [`TrialPkiError::Make`] when `next_update` is not after `this_update`.
            pub fn crl(
                &self,
                number: u64,
                revoked: &[CertificateSerial],
                this_update: UnixMillis,
                next_update: UnixMillis,
            ) -> Result<Vec<u8>, TrialPkiError> {
                self.crl_at(None, number, revoked, this_update, next_update)
            }

            /// As [`Self::crl_at`], with the date and the reason of each entry.
            pub fn crl_of_entries(
                &self,
                point: &str,
                number: u64,
                revoked: &[super::Revoked],
                (this_update, next_update): (UnixMillis, UnixMillis),
            ) -> Result<Vec<u8>, TrialPkiError> {
                self.0.dated_crl(Some(point), number, revoked, this_update, next_update)
            }

            /// As [`Self::crl`], for the certificates that name this distribution point, an address.
            pub fn crl_at(
                &self,
                point: Option<&str>,
                number: u64,
                revoked: &[CertificateSerial],
                this_update: UnixMillis,
                next_update: UnixMillis,
            ) -> Result<Vec<u8>, TrialPkiError> {
                let revoked = Vec::from_iter(revoked.iter().map(|serial| super::Revoked::ceased(*serial, this_update)));
                self.0.dated_crl(point, number, &revoked, this_update, next_update)
            }
        }
    };
}
pub(super) use authority_methods;

/// A public key that a certificate is issued for.
pub(super) struct SubjectKey {
    pub(super) algorithm: &'static SignatureAlgorithm,
    pub(super) bytes: Vec<u8>,
}

impl SubjectKey {
    /// Converts a holder's key, which the nodes hold in shares.
    pub(super) fn of_holder(key: &CertificateKey) -> Result<Self, TrialPkiError> {
        match key {
            CertificateKey::Ed25519(key) => Ok(Self { algorithm: &PKCS_ED25519, bytes: key.to_vec() }),
            CertificateKey::Rsa { pkcs1, .. } => Ok(Self { algorithm: &PKCS_RSA_SHA256, bytes: pkcs1.clone() }),
            CertificateKey::EcdsaP256(_) | CertificateKey::EcdsaP384(_) | CertificateKey::EcdsaP521(_) => {
                Err(TrialPkiError::CardKeyKind { kind: key.kind() })
            }
        }
    }

    /// Reads the DER SubjectPublicKeyInfo of a card.
    pub(super) fn of_card(spki: &[u8]) -> Result<Self, TrialPkiError> {
        match CertificateKey::parse_spki(spki).map_err(|source| TrialPkiError::CardKey { source })? {
            CertificateKey::Rsa { pkcs1, .. } => Ok(Self { algorithm: &PKCS_RSA_SHA256, bytes: pkcs1 }),
            CertificateKey::EcdsaP384(point) => Ok(Self { algorithm: &PKCS_ECDSA_P384_SHA384, bytes: point }),
            other @ (CertificateKey::EcdsaP256(_) | CertificateKey::EcdsaP521(_) | CertificateKey::Ed25519(_)) => {
                Err(TrialPkiError::CardKeyKind { kind: other.kind() })
            }
        }
    }
}

impl PublicKeyData for SubjectKey {
    fn der_bytes(&self) -> &[u8] {
        &self.bytes
    }

    fn algorithm(&self) -> &'static SignatureAlgorithm {
        self.algorithm
    }
}

/// A random serial number of 16 bytes.
pub(super) fn random_serial() -> CertificateSerial {
    let mut bytes: [u8; 16] = rand::random();
    // Keeps the number positive and its length fixed.
    bytes[0] = bytes[0] & 0x3f | 0x40;
    CertificateSerial::new(&bytes).expect("16 bytes that do not begin with zero are a serial number")
}

const fn not_certified(source: rcgen::Error) -> TrialPkiError {
    TrialPkiError::Make { what: "CA certificate", source }
}

pub(super) fn rsa_key() -> Result<KeyPair, TrialPkiError> {
    KeyPair::generate_rsa_for(&PKCS_RSA_SHA256, RsaKeySize::_2048)
        .map_err(|source| TrialPkiError::Make { what: "CA key", source })
}
