//! What a file is, told by its first bytes. The name counts only between JSON and CSV, where the bytes leave a doubt.

use crate::parquet;

/// How much of a file tells its format, in bytes.
pub const HEAD_BYTES: usize = 4 << 10;

const DECOMPRESS: &str = "decompress it, or use gzip or zstd";
const CONVERT: &str = "write Parquet, JSON lines or CSV";

/// Files that would otherwise be taken for CSV: what they begin with, what they are, and what to do.
const OTHERS: [(&[u8], &str, &str); 11] = [
    (b"PK\x03\x04", "a ZIP archive or a workbook", "unpack it, or save the sheet as CSV"),
    (b"\xd0\xcf\x11\xe0", "an Excel workbook", "save the sheet as CSV"),
    (b"BZh91AY", "compressed with bzip2", DECOMPRESS),
    (b"\xfd7zXZ", "compressed with xz", DECOMPRESS),
    (b"\x04\x22\x4d\x18", "compressed with lz4", DECOMPRESS),
    (b"\xff\x06\0\0sNaPpY", "compressed with snappy", DECOMPRESS),
    (b"ARROW1\0", "an Arrow file", CONVERT),
    (b"Obj\x01", "an Avro file", CONVERT),
    (b"SQLite format 3", "a SQLite database", CONVERT),
    (b"PARE\x15", "encrypted Parquet", "write it without encryption"),
    (b"*2\r\n$6\r\nSELECT", "an append-only file of Redis", "save an RDB file with BGSAVE"),
];

/// How a whole file is compressed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Compression {
    Gzip,
    Zstd,
}

/// What is in a file that is not compressed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Format {
    Parquet,
    Rdb,
    /// JSON or CSV, in any encoding.
    Text,
}

/// The compression of a file that begins with `head`.
pub fn compression(head: &[u8]) -> Option<Compression> {
    match head {
        [0x1f, 0x8b, ..] => Some(Compression::Gzip),
        // pzstd begins with a skippable frame.
        [0x28, 0xb5, 0x2f, 0xfd, ..] | [0x50..=0x5f, 0x2a, 0x4d, 0x18, ..] => Some(Compression::Zstd),
        _ => None,
    }
}

/// The format of a file that begins with `head`, or why it cannot be read.
pub fn format(head: &[u8]) -> Result<Format, String> {
    if let Some((_, what, remedy)) = OTHERS.iter().find(|(magic, ..)| head.starts_with(magic)) {
        return Err(format!("it is {what}: {remedy}"));
    }
    if head.get(257..).is_some_and(|rest| rest.starts_with(b"ustar\0") || rest.starts_with(b"ustar  \0")) {
        return Err("it is a tar archive: unpack it, and name its files".to_owned());
    }
    if compression(head).is_some() {
        return Err("it is compressed twice: decompress it once".to_owned());
    }
    // A header may begin with REDIS_KEY or PAR1, too.
    Ok(match head {
        _ if strata_rdb::is_rdb(head) && head.get(6).is_none_or(u8::is_ascii_digit) => Format::Rdb,
        _ if head.starts_with(parquet::MAGIC) && head.get(4).is_none_or(|next| !next.is_ascii_graphic()) => Format::Parquet,
        _ => Format::Text,
    })
}

/// Whether a text is JSON. A CSV file may begin with a bracket too: `{user}:7` is a key, and `[id]` a column.
pub fn is_json(name: &str, head: &[u8]) -> bool {
    let name = name.to_lowercase();
    let name = [".gz", ".zst", ".zstd"].iter().find_map(|end| name.strip_suffix(end)).unwrap_or(&name);
    let mut marks = head.iter().filter(|byte| !byte.is_ascii_whitespace());
    let begins_so = matches!((marks.next(), marks.next()), (Some(b'{'), Some(b'"' | b'}')) | (Some(b'['), Some(b'{' | b']')));
    begins_so || [".json", ".jsonl", ".ndjson"].iter().any(|end| name.ends_with(end))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_header_is_not_taken_for_another_format() {
        for header in ["REDIS_KEY,VALUE", "VALKEY,x", "PAR1,PAR2", "PARENT,x", "{user}:7,x", "[id],[name]"] {
            assert_eq!((format(header.as_bytes()), is_json("-", header.as_bytes())), (Ok(Format::Text), false), "{header}");
        }
        assert_eq!([format(b"REDIS0011"), format(b"VALKEY080"), format(b"PAR1\x15")], [Format::Rdb, Format::Rdb, Format::Parquet].map(Ok));
        assert!(is_json("rows.csv", b"\n[ {") && is_json("-", b"{ \"key\"") && is_json("ROWS.JSONL.GZ", b"// note"));
    }

    #[test]
    fn other_formats_are_refused_by_name() {
        assert!(format(b"PK\x03\x04").is_err_and(|error| error.contains("save the sheet as CSV")));
        assert!(format(&[&[0; 257][..], b"ustar\0"].concat()).is_err_and(|error| error.contains("tar archive")));
    }
}
