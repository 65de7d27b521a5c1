//! `BITFIELD key [GET type offset | [OVERFLOW WRAP|SAT|FAIL] SET type offset value | INCRBY type offset increment …]`: integers of any width in a key's string.
//!
//! A type is `i` or `u` and a number of bits, an offset a number of bits, or with `#` one of such integers. Each operation has an answer: the value that is or was
//! there, or the sum. One that does not fit wraps around; after OVERFLOW SAT it is the nearest that fits, and after OVERFLOW FAIL nothing is written. The string
//! reaches to the last integer that is to be written, even so.

use super::{
    Keys, Run, Spec, Split,
    getbit::{BAD_OFFSET, parse_offset, read_padded},
};
use crate::{ErrorReply, Failure, Reply, View, format::record::Record, protocol::number, view::string_length};
use bytes::Bytes;
use std::collections::BTreeMap;

/// The row of BITFIELD.
pub static SPEC: Spec = Spec {
    name: "bitfield",
    arity: -2,
    flags: &["write", "denyoom"],
    keys: Keys::ONE,
    run: Run::Keyed { evaluate, split: Split::Refuse },
    group: "bitmap",
    since: "3.2.0",
    summary: "Reads and writes integers of any width in a string value.",
    subcommands: &[],
};

/// What becomes of a value that does not fit.
#[derive(Clone, Copy)]
enum Overflow {
    Wrap,
    Saturate,
    Fail,
}

#[derive(Clone, Copy)]
enum Action {
    Get,
    Set(i64),
    Add(i64),
}

/// An integer in a string.
#[derive(Clone, Copy)]
struct Field {
    is_signed: bool,
    bits: u32,
    /// Its first bit.
    offset: u64,
}

/// One operation of a call.
pub(super) struct Operation {
    action: Action,
    field: Field,
    overflow: Overflow,
}

fn evaluate(arguments: &[Bytes], view: &mut View<'_>) -> Result<Reply, Failure> {
    let operations = parse_operations(&arguments[2..])?;
    apply(&arguments[1], &operations, view)
}

/// Reads the operations of a call. All of them are understood before the first is done.
pub(super) fn parse_operations(words: &[Bytes]) -> Result<Vec<Operation>, ErrorReply> {
    const NO_OVERFLOW: ErrorReply = ErrorReply::fixed("ERR Invalid OVERFLOW type specified");
    let integer = |text: &[u8]| number::parse_integer(text).ok_or(ErrorReply::NOT_AN_INTEGER);
    let (mut operations, mut overflow, mut rest) = (Vec::new(), Overflow::Wrap, words);
    while let [word, after @ ..] = rest {
        let (action, field);
        (action, field, rest) = match (word.to_ascii_uppercase().as_slice(), after) {
            (b"GET", [kind, offset, after @ ..]) => (Action::Get, Field::parse(kind, offset)?, after),
            (b"SET", [kind, offset, value, after @ ..]) => {
                let field = Field::parse(kind, offset)?;
                (Action::Set(integer(value)?), field, after)
            }
            (b"INCRBY", [kind, offset, value, after @ ..]) => {
                let field = Field::parse(kind, offset)?;
                (Action::Add(integer(value)?), field, after)
            }
            (b"OVERFLOW", [word, after @ ..]) => {
                overflow = match word.to_ascii_uppercase().as_slice() {
                    b"WRAP" => Overflow::Wrap,
                    b"SAT" => Overflow::Saturate,
                    b"FAIL" => Overflow::Fail,
                    _ => return Err(NO_OVERFLOW),
                };
                rest = after;
                continue;
            }
            _ => return Err(ErrorReply::SYNTAX),
        };
        operations.push(Operation { action, field, overflow });
    }
    Ok(operations)
}

impl Operation {
    pub(super) fn is_write(&self) -> bool {
        !matches!(self.action, Action::Get)
    }

    /// What the field holds afterwards, given what it holds; none where it stays as it is because the value does not fit.
    fn result(&self, old: i64) -> Option<i64> {
        let Field { is_signed, bits, .. } = self.field;
        let (least, greatest) = if is_signed { (-(1_i128 << (bits - 1)), (1 << (bits - 1)) - 1) } else { (0, (1 << bits) - 1) };
        let wanted = match self.action {
            Action::Get => return None,
            // Redis takes a negative value for an unsigned field as a very large one.
            Action::Set(value) if is_signed => value.into(),
            Action::Set(value) => i128::from(value as u64),
            Action::Add(step) => i128::from(old) + i128::from(step),
        };
        if (least..=greatest).contains(&wanted) {
            return Some(wanted as i64);
        }
        // Redis: what is set to a value more than 63 bits below the greatest gets the greatest.
        let is_far_below = matches!(self.action, Action::Set(_)) && greatest - wanted > i64::MAX.into();
        match self.overflow {
            Overflow::Wrap => Some(self.field.extend(wanted as u64)),
            Overflow::Saturate => Some(if wanted > greatest || is_far_below { greatest } else { least } as i64),
            Overflow::Fail => None,
        }
    }
}

impl Field {
    fn parse(kind: &[u8], offset: &[u8]) -> Result<Field, ErrorReply> {
        const NO_TYPE: ErrorReply =
            ErrorReply::fixed("ERR Invalid bitfield type. Use something like i16 u8. Note that u64 is not supported but i64 is.");
        let (is_signed, bits_max) = match kind.first() {
            Some(b'i') => (true, 64),
            Some(b'u') => (false, 63),
            _ => return Err(NO_TYPE),
        };
        let bits = number::parse_integer(&kind[1..]).filter(|bits| (1..=bits_max).contains(bits)).ok_or(NO_TYPE)?;
        let offset = match offset.strip_prefix(b"#") {
            None => parse_offset(offset)?,
            Some(index) => {
                let offset = number::parse_integer(index).and_then(|index| index.checked_mul(bits)).ok_or(BAD_OFFSET)?;
                parse_offset(offset.to_string().as_bytes())?
            }
        };
        Ok(Field { is_signed, bits: bits as u32, offset })
    }

    /// The bytes that it touches, and how many bits follow it in the last of them.
    fn place(&self) -> (std::ops::RangeInclusive<usize>, u32) {
        let last_bit = self.offset + u64::from(self.bits) - 1;
        ((self.offset / 8) as usize..=(last_bit / 8) as usize, 7 - (last_bit % 8) as u32)
    }

    /// The integer whose lowest bits are these.
    fn extend(&self, raw: u64) -> i64 {
        let unused = u64::BITS - self.bits;
        if self.is_signed { (raw << unused) as i64 >> unused } else { (raw << unused >> unused) as i64 }
    }
}

/// Does the operations one after the other, and writes what they changed.
pub(super) fn apply(key: &Bytes, operations: &[Operation], view: &mut View<'_>) -> Result<Reply, Failure> {
    let record = view.load(key)?;
    let old_length = record.as_ref().map_or(Some(0), string_length).ok_or(ErrorReply::WRONG_TYPE)?;
    let ends = operations.iter().filter(|operation| operation.is_write()).map(|operation| operation.field.place().0.end() + 1);
    let length = ends.fold(old_length, usize::max);
    if length > old_length {
        view.check_string_length(length)?;
    }
    let mut string = Edited { key, record, length, blocks: BTreeMap::new() };
    let mut answers = Vec::with_capacity(operations.len());
    for operation in operations {
        let old = string.read(&operation.field, view)?;
        let new = operation.result(old);
        if let Some(new) = new {
            string.write(&operation.field, new, view)?;
        }
        answers.push(match operation.action {
            Action::Get => Reply::Integer(old),
            Action::Set(_) => new.map_or(Reply::Null, |_| Reply::Integer(old)),
            Action::Add(_) => new.map_or(Reply::Null, Reply::Integer),
        });
    }
    string.finish(old_length, view)?;
    Ok(Reply::Array(answers))
}

/// A string that several operations read and write, of which only the blocks that they touch are read and written.
struct Edited<'a> {
    key: &'a Bytes,
    record: Option<Record>,
    /// Its length once all is written, in bytes.
    length: usize,
    blocks: BTreeMap<usize, Block>,
}

struct Block {
    bytes: Vec<u8>,
    /// Where it was changed, if it was.
    changed: Option<(usize, usize)>,
}

impl Block {
    fn set(&mut self, place: usize, byte: u8) {
        let (first, last) = self.changed.unwrap_or((place, place));
        self.changed = Some((first.min(place), last.max(place)));
        self.bytes[place] = byte;
    }
}

const BLOCK_BYTES: usize = 4 << 10;

impl Edited<'_> {
    /// The block of a byte within the length.
    fn block(&mut self, byte: usize, view: &View<'_>) -> Result<&mut Block, Failure> {
        let begin = byte / BLOCK_BYTES * BLOCK_BYTES;
        if !self.blocks.contains_key(&begin) {
            let bytes = read_padded(self.key, self.record.as_ref(), begin..self.length.min(begin + BLOCK_BYTES), view)?;
            self.blocks.insert(begin, Block { bytes, changed: None });
        }
        Ok(self.blocks.get_mut(&begin).expect("it was just read"))
    }

    fn read(&mut self, field: &Field, view: &View<'_>) -> Result<i64, Failure> {
        let ((bytes, behind), mut raw) = (field.place(), 0_u128);
        for byte in bytes {
            let value = if byte < self.length { self.block(byte, view)?.bytes[byte % BLOCK_BYTES] } else { 0 };
            raw = raw << 8 | u128::from(value);
        }
        Ok(field.extend((raw >> behind) as u64))
    }

    fn write(&mut self, field: &Field, value: i64, view: &View<'_>) -> Result<(), Failure> {
        let (bytes, behind) = field.place();
        let mask = ((1_u128 << field.bits) - 1) << behind;
        let (mut mask, mut raw) = (mask, (value as u128) << behind & mask);
        for byte in bytes.rev() {
            let (block, place) = (self.block(byte, view)?, byte % BLOCK_BYTES);
            let new = block.bytes[place] & !(mask as u8) | raw as u8;
            if block.bytes[place] != new {
                block.set(place, new);
            }
            (mask, raw) = (mask >> 8, raw >> 8);
        }
        Ok(())
    }

    fn finish(mut self, old_length: usize, view: &mut View<'_>) -> Result<(), Failure> {
        if self.length > old_length {
            let last = self.length - 1;
            let block = self.block(last, view)?;
            block.set(last % BLOCK_BYTES, block.bytes[last % BLOCK_BYTES]);
        }
        for (begin, Block { bytes, changed }) in self.blocks {
            if let Some((first, last)) = changed {
                let record = view.load(self.key)?;
                view.patch_string(self.key, record, begin + first, &bytes[first..=last])?;
            }
        }
        Ok(())
    }
}
