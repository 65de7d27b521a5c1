//! The elements of a small collection, in one piece.

use bytes::Bytes;

/// Keys and values in the order of their keys: `key_length(2) key value_length(2) value`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Packed(Bytes);

impl Packed {
    /// Takes bytes that are whole elements, each key greater than the one before.
    pub fn decode(bytes: Bytes) -> Option<Packed> {
        let (mut rest, mut last) = (&bytes[..], None);
        while !rest.is_empty() {
            let (key, _, after) = take(rest)?;
            if last.is_some_and(|last| last >= key) {
                return None;
            }
            (rest, last) = (after, Some(key));
        }
        Some(Packed(bytes))
    }

    /// As they lie in a record.
    pub fn as_bytes(&self) -> &[u8] {
        &self.0
    }

    /// Keys and values, in order.
    pub fn iter(&self) -> impl Iterator<Item = (&[u8], &[u8])> {
        let mut rest = &self.0[..];
        std::iter::from_fn(move || {
            let (key, value, after) = take(rest)?;
            rest = after;
            Some((key, value))
        })
    }

    /// The value of a key.
    pub fn get(&self, key: &[u8]) -> Option<Bytes> {
        self.iter().find(|(of, _)| *of == key).map(|(_, value)| self.0.slice_ref(value))
    }

    /// The same elements, but for one that has another value, or none.
    pub fn with(&self, key: &[u8], value: Option<&[u8]>) -> Packed {
        let bytes = value.map_or(0, |value| 4 + key.len() + value.len());
        let mut out = Vec::with_capacity(self.0.len() + bytes);
        let others = |is_wanted: fn(&[u8], &[u8]) -> bool| self.iter().filter(move |(of, _)| is_wanted(of, key));
        others(|of, key| of < key).for_each(|(key, value)| put(&mut out, key, value));
        value.into_iter().for_each(|value| put(&mut out, key, value));
        others(|of, key| of > key).for_each(|(key, value)| put(&mut out, key, value));
        Packed(Bytes::from(out))
    }
}

/// The first element, and what follows it.
fn take(bytes: &[u8]) -> Option<(&[u8], &[u8], &[u8])> {
    let (key, rest) = take_part(bytes)?;
    let (value, rest) = take_part(rest)?;
    Some((key, value, rest))
}

fn take_part(bytes: &[u8]) -> Option<(&[u8], &[u8])> {
    let (length, rest) = bytes.split_first_chunk::<2>()?;
    rest.split_at_checked(u16::from_be_bytes(*length).into())
}

fn put(out: &mut Vec<u8>, key: &[u8], value: &[u8]) {
    for part in [key, value] {
        let length = u16::try_from(part.len()).expect("what is packed is far below 64 KiB by `Layout`");
        out.extend_from_slice(&length.to_be_bytes());
        out.extend_from_slice(part);
    }
}
