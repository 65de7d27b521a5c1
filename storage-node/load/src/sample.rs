//! A few keys of a build as its summary shows them, so that a mistake is seen before the load. They are taken from what is written to the shards.

use crate::row::{Row, Value, shown};
use bytes::Bytes;
use serde::{Deserialize, Serialize};
use strata_base::rfc3339;
use strata_kv::format::rdb::{self, Dumped};

/// Maximum number of fields, members or elements that are shown of a value.
const ELEMENTS_MAX: usize = 8;

/// Maximum memory for decoding a value only to show it, in bytes.
const DECODED_BYTES_MAX: usize = 64 << 20;

/// The type of a row, and whether it expires.
type Kind = (u16, bool);

/// The first keys of a shard, and the first of each kind.
#[derive(Serialize, Deserialize)]
pub struct Samples {
    count: usize,
    now_ms: u64,
    lines: Vec<(Kind, String)>,
    expired: Option<String>,
}

impl Samples {
    /// Keeps about `count` keys. `now_ms` is when the build began, in milliseconds since the Unix epoch.
    pub fn new(count: usize, now_ms: u64) -> Samples {
        Samples { count, now_ms, lines: Vec::new(), expired: None }
    }

    /// Looks at a row that was written.
    pub fn offer(&mut self, row: &Row) {
        let kind = match &row.value {
            Value::Library(_) | Value::Deleted => return,
            Value::Dumped(payload) => payload.first().copied().unwrap_or_default().into(),
            Value::String(_) => 256,
            Value::Hash(_) => 257,
            Value::SortedSet(_) => 258,
        };
        let kind = (kind, row.expire_ms.is_some());
        if self.lines.len() < self.count || (self.count > 0 && self.lines.iter().all(|(known, _)| *known != kind)) {
            self.lines.push((kind, format!("  {}  {}  {}\n", shown(&row.key), value(&row.value), expiry(row.expire_ms, self.now_ms))));
        }
    }

    /// Looks at a row that had expired.
    pub fn offer_expired(&mut self, row: &Row) {
        if self.count > 0 && self.expired.is_none() {
            self.expired = row.expire_ms.map(|expire_ms| format!("{} at {}", shown(&row.key), rfc3339(expire_ms)));
        }
    }

    /// A key that had expired, and when.
    pub fn expired(&self) -> Option<&str> {
        self.expired.as_deref()
    }

    /// The lines of the summary: `count` keys of all shards, of as many kinds as possible.
    pub fn text<'a>(shards: impl Iterator<Item = &'a Samples>, count: usize) -> String {
        let mut kinds = std::collections::BTreeSet::new();
        let (firsts, others): (Vec<_>, Vec<_>) = shards.flat_map(|shard| &shard.lines).partition(|(kind, _)| kinds.insert(*kind));
        let mut lines: Vec<&str> = firsts.into_iter().chain(others).take(count).map(|(_, line)| line.as_str()).collect();
        lines.sort_unstable();
        if lines.is_empty() { String::new() } else { format!("some of the keys:\n{}", lines.concat()) }
    }
}

fn value(value: &Value) -> String {
    let field = |name: &Bytes, value: &Bytes| format!("{}: {}", shown(name), shown(value));
    match value {
        Value::String(text) | Value::Library(text) => format!("string {}", shown(text)),
        Value::Deleted => "deleted".to_owned(),
        Value::Hash(fields) => collection("hash", fields.iter().map(|(name, value)| field(name, value))),
        Value::SortedSet(members) => collection("zset", members.iter().map(|(member, score)| format!("{}: {score}", shown(member)))),
        Value::Dumped(payload) => match Dumped::open(payload, DECODED_BYTES_MAX).and_then(|mut dumped| dumped.read().ok()) {
            Some(rdb::Value::List(elements)) => collection("list", elements.iter().map(|element| shown(element))),
            Some(rdb::Value::Set(members)) => collection("set", members.iter().map(|member| shown(member))),
            Some(rdb::Value::Hash(fields)) => collection("hash", fields.iter().map(|each| field(&each.name, &each.value))),
            Some(rdb::Value::Stream(stream)) => format!("stream of {} entries", stream.entries.len()),
            _ => format!("collection of {} bytes", payload.len()),
        },
    }
}

fn collection(name: &str, elements: impl ExactSizeIterator<Item = String>) -> String {
    let more = elements.len().checked_sub(ELEMENTS_MAX + 1).map(|more| format!("and {} more", more + 1));
    format!("{name} {{{}}}", elements.take(ELEMENTS_MAX).chain(more).collect::<Vec<_>>().join(", "))
}

fn expiry(expire_ms: Option<u64>, now_ms: u64) -> String {
    let Some(expire_ms) = expire_ms else { return "does not expire".to_owned() };
    let seconds = expire_ms.saturating_sub(now_ms) as f64 / 1_000.0;
    let units = [(365.25 * 86_400.0, "years"), (86_400.0, "days"), (3_600.0, "hours")];
    let left = match units.into_iter().find(|(unit, _)| seconds >= 2.0 * unit) {
        Some((unit, name)) => format!("{} {name}", (seconds / unit * 10.0).round() / 10.0),
        None => format!("{seconds} seconds"),
    };
    format!("expires in {left}, at {}", rfc3339(expire_ms))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn text(count: usize) -> String {
        let mut samples = Samples::new(count, 1_000);
        let mut offer = |key: &'static str, value, expire_ms| samples.offer(&Row { database: 0, key: key.into(), value, expire_ms });
        (0..1_000).for_each(|_| offer("a", Value::String("x\n".into()), None));
        offer("b", Value::Hash(vec![("age".into(), "36".into())]), Some(1_801_000));
        offer("c", Value::Dumped(rdb::dump(&rdb::Value::List(vec!["e".into(); 10])).into()), Some(1_800_000_000_000));
        assert!(samples.lines.len() <= count + 2);
        Samples::text([&samples].into_iter(), count)
    }

    #[test]
    fn each_kind_of_key_is_shown_before_a_second_one_of_any() {
        let expected = r#"some of the keys:
  "a"  string "x\n"  does not expire
  "b"  hash {"age": "36"}  expires in 1800 seconds, at 1970-01-01T00:30:01.000Z
  "c"  list {"e", "e", "e", "e", "e", "e", "e", "e", and 2 more}  expires in 57 years, at 2027-01-15T08:00:00.000Z
"#;
        assert_eq!(text(3), expected);
        assert_eq!(text(0), "");
    }
}
