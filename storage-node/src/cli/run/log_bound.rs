//! Follows `archive.local_log_bound_bytes` in the configuration file. The operator raises it with the size of the volumes, and restarts no pod for that.

use crate::{
    config::Config,
    host::Event,
    shell::{runtime::threads::HostHandle, tls::mounted_files::look_regularly},
};
use std::path::{Path, PathBuf};

/// The bound with which the node has started, and its file.
pub(super) struct LogBound {
    bytes: u64,
    file: PathBuf,
}

impl LogBound {
    /// None unless the bound comes from the file: the environment may override it.
    pub(super) fn of(config: &Config, file: &Path) -> Option<LogBound> {
        let bytes = config.archive.as_ref()?.local_log_bound_bytes;
        (read(file) == Some(bytes)).then(|| LogBound { bytes, file: file.to_owned() })
    }

    /// Tells the host of higher bounds, for as long as the node runs.
    pub(super) async fn follow(self, host: HostHandle) {
        let LogBound { bytes: first, file } = self;
        let look = move || {
            if let Some(bytes) = read(&file).filter(|bytes| *bytes > first) {
                host.give(Event::LogBoundRaised { bytes });
            }
        };
        look_regularly(look).await;
    }
}

fn read(file: &Path) -> Option<u64> {
    let table: toml::Table = std::fs::read_to_string(file).ok()?.parse().ok()?;
    u64::try_from(table.get("archive")?.get("local_log_bound_bytes")?.as_integer()?).ok()
}

#[cfg(test)]
mod tests {
    #[test]
    fn only_a_well_formed_bound_is_read() {
        let folder = tempfile::tempdir().expect("a folder");
        let file = folder.path().join("node.toml");
        for (value, bound) in [("7", Some(7)), ("-7", None), ("", None)] {
            std::fs::write(&file, format!("[archive]\nlocal_log_bound_bytes = {value}\n")).expect("it is written");
            assert_eq!(super::read(&file), bound);
        }
    }
}
