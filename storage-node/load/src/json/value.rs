//! Members that hold a whole value: `value_base64`, and `hash` and `sorted_set` with their base64 forms.

use super::members::{Member, cell, members};
use crate::{
    row::{Value, shown},
    table::Cell,
};
use base64::{Engine as _, prelude::BASE64_STANDARD};
use bytes::Bytes;
use std::collections::BTreeMap;

/// Whether a member is one of these. A `hash` that is no object is an ordinary column, such as a checksum.
pub(super) fn is_whole((name, value): &Member<'_>) -> bool {
    match &**name {
        "value_base64" => true,
        "hash" | "hash_base64" | "sorted_set" | "sorted_set_base64" => value.starts_with('{') || *value == "null",
        _ => false,
    }
}

/// The value in a member that [`is_whole`] and not null. Fields and members are sorted by name; of two with one name the later counts.
pub(super) fn whole((name, value): &Member<'_>) -> Result<Value, String> {
    let bytes = |text: Bytes| if name.ends_with("_base64") { binary(name, &text) } else { Ok(text) };
    if name == "value_base64" {
        let text = text(value).map_err(|mistake| format!("{name} {mistake}"))?;
        return bytes(text.unwrap_or_default()).map(Value::String);
    }
    let mut pairs = Vec::new();
    for (inner, value) in BTreeMap::from_iter(members(value)?) {
        let text = text(value).map_err(|mistake| format!("{} in {name:?} {mistake}", shown(inner.as_bytes())))?;
        // A struct of a data frame has a null for each name that only other rows have.
        if let Some(text) = text {
            pairs.push((bytes(inner.into_owned().into())?, text));
        }
    }
    if name.starts_with("hash") {
        return pairs.into_iter().map(|(field, value)| Ok((field, bytes(value)?))).collect::<Result<_, String>>().map(Value::Hash);
    }
    let scored = |(member, score): (Bytes, Bytes)| match str::from_utf8(&score).ok().and_then(|score| score.parse::<f64>().ok()) {
        Some(score) if !score.is_nan() => Ok((member, score)),
        _ => Err(format!("{} in {name:?} has the score {}: write a number", shown(&member), shown(&score))),
    };
    pairs.into_iter().map(scored).collect::<Result<_, String>>().map(Value::SortedSet)
}

fn text(value: &str) -> Result<Option<Bytes>, String> {
    Ok(if let Cell::Text(text) | Cell::Float(text) = cell(value)? { Some(text) } else { None })
}

/// The bytes in the base64 of a member.
pub(super) fn binary(name: &str, text: &[u8]) -> Result<Bytes, String> {
    let decoded = BASE64_STANDARD.decode(text);
    decoded.map(Bytes::from).map_err(|error| format!("{name} is no base64 ({error}): write it as RFC 4648 does, with padding"))
}
