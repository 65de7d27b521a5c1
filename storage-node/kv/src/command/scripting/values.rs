//! Replies as scripts see them, and what scripts return as replies.

use crate::{ErrorReply, Reply, protocol::number};
use bytes::Bytes;
use strata_lua::Value;

/// What a script sees of a reply in the protocol that it chose: in RESP2 there are fewer kinds.
pub(super) fn of_reply(reply: Reply, is_resp3: bool) -> Value {
    let all = |items: Vec<Reply>| items.into_iter().map(|item| of_reply(item, is_resp3)).collect();
    let each =
        |pairs: Vec<(Reply, Reply)>| pairs.into_iter().map(|(first, second)| (of_reply(first, is_resp3), of_reply(second, is_resp3)));
    match reply {
        Reply::Status(text) => Value::Status(Bytes::from_static(text.as_bytes())),
        Reply::Line(text) => Value::Status(text),
        Reply::Error(error) => Value::Error(Bytes::copy_from_slice(error.text().as_bytes())),
        Reply::Integer(number) => Value::Integer(number),
        Reply::Bulk(bytes) => Value::Bulk(bytes),
        Reply::Null | Reply::NullArray => Value::Nil,
        Reply::Array(items) | Reply::Push(items) | Reply::Sequence(items) => Value::Array(all(items)),
        Reply::Set(items) if is_resp3 => Value::Set(all(items)),
        Reply::Set(items) => Value::Array(all(items)),
        Reply::Map(pairs) | Reply::Named(pairs) if is_resp3 => Value::Map(each(pairs).collect()),
        Reply::Pairs(pairs) if is_resp3 => Value::Array(each(pairs).map(|(first, second)| Value::Array(vec![first, second])).collect()),
        Reply::Named(pairs) => Value::Array(each(pairs).map(|(first, second)| Value::Array(vec![first, second])).collect()),
        Reply::Map(pairs) | Reply::Pairs(pairs) => Value::Array(each(pairs).flat_map(|(first, second)| [first, second]).collect()),
        Reply::Double(number) | Reply::Decimal(number) if is_resp3 => Value::Double(number),
        Reply::Double(number) => Value::Bulk(number::format_float(number).into()),
        Reply::Decimal(number) => Value::Bulk(number::format_decimal(number).into()),
        Reply::Verbatim(format, text) if is_resp3 => Value::Verbatim(Bytes::from_static(format.as_bytes()), text),
        Reply::Verbatim(_, text) => Value::Bulk(text),
        Reply::Boolean(yes) if is_resp3 => Value::Boolean(yes),
        Reply::Boolean(yes) => Value::Integer(i64::from(yes)),
        Reply::BigNumber(digits) if is_resp3 => Value::BigNumber(digits),
        Reply::BigNumber(digits) => Value::Bulk(digits),
    }
}

/// What a client reads of a script's result.
pub(super) fn to_reply(value: Value) -> Reply {
    let each = |pairs: Vec<(Value, Value)>| pairs.into_iter().map(|(first, second)| (to_reply(first), to_reply(second))).collect();
    match value {
        Value::Nil => Reply::Null,
        Value::Boolean(yes) => Reply::Boolean(yes),
        Value::Integer(number) => Reply::Integer(number),
        Value::Double(number) => Reply::Double(number),
        Value::Bulk(bytes) => Reply::Bulk(bytes),
        Value::Status(text) if text == "OK" => Reply::OK,
        Value::Status(text) => Reply::Line(text),
        Value::Error(text) => Reply::Error(ErrorReply::new(String::from_utf8_lossy(&text))),
        Value::Array(items) => Reply::Array(items.into_iter().map(to_reply).collect()),
        Value::Map(pairs) => Reply::Map(each(pairs)),
        Value::Set(items) => Reply::Set(items.into_iter().map(to_reply).collect()),
        // It is one line.
        Value::BigNumber(digits) => {
            Reply::BigNumber(digits.iter().map(|byte| if matches!(byte, b'\r' | b'\n') { b' ' } else { *byte }).collect())
        }
        // Nobody has any other formats.
        Value::Verbatim(format, text) => Reply::Verbatim(if format.starts_with(b"mkd") { "mkd" } else { "txt" }, text),
    }
}
