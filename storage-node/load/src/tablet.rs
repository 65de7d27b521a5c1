//! The tablet of a shard, from its sorted rows.

use crate::{
    LoadError,
    records::Records,
    row::{Value, shown},
    sample::Samples,
    sort::{Merged, Sorter, row_of},
};
use bytes::Bytes;
use serde::{Deserialize, Serialize};
use std::{
    fs::{self, File},
    io::Read,
    path::Path,
    sync::Arc,
};
use strata_archive::write::checkpoint::LocalFile;
use strata_base::{FeatureLevel, Hlc, ShardId, SlotRange};
use strata_engine::tablet::{RocksTabletStore, Tablet, TabletChange, TabletFamily};
use strata_kv::AllCounts;
use strata_node::descriptor::{APPLIED_KEY, Applied};
use strata_raft_group::Start;

/// The only generation of a tablet that nobody replaces.
const GENERATION: u64 = 1;

/// A shard as it is loaded: its log has one entry, behind where logs begin, and that is all of the load.
pub struct ShardRows {
    /// The shard.
    pub shard: ShardId,
    /// Its slots.
    pub slots: SlotRange,
    /// The formats that it may have.
    pub level: FeatureLevel,
    /// When the build began, in milliseconds since the Unix epoch: rows that expired by then are left out.
    pub now_ms: u64,
    /// Its rows by their encoded keys, each with what [`Row::pack`](crate::row::Row::pack) wrote.
    pub rows: Merged,
    /// Sorts what is due, by time.
    pub due: Sorter,
    /// Takes some of the rows, for the summary.
    pub samples: Samples,
}

/// A tablet with all rows of its shard.
pub struct Loaded {
    /// The tablet.
    pub tablet: Arc<dyn Tablet>,
    /// What it says of itself.
    pub applied: Applied,
    /// Rows that did not become keys.
    pub others: Others,
    /// Some of the rows.
    pub samples: Samples,
}

/// Numbers of rows that did not become keys, although no later row replaced them.
#[derive(Clone, Copy, Default, Serialize, Deserialize)]
pub struct Others {
    pub expired: u64,
    pub deleted: u64,
    /// Libraries of functions.
    pub libraries: u64,
}

impl ShardRows {
    /// Writes the tablet.
    pub fn write(self, store: &RocksTabletStore) -> Result<Loaded, LoadError> {
        let ShardRows { shard, slots, level, now_ms, rows, mut due, mut samples } = self;
        let mut records = Records { slots, level, hlc: Hlc::from_millis(now_ms), counts: AllCounts::default() };
        let (mut others, mut applied) = (Others::default(), Applied::default());
        let tablet = store.create_sorted(shard, GENERATION, |writer| {
            for record in rows {
                let row = row_of(record?, 0)?;
                if row.value == Value::Deleted {
                    others.deleted += 1;
                    continue;
                }
                if row.expire_ms.is_some_and(|expire_ms| expire_ms <= now_ms) {
                    others.expired += 1;
                    samples.offer_expired(&row);
                    continue;
                }
                let written =
                    records.of(&row).map_err(|error| LoadError::Broken(format!("{} cannot be written: {error:?}", shown(&row.key))))?;
                // All fields of a hash may have expired.
                others.expired += u64::from(written.is_empty());
                if !written.is_empty() {
                    samples.offer(&row);
                }
                others.libraries += u64::from(matches!(row.value, Value::Library(_)));
                for (family, key, value) in written {
                    if family == TabletFamily::Due {
                        due.push(0, &key, &value)?;
                    } else {
                        writer.put(family, &key, &value)?;
                    }
                }
            }
            for record in due.finish()?.read(0)? {
                let (key, value) = record?;
                writer.put(TabletFamily::Due, &key, &value)?;
            }
            applied = Applied { index: Start::ORIGIN + 1, term: Start::ORIGIN, hlc: records.hlc, counts: records.counts };
            Ok::<_, LoadError>(vec![TabletChange::Put(TabletFamily::System, Bytes::from_static(APPLIED_KEY), applied.encode())])
        })?;
        Ok(Loaded { tablet, applied, others, samples })
    }
}

/// Puts the files of a tablet into a folder, which must not exist, and names them.
pub fn checkpoint(tablet: &Arc<dyn Tablet>, folder: &Path) -> Result<Vec<LocalFile>, LoadError> {
    // The checksum of a file that the disk has damaged would be that of the damage.
    tablet.verify()?;
    tablet.checkpoint(folder)?;
    let mut files = Vec::new();
    for entry in fs::read_dir(folder)? {
        let entry = entry?;
        let (size, crc32) = checksum(&entry.path())?;
        files.push(LocalFile { name: entry.file_name().to_string_lossy().into_owned(), size, crc32 });
    }
    Ok(files)
}

fn checksum(path: &Path) -> std::io::Result<(u64, u32)> {
    let (mut file, mut hasher, mut size) = (File::open(path)?, crc32fast::Hasher::new(), 0);
    let mut buffer = vec![0; 1 << 20];
    loop {
        let length = file.read(&mut buffer)?;
        if length == 0 {
            return Ok((size, hasher.finalize()));
        }
        hasher.update(&buffer[..length]);
        size += length as u64;
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::row::Row;
    use strata_engine::tablet::{MemoryTablet, RocksSettings, TabletDigest};
    use strata_kv::{Overlay, Reply, View, command, format::record};
    use strata_node::bridge::{TabletReader, apply_effect};

    const NOW_MS: u64 = 1_700_000_000_000;
    const SETTINGS: RocksSettings =
        RocksSettings { block_cache_bytes: 8 << 20, write_buffer_bytes: 8 << 20, open_files: 512, direct_io: false };

    /// Values of all types and sizes: in their records, and apart from them.
    fn rows() -> Vec<Row> {
        let value = |number: usize| {
            let size = [1, 20, 3_000][number / 3 % 3];
            match number % 3 {
                0 => Value::String(Bytes::from(format!("{number} ").repeat(size * 10))),
                1 => Value::Hash((0..size).map(|nth| (format!("field-{nth}").into(), format!("{number} {nth}").into())).collect()),
                _ => Value::SortedSet((0..size).map(|nth| (format!("member-{nth}").into(), (nth % 7) as f64 - 2.5)).collect()),
            }
        };
        let expire_ms = |number: usize| {
            [None, Some(NOW_MS), Some(NOW_MS + 1), Some(NOW_MS + 1_000)][number / 3 % 4].filter(|_| number.is_multiple_of(3))
        };
        (0..200)
            .map(|number| Row { database: 0, key: format!("key-{number}").into(), value: value(number), expire_ms: expire_ms(number) })
            .collect()
    }

    /// The command that would write the row.
    fn command_of(row: &Row) -> Vec<Bytes> {
        let begin = |name: &'static str| vec![Bytes::from(name), row.key.clone()];
        match &row.value {
            Value::Dumped(_) | Value::Library(_) | Value::Deleted => unreachable!("these are written by their commands"),
            Value::String(value) => {
                let until = row.expire_ms.map(|expire_ms| [Bytes::from("PXAT"), Bytes::from(expire_ms.to_string())]);
                [begin("SET"), vec![value.clone()], until.into_iter().flatten().collect()].concat()
            }
            Value::Hash(fields) => {
                [begin("HSET"), fields.iter().flat_map(|(field, value)| [field.clone(), value.clone()]).collect()].concat()
            }
            Value::SortedSet(members) => {
                [begin("ZADD"), members.iter().flat_map(|(member, score)| [score.to_string().into(), member.clone()]).collect()].concat()
            }
        }
    }

    #[test]
    fn a_loaded_shard_holds_what_commands_would_have_written() {
        let folder = tempfile::tempdir().expect("a folder");
        let sorter = |name: &str| {
            let path = folder.path().join(name);
            fs::create_dir(&path).expect("a folder");
            Sorter::new(&path, 50_000, 1)
        };
        let (mut rows, mut sorted) = (rows(), sorter("rows"));
        for row in &rows {
            let mut packed = Vec::new();
            row.pack(&mut packed);
            sorted.push(0, &record::meta_key(&row.key), &packed).expect("the disk has room");
        }
        let store = RocksTabletStore::new(&folder.path().join("tablets"), SETTINGS).expect("a store");
        let sorted = sorted.finish().expect("the disk has room");
        let shard = ShardRows {
            shard: ShardId(1),
            slots: SlotRange::ALL,
            level: FeatureLevel::FIRST,
            now_ms: NOW_MS,
            rows: sorted.read(0).expect("rows"),
            due: sorter("due"),
            samples: Samples::new(0, NOW_MS),
        };
        let loaded = shard.write(&store).expect("they are written");

        let written: Arc<dyn Tablet> = Arc::new(MemoryTablet::default());
        let (mut hlc, mut counts, mut late) = (Hlc::from_millis(NOW_MS), AllCounts::default(), 0);
        rows.sort_by_key(|row| record::meta_key(&row.key));
        for row in rows {
            if row.expire_ms == Some(NOW_MS) {
                late += 1;
                continue;
            }
            let (reader, mut overlay) = (TabletReader(Arc::clone(&written)), Overlay::default());
            let mut view = View::new(&reader, &mut overlay, hlc.next(0));
            let reply = command::parse(command_of(&row)).expect("a well-formed call").evaluate(&mut view);
            assert!(!matches!(reply, Reply::Error(_)), "{reply:?}");
            let (evaluation, mut changes) = (view.finish(), Vec::new());
            hlc = evaluation.hlc;
            evaluation.effects.into_iter().for_each(|effect| apply_effect(effect, &mut changes, &mut counts));
            written.write(changes).expect("memory takes it");
        }
        let digest = |tablet: &Arc<dyn Tablet>| TabletDigest::of(&*tablet.snapshot()).expect("it can be read");
        assert_eq!(digest(&loaded.tablet), digest(&written));
        assert_eq!((loaded.applied.hlc, loaded.applied.counts, loaded.others.expired), (hlc, counts, late));
        assert!(late > 0 && counts.total().expires > 0);
    }
}
