//! Files of rows: what is in them, and which were read.

use crate::{
    LoadError,
    folder::Part,
    json::Lines,
    parquet,
    rdb::{self, Rows},
    row::{InputError, Row},
};
use sha2::{Digest as _, Sha256};
use std::{
    collections::BTreeMap,
    fs::File,
    io::{self, BufRead, BufReader, Read},
    path::Path,
};

/// What is read of a file at once, in bytes.
const READ_BYTES: usize = 1 << 20;

/// What stands for standard input.
const STANDARD_INPUT: &str = "-";

/// What gzip's files begin with.
const GZIP: &[u8] = &[0x1f, 0x8b];

/// How files are read, and what was seen in all of them.
pub struct Inputs {
    /// How RDB files are read.
    pub rdb: rdb::Options,
    /// How Parquet files are read.
    pub columns: parquet::Columns,
    /// When the build began, in milliseconds since the Unix epoch.
    pub now_ms: u64,
    /// Of the bytes of all files.
    pub digest: Sha256,
    /// What was passed over in RDB files.
    pub skipped: BTreeMap<&'static str, u64>,
}

impl Inputs {
    /// Hands all rows of a file to `take`, in their order.
    pub fn read(&mut self, part: &Part, take: &mut dyn FnMut(Row) -> Result<(), LoadError>) -> Result<(), LoadError> {
        let path = &part.path;
        let name = path.display().to_string();
        let mut input = BufReader::with_capacity(READ_BYTES, Summed::open(part, &mut self.digest)?);
        let failed = |message: String| LoadError::File { file: name.clone(), message };
        let begin = input.fill_buf().map_err(|error| failed(format!("cannot read: {error}")))?;
        if begin.starts_with(GZIP) {
            return Err(failed(format!(
                "it is compressed: decompress it on the way, as in `gunzip --stdout {name} | strata-load build … -`"
            )));
        }
        if begin.starts_with(parquet::MAGIC) {
            if !path.is_file() {
                return Err(failed("Parquet cannot be read from a pipe, since its schema is at the end: name the file".to_owned()));
            }
            let file = io::copy(&mut input, &mut io::sink()).and_then(|_| File::open(path)).map_err(|error| cannot_read(path, &error))?;
            let mut rows = parquet::Rows::open(file, &part.partitions, &self.columns, self.now_ms).map_err(failed)?;
            return rows.try_for_each(|row| take(row.map_err(failed)?));
        }
        if self.columns != parquet::Columns::default() {
            return Err(failed("it is not a Parquet file: leave out --key-prefix and the flags that name columns".to_owned()));
        }
        let mistake = |error: InputError| LoadError::Input { file: name.clone(), error };
        if strata_rdb::is_rdb(begin) {
            let mut rows = Rows::new(input, self.rdb);
            rows.by_ref().try_for_each(|row| take(row.map_err(mistake)?))?;
            rows.skipped().iter().for_each(|(what, count)| *self.skipped.entry(what).or_default() += count);
            return Ok(());
        }
        Lines::new(input, self.now_ms).try_for_each(|row| take(row.map_err(mistake)?))
    }

    /// Reads a file for its digest alone.
    pub fn sum(&mut self, part: &Part) -> Result<(), LoadError> {
        let mut input = Summed::open(part, &mut self.digest)?;
        io::copy(&mut input, &mut io::sink()).map(drop).map_err(|error| cannot_read(&part.path, &error))
    }
}

fn open(path: &Path) -> Result<Box<dyn Read>, LoadError> {
    if path == Path::new(STANDARD_INPUT) {
        return Ok(Box::new(io::stdin().lock()));
    }
    Ok(Box::new(File::open(path).map_err(|error| cannot_read(path, &error))?))
}

fn cannot_read(path: &Path, error: &io::Error) -> LoadError {
    LoadError::File { file: path.display().to_string(), message: format!("cannot read: {error}") }
}

/// Adds what is read to a digest.
struct Summed<'a> {
    input: Box<dyn Read>,
    digest: &'a mut Sha256,
}

impl<'a> Summed<'a> {
    fn open(part: &Part, digest: &'a mut Sha256) -> Result<Summed<'a>, LoadError> {
        part.partitions.iter().for_each(|partition| digest.update(format!("{partition:?}")));
        Ok(Summed { input: open(&part.path)?, digest })
    }
}

impl Read for Summed<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let length = self.input.read(buffer)?;
        self.digest.update(&buffer[..length]);
        Ok(length)
    }
}
