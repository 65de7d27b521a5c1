//! Sums up what both sides hold under a key, by other commands than any copy uses to read the source.
//!
//! | type | a copy reads the source by | it is checked by |
//! | --- | --- | --- |
//! | string | RDB, DUMP or GET | GETRANGE |
//! | hash, set, sorted set | RDB, DUMP or a scan | its size, and HMGET, SISMEMBER or ZSCORE for each element of the target |
//! | list, stream | RDB, DUMP or ranges | its size, and LRANGE or XRANGE, which are the only way to see it in order |

use crate::{
    Result,
    key::{Content, Key},
    plain::{self, Head, Kind, Piece, Walk},
    server::Server,
    wire::{Reply, Request},
};
use strata_kv::format::rdb::{Field, Stream, Value};
use xxhash_rust::xxh3::xxh3_128;

/// A [`Content`] without what two true copies may differ in.
#[derive(Clone, PartialEq)]
pub enum Digest {
    Absent,
    Present(u128, Option<u64>),
    Unsupported(String),
}

/// The digests of the source and of the target, for each key.
pub fn of_both(source: &mut Server, target: &mut Server, keys: &[Key]) -> Result<Vec<(Digest, Digest)>> {
    let (their_heads, our_heads) = (plain::heads(source, keys)?, target_heads(target, keys)?);
    let (mut theirs, mut ours) = (begin(&their_heads), begin(&our_heads));
    // If the sizes are equal and the source has every element of the target, it has no others.
    let is_looked_up = |nth: usize| match (&their_heads[nth], &our_heads[nth]) {
        (Head::Present { kind, size, .. }, Head::Present { kind: our_kind, size: our_size, .. }) => {
            (kind, size) == (our_kind, our_size) && matches!(kind, Kind::Hash | Kind::Set | Kind::SortedSet)
        }
        _ => false,
    };
    let mut walk = Walk::new(keys, &their_heads);
    walk.reads_ranges = true;
    (0..keys.len()).filter(|nth| is_looked_up(*nth)).for_each(|nth| walk.skip(nth));
    while let Some(pieces) = walk.next(source)? {
        add(&mut theirs, &pieces);
    }
    let mut walk = Walk::new(keys, &our_heads);
    while let Some(mut pieces) = walk.next(target)? {
        add(&mut ours, &pieces);
        pieces.retain(|piece| is_looked_up(piece.nth) && matches!(piece.content, Content::Present(..)));
        look_up(source, keys, &mut pieces)?;
        add(&mut theirs, &pieces);
    }
    Ok(theirs.into_iter().zip(ours).collect())
}

/// The digests of one server.
pub fn of_one(server: &mut Server, keys: &[Key]) -> Result<Vec<Digest>> {
    let heads = plain::heads(server, keys)?;
    let (mut digests, mut walk) = (begin(&heads), Walk::new(keys, &heads));
    while let Some(pieces) = walk.next(server)? {
        add(&mut digests, &pieces);
    }
    Ok(digests)
}

fn target_heads(target: &mut Server, keys: &[Key]) -> Result<Vec<Head>> {
    let mut heads = plain::heads(target, &keys.iter().filter(|key| key.is_addressable()).cloned().collect::<Vec<_>>())?.into_iter();
    Ok(keys.iter().map(|key| key.is_addressable().then(|| heads.next()).flatten().unwrap_or(Head::Absent)).collect())
}

/// Replaces the elements of each piece by what the source has under their names.
fn look_up(source: &mut Server, keys: &[Key], pieces: &mut [Piece]) -> Result<()> {
    let mut requests: Vec<Request> = Vec::new();
    for piece in pieces.iter() {
        let (key, Content::Present(value, _)) = (&keys[piece.nth], &piece.content) else { continue };
        match value {
            Value::Set(members) => requests.extend(members.iter().map(|member| key.request("SISMEMBER").bytes(member))),
            Value::SortedSet(members) => requests.extend(members.iter().map(|(member, _)| key.request("ZSCORE").bytes(member))),
            Value::Hash(fields) if !fields.is_empty() => {
                requests.push(key.request("HMGET").all(fields.iter().map(|field| field.name.clone())));
            }
            _ => {}
        }
    }
    let mut replies = source.ask_each(&requests, 1)?.into_iter();
    let mut next = || replies.next().unwrap_or(Reply::Null);
    for piece in pieces.iter_mut() {
        match &mut piece.content {
            Content::Present(Value::Set(members), _) => members.retain(|_| next().number() == Some(1)),
            Content::Present(Value::SortedSet(members), _) => {
                members
                    .retain_mut(|(_, score)| next().bytes().and_then(|text| plain::score_of(&text)).map(|found| *score = found).is_some());
            }
            Content::Present(Value::Hash(fields), _) if !fields.is_empty() => {
                let values = next();
                let found = |(field, value): (Field, &Reply)| Some(Field { value: value.bytes()?, expire_ms: None, ..field });
                *fields = std::mem::take(fields).into_iter().zip(values.items()).filter_map(found).collect();
            }
            _ => {}
        }
        // A key whose elements are all missing is different, and not absent.
        piece.is_last = false;
    }
    plain::add_field_times(source, keys, pieces)
}

fn begin(heads: &[Head]) -> Vec<Digest> {
    let begin = |head: &Head| match *head {
        Head::Present { kind: Kind::String | Kind::Bitmap, expire_ms, .. } => Digest::Present(0, expire_ms),
        Head::Present { kind, size, expire_ms } => Digest::Present(hash([&[kind as u8], &size.to_le_bytes()]), expire_ms),
        Head::Absent | Head::Unsupported(_) => Digest::Absent,
    };
    heads.iter().map(begin).collect()
}

/// The result does not depend on how a value was cut into pieces, nor on the order of a scan.
fn add(digests: &mut [Digest], pieces: &[Piece]) {
    for piece in pieces {
        match (&piece.content, &mut digests[piece.nth]) {
            (Content::Absent, digest) => *digest = Digest::Absent,
            (Content::Unsupported(reason), digest) => *digest = Digest::Unsupported(reason.clone()),
            (Content::Present(value, _), Digest::Present(sum, _)) => *sum = with_value(*sum, value, piece.is_first),
            (Content::Present(..), _) => {}
        }
    }
}

fn with_value(sum: u128, value: &Value, is_first: bool) -> u128 {
    match value {
        // Bytes 8 to 15 of a HyperLogLog cache its count.
        Value::String(bytes) if bytes.starts_with(b"HYLL") && bytes.len() >= 16 => hash([&bytes[..8], &bytes[16..]]),
        Value::String(bytes) => hash([bytes]),
        Value::List(elements) => elements.iter().fold(sum, |sum, element| hash([&sum.to_le_bytes(), element])),
        Value::Set(members) => members.iter().map(|member| hash([member])).fold(sum, u128::wrapping_add),
        // Adding 0 turns -0 into 0, as some encodings of Redis do.
        Value::SortedSet(members) => {
            members.iter().map(|(member, score)| hash([member, &(score + 0.0).to_le_bytes()])).fold(sum, u128::wrapping_add)
        }
        Value::Hash(fields) => {
            let each = fields.iter().map(|field| hash([&field.name, &field.value, &field.expire_ms.unwrap_or(0).to_le_bytes()]));
            each.fold(sum, u128::wrapping_add)
        }
        Value::Stream(stream) => parts_of(stream, is_first).into_iter().fold(sum, u128::wrapping_add),
    }
}

/// Entries, positions, and the owner of each pending entry. Redis does not replicate every change of counters, times and idle consumers.
fn parts_of(stream: &Stream, is_first: bool) -> Vec<u128> {
    let entry = |(id, fields): &(strata_kv::StreamId, Vec<bytes::Bytes>)| {
        fields.iter().fold(hash([&id.to_be_bytes()]), |sum, field| hash([&sum.to_le_bytes(), field]))
    };
    let mut parts: Vec<u128> = stream.entries.iter().map(entry).collect();
    parts.extend(is_first.then(|| hash([b"last", &stream.last.to_be_bytes()])));
    for group in &stream.groups {
        parts.extend(is_first.then(|| hash([b"group", &group.name, &group.last.to_be_bytes()])));
        let pending = group.pending.iter();
        parts.extend(
            pending.map(|(id, delivery)| hash([b"pending", &group.name, &id.to_be_bytes(), &group.consumers[delivery.consumer].name])),
        );
    }
    parts
}

fn hash<const PARTS: usize>(parts: [&[u8]; PARTS]) -> u128 {
    xxh3_128(parts.map(|part| xxh3_128(part).to_le_bytes()).as_flattened())
}
