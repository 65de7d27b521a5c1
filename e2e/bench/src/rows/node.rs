//! Rows about the parts of a node: its shard loops, its write path, its disk and its tracing.

pub mod blobs;
pub mod cold;
pub mod crowd;
pub mod loops;
pub mod quota;
pub mod scrub;
pub mod slow_disk;
pub mod slowest_turn;
pub mod traces;
pub mod training;
pub mod write_path;
