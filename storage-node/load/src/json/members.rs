//! The members of a JSON object, and their values as cells.

use crate::table::Cell;
use bytes::Bytes;
use serde::{
    Deserialize, Deserializer,
    de::{MapAccess, Visitor},
};
use serde_json::value::RawValue;
use std::{borrow::Cow, fmt};

/// A name, and its value as it is written.
pub(super) type Member<'a> = (Cow<'a, str>, &'a str);

/// A string, which is copied only where it has escapes.
#[derive(Deserialize)]
struct Text<'a>(#[serde(borrow)] Cow<'a, str>);

struct InOrder;

impl<'a> Visitor<'a> for InOrder {
    type Value = Vec<Member<'a>>;

    fn expecting(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str("an object")
    }

    fn visit_map<M: MapAccess<'a>>(self, mut map: M) -> Result<Self::Value, M::Error> {
        let mut members = Vec::new();
        while let Some((Text(name), value)) = map.next_entry::<Text<'a>, &'a RawValue>()? {
            members.push((name, value.get()));
        }
        Ok(members)
    }
}

/// The members of an object, in their order.
pub(super) fn members(object: &str) -> Result<Vec<Member<'_>>, String> {
    serde_json::Deserializer::from_str(object).deserialize_map(InOrder).map_err(|error| {
        // The parser counts from the start of the object.
        let error = error.to_string().replace(" at line 1 column", " at column");
        format!("the object is not valid JSON ({error:.200}): write it with a JSON library")
    })
}

/// A value that [`members`] found. An error continues a sentence that begins with its name.
pub(super) fn cell(value: &str) -> Result<Cell, String> {
    let bytes = |text: &str| Bytes::copy_from_slice(text.as_bytes());
    Ok(match value.as_bytes() {
        b"null" => Cell::Null,
        b"true" | b"false" => Cell::Text(bytes(value)),
        [b'{' | b'[', ..] => return Err("is an object or an array: write it as a string".to_owned()),
        [b'"', inner @ .., b'"'] if !inner.contains(&b'\\') => Cell::Text(Bytes::copy_from_slice(inner)),
        [b'"', ..] => {
            let text: String = serde_json::from_str(value).map_err(|_| "has half of a surrogate pair: write valid Unicode".to_owned())?;
            Cell::Text(text.into())
        }
        // Digits are kept, since they may be more than a float has. Only what writers add to a float goes, as in Parquet: `36.0`, `1e-7`.
        _ if value.contains(['e', 'E']) => match value.parse::<f64>() {
            Ok(number) if number.is_normal() => Cell::Float(number.to_string().into()),
            _ => Cell::Float(bytes(value)),
        },
        _ if value.contains('.') => Cell::Float(bytes(value.strip_suffix(".0").unwrap_or(value))),
        _ => Cell::Text(bytes(value)),
    })
}
