//! The plan of a build in tasks: which version of which files each task reads.

use crate::{
    LoadError,
    bucket::{Object, Version},
    build::{Build, hex},
    columns::Partition,
    format::{self, Format},
    input::{Input, failed},
    parquet::RowGroups,
    part::{Location, Part},
    store::Store,
};
use serde::{Deserialize, Serialize};
use sha2::{Digest as _, Sha256};
use std::{
    fmt, fs,
    io::{self, Read as _},
    ops::Range,
    path::PathBuf,
    time::SystemTime,
};
use strata_client::{clock::Timer, limits::PROGRESS, output::log};

/// A Parquet file is divided if it has more than this fraction of a task's share.
const DIVIDED_SHARE: u64 = 4;

/// The number of bytes that tell a Parquet file.
const HEAD_BYTES: u64 = 8;

#[derive(Serialize, Deserialize)]
pub struct Plan {
    pub(in crate::build) build: Build,
    /// The names of the command line.
    pub inputs: Vec<String>,
    /// The digest of the options and of the versions of all files, however they are divided.
    pub digest: String,
    /// What each task reads, in the order of the input.
    pub tasks: Vec<Vec<Split>>,
}

/// A file, or some row groups of it.
#[derive(Clone, Serialize, Deserialize)]
pub struct Split {
    /// Its index in [`Plan::inputs`].
    pub input: usize,
    file: Pinned,
    partitions: Vec<Partition>,
    row_groups: Option<RowGroups>,
}

/// One version of a file.
#[derive(Clone, PartialEq, Serialize, Deserialize)]
enum Pinned {
    File { path: PathBuf, size: u64, modified: SystemTime },
    Object(Version),
}

impl Pinned {
    fn of(part: &Part) -> io::Result<Pinned> {
        match (&part.location, part.regular_file()) {
            (Location::Object(object), _) => object.version().map(Pinned::Object),
            (_, Some(path)) => {
                let metadata = fs::metadata(path)?;
                Ok(Pinned::File { path: std::path::absolute(path)?, size: metadata.len(), modified: metadata.modified()? })
            }
            (_, None) => {
                Err(io::Error::other("there is no such file, or it is a pipe: put it where all tasks can read it, such as a bucket"))
            }
        }
    }

    fn size(&self) -> u64 {
        let (Pinned::File { size, .. } | Pinned::Object(Version { size, .. })) = self;
        *size
    }
}

impl Split {
    /// Fails if a file on a disk has changed since the plan. An object that has changed fails when it is read.
    pub fn open(&self, store: &Store) -> Result<Part, LoadError> {
        let location = match &self.file {
            Pinned::File { path, .. } => Location::File(path.clone()),
            Pinned::Object(version) => Location::Object(Object::of_version(store, version.clone())),
        };
        let part = Part { location, partitions: self.partitions.clone(), row_groups: self.row_groups.clone() };
        if matches!(self.file, Pinned::File { .. }) && pin(&part)? != self.file {
            return Err(failed(&part, "its size or time is not that of the plan: let its job finish, and plan again".to_owned()));
        }
        Ok(part)
    }

    fn size(&self) -> u64 {
        self.row_groups
            .as_ref()
            .map_or(self.file.size(), |groups| groups.pages.end.saturating_sub(groups.pages.start).min(self.file.size()))
    }

    /// One split for each row group of a Parquet file, and otherwise itself.
    fn divide(self, part: &Part) -> Result<Vec<Split>, LoadError> {
        let read = |range: Range<u64>| {
            let mut bytes = Vec::new();
            part.open_range(range).and_then(|mut input| input.read_to_end(&mut bytes)).map_err(|error| format!("cannot read: {error}"))?;
            Ok(bytes)
        };
        let is_parquet = read(0..HEAD_BYTES).map(|head| format::format(&head) == Ok(Format::Parquet));
        let groups = is_parquet.and_then(|is_parquet| if is_parquet { RowGroups::each(self.file.size(), read) } else { Ok(Vec::new()) });
        match groups.map_err(|message| failed(part, message))? {
            groups if groups.len() < 2 => Ok(vec![self]),
            groups => Ok(groups.into_iter().map(|group| Split { row_groups: Some(group), ..self.clone() }).collect()),
        }
    }
}

fn pin(part: &Part) -> Result<Pinned, LoadError> {
    Pinned::of(part).map_err(|error| failed(part, format!("cannot read: {error}")))
}

impl Plan {
    pub(in crate::build) fn new(build: Build, inputs: Vec<Input>, tasks: u16) -> Result<Plan, LoadError> {
        let parts = || inputs.iter().enumerate().flat_map(|(nth, input)| input.parts.iter().map(move |part| (nth, part)));
        let whole =
            |(input, part): (usize, &Part)| Ok(Split { input, file: pin(part)?, partitions: part.partitions.clone(), row_groups: None });
        let files = parts().map(whole).collect::<Result<Vec<Split>, LoadError>>()?;
        let described = serde_json::to_vec(&(&build.recipe, &files));
        let described = described.map_err(|error| LoadError::Refused(format!("cannot store the plan ({error}): rename the files")))?;
        let divided_bytes = files.iter().map(Split::size).sum::<u64>() / u64::from(tasks) / DIVIDED_SHARE;
        let (mut splits, mut progress) = (Vec::new(), Timer::start());
        for (file, (_, part)) in files.into_iter().zip(parts()) {
            if progress.every(PROGRESS) {
                log(format!("looking at {part}"));
            }
            splits.extend(if file.size() > divided_bytes { file.divide(part)? } else { vec![file] });
        }
        let (inputs, digest) = (inputs.into_iter().map(|input| input.name).collect(), hex(Sha256::new_with_prefix(described)));
        Ok(Plan { build, inputs, digest, tasks: assign(splits, tasks.into()) })
    }

    /// Whether the tasks of one are those of the other.
    pub fn is_same(&self, other: &Plan) -> bool {
        self.digest == other.digest && self.tasks.len() == other.tasks.len()
    }
}

/// Lays the splits end to end, and gives each to the task in whose share its middle lies. Row groups that meet in a task become one split.
fn assign(splits: Vec<Split>, count: usize) -> Vec<Vec<Split>> {
    let (total, mut offset) = (splits.iter().map(|split| u128::from(split.size())).sum::<u128>() + 1, 0);
    let mut tasks: Vec<Vec<Split>> = vec![Vec::new(); count];
    for split in splits {
        let size = u128::from(split.size());
        let task = &mut tasks[((offset + size / 2) * count as u128 / total) as usize];
        offset += size;
        match (task.last_mut().and_then(|last| last.row_groups.as_mut()), &split.row_groups) {
            (Some(before), Some(groups)) if groups.indexes.start > 0 => before.extend(groups),
            _ => task.push(split),
        }
    }
    tasks
}

/// The lines of the summary.
impl fmt::Display for Plan {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let sizes = Vec::from_iter(self.tasks.iter().map(|splits| splits.iter().map(Split::size).sum::<u64>()));
        let (total, largest) = (sizes.iter().sum::<u64>(), sizes.iter().max().copied().unwrap_or(0));
        writeln!(out, "sort --task 0 to {}: {total} bytes of files, at most {largest} in one task", self.tasks.len() - 1)?;
        writeln!(out, "build --task 0 to {}", self.build.recipe.shards - 1)?;
        match self.tasks.iter().filter(|splits| splits.is_empty()).count() {
            0 => Ok(()),
            idle => {
                writeln!(out, "check: {idle} tasks have nothing to sort, since only Parquet files are divided, between their row groups")
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn file(size: u64) -> Split {
        let file = Pinned::File { path: PathBuf::new(), size, modified: SystemTime::UNIX_EPOCH };
        Split { input: 0, file, partitions: Vec::new(), row_groups: None }
    }

    fn groups(count: usize) -> impl Iterator<Item = Split> {
        let pages = |index| 10 * index as u64..10 * (index as u64 + 1);
        let group = move |index| RowGroups { indexes: index..index + 1, rows_before: 0, file_rows: 0, pages: pages(index), footer: 0..0 };
        (0..count).map(move |index| Split { row_groups: Some(group(index)), ..file(1_000) })
    }

    fn sizes(splits: impl IntoIterator<Item = Split>, count: usize) -> Vec<Vec<u64>> {
        assign(splits.into_iter().collect(), count).iter().map(|splits| splits.iter().map(Split::size).collect()).collect()
    }

    #[test]
    fn tasks_get_consecutive_splits_of_about_the_same_size() {
        assert_eq!(sizes([9, 1, 0, 10, 4, 6, 0].map(file), 3), [vec![9, 1, 0], vec![10], vec![4, 6, 0]]);
        assert_eq!(sizes([file(7)], 3), [vec![], vec![7], vec![]]);
    }

    #[test]
    fn row_groups_join_only_within_their_file() {
        assert_eq!(sizes(groups(4).chain(groups(2)), 2), [vec![30], vec![10, 20]]);
    }
}
