//! The temporary files of a build. `--work-dir` is the user's, so a build makes a folder of its own there, and deletes nothing else.
//!
//! ```text
//! _strata-load-<random>/OWNER      names this folder, and is locked while its build runs
//!                       files/…    all that the build writes
//! ```
//!
//! A folder with such an `OWNER` that is not locked is that of a killed build. The leading `_` hides it from a build whose input is `--work-dir` itself.

use clap::Args;
use std::{
    fs::{self, File},
    io::{self, Read as _, Write as _},
    path::{Path, PathBuf},
};
use strata_client::output::log;
use strata_node::{cli::run::seed, shell::runtime::clock::SystemClock};

const PREFIX: &str = "_strata-load-";
const OWNER: &str = "OWNER";
const FILES: &str = "files";

/// The work folder of earlier releases, and their lock. Nothing in that folder proves who made it.
const UNMARKED: (&str, &str) = ("strata-load", "strata-load.lock");

/// Where rows are sorted.
#[derive(Args)]
pub struct WorkOptions {
    /// Folder for temporary files, with room for about twice the size of the rows. The program makes a folder of its own in it.
    #[arg(long)]
    work_dir: PathBuf,
    /// Memory in which rows are sorted, in MiB.
    #[arg(long, default_value_t = 512, value_parser = clap::value_parser!(u32).range(16..))]
    memory_mib: u32,
}

impl WorkOptions {
    pub fn open(&self) -> io::Result<WorkFolder> {
        WorkFolder::new(&self.work_dir, seed(SystemClock::start()), &mut |line| log(line))
    }

    pub fn memory_bytes(&self) -> usize {
        (self.memory_mib as usize) << 20
    }
}

/// A folder that only one build uses, and that goes with it.
pub struct WorkFolder {
    path: PathBuf,
    /// Unlocked when it is closed.
    _owner: File,
}

impl WorkFolder {
    /// Makes a folder in `parent`, after removing those of killed builds. `tell` gets a line for each that is removed or must be left.
    pub fn new(parent: &Path, random: u64, tell: &mut dyn FnMut(&str)) -> io::Result<WorkFolder> {
        fs::create_dir_all(parent)?;
        for entry in fs::read_dir(parent)?.flatten() {
            if entry.file_name().to_string_lossy().starts_with(PREFIX) && entry.file_type().is_ok_and(|kind| kind.is_dir()) {
                clean_up(&entry.path(), tell);
            }
        }
        if parent.join(UNMARKED.0).is_dir() && parent.join(UNMARKED.1).is_file() {
            tell(&format!("{} may be left from an earlier release: remove it unless it is yours", parent.join(UNMARKED.0).display()));
        }
        let path = parent.join(format!("{PREFIX}{random:016x}"));
        fs::create_dir(&path)?;
        // The text follows the lock, so that whoever finds the text and gets the lock knows that this build has ended.
        let mut owner = File::create_new(path.join(OWNER))?;
        owner.lock()?;
        owner.write_all(owner_text(&path).as_bytes())?;
        owner.sync_all()?;
        Ok(WorkFolder { path, _owner: owner })
    }

    /// A folder within, which is made if need be.
    pub fn folder(&self, name: &str) -> io::Result<PathBuf> {
        let path = self.path.join(FILES).join(name);
        fs::create_dir_all(&path)?;
        Ok(path)
    }
}

impl Drop for WorkFolder {
    fn drop(&mut self) {
        // What cannot be removed now is removed or named by the next build.
        let _ = remove(&self.path);
    }
}

/// With the name of the folder, so that a copy which somebody keeps is not taken for it.
fn owner_text(folder: &Path) -> String {
    let name = folder.file_name().unwrap_or_default().display();
    format!("{name} holds temporary files of strata-load. If no build is running, the next one removes it.\n")
}

fn clean_up(folder: &Path, tell: &mut dyn FnMut(&str)) {
    let (expected, mut text) = (owner_text(folder), String::new());
    let owner = File::options().read(true).write(true).open(folder.join(OWNER));
    let owner = owner.and_then(|owner| (&owner).take(expected.len() as u64 + 1).read_to_string(&mut text).map(|_| owner));
    let name = folder.display();
    match owner {
        Ok(owner) if text == expected && owner.try_lock().is_ok() => match remove(folder) {
            Ok(()) => tell(&format!("removed {name}, which a killed run had left")),
            Err(error) => tell(&format!("cannot remove all of {name}, which a killed run had left: {error}")),
        },
        // Its build is running.
        Ok(_) if text == expected => {}
        _ => tell(&format!("{name} is left alone, since nothing shows that a build made it")),
    }
}

/// `OWNER` goes last, so that a removal that is killed can be repeated. Whatever somebody put beside it stays.
fn remove(folder: &Path) -> io::Result<()> {
    fs::remove_dir_all(folder.join(FILES)).or_else(|error| if error.kind() == io::ErrorKind::NotFound { Ok(()) } else { Err(error) })?;
    fs::remove_file(folder.join(OWNER))?;
    fs::remove_dir(folder)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn write(path: &Path, text: &str) {
        fs::create_dir_all(path.parent().expect("it is in a folder")).and_then(|()| fs::write(path, text)).expect("a file");
    }

    /// What a killed build leaves: the same files, and no lock.
    fn killed(parent: &Path, random: u64) -> PathBuf {
        let path = parent.join(format!("{PREFIX}{random:016x}"));
        write(&path.join(OWNER), &owner_text(&path));
        write(&path.join(FILES).join("rows/run-000000"), "sorted");
        path
    }

    /// What a build says that begins and ends.
    fn build(parent: &Path) -> String {
        let mut told = String::new();
        let work = WorkFolder::new(parent, 0, &mut |line| told.push_str(line)).expect("the folder can be used");
        write(&work.folder("rows").expect("a folder").join("run-000000"), "sorted");
        told
    }

    #[test]
    fn what_no_build_made_stays() {
        let parent = tempfile::tempdir().expect("a folder");
        let copy = parent.path().join("_strata-load-copy");
        fs::rename(killed(parent.path(), 1), &copy).expect("it can be renamed");
        let names = ["strata-load/rows.csv", "strata-load.lock", "_strata-load-0000000000000002/files/a", "_strata-load-mine/OWNER"];
        let mut files = names.map(|name| parent.path().join(name)).to_vec();
        files.push(killed(parent.path(), 3).join("notes"));
        files.iter().for_each(|file| write(file, "mine"));
        let told = build(parent.path());
        assert!(files.iter().all(|file| fs::read(file).is_ok_and(|bytes| bytes == b"mine")) && copy.join(FILES).exists());
        assert!(["strata-load may be left", "copy is left alone", "cannot remove all"].iter().all(|words| told.contains(words)), "{told}");
    }

    #[test]
    fn the_folder_of_a_killed_build_goes_and_that_of_a_running_one_stays() {
        let parent = tempfile::tempdir().expect("a folder");
        let running = WorkFolder::new(parent.path(), 1, &mut |_| {}).expect("the folder can be used");
        let (rows, left) = (running.folder("rows").expect("a folder"), killed(parent.path(), 2));
        assert_eq!(build(parent.path()), format!("removed {}, which a killed run had left", left.display()));
        assert!(rows.exists());
        drop(running);
        assert_eq!(fs::read_dir(parent.path()).expect("it is there").count(), 0);
    }
}
