//! Strings that are read and written chunk by chunk. A bitmap may be 512 MiB long and hold one bit: what nobody wrote costs nothing.

use super::{View, check_key, strings::string_length};
use crate::{
    ErrorReply, Failure, Family, Read,
    format::record::{self, Body, Chunks, Payload, Prefix, Record},
};
use bytes::Bytes;
use std::{
    collections::BTreeMap,
    ops::{ControlFlow, Range},
};

/// Sees the offset of some stored bytes of a string and these bytes, and says whether to go on.
pub type PartVisitor<'a> = dyn FnMut(usize, &[u8]) -> ControlFlow<()> + 'a;

/// A string in memory, without the chunks that nobody wrote.
#[derive(Clone, Debug)]
pub struct SparseString {
    length: usize,
    bits: u8,
    /// By their numbers. What a chunk lacks at its end is zeros.
    chunks: BTreeMap<usize, Vec<u8>>,
}

impl SparseString {
    /// Its length, in bytes.
    pub fn length(&self) -> usize {
        self.length
    }

    /// The most bytes that it holds.
    pub(crate) fn bytes_max(&self) -> usize {
        (self.chunks.len() << self.bits).min(self.length)
    }

    /// Writes bytes from an offset on, and grows where it is shorter.
    pub(super) fn patch(&mut self, mut offset: usize, mut bytes: &[u8]) {
        self.length = self.length.max(offset + bytes.len());
        while !bytes.is_empty() {
            let (number, begin) = (offset >> self.bits, offset % (1 << self.bits));
            let (part, rest) = bytes.split_at(bytes.len().min((1 << self.bits) - begin));
            let chunk = self.chunks.entry(number).or_default();
            chunk.resize(chunk.len().max(begin + part.len()), 0);
            chunk[begin..][..part.len()].copy_from_slice(part);
            (offset, bytes) = (offset + part.len(), rest);
        }
    }

    /// Combines it byte by byte with another one of the same chunk size. The shorter one counts as filled with zeros, and two zeros give zero.
    pub fn combine(&mut self, other: &SparseString, combine: impl Fn(u8, u8) -> u8) {
        assert_eq!(self.bits, other.bits, "strings that are combined are cut alike");
        self.length = self.length.max(other.length);
        for number in other.chunks.keys() {
            self.chunks.entry(*number).or_default();
        }
        self.chunks.retain(|number, chunk| {
            let theirs = other.chunks.get(number).map_or(&[][..], Vec::as_slice);
            chunk.resize(chunk.len().max(theirs.len()), 0);
            let (both, only_ours) = chunk.split_at_mut(theirs.len());
            both.iter_mut().zip(theirs).for_each(|(byte, other)| *byte = combine(*byte, *other));
            only_ours.iter_mut().for_each(|byte| *byte = combine(*byte, 0));
            chunk.iter().any(|byte| *byte != 0)
        });
    }

    /// Flips every bit. It then holds its whole length.
    pub fn invert(&mut self) {
        for number in 0..self.length.div_ceil(1 << self.bits) {
            let chunk = self.chunks.entry(number).or_default();
            chunk.resize((self.length - (number << self.bits)).min(1 << self.bits), 0);
            chunk.iter_mut().for_each(|byte| *byte = !*byte);
        }
    }
}

impl View<'_> {
    /// Visits what is stored of a range of the string that a key's record holds, in order, until the visitor breaks. All else is zeros.
    pub fn scan_string(&self, key: &[u8], record: &Record, range: Range<usize>, visit: &mut PartVisitor<'_>) -> Result<(), Failure> {
        let mut visit_part = |begin: usize, bytes: &[u8]| {
            let (from, to) = (range.start.max(begin), range.end.min(begin + bytes.len()));
            if from < to { visit(from, &bytes[from - begin..to - begin]) } else { ControlFlow::Continue(()) }
        };
        let begin = |key: &[u8], bits: u8| key.last_chunk().map_or(0, |number| (u32::from_be_bytes(*number) as usize) << bits);
        // How it ended is the visitor's to know.
        match &record.body {
            Body::String(value) => {
                let _ = visit_part(0, value);
            }
            Body::Chunks(Chunks { payload: Payload::Under(id), bits, .. }) => {
                let prefix = Prefix::new(&self.locate(key), *id);
                let [from, to] =
                    [range.start >> bits, range.end.div_ceil(1 << bits)].map(|number| prefix.key(&record::chunk_key(number as u64)));
                self.rows().scan(Family::Data, &from, &to, &mut |key, chunk| visit_part(begin(key, *bits), chunk))?;
            }
            Body::Chunks(Chunks { payload: Payload::Frozen(stub), bits, .. }) => {
                let frame = self.frame(&self.locate(key), *stub)?;
                let _ = frame.iter().try_for_each(|(key, chunk)| visit_part(begin(key, *bits), chunk));
            }
            Body::Collection(_) => return Err(ErrorReply::WRONG_TYPE.into()),
        }
        Ok(())
    }

    /// The string of a key in small chunks; an empty one where the key does not exist. Refused where it holds more than a command may write.
    pub fn load_sparse(&mut self, key: &[u8]) -> Result<SparseString, Failure> {
        let record = self.load(key)?;
        self.read_sparse(key, record.as_ref(), self.facts.layout.edited_chunk_bits)
    }

    /// The string that a key's record holds, cut as it is stored.
    pub fn read_as_stored(&self, key: &[u8], record: &Record) -> Result<SparseString, Failure> {
        self.read_sparse(
            key,
            Some(record),
            if let Body::Chunks(chunks) = &record.body { chunks.bits } else { self.facts.layout.chunk_bits },
        )
    }

    pub(super) fn read_sparse(&self, key: &[u8], record: Option<&Record>, bits: u8) -> Result<SparseString, Failure> {
        let Some(record) = record else { return Ok(SparseString { length: 0, bits, chunks: BTreeMap::new() }) };
        let length = string_length(record).ok_or(ErrorReply::WRONG_TYPE)?;
        let (mut string, mut read) = (SparseString { length, bits, chunks: BTreeMap::new() }, 0);
        self.scan_string(key, record, 0..length, &mut |offset, bytes| {
            string.patch(offset, bytes);
            read += bytes.len();
            if read > self.result_bytes_max() || !self.may_write(0, read) { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
        })?;
        self.check_result_size(read)?;
        Ok(string)
    }

    /// Refuses a string in memory that has grown far beyond what a command may write.
    pub fn check_sparse(&self, string: &SparseString) -> Result<(), ErrorReply> {
        self.check_result_size(string.bytes_max() / 2)
    }

    /// Makes a key hold a string, whatever it held before.
    pub fn put_sparse(&mut self, key: &[u8], string: SparseString, expire_ms: Option<u64>) -> Result<(), Failure> {
        check_key(key)?;
        let body = if string.length <= self.facts.layout.string_bytes_max {
            let mut value = vec![0; string.length];
            string.chunks.iter().for_each(|(number, chunk)| value[number << string.bits..][..chunk.len()].copy_from_slice(chunk));
            Body::String(value.into())
        } else {
            Body::Chunks(self.write_sparse(key, string)?)
        };
        self.put_record(key, Record { hlc: self.hlc, read_minute: None, expire_ms, body })
    }

    /// Writes the chunks of a string under a new id. A record must name it.
    fn write_sparse(&mut self, key: &[u8], string: SparseString) -> Result<Chunks, Failure> {
        let id = self.new_id();
        let prefix = Prefix::new(&self.locate(key), id);
        string.chunks.into_iter().try_for_each(|(number, chunk)| self.put_chunk(prefix, number as u64, Bytes::from(chunk)))?;
        Ok(Chunks { payload: Payload::Under(id), length: string.length as u64, bits: string.bits })
    }
}
