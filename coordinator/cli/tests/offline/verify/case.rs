//! Rows for the tables of verdicts: a prescription, what the pharmacy trusts and knows, and the outcome.

use std::sync::LazyLock;

use rcgen::{
    CertificateParams, CrlDistributionPoint, CrlIssuingDistributionPoint, RevocationReason, RevokedCertParams,
};
use warifu_client::verify::{Check, Checks, Decision, Overrides, Report, Verdict, Verifier, VerifyOptions};
use warifu_document::sample;
use warifu_pki::{Certificate, Crl, Profile};
use warifu_protocol::{AnchorEntry, AnchorKind, UnixMillis};
use warifu_testkit::{HOUR, revoked, set_validity};
use warifu_trial::pki::TimestampAuthority;

use super::support::{Ca, SIGNING_TIME, Signer, carrying, signed_prescription};

/// The doctor in the sample prescription.
pub(super) const NAME: &str = "試験 医師";
/// The serial number of her certificate.
pub(super) const DOCTOR: u64 = 7;
/// The hour of the verdict. A CRL is fresh for 96 hours.
pub(super) const NOW: i64 = 48;

// An outcome is the chain's check, the revocation's check, the warnings, and the decision on dispensing.
pub(super) const CLEAN: &str = "Passed Passed [] dispensed";
pub(super) const NO_CRL: &str = "Passed NotChecked [revocation-not-checked] refused: revocation-not-checked";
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

    pub(super) fn naming_crl_signer(&self, certificate: &[u8]) -> Self {
        let signer = Certificate::parse_in(Profile::RelyingParty, certificate).unwrap();
        self.with(|case| case.options.crl_signers.push(signer))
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
        self.with(|case| case.xml = carrying(&case.xml, certificates, crls))
    }

    pub(super) fn verifier(&self) -> Verifier {
        let verifier = Verifier::new(self.options.clone(), &self.pinned);
        for der in &self.crls {
            verifier.add_crl(&parse_crl(der), hour(self.now)).unwrap();
        }
        verifier
    }

    pub(super) fn report(&self) -> Report {
        self.verifier().verify(self.xml.as_bytes(), hour(self.now))
    }

    /// Decides on a dispensing record around the prescription.
    pub(super) fn decide(&self, verifier: &Verifier, overrides: Overrides) -> Decision {
        let record = sample::new_dispensing(&self.xml).unwrap();
        Decision::of(Vec::new(), Some(&verifier.verify(record.as_bytes(), hour(self.now))), overrides)
    }

    pub(super) fn outcome(&self, verifier: &Verifier) -> String {
        let report = verifier.verify(self.xml.as_bytes(), hour(self.now));
        let Checks { signature, chain, role, revocation } = report.signatures[0].checks;
        let checks = [signature, chain, role, revocation];
        assert_eq!(report.verdict == Verdict::Invalid, checks.contains(&Check::Failed), "{report}");
        assert_eq!(report.valid, checks == [Check::Passed; 4], "{report}");
        let decision = self.decide(verifier, Overrides::default());
        assert_eq!(report.valid, decision.objection.is_none(), "{report}");
        let (mut warnings, decision) = match decision.objection {
            None => (Vec::from_iter(decision.concerns.iter().map(|one| one.texts()[0])), "dispensed".to_owned()),
            Some(objection) => {
                assert!(objection.detail.is_some(), "{objection:?}");
                let warnings = report.signatures[0].warnings.iter().filter(|_| report.verdict != Verdict::Invalid);
                (warnings.map(|one| one.code.as_str()).collect(), format!("refused: {}", objection.concern.texts()[0]))
            }
        };
        // Many rows are judged weeks later, and the period has a test of its own.
        warnings.retain(|code| *code != "period-ended");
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
