//! Writes the tablet of a shard, and uploads its files.

use super::Build;
use crate::{
    LoadError,
    archive::Archive,
    sample::Samples,
    sort::{Merged, Sorter},
    tablet::{self, Others, ShardRows},
    work_folder::WorkFolder,
};
use base64::{Engine as _, prelude::BASE64_STANDARD};
use bytes::Bytes;
use serde::{Deserialize, Serialize};
use std::fs;
use strata_archive::{Cut, format::documents::ShardDocument, limits::PART_BYTES, write::checkpoint::CheckpointRequest};
use strata_base::{Epoch, FeatureLevel, ShardId, TableId};
use strata_client::output::log;
use strata_engine::tablet::{RocksSettings, RocksTabletStore, TabletStore as _};
use strata_node::cli::run::seed;

/// The table of a cluster.
const TABLE: TableId = TableId(0);

/// What RocksDB takes beside the memory that rows are sorted in, in bytes: no tablet is read, and little is written through it.
const ROCKS: RocksSettings = RocksSettings { block_cache_bytes: 8 << 20, write_buffer_bytes: 8 << 20, open_files: 512, direct_io: false };

/// A shard whose files are in the bucket. They count once the document of its checkpoint is there, too.
#[derive(Serialize, Deserialize)]
pub(super) struct Uploaded {
    pub document: ShardDocument,
    /// The document of its checkpoint, in base64.
    checkpoint: String,
    pub keys: u64,
    pub bytes: u64,
    pub others: Others,
    pub samples: Samples,
}

impl Uploaded {
    pub fn checkpoint(&self) -> Result<Bytes, LoadError> {
        let damaged = |error| LoadError::Broken(format!("the receipt of shard {} is damaged: {error}", self.document.shard));
        BASE64_STANDARD.decode(&self.checkpoint).map(Bytes::from).map_err(damaged)
    }
}

/// Writes shards, several at once.
pub(super) struct ShardWriter<'a> {
    archive: &'a Archive,
    build: &'a Build,
    work: &'a WorkFolder,
    tablets: RocksTabletStore,
    level: FeatureLevel,
    /// The memory in which each shard sorts its expire times, in bytes.
    memory_bytes: usize,
}

impl<'a> ShardWriter<'a> {
    pub fn new(
        archive: &'a Archive,
        build: &'a Build,
        work: &'a WorkFolder,
        level: FeatureLevel,
        memory_bytes: usize,
    ) -> Result<ShardWriter<'a>, LoadError> {
        Ok(ShardWriter { archive, build, work, tablets: RocksTabletStore::new(&work.folder("tablets")?, ROCKS)?, level, memory_bytes })
    }

    /// Each call uploads under names of its own, so two attempts at one shard do not mix.
    pub fn write(&self, ordinal: u16, rows: Merged) -> Result<Uploaded, LoadError> {
        let (&Build { incarnation, now_ms, ref recipe, .. }, Archive { store, layout }) = (self.build, self.archive);
        let (shard, slots) = (ShardId::derive(incarnation.0, TABLE.0, ordinal.into()), recipe.slots()[usize::from(ordinal)]);
        let due_folder = self.work.folder(&format!("due-{ordinal}"))?;
        let (due, samples) = (Sorter::new(&due_folder, self.memory_bytes, 1), Samples::new(recipe.input.show_keys.into(), now_ms));
        let loaded = ShardRows { shard, slots, level: self.level, now_ms, rows, due, samples }.write(&self.tablets)?;
        fs::remove_dir_all(&due_folder)?;
        let folder = self.work.folder("checkpoints")?.join(ordinal.to_string());
        let files = tablet::checkpoint(&loaded.tablet, &folder)?;
        let bytes = files.iter().map(|file| file.size).sum();
        let at = Cut { fork_epoch: 0, index: loaded.applied.index, term: loaded.applied.term, hlc: loaded.applied.hlc };
        let request = CheckpointRequest {
            place: store.place.clone(),
            layout: layout.clone(),
            incarnation,
            shard,
            number: 0,
            at,
            source: "strata-load".to_owned(),
            files,
            previous: None,
            nonce: u128::from(seed(store.clock)) << 64 | u128::from(shard.0),
            part_bytes: PART_BYTES,
        };
        let checkpoint = BASE64_STANDARD.encode(store.runtime.block_on(self.archive.upload(request, &folder))?);
        drop(loaded.tablet);
        fs::remove_dir_all(&folder)?;
        self.tablets.retain(shard, None)?;
        log(format!("shard {} of {} is in the bucket", ordinal + 1, recipe.shards));
        let document = ShardDocument {
            shard,
            table: TABLE,
            slots,
            epoch: Epoch(1),
            members: Vec::new(),
            forks: Vec::new(),
            origin: None,
            // Not empty: without its checkpoint a restore fails.
            start: at,
            split_from: None,
        };
        Ok(Uploaded {
            document,
            checkpoint,
            keys: loaded.applied.counts.total().keys,
            bytes,
            others: loaded.others,
            samples: loaded.samples,
        })
    }
}
