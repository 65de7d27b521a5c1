//! Folders of part files, as Spark, Hive and pyarrow write them.

use crate::{
    LoadError,
    columns::Partition,
    part::{Location, Part},
};
use std::{fs, io, path::Path};

/// How a null is written in the name of a partition's folder.
const NULL: &str = "__HIVE_DEFAULT_PARTITION__";

/// The folders of a table in which a log says which files count; the others hold deleted or uncommitted rows.
pub const TABLE_LOGS: [&str; 3] = ["_delta_log", ".hoodie", "_spark_metadata"];

/// The folder of Iceberg's log, and how the names of its files end.
pub const ICEBERG_LOG: (&str, &str) = ("metadata", ".metadata.json");

/// Why such a table is refused.
pub const IS_TABLE: &str = "it is a Delta, Hudi, Iceberg or streaming table, not all of whose files count: export it as plain Parquet";

/// The file with which an export begins, and the one with which it ends.
pub const EXPORT_MARKS: (&str, &str) = ("_export/plan.json", "_SUCCESS");

/// Why a folder with only the first of them is refused.
pub const IS_UNFINISHED_EXPORT: &str = "it is a part of an export that has not ended: wait for _SUCCESS, or finish it with --resume";

/// What a name in a folder stands for.
pub enum Entry {
    /// A marker or a checksum.
    Hidden,
    /// A file of rows or a folder of them, which may be a partition.
    Rows(Option<Partition>),
}

/// What a name stands for. Names that begin with `_` or `.` are markers and checksums. The error is about the folder that has the name.
pub fn entry(name: &str, is_folder: bool) -> Result<Entry, &'static str> {
    let partition = partition(name).filter(|_| is_folder);
    match name {
        "_temporary" => Err("it contains _temporary, so its job is running or has failed: let the job finish"),
        name if name.starts_with(['_', '.']) && partition.is_none() => Ok(Entry::Hidden),
        _ => Ok(Entry::Rows(partition)),
    }
}

/// The files that a path stands for, those of a folder in the order of their names.
pub fn parts(path: &Path) -> Result<Vec<Part>, LoadError> {
    let mut parts = Vec::new();
    path.canonicalize().iter().flat_map(|path| path.ancestors().skip(1)).try_for_each(refuse_table)?;
    add(path, Vec::new(), &mut parts)?;
    if parts.is_empty() {
        return Err(refused(path, "the folder has no files of rows: name the folder that the job wrote"));
    }
    Ok(parts)
}

fn add(path: &Path, partitions: Vec<Partition>, parts: &mut Vec<Part>) -> Result<(), LoadError> {
    if !path.is_dir() {
        parts.push(Part::new(Location::File(path.to_owned()), partitions));
        return Ok(());
    }
    refuse_table(path)?;
    let names = fs::read_dir(path).and_then(|entries| entries.map(|entry| Ok(entry?.file_name())).collect::<io::Result<Vec<_>>>());
    let mut names = names.map_err(|error| refused(path, &format!("cannot read: {error}")))?;
    names.sort();
    for name in names {
        let child = path.join(&name);
        if let Entry::Rows(partition) = entry(&name.to_string_lossy(), child.is_dir()).map_err(|why| refused(path, why))? {
            add(&child, partitions.iter().cloned().chain(partition).collect(), parts)?;
        }
    }
    Ok(())
}

/// Refuses a folder whose files are not all its rows.
fn refuse_table(folder: &Path) -> Result<(), LoadError> {
    if folder.join(EXPORT_MARKS.0).exists() && !folder.join(EXPORT_MARKS.1).exists() {
        return Err(refused(folder, IS_UNFINISHED_EXPORT));
    }
    let mut metadata = fs::read_dir(folder.join(ICEBERG_LOG.0)).into_iter().flatten().flatten();
    let is_iceberg = metadata.any(|entry| entry.file_name().to_string_lossy().ends_with(ICEBERG_LOG.1));
    if is_iceberg || TABLE_LOGS.iter().any(|log| folder.join(log).exists()) { Err(refused(folder, IS_TABLE)) } else { Ok(()) }
}

fn partition(folder: &str) -> Option<Partition> {
    let (column, value) = folder.split_once('=')?;
    Some(Partition { column: unescape(column), value: (value != NULL).then(|| unescape(value)) })
}

/// Replaces each `%XX` with its byte.
fn unescape(text: &str) -> String {
    let mut pieces = text.split('%');
    let mut bytes = pieces.next().unwrap_or_default().as_bytes().to_vec();
    for piece in pieces {
        let escaped = piece.split_at_checked(2).and_then(|(digits, rest)| Some((u8::from_str_radix(digits, 16).ok()?, rest)));
        let (byte, rest) = escaped.unwrap_or((b'%', piece));
        bytes.push(byte);
        bytes.extend(rest.bytes());
    }
    String::from_utf8_lossy(&bytes).into_owned()
}

fn refused(path: &Path, message: &str) -> LoadError {
    LoadError::File { file: path.display().to_string(), message: message.to_owned() }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The parts of a folder with these files, each with its partitions.
    fn parts_of(files: &[&str]) -> Result<Vec<String>, String> {
        let folder = tempfile::tempdir().expect("a folder");
        for file in files.iter().map(|file| folder.path().join(file)) {
            fs::create_dir_all(file.parent().expect("it is in the folder")).and_then(|()| fs::write(&file, "")).expect("a file");
        }
        let line = |part: Part| {
            let name = part.to_string().rsplit('/').next().expect("it has a name").to_owned();
            part.partitions.iter().fold(name, |line, Partition { column, value }| format!("{line} {column}={value:?}"))
        };
        Ok(parts(folder.path()).map_err(|error| error.to_string())?.into_iter().map(line).collect())
    }

    #[test]
    fn a_part_of_a_table_is_refused_like_the_whole() {
        let table = tempfile::tempdir().expect("a folder");
        ["data", "metadata/v1.metadata.json"].iter().for_each(|name| fs::create_dir_all(table.path().join(name)).expect("a folder"));
        assert!(parts(&table.path().join("data")).expect_err("it is refused").to_string().contains("Iceberg"));
    }

    #[test]
    fn an_export_counts_only_when_it_has_ended() {
        assert!(parts_of(&["a/_export/plan.json", "a/part"]).expect_err("it is refused").contains("has not ended"));
        assert_eq!(parts_of(&["a/_export/plan.json", "a/part", "a/_SUCCESS"]), Ok(vec!["part".to_owned()]));
    }

    #[test]
    fn parts_come_in_order_with_their_partitions() {
        let parts = parts_of(&["p=1", "p=0", "_SUCCESS", ".p.crc", "_a=x%2Fy%/b=__HIVE_DEFAULT_PARTITION__/q"]);
        assert_eq!(parts.expect("it has rows"), ["q _a=Some(\"x/y%\") b=None", "p=0", "p=1"]);
    }

    #[test]
    fn a_folder_that_is_not_the_whole_output_of_a_job_is_refused() {
        for (files, named) in [(["_SUCCESS", ".crc"], "no files"), (["p", "_temporary/q"], "running"), (["p", "_delta_log/0"], "Delta")] {
            assert!(parts_of(&files).expect_err("it is refused").contains(named), "{files:?}");
        }
    }
}
