//! The configuration: one file, unknown keys refused, every key documented with unit and default; environment variables on top.
//!
//! A key `listen.plain` is overridden by `STRATA_LISTEN_PLAIN`. Secrets are never values here: they are read from files that keys name.

mod archive;

pub use archive::{Archive, Checkpoint, EncryptionKind, OnStoreDown, SourceStore, Tiering};
pub use strata_founding::STANDALONE;

use serde::Deserialize;
use std::{
    net::SocketAddr,
    path::{Path, PathBuf},
};
use strata_base::file_text;
use strata_kv::connection::settings::KEEPALIVE_SECONDS;
use strata_node_api::sizing::LOG_BYTES_MIN;
use strata_telemetry::listen::everywhere;

/// Why a configuration was refused.
#[derive(Debug, thiserror::Error)]
pub enum ConfigError {
    /// The file could not be read.
    #[error("cannot read the configuration {path}: {source}; to run one node without a configuration file, use `strata-node standalone`")]
    Read {
        /// Which file.
        path: PathBuf,
        /// What the system said.
        source: std::io::Error,
    },
    /// A key is unknown or its value is malformed.
    #[error("{origin}: {message}")]
    Invalid {
        /// The file or variable.
        origin: String,
        /// What is wrong, naming the key.
        message: String,
    },
}

/// What a storage node is told at its start.
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Config {
    /// Data folder of the node. It holds the store id, the Raft log and the RocksDB data of all shards, and must hold nothing else.
    pub data_dir: PathBuf,
    /// Zone (failure domain) of the node. The replicas of a shard are spread over zones. Default: `default`.
    #[serde(default = "default_zone")]
    pub zone: String,
    /// UUID of the cluster that the node belongs to. The node does not start on a data folder of another cluster. Default: none, any data folder is
    /// accepted.
    pub cluster: Option<String>,
    /// Where the node listens.
    #[serde(default)]
    pub listen: Listen,
    /// The node's certificate, and the authority that all nodes and the operator share. Empty only in a standalone node, which has no peers.
    pub tls: Tls,
    /// Who may connect as a client.
    #[serde(default)]
    pub auth: Auth,
    /// TLS on both client ports. Without this section they speak plaintext.
    pub client_tls: Option<ClientTls>,
    /// How much the node may take.
    #[serde(default)]
    pub limits: Limits,
    /// The rhythm of Raft.
    #[serde(default)]
    pub raft: Raft,
    /// Where the log archive and the checkpoints go. Default: nowhere.
    pub archive: Option<Archive>,
    /// Another store that a restore reads from. Default: none.
    pub source: Option<SourceStore>,
    /// When checkpoints are made.
    #[serde(default)]
    pub checkpoint: Checkpoint,
    /// How often the node looks for damage on its disk.
    #[serde(default)]
    pub scrub: Scrub,
    /// Which values move into the bucket. Without this section none do.
    pub tiering: Option<Tiering>,
    /// OpenTelemetry collector that traces are sent to, by OTLP over gRPC, such as `http://collector:4317`. Default: none, no traces are recorded.
    pub traces_endpoint: Option<String>,
    /// One of so many commands and uploads is traced. Default: 100.
    pub traces_one_in: Option<std::num::NonZeroU32>,
}

/// Addresses that the node listens on, as `address:port`. `[::]` means every address of IPv4 and IPv6, or of IPv4 alone on a machine without IPv6.
/// `0.0.0.0` means every address of IPv4. With port 0 the system chooses a free port, and the log says which.
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct Listen {
    /// Port for Redis clients that do not use Redis Cluster. Default: `[::]:6379`.
    pub plain: SocketAddr,
    /// Port for Redis Cluster clients. Default: `[::]:6380`.
    pub cluster: SocketAddr,
    /// Port for other nodes: Raft messages and forwarded commands, with mutual TLS. Default: `[::]:6390`.
    pub peer: SocketAddr,
    /// Port for the operator: reports and orders, with mutual TLS. Default: `[::]:6391`.
    pub api: SocketAddr,
    /// Port for `/healthz`, `/readyz` and `/metrics`: HTTP, read-only. Default: `[::]:9121`.
    pub status: SocketAddr,
}

/// PEM files. The node reloads them when they change; existing connections stay open.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Tls {
    /// Certificates of the trusted authorities, one or more.
    pub ca: PathBuf,
    /// This node's certificate.
    pub certificate: PathBuf,
    /// Its private key.
    pub key: PathBuf,
}

/// Authentication of clients.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct Auth {
    /// File with the password of the user `default`; a byte-order mark and trailing line ends are ignored. The node reloads it when it changes, and connected clients stay
    /// authenticated. Default: none, clients need no password.
    pub password_file: Option<PathBuf>,
    /// File with users in the format of Redis's ACL file, reloaded when it changes. The user `default` is disabled unless it is listed there or has
    /// `password_file`. Default: none.
    pub users_file: Option<PathBuf>,
}

/// TLS 1.2 and 1.3 on both client ports. The node reloads these PEM files when they change; existing connections stay open.
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ClientTls {
    /// The certificate that clients see, followed by its intermediate authorities.
    pub certificate: PathBuf,
    /// Its private key.
    pub key: PathBuf,
    /// Authorities of which a client must show a certificate. Default: none, clients need no certificate.
    pub client_ca: Option<PathBuf>,
    /// Whether the same ports also accept clients without TLS. Default: false.
    #[serde(default)]
    pub optional: bool,
}

/// Limits on the resources that the node uses.
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct Limits {
    /// Maximum number of client connections, on both ports together, and never more than half of the open file limit. Further clients get the error
    /// that Redis returns. Default: 10000.
    pub connections: usize,
    /// Time that a client has to receive a large reply, or a megabyte of small ones, in milliseconds. After that its connection is closed. Default:
    /// 60000.
    pub client_write_millis: u64,
    /// Time after which the connection of a silent client is closed, in seconds, as Redis's `timeout`. Subscribers, monitors and blocked clients stay
    /// connected. 0 means never. Default: 0.
    pub client_idle_seconds: u32,
    /// Time after which TCP keepalive probes a quiet client connection, in seconds, as Redis's `tcp-keepalive`. A client that has vanished is noticed
    /// after twice this time. 0 turns the probes off. Default: 300.
    pub client_keepalive_seconds: u32,
    /// Memory that the node may use, page cache included, in bytes; at least 128 MiB. The sizes below follow from it unless they are set. Default: the
    /// cgroup's memory limit, else `memory_request_bytes`, else a quarter of the machine's memory.
    pub memory_bytes: Option<u64>,
    /// Memory request of the node's pod, in bytes. The operator sets it for pods without a memory limit. Default: none.
    pub memory_request_bytes: Option<u64>,
    /// Number of shard loops, from 1 to 64: the threads that evaluate and apply writes. Default: half of the CPUs, but at most one for each 256 MiB of
    /// memory.
    pub loops: Option<usize>,
    /// Size of the block cache and the record cache together, which all shards share, in bytes. Default: 35% of the memory.
    pub block_cache_bytes: Option<u64>,
    /// Total size of RocksDB's memtables, in bytes. Default: 12% of the memory, at most 4 GiB.
    pub write_buffer_bytes: Option<u64>,
    /// Whether RocksDB uses direct I/O, so that data is cached in the block cache only, and not in the page cache as well. Useful if the data is many
    /// times larger than memory. Default: false.
    pub direct_io: bool,
    /// Maximum rate at which RocksDB's flushes and compactions write, in bytes per second, at least 1000000. Default: 128 MiB for every four CPUs, at
    /// least 256 MiB.
    pub compaction_bytes_per_second: Option<u64>,
    /// Size of the Raft log on disk above which the node flushes memtables so that the log can be truncated, in bytes. Default: 25% of the
    /// memory, at most 2 GiB and an eighth of the volume.
    pub log_bytes: Option<u64>,
    /// Free disk space below which writes that add data are rejected, in bytes. Default: 256 MiB.
    pub disk_reserve_bytes: u64,
}

/// Settings of Raft.
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct Raft {
    /// Length of a Raft tick, in milliseconds. A follower that gets no heartbeat starts an election after 10 to 20 ticks. Default: 50.
    pub tick_millis: u64,
    /// Whether a leader uses leases: it answers reads without asking the other replicas for 300 ms after a quorum last confirmed it. If false, a
    /// quorum confirms every read. Leases are safe while the clocks of the nodes run at rates that differ by less than a quarter, even if a machine
    /// sleeps. Set it to false where machines can be paused together with their clocks, as hypervisors do for snapshots and migrations: a leader that
    /// resumes could serve stale reads for up to 300 ms. Default: true.
    pub leases: bool,
    /// How old the data may be that a follower returns to Redis Cluster clients that sent `READONLY`, in milliseconds. If the follower cannot prove that it is
    /// younger, it returns an error. 0 turns reads from followers off, and so does `leases = false`. Default: 5000.
    pub staleness_millis: u64,
    /// Whether followers also answer reads of clients on the plain port, from data as old as `staleness_millis` allows. Every connection still sees its own
    /// writes, but may not see the last ones of others. Default: false.
    pub plain_reads_followers: bool,
}

/// The scrub reads all files of the node at a paced rate, and verifies their checksums.
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct Scrub {
    /// Time from the start of one pass to the start of the next, in seconds. 0 turns the scrub off. Default: 604800.
    pub interval_seconds: u64,
}

impl Default for Scrub {
    fn default() -> Scrub {
        Scrub { interval_seconds: 7 * 24 * 3_600 }
    }
}

fn default_zone() -> String {
    "default".to_owned()
}

impl Default for Listen {
    fn default() -> Listen {
        let [plain, cluster, peer, api, status] = [6379, 6380, 6390, 6391, 9121].map(everywhere);
        Listen { plain, cluster, peer, api, status }
    }
}

impl Default for Limits {
    fn default() -> Limits {
        Limits {
            connections: 10_000,
            client_write_millis: 60_000,
            client_idle_seconds: 0,
            client_keepalive_seconds: KEEPALIVE_SECONDS,
            memory_bytes: None,
            memory_request_bytes: None,
            loops: None,
            block_cache_bytes: None,
            write_buffer_bytes: None,
            direct_io: false,
            compaction_bytes_per_second: None,
            log_bytes: None,
            disk_reserve_bytes: 256 << 20,
        }
    }
}

impl Default for Raft {
    fn default() -> Raft {
        Raft { tick_millis: 50, leases: true, staleness_millis: 5_000, plain_reads_followers: false }
    }
}

/// What a variable's name begins with.
const PREFIX: &str = "STRATA_";

impl Config {
    /// Reads the file, then the overrides among `variables` (the process's environment).
    pub fn load(path: &Path, variables: impl Iterator<Item = (String, String)>) -> Result<Config, ConfigError> {
        let file = std::fs::read(path).map_err(|source| ConfigError::Read { path: path.to_owned(), source })?;
        let origin = path.display().to_string();
        let text = file_text(&file).map_err(|error| ConfigError::Invalid { origin: origin.clone(), message: error.to_string() })?;
        Config::parse(&text, &origin, variables)
    }

    /// Reads the text of a file named `origin`, then the overrides among `variables`.
    pub fn parse(text: &str, origin: &str, variables: impl Iterator<Item = (String, String)>) -> Result<Config, ConfigError> {
        let invalid = |origin: &str, message: String| ConfigError::Invalid { origin: origin.to_owned(), message };
        let mut table: toml::Table = text.parse().map_err(|error: toml::de::Error| invalid(origin, error.to_string()))?;
        let mut origins = vec![origin.to_owned()];
        for (name, value) in variables {
            let Some(key) = name.strip_prefix(PREFIX).and_then(key_of_variable) else { continue };
            override_key(&mut table, key, &value);
            origins.push(name);
        }
        let config: Config = table.try_into().map_err(|error: toml::de::Error| invalid(&origins.join(" and "), error.to_string()))?;
        config.check().map_err(|message| invalid(&origins.join(" and "), message))?;
        Ok(config)
    }

    /// The configuration of a standalone node.
    pub fn without_peers(data_dir: PathBuf, listen: Listen) -> Config {
        let (cluster, tls) = (Some(STANDALONE.to_owned()), Tls::default());
        let (auth, limits, raft, checkpoint) = (Auth::default(), Limits::default(), Raft::default(), Checkpoint::default());
        Config {
            data_dir,
            zone: default_zone(),
            cluster,
            listen,
            tls,
            auth,
            client_tls: None,
            limits,
            raft,
            archive: None,
            source: None,
            checkpoint,
            scrub: Scrub::default(),
            tiering: None,
            traces_endpoint: None,
            traces_one_in: None,
        }
    }

    /// Why a data folder that belongs to `owner` is not for this node.
    pub fn refuse_disk_of(&self, owner: &str) -> Option<String> {
        let (folder, wanted) = (self.data_dir.display(), self.cluster.as_deref());
        let remedy = match wanted {
            Some(wanted) if wanted == owner => return None,
            Some(STANDALONE) => "choose another folder with --data".to_owned(),
            _ if owner == STANDALONE => format!("run `strata-node standalone --data {folder}`, or point data_dir elsewhere"),
            Some(wanted) => format!("this node is for cluster {wanted}, mount the right volume"),
            None => return None,
        };
        let kind = if owner == STANDALONE { "a standalone node".to_owned() } else { format!("cluster {owner}") };
        Some(format!("the data folder {folder} belongs to {kind}: {remedy}; nothing was changed"))
    }

    fn check(&self) -> Result<(), String> {
        if !(5..=1_000).contains(&self.raft.tick_millis) {
            return Err(format!("raft.tick_millis is {}: choose between 5 and 1000 milliseconds", self.raft.tick_millis));
        }
        if self.limits.connections == 0 {
            return Err("limits.connections is 0: no client could connect; choose at least 1".to_owned());
        }
        if let Some(loops) = self.limits.loops.filter(|loops| !(1..=crate::limits::LOOPS_MAX).contains(loops)) {
            return Err(format!("limits.loops is {loops}: choose between 1 and {}, or remove it", crate::limits::LOOPS_MAX));
        }
        let rate_min = crate::limits::COMPACTION_BYTES_PER_SECOND_MIN;
        if let Some(rate) = self.limits.compaction_bytes_per_second.filter(|rate| *rate < rate_min) {
            return Err(format!("limits.compaction_bytes_per_second is {rate}: choose at least {rate_min}, or remove it"));
        }
        if self.limits.client_write_millis == 0 {
            return Err("limits.client_write_millis is 0: no client could be answered; choose at least 1".to_owned());
        }
        if let Some(archive) = &self.archive {
            archive.check_beside(self.limits.log_bytes.unwrap_or(LOG_BYTES_MIN))?;
        }
        if let Some(source) = &self.source {
            source.check(self.archive.is_some())?;
        }
        if let Some(tiering) = &self.tiering {
            tiering.check(self.archive.is_some())?;
        }
        self.checkpoint.check()
    }
}

/// The keys that a variable may set, by the variable's name less its prefix.
const OVERRIDES: &[(&str, &str)] = &[
    ("DATA_DIR", "data_dir"),
    ("ZONE", "zone"),
    ("CLUSTER", "cluster"),
    ("LISTEN_PLAIN", "listen.plain"),
    ("LISTEN_CLUSTER", "listen.cluster"),
    ("LISTEN_PEER", "listen.peer"),
    ("LISTEN_API", "listen.api"),
    ("LISTEN_STATUS", "listen.status"),
    ("TLS_CA", "tls.ca"),
    ("TLS_CERTIFICATE", "tls.certificate"),
    ("TLS_KEY", "tls.key"),
    ("AUTH_PASSWORD_FILE", "auth.password_file"),
    ("AUTH_USERS_FILE", "auth.users_file"),
    ("CLIENT_TLS_CERTIFICATE", "client_tls.certificate"),
    ("CLIENT_TLS_KEY", "client_tls.key"),
    ("CLIENT_TLS_CLIENT_CA", "client_tls.client_ca"),
    ("CLIENT_TLS_OPTIONAL", "client_tls.optional"),
    ("LIMITS_CONNECTIONS", "limits.connections"),
    ("LIMITS_CLIENT_WRITE_MILLIS", "limits.client_write_millis"),
    ("LIMITS_CLIENT_IDLE_SECONDS", "limits.client_idle_seconds"),
    ("LIMITS_CLIENT_KEEPALIVE_SECONDS", "limits.client_keepalive_seconds"),
    ("LIMITS_MEMORY_BYTES", "limits.memory_bytes"),
    ("LIMITS_MEMORY_REQUEST_BYTES", "limits.memory_request_bytes"),
    ("LIMITS_LOOPS", "limits.loops"),
    ("LIMITS_BLOCK_CACHE_BYTES", "limits.block_cache_bytes"),
    ("LIMITS_WRITE_BUFFER_BYTES", "limits.write_buffer_bytes"),
    ("LIMITS_DIRECT_IO", "limits.direct_io"),
    ("LIMITS_COMPACTION_BYTES_PER_SECOND", "limits.compaction_bytes_per_second"),
    ("LIMITS_LOG_BYTES", "limits.log_bytes"),
    ("LIMITS_DISK_RESERVE_BYTES", "limits.disk_reserve_bytes"),
    ("RAFT_TICK_MILLIS", "raft.tick_millis"),
    ("RAFT_LEASES", "raft.leases"),
    ("RAFT_STALENESS_MILLIS", "raft.staleness_millis"),
    ("RAFT_PLAIN_READS_FOLLOWERS", "raft.plain_reads_followers"),
    ("ARCHIVE_ENDPOINT", "archive.endpoint"),
    ("ARCHIVE_REGION", "archive.region"),
    ("ARCHIVE_BUCKET", "archive.bucket"),
    ("ARCHIVE_PATH", "archive.path"),
    ("ARCHIVE_ACCESS_KEY_ID_FILE", "archive.access_key_id_file"),
    ("ARCHIVE_SECRET_ACCESS_KEY_FILE", "archive.secret_access_key_file"),
    ("ARCHIVE_SESSION_TOKEN_FILE", "archive.session_token_file"),
    ("ARCHIVE_ROLE_ARN", "archive.role_arn"),
    ("ARCHIVE_WEB_IDENTITY_TOKEN_FILE", "archive.web_identity_token_file"),
    ("ARCHIVE_STS_ENDPOINT", "archive.sts_endpoint"),
    ("ARCHIVE_AMBIENT_CREDENTIALS", "archive.ambient_credentials"),
    ("ARCHIVE_CA_FILE", "archive.ca_file"),
    ("ARCHIVE_VIRTUAL_HOST", "archive.virtual_host"),
    ("ARCHIVE_OMIT_MULTIPART_CHECKSUMS", "archive.omit_multipart_checksums"),
    ("ARCHIVE_ENCRYPTION", "archive.encryption"),
    ("ARCHIVE_KMS_KEY_ID", "archive.kms_key_id"),
    ("ARCHIVE_BUCKET_KEY", "archive.bucket_key"),
    ("ARCHIVE_FLUSH_INTERVAL_MILLIS", "archive.flush_interval_millis"),
    ("ARCHIVE_LOCAL_LOG_BOUND_BYTES", "archive.local_log_bound_bytes"),
    ("ARCHIVE_ON_STORE_DOWN", "archive.on_store_down"),
    ("SOURCE_ENDPOINT", "source.endpoint"),
    ("SOURCE_REGION", "source.region"),
    ("SOURCE_BUCKET", "source.bucket"),
    ("SOURCE_ACCESS_KEY_ID_FILE", "source.access_key_id_file"),
    ("SOURCE_SECRET_ACCESS_KEY_FILE", "source.secret_access_key_file"),
    ("SOURCE_SESSION_TOKEN_FILE", "source.session_token_file"),
    ("SOURCE_ROLE_ARN", "source.role_arn"),
    ("SOURCE_WEB_IDENTITY_TOKEN_FILE", "source.web_identity_token_file"),
    ("SOURCE_STS_ENDPOINT", "source.sts_endpoint"),
    ("SOURCE_AMBIENT_CREDENTIALS", "source.ambient_credentials"),
    ("SOURCE_CA_FILE", "source.ca_file"),
    ("SOURCE_VIRTUAL_HOST", "source.virtual_host"),
    ("CHECKPOINT_INTERVAL_SECONDS", "checkpoint.interval_seconds"),
    ("SCRUB_INTERVAL_SECONDS", "scrub.interval_seconds"),
    ("TIERING_COLD_AFTER_SECONDS", "tiering.cold_after_seconds"),
    ("TRACES_ENDPOINT", "traces_endpoint"),
    ("TRACES_ONE_IN", "traces_one_in"),
];

/// What the names of keys that hold numbers end with.
const NUMBERS: &[&str] = &["_bytes", "_millis", "_seconds", "_per_second", "_one_in", "connections", "loops"];

/// The keys that hold `true` or `false`.
const SWITCHES: &[&str] = &[
    "source.ambient_credentials",
    "source.virtual_host",
    "archive.ambient_credentials",
    "archive.bucket_key",
    "archive.omit_multipart_checksums",
    "archive.virtual_host",
    "client_tls.optional",
    "limits.direct_io",
    "raft.leases",
    "raft.plain_reads_followers",
];

fn key_of_variable(name: &str) -> Option<&'static str> {
    OVERRIDES.iter().find(|(variable, _)| *variable == name).map(|(_, key)| *key)
}

fn override_key(table: &mut toml::Table, key: &str, value: &str) {
    // A number and a word look alike in a variable: what a key holds is told by its unit, which its name ends with.
    let is_number = NUMBERS.iter().any(|unit| key.ends_with(unit));
    let is_switch = SWITCHES.contains(&key);
    let value = match (value.parse::<i64>(), value.parse::<bool>()) {
        (Ok(number), _) if is_number => toml::Value::Integer(number),
        (_, Ok(switch)) if is_switch => toml::Value::Boolean(switch),
        _ => toml::Value::String(value.to_owned()),
    };
    match key.split_once('.') {
        None => drop(table.insert(key.to_owned(), value)),
        Some((section, key)) => {
            let section = table.entry(section).or_insert_with(|| toml::Value::Table(toml::Table::new()));
            if let Some(section) = section.as_table_mut() {
                section.insert(key.to_owned(), value);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MINIMAL: &str = "data_dir = '/data'\n[tls]\nca = 'ca.pem'\ncertificate = 'node.pem'\nkey = 'node.key'\n";

    fn parse(text: &str, variables: &[(&str, &str)]) -> Result<Config, ConfigError> {
        let variables = variables.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned()));
        Config::parse(text, "node.toml", variables)
    }

    #[test]
    fn what_is_not_said_has_a_default() {
        let config = parse(MINIMAL, &[]).expect("a minimal file suffices");
        assert_eq!(config.listen.cluster.to_string(), "[::]:6380");
        assert_eq!(config.raft.tick_millis, 50);
    }

    #[test]
    fn a_file_of_windows_powershell_is_read() {
        let folder = tempfile::tempdir().expect("a folder");
        let (path, text) = (folder.path().join("node.toml"), format!("\u{feff}{}", MINIMAL.replace('\n', "\r\n")));
        std::fs::write(&path, text.encode_utf16().flat_map(u16::to_le_bytes).collect::<Vec<_>>()).expect("a file is written");
        assert_eq!(Config::load(&path, std::iter::empty()).expect("it is valid").data_dir, Path::new("/data"));
    }

    #[test]
    fn a_variable_overrides_the_file() {
        let config = parse(MINIMAL, &[("STRATA_LIMITS_CONNECTIONS", "7"), ("STRATA_ZONE", "b"), ("PATH", "/bin")]).expect("valid");
        assert_eq!((config.limits.connections, config.zone.as_str()), (7, "b"));
    }

    #[test]
    fn a_compaction_rate_has_a_minimum() {
        parse(&format!("{MINIMAL}[limits]\ncompaction_bytes_per_second = 1_000_000\n"), &[]).expect("a KVCluster may state 1M");
        let refusal = parse(MINIMAL, &[("STRATA_LIMITS_COMPACTION_BYTES_PER_SECOND", "80")]).expect_err("must be refused").to_string();
        assert!(refusal.contains("compaction_bytes_per_second is 80"), "{refusal}");
    }

    #[test]
    fn a_variable_turns_a_switch() {
        assert!(parse(MINIMAL, &[("STRATA_LIMITS_DIRECT_IO", "true")]).expect("valid").limits.direct_io);
        let refusal = parse(MINIMAL, &[("STRATA_LIMITS_DIRECT_IO", "yes")]).expect_err("must be refused").to_string();
        assert!(refusal.contains("direct_io"), "{refusal}");
    }

    #[test]
    fn a_disk_of_another_cluster_is_refused_in_one_sentence() {
        let config = parse(MINIMAL, &[("STRATA_CLUSTER", "orders")]).expect("valid");
        assert_eq!(config.refuse_disk_of("orders"), None);
        let refusal = config.refuse_disk_of("carts").expect("must be refused");
        assert!(refusal.contains("/data") && refusal.contains("carts") && refusal.contains("orders"), "{refusal}");
        assert_eq!(parse(MINIMAL, &[]).expect("valid").refuse_disk_of("carts"), None, "who names no cluster takes the disk of any");
    }

    #[test]
    fn standalone_nodes_and_clusters_do_not_take_each_others_folders() {
        let standalone = Config::without_peers("/data".into(), Listen::default());
        assert_eq!(standalone.refuse_disk_of(STANDALONE), None);
        let refusal = standalone.refuse_disk_of("orders").expect("must be refused");
        assert!(refusal.contains("/data") && refusal.contains("cluster orders") && refusal.contains("--data"), "{refusal}");
        for variables in [&[][..], &[("STRATA_CLUSTER", "orders")]] {
            let refusal = parse(MINIMAL, variables).expect("valid").refuse_disk_of(STANDALONE).expect("must be refused");
            assert!(refusal.contains("strata-node standalone --data /data"), "{refusal}");
        }
    }

    #[test]
    fn a_mistake_is_named_with_its_origin() {
        for (text, variables, named) in [
            (format!("{MINIMAL}[raft]\ntick = 5\n"), &[][..], "tick"),
            (MINIMAL.replace("data_dir", "datadir"), &[], "data"),
            (MINIMAL.to_owned(), &[("STRATA_LISTEN_PLAIN", "nowhere")], "STRATA_LISTEN_PLAIN"),
            (MINIMAL.to_owned(), &[("STRATA_RAFT_TICK_MILLIS", "0")], "raft.tick_millis"),
        ] {
            let error = parse(&text, variables).expect_err("must be refused").to_string();
            assert!(error.starts_with("node.toml") && error.contains(named), "{error}");
        }
    }
}
