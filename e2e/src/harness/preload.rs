//! Small C libraries that stand between a process and the system, by `LD_PRELOAD`.

use super::process::test_folder;
use crate::failure::Failure;
use std::{
    io::Write,
    path::PathBuf,
    process::{Command, Stdio},
};

/// The library, built; it goes with the last who has it.
#[derive(Debug)]
pub struct Library {
    folder: tempfile::TempDir,
}

impl Library {
    /// Builds it; `Lacking` where there is no C compiler.
    pub fn build(source: &str) -> Result<Library, Failure> {
        let folder = tempfile::Builder::new().prefix("preload-").tempdir_in(test_folder()?).map_err(Failure::of("make a folder"))?;
        let library = Library { folder };
        let mut compiler = Command::new("cc");
        compiler.args(["-shared", "-fPIC", "-O2", "-x", "c", "-", "-o"]).arg(library.path());
        let compiler = compiler.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn();
        let lacking = |error| {
            Failure::Lacking(format!("cc does not work here, which builds what makes clocks wrong and disks slow (package g++): {error}"))
        };
        let mut compiler = compiler.map_err(lacking)?;
        let written = compiler.stdin.take().expect("it was asked for above").write_all(source.as_bytes());
        let output = compiler.wait_with_output().map_err(Failure::of("wait for cc"))?;
        let words = String::from_utf8_lossy(&output.stderr);
        Failure::unless(written.is_ok() && output.status.success(), || format!("cc failed: {}", words.trim()))?;
        Ok(library)
    }

    pub(super) fn path(&self) -> PathBuf {
        self.folder.path().join("libpreload.so")
    }
}
