//! Reading an archive: what it holds, how its incarnations connect, and its log from a position or a time.

pub mod history;
pub mod lineage;
pub(crate) mod search;
pub mod survey;
pub mod tail;
