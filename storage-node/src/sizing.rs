//! From the configuration and the machine to the sizes that a node runs with, or to the reason why it cannot start.
//!
//! ```text
//! --memory or limits.memory_bytes, else the cgroup's limit, else the pod's request, else a quarter of the machine
//!     ─► block cache, memtables, log budget          (strata_node_api::sizing), unless the configuration states them
//!     ─► the account: what those can spare           (plan.rs)
//! the CPUs
//!     ─► shard loops: half
//! the limit on open files
//!     ─► clients: up to half ─► peers and log: a quarter, up to 4,096 ─► tablets: the rest
//! ```

mod plan;

pub use plan::{BASE_BYTES, Plan};

use crate::config::{Config, STANDALONE};
use crate::limits::{LOOPS_MAX, MEMORY_BYTES_PER_LOOP};
use strata_node_api::sizing::{Budgets, MEMORY_BYTES_MIN, is_far_too_small};

const MIB: u64 = 1 << 20;

/// The lowest limit on open files with which a node starts.
const OPEN_FILES_MIN: u64 = 256;

/// The limit on open files that is assumed where there is none, or a higher one.
const OPEN_FILES_MAX: u64 = 1 << 21;

/// Maximum number of descriptors that are kept for peers, the bucket, the log's files and the few that each tablet needs beside its tables.
const RESERVED_FILES_MAX: u64 = 4_096;

/// The memory that is assumed where the system does not tell, in bytes.
const UNKNOWN_MEMORY_BYTES: u64 = 512 * MIB;

/// The least memory for each shard loop that the configuration states, in bytes. Each may always have one round under way.
const STATED_LOOP_BYTES_MIN: u64 = 16 * MIB;

/// The resources of this process, as far as the system tells.
#[derive(Clone, Copy, Debug)]
pub struct Machine {
    /// The number of CPUs that the process may use, by its affinity and its control group's quota.
    pub cpus: usize,
    /// Physical memory, in bytes.
    pub memory_bytes: Option<u64>,
    /// Memory limit of the control group, in bytes.
    pub cgroup_bytes: Option<u64>,
    /// Size of the file system with the data folder, in bytes.
    pub volume_bytes: Option<u64>,
    /// Maximum number of open files; `None` for no limit.
    pub open_files: Option<u64>,
    /// Whether a node has run on the data folder before.
    pub has_data: bool,
}

impl Machine {
    /// The cgroup's limit, if it is below the physical memory.
    fn limit_bytes(&self) -> Option<u64> {
        self.cgroup_bytes.filter(|limit| *limit < self.memory_bytes.unwrap_or(1 << 60))
    }

    /// The memory that the process cannot exceed, and what sets that bound.
    fn ceiling(&self) -> Option<(u64, &'static str)> {
        let limit = self.limit_bytes().map(|bytes| (bytes, "the container's memory limit"));
        limit.or(self.memory_bytes.map(|bytes| (bytes, "the machine's memory")))
    }
}

/// The sizes that a node runs with.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Sizes {
    /// The number of shard loops.
    pub loops: usize,
    /// The memory from which sizes follow that the configuration does not state, in bytes.
    pub memory_bytes: u64,
    /// Where that number comes from, for the log.
    pub memory_source: &'static str,
    /// The memory of the container, or else of the machine, in bytes.
    pub system_memory_bytes: Option<u64>,
    /// Block cache, memtables and log.
    pub budgets: Budgets,
    /// The account, and what the block cache lends it.
    pub plan: Plan,
    /// Maximum number of client connections.
    pub connections: u64,
    /// Maximum number of table and blob files that all tablets together keep open.
    pub tablet_files: u64,
    /// Settings that work but should be changed, each with its remedy.
    pub warnings: Vec<String>,
}

impl Sizes {
    /// Divides the machine's resources. The error names the setting that does not fit, and a value that does.
    pub fn choose(config: &Config, machine: &Machine) -> Result<Sizes, String> {
        let (limits, mut warnings) = (&config.limits, Vec::new());
        let setting = if is_standalone(config) { "--memory" } else { "limits.memory_bytes" };
        let given = match limits.memory_bytes {
            Some(bytes) => Some((check_stated_memory(config, setting, bytes, machine)?, setting)),
            None => machine.limit_bytes().and(machine.ceiling()),
        };
        let requested = limits.memory_request_bytes.map(|bytes| (bytes.max(MEMORY_BYTES_MIN), "the pod's memory request"));
        let (memory_bytes, memory_source) = given.or(requested).unwrap_or_else(|| match machine.memory_bytes {
            // Other programs may need the rest, and the page cache uses whatever they leave.
            Some(bytes) => ((bytes / 4).max(MEMORY_BYTES_MIN), "a quarter of the machine's memory"),
            None => (UNKNOWN_MEMORY_BYTES, "a guess"),
        });
        let mut chosen = Budgets::of_memory(memory_bytes).on_volume(machine.volume_bytes);
        chosen.log_bytes = chosen.log_bytes.min(config.archive.as_ref().map_or(u64::MAX, |archive| archive.local_log_bound_bytes));
        let mut budgets = Budgets {
            block_cache_bytes: limits.block_cache_bytes.unwrap_or(chosen.block_cache_bytes),
            write_buffer_bytes: limits.write_buffer_bytes.unwrap_or(chosen.write_buffer_bytes),
            log_bytes: limits.log_bytes.unwrap_or(chosen.log_bytes),
        };
        let mut stated_loops = limits.loops;
        if let Some(available) = given.or(machine.ceiling()) {
            if let Err(misfit) = check_fit(budgets, available) {
                // An upgrade must not take a node away from its data, nor refuse a manifest that older releases accepted.
                if !machine.has_data && !is_modest(budgets) && budgets.memory_bytes_needed() > available.0 {
                    return Err(misfit);
                }
                warnings.push(format!("{misfit}; until then the node uses smaller sizes"));
                budgets = Budgets { log_bytes: budgets.log_bytes, ..Budgets::of_memory(available.0) };
            }
            if let Err(misfit) = check_loops(stated_loops, available) {
                warnings.push(format!("{misfit}; until then the node chooses the number"));
                stated_loops = None;
            }
        }
        // A share of the machine is no reason to warn: the operator may have sized the node by a request, which the node cannot see.
        if given.is_some() {
            warnings.extend(too_small(budgets, chosen, memory_bytes));
        }
        let wanted = limits.connections as u64;
        let (connections, tablet_files) = divide_files(wanted, machine.open_files, &mut warnings)?;
        let system_memory_bytes = machine.ceiling().map(|(bytes, _)| bytes);
        // Connections, the log and compactions need the other half of the CPUs.
        let loops = stated_loops.unwrap_or((machine.cpus / 2).min((memory_bytes / MEMORY_BYTES_PER_LOOP) as usize).clamp(1, LOOPS_MAX));
        // Without a limit, large stated sizes say that there is more memory: they usually take half.
        let implied_bytes = budgets.block_cache_bytes.saturating_add(budgets.write_buffer_bytes).saturating_mul(2);
        let assumed_bytes = memory_bytes.max(implied_bytes.min(system_memory_bytes.unwrap_or(u64::MAX)));
        let plan = Plan::new(given.map_or(assumed_bytes, |(bytes, _)| bytes), budgets);
        Ok(Sizes { loops, memory_bytes, memory_source, system_memory_bytes, budgets, plan, connections, tablet_files, warnings })
    }

    /// The record cache's part of the block cache's budget, in bytes. RocksDB gets the rest, so a stated size bounds both together.
    pub fn record_cache_bytes(&self) -> u64 {
        plan::record_cache_bytes(self.budgets)
    }

    /// Writes the sizes and the warnings to the log.
    pub fn log(&self) {
        tracing::info!(
            memory = %shown(self.memory_bytes),
            memory_from = self.memory_source,
            block_cache = %shown(self.budgets.block_cache_bytes),
            write_buffer = %shown(self.budgets.write_buffer_bytes),
            log = %shown(self.budgets.log_bytes),
            account = %shown(self.plan.account_bytes),
            loops = self.loops,
            connections = self.connections,
            tablet_files = self.tablet_files,
            "sizes chosen"
        );
        for warning in &self.warnings {
            tracing::warn!("{warning}");
        }
    }

    /// The fields that `INFO memory` shows, in bytes.
    pub fn info(&self) -> Vec<(&'static str, u64)> {
        vec![
            ("memory_budget", self.memory_bytes),
            ("block_cache_budget", self.budgets.block_cache_bytes),
            ("write_buffer_budget", self.budgets.write_buffer_bytes),
            ("log_budget", self.budgets.log_bytes),
        ]
    }
}

fn is_standalone(config: &Config) -> bool {
    config.cluster.as_deref() == Some(STANDALONE)
}

/// Returns the stated memory if a node can run in it, and the process has that much.
fn check_stated_memory(config: &Config, setting: &str, bytes: u64, machine: &Machine) -> Result<u64, String> {
    let value = |bytes: u64| if is_standalone(config) { shown(bytes) } else { bytes.to_string() };
    let stated = value(bytes);
    if bytes < MEMORY_BYTES_MIN {
        return Err(format!("{setting} is {stated}, which is too little for a node: set it to {} or more", value(MEMORY_BYTES_MIN)));
    }
    match machine.ceiling().filter(|(ceiling, _)| bytes > *ceiling) {
        None => Ok(bytes),
        Some((ceiling, source)) if ceiling < MEMORY_BYTES_MIN => {
            Err(format!("{setting} is {stated}, but {source} is {}: raise that to {} or more", shown(ceiling), shown(bytes)))
        }
        Some((ceiling, source)) => {
            Err(format!("{setting} is {stated}, but {source} is {}: set it to {} or less", shown(ceiling), value(ceiling)))
        }
    }
}

/// Refuses a block cache and memtables that would get the process killed once they fill.
fn check_fit(budgets: Budgets, (available, source): (u64, &str)) -> Result<(), String> {
    let needed_bytes = plan::memory_bytes_needed(budgets);
    if needed_bytes <= available {
        return Ok(());
    }
    let (needed, fitting) = (shown(needed_bytes.saturating_add(MIB - 1)), Budgets::of_memory(available));
    let lower = match available < MEMORY_BYTES_MIN {
        true => String::new(),
        false => format!(
            ", or set limits.block_cache_bytes to {} and limits.write_buffer_bytes to {} (in a KVCluster: remove spec.limits.blockCache and \
             spec.limits.writeBuffer)",
            fitting.block_cache_bytes, fitting.write_buffer_bytes
        ),
    };
    Err(format!(
        "a block cache of {} and memtables of {} need at least {needed} of memory, but {source} is {}: raise it to {}{lower}",
        shown(budgets.block_cache_bytes),
        shown(budgets.write_buffer_bytes),
        shown(available),
        shown(needed_bytes.max(MEMORY_BYTES_MIN).saturating_add(MIB - 1)),
    ))
}

/// Whether the sizes are at most the earlier defaults. Nobody chose those, so they keep no node from starting.
fn is_modest(budgets: Budgets) -> bool {
    budgets.block_cache_bytes <= Budgets::FIXED.block_cache_bytes && budgets.write_buffer_bytes <= Budgets::FIXED.write_buffer_bytes
}

fn check_loops(stated: Option<usize>, (available, source): (u64, &str)) -> Result<(), String> {
    let fitting = (available / STATED_LOOP_BYTES_MIN).max(1);
    let Some(loops) = stated.filter(|loops| *loops as u64 > fitting) else { return Ok(()) };
    let (available, needed) = (shown(available), shown(loops as u64 * STATED_LOOP_BYTES_MIN));
    Err(format!("limits.loops is {loops}, but {source} is {available}: raise it to {needed}, or set limits.loops to {fitting} or less"))
}

/// One warning for each stated size that wastes most of its share of the memory.
fn too_small(budgets: Budgets, chosen: Budgets, memory_bytes: u64) -> Vec<String> {
    let sizes = [
        ("block_cache_bytes", "blockCache", budgets.block_cache_bytes, chosen.block_cache_bytes),
        ("write_buffer_bytes", "writeBuffer", budgets.write_buffer_bytes, chosen.write_buffer_bytes),
        ("log_bytes", "log", budgets.log_bytes, chosen.log_bytes),
    ];
    let warning = |(key, field, stated, chosen): (&str, &str, u64, u64)| {
        let (stated, chosen, memory) = (shown(stated), shown(chosen), shown(memory_bytes));
        format!(
            "limits.{key} is {stated}, far too small for {memory} of memory: remove it (in a KVCluster: spec.limits.{field}) to get {chosen}"
        )
    };
    sizes.into_iter().filter(|(_, _, stated, chosen)| is_far_too_small(*stated, *chosen)).map(warning).collect()
}

/// Returns the descriptors for clients, and those for tablets. A node that cannot open a file for its log must exit, so neither may take them all.
fn divide_files(wanted: u64, limit: Option<u64>, warnings: &mut Vec<String>) -> Result<(u64, u64), String> {
    const HOW: &str = "ulimit -n, LimitNOFILE of systemd, or --ulimit nofile of Docker";
    let (files, enough) = (limit.unwrap_or(u64::MAX).min(OPEN_FILES_MAX), wanted.saturating_mul(2).clamp(1_024, OPEN_FILES_MAX));
    if files < OPEN_FILES_MIN {
        return Err(format!(
            "the limit on open files is {files}, and a node needs at least {OPEN_FILES_MIN}: raise it to {enough} ({HOW})"
        ));
    }
    let connections = wanted.min(files / 2);
    if connections < wanted {
        warnings.push(format!(
            "the limit on open files is {files}, so only {connections} client connections are accepted instead of {wanted}: raise it to {enough} ({HOW})"
        ));
    }
    Ok((connections, files - connections - (files / 4).min(RESERVED_FILES_MAX)))
}

/// A size as `--memory` takes it, rounded down to whole MiB.
fn shown(bytes: u64) -> String {
    match bytes / MIB {
        0 => format!("{bytes}B"),
        mib if mib.is_multiple_of(1_024) => format!("{}GiB", mib / 1_024),
        mib => format!("{mib}MiB"),
    }
}

/// Reads a size such as `512MiB`, `2g` or `1.5Gi`. All units are powers of 1,024; a bare number is in bytes.
pub fn parse_size(text: &str) -> Result<u64, String> {
    let malformed = || "write a number and a unit, such as 512MiB or 8GiB".to_owned();
    let (number, unit) = text.split_at(text.find(|letter: char| !letter.is_ascii_digit() && letter != '.').unwrap_or(text.len()));
    let shift = match unit.trim_start().to_ascii_lowercase().as_str() {
        "" | "b" => 0,
        "k" | "kb" | "ki" | "kib" => 10,
        "m" | "mb" | "mi" | "mib" => 20,
        "g" | "gb" | "gi" | "gib" => 30,
        "t" | "tb" | "ti" | "tib" => 40,
        _ => return Err(malformed()),
    };
    Ok((number.parse::<f64>().map_err(|_| malformed())? * (1_u64 << shift) as f64) as u64)
}

#[cfg(test)]
mod tests;
