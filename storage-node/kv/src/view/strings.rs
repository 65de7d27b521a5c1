//! Strings: short ones in their records, longer ones in chunks, of which a command reads and writes those that it needs.

use super::{View, check_key};
use crate::{
    Effect, ErrorReply, Failure, Family, Read,
    format::record::{self, Body, Chunks, Payload, Prefix, Record},
    limits,
    view::staging::Staging,
};
use bytes::Bytes;
use std::ops::{ControlFlow, Range};
use strata_base::{FeatureLevel, Hlc};

impl View<'_> {
    /// The string of a key and its expire time; refused where the key holds another type.
    pub fn load_string(&mut self, key: &[u8]) -> Result<Option<(Bytes, Option<u64>)>, Failure> {
        let Some(record) = self.load(key)? else { return Ok(None) };
        let value = self.read_string(key, &record)?.ok_or(ErrorReply::WRONG_TYPE)?;
        Ok(Some((value, record.expire_ms)))
    }

    /// The string that a key's record holds; none where it holds another type.
    pub fn read_string(&self, key: &[u8], record: &Record) -> Result<Option<Bytes>, Failure> {
        match string_length(record) {
            Some(length) => self.read_range(key, record, 0..length).map(Some),
            None => Ok(None),
        }
    }

    /// A part of the string that a key's record holds; the range lies within its length.
    pub fn read_range(&self, key: &[u8], record: &Record, range: Range<usize>) -> Result<Bytes, Failure> {
        if range.len() > self.reply_bytes_max() {
            return Err(ErrorReply::REPLY_TOO_LARGE.into());
        }
        match &record.body {
            Body::String(value) => return Ok(value.slice(range)),
            &Body::Chunks(Chunks { payload: Payload::Under(id), bits, .. }) if !range.is_empty() => {
                let (number, begin) = (range.start >> bits, range.start % (1 << bits));
                if begin + range.len() <= 1 << bits {
                    let chunk = self.chunk(Prefix::new(&self.locate(key), id), number as u64)?;
                    let stored = chunk.slice(begin.min(chunk.len())..(begin + range.len()).min(chunk.len()));
                    let zeros = std::iter::repeat_n(0, range.len() - stored.len());
                    return Ok(if zeros.len() == 0 { stored } else { stored.into_iter().chain(zeros).collect() });
                }
            }
            Body::Chunks(_) | Body::Collection(_) => {}
        }
        self.reserve(range.len())?;
        // What nobody wrote stays zero.
        let mut out = vec![0; range.len()];
        self.scan_string(key, record, range.clone(), &mut |offset, bytes| {
            out[offset - range.start..][..bytes.len()].copy_from_slice(bytes);
            ControlFlow::Continue(())
        })?;
        Ok(Bytes::from(out))
    }

    /// Refuses a string that would be too long.
    pub fn check_string_length(&self, length: usize) -> Result<(), ErrorReply> {
        if length > limits::LONG_STRING_BYTES_MAX {
            Err(ErrorReply::STRING_TOO_LONG)
        } else if length > limits::STRING_BYTES_MAX && self.level() < FeatureLevel::LONG_STRINGS {
            Err(ErrorReply::STRING_NEEDS_LEVEL)
        } else {
            Ok(())
        }
    }

    fn chunk(&self, prefix: Prefix, number: u64) -> Result<Bytes, Failure> {
        let chunk = self.rows().get(Family::Data, &prefix.key(&record::chunk_key(number)))?;
        Ok(chunk.unwrap_or_default())
    }

    /// Makes the key hold a string, whatever it held before.
    pub fn put_string(&mut self, key: &[u8], value: Bytes, expire_ms: Option<u64>) -> Result<(), Failure> {
        check_key(key)?;
        self.check_string_length(value.len())?;
        let is_short = value.len() <= self.facts.layout.string_bytes_max;
        let body = if is_short { Body::String(value) } else { Body::Chunks(self.put_chunks(key, &value, self.facts.layout.chunk_bits)?) };
        self.put_record(key, Record { hlc: self.hlc, read_minute: None, expire_ms, body })
    }

    /// Writes a string in chunks, over those that the key has where they are few, since that leaves nothing to reclaim. Only chunks under a
    /// new id can be staged.
    fn put_chunks(&mut self, key: &[u8], value: &Bytes, bits: u8) -> Result<Chunks, Failure> {
        let new = Chunks { payload: Payload::Under(Hlc::ZERO), length: value.len() as u64, bits };
        let may_stage = matches!(self.facts.staging, Staging::Here { .. });
        let is_near = |old: &Chunks| !may_stage && old.bits == bits && old.count().max(new.count()) <= limits::CHUNKS_AT_ONCE;
        let old = match self.load_stored(key)?.map(|record| record.body) {
            Some(Body::Chunks(old @ Chunks { payload: Payload::Under(id), .. })) if is_near(&old) => Some((old, id)),
            _ => None,
        };
        let id = old.map_or_else(|| self.new_id(), |(_, id)| id);
        let prefix = Prefix::new(&self.locate(key), id);
        for number in 0..new.count() {
            let begin = (number as usize) << bits;
            let end = value.len().min(begin + (1 << bits));
            self.put_chunk(prefix, number, value.slice(begin..end))?;
        }
        for surplus in new.count()..old.map_or(0, |(old, _)| old.count()) {
            self.delete_chunk(prefix, surplus)?;
        }
        Ok(Chunks { payload: Payload::Under(id), ..new })
    }

    /// Writes into the string of a key from an offset on, with zeros before it where the string is shorter; the new length. `record` is what [`View::load`] gave.
    pub fn patch_string(&mut self, key: &[u8], record: Option<Record>, offset: usize, patch: &[u8]) -> Result<usize, Failure> {
        let length = record.as_ref().map_or(Some(0), string_length).ok_or(ErrorReply::WRONG_TYPE)?;
        let end = offset.saturating_add(patch.len());
        self.check_string_length(end)?;
        check_key(key)?;
        let (new_length, bits, expire_ms) =
            (length.max(end), self.facts.layout.edited_chunk_bits, record.as_ref().and_then(|record| record.expire_ms));
        // Only a patch under a new id can be staged.
        let fits_entry = patch.len() <= self.effect_bytes_max() / 4 * 3;
        let chunks = match &record {
            Some(Record { body: Body::Chunks(chunks @ Chunks { payload: Payload::Under(_), .. }), .. })
                if fits_entry && (chunks.bits <= bits || length > limits::CUT_ANEW_BYTES_MAX) =>
            {
                *chunks
            }
            _ => {
                let mut string = self.read_sparse(key, record.as_ref(), bits)?;
                string.patch(offset, patch);
                self.put_sparse(key, string, expire_ms)?;
                return Ok(new_length);
            }
        };
        let body = Body::Chunks(Chunks { length: new_length as u64, ..chunks });
        if let Some(id) = body.id().filter(|_| !patch.is_empty()) {
            self.patch_chunks(Prefix::new(&self.locate(key), id), chunks.bits, offset, patch)?;
        }
        self.put_record(key, Record { hlc: self.hlc, read_minute: None, expire_ms, body })?;
        Ok(new_length)
    }

    fn patch_chunks(&mut self, prefix: Prefix, bits: u8, offset: usize, patch: &[u8]) -> Result<(), Failure> {
        let end = offset + patch.len();
        for number in offset >> bits..=(end - 1) >> bits {
            let begin = number << bits;
            let (from, to) = (offset.max(begin), end.min(begin + (1 << bits)));
            let is_whole = to - from == 1 << bits;
            let mut chunk = if is_whole { Vec::new() } else { self.chunk(prefix, number as u64)?.to_vec() };
            chunk.resize(chunk.len().max(to - begin), 0);
            chunk[from - begin..to - begin].copy_from_slice(&patch[from - offset..to - offset]);
            self.put_chunk(prefix, number as u64, Bytes::from(chunk))?;
        }
        Ok(())
    }

    pub(super) fn put_chunk(&mut self, prefix: Prefix, number: u64, value: Bytes) -> Result<(), Failure> {
        self.write(Effect::Put { family: Family::Data, key: prefix.key(&record::chunk_key(number)), value })
    }

    pub(super) fn delete_chunk(&mut self, prefix: Prefix, number: u64) -> Result<(), Failure> {
        self.write(Effect::Delete { family: Family::Data, key: prefix.key(&record::chunk_key(number)) })
    }
}

/// The length of the string that a record holds, in bytes; none where it holds another type.
pub fn string_length(record: &Record) -> Option<usize> {
    match &record.body {
        Body::String(value) => Some(value.len()),
        Body::Chunks(chunks) => Some(chunks.length as usize),
        Body::Collection(_) => None,
    }
}
