//! Reads what is left of a damaged tablet, without changing it.
//!
//! A range is read from the tablet itself where that works. The rest comes from a second database, which RocksDB's repair makes of links to the
//! table files that are sound. That one needs no MANIFEST, but lacks the writes in the other files: it may show older rows.

use super::{RocksTabletStore, attached, names_in, remove_folder};
use crate::{
    EngineError,
    tablet::{Tablet, TabletFamily, is_immutable, manifest},
};
use rocksdb::{DB, ReadOptions};
use std::{fs, ops::ControlFlow, path::Path, sync::Arc};
use strata_base::ShardId;

/// The number of leading bytes of a key by which the end of a damaged range is searched.
const SEARCHED_BYTES: usize = 16;

const REPAIR: &str = "cannot collect the sound files of a tablet";

/// Takes a key and its value.
type RowSink<'a> = dyn FnMut(&[u8], &[u8]) + 'a;

/// The readable rows of a damaged tablet.
pub struct TabletRemains {
    original: Option<Arc<dyn Tablet>>,
    sound_files: Option<DB>,
}

impl RocksTabletStore {
    /// The remains of a tablet. `original` is that tablet, if it opens at its latest state. The folder `scratch` is replaced.
    pub fn remains(
        &self,
        shard: ShardId,
        generation: u64,
        original: Option<Arc<dyn Tablet>>,
        scratch: &Path,
    ) -> Result<TabletRemains, EngineError> {
        let path = self.path(shard, generation);
        let names: Vec<String> = names_in(&path)?.into_iter().filter(|name| is_immutable(name)).collect();
        if names.is_empty() {
            return Ok(TabletRemains { original, sound_files: None });
        }
        remove_folder(scratch)?;
        fs::create_dir_all(scratch).map_err(EngineError::at(REPAIR, scratch))?;
        names.iter().try_for_each(|name| fs::hard_link(path.join(name), scratch.join(name))).map_err(EngineError::at(REPAIR, &path))?;
        let mut options = self.options.clone();
        attached::tolerate_absence(&mut options);
        DB::repair(&options, scratch).map_err(EngineError::at(REPAIR, &path))?;
        manifest::add_blob_files(scratch, names.iter().filter_map(|name| name.strip_suffix(".blob")?.parse().ok()).collect())?;
        let open = |families: Vec<String>| {
            DB::open_cf_with_opts_for_read_only(&options, scratch, families.into_iter().map(|name| (name, options.clone())), false)
        };
        let sound_files = DB::list_cf(&options, scratch).and_then(open).map_err(EngineError::at(REPAIR, &path))?;
        Ok(TabletRemains { original, sound_files: Some(sound_files) })
    }
}

impl TabletRemains {
    /// Gives the readable rows with `from <= key < to`, in any order. Returns whether they are known to be all rows, and the latest.
    pub fn read(&self, family: TabletFamily, from: &[u8], to: &[u8], sink: &mut RowSink<'_>) -> bool {
        let Some(original) = &self.original else {
            self.read_sound_files(family, from, to, sink);
            return false;
        };
        let (mut next, mut is_exact) = (from.to_vec(), true);
        loop {
            let forward = original.scan(family, &next.clone(), to, &mut |key, value| {
                sink(key, value);
                next = [key, &[0]].concat();
                ControlFlow::Continue(())
            });
            if forward.is_ok() {
                return is_exact;
            }
            let is_readable = |key: &Vec<u8>| original.scan(family, key, to, &mut |_, _| ControlFlow::Break(())).is_ok();
            let resumed = ever_further(&next).take_while(|key| key[..] < *to).find(is_readable).unwrap_or_else(|| to.to_vec());
            let mut gap_end = resumed.clone();
            let _ends_at_the_damage = original.scan_back(family, &next, &resumed, &mut |key, value| {
                sink(key, value);
                gap_end = key.to_vec();
                ControlFlow::Continue(())
            });
            self.read_sound_files(family, &next, &gap_end, sink);
            (next, is_exact) = (resumed, false);
        }
    }

    /// Ends early at a damaged blob.
    fn read_sound_files(&self, family: TabletFamily, from: &[u8], to: &[u8], sink: &mut RowSink<'_>) {
        let Some((db, handle)) = self.sound_files.as_ref().and_then(|db| Some((db, db.cf_handle(family.name())?))) else { return };
        let mut options = ReadOptions::default();
        options.set_iterate_upper_bound(to);
        let mut rows = db.raw_iterator_cf_opt(handle, options);
        rows.seek(from);
        while let Some((key, value)) = rows.item() {
            sink(key, value);
            rows.next();
        }
    }
}

/// Keys after `key`, at about twice the distance each time.
fn ever_further(key: &[u8]) -> impl Iterator<Item = Vec<u8>> {
    let start = u128::from_be_bytes(std::array::from_fn::<_, SEARCHED_BYTES, _>(|at| key.get(at).copied().unwrap_or(0)));
    (0..u128::BITS).map_while(move |bit| start.checked_add(1 << bit)).map(|key| key.to_be_bytes().to_vec())
}
