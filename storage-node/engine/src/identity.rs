//! The identity of a store: a small file that says which disk this is, and whose.
//!
//! `STORE.copy` has the same bytes, and stands in if `STORE` is damaged or missing. The last line of both is the CRC-32 of the text, with a space
//! or a tab for each bit. Older builds refuse unknown fields but skip white space, so a store has its checksum at every feature level.

use crate::{EngineError, small_file};
use serde::{Deserialize, Serialize};
use std::{
    collections::BTreeSet,
    fs,
    path::Path,
    sync::{Mutex, PoisonError},
};
use strata_base::{ArchiveEpoch, Epoch, FeatureLevel, IncarnationId, ShardId, StoreId, UnsupportedLevel};

const NAME: &str = "STORE";
const COPY: &str = "STORE.copy";

/// Keeps a repair from overwriting a newer identity.
static WRITER: Mutex<()> = Mutex::new(());

/// Which disk this is, and whose.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Identity {
    /// The [`FeatureLevel`] of what the disk may hold.
    pub format: u32,
    /// The store.
    pub store: StoreId,
    /// The cluster and incarnation it belongs to; `None` while it waits for orders.
    pub membership: Option<Membership>,
    /// The highest epoch obeyed.
    pub epoch: Epoch,
    /// The nodes of the cluster as last told by the operator, opaque to this room.
    #[serde(default)]
    pub directory: serde_json::Value,
    /// The archive as last ordered by the operator, opaque to this room.
    #[serde(default)]
    pub archive: serde_json::Value,
    /// Whether `cluster/0` of the incarnation was seen in the bucket.
    #[serde(default)]
    pub is_published: bool,
    /// The epoch of `archive`. Builds that would mix it up with an abandoned one refuse the field.
    #[serde(default, skip_serializing_if = "ArchiveEpoch::is_first")]
    pub archive_epoch: ArchiveEpoch,
    /// The newest catalog of tables that the node has heard of, opaque to this room.
    #[serde(default, skip_serializing_if = "serde_json::Value::is_null")]
    pub catalog: serde_json::Value,
    /// The stores that were declared lost. This one may be among them.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub banned: BTreeSet<StoreId>,
    /// The number of shards of a standalone node that was created with several. Builds that would create another number refuse the field.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub shards: Option<u16>,
    /// Set during a quarantine. Builds that would let the store vote refuse the field; for this build it decides nothing.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub quarantined: bool,
    /// The shards whose replicas here have acknowledged writes that the others have lost. Builds that would delete them refuse the field.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub diverged: BTreeSet<ShardId>,
}

/// Whose a store is.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Membership {
    /// The cluster's UUID.
    pub cluster: String,
    /// The cluster's incarnation.
    pub incarnation: IncarnationId,
}

impl Identity {
    /// The identity of a disk that is used for the first time.
    pub fn new(store: StoreId) -> Identity {
        let (directory, archive, catalog) = Default::default();
        Identity {
            format: FeatureLevel::FIRST.0,
            store,
            membership: None,
            epoch: Epoch(0),
            directory,
            archive,
            is_published: false,
            archive_epoch: ArchiveEpoch::default(),
            catalog,
            shards: None,
            quarantined: false,
            diverged: BTreeSet::new(),
            banned: Default::default(),
        }
    }

    /// Reads the identity in `folder`; `None` where the folder is empty or missing. A folder with other content is refused untouched.
    pub fn load(folder: &Path) -> Result<Option<Identity>, EngineError> {
        Ok(Identity::find(folder)?.map(|(identity, _)| identity))
    }

    /// Like [`Identity::load`]. If the identity is that of the copy, also says what is wrong with `STORE`.
    pub fn find(folder: &Path) -> Result<Option<(Identity, Option<EngineError>)>, EngineError> {
        let (path, copy) = (folder.join(NAME), folder.join(COPY));
        match read(&path) {
            Err(damage @ EngineError::Damaged { .. }) => match read(&copy) {
                Err(EngineError::Damaged { .. }) if path.exists() || copy.exists() || has_log(folder) => Err(damage),
                Err(EngineError::Damaged { .. }) => refuse_strangers(folder).map(|()| None),
                identity => Ok(Some((identity?, Some(damage)))),
            },
            identity => Ok(Some((identity?, None))),
        }
    }

    /// Makes both files in `folder` sound and equal, from the one that is. Returns the damage that it has repaired.
    pub fn repair(folder: &Path) -> Result<Option<EngineError>, EngineError> {
        let _alone = WRITER.lock().unwrap_or_else(PoisonError::into_inner);
        let (identity, damage) = Identity::find(folder)?.ok_or_else(|| EngineError::missing(&folder.join(NAME)))?;
        let (bytes, copy) = (identity.encode(), folder.join(COPY));
        // Older builds write no copy.
        let damage = damage.or_else(|| read(&copy).err().filter(|_| copy.exists()));
        let mut stale = [folder.join(NAME), copy].into_iter().filter(|path| !fs::read(path).is_ok_and(|found| found == bytes));
        stale.try_for_each(|path| write(&path, &bytes)).map(|()| damage)
    }

    /// Changes [`Identity::quarantined`] in `folder`.
    pub fn set_quarantined(folder: &Path, quarantined: bool) -> Result<(), EngineError> {
        let _alone = WRITER.lock().unwrap_or_else(PoisonError::into_inner);
        let Some(identity) = Identity::load(folder)?.filter(|identity| identity.quarantined != quarantined) else { return Ok(()) };
        let bytes = Identity { quarantined, ..identity }.encode();
        [NAME, COPY].into_iter().try_for_each(|name| write(&folder.join(name), &bytes))
    }

    /// The bytes of the file.
    pub fn encode(&self) -> Vec<u8> {
        let mut bytes = serde_json::to_vec_pretty(self).expect("an identity has text keys only, so it is JSON");
        bytes.extend(checksum_line(&bytes));
        bytes
    }

    /// Reads what [`Identity::encode`] wrote. The error is a sentence.
    pub fn decode(bytes: &[u8]) -> Result<Identity, String> {
        has_checksum(bytes)?;
        check_level(bytes).map_err(|error| error.to_string())?;
        serde_json::from_slice(bytes).map_err(|error| error.to_string())
    }

    /// Replaces the identity in `folder`: after a crash either the old or the new one is there, whole.
    pub fn store(&self, folder: &Path) -> Result<(), EngineError> {
        let (_alone, bytes) = (WRITER.lock().unwrap_or_else(PoisonError::into_inner), self.encode());
        [NAME, COPY].into_iter().try_for_each(|name| write(&folder.join(name), &bytes))
    }
}

fn write(path: &Path, bytes: &[u8]) -> Result<(), EngineError> {
    small_file::replace(path, bytes).map_err(EngineError::at("cannot write the store's identity", path))
}

fn read(path: &Path) -> Result<Identity, EngineError> {
    const READ: &str = "cannot read the store's identity";
    let bytes = match small_file::read(path) {
        Err(error) if error.raw_os_error() == Some(rustix::io::Errno::IO.raw_os_error()) => return Err(EngineError::damaged(path, error)),
        read => read.map_err(EngineError::at(READ, path))?.ok_or_else(|| EngineError::missing(path))?,
    };
    let is_intact = has_checksum(&bytes).map_err(|reason| EngineError::damaged(path, reason))?;
    check_level(&bytes).map_err(EngineError::failed("cannot use the data folder"))?;
    // What a newer build has written is no damage, and must not get the store discarded.
    serde_json::from_slice(&bytes)
        .map_err(|error| if is_intact { EngineError::at(READ, path)(error) } else { EngineError::damaged(path, error) })
}

fn checksum_line(text: &[u8]) -> Vec<u8> {
    let crc = crc32fast::hash(text);
    [b'\n'].into_iter().chain((0..u32::BITS).map(|bit| if crc >> bit & 1 == 1 { b'\t' } else { b' ' })).collect()
}

/// Whether the bytes end with a checksum. Fails if it is wrong.
fn has_checksum(bytes: &[u8]) -> Result<bool, &'static str> {
    match bytes.split_at(bytes.trim_ascii_end().len()) {
        (_, b"" | b"\n") => Ok(false),
        (text, line) if line == checksum_line(text) => Ok(true),
        _ => Err("its bytes do not match its checksum"),
    }
}

/// Whether the folder is a store, whatever became of its identity.
fn has_log(folder: &Path) -> bool {
    let mut files = fs::read_dir(folder.join("log")).into_iter().flatten().flatten();
    files.any(|file| file.path().extension().is_some_and(|extension| extension == "raftlog"))
}

/// Reads only the level, since a newer build may have changed all other fields.
fn check_level(bytes: &[u8]) -> Result<(), UnsupportedLevel> {
    #[derive(Deserialize)]
    struct Head {
        format: FeatureLevel,
    }
    serde_json::from_slice(bytes).map_or(Ok(()), |head: Head| head.format.check())
}

fn refuse_strangers(folder: &Path) -> Result<(), EngineError> {
    let Ok(entries) = fs::read_dir(folder) else { return Ok(()) };
    for entry in entries.flatten() {
        let name = entry.file_name().to_string_lossy().into_owned();
        // `lost+found` is in every fresh file system; `STORE.next` is an identity that was never finished.
        if name != "lost+found" && name != "STORE.next" {
            let reason = format!("{} holds {name:?} but no {NAME} file: choose another folder for the data", folder.display());
            return Err(EngineError::Failed { doing: "the data folder belongs to something else", reason });
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn identities_of_version_1_mean_what_they_meant() {
        strata_golden::check_fixture("testdata/format/v1/identities.txt", |encoding| {
            let identity = Identity::decode(encoding.as_bytes()).expect("an old identity decodes");
            // Fields that came later are written from now on, so that only what reads back must be the same.
            assert_eq!(Identity::decode(&identity.encode()).as_ref(), Ok(&identity));
            format!("{identity:?}")
        });
    }

    #[test]
    fn checksums_of_version_1_still_match() {
        strata_golden::check_fixture("testdata/format/v1/checked_identities.txt", |encoding| {
            format!("{:?}", Identity::decode(&strata_golden::unhex(encoding)).expect("an old identity decodes").epoch)
        });
    }

    #[test]
    fn any_flipped_bit_or_cut_is_noticed_or_changes_nothing() {
        let identity = Identity { epoch: Epoch(12), ..Identity::new(StoreId(7)) };
        let bytes = identity.encode();
        assert_eq!(serde_json::from_slice(&bytes).ok().as_ref(), Some(&identity), "older builds read it as plain JSON");
        for bit in 0..8 * bytes.len() {
            let mut flipped = bytes.clone();
            flipped[bit / 8] ^= 1 << (bit % 8);
            assert!(Identity::decode(&flipped).is_err(), "bit {bit}");
            assert!(Identity::decode(&bytes[..bit / 8]).ok().is_none_or(|read| read == identity));
        }
    }

    #[test]
    fn each_file_repairs_the_other() {
        let (folder, identity) = (tempfile::tempdir().expect("a folder"), Identity::new(StoreId(7)));
        let spoil = |name| fs::write(folder.path().join(name), "{").expect("it is written");
        identity.store(folder.path()).expect("it is stored");
        for name in [NAME, COPY, NAME] {
            spoil(name);
            assert_eq!(Identity::load(folder.path()), Ok(Some(identity.clone())));
            assert!(matches!(Identity::repair(folder.path()), Ok(Some(EngineError::Damaged { what, .. })) if what.ends_with(name)));
            assert_eq!(Identity::repair(folder.path()), Ok(None));
        }
        [NAME, COPY].into_iter().for_each(spoil);
        assert!(matches!(Identity::load(folder.path()), Err(EngineError::Damaged { .. })));
    }

    #[test]
    fn a_newer_format_is_refused_by_name() {
        let error = Identity::decode(b"{\"format\": 99, \"what\": \"nobody knows yet\"}").expect_err("must be refused");
        assert!(error.contains("feature level 99") && error.contains("use a newer build"), "{error}");
    }
}
