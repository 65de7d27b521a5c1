//! The operator's pure parts against recorded files, and its lease.

mod abandon;
mod access;
mod bucket;
mod bucket_access;
mod builders;
mod conflicts;
mod decide;
mod durability;
mod holds;
mod jobs;
mod lease;
mod old_manifests;
mod readiness;
mod recovery;
mod rehearsals;
mod repair;
mod restorable;
mod routine;
mod schedules;
mod sizes;
mod splits;
mod standby;
mod status;
mod tables;
mod tiering;
mod versions;
