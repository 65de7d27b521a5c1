//! Disks whose every sync takes 10 ms longer, and can be held.

use super::preload::Library;
use crate::failure::Failure;
use std::{ffi::OsString, path::PathBuf};

/// The disks of all processes with its environment.
#[derive(Debug)]
pub struct SlowSync(Library);

impl SlowSync {
    /// Builds the library.
    pub fn new() -> Result<SlowSync, Failure> {
        Library::build(include_str!("slow_sync.c")).map(SlowSync)
    }

    /// For [`Settings::environment`](super::node_process::Settings::environment).
    pub fn environment(&self) -> Vec<(&'static str, OsString)> {
        vec![("LD_PRELOAD", self.0.path().into()), ("SLOW_SYNC_HOLD", self.switch().into())]
    }

    /// No sync ends until [`SlowSync::release`].
    pub fn hold(&self) -> Result<(), Failure> {
        std::fs::write(self.switch(), "").map_err(Failure::of("hold syncs"))
    }

    /// Syncs go on.
    pub fn release(&self) -> Result<(), Failure> {
        std::fs::remove_file(self.switch()).map_err(Failure::of("release syncs"))
    }

    fn switch(&self) -> PathBuf {
        self.0.path().with_file_name("hold")
    }
}
