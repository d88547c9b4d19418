//! The certificates and keys on a token, and the matching of a key to its certificate.
//!
//! Modules differ in what they expose. OpenSC gives a certificate and its key one `CKA_ID`; the modules of HPKI cards
//! and of the J-LIS client do not, and some refuse single attributes. A key is therefore matched by its public key
//! first, and by its id only if no attribute contradicts the match.

use std::fmt;

use cryptoki::error::{Error, RvError};
use cryptoki::object::{Attribute, AttributeType, KeyType, ObjectClass, ObjectHandle};
use cryptoki::session::Session;
use der::Decode as _;
use warifu_protocol::UnixMillis;
use x509_cert::Certificate;
use x509_cert::ext::pkix::{BasicConstraints, KeyUsage};

use super::select::{ObjectSelector, TokenName};
use crate::card::algorithm::{CardAlgorithm, CardPublicKey};
use crate::card::error::{CardError, ObjectKind};

/// A certificate object on a token.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) struct CardCertificate {
    pub(super) id: Vec<u8>,
    label: String,
    pub(super) der: Vec<u8>,
    usage: Usage,
    not_after: Option<UnixMillis>,
}

/// The purpose of a certificate's key.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Usage {
    /// Logging in, or anything.
    Authentication,
    /// Signing documents only.
    Signature,
    /// Issuing certificates.
    Authority,
    /// It cannot be read.
    Unknown,
}

/// A private key object on a token. A module may omit any of these attributes.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) struct PrivateKey {
    pub(super) handle: ObjectHandle,
    names: Names,
    kind: Option<KeyType>,
    /// Its modulus, its point, or the whole public key.
    public: Option<Vec<u8>>,
}

/// An object's id and label.
#[derive(Clone, PartialEq, Eq, Default, Debug)]
struct Names {
    id: Vec<u8>,
    label: String,
}

impl CardCertificate {
    fn new(names: Names, der: Vec<u8>) -> Self {
        let parsed = Certificate::from_der(&der).ok();
        let usage = parsed.as_ref().map_or(Usage::Unknown, Usage::of);
        let end = parsed.map(|parsed| parsed.tbs_certificate.validity.not_after.to_unix_duration().as_millis());
        let not_after = end.and_then(|end| u64::try_from(end).ok()).map(UnixMillis);
        Self { id: names.id, label: names.label, der, usage, not_after }
    }
}

impl Usage {
    fn of(certificate: &Certificate) -> Self {
        let tbs = &certificate.tbs_certificate;
        match (tbs.get::<BasicConstraints>(), tbs.get::<KeyUsage>()) {
            (Ok(Some((_, constraints))), _) if constraints.ca => Self::Authority,
            (_, Ok(Some((_, usage)))) if !usage.digital_signature() => Self::Signature,
            _ => Self::Authentication,
        }
    }
}

impl fmt::Display for CardCertificate {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let usage = match self.usage {
            Usage::Authentication => "for authentication",
            Usage::Signature => "for signatures only",
            Usage::Authority => "of a CA",
            Usage::Unknown => "unreadable",
        };
        write!(f, "{}, {usage}", describe(&self.id, &self.label))?;
        self.not_after.map_or(Ok(()), |end| write!(f, " until {end}"))
    }
}

impl fmt::Display for PrivateKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&describe(&self.names.id, &self.names.label))
    }
}

fn describe(id: &[u8], label: &str) -> String {
    let id = if id.is_empty() { "no id".to_owned() } else { format!("id {}", hex::encode(id)) };
    if label.is_empty() { id } else { format!("{id} `{}`", label.escape_debug()) }
}

/// Reads the certificates that the session may see, each once.
pub(super) fn certificates(session: &Session) -> Result<Vec<CardCertificate>, Error> {
    let mut found: Vec<CardCertificate> = Vec::new();
    for handle in objects(session, ObjectClass::CERTIFICATE)? {
        let Some(Attribute::Value(der)) = read(session, handle, AttributeType::Value)? else { continue };
        if !der.is_empty() && found.iter().all(|known| known.der != der) {
            found.push(CardCertificate::new(Names::read(session, handle)?, der));
        }
    }
    Ok(found)
}

/// Selects the requested certificate, by default the authentication certificate.
pub(super) fn choose_certificate(
    certificates: &[CardCertificate],
    selector: Option<&ObjectSelector>,
    token: &TokenName,
) -> Result<CardCertificate, CardError> {
    let of_usage = |usage: Usage| certificates.iter().filter(|one| one.usage == usage).collect::<Vec<_>>();
    let with_id = |id: &[u8]| certificates.iter().filter(|one| one.id == id).collect::<Vec<_>>();
    let matching = match selector {
        Some(selector) => certificates.iter().filter(|one| selector.matches(&one.id, &one.label)).collect(),
        None => match of_usage(Usage::Authentication) {
            // The nodes decide whether it is suitable.
            none if none.is_empty() => with_id(&USER_AUTHENTICATION),
            several if several.len() > 1 => {
                let usual: Vec<_> = several.iter().copied().filter(|one| one.id == USER_AUTHENTICATION).collect();
                if usual.is_empty() { several } else { usual }
            }
            one => one,
        },
    };
    let wanted = selector.map_or_else(|| "for authentication".to_owned(), ToString::to_string);
    only(&matching, ObjectKind::Certificate, wanted, certificates, token).cloned()
}

/// Selects the holder's certificate whose key is for signatures (nonRepudiation).
pub(super) fn choose_signature_certificate(
    certificates: &[CardCertificate],
    token: &TokenName,
) -> Result<CardCertificate, CardError> {
    let signs = |one: &&CardCertificate| {
        let usage =
            Certificate::from_der(&one.der).ok().and_then(|parsed| parsed.tbs_certificate.get::<KeyUsage>().ok()?);
        one.usage != Usage::Authority && usage.is_some_and(|(_, usage)| usage.non_repudiation())
    };
    let matching: Vec<_> = certificates.iter().filter(signs).collect();
    only(&matching, ObjectKind::Certificate, "for signatures".to_owned(), certificates, token).cloned()
}

/// Reads the private keys that the session may see: after a login, all of them.
pub(super) fn private_keys(session: &Session) -> Result<Vec<PrivateKey>, Error> {
    let handles = objects(session, ObjectClass::PRIVATE_KEY)?;
    let key = |handle| {
        let kind = match read(session, handle, AttributeType::KeyType)? {
            Some(Attribute::KeyType(kind)) => Some(kind),
            _ => None,
        };
        Ok(PrivateKey { handle, names: Names::read(session, handle)?, kind, public: public_half(session, handle)? })
    };
    handles.into_iter().map(key).collect()
}

/// Ids of the public keys on the token that are the certificate's.
pub(super) fn ids_of_public_key(session: &Session, key: &CardPublicKey) -> Result<Vec<Vec<u8>>, Error> {
    let mut ids = Vec::new();
    for handle in objects(session, ObjectClass::PUBLIC_KEY)? {
        if public_half(session, handle)?.is_some_and(|public| key.is(&public)) {
            ids.push(Names::read(session, handle)?.id);
        }
    }
    ids.retain(|id| !id.is_empty());
    Ok(ids)
}

/// Selects a certificate's private key. In order of preference: the requested key; the key with the certificate's
/// public key; among the remaining candidates, the one with the id of that public key or of the certificate; the only
/// candidate.
pub(super) fn choose_key(
    keys: &[PrivateKey],
    selector: Option<&ObjectSelector>,
    certificate: &CardCertificate,
    key: &CardPublicKey,
    public_ids: &[Vec<u8>],
    token: &TokenName,
) -> Result<ObjectHandle, CardError> {
    let chosen = |matching: &[&PrivateKey], wanted: String| {
        only(matching, ObjectKind::PrivateKey, wanted, keys, token).map(|key| key.handle)
    };
    if let Some(selector) = selector {
        let matching: Vec<_> = keys.iter().filter(|one| selector.matches(&one.names.id, &one.names.label)).collect();
        return chosen(&matching, selector.to_string());
    }
    let own = |one: &&PrivateKey| one.public.as_ref().is_some_and(|public| key.is(public));
    // The same key under two names signs alike.
    if let Some(own) = keys.iter().find(own) {
        return Ok(own.handle);
    }
    let kind = match key.algorithm() {
        CardAlgorithm::RsaSha256 => KeyType::RSA,
        CardAlgorithm::EcdsaP384Sha384 => KeyType::EC,
    };
    let possible: Vec<_> =
        keys.iter().filter(|one| one.public.is_none() && one.kind.is_none_or(|found| found == kind)).collect();
    let of_ids =
        |ids: &[Vec<u8>]| possible.iter().copied().filter(|one| ids.contains(&one.names.id)).collect::<Vec<_>>();
    let by_id =
        [of_ids(public_ids), of_ids(std::slice::from_ref(&certificate.id))].into_iter().find(|found| found.len() == 1);
    let wanted = format!("of the certificate with {}", describe(&certificate.id, &certificate.label));
    chosen(&by_id.unwrap_or(possible), wanted)
}

fn only<'a, T: fmt::Display>(
    matching: &[&'a T],
    what: ObjectKind,
    wanted: String,
    all: &[T],
    token: &TokenName,
) -> Result<&'a T, CardError> {
    let list = |objects: &mut dyn Iterator<Item = &T>| objects.map(ToString::to_string).collect::<Vec<_>>().join("; ");
    let token = token.to_string();
    match matching {
        [one] => Ok(one),
        [] if all.is_empty() => {
            Err(CardError::NoObject { token, what, wanted, present: "none that is visible".to_owned() })
        }
        [] => Err(CardError::NoObject { token, what, wanted, present: list(&mut all.iter()) }),
        several => Err(CardError::SeveralObjects { token, what, wanted, matching: list(&mut several.iter().copied()) }),
    }
}

impl Names {
    fn read(session: &Session, handle: ObjectHandle) -> Result<Self, Error> {
        let mut names = Self::default();
        if let Some(Attribute::Id(id)) = read(session, handle, AttributeType::Id)? {
            names.id = id;
        }
        if let Some(Attribute::Label(label)) = read(session, handle, AttributeType::Label)? {
            names.label = trimmed(&String::from_utf8_lossy(&label));
        }
        Ok(names)
    }
}

/// A label without its padding, which is spaces by the standard and zeros by some modules.
pub(super) fn trimmed(label: &str) -> String {
    label.trim_matches([' ', '\0']).to_owned()
}

/// Reads an object's public key, in whichever form the module exposes it.
fn public_half(session: &Session, handle: ObjectHandle) -> Result<Option<Vec<u8>>, Error> {
    for attribute in [AttributeType::Modulus, AttributeType::EcPoint, AttributeType::PublicKeyInfo] {
        if let Some(Attribute::Modulus(value) | Attribute::EcPoint(value) | Attribute::PublicKeyInfo(value)) =
            read(session, handle, attribute)?
            && !value.is_empty()
        {
            return Ok(Some(value));
        }
    }
    Ok(None)
}

fn objects(session: &Session, class: ObjectClass) -> Result<Vec<ObjectHandle>, Error> {
    let mut found = session.find_objects(&[Attribute::Class(class)])?;
    found.truncate(OBJECTS_MAX);
    Ok(found)
}

/// Reads one attribute at a time, because a module that refuses one attribute of a request may return none of them.
fn read(session: &Session, handle: ObjectHandle, attribute: AttributeType) -> Result<Option<Attribute>, Error> {
    match session.get_attributes(handle, &[attribute]) {
        Ok(found) => Ok(found.into_iter().next()),
        Err(Error::Pkcs11(
            RvError::AttributeTypeInvalid
            | RvError::AttributeSensitive
            | RvError::AttributeValueInvalid
            | RvError::FunctionFailed,
            _,
        )) => Ok(None),
        Err(error) => Err(error),
    }
}

/// `CKA_ID` of the user-authentication certificate of the My Number Card, as OpenSC numbers it.
const USER_AUTHENTICATION: [u8; 1] = [1];
/// Most objects of one class that are examined; a card has fewer than ten.
const OBJECTS_MAX: usize = 64;
