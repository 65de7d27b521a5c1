//! `INFO [section …]`: facts of the node, as lines of `name:value` under a heading for each section.
//!
//! The names are Redis's where we have such a thing; what is ours alone begins with `strata_`. Figures are of this node, those of the
//! keyspace of all shards that it leads.

use super::{Keys, Run, Spec};
use crate::{
    Failure, Reply,
    connection::{
        pubsub::Kind,
        session::{Node, NodeFacts, Port, REDIS_VERSION, Session},
        statistics::Statistics,
    },
};
use bytes::Bytes;
use std::fmt::Write;

/// The row of INFO.
pub static SPEC: Spec = Spec {
    name: "info",
    arity: -1,
    flags: &["loading", "stale"],
    keys: Keys::NONE,
    run: Run::Connection(evaluate),
    group: "server",
    since: "1.0.0",
    summary: "Returns information about the node.",
    subcommands: &[],
};

/// Writes the lines of a section.
type WriteSection = fn(&Subject<'_>, &mut String);

/// The sections in Redis's order, and what writes each. Some are shown only where they are asked for: those by command are
/// long, and that of transactions names keys.
const SECTIONS: &[(&str, WriteSection)] = &[
    ("Server", server),
    ("Clients", clients),
    ("Memory", memory),
    ("Persistence", persistence),
    ("Stats", stats),
    ("Replication", replication),
    ("CPU", cpu),
    ("Modules", |_, _| {}),
    ("Commandstats", |subject, text| subject.statistics.describe_commands(text)),
    ("Errorstats", |subject, text| subject.statistics.describe_errors(text)),
    ("Latencystats", |subject, text| subject.statistics.describe_latencies(text)),
    ("Transactions", transactions),
    ("Cluster", cluster),
    ("Keyspace", keyspace),
];

const ON_REQUEST: [&str; 3] = ["Commandstats", "Latencystats", "Transactions"];

struct Subject<'a> {
    statistics: &'a Statistics,
    facts: &'a NodeFacts,
    session: &'a Session,
    now_ms: u64,
    replicas: u64,
    /// How many channels and patterns have listeners.
    listened: (usize, usize),
    /// Whether the user may see the name of any key.
    reads_all_keys: bool,
}

fn evaluate(arguments: &[Bytes], session: &mut Session, node: &dyn Node) -> Result<Reply, Failure> {
    let facts = node.facts();
    let (statistics, now_ms, replicas) = (node.statistics(), node.now_ms(), node.replicas_holding_writes());
    let mut listened = (0, 0);
    node.with_listeners(&mut |listeners| listened = (listeners.of(Kind::Channel).count(), listeners.of(Kind::Pattern).count()));
    let reads_all_keys = session.may_read_all_keys();
    let subject = Subject { statistics, facts: &facts, session, now_ms, replicas, listened, reads_all_keys };
    let wanted = &arguments[1..];
    let is_wanted = |section: &str| {
        let is_default = !ON_REQUEST.contains(&section);
        (wanted.is_empty() && is_default)
            || wanted.iter().any(|word| match word.to_ascii_lowercase().as_slice() {
                b"all" | b"everything" => true,
                b"default" => is_default,
                word => word.eq_ignore_ascii_case(section.as_bytes()),
            })
    };
    let mut text = String::new();
    for (section, write) in SECTIONS.iter().filter(|(section, _)| is_wanted(section)) {
        if !text.is_empty() {
            text.push_str("\r\n");
        }
        line(&mut text, format_args!("# {section}"));
        write(&subject, &mut text);
    }
    Ok(Reply::Verbatim("txt", Bytes::from(text)))
}

fn line(text: &mut String, content: std::fmt::Arguments<'_>) {
    write!(text, "{content}\r\n").expect("a string takes every write");
}

fn lines(text: &mut String, pairs: &[(&str, &dyn std::fmt::Display)]) {
    for (name, value) in pairs {
        line(text, format_args!("{name}:{value}"));
    }
}

/// Lines of what a node may not count.
fn known_lines(text: &mut String, pairs: &[(&str, Option<u64>)]) {
    for (name, value) in pairs.iter().filter_map(|(name, value)| Some((name, (*value)?))) {
        line(text, format_args!("{name}:{value}"));
    }
}

/// Bytes as Redis shows them to people: `1.50M`.
fn human(bytes: u64) -> String {
    let (mut amount, mut unit) = (bytes as f64, "B");
    for larger in ["K", "M", "G", "T"] {
        if amount < 1024.0 {
            break;
        }
        (amount, unit) = (amount / 1024.0, larger);
    }
    if unit == "B" { format!("{bytes}B") } else { format!("{amount:.2}{unit}") }
}

fn server(subject: &Subject<'_>, text: &mut String) {
    let facts = subject.facts;
    let (mode, port) = match subject.session.port {
        Port::Plain => ("standalone", facts.plain_port),
        Port::Cluster => ("cluster", facts.cluster_port),
    };
    let Session { table, keyspace, .. } = subject.session;
    let table = if table.is_empty() { &facts.default_table } else { table };
    let run_id = crate::connection::session::node_id(facts.store);
    lines(
        text,
        &[
            ("redis_version", &REDIS_VERSION),
            ("strata_version", &facts.strata_version),
            ("strata_store_id", &facts.store),
            ("strata_table", &if table.is_empty() { "default".into() } else { String::from_utf8_lossy(table) }),
            ("strata_slots", &if keyspace.is_one_slot { "One" } else { "All" }),
            ("redis_mode", &mode),
            ("os", &facts.os),
            ("arch_bits", &usize::BITS),
            ("process_id", &facts.process_id),
            ("run_id", &run_id),
            ("tcp_port", &port),
            ("server_time_usec", &(subject.now_ms * 1_000)),
            ("uptime_in_seconds", &facts.uptime_seconds),
            ("uptime_in_days", &(facts.uptime_seconds / 86_400)),
            ("config_file", &facts.config_file),
        ],
    );
}

fn transactions(subject: &Subject<'_>, text: &mut String) {
    let facts = &subject.facts.transactions;
    lines(
        text,
        &[
            ("strata_transactions", &if facts.spans_shards { "Table" } else { "Slot" }),
            ("strata_transactions_committed", &facts.committed),
            ("strata_transactions_aborted", &facts.aborted),
            ("strata_transactions_unknown", &facts.unknown),
            ("strata_transaction_retries", &facts.retries),
            ("strata_transaction_conflicts", &facts.conflicts),
            ("strata_transaction_waits", &facts.waits),
            ("strata_transaction_recoveries", &facts.recoveries),
        ],
    );
    for (nth, (key, count)) in facts.keys.iter().enumerate().filter(|_| subject.reads_all_keys) {
        // Clients split such a line at commas and equals signs.
        let key = key.escape_ascii().to_string().replace(',', "\\x2c").replace('=', "\\x3d");
        line(text, format_args!("strata_conflict_key{nth}:key={key},conflicts={count}"));
    }
}

fn clients(subject: &Subject<'_>, text: &mut String) {
    let facts = subject.facts;
    lines(
        text,
        &[
            ("connected_clients", &facts.connected_clients),
            ("maxclients", &facts.max_clients),
            ("blocked_clients", &facts.blocked_clients),
            ("tracking_clients", &facts.tracking_clients),
            ("total_blocking_keys", &facts.blocking_keys),
            ("total_blocking_keys_on_nokey", &facts.blocking_keys_on_nokey),
        ],
    );
}

fn memory(subject: &Subject<'_>, text: &mut String) {
    let facts = subject.facts;
    lines(
        text,
        &[
            ("used_memory", &facts.used_memory_bytes),
            ("used_memory_human", &human(facts.used_memory_bytes)),
            ("used_memory_rss", &facts.used_memory_rss_bytes),
            ("used_memory_rss_human", &human(facts.used_memory_rss_bytes)),
            ("used_memory_peak", &facts.used_memory_peak_bytes),
            ("used_memory_peak_human", &human(facts.used_memory_peak_bytes)),
            ("number_of_cached_scripts", &facts.cached_scripts),
            ("maxmemory", &0),
            ("maxmemory_human", &"0B"),
            ("maxmemory_policy", &"noeviction"),
            ("mem_fragmentation_ratio", &format!("{:.2}", facts.used_memory_rss_bytes as f64 / facts.used_memory_bytes.max(1) as f64)),
        ],
    );
    if let Some(total) = facts.total_system_memory_bytes {
        lines(text, &[("total_system_memory", &total), ("total_system_memory_human", &human(total))]);
    }
    for (name, bytes) in &facts.budgets {
        lines(text, &[(name, bytes)]);
    }
}

fn persistence(subject: &Subject<'_>, text: &mut String) {
    let facts = subject.facts;
    lines(
        text,
        &[
            ("loading", &0),
            ("rdb_changes_since_last_save", &0),
            ("rdb_bgsave_in_progress", &0),
            ("rdb_last_save_time", &(subject.now_ms / 1_000)),
            ("rdb_last_bgsave_status", &"ok"),
            ("aof_enabled", &1),
            ("aof_rewrite_in_progress", &0),
            ("aof_last_write_status", &"ok"),
            ("strata_disk_total_bytes", &facts.disk_total_bytes),
            ("strata_disk_free_bytes", &facts.disk_free_bytes),
        ],
    );
    for (name, value) in &facts.integrity {
        line(text, format_args!("{name}:{value}"));
    }
}

fn stats(subject: &Subject<'_>, text: &mut String) {
    let facts = subject.facts;
    let per_second = subject.statistics.per_second(facts.total_commands_processed, facts.uptime_seconds, subject.now_ms);
    lines(
        text,
        &[
            ("total_connections_received", &facts.total_connections_received),
            ("total_commands_processed", &facts.total_commands_processed),
            ("instantaneous_ops_per_sec", &per_second),
        ],
    );
    known_lines(text, &[("total_net_input_bytes", facts.net_input_bytes), ("total_net_output_bytes", facts.net_output_bytes)]);
    lines(text, &[("rejected_connections", &facts.rejected_connections), ("evicted_keys", &0)]);
    known_lines(text, &[("evicted_clients", facts.evicted_clients)]);
    known_lines(
        text,
        &[("expired_keys", facts.expired_keys), ("keyspace_hits", facts.keyspace_hits), ("keyspace_misses", facts.keyspace_misses)],
    );
    lines(text, &[("pubsub_channels", &subject.listened.0), ("pubsub_patterns", &subject.listened.1)]);
    lines(text, &[("latest_fork_usec", &0), ("total_error_replies", &facts.total_error_replies)]);
    for (reason, name) in [("auth", "auth"), ("command", "cmd"), ("key", "key"), ("channel", "channel")] {
        line(text, format_args!("acl_access_denied_{name}:{}", subject.statistics.refused(reason)));
    }
}

fn replication(subject: &Subject<'_>, text: &mut String) {
    let facts = subject.facts;
    lines(
        text,
        &[
            ("role", &"master"),
            ("connected_slaves", &0),
            ("strata_replicas_holding_writes", &subject.replicas),
            ("strata_shards_led", &facts.shards_led),
            ("strata_shards_held", &facts.shards_held),
        ],
    );
}

fn cpu(subject: &Subject<'_>, text: &mut String) {
    let seconds = |micros: u64| format!("{}.{:06}", micros / 1_000_000, micros % 1_000_000);
    lines(text, &[("used_cpu_sys", &seconds(subject.facts.cpu_system_us)), ("used_cpu_user", &seconds(subject.facts.cpu_user_us))]);
}

fn cluster(subject: &Subject<'_>, text: &mut String) {
    lines(text, &[("cluster_enabled", &u8::from(subject.session.port == Port::Cluster))]);
}

fn keyspace(subject: &Subject<'_>, text: &mut String) {
    for (database, counts) in subject.facts.counts.iter().filter(|(_, counts)| counts.keys > 0) {
        line(text, format_args!("db{database}:keys={},expires={},avg_ttl=0", counts.keys, counts.expires));
    }
}
