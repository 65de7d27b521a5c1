//! Limits on how far code spreads: the files of a folder, and the files that give one type its methods.

use crate::Finding;
use crate::repository::File;
use std::collections::{BTreeMap, BTreeSet};

/// Maximum number of files directly in a folder.
pub const FOLDER_FILES: usize = 16;
/// Maximum number of files with an `impl` block of one type.
pub const TYPE_FILES: usize = 20;

/// The folders and types that have too many of these files.
pub fn sprawling<'a>(files: impl Iterator<Item = &'a File>) -> Vec<Finding> {
    let (mut folders, mut types): (BTreeMap<&str, usize>, BTreeMap<&str, BTreeSet<&str>>) = Default::default();
    for file in files {
        *folders.entry(file.path.rsplit_once('/').map_or("", |(folder, _)| folder)).or_default() += 1;
        for name in file.text.lines().filter_map(implemented_type) {
            types.entry(name).or_default().insert(&file.path);
        }
    }
    let folders = folders.into_iter().filter(|(_, count)| *count > FOLDER_FILES);
    let folders = folders.map(|(folder, count)| Finding::new(folder, 1, format!("a folder of {count} files"), "subfolders by concern"));
    let types = types.into_iter().filter(|(_, paths)| paths.len() > TYPE_FILES).filter_map(|(name, paths)| {
        Some(Finding::new(paths.first()?, 1, format!("`{name}` with methods in {} files", paths.len()), "a type for each concern"))
    });
    folders.chain(types).collect()
}

/// The type of a line that opens an `impl` block: its last word outside of angle brackets.
fn implemented_type(line: &str) -> Option<&str> {
    let (head, mut depth, mut name) = (line.strip_prefix("impl")?, 0, None);
    for piece in head.split_inclusive(['<', '>']) {
        if depth == 0 {
            name = piece.split(|letter: char| !letter.is_alphanumeric()).rfind(|word| !word.is_empty()).or(name);
        }
        depth += i32::from(piece.ends_with('<')) - i32::from(piece.ends_with('>') && !piece.ends_with("->"));
    }
    name
}

#[cfg(test)]
mod tests {
    use super::*;

    fn banned(count: usize, folders: usize) -> Vec<String> {
        let file = |nth| File::new(&format!("{}/{nth}.rs", nth % folders), "impl<T: Fn() -> u8> Host<'_, T> {\n}\n");
        sprawling((0..count).map(file).collect::<Vec<_>>().iter()).into_iter().map(|finding| finding.banned).collect()
    }

    #[test]
    fn one_file_beyond_each_limit_is_found() {
        assert_eq!([banned(16, 1), banned(20, 2)].concat(), [""; 0]);
        assert_eq!(banned(17, 1), ["a folder of 17 files"]);
        assert_eq!(banned(21, 2), ["`Host` with methods in 21 files"]);
    }
}
