//! The formats that outlive a build: each has a fixture that opens for ever, and a target that reads it with other bytes.

/// Where a format is met.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Place {
    /// On a node's disk.
    Disk,
    /// Between two processes of which one may be older.
    Wire,
    /// In a bucket, for years.
    Bucket,
    /// In an object of Kubernetes, which an older operator may have written.
    Kubernetes,
}

/// A format.
#[derive(Clone, Copy, Debug)]
pub struct Format {
    /// What it is.
    pub name: &'static str,
    /// Where it is met.
    pub place: Place,
    /// Its fixtures: files, or the folder of one, from the root of the repository.
    pub fixtures: &'static [&'static str],
    /// The target that reads it; none where a library of others does.
    pub target: Option<&'static str>,
}

const fn format(name: &'static str, place: Place, fixtures: &'static [&'static str], target: &'static str) -> Format {
    Format { name, place, fixtures, target: Some(target) }
}

use Place::{Bucket, Disk, Kubernetes, Wire};

/// All of them.
pub const FORMATS: &[Format] = &[
    format("records of keys", Disk, &["storage-node/kv/testdata/format/v2/records.txt"], "records"),
    format("keys of the three families", Disk, &["storage-node/kv/testdata/format/v2/keys.txt"], "keys"),
    format("libraries of functions", Disk, &["storage-node/kv/testdata/format/v2/libraries.txt"], "libraries"),
    format("frozen values, and their segments", Bucket, &["storage-node/kv/testdata/format/v2/tiering.txt"], "frozen_values"),
    format("slabs, and their summaries", Bucket, &["storage-node/kv/testdata/format/v2/slabs.txt"], "slabs"),
    format("intents and commit rows", Disk, &["storage-node/kv/testdata/format/v2/intents.txt"], "intents"),
    format("steps of transactions across shards", Wire, &["storage-node/kv/testdata/format/v2/steps.txt"], "steps"),
    format("entries of commands", Disk, &["storage-node/kv/testdata/format/v2/entries.txt"], "log_entries"),
    format("the rank tree of a sorted set", Disk, &["storage-node/kv/testdata/format/v2/rank_tree.txt"], "log_entries"),
    format("agreements as entries", Disk, &["storage-node/testdata/format/v1/binary.txt"], "log_entries"),
    format("agreed documents of a tablet", Disk, &["storage-node/testdata/format/v1/binary.txt"], "agreed_documents"),
    format("the applied state of a tablet", Disk, &["storage-node/testdata/format/v1/binary.txt"], "applied_states"),
    format("the descriptor of a tablet", Disk, &["storage-node/testdata/format/v1/json.txt"], "descriptors"),
    format("the backlog of a tablet", Disk, &["storage-node/archive/testdata/format/v1/backlogs.txt"], "backlogs"),
    format("the term history of a tablet", Disk, &["storage-node/testdata/format/v1/term_histories.txt"], "term_histories"),
    format("the bound of a voter's promises", Disk, &["storage-node/testdata/format/v1/promise_bounds.txt"], "promise_bounds"),
    Format {
        name: "the largest row of a tablet",
        place: Disk,
        fixtures: &["storage-node/engine/testdata/format/v1/largest_rows.txt"],
        target: None,
    },
    format("replica records of the log", Disk, &["storage-node/testdata/format/v1/json.txt"], "replica_records"),
    format("hard states of the log", Disk, &["storage-node/raft-group/testdata/format/v1/hard_states.txt"], "hard_states"),
    format("entries as the log stores them", Disk, &["storage-node/engine/testdata/format/v1/stored_entries.txt"], "stored_entries"),
    format(
        "changes of members in the log, and what they carry",
        Disk,
        &["storage-node/raft-group/testdata/format/v1/changes.txt", "storage-node/testdata/format/v1/member_changes.txt"],
        "member_changes",
    ),
    format("the absent files of a tablet", Disk, &["storage-node/archive/testdata/format/v1/attachment.json"], "attachments"),
    format("identities with a checksum", Disk, &["storage-node/engine/testdata/format/v1/checked_identities.txt"], "identities"),
    format("the mark of a log", Disk, &["storage-node/engine/testdata/format/v1/log_marks.txt"], "log_marks"),
    format("the sync history of a log", Disk, &["storage-node/engine/testdata/format/v1/sync_histories.txt"], "sync_histories"),
    format("the identity of a store", Disk, &["storage-node/engine/testdata/format/v1/identities.txt"], "identities"),
    Format {
        name: "the position of a scrub",
        place: Disk,
        fixtures: &["storage-node/testdata/format/v1/scrub_positions.txt"],
        target: None,
    },
    format("the founding of a standalone node", Disk, &["storage-node/founding/testdata/format/v1"], "foundings"),
    Format {
        name: "a whole disk: the log of raft-engine, a tablet of RocksDB",
        place: Disk,
        fixtures: &["storage-node/testdata/format/v2/disk"],
        target: None,
    },
    Format {
        name: "a whole disk of record format 1, which is recognised and refused",
        place: Disk,
        fixtures: &["storage-node/testdata/format/v1/disk"],
        target: None,
    },
    format("messages of Raft", Wire, &["storage-node/raft-group/testdata/format/v1/messages.txt"], "raft_messages"),
    format("messages between nodes", Wire, &["storage-node/testdata/format/v1/envelopes.txt"], "envelopes"),
    format("forwarded commands", Wire, &["storage-node/testdata/format/v1/forward_requests.txt"], "forward_requests"),
    format("outcomes of forwarded commands", Wire, &["storage-node/testdata/format/v1/forward_replies.txt"], "forward_replies"),
    format("replies on their way", Wire, &["storage-node/testdata/format/v1/replies.txt"], "replies"),
    format("snapshots on their way", Wire, &["storage-node/testdata/format/v1/snapshot_pieces.txt"], "snapshot_pieces"),
    format("messages of mirrors, and the state of a stream", Wire, &["storage-node/kv/testdata/format/v2/mirror.txt"], "mirror_messages"),
    format("orders", Wire, &["storage-node/node-api/testdata/format/v1/orders.txt"], "orders"),
    format("reports", Wire, &["storage-node/node-api/testdata/format/v1/reports.txt"], "reports"),
    format("answers to orders", Wire, &["storage-node/node-api/testdata/format/v1/answers.txt"], "answers"),
    format("log objects", Bucket, &["storage-node/archive/testdata/format/v1/log_object.bin"], "log_objects"),
    format(
        "OWNER",
        Bucket,
        &["storage-node/archive/testdata/format/v1/owner.json", "storage-node/archive/testdata/format/v1/owner_checked.json"],
        "owners",
    ),
    format(
        "BEAT",
        Bucket,
        &["storage-node/archive/testdata/format/v1/beat.json", "storage-node/archive/testdata/format/v1/beat_checked.json"],
        "beats",
    ),
    format(
        "children",
        Bucket,
        &["storage-node/archive/testdata/format/v1/child.json", "storage-node/archive/testdata/format/v1/child_checked.json"],
        "children",
    ),
    format(
        "cluster documents",
        Bucket,
        &[
            "storage-node/archive/testdata/format/v1/cluster.json",
            "storage-node/archive/testdata/format/v1/cluster_checked.json",
            "storage-node/archive/testdata/format/v1/cluster_earlier.json",
            "storage-node/archive/testdata/format/v1/cluster_epoch.json",
            "storage-node/archive/testdata/format/v1/cluster_cold_abandoned.json",
            "storage-node/archive/testdata/format/v1/cluster_trimmed.json",
            "storage-node/archive/testdata/format/v1/cluster_ends_and_forgotten.json",
            "storage-node/archive/testdata/format/v1/cluster_backup_line.json",
            "storage-node/archive/testdata/format/v1/cluster_backup_index.json",
        ],
        "clusters",
    ),
    format("records of backups", Bucket, &["storage-node/archive/testdata/format/v1/backup.json"], "backups"),
    format("indexes of backups", Bucket, &["storage-node/archive/testdata/format/v1/backup_index.json"], "backups"),
    format("segment rows of checkpoints", Bucket, &["storage-node/testdata/format/v1/segment_rows.txt"], "segments"),
    format(
        "checkpoint documents",
        Bucket,
        &["storage-node/archive/testdata/format/v1/checkpoint.json", "storage-node/archive/testdata/format/v1/checkpoint_checked.json"],
        "checkpoints",
    ),
    Format { name: "the operator's state", place: Kubernetes, fixtures: &["operator/testdata/format/v1/operator-state.txt"], target: None },
    format("names of objects", Bucket, &["storage-node/archive/testdata/format/v1/names.txt"], "object_names"),
    Format {
        name: "the files of a checkpoint: sorted files, and .meta objects",
        place: Bucket,
        fixtures: &["storage-node/testdata/format/v2/disk/tablets"],
        target: None,
    },
];
