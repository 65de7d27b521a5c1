//! The feature level: which formats a cluster may write, and so which builds can run it.

use serde::{Deserialize, Serialize};
use std::fmt;

/// What the nodes of a cluster may write to volumes, to the bucket and to each other. It never falls, and a build supports every level up to its newest.
///
/// | level | what it allows |
/// | --- | --- |
/// | 1 | all data types, tables, tiering and recorded backups |
/// | 2 | the catalog, volumes and cluster documents record their level |
///
/// A change that the previous release cannot read gets a new level, and is used only once the catalog has that level.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(transparent)]
pub struct FeatureLevel(pub u32);

impl FeatureLevel {
    /// The level of anything that names none.
    pub const FIRST: FeatureLevel = FeatureLevel(1);
    /// The highest level that this build supports. New clusters and new standalone folders start at it.
    pub const NEWEST: FeatureLevel = FeatureLevel(2);

    /// Whether it is left out of encodings, since builds of level 1 refuse the field.
    pub fn is_first(&self) -> bool {
        *self == FeatureLevel::FIRST
    }

    /// Fails if this build does not support it.
    pub fn check(self) -> Result<(), UnsupportedLevel> {
        if self <= FeatureLevel::NEWEST { Ok(()) } else { Err(UnsupportedLevel { found: self, newest: FeatureLevel::NEWEST }) }
    }
}

impl Default for FeatureLevel {
    fn default() -> FeatureLevel {
        FeatureLevel::FIRST
    }
}

impl fmt::Display for FeatureLevel {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(out)
    }
}

/// Data is at a higher level than a build supports.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("it is at feature level {found}, and this build supports up to {newest}: {}", UnsupportedLevel::REMEDY)]
pub struct UnsupportedLevel {
    /// The level of the data.
    pub found: FeatureLevel,
    /// The highest level of the build.
    pub newest: FeatureLevel,
}

impl UnsupportedLevel {
    /// The same in all builds: the operator looks for it in the last message of a pod.
    pub const REMEDY: &str = "use a newer build";
}
