//! `MGET key [key …]`: the strings of keys, in their order; no value for a key that is absent or holds another type.

use super::{Keys, Merge, Run, Spec, Split};
use crate::{ErrorReply, Failure, Reply, View};
use bytes::Bytes;

/// The row of MGET.
pub static SPEC: Spec = Spec {
    name: "mget",
    arity: -2,
    flags: &["readonly", "fast"],
    keys: Keys::ALL,
    run: Run::Keyed { evaluate, split: Split::PerShard(Merge::InKeyOrder) },
    group: "string",
    since: "1.0.0",
    summary: "Returns several string values.",
    subcommands: &[],
};

fn evaluate(arguments: &[Bytes], view: &mut View<'_>) -> Result<Reply, Failure> {
    let mut values = Values::default();
    for key in &arguments[1..] {
        let record = view.load(key)?;
        values.push(record.map_or(Ok(None), |record| view.read_string(key, &record))?, view)?;
    }
    Ok(values.reply())
}

/// The values of a reply, within its limit. A short request can name one large value many times.
#[derive(Default)]
pub(super) struct Values {
    values: Vec<Reply>,
    bytes: usize,
}

impl Values {
    pub(super) fn push(&mut self, value: Option<Bytes>, view: &View<'_>) -> Result<(), ErrorReply> {
        self.bytes += value.as_ref().map_or(0, Bytes::len);
        self.values.push(Reply::bulk_or_null(value));
        if view.may_keep(self.bytes) { Ok(()) } else { Err(ErrorReply::REPLY_TOO_LARGE) }
    }

    pub(super) fn reply(self) -> Reply {
        Reply::Array(self.values)
    }
}
