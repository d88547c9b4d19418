//! Cards on tokens of SoftHSM2.
#![expect(clippy::unwrap_used, reason = "a test that cannot prepare its token has failed")]

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use cryptoki::mechanism::Mechanism;
use cryptoki::object::{Attribute, AttributeType, CertificateType, ObjectClass};
use cryptoki::session::{Session, UserType};
use cryptoki::slot::Slot;
use cryptoki::types::AuthPin;
use der::asn1::{OctetString, UintRef};
use der::{Decode, Encode};
use rcgen::{
    BasicConstraints, CertificateParams, IsCa, Issuer, KeyPair, KeyUsagePurpose, PublicKeyData, SignatureAlgorithm,
};
use warifu_client::card::{CardError, Pin, Pkcs11Card, Pkcs11Options, TokenSelector};
pub(crate) use warifu_testkit::{SoftHsm, USER_PIN, with_softhsm};

use crate::support::command::Ends as _;

/// Compiles a module that wraps a real one and imitates the quirks of card vendors' modules. It writes a byte to
/// `logins` in the directory for each login.
pub(crate) fn odd_module(real: &Path, directory: &Path) -> PathBuf {
    let (source, library) = (directory.join("odd_module.c"), directory.join("odd_module.so"));
    fs::write(&source, include_str!("odd_module.c")).unwrap();
    let defined = |name: &str, path: &Path| format!("-D{name}=\"{}\"", path.display());
    let mut compiler = Command::new("cc");
    compiler.args(["-std=gnu11", "-Wall", "-Werror", "-shared", "-fPIC"]).arg(defined("MODULE", real));
    compiler.arg(defined("LOGINS", &directory.join("logins"))).arg("-o").args([&library, &source]).arg("-ldl");
    compiler.ends(0).expect("a C compiler");
    library
}

/// Makes a token, and returns a session of its user.
pub(crate) fn must_make_card(hsm: &SoftHsm, label: &str) -> (Slot, Session) {
    let slot = hsm.must_make_token(label);
    let session = hsm.pkcs11.open_rw_session(slot).unwrap();
    session.login(UserType::User, Some(&AuthPin::from(USER_PIN))).unwrap();
    (slot, session)
}

pub(crate) fn options(hsm: &SoftHsm, label: &str) -> Pkcs11Options {
    let token = Some(TokenSelector::Label(label.into()));
    Pkcs11Options { module: hsm.module.clone(), token, certificate: None, private_key: None }
}

pub(crate) fn open(hsm: &SoftHsm, label: &str) -> Result<Pkcs11Card, CardError> {
    Pkcs11Card::open(&options(hsm, label))
}

/// A public key read from a token, as certificates carry it.
pub(crate) struct CardKey {
    pub(crate) bits: Vec<u8>,
    pub(crate) algorithm: &'static SignatureAlgorithm,
}

impl PublicKeyData for CardKey {
    fn der_bytes(&self) -> &[u8] {
        &self.bits
    }
    fn algorithm(&self) -> &'static SignatureAlgorithm {
        self.algorithm
    }
}

#[derive(der::Sequence)]
pub(crate) struct RsaPublicKey<'a> {
    modulus: UintRef<'a>,
    public_exponent: UintRef<'a>,
}

pub(crate) const PUBLIC_EXPONENT: [u8; 3] = [1, 0, 1];

/// The ids and labels of a key pair on a token.
#[derive(Clone, Copy)]
pub(crate) struct KeyNames<'a> {
    pub(crate) public_id: &'a [u8],
    pub(crate) private_id: &'a [u8],
    pub(crate) private_label: &'a str,
}

impl<'a> KeyNames<'a> {
    fn of_id(id: &'a [u8]) -> Self {
        Self { public_id: id, private_id: id, private_label: "" }
    }

    fn private(self) -> Vec<Attribute> {
        let names = [Attribute::Id(self.private_id.to_vec()), Attribute::Label(self.private_label.as_bytes().to_vec())];
        let flags =
            [Attribute::Token(true), Attribute::Private(true), Attribute::Sensitive(true), Attribute::Sign(true)];
        flags.into_iter().chain(names).collect()
    }
}

pub(crate) fn must_make_rsa(session: &Session, id: u8, bits: u64) -> CardKey {
    must_make_rsa_called(session, KeyNames::of_id(&[id]), bits)
}

pub(crate) fn must_make_rsa_called(session: &Session, names: KeyNames<'_>, bits: u64) -> CardKey {
    let public = [
        Attribute::Token(true),
        Attribute::Id(names.public_id.to_vec()),
        Attribute::ModulusBits(bits.into()),
        Attribute::PublicExponent(PUBLIC_EXPONENT.to_vec()),
    ];
    let (public, _) = session.generate_key_pair(&Mechanism::RsaPkcsKeyPairGen, &public, &names.private()).unwrap();
    let found = session.get_attributes(public, &[AttributeType::Modulus]).unwrap();
    let [Attribute::Modulus(modulus)] = &found[..] else { panic!("asked for a modulus, got {found:?}") };
    let key = RsaPublicKey {
        modulus: UintRef::new(modulus).unwrap(),
        public_exponent: UintRef::new(&PUBLIC_EXPONENT).unwrap(),
    };
    CardKey { bits: key.to_der().unwrap(), algorithm: &rcgen::PKCS_RSA_SHA256 }
}

pub(crate) fn must_make_p384(session: &Session, id: u8) -> CardKey {
    must_make_p384_called(session, KeyNames::of_id(&[id]))
}

pub(crate) fn must_make_p384_called(session: &Session, names: KeyNames<'_>) -> CardKey {
    let curve = const_oid::db::rfc5912::SECP_384_R_1.to_der().unwrap();
    let public = [Attribute::Token(true), Attribute::Id(names.public_id.to_vec()), Attribute::EcParams(curve)];
    let (public, _) = session.generate_key_pair(&Mechanism::EccKeyPairGen, &public, &names.private()).unwrap();
    let found = session.get_attributes(public, &[AttributeType::EcPoint]).unwrap();
    let [Attribute::EcPoint(point)] = &found[..] else { panic!("asked for a point, got {found:?}") };
    CardKey { bits: OctetString::from_der(point).unwrap().into_bytes(), algorithm: &rcgen::PKCS_ECDSA_P384_SHA384 }
}

/// Takes every public key off the token, as a card's own module that shows none.
pub(crate) fn must_hide_public_keys(session: &Session) {
    for object in session.find_objects(&[Attribute::Class(ObjectClass::PUBLIC_KEY)]).unwrap() {
        session.destroy_object(object).unwrap();
    }
}

/// Makes a certificate for `key` and puts it on the token.
pub(crate) fn must_certify(session: &Session, id: u8, label: &str, key: &CardKey) -> Vec<u8> {
    must_certify_for(session, &[id], label, key, &[])
}

/// Makes a certificate for some uses of `key` and puts it on the token.
pub(crate) fn must_certify_for(
    session: &Session,
    id: &[u8],
    label: &str,
    key: &CardKey,
    uses: &[KeyUsagePurpose],
) -> Vec<u8> {
    let issuer = Issuer::new(CertificateParams::default(), KeyPair::generate().unwrap());
    let mut params = CertificateParams::default();
    params.key_usages = uses.to_vec();
    if uses.contains(&KeyUsagePurpose::KeyCertSign) {
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    }
    let certificate = params.signed_by(key, &issuer).unwrap().der().to_vec();
    must_store_as(session, id, label, &certificate);
    certificate
}

/// Puts a certificate on the token, readable without a PIN as on the real card.
pub(crate) fn must_store(session: &Session, id: u8, label: &str, certificate: &[u8]) {
    must_store_as(session, &[id], label, certificate);
}

fn must_store_as(session: &Session, id: &[u8], label: &str, certificate: &[u8]) {
    let template = [
        Attribute::Class(ObjectClass::CERTIFICATE),
        Attribute::CertificateType(CertificateType::X_509),
        Attribute::Token(true),
        Attribute::Private(false),
        Attribute::Id(id.to_vec()),
        Attribute::Label(label.as_bytes().to_vec()),
        Attribute::Subject(vec![0x30, 0]),
        Attribute::Value(certificate.to_vec()),
    ];
    session.create_object(&template).unwrap();
}

pub(crate) fn pin(text: &str) -> Pin {
    Pin::new(text.into()).unwrap()
}
