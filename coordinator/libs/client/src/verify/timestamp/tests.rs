//! Tokens are written by hand here, so that they can take forms which the `cms` crate cannot write.
#![expect(clippy::unwrap_used, reason = "a test fails by panicking")]

use aws_lc_rs::signature::{RSA_PKCS1_SHA256, RSA_PKCS1_SHA384, RSA_PKCS1_SHA512, RsaKeyPair};
use aws_lc_rs::{digest, rand};
use const_oid::ObjectIdentifier;
use const_oid::db::rfc5280::{ID_KP_SERVER_AUTH, ID_KP_TIME_STAMPING};
use const_oid::db::{rfc5911, rfc5912};
use der::{Encode as _, Length};
use proptest::prelude::{ProptestConfig, any};
use rcgen::{CertificateParams, CustomExtension, IsCa, KeyUsagePurpose};
use warifu_pki::{Certificate, Profile};
use warifu_protocol::{AnchorKind, UnixMillis};
use warifu_testkit::{Ca, NOW, trial_key_der, trial_key_pair};

use super::{TST_INFO, Token, TokenError, malformed, verify_token};

const STAMPED: &[u8] = b"<SignatureValue>AAAA</SignatureValue>";
const SERIAL: u8 = 7;
static HASHES: [(ObjectIdentifier, &digest::Algorithm); 4] = [
    (rfc5912::ID_SHA_256, &digest::SHA256),
    (rfc5912::ID_SHA_384, &digest::SHA384),
    (rfc5912::ID_SHA_512, &digest::SHA512),
    (rfc5912::ID_SHA_1, &digest::SHA1_FOR_LEGACY_USE_ONLY),
];
const SHA_1: usize = 3;

fn value(tag: u8, content: &[u8]) -> Vec<u8> {
    [&[tag][..], &Length::try_from(content.len()).unwrap().to_der().unwrap(), content].concat()
}

fn sequence(parts: &[Vec<u8>]) -> Vec<u8> {
    value(0x30, &parts.concat())
}

fn oid(oid: ObjectIdentifier) -> Vec<u8> {
    value(6, oid.as_bytes())
}

fn hashed(hash: usize, bytes: &[u8]) -> Vec<u8> {
    value(4, digest::digest(HASHES[hash].1, bytes).as_ref())
}

fn only_if(is_present: bool, bytes: Vec<u8>) -> Vec<u8> {
    if is_present { bytes } else { Vec::new() }
}

fn usage(purposes: &[ObjectIdentifier], is_critical: bool) -> Vec<CustomExtension> {
    let mut extension = CustomExtension::from_oid_content(&[2, 5, 29, 37], purposes.to_vec().to_der().unwrap());
    extension.set_criticality(is_critical);
    vec![extension]
}

fn signer(edit: impl FnOnce(&mut CertificateParams)) -> Certificate {
    let ca = Ca::of_key(AnchorKind::HpkiSigning, "Timestamp CA", trial_key_pair(1), |_| {});
    let der = ca.issue_card(SERIAL.into(), &trial_key_pair(0), |params| {
        (params.is_ca, params.custom_extensions) = (IsCa::ExplicitNoCa, usage(&[ID_KP_TIME_STAMPING], true));
        edit(params);
    });
    Certificate::parse_in(Profile::RelyingParty, der.as_slice()).unwrap()
}

/// The choices of an authority. Hash functions are indices into [`HASHES`].
#[derive(Debug, Default)]
struct Form {
    hash: usize,
    imprint_hash: usize,
    /// SHA-1 gives ESSCertID, and the others give ESSCertIDv2.
    certificate_hash: usize,
    ber: bool,
    by_key_id: bool,
    names_only_rsa: bool,
    without_null: bool,
    without_certificates: bool,
    attribute_certificate: bool,
    unsorted: bool,
    optional_fields: bool,
    time: Option<String>,
    statement_version: Option<u8>,
    signed_type: Option<ObjectIdentifier>,
    omitted_attribute: Option<ObjectIdentifier>,
    critical_extension: bool,
    further_certificates: Vec<u8>,
    further_signer: bool,
}

impl Form {
    fn algorithm(&self, name: ObjectIdentifier) -> Vec<u8> {
        sequence(&[oid(name), only_if(!self.without_null, value(5, &[]))])
    }

    fn statement(&self, signer: &Certificate) -> Vec<u8> {
        let accuracy = sequence(&[value(2, &[1]), value(0x80, &[100])]);
        let authority = value(0xa0, &value(0xa4, signer.subject().der()));
        let extension = sequence(&[oid(TST_INFO), only_if(self.critical_extension, value(1, &[0xff])), value(4, &[])]);
        let optional = [accuracy, value(1, &[0]), value(2, &[0x85; 8]), authority, value(0xa1, &extension)];
        sequence(&[
            value(2, &[self.statement_version.unwrap_or(1)]),
            value(6, &[42, 3]),
            sequence(&[self.algorithm(HASHES[self.imprint_hash].0), hashed(self.imprint_hash, STAMPED)]),
            value(2, &[0x55; 20]),
            value(0x18, self.time.as_deref().unwrap_or("20260101000000Z").as_bytes()),
            only_if(self.optional_fields, optional.concat()),
        ])
    }

    fn attributes(&self, signer: &Certificate) -> Vec<u8> {
        let (kind, algorithm) = match self.certificate_hash {
            SHA_1 => (rfc5911::ID_AA_SIGNING_CERTIFICATE, Vec::new()),
            hash => (rfc5911::ID_AA_SIGNING_CERTIFICATE_V_2, only_if(hash != 0, self.algorithm(HASHES[hash].0))),
        };
        let issuer = sequence(&[sequence(&[value(0xa4, signer.issuer().der())]), value(2, &[SERIAL])]);
        let id =
            sequence(&[algorithm, hashed(self.certificate_hash, signer.der()), only_if(self.optional_fields, issuer)]);
        let further_id = only_if(self.attribute_certificate, sequence(&[hashed(0, &[])]));
        let mut attributes = [
            (rfc5911::ID_CONTENT_TYPE, oid(self.signed_type.unwrap_or(TST_INFO))),
            (rfc5911::ID_MESSAGE_DIGEST, hashed(self.hash, &self.statement(signer))),
            (kind, sequence(&[sequence(&[id, further_id])])),
        ]
        .map(|(kind, one)| only_if(self.omitted_attribute != Some(kind), sequence(&[oid(kind), value(0x31, &one)])));
        attributes.sort();
        attributes.rotate_left(self.unsorted.into());
        attributes.concat()
    }

    fn signer_info(&self, signer: &Certificate, by_key_id: bool) -> Vec<u8> {
        let (name, padding) = [
            (rfc5912::SHA_256_WITH_RSA_ENCRYPTION, &RSA_PKCS1_SHA256),
            (rfc5912::SHA_384_WITH_RSA_ENCRYPTION, &RSA_PKCS1_SHA384),
            (rfc5912::SHA_512_WITH_RSA_ENCRYPTION, &RSA_PKCS1_SHA512),
        ][self.hash % 3];
        let (attributes, mut signature) = (self.attributes(signer), [0; 256]);
        let key = RsaKeyPair::from_pkcs8(trial_key_der(0)).unwrap();
        key.sign(padding, &rand::SystemRandom::new(), &value(0x31, &attributes), &mut signature).unwrap();
        let (version, id) = if by_key_id {
            (3, value(0x80, signer.subject_key_id().unwrap()))
        } else {
            (1, sequence(&[signer.issuer().der().to_vec(), value(2, &[SERIAL])]))
        };
        sequence(&[
            value(2, &[version]),
            id,
            self.algorithm(HASHES[self.hash].0),
            value(0xa0, &attributes),
            self.algorithm(if self.names_only_rsa { rfc5912::RSA_ENCRYPTION } else { name }),
            value(4, &signature),
        ])
    }

    fn token(&self, signer: &Certificate) -> Vec<u8> {
        let nest = |tag: u8, parts: &[Vec<u8>]| {
            if self.ber { [vec![tag, 0x80], parts.concat(), vec![0, 0]].concat() } else { value(tag, &parts.concat()) }
        };
        let statement = self.statement(signer);
        let pieces = Vec::from_iter(statement.chunks(50).map(|piece| value(4, piece)));
        let content = if self.ber { nest(0x24, &pieces) } else { value(4, &statement) };
        let attribute_certificate = only_if(self.attribute_certificate, value(0xa2, &sequence(&[value(2, &[1])])));
        let certificates = [attribute_certificate, self.further_certificates.clone(), signer.der().to_vec()];
        let mut signers = vec![self.signer_info(signer, self.by_key_id)];
        signers.extend(self.further_signer.then(|| self.signer_info(signer, !self.by_key_id)));
        let data = [
            value(2, &[3 + u8::from(self.attribute_certificate && !self.without_certificates)]),
            value(0x31, &self.algorithm(HASHES[self.hash].0)),
            nest(0x30, &[oid(TST_INFO), nest(0xa0, &[content])]),
            only_if(!self.without_certificates, nest(0xa0, &certificates)),
            nest(0x31, &signers),
        ];
        nest(0x30, &[oid(rfc5911::ID_SIGNED_DATA), nest(0xa0, &[nest(0x30, &data)])])
    }
}

fn verify(token: &[u8], signer: &Certificate) -> Result<Token, TokenError> {
    verify_token(token, STAMPED, std::slice::from_ref(signer))
}

#[test]
fn a_token_in_any_usual_form_gives_its_time_for_its_own_signature_only() {
    let signer = signer(|_| {});
    let hashes = (0..SHA_1, 0..SHA_1, 0..=SHA_1);
    let times = (0..4_000_000_000_i64, 0..1_000_000_000_i32, 0..=9_u32);
    proptest::proptest!(ProptestConfig::with_cases(96), |(hashes in hashes, flags in any::<[bool; 8]>(), time in times)| {
        let (seconds, nanos, digits) = time;
        let time = jiff::Timestamp::new(seconds, nanos - nanos % 10_i32.pow(9 - digits)).unwrap();
        let mut form = Form { time: Some(time.to_string().replace(['-', ':', 'T'], "")), ..Form::default() };
        (form.hash, form.imprint_hash, form.certificate_hash) = hashes;
        [form.ber, form.by_key_id, form.names_only_rsa, form.without_null, ..] = flags;
        [.., form.without_certificates, form.attribute_certificate, form.unsorted, form.optional_fields] = flags;
        let (token, time) = (form.token(&signer), UnixMillis(time.as_millisecond().unsigned_abs()));
        let certificates = Vec::from_iter((!form.without_certificates).then(|| signer.clone()));
        assert_eq!(verify(&token, &signer), Ok(Token { time, signer: signer.clone(), certificates }), "{form:?}");
        let refusal = if form.without_certificates { TokenError::SignerMissing } else { TokenError::Imprint };
        assert_eq!(verify_token(&token, b"another signature", &[]), Err(refusal));
    });
}

#[test]
fn a_well_signed_token_outside_the_profile_is_refused_with_its_cause() {
    let signer = signer(|_| {});
    let refusal = |edit: &dyn Fn(&mut Form)| {
        let mut form = Form { optional_fields: true, ..Form::default() };
        edit(&mut form);
        verify(&form.token(&signer), &signer).unwrap_err()
    };
    let weak = TokenError::Algorithm { algorithm: rfc5912::ID_SHA_1 };
    assert_eq!(refusal(&|form| form.hash = SHA_1), weak);
    assert_eq!(refusal(&|form| form.imprint_hash = SHA_1), weak);
    assert_eq!(refusal(&|form| form.statement_version = Some(2)), malformed("version"));
    assert_eq!(refusal(&|form| form.further_signer = true), malformed("number of signers"));
    assert_eq!(refusal(&|form| form.signed_type = Some(rfc5911::ID_DATA)), TokenError::Changed);
    assert_eq!(refusal(&|form| form.critical_extension = true), TokenError::Extension { extension: TST_INFO });
    for (attribute, expected) in [
        (rfc5911::ID_CONTENT_TYPE, TokenError::Changed),
        (rfc5911::ID_MESSAGE_DIGEST, TokenError::Changed),
        (rfc5911::ID_AA_SIGNING_CERTIFICATE_V_2, malformed("signing certificate attribute")),
    ] {
        assert_eq!(refusal(&|form| form.omitted_attribute = Some(attribute)), expected);
    }
    for ending in ["00", "00+0900", "Z", "61Z", "00.Z", "00.+1Z", "00,5Z", "00.1234xZ"] {
        assert_eq!(refusal(&|form| form.time = Some(format!("202601010000{ending}"))), malformed("time"), "{ending}");
    }
    let (long, intricate) = (value(4, &[0; 40_000]), value(0xa2, &value(5, &[]).repeat(2000)));
    for further in [long, intricate, signer.der().repeat(10), signer.der().repeat(1000)] {
        assert_eq!(refusal(&|form| form.further_certificates.clone_from(&further)), TokenError::TooLarge);
    }
}

#[test]
fn tsa_certificate_needs_sole_critical_timestamping_usage() {
    let others = [
        signer(|params| params.custom_extensions.clear()),
        signer(|params| params.custom_extensions = usage(&[ID_KP_TIME_STAMPING], false)),
        signer(|params| params.custom_extensions = usage(&[ID_KP_SERVER_AUTH], true)),
        signer(|params| params.custom_extensions = usage(&[ID_KP_TIME_STAMPING, ID_KP_SERVER_AUTH], true)),
        signer(|params| params.key_usages = vec![KeyUsagePurpose::KeyEncipherment]),
    ];
    for (index, other) in others.iter().enumerate() {
        assert_eq!(verify(&Form::default().token(other), other), Err(TokenError::Usage), "{index}");
    }
    for usages in [vec![], vec![KeyUsagePurpose::ContentCommitment]] {
        let signer = signer(|params| params.key_usages = usages);
        assert_eq!(verify(&Form::default().token(&signer), &signer).map(|token| token.time), Ok(NOW));
    }
}

#[test]
fn every_byte_of_a_token_counts() {
    let signer = signer(|_| {});
    for form in [Form::default(), Form { certificate_hash: SHA_1, by_key_id: true, ber: true, ..Form::default() }] {
        let token = form.token(&signer);
        verify(&token, &signer).unwrap();
        for position in 0..token.len() {
            let mut changed = token.clone();
            changed[position] ^= 1;
            assert!(verify(&changed, &signer).is_err(), "byte {position} of {form:?}");
        }
    }
}

/// Each run draws some inputs at random; `cargo bolero test -p warifu-client verify::timestamp::tests::fuzz_token`
/// searches by coverage.
#[test]
fn fuzz_token() {
    let signer = signer(|_| {});
    let seeds = [
        Form::default(),
        Form { ber: true, attribute_certificate: true, optional_fields: true, ..Form::default() },
        Form { by_key_id: true, without_certificates: true, certificate_hash: SHA_1, ..Form::default() },
    ]
    .map(|form| form.token(&signer));
    assert!(seeds.iter().all(|seed| verify(seed, &signer).is_ok()));
    bolero::check!().with_type::<(u16, Vec<u8>, Vec<(u16, u8)>)>().for_each(|(which, bytes, edits)| {
        let seed = &seeds[usize::from(*which) % seeds.len()];
        let mut edited = seed.clone();
        for (place, byte) in edits.iter().take(3) {
            edited[usize::from(*place) % seed.len()] = *byte;
        }
        let (head, tail) = seed.split_at(usize::from(*which) / seeds.len() % seed.len());
        for input in [bytes.clone(), head.to_vec(), [head, bytes, tail].concat(), edited] {
            if let Ok(token) = verify(&input, &signer) {
                assert_eq!((token.time, &token.signer), (NOW, &signer));
            }
        }
    });
}
