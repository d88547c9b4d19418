//! Rows for the tables of verdicts: a prescription, what the pharmacy trusts and knows, and the outcome.

use std::sync::LazyLock;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use rcgen::{
    CertificateParams, CrlDistributionPoint, CrlIssuingDistributionPoint, RevocationReason, RevokedCertParams,
};
use warifu_client::verify::{Check, Checks, Report, Verifier, VerifyOptions};
use warifu_pki::{Certificate, Crl, Profile};
use warifu_protocol::{AnchorEntry, AnchorKind, UnixMillis};
use warifu_testkit::{HOUR, revoked, set_validity};
use warifu_trial::pki::TimestampAuthority;

use super::support::{Ca, PRODUCTION_POLICY, SIGNING_TIME, Signer, set_policies, signed_prescription};

/// The doctor in the sample prescription.
pub(super) const NAME: &str = "試験 医師";
/// The serial number of her certificate.
pub(super) const DOCTOR: u64 = 7;
/// The hour of the verdict. A CRL is fresh for 96 hours.
pub(super) const NOW: i64 = 48;

// An outcome is the chain's check, the revocation's check, the warnings, and the decision on dispensing.
pub(super) const CLEAN: &str = "Passed Passed [] dispensed";
pub(super) const NO_CRL: &str = "Passed NotChecked [revocation-not-checked] dispensed";
pub(super) const REVOKED_LATER: &str = "Passed Passed [revoked-later] dispensed";
pub(super) const REVOKED_UNPROVEN: &str = "Passed NotChecked [revoked-unproven] refused: revoked-unproven";
pub(super) const REVOKED: &str = "Passed Failed [] refused: revoked";
pub(super) const EXPIRED_UNPROVEN: &str =
    "NotChecked NotChecked [expired-unproven revocation-not-checked] refused: expired-unproven";
pub(super) const BAD_CHAIN: &str = "Failed NotChecked [] refused: prescription-unverified";
pub(super) const UNKNOWN_ISSUER: &str = "Failed NotChecked [] refused: issuer-unknown";

static TIMESTAMPS: LazyLock<TimestampAuthority> = LazyLock::new(|| TimestampAuthority::new(hour(-1000)).unwrap());

/// Counts from [`SIGNING_TIME`], which is 09:00 in Japan on the prescription's day of issue.
pub(super) const fn hour(count: i64) -> UnixMillis {
    UnixMillis(SIGNING_TIME.0.saturating_add_signed(count * HOUR as i64))
}

pub(super) fn entry(serial: u64, at: i64, reason: impl Into<Option<RevocationReason>>) -> RevokedCertParams {
    RevokedCertParams { reason_code: reason.into(), ..revoked(serial.into(), hour(at)) }
}

pub(super) fn expiring(at: i64) -> impl Fn(&mut CertificateParams) {
    move |params| set_validity(params, hour(-1000), hour(at))
}

pub(super) fn point(name: &str) -> CrlDistributionPoint {
    CrlDistributionPoint { uris: vec![format!("http://ca.example/{name}.crl")] }
}

pub(super) fn parse_crl(der: &[u8]) -> Crl {
    Crl::parse_in(Profile::RelyingParty, der).unwrap()
}

impl Ca {
    pub(super) fn prescription(&self) -> Case {
        Case::by(&self.rsa_doctor(DOCTOR, NAME))
    }

    pub(super) fn prescription_with(&self, edit: impl FnOnce(&mut CertificateParams)) -> Case {
        Case::by(&self.rsa_doctor_with(DOCTOR, NAME, edit))
    }

    /// Certifies the name and key of another CA.
    pub(super) fn link(&self, serial: u64, other: &Self) -> Vec<u8> {
        self.link_with(serial, other, |_| {})
    }

    pub(super) fn link_with(&self, serial: u64, other: &Self, edit: impl FnOnce(&mut CertificateParams)) -> Vec<u8> {
        let mut params = other.issuer.params.clone();
        (params.serial_number, params.use_authority_key_identifier_extension) = (Some(serial.into()), true);
        set_policies(&mut params, &[PRODUCTION_POLICY]);
        edit(&mut params);
        self.issuer.issue(&params, &other.issuer.key).0
    }

    /// Issues a fresh CRL.
    pub(super) fn crl(&self, entries: &[RevokedCertParams]) -> Vec<u8> {
        self.dated_crl(1, NOW - 1, entries)
    }

    pub(super) fn dated_crl(&self, number: u64, at: i64, entries: &[RevokedCertParams]) -> Vec<u8> {
        self.issuer.crl_with(number, hour(at), &[], |crl| crl.revoked_certs = entries.to_vec())
    }

    /// Issues a fresh CRL for the certificates that name this [`point`].
    pub(super) fn crl_for(&self, name: &str, serials: &[u64]) -> Vec<u8> {
        let point = CrlIssuingDistributionPoint { distribution_point: point(name), scope: None };
        self.issuer.crl_with(1, hour(NOW - 1), serials, |crl| crl.issuing_distribution_point = Some(point))
    }
}

#[derive(Clone)]
pub(super) struct Case {
    pub(super) xml: String,
    pub(super) options: VerifyOptions,
    pub(super) now: i64,
    pinned: Vec<AnchorEntry>,
    crls: Vec<Vec<u8>>,
}

impl Case {
    pub(super) fn of(xml: String) -> Self {
        Self { xml, options: VerifyOptions::default(), now: NOW, pinned: Vec::new(), crls: Vec::new() }
    }

    pub(super) fn by(doctor: &Signer) -> Self {
        Self::of(signed_prescription(doctor))
    }

    pub(super) fn with(&self, edit: impl FnOnce(&mut Self)) -> Self {
        let mut case = self.clone();
        edit(&mut case);
        case
    }

    /// Lists these CAs, as `[trust]` does.
    pub(super) fn trusting(&self, certificates: &[&Vec<u8>]) -> Self {
        let parsed = certificates.iter().map(|der| Certificate::parse_in(Profile::RelyingParty, der).unwrap());
        self.with(|case| case.options.anchors.extend(parsed))
    }

    pub(super) fn pinning(&self, certificate: &[u8], policy: &str) -> Self {
        let (certificate, policies) = (certificate.into(), vec![policy.to_owned()]);
        self.with(|case| case.pinned.push(AnchorEntry { kind: AnchorKind::HpkiSigning, certificate, policies }))
    }

    pub(super) fn knowing(&self, crls: impl IntoIterator<Item = Vec<u8>>) -> Self {
        self.with(|case| case.crls.extend(crls))
    }

    /// Lists a CA, with a fresh and empty CRL.
    pub(super) fn under(&self, ca: &Ca) -> Self {
        self.trusting(&[&ca.der]).knowing([ca.crl(&[])])
    }

    pub(super) fn at(&self, at: i64) -> Self {
        self.with(|case| case.options.at = Some(hour(at)))
    }

    /// Adds a timestamp, and trusts its CA.
    pub(super) fn stamped(&self, at: i64) -> Self {
        self.with(|case| {
            case.xml = TIMESTAMPS.stamp(&case.xml, hour(at)).unwrap();
            case.options.timestamp_anchors = vec![Certificate::parse(TIMESTAMPS.certificate_der()).unwrap()];
        })
    }

    /// Puts certificates and CRLs into the unsigned part of the signature, as archiving does.
    pub(super) fn carrying(&self, certificates: &[&Vec<u8>], crls: &[&Vec<u8>]) -> Self {
        let element = |name: &str, content: String| {
            if content.is_empty() { content } else { format!("<xa:{name}>{content}</xa:{name}>") }
        };
        let each = |name, all: &[&Vec<u8>]| String::from_iter(all.iter().map(|der| element(name, BASE64.encode(der))));
        let values = element("CertificateValues", each("EncapsulatedX509Certificate", certificates))
            + &element("RevocationValues", element("CRLValues", each("EncapsulatedCRLValue", crls)));
        let unsigned = element("UnsignedProperties", element("UnsignedSignatureProperties", values));
        self.with(|case| case.xml.insert_str(case.xml.find("</xa:QualifyingProperties>").unwrap(), &unsigned))
    }

    pub(super) fn verifier(&self) -> Verifier {
        let verifier = Verifier::new(self.options.clone(), &self.pinned);
        for der in &self.crls {
            verifier.add_crl(&parse_crl(der), hour(self.now)).unwrap();
        }
        verifier
    }

    pub(super) fn report(&self) -> Report {
        self.verifier().verify(self.xml.as_bytes(), hour(self.now)).with_checks()
    }

    pub(super) fn outcome(&self, verifier: &Verifier) -> String {
        let report = verifier.verify(self.xml.as_bytes(), hour(self.now)).with_checks();
        let Checks { signature, chain, role, revocation } = report.signatures[0].checks.unwrap();
        assert_eq!(report.valid, ![signature, chain, role, revocation].contains(&Check::Failed), "{report}");
        let (mut warnings, decision) = match report.before_dispensing(!self.options.anchors.is_empty()) {
            Ok(concerns) => (Vec::from_iter(concerns.iter().map(|one| one.texts()[0])), "dispensed".to_owned()),
            Err(objection) => {
                assert!(!objection.detail.is_empty(), "{objection:?}");
                let warnings = report.signatures[0].warnings.iter().flatten().filter(|_| report.valid);
                (warnings.map(|one| one.code.as_str()).collect(), format!("refused: {}", objection.concern.texts()[0]))
            }
        };
        warnings.sort_unstable();
        format!("{chain:?} {revocation:?} [{}] {decision}", warnings.join(" "))
    }
}

/// Checks each row twice, the second time with its CAs and CRLs in reverse order, and names every row that fails.
#[track_caller]
pub(super) fn must_judge<'a>(rows: impl IntoIterator<Item = (&'a str, Case, &'a str)>) {
    let mut wrong = Vec::new();
    for (what, case, expected) in rows {
        let reversed = case.with(|case| {
            case.options.anchors.reverse();
            case.pinned.reverse();
            case.crls.reverse();
        });
        let found = [&case, &reversed].map(|case| case.outcome(&case.verifier()));
        if found != [expected; 2] {
            wrong.push(format!("{what}: {found:?} instead of `{expected}`: {:?}", case.report().signatures[0].problem));
        }
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}
