//! `PFADD key [element …]`: adds elements to a HyperLogLog; 1 where that may have changed its count, or created it.
//!
//! It is a string in the layout of Redis, see [`crate::format::hyperloglog`].

use super::{Keys, Run, Spec, Split};
use crate::{
    ErrorReply, Failure, Reply, View,
    format::{hyperloglog::Sketch, record::Record},
};
use bytes::Bytes;

/// The row of PFADD.
pub static SPEC: Spec = Spec {
    name: "pfadd",
    arity: -2,
    flags: &["write", "denyoom", "fast"],
    keys: Keys::ONE,
    run: Run::Keyed { evaluate, split: Split::Refuse },
    group: "hyperloglog",
    since: "2.8.9",
    summary: "Adds elements to a HyperLogLog.",
    subcommands: &[],
};

fn evaluate(arguments: &[Bytes], view: &mut View<'_>) -> Result<Reply, Failure> {
    let stored = Stored::load(&arguments[1], view)?;
    let mut sketch = stored.sketch()?;
    let mut is_changed = stored.record.is_none();
    for element in &arguments[2..] {
        is_changed |= sketch.add(element);
    }
    if is_changed {
        stored.write(&arguments[1], sketch, view)?;
    }
    Ok(Reply::from_bool(is_changed))
}

/// The HyperLogLog of a key, and how it is stored.
pub(super) struct Stored {
    record: Option<Record>,
    value: Bytes,
}

impl Stored {
    /// Reads the string of a key, if it has one; refused where the key holds another type.
    pub(super) fn load(key: &[u8], view: &mut View<'_>) -> Result<Stored, Failure> {
        let Some(record) = view.load(key)? else { return Ok(Stored { record: None, value: Bytes::new() }) };
        let value = view.read_string(key, &record)?.ok_or(ErrorReply::WRONG_TYPE)?;
        Ok(Stored { record: Some(record), value })
    }

    /// The HyperLogLog; an empty one where there is no key, and refused where the string is something else.
    pub(super) fn sketch(&self) -> Result<Sketch<'_>, ErrorReply> {
        if self.record.is_some() { Sketch::decode(&self.value) } else { Ok(Sketch::default()) }
    }

    /// Writes one whose registers were changed; the key keeps its time to live. Where the length stays, only the part that differs is written.
    pub(super) fn write(&self, key: &[u8], mut sketch: Sketch<'_>, view: &mut View<'_>) -> Result<(), Failure> {
        sketch.forget_count();
        let (old, new) = (&self.value, sketch.encode());
        if old.len() != new.len() {
            return view.put_string(key, Bytes::from(new), self.record.as_ref().and_then(|record| record.expire_ms));
        }
        if let Some((first, last)) = difference(old, &new) {
            view.patch_string(key, self.record.clone(), first, &new[first..=last])?;
        }
        Ok(())
    }
}

/// The first and the last byte in which two strings of one length differ. Equal blocks are skipped whole.
fn difference(old: &[u8], new: &[u8]) -> Option<(usize, usize)> {
    const BLOCK_BYTES: usize = 128;
    let blocks = || old.chunks(BLOCK_BYTES).zip(new.chunks(BLOCK_BYTES)).map(|(old, new)| old != new);
    let (first, last) = (blocks().position(|differs| differs)?, blocks().rposition(|differs| differs)?);
    let mut places = (first * BLOCK_BYTES..new.len().min((last + 1) * BLOCK_BYTES)).filter(|place| old[*place] != new[*place]);
    places.next().map(|first| (first, places.next_back().unwrap_or(first)))
}
