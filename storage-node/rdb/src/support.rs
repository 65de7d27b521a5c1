//! Which keys of a Redis fit into Strata.

use strata_kv::{
    format::{
        rdb::{Stream, Value},
        record::DATABASES,
    },
    limits::{ELEMENT_BYTES_MAX, FIELD_BYTES_MAX, KEY_BYTES_MAX, LONG_STRING_BYTES_MAX},
};

const _: () = assert!(
    KEY_BYTES_MAX == 64 << 10
        && FIELD_BYTES_MAX == 1 << 20
        && ELEMENT_BYTES_MAX == 12 << 20
        && LONG_STRING_BYTES_MAX == 512 << 20
        && DATABASES == 16,
    "the reasons below name the limits"
);

/// The reason for which [`supported`] refuses a long string.
pub const TOO_LONG: &str = "string over 512 MiB";

/// The value of an [`Item::Key`](crate::Item::Key) if nodes of the newest feature level can hold it; otherwise what they do not support, as a noun.
pub fn supported(database: u64, key: &[u8], value: Option<Value>) -> Result<Value, &'static str> {
    let name = |name: &[u8]| if name.len() > FIELD_BYTES_MAX { Err("field or member over 1 MiB") } else { Ok(()) };
    let bytes = |bytes: usize| if bytes > ELEMENT_BYTES_MAX { Err("element over 12 MiB") } else { Ok(()) };
    if database >= DATABASES as u64 {
        return Err("key in a database above 15");
    }
    if key.len() > KEY_BYTES_MAX {
        return Err("key over 64 KiB");
    }
    let value = value.ok_or("module value")?;
    match &value {
        Value::String(string) if string.len() > LONG_STRING_BYTES_MAX => Err(TOO_LONG),
        Value::String(_) => Ok(()),
        Value::List(elements) => elements.iter().try_for_each(|element| bytes(element.len())),
        Value::Set(members) => members.iter().try_for_each(|member| name(member)),
        Value::SortedSet(members) => members.iter().try_for_each(|(member, _)| name(member)),
        Value::Hash(fields) => fields.iter().try_for_each(|field| name(&field.name).and(bytes(field.name.len() + field.value.len()))),
        Value::Stream(stream) if has_long_name(stream) => Err("name of a group or consumer over 64 KiB"),
        Value::Stream(stream) => stream.entries.iter().try_for_each(|(_, fields)| bytes(fields.iter().map(|field| field.len()).sum())),
    }?;
    Ok(value)
}

fn has_long_name(stream: &Stream) -> bool {
    let mut names = stream.groups.iter().flat_map(|group| group.consumers.iter().map(|consumer| &consumer.name).chain([&group.name]));
    names.any(|name| name.len() > KEY_BYTES_MAX)
}

/// The beginning of a key, as an error shows it.
pub fn shown(key: &[u8]) -> String {
    const BYTES_MAX: usize = 64;
    let begin = String::from_utf8_lossy(&key[..key.len().min(BYTES_MAX)]).into_owned();
    let dots = if key.len() > BYTES_MAX { "…" } else { "" };
    format!("{begin:?}{dots}")
}

#[cfg(test)]
mod tests {
    use super::*;
    use bytes::Bytes;

    #[test]
    fn strings_and_elements_may_be_as_long_as_on_a_node() {
        let zeros = Bytes::from(vec![0_u8; LONG_STRING_BYTES_MAX + 1]);
        let refusal = |value| supported(0, b"key", Some(value)).err();
        assert_eq!(refusal(Value::List(vec![zeros.slice(..ELEMENT_BYTES_MAX)])), None);
        assert_eq!(refusal(Value::List(vec![zeros.slice(..=ELEMENT_BYTES_MAX)])), Some("element over 12 MiB"));
        assert_eq!(refusal(Value::String(zeros.slice(1..))), None);
        assert_eq!(refusal(Value::String(zeros)), Some(TOO_LONG));
    }
}
