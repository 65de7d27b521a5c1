//! Rows about the object store: restores, bulk loads and cold values.

pub mod attach;
pub mod ingest;
pub mod load;
pub mod load_growth;
pub mod restore;
pub mod slabs;
pub mod tiering;
pub mod worst_day;
