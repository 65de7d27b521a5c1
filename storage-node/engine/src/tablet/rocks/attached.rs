//! Tablets that are open while some of their table files and blob files are absent.
//!
//! ```text
//! <tablet>/ATTACHMENT         the files that it was opened without; removed when the last one has arrived
//! <tablet>/000123.sst.part    a file on its way; renamed when it is whole and synced
//! ```
//!
//! Without `paranoid_checks` RocksDB opens a file when a read first needs it, and names it in the error if it is not there. Nothing is compacted
//! while `ATTACHMENT` exists, so a listed file that is not in the folder has never arrived.

use super::{RocksTablet, sync_folder};
use crate::{
    EngineError, small_file,
    tablet::{Attachment, Supply, Tablet, TabletFamily},
};
use rocksdb::{DB, ErrorKind, Options};
use std::{
    fs::{self, File, OpenOptions},
    io::{self, Write},
    os::unix::fs::FileExt,
    path::Path,
};
use strata_archive::format::documents::{AttachmentDocument, Document};

const DOCUMENT: &str = "ATTACHMENT";

/// With so many files in level 0, RocksDB slows writes down, and stops them: its defaults.
const STALL_FILES: [u64; 2] = [20, 36];

/// Writes down what the tablet in `folder` lacks. The caller syncs the folder.
pub(super) fn record(folder: &Path, document: &AttachmentDocument) -> Result<(), EngineError> {
    let written =
        File::create(folder.join(DOCUMENT)).and_then(|mut file| file.write_all(&document.encode()).and_then(|()| file.sync_all()));
    written.map_err(EngineError::failed("cannot write the list of absent files"))
}

/// What the tablet in `folder` lacks; none if it is complete.
pub(super) fn load(folder: &Path) -> Result<Option<Attachment>, EngineError> {
    match read(folder)? {
        // The process ended right after the last file had arrived.
        Some(attachment) if attachment.is_complete() => forget(folder).map(|()| None),
        attachment => Ok(attachment),
    }
}

/// Reads the document of the tablet in `folder`, if it has one. Changes nothing.
pub(super) fn read(folder: &Path) -> Result<Option<Attachment>, EngineError> {
    let path = folder.join(DOCUMENT);
    let Some(bytes) = small_file::read(&path).map_err(EngineError::at("cannot read the list of absent files", &path))? else {
        return Ok(None);
    };
    let document = AttachmentDocument::decode(&bytes).map_err(|error| EngineError::damaged(&path, error))?;
    Ok(Some(Attachment::new(document, |name| !folder.join(name).exists())))
}

fn forget(folder: &Path) -> Result<(), EngineError> {
    match fs::remove_file(folder.join(DOCUMENT)) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => Err(EngineError::failed("cannot remove the list of absent files")(error)),
        _ => sync_folder(folder),
    }
}

/// Lets RocksDB open and run without all its files.
pub(super) fn tolerate_absence(options: &mut Options) {
    options.set_paranoid_checks(false);
    options.set_skip_stats_update_on_db_open(true);
    options.set_disable_auto_compactions(true);
}

/// Wants the files that any read of a key looks into: level 0 of the meta family. Reads would name them only one by one.
pub(super) fn want_newest_keys(attachment: &Attachment, db: &DB) -> Result<(), EngineError> {
    let files = db.live_files().map_err(EngineError::failed("cannot list the files of a tablet"))?;
    for file in files.iter().filter(|file| file.level == 0 && file.column_family_name == TabletFamily::Meta.name()) {
        attachment.want(file.name.trim_start_matches('/'));
    }
    Ok(())
}

/// The error of a read that met an absent file; none for any other failure.
pub(super) fn absence(attachment: &Attachment, error: &rocksdb::Error) -> Option<EngineError> {
    // "IO error: No such file or directory: While open a file for random read: /…/000123.sst: No such file or directory"
    let message: &str = error.as_ref();
    if error.kind() != ErrorKind::IOError || !message.contains("No such file or directory") {
        return None;
    }
    let (name, _) = message.rsplit_once('/')?.1.split_once(':')?;
    attachment.want(name)
}

impl RocksTablet {
    pub(super) fn supply_file(&self, name: &str, supply: Supply) -> Result<(), EngineError> {
        let Some(attachment) = self.attachment().filter(|attachment| attachment.is_absent(name)) else { return Ok(()) };
        let part = self.path.join(format!("{name}.part"));
        match supply {
            Supply::Part(offset, bytes) => {
                let file = OpenOptions::new().create(true).write(true).truncate(false).open(part);
                file.and_then(|file| file.write_all_at(&bytes, offset)).map_err(EngineError::failed("cannot write a fetched file"))
            }
            Supply::Finish => {
                let placed = File::open(&part).and_then(|file| file.sync_all()).and_then(|()| fs::rename(&part, self.path.join(name)));
                placed.map_err(EngineError::failed("cannot place a fetched file"))?;
                sync_folder(&self.path)?;
                attachment.arrived(name, || self.resume_compactions())
            }
        }
    }

    pub(super) fn resume_compactions(&self) -> Result<(), EngineError> {
        forget(&self.path)?;
        let resume = |family| {
            // The files that piled up meanwhile must not stall writes.
            let piled = self.db.property_int_value_cf(self.family(family), "rocksdb.num-files-at-level0")?.unwrap_or(0);
            let [slow, stop] = STALL_FILES.map(|files| (piled + files).to_string());
            let options =
                [("level0_slowdown_writes_trigger", &*slow), ("level0_stop_writes_trigger", &*stop), ("disable_auto_compactions", "false")];
            self.db.set_options_cf(self.family(family), &options)
        };
        TabletFamily::ALL.into_iter().try_for_each(resume).map_err(EngineError::failed("cannot resume compactions"))
    }
}

#[cfg(test)]
mod tests;
