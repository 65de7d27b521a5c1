//! Reads the RDB files of Redis and Valkey, from a disk or from a replication link, and [writes](Writer) such files.
//!
//! ```text
//! REDIS0011 ─► [metadata, libraries] ─► SELECTDB n ─► ([expiry] type key value)… ─► EOF ─► CRC-64 of all before
//! ```
//!
//! - A file without its end, or with a wrong checksum, is an error after its last item.
//! - Memory is allocated as bytes arrive, never for a length that the file claims. One value is in memory at a time.
//! - Nothing is read beyond the checksum: on a replication link the commands follow there.
//!
//! The format is that of Redis's `rdb.h` and `rdb.c`. Values are decoded by [`strata_kv::format::rdb`].
//!
//! ```
//! use strata_rdb::{Item, Reader};
//!
//! let mut reader = Reader::new(&b"REDIS0009\x00\x01k\x01v\xff\0\0\0\0\0\0\0\0"[..]);
//! assert!(matches!(reader.read(), Ok(Some(Item::Key { database: 0, key, .. })) if key == "k"));
//! assert_eq!(reader.read(), Ok(None));
//! ```
//!
//! Not done here, and why: the data of modules is reported and skipped, since only its module can decode it.

mod input;
mod support;
mod writer;

use bytes::Bytes;
use input::Input;
use std::io::Read;
use strata_kv::format::rdb::{self, CHECKSUM, Field, Source, VERSION_MAX, Value, kind};
pub use support::{TOO_LONG, shown, supported};
pub use writer::Writer;

/// The version of Valkey 9, which numbers versions and new types apart from Redis.
const VALKEY_VERSION: u16 = 80;

/// Valkey's type for a hash with fields that expire.
const VALKEY_HASH_EXPIRING: u8 = 22;

/// Whether a file that begins with these bytes is an RDB file.
pub fn is_rdb(begin: &[u8]) -> bool {
    begin.starts_with(b"REDIS") || begin.starts_with(b"VALKEY")
}

/// One thing in a file.
#[derive(Clone, Debug, PartialEq)]
pub enum Item {
    /// A key with its value.
    Key {
        /// The number of its database.
        database: u64,
        /// Its name.
        key: Bytes,
        /// `None` for the value of a module.
        value: Option<Value>,
        /// When it expires, in milliseconds since the Unix epoch.
        expire_ms: Option<u64>,
    },
    /// The source code of a library of functions.
    Library(Bytes),
    /// What a module keeps outside of keys.
    ModuleData,
}

/// Reads the items of a file in their order.
pub struct Reader<R> {
    input: Input<R>,
    version: Option<u16>,
    database: u64,
}

impl<R: Read> Reader<R> {
    /// Reads from `input`, which should be buffered.
    pub fn new(input: R) -> Reader<R> {
        Reader { input: Input::new(input), version: None, database: 0 }
    }

    /// How many bytes were read.
    pub fn offset(&self) -> u64 {
        self.input.offset()
    }

    /// The bytes that were not read yet.
    pub fn rest(&mut self) -> &mut R {
        self.input.rest()
    }

    /// The version of the file. An error if this build cannot read it.
    pub fn version(&mut self) -> Result<u16, String> {
        if let Some(version) = self.version {
            return Ok(version);
        }
        let head: [u8; 9] = self.input.array()?;
        let number = |magic: &[u8]| std::str::from_utf8(head.strip_prefix(magic)?).ok()?.parse::<u16>().ok();
        match (number(b"REDIS"), number(b"VALKEY")) {
            (Some(version @ 1..=VERSION_MAX), _) | (_, Some(version @ VALKEY_VERSION)) => Ok(*self.version.insert(version)),
            (Some(version), _) | (_, Some(version)) => Err(too_new(version)),
            (None, None) => Err("this is no RDB file".to_owned()),
        }
    }

    /// The next item; `None` once, when the checksum was verified.
    pub fn read(&mut self) -> Result<Option<Item>, String> {
        let (version, mut expire_ms) = (self.version()?, None);
        let input = &mut self.input;
        loop {
            match input.byte()? {
                opcode::SELECT_DATABASE => self.database = input.length()?,
                opcode::SIZES => input.skip_lengths(2)?,
                opcode::SLOT_SIZES => input.skip_lengths(3)?,
                opcode::FACT => (0..2).try_for_each(|_| input.skip_string())?,
                opcode::EXPIRES_MS => expire_ms = Some(input.number()?),
                opcode::EXPIRES_SECONDS => expire_ms = Some(u64::from(u32::from_le_bytes(input.array()?)) * 1_000),
                opcode::IDLE => input.skip_lengths(1)?,
                opcode::FREQUENCY => drop(input.byte()?),
                opcode::FUNCTIONS => return Ok(Some(Item::Library(input.string()?))),
                opcode::MODULE_FACT => return skip_module(input).map(|()| Some(Item::ModuleData)),
                opcode::END => return input.end().map(|()| None),
                kind => {
                    let key = input.string()?;
                    let value = read_value(version, kind, input).map_err(|error| format!("{}: {error}", shown(&key)))?;
                    return Ok(Some(Item::Key { database: self.database, key, value, expire_ms }));
                }
            }
        }
    }
}

/// The value in a reply to DUMP, from any server whose files [`Reader`] reads; `None` for the value of a module.
pub fn read_payload(payload: &[u8]) -> Result<Option<Value>, String> {
    let summed = payload.split_last_chunk().filter(|(summed, sum)| CHECKSUM.checksum(summed) == u64::from_le_bytes(**sum));
    let (value, version) = summed.and_then(|(summed, _)| summed.split_last_chunk()).ok_or("the reply to DUMP is damaged")?;
    let mut input = Input::new(value);
    match u16::from_le_bytes(*version) {
        version @ (..=VERSION_MAX | VALKEY_VERSION) => read_value(version, input.byte()?, &mut input),
        version => Err(too_new(version)),
    }
}

fn too_new(version: u16) -> String {
    format!(
        "the data has version {version} of the RDB format, and this build reads Redis's up to {VERSION_MAX} and Valkey's {VALKEY_VERSION}: use a newer build"
    )
}

fn read_value<R: Read>(version: u16, kind: u8, input: &mut Input<R>) -> Result<Option<Value>, String> {
    match kind {
        kind::MODULE => skip_module(input).map(|()| None),
        VALKEY_HASH_EXPIRING if version == VALKEY_VERSION => {
            let mut fields = Vec::new();
            for _ in 0..input.length()? {
                let (name, value, expire_ms) = (input.string()?, input.string()?, input.number()?);
                fields.push(Field { name, value, expire_ms: (expire_ms != u64::MAX).then_some(expire_ms) });
            }
            Ok(Some(Value::Hash(fields)))
        }
        _ => rdb::read_value(kind, input).map(Some),
    }
}

/// The id of a module, and values that say their types.
fn skip_module<R: Read>(input: &mut Input<R>) -> Result<(), String> {
    input.length()?;
    loop {
        match input.length()? {
            0 => return Ok(()),
            1 | 2 => input.skip_lengths(1)?,
            3 => input.skip(4)?,
            4 => input.skip(8)?,
            5 => input.skip_string()?,
            other => return Err(format!("a module's value has the unknown type {other}: the file is damaged")),
        }
    }
}

/// What stands where a type could.
mod opcode {
    pub const SLOT_SIZES: u8 = 244;
    pub const FUNCTIONS: u8 = 245;
    pub const MODULE_FACT: u8 = 247;
    pub const IDLE: u8 = 248;
    pub const FREQUENCY: u8 = 249;
    pub const FACT: u8 = 250;
    pub const SIZES: u8 = 251;
    pub const EXPIRES_MS: u8 = 252;
    pub const EXPIRES_SECONDS: u8 = 253;
    pub const SELECT_DATABASE: u8 = 254;
    pub const END: u8 = 255;
}

#[cfg(test)]
mod tests {
    use super::*;

    fn value(payload: &[u8]) -> Value {
        read_payload(payload).expect("a server wrote it").expect("it is not of a module")
    }

    /// After `HSET h a b c d` and `HPEXPIREAT h 4102444800000 FIELDS 1 a`.
    #[test]
    fn expiring_fields_of_valkey_9_are_read() {
        let Value::Hash(fields) = value(include_bytes!("../testdata/valkey-9.1-hash.dump")) else { panic!("it is a hash") };
        let read: Vec<_> = fields.iter().map(|field| (field.name[0], field.value[0], field.expire_ms)).collect();
        assert_eq!(read, [(b'a', b'b', Some(4_102_444_800_000)), (b'c', b'd', None)]);
    }

    /// After two XADD, one with IDMP; both entries were delivered to `c`, and the first released by XNACK.
    #[test]
    fn streams_of_redis_8_are_read_to_their_end() {
        let mut reader = Reader::new(&include_bytes!("../testdata/redis-8.8-stream.rdb")[..]);
        let Ok(Some(Item::Key { value: Some(Value::Stream(stream)), .. })) = reader.read() else { panic!("it is a stream") };
        let group = &stream.groups[0];
        let owners: Vec<_> = group.pending.values().map(|delivery| group.consumers[delivery.consumer].name.clone()).collect();
        assert_eq!((stream.entries.len(), owners, reader.read()), (2, vec!["".into(), "c".into()], Ok(None)));
    }
}
