//! Hands each file to the reader of its format, and notes what was read.

mod options;

pub use options::InputOptions;

use crate::{
    LoadError,
    bucket::{self, Bucket},
    csv::{self, CsvOptions},
    doubts::Doubts,
    encoding,
    expiry::USUAL_TTL_MILLIS_MAX,
    folder,
    format::{self, Compression, Format, HEAD_BYTES},
    json, parquet,
    part::Part,
    peek::{head, peek},
    rdb,
    row::{InputError, Row},
    table::{Table, TableOptions},
};
use sha2::{Digest as _, Sha256};
use std::{
    collections::BTreeMap,
    fs::{self, File},
    io::{self, BufRead, BufReader, Read, Seek as _, SeekFrom, Write as _},
    path::{Path, PathBuf},
};

/// What is read of a file at once, in bytes.
const READ_BYTES: usize = 1 << 20;

/// What takes the rows.
pub type Take<'a> = dyn FnMut(Row) -> Result<(), LoadError> + 'a;

/// A file or a folder that the command line names.
pub struct Input {
    pub name: String,
    pub parts: Vec<Part>,
}

impl Input {
    /// Lists the files that a name stands for. `bucket_of` opens a bucket by its name.
    pub fn list(path: &Path, bucket_of: impl Fn(&str) -> Result<Bucket, LoadError>) -> Result<Input, LoadError> {
        let name = path.display().to_string();
        let parts = match bucket::address(&name)? {
            Some((bucket, key)) => bucket_of(bucket)?.parts(key)?,
            None => folder::parts(path)?,
        };
        Ok(Input { name, parts })
    }
}

/// How files are read, and what was seen in all of them.
pub struct Inputs<'a> {
    /// How RDB files are read.
    pub rdb: rdb::Options,
    /// How all other files are read.
    pub table: &'a TableOptions,
    /// How text is read.
    pub csv: &'a CsvOptions,
    /// When the build began, in milliseconds since the Unix epoch.
    pub now_ms: u64,
    /// Where a Parquet stream is kept while it is read: its schema is at its end.
    pub spool: PathBuf,
    /// Of the bytes of all files, as they are stored.
    pub digest: Sha256,
    /// How much of what was passed over.
    pub left_out: BTreeMap<String, u64>,
    /// What was loaded, but may be a mistake.
    pub doubts: Doubts,
}

impl Inputs<'_> {
    /// Hands all rows of an input to `take`, in their order.
    pub fn read(&mut self, input: &Input, take: &mut Take<'_>) -> Result<(), LoadError> {
        let mut seen = json::Seen::default();
        input.parts.iter().try_for_each(|part| self.read_one(part, &mut seen, take))?;
        seen.finish(&self.table.columns).map_err(|message| LoadError::File { file: input.name.clone(), message })
    }

    /// Likewise for one file. `seen` is that of its input, which the caller must finish.
    pub fn read_one(&mut self, part: &Part, seen: &mut json::Seen, take: &mut Take<'_>) -> Result<(), LoadError> {
        if let Some(groups) = &part.row_groups {
            return self.with_doubts(Format::Parquet, take, |inputs, take| inputs.read_row_groups(part, groups, take));
        }
        let mut digest = std::mem::take(&mut self.digest);
        let mut stored = Summed::open(part, &mut digest)?;
        self.read_part(part, &mut stored, seen, take)?;
        io::copy(&mut stored, &mut io::sink()).map_err(|error| cannot_read(part, &error))?;
        drop(stored);
        self.digest = digest;
        Ok(())
    }

    /// Of an object, only the pages of these groups and the footer are fetched, into a sparse file.
    fn read_row_groups(&self, part: &Part, groups: &parquet::RowGroups, take: &mut Take<'_>) -> Result<(), LoadError> {
        let table = Table { options: self.table, partitions: &part.partitions, now_ms: self.now_ms };
        if let Some(path) = part.regular_file() {
            return read_parquet(part, path, table, take);
        }
        let mut file = File::create(&self.spool)?;
        for range in [&groups.pages, &groups.footer] {
            file.seek(SeekFrom::Start(range.start))?;
            let input = part.open_range(range.clone()).map_err(|error| cannot_read(part, &error))?;
            spool(part, BufReader::with_capacity(READ_BYTES, input), &file)?;
        }
        read_parquet(part, &self.spool, table, take)?;
        Ok(fs::remove_file(&self.spool)?)
    }

    /// Reads an input for its digest alone.
    pub fn sum(&mut self, input: &Input) -> Result<(), LoadError> {
        input.parts.iter().try_for_each(|part| {
            io::copy(&mut Summed::open(part, &mut self.digest)?, &mut io::sink()).map(drop).map_err(|error| cannot_read(part, &error))
        })
    }

    fn read_part(&mut self, part: &Part, stored: &mut dyn Read, seen: &mut json::Seen, take: &mut Take<'_>) -> Result<(), LoadError> {
        let (input, compression) = decompressed(stored).map_err(|error| cannot_read(part, &error))?;
        let input = peek(input, HEAD_BYTES).map_err(|error| cannot_read(part, &error))?;
        let format = format::format(head(&input)).map_err(|message| failed(part, message))?;
        self.with_doubts(format, take, |inputs, take| inputs.read_rows(part, input, (format, compression), seen, take))
    }

    /// Counts the doubtful rows among those that `read` hands on.
    fn with_doubts(
        &mut self,
        format: Format,
        take: &mut Take<'_>,
        read: impl FnOnce(&mut Self, &mut Take<'_>) -> Result<(), LoadError>,
    ) -> Result<(), LoadError> {
        let may_lack_unit = !matches!(format, Format::Rdb) && self.table.time_unit.is_none();
        let (far_ms, mut lasting_keys) = (self.now_ms + USUAL_TTL_MILLIS_MAX as u64, 0);
        read(self, &mut |row| {
            lasting_keys += u64::from(may_lack_unit && row.expire_ms > Some(far_ms));
            take(row)
        })?;
        self.doubts.lasting_keys += lasting_keys;
        Ok(())
    }

    fn read_rows(
        &mut self,
        part: &Part,
        input: impl BufRead,
        (format, compression): (Format, Option<Compression>),
        seen: &mut json::Seen,
        take: &mut Take<'_>,
    ) -> Result<(), LoadError> {
        let table = Table { options: self.table, partitions: &part.partitions, now_ms: self.now_ms };
        match format {
            Format::Parquet => match part.regular_file().filter(|_| compression.is_none()) {
                Some(path) => read_parquet(part, path, table, take),
                None => {
                    spool(part, input, &File::create(&self.spool)?)?;
                    read_parquet(part, &self.spool, table, take)?;
                    Ok(fs::remove_file(&self.spool)?)
                }
            },
            Format::Rdb if self.table.columns.has_flags() => Err(failed(
                part,
                "it is an RDB file, which has no columns: leave out --key-prefix and the flags that name columns".to_owned(),
            )),
            Format::Rdb => {
                let mut rows = rdb::Rows::new(input, self.rdb);
                take_all(part, &mut rows, take)?;
                rows.skipped().iter().for_each(|(what, count)| self.leave_out(&format!("not supported: {what}"), *count));
                Ok(())
            }
            Format::Text => {
                let text = encoding::decoded(input, self.csv.encoding).and_then(|text| peek(text, HEAD_BYTES));
                let text = text.map_err(|error| cannot_read(part, &error))?;
                if format::is_json(&part.to_string(), head(&text)) {
                    return take_all(part, json::Rows::new(text, table, seen), take);
                }
                self.read_csv(part, text, table, take)
            }
        }
    }

    fn read_csv(&mut self, part: &Part, text: impl BufRead, table: Table<'_>, take: &mut Take<'_>) -> Result<(), LoadError> {
        let Some(mut rows) = csv::Rows::open(text, table, self.csv).map_err(|error| mistake(part, error))? else { return Ok(()) };
        take_all(part, &mut rows, take)?;
        let csv::LeftOut { title_lines, headers, has_index } = rows.left_out();
        self.leave_out("lines above the header", title_lines);
        self.leave_out("rows that repeat the header", headers);
        self.leave_out("first columns without a name", has_index.into());
        self.doubts.add(rows.doubts());
        Ok(())
    }

    fn leave_out(&mut self, what: &str, count: u64) {
        *self.left_out.entry(what.to_owned()).or_default() += count;
    }
}

/// Both decoders go on after the end of a member or a frame, and fail where the last one is cut short.
fn decompressed<'a>(stored: &'a mut dyn Read) -> io::Result<(Box<dyn BufRead + 'a>, Option<Compression>)> {
    let stored = peek(BufReader::with_capacity(READ_BYTES, stored), HEAD_BYTES)?;
    let compression = format::compression(head(&stored));
    let decoder: Box<dyn Read + 'a> = match compression {
        None => return Ok((Box::new(stored), None)),
        Some(Compression::Gzip) => Box::new(flate2::bufread::MultiGzDecoder::new(stored)),
        Some(Compression::Zstd) => Box::new(zstd::Decoder::with_buffer(stored)?),
    };
    Ok((Box::new(BufReader::with_capacity(READ_BYTES, Decompressing(decoder))), compression))
}

/// Gives a remedy to the errors of a decoder.
struct Decompressing<R>(R);

impl<R: Read> Read for Decompressing<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        self.0.read(buffer).map_err(|error| match error.get_ref().is_some_and(|inner| inner.is::<Unreadable>()) {
            true => error,
            false => io::Error::other(format!("it cannot be decompressed ({error}): copy it again, or compress it with default settings")),
        })
    }
}

/// An error of the stored bytes, which passes through a decoder unchanged.
#[derive(Debug, thiserror::Error)]
#[error(transparent)]
struct Unreadable(io::Error);

fn spool(part: &Part, mut input: impl BufRead, mut file: &File) -> Result<(), LoadError> {
    loop {
        let bytes = input.fill_buf().map_err(|error| cannot_read(part, &error))?;
        let length = bytes.len();
        if length == 0 {
            return Ok(());
        }
        file.write_all(bytes)?;
        input.consume(length);
    }
}

fn read_parquet(part: &Part, path: &Path, table: Table<'_>, take: &mut Take<'_>) -> Result<(), LoadError> {
    let file = File::open(path).map_err(|error| cannot_read(part, &error))?;
    let mut rows = parquet::Rows::open_groups(file, table, part.row_groups.as_ref()).map_err(|message| failed(part, message))?;
    rows.try_for_each(|row| take(row.map_err(|message| failed(part, message))?))
}

fn take_all(part: &Part, mut rows: impl Iterator<Item = Result<Row, InputError>>, take: &mut Take<'_>) -> Result<(), LoadError> {
    rows.try_for_each(|row| take(row.map_err(|error| mistake(part, error))?))
}

fn mistake(part: &Part, error: InputError) -> LoadError {
    LoadError::Input { file: part.to_string(), error }
}

pub fn failed(part: &Part, message: String) -> LoadError {
    LoadError::File { file: part.to_string(), message }
}

fn cannot_read(part: &Part, error: &io::Error) -> LoadError {
    failed(part, format!("cannot read: {error}"))
}

/// Adds what is read to a digest.
struct Summed<'a> {
    input: Box<dyn Read + 'a>,
    digest: &'a mut Sha256,
}

impl<'a> Summed<'a> {
    fn open(part: &'a Part, digest: &'a mut Sha256) -> Result<Summed<'a>, LoadError> {
        part.partitions.iter().for_each(|partition| digest.update(format!("{partition:?}")));
        Ok(Summed { input: part.open().map_err(|error| cannot_read(part, &error))?, digest })
    }
}

impl Read for Summed<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let length = self.input.read(buffer).map_err(|error| io::Error::new(error.kind(), Unreadable(error)))?;
        self.digest.update(&buffer[..length]);
        Ok(length)
    }
}

#[cfg(test)]
mod tests;
