//! OCSP against `openssl ocsp`, in both directions, and the cause of each refusal.

use std::process::Command;

use base64::prelude::{BASE64_STANDARD, Engine as _};
use rcgen::{
    CertificateParams, CustomExtension, ExtendedKeyUsagePurpose, KeyPair, KeyUsagePurpose, PKCS_ECDSA_P256_SHA256,
    PKCS_ECDSA_P384_SHA384, SigningKey as _,
};
use tempfile::TempDir;
use warifu_protocol::limits::OCSP_ANSWER_BYTES_MAX;
use warifu_protocol::{AnchorKind, Blob, Policy, UnixMillis};
use warifu_testkit::{Ca, DAY, Dice, HOUR, SeedTree, set_validity, trial_key_pair};

use crate::ocsp::CertificateStatus::{self, Good, Held, Revoked, Superseded};
use crate::ocsp::{AnswerDraft, Authority, OcspAnswer, OcspError, requested_serial};
use crate::{Certificate, CertificateSerial};

const CA_NAME: &str = "TRIAL JPKI CA";
const OCSP_NOCHECK: [u64; 10] = [1, 3, 6, 1, 5, 5, 7, 48, 1, 5];
/// `None` stands for `unknown`.
const STATUSES: [Option<CertificateStatus>; 5] = [Some(Good), Some(Held), Some(Superseded), Some(Revoked), None];

/// Returns an RSA key, or a new key on one of two curves. The stored RSA keys differ by their number.
fn key(algorithm: usize, number: usize) -> KeyPair {
    match algorithm {
        0 => trial_key_pair(number),
        1 => KeyPair::generate_for(&PKCS_ECDSA_P256_SHA256).unwrap(),
        _ => KeyPair::generate_for(&PKCS_ECDSA_P384_SHA384).unwrap(),
    }
}

struct Signer {
    certificate: Certificate,
    key: KeyPair,
}

impl Signer {
    fn root(name: &str, key: KeyPair, now: UnixMillis) -> (Ca, Self) {
        let ca = Ca::of_key(AnchorKind::JpkiUserAuthentication, name, key, |params| {
            set_validity(params, now.minus(30 * DAY), now.plus(365 * DAY));
        });
        let Ca { der, key, .. } = ca.clone();
        (ca, Self { certificate: Certificate::parse(der.as_slice()).unwrap(), key })
    }

    /// A responder as RFC 6960 wants it, before the edit.
    fn responder(ca: &Ca, serial: u64, key: KeyPair, edit: impl FnOnce(&mut CertificateParams)) -> Self {
        let der = ca.issue_card(serial, &key, |params| {
            params.extended_key_usages = vec![ExtendedKeyUsagePurpose::OcspSigning];
            params.custom_extensions = vec![CustomExtension::from_oid_content(&OCSP_NOCHECK, vec![0x05, 0x00])];
            edit(params);
        });
        Self { certificate: Certificate::parse(der.as_slice()).unwrap(), key }
    }

    fn sign(&self, draft: AnswerDraft<'_>) -> Vec<u8> {
        AnswerDraft { signer: &self.certificate, ..draft }.sign(|bytes| self.key.sign(bytes).unwrap())
    }
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Role {
    Ca,
    Certified,
    Pinned,
}

const ROLES: [Role; 3] = [Role::Ca, Role::Certified, Role::Pinned];

/// A CA with a signer in each role, and their files for OpenSSL.
struct Scene {
    /// The time of day in whole seconds, because OpenSSL reads the clock.
    now: UnixMillis,
    ca: Ca,
    signers: [Signer; 3],
    authority: Authority,
    directory: TempDir,
}

impl Scene {
    fn new(algorithm: usize) -> Self {
        let now = UnixMillis(warifu_testkit::now().as_secs() * 1_000);
        let (ca, root) = Signer::root(CA_NAME, key(algorithm, 1), now);
        let certified = Signer::responder(&ca, 2, key(algorithm, 2), |_| {});
        let (stranger, _) = Signer::root("TRIAL Operator", key(1, 0), now);
        let pinned = Signer::responder(&stranger, 3, key(algorithm, 3), |params| params.custom_extensions.clear());
        let authority = Authority::new(root.certificate.clone(), &[Blob::from(pinned.certificate.der())]);
        let scene = Self { now, ca, signers: [root, certified, pinned], authority, directory: TempDir::new().unwrap() };
        for role in ROLES {
            let signer = scene.signer(role);
            scene.write(&format!("{role:?}.crt"), pem("CERTIFICATE", signer.certificate.der()));
            scene.write(&format!("{role:?}.key"), pem("PRIVATE KEY", &signer.key.serialize_der()));
        }
        scene
    }

    const fn signer(&self, role: Role) -> &Signer {
        &self.signers[role as usize]
    }

    fn pin_of(&self, role: Role) -> Option<warifu_protocol::SpkiHash> {
        (role == Role::Pinned).then(|| self.signer(role).certificate.spki_hash())
    }

    const fn draft<'a>(&'a self, serial: &'a CertificateSerial, status: Option<CertificateStatus>) -> AnswerDraft<'a> {
        let issuer = &self.authority.certificate;
        AnswerDraft { issuer, signer: issuer, serial, status, this_update: self.now, next_update: None }
    }

    fn verify(&self, answer: &[u8], serial: &CertificateSerial) -> Result<OcspAnswer, OcspError> {
        self.authority.verify(answer, serial, self.now, &Policy::default())
    }

    fn write(&self, file: &str, bytes: impl AsRef<[u8]>) {
        std::fs::write(self.directory.path().join(file), bytes).unwrap();
    }

    fn read(&self, file: &str) -> Vec<u8> {
        std::fs::read(self.directory.path().join(file)).unwrap()
    }

    /// Runs `openssl ocsp` on the scene's files, and returns all that it prints.
    fn openssl(&self, arguments: &str) -> String {
        let mut command = Command::new("openssl");
        command.arg("ocsp").args(arguments.split_whitespace()).current_dir(&self.directory);
        let output = command.output().expect("openssl");
        let text = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
        assert!(output.status.success(), "openssl ocsp {arguments}\n{text}");
        text
    }

    /// Has OpenSSL answer the request in `request.der` from `index.txt`. Returns the answer and OpenSSL's text of it.
    fn ask_openssl(&self, role: Role, options: &str) -> (Vec<u8>, String) {
        let files = "-index index.txt -CA Ca.crt -reqin request.der -respout answer.der -resp_text -noverify";
        let text = self.openssl(&format!("{files} -rsigner {role:?}.crt -rkey {role:?}.key {options}"));
        (self.read("answer.der"), text)
    }
}

fn pem(label: &str, der: &[u8]) -> String {
    let lines = Vec::from_iter(der.chunks(48).map(|line| BASE64_STANDARD.encode(line)));
    format!("-----BEGIN {label}-----\n{}\n-----END {label}-----\n", lines.join("\n"))
}

fn one_of<T: Copy>(dice: &mut Dice, choices: &[T]) -> T {
    *dice.pick(choices).unwrap()
}

/// The longest serials are drawn often, because their sign byte is a limit of its own.
fn random_serial(dice: &mut Dice) -> CertificateSerial {
    let mut bytes = dice.bytes::<{ CertificateSerial::LEN_MAX }>();
    bytes[0] = bytes[0].max(1);
    CertificateSerial::new(&bytes[..one_of(dice, &[1, 2, 4, 8, 19, 20, 20])]).unwrap()
}

/// Returns a line of OpenSSL's index. `revocation` is empty for a good certificate.
fn index_line(serial: &CertificateSerial, revocation: &str) -> String {
    let state = if revocation.is_empty() { 'V' } else { 'R' };
    format!("{state}\t491231000000Z\t{revocation}\t{}\tunknown\t/CN=card\n", hex::encode_upper(serial.as_bytes()))
}

fn field<'a>(text: &'a str, name: &str) -> Option<&'a str> {
    text.lines().find_map(|line| line.trim().strip_prefix(name)?.strip_prefix(": "))
}

/// Reads a time such as `Jan  1 00:00:00 2026 GMT`.
fn time(text: &str) -> UnixMillis {
    let parts = Vec::from_iter(text.split([' ', ':']).filter(|part| !part.is_empty()));
    let month = "JanFebMarAprMayJunJulAugSepOctNovDec".find(parts[0]).unwrap() / 3 + 1;
    let [day, hour, minute, second] = [1, 2, 3, 4].map(|place| parts[place].parse().unwrap());
    let time = der::DateTime::new(parts[5].parse().unwrap(), month.try_into().unwrap(), day, hour, minute, second);
    UnixMillis(time.unwrap().unix_duration().as_secs() * 1_000)
}

/// Reads OpenSSL's text of an answer.
fn reading(text: &str, pinned_responder: Option<warifu_protocol::SpkiHash>) -> Result<OcspAnswer, OcspError> {
    let reason = field(text, "Revocation Reason").and_then(|reason| reason.split(' ').next());
    let status = match (field(text, "Cert Status").unwrap(), reason) {
        ("good", None) => Good,
        ("revoked", Some("certificateHold" | "removeFromCRL")) => Held,
        ("revoked", Some("superseded")) => Superseded,
        ("revoked", _) => Revoked,
        ("unknown", None) => return Err(OcspError::Unknown),
        other => panic!("OpenSSL says {other:?}"),
    };
    Ok(OcspAnswer {
        status,
        this_update: time(field(text, "This Update").unwrap()),
        next_update: field(text, "Next Update").map(time),
        produced_at: time(field(text, "Produced At").unwrap()),
        pinned_responder,
    })
}

#[test]
fn we_read_the_answers_of_openssl_as_it_does() {
    /// The entry in the index, and its meaning. The first is not in the index.
    const ENTRIES: [(&str, Option<CertificateStatus>); 12] = [
        ("", None),
        ("", Some(Good)),
        ("", Some(Good)),
        ("250101000000Z", Some(Revoked)),
        ("250101000000Z,unspecified", Some(Revoked)),
        ("250101000000Z,keyCompromise", Some(Revoked)),
        ("250101000000Z,CACompromise", Some(Revoked)),
        ("250101000000Z,affiliationChanged", Some(Revoked)),
        ("250101000000Z,cessationOfOperation", Some(Revoked)),
        ("250101000000Z,superseded", Some(Superseded)),
        ("250101000000Z,certificateHold", Some(Held)),
        ("250101000000Z,holdInstruction,holdInstructionReject", Some(Held)),
    ];
    let mut dice = SeedTree::new(0).rng("answers of OpenSSL", 0);
    for (algorithm, digest) in [(0, "sha256"), (0, "sha512"), (1, "sha256"), (2, "sha384")] {
        let scene = Scene::new(algorithm);
        for (role, (revocation, status)) in ROLES.into_iter().flat_map(|role| ENTRIES.map(|entry| (role, entry))) {
            if dice.permille(400) {
                continue;
            }
            let serial = random_serial(&mut dice);
            scene.write("index.txt", status.map(|_| index_line(&serial, revocation)).unwrap_or_default());
            // OpenSSL answers with the digest of the request. Its own requests have a nonce.
            if dice.permille(600) {
                scene.write("request.der", scene.authority.request(&serial));
            } else {
                let (id, number) = (one_of(&mut dice, &["sha1", "sha256"]), hex::encode(serial.as_bytes()));
                scene.openssl(&format!("-issuer Ca.crt -{id} -serial 0x{number} -reqout request.der"));
            }
            assert_eq!(requested_serial(&scene.read("request.der"), &scene.authority.certificate), Some(serial));
            let options = [
                one_of(&mut dice, &["", "-resp_key_id"]),
                one_of(&mut dice, &["", "", "-resp_no_certs"]),
                one_of(&mut dice, &["", "-nmin 90", "-ndays 7"]),
            ]
            .join(" ");
            let (answer, text) = scene.ask_openssl(role, &format!("-rmd {digest} {options}"));
            let mut expected = reading(&text, scene.pin_of(role));
            assert_eq!(expected.as_ref().ok().map(|answer| answer.status), status, "{text}");
            if role == Role::Certified && options.contains("-resp_no_certs") {
                expected = Err(OcspError::SignerUnknown);
            }
            let now = time(field(&text, "Produced At").unwrap());
            let verified = scene.authority.verify(&answer, &serial, now, &Policy::default());
            assert_eq!(verified, expected, "{role:?} {options}\n{text}");
        }
    }
}

#[test]
fn openssl_verifies_our_answers_and_reads_them_as_we_do() {
    let mut dice = SeedTree::new(0).rng("our answers", 0);
    for scene in [0, 1, 2].map(Scene::new) {
        for (role, status) in ROLES.into_iter().flat_map(|role| STATUSES.map(|status| (role, status))) {
            let serial = random_serial(&mut dice);
            let this_update = scene.now.minus(1_000 * dice.below(DAY / 1_000));
            let next_update = dice.permille(500).then(|| this_update.plus(2 * DAY));
            let answer =
                scene.signer(role).sign(AnswerDraft { this_update, next_update, ..scene.draft(&serial, status) });
            scene.write("answer.der", &answer);
            let number = format!("0x{}", hex::encode(serial.as_bytes()));
            let pin = if role == Role::Pinned { "-VAfile Pinned.crt" } else { "" };
            let trust = format!("-CAfile Ca.crt -no-CApath {pin}");
            let text = scene
                .openssl(&format!("-respin answer.der -resp_text -issuer Ca.crt -serial {number} -no_nonce {trust}"));
            assert!(text.contains("Response verify OK"), "{text}");
            // This line shows that OpenSSL has found the certificate by its own hashes.
            assert_eq!(field(&text, &number), field(&text, "Cert Status"), "{text}");
            let pinned_responder = scene.pin_of(role);
            let meant =
                |status| OcspAnswer { status, this_update, next_update, produced_at: this_update, pinned_responder };
            let expected = status.map(meant).ok_or(OcspError::Unknown);
            assert_eq!(reading(&text, pinned_responder), expected, "{text}");
            assert_eq!(scene.verify(&answer, &serial), expected, "{text}");
        }
    }
}

#[test]
fn a_changed_answer_is_refused_or_says_the_same() {
    let mut dice = SeedTree::new(0).rng("changes", 0);
    let serial = CertificateSerial::new(&[0x47, 0x11]).unwrap();
    for scene in [0, 1].map(Scene::new) {
        for (role, status) in ROLES.into_iter().zip([Some(Revoked), Some(Good), None]) {
            let signer = scene.signer(role);
            let answer = signer.sign(scene.draft(&serial, status));
            let genuine = scene.verify(&answer, &serial);
            assert_eq!(genuine.as_ref().ok().map(|answer| answer.status), status);
            // Bytes of a good answer about another card are the most useful ones to splice in.
            let donor = signer.sign(scene.draft(&CertificateSerial::new(&[0x47, 0x12]).unwrap(), Some(Good)));
            for place in 0..answer.len() {
                let mut flipped = answer.clone();
                flipped[place] ^= 1 << dice.below(8);
                let spliced = [&answer[..place], donor.get(place..).unwrap_or_default()].concat();
                for changed in [flipped, spliced, answer[..place].to_vec()] {
                    let verdict = scene.verify(&changed, &serial);
                    assert!(verdict.is_err() || verdict == genuine, "{verdict:?} for {}", hex::encode(changed));
                }
            }
        }
    }
}

#[test]
fn each_bad_answer_is_refused_with_its_cause() {
    let scene = Scene::new(0);
    let (now, policy) = (scene.now, Policy::default());
    let serial = CertificateSerial::new(&[0x47, 0x11]).unwrap();
    let good = scene.draft(&serial, Some(Good));
    let by_ca = |draft| scene.signer(Role::Ca).sign(draft);
    let by_responder =
        |ca: &Ca, edit: &dyn Fn(&mut CertificateParams)| Signer::responder(ca, 4, key(1, 0), edit).sign(good);
    let (next_generation, of_same_name) = Signer::root(CA_NAME, key(1, 0), now);
    let (_, of_same_key) = Signer::root("TRIAL Other CA", key(0, 1), now);
    let (yesterday, age_limit) = (now.minus(DAY), now.minus(policy.crl_age_millis_max));
    let dated = now.plus(policy.clock_skew_millis_max + 1_000);
    let stale = OcspError::Stale { until: now.minus(1_000), now };
    let other_serial = CertificateSerial::new(&[0x47]).unwrap();
    let cases = [
        ("another card", by_ca(AnswerDraft { serial: &other_serial, ..good }), OcspError::OtherCertificate),
        ("another CA key", by_ca(AnswerDraft { issuer: &of_same_name.certificate, ..good }), OcspError::OtherCa),
        ("another CA name", by_ca(AnswerDraft { issuer: &of_same_key.certificate, ..good }), OcspError::OtherCa),
        (
            "past its nextUpdate",
            by_ca(AnswerDraft { this_update: yesterday, next_update: Some(now.minus(1_000)), ..good }),
            stale.clone(),
        ),
        ("too old", by_ca(AnswerDraft { this_update: age_limit.minus(1_000), ..good }), stale.clone()),
        (
            "too old, with a late nextUpdate",
            by_ca(AnswerDraft { this_update: age_limit.minus(1_000), next_update: Some(now.plus(DAY)), ..good }),
            stale.clone(),
        ),
        ("an old hold", by_ca(AnswerDraft { status: Some(Held), this_update: age_limit.minus(1_000), ..good }), stale),
        ("from the future", by_ca(AnswerDraft { this_update: dated, ..good }), OcspError::FromTheFuture { dated, now }),
        ("unknown", by_ca(AnswerDraft { status: None, ..good }), OcspError::Unknown),
        ("no usage", by_responder(&scene.ca, &|params| params.extended_key_usages.clear()), OcspError::ResponderUsage),
        (
            "any usage",
            by_responder(&scene.ca, &|params| params.extended_key_usages = vec![ExtendedKeyUsagePurpose::Any]),
            OcspError::ResponderUsage,
        ),
        (
            "a key that may not sign",
            by_responder(&scene.ca, &|params| params.key_usages = vec![KeyUsagePurpose::KeyAgreement]),
            OcspError::ResponderUsage,
        ),
        (
            "no ocsp-nocheck",
            by_responder(&scene.ca, &|params| params.custom_extensions.clear()),
            OcspError::ResponderRevocable,
        ),
        (
            "an expired responder",
            by_responder(&scene.ca, &|params| set_validity(params, yesterday, now.minus(HOUR))),
            OcspError::ResponderNotValid { not_before: yesterday, not_after: now.minus(HOUR), now },
        ),
        ("another CA's responder", by_responder(&next_generation, &|_| {}), OcspError::ResponderForeign),
        ("another CA", of_same_name.sign(good), OcspError::ResponderForeign),
        ("an error status", vec![0x30, 0x03, 0x0a, 0x01, 0x03], OcspError::Unsuccessful { status: "tryLater" }),
        ("success without an answer", vec![0x30, 0x03, 0x0a, 0x01, 0x00], OcspError::Malformed),
        ("a web page", b"<html><body>503 Service Unavailable</body></html>".to_vec(), OcspError::Malformed),
        ("nothing", Vec::new(), OcspError::Malformed),
        ("a further byte", [by_ca(good), vec![0]].concat(), OcspError::Malformed),
        ("too large", vec![0x30; OCSP_ANSWER_BYTES_MAX + 1], OcspError::TooLarge { len: OCSP_ANSWER_BYTES_MAX + 1 }),
    ];
    for (case, answer, cause) in cases {
        assert_eq!(scene.verify(&answer, &serial), Err(cause), "{case}");
    }

    let forged = good.sign(|bytes| key(0, 2).sign(bytes).unwrap());
    assert!(matches!(scene.verify(&forged, &serial), Err(OcspError::Signature { .. })));
    scene.write("index.txt", index_line(&serial, ""));
    scene.write("request.der", scene.authority.request(&serial));
    let (by_sha1, _) = scene.ask_openssl(Role::Ca, "-rmd sha1");
    assert!(matches!(scene.verify(&by_sha1, &serial), Err(OcspError::Algorithm { .. })));

    // Each of these is just inside a limit, or lacks only the edit of a refused one.
    let accepted = [
        by_responder(&scene.ca, &|_| {}),
        by_ca(AnswerDraft { this_update: yesterday, next_update: Some(now), ..good }),
        by_ca(AnswerDraft { this_update: age_limit, ..good }),
        by_ca(AnswerDraft { this_update: dated.minus(1_000), ..good }),
        by_ca(AnswerDraft { status: Some(Revoked), this_update: age_limit.minus(DAY), ..good }),
    ];
    for (place, answer) in accepted.iter().enumerate() {
        assert_eq!(scene.verify(answer, &serial).err(), None, "answer {place}");
    }
}
