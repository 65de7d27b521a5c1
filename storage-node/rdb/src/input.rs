//! The bytes of an RDB file, counted and summed up on their way.

use bytes::Bytes;
use crc::{Digest, Table};
use std::io::Read;
use strata_kv::format::rdb::{CHECKSUM, Head, Source};

/// The most bytes that are read before it is seen whether they are there.
const PIECE_BYTES: u64 = 64 << 10;

pub(super) struct Input<R> {
    reader: R,
    offset: u64,
    digest: Digest<'static, u64, Table<16>>,
}

impl<R: Read> Input<R> {
    pub(super) fn new(reader: R) -> Input<R> {
        Input { reader, offset: 0, digest: CHECKSUM.digest() }
    }

    /// How many bytes were read.
    pub(super) fn offset(&self) -> u64 {
        self.offset
    }

    pub(super) fn rest(&mut self) -> &mut R {
        &mut self.reader
    }

    pub(super) fn skip_lengths(&mut self, count: u32) -> Result<(), String> {
        (0..count).try_for_each(|_| self.length().map(drop))
    }

    pub(super) fn skip_string(&mut self) -> Result<(), String> {
        match self.head()? {
            Head::Plain(length) | Head::Integer(length) => self.skip(length),
            Head::Compressed => {
                let (compressed, _) = (self.length()?, self.length()?);
                self.skip(compressed)
            }
        }
    }

    pub(super) fn skip(&mut self, mut length: u64) -> Result<(), String> {
        while length > 0 {
            let piece = length.min(PIECE_BYTES);
            self.take(piece)?;
            length -= piece;
        }
        Ok(())
    }

    /// After the last item: the checksum, which is 0 where Redis was told to write none.
    pub(super) fn end(&mut self) -> Result<(), String> {
        let sum = self.digest.clone().finalize();
        if [sum, 0].contains(&self.number()?) {
            Ok(())
        } else {
            Err("the checksum of the file is wrong: it is damaged; copy it again".to_owned())
        }
    }
}

impl<R: Read> Source for Input<R> {
    fn fill(&mut self, buffer: &mut [u8]) -> Result<(), String> {
        self.reader.read_exact(buffer).map_err(|error| ended(&error))?;
        self.digest.update(buffer);
        self.offset += buffer.len() as u64;
        Ok(())
    }

    fn take(&mut self, length: u64) -> Result<Bytes, String> {
        let mut bytes = Vec::with_capacity(length.min(PIECE_BYTES) as usize);
        let read = (&mut self.reader).take(length).read_to_end(&mut bytes).map_err(|error| ended(&error))?;
        self.offset += read as u64;
        if read as u64 != length {
            return Err("the file ends early: copy it again".to_owned());
        }
        self.digest.update(&bytes);
        Ok(Bytes::from(bytes))
    }
}

fn ended(error: &std::io::Error) -> String {
    if error.kind() == std::io::ErrorKind::UnexpectedEof {
        "the file ends early: copy it again".to_owned()
    } else {
        format!("cannot read: {error}")
    }
}
