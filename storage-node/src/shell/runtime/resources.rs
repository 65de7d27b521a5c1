//! Asks the operating system which CPUs, memory, disk and file descriptors this process has.

use crate::sizing::Machine;
use rustix::process::{Resource, Rlimit, getpid, getpriority_process, getrlimit, setpriority_process, setrlimit};
use std::{
    fs,
    path::{Path, PathBuf},
};
use strata_engine::{EngineError, identity::Identity};

/// Gives the calling thread, which works for clients, a third of the weight of Raft's threads. That matters only while the CPUs are all busy.
pub fn lower_thread_priority() {
    const NICENESS: i32 = 5;
    // On Linux each thread has its own value, and the id of the process names its first thread. A failure costs only latency.
    let _ = getpriority_process(Some(getpid())).and_then(|base| setpriority_process(None, base + NICENESS));
}

/// Looks at the machine, after raising the soft limit on open files to the hard one. The data folder need not exist yet.
pub fn inspect(data_dir: &Path) -> Machine {
    let root = Path::new("/");
    let volume = data_dir.ancestors().chain([Path::new(".")]).find_map(disk_bytes);
    Machine {
        cpus: std::thread::available_parallelism().map_or(1, usize::from),
        memory_bytes: physical_memory_bytes(root),
        cgroup_bytes: cgroup_limit_bytes(root),
        // Some network file systems report no size.
        volume_bytes: volume.map(|(total_bytes, _)| total_bytes).filter(|bytes| *bytes > 0),
        open_files: raise_open_file_limit(),
        has_data: matches!(Identity::load(data_dir), Ok(Some(_)) | Err(EngineError::Damaged { .. })),
    }
}

/// Returns the limit that holds afterwards; `None` for no limit.
fn raise_open_file_limit() -> Option<u64> {
    let limits = getrlimit(Resource::Nofile);
    let raised = setrlimit(Resource::Nofile, Rlimit { current: limits.maximum, ..limits });
    if raised.is_ok() { limits.maximum } else { limits.current }
}

fn physical_memory_bytes(root: &Path) -> Option<u64> {
    let text = fs::read_to_string(root.join("proc/meminfo")).ok()?;
    let kib = text.lines().find_map(|line| line.strip_prefix("MemTotal:"))?.split_whitespace().next()?;
    kib.parse::<u64>().ok()?.checked_mul(1_024)
}

/// The lowest memory limit of this process's control group and of its visible ancestors, in cgroup v1 or v2.
///
/// Version 1 writes "no limit" as a huge number, which is returned as it is.
fn cgroup_limit_bytes(root: &Path) -> Option<u64> {
    // Above `memory.high` the kernel throttles the process instead of killing it, which is no better for a database.
    const FILES: [&str; 3] = ["memory.max", "memory.high", "memory.limit_in_bytes"];
    let files = cgroup_folders(root, "memory").into_iter().flat_map(|group| FILES.map(|name| group.join(name)));
    files.filter_map(|file| fs::read_to_string(file).ok()?.trim().parse().ok()).min()
}

/// How many CPUs this process may keep busy: its cores, or its CPU limit, which may be a fraction.
pub fn cpus_allowed() -> f64 {
    let cores = rustix::thread::sched_getaffinity(None).map_or(1, |cores| cores.count());
    cgroup_cpus(Path::new("/")).map_or(cores.into(), |limit| limit.min(cores.into()))
}

/// Like [`cgroup_limit_bytes`], the lowest CPU limit.
fn cgroup_cpus(root: &Path) -> Option<f64> {
    let limit = |group: PathBuf| {
        let read = |name: &str| fs::read_to_string(group.join(name)).ok();
        // A quota and its period. For no limit, the quota is `max` in version 2, and -1 in version 1.
        let text = read("cpu.max").or_else(|| Some(read("cpu.cfs_quota_us")? + &read("cpu.cfs_period_us")?))?;
        let mut micros = text.split_whitespace().map(|word| word.parse::<u32>().ok().filter(|micros| *micros > 0));
        Some(f64::from(micros.next()??) / f64::from(micros.next()??))
    };
    cgroup_folders(root, "cpu").into_iter().filter_map(limit).min_by(f64::total_cmp)
}

/// The folders of this process's control group and of its visible ancestors: those of version 2, and those of one controller of version 1.
fn cgroup_folders(root: &Path, controller: &str) -> Vec<PathBuf> {
    let [groups, mounts] = ["cgroup", "mountinfo"].map(|name| fs::read_to_string(root.join("proc/self").join(name)).unwrap_or_default());
    mounts.lines().filter_map(|mount| folders_below(root, mount, &groups, controller)).flatten().collect()
}

/// Those below one line of `mountinfo`. `groups` is the text of `/proc/self/cgroup`.
fn folders_below(root: &Path, mount: &str, groups: &str, controller: &str) -> Option<Vec<PathBuf>> {
    let (place, file_system) = mount.split_once(" - ")?;
    let [_, _, _, mounted_group, mount_point, ..] = place.split(' ').collect::<Vec<_>>()[..] else { return None };
    let has = |list: &str, controller: &str| list.split(',').any(|listed| listed == controller);
    let controller = match file_system.split(' ').collect::<Vec<_>>()[..] {
        ["cgroup2", ..] => "",
        ["cgroup", _, options] if has(options, controller) => controller,
        _ => return None,
    };
    let mut memberships = groups.lines().filter_map(|line| line.split_once(':')?.1.split_once(':'));
    let (_, group) = memberships.find(|(controllers, _)| has(controllers, controller))?;
    // A container without a cgroup namespace sees the whole path of its group, and has only that group mounted.
    let below_mount = Path::new(group).strip_prefix(mounted_group).ok()?;
    let top = root.join(mount_point.trim_start_matches('/'));
    Some(below_mount.ancestors().map(|group| top.join(group)).collect())
}

/// The size of the file system of a folder, and what is free of it, in bytes. Blocks that only root may take count for neither, as `df` has it.
pub fn disk_bytes(folder: &Path) -> Option<(u64, u64)> {
    let disk = rustix::fs::statvfs(folder).ok()?;
    let used = disk.f_blocks.saturating_sub(disk.f_bfree);
    Some(((used + disk.f_bavail) * disk.f_frsize, disk.f_bavail * disk.f_frsize))
}

/// The free space of a folder's disk. One that cannot be measured counts as empty, as it does for the host.
pub fn free_bytes(folder: &Path) -> u64 {
    disk_bytes(folder).filter(|(total, _)| *total > 0).map_or(u64::MAX, |(_, free)| free)
}

#[cfg(test)]
mod tests {
    use super::*;

    const V2: &str = "30 25 0:26 / /sys/fs/cgroup rw,nosuid shared:4 - cgroup2 cgroup2 rw,nsdelegate";

    /// The memory limit that is found in a file system with these files below `/sys/fs/cgroup`.
    fn limit(groups: &str, mounts: &str, files: &[(&str, &str)]) -> Option<u64> {
        cgroup_limit_bytes(file_system(groups, mounts, files).path())
    }

    fn file_system(groups: &str, mounts: &str, files: &[(&str, &str)]) -> tempfile::TempDir {
        let root = tempfile::tempdir().expect("a folder can be made");
        let own = [("proc/self/cgroup".to_owned(), groups), ("proc/self/mountinfo".to_owned(), mounts)];
        for (path, text) in files.iter().map(|(path, text)| (format!("sys/fs/cgroup/{path}"), *text)).chain(own) {
            let path = root.path().join(path);
            fs::create_dir_all(path.parent().expect("it is below the root")).expect("a folder can be made");
            fs::write(path, format!("{text}\n")).expect("a file can be written");
        }
        root
    }

    #[test]
    fn a_cpu_limit_may_be_a_fraction_in_both_versions() {
        let cpus = |groups: &str, mounts: &str, files: &[(&str, &str)]| cgroup_cpus(file_system(groups, mounts, files).path());
        assert_eq!(cpus("0::/pod/node", V2, &[("pod/cpu.max", "25000 100000"), ("pod/node/cpu.max", "400000 100000")]), Some(0.25));
        assert_eq!(cpus("0::/", V2, &[("cpu.max", "max 100000")]), None);
        let v1 = "40 36 0:36 / /sys/fs/cgroup/cpu rw - cgroup cgroup rw,cpu,cpuacct";
        let files = |quota| [("cpu/pod/cpu.cfs_quota_us", quota), ("cpu/pod/cpu.cfs_period_us", "100000")];
        assert_eq!(["150000", "-1"].map(|quota| cpus("5:cpu,cpuacct:/pod", v1, &files(quota))), [Some(1.5), None]);
    }

    #[test]
    fn version_2_has_the_lowest_limit_on_the_way_to_the_root() {
        assert_eq!(limit("0::/", V2, &[("memory.max", "500")]), Some(500), "a container with a cgroup namespace");
        assert_eq!(limit("0::/", V2, &[("memory.max", "max")]), None);
        assert_eq!(limit("0::/", V2, &[("memory.max", "500"), ("memory.high", "400")]), Some(400));
        let files = [("db.slice/memory.max", "700"), ("db.slice/strata.service/memory.max", "max"), ("web.slice/memory.max", "1")];
        assert_eq!(limit("0::/db.slice/strata.service", V2, &files), Some(700));
    }

    #[test]
    fn version_1_is_found_on_a_host_and_in_a_container() {
        let groups = "5:cpu,cpuacct:/other\n4:memory:/docker/abc\n0::/";
        let mounts = |group: &str| format!("40 36 0:36 {group} /sys/fs/cgroup/memory rw - cgroup cgroup rw,memory\n{V2}");
        let on_host = [("memory/memory.limit_in_bytes", "9223372036854771712"), ("memory/docker/abc/memory.limit_in_bytes", "600")];
        assert_eq!(limit(groups, &mounts("/"), &on_host), Some(600));
        assert_eq!(limit(groups, &mounts("/docker/abc"), &[("memory/memory.limit_in_bytes", "300")]), Some(300));
        assert_eq!(limit(groups, &mounts("/docker/xyz"), &[("memory/memory.limit_in_bytes", "300")]), None, "another container's group");
    }

    #[test]
    fn a_folder_that_does_not_exist_yet_has_the_volume_of_its_parent() {
        let folder = tempfile::tempdir().expect("a folder can be made");
        let machine = inspect(&folder.path().join("not/yet"));
        assert!(machine.volume_bytes.is_some() && machine.memory_bytes.is_some(), "{machine:?}");
    }
}
