//! Issues a hierarchy's certificates and CRLs, and gives them to `warifu verify` and `openssl verify`.

use std::fs;
use std::process::{Command, Output};
use std::sync::LazyLock;

use rand::seq::SliceRandom as _;
use rcgen::{BasicConstraints, IsCa, RevocationReason, RevokedCertParams, SerialNumber};
use serde_json::Value;
use tempfile::TempDir;
use warifu_protocol::{AnchorKind, SubjectFields, UnixMillis};
use warifu_testkit::{Ca, DAY, Dice, HOUR, NOW, revoked, set_validity, signing_params, trial_key_pair};

use super::hierarchy::{Certificate, Crl, End, Hierarchy, NAMES, Revocation};
use crate::offline::verify::support::{
    self, PRODUCTION_POLICY, SIGNING_TIME, carrying, set_policies, signed_prescription,
};

/// The time of both programs' verdicts.
const AT: UnixMillis = UnixMillis(SIGNING_TIME.0 + 10 * DAY);

static CAS: LazyLock<[Ca; NAMES.len()]> = LazyLock::new(|| {
    std::array::from_fn(|key| Ca::of_key(AnchorKind::HpkiSigning, NAMES[key], trial_key_pair(key + 1), |_| {}))
});

/// OpenSSL's `X509_V_ERR_*` codes, each with its position in the path.
pub(super) type Errors = Vec<(u32, usize)>;

pub(super) struct Programs<'a> {
    hierarchy: &'a Hierarchy,
    certificates: Vec<Vec<u8>>,
    crls: Vec<Vec<u8>>,
    prescription: String,
    directory: TempDir,
}

impl<'a> Programs<'a> {
    pub(super) fn new(hierarchy: &'a Hierarchy) -> Self {
        let certificates = Vec::from_iter(hierarchy.certificates.iter().map(issue));
        let crls = (0..NAMES.len()).filter_map(|key| crl(hierarchy, key)).collect();
        let directory = tempfile::tempdir().unwrap();
        for (number, der) in certificates.iter().enumerate() {
            fs::write(directory.path().join(number.to_string()), der).unwrap();
        }
        let mut doctor = support::Ca::new("Replaced").rsa_doctor(1, "");
        doctor.certificate.clone_from(&certificates[0]);
        Self { hierarchy, certificates, crls, prescription: signed_prescription(&doctor), directory }
    }

    /// Returns the report on the signature, with the files and the document's certificates in a random order.
    pub(super) fn warifu(&self, dice: &mut Dice) -> Value {
        let (listed, enclosed): (Vec<_>, Vec<_>) = self.hierarchy.certificates[1..].iter().partition(|ca| ca.is_listed);
        let mut all = [self.der(&listed), self.der(&enclosed), self.crls.iter().collect()];
        all.iter_mut().for_each(|files| files.shuffle(&mut dice.0));
        let [listed, enclosed, crls] = all;
        for (kind, files) in [("crt", listed), ("crl", crls)] {
            fs::create_dir_all(self.directory.path().join(kind)).unwrap();
            for (number, der) in files.iter().enumerate() {
                self.write(&format!("{kind}/{number}.{kind}"), der);
            }
        }
        self.write("signed.xml", carrying(&self.prescription, &enclosed, &[]));

        let at = jiff::Timestamp::from_millisecond(AT.0 as i64).unwrap();
        let mut arguments = format!("signed.xml --json --trust crt --crl-signer crt --at {at}");
        // A directory without a usable CRL is a usage error.
        if (0..NAMES.len()).any(|key| self.hierarchy.is_listed(key) && self.hierarchy.crls[key] != Crl::Missing) {
            arguments += " --crl crl";
        }
        if self.hierarchy.requires_policy {
            arguments += &format!(" --policy {PRODUCTION_POLICY}");
        }
        let output = self.verify(env!("CARGO_BIN_EXE_warifu"), &arguments);
        let mut report: Value = serde_json::from_slice(&output.stdout).unwrap_or_else(|_| panic!("{output:?}"));
        report["signatures"][0].take()
    }

    /// Lets OpenSSL find and judge a path by itself.
    pub(super) fn openssl_on_all(&self) -> Errors {
        let cas = Vec::from_iter(&self.hierarchy.certificates[1..]);
        self.openssl_on_doctor(&cas, &format!("-crl_check_all {}", self.bundle("CRLfile", self.crls.iter().collect())))
    }

    /// Lets OpenSSL judge one path, apart from revocation.
    pub(super) fn openssl_on_path(&self, path: &[&Certificate]) -> Errors {
        self.openssl_on_doctor(&path[1..], "")
    }

    /// Lets OpenSSL look each certificate up in its issuer's CRL. In a path it would stop at the first missing CRL.
    pub(super) fn openssl_on_each(&self) -> Vec<Errors> {
        let keys = self.bundle("trusted", CAS.iter().map(|ca| &ca.der.0).collect());
        let crls = self.bundle("CRLfile", self.crls.iter().collect());
        self.openssl(&format!("-crl_check {keys} {crls}"), self.certificates.len())
    }

    fn openssl_on_doctor(&self, cas: &[&Certificate], options: &str) -> Errors {
        let (anchors, others): (Vec<_>, Vec<_>) = cas.iter().copied().partition(|ca| self.hierarchy.is_anchor(ca));
        let (anchors, others) =
            (self.bundle("trusted", self.der(&anchors)), self.bundle("untrusted", self.der(&others)));
        let explicit = if self.hierarchy.requires_policy { "-explicit_policy" } else { "" };
        let options = format!("-partial_chain {anchors} {others} -policy {PRODUCTION_POLICY} {explicit} {options}");
        self.openssl(&options, 1).remove(0)
    }

    /// Returns the errors of each of the first `count` certificates.
    fn openssl(&self, options: &str, count: usize) -> Vec<Errors> {
        let files = Vec::from_iter((0..count).map(|number| number.to_string())).join(" ");
        let output = self.verify("openssl", &format!("-attime {} {options} {files}", AT.as_secs()));
        let (mut all, mut pending) = (vec![Errors::new(); count], Errors::new());
        for line in String::from_utf8_lossy(&output.stderr).lines() {
            match Vec::from_iter(line.split([' ', ':']))[..] {
                // An error of the policies has no position in some versions.
                ["error", code, "at", depth, ..] => pending.push((code.parse().unwrap(), depth.parse().unwrap_or(0))),
                ["error", file, .., "failed"] => all[file.parse::<usize>().unwrap()].append(&mut pending),
                _ => {}
            }
        }
        let accepted = String::from_utf8_lossy(&output.stdout).matches(": OK").count();
        assert!(pending.is_empty() && accepted == all.iter().filter(|errors| errors.is_empty()).count(), "{output:?}");
        all
    }

    /// Writes a PEM file, and returns the option that names it. OpenSSL refuses an empty file.
    fn bundle(&self, option: &str, objects: Vec<&Vec<u8>>) -> String {
        let label = if option == "CRLfile" { "X509 CRL" } else { "CERTIFICATE" };
        let blocks = Vec::from_iter(objects.into_iter().map(|der| pem::Pem::new(label, der.clone())));
        self.write(option, pem::encode_many(&blocks));
        if blocks.is_empty() { String::new() } else { format!("-{option} {option}") }
    }

    fn der(&self, certificates: &[&Certificate]) -> Vec<&Vec<u8>> {
        certificates.iter().map(|one| &self.certificates[one.number]).collect()
    }

    fn write(&self, file: &str, content: impl AsRef<[u8]>) {
        fs::write(self.directory.path().join(file), content).unwrap();
    }

    fn verify(&self, program: &str, arguments: &str) -> Output {
        let mut command = Command::new(program);
        command.arg("verify").args(arguments.split_whitespace()).current_dir(&self.directory).output().unwrap()
    }
}

fn issue(one: &Certificate) -> Vec<u8> {
    let doctor;
    let (mut params, key) = if let Some(ca) = CAS.get(one.key) {
        let mut params = ca.params.clone();
        params.is_ca = IsCa::Ca(one.path_length.map_or(BasicConstraints::Unconstrained, BasicConstraints::Constrained));
        (params, &ca.key)
    } else {
        doctor = trial_key_pair(0);
        let subject = SubjectFields::new("JP", None, "Taro Shiken", "1").unwrap();
        (signing_params(&subject, "Medical Doctor", PRODUCTION_POLICY), &doctor)
    };
    params.serial_number = Some(serial(one));
    params.use_authority_key_identifier_extension = !one.is_root();
    set_policies(&mut params, one.policies);
    set_validity(&mut params, NOW, one.expiry.map_or_else(|| AT.plus(100 * DAY), time));
    CAS[one.issuer].issue(&params, key).0
}

fn crl(hierarchy: &Hierarchy, key: usize) -> Option<Vec<u8>> {
    let age = match hierarchy.crls[key] {
        Crl::Fresh => HOUR,
        Crl::Stale => 5 * DAY,
        Crl::Missing => return None,
    };
    let entries = hierarchy.certificates.iter().filter(|one| NAMES[one.issuer] == NAMES[key]).filter_map(|one| {
        let (reason, end) = match one.revocation? {
            Revocation::Routine(end) => (RevocationReason::Superseded, end),
            Revocation::Hold => (RevocationReason::CertificateHold, End::AfterSigning),
            Revocation::Compromise => (RevocationReason::KeyCompromise, End::AfterSigning),
        };
        Some(RevokedCertParams { reason_code: Some(reason), ..revoked(serial(one), time(end)) })
    });
    Some(CAS[key].crl_with(1, AT.minus(age), &[], |crl| crl.revoked_certs = entries.collect()))
}

fn serial(one: &Certificate) -> SerialNumber {
    (one.number as u64 + 1).into()
}

fn time(end: End) -> UnixMillis {
    match end {
        End::BeforeSigning => SIGNING_TIME.minus(2 * DAY),
        End::AfterSigning => SIGNING_TIME.plus(2 * DAY),
    }
}
