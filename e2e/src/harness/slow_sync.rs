//! Disks whose every sync takes 10 ms longer, and can be held or slowed further.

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

    /// Each sync of one process takes 200 ms.
    pub fn slow_down(&self, process: u32) -> Result<(), Failure> {
        std::fs::write(self.switch_of(process, "slow"), "").map_err(Failure::of("slow syncs down"))
    }

    /// No sync of one process ends.
    pub fn hang(&self, process: u32) -> Result<(), Failure> {
        std::fs::write(self.switch_of(process, "hang"), "").map_err(Failure::of("hold syncs"))
    }

    /// Undoes both.
    pub fn speed_up(&self, process: u32) -> Result<(), Failure> {
        let mut set = ["slow", "hang"].map(|ending| self.switch_of(process, ending)).into_iter().filter(|path| path.exists());
        set.try_for_each(std::fs::remove_file).map_err(Failure::of("speed syncs up"))
    }

    fn switch_of(&self, process: u32, ending: &str) -> PathBuf {
        self.switch().with_extension(format!("{process}.{ending}"))
    }

    fn switch(&self) -> PathBuf {
        self.0.path().with_file_name("hold")
    }
}
