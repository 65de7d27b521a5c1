//! What metrics show of the record cache and of the block cache.

/// How a cache has served since the process started, and how full it is.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct CacheUsage {
    /// Lookups that it has answered.
    pub hits: u64,
    /// The other lookups.
    pub misses: u64,
    /// The memory that it takes now.
    pub used_bytes: u64,
}
