//! `HGETDEL key FIELDS count field [field …]`: removes fields of a hash, and returns their values. A hash without fields is gone.

use super::{Keys, Run, Spec, Split, hexpire::parse_fields, httl::NO_COUNT, mget::Values};
use crate::{Failure, Reply, View};
use bytes::Bytes;

/// The row of HGETDEL.
pub static SPEC: Spec = Spec {
    name: "hgetdel",
    arity: -5,
    flags: &["write", "fast"],
    keys: Keys::ONE,
    run: Run::Keyed { evaluate, split: Split::Refuse },
    group: "hash",
    since: "8.0.0",
    summary: "Returns fields of a hash, and deletes them.",
    subcommands: &[],
};

fn evaluate(arguments: &[Bytes], view: &mut View<'_>) -> Result<Reply, Failure> {
    let key = &arguments[1];
    let mut hash = view.load_hash(key)?;
    let fields = parse_fields(&arguments[2..], NO_COUNT)?;
    let (mut values, mut is_changed) = (Values::default(), false);
    for field in fields {
        let value = view.field(&hash, field)?;
        is_changed |= value.is_some() && view.remove_field(&mut hash, field)?;
        values.push(value, view)?;
    }
    if is_changed {
        view.put_members(key, &hash)?;
    }
    Ok(values.reply())
}
