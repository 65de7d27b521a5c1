//! A key, and what a server holds under it.

use crate::wire::Request;
use bytes::Bytes;
use std::fmt;
use strata_kv::format::{rdb::Value, record::DATABASES};

/// The hash by which `strata-follow` marks an incomplete copy. No scan returns it.
pub static MARKER: Key = Key { database: 0, name: Bytes::from_static(b"strata-follow:incomplete") };

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Key {
    pub database: u64,
    pub name: Bytes,
}

impl Key {
    /// A command whose words are followed by this key.
    pub fn request(&self, words: &'static str) -> Request {
        Request::new(words).on(self.database).bytes(&self.name)
    }

    /// Whether a command for the target can name it.
    pub fn is_addressable(&self) -> bool {
        self.database < DATABASES.into() && self.name.len() <= strata_kv::limits::KEY_BYTES_MAX
    }
}

impl fmt::Display for Key {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str(&strata_rdb::shown(&self.name))?;
        if self.database == 0 { Ok(()) } else { write!(out, " in database {}", self.database) }
    }
}

#[derive(Clone, Debug, PartialEq)]
pub enum Content {
    Absent,
    /// A value, and when it expires, in milliseconds since the Unix epoch.
    Present(Value, Option<u64>),
    /// Something that cannot be copied, and why.
    Unsupported(String),
}

impl Content {
    /// What [`strata_rdb`] has read.
    pub fn of(key: &Key, value: Option<Value>, expire_ms: Option<u64>) -> Content {
        match strata_rdb::supported(key.database, &key.name, value) {
            Ok(value) => Content::Present(value, expire_ms),
            Err(reason) => Content::Unsupported(reason.to_owned()),
        }
    }
}
