//! Values as Redis writes them into RDB files, and into what DUMP returns.
//!
//! ```text
//! payload of DUMP    type(1) value version(2) CRC-64 of all before(8)
//! length             00: 6 bits; 01: 14 bits; 0x80: 4 bytes; 0x81: 8 bytes
//! string             length bytes; 0xc0..0xc2: an integer of 1, 2 or 4 bytes; 0xc3: compressed length, length, LZF
//! ```
//!
//! [`read_value`] reads every type of Redis 2.6 to 8.8 that Strata has, from any [`Source`]: a payload here, a file in bulk load. [`dump`] writes plain types, those
//! without an encoding that only newer servers know, and names the lowest version that has them: what is dumped here is read by the oldest servers that can hold it.
//!
//! | value | type written | version | read since |
//! | --- | --- | --- | --- |
//! | string, list, set, hash | 0, 1, 2, 4 | 6 | Redis 2.6 |
//! | sorted set | 5 | 8 | Redis 4.0 |
//! | stream | 19 | 10 | Redis 7.0, the first that keeps how many entries were added and read |
//! | hash with fields that expire | 24 | 12 | Redis 7.4 |
//!
//! The format is that of Redis's `rdb.h` and `rdb.c`; packed values are in [`packed`], streams in [`streams`].

use bytes::Bytes;
use crc::{CRC_64_REDIS, Crc, Table};
use packed::Elements;

mod dump;
mod dumped;
pub mod packed;
pub mod streams;

pub(crate) use dump::seal;
pub use dump::{Outline, dump, put_length, put_string};
pub use dumped::Dumped;
pub use streams::Stream;

/// The newest version of the format that is read: that of Redis 8.8.
pub const VERSION_MAX: u16 = 14;

/// The version of Valkey 9. Its types after [`kind::STREAM_3`] are not those of Redis.
const VALKEY_VERSION: u16 = 80;

/// What sums up files and payloads.
pub static CHECKSUM: Crc<u64, Table<16>> = Crc::<u64, Table<16>>::new(&CRC_64_REDIS);

/// Types of values, with their encodings.
pub mod kind {
    #![expect(missing_docs, reason = "the names are those of the format")]
    pub const STRING: u8 = 0;
    pub const LIST: u8 = 1;
    pub const SET: u8 = 2;
    pub const SORTED_SET_TEXT: u8 = 3;
    pub const HASH: u8 = 4;
    pub const SORTED_SET: u8 = 5;
    pub const MODULE: u8 = 7;
    pub const HASH_ZIPMAP: u8 = 9;
    pub const LIST_ZIPLIST: u8 = 10;
    pub const SET_NUMBERS: u8 = 11;
    pub const SORTED_SET_ZIPLIST: u8 = 12;
    pub const HASH_ZIPLIST: u8 = 13;
    pub const LIST_ZIPLISTS: u8 = 14;
    pub const STREAM: u8 = 15;
    pub const HASH_LISTPACK: u8 = 16;
    pub const SORTED_SET_LISTPACK: u8 = 17;
    pub const LIST_LISTPACKS: u8 = 18;
    pub const STREAM_2: u8 = 19;
    pub const SET_LISTPACK: u8 = 20;
    pub const STREAM_3: u8 = 21;
    pub const VALKEY_HASH_EXPIRING: u8 = 22;
    pub const HASH_EXPIRING: u8 = 24;
    pub const HASH_EXPIRING_LISTPACK: u8 = 25;
    pub const STREAM_4: u8 = 26;
    pub const STREAM_5: u8 = 27;
}

/// A whole value, in memory.
#[derive(Clone, Debug, PartialEq)]
pub enum Value {
    /// A string.
    String(Bytes),
    /// Elements in their order.
    List(Vec<Bytes>),
    /// Members. Whoever takes them sees to it that each is named once; likewise below.
    Set(Vec<Bytes>),
    /// Members with a score each, which is a number.
    SortedSet(Vec<(Bytes, f64)>),
    /// Fields.
    Hash(Vec<Field>),
    /// Entries and groups.
    Stream(Stream),
}

/// A field of a hash.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Field {
    /// Its name.
    pub name: Bytes,
    /// What it holds.
    pub value: Bytes,
    /// When it expires, in milliseconds since the Unix epoch.
    pub expire_ms: Option<u64>,
}

/// How a length or a string begins.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Head {
    /// So many bytes follow; as a length, this is the number.
    Plain(u64),
    /// An integer of so many bytes follows.
    Integer(u64),
    /// Two lengths follow, and compressed bytes.
    Compressed,
}

/// Where values are read from.
pub trait Source {
    /// The next bytes, as many as the buffer has.
    fn fill(&mut self, buffer: &mut [u8]) -> Result<(), String>;

    /// The next bytes. No memory is taken for what is not there.
    fn take(&mut self, length: u64) -> Result<Bytes, String>;

    /// Asked before so many bytes are taken in memory that the input did not bring: a few of it may unpack to many.
    fn pay(&mut self, bytes: u64) -> Result<(), String> {
        let _ = bytes;
        Ok(())
    }

    /// As many of the next bytes.
    fn array<const BYTES: usize>(&mut self) -> Result<[u8; BYTES], String> {
        let mut bytes = [0; BYTES];
        self.fill(&mut bytes)?;
        Ok(bytes)
    }

    /// The next byte.
    fn byte(&mut self) -> Result<u8, String> {
        self.array::<1>().map(|[byte]| byte)
    }

    /// A number of eight bytes, the lowest first.
    fn number(&mut self) -> Result<u64, String> {
        self.array().map(u64::from_le_bytes)
    }

    /// A length, or how a string begins.
    fn head(&mut self) -> Result<Head, String> {
        let first = self.byte()?;
        let low = first & 0x3f;
        Ok(match (first >> 6, low) {
            (0, _) => Head::Plain(low.into()),
            (1, _) => Head::Plain(u64::from(low) << 8 | u64::from(self.byte()?)),
            (2, 0) => Head::Plain(u32::from_be_bytes(self.array()?).into()),
            (2, 1) => Head::Plain(u64::from_be_bytes(self.array()?)),
            (3, 0..=2) => Head::Integer(1 << low),
            (3, 3) => Head::Compressed,
            _ => return Err(format!("no length begins with {first:#04x}: the file is damaged")),
        })
    }

    /// A length.
    fn length(&mut self) -> Result<u64, String> {
        match self.head()? {
            Head::Plain(length) => Ok(length),
            _ => Err("a string stands where a length should: the file is damaged".to_owned()),
        }
    }

    /// A string.
    fn string(&mut self) -> Result<Bytes, String> {
        match self.head()? {
            Head::Plain(length) => self.take(length),
            Head::Integer(length) => {
                let number = packed::integer(&self.take(length)?);
                Ok(Bytes::from(number.to_string()))
            }
            Head::Compressed => {
                let (compressed, length) = (self.length()?, self.length()?);
                let compressed = self.take(compressed)?;
                self.pay(length)?;
                Ok(Bytes::from(packed::decompress(&compressed, length)?))
            }
        }
    }
}

/// What an element takes beside its bytes, at least, wherever it is kept.
const ELEMENT_BYTES: u64 = 20;

/// Reads a value of a type. An error says what is wrong with it.
pub fn read_value<S: Source>(kind: u8, source: &mut S) -> Result<Value, String> {
    Ok(match kind {
        kind::STRING => Value::String(source.string()?),
        kind::LIST => Value::List(each(source, |source| source.string())?),
        kind::LIST_ZIPLIST => Value::List(unpack(source, packed::ziplist)?),
        kind::LIST_ZIPLISTS => Value::List(each(source, |source| unpack(source, packed::ziplist))?.concat()),
        kind::LIST_LISTPACKS => Value::List(each(source, read_node)?.concat()),
        kind::SET => Value::Set(each(source, |source| source.string())?),
        kind::SET_NUMBERS => Value::Set(unpack(source, packed::integers)?),
        kind::SET_LISTPACK => Value::Set(unpack(source, packed::listpack)?),
        kind::SORTED_SET_TEXT => Value::SortedSet(each(source, |source| Ok((source.string()?, read_score(source)?)))?),
        kind::SORTED_SET => Value::SortedSet(each(source, |source| {
            let member = source.string()?;
            Ok((member, a_number(f64::from_le_bytes(source.array()?))?))
        })?),
        kind::SORTED_SET_ZIPLIST => Value::SortedSet(scored(unpack(source, packed::ziplist)?)?),
        kind::SORTED_SET_LISTPACK => Value::SortedSet(scored(unpack(source, packed::listpack)?)?),
        kind::HASH => Value::Hash(each(source, |source| Ok(lasting([source.string()?, source.string()?])))?),
        kind::HASH_ZIPMAP => Value::Hash(fields(unpack(source, packed::zipmap)?)?),
        kind::HASH_ZIPLIST => Value::Hash(fields(unpack(source, packed::ziplist)?)?),
        kind::HASH_LISTPACK => Value::Hash(fields(unpack(source, packed::listpack)?)?),
        kind::HASH_EXPIRING => {
            // Times are counted from the first of them, beginning with 1.
            let first_ms = source.number()?;
            Value::Hash(each(source, |source| {
                let distance = source.length()?;
                let expire_ms = distance.checked_sub(1).map(|distance| first_ms.saturating_add(distance));
                Ok(Field { name: source.string()?, value: source.string()?, expire_ms })
            })?)
        }
        kind::HASH_EXPIRING_LISTPACK => {
            source.number()?;
            Value::Hash(expiring_fields(&unpack(source, packed::listpack)?)?)
        }
        kind::STREAM | kind::STREAM_2 | kind::STREAM_3 | kind::STREAM_4 | kind::STREAM_5 => Value::Stream(streams::read(kind, source)?),
        other => return Err(format!("there is a value of a type that this build does not know, {other}: use a newer build")),
    })
}

/// Reads a length, and as many things.
fn each<S: Source, T>(source: &mut S, read: impl Fn(&mut S) -> Result<T, String>) -> Result<Vec<T>, String> {
    let count = source.length()?;
    // Memory is taken as things come: a length is only a claim.
    let mut all = Vec::new();
    for _ in 0..count {
        source.pay(ELEMENT_BYTES)?;
        all.push(read(source)?);
    }
    Ok(all)
}

/// Reads a string that has elements packed into it.
fn unpack<S: Source>(source: &mut S, open: fn(Bytes) -> Result<Elements, String>) -> Result<Vec<Bytes>, String> {
    let list = source.string()?;
    let mut elements = Vec::new();
    for element in open(list)? {
        source.pay(ELEMENT_BYTES)?;
        elements.push(element?);
    }
    Ok(elements)
}

/// A node of a list: a large element, or many small ones.
fn read_node<S: Source>(source: &mut S) -> Result<Vec<Bytes>, String> {
    match source.length()? {
        1 => Ok(vec![source.string()?]),
        2 => unpack(source, packed::listpack),
        other => Err(format!("there is no node of a list of the kind {other}: the file is damaged")),
    }
}

/// A score as text: of so many bytes, or one of three that have no digits.
fn read_score<S: Source>(source: &mut S) -> Result<f64, String> {
    match source.byte()? {
        253 => a_number(f64::NAN),
        254 => Ok(f64::INFINITY),
        255 => Ok(f64::NEG_INFINITY),
        length => score(&source.take(length.into())?),
    }
}

fn a_number(score: f64) -> Result<f64, String> {
    if score.is_nan() { Err("a score is no number: the file is damaged".to_owned()) } else { Ok(score) }
}

fn score(text: &Bytes) -> Result<f64, String> {
    let score = std::str::from_utf8(text).ok().and_then(|text| text.parse::<f64>().ok()).filter(|score| !score.is_nan());
    score.ok_or_else(|| format!("\"{}\" is no score: the file is damaged", text.escape_ascii()))
}

fn scored(elements: Vec<Bytes>) -> Result<Vec<(Bytes, f64)>, String> {
    let (pairs, []) = elements.as_chunks::<2>() else {
        return Err("a sorted set has a member without a score: the file is damaged".to_owned());
    };
    pairs.iter().map(|[member, text]| Ok((member.clone(), score(text)?))).collect()
}

fn lasting([name, value]: [Bytes; 2]) -> Field {
    Field { name, value, expire_ms: None }
}

fn fields(elements: Vec<Bytes>) -> Result<Vec<Field>, String> {
    let (pairs, []) = elements.as_chunks::<2>() else { return Err("a hash has a field without a value: the file is damaged".to_owned()) };
    Ok(pairs.iter().cloned().map(lasting).collect())
}

/// Fields, each with a value and the time when it expires; 0 where it does not.
fn expiring_fields(elements: &[Bytes]) -> Result<Vec<Field>, String> {
    const NO_TIME: &str = "a field has no time to live where one should stand: the file is damaged";
    let (triples, []) = elements.as_chunks::<3>() else { return Err(NO_TIME.to_owned()) };
    let field = |[name, value, time]: &[Bytes; 3]| {
        let expire_ms = std::str::from_utf8(time).ok().and_then(|text| text.parse::<u64>().ok()).ok_or(NO_TIME)?;
        Ok(Field { name: name.clone(), value: value.clone(), expire_ms: (expire_ms > 0).then_some(expire_ms) })
    };
    triples.iter().map(field).collect()
}
