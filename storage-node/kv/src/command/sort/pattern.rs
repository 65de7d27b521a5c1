//! The patterns of SORT, and how the keys that they name are looked up: in the view, or in other shards.

use super::is_of;
use crate::{
    ErrorReply, Failure, Reply, View,
    format::record::Kind,
    limits,
    view::scripts::{AskShards, Reach},
};
use bytes::Bytes;

/// The shards are asked for so many keys in one round trip.
const LOOKUPS_AT_ONCE: usize = 1_024;

/// Fewer, once their names and fields have so many bytes. Each has a copy of its pattern, which may be long.
const LOOKUP_BYTES_AT_ONCE: usize = 1 << 20;

/// What is looked up for an element.
#[derive(Clone, Copy)]
pub(super) enum Pattern<'a> {
    /// The element itself.
    Element,
    /// A pattern without `*` names nothing.
    Nothing,
    /// The string at a key, or a field of the hash there; the element stands between the two parts of the key.
    Key { before: &'a [u8], after: &'a [u8], field: Option<&'a [u8]> },
}

impl<'a> Pattern<'a> {
    pub(super) fn of(text: &'a [u8]) -> Pattern<'a> {
        let Some(star) = text.iter().position(|byte| *byte == b'*') else {
            return if text == b"#" { Pattern::Element } else { Pattern::Nothing };
        };
        let (before, rest) = (&text[..star], &text[star + 1..]);
        let arrow = rest.windows(2).position(|bytes| bytes == b"->").filter(|arrow| arrow + 2 < rest.len());
        let (after, field) = arrow.map_or((rest, None), |arrow| (&rest[..arrow], Some(&rest[arrow + 2..])));
        Pattern::Key { before, after, field }
    }

    /// What it names for an element, if that exists and is of the right type.
    fn look_up(self, element: &Bytes, view: &mut View<'_>) -> Result<Option<Bytes>, Failure> {
        let Pattern::Key { before, after, field } = self else { return Ok(self.without_key(element)) };
        let key = [before, element, after].concat();
        let Some(record) = view.load(&key)? else { return Ok(None) };
        match field {
            None => view.read_string(&key, &record),
            Some(field) if is_of(&record, Kind::Hash) => view.load_hash(&key).and_then(|hash| view.field(&hash, field)),
            Some(_) => Ok(None),
        }
    }

    fn without_key(self, element: &Bytes) -> Option<Bytes> {
        matches!(self, Pattern::Element).then(|| element.clone())
    }

    /// The words of the call that looks the same up in a shard. None if it names no key that can exist.
    fn words(self, element: &Bytes) -> Option<Vec<Bytes>> {
        let Pattern::Key { before, after, field } = self else { return None };
        let name = Bytes::from_static(if field.is_some() { b"hget" } else { b"get" });
        let key = (before.len() + element.len() + after.len() <= limits::KEY_BYTES_MAX).then(|| [before, element, after].concat())?;
        Some([name, key.into()].into_iter().chain(field.map(Bytes::copy_from_slice)).collect())
    }
}

/// Gives `take` what each pattern names, for one element after the other.
pub(super) fn look_up_all(
    elements: &[Bytes],
    patterns: &[Pattern<'_>],
    view: &mut View<'_>,
    mut take: impl FnMut(Option<Bytes>, &View<'_>) -> Result<(), Failure>,
) -> Result<(), Failure> {
    let mut lookups = elements.iter().flat_map(|element| patterns.iter().map(move |pattern| (*pattern, element))).peekable();
    let Reach::Copies(ask) = view.reach else {
        return lookups.try_for_each(|(pattern, element)| take(pattern.look_up(element, view)?, view));
    };
    while lookups.peek().is_some() {
        in_shards(&mut lookups, view.keyspace().database, ask)?.into_iter().try_for_each(|value| take(value, view))?;
    }
    Ok(())
}

/// The values of as many lookups as one round trip takes.
fn in_shards<'a>(
    lookups: impl Iterator<Item = (Pattern<'a>, &'a Bytes)>,
    database: u8,
    ask: &AskShards<'_>,
) -> Result<Vec<Option<Bytes>>, Failure> {
    let (mut values, mut places, mut calls, mut bytes) = (Vec::new(), Vec::new(), Vec::new(), 0);
    for (place, (pattern, element)) in lookups.take(LOOKUPS_AT_ONCE).enumerate() {
        values.push(pattern.without_key(element));
        let Some(words) = pattern.words(element) else { continue };
        bytes += words.iter().map(Bytes::len).sum::<usize>();
        places.push(place);
        calls.push(words);
        if bytes >= LOOKUP_BYTES_AT_ONCE {
            break;
        }
    }
    let replies = if calls.is_empty() { Vec::new() } else { ask(database, calls)? };
    for (place, reply) in places.into_iter().zip(replies) {
        match reply {
            Reply::Bulk(value) => values[place] = Some(value),
            Reply::Error(error) if error != ErrorReply::WRONG_TYPE => return Err(error.into()),
            _ => {}
        }
    }
    Ok(values)
}
