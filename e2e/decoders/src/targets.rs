//! The list.

use crate::Verdict;

mod api;
mod bucket;
mod clients;
mod disk;
mod follow;
mod integrity;
mod intents;
mod load;
mod log;
mod peer;
mod values;

/// A decoder, or several that always work together.
#[derive(Clone, Copy, Debug)]
pub struct Target {
    /// Its name: that of its folders in `e2e/fuzz`.
    pub name: &'static str,
    /// Where the bytes come from.
    pub from: &'static str,
    /// The sources that it goes through, from the root of the repository.
    pub sources: &'static [&'static str],
    /// Decodes bytes, and panics where something does not hold.
    pub play: fn(&[u8]) -> Verdict,
    /// Bytes that decode, each with a name: what seeds are first made of.
    pub samples: fn() -> Vec<(&'static str, Vec<u8>)>,
}

/// All of them.
pub static TARGETS: &[Target] = &[
    clients::RESP_REQUESTS,
    clients::COMMANDS,
    clients::REPLIES,
    log::RECORDS,
    log::KEYS,
    log::FROZEN_VALUES,
    log::SLABS,
    intents::INTENTS,
    intents::STEPS,
    log::LOG_ENTRIES,
    log::STORED_ENTRIES,
    log::HARD_STATES,
    log::MEMBER_CHANGES,
    log::RAFT_MESSAGES,
    disk::APPLIED_STATES,
    disk::AGREED_DOCUMENTS,
    disk::DESCRIPTORS,
    disk::REPLICA_RECORDS,
    disk::TERM_HISTORIES,
    disk::PROMISE_BOUNDS,
    disk::BACKLOGS,
    disk::SYNC_HISTORIES,
    disk::IDENTITIES,
    disk::FOUNDINGS,
    disk::CONFIGURATIONS,
    disk::VERSION_EDITS,
    integrity::LOG_BATCHES,
    integrity::LOG_MARKS,
    integrity::SCRUB_POSITIONS,
    integrity::ARCHIVE_CLAIMS,
    bucket::LOG_OBJECTS,
    bucket::SEGMENTS,
    bucket::OWNERS,
    bucket::BEATS,
    bucket::ATTACHMENTS,
    bucket::CHILDREN,
    bucket::BACKUPS,
    bucket::CLUSTERS,
    bucket::CHECKPOINTS,
    bucket::OUTLINES,
    bucket::OBJECT_NAMES,
    peer::ENVELOPES,
    peer::MAP_NOTICES,
    peer::FORWARD_REQUESTS,
    peer::FORWARD_REPLIES,
    peer::SNAPSHOT_PIECES,
    api::ORDERS,
    api::REPORTS,
    api::ANSWERS,
    load::CSV_ROWS,
    load::JSON_ROWS,
    load::RDB_FILES,
    follow::SERVER_REPLIES,
    follow::MIRROR_MESSAGES,
    values::DUMPED_VALUES,
    values::LIBRARIES,
    values::USERS,
];

/// The target of a name.
pub fn target(name: &str) -> Option<&'static Target> {
    TARGETS.iter().find(|target| target.name == name)
}
