//! A file system that syncs every write to raft-engine's files of rewritten entries.
//!
//! A purge writes several batches to these files before it syncs, and recovery verifies the entries of the last batch only. After a power loss, a
//! torn earlier batch would replace the intact entries that it was copied from.

use raft_engine::env::{FileSystem, Handle, Permission, WriteExt};
use std::{
    io::{Result, Seek, SeekFrom, Write},
    path::Path,
    sync::Arc,
};

/// Wraps another file system. Files of appended entries behave as they do there.
pub(super) struct SyncedRewrites<F>(pub(super) F);

/// An open file of the wrapped file system.
pub(super) struct LogFile<H> {
    handle: Arc<H>,
    is_rewrite: bool,
}

impl<H> LogFile<H> {
    fn new(handle: H, path: &Path) -> LogFile<H> {
        LogFile { handle: Arc::new(handle), is_rewrite: path.extension().is_some_and(|extension| extension == "rewrite") }
    }
}

impl<H: Handle> Handle for LogFile<H> {
    fn truncate(&self, offset: usize) -> Result<()> {
        self.handle.truncate(offset)
    }

    fn file_size(&self) -> Result<usize> {
        self.handle.file_size()
    }

    fn sync(&self) -> Result<()> {
        self.handle.sync()
    }
}

/// A writer of the wrapped file system, with its file.
pub(super) struct LogWriter<F: FileSystem> {
    writer: F::Writer,
    file: Arc<LogFile<F::Handle>>,
}

impl<F: FileSystem> Write for LogWriter<F> {
    /// Panics if the sync fails, as raft-engine does: the store catches that and refuses every later write.
    fn write(&mut self, bytes: &[u8]) -> Result<usize> {
        let written = self.writer.write(bytes)?;
        if self.file.is_rewrite {
            self.file.sync().expect("the disk syncs rewritten entries");
        }
        Ok(written)
    }

    fn flush(&mut self) -> Result<()> {
        self.writer.flush()
    }
}

impl<F: FileSystem> Seek for LogWriter<F> {
    fn seek(&mut self, to: SeekFrom) -> Result<u64> {
        self.writer.seek(to)
    }
}

impl<F: FileSystem> WriteExt for LogWriter<F> {
    fn truncate(&mut self, offset: usize) -> Result<()> {
        self.writer.truncate(offset)
    }

    fn allocate(&mut self, offset: usize, size: usize) -> Result<()> {
        self.writer.allocate(offset, size)
    }
}

impl<F: FileSystem> FileSystem for SyncedRewrites<F> {
    type Handle = LogFile<F::Handle>;
    type Reader = F::Reader;
    type Writer = LogWriter<F>;

    fn create<P: AsRef<Path>>(&self, path: P) -> Result<Self::Handle> {
        Ok(LogFile::new(self.0.create(&path)?, path.as_ref()))
    }

    fn open<P: AsRef<Path>>(&self, path: P, permission: Permission) -> Result<Self::Handle> {
        Ok(LogFile::new(self.0.open(&path, permission)?, path.as_ref()))
    }

    fn delete<P: AsRef<Path>>(&self, path: P) -> Result<()> {
        self.0.delete(path)
    }

    fn rename<P: AsRef<Path>>(&self, from: P, to: P) -> Result<()> {
        self.0.rename(from, to)
    }

    fn new_reader(&self, file: Arc<Self::Handle>) -> Result<Self::Reader> {
        self.0.new_reader(Arc::clone(&file.handle))
    }

    fn new_writer(&self, file: Arc<Self::Handle>) -> Result<Self::Writer> {
        Ok(LogWriter { writer: self.0.new_writer(Arc::clone(&file.handle))?, file })
    }
}
