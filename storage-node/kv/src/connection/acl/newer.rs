//! Names that rules of Redis 8.8 and Valkey 9.1 may have, and that neither Redis 7.2 nor Strata has. Such a rule is kept, and changes nothing.
//!
//! They are listed, so that a misspelt `-flushal` is still refused. `make peers` checks the lists against these servers; their builds there have none of the modules below.

/// Commands and subcommands, separated by spaces.
const COMMANDS: &str = "\
    arcount ardel ardelrange arget argetrange argrep arinfo arinsert arlastitems arlen armget armset arnext arop arring arscan arseek \
    arset client|capa client|import-source clusterscan cluster|cancelslotmigrations cluster|flushslot cluster|getslotmigrations \
    cluster|migrateslots cluster|migration cluster|slot-stats cluster|syncslots commandlog commandlog|get commandlog|help \
    commandlog|len commandlog|reset hotkeys hotkeys|get hotkeys|help hotkeys|reset hotkeys|start hotkeys|stop increx script|show \
    trimslots vadd vcard vdim vemb vgetattr vinfo vismember vlinks vrandmember vrange vrem vsetattr vsim xcfgset xidmprecord xnack";

/// The commands of the modules that come with Redis 8 and with Valkey's bundle begin with these.
const MODULE_PREFIXES: &[&str] = &["_ft.", "bf.", "cf.", "cms.", "ft.", "json.", "search.", "tdigest.", "timeseries.", "topk.", "ts."];

/// Categories of newer types, and of those modules.
const CATEGORIES: &[&str] = &["array", "bloom", "cms", "cuckoo", "json", "search", "tdigest", "timeseries", "topk"];

/// Whether a newer server has a command of this name, which is in lower case.
pub(super) fn is_command(name: &str) -> bool {
    COMMANDS.split(' ').any(|known| known == name) || MODULE_PREFIXES.iter().any(|prefix| name.starts_with(prefix))
}

/// Likewise for a category.
pub(super) fn is_category(name: &str) -> bool {
    CATEGORIES.contains(&name)
}
