//! What a tablet lacks that was opened before all its files had arrived.
//!
//! A read that needs an absent file fails with [`EngineError::Absent`], and the file is noted here as wanted. So readers on any thread need no
//! channel to whoever fetches: they only try again.

use crate::EngineError;
use std::{
    collections::BTreeSet,
    sync::{
        Mutex, MutexGuard, PoisonError,
        atomic::{AtomicBool, Ordering},
    },
};
use strata_archive::format::documents::{AttachmentDocument, FileDocument, ParentReference};

/// The absent files of a tablet.
#[derive(Debug)]
pub struct Attachment {
    /// Its files are in the order in which they are fetched unless somebody wants one.
    document: AttachmentDocument,
    state: Mutex<State>,
    /// Every read looks at it, so it is outside the lock.
    is_complete: AtomicBool,
}

/// Files are named by their positions in the document.
#[derive(Clone, Debug)]
struct State {
    absent: BTreeSet<usize>,
    /// Absent files that a read has met, oldest first.
    wanted: Vec<usize>,
}

impl Attachment {
    /// The files of `document` for which `is_absent` holds.
    pub(super) fn new(mut document: AttachmentDocument, is_absent: impl Fn(&str) -> bool) -> Attachment {
        // Every read needs table files, and it looks into the newest ones first. Names are numbers that count up.
        document.files.sort_by_cached_key(|file| std::cmp::Reverse((file.name.ends_with(".sst"), file.name.len(), file.name.clone())));
        let absent: BTreeSet<usize> = (0..document.files.len()).filter(|at| is_absent(&document.files[*at].name)).collect();
        Attachment { document, is_complete: absent.is_empty().into(), state: Mutex::new(State { absent, wanted: Vec::new() }) }
    }

    /// Where the files lie.
    pub fn source(&self) -> &ParentReference {
        &self.document.source
    }

    /// The size of the files that the tablet was opened without, in bytes.
    pub fn total_bytes(&self) -> u64 {
        self.files().iter().map(|file| file.size).sum()
    }

    /// The size of those that are still absent, in bytes.
    pub fn absent_bytes(&self) -> u64 {
        self.lock().absent.iter().map(|at| self.files()[*at].size).sum()
    }

    /// The names of the absent files that reads are waiting for.
    pub fn wanted(&self) -> Vec<String> {
        self.lock().wanted.iter().map(|at| self.files()[*at].name.clone()).collect()
    }

    /// Of the eligible files, the one that reads have been waiting for longest.
    pub fn next_wanted(&self, is_eligible: impl Fn(&FileDocument) -> bool) -> Option<&FileDocument> {
        self.lock().wanted.iter().map(|at| &self.files()[*at]).find(|file| is_eligible(file))
    }

    /// Of the eligible absent files, the one that reads are most likely to need.
    pub fn next_absent(&self, is_eligible: impl Fn(&FileDocument) -> bool) -> Option<&FileDocument> {
        self.lock().absent.iter().map(|at| &self.files()[*at]).find(|file| is_eligible(file))
    }

    pub(super) fn files(&self) -> &[FileDocument] {
        &self.document.files
    }

    pub(super) fn is_complete(&self) -> bool {
        self.is_complete.load(Ordering::Acquire)
    }

    pub(super) fn is_absent(&self, name: &str) -> bool {
        self.position(name).is_some_and(|at| self.lock().absent.contains(&at))
    }

    /// A read did not find this file, which may have arrived since. Its error; none if the file was never absent.
    pub(super) fn want(&self, name: &str) -> Option<EngineError> {
        let (at, mut state) = (self.position(name)?, self.lock());
        if state.absent.contains(&at) && !state.wanted.contains(&at) {
            state.wanted.push(at);
        }
        Some(EngineError::Absent { file: name.to_owned() })
    }

    /// Fails while any file is absent.
    pub(super) fn require_all(&self) -> Result<(), EngineError> {
        self.next_absent(|_| true).map_or(Ok(()), |file| Err(EngineError::Absent { file: file.name.clone() }))
    }

    /// A file is in its place. The last one counts only once `complete` has succeeded. Files arrive on one thread.
    pub(super) fn arrived(&self, name: &str, complete: impl FnOnce() -> Result<(), EngineError>) -> Result<(), EngineError> {
        let Some(at) = self.position(name) else { return Ok(()) };
        if self.lock().absent.iter().eq([&at]) {
            complete()?;
        }
        let mut state = self.lock();
        state.absent.remove(&at);
        state.wanted.retain(|wanted| *wanted != at);
        self.is_complete.store(state.absent.is_empty(), Ordering::Release);
        Ok(())
    }

    /// What a copy of the tablet's folder lacks.
    pub(super) fn fork(&self) -> Attachment {
        Attachment::new(self.document.clone(), |name| self.is_absent(name))
    }

    fn position(&self, name: &str) -> Option<usize> {
        self.files().iter().position(|file| file.name == name)
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// A step of bringing an absent file into its tablet.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Supply {
    /// Write these bytes at this offset; parts come in any order.
    Part(u64, bytes::Bytes),
    /// All parts are written and match the checksum: make the file durable and visible.
    Finish,
}
