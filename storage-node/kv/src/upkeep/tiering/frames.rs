//! Makes the frame of a payload.

use crate::{
    Family, Read, ReadError, Visitor,
    format::{
        cold::{VERSION, put_part},
        record::{self, Body, Prefix},
    },
    limits,
};
use bytes::{BufMut, Bytes, BytesMut};
use std::ops::ControlFlow;

/// What the records of a payload may take as effects, in bytes: a frame must come home by one entry.
const THAWED_BYTES_MAX: usize = limits::EFFECT_BYTES_MAX - (1 << 20);

/// What each effect takes beside its key and value, in bytes, at most.
const EFFECT_OVERHEAD: usize = 16;

/// The frame of a payload, and whether it is whole. If it would be too large, that is as much of it as was read.
pub(super) fn encode(
    moment: &dyn Read,
    meta_key: &[u8],
    (prefix, body): (Prefix, &Body),
    bytes_max: usize,
) -> Result<(Bytes, bool), ReadError> {
    let (mut frame, mut effect_bytes, mut fits) = (BytesMut::new(), 0, true);
    frame.put_u8(VERSION);
    put_part(&mut frame, meta_key);
    visit_payload(moment, prefix, body, &mut |key, value| {
        put_part(&mut frame, &key[Prefix::BYTES..]);
        put_part(&mut frame, value);
        effect_bytes += EFFECT_OVERHEAD + key.len() + value.len();
        fits = frame.len() <= bytes_max && effect_bytes <= THAWED_BYTES_MAX;
        if fits { ControlFlow::Continue(()) } else { ControlFlow::Break(()) }
    })?;
    Ok((frame.freeze(), fits))
}

/// Visits the records of a payload in order. The chunks of a short string are read by key: a scan seeks in every level of the store, and reads ahead.
fn visit_payload(moment: &dyn Read, prefix: Prefix, body: &Body, visit: &mut Visitor<'_>) -> Result<(), ReadError> {
    let count = match body {
        Body::Chunks(chunks) if chunks.count() <= limits::CHUNKS_AT_ONCE => chunks.count(),
        _ => return moment.scan(Family::Data, &prefix.key(&[]), &prefix.end(), visit),
    };
    for number in 0..count {
        let key = prefix.key(&record::chunk_key(number));
        if moment.get(Family::Data, &key)?.is_some_and(|chunk| visit(&key, &chunk).is_break()) {
            break;
        }
    }
    Ok(())
}
