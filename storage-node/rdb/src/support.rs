//! Which keys of a Redis fit into Strata.

use strata_kv::{
    limits::{FIELD_BYTES_MAX, KEY_BYTES_MAX, STRING_BYTES_MAX},
    rdb::Value,
    record::DATABASES,
};

const _: () = assert!(
    KEY_BYTES_MAX == 64 << 10 && FIELD_BYTES_MAX == 1 << 20 && STRING_BYTES_MAX == 8 << 20 && DATABASES == 16,
    "the reasons below name the limits"
);

/// The reason for which [`supported`] refuses a long string.
pub const TOO_LONG: &str = "string or element over 8 MiB";

/// The value of an [`Item::Key`](crate::Item::Key) if nodes can hold it; otherwise what they do not support, as a noun.
pub fn supported(database: u64, key: &[u8], value: Option<Value>) -> Result<Value, &'static str> {
    let name = |name: &[u8]| if name.len() > FIELD_BYTES_MAX { Err("field or member over 1 MiB") } else { Ok(()) };
    let bytes = |bytes: usize| if bytes > STRING_BYTES_MAX { Err(TOO_LONG) } else { Ok(()) };
    if database >= DATABASES as u64 {
        return Err("key in a database above 15");
    }
    if key.len() > KEY_BYTES_MAX {
        return Err("key over 64 KiB");
    }
    let value = value.ok_or("module value")?;
    match &value {
        Value::String(string) => bytes(string.len()),
        Value::List(elements) => elements.iter().try_for_each(|element| bytes(element.len())),
        Value::Set(members) => members.iter().try_for_each(|member| name(member)),
        Value::SortedSet(members) => members.iter().try_for_each(|(member, _)| name(member)),
        Value::Hash(fields) => fields.iter().try_for_each(|field| name(&field.name).and(bytes(field.value.len()))),
        Value::Stream(stream) => stream.entries.iter().try_for_each(|(_, fields)| bytes(fields.iter().map(|field| field.len()).sum())),
    }?;
    Ok(value)
}

/// The beginning of a key, as an error shows it.
pub fn shown(key: &[u8]) -> String {
    const BYTES_MAX: usize = 64;
    let begin = String::from_utf8_lossy(&key[..key.len().min(BYTES_MAX)]).into_owned();
    let dots = if key.len() > BYTES_MAX { "…" } else { "" };
    format!("{begin:?}{dots}")
}
