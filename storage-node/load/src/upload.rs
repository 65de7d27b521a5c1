//! Writes an object of unknown size, in parts.

use crate::store::Store;
use std::io::{self, Write};
use strata_archive::store::{ErrorClass, ObjectError, Part, Request, Response};

/// The size of the first parts, in bytes.
const PART_BYTES: usize = 8 << 20;

/// Parts grow by that much after so many, so that the 10,000 parts which S3 allows hold about 4 TB.
const PARTS_PER_SIZE: usize = 100;

/// An object that exists only after [`Upload::finish`]. Each write may block, so it is for threads outside the runtime.
pub struct Upload {
    store: Store,
    key: String,
    buffer: Vec<u8>,
    /// The store's name for it, from the first part until the end.
    id: Option<String>,
    parts: Vec<Part>,
    size: u64,
}

impl Upload {
    pub fn new(store: &Store, key: String) -> Upload {
        Upload { store: store.clone(), key, buffer: Vec::new(), id: None, parts: Vec::new(), size: 0 }
    }

    /// The number of bytes that were written.
    pub fn size(&self) -> u64 {
        self.size
    }

    pub fn finish(mut self) -> Result<(), ObjectError> {
        let key = self.key.clone();
        let Some(upload) = self.id.clone() else { return self.store.wait(Request::put(key, std::mem::take(&mut self.buffer))).map(drop) };
        if !self.buffer.is_empty() {
            self.put_part()?;
        }
        // A repeated request finds no upload if the first one has finished it.
        if let Err(error) = self.store.wait(Request::FinishUpload { key: key.clone(), upload, parts: std::mem::take(&mut self.parts) })
            && !(error.is_not_found() && self.store.wait(Request::Head { key }) == Ok(Response::Size { size: self.size }))
        {
            return Err(error);
        }
        self.id = None;
        Ok(())
    }

    fn part_bytes(&self) -> usize {
        PART_BYTES * (1 + self.parts.len() / PARTS_PER_SIZE)
    }

    fn put_part(&mut self) -> Result<(), ObjectError> {
        let unexpected = || ObjectError::new(ErrorClass::Internal, format!("{}: not an answer to an upload", self.key));
        let id = match &self.id {
            Some(id) => id,
            None => match self.store.wait(Request::BeginUpload { key: self.key.clone() })? {
                Response::UploadBegun { upload } => self.id.insert(upload),
                _ => return Err(unexpected()),
            },
        };
        let request = Request::put_part(&self.key, id, self.parts.len() as u32 + 1, std::mem::take(&mut self.buffer).into());
        let Response::PartPut { part } = self.store.wait(request)? else { return Err(unexpected()) };
        self.parts.push(part);
        Ok(())
    }
}

impl Write for Upload {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        if self.buffer.len() == self.part_bytes() {
            self.put_part().map_err(io::Error::other)?;
        }
        let taken = bytes.len().min(self.part_bytes() - self.buffer.len());
        self.buffer.extend_from_slice(&bytes[..taken]);
        self.size += taken as u64;
        Ok(taken)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

impl Drop for Upload {
    fn drop(&mut self) {
        if let Some(upload) = self.id.take() {
            // Parts that stay only take space, and the next attempt removes them.
            let _ = self.store.runtime.block_on(self.store.ask_once(Request::AbortUpload { key: self.key.clone(), upload }));
        }
    }
}
