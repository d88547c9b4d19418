//! Adjusts utoipa's output for client generators. Warifu's servers use it for the descriptions in `openapi/`.

use std::collections::{BTreeMap, BTreeSet};

use utoipa::openapi::path::Parameter;
use utoipa::openapi::schema::{
    AdditionalProperties, ArrayItems, Discriminator, OneOfBuilder, Schema, SchemaFormat, SchemaType,
};
use utoipa::openapi::{KnownFormat, Object, ObjectBuilder, OpenApi, Ref, RefOr, Type};
use warifu_protocol::limits::{
    CEREMONY_CREDENTIALS_MAX, CRL_CHUNK_BYTES, CRL_SET_BYTES_MAX, CRLS_MAX, DEALING_KEYS_MAX, IMPORT_PACKET_BYTES_MAX,
    KEY_PACKET_BYTES_MAX, NONCE_LIFE_MILLIS, STATEMENT_AGE_MILLIS_MAX,
};
use warifu_protocol::{Note, SubjectFields};

use crate::limits::{CREDENTIALS_PAGE_MAX, DOCUMENTS_MAX};

type Schemas = BTreeMap<String, RefOr<Schema>>;

/// Adjusts the schemas, and gives each operation the response descriptions that OpenAPI requires.
pub fn complete(description: &mut OpenApi) {
    adjust_schemas(description);
    for item in description.paths.paths.values_mut() {
        for operation in [&mut item.get, &mut item.put, &mut item.post, &mut item.delete].into_iter().flatten() {
            operation.parameters.iter_mut().flatten().filter_map(schema_of).for_each(say_plainly);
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

/// Rewrites the schemas in forms that allow the same JSON, and that generated clients can read.
pub fn adjust_schemas(description: &mut OpenApi) {
    let Some(components) = &mut description.components else { return };
    let mut added = Schemas::new();
    for (name, schema) in &mut components.schemas {
        say_plainly(schema);
        let RefOr::T(Schema::OneOf(one)) = &*schema else { continue };
        let Some(variants) = one.items.iter().map(as_object).collect::<Option<Vec<_>>>() else { continue };
        let rewritten = with_discriminator(name, &variants, &mut added).or_else(|| merged(name, &variants, &mut added));
        if let Some(rewritten) = rewritten {
            *schema = with_description(rewritten, one.description.as_deref());
        }
    }
    for (name, schema) in added {
        assert!(!components.schemas.contains_key(&name), "a type and a variant are both called {name}");
        components.schemas.insert(name, schema);
    }
    name_constants_apart(&mut components.schemas);
}

/// Go has the constants of all enums in one scope. So a value that an earlier enum has too gets its enum's name before it.
fn name_constants_apart(schemas: &mut Schemas) {
    let mut taken = BTreeSet::new();
    for (name, schema) in schemas {
        let RefOr::T(Schema::Object(Object { enum_values: Some(values), extensions, .. })) = schema else { continue };
        let usual =
            Vec::from_iter(values.iter().filter_map(|value| Some(value.as_str()?.to_uppercase().replace('-', "_"))));
        let words =
            name.chars().flat_map(|letter| [letter.is_uppercase().then_some('_'), Some(letter.to_ascii_uppercase())]);
        let prefix = String::from_iter(words.flatten().skip(1));
        let apart = |own: &String| if taken.insert(own.clone()) { own.clone() } else { format!("{prefix}_{own}") };
        let names = Vec::from_iter(usual.iter().map(apart));
        if names != usual {
            extensions.get_or_insert_default().insert("x-enum-varnames".to_owned(), names.into());
        }
    }
}

fn as_object(schema: &RefOr<Schema>) -> Option<&Object> {
    if let RefOr::T(Schema::Object(object)) = schema { Some(object) } else { None }
}

/// Returns the only string that a schema allows.
fn constant(schema: &Object) -> Option<&str> {
    if let [only] = schema.enum_values.as_deref()? { only.as_str() } else { None }
}

/// Adds a part of the enum `name` as a schema of its own. Some generators drop an enum whose parts have no names.
fn add_part(added: &mut Schemas, name: &str, part: &str, schema: Object) -> Ref {
    let name = name.to_owned() + &part.split(['-', '_']).map(capitalized).collect::<String>();
    added.insert(name.clone(), schema.into());
    Ref::from_schema_name(name)
}

/// Rewrites an enum whose variants all have their name in the field `status`.
fn with_discriminator(name: &str, variants: &[&Object], added: &mut Schemas) -> Option<RefOr<Schema>> {
    let (mut one, mut discriminator) = (OneOfBuilder::new(), Discriminator::new("status"));
    let tags = variants.iter().map(|variant| constant(as_object(variant.properties.get("status")?)?));
    for (tag, &variant) in tags.collect::<Option<Vec<_>>>()?.into_iter().zip(variants) {
        let reference = add_part(added, name, tag, variant.clone());
        discriminator.mapping.insert(tag.to_owned(), reference.ref_location.clone());
        one = one.item(reference);
    }
    Some(one.discriminator(Some(discriminator)).into())
}

/// Rewrites an enum whose variants are strings or objects with one key. The objects become one that has exactly one of
/// its properties, because a client that ignores unknown fields would find that each of them matches.
fn merged(name: &str, variants: &[&Object], added: &mut Schemas) -> Option<RefOr<Schema>> {
    if !variants.iter().all(|variant| constant(variant).is_some() || variant.properties.len() == 1) {
        return None;
    }
    let closed = || Some(Box::new(AdditionalProperties::FreeForm(false)));
    let mut object = ObjectBuilder::new().min_properties(Some(1)).max_properties(Some(1)).build();
    object.additional_properties = closed();
    let (mut strings, mut meanings) = (Vec::new(), Vec::new());
    for variant in variants {
        if let Some(string) = constant(variant) {
            strings.push(string);
            meanings.extend(variant.description.as_ref().map(|meaning| format!("- `{string}`: {meaning}")));
        }
        for (key, content) in &variant.properties {
            let content = match as_object(content).filter(|fields| !fields.properties.is_empty()).cloned() {
                Some(mut fields) => {
                    // Responses may gain fields; requests allow no others.
                    if name == "OrderCommand" {
                        fields.additional_properties = closed();
                    }
                    RefOr::Ref(add_part(added, name, key, fields))
                }
                None => content.clone(),
            };
            object.properties.insert(key.clone(), with_description(content, variant.description.as_deref()));
        }
    }
    if strings.is_empty() {
        return Some(object.into());
    }
    let string = ObjectBuilder::new().schema_type(Type::String).enum_values(Some(strings));
    let string = add_part(added, name, "as-string", string.description(Some(meanings.join("\n"))).build());
    Some(OneOfBuilder::new().item(string).item(add_part(added, name, "as-object", object)).into())
}

fn with_description(mut schema: RefOr<Schema>, text: Option<&str>) -> RefOr<Schema> {
    let Some(text) = text else { return schema };
    match &mut schema {
        RefOr::Ref(reference) => text.clone_into(&mut reference.description),
        RefOr::T(schema) => {
            if let Some(description) = description_of(schema) {
                *description = Some(text.to_owned());
            }
        }
    }
    schema
}

fn description_of(schema: &mut Schema) -> Option<&mut Option<String>> {
    match schema {
        Schema::Object(object) => Some(&mut object.description),
        Schema::Array(array) => Some(&mut array.description),
        Schema::OneOf(one) => Some(&mut one.description),
        Schema::AllOf(all) => Some(&mut all.description),
        Schema::AnyOf(any) => Some(&mut any.description),
        _ => None,
    }
}

fn capitalized(word: &str) -> String {
    let (first, rest) = word.split_at(word.len().min(1));
    first.to_uppercase() + rest
}

/// It also drops defaults, which a generated client would write into an order that was signed without them.
fn say_plainly(schema: &mut RefOr<Schema>) {
    match schema {
        RefOr::T(schema) => say_all_plainly(schema),
        RefOr::Ref(reference) => {
            (reference.description, reference.default) = (without_links(&reference.description), None);
        }
    }
}

/// Widens a `u32`, which does not fit the signed `int32`, and rewrites tuples, since generators do not understand
/// `items: false`.
fn say_all_plainly(schema: &mut Schema) {
    if let Some(Some(description)) = description_of(schema) {
        *description = without_links(description);
    }
    match schema {
        Schema::Object(object) => {
            let is_narrow = matches!(object.format, Some(SchemaFormat::KnownFormat(KnownFormat::Int32)));
            if is_narrow && object.minimum.is_some() && object.maximum.is_none() {
                object.format = Some(SchemaFormat::KnownFormat(KnownFormat::Int64));
                object.maximum = Some(u64::from(u32::MAX).into());
            }
            object.default = None;
            object.properties.values_mut().for_each(say_plainly);
            if let Some(AdditionalProperties::RefOr(more)) = object.additional_properties.as_deref_mut() {
                say_plainly(more);
            }
        }
        Schema::Array(array) => match &mut array.items {
            ArrayItems::RefOrSchema(items) => say_plainly(items),
            ArrayItems::False => {
                array.prefix_items.iter_mut().for_each(say_all_plainly);
                // The length rules out further items. A `oneOf` here would fail in Java, which reads 1 as a string too.
                array.items = Object::with_type(SchemaType::AnyValue).into();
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
