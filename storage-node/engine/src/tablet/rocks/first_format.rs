//! Recognises tablets of record format 1, which this build cannot read. They have a column family `expiry` where later ones have `due`.

use super::{RocksTabletStore, names_in};
use crate::EngineError;
use rocksdb::{DB, Options};
use std::path::Path;

const WAY_FORWARD: &str = "serve it with the build that wrote it, and copy it into a new cluster with `strata-follow copy`; see \"Data of record \
                           format 1\" in the guide to upgrading";

impl RocksTabletStore {
    /// Fails if a tablet under `folder` has record format 1. Nothing is written. Whatever cannot be read is left to whoever opens the tablets.
    pub fn check_format(folder: &Path) -> Result<(), EngineError> {
        let inside = |folder: &Path| names_in(folder).unwrap_or_default().iter().map(|name| folder.join(name)).collect::<Vec<_>>();
        inside(folder).iter().flat_map(|shard| inside(shard)).try_for_each(|tablet| check(&tablet))
    }
}

/// For `map_err`: why the tablet at `path` did not open, such as one that a restore has fetched.
pub(super) fn or_failed(path: &Path, doing: &'static str) -> impl FnOnce(rocksdb::Error) -> EngineError {
    move |error| check(path).err().unwrap_or_else(|| EngineError::failed(doing)(error))
}

fn check(tablet: &Path) -> Result<(), EngineError> {
    if DB::list_cf(&Options::default(), tablet).is_ok_and(|families| families.iter().any(|family| family == "expiry")) {
        return Err(EngineError::Failed { doing: "cannot read data of record format 1", reason: WAY_FORWARD.to_owned() });
    }
    Ok(())
}
