//! The file system below raft-engine. It keeps the durable mark, and syncs every write to the files of rewritten entries.
//!
//! A purge writes several batches to these files before it syncs, and recovery verifies the entries of the last batch only. After a power loss, a
//! torn earlier batch would replace the intact entries that it was copied from.

use super::{
    format::{FileId, Queue},
    mark::Marker,
};
use raft_engine::env::{FileSystem, Handle, Permission, WriteExt};
use std::{
    fs::File,
    io::{Result, Seek, SeekFrom, Write},
    path::Path,
    sync::{
        Arc, OnceLock,
        atomic::{AtomicUsize, Ordering},
    },
};

/// Wraps another file system.
pub(super) struct LogFileSystem<F> {
    pub(super) disk: F,
    /// Set once raft-engine has opened the log.
    pub(super) marker: Arc<OnceLock<Marker>>,
}

impl<F: FileSystem> LogFileSystem<F> {
    fn wrap(&self, handle: F::Handle, path: &Path) -> LogFile<F::Handle> {
        LogFile { handle: Arc::new(handle), id: FileId::of(path), written: AtomicUsize::new(0), marker: self.marker.clone() }
    }

    fn release(&self, path: &Path) -> Result<()> {
        self.marker.get().zip(FileId::of(path)).map_or(Ok(()), |(marker, id)| marker.release(id))
    }
}

/// A file's name must be durable before the mark has it. raft-engine syncs the folder only after the file.
fn sync_name(path: &Path) -> Result<()> {
    File::open(path.with_file_name("."))?.sync_all()
}

/// An open file of the wrapped file system.
pub(super) struct LogFile<H> {
    handle: Arc<H>,
    /// None for a file that only waits to be reused.
    id: Option<FileId>,
    /// Where the last write ended.
    written: AtomicUsize,
    marker: Arc<OnceLock<Marker>>,
}

impl<H: Handle> Handle for LogFile<H> {
    fn truncate(&self, offset: usize) -> Result<()> {
        self.handle.truncate(offset)
    }

    fn file_size(&self) -> Result<usize> {
        self.handle.file_size()
    }

    fn sync(&self) -> Result<()> {
        let written = self.written.load(Ordering::SeqCst);
        self.handle.sync()?;
        self.marker.get().zip(self.id).map_or(Ok(()), |(marker, id)| marker.advance(id, written))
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
        self.writer.write_all(bytes)?;
        self.file.written.store(self.writer.stream_position()? as usize, Ordering::SeqCst);
        if self.file.id.is_some_and(|id| id.queue == Queue::Rewrite) {
            self.file.sync().expect("the disk syncs rewritten entries");
        }
        Ok(bytes.len())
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

impl<F: FileSystem> FileSystem for LogFileSystem<F> {
    type Handle = LogFile<F::Handle>;
    type Reader = F::Reader;
    type Writer = LogWriter<F>;

    fn create<P: AsRef<Path>>(&self, path: P) -> Result<Self::Handle> {
        let handle = self.disk.create(&path)?;
        sync_name(path.as_ref())?;
        Ok(self.wrap(handle, path.as_ref()))
    }

    fn open<P: AsRef<Path>>(&self, path: P, permission: Permission) -> Result<Self::Handle> {
        Ok(self.wrap(self.disk.open(&path, permission)?, path.as_ref()))
    }

    fn delete<P: AsRef<Path>>(&self, path: P) -> Result<()> {
        self.release(path.as_ref())?;
        self.disk.delete(path)
    }

    fn rename<P: AsRef<Path>>(&self, from: P, to: P) -> Result<()> {
        self.release(from.as_ref())?;
        self.disk.rename(&from, &to)?;
        sync_name(to.as_ref())
    }

    fn new_reader(&self, file: Arc<Self::Handle>) -> Result<Self::Reader> {
        self.disk.new_reader(Arc::clone(&file.handle))
    }

    fn new_writer(&self, file: Arc<Self::Handle>) -> Result<Self::Writer> {
        Ok(LogWriter { writer: self.disk.new_writer(Arc::clone(&file.handle))?, file })
    }
}
