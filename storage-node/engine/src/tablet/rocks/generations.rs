//! The generations of a shard's tablet: each is a folder, which is made durable before it opens.

use super::{RocksTabletStore, attached, compaction::deferral, first_format, names_in, options_of, sync_folder};
use crate::{
    EngineError,
    tablet::{Tablet, TabletFamily, TabletStore, is_immutable},
};
use bytes::Bytes;
use rocksdb::{ColumnFamilyDescriptor, DB};
use std::{
    fs,
    path::{Path, PathBuf},
    sync::Arc,
};
use strata_archive::format::documents::AttachmentDocument;
use strata_base::ShardId;

impl TabletStore for RocksTabletStore {
    fn create(&self, shard: ShardId, generation: u64) -> Result<Arc<dyn Tablet>, EngineError> {
        let path = self.path(shard, generation);
        self.remove_tablets_in(&path)?;
        fs::create_dir_all(&path).map_err(EngineError::failed("cannot create the folder of a tablet"))?;
        let mut options = self.options.clone();
        options.create_if_missing(true);
        options.create_missing_column_families(true);
        let families = TabletFamily::ALL.map(|family| ColumnFamilyDescriptor::new(family.name(), options_of(family, &options)));
        drop(DB::open_cf_descriptors(&options, &path, families).map_err(EngineError::failed("cannot create a tablet"))?);
        sync_folder(&path)?;
        path.parent().map_or(Ok(()), sync_folder)?;
        sync_folder(&self.folder)?;
        self.open_at(&path, false)
    }

    fn open(&self, shard: ShardId, generation: u64) -> Result<Arc<dyn Tablet>, EngineError> {
        self.refused.get(&(shard, generation)).cloned().map_or_else(|| self.open_at(&self.path(shard, generation), false), Err)
    }

    fn adopt(&self, shard: ShardId, generation: u64, tablet: &Arc<dyn Tablet>) -> Result<Arc<dyn Tablet>, EngineError> {
        let path = self.path(shard, generation);
        self.remove_tablets_in(&path)?;
        path.parent().map_or(Ok(()), fs::create_dir_all).map_err(EngineError::failed("cannot create the folder of a shard"))?;
        // Hard links: the received files stay where they are until their folder is removed.
        tablet.checkpoint(&path)?;
        sync_folder(&path)?;
        path.parent().map_or(Ok(()), sync_folder)?;
        sync_folder(&self.folder)?;
        self.open_at(&path, false)
    }

    fn build(
        &self,
        shard: ShardId,
        generation: u64,
        files: &[(PathBuf, String)],
        absent: Option<&AttachmentDocument>,
    ) -> Result<Arc<dyn Tablet>, EngineError> {
        let path = self.path(shard, generation);
        self.remove_tablets_in(&path)?;
        fs::create_dir_all(&path).map_err(EngineError::failed("cannot create the folder of a tablet"))?;
        for (fetched, name) in files {
            // What is immutable may be a link; the others are rewritten when the tablet opens, and must be its own.
            let linked = if is_immutable(name) { fs::hard_link(fetched, path.join(name)) } else { copy(fetched, &path.join(name)) };
            linked.map_err(EngineError::failed("cannot place a file of a tablet"))?;
        }
        absent.map_or(Ok(()), |document| attached::record(&path, document))?;
        sync_folder(&path)?;
        path.parent().map_or(Ok(()), sync_folder)?;
        sync_folder(&self.folder)?;
        Ok(self.open_with(&path, false, absent.is_none() && deferral::is_worth_it(files))?)
    }

    fn peek(&self, checkpoint: &Path, family: TabletFamily, key: &[u8]) -> Result<Option<Bytes>, EngineError> {
        let names = TabletFamily::ALL.map(TabletFamily::name);
        let opened = DB::open_cf_for_read_only(&self.options, checkpoint, names, false);
        let db = opened.map_err(first_format::or_failed(checkpoint, "cannot open a checkpoint"))?;
        let handle = db.cf_handle(family.name()).expect("all families were opened");
        Ok(db.get_cf(handle, key).map_err(EngineError::failed("cannot read a checkpoint"))?.map(Bytes::from))
    }

    fn retain(&self, shard: ShardId, keep: Option<u64>) -> Result<(), EngineError> {
        let folder = self.folder.join(shard.to_string());
        for name in names_in(&folder)? {
            let is_kept = name.parse::<u64>().is_ok_and(|generation| keep.is_some_and(|keep| generation >= keep));
            if !is_kept {
                self.remove_tablets_in(&folder.join(name))?;
            }
        }
        if keep.is_none() { self.remove_tablets_in(&folder) } else { Ok(()) }
    }

    fn forget_after(&self, shard: ShardId, last: u64) -> Result<(), EngineError> {
        let folder = self.folder.join(shard.to_string());
        for name in names_in(&folder)? {
            if name.parse::<u64>().is_ok_and(|generation| generation > last) {
                self.remove_tablets_in(&folder.join(name))?;
            }
        }
        Ok(())
    }

    fn shards(&self) -> Result<Vec<ShardId>, EngineError> {
        Ok(names_in(&self.folder)?.iter().filter_map(|name| name.parse().ok()).collect())
    }
}

fn copy(from: &Path, to: &Path) -> std::io::Result<()> {
    fs::copy(from, to)?;
    fs::File::open(to)?.sync_all()
}
