//! The commands that make a key hold a value, whatever it held before. They may be repeated from the first one.

use crate::{
    key::{Content, Key},
    limits::{ELEMENT_BYTES, PIECE_BYTES, WHOLE_STRING_BYTES_MAX},
    wire::Request,
};
use bytes::Bytes;
use std::collections::BTreeMap;
use strata_kv::{
    StreamId,
    format::rdb::{self, Stream, Value},
};

pub fn requests(key: &Key, content: &Content, is_for_strata: bool) -> Vec<Request> {
    let Content::Present(value, expire_ms) = content else {
        return key.is_addressable().then(|| key.request("DEL")).into_iter().collect();
    };
    match at_once(key, value, *expire_ms, is_for_strata) {
        Some(restore) => vec![restore.words("REPLACE")],
        None => fill(key, value, *expire_ms, (true, true)),
    }
}

/// The RESTORE of a value that one command can carry, without `REPLACE`.
pub fn at_once(key: &Key, value: &Value, expire_ms: Option<u64>, is_for_strata: bool) -> Option<Request> {
    // Redis and Valkey have different payloads for fields that expire, and the same commands.
    let has_expiring_fields = matches!(value, Value::Hash(fields) if fields.iter().any(|field| field.expire_ms.is_some()));
    if matches!(value, Value::String(string) if string.len() > WHOLE_STRING_BYTES_MAX) || (has_expiring_fields && !is_for_strata) {
        return None;
    }
    let payload = rdb::dump(value);
    let is_large = elements(value) > 0 && payload.len() + weight(value) > PIECE_BYTES;
    (!is_large).then(|| key.request("RESTORE").text(expire_ms.unwrap_or(0)).all([payload.into()]).words("ABSTTL"))
}

/// Writes a value, or a part of a collection, by ordinary commands. A key's parts may be repeated only from its first one.
pub fn fill(key: &Key, value: &Value, expire_ms: Option<u64>, (is_first, is_last): (bool, bool)) -> Vec<Request> {
    let filling = match value {
        Value::String(string) if string.len() > WHOLE_STRING_BYTES_MAX => string_pieces(key, string),
        Value::String(string) => vec![key.request("SET").bytes(string)],
        Value::List(elements) => pieces(&key.request("RPUSH"), elements.iter().map(|element| [element.clone()])),
        Value::Set(members) => pieces(&key.request("SADD"), members.iter().map(|member| [member.clone()])),
        Value::SortedSet(members) => {
            pieces(&key.request("ZADD"), members.iter().map(|(member, score)| [format!("{score:e}").into(), member.clone()]))
        }
        Value::Hash(fields) => {
            let mut requests = pieces(&key.request("HSET"), fields.iter().map(|field| [field.name.clone(), field.value.clone()]));
            let expire = |field: &rdb::Field| Some(key.request("HPEXPIREAT").text(field.expire_ms?).words("FIELDS 1").bytes(&field.name));
            requests.extend(fields.iter().filter_map(expire));
            requests
        }
        Value::Stream(stream) => stream_requests(key, stream, (is_first, is_last)),
    };
    // The expire time comes last: a key that expired half way would be created again without one.
    let expire = expire_ms.filter(|_| is_last).map(|expire_ms| key.request("PEXPIREAT").text(expire_ms));
    is_first.then(|| key.request("DEL")).into_iter().chain(filling).chain(expire).collect()
}

fn elements(value: &Value) -> usize {
    match value {
        Value::String(_) => 0,
        Value::List(elements) | Value::Set(elements) => elements.len(),
        Value::SortedSet(members) => members.len(),
        Value::Hash(fields) => fields.len(),
        Value::Stream(stream) => stream.entries.len() + stream.groups.iter().map(|group| group.pending.len()).sum::<usize>(),
    }
}

/// What the target writes for a value beyond its payload, in bytes. The payload of a stream does not repeat the names of fields.
fn weight(value: &Value) -> usize {
    let entries = if let Value::Stream(stream) = value { &stream.entries[..] } else { &[] };
    elements(value) * ELEMENT_BYTES + entries.iter().flat_map(|(_, fields)| fields.iter().step_by(2)).map(Bytes::len).sum::<usize>()
}

/// Writes a long string to an absent key. Its last byte sets its length, and zeros around each piece are left out, so a bitmap stays sparse.
fn string_pieces(key: &Key, string: &Bytes) -> Vec<Request> {
    let set = |from: usize, to: usize| key.request("SETRANGE").text(from).bytes(&string.slice(from..=to));
    let end = string.len() - 1;
    let pieces = string[..end].chunks(PIECE_BYTES).enumerate().filter_map(|(nth, piece)| {
        let (first, last) = (piece.iter().position(|byte| *byte != 0)?, piece.iter().rposition(|byte| *byte != 0)?);
        Some(set(nth * PIECE_BYTES + first, nth * PIECE_BYTES + last))
    });
    std::iter::once(set(end, end)).chain(pieces).collect()
}

/// As many copies of `head` as it takes to carry all elements. One that exceeds a piece goes alone, since it may fill a log entry.
fn pieces<const WORDS: usize>(head: &Request, elements: impl Iterator<Item = [Bytes; WORDS]>) -> Vec<Request> {
    let (mut requests, mut bytes) = (Vec::<Request>::new(), PIECE_BYTES);
    for element in elements {
        let size = ELEMENT_BYTES + element.iter().map(Bytes::len).sum::<usize>();
        if bytes + size > PIECE_BYTES {
            requests.push(head.clone());
            bytes = 0;
        }
        bytes += size;
        requests.last_mut().expect("the first element begins a request").arguments.extend(element);
    }
    requests
}

/// Only an entry that exists can be made pending. So one that is pending and was removed gets a placeholder, which is removed at the end.
fn stream_requests(key: &Key, stream: &Stream, (is_first, is_last): (bool, bool)) -> Vec<Request> {
    let pending = stream.groups.iter().flat_map(|group| group.pending.keys());
    let mut entries: BTreeMap<StreamId, Option<&Vec<Bytes>>> = pending.map(|id| (*id, None)).collect();
    entries.extend(stream.entries.iter().map(|(id, fields)| (*id, Some(fields))));
    let placeholder = vec![Bytes::new(); 2];
    let mut requests: Vec<Request> =
        entries.iter().map(|(id, fields)| key.request("XADD").text(id).all(fields.unwrap_or(&placeholder).clone())).collect();
    for group in &stream.groups {
        if is_first {
            requests.push(key.request("XGROUP CREATE").bytes(&group.name).text(group.last));
            let create = key.request("XGROUP CREATECONSUMER").bytes(&group.name);
            requests.extend(group.consumers.iter().map(|consumer| create.clone().bytes(&consumer.name)));
        }
        for (id, delivery) in &group.pending {
            let claim = key.request("XCLAIM").bytes(&group.name).bytes(&group.consumers[delivery.consumer].name).text(0).text(id);
            requests.push(claim.words("FORCE JUSTID TIME").text(delivery.delivered_ms).words("RETRYCOUNT").text(delivery.deliveries));
        }
    }
    // Placeholders before the first entry are trimmed: XDEL would count them as deleted by name.
    let leading = entries.values().take_while(|fields| is_first && fields.is_none()).count();
    let deleted = entries.iter().skip(leading).filter(|(_, fields)| fields.is_none());
    requests.extend(deleted.map(|(id, _)| key.request("XDEL").text(id)));
    let lengths = (0..leading).step_by(PIECE_BYTES / ELEMENT_BYTES).rev();
    requests.extend(lengths.map(|left| key.request("XTRIM").words("MAXLEN").text(stream.entries.len() + left)));
    if is_last {
        let counters = key.request("XSETID").text(stream.last).words("ENTRIESADDED").text(stream.added);
        requests.push(counters.words("MAXDELETEDID").text(stream.max_deleted));
        // Only now: a group cannot have read more entries than were added.
        for group in &stream.groups {
            let read = group.read.map_or(-1, u64::cast_signed);
            requests.push(key.request("XGROUP SETID").bytes(&group.name).text(group.last).words("ENTRIESREAD").text(read));
        }
    }
    requests
}
