//! All work with the bucket.

pub(super) mod backfill;
pub(super) mod catalog_document;
pub(super) mod checkpoint;
pub(super) mod first_checkpoint;
pub(super) mod freeze;
pub(super) mod log;
pub(super) mod log_growth;
pub(super) mod object_calls;
pub(super) mod publish;
pub(super) mod restore;
pub(super) mod retention;
pub(super) mod rollback_check;
