//! The hcRole of HPKI certificates, which names the holder's national licence.
//!
//! It is an attribute of the subjectDirectoryAttributes extension (RFC 5280 section 4.2.1.8), of the ISO 17090-2 type:
//!
//! ```text
//! HCActorData ::= SET OF HCActor
//! HCActor     ::= SEQUENCE { codedData [0] CodedData, regionalHCActorData [1] ... OPTIONAL }
//! CodedData   ::= SET { codingSchemeReference [0] OBJECT IDENTIFIER, codeDataValue [1] ... OPTIONAL,
//!                       codeDataFreeText [2] DirectoryString OPTIONAL }
//! ```
//!
//! A licence is what an actor of the HPKI coding scheme has as `codeDataFreeText`, its English name. Actors of other
//! schemes, codes and regional data may stand beside it; they give no licence here, whatever they say.

use const_oid::ObjectIdentifier;
use der::asn1::{AnyRef, ContextSpecific, PrintableStringRef, SetOfVec, Utf8StringRef};
use der::{Any, Decode, Encode, Reader, SliceReader, Tag, TagMode, TagNumber};
use x509_cert::attr::Attribute;

/// id-hcpki-at-healthcareactor, the attribute type of ISO 17090-2.
pub const HEALTHCARE_ACTOR: ObjectIdentifier = ObjectIdentifier::new_unwrap("1.0.17090.0.1");
/// The HPKI table of licence names.
pub const HPKI_CODING_SCHEME: ObjectIdentifier = ObjectIdentifier::new_unwrap("1.2.392.100495.1.6.1.1");
/// Most roles in one certificate: there are about thirty licences, and nobody holds half of them.
pub const ROLES_MAX: usize = 16;
/// Longest name of a role in bytes; the longest in the policy's table has fewer than 40.
pub const ROLE_LEN_MAX: usize = 64;

/// Why an hcRole is refused.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum HcRoleError {
    /// Not DER, or not of the shape above.
    #[error("the hcRole is not a DER-encoded HCActorData structure")]
    Malformed { source: der::Error },
    /// An element that the structure does not have, or that stands there twice.
    #[error("the hcRole has an unexpected element with tag {tag}")]
    UnexpectedElement { tag: Tag },
    /// A part is missing.
    #[error("an HCActor of the hcRole has no {part}")]
    Missing { part: &'static str },
    /// A role that is empty, too long or not plain text.
    #[error("a role in the hcRole must be 1 to {ROLE_LEN_MAX} bytes of printable ASCII; this one has {len} bytes")]
    Text { len: usize },
    /// Too many roles.
    #[error("the hcRole has more than {ROLES_MAX} roles")]
    TooMany,
}

/// The hcRole of a certificate.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct HcRoles {
    /// Names of licences, in the order in which they stand: printable ASCII of 1 to [`ROLE_LEN_MAX`] bytes, exact and
    /// case-sensitive, as in `DocumentKind::roles`.
    pub licences: Vec<String>,
    /// Whether something else stands beside them: another coding scheme, a code, regional data.
    pub has_more: bool,
}

/// Reads the roles out of the value of a subjectDirectoryAttributes extension.
///
/// Other attributes are passed over; no hcRole attribute gives no licence.
///
/// # Errors
///
/// [`HcRoleError`] when the attribute is there and is not of the structure above.
pub fn parse_hc_roles(extension: &[u8]) -> Result<HcRoles, HcRoleError> {
    let attributes = Vec::<Attribute>::from_der(extension).map_err(malformed)?;
    let mut roles = HcRoles::default();
    for attribute in attributes.iter().filter(|attribute| attribute.oid == HEALTHCARE_ACTOR) {
        if attribute.values.is_empty() {
            return Err(HcRoleError::Missing { part: "value" });
        }
        for value in attribute.values.iter() {
            let actors = elements(AnyRef::from(value), Tag::Set)?;
            if actors.is_empty() {
                return Err(HcRoleError::Missing { part: "HCActor" });
            }
            for actor in actors {
                read_actor(actor, &mut roles)?;
                if roles.licences.len() > ROLES_MAX {
                    return Err(HcRoleError::TooMany);
                }
            }
        }
    }
    Ok(roles)
}

/// The value of a subjectDirectoryAttributes extension that carries these roles, for a trial CA.
///
/// # Errors
///
/// [`HcRoleError`] for names that [`parse_hc_roles`] would refuse, and for none or too many of them.
pub fn encode_hc_roles(roles: &[&str]) -> Result<Vec<u8>, HcRoleError> {
    if roles.is_empty() {
        return Err(HcRoleError::Missing { part: "role" });
    }
    if roles.len() > ROLES_MAX {
        return Err(HcRoleError::TooMany);
    }
    let actors = roles.iter().map(|role| encode_actor(role)).collect::<Result<Vec<_>, _>>()?;
    let encode = |actors: Vec<Any>| -> der::Result<Vec<u8>> {
        let data = Any::encode_from(&SetOfVec::try_from(actors)?)?;
        let attribute = Attribute { oid: HEALTHCARE_ACTOR, values: SetOfVec::try_from(vec![data])? };
        vec![attribute].to_der()
    };
    encode(actors).map_err(malformed)
}

fn read_actor(actor: AnyRef<'_>, roles: &mut HcRoles) -> Result<(), HcRoleError> {
    let mut coded_data = None;
    for element in elements(actor, Tag::Sequence)? {
        match context_number(element) {
            Some(TagNumber::N0) if coded_data.is_none() => {
                coded_data = Some(AnyRef::from_der(element.value()).map_err(malformed)?)
            }
            // regionalHCActorData
            Some(TagNumber::N1) => roles.has_more = true,
            _ => return Err(HcRoleError::UnexpectedElement { tag: der::Tagged::tag(&element) }),
        }
    }
    read_coded_data(coded_data.ok_or(HcRoleError::Missing { part: "codedData" })?, roles)
}

fn read_coded_data(coded_data: AnyRef<'_>, roles: &mut HcRoles) -> Result<(), HcRoleError> {
    let (mut scheme, mut text) = (None, None);
    for element in elements(coded_data, Tag::Set)? {
        match context_number(element) {
            Some(TagNumber::N0) if scheme.is_none() => {
                scheme = Some(ObjectIdentifier::from_der(element.value()).map_err(malformed)?);
            }
            // codeDataValue
            Some(TagNumber::N1) => roles.has_more = true,
            Some(TagNumber::N2) if text.is_none() => text = Some(AnyRef::from_der(element.value()).map_err(malformed)?),
            _ => return Err(HcRoleError::UnexpectedElement { tag: der::Tagged::tag(&element) }),
        }
    }
    let scheme = scheme.ok_or(HcRoleError::Missing { part: "codingSchemeReference" })?;
    let (Some(text), HPKI_CODING_SCHEME) = (text, scheme) else {
        roles.has_more = true;
        return Ok(());
    };
    let text = match der::Tagged::tag(&text) {
        Tag::PrintableString => {
            roles.has_more = true;
            text.decode_as::<PrintableStringRef<'_>>().map_err(malformed)?.as_str()
        }
        _ => text.decode_as::<Utf8StringRef<'_>>().map_err(malformed)?.as_str(),
    };
    check_text(text)?;
    roles.licences.push(text.to_owned());
    Ok(())
}

fn encode_actor(role: &str) -> Result<Any, HcRoleError> {
    check_text(role)?;
    let encode = || -> der::Result<Any> {
        let explicit = TagMode::Explicit;
        let mut coded_data =
            ContextSpecific { tag_number: TagNumber::N0, tag_mode: explicit, value: HPKI_CODING_SCHEME }.to_der()?;
        let text = Utf8StringRef::new(role)?;
        coded_data.extend(ContextSpecific { tag_number: TagNumber::N2, tag_mode: explicit, value: text }.to_der()?);
        let coded_data = Any::new(Tag::Set, coded_data)?;
        let actor = ContextSpecific { tag_number: TagNumber::N0, tag_mode: explicit, value: coded_data }.to_der()?;
        Any::new(Tag::Sequence, actor)
    };
    encode().map_err(malformed)
}

/// The elements inside a constructed value that must have this tag.
fn elements<'a>(value: AnyRef<'a>, tag: Tag) -> Result<Vec<AnyRef<'a>>, HcRoleError> {
    der::Tagged::tag(&value).assert_eq(tag).map_err(malformed)?;
    let mut reader = SliceReader::new(value.value()).map_err(malformed)?;
    let mut elements = Vec::new();
    while !reader.is_finished() {
        elements.push(AnyRef::decode(&mut reader).map_err(malformed)?);
    }
    Ok(elements)
}

fn context_number(element: AnyRef<'_>) -> Option<TagNumber> {
    match der::Tagged::tag(&element) {
        Tag::ContextSpecific { constructed: true, number } => Some(number),
        _ => None,
    }
}

fn check_text(text: &str) -> Result<(), HcRoleError> {
    let plain = text.bytes().all(|byte| byte == b' ' || byte.is_ascii_graphic());
    if text.is_empty() || text.len() > ROLE_LEN_MAX || !plain {
        return Err(HcRoleError::Text { len: text.len() });
    }
    Ok(())
}

fn malformed(source: der::Error) -> HcRoleError {
    HcRoleError::Malformed { source }
}

#[cfg(test)]
mod tests {
    #![expect(clippy::unwrap_used, reason = "tests")]

    use super::*;

    /// The value of the extension in a certificate of a real HPKI CA, for a physician.
    const PHYSICIAN: &str =
        "30343032060628818542000131283126302 4a0223120a00c060a2a830886910f01060101a2100c0e4d65646963616c20446f63746f72";

    fn physician() -> Vec<u8> {
        hex::decode(PHYSICIAN.replace(' ', "")).unwrap()
    }

    #[test]
    fn real_encoding_round_trips() {
        assert_eq!(
            parse_hc_roles(&physician()).unwrap(),
            HcRoles { licences: vec!["Medical Doctor".to_owned()], has_more: false }
        );
        assert_eq!(encode_hc_roles(&["Medical Doctor"]).unwrap(), physician());
    }

    #[test]
    fn several_roles_survive_a_round_trip() {
        let mut roles =
            parse_hc_roles(&encode_hc_roles(&["Pharmacist", "Medical Doctor", "Dentist"]).unwrap()).unwrap().licences;
        roles.sort();
        assert_eq!(roles, ["Dentist", "Medical Doctor", "Pharmacist"]);
    }

    #[test]
    fn other_attributes_alone_give_no_role() {
        let other = Attribute {
            oid: ObjectIdentifier::new_unwrap("1.3.6.1.5.5.7.9.1"),
            values: SetOfVec::try_from(vec![Any::null()]).unwrap(),
        };
        assert_eq!(parse_hc_roles(&vec![other].to_der().unwrap()), Ok(HcRoles::default()));
    }

    #[test]
    fn truncation_or_trailing_byte_is_refused() {
        let whole = physician();
        for len in 0..whole.len() {
            assert!(parse_hc_roles(&whole[..len]).is_err(), "{len} bytes");
        }
        assert!(parse_hc_roles(&[whole, vec![0]].concat()).is_err());
    }

    /// Coding scheme, tag of the text, and the text.
    type Actor<'a> = (&'a str, u8, &'a str);

    fn actors(actors: &[Actor<'_>]) -> Vec<u8> {
        let explicit = |number: u8, value: Vec<u8>| [vec![0xa0 + number, value.len() as u8], value].concat();
        let text = |tag: u8, text: &str| [vec![tag, text.len() as u8], text.as_bytes().to_vec()].concat();
        let actor = |(scheme, tag, role): &Actor<'_>| {
            let scheme = ObjectIdentifier::new(scheme).unwrap().to_der().unwrap();
            let coded = [explicit(0, scheme), explicit(2, text(*tag, role))].concat();
            Any::new(Tag::Sequence, explicit(0, Any::new(Tag::Set, coded).unwrap().to_der().unwrap())).unwrap()
        };
        let data: Vec<u8> = actors.iter().flat_map(|one| actor(one).to_der().unwrap()).collect();
        let values = SetOfVec::try_from(vec![Any::new(Tag::Set, data).unwrap()]).unwrap();
        vec![Attribute { oid: HEALTHCARE_ACTOR, values }].to_der().unwrap()
    }

    #[test]
    fn only_hpki_table_grants_licences() {
        const HPKI: &str = "1.2.392.100495.1.6.1.1";
        const OTHER: &str = "1.2.392.100495.1.6.1.2";
        const UTF8: u8 = 0x0c;
        const PRINTABLE: u8 = 0x13;
        let licences =
            |extension: &[u8]| parse_hc_roles(extension).map(|roles| (roles.licences.join(", "), roles.has_more));
        let rows: [(&[Actor<'_>], &str, bool); 5] = [
            (&[(HPKI, UTF8, "Medical Doctor"), (OTHER, UTF8, "Director of Clinic")], "Medical Doctor", true),
            (&[(OTHER, UTF8, "Pharmacist"), (HPKI, UTF8, "Dentist")], "Dentist", true),
            (&[(OTHER, UTF8, "Medical Doctor")], "", true),
            (&[(HPKI, UTF8, "Medical Doctor"), (HPKI, UTF8, "Pharmacist")], "Medical Doctor, Pharmacist", false),
            (&[(HPKI, PRINTABLE, "Medical Doctor")], "Medical Doctor", true),
        ];
        for (given, expected, has_more) in rows {
            assert_eq!(licences(&actors(given)), Ok((expected.to_owned(), has_more)), "{given:?}");
        }
        let inside = |from: &str, to: &str| hex::decode(PHYSICIAN.replace(' ', "").replace(from, to)).unwrap();
        // The text tagged as a code.
        assert_eq!(licences(&inside("a2100c0e", "a1100c0e")), Ok((String::new(), true)));
    }

    #[test]
    fn what_is_no_hc_role_is_refused() {
        let inside = |from: &str, to: &str| hex::decode(PHYSICIAN.replace(' ', "").replace(from, to)).unwrap();
        // HCActor with regionalHCActorData alone.
        assert_eq!(parse_hc_roles(&inside("a02231", "a12231")), Err(HcRoleError::Missing { part: "codedData" }));
        // A part that no HCActor has.
        assert!(matches!(parse_hc_roles(&inside("a02231", "a32231")), Err(HcRoleError::UnexpectedElement { .. })));
        // An IA5String.
        assert!(matches!(parse_hc_roles(&inside("0c0e4d", "160e4d")), Err(HcRoleError::Malformed { .. })));
        // A line break inside the name.
        assert_eq!(parse_hc_roles(&inside("6c20446f", "6c0a446f")), Err(HcRoleError::Text { len: 14 }));
        // SEQUENCE in place of the SET of actors.
        assert!(matches!(parse_hc_roles(&inside("3126302", "3026302")), Err(HcRoleError::Malformed { .. })));
    }

    #[test]
    fn role_limits_are_enforced() {
        let many = vec!["Dentist"; ROLES_MAX + 1];
        assert_eq!(encode_hc_roles(&many), Err(HcRoleError::TooMany));
        let actors: Vec<Any> = many.iter().map(|role| encode_actor(role).unwrap()).collect();
        let actors: Vec<u8> = actors.iter().flat_map(|actor| actor.to_der().unwrap()).collect();
        let values = SetOfVec::try_from(vec![Any::new(Tag::Set, actors).unwrap()]).unwrap();
        let attribute = Attribute { oid: HEALTHCARE_ACTOR, values };
        assert_eq!(parse_hc_roles(&vec![attribute].to_der().unwrap()), Err(HcRoleError::TooMany));

        let long = "x".repeat(ROLE_LEN_MAX + 1);
        assert_eq!(encode_hc_roles(&[&long]), Err(HcRoleError::Text { len: ROLE_LEN_MAX + 1 }));
        assert_eq!(encode_hc_roles(&[""]), Err(HcRoleError::Text { len: 0 }));
        assert_eq!(encode_hc_roles(&[]), Err(HcRoleError::Missing { part: "role" }));
    }
}
