//! A memory limit that includes the page cache, by a control group of version 1 or 2.

use crate::failure::Failure;
use serde::{Deserialize, Serialize};
use std::{
    fmt, fs, io,
    os::unix::fs::PermissionsExt,
    path::{Path, PathBuf},
    sync::atomic::{AtomicU32, Ordering::Relaxed},
};

/// Where control groups are mounted.
const GROUPS: &str = "/sys/fs/cgroup";

/// The memory that a server has used.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
pub struct MemoryUse {
    /// With the page cache. Linux before 5.19 does not report it for version 2.
    pub peak_bytes: Option<u64>,
    /// Of the process alone; none if it has ended.
    pub peak_resident_bytes: Option<u64>,
    pub oom_kills: u64,
}

impl MemoryUse {
    /// The larger peaks and all kills of two servers.
    pub fn merge(self, other: MemoryUse) -> MemoryUse {
        MemoryUse {
            peak_bytes: self.peak_bytes.max(other.peak_bytes),
            peak_resident_bytes: self.peak_resident_bytes.max(other.peak_resident_bytes),
            oom_kills: self.oom_kills + other.oom_kills,
        }
    }
}

impl fmt::Display for MemoryUse {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mib = |bytes: Option<u64>| bytes.map_or("unknown".to_owned(), |bytes| format!("{}MiB", bytes >> 20));
        write!(out, "peak={} peak_resident={} oom_kills={}", mib(self.peak_bytes), mib(self.peak_resident_bytes), self.oom_kills)
    }
}

/// A control group without swap. Drop it after its processes have ended: only an empty group can be removed.
pub struct MemoryGroup {
    folder: PathBuf,
    is_version_2: bool,
}

impl MemoryGroup {
    /// Creates a group as close below this program's own as the kernel allows, so that outer limits still hold.
    pub fn create(limit_mib: u64) -> Result<MemoryGroup, Failure> {
        static CREATED: AtomicU32 = AtomicU32::new(0);
        let create = || -> io::Result<MemoryGroup> {
            let own = own_group(&fs::read_to_string("/proc/self/cgroup")?);
            let (own, is_version_2) = own.ok_or_else(|| io::Error::other("there is no memory controller"))?;
            // A container may see only its own part of the tree. In version 2, a group with processes passes no controller on.
            let passes_memory_on = |group: &Path| match is_version_2 {
                true => fs::read_to_string(group.join("cgroup.subtree_control")).is_ok_and(|names| names.contains("memory")),
                false => group.join("memory.limit_in_bytes").exists(),
            };
            let parent = own.ancestors().find(|group| passes_memory_on(group));
            let parent = parent.ok_or_else(|| io::Error::other("no group passes the memory controller on"))?;
            let folder = parent.join(format!("strata-memory-{}-{}", std::process::id(), CREATED.fetch_add(1, Relaxed)));
            fs::create_dir(&folder)?;
            let group = MemoryGroup { folder, is_version_2 };
            group.limit(limit_mib << 20)?;
            Ok(group)
        };
        create().map_err(|error| {
            Failure::Lacking(format!("cannot create a memory control group below {GROUPS}: {error}; run as root, outside a container"))
        })
    }

    fn limit(&self, bytes: u64) -> io::Result<()> {
        let write = |file: &str, number: u64| fs::write(self.folder.join(file), number.to_string());
        let (memory, swap, swap_bytes) = if self.is_version_2 {
            ("memory.max", "memory.swap.max", 0)
        } else {
            ("memory.limit_in_bytes", "memory.memsw.limit_in_bytes", bytes)
        };
        write(memory, bytes)?;
        if self.folder.join(swap).exists() { write(swap, swap_bytes) } else { Ok(()) }
    }

    /// Writes a script that joins the group and then becomes `program`, so that the program's first page is charged to the group.
    pub fn write_launcher(&self, program: &Path, script: &Path) -> Result<(), Failure> {
        let text = format!("#!/bin/sh\necho $$ > {} && exec {} \"$@\"\n", quoted(&self.folder.join("cgroup.procs")), quoted(program));
        let written = fs::write(script, text).and_then(|()| fs::set_permissions(script, fs::Permissions::from_mode(0o755)));
        written.map_err(Failure::of(format!("write {}", script.display())))
    }

    /// The memory of sockets and other kernel objects that counts against the limit now, in bytes. Version 1 does not count the buffers of
    /// sockets, and does not tell which objects are reclaimable.
    pub fn kernel_bytes(&self) -> u64 {
        let read = |file: &str| fs::read_to_string(self.folder.join(file)).unwrap_or_default();
        if !self.is_version_2 {
            return read("memory.kmem.usage_in_bytes").trim().parse().unwrap_or(0);
        }
        let stat = read("memory.stat");
        ["sock", "kernel_stack", "pagetables", "slab_unreclaimable"].iter().filter_map(|name| field(&stat, name)).sum()
    }

    /// The memory used so far by the group and by its process.
    pub fn used(&self, process: Option<u32>) -> MemoryUse {
        let read = |path: PathBuf| fs::read_to_string(path).unwrap_or_default();
        let (peak, events) =
            if self.is_version_2 { ("memory.peak", "memory.events") } else { ("memory.max_usage_in_bytes", "memory.oom_control") };
        let resident_kib = process.and_then(|process| field(&read(format!("/proc/{process}/status").into()), "VmHWM:"));
        MemoryUse {
            peak_bytes: read(self.folder.join(peak)).trim().parse().ok(),
            peak_resident_bytes: resident_kib.map(|kib| kib << 10),
            oom_kills: field(&read(self.folder.join(events)), "oom_kill").unwrap_or(0),
        }
    }
}

impl Drop for MemoryGroup {
    fn drop(&mut self) {
        // A group that stays limits nobody else.
        drop(fs::remove_dir(&self.folder));
    }
}

/// The folder of the memory group that the text of `/proc/self/cgroup` names, and whether it is of version 2.
fn own_group(text: &str) -> Option<(PathBuf, bool)> {
    let path_of = |controller: &str| {
        let mut groups = text.lines().filter_map(|line| line.split_once(':')?.1.split_once(":/"));
        groups.find(|(controllers, _)| controllers.split(',').any(|name| name == controller)).map(|(_, path)| path)
    };
    let version_1 = path_of("memory").map(|path| (Path::new(GROUPS).join("memory").join(path), false));
    version_1.or_else(|| path_of("").map(|path| (Path::new(GROUPS).join(path), true)))
}

/// The number after `name` in lines of names and numbers.
pub fn field(text: &str, name: &str) -> Option<u64> {
    text.lines().find_map(|line| {
        let mut words = line.split_whitespace();
        if words.next()? == name { words.next()?.parse().ok() } else { None }
    })
}

/// A path as one word of the shell.
pub(super) fn quoted(path: &Path) -> String {
    format!("'{}'", path.display().to_string().replace('\'', r"'\''"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn version_1_is_used_where_it_has_the_memory_controller() {
        assert_eq!(own_group("5:cpu:/\n4:memory:/jobs/a\n0::/\n"), Some(("/sys/fs/cgroup/memory/jobs/a".into(), false)));
        assert_eq!(own_group("1:name=systemd:/\n0::/user.slice/a.scope\n"), Some(("/sys/fs/cgroup/user.slice/a.scope".into(), true)));
        assert_eq!(own_group("5:cpu:/\n"), None);
    }

    #[test]
    fn a_field_is_found_by_its_whole_name() {
        assert_eq!(field("oom_kill_disable 0\nunder_oom 0\noom_kill 2\n", "oom_kill"), Some(2));
        assert_eq!(field("VmHWM:\t  1234 kB\n", "VmHWM:"), Some(1_234));
        assert_eq!(field("oom 1\n", "oom_kill"), None);
    }
}
