//! What Redis packs into one string: small collections, and compressed bytes.
//!
//! ```text
//! ziplist    bytes(4) tail(4) count(2) (length of the entry before(1 or 5)  encoding  [payload])… 0xff       until Redis 6
//! listpack   bytes(4) count(2)         (encoding [payload]  length of this entry(1 to 5))…        0xff       from Redis 7 on
//! zipmap     count(1) (length(1 or 5) field length(1 or 5) unused(1) value unused bytes)… 0xff              until Redis 2.4
//! integers   width(4) count(4) integer…                                                                     sets, always
//! LZF        0..31: so many bytes and one more follow; above: a piece of what came out before, by length and distance
//! ```
//!
//! The formats are those of Redis's `ziplist.c`, `listpack.c`, `zipmap.c` and `intset.c`, and of Marc Lehmann's LibLZF. Numbers are read as the text that Redis would show.

use bytes::Bytes;

/// The elements of a packed collection, one after the other. After an error there are none.
pub struct Elements {
    name: &'static str,
    list: Bytes,
    at: usize,
    next: fn(&mut Elements) -> Result<Option<Bytes>, String>,
    is_over: bool,
}

impl Iterator for Elements {
    type Item = Result<Bytes, String>;

    fn next(&mut self) -> Option<Self::Item> {
        if self.is_over {
            return None;
        }
        let next = (self.next)(self).transpose();
        self.is_over = !matches!(next, Some(Ok(_)));
        next
    }
}

/// The elements of a ziplist.
pub fn ziplist(list: Bytes) -> Result<Elements, String> {
    Elements::sized("ziplist", list, 10, |reader| {
        if reader.peek()? == END {
            return Ok(None);
        }
        let before = reader.take(1)?;
        if before[0] == 0xfe {
            reader.take(4)?;
        }
        let encoding = reader.take(1)?[0];
        Ok(Some(match encoding {
            0x00..0x40 => reader.take(encoding.into())?,
            0x40..0x80 => {
                let low = reader.take(1)?[0];
                reader.take(usize::from(encoding & 0x3f) << 8 | usize::from(low))?
            }
            0x80 => {
                let length = reader.array().map(u32::from_be_bytes)?;
                reader.take(length as usize)?
            }
            0xc0 => reader.integer(2)?,
            0xd0 => reader.integer(4)?,
            0xe0 => reader.integer(8)?,
            0xf0 => reader.integer(3)?,
            0xfe => reader.integer(1)?,
            0xf1..=0xfd => text(i64::from(encoding & 0x0f) - 1),
            _ => return Err(reader.damaged()),
        }))
    })
}

/// The elements of a listpack.
pub fn listpack(list: Bytes) -> Result<Elements, String> {
    Elements::sized("listpack", list, LISTPACK_HEAD_BYTES, |reader| {
        if reader.peek()? == END {
            return Ok(None);
        }
        let begin = reader.at;
        let encoding = reader.take(1)?[0];
        let element = match encoding {
            0x00..0x80 => text(encoding.into()),
            0x80..0xc0 => reader.take(usize::from(encoding & 0x3f))?,
            0xc0..0xe0 => {
                let low = reader.take(1)?[0];
                // Thirteen bits, of which the first is the sign.
                text(i64::from((u16::from(encoding & 0x1f) << 8 | u16::from(low)).cast_signed() << 3 >> 3))
            }
            0xe0..0xf0 => {
                let low = reader.take(1)?[0];
                reader.take(usize::from(encoding & 0x0f) << 8 | usize::from(low))?
            }
            0xf0 => {
                let length = reader.array().map(u32::from_le_bytes)?;
                reader.take(length as usize)?
            }
            0xf1 => reader.integer(2)?,
            0xf2 => reader.integer(3)?,
            0xf3 => reader.integer(4)?,
            0xf4 => reader.integer(8)?,
            _ => return Err(reader.damaged()),
        };
        reader.take(bytes_of_length(reader.at - begin))?;
        Ok(Some(element))
    })
}

/// How many bytes say the length of an entry of a listpack.
const fn bytes_of_length(length: usize) -> usize {
    match length {
        0..=127 => 1,
        128..16_383 => 2,
        16_383..2_097_151 => 3,
        2_097_151..268_435_455 => 4,
        _ => 5,
    }
}

/// The members of a set of integers.
pub fn integers(list: Bytes) -> Result<Elements, String> {
    const HEAD_BYTES: usize = 8;
    let elements = Elements::new("set of integers", list, HEAD_BYTES, |reader| {
        let width = reader.list[0];
        if reader.at == reader.list.len() { Ok(None) } else { reader.integer(width.into()).map(Some) }
    });
    let number = |at: usize| elements.list.get(at..at + 4)?.first_chunk().map(|number| u32::from_le_bytes(*number) as usize);
    match (number(0), number(4)) {
        (Some(width @ (2 | 4 | 8)), Some(count)) if width.checked_mul(count) == Some(elements.list.len() - HEAD_BYTES) => Ok(elements),
        _ => Err(elements.damaged()),
    }
}

/// The fields and values of a zipmap.
pub fn zipmap(list: Bytes) -> Result<Elements, String> {
    fn length(reader: &mut Elements) -> Result<usize, String> {
        match reader.take(1)?[0] {
            254 => reader.array().map(|length| u32::from_le_bytes(length) as usize),
            length => Ok(length.into()),
        }
    }
    fn value(reader: &mut Elements) -> Result<Option<Bytes>, String> {
        let length = length(reader)?;
        let unused = reader.take(1)?[0];
        let value = reader.take(length)?;
        reader.take(unused.into())?;
        reader.next = field;
        Ok(Some(value))
    }
    fn field(reader: &mut Elements) -> Result<Option<Bytes>, String> {
        if reader.peek()? == END {
            return Ok(None);
        }
        let length = length(reader)?;
        reader.next = value;
        reader.take(length).map(Some)
    }
    Ok(Elements::new("zipmap", list, 1, field))
}

/// A listpack that is written, element by element.
pub struct Listpack {
    bytes: Vec<u8>,
    count: usize,
}

const LISTPACK_HEAD_BYTES: usize = 6;

impl Default for Listpack {
    fn default() -> Listpack {
        Listpack { bytes: vec![0; LISTPACK_HEAD_BYTES], count: 0 }
    }
}

impl Listpack {
    /// Adds a number.
    pub fn push_integer(&mut self, number: i64) {
        if (0..0x80).contains(&number) {
            self.push(&[number as u8], &[]);
        } else if let Ok(number) = i32::try_from(number) {
            self.push(&[0xf3], &number.to_le_bytes());
        } else {
            self.push(&[0xf4], &number.to_le_bytes());
        }
    }

    /// Adds a string.
    pub fn push_string(&mut self, string: &[u8]) {
        match string.len() {
            length @ 0..0x40 => self.push(&[0x80 | length as u8], string),
            length @ 0x40..0x1000 => self.push(&[0xe0 | (length >> 8) as u8, length as u8], string),
            length => self.push(&[&[0xf0], &(length as u32).to_le_bytes()[..]].concat(), string),
        }
    }

    fn push(&mut self, head: &[u8], payload: &[u8]) {
        self.bytes.extend_from_slice(head);
        self.bytes.extend_from_slice(payload);
        // Seven bits a byte, to be read from behind: all but the first say that there are more before them.
        let length = head.len() + payload.len();
        let count = bytes_of_length(length);
        for place in (0..count).rev() {
            let more = if place + 1 == count { 0 } else { 0x80 };
            self.bytes.push((length >> (7 * place)) as u8 & 0x7f | more);
        }
        self.count += 1;
    }

    /// The listpack, whole.
    pub fn finish(mut self) -> Vec<u8> {
        self.bytes.push(END);
        let length = self.bytes.len() as u32;
        self.bytes[..4].copy_from_slice(&length.to_le_bytes());
        // So many, or more.
        let count = u16::try_from(self.count).unwrap_or(u16::MAX);
        self.bytes[4..LISTPACK_HEAD_BYTES].copy_from_slice(&count.to_le_bytes());
        self.bytes
    }
}

/// Bytes that LZF compressed, which were so many before.
pub fn decompress(mut compressed: &[u8], length: u64) -> Result<Vec<u8>, String> {
    let damaged = || "a compressed string does not decompress: the file is damaged".to_owned();
    let mut take = |count: usize| {
        let (taken, rest) = compressed.split_at_checked(count)?;
        compressed = rest;
        Some(taken)
    };
    let mut out = Vec::new();
    while let Some(&[control]) = take(1) {
        let (high, low) = (usize::from(control >> 5), usize::from(control & 0x1f));
        if high == 0 {
            out.extend_from_slice(take(low + 1).ok_or_else(damaged)?);
        } else {
            let more = if high == 7 { usize::from(take(1).ok_or_else(damaged)?[0]) } else { 0 };
            let distance = (low << 8 | usize::from(take(1).ok_or_else(damaged)?[0])) + 1;
            let begin = out.len().checked_sub(distance).ok_or_else(damaged)?;
            // It may reach into what it writes.
            (begin..begin + high + more + 2).for_each(|at| out.push(out[at]));
        }
        if out.len() as u64 > length {
            return Err(damaged());
        }
    }
    if out.len() as u64 == length { Ok(out) } else { Err(damaged()) }
}

/// An integer of up to eight bytes, the lowest first; the highest bit is its sign.
pub fn integer(bytes: &[u8]) -> i64 {
    let is_negative = bytes.last().is_some_and(|last| last & 0x80 != 0);
    let mut whole = [if is_negative { 0xff } else { 0 }; 8];
    whole[..bytes.len()].copy_from_slice(bytes);
    i64::from_le_bytes(whole)
}

/// The byte after the last element.
const END: u8 = 0xff;

fn text(number: i64) -> Bytes {
    Bytes::from(number.to_string())
}

impl Elements {
    fn new(name: &'static str, list: Bytes, head_bytes: usize, next: fn(&mut Elements) -> Result<Option<Bytes>, String>) -> Elements {
        Elements { name, list, at: head_bytes, next, is_over: false }
    }

    /// Begins behind a head, whose first number is the length of all.
    fn sized(
        name: &'static str,
        list: Bytes,
        head_bytes: usize,
        next: fn(&mut Elements) -> Result<Option<Bytes>, String>,
    ) -> Result<Elements, String> {
        let elements = Elements::new(name, list, head_bytes, next);
        let length = elements.list.first_chunk().map(|length| u32::from_le_bytes(*length) as usize);
        if length == Some(elements.list.len()) && elements.list.len() > head_bytes { Ok(elements) } else { Err(elements.damaged()) }
    }

    fn damaged(&self) -> String {
        format!("a {} is damaged at its byte {}: copy the file again", self.name, self.at)
    }

    fn peek(&self) -> Result<u8, String> {
        self.list.get(self.at).copied().ok_or_else(|| self.damaged())
    }

    fn take(&mut self, count: usize) -> Result<Bytes, String> {
        let end = self.at.checked_add(count).filter(|end| *end <= self.list.len()).ok_or_else(|| self.damaged())?;
        let taken = self.list.slice(self.at..end);
        self.at = end;
        Ok(taken)
    }

    fn array<const BYTES: usize>(&mut self) -> Result<[u8; BYTES], String> {
        let taken = self.take(BYTES)?;
        Ok(*taken.first_chunk().expect("as many bytes were taken"))
    }

    fn integer(&mut self, bytes: usize) -> Result<Bytes, String> {
        self.take(bytes).map(|taken| text(integer(&taken)))
    }
}
