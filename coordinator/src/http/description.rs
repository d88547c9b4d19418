//! The OpenAPI description: utoipa's output, adjusted for client generators.

use std::collections::BTreeMap;

use utoipa::openapi::path::{Parameter, ParameterBuilder, ParameterIn};
use utoipa::openapi::schema::{AdditionalProperties, ArrayItems, OneOfBuilder, Schema, SchemaFormat};
use utoipa::openapi::{KnownFormat, Object, ObjectBuilder, Ref, RefOr, Type};
use warifu_api::API_VERSION_HEADER;
use warifu_api::limits::{CREDENTIALS_PAGE_MAX, DOCUMENTS_MAX};
use warifu_protocol::limits::{
    CEREMONY_CREDENTIALS_MAX, CRL_CHUNK_BYTES, CRL_SET_BYTES_MAX, CRLS_MAX, DEALING_KEYS_MAX, IMPORT_PACKET_BYTES_MAX,
    KEY_PACKET_BYTES_MAX, NONCE_LIFE_MILLIS, STATEMENT_AGE_MILLIS_MAX,
};
use warifu_protocol::{Note, SubjectFields};

/// Adds the parts common to all operations: the version header, and the response descriptions that OpenAPI requires.
pub(super) fn complete(description: &mut utoipa::openapi::OpenApi) {
    let number = ObjectBuilder::new().schema_type(Type::Integer).minimum(Some(1)).build();
    let version = ParameterBuilder::new()
        .name(API_VERSION_HEADER)
        .parameter_in(ParameterIn::Header)
        .description(Some("The newest interface version that the client supports. The default is 1."))
        .schema(Some(number))
        .build();
    if let Some(components) = &mut description.components {
        components.schemas.values_mut().for_each(say_plainly);
        name_alternatives(&mut components.schemas);
    }
    for item in description.paths.paths.values_mut() {
        for operation in [&mut item.get, &mut item.put, &mut item.post, &mut item.delete].into_iter().flatten() {
            let parameters = operation.parameters.get_or_insert_default();
            parameters.iter_mut().filter_map(schema_of).for_each(say_plainly);
            parameters.push(RefOr::T(version.clone()));
            for (status, response) in &mut operation.responses.responses {
                if let RefOr::T(response) = response
                    && response.description.is_empty()
                {
                    response.description = if status == "default" {
                        "A problem document with the cause and what to do."
                    } else {
                        "The request succeeded."
                    }
                    .to_owned();
                }
            }
        }
    }
}

fn schema_of(parameter: &mut RefOr<Parameter>) -> Option<&mut RefOr<Schema>> {
    if let RefOr::T(parameter) = parameter { parameter.schema.as_mut() } else { None }
}

/// Names the content of each enum variant. Client generators turn it into a type, and some drop the whole enum if it
/// has no name. A variant that is a single key with content allows no other keys.
fn name_alternatives(schemas: &mut BTreeMap<String, RefOr<Schema>>) {
    let mut named = BTreeMap::new();
    for (name, schema) in schemas.iter_mut() {
        let RefOr::T(Schema::OneOf(one)) = schema else { continue };
        let alternatives = one
            .items
            .iter_mut()
            .filter_map(|item| if let RefOr::T(Schema::Object(object)) = item { Some(object) } else { None });
        let is_taken = name == "OrderCommand";
        let close =
            |object: &mut Object| object.additional_properties = Some(Box::new(AdditionalProperties::FreeForm(false)));
        let words = alternatives.flat_map(|alternative| {
            if alternative.properties.len() == 1 {
                close(alternative);
            }
            &mut alternative.properties
        });
        for (word, inside) in words {
            if let RefOr::T(Schema::Object(object)) = inside
                && !object.properties.is_empty()
            {
                // Responses may gain fields; requests allow no others.
                if is_taken {
                    close(object);
                }
                let own = name.clone() + &word.split('-').map(capitalized).collect::<String>();
                let reference = RefOr::Ref(Ref::from_schema_name(&own));
                named.insert(own, std::mem::replace(inside, reference));
            }
        }
    }
    schemas.extend(named);
}

fn capitalized(word: &str) -> String {
    let (first, rest) = word.split_at(word.len().min(1));
    first.to_uppercase() + rest
}

fn say_plainly(schema: &mut RefOr<Schema>) {
    match schema {
        RefOr::T(schema) => say_all_plainly(schema),
        RefOr::Ref(reference) => reference.description = without_links(&reference.description),
    }
}

/// Marks integers as unsigned, since the standard formats are signed, and rewrites tuples, since generators do not
/// understand `items: false`.
fn say_all_plainly(schema: &mut Schema) {
    let description = match schema {
        Schema::Object(object) => &mut object.description,
        Schema::Array(array) => &mut array.description,
        Schema::OneOf(one) => &mut one.description,
        Schema::AllOf(all) => &mut all.description,
        Schema::AnyOf(any) => &mut any.description,
        _ => &mut None,
    };
    *description = description.as_deref().map(without_links);
    match schema {
        Schema::Object(object) => {
            let unsigned = match object.format {
                Some(SchemaFormat::KnownFormat(KnownFormat::Int32)) => Some(("uint32", u64::from(u32::MAX))),
                Some(SchemaFormat::KnownFormat(KnownFormat::Int64)) => Some(("uint64", u64::MAX)),
                _ => None,
            };
            if let Some((unsigned, most)) = unsigned {
                object.format = Some(SchemaFormat::Custom(unsigned.to_owned()));
                object.maximum.get_or_insert_with(|| most.into());
            }
            object.properties.values_mut().for_each(say_plainly);
            if let Some(AdditionalProperties::RefOr(more)) = object.additional_properties.as_deref_mut() {
                say_plainly(more);
            }
        }
        Schema::Array(array) => match &mut array.items {
            ArrayItems::RefOrSchema(items) => say_plainly(items),
            ArrayItems::False => {
                array.prefix_items.iter_mut().for_each(say_all_plainly);
                let members = array.prefix_items.iter().cloned().fold(OneOfBuilder::new(), OneOfBuilder::item);
                array.items = ArrayItems::RefOrSchema(Box::new(RefOr::T(members.build().into())));
                (array.min_items, array.max_items) = (Some(array.prefix_items.len()), Some(array.prefix_items.len()));
            }
        },
        Schema::OneOf(one) => one.items.iter_mut().for_each(say_plainly),
        Schema::AllOf(all) => all.items.iter_mut().for_each(say_plainly),
        Schema::AnyOf(any) => any.items.iter_mut().for_each(say_plainly),
        _ => {}
    }
}

/// Rewrites a doc comment for readers without the source: a link becomes its last name, and a limit becomes its value.
fn without_links(comment: &str) -> String {
    let mut parts = comment.split("[`");
    let mut text = parts.next().unwrap_or_default().to_owned();
    for part in parts {
        let (path, mut rest) = part.split_once("`]").unwrap_or((part, ""));
        if let Some((_, after)) = rest.strip_prefix('(').and_then(|target| target.split_once(')')) {
            rest = after;
        }
        let name = path.rsplit("::").next().unwrap_or(path);
        match BOUNDS.iter().find(|(bound, _)| path.ends_with(bound)) {
            Some((bound, value)) => {
                text.push_str(&format!("{value}{}", if bound.contains("MILLIS") { " ms" } else { "" }))
            }
            None => text.extend(["`", name, "`"]),
        }
        text.push_str(rest);
    }
    text
}

/// Bounds that comments name.
const BOUNDS: [(&str, u64); 14] = [
    ("INBOX_COMMAND_ORDERS_MAX", warifu_protocol::limits::INBOX_COMMAND_ORDERS_MAX as u64),
    ("DOCUMENTS_MAX", DOCUMENTS_MAX as u64),
    ("CREDENTIALS_PAGE_MAX", CREDENTIALS_PAGE_MAX as u64),
    ("CEREMONY_CREDENTIALS_MAX", CEREMONY_CREDENTIALS_MAX as u64),
    ("DEALING_KEYS_MAX", DEALING_KEYS_MAX as u64),
    ("IMPORT_PACKET_BYTES_MAX", IMPORT_PACKET_BYTES_MAX as u64),
    ("KEY_PACKET_BYTES_MAX", KEY_PACKET_BYTES_MAX as u64),
    ("CRL_CHUNK_BYTES", CRL_CHUNK_BYTES as u64),
    ("CRLS_MAX", CRLS_MAX as u64),
    ("CRL_SET_BYTES_MAX", CRL_SET_BYTES_MAX),
    ("NONCE_LIFE_MILLIS", NONCE_LIFE_MILLIS),
    ("STATEMENT_AGE_MILLIS_MAX", STATEMENT_AGE_MILLIS_MAX),
    ("Note::LEN_MAX", Note::LEN_MAX as u64),
    ("SubjectFields::LEN_MAX", SubjectFields::LEN_MAX as u64),
];

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn comments_are_for_those_who_have_no_sources() {
        let table = [
            ("1 to [`DOCUMENTS_MAX`](crate::limits::DOCUMENTS_MAX) documents", "1 to 128 documents"),
            ("over [`Statement::message`]: r ‖ s", "over `message`: r ‖ s"),
            ("an [array] and `code`", "an [array] and `code`"),
            ("[`A`], [`b::B`].", "`A`, `B`."),
            ("within [`limits::NONCE_LIFE_MILLIS`]", "within 30000 ms"),
        ];
        for (comment, expected) in table {
            assert_eq!(without_links(comment), expected);
        }
    }
}
