//! The pieces of a large collection, in a temporary file, until its last one has come.

use std::{
    fs::File,
    io::{self, BufReader, Read as _, Seek as _, Write as _},
    path::Path,
};
use strata_kv::format::rdb::{Outline, Value, dump};

/// Each piece is its length, and what DUMP would return for it. The file has no name, so nothing is left of it.
pub struct Spool {
    file: File,
    pieces: u64,
    outline: Option<Outline>,
}

impl Spool {
    /// An empty one in a folder, by default the system's.
    pub fn create(folder: Option<&Path>) -> io::Result<Spool> {
        folder.map(std::fs::create_dir_all).transpose()?;
        Ok(Spool { file: folder.map_or_else(tempfile::tempfile, tempfile::tempfile_in)?, pieces: 0, outline: None })
    }

    pub fn add(&mut self, piece: &Value) -> io::Result<()> {
        let payload = dump(piece);
        self.count(piece);
        self.pieces += 1;
        self.file.write_all(&(payload.len() as u64).to_le_bytes())?;
        self.file.write_all(&payload)
    }

    fn count(&mut self, piece: &Value) -> Outline {
        match &mut self.outline {
            Some(outline) => {
                outline.add(piece);
                *outline
            }
            None => *self.outline.insert(Outline::of(piece)),
        }
    }

    /// The outline of the whole value, and all its pieces.
    pub fn end_with(mut self, last: Value) -> io::Result<(Outline, impl Iterator<Item = io::Result<Value>>)> {
        let outline = self.count(&last);
        self.file.rewind()?;
        let mut input = BufReader::new(self.file);
        let read = move |_| {
            let (mut length, mut payload) = ([0; 8], Vec::new());
            input.read_exact(&mut length)?;
            input.by_ref().take(u64::from_le_bytes(length)).read_to_end(&mut payload)?;
            strata_rdb::read_payload(&payload).map_err(io::Error::other)?.ok_or_else(|| io::Error::other("a temporary file is damaged"))
        };
        Ok((outline, (0..self.pieces).map(read).chain([Ok(last)])))
    }
}
