//! `GETBIT key offset`: a bit of a key's string; 0 behind its end. The first bit is the highest of the first byte.

use super::{Keys, Run, Spec, Split};
use crate::{ErrorReply, Failure, Reply, View, format::record::Record, limits, protocol::number, view::string_length};
use bytes::Bytes;
use std::ops::Range;

/// The row of GETBIT.
pub static SPEC: Spec = Spec {
    name: "getbit",
    arity: 3,
    flags: &["readonly", "fast"],
    keys: Keys::ONE,
    run: Run::Keyed { evaluate, split: Split::Refuse },
    group: "bitmap",
    since: "2.2.0",
    summary: "Returns a bit of a string value.",
    subcommands: &[],
};

fn evaluate(arguments: &[Bytes], view: &mut View<'_>) -> Result<Reply, Failure> {
    let (byte, mask) = place(parse_offset(&arguments[2])?);
    let record = view.load(&arguments[1])?;
    let bytes = read_padded(&arguments[1], record.as_ref(), byte..byte + 1, view)?;
    Ok(Reply::from_bool(bytes[0] & mask != 0))
}

/// Where a bit lies: its byte, and the mask that it has there.
pub(super) fn place(offset: u64) -> (usize, u8) {
    ((offset / 8) as usize, 0x80 >> (offset % 8))
}

/// The place of a bit, as a client gives it: within the longest string that may be.
pub(super) fn parse_offset(text: &[u8]) -> Result<u64, ErrorReply> {
    let offset = number::parse_integer(text).and_then(|offset| u64::try_from(offset).ok());
    offset.filter(|offset| offset / 8 < limits::LONG_STRING_BYTES_MAX as u64).ok_or(BAD_OFFSET)
}

pub(super) const BAD_OFFSET: ErrorReply = ErrorReply::fixed("ERR bit offset is not an integer or out of range");

/// A part of a key's string, with zeros where it has no bytes. `record` is what [`View::load`] gave.
pub(super) fn read_padded(key: &[u8], record: Option<&Record>, range: Range<usize>, view: &View<'_>) -> Result<Vec<u8>, Failure> {
    let mut bytes = Vec::new();
    if let Some(record) = record {
        let length = string_length(record).ok_or(ErrorReply::WRONG_TYPE)?;
        if range.start < length {
            bytes = view.read_range(key, record, range.start..range.end.min(length))?.to_vec();
        }
    }
    bytes.resize(range.len(), 0);
    Ok(bytes)
}
