//! What DUMP returned, here or on another server, as RESTORE reads it.

use super::{CHECKSUM, Field, Source, VALKEY_VERSION, VERSION_MAX, Value, each, kind, read_value};
use bytes::Bytes;

/// The version and the checksum at its end.
pub(super) const END_BYTES: usize = 10;

/// The bytes of a payload, and how much memory its value may take beside them.
#[derive(Clone, Debug)]
pub struct Dumped {
    rest: Bytes,
    left: u64,
    is_spent: bool,
    is_of_valkey: bool,
}

impl Dumped {
    /// Opens a payload; none where a newer server wrote it, or where it is damaged.
    pub fn open(payload: &Bytes, memory_max: usize) -> Option<Dumped> {
        let length = payload.len().checked_sub(END_BYTES)?;
        let (summed, sum) = payload.split_last_chunk::<8>()?;
        let version = u16::from_le_bytes(*summed.last_chunk()?);
        let is_whole = CHECKSUM.checksum(summed) == u64::from_le_bytes(*sum);
        let is_of_valkey = version == VALKEY_VERSION;
        ((version <= VERSION_MAX || is_of_valkey) && is_whole).then(|| Dumped {
            rest: payload.slice(..length),
            left: memory_max as u64,
            is_spent: false,
            is_of_valkey,
        })
    }

    /// Reads the value. What follows it is not looked at, as in Redis.
    pub fn read(&mut self) -> Result<Value, String> {
        match (self.byte()?, self.is_of_valkey) {
            (kind::VALKEY_HASH_EXPIRING, true) => each(self, Dumped::valkey_field).map(Value::Hash),
            (other, true) if other > kind::STREAM_3 => Err(format!("this build does not know Valkey's type {other}")),
            (kind, _) => read_value(kind, self),
        }
    }

    /// A field with its expiry time, which is -1 if it has none.
    fn valkey_field(&mut self) -> Result<Field, String> {
        let (name, value, expire_ms) = (self.string()?, self.string()?, self.number()?);
        Ok(Field { name, value, expire_ms: (expire_ms != u64::MAX).then_some(expire_ms) })
    }

    /// Whether all of it was read.
    pub(crate) fn is_empty(&self) -> bool {
        self.rest.is_empty()
    }

    /// Whether the value was not read because it would take too much memory.
    pub fn is_too_large(&self) -> bool {
        self.is_spent
    }
}

impl Source for Dumped {
    fn fill(&mut self, buffer: &mut [u8]) -> Result<(), String> {
        let bytes = self.take(buffer.len() as u64)?;
        buffer.copy_from_slice(&bytes);
        Ok(())
    }

    fn take(&mut self, length: u64) -> Result<Bytes, String> {
        let length = usize::try_from(length).ok().filter(|length| *length <= self.rest.len());
        length.map(|length| self.rest.split_to(length)).ok_or_else(|| "the payload ends early".to_owned())
    }

    fn pay(&mut self, bytes: u64) -> Result<(), String> {
        let left = self.left.checked_sub(bytes);
        self.is_spent |= left.is_none();
        self.left = left.ok_or("the payload has too large a value")?;
        Ok(())
    }
}
