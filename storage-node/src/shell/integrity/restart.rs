//! Marker files in the data folder, by which a process tells the next one what to do with the store.

use crate::host::Restart;
use std::{
    fs::{self, File},
    io::{self, Write},
    path::Path,
};
use strata_engine::identity::Identity;

/// Holds the reason, for people. Only its presence decides anything.
const QUARANTINE: &str = "QUARANTINE";
const DISCARD: &str = "DISCARD";
const ACCEPT_LOSS: &str = "ACCEPT-LOSS";

/// Why the process ends for [`Restart::Reopen`].
pub const REOPEN: &str = "the node must be restarted to write to its tablets, now that the disk has room";

/// Leaves the marker, durably. Returns why the process ends.
pub fn request(data_dir: &Path, restart: &Restart) -> String {
    let (name, content, purpose) = match restart {
        Restart::Reopen => return REOPEN.to_owned(),
        Restart::Quarantine(reason) => (QUARANTINE, reason.as_str(), format!("to quarantine the store: {reason}")),
        Restart::Discard => (DISCARD, "", "to discard the quarantined store".to_owned()),
        Restart::AcceptLoss => (ACCEPT_LOSS, "", "to go on with what is left of the quarantined store".to_owned()),
    };
    let path = data_dir.join(name);
    let write = || {
        let mut file = File::create(&path)?;
        file.write_all(content.as_bytes())?;
        file.sync_all()?;
        sync(data_dir)
    };
    let written = write();
    if matches!(restart, Restart::Quarantine(_)) {
        lock_out_older_builds(data_dir);
    }
    match written {
        Ok(()) => format!("the node must be restarted {purpose}"),
        Err(error) => format!("cannot write {} ({error}) {purpose}", path.display()),
    }
}

/// Makes builds that know no quarantine refuse the folder. A disk that takes no writes must still be able to report its quarantine.
pub fn lock_out_older_builds(data_dir: &Path) {
    if let Err(error) = Identity::set_quarantined(data_dir, true) {
        tracing::warn!("{error}; do not start an older version on this volume, since it would ignore the quarantine");
    }
}

/// What an earlier process has asked for.
pub fn requested(data_dir: &Path) -> io::Result<Option<Restart>> {
    for (name, restart) in [(DISCARD, Restart::Discard), (ACCEPT_LOSS, Restart::AcceptLoss)] {
        if fs::exists(data_dir.join(name))? {
            return Ok(Some(restart));
        }
    }
    let path = data_dir.join(QUARANTINE);
    let reason = || fs::read_to_string(&path).ok().filter(|reason| !reason.is_empty());
    Ok(fs::exists(&path)?.then(|| Restart::Quarantine(reason().unwrap_or_else(|| format!("{} exists", path.display())))))
}

/// Empties the data folder. The marker goes last, so that the next start finishes what a crash interrupts.
pub fn discard(data_dir: &Path) -> io::Result<()> {
    for entry in fs::read_dir(data_dir)? {
        let entry = entry?;
        if entry.file_name() != DISCARD && entry.file_name() != "lost+found" {
            if entry.file_type()?.is_dir() { fs::remove_dir_all(entry.path())? } else { fs::remove_file(entry.path())? }
        }
    }
    sync(data_dir)?;
    clear(data_dir)
}

/// Removes the markers, once what they ask for is durable.
pub fn clear(data_dir: &Path) -> io::Result<()> {
    for path in [QUARANTINE, ACCEPT_LOSS, DISCARD].map(|name| data_dir.join(name)) {
        if fs::exists(&path)? {
            fs::remove_file(path)?;
            sync(data_dir)?;
        }
    }
    Ok(())
}

fn sync(folder: &Path) -> io::Result<()> {
    File::open(folder)?.sync_all()
}
