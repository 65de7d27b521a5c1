//! Real payloads and real wear: large members, results and removals, and what commands cost after much churn. Costs are counts of rows.

#[path = "sizes/ranks.rs"]
mod ranks;
#[path = "sizes/removals.rs"]
mod removals;
#[path = "sizes/salvage.rs"]
mod salvage;
#[path = "sizes/scans.rs"]
mod scans;
#[path = "sizes/shard.rs"]
mod shard;
#[path = "sizes/slabs.rs"]
mod slabs;
#[path = "sizes/staging.rs"]
mod staging;
#[path = "sizes/trim.rs"]
mod trim;
#[path = "sizes/wear.rs"]
mod wear;
