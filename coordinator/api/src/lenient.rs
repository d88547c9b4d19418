//! Lenient deserialization of responses from newer coordinators. Unknown fields are dropped before a type sees them, so
//! that types used in both directions can still refuse unknown fields in requests.

use serde::de::value::{MapAccessDeserializer, MapDeserializer, SeqDeserializer};
use serde::de::{DeserializeOwned, Error as _, IntoDeserializer, Visitor};
use serde::{Deserializer, forward_to_deserialize_any};
use serde_json::{Error, Map, Value};

/// Signed objects are read strictly, because an additional field would change what was signed.
const SIGNED: &str = "Order";

pub(crate) fn read<T: DeserializeOwned>(answer: Value) -> Result<T, Error> {
    T::deserialize(Lenient(answer))
}

struct Lenient(Value);

fn visit_map<'de, V: Visitor<'de>>(fields: Map<String, Value>, visitor: V) -> Result<V::Value, Error> {
    visitor.visit_map(MapDeserializer::new(fields.into_iter().map(|(name, value)| (name, Lenient(value)))))
}

impl<'de> Deserializer<'de> for Lenient {
    type Error = Error;

    fn deserialize_any<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        match self.0 {
            Value::Array(values) => visitor.visit_seq(SeqDeserializer::new(values.into_iter().map(Self))),
            Value::Object(fields) => visit_map(fields, visitor),
            plain => plain.deserialize_any(visitor),
        }
    }

    fn deserialize_struct<V: Visitor<'de>>(
        self,
        name: &'static str,
        known: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, Error> {
        match self.0 {
            signed if name == SIGNED => signed.deserialize_struct(name, known, visitor),
            Value::Object(mut fields) => {
                fields.retain(|name, _| known.contains(&name.as_str()));
                visit_map(fields, visitor)
            }
            other => Self(other).deserialize_any(visitor),
        }
    }

    fn deserialize_enum<V: Visitor<'de>>(
        self,
        _: &'static str,
        known: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, Error> {
        match self.0 {
            Value::String(word) => visitor.visit_enum(word.into_deserializer()),
            Value::Object(mut alternatives) => {
                // The name of an alternative that is not known here is an error that says so.
                if alternatives.len() > 1 {
                    alternatives.retain(|name, _| known.contains(&name.as_str()));
                }
                let alternatives = alternatives.into_iter().map(|(name, value)| (name, Self(value)));
                visitor.visit_enum(MapAccessDeserializer::new(MapDeserializer::new(alternatives)))
            }
            _ => Err(Error::custom("expected one of several alternatives")),
        }
    }

    fn deserialize_option<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        if self.0.is_null() { visitor.visit_none() } else { visitor.visit_some(self) }
    }

    fn deserialize_newtype_struct<V: Visitor<'de>>(self, _: &'static str, visitor: V) -> Result<V::Value, Error> {
        visitor.visit_newtype_struct(self)
    }

    forward_to_deserialize_any! {
        bool i8 i16 i32 i64 i128 u8 u16 u32 u64 u128 f32 f64 char str string bytes byte_buf unit unit_struct seq tuple tuple_struct map identifier
        ignored_any
    }
}

impl IntoDeserializer<'_, Error> for Lenient {
    type Deserializer = Self;

    fn into_deserializer(self) -> Self {
        self
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use serde::{Deserialize, Serialize};
    use serde_json::json;

    use super::*;

    #[derive(Debug, PartialEq, Serialize, Deserialize)]
    #[serde(deny_unknown_fields)]
    struct Strict {
        plain: Option<u64>,
        kinds: Vec<Kind>,
        by_name: BTreeMap<String, Self>,
    }

    #[derive(Debug, PartialEq, Serialize, Deserialize)]
    enum Kind {
        Unit,
        Newtype(i32),
        Tuple(bool, String),
        Struct { inside: Option<Box<Strict>> },
    }

    #[test]
    fn unknown_fields_are_ignored() {
        let inside = || Strict { plain: None, kinds: vec![Kind::Unit], by_name: BTreeMap::new() };
        let kinds = vec![
            Kind::Unit,
            Kind::Newtype(-3),
            Kind::Tuple(true, "two".to_owned()),
            Kind::Struct { inside: Some(Box::new(inside())) },
        ];
        let value = Strict { plain: Some(u64::MAX), kinds, by_name: BTreeMap::from([("any".to_owned(), inside())]) };
        let mut written = serde_json::to_value(&value).expect("serializes");
        assert_eq!(read::<Strict>(written.clone()).expect("reads"), value);
        for place in ["", "/kinds/3", "/kinds/3/Struct", "/kinds/3/Struct/inside", "/by_name/any"] {
            written.pointer_mut(place).expect("a place")["added"] = json!([{ "more": 1 }]);
        }
        assert!(serde_json::from_value::<Strict>(written.clone()).is_err());
        assert_eq!(read::<Strict>(written).expect("reads"), value);
        for wrong in [json!({ "plain": 1 }), json!({ "plain": "1", "kinds": [], "by_name": {} }), json!([]), json!(1)] {
            assert!(read::<Strict>(wrong.clone()).is_err(), "{wrong}");
        }
        for unknown in [json!("Novel"), json!({ "Novel": 1 }), json!({ "Novel": 1, "added": 2 }), json!({})] {
            assert!(read::<Kind>(unknown.clone()).is_err(), "{unknown}");
        }
    }
}
