//! What clients and nodes say: RESP, Redis's errors, and how Redis reads numbers, patterns, ids and hash tags. It knows nothing of stored data.

pub(crate) mod error;
pub(crate) mod float;
pub(crate) mod glob;
pub(crate) mod number;
pub mod publication;
pub mod reply_codec;
pub mod resp;
pub mod slot;
pub(crate) mod stream_id;
